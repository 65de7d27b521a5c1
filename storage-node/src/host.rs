//! The host: the event loop of a node as a single-threaded machine. Events in, effects out; the sole owner of its replicas.
//!
//! ```text
//!  commands ─► queue ─► evaluate over overlay and tablet ─► entry ─► propose ─┐
//!                                   ▲                                         ▼
//!                                   │                       group ◄── messages of other members
//!  reads ─► barrier ─► tablet       │                         │
//!                        ▲          └── applied ◄── tablet ◄──┤ committed
//!                        └────────────────────────────────────┤
//!                                 LogWritten ◄── the disk ◄───┘ append
//! ```
//!
//! - A turn takes all events that are there, then lets every touched replica evaluate, propose and speak: one entry per replica and round, one
//!   append for all replicas.
//! - It waits for nothing: appends, flushes, snapshots, messages, and reads that memory cannot answer are effects that come back as events. It
//!   writes memtables.
//! - No clock: the moment is an argument. No randomness: the seed is one.
//!
//! The simulator runs this type as it is, over stores in memory.

use crate::{
    bridge::LogReader,
    clock::{ClusterClock, Moment},
    limits,
    routes::RouteTable,
};
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{
    PeerId, ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_engine::{
    EngineError,
    identity::Identity,
    log::{LogBatch, LogStore, ReplicaBatch},
    tablet::{CachedTablet, RecordCache, Tablet, TabletStore},
    tier::layout::LifeId,
};
use strata_kv::{Layout, notifications::Notifications, record::Prefix};
use strata_node_api::{DiskReport, NodeAddress};

mod archive;
mod control;
mod event;
mod event_log;
mod files;
mod shard;

use archive::log::Tier;
pub use archive::{backfill::required_files, catalog_document::first_catalog, checkpoint::KeeperAnswer, log::TierSettings};
use control::{orders::Creation, shutdown::Leaving, tables::Tables};
pub use control::{
    orders::{ChangeContext, FIRST_GENERATION},
    shutdown::Departure,
};
pub use event::{Command, Effect, Event, HeardSighting, Led, NotDone, Outcome, PeerMessage, ReplyRoom, Wants};
use event_log::News;
pub use event_log::{HostEvent, InTerm};
pub use files::{FilesDone, FilesWork, digest, pack, replay, seal, supply_file};
pub use shard::{
    open_tablet::{Made, Making},
    read::{
        disk::{ColdDone, ColdRead, ColdReturn, Grant},
        lease::{Leased, ReadLease},
        read_index::LeadTerm,
    },
    write::{
        prefetch::{PrefetchJob, Prefetched},
        thaw::{opened, request_of},
    },
};
use shard::{
    raft::group_commit::Rounds,
    read::{follower::FollowerReads, read_index::Proofs},
    replica::{BarrierRound, Replica},
};

/// What a host needs to begin.
pub struct HostSettings {
    /// Where its random numbers come from.
    pub seed: u64,
    /// The length of a tick, in milliseconds.
    pub tick_millis: u64,
    /// What the log may hold on disk, in bytes.
    pub log_bytes: u64,
    /// The budget of the record cache, in bytes.
    pub record_cache_bytes: u64,
    /// Maximum number of log entries that are kept only for the archive. The log's index holds each of them in memory.
    pub unarchived_entries_max: u64,
    /// Below this much free disk, writes that grow data are refused, in bytes.
    pub disk_reserve_bytes: u64,
    /// Whether this node, where it leads and was just confirmed, answers reads by itself.
    pub leases: bool,
    /// How long whoever confirms a leader helps nobody else to lead, in milliseconds; the same on all nodes.
    pub pledge_millis: u64,
    /// How old what a follower answers may be, in milliseconds; 0 where only leaders answer.
    pub staleness_millis: u64,
    /// The most bytes of effects of one command: [`strata_kv::limits::EFFECT_BYTES_MAX`], or less, so that small runs reach it.
    pub effect_bytes_max: usize,
    /// The same of a staged write: [`strata_kv::limits::STAGED_BYTES_MAX`], or less, likewise.
    pub staged_bytes_max: usize,
    /// Which values lie in their records, and how larger ones are cut: the default, or smaller, likewise.
    pub layout: Layout,
    /// How many records a read may visit where others wait: [`limits::RECORDS_AT_ONCE`], or less, likewise.
    pub records_at_once: usize,
    /// Likewise for a write.
    pub write_records_at_once: usize,
    /// Ends scripts whose instructions are few and slow; none in simulations.
    pub script_clock: Option<strata_kv::script::CpuClock>,
    /// Answers INFO for scripts, and counts for it; none in simulations.
    pub node: Option<&'static dyn strata_kv::LocalNode>,
    /// Its failure domain.
    pub zone: String,
    /// Its bucket; none where nothing is archived.
    pub tier: Option<TierSettings>,
}

impl HostSettings {
    /// How long a confirmed leader reads by a pledge, in milliseconds: shorter by a quarter, for clocks of different rates.
    fn lease_millis(&self) -> u64 {
        self.pledge_millis * 3 / 4
    }
}

/// What survives the process.
pub struct Stores {
    /// The log of all replicas.
    pub log: Arc<dyn LogStore>,
    /// Their tablets.
    pub tablets: Arc<dyn TabletStore>,
    /// Which disk this is, and whose.
    pub identity: Identity,
}

/// The event loop of a node.
pub struct Host<T> {
    settings: HostSettings,
    stores: Stores,
    record_cache: Arc<RecordCache>,
    /// Told when a command enters a stage, for traces. Nothing that the host does depends on it.
    pub on_stage: fn(&mut T, &'static str),
    nodes: Vec<NodeAddress>,
    clock: ClusterClock,
    now: Moment,
    started: Moment,
    life: u64,
    tick: u64,
    draws: fastrand::Rng,

    /// Boxed: a replica is taken out and put back in every turn, and is too large to be copied for that.
    replicas: BTreeMap<ShardId, Box<Replica<T>>>,
    /// Replicas that were ordered, and whose tablets are being made.
    creations: BTreeMap<ShardId, Creation>,
    gone: BTreeMap<ShardId, PeerId>,
    /// The last generation of tablets that were removed in this life, and whose files may still be there.
    generations_gone: BTreeMap<ShardId, u64>,
    /// Replicas that may have something to say this turn.
    touched: Vec<ShardId>,
    /// When each other node was last heard, in ticks.
    heard: BTreeMap<StoreId, u64>,
    /// The lives of the other nodes' processes.
    lives: BTreeMap<StoreId, LifeId>,
    tier: Option<Tier>,
    feed: Vec<archive::log::Feed>,
    routes: RouteTable,
    routes_changed: bool,
    tables: Tables,
    evicted_until_ms: u64,
    /// Whether the clocks of a majority were heard in this life: until then the time is one node's guess, and nothing is evaluated by it.
    is_time_known: bool,
    /// What clients want to hear of changes to keys.
    notifications: Notifications,
    /// Whether all replicas had caught up with their leaders at some moment of this life.
    was_ready: bool,
    /// Where the process shall end.
    leaving: Option<Leaving>,
    /// What is told in the node's log at the next tick.
    news: News,

    log_writes: u64,
    log_writes_done: u64,
    batch: LogBatch,
    rounds: Rounds,
    outbox: BTreeMap<StoreId, Vec<PeerMessage>>,
    /// Effects that wait until an append is durable.
    after_write: Vec<(u64, Effect<T>)>,
    proofs: Proofs,
    follower_reads: FollowerReads,
    barrier_round: BarrierRound,
    /// Tablets that are digested now.
    digests: usize,
    /// Counts the moments of tablets that are kept for long reads.
    moments: Arc<()>,
    /// Turns so far.
    turns: u64,
    disk: DiskReport,
    /// Whether the log that waits for the archive had reached its bound at the last tick or purge.
    is_log_at_bound: bool,
    /// How many bytes a second may be copied to other nodes and to the bucket, as ordered; none before an order says so.
    copy_bytes_per_second: Option<u64>,
    /// Bytes of entries written since the disk was looked at.
    written_since_look: u64,
    effects: Vec<Effect<T>>,
}

impl<T> Host<T> {
    /// A host over what the disk holds.
    pub fn new(settings: HostSettings, stores: Stores, now: Moment) -> Result<Host<T>, EngineError> {
        let mut draws = fastrand::Rng::with_seed(settings.seed);
        let nodes: Vec<NodeAddress> = serde_json::from_value(stores.identity.directory.clone()).unwrap_or_default();
        let mut routes = RouteTable::default();
        routes.set_nodes(&nodes);
        routes.set_catalog(Arc::new(serde_json::from_value(stores.identity.catalog.clone()).unwrap_or_default()));
        let disk = DiskReport { reserve_bytes: settings.disk_reserve_bytes, ..DiskReport::default() };
        let tier = settings.tier.clone().map(Tier::new);
        let life = draws.u64(..);
        let mut host = Host {
            life,
            record_cache: Arc::new(RecordCache::new(settings.record_cache_bytes, settings.seed)),
            settings,
            stores,
            on_stage: |_, _| {},
            nodes,
            clock: ClusterClock::new(now),
            now,
            started: now,
            tick: 0,
            draws,
            replicas: BTreeMap::new(),
            creations: BTreeMap::new(),
            gone: BTreeMap::new(),
            generations_gone: BTreeMap::new(),
            touched: Vec::new(),
            heard: BTreeMap::new(),
            lives: BTreeMap::new(),
            tier,
            feed: Vec::new(),
            routes,
            routes_changed: true,
            tables: Tables::default(),
            evicted_until_ms: 0,
            is_time_known: false,
            notifications: Notifications::NONE,
            was_ready: false,
            leaving: None,
            news: News::default(),
            log_writes: 0,
            log_writes_done: 0,
            batch: LogBatch::default(),
            rounds: Rounds::default(),
            outbox: BTreeMap::new(),
            after_write: Vec::new(),
            proofs: Proofs::default(),
            follower_reads: FollowerReads::of_life(life),
            barrier_round: BarrierRound::default(),
            digests: 0,
            moments: Arc::default(),
            turns: 0,
            disk,
            is_log_at_bound: false,
            copy_bytes_per_second: None,
            written_since_look: 0,
            effects: Vec::new(),
        };
        host.open_replicas()?;
        host.reopen_archive();
        Ok(host)
    }

    /// Takes events, and returns what follows from them.
    pub fn turn(&mut self, now: Moment, events: impl IntoIterator<Item = Event<T>>) -> Vec<Effect<T>> {
        self.now = now;
        self.turns += 1;
        self.clock.now_ms(now);
        for event in events {
            self.take(event);
            self.deliver_feed();
        }
        self.settle();
        std::mem::take(&mut self.effects)
    }

    /// What would be begun at once if it came now: the rest is queued or held until what is under way has ended.
    pub fn wants(&self) -> Wants {
        Wants { reads: self.barrier_round.members.is_empty(), writes: self.rounds.may_begin() }
    }

    /// Milliseconds since the Unix epoch, in the time of the cluster.
    pub fn now_ms(&self) -> u64 {
        if planted(Mistake::LocalClock) {
            return self.now.wall_ms;
        }
        self.clock.peek_ms(self.now)
    }

    fn take(&mut self, event: Event<T>) {
        match event {
            Event::Tick => self.on_tick(),
            Event::Commands(commands) => commands.into_iter().for_each(|command| self.on_command(command)),
            Event::Messages { from, messages } => {
                self.heard.insert(from, self.tick);
                messages.into_iter().for_each(|message| self.on_message(from, message));
            }
            Event::Unreachable(store) => self.on_unreachable(store),
            Event::LogWritten { number, micros } => self.on_log_written(number, micros),
            Event::Flushed { shard, generation, applied } => self.on_flushed(shard, generation, applied),
            Event::Purged { late, disk_bytes } => self.on_purged(&late, disk_bytes),
            Event::SnapshotArrived { shard, from, to, bytes, tablet } => self.on_snapshot_arrived(shard, from, to, &bytes, tablet),
            Event::SnapshotOnItsWay { shard, to, done_bytes, total_bytes } => {
                if let Some(replica) = self.replicas.get_mut(&shard) {
                    replica.copies.sent(to, done_bytes, total_bytes);
                }
            }
            Event::SnapshotSent { shard, to, begun_ms, succeeded } => self.on_snapshot_sent(shard, to, begun_ms, succeeded),
            Event::Order { order, ticket } => self.on_order(*order, ticket),
            Event::Answered { id, answered } => self.on_answered(id, answered),
            Event::Files(done) => self.on_files(*done),
            Event::Made(made) => self.on_made(*made),
            Event::Prefetched(prefetched) => self.on_prefetched(*prefetched),
            Event::ColdReturned(returned) => self.on_cold_returned(returned),
            Event::FrozenRead { shard, value } => self.on_frozen_read(shard, value),
            Event::TabletDamaged { shard, tablet, reason } => self.on_tablet_damaged(shard, &tablet, reason),
            Event::Notifications(notifications) => self.notifications = notifications,
            Event::Leave => self.leave(),
            Event::FlushTablets => self.flush_tablets(),
            Event::Disk { total_bytes, free_bytes } => {
                self.disk.total_bytes = total_bytes;
                self.disk.free_bytes = free_bytes;
                self.written_since_look = 0;
                self.tell_log_bound();
            }
        }
    }

    /// Lets every touched replica evaluate, propose and speak, until nothing follows any more.
    fn settle(&mut self) {
        loop {
            while self.run_touched() {}
            self.deliver_feed();
            self.run_tier();
            self.ask_for_proofs();
            self.release_held_reads();
            if self.touched.is_empty() {
                break;
            }
        }
        for (to, messages) in std::mem::take(&mut self.outbox) {
            self.effects.push(Effect::Send { to, messages });
        }
        if std::mem::take(&mut self.routes_changed) {
            self.effects.push(Effect::Publish(Arc::new(self.routes.clone())));
        }
    }

    /// Whether any replica had something to do.
    fn run_touched(&mut self) -> bool {
        self.touched.sort_unstable();
        self.touched.dedup();
        let touched = std::mem::take(&mut self.touched);
        for shard in &touched {
            self.run_replica(*shard);
        }
        self.write_log();
        !touched.is_empty()
    }

    /// Everything one replica has to do now. It is taken out of the host meanwhile, so that both can be changed.
    fn run_replica(&mut self, shard: ShardId) {
        let Some(mut replica) = self.replicas.remove(&shard) else { return };
        if replica.stopped.is_none() {
            self.watch_lead(&mut replica);
            self.stage(&mut replica);
            self.evaluate_queue(&mut replica);
            self.expire_due(&mut replica);
            self.tell_changes(&mut replica);
            self.raise_barrier(&mut replica);
            self.take_readies(&mut replica);
            self.watch_log(&mut replica);
        }
        if replica.stopped.is_none() {
            self.watch_lead(&mut replica);
            self.answer_readings(&mut replica);
            self.step_transfer(&mut replica);
        }
        if replica.stopped.is_some() {
            self.close_lease(&mut replica);
            self.refuse_waiting(&mut replica, NotDone::Stopped);
        }
        self.replicas.insert(shard, replica);
    }

    /// Hands the gathered batch to the disk.
    fn write_log(&mut self) {
        if self.batch.replicas.is_empty() {
            return;
        }
        self.log_writes += 1;
        self.rounds.write(self.log_writes);
        let batch = std::mem::take(&mut self.batch);
        self.written_since_look +=
            batch.replicas.iter().flat_map(|replica| &replica.entries).map(|entry| entry.data.len() as u64).sum::<u64>();
        self.effects.push(Effect::WriteLog { batch, number: self.log_writes });
    }

    /// The number that the gathered batch will have.
    fn next_write(&self) -> u64 {
        self.log_writes + 1
    }

    /// Does something once all writes that were handed out are durable.
    fn once_durable(&mut self, effect: Effect<T>) {
        if self.log_writes_done == self.log_writes {
            self.effects.push(effect);
        } else {
            self.after_write.push((self.log_writes, effect));
        }
    }

    fn on_log_written(&mut self, number: u64, micros: u64) {
        self.log_writes_done = self.log_writes_done.max(number);
        self.note_sync(micros);
        self.disk.fsyncs += 1;
        // An exponential mean over about sixteen appends is steady enough for a report.
        self.disk.fsync_micros = (self.disk.fsync_micros * 15 + micros) / 16;
        let done = self.log_writes_done;
        self.rounds.written(done);
        let (due, waiting) = std::mem::take(&mut self.after_write).into_iter().partition(|(write, _)| *write <= done);
        self.after_write = waiting;
        let due: Vec<(u64, Effect<T>)> = due;
        self.effects.extend(due.into_iter().map(|(_, effect)| effect));
        let waits = |replica: &Replica<T>| !replica.in_flight.is_empty() || !replica.queue.is_empty();
        let waiting: Vec<ShardId> = self.replicas.values().filter(|replica| waits(replica)).map(|replica| replica.shard).collect();
        for shard in waiting {
            let Some(mut replica) = self.replicas.remove(&shard) else { continue };
            self.release_in_flight(&mut replica);
            self.replicas.insert(shard, replica);
            self.touch(shard);
        }
    }

    fn touch(&mut self, shard: ShardId) {
        self.touched.push(shard);
    }

    fn queue_message(&mut self, to: StoreId, message: PeerMessage) {
        let messages = self.outbox.entry(to).or_default();
        if messages.len() < limits::PEER_MESSAGES_MAX {
            messages.push(message);
        }
    }

    /// Adds to the batch that this turn writes.
    fn append(&mut self, batch: ReplicaBatch, sync: bool) {
        self.batch.sync |= sync;
        self.batch.replicas.push(batch);
    }

    /// Puts a tablet behind the record cache, as it becomes a replica's. From then on only that replica writes to it.
    fn cached(&self, shard: ShardId, tablet: Arc<dyn Tablet>) -> Arc<dyn Tablet> {
        Arc::new(CachedTablet::new(shard, tablet, self.record_cache.clone(), Prefix::BYTES))
    }

    fn log_reader(&self, shard: ShardId) -> LogReader {
        LogReader { log: self.stores.log.clone(), shard }
    }
}

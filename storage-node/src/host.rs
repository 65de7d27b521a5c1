//! The host: the core of a node, without I/O. Events go in, and effects come out.
//!
//! ```text
//!                  orders, gossip
//!                        ▼
//!        ┌─────────── control ───────────┐
//!        ▼                               ▼
//!   shard loop ◄────── tasks ─────── archiver ◄─► bucket
//!        ▲     ─────── feed ───────►
//! commands, Raft
//! ```
//!
//! - Three machines have private state: [`shard`], [`archive`] and [`control`]. Each imports only those named before it. This file gives each
//!   event to its machine, and carries what the shard loop has queued for the other two.
//! - Nothing waits: appends, flushes, snapshots, messages and disk reads are effects that come back as events. Only memtables are written at once.
//! - No clock: the moment is an argument. No randomness: the seed is one.
//!
//! The simulator runs this type as it is, over stores in memory.

mod archive;
mod archive_state;
mod command;
mod control;
mod env;
mod event;
mod event_log;
mod files;
mod node_state;
mod peer_message;
mod settings;
mod shard;
#[cfg(test)]
mod testing;

pub use archive::{first_catalog, required_files};
pub use command::{Command, NotDone, Outcome, ReplyRoom};
pub use control::Departure;
pub use event::{Effect, Event, Wants};
pub use event_log::{HostEvent, InTerm};
pub use files::{FilesDone, FilesWork, digest, pack, replay, seal, supply_file};
pub use peer_message::{HeardSighting, KeeperAnswer, LeadTerm, Led, PeerMessage};
pub use settings::{HostSettings, Stores, TierSettings};
pub use shard::{
    ChangeContext, DiskRead, DiskReadDone, DiskReadReturn, FIRST_GENERATION, Grant, Leased, Made, Making, PrefetchJob, Prefetched,
    ReadLease, opened, request_of,
};

use crate::{clock::Moment, limits};
use archive::{ArchiveContext, ArchiveGossip, Archiver};
use control::{Control, ControlContext, ControlView};
use env::Env;
use node_state::NodeState;
use shard::{ShardLoop, ShardTurn};
use strata_base::StoreId;
use strata_engine::{EngineError, tier::archive::Position};
use strata_node_api::{DiskReport, Report};

/// The event loop of a node. `T` tells whose command an outcome belongs to.
pub struct Host<T> {
    env: Env<T>,
    control: Control,
    shards: ShardLoop<T>,
    /// None on a node without a bucket.
    archiver: Option<Archiver>,
}

impl<T> Host<T> {
    /// A host over what the disk holds.
    pub fn new(settings: HostSettings, stores: Stores, now: Moment) -> Result<Host<T>, EngineError> {
        let mut env = Env::new(settings, stores.log, now);
        let (life, disk) = (env.rng.u64(..), DiskReport { reserve_bytes: env.settings.disk_reserve_bytes, ..DiskReport::default() });
        let control = Control::new(NodeState::new(stores.identity, life, disk, now));
        let (shards, archiver) = (ShardLoop::new(&env.settings, life), env.settings.tier.clone().map(Archiver::new));
        let mut host = Host { env, control, shards, archiver };
        host.shards().open_replicas(&*stores.tablets)?;
        host.deliver();
        host.with_control(Control::reopen_archive);
        Ok(host)
    }

    /// Names the function that is told when a command enters a stage, for traces.
    pub fn trace_stages(&mut self, on_stage: fn(&mut T, &'static str)) {
        self.env.on_stage = on_stage;
    }

    /// Takes events, and returns what follows from them.
    pub fn turn(&mut self, now: Moment, events: impl IntoIterator<Item = Event<T>>) -> Vec<Effect<T>> {
        self.env.now = now;
        self.env.turns += 1;
        self.control.advance_time(now);
        for event in events {
            self.take(event);
            self.deliver();
        }
        self.settle();
        self.env.send_queued();
        self.with_control(Control::publish_routes);
        std::mem::take(&mut self.env.effects)
    }

    /// What would be begun at once if it came now: the rest is queued or held until what is under way has ended.
    pub fn wants(&self) -> Wants {
        self.shards.wants()
    }

    /// Everything as of now.
    pub fn report(&self) -> Report {
        self.control.report(&self.view())
    }

    /// Why the node is not ready, if it is not.
    pub fn unready(&self) -> Option<String> {
        self.control.unready(&self.view())
    }

    /// How far the shutdown is.
    pub fn departure(&self) -> Departure {
        self.control.departure(&self.view())
    }

    /// How many led shards have writes that the open archive lacks.
    pub fn unarchived_shards(&self) -> usize {
        self.control.unarchived_shards(&self.view())
    }

    /// Whether writes that grow data are refused because the local log is full.
    pub fn is_archive_full(&self) -> bool {
        self.shards.is_archive_full(&self.env.settings, Archiver::state_of(self.archiver.as_ref()))
    }

    /// The age of the oldest state that the checkpoints of led shards hold, and the interval that should bound it; both in milliseconds.
    pub fn checkpoint_age(&self) -> Option<(u64, u64)> {
        self.view().ask_archiver(self.control.state(), Archiver::checkpoint_age)
    }

    fn take(&mut self, event: Event<T>) {
        match event {
            Event::Tick => self.on_tick(),
            Event::Commands(commands) => {
                let mut shards = self.shards();
                commands.into_iter().for_each(|command| shards.on_command(command));
            }
            Event::Messages { from, messages } => {
                self.control.note_heard(from, self.env.tick);
                messages.into_iter().for_each(|message| self.on_message(from, message));
            }
            Event::LogWritten { number, micros } => {
                self.env.note_sync(micros);
                self.control.on_fsync(micros);
                self.shards().on_log_written(number);
            }
            Event::Purged { late, disk_bytes } => {
                self.control.on_log_size(disk_bytes);
                self.shards().on_purged(&late);
            }
            Event::Disk { total_bytes, free_bytes } => {
                self.control.on_disk(total_bytes, free_bytes);
                self.with_archiver(Archiver::on_disk);
            }
            Event::Files(done) => match *done {
                FilesDone::Digested { shard, index, result } => self.shards().on_digested(shard, index, result),
                done => self.with_archiver(|archiver, cx| archiver.on_files(cx, done)),
            },

            Event::Unreachable(store) => self.shards().on_unreachable(store),
            Event::Flushed { shard, generation, applied } => self.shards().on_flushed(shard, generation, applied),
            Event::SnapshotArrived { shard, from, to, bytes, tablet } => self.shards().on_snapshot_arrived(shard, from, to, &bytes, tablet),
            Event::SnapshotOnItsWay { shard, to, done_bytes, total_bytes } => {
                self.shards().on_snapshot_progress(shard, to, done_bytes, total_bytes)
            }
            Event::SnapshotSent { shard, to, begun_ms, succeeded } => self.shards().on_snapshot_sent(shard, to, begun_ms, succeeded),
            Event::Made(made) => self.shards().on_made(*made),
            Event::Prefetched(prefetched) => self.shards().on_prefetched(*prefetched),
            Event::DiskReadReturned(returned) => self.shards().on_disk_read_returned(returned),
            Event::FrozenRead { shard, value } => self.shards().on_frozen_read(shard, value),
            Event::TabletDamaged { shard, tablet, reason } => self.shards().on_tablet_damaged(shard, &tablet, reason),

            Event::Answered { id, answered } => self.with_archiver(|archiver, cx| archiver.on_answered(cx, id, answered)),

            Event::Order { order, ticket } => self.with_control(|control, cx| control.on_order(cx, *order, ticket)),
            Event::Notifications(notifications) => self.control.set_notifications(notifications),
            Event::Leave => self.with_control(Control::leave),
            Event::FlushTablets => self.with_control(Control::begin_last_flush),
        }
    }

    fn on_message(&mut self, store: StoreId, message: PeerMessage) {
        match message {
            PeerMessage::Raft { shard, from, to, bytes } => self.shards().on_raft_message(store, shard, from, to, &bytes),
            PeerMessage::Gone { shard, peer, epoch } => self.shards().on_gone(shard, peer, epoch),
            PeerMessage::Confirm { round, leads } => self.shards().on_confirm(store, round, leads),
            PeerMessage::Confirmed { round, leads } => self.shards().on_confirmed(store, round, &leads),
            PeerMessage::AskCommitted { round, shards } => self.shards().on_ask_committed(store, round, shards),
            PeerMessage::Committed { round, led } => self.shards().on_committed(round, &led),
            PeerMessage::Archived { shard, index, hlc } => self.shards().on_archived(shard, Position { index, hlc }),

            PeerMessage::ArchiveEnds { ends } => self.with_archiver(|archiver, _| archiver.note_ends(ends.into_iter().collect())),
            PeerMessage::VolumesBehind { archived_until_ms } => {
                self.with_archiver(|archiver, cx| archiver.volumes_are_behind(cx, archived_until_ms))
            }
            PeerMessage::CheckpointAsk { shard, number, min_index } => {
                self.with_archiver(|archiver, cx| archiver.on_checkpoint_ask(cx, store, shard, number, min_index))
            }
            PeerMessage::CheckpointAnswer { shard, number, answer } => {
                self.with_archiver(|archiver, cx| archiver.on_checkpoint_answer(cx, store, shard, number, answer))
            }

            PeerMessage::Standing { time_ms, led } => self.with_control(|control, cx| control.on_standing(cx, store, time_ms, &led)),
            PeerMessage::Tables { version, closed } => self.with_control(|control, cx| control.on_tables(cx, store, version, &closed)),
            PeerMessage::Catalog { incarnation, catalog } => self.with_control(|control, cx| control.on_catalog(cx, incarnation, catalog)),
            PeerMessage::Gossip { wall_ms, routes, life, registered, sighting, horizon, log_objects } => {
                let gossip = ArchiveGossip { registered, sighting, horizon, log_objects };
                self.with_archiver(|archiver, cx| archiver.hear_gossip(cx, store, life, gossip));
                self.with_control(|control, cx| control.on_gossip(cx, store, wall_ms, &routes));
            }

            // The shell gives these to its subscribers.
            PeerMessage::Published(_) | PeerMessage::PublishedIn { .. } => {}
        }
    }

    fn on_tick(&mut self) {
        self.env.tick += 1;
        let tick = self.env.tick;
        self.with_control(Control::tick_time);
        self.shards().tick_replicas();
        self.with_archiver(Archiver::run_backfill);
        self.with_control(Control::run_tables);
        self.shards().tick_reads();
        self.with_control(Control::watch_departure);
        self.with_control(Control::watch_readiness);
        self.env.write_event_log();
        if tick.is_multiple_of(limits::TIER_TICKS) {
            self.with_archiver(|archiver, _| archiver.schedule_tick());
        }
        if tick.is_multiple_of(limits::ARCHIVED_TICKS) && self.archiver.is_some() {
            self.shards().repeat_archived();
        }
        if tick.is_multiple_of(limits::GOSSIP_TICKS) {
            self.with_control(Control::gossip);
        }
        if tick.is_multiple_of(limits::MAINTENANCE_TICKS) {
            self.shards().truncate_logs();
        }
    }

    /// Lets the touched replicas and the archiver work, until nothing follows any more.
    fn settle(&mut self) {
        loop {
            while self.shards().run_touched() {}
            self.deliver();
            self.with_archiver(Archiver::run);
            self.shards().send_read_indexes();
            self.shards().release_held_reads();
            if self.shards.is_settled() {
                return;
            }
        }
    }

    /// Carries news upwards: from the shard loop to the archiver and control, and from the archiver to control.
    fn deliver(&mut self) {
        self.shards.take_route_changes().into_iter().for_each(|change| self.control.on_route_change(change));
        for feed in self.shards.take_feed() {
            self.with_archiver(|archiver, cx| archiver.on_feed(cx, feed));
        }
        self.with_control(Control::watch_publication);
    }

    fn shards(&mut self) -> ShardTurn<'_, T> {
        self.shards.turn(&mut self.env, self.control.state(), Archiver::state_of(self.archiver.as_ref()))
    }

    fn with_archiver(&mut self, work: impl FnOnce(&mut Archiver, &mut ArchiveContext<'_, T>)) {
        if let Some(archiver) = &mut self.archiver {
            work(archiver, &mut ArchiveContext { env: &mut self.env, node: self.control.state(), shards: &mut self.shards });
        }
    }

    fn with_control<R>(&mut self, work: impl FnOnce(&mut Control, &mut ControlContext<'_, T>) -> R) -> R {
        work(&mut self.control, &mut ControlContext { env: &mut self.env, shards: &mut self.shards, archiver: self.archiver.as_mut() })
    }

    fn view(&self) -> ControlView<'_, T> {
        ControlView { env: &self.env, shards: &self.shards, archiver: self.archiver.as_ref() }
    }
}

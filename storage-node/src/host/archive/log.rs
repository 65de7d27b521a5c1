//! The object tier in the host: the machines of [`strata_engine::tier`] beside the replicas, fed at the end of every turn.
//!
//! ```text
//! applied entries ─► archive ──┐
//! first shard ─► claim, publish ├─► Effect::Call ─► the store ─► Event::Answered ─► the machine that asked
//! led shards ─► checkpoints ───┤
//! orders ─► restore ───────────┘
//! ```
//!
//! - Replicas never wait for a store: what they tell the archive is queued and taken when the turn's replicas have run.
//! - The leader of the first shard (the one with slot 0 of the default table) claims the path, publishes cluster documents and registers lives.
//! - A promise that all before an HLC was given ([`ArchiveEvent::Closed`]) is made only after a quorum confirmed, by a read barrier raised at that HLC,
//!   that this node still led: neither a clock nor what was heard of late would tell a leader that slept.

use super::{
    backfill::Backfill,
    catalog_document::first_catalog,
    checkpoint::Checkpoints,
    freeze::Freezing,
    object_calls::ObjectCalls,
    publish::{ARCHIVE_MISSING, Publication},
    restore::Restore,
    retention::Retaining,
    rollback_check::{self, Ends},
};
use crate::{
    agreement::LogEntry,
    host::{
        Host, PeerMessage,
        event::Effect,
        shard::replica::{Closing, Lead, Replica},
    },
    limits,
};
use std::collections::BTreeMap;
use strata_base::{
    Hlc, ShardId, TableId,
    planted::{Mistake, planted},
};
use strata_engine::tier::{
    Answered, Call, CallId, Entry, Place,
    archive::{Archive, ArchiveEffect, ArchiveEvent, ArchiveSettings, Position, Pressure, WhenFull},
    checkpoint::CheckpointEvent,
    documents::{ClusterDocument, Document},
    ends::EndsEvent,
    fetch::FetchEvent,
    layout::{Layout, LifeId},
    ownership::TakeoverEvent,
    restore::PlannerEvent,
    retention::RetentionEvent,
};
use strata_kv::record::Stub;
use strata_node_api::{Answer, ArchiveClaim, ArchiveReport, ClaimState, ObjectProblem, RefusalClass, ShardArchive};
use strata_raft_group::{Committed, Payload};

/// What the configuration says of the object tier.
#[derive(Clone, Debug)]
pub struct TierSettings {
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// How long an entry waits for others before it is archived, in milliseconds.
    pub flush_interval_ms: u64,
    /// How many bytes of unarchived entries the node keeps before `when_full` counts.
    pub local_log_bound_bytes: u64,
    /// What happens above the bound.
    pub when_full: WhenFull,
    /// How often a shard that changed is checkpointed, in milliseconds; none: by order only.
    pub checkpoint_interval_ms: Option<u64>,
    /// After how many log objects of a node every shard is checkpointed: [`limits::CHECKPOINT_LOG_OBJECTS`], but in a simulation.
    pub checkpoint_log_objects: u64,
    /// The size of a part of an upload or of a ranged read, in bytes: [`PART_BYTES`](strata_engine::tier::limits::PART_BYTES), but in a simulation.
    pub part_bytes: u64,
    /// After how long without use values move into the bucket, in milliseconds; none: never.
    pub cold_after_ms: Option<u64>,
    /// Whether the node only restores from the bucket and reads cold values there. It opens no archive, and keeps no log for one.
    pub read_only: bool,
}

/// Which machine asked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::host) enum Machine {
    Archive,
    Claim,
    Publish,
    Ends(u64),
    Checkpoint(ShardId, u64),
    Upload(ShardId, u64),
    Plan(u64),
    Fetch(u64),
    Backfill(u64),
    Freeze(u64),
    Retention(u64),
    Thaw(ShardId, Stub),
}

/// What replicas tell the tier, in order.
pub(in crate::host) enum Feed {
    Log(ArchiveEvent),
    Follow(ShardId),
    FetchFrame { shard: ShardId, stub: Stub, call: Call },
}

/// A log read that the archive waits for.
#[derive(Clone, Copy, Debug)]
struct LogWanted {
    shard: ShardId,
    from: u64,
    to: u64,
    bytes_max: u64,
}

/// The object tier of a node.
pub(in crate::host) struct Tier {
    pub(in crate::host) settings: TierSettings,
    pub(in crate::host) open: Option<Open>,
    pub(in crate::host) restore: Option<Restore>,
    pub(in crate::host) freezing: Freezing,
    pub(in crate::host) backfill: Backfill,
    pub(in crate::host) calls: ObjectCalls,
    /// Numbers checkpoints, plans and fetches, so that late answers to earlier ones are nobody's.
    attempts: u64,
    /// What replicas told since the tier last ran.
    inbox: Vec<ArchiveEvent>,
    is_tick_due: bool,
}

/// The tier of a cluster whose archive was opened by order.
pub(in crate::host) struct Open {
    pub(in crate::host) claim: ArchiveClaim,
    /// `cluster/0`.
    pub(in crate::host) first: ClusterDocument,
    archive: Archive,
    pub(in crate::host) publication: Publication,
    pub(in crate::host) checkpoints: Checkpoints,
    pub(in crate::host) retaining: Retaining,
    pub(in crate::host) is_registered: bool,
    pub(in crate::host) refuses_writes: bool,
    /// Where the archive ended before new lives were registered; none while nobody has told.
    pub(in crate::host) ends: Option<Ends>,
    /// Where the volumes lack what the archive holds: when the last of that was written, in milliseconds since the Unix epoch.
    pub(in crate::host) behind_until_ms: Option<u64>,
    wanted: Vec<LogWanted>,
    /// The HLC of the last entry that was read for the archive, by shard: Raft's own entries repeat their predecessor's.
    read_to: BTreeMap<ShardId, Position>,
}

impl Open {
    /// Whether this process has checked that its object store holds the cluster's archive.
    pub(in crate::host) fn may_write(&self) -> bool {
        self.archive.may_write() || (planted(Mistake::GossipOpensStore) && self.is_registered)
    }

    /// Whether another node has seen this process in a cluster document that this process has not found in its own store.
    pub(in crate::host) fn is_registered_elsewhere(&self) -> bool {
        self.is_registered && !self.archive.has_found_life()
    }

    /// Whether this node's own requests to the store fail.
    pub(in crate::host) fn is_failing(&self) -> bool {
        self.archive.problem().is_some()
    }

    /// How many log objects this process has uploaded.
    pub(in crate::host) fn log_objects(&self) -> u64 {
        self.archive.objects()
    }

    /// Whether this node has claimed the path, and may write below it.
    pub(in crate::host) fn holds_path(&self) -> bool {
        self.publication.claim_state() == ClaimState::Taken && self.may_write()
    }

    /// Whether OWNER, when it was read last, named another cluster or incarnation, or was absent.
    pub(in crate::host) fn has_lost_path(&self) -> bool {
        self.archive.has_lost_path()
    }
}

impl Tier {
    pub(in crate::host) fn new(settings: TierSettings) -> Tier {
        Tier {
            settings,
            open: None,
            restore: None,
            freezing: Freezing::default(),
            backfill: Backfill::default(),
            calls: ObjectCalls::default(),
            attempts: 0,
            inbox: Vec::new(),
            is_tick_due: false,
        }
    }

    /// A number that no earlier attempt had.
    pub(in crate::host) fn next_attempt(&mut self) -> u64 {
        self.attempts += 1;
        self.attempts
    }

    /// Tells the archive something when the turn's replicas have run.
    pub(in crate::host) fn tell(&mut self, event: ArchiveEvent) {
        if self.open.is_some() {
            self.inbox.push(event);
        }
    }

    pub(in crate::host) fn tick(&mut self) {
        self.is_tick_due = true;
    }
}

impl<T> Host<T> {
    /// Opens the archive, by order or because an earlier life was ordered to.
    pub(in crate::host) fn open_archive(&mut self, claim: ArchiveClaim) -> Answer {
        let refused = |message: String| Answer::Refused { class: RefusalClass::Invalid, message };
        let Some(membership) = &self.stores.identity.membership else {
            return refused("this store belongs to no cluster yet: order it to join first".to_owned());
        };
        let Some(tier) = &mut self.tier else {
            return refused("the node's configuration has no section [archive]: declare the bucket there".to_owned());
        };
        if tier.settings.read_only {
            return refused("this node is a scratch copy, and writes to no bucket".to_owned());
        }
        let first = match ClusterDocument::decode(claim.document.as_bytes()) {
            Ok(first) => first,
            Err(error) => return refused(format!("claim.document is no cluster document: {error}")),
        };
        if (&first.cluster, first.incarnation, first.number) != (&membership.cluster, membership.incarnation, 0) {
            return refused("claim.document is not cluster/0 of this cluster and incarnation: plan again".to_owned());
        }
        if tier.open.as_ref().is_some_and(|open| open.claim == claim) {
            return Answer::Done;
        }
        let restored_tables = first_catalog(&first).into();
        let settings = ArchiveSettings {
            place: tier.settings.place.clone(),
            layout: tier.settings.layout.clone(),
            cluster: first.cluster.clone(),
            incarnation: first.incarnation,
            life: LifeId(self.life),
            flush_interval_ms: tier.settings.flush_interval_ms,
            local_log_bound_bytes: tier.settings.local_log_bound_bytes,
            when_full: tier.settings.when_full,
        };
        match &mut tier.open {
            // Another claim for the same document: the take-over begins anew, what was archived stays.
            Some(open) if open.claim.document == claim.document => {
                open.claim = claim.clone();
                open.publication.begin_anew();
            }
            _ => {
                tier.open = Some(Open {
                    claim: claim.clone(),
                    first,
                    archive: Archive::new(settings),
                    publication: Publication::default(),
                    checkpoints: Checkpoints::default(),
                    retaining: Retaining::default(),
                    is_registered: false,
                    refuses_writes: false,
                    ends: None,
                    behind_until_ms: None,
                    wanted: Vec::new(),
                    read_to: BTreeMap::new(),
                });
                self.replicas.values().filter(|replica| replica.is_serving()).for_each(|replica| tier.tell(tier.lead_event(replica)));
            }
        }
        self.adopt_catalog(restored_tables);
        let value = serde_json::to_value(&claim).expect("a claim is plain data");
        if self.stores.identity.archive != value {
            self.stores.identity.archive = value;
            self.effects.push(Effect::StoreIdentity(self.stores.identity.clone()));
        }
        Answer::Done
    }

    /// Opens the archive that an earlier life was ordered to open.
    pub(in crate::host) fn reopen_archive(&mut self) {
        if let Ok(claim) = serde_json::from_value::<ArchiveClaim>(self.stores.identity.archive.clone()) {
            // What was taken once is taken again, unless the configuration lost its section: then reports show no archive.
            let _ = self.open_archive(claim);
        }
    }

    pub(in crate::host) fn open(&mut self) -> Option<&mut Open> {
        self.tier.as_mut()?.open.as_mut()
    }

    /// Whether the node has a bucket that it is to archive to.
    pub(in crate::host) fn archives(&self) -> bool {
        self.tier.as_ref().is_some_and(|tier| !tier.settings.read_only)
    }

    pub(in crate::host) fn may_write_objects(&self) -> bool {
        self.tier.as_ref().and_then(|tier| tier.open.as_ref()).is_some_and(Open::may_write)
    }

    /// Hands an answer to the machine that asked; `id` is the machine's own.
    pub(in crate::host) fn answer_machine(&mut self, machine: Machine, id: CallId, answered: Answered) {
        match machine {
            Machine::Archive => self.step_archive(ArchiveEvent::Answered { id, answered }),
            Machine::Claim => self.step_claim(TakeoverEvent::Answered { id, answered }),
            Machine::Publish => self.document_answered(id, answered),
            Machine::Ends(attempt) => self.step_ends(attempt, EndsEvent::Answered { id, answered }),
            Machine::Checkpoint(shard, attempt) => self.step_checkpoint(shard, attempt, CheckpointEvent::Answered { id, answered }),
            Machine::Upload(shard, attempt) => self.step_upload(shard, attempt, CheckpointEvent::Answered { id, answered }),
            Machine::Plan(attempt) => self.step_plan(attempt, PlannerEvent::Answered { id, answered }),
            Machine::Fetch(attempt) => self.step_fetch(attempt, FetchEvent::Answered { id, answered }),
            Machine::Backfill(attempt) => self.step_backfill(attempt, FetchEvent::Answered { id, answered }),
            Machine::Freeze(attempt) => self.on_segment(attempt, id, answered),
            Machine::Retention(attempt) => self.step_retention(attempt, RetentionEvent::Answered { id, answered }),
            Machine::Thaw(shard, stub) => self.on_thawed(shard, stub, &answered),
        }
    }

    /// Everything the tier has to do at the end of a turn.
    pub(in crate::host) fn run_tier(&mut self) {
        let Some(tier) = &mut self.tier else { return };
        let is_tick = std::mem::take(&mut tier.is_tick_due);
        let told = std::mem::take(&mut tier.inbox);
        told.into_iter().for_each(|event| self.step_archive(event));
        if is_tick {
            self.run_publication();
            self.close_lanes();
            self.step_archive(ArchiveEvent::Tick);
            self.run_checkpoints();
            self.run_restore();
            self.run_freezing();
            self.run_retention();
        }
        self.continue_freezing();
        self.answer_refused_calls();
        self.read_log_for_archive();
    }

    fn step_archive(&mut self, event: ArchiveEvent) {
        let now_ms = self.now_ms();
        let Some(open) = self.open() else { return };
        for effect in open.archive.step(now_ms, event) {
            match effect {
                ArchiveEffect::Call(call) => self.call(Machine::Archive, call),
                ArchiveEffect::ReadLog { shard, from, to, bytes_max } => {
                    if let Some(open) = self.open() {
                        open.wanted.push(LogWanted { shard, from, to, bytes_max });
                    }
                }
                ArchiveEffect::Archived { shard, position, .. } => self.note_archived(shard, position),
                ArchiveEffect::NeedCheckpoint { shard, above } => self.force_checkpoint(shard, above),
                ArchiveEffect::Released { shard, index } => {
                    if let Some(replica) = self.replicas.get_mut(&shard) {
                        replica.released = replica.released.max(index);
                    }
                }
                ArchiveEffect::Pressure(pressure) => {
                    if let Some(open) = self.open() {
                        open.refuses_writes = pressure == Pressure::RefuseWrites;
                    }
                }
            }
        }
    }

    /// The shard is archived this far: its log may be cut, and the other members shall know.
    fn note_archived(&mut self, shard: ShardId, position: Position) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        replica.is_recorded &= replica.is_archived_at_all() || position.index == replica.archived.index;
        replica.archived = position;
        let own = self.stores.identity.store;
        let members = replica.descriptor.iter().flat_map(|descriptor| &descriptor.stores).map(|(_, store)| *store);
        let others: Vec<_> = members.filter(|store| *store != own).collect();
        for store in others {
            self.queue_message(store, PeerMessage::Archived { shard, index: position.index, hlc: position.hlc });
        }
    }

    /// Repeats to the other members how far the led shards are archived: what was said once may be lost.
    pub(in crate::host) fn repeat_archived(&mut self) {
        let led = self.replicas.values().filter(|replica| replica.is_serving() && replica.archived.index > 0);
        let known: Vec<(ShardId, Position)> = led.map(|replica| (replica.shard, replica.archived)).collect();
        known.into_iter().for_each(|(shard, position)| self.note_archived(shard, position));
    }

    /// The leader says how far its shard is archived.
    pub(in crate::host) fn on_archived(&mut self, shard: ShardId, position: Position) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if position.index > replica.archived.index {
            // A log that a snapshot began: while its record says less than where it begins, a leader that starts from there finds a gap that is none. The
            // next batch writes it anew.
            replica.is_recorded &= replica.archived.index >= replica.group.truncated().0 && replica.is_archived_at_all();
            replica.archived = position;
        }
        self.feed.push(Feed::Log(ArchiveEvent::Hint { shard, fork_epoch: 0, archived: position }));
    }

    /// What the archive shall know of entries that a leader applied.
    pub(in crate::host) fn tell_committed(&mut self, replica: &Replica<T>, entries: Vec<Entry>) {
        if replica.is_serving() && !entries.is_empty() {
            self.feed.push(Feed::Log(ArchiveEvent::Committed { shard: replica.shard, entries }));
        }
    }

    pub(in crate::host) fn tell_lead(&mut self, replica: &Replica<T>) {
        self.feed.extend(self.tier.as_ref().map(|tier| Feed::Log(tier.lead_event(replica))));
    }

    pub(in crate::host) fn tell_follow(&mut self, shard: ShardId) {
        self.feed.push(Feed::Follow(shard));
    }

    pub(in crate::host) fn deliver_feed(&mut self) {
        for item in std::mem::take(&mut self.feed) {
            let Some(tier) = &mut self.tier else { return };
            match item {
                Feed::Log(event) => tier.tell(event),
                Feed::Follow(shard) => {
                    tier.tell(ArchiveEvent::Follow { shard });
                    self.abandon_checkpoint(shard);
                }
                Feed::FetchFrame { shard, stub, call } => self.call(Machine::Thaw(shard, stub), call),
            }
        }
    }

    /// Promises the archive what was given to it, for every shard whose leadership was confirmed since. What is promised is a time, and no later write is
    /// before it.
    fn close_lanes(&mut self) {
        if !self.knows_time() {
            return;
        }
        let now_ms = self.now_ms();
        let shards: Vec<ShardId> = self.replicas.values().filter(|replica| replica.is_serving()).map(|replica| replica.shard).collect();
        for shard in shards {
            let Some(replica) = self.replicas.get_mut(&shard) else { continue };
            // What is evaluated aside will have an earlier clock than now.
            if replica.aside.is_some() {
                continue;
            }
            match replica.closing {
                Some(closing) if closing.is_confirmed && closing.after <= replica.applied.index => {
                    (replica.closing, replica.closed) = (None, replica.closed.max(closing.hlc));
                    let pending_bytes = replica.overlay.bytes() as u64;
                    self.step_archive(ArchiveEvent::Closed { shard, hlc: closing.hlc, pending_bytes });
                    self.compare_with_archive(shard, closing.ends_version);
                }
                Some(closing) if self.tick < closing.until_tick => {}
                _ => self.begin_closing(shard, now_ms),
            }
        }
    }

    /// Asks the shard's quorum whether this node still leads it. If it does, whatever has an HLC up to now was evaluated here, before now.
    fn begin_closing(&mut self, shard: ShardId, now_ms: u64) {
        let (until_tick, ends_version) = (self.tick + limits::CLOSE_TICKS, self.ends_version());
        let Some(mut replica) = self.replicas.remove(&shard) else { return };
        if let Ok(proof) = self.begin_proof(&replica) {
            replica.hlc = replica.hlc.max(Hlc::from_millis(now_ms));
            let after = replica.last_place.map_or(0, |place| place.index);
            let is_confirmed = planted(Mistake::PromiseWithoutProof);
            replica.closing = Some(Closing { proof, hlc: replica.hlc, after, until_tick, is_confirmed, ends_version });
        }
        self.replicas.insert(shard, replica);
        self.touch(shard);
    }

    /// Reads from the log what the archive asked for. What is not on disk yet is tried again in the next turn.
    fn read_log_for_archive(&mut self) {
        for _ in 0..limits::ARCHIVE_READS_PER_TURN {
            let Some(open) = self.open() else { return };
            if open.wanted.is_empty() {
                return;
            }
            let wanted = open.wanted.remove(0);
            match self.read_committed(wanted) {
                Some(entries) => self.step_archive(ArchiveEvent::LogRead { shard: wanted.shard, from: wanted.from, entries }),
                None => return self.open().into_iter().for_each(|open| open.wanted.push(wanted)),
            }
        }
    }

    /// Committed entries from the log, or where it begins; `None` where they are not on disk yet.
    fn read_committed(&mut self, wanted: LogWanted) -> Option<Result<Vec<Entry>, u64>> {
        let LogWanted { shard, from, to, bytes_max } = wanted;
        let replica = self.replicas.get(&shard)?;
        let first = replica.group.truncated().0 + 1;
        if from < first {
            return Some(Err(first));
        }
        let to = to.min(replica.group.persisted_index()).min(replica.applied.index);
        if to < from {
            return None;
        }
        let stored = self.stores.log.entries(shard, from, to + 1, bytes_max).ok()?;
        let mut hlc = self.hlc_before(shard, from);
        let mut entries = Vec::with_capacity(stored.len());
        for entry in stored {
            let payload = crate::bridge::commands_of(&entry);
            if !payload.is_empty() {
                hlc = LogEntry::decode(payload.clone()).map_or(hlc, |decoded| hlc.max(decoded.hlc()));
            }
            entries.push(Entry { index: entry.index, term: entry.term, hlc, payload });
        }
        let last = entries.last().map(|entry| Position { index: entry.index, hlc: entry.hlc })?;
        self.open()?.read_to.insert(shard, last);
        Some(Ok(entries))
    }

    /// The HLC of the entry before an index: remembered, or found by looking back in the log.
    fn hlc_before(&mut self, shard: ShardId, index: u64) -> Hlc {
        let remembered = self.open().and_then(|open| open.read_to.get(&shard).copied()).filter(|last| last.index + 1 == index);
        if let Some(last) = remembered {
            return last.hlc;
        }
        let Some(replica) = self.replicas.get(&shard) else { return Hlc::ZERO };
        let (archived, first) = (replica.archived, replica.group.truncated().0 + 1);
        for at in (first.max(archived.index + 1)..index).rev() {
            let Ok(stored) = self.stores.log.entries(shard, at, at + 1, u64::MAX) else { break };
            let payload = stored.first().map(crate::bridge::commands_of).unwrap_or_default();
            if let Ok(decoded) = LogEntry::decode(payload) {
                return archived.hlc.max(decoded.hlc());
            }
        }
        archived.hlc
    }

    /// The shard with the first slot of the default table, if this node leads it.
    pub(in crate::host) fn first_shard_led(&self) -> Option<ShardId> {
        self.first_replica().filter(|first| leads(first)).map(|first| first.shard)
    }

    /// This node's replica of the first shard.
    pub(in crate::host) fn first_replica(&self) -> Option<&Replica<T>> {
        let is_first = |replica: &&Replica<T>| {
            let descriptor = replica.descriptor.as_ref();
            descriptor.is_some_and(|descriptor| descriptor.table == TableId::DEFAULT && descriptor.slots.contains(0))
        };
        self.replicas.values().map(|replica| &**replica).find(is_first)
    }

    /// Whether a shard must not serve yet: it continues a parent, and `cluster/0`, which says up to where, was not seen in the bucket.
    pub(in crate::host) fn awaits_publication(&self) -> bool {
        let is_child = self.tier.as_ref().and_then(|tier| tier.open.as_ref()).is_some_and(|open| open.first.parent.is_some());
        is_child && !self.stores.identity.is_published
    }

    pub(in crate::host) fn report_archive(&self, now_ms: u64) -> (Option<ArchiveReport>, BTreeMap<ShardId, ShardArchive>) {
        let Some(open) = self.tier.as_ref().and_then(|tier| tier.open.as_ref()) else { return (None, BTreeMap::new()) };
        let status = open.archive.status(now_ms);
        let problem = status.problem.as_ref().map(|problem| ObjectProblem {
            class: if problem.error.is_not_found() { ARCHIVE_MISSING } else { problem.error.class.name() }.to_owned(),
            message: problem.error.message.clone(),
            millis: now_ms.saturating_sub(problem.since_ms),
            attempts: problem.attempts,
        });
        let report = ArchiveReport {
            is_published: self.stores.identity.is_published,
            is_registered: open.is_registered,
            is_unchecked: !open.archive.has_checked_access(),
            claim: open.publication.claim_state(),
            refuses_writes: open.refuses_writes,
            objects: status.objects,
            floor_millis: open.retaining.horizon.floor_ms,
            backups: open.retaining.recorded(),
            removed: open.retaining.removed(),
            problem: open
                .behind_until_ms
                .map(rollback_check::problem)
                .or(problem)
                .or_else(|| open.publication.problem(self.now.monotonic_ms)),
        };
        let shards = status.shards.into_iter().map(|shard| {
            let gaps = shard.gaps.iter().map(|gap| (gap.after.index + 1, gap.last)).collect();
            let is_compared = self.replicas.get(&shard.shard).is_some_and(|replica| replica.compared_ends > 0);
            let archive = ShardArchive {
                archived: shard.archived.index,
                recovery_latest_millis: if is_compared { shard.recovery_latest_ms } else { 0 },
                lag_millis: shard.lag_ms,
                bytes_at_risk: shard.bytes_at_risk,
                gaps,
            };
            (shard.shard, archive)
        });
        (Some(report), shards.collect())
    }
}

/// Whether a replica leads and has applied an entry of its own term, even if it serves nobody yet.
pub(in crate::host) fn leads<T>(replica: &Replica<T>) -> bool {
    let term = match replica.lead {
        Lead::Not => return false,
        Lead::Elect(term) | Lead::Serving(term) => term,
    };
    replica.stopped.is_none() && replica.applied.term == term
}

/// A committed entry as the archive sees it; `hlc` is that of the entry before.
pub(in crate::host) fn archived_entry(committed: &Committed, hlc: Hlc) -> Entry {
    let payload = match &committed.payload {
        Payload::Normal(bytes) => bytes.clone(),
        Payload::Empty | Payload::Change { .. } => bytes::Bytes::new(),
    };
    Entry { index: committed.index, term: committed.term, hlc, payload }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{descriptor::ReplicaRecord, host::shard::start::tests::host_over};
    use strata_base::PeerId;
    use strata_engine::log::LogState;

    #[test]
    fn a_log_that_a_snapshot_began_writes_down_how_far_it_is_archived() {
        let here = ReplicaRecord::Here {
            peer: PeerId(1),
            generation: 0,
            truncated_index: 100,
            truncated_term: 1,
            archived_index: 0,
            archived_hlc: Hlc::ZERO,
        };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        for (archived, is_written_anew) in [(50, true), (150, true), (200, false)] {
            host.replicas.get_mut(&shard).expect("it is here").is_recorded = true;
            host.on_archived(shard, Position { index: archived, hlc: Hlc::from_millis(1) });
            assert_eq!(host.replicas[&shard].is_recorded, !is_written_anew, "archived up to {archived}, and it begins behind 100");
        }
    }
}

//! One replica: its Raft group, its tablet, and what waits for either.

use super::{
    archive_feed::Closing,
    consistency_check::Compared,
    context::LoopContext,
    raft::{lag::Lags, snapshot_transfer::Copies},
    read::{
        barrier::{Barrier, Reading},
        follower::Awaited,
        lease::ReadLease,
    },
    write::{
        access_times::Uses,
        blocking::{Waiting, WaitingPlace},
        expiry::Expiry,
        invalidation::Changes,
        offload::{Aside, Pause},
        prefetch::Prefetches,
        staging::Staged,
        thaw::Thawing,
    },
};
use crate::{
    agreement::{Agreed, AgreementKind},
    bridge::LogReader,
    descriptor::{Applied, Descriptor, ReplicaRecord},
    host::{Command, NotDone, event_log::ToldLeader},
    limits,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use strata_base::{Epoch, Hlc, PeerId, ShardId, SlotRange, StoreId};
use strata_engine::{
    tablet::{Attachment, Tablet},
    tier::archive::Position,
};
use strata_kv::{Overlay, Reply, Round, pubsub::Publication, record::Stub, watches::Tickets};
use strata_raft_group::{Committed, HardState, Message, Place, RaftGroup, Ready, Role, SnapshotInstall};

/// A command that waits for evaluation.
pub(super) struct Queued<T> {
    pub(super) command: Command<T>,
    pub(super) deadline_ms: u64,
    /// Its place among those that wait for their keys, if it has waited.
    pub(super) waiting_place: Option<WaitingPlace>,
    /// Until when it waits, in monotonic milliseconds.
    pub(super) waiting_until_ms: Option<u64>,
    /// The key that it was woken for, since it was written.
    pub(super) woken_by: Option<Bytes>,
    /// Its random number, drawn once so that a prefetch reads the same records as the evaluation.
    pub(super) random: u64,
    /// How often it has lacked a record since it was last evaluated.
    pub(super) misses: u8,
}

impl<T> Queued<T> {
    pub(super) fn new(command: Command<T>, deadline_ms: u64, random: u64) -> Queued<T> {
        Queued { command, deadline_ms, waiting_place: None, waiting_until_ms: None, woken_by: None, random, misses: 0 }
    }

    /// The key that it was woken for, and its place among those that wait.
    pub(super) fn woken(&self) -> Option<(Bytes, WaitingPlace)> {
        Some((self.woken_by.clone()?, self.waiting_place?))
    }
}

/// A reply that waits for the fate of an entry.
pub(super) struct Pending<T> {
    pub(super) term: u64,
    pub(super) round: Round,
    pub(super) replies: Vec<(T, Reply)>,
    pub(super) told: Vec<Publication>,
    pub(super) deadline_ms: u64,
}

/// A ready that waits for the disk.
pub(super) struct InFlight {
    pub(super) ready: u64,
    /// The append that makes it durable; `None` where nothing of its own needs to be.
    pub(super) write: Option<u64>,
    pub(super) messages: Vec<Message>,
}

/// A snapshot that Raft took, and whose tablet is being made.
pub(super) struct Installing {
    pub(super) install: SnapshotInstall,
    /// The generation that it becomes.
    pub(super) generation: u64,
    /// What the group says besides, to be done behind it.
    pub(super) ready: Ready,
}

/// What a replica does besides following its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lead {
    /// It follows.
    Not,
    /// It leads in this term, and has not applied an entry of it: it evaluates nothing.
    Elect(u64),
    /// It leads in this term, and serves.
    Serving(u64),
}

/// A planned transfer of leadership.
#[derive(Clone, Copy, Debug)]
pub(super) struct Transfer {
    pub(super) to: PeerId,
    pub(super) until_tick: u64,
    pub(super) is_begun: bool,
}

/// One replica.
///
/// Invariants: `overlay` is empty unless the replica leads; `pending` is keyed by index, and an entry of another term at that index proves
/// that ours was overwritten; `in_flight` is in the order of the readies.
pub(super) struct Replica<T> {
    pub(super) shard: ShardId,
    pub(super) descriptor: Option<Descriptor>,
    pub(super) group: RaftGroup<LogReader>,
    pub(super) tablet: Option<Arc<dyn Tablet>>,
    pub(super) generation: u64,
    pub(super) applied: Applied,
    pub(super) flushed: u64,
    pub(super) is_flushing: bool,
    /// When the last flush began.
    pub(super) flush_tick: u64,
    /// Until when the tablet is flushed more often, since much of it is being deleted.
    pub(super) shrinks_until_tick: u64,
    /// Bytes of entries applied since the last flush began.
    pub(super) unflushed_bytes: u64,
    /// Why it stopped for ever, if it did.
    pub(super) stopped: Option<String>,

    pub(super) lead: Lead,
    /// The last that was handed out, or promised to the archive.
    pub(super) hlc: Hlc,
    /// That of the last entry of commands proposed here.
    pub(super) proposed_hlc: Hlc,
    pub(super) overlay: Overlay,
    pub(super) queue: VecDeque<Queued<T>>,
    pub(super) queue_bytes: usize,
    /// Commands that wait until one of their keys is written.
    pub(super) waiting: Waiting<T>,
    pub(super) pending: BTreeMap<u64, Pending<T>>,
    pub(super) last_place: Option<Place>,
    pub(super) readings: Vec<Reading<T>>,
    pub(super) barriers: VecDeque<Barrier<T>>,
    pub(super) transfer: Option<Transfer>,
    /// Where it leads, serves, and has not begun to give its leadership away.
    pub(super) lease: Option<Arc<ReadLease>>,
    /// Where it follows, and followers are read.
    pub(super) follower_lease: Option<Arc<ReadLease>>,
    /// What it must apply before that lease is prolonged.
    pub(super) awaited: Option<Awaited>,
    /// Until when it may help nobody else to lead, in monotonic milliseconds.
    pub(super) pledged_until_ms: u64,

    pub(super) in_flight: VecDeque<InFlight>,
    /// A commit index that will be written with the next append: losing it is harmless.
    pub(super) lazy_hard_state: Option<HardState>,
    /// Whether the log already knows of this replica.
    pub(super) is_recorded: bool,
    /// A snapshot that was received and that Raft has not taken yet.
    pub(super) arrived: Option<Arc<dyn Tablet>>,
    /// One that it took: until its tablet is there, the group is not asked for more.
    pub(super) installing: Option<Box<Installing>>,
    /// Committed entries that wait for the tablet's disk, as they came.
    pub(super) held: VecDeque<Vec<Committed>>,
    /// For how many ticks there have been some.
    pub(super) held_ticks: u64,
    pub(super) last_heard_tick: u64,
    /// The tick since which it has known of no leader; none where it knows one.
    pub(super) leaderless_since: Option<u64>,
    /// Where it leads: who keeps up.
    pub(super) lags: Lags,
    /// Where it leads: which members are sent its files.
    pub(super) copies: Copies,
    pub(super) expiry: Expiry,
    /// Where members lie that wrote to a replica without a descriptor.
    pub(super) correspondents: BTreeMap<PeerId, StoreId>,
    /// Its shard removed it; it goes at the next tick.
    pub(super) is_removed: bool,
    /// Nothing is evaluated until what is proposed is applied and the overlay can be cleared: a round was refused after its evaluation, or the next in the
    /// queue is a long read, which sees the tablet alone.
    pub(super) must_drain: bool,
    /// What the queue waits for, if a write is evaluated aside.
    pub(super) aside: Option<Aside>,
    pub(super) pause: Pause,
    /// That write, once it is evaluated, if it takes several entries.
    pub(super) staged: Option<Box<Staged<T>>>,
    /// Absent keys that clients watch. Empty unless it leads.
    pub(super) tickets: Tickets,
    /// The keys that it has changed, for caching clients. Empty unless it leads.
    pub(super) changes: Changes<T>,
    /// Records that were not in memory, for its queue and its upkeep steps. Empty unless it leads.
    pub(super) prefetches: Prefetches,
    /// Where readers say which values are used again.
    pub(super) uses: Option<Arc<Uses>>,
    /// Values that come home from the bucket, since a command needs them.
    pub(super) thaws: BTreeMap<Stub, Thawing>,
    /// Up to where the shard is known to be archived.
    pub(super) archived: Position,
    /// Up to where the log need not be kept for the archive, by policy.
    pub(super) released: u64,
    pub(super) closing: Option<Closing>,
    /// With which version of the archive's end its log was compared while it leads; 0: with none.
    pub(super) compared_ends: u64,
    /// The last promise that was confirmed in this term.
    pub(super) closed: Hlc,
    /// The last entry applied that holds commands; too late rather than too early.
    pub(super) last_write: u64,
    /// Epoch, term and leader as the routes of this node know them from this replica.
    pub(super) routed: Option<(Epoch, u64, Option<StoreId>)>,
    /// The documents that the shard agreed on last.
    pub(super) agreed: BTreeMap<AgreementKind, Agreed>,
    /// What it held when it was last compared.
    pub(super) compared: Option<Compared>,
    /// What the log lines last said of its leader.
    pub(super) told_leader: ToldLeader,
    /// Up to where its shard was committed when its leader was first heard after the start.
    pub(super) awaited_index: Option<u64>,
    /// Whether it has applied that much, or leads.
    pub(super) has_caught_up: bool,
}

impl<T> Replica<T> {
    pub(super) fn new(shard: ShardId, group: RaftGroup<LogReader>) -> Replica<T> {
        Replica {
            shard,
            descriptor: None,
            group,
            tablet: None,
            generation: 0,
            applied: Applied::default(),
            flushed: 0,
            is_flushing: false,
            flush_tick: 0,
            shrinks_until_tick: 0,
            unflushed_bytes: 0,
            stopped: None,
            lead: Lead::Not,
            hlc: Hlc::ZERO,
            proposed_hlc: Hlc::ZERO,
            overlay: Overlay::default(),
            queue: VecDeque::new(),
            queue_bytes: 0,
            waiting: Waiting::default(),
            pending: BTreeMap::new(),
            last_place: None,
            readings: Vec::new(),
            barriers: VecDeque::new(),
            transfer: None,
            lease: None,
            follower_lease: None,
            awaited: None,
            pledged_until_ms: 0,
            in_flight: VecDeque::new(),
            lazy_hard_state: None,
            is_recorded: false,
            arrived: None,
            installing: None,
            held: VecDeque::new(),
            held_ticks: 0,
            last_heard_tick: 0,
            leaderless_since: None,
            lags: Lags::default(),
            copies: Copies::default(),
            expiry: Expiry::default(),
            correspondents: BTreeMap::new(),
            is_removed: false,
            must_drain: false,
            aside: None,
            pause: Pause::default(),
            staged: None,
            tickets: Tickets::default(),
            changes: Changes::default(),
            prefetches: Prefetches::default(),
            uses: None,
            thaws: BTreeMap::new(),
            archived: Position::default(),
            released: 0,
            closing: None,
            compared_ends: 0,
            closed: Hlc::ZERO,
            last_write: 0,
            routed: None,
            agreed: BTreeMap::new(),
            compared: None,
            told_leader: ToldLeader::default(),
            awaited_index: None,
            has_caught_up: false,
        }
    }

    /// What the log store keeps of it.
    pub(super) fn record(&self) -> ReplicaRecord {
        let (truncated_index, truncated_term) = self.group.truncated();
        let (archived_index, archived_hlc) = (self.archived.index, self.archived.hlc);
        let (peer, generation) = (self.group.peer(), self.generation);
        ReplicaRecord::Here { peer, generation, truncated_index, truncated_term, archived_index, archived_hlc }
    }

    /// What waits for an entry behind the one applied last, and of an older term: none of it can commit any more, since whoever leads from now on holds
    /// the applied one, and behind it nothing older. It may wait for ever, as long as nothing else is appended.
    pub(super) fn take_overtaken(&mut self) -> Vec<Pending<T>> {
        let Applied { index, term, .. } = self.applied;
        self.pending.extract_if(index + 1.., |_, pending| pending.term < term).map(|(_, pending)| pending).collect()
    }

    /// Whether its tablet would keep a writer waiting.
    pub(super) fn is_stalled(&self) -> bool {
        self.tablet.as_ref().is_some_and(|tablet| tablet.is_stalled())
    }

    /// Whether so much waits for the tablet's disk that no more is taken.
    pub(super) fn is_full(&self) -> bool {
        self.held.iter().flatten().map(Committed::bytes).sum::<usize>() > limits::HELD_BYTES_MAX
    }

    /// The last generation of its tablet that has files, or may have some soon.
    pub(super) fn last_generation(&self) -> u64 {
        self.installing.as_ref().map_or(self.generation, |installing| installing.generation)
    }

    /// Whether it waits for a barrier that it asked for.
    pub(super) fn has_barrier_under_way(&self) -> bool {
        self.barriers.iter().any(|barrier| barrier.granted.is_none())
    }

    /// Notes at every tick whether it knows a leader, and as the leader who keeps up.
    pub(super) fn look_around(&mut self, tick: u64) {
        self.leaderless_since = match self.group.role() {
            Role::Leader | Role::Follower(Some(_)) => None,
            Role::Follower(None) | Role::Candidate => self.leaderless_since.or(Some(tick)),
        };
        if self.group.is_leader() {
            self.lags.look(tick, self.group.term(), self.group.committed(), &self.group.progress());
        }
    }

    /// The files that its tablet lacks; none if it is complete.
    pub(super) fn attachment(&self) -> Option<&Attachment> {
        self.tablet.as_ref()?.attachment()
    }

    /// Whether it has applied the entry that closes its shard.
    pub(super) fn is_closed(&self) -> bool {
        self.agreed.contains_key(&AgreementKind::Closed)
    }

    /// Its slots; all of them while nobody has told it.
    pub(super) fn slots(&self) -> SlotRange {
        self.descriptor.as_ref().map_or(SlotRange::ALL, |descriptor| descriptor.slots)
    }

    /// Whether it leads and serves.
    pub(super) fn is_serving(&self) -> bool {
        matches!(self.lead, Lead::Serving(_)) && self.stopped.is_none()
    }

    /// Everything one replica has to do now.
    pub(super) fn run(&mut self, cx: &mut LoopContext<'_, T>) {
        if self.stopped.is_none() {
            self.watch_lead(cx);
            self.stage(cx);
            self.evaluate_queue(cx);
            self.expire_due(cx);
            self.tell_changes(cx);
            self.raise_barrier(cx);
            self.take_readies(cx);
            self.watch_log(cx);
        }
        if self.stopped.is_none() {
            self.watch_lead(cx);
            self.answer_readings(cx);
            self.step_transfer(cx);
        }
        if self.stopped.is_some() {
            self.close_lease(cx);
            self.refuse_waiting(cx, NotDone::Stopped);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::host_over;
    use strata_engine::log::LogState;

    #[test]
    fn what_waits_behind_a_later_term_can_never_commit() {
        let (truncated_index, truncated_term, archived_index, archived_hlc) = Default::default();
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        let replica = host.shards.replicas.get_mut(&shard).expect("it is there");
        replica.applied = Applied { index: 7, term: 5, ..Applied::default() };
        let pending = |term| Pending { term, round: Round::default(), replies: Vec::new(), told: Vec::new(), deadline_ms: 0 };
        replica.pending = [(6, 4), (8, 4), (9, 5), (10, 4)].map(|(index, term)| (index, pending(term))).into();
        assert_eq!(replica.take_overtaken().iter().map(|pending| pending.term).collect::<Vec<_>>(), [4, 4]);
        assert_eq!(replica.pending.keys().collect::<Vec<_>>(), [&6, &9], "one may be done, one may commit");
    }
}

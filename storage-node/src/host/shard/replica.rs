//! One replica: its Raft group, its tablet, and what waits for either.

use super::{
    consistency_check::Compared,
    raft::{lag::Lags, snapshot_transfer::Copies},
    read::{disk::ColdRead, follower::Awaited, lease::ReadLease},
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
    host::{event::Command, event_log::ToldLeader},
    limits,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, VecDeque},
    sync::Arc,
};
use strata_base::{Epoch, Hlc, PeerId, ShardId, StoreId};
use strata_engine::{tablet::Tablet, tier::archive::Position};
use strata_kv::{Overlay, Reply, Round, pubsub::Publication, record::Stub, watches::Tickets};
use strata_raft_group::{Committed, HardState, Message, Place, RaftGroup, Ready, Role, SnapshotInstall};

/// A command that waits for evaluation.
pub(in crate::host) struct Queued<T> {
    pub(in crate::host) command: Command<T>,
    pub(in crate::host) deadline_ms: u64,
    /// Its place among those that wait for their keys, if it has waited.
    pub(in crate::host) waiting_place: Option<WaitingPlace>,
    /// Until when it waits, in monotonic milliseconds.
    pub(in crate::host) waiting_until_ms: Option<u64>,
    /// The key that it was woken for, since it was written.
    pub(in crate::host) woken_by: Option<Bytes>,
    /// Its random number, drawn once so that a prefetch reads the same records as the evaluation.
    pub(in crate::host) random: u64,
    /// How often it has lacked a record since it was last evaluated.
    pub(in crate::host) misses: u8,
}

impl<T> Queued<T> {
    pub(in crate::host) fn new(command: Command<T>, deadline_ms: u64, random: u64) -> Queued<T> {
        Queued { command, deadline_ms, waiting_place: None, waiting_until_ms: None, woken_by: None, random, misses: 0 }
    }

    /// The key that it was woken for, and its place among those that wait.
    pub(in crate::host) fn woken(&self) -> Option<(Bytes, WaitingPlace)> {
        Some((self.woken_by.clone()?, self.waiting_place?))
    }
}

/// A reply that waits for the fate of an entry.
pub(in crate::host) struct Pending<T> {
    pub(in crate::host) term: u64,
    pub(in crate::host) round: Round,
    pub(in crate::host) replies: Vec<(T, Reply)>,
    pub(in crate::host) told: Vec<Publication>,
    pub(in crate::host) deadline_ms: u64,
}

/// A command that waits for a read barrier.
pub(in crate::host) enum Reading<T> {
    /// To be evaluated against the tablet once the barrier was passed.
    Beside(Queued<T>),
    /// Evaluated already, without effects; may be answered once the barrier was passed and `after` is applied.
    Evaluated { token: T, reply: Reply, after: Option<Place>, deadline_ms: u64 },
    /// To be read by others, from the moment that was kept for it, once the barrier was passed.
    Kept(Box<ColdRead<T>>),
}

impl<T> Reading<T> {
    pub(in crate::host) fn deadline_ms(&self) -> u64 {
        match self {
            Reading::Beside(queued) => queued.deadline_ms,
            Reading::Evaluated { deadline_ms, .. } => *deadline_ms,
            Reading::Kept(read) => read.deadline_ms(),
        }
    }

    pub(in crate::host) fn into_token(self) -> T {
        match self {
            Reading::Beside(queued) => queued.command.token,
            Reading::Evaluated { token, .. } => token,
            Reading::Kept(read) => read.into_token(),
        }
    }
}

/// Readings under one barrier.
pub(in crate::host) struct Barrier<T> {
    /// The proof of leadership that grants it.
    pub(in crate::host) proof: u64,
    /// The index to apply first, once it was granted.
    pub(in crate::host) granted: Option<u64>,
    pub(in crate::host) readings: Vec<Reading<T>>,
}

/// Barriers that the shards of this node asked for in one turn: their messages, and the answers to them, travel together. While they are under
/// way, the reads of all shards gather for the next round.
#[derive(Debug, Default)]
pub(in crate::host) struct BarrierRound {
    /// Shards whose barrier is not known to be granted.
    pub(in crate::host) members: Vec<ShardId>,
    /// Shards with reads that wait for the next round.
    pub(in crate::host) held: Vec<ShardId>,
    /// When it began.
    pub(in crate::host) begun_ms: u64,
    turn: u64,
}

impl BarrierRound {
    /// Whether a shard may join in this turn, or begin the next round.
    pub(in crate::host) fn takes_members(&self, turn: u64) -> bool {
        self.members.is_empty() || self.turn == turn
    }

    /// A barrier of this shard is under way.
    pub(in crate::host) fn join(&mut self, shard: ShardId, turn: u64, now_ms: u64) {
        if self.members.is_empty() {
            (self.turn, self.begun_ms) = (turn, now_ms);
        }
        self.members.push(shard);
    }
}

/// A ready that waits for the disk.
pub(in crate::host) struct InFlight {
    pub(in crate::host) ready: u64,
    /// The append that makes it durable; `None` where nothing of its own needs to be.
    pub(in crate::host) write: Option<u64>,
    pub(in crate::host) messages: Vec<Message>,
}

/// A snapshot that Raft took, and whose tablet is being made.
pub(in crate::host) struct Installing {
    pub(in crate::host) install: SnapshotInstall,
    /// The generation that it becomes.
    pub(in crate::host) generation: u64,
    /// What the group says besides, to be done behind it.
    pub(in crate::host) ready: Ready,
}

/// What a replica does besides following its leader.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::host) enum Lead {
    /// It follows.
    Not,
    /// It leads in this term, and has not applied an entry of it: it evaluates nothing.
    Elect(u64),
    /// It leads in this term, and serves.
    Serving(u64),
}

/// A planned transfer of leadership.
#[derive(Clone, Copy, Debug)]
pub(in crate::host) struct Transfer {
    pub(in crate::host) to: PeerId,
    pub(in crate::host) until_tick: u64,
    pub(in crate::host) is_begun: bool,
}

/// A promise to the archive that waits for its confirmation.
#[derive(Clone, Copy, Debug)]
pub(in crate::host) struct Closing {
    /// The proof of leadership that confirms it.
    pub(in crate::host) proof: u64,
    /// What is promised: every command up to here was given.
    pub(in crate::host) hlc: Hlc,
    /// The last entry proposed before, which must be applied first.
    pub(in crate::host) after: u64,
    /// When it is given up.
    pub(in crate::host) until_tick: u64,
    pub(in crate::host) is_confirmed: bool,
    /// What was known of the archive's end when the proof was asked for.
    pub(in crate::host) ends_version: u64,
}

/// One replica.
///
/// Invariants: `overlay` is empty unless the replica leads; `pending` is keyed by index, and an entry of another term at that index proves
/// that ours was overwritten; `in_flight` is in the order of the readies.
pub(in crate::host) struct Replica<T> {
    pub(in crate::host) shard: ShardId,
    pub(in crate::host) descriptor: Option<Descriptor>,
    pub(in crate::host) group: RaftGroup<LogReader>,
    pub(in crate::host) tablet: Option<Arc<dyn Tablet>>,
    pub(in crate::host) generation: u64,
    pub(in crate::host) applied: Applied,
    pub(in crate::host) flushed: u64,
    pub(in crate::host) is_flushing: bool,
    /// When the last flush began.
    pub(in crate::host) flush_tick: u64,
    /// Until when the tablet is flushed more often, since much of it is being deleted.
    pub(in crate::host) shrinks_until_tick: u64,
    /// Bytes of entries applied since the last flush began.
    pub(in crate::host) unflushed_bytes: u64,
    /// Why it stopped for ever, if it did.
    pub(in crate::host) stopped: Option<String>,

    pub(in crate::host) lead: Lead,
    /// The last that was handed out, or promised to the archive.
    pub(in crate::host) hlc: Hlc,
    /// That of the last entry of commands proposed here.
    pub(in crate::host) proposed_hlc: Hlc,
    pub(in crate::host) overlay: Overlay,
    pub(in crate::host) queue: VecDeque<Queued<T>>,
    pub(in crate::host) queue_bytes: usize,
    /// Commands that wait until one of their keys is written.
    pub(in crate::host) waiting: Waiting<T>,
    pub(in crate::host) pending: BTreeMap<u64, Pending<T>>,
    pub(in crate::host) last_place: Option<Place>,
    pub(in crate::host) readings: Vec<Reading<T>>,
    pub(in crate::host) barriers: VecDeque<Barrier<T>>,
    pub(in crate::host) transfer: Option<Transfer>,
    /// Where it leads, serves, and has not begun to give its leadership away.
    pub(in crate::host) lease: Option<Arc<ReadLease>>,
    /// Where it follows, and followers are read.
    pub(in crate::host) follower_lease: Option<Arc<ReadLease>>,
    /// What it must apply before that lease is prolonged.
    pub(in crate::host) awaited: Option<Awaited>,
    /// Until when it may help nobody else to lead, in monotonic milliseconds.
    pub(in crate::host) pledged_until_ms: u64,

    pub(in crate::host) in_flight: VecDeque<InFlight>,
    /// A commit index that will be written with the next append: losing it is harmless.
    pub(in crate::host) lazy_hard_state: Option<HardState>,
    /// Whether the log already knows of this replica.
    pub(in crate::host) is_recorded: bool,
    /// A snapshot that was received and that Raft has not taken yet.
    pub(in crate::host) arrived: Option<Arc<dyn Tablet>>,
    /// One that it took: until its tablet is there, the group is not asked for more.
    pub(in crate::host) installing: Option<Box<Installing>>,
    /// Committed entries that wait for the tablet's disk, as they came.
    pub(in crate::host) held: VecDeque<Vec<Committed>>,
    /// For how many ticks there have been some.
    pub(in crate::host) held_ticks: u64,
    pub(in crate::host) last_heard_tick: u64,
    /// The tick since which it has known of no leader; none where it knows one.
    pub(in crate::host) leaderless_since: Option<u64>,
    /// Where it leads: who keeps up.
    pub(in crate::host) lags: Lags,
    /// Where it leads: which members are sent its files.
    pub(in crate::host) copies: Copies,
    pub(in crate::host) expiry: Expiry,
    /// Where members lie that wrote to a replica without a descriptor.
    pub(in crate::host) correspondents: BTreeMap<PeerId, StoreId>,
    /// Its shard removed it; it goes at the next tick.
    pub(in crate::host) is_removed: bool,
    /// Nothing is evaluated until what is proposed is applied and the overlay can be cleared: a round was refused after its evaluation, or the next in the
    /// queue is a long read, which sees the tablet alone.
    pub(in crate::host) must_drain: bool,
    /// What the queue waits for, if a write is evaluated aside.
    pub(in crate::host) aside: Option<Aside>,
    pub(in crate::host) pause: Pause,
    /// That write, once it is evaluated, if it takes several entries.
    pub(in crate::host) staged: Option<Box<Staged<T>>>,
    /// Absent keys that clients watch. Empty unless it leads.
    pub(in crate::host) tickets: Tickets,
    /// The keys that it has changed, for caching clients. Empty unless it leads.
    pub(in crate::host) changes: Changes<T>,
    /// Records that were not in memory, for its queue and its upkeep steps. Empty unless it leads.
    pub(in crate::host) prefetches: Prefetches,
    /// Where readers say which values are used again.
    pub(in crate::host) uses: Option<Arc<Uses>>,
    /// Values that come home from the bucket, since a command needs them.
    pub(in crate::host) thaws: BTreeMap<Stub, Thawing>,
    /// Up to where the shard is known to be archived.
    pub(in crate::host) archived: Position,
    /// Up to where the log need not be kept for the archive, by policy.
    pub(in crate::host) released: u64,
    pub(in crate::host) closing: Option<Closing>,
    /// With which version of the archive's end its log was compared while it leads; 0: with none.
    pub(in crate::host) compared_ends: u64,
    /// The last promise that was confirmed in this term.
    pub(in crate::host) closed: Hlc,
    /// The last entry applied that holds commands; too late rather than too early.
    pub(in crate::host) last_write: u64,
    /// Epoch, term and leader as the routes of this node know them from this replica.
    pub(in crate::host) routed: Option<(Epoch, u64, Option<StoreId>)>,
    /// The documents that the shard agreed on last.
    pub(in crate::host) agreed: BTreeMap<AgreementKind, Agreed>,
    /// What it held when it was last compared.
    pub(in crate::host) compared: Option<Compared>,
    /// What the log lines last said of its leader.
    pub(in crate::host) told_leader: ToldLeader,
    /// Up to where its shard was committed when its leader was first heard after the start.
    pub(in crate::host) awaited_index: Option<u64>,
    /// Whether it has applied that much, or leads.
    pub(in crate::host) has_caught_up: bool,
}

impl<T> Replica<T> {
    pub(in crate::host) fn new(shard: ShardId, group: RaftGroup<LogReader>) -> Replica<T> {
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
    pub(in crate::host) fn record(&self) -> ReplicaRecord {
        let (truncated_index, truncated_term) = self.group.truncated();
        let (archived_index, archived_hlc) = (self.archived.index, self.archived.hlc);
        let (peer, generation) = (self.group.peer(), self.generation);
        ReplicaRecord::Here { peer, generation, truncated_index, truncated_term, archived_index, archived_hlc }
    }

    /// What waits for an entry behind the one applied last, and of an older term: none of it can commit any more, since whoever leads from now on holds
    /// the applied one, and behind it nothing older. It may wait for ever, as long as nothing else is appended.
    pub(in crate::host) fn take_overtaken(&mut self) -> Vec<Pending<T>> {
        let Applied { index, term, .. } = self.applied;
        self.pending.extract_if(index + 1.., |_, pending| pending.term < term).map(|(_, pending)| pending).collect()
    }

    /// Whether its tablet would keep a writer waiting.
    pub(in crate::host) fn is_stalled(&self) -> bool {
        self.tablet.as_ref().is_some_and(|tablet| tablet.is_stalled())
    }

    /// Whether so much waits for the tablet's disk that no more is taken.
    pub(in crate::host) fn is_full(&self) -> bool {
        self.held.iter().flatten().map(Committed::bytes).sum::<usize>() > limits::HELD_BYTES_MAX
    }

    /// The last generation of its tablet that has files, or may have some soon.
    pub(in crate::host) fn last_generation(&self) -> u64 {
        self.installing.as_ref().map_or(self.generation, |installing| installing.generation)
    }

    /// Whether it waits for a barrier that it asked for.
    pub(in crate::host) fn has_barrier_under_way(&self) -> bool {
        self.barriers.iter().any(|barrier| barrier.granted.is_none())
    }

    /// Notes at every tick whether it knows a leader, and as the leader who keeps up.
    pub(in crate::host) fn look_around(&mut self, tick: u64) {
        self.leaderless_since = match self.group.role() {
            Role::Leader | Role::Follower(Some(_)) => None,
            Role::Follower(None) | Role::Candidate => self.leaderless_since.or(Some(tick)),
        };
        if self.group.is_leader() {
            self.lags.look(tick, self.group.term(), self.group.committed(), &self.group.progress());
        }
    }

    /// Whether it leads and serves.
    pub(in crate::host) fn is_serving(&self) -> bool {
        matches!(self.lead, Lead::Serving(_)) && self.stopped.is_none()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::shard::start::tests::host_over;
    use strata_engine::log::LogState;

    #[test]
    fn what_waits_behind_a_later_term_can_never_commit() {
        let (truncated_index, truncated_term, archived_index, archived_hlc) = Default::default();
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        let replica = host.replicas.get_mut(&shard).expect("it is there");
        replica.applied = Applied { index: 7, term: 5, ..Applied::default() };
        let pending = |term| Pending { term, round: Round::default(), replies: Vec::new(), told: Vec::new(), deadline_ms: 0 };
        replica.pending = [(6, 4), (8, 4), (9, 5), (10, 4)].map(|(index, term)| (index, pending(term))).into();
        assert_eq!(replica.take_overtaken().iter().map(|pending| pending.term).collect::<Vec<_>>(), [4, 4]);
        assert_eq!(replica.pending.keys().collect::<Vec<_>>(), [&6, &9], "one may be done, one may commit");
    }
}

//! The leader's write path: from a queued command, or a step of its own, to a proposed entry.

pub(super) mod access_times;
pub(super) mod admission;
pub(super) mod blocking;
pub(super) mod durability;
pub(super) mod evaluate;
pub(super) mod expiry;
pub(super) mod holds;
pub(super) mod invalidation;
pub(super) mod maintenance;
pub(super) mod marks;
pub(super) mod offload;
pub(super) mod prefetch;
pub(super) mod queue;
pub(super) mod role;
pub(super) mod thaw;
pub(super) mod trim;

use crate::limits;
use blocking::Waiting;
use durability::DurabilityState;
use expiry::Expiry;
use holds::HoldState;
use invalidation::Changes;
use marks::Marks;
use offload::{
    Offloaded, Pause,
    overtaking::{HeldBack, SlowKinds},
    staging::Staged,
};
use prefetch::Prefetches;
use queue::{Pending, Queued, size};
use std::collections::{BTreeMap, VecDeque};
use strata_base::{
    Hlc,
    planted::{Mistake, planted},
};
use strata_engine::tablet::{ScanCache, TabletChange};
use strata_kv::{
    Overlay,
    connection::watches::Tickets,
    format::{
        cold::Wanted,
        record::{self, Stub},
    },
    upkeep::tiering::Pins,
};
use strata_raft_group::Place;
use thaw::Thawing;
use trim::Trim;

/// What a replica remembers for writes.
///
/// `overlay` is empty unless the replica leads. `pending` is keyed by index, and an entry of another term at that index proves that ours was
/// overwritten.
pub(super) struct WriteState<T> {
    /// The last that was handed out, or promised to the archive.
    hlc: Hlc,
    /// That of the last entry of commands proposed here.
    proposed_hlc: Hlc,
    overlay: Overlay,
    queue: VecDeque<Queued<T>>,
    queue_bytes: usize,
    /// Commands that wait until one of their keys is written.
    waiting: Waiting<T>,
    pending: BTreeMap<u64, Pending<T>>,
    last_place: Option<Place>,
    /// Nothing is evaluated until what is proposed is applied and the overlay can be cleared: a round was refused after its evaluation, or the next in the
    /// queue is a long read, which sees the tablet alone.
    must_drain: bool,
    /// The write that is evaluated aside.
    offloaded: Option<Offloaded>,
    held_back: HeldBack<T>,
    slow_kinds: SlowKinds,
    pause: Pause,
    /// That write, once it is evaluated, if it takes several entries.
    staged: Option<Box<Staged<T>>>,
    /// Absent keys that clients watch. Empty unless it leads.
    tickets: Tickets,
    /// The keys that transactions across shards hold. Empty unless it leads.
    pub(super) holds: HoldState<T>,
    /// The keys that it has changed, for caching clients. Empty unless it leads.
    pub(super) changes: Changes<T>,
    /// Records that were not in memory, for its queue and its upkeep steps. Empty unless it leads.
    prefetches: Prefetches,
    /// The counters of large sorted sets, as far as its commands have searched them. Empty unless it leads.
    counters: ScanCache,
    expiry: Expiry,
    trim: Trim,
    /// The tick in which the stream state or the holds last could not be read. Every turn asks for them, but the disk is read once a tick.
    unreadable_tick: Option<u64>,
    pub(super) marks: Marks,
    pub(super) durability: DurabilityState,
    pub(super) stream: role::Stream,
    /// Values that come home from the bucket, since a command needs them.
    thaws: BTreeMap<Stub, Thawing>,
    failed_thaws: thaw::FailedThaws,
    pub(super) seeds: thaw::Seeds,
    pins: Pins,
    /// Values that the refused commands of pipelines will need, each with the deadline of its command in monotonic milliseconds.
    thaws_ahead: VecDeque<(Wanted, u64)>,
}

impl<T> WriteState<T> {
    pub(super) fn new() -> WriteState<T> {
        WriteState {
            hlc: Hlc::ZERO,
            proposed_hlc: Hlc::ZERO,
            overlay: Overlay::default(),
            queue: VecDeque::new(),
            queue_bytes: 0,
            waiting: Waiting::default(),
            pending: BTreeMap::new(),
            last_place: None,
            must_drain: false,
            offloaded: None,
            held_back: HeldBack::default(),
            slow_kinds: SlowKinds::default(),
            pause: Pause::default(),
            staged: None,
            tickets: Tickets::default(),
            holds: HoldState::default(),
            changes: Changes::default(),
            prefetches: Prefetches::default(),
            counters: ScanCache::new(record::is_among_counters, limits::COUNTER_CACHE_BYTES_MAX),
            expiry: Expiry::default(),
            trim: Trim::After(0),
            unreadable_tick: None,
            marks: Marks::default(),
            durability: DurabilityState::default(),
            stream: role::Stream::default(),
            thaws: BTreeMap::new(),
            failed_thaws: thaw::FailedThaws::default(),
            seeds: thaw::Seeds::default(),
            pins: Pins::default(),
            thaws_ahead: VecDeque::new(),
        }
    }

    /// Puts a command at the end of the queue.
    pub(super) fn push(&mut self, queued: Queued<T>) {
        self.expiry.note_command();
        self.queue_bytes += size(&queued);
        self.queue.push_back(queued);
    }

    /// Puts a command back at the front of the queue.
    fn push_front(&mut self, queued: Queued<T>) {
        self.queue_bytes += size(&queued);
        self.queue.push_front(queued);
    }

    /// The replica goes on from a tablet with this HLC, whose entries it has not seen.
    pub(super) fn begin_after(&mut self, applied: Hlc) {
        self.raise_hlc(applied);
        self.marks = Marks::after(applied);
        self.counters.clear();
    }

    /// No later command gets an HLC up to this one. Returns the highest that is taken.
    pub(super) fn raise_hlc(&mut self, hlc: Hlc) -> Hlc {
        self.hlc = self.hlc.max(hlc);
        self.hlc
    }

    /// These changes are about to be written to the tablet.
    pub(super) fn observe(&mut self, changes: &[TabletChange]) {
        self.prefetches.apply(changes);
        if !planted(Mistake::CountersStale) {
            self.counters.apply(changes);
        }
        self.expiry.apply(changes);
        self.stream.apply(changes);
    }

    /// Forgets what holds only within one term as the leader. Proposed entries may still commit.
    pub(super) fn lose_lead(&mut self) {
        if !planted(Mistake::OverlayKept) {
            self.overlay.clear();
        }
        self.holds.unload();
        (self.tickets, self.holds, self.prefetches, self.stream) = Default::default();
        (self.last_place, self.must_drain, self.offloaded) = (None, false, None);
        self.counters.clear();
        self.expiry.rewind();
        self.thaws.clear();
        self.thaws_ahead.clear();
        self.marks.settle(Hlc::MAX);
        self.durability.lose_lead();
        self.restart_trim();
    }

    /// The leader looks again for keys outside its slots.
    pub(super) fn restart_trim(&mut self) {
        self.trim = Trim::After(0);
    }

    pub(super) fn is_trimmed(&self) -> bool {
        matches!(self.trim, Trim::Done)
    }

    /// Hands out an HLC.
    pub(super) fn next_hlc(&mut self, now_ms: u64) -> Hlc {
        self.raise_hlc(self.hlc.next(now_ms))
    }

    /// An entry with the last HLC was proposed.
    pub(super) fn note_proposed(&mut self, place: Place) {
        (self.last_place, self.proposed_hlc) = (Some(place), self.hlc);
    }

    /// An offloaded write will be refused when it comes back.
    pub(super) fn forget_offloaded(&mut self) {
        self.offloaded = None;
    }

    pub(super) fn has_offloaded(&self) -> bool {
        self.offloaded.is_some()
    }

    pub(super) fn has_queued(&self) -> bool {
        !self.queue.is_empty()
    }

    pub(super) fn has_pending(&self) -> bool {
        !self.pending.is_empty()
    }

    /// The size of the effects that are proposed and not applied.
    pub(super) fn pending_bytes(&self) -> usize {
        self.overlay.bytes()
    }

    /// Bounds the retry marks, the changed keys, the holds and the cached counters by this size each.
    pub(super) fn set_memory_share(&mut self, bytes: usize) {
        self.marks.set_memory_share(bytes);
        self.changes.trim(bytes);
        self.holds.set_memory_share(bytes);
        self.counters.set_limit(bytes.min(limits::COUNTER_CACHE_BYTES_MAX));
    }

    /// The memory that changes with each round.
    pub(super) fn working_bytes(&self) -> usize {
        self.overlay.bytes() + self.prefetches.bytes() + self.holds.table().bytes()
    }

    /// The memory that stays for many rounds.
    pub(super) fn lasting_bytes(&self) -> usize {
        self.marks.bytes() + self.changes.bytes() + self.counters.bytes()
    }

    pub(super) fn proposed_hlc(&self) -> Hlc {
        self.proposed_hlc
    }

    /// The index of the last entry of commands that was proposed in this term, or 0.
    pub(super) fn last_proposed(&self) -> u64 {
        self.last_place.map_or(0, |place| place.index)
    }
}

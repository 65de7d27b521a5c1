//! Who holds what, and whose turn it is. The rules are on the page of [`crate::memory`].

use super::{Pool, Purpose, Usage, limits};
use std::{collections::BTreeMap, task::Waker};

/// The lane of reservations that have no pool.
const NODE_LANE: usize = 0;

const SIZE_CLASSES: usize = limits::FLOOR_DIVISORS.len();

/// A place in the queues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Ticket {
    /// Its own number, or that of the ticket that it stands behind.
    order: u64,
    number: u64,
}

/// A reservation as the ledger sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Entry {
    pub(super) purpose: Purpose,
    pub(super) pool: Option<Pool>,
    pub(super) bytes: usize,
}

impl Entry {
    fn lane_at(self, bytes: usize) -> usize {
        self.pool.map_or(NODE_LANE, |pool| first_lane(pool) + size_class(pool, bytes))
    }

    /// What it holds already in the lane of its target size.
    fn held_towards(self, target: usize) -> usize {
        if self.lane_at(self.bytes) == self.lane_at(target) { self.bytes } else { 0 }
    }
}

fn first_lane(pool: Pool) -> usize {
    NODE_LANE + 1 + pool as usize * SIZE_CLASSES
}

fn size_class(pool: Pool, bytes: usize) -> usize {
    // A backlog is many small reservations, so their sizes say nothing.
    if pool == Pool::Messages || bytes > limits::MEDIUM_BYTES_MAX { 2 } else { usize::from(bytes > limits::SMALL_BYTES_MAX) }
}

#[derive(Debug)]
struct Waiter {
    entry: Entry,
    target: usize,
    waker: Waker,
}

#[derive(Debug, Default)]
struct Lane {
    held_bytes: usize,
    /// The part of `held_bytes` whose owners are in `queue`.
    parked_bytes: usize,
    queue: BTreeMap<Ticket, Waiter>,
    /// The order of the last ticket that was moved forward.
    promoted: u64,
}

#[derive(Debug, Default)]
pub(super) struct Ledger {
    capacity_bytes: usize,
    pub(super) usage: Usage,
    pub(super) used_bytes: usize,
    /// `used_bytes`, rounded up to a step. It falls half a step late.
    pub(super) lent_bytes: usize,
    pub(super) is_under_pressure: bool,
    lanes: [Lane; 1 + Pool::COUNT * SIZE_CLASSES],
}

impl Ledger {
    pub(super) fn new(capacity_bytes: usize) -> Ledger {
        Ledger { capacity_bytes, ..Ledger::default() }
    }

    pub(super) fn is_short(&self) -> bool {
        self.is_under_pressure || self.usage.waiting > 0 || self.used_bytes > self.below_headroom()
    }

    /// The bytes that a pool holds, and the number of its waiters.
    pub(super) fn pool(&self, pool: Pool) -> (usize, usize) {
        let lanes = &self.lanes[first_lane(pool)..][..SIZE_CLASSES];
        (lanes.iter().map(|lane| lane.held_bytes).sum(), lanes.iter().map(|lane| lane.queue.len()).sum())
    }

    /// Gives an entry another size, whatever is free.
    pub(super) fn book(&mut self, entry: &mut Entry, bytes: usize) {
        let before = std::mem::replace(&mut entry.bytes, bytes);
        self.lanes[entry.lane_at(before)].held_bytes -= before;
        self.lanes[entry.lane_at(bytes)].held_bytes += bytes;
        for sum in [&mut self.usage.bytes[entry.purpose as usize], &mut self.used_bytes] {
            *sum = *sum - before + bytes;
        }
        let step = self.capacity_bytes.div_ceil(limits::LENDING_DIVISOR).max(1);
        if self.used_bytes > self.lent_bytes || self.used_bytes + step + step / 2 <= self.lent_bytes {
            self.lent_bytes = self.used_bytes.next_multiple_of(step);
        }
    }

    /// Grows an entry to `target`, if there is room and no older ticket waits for it.
    pub(super) fn try_book(&mut self, entry: &mut Entry, target: usize, ticket: Option<Ticket>) -> bool {
        if target <= entry.bytes {
            return true;
        }
        let first = self.lanes[entry.lane_at(target)].queue.keys().next().copied();
        let is_next = entry.pool.is_none() || first.is_none_or(|first| ticket.is_some_and(|ticket| ticket < first));
        let is_admitted = is_next && self.admits(*entry, target, false);
        if is_admitted {
            self.book(entry, target);
        }
        is_admitted
    }

    pub(super) fn new_ticket(&mut self) -> Ticket {
        self.usage.waits += 1;
        Ticket { order: self.usage.waits, number: self.usage.waits }
    }

    /// Moves a ticket forward in the queue for `target`. Such tickets alternate with the others, which so keep half of all turns.
    pub(super) fn promote(&mut self, entry: Entry, target: usize, ticket: &mut Ticket) {
        let lane = &mut self.lanes[entry.lane_at(target)];
        let next = lane.queue.range(Ticket { order: lane.promoted + 1, number: 0 }..).next().map(|(next, _)| next.order);
        if let Some(order) = next.filter(|order| *order < ticket.order) {
            (ticket.order, lane.promoted) = (order, order);
        }
    }

    pub(super) fn enqueue(&mut self, entry: Entry, target: usize, ticket: Ticket, waker: Waker) {
        let lane = &mut self.lanes[entry.lane_at(target)];
        lane.parked_bytes += entry.held_towards(target);
        lane.queue.insert(ticket, Waiter { entry, target, waker });
        self.usage.waiting += 1;
    }

    /// Ends a wait. Returns its waker, unless it was granted: the entry then learns its new size.
    pub(super) fn withdraw(&mut self, entry: &mut Entry, target: usize, ticket: Ticket) -> Option<Waker> {
        let waiter = self.dequeue(entry.lane_at(target), ticket);
        if waiter.is_none() {
            entry.bytes = target;
        }
        waiter.map(|waiter| waiter.waker)
    }

    /// Books what waiters can have now, and returns only their wakers.
    pub(super) fn grant(&mut self) -> Vec<Waker> {
        let (mut woken, mut lane) = (Vec::new(), 0);
        while self.usage.waiting > 0 && lane < self.lanes.len() {
            // The node's few tasks may hold memory for each other, so any of them that fits goes on.
            let mut candidates = self.lanes[lane].queue.iter().take(if lane == NODE_LANE { usize::MAX } else { 1 });
            let ticket = candidates.find(|(_, waiter)| self.admits(waiter.entry, waiter.target, true)).map(|(ticket, _)| *ticket);
            match ticket.and_then(|ticket| self.dequeue(lane, ticket)) {
                Some(mut waiter) => {
                    self.book(&mut waiter.entry, waiter.target);
                    woken.push(waiter.waker);
                    // It may have left an earlier lane.
                    lane = 0;
                }
                None => lane += 1,
            }
        }
        woken
    }

    fn dequeue(&mut self, lane: usize, ticket: Ticket) -> Option<Waiter> {
        let waiter = self.lanes[lane].queue.remove(&ticket)?;
        self.lanes[lane].parked_bytes -= waiter.entry.held_towards(waiter.target);
        self.usage.waiting -= 1;
        Some(waiter)
    }

    fn admits(&self, entry: Entry, target: usize, is_parked: bool) -> bool {
        let used_bytes = self.used_bytes - entry.bytes + target;
        let Some(pool) = entry.pool else { return used_bytes <= self.capacity_bytes };
        let (lane, class, own) = (&self.lanes[entry.lane_at(target)], size_class(pool, target), entry.held_towards(target));
        let running_bytes = lane.held_bytes - lane.parked_bytes - if is_parked { 0 } else { own };
        if self.is_under_pressure || self.used_bytes > self.capacity_bytes {
            return running_bytes <= self.capacity_bytes / limits::FLOOR_DIVISORS[0];
        }
        if running_bytes <= self.capacity_bytes / limits::FLOOR_DIVISORS[class] {
            return true;
        }
        let (others, ceiling) = (lane.held_bytes - own, self.capacity_bytes / limits::CEILING_DIVISORS[class]);
        let fits_lane = match pool {
            Pool::Requests | Pool::ReadAhead | Pool::Replies => others + target <= ceiling,
            // These have no queue. If its own size counted, a large one would always lose.
            Pool::ForwardedRequests | Pool::ForwardedReplies => others <= ceiling / 2,
            Pool::Sessions | Pool::StreamBuffers => others + target <= ceiling / 2,
            Pool::Messages => others + target <= self.capacity_bytes / limits::PUBLISHING_DIVISOR,
        };
        let fits_account = match class {
            0 => used_bytes <= self.capacity_bytes,
            _ => used_bytes <= self.below_headroom() && self.lanes[NODE_LANE].queue.is_empty(),
        };
        fits_lane && fits_account
    }

    fn below_headroom(&self) -> usize {
        self.capacity_bytes - self.capacity_bytes / limits::HEADROOM_DIVISOR
    }
}

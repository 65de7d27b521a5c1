//! The memory for the replies of commands that were begun together.

use super::NotDone;
use crate::memory::{Account, ReplyBudget, limits};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};
use strata_kv::Reply;

/// A part of a connection's [`ReplyBudget`], which goes back when the last clone is dropped. The default counts nothing and has no limit.
///
/// Once a reply does not fit, the room is *spent*: that command and all that are evaluated later are refused without effect. So the
/// connection can repeat them in their order.
#[derive(Clone, Debug, Default)]
pub struct ReplyRoom {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    budget: Option<Arc<ReplyBudget>>,
    /// What the node that has forwarded the commands can take.
    allowance: Option<usize>,
    /// All that it has of the budget.
    taken: AtomicUsize,
    /// The part of `taken` that an evaluation has left for its reply, or for its repetition on another thread.
    deposit: AtomicUsize,
    /// What the command needed that has spent the room; 0 until then.
    needed: AtomicUsize,
    is_halted: AtomicBool,
    /// Whether a cold value has halted it.
    awaits_thaw: AtomicBool,
}

impl Drop for Shared {
    fn drop(&mut self) {
        if let (Some(budget), taken @ 1..) = (&self.budget, *self.taken.get_mut()) {
            budget.give_back(taken);
        }
    }
}

impl ReplyRoom {
    /// An empty room. Forwarded commands may have an `allowance`, in bytes.
    pub fn new(budget: Arc<ReplyBudget>, allowance: Option<usize>) -> ReplyRoom {
        let (taken, deposit, needed, is_halted, awaits_thaw) = Default::default();
        ReplyRoom { shared: Arc::new(Shared { budget: Some(budget), allowance, taken, deposit, needed, is_halted, awaits_thaw }) }
    }

    /// What a reply of this [size](Reply::size) takes of a room.
    pub fn cost(size: usize) -> usize {
        size.saturating_sub(limits::PREPAID_REPLY_BYTES)
    }

    /// Where its memory comes from.
    pub fn budget(&self) -> Option<&ReplyBudget> {
        self.shared.budget.as_deref()
    }

    /// The same for the commands that were begun together, and for no others while these live.
    pub(in crate::host) fn id(&self) -> usize {
        Arc::as_ptr(&self.shared).addr()
    }

    /// What it holds.
    pub fn bytes(&self) -> usize {
        self.shared.taken.load(Relaxed)
    }

    /// Whether a reply did not fit. It stays so.
    pub fn is_spent(&self) -> bool {
        self.shortage().is_some()
    }

    /// The refusal for its commands, if it is spent.
    pub fn shortage(&self) -> Option<NotDone> {
        let needed_bytes = self.shared.needed.load(Relaxed);
        (needed_bytes > 0).then_some(NotDone::Memory { needed_bytes })
    }

    /// Counts a reply. What its evaluation has not left for it may overdraw the account.
    pub fn take(&self, reply: &Reply) {
        let (cost, deposit) = (ReplyRoom::cost(reply.size()), self.take_deposit());
        if cost > deposit { self.overdraw(cost - deposit) } else { self.free(deposit - cost) }
    }

    /// Counts a reply from another node, if the budget has room for it.
    pub fn try_take(&self, reply: &Reply) -> Result<(), NotDone> {
        let needed_bytes = ReplyRoom::cost(reply.size());
        if needed_bytes == 0 || self.try_grow(needed_bytes) { Ok(()) } else { Err(NotDone::Memory { needed_bytes }) }
    }

    /// A reply is discarded.
    pub fn give_back(&self, reply: &Reply) {
        self.free(ReplyRoom::cost(reply.size()));
    }

    /// Replies of this cost were sent. Those of repeated commands had rooms of their own, and the budget has kept them.
    pub fn note_sent(&self, cost: usize) {
        self.free(cost.saturating_sub(self.budget().map_or(0, ReplyBudget::release_kept)));
    }

    /// Leaves its replies to the budget, which holds them until they are sent.
    pub fn keep(&self) {
        if let (Some(budget), taken @ 1..) = (self.budget(), self.shared.taken.swap(0, Relaxed)) {
            budget.keep(taken);
        }
    }

    /// Frees what was left for evaluations that are refused now.
    pub fn free_deposit(&self) {
        self.free(self.take_deposit());
    }

    /// One of the commands must wait for the bucket, or their client went away: the rest is refused without effect.
    pub fn halt(&self) {
        self.shared.is_halted.store(true, Relaxed);
    }

    /// Likewise for a cold value. The rest will be sent again, so the values that it needs are worth fetching now.
    pub(in crate::host) fn halt_for_thaw(&self) {
        self.shared.awaits_thaw.store(true, Relaxed);
        self.halt();
    }

    pub(in crate::host) fn awaits_thaw(&self) -> bool {
        self.shared.awaits_thaw.load(Relaxed)
    }

    /// Why a command of the queue is not to be done now.
    pub(in crate::host) fn refusal(&self) -> Option<NotDone> {
        self.shortage().or(self.shared.is_halted.load(Relaxed).then_some(NotDone::Frozen))
    }

    /// A long read is about to leave the queue, after which it cannot be repeated. So it needs a place among the large replies now, or the room is spent.
    pub(in crate::host) fn admit_long_read(&self) {
        const LARGE_BYTES: usize = limits::MEDIUM_BYTES_MAX + 2 * limits::SMALL_BYTES_MAX;
        if self.budget().is_none() || self.is_spent() {
            return;
        }
        let missing = LARGE_BYTES.saturating_sub(self.shared.deposit.load(Relaxed));
        if self.bytes() + missing <= self.allowance() && self.try_grow(missing) {
            self.deposit(missing)
        } else {
            self.spend(LARGE_BYTES.max(self.bytes()))
        }
    }

    /// Why an evaluation has stopped that no other thread takes over.
    pub(in crate::host) fn why_stopped(&self) -> NotDone {
        self.shortage().unwrap_or(NotDone::Deadline)
    }

    pub(super) fn account(&self) -> Option<&Account> {
        self.budget().map(ReplyBudget::account)
    }

    pub(super) fn allowance(&self) -> usize {
        self.shared.allowance.unwrap_or(usize::MAX)
    }

    pub(super) fn spend(&self, needed_bytes: usize) {
        self.shared.needed.fetch_max(needed_bytes, Relaxed);
    }

    pub(super) fn deposit(&self, bytes: usize) {
        self.shared.deposit.fetch_add(bytes, Relaxed);
    }

    pub(super) fn take_deposit(&self) -> usize {
        if self.shared.deposit.load(Relaxed) == 0 { 0 } else { self.shared.deposit.swap(0, Relaxed) }
    }

    pub(super) fn try_grow(&self, bytes: usize) -> bool {
        let Some(budget) = self.budget() else { return true };
        let is_taken = budget.try_take(bytes);
        if is_taken {
            self.shared.taken.fetch_add(bytes, Relaxed);
        }
        is_taken
    }

    pub(super) fn overdraw(&self, bytes: usize) {
        if let Some(budget) = self.budget() {
            budget.take(bytes);
            self.shared.taken.fetch_add(bytes, Relaxed);
        }
    }

    /// Never frees more than it has: some replies, such as replayed ones, were not counted.
    pub(super) fn free(&self, bytes: usize) {
        if let (Some(budget), 1..) = (self.budget(), bytes)
            && let Ok(before) = self.shared.taken.fetch_update(Relaxed, Relaxed, |taken| Some(taken.saturating_sub(bytes)))
        {
            budget.give_back(before.min(bytes));
        }
    }
}

//! The memory for the replies of one connection, or of one batch that another node has forwarded.

use super::{Account, Pool, Reservation};
use std::{
    future::poll_fn,
    sync::{
        Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
};

/// Shared by all threads that evaluate for its owner. It goes to the account in steps, and not at all for the first few kilobytes.
#[derive(Debug)]
pub struct ReplyBudget {
    account: Account,
    state: Mutex<State>,
    /// Whether `state` was locked since the last release, which small replies never do. It is written only under the lock.
    is_used: AtomicBool,
}

#[derive(Debug)]
struct State {
    reservation: Reservation,
    /// The size of replies that exist or are being made.
    taken: usize,
    /// The part of `taken` that has outlived its attempt: the parts of the reply that is sent next.
    kept: usize,
    /// The reservation stays large enough for `taken` to rise to this.
    promised: usize,
}

impl ReplyBudget {
    /// An empty budget.
    pub fn new(account: &Account, pool: Pool) -> ReplyBudget {
        let state = State { reservation: account.reserve_in(pool), taken: 0, kept: 0, promised: 0 };
        ReplyBudget { account: account.clone(), state: Mutex::new(state), is_used: AtomicBool::new(false) }
    }

    /// The account that it takes from.
    pub fn account(&self) -> &Account {
        &self.account
    }

    /// What it holds.
    pub fn bytes(&self) -> usize {
        let state = self.lock();
        state.taken.max(state.reservation.bytes())
    }

    /// What was promised and is not taken yet.
    pub fn promised_bytes(&self) -> usize {
        let state = self.lock();
        state.promised.min(state.reservation.bytes() + self.account.unreserved_bytes()).saturating_sub(state.taken)
    }

    /// The most that the next reply can have beside its parts that are there.
    pub fn bytes_left(&self) -> usize {
        self.account.command_bytes_max().saturating_sub(self.lock().kept)
    }

    /// Takes bytes if they can be had now.
    pub fn try_take(&self, bytes: usize) -> bool {
        let mut state = self.lock();
        let taken = state.taken + bytes;
        let is_taken = taken <= self.account.command_bytes_max().max(state.promised) && state.reservation.try_reach(self.needed_for(taken));
        if is_taken {
            state.taken = taken;
        }
        is_taken
    }

    /// Takes bytes, even if that overdraws the account.
    pub fn take(&self, bytes: usize) {
        let mut state = self.lock();
        state.taken += bytes;
        let needed = self.needed_for(state.taken).max(state.reservation.bytes());
        state.reservation.resize(needed);
    }

    /// Returns bytes that were taken and not kept.
    pub fn give_back(&self, bytes: usize) {
        let mut state = self.lock();
        state.taken -= bytes;
        self.trim(&mut state);
    }

    /// Holds bytes that were taken until [`ReplyBudget::release_kept`]. A promise shrinks to what a similar reply would need.
    pub fn keep(&self, bytes: usize) {
        let mut state = self.lock();
        state.kept += bytes;
        state.promised = state.promised.min(state.taken + bytes / 4);
        self.trim(&mut state);
    }

    /// Makes sure that so much is held, for a reply that no shard may have counted.
    pub fn cover(&self, bytes: usize) {
        let missing = bytes.saturating_sub(self.lock().taken);
        if missing > 0 {
            self.take(missing);
            self.keep(missing);
        }
    }

    /// Frees what was kept, and returns its size.
    pub fn release_kept(&self) -> usize {
        let kept = std::mem::take(&mut self.lock().kept);
        self.give_back(kept);
        kept
    }

    /// Frees what was kept or promised, and gives up the place in the queue.
    pub fn release(&self) {
        if !self.is_used.load(Relaxed) {
            return;
        }
        let mut state = self.lock();
        (state.taken, state.kept, state.promised) = (state.taken - state.kept, 0, 0);
        self.trim(&mut state);
        state.reservation.give_up_ticket();
        self.is_used.store(false, Relaxed);
    }

    /// Sets bytes aside for replies that are likely, if the account can spare them.
    pub fn expect(&self, bytes: usize) {
        let mut state = self.lock();
        let promised = state.taken + bytes;
        if state.reservation.try_spare(self.needed_for(promised)) {
            state.promised = promised;
        }
    }

    /// Waits until so many bytes more can be taken. Only one task may wait. If it is cancelled, [`ReplyBudget::release`] must follow.
    pub async fn promise(&self, bytes: usize) {
        poll_fn(|context| {
            let mut state = self.lock();
            state.promised = state.taken + bytes;
            let needed = self.needed_for(state.promised);
            state.reservation.poll_reach(needed, context)
        })
        .await;
    }

    /// See [`Reservation::promote`].
    pub fn promote(&self) {
        self.lock().reservation.promote();
    }

    /// Frees what was promised, and keeps the place in the queue.
    pub fn forget_promise(&self) {
        let mut state = self.lock();
        state.promised = 0;
        self.trim(&mut state);
    }

    fn needed_for(&self, taken: usize) -> usize {
        self.account.in_steps(taken.saturating_sub(self.account.unreserved_bytes()))
    }

    fn trim(&self, state: &mut State) {
        state.reservation.shrink_to(self.needed_for(state.taken.max(state.promised)));
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        let state = self.state.lock().unwrap_or_else(PoisonError::into_inner);
        self.is_used.store(true, Relaxed);
        state
    }
}

//! The account, and reservations in it.

use super::{
    Pool, Purpose,
    ledger::{Entry, Ledger, Ticket},
    limits,
};
use std::{
    fmt,
    future::poll_fn,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, Ordering::Relaxed},
    },
    task::{Context, Poll, Waker},
};
use strata_kv::ErrorReply;

type Lender = Box<dyn Fn(usize) + Send + Sync>;

/// A handle of the account. The default has no limit.
#[derive(Clone)]
pub struct Account {
    /// Every command reads it, so it is kept away from the cache lines that reservations write.
    capacity_bytes: usize,
    shared: Arc<Shared>,
}

struct Shared {
    ledger: Mutex<Ledger>,
    is_short: AtomicBool,
    /// It has its own lock, since a cache takes a while to shrink.
    lender: Mutex<Lender>,
}

impl fmt::Debug for Account {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Account of {} bytes", self.capacity_bytes)
    }
}

/// The state of the account at one moment.
#[derive(Clone, Copy, Debug, Default)]
pub struct Usage {
    /// Reserved bytes, in the order of [`Purpose::ALL`].
    pub bytes: [usize; Purpose::ALL.len()],
    /// The number of reservations that wait now.
    pub waiting: usize,
    /// The number of reservations that ever had to wait.
    pub waits: u64,
}

/// Why a reservation did not grow.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortage {
    /// Others hold the memory now.
    Busy,
    /// It can never have that much.
    TooLarge {
        /// The most that it can have.
        limit_bytes: usize,
    },
}

impl Default for Account {
    fn default() -> Account {
        Account::new(usize::MAX >> 8)
    }
}

impl Account {
    /// An empty account.
    pub fn new(capacity_bytes: usize) -> Account {
        Account::with_lender(capacity_bytes, Box::new(|_| {}))
    }

    /// An empty account that tells `lend` the used bytes, rounded up, whenever they have changed by a step. `lend` must not reserve.
    pub fn with_lender(capacity_bytes: usize, lend: Box<dyn Fn(usize) + Send + Sync>) -> Account {
        let shared = Shared { ledger: Mutex::new(Ledger::new(capacity_bytes)), is_short: AtomicBool::new(false), lender: Mutex::new(lend) };
        Account { capacity_bytes, shared: Arc::new(shared) }
    }

    /// The bytes that all reservations may have together.
    pub fn capacity_bytes(&self) -> usize {
        self.capacity_bytes
    }

    /// Maximum size of one request or transaction. One above the largest entry is staged, and so has few copies.
    pub fn request_bytes_max(&self) -> usize {
        let entry_bytes = self.capacity_bytes / limits::ENTRY_COPIES;
        if entry_bytes < strata_kv::limits::EFFECT_BYTES_MAX { entry_bytes } else { self.command_bytes_max() }
    }

    /// Maximum size of what one command holds, such as its reply.
    pub fn command_bytes_max(&self) -> usize {
        self.capacity_bytes / limits::COMMAND_DIVISOR
    }

    /// Maximum size of the replies of one batch, unless it has only one.
    pub fn batch_bytes_max(&self) -> usize {
        (self.capacity_bytes / limits::BATCH_DIVISOR).min(crate::limits::REPLY_BUFFER_BYTES_MAX)
    }

    /// What a connection may use without a reservation, for requests and again for replies.
    pub fn unreserved_bytes(&self) -> usize {
        (self.capacity_bytes / limits::UNRESERVED_DIVISOR).clamp(limits::UNRESERVED_BYTES_MIN, limits::SMALL_BYTES_MAX)
    }

    /// Maximum size of each of the two buffers that an idle connection keeps.
    pub fn idle_buffer_bytes(&self) -> usize {
        self.unreserved_bytes() / 8
    }

    /// How far a read that cannot be repeated may take the sum of all reservations.
    pub fn overdrawn_bytes_max(&self) -> usize {
        self.capacity_bytes + self.capacity_bytes / limits::HEADROOM_DIVISOR
    }

    /// Whether another connection fits. Connections alone must leave the headroom.
    pub fn admits_connection(&self) -> bool {
        let Usage { bytes, .. } = self.usage();
        bytes[Purpose::Connections as usize] + bytes[Purpose::Sockets as usize]
            < self.capacity_bytes - self.capacity_bytes / limits::HEADROOM_DIVISOR
    }

    /// Rounds a size up, so that a connection does not take the account's lock for each command.
    pub fn in_steps(&self, bytes: usize) -> usize {
        bytes.next_multiple_of((4 * self.unreserved_bytes()).min(limits::SMALL_BYTES_MAX))
    }

    /// The error for a result beyond [`Account::command_bytes_max`].
    pub fn result_too_large(&self) -> ErrorReply {
        too_large("result", self.command_bytes_max())
    }

    /// The error for a request or transaction beyond [`Account::request_bytes_max`].
    pub fn too_large(&self, what: &str) -> ErrorReply {
        too_large(what, self.request_bytes_max())
    }

    /// What is reserved now.
    pub fn usage(&self) -> Usage {
        self.lock().usage
    }

    /// The sum of all reservations.
    pub fn used_bytes(&self) -> usize {
        self.lock().used_bytes
    }

    /// The sum of a pool's reservations.
    pub fn bytes_in(&self, pool: Pool) -> usize {
        self.lock().pool(pool).0
    }

    /// Whether a reservation of a pool waits.
    pub fn has_waiters(&self, pool: Pool) -> bool {
        self.lock().pool(pool).1 > 0
    }

    /// Whether somebody waits, or only the headroom is left. It takes no lock.
    pub fn is_short(&self) -> bool {
        self.shared.is_short.load(Relaxed)
    }

    /// Says whether the process is near its limit. Clients then get only what keeps them moving.
    pub fn set_pressure(&self, is_under_pressure: bool) {
        self.change(|ledger| ledger.is_under_pressure = is_under_pressure);
    }

    /// An empty reservation for the node's own work. It may take whatever is free, ahead of clients.
    pub fn reserve(&self, purpose: Purpose) -> Reservation {
        self.open(Entry { purpose, pool: None, bytes: 0 })
    }

    /// An empty reservation for a client.
    pub fn reserve_in(&self, pool: Pool) -> Reservation {
        self.open(Entry { purpose: pool.purpose(), pool: Some(pool), bytes: 0 })
    }

    fn open(&self, entry: Entry) -> Reservation {
        Reservation { account: self.clone(), entry, ticket: None, is_promoted: false, awaited: None }
    }

    /// Changes the ledger. The lender and those whose turn has come are told outside its lock.
    fn change<R>(&self, change: impl FnOnce(&mut Ledger) -> R) -> R {
        let mut ledger = self.lock();
        let lent_bytes = ledger.lent_bytes;
        let (result, woken) = (change(&mut ledger), ledger.grant());
        self.shared.is_short.store(ledger.is_short(), Relaxed);
        let has_stepped = ledger.lent_bytes != lent_bytes;
        drop(ledger);
        if has_stepped {
            let lend = self.shared.lender.lock().unwrap_or_else(PoisonError::into_inner);
            let latest = self.lock().lent_bytes;
            (*lend)(latest);
        }
        woken.into_iter().for_each(Waker::wake);
        result
    }

    fn lock(&self) -> MutexGuard<'_, Ledger> {
        self.shared.ledger.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

fn too_large(what: &str, bytes_max: usize) -> ErrorReply {
    let limit = bytes_max >> 20;
    ErrorReply::new(format!(
        "OOM the {what} needs more than the {limit} MiB that the node's memory limit allows: split it, or give the node more memory"
    ))
}

/// Bytes of the account, which go back when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    account: Account,
    entry: Entry,
    /// Its place in every queue, from its first wait on.
    ticket: Option<Ticket>,
    is_promoted: bool,
    /// The size that it waits for. The ledger may have granted it already.
    awaited: Option<usize>,
}

impl Reservation {
    /// Its size.
    pub fn bytes(&self) -> usize {
        self.entry.bytes
    }

    /// The account that it belongs to.
    pub fn account(&self) -> &Account {
        &self.account
    }

    /// Adds bytes if the account has them now.
    pub fn try_grow(&mut self, bytes: usize) -> Result<(), Shortage> {
        let target = self.target(bytes)?;
        if self.try_reach(target) { Ok(()) } else { Err(Shortage::Busy) }
    }

    /// Adds bytes, and waits for them if necessary. It fails only with [`Shortage::TooLarge`], and may be cancelled.
    pub async fn grow(&mut self, bytes: usize) -> Result<(), Shortage> {
        struct Waiting<'a>(&'a mut Reservation);

        impl Drop for Waiting<'_> {
            fn drop(&mut self) {
                self.0.shrink_to(usize::MAX);
            }
        }

        let target = self.target(bytes)?;
        let waiting = Waiting(self);
        poll_fn(|context| waiting.0.poll_reach(target, context)).await;
        Ok(())
    }

    /// Sets the size at once, even if that overdraws the account.
    pub fn resize(&mut self, bytes: usize) {
        if bytes != self.entry.bytes || self.awaited.is_some() {
            let ((), interrupted) = self.change(|ledger, entry, _| ledger.book(entry, bytes));
            interrupted.into_iter().for_each(Waker::wake);
        }
    }

    /// This reservation after a [`Reservation::resize`].
    #[must_use]
    pub fn with_bytes(mut self, bytes: usize) -> Reservation {
        self.resize(bytes);
        self
    }

    /// Frees what it has beyond a size, and leaves the queue.
    pub fn shrink_to(&mut self, bytes: usize) {
        self.resize(bytes.min(self.entry.bytes));
    }

    /// Grows to at least a size, if the account has it now.
    pub fn try_reach(&mut self, target: usize) -> bool {
        if target <= self.entry.bytes {
            return true;
        }
        let (is_booked, interrupted) = self.change(|ledger, entry, ticket| ledger.try_book(entry, target, *ticket));
        interrupted.into_iter().for_each(Waker::wake);
        is_booked
    }

    /// Likewise for memory that only makes work faster. While the account is short, there is little of it.
    pub fn try_spare(&mut self, target: usize) -> bool {
        (target <= self.entry.bytes.max(limits::SMALL_BYTES_MAX / 2) || !self.account.is_short()) && self.try_reach(target)
    }

    /// Grows to at least a size, or queues for it. Any other change takes it out of the queue, and wakes the task to ask again.
    pub fn poll_reach(&mut self, target: usize, context: &mut Context<'_>) -> Poll<()> {
        let is_promoted = self.is_promoted;
        let (is_booked, _) = self.change(|ledger, entry, ticket| {
            let is_booked = ledger.try_book(entry, target, *ticket);
            if !is_booked {
                let ticket = ticket.get_or_insert_with(|| ledger.new_ticket());
                if is_promoted {
                    ledger.promote(*entry, target, ticket);
                }
                ledger.enqueue(*entry, target, *ticket, context.waker().clone());
            }
            is_booked
        });
        self.awaited = (!is_booked).then_some(target);
        if is_booked { Poll::Ready(()) } else { Poll::Pending }
    }

    /// Its piece of work holds memory that others wait for, so it queues near the front.
    pub fn promote(&mut self) {
        self.is_promoted = true;
    }

    /// Its piece of work is done. The next one queues at the end.
    pub fn give_up_ticket(&mut self) {
        self.shrink_to(usize::MAX);
        (self.ticket, self.is_promoted) = (None, false);
    }

    fn target(&self, more: usize) -> Result<usize, Shortage> {
        let (target, limit_bytes) = (self.entry.bytes.saturating_add(more), self.account.capacity_bytes);
        if target > limit_bytes { Err(Shortage::TooLarge { limit_bytes }) } else { Ok(target) }
    }

    /// Leaves the queue and changes the entry, in one step. Also returns the waker of the wait that this has interrupted.
    fn change<R>(&mut self, change: impl FnOnce(&mut Ledger, &mut Entry, &mut Option<Ticket>) -> R) -> (R, Option<Waker>) {
        let Reservation { account, entry, ticket, awaited, .. } = self;
        account.change(|ledger| {
            let interrupted = awaited.take().zip(*ticket).and_then(|(target, ticket)| ledger.withdraw(entry, target, ticket));
            (change(ledger, entry, ticket), interrupted)
        })
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

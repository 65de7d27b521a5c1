//! The account, and reservations in it.

use super::Purpose;
use std::{
    future::poll_fn,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    task::{Poll, Waker},
};

/// A handle of the account. The default has no limit.
#[derive(Clone, Debug)]
pub struct Account(Arc<Shared>);

#[derive(Debug)]
struct Shared {
    capacity_bytes: usize,
    state: Mutex<State>,
}

#[derive(Debug, Default)]
struct State {
    usage: Usage,
    waiters: Vec<Waker>,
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
        Account(Arc::new(Shared { capacity_bytes, state: Mutex::default() }))
    }

    /// The bytes that all reservations may have together.
    pub fn capacity_bytes(&self) -> usize {
        self.0.capacity_bytes
    }

    /// What is reserved now.
    pub fn usage(&self) -> Usage {
        self.lock().usage
    }

    /// An empty reservation.
    pub fn reserve(&self, purpose: Purpose) -> Reservation {
        Reservation { account: self.clone(), purpose, bytes: 0 }
    }

    fn lock(&self) -> MutexGuard<'_, State> {
        self.0.state.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Bytes of the account, which go back when this is dropped.
#[derive(Debug)]
pub struct Reservation {
    account: Account,
    purpose: Purpose,
    bytes: usize,
}

impl Reservation {
    /// Its size.
    pub fn bytes(&self) -> usize {
        self.bytes
    }

    /// Adds bytes if the account has them now.
    pub fn try_grow(&mut self, bytes: usize) -> Result<(), Shortage> {
        self.take(bytes, None)
    }

    /// Adds bytes, and waits for them if necessary. It fails only with [`Shortage::TooLarge`], and may be cancelled.
    pub async fn grow(&mut self, bytes: usize) -> Result<(), Shortage> {
        poll_fn(|context| match self.take(bytes, Some(context.waker())) {
            Err(Shortage::Busy) => Poll::Pending,
            taken => Poll::Ready(taken),
        })
        .await
    }

    /// Sets the size at once, even if that overdraws the account.
    pub fn resize(&mut self, bytes: usize) {
        let before = std::mem::replace(&mut self.bytes, bytes);
        let mut state = self.account.lock();
        state.usage.bytes[self.purpose as usize] += bytes;
        state.usage.bytes[self.purpose as usize] -= before;
        if bytes < before {
            state.waiters.drain(..).for_each(Waker::wake);
            state.usage.waiting = 0;
        }
    }

    fn take(&mut self, bytes: usize, waker: Option<&Waker>) -> Result<(), Shortage> {
        let (limit_bytes, mut state) = (self.account.capacity_bytes(), self.account.lock());
        if self.bytes + bytes > limit_bytes {
            return Err(Shortage::TooLarge { limit_bytes });
        }
        if state.usage.bytes.iter().sum::<usize>() + bytes > limit_bytes {
            state.waiters.extend(waker.cloned());
            state.usage.waiting = state.waiters.len();
            state.usage.waits += u64::from(waker.is_some());
            return Err(Shortage::Busy);
        }
        state.usage.bytes[self.purpose as usize] += bytes;
        self.bytes += bytes;
        Ok(())
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.resize(0);
    }
}

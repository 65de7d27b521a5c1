//! The memory for the effects of offloaded writes, from their evaluation until their last entry is proposed.
//!
//! Nobody knows the size of a write beforehand. All grow within a common share. One at a time may outgrow it, as far as the account has room, so
//! large writes cannot keep each other from finishing. Any other is dropped without effect, and its router repeats it.

use crate::memory::{Account, Purpose, Reservation, Shortage};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};
use strata_kv::{ErrorReply, limits::MIRRORED_BYTES_MAX};

pub(super) const WRITE_TOO_LARGE: ErrorReply =
    ErrorReply::fixed("OOM the write needs more than about a quarter of the node's memory limit: split it, or give the node more memory");

/// A write asks for memory in steps of this size, in bytes. The first is free: [`crate::limits::MOMENTS_MAX`] bounds their sum.
const STEP_BYTES: usize = 128 << 10;

/// The least common share, in bytes.
const SHARE_BYTES_MIN: usize = 2 << 20;

/// What the offloaded writes of a node have together.
#[derive(Debug)]
pub(crate) struct WritePool {
    account: Account,
    shared_bytes: AtomicUsize,
    has_large_write: AtomicBool,
}

impl WritePool {
    pub(crate) fn new(account: &Account) -> Arc<WritePool> {
        Arc::new(WritePool { account: account.clone(), shared_bytes: AtomicUsize::new(0), has_large_write: AtomicBool::new(false) })
    }

    /// Maximum memory of one write. With 512 MiB, a node can copy the longest value that may be staged.
    fn write_bytes_max(&self) -> usize {
        (self.account.capacity_bytes() / 16 * 9).max(MIRRORED_BYTES_MAX)
    }

    fn try_share(&self, bytes: usize) -> bool {
        let share = (self.account.capacity_bytes() / 16).max(SHARE_BYTES_MIN);
        self.shared_bytes.fetch_update(Relaxed, Relaxed, |used| (used + bytes <= share).then_some(used + bytes)).is_ok()
    }
}

/// The memory of one write.
#[derive(Debug)]
pub(crate) struct WriteMemory {
    pool: Arc<WritePool>,
    /// Effects share the bytes of the request, which are in the account already.
    request_bytes: usize,
    reserved: Reservation,
    /// Whether it has left the common share.
    is_large: bool,
}

impl WriteMemory {
    pub(crate) fn new(pool: Arc<WritePool>, request_bytes: usize) -> WriteMemory {
        WriteMemory { reserved: pool.account.reserve(Purpose::Replication), pool, request_bytes, is_large: false }
    }

    /// Grows to at least this size.
    pub(super) fn reach(&mut self, bytes: usize) -> Result<(), Shortage> {
        let held = self.reserved.bytes();
        let more = bytes.saturating_sub(self.request_bytes + STEP_BYTES + held).next_multiple_of(STEP_BYTES);
        if more == 0 {
            return Ok(());
        }
        let limit_bytes = self.pool.write_bytes_max();
        if bytes > limit_bytes {
            return Err(Shortage::TooLarge { limit_bytes });
        }
        if !self.is_large {
            if self.pool.try_share(more) {
                self.reserved.resize(held + more);
                return Ok(());
            }
            if self.pool.has_large_write.swap(true, Relaxed) {
                return Err(Shortage::Busy);
            }
            self.pool.shared_bytes.fetch_sub(held, Relaxed);
            self.is_large = true;
        }
        self.reserved.try_grow(more)
    }

    /// Frees what it has beyond this size.
    pub(crate) fn shrink_to(&mut self, bytes: usize) {
        let held = self.reserved.bytes();
        self.reserved.shrink_to(bytes.saturating_sub(self.request_bytes));
        if !self.is_large {
            self.pool.shared_bytes.fetch_sub(held - self.reserved.bytes(), Relaxed);
        }
    }
}

impl Drop for WriteMemory {
    fn drop(&mut self) {
        self.shrink_to(0);
        if self.is_large {
            self.pool.has_large_write.store(false, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn one_of_many_growing_writes_finishes_and_small_ones_pass() {
        let account = Account::new(64 * MIB);
        let pool = WritePool::new(&account);
        for _ in 0..2 {
            let mut writes: Vec<WriteMemory> = (0..16).map(|_| WriteMemory::new(pool.clone(), 0)).collect();
            for tenths in 1..=300 {
                writes.retain_mut(|write| write.reach(tenths * MIB / 10).is_ok());
                assert!(account.used_bytes() <= 34 * MIB);
            }
            assert_eq!(writes.len(), 1);
            assert_eq!(WriteMemory::new(pool.clone(), 0).reach(4 * MIB), Ok(()));
        }
        assert_eq!(account.used_bytes(), 0);
    }

    #[test]
    fn only_the_common_share_overdraws_the_account() {
        let account = Account::new(64 * MIB);
        let _clients = account.reserve(Purpose::Replies).with_bytes(64 * MIB);
        let mut write = WriteMemory::new(WritePool::new(&account), 0);
        let too_large = Shortage::TooLarge { limit_bytes: 36 * MIB };
        assert_eq!([4, 5, 37].map(|size| write.reach(size * MIB)), [Ok(()), Err(Shortage::Busy), Err(too_large)]);
    }
}

//! Room on the disk for snapshots on their way. Several may come at once, and none of them is there yet when the next one asks.

use std::sync::{Mutex, MutexGuard, PoisonError};

/// The part of a disk that no snapshot may take, as one in so many: logs need it.
const RESERVED_SHARE: u64 = 20;

/// What transfers under way have yet to write, in bytes, all together.
static PROMISED: Mutex<u64> = Mutex::new(0);

fn promised() -> MutexGuard<'static, u64> {
    PROMISED.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Room that one transfer was promised, less what it has written.
#[derive(Debug)]
pub(super) struct Room(u64);

impl Room {
    /// Room for so many bytes on a disk with this size and free space; or how much is left for them.
    pub(super) fn take(bytes: u64, (total, free): (u64, u64)) -> Result<Room, u64> {
        let mut promised = promised();
        let left = free.saturating_sub(*promised + total / RESERVED_SHARE);
        if bytes > left {
            return Err(left);
        }
        *promised += bytes;
        Ok(Room(bytes))
    }

    pub(super) fn is_any_promised() -> bool {
        *promised() > 0
    }

    /// So many bytes were written, and the disk says so itself.
    pub(super) fn written(&mut self, bytes: u64) {
        let bytes = bytes.min(self.0);
        self.0 -= bytes;
        *promised() -= bytes;
    }
}

impl Drop for Room {
    fn drop(&mut self) {
        self.written(self.0);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn what_is_on_its_way_counts_as_there() {
        // Far more than any other test asks for.
        const TIB: u64 = 1 << 40;
        let disk = (100 * TIB, 50 * TIB);
        let mut first = Room::take(30 * TIB, disk).expect("there is room for it");
        assert!(Room::take(20 * TIB, disk).is_err_and(|left| left <= 15 * TIB));
        first.written(10 * TIB);
        assert!(Room::take(20 * TIB, disk).is_ok());
        drop(first);
        assert!(Room::take(45 * TIB - (1 << 30), disk).is_ok());
    }
}

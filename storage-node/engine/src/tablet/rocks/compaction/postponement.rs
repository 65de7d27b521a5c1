//! While a backlog of keys is deleted, compacting their tombstones would rewrite the same files again and again, and take the CPU from clients.
//! So it waits until the deletions pause. They may never do so, and the wait has an end.

use std::sync::atomic::{AtomicU64, Ordering::Relaxed};

/// So many deleted keys between two looks are a backlog.
const DELETED_KEYS_MIN: u64 = 100_000;

/// Maximum number of looks in a row that compact nothing: 15 minutes on a node. Those that follow go on until the deletions pause.
const LOOKS_MAX: u64 = 30;

/// The deletions of one tablet, as the regular looks for tombstones see them.
#[derive(Debug, Default)]
pub(in crate::tablet::rocks) struct Postponement {
    deleted_keys: AtomicU64,
    busy_looks: AtomicU64,
}

impl Postponement {
    pub(in crate::tablet::rocks) fn count_deleted_key(&self) {
        self.deleted_keys.fetch_add(1, Relaxed);
    }

    /// At each look: whether it compacts nothing.
    pub(super) fn lasts(&self) -> bool {
        let busy_looks = if self.deleted_keys.swap(0, Relaxed) >= DELETED_KEYS_MIN { self.busy_looks.load(Relaxed) + 1 } else { 0 };
        self.busy_looks.store(busy_looks, Relaxed);
        (1..=LOOKS_MAX).contains(&busy_looks)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn it_ends_when_deletions_slow_down_or_after_its_time() {
        let postponement = Postponement::default();
        let look = |deleted_keys| {
            postponement.deleted_keys.store(deleted_keys, Relaxed);
            postponement.lasts()
        };
        assert_eq!([DELETED_KEYS_MIN, DELETED_KEYS_MIN - 1].map(look), [true, false]);
        let postponed: Vec<u64> = (0..3 * LOOKS_MAX).filter(|_| look(DELETED_KEYS_MIN)).collect();
        assert_eq!(postponed, Vec::from_iter(0..LOOKS_MAX));
    }
}

//! The tablets that a store has open, and their shares of the node's budget of open files.
//!
//! RocksDB limits open files for each database, so every tablet gets an equal share. The number of tablets is rounded up to a power of two: shares
//! then change only when it doubles or halves.

use super::RocksTablet;
use std::{
    path::{Path, PathBuf},
    sync::{
        Arc, Mutex, MutexGuard, PoisonError, Weak,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
};

/// RocksDB raises a lower `max_open_files` to this.
const FILES_PER_TABLET_MIN: u64 = 20;

/// The open tablets of a store.
pub(super) struct OpenTablets {
    files_max: u64,
    tablets: Mutex<Vec<OpenTablet>>,
    count: AtomicUsize,
}

struct OpenTablet {
    tablet: Weak<RocksTablet>,
    path: PathBuf,
    /// Its current `max_open_files`.
    files: i32,
}

impl OpenTablets {
    pub(super) fn new(files_max: u64) -> OpenTablets {
        OpenTablets { files_max, tablets: Mutex::default(), count: AtomicUsize::new(0) }
    }

    /// Into how many shares a budget is divided once one more tablet is open.
    pub(super) fn shares_with_next(&self) -> u64 {
        (self.lock().len() as u64 + 1).next_power_of_two()
    }

    /// The `max_open_files` of one share.
    pub(super) fn files_per_share(&self, shares: u64) -> i32 {
        i32::try_from((self.files_max / shares).max(FILES_PER_TABLET_MIN)).unwrap_or(i32::MAX)
    }

    /// Adds a tablet that was opened with this `max_open_files`, and gives every tablet its new share.
    pub(super) fn add(&self, tablet: &Arc<RocksTablet>, files: i32) {
        // The lock is held while the tablets are: whoever reopens one that it has just dropped waits in `shares_with_next` until it is closed.
        let mut tablets = self.lock();
        tablets.push(OpenTablet { tablet: Arc::downgrade(tablet), path: tablet.path.clone(), files });
        let share = self.files_per_share((tablets.len() as u64).next_power_of_two());
        for open in tablets.iter_mut().filter(|open| open.files != share) {
            // This writes an options file, which fails on a full disk. The next open tries again.
            if open.tablet.upgrade().is_some_and(|tablet| tablet.db.set_db_options(&[("max_open_files", &share.to_string())]).is_ok()) {
                open.files = share;
            }
        }
    }

    /// Forgets the tablets in a folder that is about to be removed, so that no file is written into it meanwhile.
    pub(super) fn forget_in(&self, folder: &Path) {
        self.lock().retain(|open| !open.path.starts_with(folder));
    }

    /// The number of tablets when they were last listed. It takes no lock, which may be held across writes to the disk.
    pub(super) fn count(&self) -> usize {
        self.count.load(Relaxed)
    }

    pub(super) fn list(&self) -> Vec<Weak<RocksTablet>> {
        self.lock().iter().map(|open| open.tablet.clone()).collect()
    }

    fn lock(&self) -> MutexGuard<'_, Vec<OpenTablet>> {
        let mut tablets = self.tablets.lock().unwrap_or_else(PoisonError::into_inner);
        tablets.retain(|open| open.tablet.strong_count() > 0);
        self.count.store(tablets.len(), Relaxed);
        tablets
    }
}

#[cfg(test)]
mod tests {
    use crate::tablet::{RocksSettings, RocksTabletStore, TabletStore};
    use std::{fs, path::Path};
    use strata_base::ShardId;

    /// What RocksDB itself has recorded in the tablet's newest options file.
    fn max_open_files(tablet: &Path) -> u64 {
        let paths = fs::read_dir(tablet).expect("its folder").map(|entry| entry.expect("an entry").path());
        let newest = paths.filter(|path| path.to_string_lossy().contains("/OPTIONS-")).max().expect("an options file");
        let text = fs::read_to_string(newest).expect("it can be read");
        text.lines().find_map(|line| line.trim().strip_prefix("max_open_files=")?.parse().ok()).expect("it names the limit")
    }

    #[test]
    fn tablets_together_stay_within_the_budget_of_open_files() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 32 << 20, write_buffer_bytes: 8 << 20, open_files: 800, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        let mut tablets = Vec::new();
        for (count, share) in [(1, 800), (2, 400), (3, 200), (4, 200), (5, 100)] {
            tablets.push(store.create(ShardId(count), 1).expect("a tablet"));
            (1..=count).for_each(|shard| assert_eq!(max_open_files(&store.path(ShardId(shard), 1)), share, "of {count} tablets"));
        }
    }

    #[test]
    fn a_removed_tablet_takes_no_share_although_it_is_still_read() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 32 << 20, write_buffer_bytes: 8 << 20, open_files: 800, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        let _removed = store.create(ShardId(1), 1).expect("a tablet");
        store.retain(ShardId(1), None).expect("it is removed");
        let _next = store.create(ShardId(2), 1).expect("a tablet");
        assert_eq!(max_open_files(&store.path(ShardId(2), 1)), 800);
    }

    #[test]
    fn a_small_block_cache_allows_fewer_open_files() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 8 << 20, write_buffer_bytes: 8 << 20, open_files: 1_000_000, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        let _tablet = store.create(ShardId(1), 1).expect("a tablet");
        assert_eq!(max_open_files(&store.path(ShardId(1), 1)), 256);
    }
}

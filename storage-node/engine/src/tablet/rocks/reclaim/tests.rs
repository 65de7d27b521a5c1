use super::*;
use crate::tablet::{RocksSettings, TabletChange, TabletDigest, TabletStore};
use std::{collections::BTreeMap, path::PathBuf, sync::Arc};
use strata_base::ShardId;

const FULL: DiskSpace = DiskSpace { free_bytes: 2 << 20, reserve_bytes: 2 << 20 };

/// Values in table files, and values in blob files.
const KINDS: [(TabletFamily, u32); 2] = [(TabletFamily::Meta, 200), (TabletFamily::Data, 10_000)];

/// A tablet with three times as much data as the disk has free. RocksDB starts no compaction in it.
struct Filled {
    tablet: Arc<RocksTablet>,
    store: RocksTabletStore,
    family: TabletFamily,
    keys: u32,
    folder: tempfile::TempDir,
}

fn key(number: u32) -> Bytes {
    Bytes::copy_from_slice(&number.to_be_bytes())
}

impl Filled {
    fn new((family, value_bytes): (TabletFamily, u32)) -> Filled {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 8 << 20, write_buffer_bytes: 256 << 20, open_files: 512, direct_io: false };
        let mut store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        store.options.set_disable_auto_compactions(true);
        store.options.set_blob_file_size(256 << 10);
        drop(store.create(ShardId(1), 1).expect("a tablet"));
        let tablet = store.open_files(&store.path(ShardId(1), 1), false).expect("it opens");
        let filled = Filled { tablet, store, family, keys: (6 << 20) / value_bytes, folder };
        let mut rng = fastrand::Rng::with_seed(1);
        filled.write((0..filled.keys).map(|number| {
            let mut value = vec![0; value_bytes as usize];
            rng.fill(&mut value);
            TabletChange::Put(family, key(number), value.into())
        }));
        filled.compact();
        filled
    }

    /// Many table files of small values, with a blob of 2 kB in a hundred places. The first `deleted` blobs are garbage.
    fn with_scattered_blobs(deleted: usize) -> Filled {
        let filled = Filled::new((TabletFamily::Data, 200));
        let (keys, mut value) = ((0..100).map(|nth| key(nth * filled.keys / 100)), vec![0; 2_000]);
        fastrand::Rng::with_seed(2).fill(&mut value);
        filled.write(keys.clone().map(|key| TabletChange::Put(filled.family, key, value.clone().into())));
        filled.write(keys.take(deleted).map(|key| TabletChange::Delete(filled.family, key)));
        filled.compact();
        filled
    }

    fn compact(&self) {
        let files = self.tablet.live_files().expect("it lists them");
        assert_eq!(self.tablet.compact_into_pieces(self.family, &Vec::from_iter(&files), 6, 512 << 10), Ok(true));
    }

    fn write(&self, changes: impl Iterator<Item = TabletChange>) {
        self.tablet.write(changes.collect()).and_then(|()| self.tablet.flush()).expect("it takes changes");
    }

    fn delete_a_third(&self) {
        self.write((0..self.keys).step_by(3).map(|number| TabletChange::Delete(self.family, key(number))));
    }

    fn files(&self) -> BTreeMap<PathBuf, u64> {
        let paths = std::fs::read_dir(&self.tablet.path).expect("a folder").map(|entry| entry.expect("a file").path());
        let paths = paths.filter(|path| crate::tablet::is_immutable(&path.to_string_lossy()));
        paths.filter_map(|path| Some((path.clone(), path.metadata().ok()?.len()))).collect()
    }

    /// Checks that reclaiming ends, that each round fits the disk, that the content stays, and that a quarter of the space comes back.
    fn check_reclaims(&self) {
        let (content, bytes) = (TabletDigest::of(&*self.tablet.snapshot()), self.tablet.file_bytes());
        let ends = (0..500).any(|_| {
            let before = self.files();
            let has_worked = self.store.reclaim(&|| FULL).expect("it compacts");
            let written: u64 = self.files().into_iter().filter(|(path, _)| !before.contains_key(path)).map(|(_, bytes)| bytes).sum();
            assert!(FULL.fits(written), "one round wrote {written} bytes");
            !has_worked
        });
        assert!(ends, "it goes on for ever");
        assert!(self.tablet.file_bytes() < bytes * 3 / 4, "{:?}: {} of {bytes} bytes are left", self.family, self.tablet.file_bytes());
        assert_eq!(TabletDigest::of(&*self.tablet.snapshot()), content);
    }
}

#[test]
fn deleted_keys_are_reclaimed_in_steps_that_fit() {
    for filled in KINDS.map(Filled::new) {
        filled.delete_a_third();
        filled.check_reclaims();
    }
}

#[test]
fn overwritten_values_are_reclaimed() {
    for filled in KINDS.map(Filled::new) {
        filled.write((0..filled.keys).map(|number| TabletChange::Put(filled.family, key(number), Bytes::new())));
        filled.check_reclaims();
    }
}

#[test]
fn deleted_ranges_are_reclaimed() {
    let filled = Filled::new(KINDS[1]);
    filled.write((0..filled.keys).step_by(20).map(|number| TabletChange::DeleteRange(filled.family, key(number), key(number + 10))));
    filled.check_reclaims();
}

#[test]
fn nothing_is_rewritten_without_garbage_or_without_need_or_without_room() {
    for filled in KINDS.map(Filled::new) {
        assert_eq!(filled.store.reclaim(&|| FULL), Ok(false));
        filled.delete_a_third();
        for free_bytes in [1 << 30, 0] {
            assert_eq!(filled.store.reclaim(&|| DiskSpace { free_bytes, ..FULL }), Ok(false));
        }
    }
}

#[test]
fn files_are_rewritten_only_once_no_checkpoint_links_them() {
    for filled in KINDS.map(Filled::new) {
        let checkpoint = filled.folder.path().join("checkpoint");
        filled.delete_a_third();
        filled.tablet.checkpoint(&checkpoint).expect("it links its files");
        assert_eq!(filled.store.reclaim(&|| FULL), Ok(false));
        std::fs::remove_dir_all(checkpoint).expect("it is removed");
        filled.check_reclaims();
    }
}

#[test]
fn large_table_files_are_not_rewritten_for_a_little_blob_garbage() {
    let filled = Filled::with_scattered_blobs(5);
    let before = filled.files();
    assert_eq!(filled.store.reclaim(&|| FULL), Ok(false));
    assert!(filled.files().keys().all(|path| before.contains_key(path)));
}

#[test]
fn a_step_stops_when_the_disk_fills_up_and_goes_on_later() {
    let filled = Filled::with_scattered_blobs(60);
    let before = filled.files();
    let has_written = || filled.files().keys().any(|path| !before.contains_key(path));
    assert_eq!(filled.store.reclaim(&|| if has_written() { DiskSpace { free_bytes: 0, ..FULL } } else { FULL }), Ok(false));
    assert!(has_written());
    assert_eq!(filled.store.reclaim(&|| FULL), Ok(true));
}

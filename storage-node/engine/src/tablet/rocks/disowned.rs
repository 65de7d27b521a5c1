//! Frees the space of the half that a tablet has lost in a split. Until then its size says little, and the operator would split it again.

use super::{RocksTablet, RocksTabletStore, reclaim::DiskSpace};
use crate::{
    EngineError,
    tablet::{Tablet, TabletFamily},
};
use bytes::Bytes;
use rocksdb::properties::BACKGROUND_ERRORS;
use std::{
    ops::ControlFlow,
    sync::{MutexGuard, PoisonError},
};

/// The families whose keys begin with a slot.
const FAMILIES: [TabletFamily; 2] = [TabletFamily::Meta, TabletFamily::Data];

impl RocksTabletStore {
    /// Compacts the disowned ranges of one tablet that has no key left in them. Only one, so that the caller's other work gets its turn.
    /// A tablet that fails is passed over, and the next call tries it again. Waits for the disk.
    pub fn compact_disowned(&self, measure: &dyn Fn() -> DiskSpace) -> Result<(), EngineError> {
        let mut outcome = Ok(());
        for tablet in self.compactable().filter(|tablet| tablet.has_disowned()) {
            outcome = outcome.and(tablet.compact_disowned(measure));
            if !tablet.has_disowned() {
                break;
            }
        }
        outcome
    }
}

impl RocksTablet {
    pub(super) fn disowned(&self) -> MutexGuard<'_, Vec<(Bytes, Bytes)>> {
        self.disowned.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn compact_disowned(&self, measure: &dyn Fn() -> DiskSpace) -> Result<(), EngineError> {
        let (ranges, mut has_keys) = (self.disowned().clone(), false);
        for (family, (from, to)) in FAMILIES.into_iter().flat_map(|family| ranges.iter().map(move |range| (family, range))) {
            self.scan(family, from, to, &mut |_, _| {
                has_keys = true;
                ControlFlow::Break(())
            })?;
        }
        if has_keys || ranges.is_empty() {
            return Ok(());
        }
        // RocksDB's C API drops the status of a manual compaction, but RocksDB counts the failure before the call returns.
        let failures = || self.db.property_int_value(BACKGROUND_ERRORS).map_err(EngineError::failed("cannot compact a tablet"));
        let failures_before = failures()?;
        self.flush()?;
        for family in FAMILIES {
            ranges.iter().for_each(|(from, to)| self.db.compact_range_cf(self.family(family), Some(from), Some(to)));
        }
        self.rewrite_blobs_with_garbage(measure())?;
        if failures()? != failures_before {
            let reason = format!("the cause is in {}", self.path.join("LOG").display());
            return Err(EngineError::Failed { doing: "cannot compact a tablet", reason });
        }
        self.disowned().retain(|range| !ranges.contains(range));
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tablet::{RocksSettings, TabletChange, TabletStore};
    use std::{path::Path, sync::Arc};
    use strata_base::ShardId;

    const ROOMY: DiskSpace = DiskSpace { free_bytes: 1 << 30, reserve_bytes: 1 << 20 };

    /// A tablet with 200 values, of which it has deleted and disowned the upper half.
    fn halved(folder: &Path, value_bytes: usize) -> (RocksTabletStore, Arc<RocksTablet>) {
        let settings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
        let store = RocksTabletStore::new(folder, settings).expect("a store");
        let tablet = add_halved(&store, ShardId(1), value_bytes);
        (store, tablet)
    }

    fn add_halved(store: &RocksTabletStore, shard: ShardId, value_bytes: usize) -> Arc<RocksTablet> {
        drop(store.create(shard, 1).expect("a tablet"));
        let tablet = store.open_files(&store.path(shard, 1), false).expect("it opens");
        let (mut rng, key) = (fastrand::Rng::with_seed(1), |number: u8| Bytes::from(vec![number]));
        let mut value = || std::iter::repeat_with(|| rng.u8(..)).take(value_bytes).collect::<Bytes>();
        let puts: Vec<_> = (0..200).map(|number| TabletChange::Put(TabletFamily::Data, key(number), value())).collect();
        let deletes: Vec<_> = (100..200).map(|number| TabletChange::Delete(TabletFamily::Data, key(number))).collect();
        for changes in [puts, deletes] {
            tablet.write(changes).and_then(|()| tablet.flush()).expect("it takes changes");
        }
        tablet.disown(vec![(key(100), key(200))]);
        tablet
    }

    #[test]
    fn a_store_compacts_one_tablet_in_each_call() {
        let folder = tempfile::tempdir().expect("a folder");
        let (store, first) = halved(folder.path(), 900);
        let tablets = [first, add_halved(&store, ShardId(2), 900)];
        for left in [1, 0] {
            store.compact_disowned(&|| ROOMY).expect("the disk has room");
            assert_eq!(tablets.iter().filter(|tablet| tablet.has_disowned()).count(), left);
        }
    }

    #[test]
    fn blob_files_are_rewritten_only_if_they_fit_above_the_reserve() {
        let folder = tempfile::tempdir().expect("a folder");
        let (_store, tablet) = halved(folder.path(), 10_000);
        let bytes_before = tablet.file_bytes();
        let with_spare = |bytes: u64| move || DiskSpace { free_bytes: ROOMY.reserve_bytes + bytes, ..ROOMY };
        assert!(tablet.compact_disowned(&with_spare(bytes_before / 3)).is_err());
        assert!(tablet.has_disowned() && tablet.file_bytes() > bytes_before * 9 / 10);
        tablet.compact_disowned(&with_spare(bytes_before * 2 / 3)).expect("the live half fits");
        assert!(!tablet.has_disowned() && tablet.file_bytes() < bytes_before * 2 / 3);
    }

    #[test]
    fn a_range_stays_disowned_until_its_compaction_succeeds() {
        let folder = tempfile::tempdir().expect("a folder");
        let (store, tablet) = halved(folder.path(), 900);
        let largest = tablet.live_files().expect("they are listed").into_iter().max_by_key(|file| file.size).expect("it has files");
        let (path, bytes_before) = (tablet.path.join(largest.name.trim_start_matches('/')), tablet.file_bytes());
        let flip_bit = || {
            let mut bytes = std::fs::read(&path).expect("the file is read");
            bytes[largest.size / 4] ^= 1;
            std::fs::write(&path, bytes).expect("the file is written");
        };
        // The compaction must read the file, and not the blocks that the flush has cached.
        store.resize_block_cache(0);
        flip_bit();
        let outcome = tablet.compact_disowned(&|| ROOMY);
        assert_eq!(tablet.file_bytes(), bytes_before, "the compaction has failed");
        assert!(outcome.is_err() && tablet.has_disowned(), "{outcome:?}");

        flip_bit();
        tablet.compact_disowned(&|| ROOMY).expect("the file is sound again");
        assert!(!tablet.has_disowned() && tablet.file_bytes() < bytes_before * 2 / 3);
    }
}

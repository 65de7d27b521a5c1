//! Switches RocksDB's garbage collection of blob files on only while there is garbage to collect.
//!
//! When it is on, every compaction rewrites the values that it meets in the oldest quarter of the files, even if all of them are live. The next
//! checkpoint then uploads them again. RocksDB counts garbage, and removes files that hold nothing else, whether it is on or not.

use super::{
    LIVE_BLOB_FILES_SIZE, RocksTablet,
    options::{BLOB_AGE_CUTOFF, BLOB_FORCE_THRESHOLD},
    reclaim::DiskSpace,
};
use crate::{EngineError, tablet::TabletFamily};
use rocksdb::{BottommostLevelCompaction, CompactOptions};
use std::{ffi::CStr, sync::PoisonError};

const LIVE_BLOB_GARBAGE_SIZE: &CStr = c"rocksdb.live-blob-file-garbage-size";

/// Garbage is collected while more than one of this many bytes in blob files is garbage.
const BYTES_PER_GARBAGE_BYTE: u64 = 10;

/// The same while rewrites are deferred. The links of a copy keep the old files anyway, but copies may follow each other without end.
const BYTES_PER_GARBAGE_BYTE_DEFERRED: u64 = 3;

/// RocksDB's `BlobGarbageCollectionPolicy::kForce`, for which the crate has no name.
const FORCED_COLLECTION: i32 = 0;

/// Which blob files compactions empty.
#[derive(Clone, Copy, Default, PartialEq)]
enum Mode {
    #[default]
    Off,
    /// The oldest quarter, and RocksDB starts compactions for that.
    Automatic,
    /// This share of them, oldest first, and RocksDB starts no compaction for that.
    Manual(f64),
    /// RocksDB may take options and still fail, when it cannot write its OPTIONS file.
    Unknown,
}

/// The state of a tablet's garbage collection.
#[derive(Default)]
pub(super) struct Collection {
    mode: Mode,
    manual_cutoff: Option<f64>,
}

impl RocksTablet {
    pub(super) fn has_blob_garbage(&self, bytes_per_garbage_byte: u64) -> bool {
        let bytes = |property: &CStr| self.number(TabletFamily::Data, property);
        bytes(LIVE_BLOB_GARBAGE_SIZE) * bytes_per_garbage_byte > bytes(LIVE_BLOB_FILES_SIZE)
    }

    /// Rewrites all blob files at once if there is garbage to collect. After a split, half of every file is garbage.
    ///
    /// The old files stay until the end, so this fails without writing if the live values do not fit above the disk's reserve.
    pub(super) fn rewrite_blobs_with_garbage(&self, space: DiskSpace) -> Result<(), EngineError> {
        if !self.has_blob_garbage(BYTES_PER_GARBAGE_BYTE) {
            return Ok(());
        }
        let bytes = |property: &CStr| self.number(TabletFamily::Data, property);
        let live_bytes = bytes(LIVE_BLOB_FILES_SIZE).saturating_sub(bytes(LIVE_BLOB_GARBAGE_SIZE));
        if live_bytes > space.spare_bytes() {
            let reason = format!("{live_bytes} bytes do not fit above the disk's reserve; grow the volume");
            return Err(EngineError::Failed { doing: "cannot rewrite the blob files of a tablet", reason });
        }
        let mut options = CompactOptions::default();
        options.set_bottommost_level_compaction(BottommostLevelCompaction::ForceOptimized);
        options.set_blob_garbage_collection_policy(FORCED_COLLECTION);
        options.set_blob_garbage_collection_age_cutoff(1.0);
        self.db.compact_range_cf_opt(self.family(TabletFamily::Data), None::<&[u8]>, None::<&[u8]>, &options);
        Ok(())
    }

    /// Sets the share of the blob files that compactions empty, while the disk is too short of space to leave that to RocksDB.
    pub(super) fn set_manual_blob_cutoff(&self, cutoff: Option<f64>) -> Result<(), EngineError> {
        let before = std::mem::replace(&mut self.blob_collection.lock().unwrap_or_else(PoisonError::into_inner).manual_cutoff, cutoff);
        if before == cutoff { Ok(()) } else { self.switch_blob_garbage_collection() }
    }

    pub(super) fn switch_blob_garbage_collection(&self) -> Result<(), EngineError> {
        let mut collection = self.blob_collection.lock().unwrap_or_else(PoisonError::into_inner);
        let ratio = if self.rewrites_deferred.has_clones() { BYTES_PER_GARBAGE_BYTE_DEFERRED } else { BYTES_PER_GARBAGE_BYTE };
        let wanted = match collection.manual_cutoff {
            Some(cutoff) if cutoff > 0.0 => Mode::Manual(cutoff),
            None if self.has_blob_garbage(ratio) => Mode::Automatic,
            _ => Mode::Off,
        };
        if collection.mode != wanted {
            collection.mode = Mode::Unknown;
            let shares = if let Mode::Manual(cutoff) = wanted { [cutoff, 1.0] } else { [BLOB_AGE_CUTOFF, BLOB_FORCE_THRESHOLD] };
            let [cutoff, threshold] = shares.map(|share| share.to_string());
            let options = [
                ("enable_blob_garbage_collection", if wanted == Mode::Off { "false" } else { "true" }),
                ("blob_garbage_collection_age_cutoff", cutoff.as_str()),
                ("blob_garbage_collection_force_threshold", threshold.as_str()),
            ];
            let set = self.db.set_options_cf(self.family(TabletFamily::Data), &options);
            set.map_err(EngineError::failed("cannot switch the garbage collection of a tablet"))?;
            collection.mode = wanted;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use crate::tablet::{RocksSettings, RocksTabletStore, Tablet, TabletChange, TabletFamily, TabletStore};
    use bytes::Bytes;
    use std::collections::BTreeSet;
    use strata_base::ShardId;

    #[test]
    fn compactions_rewrite_blob_files_only_once_there_is_garbage_and_no_copy() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        drop(store.create(ShardId(1), 1).expect("a tablet"));
        let tablet = store.open_files(&store.path(ShardId(1), 1), false).expect("it opens");
        let mut rng = fastrand::Rng::with_seed(1);
        let mut write = |keys: &mut dyn Iterator<Item = u8>| {
            let mut value = || std::iter::repeat_with(|| rng.u8(..)).take(4_000).collect::<Bytes>();
            let changes = keys.map(|key| TabletChange::Put(TabletFamily::Data, Bytes::from(vec![key]), value())).collect();
            tablet.write(changes).and_then(|()| tablet.flush()).expect("it takes values");
        };
        let compact = || tablet.db.compact_range_cf(tablet.family(TabletFamily::Data), None::<&[u8]>, None::<&[u8]>);
        let blob_files = || -> BTreeSet<_> {
            let paths = std::fs::read_dir(&tablet.path).expect("a folder").map(|entry| entry.expect("a file").path());
            paths.filter(|path| path.extension().is_some_and(|extension| extension == "blob")).collect()
        };
        (0..8).for_each(|file| write(&mut (file..160).step_by(8)));
        compact();
        let first = blob_files();
        write(&mut [0, 159].into_iter());
        compact();
        assert!(first.len() == 8 && blob_files().is_superset(&first), "{first:?} became {:?}", blob_files());

        let deferred = tablet.defer_rewrites();
        write(&mut (0..60));
        compact();
        write(&mut [0, 159].into_iter());
        compact();
        assert!(blob_files().is_superset(&first), "a copy is under way");

        drop(deferred);
        write(&mut [0, 159].into_iter());
        compact();
        assert!(!blob_files().contains(first.first().expect("there are eight")), "a quarter is garbage");
    }
}

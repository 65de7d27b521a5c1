//! Compactions that RocksDB would not start by itself.
//!
//! - **Tombstones.** RocksDB compacts when a level outgrows its target. After mass deletion or expiry no level may do so, and the space stays taken.
//! - **Tombstones in a memtable.** Scans pass each of them, and RocksDB flushes for that only at the next write to their family, which may be minutes away.
//! - **Files with a whole Bloom filter.** Older releases, and their bulk loads, wrote one filter for each file, of up to several megabytes. A lookup
//!   that misses it in the block cache reads all of it. Such files are rewritten with partitioned filters, one at a time.

pub(super) mod deferral;
pub(super) mod postponement;

use super::{RocksTablet, RocksTabletStore, options::BOTTOM_LEVEL};
use crate::{
    EngineError,
    tablet::{Tablet, TabletFamily},
};
use rocksdb::{CompactionOptions, ErrorKind, LiveFile, properties::NUM_DELETES_ACTIVE_MEM_TABLE};
use std::{
    fs::File,
    io,
    os::unix::fs::FileExt,
    path::Path,
    sync::{Arc, PoisonError},
};

/// A family is compacted when more than one of this many entries is a tombstone. The rewrite then costs about ten entries for each deletion, as much
/// as leveled compaction pays for any write.
const ENTRIES_PER_TOMBSTONE: u64 = 10;

/// From this many tombstones on, a memtable is flushed when deletions pause. A scan passes them in about five milliseconds.
const FLUSHED_TOMBSTONES_MIN: u64 = 10_000;

/// A whole filter up to this size costs little more to read than a partition, so its file is left alone.
const WHOLE_FILTER_BYTES_MAX: u64 = 32 << 10;

/// Maximum size of a table file, as in RocksDB's own compactions. A nearly full disk has no room to rewrite a much larger one.
pub(super) const TABLE_BYTES_MAX: u64 = 64 << 20;

impl RocksTabletStore {
    /// Moves tombstones one level down in every open tablet that has many. Called regularly, this frees the space of deleted keys. Waits for the disk.
    ///
    /// It leaves a tablet alone [for a while](postponement) if its keys are still being deleted fast.
    pub fn compact_tombstones(&self) -> Result<(), EngineError> {
        // One tablet that fails does not keep the others from their turn.
        let is_due = |tablet: &Arc<RocksTablet>| !tablet.postponement.lasts() || tablet.space.is_cramped();
        self.compactable().filter(is_due).map(|tablet| tablet.compact_tombstones()).fold(Ok(()), Result::and)
    }

    /// Flushes and compacts every tablet with a memtable that has many tombstones, and no more than at the last call. Waits for the disk.
    pub fn flush_tombstones(&self) -> Result<(), EngineError> {
        self.compactable().map(|tablet| tablet.flush_tombstones()).fold(Ok(()), Result::and)
    }

    /// Rewrites one file that has a large whole filter. Returns how many such files its tablet had, or 0 if no tablet has any. Waits for the disk.
    pub fn rewrite_whole_filter_file(&self) -> Result<usize, EngineError> {
        self.compactable().map(|tablet| tablet.rewrite_whole_filter_file()).find(|left| *left != Ok(0)).unwrap_or(Ok(0))
    }

    /// Holds each tablet only during its own turn, so that the others can close meanwhile.
    pub(super) fn compactable(&self) -> impl Iterator<Item = Arc<RocksTablet>> {
        let tablets = self.open_tablets.list().into_iter().filter_map(|tablet| tablet.upgrade());
        tablets.filter(|tablet| !tablet.is_temporary && tablet.attachment().is_none() && !tablet.damage.stops_compactions())
    }
}

impl RocksTablet {
    pub(super) fn live_files(&self) -> Result<Vec<LiveFile>, EngineError> {
        self.db.live_files().map_err(EngineError::failed("cannot list the files of a tablet"))
    }

    fn flush_tombstones(&self) -> Result<(), EngineError> {
        let of =
            |family| self.db.property_int_value_cf(self.family(family), NUM_DELETES_ACTIVE_MEM_TABLE).ok().flatten().unwrap_or_default();
        let tombstones = TabletFamily::CONTENT.map(of);
        let before = std::mem::replace(&mut *self.memtable_tombstones.lock().unwrap_or_else(PoisonError::into_inner), tombstones);
        // While a family's deletions go on, flushing for them would only make many small files.
        if !tombstones.into_iter().zip(before).any(|(now, before)| now == before && now >= FLUSHED_TOMBSTONES_MIN) {
            return Ok(());
        }
        self.flush()?;
        self.compact_tombstones()
    }

    fn compact_tombstones(&self) -> Result<(), EngineError> {
        let live = self.live_files()?;
        for family in TabletFamily::CONTENT {
            let files: Vec<&LiveFile> = live.iter().filter(|file| file.column_family_name == family.name()).collect();
            if self.space.is_cramped() && has_many_tombstones(&files) {
                // The disk may have no room for a whole level, so `reclaim` moves these in steps.
            } else if files.iter().all(|file| file.level == 0) {
                // RocksDB takes no suggestion for the last level that has files. These few are small, and one range tombstone may cover them all.
                if files.iter().any(|file| file.num_deletions > 0) {
                    self.compact_files(family, &files, BOTTOM_LEVEL)?;
                }
            } else if has_many_tombstones(&files) {
                let suggested = self.db.suggest_compact_range_cf(self.family(family), None::<&[u8]>, None::<&[u8]>);
                suggested.map_err(EngineError::failed("cannot compact a tablet"))?;
            }
            // A file that overlaps no other is moved to the bottom as it is, tombstones included.
            let is_worn = |file: &&&LiveFile| file.level == BOTTOM_LEVEL && file.num_deletions * ENTRIES_PER_TOMBSTONE > file.num_entries;
            if let Some(file) = files.iter().find(is_worn) {
                self.compact_files(family, &[file], BOTTOM_LEVEL)?;
            }
        }
        self.switch_blob_garbage_collection()
    }

    fn rewrite_whole_filter_file(&self) -> Result<usize, EngineError> {
        let mut listed = self.whole_filter_files.lock().unwrap_or_else(PoisonError::into_inner);
        if listed.as_ref().is_some_and(Vec::is_empty) {
            return Ok(0);
        }
        let live = self.live_files()?;
        // A file that cannot be read was compacted meanwhile, or is damaged. Reads and verification report damage.
        let is_old = |file: &&LiveFile| {
            whole_filter_bytes(&self.path.join(file.name.trim_start_matches('/'))).is_ok_and(|bytes| bytes > WHOLE_FILTER_BYTES_MAX)
        };
        // Level 0 keeps its filters pinned in the cache, and its files are rewritten on their way down.
        let names =
            listed.get_or_insert_with(|| live.iter().filter(|file| file.level > 0).filter(is_old).map(|file| file.name.clone()).collect());
        while let Some(name) = names.pop() {
            let Some(file) = live.iter().find(|file| file.name == name) else { continue };
            let Some(family) = TabletFamily::ALL.into_iter().find(|family| family.name() == file.column_family_name) else { continue };
            let count = names.len() + 1;
            // A file whose rewrite fails is not tried again until the tablet is reopened.
            if !self.compact_files(family, &[file], file.level)? {
                names.insert(0, name);
            }
            return Ok(count);
        }
        Ok(0)
    }

    /// Compacts files into a level, on this thread. Returns false if another compaction has taken one of them.
    pub(super) fn compact_files(&self, family: TabletFamily, files: &[&LiveFile], level: i32) -> Result<bool, EngineError> {
        self.compact_into_pieces(family, files, level, TABLE_BYTES_MAX)
    }

    /// The same with new files of about `bytes` each.
    pub(super) fn compact_into_pieces(
        &self,
        family: TabletFamily,
        files: &[&LiveFile],
        level: i32,
        bytes: u64,
    ) -> Result<bool, EngineError> {
        let mut options = CompactionOptions::default();
        options.set_output_file_size_limit(bytes);
        let names = files.iter().map(|file| file.name.as_str());
        match self.db.compact_files_cf(self.family(family), &options, names, level) {
            Ok(_) => Ok(true),
            // The second is the answer for a file that is gone.
            Err(error) if matches!(error.kind(), ErrorKind::Aborted | ErrorKind::InvalidArgument) => Ok(false),
            Err(error) => Err(EngineError::failed("cannot compact a tablet")(error)),
        }
    }
}

/// Whether tombstones above the bottom level are a large share of a family's entries.
fn has_many_tombstones(files: &[&LiveFile]) -> bool {
    let tombstones: u64 = files.iter().filter(|file| file.level < BOTTOM_LEVEL).map(|file| file.num_deletions).sum();
    // After an open, RocksDB has counted the entries of only some files. The others are estimated by their size.
    let counted = || files.iter().filter(|file| file.num_entries > 0);
    let counted_entries: u128 = counted().map(|file| u128::from(file.num_entries)).sum();
    let counted_bytes: u128 = counted().map(|file| file.size as u128).sum();
    let bytes: u128 = files.iter().map(|file| file.size as u128).sum();
    u128::from(tombstones * ENTRIES_PER_TOMBSTONE) > counted_entries * bytes / counted_bytes.max(1)
}

/// The size of a table file's whole filter; 0 if its filter is partitioned, or it has none.
///
/// RocksDB's C interface does not tell. The metaindex block does: it lies uncompressed just before the footer, and maps each meta block's name to its
/// offset and size, two varints.
fn whole_filter_bytes(path: &Path) -> io::Result<u64> {
    const NAME: &[u8] = b"fullfilter.rocksdb.BuiltinBloomFilter";
    const TAIL_BYTES: u64 = 1 << 10;
    let file = File::open(path)?;
    let length = file.metadata()?.len();
    let mut tail = vec![0; length.min(TAIL_BYTES) as usize];
    file.read_exact_at(&mut tail, length.saturating_sub(TAIL_BYTES))?;
    let Some(start) = tail.windows(NAME.len()).rposition(|window| window == NAME) else { return Ok(0) };
    let size = tail[start + NAME.len()..].split_inclusive(|byte| *byte < 0x80).nth(1).unwrap_or_default();
    Ok(size.iter().rev().fold(0, |number, byte| number << 7 | u64::from(byte & 0x7f)))
}

#[cfg(test)]
mod tests;

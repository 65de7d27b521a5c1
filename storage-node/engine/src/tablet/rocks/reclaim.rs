//! Frees the space of deleted and overwritten data on a disk that is short of it, and in a table that has reached its quota.
//!
//! ```text
//! flush the tombstones ─► merge them with what they delete ─► move the live values out of the oldest blob files
//!                         reclaim/tables.rs                   reclaim/blobs.rs
//! ```
//!
//! RocksDB's own compactions wait for further writes, and ignore free space. Here each step is sized by the space that is left, and must free a
//! share of what it rewrites. So the work ends when there is room again, or no garbage.

use super::{RocksTablet, RocksTabletStore};
use crate::{
    EngineError,
    tablet::{Tablet, TabletFamily},
};
use bytes::Bytes;
use rocksdb::{
    Range,
    properties::{CUR_SIZE_ACTIVE_MEM_TABLE, LIVE_SST_FILES_SIZE, NUM_ENTRIES_ACTIVE_MEM_TABLE, TOTAL_SST_FILES_SIZE},
};
use std::{
    collections::BTreeSet,
    ffi::CStr,
    os::unix::fs::MetadataExt,
    sync::{
        Mutex,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
};

mod blobs;
mod tables;

/// Maximum number of bytes that are rewritten to free one, below the reserve.
const FULL_COST_RATIO: u64 = 100;
/// The same above the reserve, where writes may make garbage without end.
const SHORT_COST_RATIO: u64 = 5;

/// Maximum size of one merge of table files: a few seconds of work.
const STEP_BYTES_MAX: u64 = 512 << 20;

/// RocksDB's default for `max_compaction_bytes`, and the value for a disk that has no room for two such compactions.
const COMPACTION_BYTES: u64 = 1_600 << 20;
const CRAMPED_COMPACTION_BYTES: u64 = 128 << 20;

/// The [`SpaceState::credit_bytes`] of a tablet that was just opened, for the ranges that an earlier process has deleted.
const OPENING_CREDIT_BYTES: u64 = 512 << 20;

/// A measurement of the disk that holds the tablets.
#[derive(Clone, Copy, Debug)]
pub struct DiskSpace {
    /// The space that is left.
    pub free_bytes: u64,
    /// The free space below which the node refuses writes that add data.
    pub reserve_bytes: u64,
}

impl DiskSpace {
    /// Whether the disk is below its reserve. Recent writes count as taken, so refusals begin a little above it.
    pub fn is_full(self) -> bool {
        self.spare_bytes() < self.reserve_bytes / 16
    }

    pub(super) fn spare_bytes(self) -> u64 {
        self.free_bytes.saturating_sub(self.reserve_bytes)
    }

    fn cost_ratio(self) -> u64 {
        if self.is_full() { FULL_COST_RATIO } else { SHORT_COST_RATIO }
    }

    /// The room for a step. If possible it leaves five eighths of the reserve, which deletes and scripts need. RocksDB preallocates the last quarter.
    fn room_bytes(self) -> u64 {
        let unneeded = self.free_bytes.saturating_sub(self.reserve_bytes / 8 * 5);
        (unneeded / 4 * 3).max(self.free_bytes / 8)
    }

    fn step_bytes(self) -> u64 {
        self.room_bytes().min(STEP_BYTES_MAX)
    }

    /// Whether there is room for a step that cannot be made smaller.
    fn fits(self, bytes: u64) -> bool {
        bytes <= self.free_bytes / 4 * 3
    }
}

/// What a tablet remembers between steps.
pub(super) struct SpaceState {
    /// Whether its compactions are limited to [`CRAMPED_COMPACTION_BYTES`].
    is_cramped: AtomicBool,
    /// The number of ranges that were deleted since the last flush.
    deleted_ranges: AtomicU64,
    /// Bytes that may be rewritten for deleted ranges. In a file's statistics, each counts as only one deleted key.
    credit_bytes: AtomicU64,
    /// Table files that a split has failed to divide.
    indivisible: Mutex<BTreeSet<String>>,
    /// See [`Tablet::set_quota`].
    unflushed_bytes_max: AtomicU64,
    is_at_quota: AtomicBool,
}

impl SpaceState {
    pub(super) fn new() -> SpaceState {
        let (is_cramped, deleted_ranges, indivisible, is_at_quota) = Default::default();
        let (credit_bytes, unflushed_bytes_max) = (AtomicU64::new(OPENING_CREDIT_BYTES), AtomicU64::new(u64::MAX));
        SpaceState { is_cramped, deleted_ranges, credit_bytes, indivisible, unflushed_bytes_max, is_at_quota }
    }

    pub(super) fn set_quota(&self, unflushed_bytes_max: u64, is_reached: bool) {
        self.unflushed_bytes_max.store(if is_reached { 0 } else { unflushed_bytes_max }, Relaxed);
        self.is_at_quota.store(is_reached, Relaxed);
    }

    /// The disk as the tablet sees it. At its quota it has nothing to spare, however much room there is for the steps.
    fn view_of(&self, space: DiskSpace) -> DiskSpace {
        DiskSpace { reserve_bytes: space.reserve_bytes.max(if self.is_at_quota.load(Relaxed) { space.free_bytes } else { 0 }), ..space }
    }

    pub(super) fn is_cramped(&self) -> bool {
        self.is_cramped.load(Relaxed)
    }

    pub(super) fn count_deleted_range(&self) {
        self.deleted_ranges.fetch_add(1, Relaxed);
    }
}

impl RocksTabletStore {
    /// Flushes every tablet that was written to, if there is room for that. Waits for the disk.
    pub fn flush_within(&self, measure: &dyn Fn() -> DiskSpace) -> Result<(), EngineError> {
        self.flush_above(measure, |_| 0)
    }

    /// Likewise for the tablets whose [quotas](Tablet::set_quota) ask for it.
    pub fn flush_for_quotas(&self, measure: &dyn Fn() -> DiskSpace) -> Result<(), EngineError> {
        self.flush_above(measure, |tablet| tablet.space.unflushed_bytes_max.load(Relaxed))
    }

    fn flush_above(&self, measure: &dyn Fn() -> DiskSpace, bytes_max: impl Fn(&RocksTablet) -> u64) -> Result<(), EngineError> {
        // A flush writes up to five files, however little they hold.
        const OVERHEAD_BYTES: u64 = 1 << 20;
        let is_wanted = |bytes: u64, bytes_max: u64| bytes > bytes_max && measure().fits(bytes + OVERHEAD_BYTES);
        let wanted = self.compactable().filter(|tablet| is_wanted(tablet.unflushed_bytes(), bytes_max(tablet)));
        wanted.map(|tablet| tablet.flush()).fold(Ok(()), Result::and)
    }

    /// Takes the next steps in every tablet for which the disk is short of space, and returns whether there were any. Waits for the disk.
    pub fn reclaim(&self, measure: &dyn Fn() -> DiskSpace) -> Result<bool, EngineError> {
        // One tablet that fails does not keep the others from their turn.
        let outcomes: Vec<_> = self.compactable().map(|tablet| tablet.reclaim(&|| tablet.space.view_of(measure()))).collect();
        outcomes.into_iter().try_fold(false, |any, outcome| outcome.map(|has_worked| any || has_worked))
    }
}

impl RocksTablet {
    fn reclaim(&self, measure: &dyn Fn() -> DiskSpace) -> Result<bool, EngineError> {
        let space = measure();
        // RocksDB's own garbage collection rewrites a quarter of a tablet at once, and may do so in two tablets at a time.
        let is_short = space.spare_bytes() < space.reserve_bytes.max(self.file_bytes()) / 2;
        self.set_manual_blob_cutoff(is_short.then_some(0.0))?;
        self.set_cramped(is_short && space.spare_bytes() < 2 * COMPACTION_BYTES)?;
        if !is_short || self.is_pinned(space) {
            return Ok(false);
        }
        let mut has_worked = false;
        for family in TabletFamily::CONTENT {
            has_worked |= self.reclaim_tables(family, measure())?;
        }
        Ok(self.reclaim_blobs(measure)? || has_worked)
    }

    fn set_cramped(&self, is_cramped: bool) -> Result<(), EngineError> {
        if is_cramped != self.space.is_cramped() {
            let bytes = if is_cramped { CRAMPED_COMPACTION_BYTES } else { COMPACTION_BYTES }.to_string();
            let set = |family| self.db.set_options_cf(self.family(family), &[("max_compaction_bytes", bytes.as_str())]);
            TabletFamily::CONTENT.into_iter().try_for_each(set).map_err(EngineError::failed("cannot size the compactions of a tablet"))?;
            self.space.is_cramped.store(is_cramped, Relaxed);
        }
        Ok(())
    }

    /// Adds the credit for the ranges that a flush has deleted, given a sample of them.
    pub(super) fn credit_deleted_ranges(&self, sample: &[(TabletFamily, Bytes, Bytes)]) {
        /// The resolution of RocksDB's estimates.
        const BLOCK_BYTES: u64 = 4 << 10;
        /// Enough to move tombstones through all levels, splits included.
        const REWRITES_MAX: u64 = 4;
        if sample.is_empty() {
            return;
        }
        let mut sample_bytes = 0;
        for (family, from, to) in sample {
            let sizes = self.db.get_approximate_sizes_cf(self.family(*family), &[Range::new(from, to)]).unwrap_or_default();
            sample_bytes += sizes.iter().sum::<u64>().max(BLOCK_BYTES);
        }
        let (samples, table_bytes) = (sample.len() as u64, self.sum_of(LIVE_SST_FILES_SIZE.as_c_str()).max(1));
        let bytes = (sample_bytes / samples).saturating_mul(self.space.deleted_ranges.swap(0, Relaxed).max(samples));
        let with_blobs = bytes.saturating_mul((self.file_bytes() / table_bytes).max(1));
        let credit = self.space.credit_bytes.load(Relaxed).saturating_add(with_blobs.saturating_mul(FULL_COST_RATIO));
        self.space.credit_bytes.store(credit.min(REWRITES_MAX * table_bytes), Relaxed);
    }

    fn unflushed_bytes(&self) -> u64 {
        let written = TabletFamily::CONTENT.into_iter().filter(|family| self.number(*family, NUM_ENTRIES_ACTIVE_MEM_TABLE.as_c_str()) > 0);
        written.map(|family| self.number(family, CUR_SIZE_ACTIVE_MEM_TABLE.as_c_str())).sum()
    }

    /// Whether a long read keeps many replaced files, so that further rewrites would only take space.
    fn is_pinned(&self, space: DiskSpace) -> bool {
        let blobs = self.number(TabletFamily::Data, c"rocksdb.total-blob-file-size");
        (self.sum_of(TOTAL_SST_FILES_SIZE.as_c_str()) + blobs).saturating_sub(self.file_bytes()) > space.room_bytes() / 2
    }

    /// Whether a checkpoint or a copy has a hard link to the file, so that a rewrite would free nothing yet.
    fn is_linked(&self, name: &str) -> bool {
        self.path.join(name.trim_start_matches('/')).metadata().is_ok_and(|file| file.nlink() > 1)
    }

    pub(super) fn sum_of(&self, property: &CStr) -> u64 {
        TabletFamily::ALL.into_iter().map(|family| self.number(family, property)).sum()
    }

    pub(super) fn number(&self, family: TabletFamily, property: &CStr) -> u64 {
        self.db.property_int_value_cf(self.family(family), property).ok().flatten().unwrap_or_default()
    }
}

#[cfg(test)]
mod tests;

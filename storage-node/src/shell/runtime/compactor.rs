//! The thread that starts the compactions which RocksDB would not start by itself: on a full disk, of tombstones, and of files with whole Bloom filters.
//! Another one estimates sizes meanwhile, since a compaction may take minutes.

use super::{
    clock::SystemClock,
    resources::{disk_bytes, free_bytes},
};
use crate::limits;
use std::{
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    thread::{Builder, park_timeout},
    time::Duration,
};
use strata_engine::tablet::{DiskSpace, RocksTabletStore};

/// Minimum time between two flushes on a full disk, in milliseconds. Deletions free nothing until they are flushed.
const FULL_DISK_FLUSH_MILLIS: u64 = 5_000;

/// The pause after a failed compaction of a split's halves, in milliseconds. Each attempt may rewrite a whole tablet.
const DISOWNED_RETRY_MILLIS: u64 = 60_000;

/// How much of the tablets of older builds is scanned for their largest rows between two pauses, in bytes.
const ROW_SCAN_BYTES: usize = 64 << 20;

/// Starts the threads. They end when the store is dropped, or with the process: an unfinished compaction leaves the tablet as it was.
pub fn start(tablets: &Arc<RocksTabletStore>, data_dir: PathBuf, reserve_bytes: u64, clock: SystemClock) -> std::io::Result<()> {
    let (measured, folder) = (Arc::downgrade(tablets), data_dir.clone());
    Builder::new().name("sizes".to_owned()).spawn(move || estimate(&measured, &folder, reserve_bytes))?;
    let tablets = Arc::downgrade(tablets);
    Builder::new().name("compactor".to_owned()).spawn(move || run(&tablets, &data_dir, reserve_bytes, clock)).map(drop)
}

fn estimate(tablets: &Weak<RocksTabletStore>, data_dir: &Path, reserve_bytes: u64) {
    loop {
        park_timeout(Duration::from_millis(limits::FILE_REWRITE_PAUSE_MILLIS));
        let Some(tablets) = tablets.upgrade() else { return };
        if let Err(error) = tablets.flush_for_quotas(&|| DiskSpace { free_bytes: free_bytes(data_dir), reserve_bytes }) {
            tracing::warn!(%error, "cannot flush a table with a quota; its size is out of date");
        }
        tablets.estimate_halves();
    }
}

/// Frees space for about as long as a pause lasts, if the disk is short of it. Returns whether more may be left to free.
fn reclaim(tablets: &RocksTabletStore, measure: &dyn Fn() -> DiskSpace, clock: SystemClock, flush_due_ms: &mut u64) -> bool {
    if measure().is_full() && clock.monotonic_ms() >= *flush_due_ms {
        if let Err(error) = tablets.flush_within(measure) {
            tracing::warn!(%error, "cannot flush on a full disk; grow the volume");
        }
        *flush_due_ms = clock.monotonic_ms() + FULL_DISK_FLUSH_MILLIS;
    }
    let end_ms = clock.monotonic_ms() + limits::FILE_REWRITE_PAUSE_MILLIS;
    while clock.monotonic_ms() < end_ms {
        let outcome = tablets.reclaim(measure).inspect_err(|error| tracing::warn!(%error, "cannot free disk space; grow the volume"));
        if outcome != Ok(true) {
            return false;
        }
    }
    true
}

fn run(tablets: &Weak<RocksTabletStore>, data_dir: &Path, reserve_bytes: u64, clock: SystemClock) {
    let measure = || DiskSpace { free_bytes: free_bytes(data_dir), reserve_bytes };
    let (mut flush_due_ms, mut disowned_due_ms, mut is_reclaiming) = (0, 0, false);
    let mut tombstones_due_ms = clock.monotonic_ms() + limits::TOMBSTONE_LOOK_MILLIS;
    loop {
        if !is_reclaiming {
            park_timeout(Duration::from_millis(limits::FILE_REWRITE_PAUSE_MILLIS));
        }
        let Some(tablets) = tablets.upgrade() else { return };
        if let Err(error) = tablets.record_damage() {
            tracing::warn!(%error, "a restart may forget that a tablet is damaged");
        }
        is_reclaiming = reclaim(&tablets, &measure, clock, &mut flush_due_ms);
        let has_room = disk_bytes(data_dir).is_some_and(|(total, free)| free >= total / 100 * limits::FILE_REWRITE_PERCENT_FREE);
        match if has_room { tablets.rewrite_whole_filter_file() } else { Ok(0) } {
            Ok(0) => {}
            Ok(files) => {
                tracing::info!(files_left_in_tablet = files - 1, "rewriting table files of an older release with partitioned filters")
            }
            Err(error) => tracing::warn!(%error, "cannot rewrite a table file of an older release; lookups in it stay slow"),
        }
        if clock.monotonic_ms() >= disowned_due_ms
            && let Err(error) = tablets.compact_disowned(&measure)
        {
            tracing::warn!(%error, "cannot free the space of the other half of a split");
            disowned_due_ms = clock.monotonic_ms() + DISOWNED_RETRY_MILLIS;
        }
        tablets.find_largest_rows(ROW_SCAN_BYTES);
        if let Err(error) = tablets.flush_tombstones() {
            tracing::warn!(%error, "cannot flush deleted keys; scans that pass them stay slow");
        }
        if clock.monotonic_ms() >= tombstones_due_ms {
            if let Err(error) = tablets.compact_tombstones() {
                tracing::warn!(%error, "cannot free the space of deleted keys");
            }
            tombstones_due_ms = clock.monotonic_ms() + limits::TOMBSTONE_LOOK_MILLIS;
        }
    }
}

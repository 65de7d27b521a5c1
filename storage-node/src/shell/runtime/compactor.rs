//! The thread that starts the compactions which RocksDB would not start by itself: of tombstones, and of files with whole Bloom filters.

use super::{clock::SystemClock, resources::disk_bytes};
use crate::limits;
use std::{
    path::{Path, PathBuf},
    sync::{Arc, Weak},
    thread::{Builder, park_timeout},
    time::Duration,
};
use strata_engine::tablet::RocksTabletStore;

/// Starts the thread. It ends when the store is dropped, or with the process: an unfinished compaction leaves the tablet as it was.
pub fn start(tablets: &Arc<RocksTabletStore>, data_dir: PathBuf, clock: SystemClock) -> std::io::Result<()> {
    let tablets = Arc::downgrade(tablets);
    Builder::new().name("compactor".to_owned()).spawn(move || run(&tablets, &data_dir, clock)).map(drop)
}

fn run(tablets: &Weak<RocksTabletStore>, data_dir: &Path, clock: SystemClock) {
    let mut tombstones_due_ms = clock.monotonic_ms() + limits::TOMBSTONE_LOOK_MILLIS;
    loop {
        park_timeout(Duration::from_millis(limits::FILE_REWRITE_PAUSE_MILLIS));
        let Some(tablets) = tablets.upgrade() else { return };
        if let Err(error) = tablets.record_damage() {
            tracing::warn!(%error, "a restart may forget that a tablet is damaged");
        }
        let has_room = disk_bytes(data_dir).is_some_and(|(total, free)| free >= total / 100 * limits::FILE_REWRITE_PERCENT_FREE);
        match if has_room { tablets.rewrite_whole_filter_file() } else { Ok(0) } {
            Ok(0) => {}
            Ok(files) => {
                tracing::info!(files_left_in_tablet = files - 1, "rewriting table files of an older release with partitioned filters")
            }
            Err(error) => tracing::warn!(%error, "cannot rewrite a table file of an older release; lookups in it stay slow"),
        }
        if let Err(error) = tablets.compact_disowned() {
            tracing::warn!(%error, "cannot free the space of the other half of a split");
        }
        tablets.estimate_halves();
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

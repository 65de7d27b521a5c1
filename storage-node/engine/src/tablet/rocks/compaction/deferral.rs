//! Fewer compactions in a tablet that is being restored. Nobody reads it, and each compaction of a few small files would rewrite the whole
//! level below them.

use super::RocksTablet;
use crate::{EngineError, tablet::TabletFamily};
use rocksdb::Options;
use std::{fs, path::PathBuf, sync::atomic::Ordering};

/// A smaller checkpoint is compacted in less time than it takes to change its options.
const DEFERRED_BYTES_MIN: u64 = 4 << 20;

/// The files in level 0 that start a compaction, and those that slow writers down.
fn level_zero_triggers(is_deferred: bool) -> (i32, i32) {
    // The others are RocksDB's defaults. A tablet that begins to serve has room for a few flushes before its writers are slowed.
    if is_deferred { (16, 28) } else { (4, 20) }
}

/// Whether a tablet of these files opens with its compactions deferred.
pub(in crate::tablet::rocks) fn is_worth_it(files: &[(PathBuf, String)]) -> bool {
    files.iter().filter_map(|(path, _)| fs::metadata(path).ok()).map(|file| file.len()).sum::<u64>() >= DEFERRED_BYTES_MIN
}

/// RocksDB starts the compactions that are due while it opens.
pub(in crate::tablet::rocks) fn defer_from_start(options: &mut Options) {
    let (compaction, slowdown) = level_zero_triggers(true);
    options.set_level_zero_file_num_compaction_trigger(compaction);
    options.set_level_zero_slowdown_writes_trigger(slowdown);
}

impl RocksTablet {
    pub(in crate::tablet::rocks) fn set_deferral(&self, is_deferred: bool) -> Result<(), EngineError> {
        if self.defers_compactions.swap(is_deferred, Ordering::Relaxed) == is_deferred {
            return Ok(());
        }
        let [compaction, slowdown] = <[i32; 2]>::from(level_zero_triggers(is_deferred)).map(|files| files.to_string());
        let options = [("level0_file_num_compaction_trigger", compaction.as_str()), ("level0_slowdown_writes_trigger", slowdown.as_str())];
        let set = |family| self.db.set_options_cf(self.family(family), &options);
        TabletFamily::ALL.into_iter().try_for_each(set).map_err(EngineError::failed("cannot configure a tablet"))
    }
}

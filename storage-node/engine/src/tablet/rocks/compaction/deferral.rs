//! Fewer compactions in a tablet that is being restored. Nobody reads it, and each compaction of a few small files would rewrite the whole
//! level below them.

use super::RocksTablet;
use crate::{EngineError, tablet::TabletFamily};
use rocksdb::Options;
use std::{fs, path::PathBuf, sync::PoisonError};

/// A smaller checkpoint is compacted in less time than it takes to change its options.
const DEFERRED_BYTES_MIN: u64 = 4 << 20;

/// How many files may gather in level 0.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(in crate::tablet::rocks) enum Deferral {
    #[default]
    None,
    /// There is room for the flushes of a long replay, even with a small write buffer.
    Deferred,
    /// Compactions run again. All restored tablets queue for them, so writers do not wait for the files that have gathered.
    CatchingUp,
}

impl Deferral {
    /// The files that start a compaction, that slow writers down, and that stop them.
    fn triggers(self) -> [i32; 3] {
        match self {
            // RocksDB's defaults.
            Deferral::None => [4, 20, 36],
            Deferral::Deferred => [64, 96, 112],
            Deferral::CatchingUp => [4, 96, 112],
        }
    }
}

/// Whether a tablet of these files opens with its compactions deferred.
pub(in crate::tablet::rocks) fn is_worth_it(files: &[(PathBuf, String)]) -> bool {
    files.iter().filter_map(|(path, _)| fs::metadata(path).ok()).map(|file| file.len()).sum::<u64>() >= DEFERRED_BYTES_MIN
}

/// RocksDB starts the compactions that are due while it opens.
pub(in crate::tablet::rocks) fn defer_from_start(options: &mut Options) {
    let [compaction, slowdown, stop] = Deferral::Deferred.triggers();
    options.set_level_zero_file_num_compaction_trigger(compaction);
    options.set_level_zero_slowdown_writes_trigger(slowdown);
    options.set_level_zero_stop_writes_trigger(stop);
}

impl RocksTablet {
    pub(in crate::tablet::rocks) fn set_deferral(&self, is_deferred: bool) -> Result<(), EngineError> {
        self.change_deferral(|now| match now {
            _ if is_deferred => Deferral::Deferred,
            Deferral::Deferred | Deferral::CatchingUp if self.is_behind() => Deferral::CatchingUp,
            _ => Deferral::None,
        })
    }

    /// Allows for the files that a tablet was opened with: a restart, a split or a snapshot may come right after a replay. With the usual
    /// limits its next flush would wait for a compaction, on the thread that flushes and makes all tablets of the node.
    pub(in crate::tablet::rocks) fn begin_catching_up(&self) -> Result<(), EngineError> {
        self.change_deferral(|now| if now == Deferral::None && self.is_behind() { Deferral::CatchingUp } else { now })
    }

    /// Brings back the usual limits for writers, once compactions have caught up.
    pub(in crate::tablet::rocks) fn end_catching_up(&self) -> Result<(), EngineError> {
        self.change_deferral(|now| if now == Deferral::CatchingUp && !self.is_behind() { Deferral::None } else { now })
    }

    /// Whether level 0 is over halfway to the usual slowdown.
    fn is_behind(&self) -> bool {
        let [_, slowdown, _] = Deferral::None.triggers();
        let files = |family| self.db.property_int_value_cf(self.family(family), "rocksdb.num-files-at-level0").ok().flatten();
        TabletFamily::ALL.into_iter().filter_map(files).any(|files| 2 * files > u64::from(slowdown.unsigned_abs()))
    }

    fn change_deferral(&self, next: impl FnOnce(Deferral) -> Deferral) -> Result<(), EngineError> {
        let mut deferral = self.deferral.lock().unwrap_or_else(PoisonError::into_inner);
        let next = next(*deferral);
        if next != *deferral {
            let [compaction, slowdown, stop] = next.triggers().map(|files| files.to_string());
            let options = [
                ("level0_file_num_compaction_trigger", compaction.as_str()),
                ("level0_slowdown_writes_trigger", slowdown.as_str()),
                ("level0_stop_writes_trigger", stop.as_str()),
            ];
            let set = |family| self.db.set_options_cf(self.family(family), &options);
            TabletFamily::ALL.into_iter().try_for_each(set).map_err(EngineError::failed("cannot configure a tablet"))?;
            *deferral = next;
        }
        Ok(())
    }
}

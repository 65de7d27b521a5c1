//! The list of the long scripts that a node runs now.

use bytes::Bytes;
use std::sync::{
    Arc, Mutex, MutexGuard, PoisonError, Weak,
    atomic::{AtomicBool, Ordering::Relaxed},
};
use strata_base::TableId;
use strata_kv::view::scripts::RunningScript;

/// A script is listed for as long as its evaluation holds its kill switch.
#[derive(Debug, Default)]
pub struct RunningScripts {
    listed: Mutex<Vec<Listed>>,
    /// Whether any is listed. Every command asks, and must not take the lock for that.
    has_any: AtomicBool,
}

#[derive(Debug)]
struct Listed {
    table: TableId,
    fcall: Option<Arc<[Bytes]>>,
    /// Monotonic milliseconds.
    began_ms: u64,
    is_killed: Weak<AtomicBool>,
}

impl RunningScripts {
    /// Lists a script, and returns its kill switch.
    pub fn begin(&self, table: TableId, fcall: Option<Arc<[Bytes]>>, now_ms: u64) -> Arc<AtomicBool> {
        let (is_killed, mut listed) = (Arc::default(), self.still_running());
        listed.push(Listed { table, fcall, began_ms: now_ms, is_killed: Arc::downgrade(&is_killed) });
        self.has_any.store(true, Relaxed);
        is_killed
    }

    /// Whether surely none runs.
    pub fn is_empty(&self) -> bool {
        !self.has_any.load(Relaxed)
    }

    /// The scripts of a table.
    pub fn of(&self, table: TableId, now_ms: u64) -> Vec<RunningScript> {
        let show = |listed: &Listed| {
            let millis = now_ms.saturating_sub(listed.began_ms);
            Some(RunningScript { fcall: listed.fcall.clone(), millis, is_killed: listed.is_killed.upgrade()? })
        };
        self.still_running().iter().filter(|listed| listed.table == table).filter_map(show).collect()
    }

    fn still_running(&self) -> MutexGuard<'_, Vec<Listed>> {
        let mut listed = self.listed.lock().unwrap_or_else(PoisonError::into_inner);
        listed.retain(|listed| listed.is_killed.strong_count() > 0);
        self.has_any.store(!listed.is_empty(), Relaxed);
        listed
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_script_is_listed_in_its_own_table_until_it_ends() {
        let scripts = RunningScripts::default();
        let millis = |table| scripts.of(TableId(table), 25).iter().map(|script| script.millis).collect::<Vec<_>>();
        let is_killed = scripts.begin(TableId(1), None, 10);
        assert_eq!((millis(1), millis(2), scripts.is_empty()), (vec![15], vec![], false));
        drop(is_killed);
        assert_eq!((millis(1), scripts.is_empty()), (vec![], true));
    }
}

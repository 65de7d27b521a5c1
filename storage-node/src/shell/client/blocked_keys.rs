//! The keys that blocked clients wait for, counted for INFO.

use bytes::Bytes;
use std::{
    collections::{BTreeMap, btree_map::Entry},
    sync::{Mutex, PoisonError},
};
use strata_kv::command::Call;

/// A key with its table and database.
type Key = (Bytes, u8, Bytes);

/// How many calls wait for each key.
#[derive(Debug, Default)]
pub struct BlockedKeys {
    all: Mutex<BTreeMap<Key, u64>>,
    /// Those calls that also end when their key is deleted: XREADGROUP.
    until_deleted: Mutex<BTreeMap<Key, u64>>,
}

impl BlockedKeys {
    /// A call in a table begins to wait (`1`), or ends (`-1`).
    pub fn count(&self, table: &Bytes, call: &Call, change: i64) {
        // The second key of a move is its destination.
        let awaited = if matches!(call.spec.name, "blmove" | "brpoplpush") { 1 } else { usize::MAX };
        for counts in [Some(&self.all), (call.spec.name == "xreadgroup").then_some(&self.until_deleted)].into_iter().flatten() {
            let mut counts = counts.lock().unwrap_or_else(PoisonError::into_inner);
            for position in call.key_positions().take(awaited) {
                match counts.entry((table.clone(), call.keyspace.database, call.arguments[position].clone())) {
                    Entry::Occupied(calls) if calls.get().saturating_add_signed(change) == 0 => drop(calls.remove()),
                    entry => {
                        let calls = entry.or_default();
                        *calls = calls.saturating_add_signed(change);
                    }
                }
            }
        }
    }

    /// The number of keys that calls wait for, and of those whose deletion ends a wait.
    pub fn totals(&self) -> [u64; 2] {
        [&self.all, &self.until_deleted].map(|counts| counts.lock().unwrap_or_else(PoisonError::into_inner).len() as u64)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_key_counts_once_until_its_last_call_ends() {
        let keys = BlockedKeys::default();
        let count = |line: &'static str, change| {
            keys.count(&Bytes::new(), &strata_kv::command::parse(line.split(' ').map(Bytes::from).collect()).expect("a call"), change);
            keys.totals()
        };
        assert_eq!(count("BLPOP a b 0", 1), [2, 0]);
        assert_eq!(count("BRPOPLPUSH a done 0", 1), [2, 0]);
        assert_eq!(count("XREADGROUP GROUP g c BLOCK 0 STREAMS b >", 1), [2, 1]);
        assert_eq!(count("BLPOP a b 0", -1), [2, 1]);
        assert_eq!(count("XREADGROUP GROUP g c BLOCK 0 STREAMS b >", -1), [1, 0]);
    }
}

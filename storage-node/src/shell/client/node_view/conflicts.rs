//! The keys on which commands have met transactions across shards most often, on the shards that this node leads.
//!
//! It is the Space-Saving algorithm (Metwally et al., 2005): a new key takes the place and the count of the rarest one. So a count may be
//! too high, by at most the number of all conflicts divided by [`KEYS_MAX`], and no key that is more frequent than that is missing.

use bytes::Bytes;
use std::{
    cmp::Reverse,
    sync::{
        Mutex, PoisonError,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};
use strata_base::TableId;
use strata_kv::{format::record, limits::SHOWN_BYTES_MAX};

const KEYS_MAX: usize = 64;

/// Conflicts since the node started. Their keys are also forgotten by CONFIG RESETSTAT.
#[derive(Debug, Default)]
pub struct Conflicts {
    /// How often a command or a transaction has met a key that another transaction held or waited for.
    pub count: AtomicU64,
    /// How often one has waited for that.
    pub waits: AtomicU64,
    /// The beginning of each key, with its table and its count.
    keys: Mutex<Vec<(TableId, Bytes, u64)>>,
}

impl Conflicts {
    pub(in crate::shell::client) fn note(&self, table: TableId, meta_key: Option<&[u8]>, waits: bool) {
        self.count.fetch_add(1, Relaxed);
        self.waits.fetch_add(u64::from(waits), Relaxed);
        let Some(key) = meta_key.and_then(record::user_key).map(|key| &key[..key.len().min(SHOWN_BYTES_MAX)]) else { return };
        let mut keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some((.., count)) = keys.iter_mut().find(|(of, known, _)| *of == table && known == key) {
            *count += 1;
        } else if keys.len() < KEYS_MAX {
            keys.push((table, Bytes::copy_from_slice(key), 1));
        } else if let Some(rarest) = keys.iter_mut().min_by_key(|(.., count)| *count) {
            *rarest = (table, Bytes::copy_from_slice(key), rarest.2 + 1);
        }
    }

    /// The most frequent keys of a table with their counts, the first one first.
    pub(super) fn most_frequent(&self, table: TableId, count_max: usize) -> Vec<(Bytes, u64)> {
        let keys = self.keys.lock().unwrap_or_else(PoisonError::into_inner);
        let mut found: Vec<_> = keys.iter().filter(|(of, ..)| *of == table).map(|(_, key, count)| (key.clone(), *count)).collect();
        found.sort_by_key(|(_, count)| Reverse(*count));
        found.truncate(count_max);
        found
    }

    pub(super) fn forget_keys(&self) {
        self.keys.lock().unwrap_or_else(PoisonError::into_inner).clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_kv::format::record::Keyspace;

    #[test]
    fn a_hot_key_stays_on_top_of_many_rare_ones_and_only_in_its_table() {
        let conflicts = Conflicts::default();
        for number in 0..10_000 {
            let key = if number % 10 == 0 { "hot".to_owned() } else { number.to_string() };
            conflicts.note(TableId(1), Some(&Keyspace::default().meta_key(key.as_bytes())), false);
        }
        assert_eq!(conflicts.most_frequent(TableId(1), 1), [("hot".into(), 1_000)]);
        assert_eq!((conflicts.most_frequent(TableId(1), 100).len(), conflicts.most_frequent(TableId(2), 100).len()), (KEYS_MAX, 0));
    }
}

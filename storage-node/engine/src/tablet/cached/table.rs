//! The rows of the record cache: a hash table in partitions, within one budget. `quick_cache` evicts, by CLOCK-Pro.
//!
//! Rows are copied in and out. A written value is a slice of a whole log entry, and a shared one would have a reference count for all cores to write.

use crate::tablet::CacheUsage;
use bytes::Bytes;
use quick_cache::{
    Weighter,
    unsync::{Cache, DefaultLifecycle},
};
use std::{
    hash::{BuildHasherDefault, Hasher},
    sync::{
        PoisonError, RwLock,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Maximum size of a row's key and value together, in bytes. The longest string that lies in its record fits.
pub(super) const ROW_BYTES_MAX: usize = 2 << 10;

/// The budget of one partition, in bytes. It bounds the pause when a partition's table grows, and a node with many cores gets many locks.
const PARTITION_BYTES: u64 = 2 << 20;

/// The share of the budget that keys and values may take. The rest is for the tables, which never shrink when larger rows replace small ones.
const ROWS_PERCENT: u64 = 68;

/// Minimum weight of a row, in bytes. It bounds the number of rows, and so the tables.
const ROW_WEIGHT_MIN: usize = 176;

/// The cached rows of all tablets of a node.
pub struct RecordCache {
    partitions: Box<[Partition]>,
    budget_bytes: u64,
    /// Clients choose keys, and must not be able to choose their hashes.
    seed: u64,
    spaces: AtomicU64,
}

/// Rows by their hashes. Of two rows with one hash, only one is cached.
type Rows = Cache<u64, Row, RowBytes, BuildHasherDefault<Prehashed>>;

#[repr(C, align(128))] // No two locks share a cache line. The counters are beside their lock, which each lookup writes anyway.
struct Partition {
    hits: AtomicU64,
    misses: AtomicU64,
    rows: RwLock<Rows>,
}

/// The name of a row: a key within a space.
#[derive(Clone, Copy)]
pub(super) struct RowKey<'a> {
    space: u64,
    key: &'a [u8],
    hash: u64,
}

struct Row {
    space: u64,
    key_and_value: Box<[u8]>,
    key_bytes: u16,
    /// Otherwise the row says that the tablet has no such key.
    exists: bool,
}

impl Row {
    /// None if it is too large.
    fn new(RowKey { space, key, .. }: RowKey<'_>, value: Option<&[u8]>) -> Option<Row> {
        let (exists, value) = (value.is_some(), value.unwrap_or_default());
        let fits = key.len() + value.len() <= ROW_BYTES_MAX;
        fits.then(|| Row { space, key_and_value: [key, value].concat().into(), key_bytes: key.len() as u16, exists })
    }

    fn has_key(&self, key: RowKey<'_>) -> bool {
        self.space == key.space && self.key_and_value[..self.key_bytes.into()] == *key.key
    }
}

impl RecordCache {
    /// An empty cache that takes up to `budget_bytes` of memory.
    pub fn new(budget_bytes: u64, seed: u64) -> RecordCache {
        let count = budget_bytes.div_ceil(PARTITION_BYTES).max(1);
        let rows =
            || Cache::with(budget_bytes / count * ROWS_PERCENT / 100, RowBytes, BuildHasherDefault::default(), DefaultLifecycle::default());
        let partition = |_| Partition { hits: AtomicU64::new(0), misses: AtomicU64::new(0), rows: RwLock::new(rows()) };
        RecordCache { partitions: (0..count).map(partition).collect(), budget_bytes, seed, spaces: AtomicU64::new(0) }
    }

    /// The most memory that it takes.
    pub fn budget_bytes(&self) -> u64 {
        self.budget_bytes
    }

    /// Its use. A read from the disk misses twice, since it is tried in memory first.
    pub fn usage(&self) -> CacheUsage {
        let sum = |of: fn(&Partition) -> &AtomicU64| self.partitions.iter().map(|partition| of(partition).load(Relaxed)).sum();
        CacheUsage { hits: sum(|partition| &partition.hits), misses: sum(|partition| &partition.misses), used_bytes: self.bytes() }
    }

    /// About the memory that it takes now.
    pub fn bytes(&self) -> u64 {
        let weight = |partition: &Partition| partition.rows.read().unwrap_or_else(PoisonError::into_inner).weight();
        self.partitions.iter().map(weight).sum::<u64>() * 100 / ROWS_PERCENT
    }

    /// A space that has no rows, and never had any.
    pub(super) fn new_space(&self) -> u64 {
        self.spaces.fetch_add(1, Relaxed)
    }

    pub(super) fn row_key<'a>(&self, space: u64, key: &'a [u8]) -> RowKey<'a> {
        RowKey { space, key, hash: xxh3_64_with_seed(key, self.seed ^ space) }
    }

    /// The cached value, or `Some(None)` for a cached absence.
    pub(super) fn get(&self, key: RowKey<'_>) -> Option<Option<Bytes>> {
        let Partition { hits, misses, rows } = self.partition(key);
        let rows = rows.read().unwrap_or_else(PoisonError::into_inner);
        let row = rows.get(&key.hash).filter(|row| row.has_key(key));
        if row.is_some() { hits } else { misses }.fetch_add(1, Relaxed);
        row.map(|row| row.exists.then(|| Bytes::copy_from_slice(&row.key_and_value[key.key.len()..])))
    }

    /// Caches what a read has found, if `is_current` says so while no writer can update the row.
    pub(super) fn admit(&self, key: RowKey<'_>, value: Option<&[u8]>, is_current: impl FnOnce() -> bool) {
        let Some(row) = Row::new(key, value) else { return };
        let mut rows = self.partition(key).rows.write().unwrap_or_else(PoisonError::into_inner);
        if is_current() {
            rows.insert(key.hash, row);
        }
    }

    /// Follows a write, if its row is cached. A deleted row leaves the cache: few are ever read again.
    pub(super) fn update(&self, key: RowKey<'_>, value: Option<&[u8]>) {
        let mut rows = self.partition(key).rows.write().unwrap_or_else(PoisonError::into_inner);
        let Some(mut row) = rows.peek_mut(&key.hash).filter(|row| row.has_key(key)) else { return };
        if let Some(value) = value.filter(|value| row.exists && key.key.len() + value.len() == row.key_and_value.len()) {
            return row.key_and_value[key.key.len()..].copy_from_slice(value);
        }
        drop(row);
        match value.and_then(|value| Row::new(key, Some(value))) {
            // A soft replacement does not count as a use, so a bulk of new keys does not displace the rows that are read.
            Some(row) => drop(rows.replace(key.hash, row, true)),
            None => drop(rows.remove(&key.hash)),
        }
    }

    fn partition(&self, key: RowKey<'_>) -> &Partition {
        // A partition's own table uses the lowest and the highest bits.
        &self.partitions[(key.hash >> 24) as u32 as usize % self.partitions.len()]
    }
}

#[derive(Clone)]
struct RowBytes;

impl Weighter<u64, Row> for RowBytes {
    fn weight(&self, _: &u64, row: &Row) -> u64 {
        // The allocator rounds up by a quarter at most.
        ROW_WEIGHT_MIN.max(row.key_and_value.len() * 5 / 4) as u64
    }
}

/// The hasher of keys that are hashes.
#[derive(Default)]
struct Prehashed(u64);

impl Hasher for Prehashed {
    fn write(&mut self, bytes: &[u8]) {
        self.0 = u64::from_ne_bytes(bytes.try_into().expect("a key is one u64"));
    }

    fn finish(&self) -> u64 {
        self.0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn rows_and_tables_stay_within_the_budget_while_rows_grow() {
        let cache = RecordCache::new(PARTITION_BYTES, 1);
        for value_bytes in [0, 24, 128, 1_024] {
            for key in (0..30_000_u128).map(u128::to_be_bytes) {
                cache.admit(cache.row_key(0, &key), None, || true);
                cache.update(cache.row_key(0, &key), Some(&vec![0; value_bytes]));
            }
            let rows = cache.partitions[0].rows.read().expect("nobody panics");
            let allocated: usize = rows.iter().map(|(_, row)| row.key_and_value.len() * 5 / 4).sum();
            let used = (rows.memory_used().total() + allocated) as u64;
            assert!((PARTITION_BYTES / 4..=PARTITION_BYTES).contains(&used), "{used} bytes with values of {value_bytes}");
        }
    }

    #[test]
    fn no_writer_gets_between_the_check_of_a_row_and_its_admission() {
        let cache = RecordCache::new(PARTITION_BYTES, 1);
        let key = cache.row_key(0, b"key");
        cache.admit(key, None, || cache.partition(key).rows.try_write().is_err());
        assert_eq!(cache.get(key), Some(None));
    }

    #[test]
    fn rows_with_one_hash_are_not_confused() {
        let (cache, first) = (RecordCache::new(PARTITION_BYTES, 1), RowKey { space: 0, key: b"first", hash: 7 });
        cache.admit(first, Some(b"1"), || true);
        for other in [RowKey { key: b"other", ..first }, RowKey { space: 1, ..first }] {
            cache.update(other, Some(b"2"));
            assert_eq!((cache.get(first), cache.get(other)), (Some(Some("1".into())), None));
        }
        assert_eq!((cache.usage().hits, cache.usage().misses), (2, 2));
    }
}

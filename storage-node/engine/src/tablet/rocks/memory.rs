//! The memory that all tablets share: a block cache that can shrink, and a bound on memtables.
//!
//! RocksDB flushes when the memtables reach their budget, but those that wait for their flush pile up beyond it. Its own stall would block the
//! shard loop, so the tablet reports one instead.

use super::{RocksSettings, RocksTablet, RocksTabletStore, TabletFamily, large_rows::ReadGate};
use crate::tablet::CacheUsage;
use rocksdb::{
    Cache, WriteBufferManager,
    properties::{BACKGROUND_ERRORS, NUM_IMMUTABLE_MEM_TABLE},
    statistics::Ticker,
};
use std::sync::Arc;

/// Memtables may exceed their budget by a quarter while they are flushed, and at least by this many bytes.
const FLUSHING_BYTES_MIN: usize = 4 << 20;

/// The memory of an open tablet beside the block cache and the memtables, in bytes.
const TABLET_BYTES: usize = 600 << 10;

/// One compaction may run for each so many bytes of the node's memory. Its buffers, dictionary and filters take a few MiB.
const MEMORY_BYTES_PER_COMPACTION: u64 = 128 << 20;

/// Reads of large rows from the disk may take this fraction of the node's memory.
const READS_DIVISOR: u64 = 8;

pub(super) struct SharedMemory {
    pub(super) cache: Cache,
    pub(super) memtables: WriteBufferManager,
    pub(super) compactions_max: i32,
    pub(super) read_gate: Option<Arc<ReadGate>>,
}

impl SharedMemory {
    pub(super) fn new(settings: RocksSettings) -> SharedMemory {
        let size = |bytes: u64| usize::try_from(bytes).unwrap_or(usize::MAX);
        let memtables = WriteBufferManager::new_write_buffer_manager(size(settings.write_buffer_bytes), false);
        SharedMemory {
            cache: Cache::new_lru_cache(size(settings.block_cache_bytes)),
            memtables,
            compactions_max: i32::MAX,
            read_gate: None,
        }
    }
}

impl RocksTabletStore {
    /// Runs no more compactions and reads at once than fit this memory. A small container may see all cores of a large machine.
    pub fn within_memory(mut self, memory_bytes: u64) -> RocksTabletStore {
        self.memory.compactions_max = i32::try_from(memory_bytes / MEMORY_BYTES_PER_COMPACTION).unwrap_or(i32::MAX).max(2);
        self.memory.read_gate = Some(Arc::new(ReadGate::new((memory_bytes / READS_DIVISOR) as usize)));
        self
    }

    /// Changes the capacity of the block cache, and evicts what exceeds it.
    pub fn resize_block_cache(&self, bytes: usize) {
        self.memory.cache.clone().set_capacity(bytes);
    }

    /// Changes the budget of all memtables. The next write flushes what exceeds it.
    pub fn resize_memtables(&self, bytes: usize) {
        self.memory.memtables.set_buffer_size(bytes);
    }

    /// The use of the block cache, by commands and by compactions.
    pub fn block_cache_usage(&self) -> CacheUsage {
        let [hits, misses] = [Ticker::BlockCacheHit, Ticker::BlockCacheMiss].map(|ticker| self.options.get_ticker_count(ticker));
        CacheUsage { hits, misses, used_bytes: self.memory.cache.get_usage() as u64 }
    }

    /// The memory of the block cache, the memtables and the open tablets.
    pub fn memory_bytes(&self) -> usize {
        self.memory.cache.get_usage() + self.memory.memtables.get_usage() + self.open_tablets.count() * TABLET_BYTES
    }
}

impl RocksTablet {
    /// Whether the memtables are over their bound, and a flush of this tablet will free some. A tablet waits for nothing else: a long scan or
    /// a failed tablet may keep memtables for any time.
    pub(super) fn awaits_flush(&self) -> bool {
        let Some(memtables) = &self.memtables else { return false };
        let budget = memtables.get_buffer_size();
        let is_flushing = |family| matches!(self.db.property_int_value_cf(self.family(family), NUM_IMMUTABLE_MEM_TABLE), Ok(Some(1..)));
        memtables.get_usage().saturating_sub(budget) > (budget / 4).max(FLUSHING_BYTES_MIN)
            && TabletFamily::ALL.into_iter().any(is_flushing)
            // Only a write tells the host that a flush has failed.
            && matches!(self.db.property_int_value(BACKGROUND_ERRORS), Ok(Some(0)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tablet::{TabletChange, TabletStore};
    use bytes::Bytes;
    use strata_base::ShardId;

    const MIB: usize = 1 << 20;

    #[test]
    fn the_block_cache_counts_its_lookups_and_a_tablet_the_compactions_that_it_owes() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 16 << 20, write_buffer_bytes: 16 << 20, open_files: 512, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        let tablet = store.create(ShardId(1), 1).expect("a tablet");
        let files = store.open_tablets.list()[0].upgrade().expect("it is open");
        files.db.set_options_cf(files.family(TabletFamily::Meta), &[("disable_auto_compactions", "true")]).expect("it is an option");
        assert_eq!(tablet.compaction_debt_bytes(), 0);
        for _ in 0..8 {
            tablet.write(vec![TabletChange::Put(TabletFamily::Meta, "key".into(), "value".into())]).expect("it takes a record");
            tablet.flush().expect("it flushes");
        }
        assert!(tablet.compaction_debt_bytes() > 0);
        store.resize_block_cache(0);
        store.resize_block_cache(16 * MIB);
        let misses_and_hits = || {
            let before = store.block_cache_usage();
            tablet.get(TabletFamily::Meta, b"key").expect("it is read");
            let after = store.block_cache_usage();
            (after.misses > before.misses, after.hits > before.hits)
        };
        assert!(misses_and_hits().0);
        assert_eq!(misses_and_hits(), (false, true));
    }

    #[test]
    fn a_writer_that_heeds_stalls_keeps_the_memtables_bounded_and_the_cache_can_shrink() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 16 << 20, write_buffer_bytes: 16 << 20, open_files: 512, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        let tablet = store.create(ShardId(1), 1).expect("a tablet");
        let mut rng = fastrand::Rng::with_seed(1);
        let value: Bytes = (0..MIB / 8).map(|_| rng.u8(..)).collect();
        // The first flush begins at 14 MiB, and the writer is faster. Flushed memtables are freed a moment later, so only unflushed ones count.
        let files = store.open_tablets.list()[0].upgrade().expect("it is open");
        for key in 0..8 * 30 {
            if tablet.is_stalled() {
                tablet.flush().expect("it flushes");
            }
            tablet.write(vec![TabletChange::Put(TabletFamily::Data, format!("{key}").into(), value.clone())]).expect("it takes a record");
            let bytes = files.db.property_int_value_cf(files.family(TabletFamily::Data), rocksdb::properties::CUR_SIZE_ALL_MEM_TABLES);
            assert!(matches!(bytes, Ok(Some(bytes)) if bytes < 22 << 20), "{bytes:?}");
        }
        tablet.flush().expect("it flushes");
        assert!(!tablet.is_stalled() && store.memory.cache.get_usage() > 4 * MIB);
        store.resize_block_cache(MIB);
        assert!(store.memory.cache.get_usage() < 2 * MIB);
    }
}

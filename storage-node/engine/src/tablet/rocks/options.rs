//! How RocksDB is configured: what all tablets of a node share, and what each family adds.

use super::{RocksTabletStore, memory::SharedMemory};
use crate::{EngineError, tablet::TabletFamily};
use rocksdb::{
    BlockBasedIndexType, BlockBasedOptions, Cache, DBCompressionType, Env, LogLevel, Options, PrepopulateBlobCache,
    file_checksum::FileChecksumGenFactory, statistics::StatsLevel,
};

/// The last of RocksDB's seven levels. With dynamic level sizes it is the first to be filled.
pub(super) const BOTTOM_LEVEL: i32 = 6;

/// The share of the blob files, oldest first, that compactions empty.
pub(super) const BLOB_AGE_CUTOFF: f64 = 0.25;
/// The share of garbage in those files from which RocksDB starts a compaction.
pub(super) const BLOB_FORCE_THRESHOLD: f64 = 0.5;

/// Threads that flush memtables, for all tablets of the process: writes stall where flushes wait, so a second one is never behind a long one.
pub(super) const FLUSH_THREADS: i32 = 2;

/// Threads that compact, for all tablets of the process: a quarter of its cores, since commands need the others, and two at least.
pub(super) fn compaction_threads() -> i32 {
    let cores = std::thread::available_parallelism().map_or(1, |cores| cores.get());
    i32::try_from(cores / 4).unwrap_or(i32::MAX).max(2)
}

/// What all tablets of a node share.
#[derive(Clone, Copy, Debug)]
pub struct RocksSettings {
    /// The block cache, in bytes.
    pub block_cache_bytes: u64,
    /// All memtables together, in bytes.
    pub write_buffer_bytes: u64,
    /// Table and blob files that all tablets together may keep open.
    pub open_files: u64,
    /// Whether files are read and written past the page cache.
    pub direct_io: bool,
}

/// Sizes the process's pools of threads. To be called after each opening of a tablet, which raises them to what that one needs by itself, and never lowers
/// them: without this all tablets together would have one thread for compactions and one for flushes.
pub(super) fn size_pools(compactions_max: i32) -> Result<(), EngineError> {
    // It is the one of the process, whoever asks.
    let mut process = Env::new().map_err(EngineError::failed("cannot size the pools of threads"))?;
    process.set_low_priority_background_threads(compaction_threads().min(compactions_max));
    process.set_high_priority_background_threads(FLUSH_THREADS);
    Ok(())
}

/// Queues and what is due are removed where the next look begins: each would pass everything that was ever removed there. So files with many removed records
/// are compacted early. In every family, a memtable is flushed at the next write once a scan has met many in it: in one run, or scattered between the
/// records that are left.
pub(super) fn options_of(family: TabletFamily, shared: &Options) -> Options {
    const WINDOW: usize = 1_000;
    const REMOVED_IN_WINDOW: usize = 500;
    const REMOVED_IN_MEMTABLE: u32 = 10_000;
    const REMOVED_PER_RECORD: u32 = 10;
    let mut options = shared.clone();
    if matches!(family, TabletFamily::Data | TabletFamily::Due) {
        options.add_compact_on_deletion_collector_factory_count_only(WINDOW, REMOVED_IN_WINDOW);
    }
    if TabletFamily::CONTENT.contains(&family) {
        options.set_memtable_op_scan_flush_trigger(REMOVED_IN_MEMTABLE);
        options.set_memtable_avg_op_scan_flush_trigger(REMOVED_PER_RECORD);
    }
    if matches!(family, TabletFamily::Due | TabletFamily::System) {
        // Only scans read the first, and the second has a few keys.
        options.set_memtable_prefix_bloom_ratio(0.0);
    }
    options.set_enable_blob_files(family == TabletFamily::Data);
    options
}

/// How payloads lie in blob files. What was overwritten and deleted there goes when compactions meet it in the oldest quarter of the files, and where half
/// of those is garbage they are compacted for that.
fn set_blob_options(options: &mut Options, cache: &Cache) {
    // Only a quarter of the files is looked at, so that a small tablet needs several; and one of this size is uploaded by one request.
    options.set_blob_file_size(8 << 20);
    options.set_blob_compression_type(DBCompressionType::Lz4);
    // Each tablet switches it on while it has garbage.
    options.set_enable_blob_gc(false);
    options.set_blob_gc_age_cutoff(BLOB_AGE_CUTOFF);
    options.set_blob_gc_force_threshold(BLOB_FORCE_THRESHOLD);
    // A read in memory finds a blob in its cache only: what is flushed goes there, or a value that was just written would be read from the disk.
    options.set_blob_cache(cache);
    options.set_prepopulate_blob_cache(PrepopulateBlobCache::FlushOnly);
}

/// The size at which one memtable is flushed, unless the budget of all memtables is reached first. Larger ones mean fewer compactions, and a longer
/// replay of the log after a crash.
fn memtable_bytes(settings: RocksSettings) -> u64 {
    (settings.write_buffer_bytes / 4).clamp(32 << 20, 128 << 20)
}

/// The size of a memtable's Bloom filter, as a share of [`memtable_bytes`], where the budget of memtables is divided into so many shares.
///
/// Every write of a new key looks for the key first, and the filter spares that search of the skip list. An empty memtable has its filter too, so
/// with many tablets the filters shrink: they must leave the budget to the data.
pub(super) fn memtable_filter_ratio(settings: RocksSettings, shares: u64) -> f64 {
    const RATIO_MAX: f64 = 0.02;
    const FILTERS_PER_SHARE: u64 = 32;
    RATIO_MAX.min((settings.write_buffer_bytes / (shares * FILTERS_PER_SHARE)) as f64 / memtable_bytes(settings) as f64)
}

/// The files that all tablets may keep open. Each open table pins about 11 kB of the block cache, and together they get at most a third of it.
pub(super) fn open_files_max(settings: RocksSettings) -> u64 {
    const CACHE_BYTES_PER_FILE: u64 = 32 << 10;
    settings.open_files.min(settings.block_cache_bytes / CACHE_BYTES_PER_FILE)
}

/// How table files are laid out and cached. A lookup that finds nothing in the cache reads a few blocks of 4 KiB, however large the file is.
fn table_options(cache: &Cache) -> BlockBasedOptions {
    /// RocksDB's `kFlushOnly`.
    const PREPOPULATE_AT_FLUSH: i32 = 1;
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(cache);
    table.set_block_size(4 << 10);
    // Ribbon filters are 30% smaller and slower to build, so they are for the bottom level, which has nine of ten keys and is seldom rewritten.
    table.set_hybrid_ribbon_filter(10.0, BOTTOM_LEVEL);
    table.set_index_type(BlockBasedIndexType::TwoLevelIndexSearch);
    table.set_partition_filters(true);
    table.set_pin_top_level_index_and_filter(true);
    table.set_cache_index_and_filter_blocks(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    table.set_format_version(6);
    table.set_prepopulate_block_cache(PREPOPULATE_AT_FLUSH);
    table
}

/// LZ4 where data is soon rewritten, and Zstandard at the bottom. There each file has a dictionary, which wins back most of what small blocks lose.
fn set_compression(options: &mut Options) {
    const ZSTD_LEVEL: i32 = 1;
    const DICTIONARY_BYTES: i32 = 4 << 10;
    /// The dictionary is made from the start of the file, which waits in memory until then.
    const SAMPLE_BYTES: i32 = 100 * DICTIONARY_BYTES;
    /// RocksDB's defaults for two parameters that Zstandard ignores.
    const WINDOW_BITS_AND_STRATEGY: (i32, i32) = (-14, 0);
    let (window_bits, strategy) = WINDOW_BITS_AND_STRATEGY;
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_bottommost_compression_type(DBCompressionType::Zstd);
    options.set_bottommost_compression_options(window_bits, ZSTD_LEVEL, strategy, DICTIONARY_BYTES, true);
    options.set_bottommost_zstd_max_train_bytes(SAMPLE_BYTES, true);
    options.set_bottommost_compression_options_use_zstd_dict_trainer(false, true);
    options.set_bottommost_compression_options_max_dict_buffer_bytes(1 << 20, true);
}

/// Limits what the flushes and compactions of all tablets write together, so that the log's syncs do not queue behind them.
fn limit_write_rate(options: &mut Options, bytes_per_second: Option<u64>) {
    const BYTES_PER_SECOND_AND_THREAD: i64 = 128 << 20;
    const REFILL_MICROS: i64 = 10_000;
    /// Flushes come first, except once in this many times.
    const FAIRNESS: i32 = 10;
    let stated = bytes_per_second.map(|bytes| i64::try_from(bytes).unwrap_or(i64::MAX));
    options.set_ratelimiter(stated.unwrap_or(BYTES_PER_SECOND_AND_THREAD * i64::from(compaction_threads())), REFILL_MICROS, FAIRNESS);
}

impl RocksTabletStore {
    /// Sets the maximum rate at which flushes and compactions write; `None` is the default. To be called before a tablet is opened.
    pub fn with_compaction_rate(mut self, bytes_per_second: Option<u64>) -> RocksTabletStore {
        limit_write_rate(&mut self.options, bytes_per_second);
        self
    }
}

pub(super) fn shared_options(settings: RocksSettings, memory: &SharedMemory) -> Options {
    const MIB: usize = 1 << 20;
    // Each family of each tablet has an arena block, and each file of a compaction a buffer. Both shrink with a small budget.
    let block_bytes = (settings.write_buffer_bytes / 512).clamp(32 << 10, 256 << 10).next_power_of_two();
    let mut options = Options::default();
    options.set_block_based_table_factory(&table_options(&memory.cache));
    options.set_write_buffer_manager(&memory.memtables);
    options.set_write_buffer_size(memtable_bytes(settings) as usize);
    options.set_memtable_whole_key_filtering(true);
    // Writers are slowed down when one fewer wait for their flush, and that is when the host stops writing: it should not happen for one slow flush.
    options.set_max_write_buffer_number(6);
    options.set_arena_block_size(block_bytes as usize);
    options.set_compaction_readahead_size(8 * block_bytes as usize);
    options.set_writable_file_max_buffer_size(4 * block_bytes);
    options.set_atomic_flush(true);
    options.set_max_background_jobs(2);
    limit_write_rate(&mut options, None);
    set_compression(&mut options);
    options.set_level_compaction_dynamic_level_bytes(true);
    options.set_bytes_per_sync(MIB as u64);
    // By default each tablet reserves 4 MiB of the volume for its manifest.
    options.set_manifest_preallocation_size(64 << 10);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Warn);
    options.set_stats_dump_period_sec(0);
    // All tablets share these counters, of which metrics show the block cache's. No tablet keeps their history.
    options.enable_statistics();
    options.set_statistics_level(StatsLevel::ExceptHistogramOrTimers);
    options.set_stats_persist_period_sec(0);
    // For tablets that are opened briefly. The others get a share of `open_files`.
    options.set_max_open_files(512);
    // With a limit of open files, an opening reads only a few. Starting 16 threads for each family takes longer, and clients wait for that in a split.
    options.set_max_file_opening_threads(1);
    // Each shard of the table cache rounds its capacity up, so a small budget needs few of them.
    options.set_table_cache_num_shard_bits(if open_files_max(settings) < 16_384 { 2 } else { 6 });
    // By these a tablet is verified: blocks of table files have checksums of their own, but blob files are only as good as what is read of them.
    options.set_file_checksum_gen_factory(&FileChecksumGenFactory::crc32c());
    set_blob_options(&mut options, &memory.cache);
    options.create_if_missing(false);
    options.set_use_direct_reads(settings.direct_io);
    options.set_use_direct_io_for_flush_and_compaction(settings.direct_io);
    options
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tablet::{TabletChange, TabletStore};
    use bytes::Bytes;
    use std::{
        os::unix::fs::MetadataExt,
        path::Path,
        time::{Duration, Instant},
    };
    use strata_base::ShardId;

    fn allocated_bytes(path: &Path) -> u64 {
        let below: u64 = path.read_dir().into_iter().flatten().map(|entry| allocated_bytes(&entry.expect("an entry").path())).sum();
        below + path.metadata().map_or(0, |found| found.blocks() * 512)
    }

    #[test]
    fn an_empty_tablet_takes_less_than_a_mebibyte_of_its_volume() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store");
        let _tablet = store.create(ShardId(1), 1).expect("a tablet");
        let bytes = allocated_bytes(folder.path());
        assert!(bytes < 1 << 20, "it takes {bytes} bytes");
    }

    #[test]
    #[expect(clippy::disallowed_methods, reason = "RocksDB paces by the real clock, and a slow machine cannot break a lower bound")]
    fn a_flush_keeps_to_the_compaction_rate() {
        let folder = tempfile::tempdir().expect("a folder");
        let settings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
        let store = RocksTabletStore::new(folder.path(), settings).expect("a store").with_compaction_rate(Some(1_000_000));
        let (tablet, mut rng) = (store.create(ShardId(1), 1).expect("a tablet"), fastrand::Rng::with_seed(1));
        let mut random = |length: usize| std::iter::repeat_with(|| rng.u8(..)).take(length).collect::<Bytes>();
        let changes = (0..1_000).map(|_| TabletChange::Put(TabletFamily::Data, random(16), random(500))).collect();
        let start = Instant::now();
        tablet.write(changes).and_then(|()| tablet.flush()).expect("it takes half a megabyte");
        assert!(start.elapsed() > Duration::from_millis(400));
    }
}

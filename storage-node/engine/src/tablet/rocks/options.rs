//! How RocksDB is configured: what all tablets of a node share, and what each family adds.

use crate::{EngineError, tablet::TabletFamily};
use rocksdb::{
    BlockBasedOptions, Cache, DBCompressionType, Env, LogLevel, Options, PrepopulateBlobCache, WriteBufferManager,
    file_checksum::FileChecksumGenFactory,
};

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
    /// Whether files are read and written past the page cache.
    pub direct_io: bool,
}

/// Sizes the process's pools of threads. To be called after each opening of a tablet, which raises them to what that one needs by itself, and never lowers
/// them: without this all tablets together would have one thread for compactions and one for flushes.
pub(super) fn size_pools() -> Result<(), EngineError> {
    // It is the one of the process, whoever asks.
    let mut process = Env::new().map_err(EngineError::failed("cannot size the pools of threads"))?;
    process.set_low_priority_background_threads(compaction_threads());
    process.set_high_priority_background_threads(FLUSH_THREADS);
    Ok(())
}

/// Queues and what is due are removed where the next look begins: each would pass everything that was ever removed there. So files with many removed records
/// are compacted early, and memtables in which a scan meets many are flushed.
pub(super) fn options_of(family: TabletFamily, shared: &Options) -> Options {
    const WINDOW: usize = 1_000;
    const REMOVED_IN_WINDOW: usize = 500;
    const REMOVED_IN_MEMTABLE: u32 = 10_000;
    let mut options = shared.clone();
    if matches!(family, TabletFamily::Data | TabletFamily::Due) {
        options.add_compact_on_deletion_collector_factory_count_only(WINDOW, REMOVED_IN_WINDOW);
        options.set_memtable_op_scan_flush_trigger(REMOVED_IN_MEMTABLE);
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
    options.set_enable_blob_gc(true);
    options.set_blob_gc_age_cutoff(0.25);
    options.set_blob_gc_force_threshold(0.5);
    // A read in memory finds a blob in its cache only: what is flushed goes there, or a value that was just written would be read from the disk.
    options.set_blob_cache(cache);
    options.set_prepopulate_blob_cache(PrepopulateBlobCache::FlushOnly);
}

pub(super) fn shared_options(settings: RocksSettings) -> Options {
    const MIB: usize = 1 << 20;
    /// RocksDB's `kFlushOnly`.
    const PREPOPULATE_AT_FLUSH: i32 = 1;
    let cache = Cache::new_lru_cache(usize::try_from(settings.block_cache_bytes).unwrap_or(usize::MAX));
    let buffers = WriteBufferManager::new_write_buffer_manager(usize::try_from(settings.write_buffer_bytes).unwrap_or(usize::MAX), false);
    let mut table = BlockBasedOptions::default();
    table.set_block_cache(&cache);
    table.set_block_size(16 << 10);
    table.set_bloom_filter(10.0, false);
    table.set_cache_index_and_filter_blocks(true);
    table.set_pin_l0_filter_and_index_blocks_in_cache(true);
    table.set_format_version(6);
    table.set_prepopulate_block_cache(PREPOPULATE_AT_FLUSH);
    let mut options = Options::default();
    options.set_block_based_table_factory(&table);
    options.set_write_buffer_manager(&buffers);
    options.set_write_buffer_size(32 * MIB);
    // Writers are slowed down when one fewer wait for their flush, and that is when the host stops writing: it should not happen for one slow flush.
    options.set_max_write_buffer_number(6);
    options.set_arena_block_size(256 << 10);
    options.set_atomic_flush(true);
    options.set_max_background_jobs(2);
    options.set_compression_type(DBCompressionType::Lz4);
    options.set_bottommost_compression_type(DBCompressionType::Zstd);
    options.set_level_compaction_dynamic_level_bytes(true);
    options.set_bytes_per_sync(MIB as u64);
    options.set_keep_log_file_num(2);
    options.set_log_level(LogLevel::Warn);
    options.set_stats_dump_period_sec(0);
    options.set_max_open_files(512);
    // By these a tablet is verified: blocks of table files have checksums of their own, but blob files are only as good as what is read of them.
    options.set_file_checksum_gen_factory(&FileChecksumGenFactory::crc32c());
    set_blob_options(&mut options, &cache);
    options.create_if_missing(false);
    options.set_use_direct_reads(settings.direct_io);
    options.set_use_direct_io_for_flush_and_compaction(settings.direct_io);
    options
}

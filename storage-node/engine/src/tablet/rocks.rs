//! Tablets on disk: one RocksDB instance each. The only module that names RocksDB.
//!
//! The write-ahead log is off and flushes are atomic over all families. All tablets of a node share one block cache and one budget of
//! memtables, so that an idle tablet costs little; and the threads that flush and compact, so that one busy tablet does not hold up the others.

use super::{
    Access, Attachment, DamageMark, RewritesDeferred, Supply, Tablet, TabletChange, TabletFamily, TabletMoment, TabletRead, TabletVisitor,
};
use crate::EngineError;
use bytes::Bytes;
use rocksdb::{
    ColumnFamily, ColumnFamilyDescriptor, DB, DBPinnableSlice, ErrorKind, FlushOptions, IteratorMode, Options, ReadOptions, ReadTier,
    Snapshot, WriteBatch, WriteOptions,
    checkpoint::Checkpoint,
    properties::{ACTUAL_DELAYED_WRITE_RATE, ESTIMATE_PENDING_COMPACTION_BYTES, IS_WRITE_STOPPED, LIVE_SST_FILES_SIZE},
};
use std::{
    collections::BTreeMap,
    ffi::CStr,
    fs,
    path::{Path, PathBuf},
    sync::{Arc, Mutex, PoisonError},
};
use strata_base::ShardId;

mod attached;
mod blob_garbage;
mod coalesce;
mod compaction;
mod damage;
mod disowned;
mod estimate;
mod first_format;
mod generations;
mod inspect;
mod large_rows;
mod memory;
mod moment;
mod open_tablets;
mod options;
mod page;
mod reclaim;
mod remains;
mod scrub;
mod sorted;

use compaction::{
    deferral::{self, Deferral},
    postponement::Postponement,
};
use damage::Damage;
use large_rows::{LargeRows, Turn};
use memory::SharedMemory;
use moment::HeldMoment;
use open_tablets::OpenTablets;
pub use options::RocksSettings;
use options::{memtable_filter_ratio, open_files_max, options_of, shared_options, size_pools};
pub use reclaim::DiskSpace;
pub use remains::TabletRemains;
pub use scrub::{LiveFile, LiveTablet, ReadFile};
pub use sorted::SortedWriter;

/// What is read ahead for whoever reads all of a tablet in order, in bytes. Each scan pays it, and tiering scans many small collections.
const READAHEAD_BYTES: usize = 256 << 10;

/// What is read ahead for whoever verifies the files of a tablet, in bytes. It asks for the next bytes when these have come, and nobody waits for it: one
/// short request at a time leaves the disk to others.
const VERIFY_READAHEAD_BYTES: usize = 128 << 10;

/// Removed records that a read in memory passes before it gives up: a millisecond or two.
const SKIPPED_RECORDS_MAX: u64 = 10_000;

/// The same among keys. Only walks scan these, and they lose little by going on elsewhere.
const SKIPPED_KEYS_MAX: u64 = 1_000;

/// Deleted ranges that are compacted after one flush; further ones wait for ordinary compactions.
const DELETED_RANGES_MAX: usize = 64;

/// Payloads from this length lie in blob files, in bytes: compactions move the keys, and not them. A shorter one costs less where it is.
const BLOB_BYTES_MIN: u64 = 1 << 10;

/// The size of the blob files that a tablet has, for which the crate has no name.
const LIVE_BLOB_FILES_SIZE: &CStr = c"rocksdb.live-blob-file-size";

/// The tablets of a node, under one folder: `<folder>/<shard>/<generation>/`.
pub struct RocksTabletStore {
    folder: PathBuf,
    settings: RocksSettings,
    options: Options,
    memory: SharedMemory,
    open_tablets: OpenTablets,
    refused: BTreeMap<(ShardId, u64), EngineError>,
}

impl RocksTabletStore {
    /// The tablets under `folder`, which is created with the first of them.
    pub fn new(folder: &Path, settings: RocksSettings) -> Result<RocksTabletStore, EngineError> {
        RocksTabletStore::with_blobs_from(BLOB_BYTES_MIN, folder, settings)
    }

    /// Likewise, with payloads from another length in blob files: what these save is measured so.
    pub fn with_blobs_from(bytes: u64, folder: &Path, settings: RocksSettings) -> Result<RocksTabletStore, EngineError> {
        let memory = SharedMemory::new(settings);
        let mut options = shared_options(settings, &memory);
        options.set_min_blob_size(bytes);
        Ok(RocksTabletStore {
            folder: folder.to_owned(),
            settings,
            options,
            memory,
            open_tablets: OpenTablets::new(open_files_max(settings)),
            refused: BTreeMap::new(),
        })
    }

    /// Where a generation of a tablet lies.
    pub fn path(&self, shard: ShardId, generation: u64) -> PathBuf {
        self.folder.join(shard.to_string()).join(generation.to_string())
    }

    /// Opens the files of a snapshot that was just received; their folder goes with the tablet.
    pub fn open_received(&self, path: &Path) -> Result<Arc<dyn Tablet>, EngineError> {
        self.open_at(path, true)
    }

    /// Opens the files of a tablet that another process may be serving; nothing is written.
    pub fn open_read_only(&self, path: &Path) -> Result<Arc<dyn Tablet>, EngineError> {
        let families = TabletFamily::ALL.map(|family| ColumnFamilyDescriptor::new(family.name(), options_of(family, &self.options)));
        let opened = DB::open_cf_descriptors_read_only(&self.options, path, families, false);
        let db = opened.map_err(EngineError::failed("cannot open a tablet for reading"))?;
        Ok(Arc::new(RocksTablet::new(db, WriteOptions::default(), path, false, None)))
    }

    fn remove_tablets_in(&self, folder: &Path) -> Result<(), EngineError> {
        self.open_tablets.forget_in(folder);
        remove_folder(folder)
    }

    fn open_at(&self, path: &Path, is_temporary: bool) -> Result<Arc<dyn Tablet>, EngineError> {
        Ok(self.open_files(path, is_temporary)?)
    }

    fn open_files(&self, path: &Path, is_temporary: bool) -> Result<Arc<RocksTablet>, EngineError> {
        self.open_with(path, is_temporary, false)
    }

    fn open_with(&self, path: &Path, is_temporary: bool, defers_compactions: bool) -> Result<Arc<RocksTablet>, EngineError> {
        let (attachment, mut options) = (attached::load(path)?, self.options.clone());
        if defers_compactions {
            deferral::defer_from_start(&mut options);
        }
        if attachment.is_some() {
            attached::tolerate_absence(&mut options);
        }
        let damage = Damage::watch(path, &mut options, attachment.is_none());
        let shares = self.open_tablets.shares_with_next();
        let files = self.open_tablets.files_per_share(shares);
        options.set_max_open_files(files);
        options.set_memtable_prefix_bloom_ratio(memtable_filter_ratio(self.settings, shares));
        let families = TabletFamily::ALL.map(|family| ColumnFamilyDescriptor::new(family.name(), options_of(family, &options)));
        let db = DB::open_cf_descriptors(&options, path, families).map_err(first_format::or_failed(path, "cannot open a tablet"))?;
        attachment.iter().try_for_each(|attachment| attached::want_newest_keys(attachment, &db))?;
        size_pools(self.memory.compactions_max)?;
        let mut write_options = WriteOptions::default();
        write_options.disable_wal(true);
        let mut tablet = RocksTablet::new(db, write_options, path, is_temporary, attachment);
        tablet.damage = damage;
        tablet.deferral = Mutex::new(if defers_compactions { Deferral::Deferred } else { Deferral::None });
        if tablet.attachment.is_none() {
            // With the usual limits the tablet only stalls for a while, which is no reason to refuse it.
            let _best_effort = tablet.begin_catching_up();
        }
        tablet.large_rows = LargeRows::load(&tablet, self.memory.read_gate.clone());
        tablet.memtables = Some(self.memory.memtables.clone());
        let tablet = Arc::new(tablet);
        self.open_tablets.add(&tablet, files);
        Ok(tablet)
    }
}

fn names_in(folder: &Path) -> Result<Vec<String>, EngineError> {
    match fs::read_dir(folder) {
        Ok(entries) => Ok(entries.filter_map(|entry| entry.ok()?.file_name().into_string().ok()).collect()),
        Err(error) if error.kind() == std::io::ErrorKind::NotFound => Ok(Vec::new()),
        Err(error) => Err(EngineError::failed("cannot list the folder of the tablets")(error)),
    }
}

fn remove_folder(path: &Path) -> Result<(), EngineError> {
    match fs::remove_dir_all(path) {
        Err(error) if error.kind() != std::io::ErrorKind::NotFound => {
            Err(EngineError::failed("cannot remove the folder of a tablet")(error))
        }
        _ => Ok(()),
    }
}

fn sync_folder(path: &Path) -> Result<(), EngineError> {
    let synced = fs::File::open(path).and_then(|folder| folder.sync_all());
    synced.map_err(EngineError::failed("cannot sync a folder of the tablets"))
}

struct RocksTablet {
    db: DB,
    write_options: WriteOptions,
    /// None if it is open only for reading.
    memtables: Option<rocksdb::WriteBufferManager>,
    /// How single records are read; made once, since a read in memory takes little longer than the making.
    anywhere: ReadOptions,
    in_memory: ReadOptions,
    /// Ranges that were deleted since the last flush. Their space comes back by compactions, which a tablet without writes would never begin.
    deleted: Mutex<Vec<(TabletFamily, Bytes, Bytes)>>,
    estimate: Mutex<estimate::Estimate>,
    /// See [`Tablet::disown`].
    disowned: Mutex<Vec<(Bytes, Bytes)>>,
    path: PathBuf,
    /// Whether the folder goes with the tablet.
    is_temporary: bool,
    /// What it lacked when it was opened.
    attachment: Option<Attachment>,
    /// Table files that still have a large whole filter; `None` until they were looked for.
    whole_filter_files: Mutex<Option<Vec<String>>>,
    /// The tombstones in the memtable of each family, when they were last counted.
    memtable_tombstones: Mutex<[u64; TabletFamily::CONTENT.len()]>,
    blob_collection: Mutex<blob_garbage::Collection>,
    space: reclaim::SpaceState,
    rewrites_deferred: RewritesDeferred,
    deferral: Mutex<Deferral>,
    postponement: Postponement,
    damage: Arc<Damage>,
    large_rows: LargeRows,
}

impl Drop for RocksTablet {
    fn drop(&mut self) {
        if self.is_temporary {
            // Files that are open live until they are closed; what cannot be removed now is removed at the next start.
            let _ = fs::remove_dir_all(&self.path);
        }
    }
}

impl RocksTablet {
    fn new(db: DB, write_options: WriteOptions, path: &Path, is_temporary: bool, attachment: Option<Attachment>) -> RocksTablet {
        let (anywhere, in_memory) = (ReadOptions::default(), in_memory_options(TabletFamily::Data));
        let (path, (deleted, whole_filter_files)) = (path.to_owned(), Default::default());
        RocksTablet {
            db,
            write_options,
            memtables: None,
            anywhere,
            in_memory,
            deleted,
            path,
            is_temporary,
            attachment,
            whole_filter_files,
            memtable_tombstones: Mutex::default(),
            disowned: Mutex::default(),
            estimate: Mutex::default(),
            blob_collection: Mutex::default(),
            space: reclaim::SpaceState::new(),
            rewrites_deferred: RewritesDeferred::default(),
            deferral: Mutex::default(),
            postponement: Postponement::default(),
            damage: Arc::default(),
            large_rows: LargeRows::default(),
        }
    }

    fn family(&self, family: TabletFamily) -> &ColumnFamily {
        self.db.cf_handle(family.name()).expect("all families were opened")
    }

    fn get_by(&self, options: &ReadOptions, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let failed = self.read_error("cannot read a tablet");
        let value = self.db.get_pinned_cf_opt(self.family(family), key, options).map_err(failed)?;
        self.large_rows.note(family, value.as_ref().map_or(0, |value| value.len()));
        Ok(value.map(|value| Bytes::copy_from_slice(&value)))
    }

    fn scan_by(
        &self,
        mut options: ReadOptions,
        family: TabletFamily,
        (from, to): (&[u8], &[u8]),
        order: IteratorMode<'_>,
        visit: &mut TabletVisitor<'_>,
    ) -> Result<(), EngineError> {
        if from >= to {
            return Ok(());
        }
        let failed = self.read_error("cannot scan a tablet");
        options.set_iterate_lower_bound(from);
        options.set_iterate_upper_bound(to);
        // The raw iterator lends keys and values, where the other one copies each.
        let (mut records, is_ascending) = (self.db.raw_iterator_cf_opt(self.family(family), options), matches!(order, IteratorMode::Start));
        if is_ascending {
            records.seek_to_first()
        } else {
            records.seek_to_last()
        }
        while let Some((key, value)) = records.item() {
            self.large_rows.note(family, value.len());
            if visit(key, value).is_break() {
                break;
            }
            if is_ascending { records.next() } else { records.prev() }
        }
        records.status().map_err(failed)
    }

    /// To be called before the read: the last absent file may arrive between a read that missed it and its error.
    fn read_error(&self, doing: &'static str) -> impl FnOnce(rocksdb::Error) -> EngineError {
        let attachment = self.attachment();
        move |error| match error.kind() {
            ErrorKind::Incomplete => EngineError::NotInMemory,
            _ => attachment.and_then(|lacks| attached::absence(lacks, &error)).unwrap_or_else(|| self.damage.failed(doing, &error)),
        }
    }
}

/// What memtables and block cache hold, while a scan passes no more than [`SKIPPED_RECORDS_MAX`] removed records.
struct InMemory<'a>(&'a RocksTablet);

fn in_memory_options(family: TabletFamily) -> ReadOptions {
    let mut options = ReadOptions::default();
    options.set_read_tier(ReadTier::BlockCache);
    options.set_max_skippable_internal_keys(if family == TabletFamily::Meta { SKIPPED_KEYS_MAX } else { SKIPPED_RECORDS_MAX });
    options
}

impl TabletRead for InMemory<'_> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.0.get_by(&self.0.in_memory, family, key)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.0.scan_by(in_memory_options(family), family, (from, to), IteratorMode::Start, visit)
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.0.scan_by(in_memory_options(family), family, (from, to), IteratorMode::End, visit)
    }
}

/// One moment.
struct AtOnce<'a> {
    tablet: &'a RocksTablet,
    snapshot: Snapshot<'a>,
    is_in_memory: bool,
    access: Access,
}

impl AtOnce<'_> {
    /// Sequential readers are few, and would keep a turn for minutes.
    fn turn(&self, family: TabletFamily) -> Option<Turn<'_>> {
        if self.is_in_memory || self.access == Access::Sequential { None } else { self.tablet.large_rows.turn(family) }
    }

    fn options(&self, family: TabletFamily) -> ReadOptions {
        let mut options = if self.is_in_memory { in_memory_options(family) } else { ReadOptions::default() };
        options.set_snapshot(&self.snapshot);
        if self.access == Access::Sequential {
            options.fill_cache(false);
            options.set_readahead_size(READAHEAD_BYTES);
        }
        options
    }
}

impl TabletRead for AtOnce<'_> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let _turn = self.turn(family);
        self.tablet.get_by(&self.options(family), family, key)
    }

    fn get_records(&self, keys: &[Bytes]) -> Vec<Result<Option<Bytes>, EngineError>> {
        let (tablet, family) = (self.tablet, TabletFamily::Meta);
        let found = tablet.db.batched_multi_get_cf_opt(tablet.family(family), keys, true, &self.options(family));
        // RocksDB may report one key's failure for its neighbours, too. Each gets its own from a second read.
        let copy = |(found, key): (Result<Option<DBPinnableSlice<'_>>, _>, &Bytes)| match found {
            Ok(value) => Ok(value.map(|value| Bytes::copy_from_slice(&value))),
            Err(_) => self.get(family, key),
        };
        found.into_iter().zip(keys).map(copy).collect()
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        let _turn = self.turn(family);
        self.tablet.scan_by(self.options(family), family, (from, to), IteratorMode::Start, visit)
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        let _turn = self.turn(family);
        self.tablet.scan_by(self.options(family), family, (from, to), IteratorMode::End, visit)
    }
}

impl Tablet for RocksTablet {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let _turn = self.large_rows.turn(family);
        self.get_by(&self.anywhere, family, key)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        let _turn = self.large_rows.turn(family);
        self.scan_by(ReadOptions::default(), family, (from, to), IteratorMode::Start, visit)
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        let _turn = self.large_rows.turn(family);
        self.scan_by(ReadOptions::default(), family, (from, to), IteratorMode::End, visit)
    }

    fn in_memory(&self) -> Box<dyn TabletRead + '_> {
        Box::new(InMemory(self))
    }

    fn snapshot(&self) -> Box<dyn TabletRead + '_> {
        Box::new(AtOnce { tablet: self, snapshot: self.db.snapshot(), is_in_memory: false, access: Access::Random })
    }

    fn snapshot_for_page(&self) -> Box<dyn TabletRead + '_> {
        let moment = AtOnce { tablet: self, snapshot: self.db.snapshot(), is_in_memory: false, access: Access::Random };
        Box::new(page::Page { moment })
    }

    fn snapshot_in_memory(&self) -> Box<dyn TabletRead + '_> {
        Box::new(AtOnce { tablet: self, snapshot: self.db.snapshot(), is_in_memory: true, access: Access::Random })
    }

    fn moment(self: Arc<Self>, access: Access) -> Result<Box<dyn TabletMoment>, EngineError> {
        Ok(Box::new(HeldMoment::of(self, access)?))
    }

    fn write(&self, changes: Vec<TabletChange>) -> Result<(), EngineError> {
        let mut batch = WriteBatch::with_capacity_bytes(coalesce::batch_bytes(&changes));
        for change in coalesce::coalesce(&changes) {
            match change {
                TabletChange::Put(family, key, value) => self.put_row(&mut batch, *family, key, value),
                TabletChange::Delete(family, key) => {
                    if *family == TabletFamily::Meta {
                        self.postponement.count_deleted_key();
                    }
                    batch.delete_cf(self.family(*family), key);
                }
                // Of a range that ends before it begins RocksDB would make an error, and take no write after it.
                TabletChange::DeleteRange(family, from, to) if from < to => {
                    batch.delete_range_cf(self.family(*family), from, to);
                    self.space.count_deleted_range();
                    let mut deleted = self.deleted.lock().unwrap_or_else(PoisonError::into_inner);
                    if deleted.len() < DELETED_RANGES_MAX {
                        // Copies, since these are slices of a whole log entry.
                        deleted.push((*family, Bytes::copy_from_slice(from), Bytes::copy_from_slice(to)));
                    }
                }
                TabletChange::DeleteRange(..) => {}
            }
        }
        self.db.write_opt(&batch, &self.write_options).map_err(EngineError::failed("cannot write a tablet"))
    }

    fn defer_compactions(&self, is_deferred: bool) -> Result<(), EngineError> {
        self.set_deferral(is_deferred)
    }

    fn is_stalled(&self) -> bool {
        [IS_WRITE_STOPPED, ACTUAL_DELAYED_WRITE_RATE]
            .into_iter()
            .any(|state| !matches!(self.db.property_int_value(state), Ok(None | Some(0))))
            || self.awaits_flush()
    }

    fn flush(&self) -> Result<(), EngineError> {
        let mut options = FlushOptions::default();
        options.set_wait(true);
        let families: Vec<_> = TabletFamily::ALL.iter().map(|family| self.family(*family)).collect();
        let deleted = std::mem::take(&mut *self.deleted.lock().unwrap_or_else(PoisonError::into_inner));
        self.db.flush_cfs_opt(&families, &options).map_err(EngineError::failed("cannot flush a tablet"))?;
        self.credit_deleted_ranges(&deleted);
        let compact = |(family, from, to)| self.db.suggest_compact_range_cf(self.family(family), Some(from), Some(to));
        // A failed flush costs the tablet. The regular compaction of tombstones tries this again, and reports it.
        let _best_effort = self.switch_blob_garbage_collection();
        let _retried_by_next_flush = self.end_catching_up();
        deleted.into_iter().try_for_each(compact).map_err(EngineError::failed("cannot compact a tablet"))
    }

    fn verify(&self) -> Result<(), EngineError> {
        self.attachment().map_or(Ok(()), Attachment::require_all)?;
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        options.set_readahead_size(VERIFY_READAHEAD_BYTES);
        self.db.verify_file_checksums_opt(&options).map_err(|error| self.damage.failed("cannot read a tablet", &error))?;
        // A tablet that is open only for reading has just read its metadata.
        if self.damage.is_watched() { self.verify_metadata() } else { Ok(()) }
    }

    fn damage(&self) -> &DamageMark {
        &self.damage.mark
    }

    fn checkpoint(&self, folder: &Path) -> Result<(), EngineError> {
        self.attachment().map_or(Ok(()), Attachment::require_all)?;
        self.flush()?;
        let checkpoint = Checkpoint::new(&self.db).map_err(EngineError::failed("cannot begin a checkpoint"))?;
        checkpoint.create_checkpoint(folder).map_err(|error| self.damage.failed("cannot make a checkpoint", &error))
    }

    fn duplicate(&self) -> Option<Arc<dyn Tablet>> {
        None
    }

    fn attachment(&self) -> Option<&Attachment> {
        self.attachment.as_ref().filter(|attachment| !attachment.is_complete())
    }

    fn supply(&self, name: &str, supply: Supply) -> Result<(), EngineError> {
        self.supply_file(name, supply)
    }

    fn disown(&self, ranges: Vec<(Bytes, Bytes)>) {
        *self.disowned() = ranges;
    }

    fn estimate_bytes(&self, halves: &dyn Fn() -> [Vec<(Bytes, Bytes)>; 2]) -> Option<[u64; 2]> {
        self.ask_for_estimate(halves())
    }

    fn defer_rewrites(&self) -> RewritesDeferred {
        let guard = self.rewrites_deferred.clone();
        // The next flush tries this again.
        let _best_effort = self.switch_blob_garbage_collection();
        guard
    }

    fn has_disowned(&self) -> bool {
        !self.disowned().is_empty()
    }

    fn sample_key(&self, random: u64) -> Option<Bytes> {
        let mut files = self.live_files().ok()?;
        files.retain(|file| file.column_family_name == TabletFamily::Meta.name());
        files.swap_remove(random.checked_rem(files.len() as u64)? as usize).start_key.map(Bytes::from)
    }

    fn file_bytes(&self) -> u64 {
        self.sum_of(LIVE_SST_FILES_SIZE.as_c_str()) + self.number(TabletFamily::Data, LIVE_BLOB_FILES_SIZE)
    }

    fn set_quota(&self, unflushed_bytes_max: u64, is_reached: bool) {
        self.space.set_quota(unflushed_bytes_max, is_reached);
    }

    fn compaction_debt_bytes(&self) -> u64 {
        self.sum_of(ESTIMATE_PENDING_COMPACTION_BYTES.as_c_str())
    }
}

#[cfg(test)]
mod trace_tests;

#[cfg(test)]
mod tests;

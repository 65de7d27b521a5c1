//! The record cache: single rows in a hash table, in front of the tablets of a node.
//!
//! A lookup in RocksDB searches skip lists and files, and a snapshot takes RocksDB's mutex. A cached tablet spares most commands both.
//!
//! ```text
//! writer   for each change: mark its stripe, update its cached row ─► write the tablet ─► finish the batch
//! reader   note the last finished batch ─► for each read: cache, else tablet ─► no later mark on its stripe? ─ no ─► again, at last on a snapshot
//! ```
//!
//! - Reads admit rows and absences, also those by which a leader evaluates a write. A batch only updates the rows that are present.
//! - A reader validates each read before it returns it, as in TL2 (Dice, Shalev and Shavit, 2006). So a command never sees half a batch.
//! - A row is admitted only if its stripe has no later mark. That is checked under the table's lock, which the writer takes after marking.
//! - A range delete gives its family a new *space* in the table, and a new tablet has new spaces. Rows of old spaces wait for eviction.
//! - Scans are validated, but not cached, except for the writer's scans of a listing. Snapshots, checkpoints and the tablet's own `get` bypass the cache.

use super::{
    Access, Attachment, DamageMark, Reach, RewritesDeferred, Supply, Tablet, TabletChange, TabletFamily, TabletMoment, TabletRead,
    TabletVisitor,
};
use crate::EngineError;
use bytes::Bytes;
use std::{
    path::Path,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{
            AtomicU64,
            Ordering::{Acquire, Release},
        },
    },
};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};

mod listing;
mod reader;
mod table;
mod versions;

pub use listing::Listed;
use reader::{Latest, Validated};
pub use table::RecordCache;
use table::RowKey;
use versions::Versions;

/// Maximum number of attempts before a reader takes a snapshot, which may need the disk for rows that only the cache has kept.
const VALIDATED_ATTEMPTS_MAX: usize = 2;

/// A tablet behind the record cache. All writes to the tablet must go through it.
pub struct CachedTablet {
    tablet: Arc<dyn Tablet>,
    cache: Arc<RecordCache>,
    /// The spaces of the meta and the data family. The other families are not cached.
    spaces: [AtomicU64; 2],
    /// Which keys have listings, and the space of those.
    listed: Option<Listed>,
    listings: AtomicU64,
    versions: Versions,
    /// Batches are numbered, so they are written one at a time.
    writer: Mutex<()>,
    #[cfg(test)]
    scheduler: Option<Arc<interleavings::Scheduler>>,
}

impl CachedTablet {
    /// Puts a tablet of a shard behind the cache. Keys of the data family that share their first `prefix_bytes` are validated together, so that a scan
    /// among them conflicts with few writes.
    pub fn new(shard: ShardId, tablet: Arc<dyn Tablet>, cache: Arc<RecordCache>, prefix_bytes: usize) -> CachedTablet {
        let space = |family: u64| if planted(Mistake::CacheKeptAcrossSnapshot) { shard.0 ^ family } else { cache.new_space() };
        CachedTablet {
            spaces: [0, 1].map(space).map(AtomicU64::new),
            listed: None,
            listings: AtomicU64::new(cache.new_space()),
            tablet,
            cache,
            versions: Versions::new(prefix_bytes),
            writer: Mutex::default(),
            #[cfg(test)]
            scheduler: None,
        }
    }

    /// Has the writer's scans among some keys served by listings.
    pub fn with_listings(self, listed: Listed) -> CachedTablet {
        CachedTablet { listed: Some(listed), ..self }
    }

    /// The name of a row in the cache; none in a family that is not cached.
    fn row_key<'a>(&self, family: TabletFamily, key: &'a [u8]) -> Option<RowKey<'a>> {
        self.spaces.get(family as usize).map(|space| self.cache.row_key(space.load(Acquire), key))
    }

    /// Makes the cache say what the tablet will say after a change that is marked already.
    fn follow(&self, change: &TabletChange) {
        let (family, key, value) = match change {
            TabletChange::DeleteRange(..) if planted(Mistake::CacheMissesRangeDelete) => return,
            TabletChange::DeleteRange(family, from, to) => {
                if *family == TabletFamily::Data && self.listed.is_some_and(|listed| listed.overlaps(from, to)) {
                    self.forget_listings();
                }
                return self.forget(*family);
            }
            TabletChange::Delete(..) if planted(Mistake::CacheEntryStale) => return,
            TabletChange::Delete(family, key) => (family, key, None),
            TabletChange::Put(family, key, value) => (family, key, Some(&value[..])),
        };
        if let Some(key) = self.row_key(*family, key) {
            self.cache.update(key, value);
        }
        if *family == TabletFamily::Data {
            self.follow_listed(key, value.is_some());
        }
    }

    fn forget(&self, family: TabletFamily) {
        if let Some(space) = self.spaces.get(family as usize) {
            space.store(self.cache.new_space(), Release);
        }
    }

    fn forget_listings(&self) {
        self.listings.store(self.cache.new_space(), Release);
    }

    /// Stands between two accesses to shared memory. Tests switch threads here, in every possible order.
    fn preempt(&self) {
        #[cfg(test)]
        self.scheduler.iter().for_each(|scheduler| scheduler.preempt());
    }
}

impl Tablet for CachedTablet {
    fn write(&self, changes: Vec<TabletChange>) -> Result<(), EngineError> {
        let _alone = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        let batch = self.versions.finished() + 1;
        for change in &changes {
            self.versions.mark(change, batch);
            self.preempt();
            self.follow(change);
            self.preempt();
        }
        let written = self.tablet.write(changes);
        if written.is_err() {
            TabletFamily::ALL.into_iter().for_each(|family| self.forget(family));
            self.forget_listings();
        }
        self.preempt();
        self.versions.finish(batch);
        written
    }

    fn in_memory(&self) -> Box<dyn TabletRead + '_> {
        Box::new(Latest(self))
    }

    fn read_atomically(&self, reach: Reach, read: &mut dyn FnMut(&dyn TabletRead)) {
        for _ in 0..VALIDATED_ATTEMPTS_MAX {
            let reader = Validated::new(self, reach);
            read(&reader);
            if !reader.has_conflict() {
                return;
            }
            if reader.batch == self.versions.finished() {
                // The write that was in the way is still under way.
                break;
            }
        }
        self.tablet.read_atomically(reach, read);
    }

    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.tablet.get(family, key)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.tablet.scan(family, from, to, visit)
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.tablet.scan_back(family, from, to, visit)
    }

    fn snapshot(&self) -> Box<dyn TabletRead + '_> {
        self.tablet.snapshot()
    }

    fn snapshot_for_page(&self) -> Box<dyn TabletRead + '_> {
        self.tablet.snapshot_for_page()
    }

    fn snapshot_in_memory(&self) -> Box<dyn TabletRead + '_> {
        self.tablet.snapshot_in_memory()
    }

    fn moment(self: Arc<Self>, access: Access) -> Result<Box<dyn TabletMoment>, EngineError> {
        self.tablet.clone().moment(access)
    }

    fn is_stalled(&self) -> bool {
        self.tablet.is_stalled()
    }

    fn flush(&self) -> Result<(), EngineError> {
        self.tablet.flush()
    }

    fn verify(&self) -> Result<(), EngineError> {
        self.tablet.verify()
    }

    fn damage(&self) -> &DamageMark {
        self.tablet.damage()
    }

    fn checkpoint(&self, folder: &Path) -> Result<(), EngineError> {
        self.tablet.checkpoint(folder)
    }

    fn duplicate(&self) -> Option<Arc<dyn Tablet>> {
        self.tablet.duplicate()
    }

    fn disown(&self, ranges: Vec<(Bytes, Bytes)>) {
        self.tablet.disown(ranges);
    }

    fn estimate_bytes(&self, halves: &dyn Fn() -> [Vec<(Bytes, Bytes)>; 2]) -> Option<[u64; 2]> {
        self.tablet.estimate_bytes(halves)
    }

    fn defer_rewrites(&self) -> RewritesDeferred {
        self.tablet.defer_rewrites()
    }

    fn has_disowned(&self) -> bool {
        self.tablet.has_disowned()
    }

    fn file_bytes(&self) -> u64 {
        self.tablet.file_bytes()
    }

    fn set_quota(&self, unflushed_bytes_max: u64, is_reached: bool) {
        self.tablet.set_quota(unflushed_bytes_max, is_reached);
    }

    fn compaction_debt_bytes(&self) -> u64 {
        self.tablet.compaction_debt_bytes()
    }

    fn sample_key(&self, random: u64) -> Option<Bytes> {
        self.tablet.sample_key(random)
    }

    fn attachment(&self) -> Option<&Attachment> {
        self.tablet.attachment()
    }

    fn supply(&self, name: &str, supply: Supply) -> Result<(), EngineError> {
        self.tablet.supply(name, supply)
    }
}

#[cfg(test)]
mod interleavings;
#[cfg(test)]
mod tests;

//! Tablets: the applied state of one replica.
//!
//! A tablet is four ordered families of bytes. Writes are batches that become visible at once and durable together, at the next flush: there is
//! no write-ahead log, because the Raft log is one already. After a crash a tablet is what its last completed flush, of all families
//! together, made of it; it may have flushed by itself, between any two batches. It says itself how far that is: the host writes the applied
//! index into the same batch.

use crate::EngineError;
use bytes::Bytes;
use std::{
    ops::{ControlFlow, Deref},
    path::{Path, PathBuf},
    sync::Arc,
};
use strata_archive::format::documents::AttachmentDocument;
use strata_base::ShardId;

mod attachment;
mod cache_usage;
mod cached;
mod damage;
mod digest;
mod manifest;
mod memory;
mod read_set;
#[cfg(feature = "disk")]
mod rocks;

pub use attachment::{Attachment, Supply};
pub use cache_usage::CacheUsage;
pub use cached::{CachedTablet, Listed, RecordCache};
pub use damage::DamageMark;
pub use digest::TabletDigest;
pub use manifest::FileChecksums;
pub use memory::{MemoryTablet, MemoryTabletStore};
pub use read_set::{ReadSet, Recorder, ScanCache};
#[cfg(feature = "disk")]
pub use rocks::{DiskSpace, LiveFile, LiveTablet, ReadFile, RocksSettings, RocksTabletStore, SortedWriter, TabletRemains};

pub use strata_archive::format::is_immutable;

/// A column family of a tablet.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum TabletFamily {
    /// One record per key.
    Meta = 0,
    /// Elements of collections, and long strings.
    Data = 1,
    /// What is to be done when.
    Due = 2,
    /// What the host keeps with the data: applied index, descriptor.
    System = 3,
}

impl TabletFamily {
    /// Every family, in the order of their numbers.
    pub const ALL: [TabletFamily; 4] = [TabletFamily::Meta, TabletFamily::Data, TabletFamily::Due, TabletFamily::System];

    /// What clients can read, and what is removed from it when its time comes: equal in replicas that applied the same entry. What the host keeps
    /// in the other family may differ.
    pub const CONTENT: [TabletFamily; 3] = [TabletFamily::Meta, TabletFamily::Data, TabletFamily::Due];

    /// The family's name on disk.
    pub const fn name(self) -> &'static str {
        match self {
            TabletFamily::Meta => "meta",
            TabletFamily::Data => "data",
            TabletFamily::Due => "due",
            TabletFamily::System => "default",
        }
    }
}

/// A change of a tablet.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum TabletChange {
    /// Writes a key.
    Put(TabletFamily, Bytes, Bytes),
    /// Removes a key.
    Delete(TabletFamily, Bytes),
    /// Removes `from <= key < to`; nothing where `from` is not before `to`.
    DeleteRange(TabletFamily, Bytes, Bytes),
}

impl TabletChange {
    /// About as many bytes as it takes in a batch.
    pub fn size(&self) -> usize {
        const OVERHEAD: usize = 16;
        let bytes = match self {
            TabletChange::Put(_, key, value) => key.len() + value.len(),
            TabletChange::Delete(_, key) => key.len(),
            TabletChange::DeleteRange(_, from, to) => from.len() + to.len(),
        };
        OVERHEAD + bytes
    }
}

/// Sees one key and value of a scan, and says whether to go on.
pub type TabletVisitor<'a> = dyn FnMut(&[u8], &[u8]) -> ControlFlow<()> + 'a;

/// A way to read a tablet.
pub trait TabletRead {
    /// The value of a key.
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// The values of some keys of the meta family, which are in order. Together they cost less than one by one.
    fn get_records(&self, keys: &[Bytes]) -> Vec<Result<Option<Bytes>, EngineError>> {
        keys.iter().map(|key| self.get(TabletFamily::Meta, key)).collect()
    }

    /// Visits `from <= key < to` in order, until the visitor breaks. Some may have been visited before memory turns out not to suffice.
    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError>;

    /// Likewise in descending order.
    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError>;
}

impl<P: Deref<Target: TabletRead>> TabletRead for P {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        (**self).get(family, key)
    }

    fn get_records(&self, keys: &[Bytes]) -> Vec<Result<Option<Bytes>, EngineError>> {
        (**self).get_records(keys)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        (**self).scan(family, from, to, visit)
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        (**self).scan_back(family, from, to, visit)
    }
}

/// How a moment will be read.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Access {
    /// Much of it, once and in order: files are read ahead, and the block cache is left to others.
    Sequential,
    /// As commands read: through the block cache.
    Random,
}

/// How far a read may go for a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Reach {
    /// It fails with [`EngineError::NotInMemory`] where it would wait for the disk.
    Memory,
    /// It waits for the disk.
    Disk,
}

/// Reads a moment, once.
pub type MomentReader = Box<dyn FnOnce(&dyn TabletRead) + Send>;

/// One moment of a tablet, to be read later, whatever is written meanwhile. While it is kept, what it shows takes room on the disk.
pub trait TabletMoment: Send {
    /// Has it read: by a thread of its own where the tablet has files, and at once where it is in memory. It may be read again.
    fn read(&self, reader: MomentReader);
}

/// The applied state of one replica. Reads see all writes before them.
pub trait Tablet: Send + Sync {
    /// The value of a key.
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// Visits `from <= key < to` in order, until the visitor breaks.
    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError>;

    /// Visits `from <= key < to` in descending order, until the visitor breaks.
    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError>;

    /// Reads what memory holds, and says [`EngineError::NotInMemory`] where that does not suffice, or where too many removed records lie in the way: a host
    /// loop does not wait for the disk.
    fn in_memory(&self) -> Box<dyn TabletRead + '_>;

    /// Reads of this moment, whatever is written meanwhile.
    fn snapshot(&self) -> Box<dyn TabletRead + '_>;

    /// A snapshot for one page of a walk. A forward scan of the meta family ends with [`EngineError::Tombstones`] where many removed rows follow
    /// each other.
    fn snapshot_for_page(&self) -> Box<dyn TabletRead + '_> {
        self.snapshot()
    }

    /// What memory holds of this moment: both [`Tablet::in_memory`] and [`Tablet::snapshot`].
    fn snapshot_in_memory(&self) -> Box<dyn TabletRead + '_>;

    /// Lets `read` see one moment, which may cost less than a snapshot. If a write gets in the way, a read fails and `read` is called again.
    fn read_atomically(&self, reach: Reach, read: &mut dyn FnMut(&dyn TabletRead)) {
        read(&*if reach == Reach::Memory { self.snapshot_in_memory() } else { self.snapshot() });
    }

    /// Keeps this moment for somebody who reads it later. Waits for no disk.
    fn moment(self: Arc<Self>, access: Access) -> Result<Box<dyn TabletMoment>, EngineError>;

    /// Makes changes visible, all at once.
    fn write(&self, changes: Vec<TabletChange>) -> Result<(), EngineError>;

    /// Whether a write would wait for the disk now, since flushes or compactions are far behind: a host loop writes later.
    fn is_stalled(&self) -> bool;

    /// Lets more flushed files gather before each compaction, or ends that. It suits a tablet that nobody reads. Waits for the disk.
    fn defer_compactions(&self, _is_deferred: bool) -> Result<(), EngineError> {
        Ok(())
    }

    /// Makes everything written before this call durable. Waits for the disk: not to be called from a host loop.
    fn flush(&self) -> Result<(), EngineError>;

    /// Reads all of its files, past the block cache, and says whether they are what was written. Waits for the disk.
    fn verify(&self) -> Result<(), EngineError>;

    /// Whether damage was found in it. A damaged tablet still takes writes, and fails only the reads that need a bad block. Waits for no disk.
    fn damage(&self) -> &DamageMark;

    /// Writes the files of this moment into `folder`, which must not exist; damaged ones as they are. Waits for the disk.
    fn checkpoint(&self, folder: &Path) -> Result<(), EngineError>;

    /// A tablet of its own with the same content, for a simulated snapshot; `None` where a snapshot means files.
    fn duplicate(&self) -> Option<Arc<dyn Tablet>>;

    /// The size of its files, in bytes. Waits for no disk.
    fn file_bytes(&self) -> u64;

    /// About how many bytes compactions must rewrite until every level is within its size. Waits for no disk.
    fn compaction_debt_bytes(&self) -> u64 {
        0
    }

    /// A key at a random place in the files of the meta family, if there are any. Where many keys lie is the likelier. Waits for no disk.
    fn sample_key(&self, random: u64) -> Option<Bytes>;

    /// About how many bytes the meta and the data family have in each of two sets of ranges. Waits for no disk: the estimate is made in the
    /// background, so each call returns the one that an earlier call has asked for.
    fn estimate_bytes(&self, halves: &dyn Fn() -> [Vec<(Bytes, Bytes)>; 2]) -> Option<[u64; 2]>;

    /// Keeps [`Tablet::estimate_bytes`] current for a quota: more unflushed bytes than these are flushed within seconds. While `is_reached`,
    /// every write is, and space is freed as on a full disk. Waits for no disk.
    fn set_quota(&self, _unflushed_bytes_max: u64, _is_reached: bool) {}

    /// These ranges of the meta and the data family are being deleted for good. Their space is freed as soon as they have no key. Waits for no disk.
    fn disown(&self, ranges: Vec<(Bytes, Bytes)>);

    /// Whether disowned ranges may still take space. Waits for no disk.
    fn has_disowned(&self) -> bool;

    /// Puts off the rewriting of files that can wait, until the guard is dropped: a repeated copy would have to send them again. Waits for the disk.
    fn defer_rewrites(&self) -> RewritesDeferred;

    /// The files that it lacks; none once it has them all. Until then it is not compacted, and cannot be verified or checkpointed.
    fn attachment(&self) -> Option<&Attachment>;

    /// Takes a step of an absent file; any other file is ignored. Waits for the disk.
    fn supply(&self, name: &str, supply: Supply) -> Result<(), EngineError>;
}

/// The tablets of one node. A replica's tablet has a generation: an installed snapshot is a new one, and replaces the old as a whole.
pub trait TabletStore: Send + Sync {
    /// Makes a new, empty tablet; what was left of an unfinished attempt is removed.
    fn create(&self, shard: ShardId, generation: u64) -> Result<Arc<dyn Tablet>, EngineError>;

    /// Opens a tablet that exists.
    fn open(&self, shard: ShardId, generation: u64) -> Result<Arc<dyn Tablet>, EngineError>;

    /// Takes over a tablet that was received as a snapshot, as the given generation. Survives a crash from here on.
    fn adopt(&self, shard: ShardId, generation: u64, tablet: &Arc<dyn Tablet>) -> Result<Arc<dyn Tablet>, EngineError>;

    /// Makes a tablet of files that were fetched: paths, and the names under which the tablet knows them. What was left of an unfinished attempt
    /// is removed. The files that `absent` names are supplied later. A large tablet begins with [deferred](Tablet::defer_compactions)
    /// compactions. Waits for the disk.
    fn build(
        &self,
        shard: ShardId,
        generation: u64,
        files: &[(PathBuf, String)],
        absent: Option<&AttachmentDocument>,
    ) -> Result<Arc<dyn Tablet>, EngineError>;

    /// A value in the files of a checkpoint, without changing them. Waits for the disk.
    fn peek(&self, checkpoint: &Path, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError>;

    /// Removes the generations of a shard before `keep`, or all of them. Newer ones stay, so that this may be done late. The tablets removed
    /// may still be read by whoever holds them.
    fn retain(&self, shard: ShardId, keep: Option<u64>) -> Result<(), EngineError>;

    /// Removes the generations of a shard after `last`: snapshots that were taken over, and whose record a crash took. Only while nothing of the
    /// shard is open.
    fn forget_after(&self, shard: ShardId, last: u64) -> Result<(), EngineError>;

    /// The shards that have files.
    fn shards(&self) -> Result<Vec<ShardId>, EngineError>;
}

/// The guard of [`Tablet::defer_rewrites`]. It does not keep the tablet open.
#[derive(Clone, Debug, Default)]
#[must_use]
pub struct RewritesDeferred(Arc<()>);

impl RewritesDeferred {
    /// Whether somebody else holds the guard.
    pub fn has_clones(&self) -> bool {
        Arc::strong_count(&self.0) > 1
    }
}

//! `cluster/<n>.json`: what a cluster is. Each is first agreed as an entry of shard 0; the first one makes its incarnation exist.

use super::{Backup, Document, IndexReference, ParentReference, Remains};
use crate::{Cut, format::layout::LifeId};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{ArchiveEpoch, Epoch, FeatureLevel, Hlc, IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};

/// The setting that holds the feature level, from level 2 on.
pub(super) const FEATURE_LEVEL: &str = "featureLevel";

/// The setting that holds the archive epoch, unless that is the first.
const ARCHIVE_EPOCH: &str = "archiveEpoch";

/// The setting of a new archive that may lack the cold values of the abandoned one.
const COLD_ABANDONED_MS: &str = "coldAbandonedMs";

/// What a cluster is, as of one moment.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ClusterDocument {
    /// The cluster's UUID.
    pub cluster: String,
    /// The incarnation it describes.
    pub incarnation: IncarnationId,
    /// From 0, dense.
    pub number: u64,
    /// What the incarnation was restored from; the same in all its documents.
    pub parent: Option<ParentReference>,
    /// All shards, in the order of their ids.
    pub shards: Vec<ShardDocument>,
    /// The lives that may write log objects. A life that a later document leaves out still counts, see [`Retention::first_document`].
    pub lives: Vec<LifeDocument>,
    /// All tables, in the order of their ids.
    pub tables: Vec<TableDocument>,
    /// Settings of the cluster, as its declaration words them.
    pub settings: BTreeMap<String, serde_json::Value>,
    /// What of the incarnation's archive is kept; without it, everything.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retention: Option<Retention>,
}

/// What of an archive is kept. It only ever becomes less.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Retention {
    /// The earliest moment that can be restored, in milliseconds since the Unix epoch.
    pub floor_ms: u64,
    /// The first checkpoint that is kept of a shard; of one that is not named, all are.
    pub checkpoints: BTreeMap<ShardId, u64>,
    /// The first log object that is kept of a life; of one that is not named, all are.
    pub log: BTreeMap<LifeId, u64>,
    /// Whether a life has ever left `log`, which it does once all its objects are deleted. From [`FeatureLevel::FORGOTTEN_LIVES`] on.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub has_forgotten_lives: bool,
    /// Every life whose log a restore may need is named by the cluster document of this number, or by a later one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub first_document: Option<u64>,
    /// What these need is kept, too. In the order of [`Backup::id`].
    #[serde(default, skip_serializing_if = "Vec::is_empty", with = "super::backup::entries")]
    pub backups: Vec<Backup>,
    /// The index of further backups, from [`FeatureLevel::BACKUP_OBJECTS`] on. They join `backups` when it [is read](Retention::is_expanded).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub backup_index: Option<Box<IndexReference>>,
    /// Shards of which nothing is kept: their tables ended before the floor, or their split was given up, and they are in no backup. They are
    /// listed until a sweep has removed them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub gone: BTreeSet<ShardId>,
    /// What is kept of earlier incarnations of the path, from [`FeatureLevel::EARLIER_INCARNATIONS`] on.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub earlier: BTreeMap<IncarnationId, Remains>,
}

impl Retention {
    /// What is kept if both are agreed on, one after the other, backups aside.
    #[must_use]
    pub(super) fn and(mut self, other: &Retention) -> Retention {
        fn raise<K: Ord + Copy>(kept: &mut BTreeMap<K, u64>, other: &BTreeMap<K, u64>) {
            for (of, first) in other {
                let known = kept.entry(*of).or_insert(*first);
                *known = (*known).max(*first);
            }
        }
        // A review begins with all entries, so its result lacks only those of the lives that it has forgotten.
        if other.has_forgotten_lives && self.floor_ms < other.floor_ms {
            self.has_forgotten_lives = true;
            self.log.retain(|life, _| other.log.contains_key(life));
        }
        self.floor_ms = self.floor_ms.max(other.floor_ms);
        self.first_document = self.first_document.max(other.first_document);
        raise(&mut self.checkpoints, &other.checkpoints);
        raise(&mut self.log, &other.log);
        self.gone.clone_from(&other.gone);
        self.checkpoints.retain(|shard, _| !self.gone.contains(shard));
        self
    }
}

/// A shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ShardDocument {
    /// Which.
    pub shard: ShardId,
    /// The table it is a part of.
    pub table: TableId,
    /// Its slots.
    pub slots: SlotRange,
    /// The epoch of its descriptor.
    pub epoch: Epoch,
    /// Its members.
    pub members: Vec<MemberDocument>,
    /// Its histories after the first, oldest first. The first has fork epoch 0 and starts where the shard starts.
    pub forks: Vec<Fork>,
    /// What it continues; none for a shard that began empty at index 0. The same in all documents of an incarnation.
    pub origin: Option<Origin>,
    /// Where its log begins if it has no origin: the position before its first entry. With an HLC it was loaded, or ran before the archive began
    /// at that time, and only its checkpoints have that data.
    pub start: Cut,
    /// The shard of the same incarnation that it was split from, at `start`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_from: Option<SplitFrom>,
}

/// The parent of a shard that a split has made.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SplitFrom {
    /// Which shard.
    pub shard: ShardId,
    /// Whether the split is finished. That takes a second document, so the loss of one does not hide the child.
    pub is_finished: bool,
}

impl ShardDocument {
    /// When the archive was added, if the shard ran before that. A log that begins empty or loaded begins at a later index than 0.
    pub fn added_at(&self) -> Option<Hlc> {
        (self.origin.is_none() && self.start.index == 0 && self.start.hlc != Hlc::ZERO).then_some(self.start.hlc)
    }
}

/// A member of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct MemberDocument {
    /// Its id in the shard's Raft group.
    pub peer: PeerId,
    /// The store it lies on.
    pub store: StoreId,
    /// Whether it counts for a quorum.
    pub voter: bool,
}

/// A survivor went on without its quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Fork {
    /// The fork epoch of the entries from here on; above the ones before.
    pub epoch: u64,
    /// The last index of the history before that counts.
    pub after: u64,
}

/// What a shard continues.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Origin {
    /// The shard of the parent incarnation.
    pub shard: ShardId,
    /// Up to where the parent's log counts. The first entry of this shard has the next index.
    pub cut: Cut,
}

/// A life of a node's process.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct LifeDocument {
    /// Which.
    pub life: LifeId,
    /// The node's store.
    pub store: StoreId,
}

/// A table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TableDocument {
    /// Which.
    pub table: TableId,
    /// Its name.
    pub name: String,
    /// Its settings, as its declaration words them.
    pub settings: BTreeMap<String, serde_json::Value>,
    /// When clients reached it. A table stays in the document after that, for restores to earlier moments.
    #[serde(default, skip_serializing_if = "Lifetime::is_always")]
    pub lifetime: Lifetime,
}

/// The setting of a table that is there until its last transaction across shards is archived.
const TRANSACTIONS: &str = "transactions";

impl TableDocument {
    /// Whether its transactions may span shards, so that a restore can tear them.
    pub fn spans_shards(&self) -> bool {
        self.settings.contains_key(TRANSACTIONS)
    }

    /// Records that.
    pub fn set_spans_shards(&mut self, spans_shards: bool) {
        self.settings.remove(TRANSACTIONS);
        self.settings.extend(spans_shards.then(|| (TRANSACTIONS.to_owned(), "Table".into())));
    }
}

impl Default for TableDocument {
    fn default() -> TableDocument {
        TableDocument { table: TableId::DEFAULT, name: "default".to_owned(), settings: BTreeMap::new(), lifetime: Lifetime::default() }
    }
}

/// When clients reached a table, in milliseconds since the Unix epoch.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Lifetime {
    /// None while it is being filled, and for ever if that is given up.
    pub since_ms: Option<u64>,
    /// When it was replaced, dropped or given up.
    pub until_ms: Option<u64>,
}

impl Default for Lifetime {
    fn default() -> Lifetime {
        Lifetime { since_ms: Some(0), until_ms: None }
    }
}

impl Lifetime {
    fn is_always(&self) -> bool {
        *self == Lifetime::default()
    }

    /// Whether a restore to a moment has the table.
    pub fn contains(&self, moment_ms: u64) -> bool {
        self.since_ms.is_some_and(|since| since <= moment_ms) && self.until_ms.is_none_or(|until| moment_ms < until)
    }
}

impl Document for ClusterDocument {
    const FORMAT: &'static str = "strata/cluster";
}

impl ClusterDocument {
    /// When the archive was added to the running cluster; none if the incarnation began with it.
    pub fn added_at(&self) -> Option<Hlc> {
        self.shards.iter().find_map(ShardDocument::added_at)
    }

    /// Which archive of its incarnation it describes.
    pub fn archive_epoch(&self) -> ArchiveEpoch {
        self.settings.get(ARCHIVE_EPOCH).and_then(|epoch| ArchiveEpoch::deserialize(epoch).ok()).unwrap_or_default()
    }

    /// Records the epoch of a new document, and the level that it needs.
    pub fn set_archive_epoch(&mut self, epoch: ArchiveEpoch) {
        if !epoch.is_first() {
            self.settings.insert(ARCHIVE_EPOCH.to_owned(), epoch.0.into());
            self.raise_level(FeatureLevel::NEW_ARCHIVES);
        }
    }

    /// A person has accepted the loss of the segments that were attached up to this time, in milliseconds since the Unix epoch.
    pub fn cold_abandoned_ms(&self) -> Option<u64> {
        self.settings.get(COLD_ABANDONED_MS)?.as_u64()
    }

    /// Records that in the first document of a new archive.
    pub fn abandon_cold_values(&mut self, until_ms: u64) {
        self.settings.insert(COLD_ABANDONED_MS.to_owned(), until_ms.into());
        self.raise_level(FeatureLevel::NEW_ARCHIVES);
    }

    /// The level that a build needs to read the archive.
    pub fn feature_level(&self) -> FeatureLevel {
        self.settings.get(FEATURE_LEVEL).and_then(|level| FeatureLevel::deserialize(level).ok()).unwrap_or_default()
    }

    /// Records a level, if it is a higher one.
    pub fn raise_level(&mut self, level: FeatureLevel) {
        if level > self.feature_level() {
            self.settings.insert(FEATURE_LEVEL.to_owned(), level.0.into());
        }
    }

    /// The first cluster document whose lives count.
    pub fn first_document(&self) -> u64 {
        self.retention.as_ref().and_then(|kept| kept.first_document).unwrap_or(0)
    }

    /// The earliest moment that can be restored, in milliseconds since the Unix epoch.
    pub fn floor_ms(&self) -> u64 {
        self.retention.as_ref().map_or(0, |kept| kept.floor_ms)
    }

    /// The first checkpoint of a shard that is kept.
    pub fn first_checkpoint(&self, shard: ShardId) -> u64 {
        self.retention.as_ref().and_then(|kept| kept.checkpoints.get(&shard)).copied().unwrap_or(0)
    }

    /// The first log object of a life that is kept.
    pub fn first_log(&self, life: LifeId) -> u64 {
        self.retention.as_ref().and_then(|kept| kept.log.get(&life)).copied().unwrap_or(0)
    }

    /// Whether retention may have deleted the whole log of a life, and then its entry. A life that began after this document looks the same, and
    /// so does one that has just left and awaits its seal, or has lost its seal before it got an entry.
    pub(crate) fn may_have_forgotten(&self, life: LifeId) -> bool {
        self.retention.as_ref().is_some_and(|kept| kept.has_forgotten_lives && !kept.log.contains_key(&life))
            && !self.names(life)
            && self.seals().iter().all(|seal| seal.life != life)
    }

    /// Whether it registers this process.
    pub fn names(&self, life: LifeId) -> bool {
        self.lives.iter().any(|named| named.life == life)
    }

    /// The processes that it registers.
    pub fn life_ids(&self) -> BTreeSet<LifeId> {
        self.lives.iter().map(|named| named.life).collect()
    }

    /// The table of this id.
    pub fn table(&self, table: TableId) -> Option<&TableDocument> {
        self.tables.iter().find(|candidate| candidate.table == table)
    }

    /// When a table last began or ceased to serve, up to a moment; both in milliseconds since the Unix epoch.
    pub fn tables_changed_ms(&self, moment_ms: u64) -> u64 {
        let served = self.tables.iter().map(|table| table.lifetime).filter(|lifetime| lifetime.since_ms.is_some());
        served.flat_map(|lifetime| [lifetime.since_ms, lifetime.until_ms]).flatten().filter(|ms| *ms <= moment_ms).max().unwrap_or(0)
    }

    /// Whether the table of a shard ended before a moment, in milliseconds since the Unix epoch. A table that is newer than the document did not.
    pub fn has_ended(&self, shard: ShardId, before_ms: u64) -> bool {
        let Some(id) = shard.table_in(self.incarnation).filter(|id| *id != TableId::DEFAULT) else { return false };
        match self.table(id) {
            Some(table) => table.lifetime.until_ms.is_some_and(|until_ms| until_ms < before_ms),
            None => self.tables.iter().any(|later| later.table > id),
        }
    }

    /// Leaves out the shards that are gone, and their tables. The last table stays, since its id says which ones were taken.
    pub fn forget_gone(&mut self) {
        let Some(kept) = self.retention.as_ref().filter(|kept| !kept.gone.is_empty()) else { return };
        self.shards.retain(|shard| !kept.gone.contains(&shard.shard));
        let named: BTreeSet<TableId> =
            self.shards.iter().map(|shard| shard.table).chain(self.tables.last().map(|last| last.table)).collect();
        self.tables.retain(|table| named.contains(&table.table));
    }

    /// Names the current life of each of these stores. If one of them is new, leaves out the lives of the other stores that `has_left` names.
    ///
    /// A life must leave only in a document that adds one. Documents have no time, so a restore dates them by when their lives began to upload, and
    /// stops reading at one whose lives are all old: it would overlook a life that left alone.
    pub fn register(&mut self, current: impl IntoIterator<Item = LifeDocument>, has_left: impl Fn(StoreId) -> bool) {
        let current: BTreeMap<StoreId, LifeDocument> = current.into_iter().map(|named| (named.store, named)).collect();
        let is_any_new = current.values().any(|named| !self.lives.contains(named));
        self.lives.retain(|named| !(current.contains_key(&named.store) || is_any_new && has_left(named.store)));
        self.lives.extend(current.into_values());
        self.lives.sort_unstable();
    }

    /// The shards that were split from this one.
    pub fn children_of(&self, parent: ShardId) -> impl Iterator<Item = &ShardDocument> {
        self.shards.iter().filter(move |shard| shard.split_from.is_some_and(|from| from.shard == parent))
    }

    /// The shard of this id.
    pub fn shard(&self, shard: ShardId) -> Option<&ShardDocument> {
        self.shards.iter().find(|candidate| candidate.shard == shard)
    }
}

impl ShardDocument {
    /// The fork epoch that an index counts in.
    pub fn fork_epoch_of(&self, index: u64) -> u64 {
        self.forks.iter().rev().find(|fork| fork.after < index).map_or(0, |fork| fork.epoch)
    }
}

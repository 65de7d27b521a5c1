//! The catalog: the named tables of a cluster, its splits and forced recoveries, and the users that its declaration gives.
//!
//! ```text
//! Staged ──► Serving ──► Closing ──► not listed: dropped
//!    └───────────────────────────────────▲
//! ```
//!
//! The operator proposes each version, the first shard agrees on it, and all nodes act on it. A table is replaced by one version that makes it `Closing`
//! and a staged table of the same name `Serving`. The default table has no state: it holds the catalog, and is never replaced.

mod split;

pub use split::{SHARDS_MAX, Split, SplitPoint, SplitWork};

use crate::{ArchivePlace, Member, RestoreReport, ShardOrigin};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    num::NonZeroU64,
};
use strata_base::{Epoch, FeatureLevel, Hlc, IncarnationId, ShardId, SlotRange, StreamRole, TableId};

/// One version of the catalog.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Catalog {
    /// Grows by one with every change; 0 is the empty catalog.
    pub version: u64,
    /// What nodes may write.
    #[serde(default, skip_serializing_if = "FeatureLevel::is_first")]
    pub feature_level: FeatureLevel,
    /// The highest id that a table ever had. Ids are not used again, so a lower one that is not listed was dropped.
    pub last_table: TableId,
    /// In the order of their ids.
    pub tables: Vec<Table>,
    /// The ACL rules of each declared user, by name, with passwords as hashes.
    pub users: BTreeMap<String, String>,
    /// The shards of the default table in the order of their slots, from the cluster's first split on.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub default_shards: Vec<TableShard>,
    /// The splits that are not finished.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub splits: Vec<Split>,
    /// The forced recoveries of this incarnation, oldest first.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recoveries: Vec<Recovery>,
    /// The tables that have another durability than the default, by name. The default table has the empty one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub durability: BTreeMap<String, Durability>,
    /// The tables that have a change stream, by name. The default table has the empty one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub streams: BTreeMap<String, StreamRole>,
    /// The names of the tables whose cold rows move to the bucket. The default table has the empty one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub tiered_rows: BTreeSet<String>,
    /// The names of the tables whose transactions may span shards. The default table has the empty one.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub cross_shard: BTreeSet<String>,
    /// The tables that have left `cross_shard` and whose last transactions may not be archived yet, by name. Each has the time by which
    /// those have ended, in milliseconds since the Unix epoch.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub cross_shard_until: BTreeMap<String, u64>,
    /// The tables that have a quota, by name. The default table has the empty one.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub quotas: BTreeMap<String, Quota>,
}

/// What one table may take of its cluster. What is absent has no bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Quota {
    /// The size of one replica of each shard together, in bytes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub storage_bytes: Option<u64>,
    /// The commands that each node takes from its clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub commands_per_second: Option<NonZeroU64>,
    /// The size of the arguments of the writes among them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub write_bytes_per_second: Option<NonZeroU64>,
}

/// When the writes of a table are acknowledged. By default that is when a majority has them on disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Durability {
    /// Whether replicas in two zones must have them.
    pub in_two_zones: bool,
    /// Whether a replica has them once they are in its memory.
    pub on_receipt: bool,
}

/// A shard went on from one survivor, without its quorum.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Recovery {
    /// The shard.
    pub shard: ShardId,
    /// The epoch that its descriptor jumped to.
    pub shard_epoch: Epoch,
    /// The last write that it kept. Later ones may be lost.
    pub last_write: Hlc,
    /// The index and the HLC of the last entry that was archived before; none without an archive. From there on, the archived log counts only
    /// with `shard_epoch` as its fork epoch, so late uploads of the lost members are ignored.
    pub fork: Option<(u64, Hlc)>,
}

/// A named keyspace with shards of its own.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Table {
    /// A replacement has the same name and a new id.
    pub id: TableId,
    /// What users are bound to.
    pub name: String,
    /// Whether clients reach it.
    pub state: TableState,
    /// In the order of their slots.
    pub shards: Vec<TableShard>,
    /// What it was filled from; none if it began empty.
    pub load: Option<Load>,
}

/// Whether clients reach a table.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum TableState {
    /// Its first members create their replicas, and no client sees it.
    Staged,
    /// Clients reach it by its name, once every closing table of that name is closed.
    Serving,
    /// It is being replaced or dropped: each shard commits an entry after which it answers nothing.
    Closing,
}

/// A shard of a table.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct TableShard {
    /// Follows from incarnation, table and position.
    pub shard: ShardId,
    /// Its slots.
    pub slots: SlotRange,
    /// Its first members, while the table is staged.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub members: Vec<Member>,
    /// The shard of the load that fills it, while the table is staged.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub origin: Option<ShardOrigin>,
}

/// The setting of a table in the archive that holds its [`Load`].
pub const LOAD_SETTING: &str = "load";

/// What a table is filled from: an archive that `strata-load` built, or that of another cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Load {
    /// The UID of the KVLoad that asked for it last; empty for a seed.
    pub request: String,
    /// Where the archive lies.
    pub source: ArchivePlace,
    /// Tells one build at that place from another.
    pub build: IncarnationId,
    /// None for a build.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub seed: Option<Seed>,
}

/// The copy of a table in another cluster, from which a standby follows that table. Streams are named as in reports.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Seed {
    /// The stream of that table.
    pub stream: String,
    /// A standby of this stream holds nothing to keep, as when a load has replaced its table.
    pub supersedes: Option<String>,
}

/// What a node knows of tables.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TablesReport {
    /// The newest version that it acts on.
    pub catalog: Catalog,
    /// The shards of closing tables that are known to be closed.
    pub closed: BTreeSet<ShardId>,
    /// How far it is with fetching the staged load of that version.
    pub load: Option<RestoreReport>,
    /// The size of each table that has a quota of storage, in bytes.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub sizes: BTreeMap<TableId, u64>,
    /// The tables that it does not let grow, because they have reached their quota of storage.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub at_quota: BTreeSet<TableId>,
}

impl Catalog {
    /// The table of an id.
    pub fn table(&self, id: TableId) -> Option<&Table> {
        self.tables.iter().find(|table| table.id == id)
    }

    /// The durability of a table.
    pub fn durability_of(&self, id: TableId) -> Durability {
        self.name_of(id).and_then(|name| self.durability.get(name)).copied().unwrap_or_default()
    }

    /// The role of a table; none if it has no change stream.
    pub fn role_of(&self, id: TableId) -> Option<StreamRole> {
        self.streams.get(self.name_of(id)?).copied()
    }

    /// Whether the transactions of a table may span shards.
    pub fn spans_shards(&self, id: TableId) -> bool {
        !self.cross_shard.is_empty() && self.name_of(id).is_some_and(|name| self.cross_shard.contains(name))
    }

    /// Whether a restore of the latest state may tear a transaction of a table.
    pub fn may_tear(&self, id: TableId) -> bool {
        self.spans_shards(id) || self.name_of(id).is_some_and(|name| self.cross_shard_until.contains_key(name))
    }

    /// The quota of a table, if it has one.
    pub fn quota_of(&self, id: TableId) -> Option<&Quota> {
        if self.quotas.is_empty() { None } else { self.quotas.get(self.name_of(id)?) }
    }

    /// Whether the cold rows of a table move to the bucket.
    pub fn tiers_rows(&self, id: TableId) -> bool {
        self.name_of(id).is_some_and(|name| self.tiered_rows.contains(name))
    }

    /// The name of a table. That of the default table is empty.
    pub fn name_of(&self, id: TableId) -> Option<&str> {
        if id == TableId::DEFAULT { Some("") } else { self.table(id).map(|table| &table.name[..]) }
    }

    /// The tables in a state.
    pub fn in_state(&self, state: TableState) -> impl Iterator<Item = &Table> {
        self.tables.iter().filter(move |table| table.state == state)
    }

    /// The table of a name in a state.
    pub fn named(&self, name: &str, state: TableState) -> Option<&Table> {
        self.in_state(state).find(|table| table.name == name)
    }

    /// The table that is being loaded: nodes fetch one at a time.
    pub fn loading(&self) -> Option<&Table> {
        self.in_state(TableState::Staged).find(|table| table.load.is_some())
    }

    /// Whether a table is gone for good. One that is newer than this version is not.
    pub fn has_dropped(&self, id: TableId) -> bool {
        id != TableId::DEFAULT && id <= self.last_table && self.table(id).is_none()
    }

    /// Why `next` may not follow this version. Nodes ask before they agree, so that no mistake of an operator deletes a table that serves.
    pub fn check_next(&self, next: &Catalog) -> Result<(), String> {
        let require = |holds: bool, sentence: &str| if holds { Ok(()) } else { Err(sentence.to_owned()) };
        require(self.feature_level <= next.feature_level, "the feature level cannot be lowered")?;
        next.feature_level.check().map_err(|error| format!("cannot use the catalog: {error}"))?;
        require(next.durability.is_empty() || next.feature_level >= FeatureLevel::DURABILITY, "durability settings need feature level 5")?;
        require(next.streams.is_empty() || next.feature_level >= FeatureLevel::CHANGE_STREAMS, "change streams need feature level 6")?;
        require(next.tiered_rows.is_empty() || next.feature_level >= FeatureLevel::SLABS, "tiering of rows needs feature level 11")?;
        let may_span = next.feature_level >= FeatureLevel::TRANSACTIONS;
        require(next.cross_shard.is_empty() || may_span, "transactions across shards need feature level 12")?;
        require(next.quotas.is_empty() || next.feature_level >= FeatureLevel::QUOTAS, "quotas need feature level 12")?;
        require(!next.tables.iter().any(Table::is_seeded) || next.feature_level >= FeatureLevel::SEEDS, "seeds need feature level 13")?;
        require(next.recoveries.starts_with(&self.recoveries), "a forced recovery cannot be taken back")?;
        require(self.last_table <= next.last_table && next.tables.is_sorted_by(|one, other| one.id < other.id), "ids of tables must rise")?;
        require(next.in_state(TableState::Staged).filter(|table| table.load.is_some()).count() <= 1, "two tables would load at once")?;
        require(self.in_state(TableState::Serving).all(|table| next.table(table.id).is_some()), "a table must close before it is dropped")?;
        for table in &next.tables {
            let follows = match self.table(table.id) {
                Some(before) => before.state <= table.state && before.name == table.name && before.shard_ids().eq(table.shard_ids()),
                None => table.state == TableState::Staged && self.last_table < table.id && table.id <= next.last_table,
            };
            require(follows, &format!("table {} ({}) does not follow from version {}", table.name, table.id, self.version))?;
            let is_only = table.state == TableState::Closing || next.named(&table.name, table.state) == Some(table);
            require(is_only, &format!("two tables are called {}", table.name))?;
        }
        self.check_next_splits(next)
    }
}

impl Table {
    /// Whether it began as the copy of another cluster's table.
    pub fn is_seeded(&self) -> bool {
        self.load.as_ref().is_some_and(|load| load.seed.is_some())
    }

    /// The ids of its shards.
    pub fn shard_ids(&self) -> impl Iterator<Item = ShardId> {
        self.shards.iter().map(|shard| shard.shard)
    }
}

impl TableShard {
    /// A shard of a table that is not staged.
    pub fn serving(shard: ShardId, slots: SlotRange) -> TableShard {
        TableShard { shard, slots, members: Vec::new(), origin: None }
    }
}

#[cfg(test)]
mod tests {
    use super::{TableState::*, *};

    fn catalog(last: u32, tables: &[(u32, TableState)]) -> Catalog {
        let table =
            |&(id, state): &(u32, TableState)| Table { id: TableId(id), name: "features".into(), state, shards: vec![], load: None };
        Catalog { last_table: TableId(last), tables: tables.iter().map(table).collect(), ..Catalog::default() }
    }

    #[test]
    fn tables_only_move_forward() {
        let before = catalog(3, &[(2, Serving), (3, Staged)]);
        assert_eq!(before.check_next(&catalog(3, &[(2, Closing), (3, Serving)])), Ok(()));
        assert_eq!(before.check_next(&catalog(4, &[(2, Serving), (4, Staged)])), Ok(()));
        for (next, why) in [
            (catalog(3, &[(3, Serving)]), "must close"),
            (catalog(3, &[(2, Serving), (3, Serving)]), "two tables"),
            (catalog(3, &[(2, Staged)]), "does not follow"),
            (catalog(3, &[(1, Staged), (2, Serving)]), "does not follow"),
            (catalog(4, &[(2, Closing), (4, Serving)]), "does not follow"),
            (catalog(2, &[(2, Serving)]), "must rise"),
        ] {
            assert!(before.check_next(&next).is_err_and(|sentence| sentence.contains(why)), "{next:?}");
        }
    }

    #[test]
    fn the_level_only_rises_and_only_as_far_as_the_build_goes() {
        let at = |level| Catalog { feature_level: FeatureLevel(level), ..Catalog::default() };
        assert_eq!([(1, 2), (2, 1), (2, 99)].map(|(from, to)| at(from).check_next(&at(to)).is_ok()), [true, false, false]);
        assert!(!serde_json::json!(at(1)).to_string().contains("featureLevel"), "builds of level 1 refuse the field");
    }

    #[test]
    fn rows_are_tiered_only_from_their_level_on() {
        let at = |level| Catalog { feature_level: FeatureLevel(level), tiered_rows: [String::new()].into(), ..catalog(0, &[]) };
        assert_eq!([10, 11].map(|level| Catalog::default().check_next(&at(level)).is_ok()), [false, true]);
        assert_eq!([0, 1].map(|id| at(11).tiers_rows(TableId(id))), [true, false]);
    }

    #[test]
    fn neither_the_default_table_nor_a_newer_one_is_dropped() {
        assert_eq!([0, 1, 2, 3].map(|id| catalog(2, &[(2, Serving)]).has_dropped(TableId(id))), [false, true, false, false]);
    }
}

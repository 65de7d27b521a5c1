//! `founding.json`: what a standalone node's folder has to do with a bucket. It is written before the first order that follows from it.

use crate::{Beginning, STANDALONE, Wish, first_document};
use serde::{Deserialize, Serialize};
use std::fmt;
use strata_archive::{
    Place,
    format::documents::{ClusterDocument, Document},
    restore::Target,
};
use strata_base::{FeatureLevel, IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId, rfc3339};
use strata_node_api::ArchivePlace;
use strata_planner::PlannedShard;

/// How a folder was founded.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Founding {
    /// What the folder is, for good.
    pub role: Role,
    /// The archive that it writes, or that it is a copy of.
    pub archive: ArchivePlace,
    /// The first document of its incarnation, with the cuts of a restore.
    pub first: ClusterDocument,
}

/// What a folder is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Role {
    /// It writes the archive.
    Archived,
    /// It is a copy of the archive at a moment, and only reads the bucket.
    Scratch(Moment),
}

/// The state of an archive that a scratch copy has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub enum Moment {
    /// The last one when the copy was made.
    Latest,
    /// That of a time, in milliseconds since the Unix epoch.
    Time(u64),
    /// That of the newest backup of a name.
    Backup(String),
}

impl Document for Founding {
    const FORMAT: &'static str = "strata/founding";
}

impl Founding {
    /// The founding of a store, with one member for each shard. A restore starts at the archive's feature level, anything else at `level` and with
    /// so many `shards`.
    pub fn new(
        wish: &Wish,
        store: StoreId,
        incarnation: IncarnationId,
        beginning: &Beginning,
        level: FeatureLevel,
        shards: u16,
    ) -> Founding {
        let (ranges, level): (Vec<_>, _) = match beginning {
            Beginning::Restored { plan, .. } => (plan.shards.iter().map(|shard| (shard.table, shard.slots)).collect(), plan.feature_level),
            Beginning::Empty | Beginning::Running { .. } => {
                (lone_slots(shards).into_iter().map(|slots| (TableId::DEFAULT, slots)).collect(), level)
            }
        };
        let tables = ranges.chunk_by(|one, other| one.0 == other.0);
        let shard = |(ordinal, &(table, slots)): (u32, &(TableId, SlotRange))| lone_shard(store, incarnation, table, ordinal, slots);
        let planned: Vec<PlannedShard> = tables.flat_map(|table| (0..).zip(table)).map(shard).collect();
        let mut first = first_document(STANDALONE, incarnation, 1, beginning, &planned);
        first.raise_level(level);
        Founding { role: wish.role.clone(), archive: wish.archive.clone(), first }
    }

    /// Whether the folder only reads the bucket.
    pub fn is_scratch(&self) -> bool {
        self.role != Role::Archived
    }

    /// The time of the last write that was restored, in milliseconds since the Unix epoch; none for a folder that restored nothing.
    pub fn restored_ms(&self) -> Option<u64> {
        self.first.shards.iter().filter_map(|shard| Some(shard.origin?.cut.hlc.millis())).max()
    }

    /// The bucket.
    pub(crate) fn place(&self) -> Place {
        Place { store: self.archive.store.clone(), bucket: self.archive.bucket.clone() }
    }

    /// The flags that name its archive and its role.
    pub(crate) fn flags(&self) -> String {
        let ArchivePlace { store, bucket, path } = &self.archive;
        match &self.role {
            Role::Archived => format!("--endpoint {store} --bucket {bucket} --path {path}"),
            Role::Scratch(moment) => format!("--endpoint {store} --bucket {bucket} --from {path}{moment}"),
        }
    }
}

/// The slots of a standalone node's shards. A single shard has all keys in one slot, so that any of them may meet in one command.
pub(crate) fn lone_slots(shards: u16) -> Vec<SlotRange> {
    SlotRange::of_table(shards.max(1), shards <= 1)
}

/// A shard whose only member is this store.
pub(crate) fn lone_shard(store: StoreId, incarnation: IncarnationId, table: TableId, ordinal: u32, slots: SlotRange) -> PlannedShard {
    PlannedShard { shard: ShardId::derive(incarnation.0, table.0, ordinal), table, slots, members: vec![(PeerId(1), store)] }
}

impl Role {
    /// What a restore for this role goes up to.
    pub fn target(&self) -> Target {
        match self {
            Role::Archived | Role::Scratch(Moment::Latest) => Target::Latest,
            Role::Scratch(Moment::Time(millis)) => Target::Time(*millis),
            Role::Scratch(Moment::Backup(name)) => Target::Named(name.clone()),
        }
    }
}

/// The flag that chooses it, with a space in front.
impl fmt::Display for Moment {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Moment::Latest => Ok(()),
            Moment::Time(millis) => write!(out, " --at {}", rfc3339(*millis)),
            Moment::Backup(name) => write!(out, " --backup {name}"),
        }
    }
}

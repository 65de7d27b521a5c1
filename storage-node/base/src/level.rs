//! The feature level: which formats a cluster may write, and so which builds can run it.

use serde::{Deserialize, Serialize};
use std::{fmt, str::FromStr};

/// What the nodes of a cluster may write to volumes, to the bucket and to each other. It never falls, and a build supports every level up to its newest.
///
/// | level | what it allows |
/// | --- | --- |
/// | 1 | all data types, tables, tiering and recorded backups |
/// | 2 | the catalog, volumes and cluster documents record their level |
/// | 3 | what the constants of level 3 below name |
/// | 4 | shards that split, and forced recoveries |
/// | 5 | retry marks, locks, and durability settings |
/// | 6 | change streams, and standbys |
/// | 7 | the durable mark of the Raft log always counts |
/// | 8 | backups as objects, new archives, trimming of earlier incarnations, pins on segments |
/// | 9 | tombstones in place of old cluster documents, marks on backups that may lack writes |
/// | 10 | backups record where the log of each shard ends, retention forgets ended processes |
/// | 11 | rows in slabs |
/// | 12 | transactions across shards |
/// | 13 | idle shards log nothing for a change stream, standbys get locks and replies, a table is seeded from another cluster |
/// | 14 | large sorted sets count their members in a tree |
///
/// A change that the previous release cannot read gets a new level, and is used only once the catalog has that level.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
#[serde(transparent)]
pub struct FeatureLevel(pub u32);

impl FeatureLevel {
    /// The level of anything that names none.
    pub const FIRST: FeatureLevel = FeatureLevel(1);
    /// The highest level that this build supports. New clusters and new standalone folders start at it.
    pub const NEWEST: FeatureLevel = FeatureLevel(14);

    /// A sorted set or a stream may keep stale rows, so that a removal of any size is one small entry.
    pub const STALE_ROWS: FeatureLevel = FeatureLevel(3);
    /// A sorted set marks where its members begin and end, so that nobody passes removed ones.
    pub const END_MARKS: FeatureLevel = FeatureLevel(3);
    /// A small hash numbers its fields in the order in which they were added.
    pub const FIELD_ORDER: FeatureLevel = FeatureLevel(3);
    /// A string may be longer than 8 MiB.
    pub const LONG_STRINGS: FeatureLevel = FeatureLevel(3);
    /// ACL categories are exactly those of Redis.
    pub const REDIS_CATEGORIES: FeatureLevel = FeatureLevel(3);
    /// A cursor of SCAN may be a ticket for a key within a hash tag.
    pub const SCAN_TICKETS: FeatureLevel = FeatureLevel(3);
    /// A shard may split, and a tablet may hold keys outside its slots.
    pub const SPLITS: FeatureLevel = FeatureLevel(4);
    /// Stores may be banned, and a shard may go on from one survivor.
    pub const FORCED_RECOVERY: FeatureLevel = FeatureLevel(4);
    /// The entry of a forwarded write carries a mark, so that its node can retry it.
    pub const RETRY_MARKS: FeatureLevel = FeatureLevel(5);
    /// A tablet may hold locks, and the replies of ONCE.
    pub const SIDE_RECORDS: FeatureLevel = FeatureLevel(5);
    /// The catalog says when the writes of each table are acknowledged.
    pub const DURABILITY: FeatureLevel = FeatureLevel(5);
    /// Entries may carry the notes of a change stream, and a table may be a standby.
    pub const CHANGE_STREAMS: FeatureLevel = FeatureLevel(6);
    /// No build opens the store that would not keep the durable mark of its log.
    pub const CHECKED_FILES: FeatureLevel = FeatureLevel(7);
    /// A shard deletes no segment that the child of a split has pinned.
    pub const SEGMENT_PINS: FeatureLevel = FeatureLevel(8);
    /// A forced recovery forks the archive of a child that no cluster document names yet.
    pub const RECOVERY_IN_SPLITS: FeatureLevel = FeatureLevel(8);
    /// An incarnation may abandon its archive, and begin another one.
    pub const NEW_ARCHIVES: FeatureLevel = FeatureLevel(8);
    /// The record of a backup has an object of its own, and cluster documents name it in one line.
    pub const BACKUP_OBJECTS: FeatureLevel = FeatureLevel(8);
    /// A cluster document says what is kept of the earlier incarnations of its path.
    pub const EARLIER_INCARNATIONS: FeatureLevel = FeatureLevel(8);
    /// A cluster document may leave ended tables to an earlier one.
    pub const ENDED_TABLES: FeatureLevel = FeatureLevel(8);
    /// Retention replaces old cluster documents with tombstones, which older builds would report as damage.
    pub const DOCUMENT_TOMBSTONES: FeatureLevel = FeatureLevel(9);
    /// The record of a backup may say that it may lack writes. Older builds refuse the field.
    pub const SHORT_BACKUPS: FeatureLevel = FeatureLevel(9);
    /// The record of a backup says how far the log of each shard must reach.
    pub const BACKUP_ENDS: FeatureLevel = FeatureLevel(10);
    /// Retention drops its entries for processes that ended long ago. Older builds would take their trimmed log for lost.
    pub const FORGOTTEN_LIVES: FeatureLevel = FeatureLevel(10);
    /// The rows of a table may live in slabs in the bucket. Older builds would take them for absent.
    pub const SLABS: FeatureLevel = FeatureLevel(11);
    /// A tablet may hold the intents and commit rows of transactions across shards. Older builds would not hold their keys.
    pub const TRANSACTIONS: FeatureLevel = FeatureLevel(12);
    /// The catalog may give tables quotas. Older builds refuse the field.
    pub const QUOTAS: FeatureLevel = FeatureLevel(12);
    /// Voters keep the time that an idle leader promises to the readers of its stream. Older builds would write below it.
    pub const PROMISES: FeatureLevel = FeatureLevel(13);
    /// Locks and the replies of ONCE have notes, so that a standby gets them.
    pub const MIRRORED_SIDES: FeatureLevel = FeatureLevel(13);
    /// A mirror reports the position of its table, and seldom writes it to idle shards.
    pub const REPORTED_POSITIONS: FeatureLevel = FeatureLevel(13);
    /// The load of a table may be a seed from another cluster's archive. Older builds refuse the field.
    pub const SEEDS: FeatureLevel = FeatureLevel(13);
    /// A large sorted set has parents above its runs. Older builds refuse its record.
    pub const RANK_TREE: FeatureLevel = FeatureLevel(14);

    /// Whether it is left out of encodings, since builds of level 1 refuse the field.
    pub fn is_first(&self) -> bool {
        *self == FeatureLevel::FIRST
    }

    /// Fails if this build does not support it.
    pub fn check(self) -> Result<(), UnsupportedLevel> {
        if self <= FeatureLevel::NEWEST { Ok(()) } else { Err(UnsupportedLevel { found: self, newest: FeatureLevel::NEWEST }) }
    }
}

impl Default for FeatureLevel {
    fn default() -> FeatureLevel {
        FeatureLevel::FIRST
    }
}

impl fmt::Display for FeatureLevel {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

impl FromStr for FeatureLevel {
    type Err = String;

    /// Reads a level that this build supports.
    fn from_str(text: &str) -> Result<FeatureLevel, String> {
        let level = text.parse().ok().map(FeatureLevel).filter(|level| (FeatureLevel::FIRST..=FeatureLevel::NEWEST).contains(level));
        level.ok_or_else(|| format!("this build supports the feature levels {} to {}", FeatureLevel::FIRST, FeatureLevel::NEWEST))
    }
}

/// Data is at a higher level than a build supports.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("it is at feature level {found}, and this build supports up to {newest}: {}", UnsupportedLevel::REMEDY)]
pub struct UnsupportedLevel {
    /// The level of the data.
    pub found: FeatureLevel,
    /// The highest level of the build.
    pub newest: FeatureLevel,
}

impl UnsupportedLevel {
    /// The same in all builds: the operator looks for it in the last message of a pod.
    pub const REMEDY: &str = "use a newer build";
}

//! What a restore takes: the engine's plan without its files and log objects.

use strata_archive::{
    Cut,
    format::documents::{ParentReference, TableDocument},
    read::{
        lineage::{self, LineageError},
        survey::Survey,
    },
    restore::{Outline, Plan, ShardPlan},
};
use strata_base::{FeatureLevel, Hlc, IncarnationId, ShardId, SlotRange, TableId};

/// What a restore takes.
#[derive(Clone, Debug, PartialEq)]
pub struct PlannedRestore {
    /// The incarnation that is restored, and where it lies.
    pub parent: ParentReference,
    /// Its shards, in the order of their tables and slots.
    pub shards: Vec<ShardCut>,
    /// Their tables.
    pub tables: Vec<TableDocument>,
    /// All tables that the archive remembers, with their own lifetimes.
    pub all_tables: Vec<TableDocument>,
    /// The level that nodes must support.
    pub feature_level: FeatureLevel,
    /// The last write that is restored.
    pub last_write: Hlc,
    /// The bucket reaches at least this far. If the wanted moment lies behind it, the archive ends here.
    pub end: Hlc,
    /// See [`Plan::common_end`].
    pub common_end: Hlc,
    /// Bytes of checkpoints, counted once.
    pub file_bytes: u64,
    /// Bytes of log to replay, counted once.
    pub log_bytes: u64,
    /// Other living incarnations below the path, which an explicit restore leaves behind.
    pub others: Vec<IncarnationId>,
    /// The text of its [`Outline`], which saves nodes from planning again.
    pub outline: String,
}

/// A shard to restore.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardCut {
    /// The shard of the parent.
    pub shard: ShardId,
    /// Its table.
    pub table: TableId,
    /// Its slots.
    pub slots: SlotRange,
    /// Where its log ends.
    pub cut: Cut,
    /// What lies behind the cut and cannot be reached: the last index before, and the first behind.
    pub gap: Option<(u64, u64)>,
    /// Bytes of its checkpoint; 0 without one.
    pub file_bytes: u64,
}

impl PlannedRestore {
    /// The summary of a plan that was made from this survey.
    pub fn of(plan: Plan, survey: &Survey) -> PlannedRestore {
        let mut others = match lineage::choose(survey, None) {
            Err(LineageError::AmbiguousLineage { leaves, .. }) => leaves,
            _ => Vec::new(),
        };
        others.retain(|other| *other != plan.parent.incarnation);
        let (last_write, file_bytes, log_bytes) = (plan.last_write(), plan.file_bytes(), plan.log_bytes());
        let outline = Outline::of(&plan).to_text();
        let cut = |shard: ShardPlan| ShardCut {
            shard: shard.shard,
            table: shard.table,
            slots: shard.slots,
            cut: shard.cut,
            gap: shard.gap,
            file_bytes: shard.base.map_or(0, |(_, checkpoint)| checkpoint.size()),
        };
        let mut shards: Vec<ShardCut> = plan.shards.into_iter().map(cut).collect();
        shards.sort_by_key(|shard| (shard.table, shard.slots));
        let described =
            survey.incarnations.get(&plan.parent).and_then(|found| found.newest()).into_iter().flat_map(|newest| &newest.tables);
        PlannedRestore {
            all_tables: described.cloned().collect(),
            parent: plan.parent,
            shards,
            tables: plan.tables,
            feature_level: plan.feature_level,
            last_write,
            end: plan.end.max(last_write),
            common_end: plan.common_end,
            file_bytes,
            log_bytes,
            others,
            outline,
        }
    }

    /// From when until when a transaction across shards may be restored in part. None if none can be.
    pub fn torn(&self) -> Option<(Hlc, Hlc)> {
        (self.common_end < self.last_write).then_some((self.common_end, self.last_write))
    }

    /// The slots of a table's shards. The error is a sentence: this build does not divide a table that way.
    pub fn slots_of(&self, table: TableId) -> Result<Vec<SlotRange>, String> {
        let slots: Vec<SlotRange> = self.shards.iter().filter(|shard| shard.table == table).map(|shard| shard.slots).collect();
        let count: u32 = slots.iter().map(|slots| slots.served_count()).sum();
        if count == u32::from(strata_base::SLOT_COUNT) && SlotRange::cover_all(slots.iter().copied()) {
            return Ok(slots);
        }
        Err(format!("incarnation {} has shards that this version does not support: use a newer version", self.parent.incarnation))
    }
}

/// What cannot be reached behind the cuts, one sentence each.
pub fn gaps(shards: &[ShardCut]) -> Vec<String> {
    let sentence = |shard: &ShardCut| {
        let (before, behind) = shard.gap?;
        Some(format!("shard {} lacks the log entries {} to {}, and all later ones", shard.shard, before + 1, behind - 1))
    };
    shards.iter().filter_map(sentence).collect()
}

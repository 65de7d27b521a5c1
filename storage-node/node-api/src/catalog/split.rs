//! Splits of shards, as the catalog lists them.
//!
//! ```text
//! ordered ──────────────────► published ───────────────────► not listed: finished
//!         the first shard's leader:      the operator:
//!         the child has a leader, and    the halves have dropped each other's keys,
//!         the bucket can restore it      and share no cold value
//! ```

use super::{Catalog, TableShard, TableState};
use serde::{Deserialize, Serialize};
use strata_base::{FeatureLevel, Hlc, ShardId, SlotRange, TableId};

/// Maximum number of shards in a cluster. A restore keeps the first members of all shards in one object of Kubernetes.
pub const SHARDS_MAX: usize = 512;

/// A split that is not finished.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Split {
    /// The table of both halves.
    pub table: TableId,
    /// The shard that splits. It keeps the lower half.
    pub parent: ShardId,
    /// The new shard, which gets the upper half.
    pub child: ShardId,
    /// The slots of the parent before the split.
    pub slots: SlotRange,
    /// None until the split is published.
    pub point: Option<SplitPoint>,
}

/// The entry of the parent's log at which it split. The child's log begins behind it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct SplitPoint {
    /// Its index.
    pub index: u64,
    /// Its term.
    pub term: u64,
    /// Its HLC, which no other entry of commands has.
    pub hlc: Hlc,
}

/// What a replica has left to do after a split; the first that applies.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub enum SplitWork {
    /// Delete the keys of the other half.
    Trimming,
    /// Free the disk space of those keys.
    Compacting,
    /// Upload the child's first checkpoint.
    Checkpointing,
    /// Copy the child's cold values out of the parent's segments.
    CopyingColdValues,
}

impl Split {
    /// Whether a shard is one of the halves.
    pub fn involves(&self, shard: ShardId) -> bool {
        shard == self.parent || shard == self.child
    }
}

impl Catalog {
    /// The split that is not published yet. There is at most one.
    pub fn ordered_split(&self) -> Option<&Split> {
        self.splits.iter().find(|split| split.point.is_none())
    }

    /// Whether a replica with these slots has applied the ordered split of its shard, and can be recovered before that is published.
    pub fn is_recoverable_parent(&self, shard: ShardId, slots: SlotRange) -> bool {
        let halves = self.ordered_split().filter(|split| split.parent == shard).and_then(|split| split.slots.halves());
        self.feature_level >= FeatureLevel::RECOVERY_IN_SPLITS && halves.is_some_and(|(lower, _)| lower == slots)
    }

    /// The child of the first split that a replica with these slots has not applied. None below the feature level that recovers such a replica.
    pub fn missed_child(&self, table: TableId, shard: ShardId, slots: SlotRange) -> Option<ShardId> {
        let (_, upper) = slots.halves().filter(|_| self.feature_level >= FeatureLevel::RECOVERY_IN_SPLITS)?;
        let ordered = self.ordered_split().filter(|split| (split.parent, split.slots) == (shard, slots));
        let published = self.serving_shards(table).iter().find(|listed| listed.slots.first() == upper.first());
        ordered.map(|split| split.child).or(published.map(|listed| listed.shard))
    }

    /// Whether a shard of a table is neither listed nor ordered, although the table serves. Meant for children of splits.
    pub fn lacks_child(&self, table: TableId, child: ShardId) -> bool {
        let listed = self.serving_shards(table);
        let serves = table == TableId::DEFAULT || !listed.is_empty();
        serves && self.split_into(child).is_none() && listed.iter().all(|listed| listed.shard != child)
    }

    /// The unfinished split that makes this shard.
    pub fn split_into(&self, child: ShardId) -> Option<&Split> {
        self.splits.iter().find(|split| split.child == child)
    }

    /// The shards of a serving table, in the order of their slots. Those of the default table are listed from the first split on.
    pub fn serving_shards(&self, id: TableId) -> &[TableShard] {
        if id == TableId::DEFAULT {
            return &self.default_shards;
        }
        self.table(id).filter(|table| table.state == TableState::Serving).map_or(&[], |table| &table.shards)
    }

    /// The next version, which lists the child of the ordered split; none if that is another shard.
    pub fn with_split_published(&self, child: ShardId, point: SplitPoint) -> Option<Catalog> {
        let mut next = Catalog { version: self.version + 1, ..self.clone() };
        let split = next.splits.iter_mut().find(|split| split.child == child && split.point.is_none())?;
        split.point = Some(point);
        let shards =
            next.tables.iter_mut().find(|table| table.id == split.table).map_or(&mut next.default_shards, |table| &mut table.shards);
        let (place, (lower, upper)) = (shards.iter().position(|shard| shard.shard == split.parent)?, split.slots.halves()?);
        shards[place].slots = lower;
        shards.insert(place + 1, TableShard::serving(child, upper));
        Some(next)
    }

    /// Why a shard with these slots cannot split, however long one waits.
    pub fn check_splittable(&self, slots: SlotRange) -> Result<(), String> {
        let named: usize = self.tables.iter().filter(|table| table.state != TableState::Closing).map(|table| table.shards.len()).sum();
        let (level, needed) = (self.feature_level, FeatureLevel::SPLITS);
        Err(match slots.halves() {
            _ if slots == SlotRange::ONE => "it keeps all keys in one slot: use a table with slots: All".to_owned(),
            _ if level < needed => format!("the cluster is at feature level {level}: raise spec.featureLevel to {needed}"),
            None => format!("it has only the slots {slots}: spread its keys over more hash tags"),
            Some(_) if self.default_shards.len() + named >= SHARDS_MAX => {
                format!("a cluster has at most {SHARDS_MAX} shards: lower split.minShards, or raise split.aboveSize")
            }
            Some(_) => return Ok(()),
        })
    }

    /// The part of [`Catalog::check_next`] about splits.
    pub(super) fn check_next_splits(&self, next: &Catalog) -> Result<(), String> {
        let require = |holds: bool, sentence: &str| if holds { Ok(()) } else { Err(sentence.to_owned()) };
        if let Some(split) = self.ordered_split() {
            let stays = next.ordered_split() == Some(split).filter(|_| !next.serving_shards(split.table).is_empty());
            // A parent that was recovered from before its split gets another child.
            let is_recovered = next.recoveries.iter().skip(self.recoveries.len()).any(|recovery| recovery.shard == split.parent);
            let is_renewed = next.ordered_split().is_some_and(|new| *new == Split { child: new.child, ..*split });
            require(stays || (is_recovered && is_renewed), "an ordered split must stay until it is published, or go with its table")?;
        }
        for split in next.splits.iter().filter(|split| !self.splits.contains(split)) {
            next.check_splittable(split.slots).map_err(|why| format!("shard {} cannot split, since {why}", split.parent))?;
            let shards = next.serving_shards(split.table);
            require(shards.contains(&TableShard::serving(split.parent, split.slots)), "only a shard of a serving table can split")?;
            require(shards.iter().all(|shard| shard.shard != split.child), "the child of a split must be a new shard")?;
            let is_unfinished = self.splits.iter().any(|other| other.point.is_some() && other.involves(split.parent));
            let is_alone = next.ordered_split() == Some(split) && !is_unfinished;
            require(is_alone, "another split must finish first")?;
        }
        require(next.splits.iter().filter(|split| split.point.is_none()).count() <= 1, "another split must finish first")?;
        let is_first_list = self.default_shards.is_empty() && next.ordered_split().is_some();
        let is_whole = SlotRange::cover_all(next.default_shards.iter().map(|shard| shard.slots));
        require(if is_first_list { is_whole } else { self.default_shards == next.default_shards }, "the default table has other shards")
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ordered(level: u32, ranges: Vec<SlotRange>) -> (Catalog, Catalog) {
        let before = Catalog { version: 1, feature_level: FeatureLevel(level), ..Catalog::default() };
        let split = Split { table: TableId::DEFAULT, parent: ShardId(0), child: ShardId(999), slots: ranges[0], point: None };
        let default_shards = (0..).zip(ranges).map(|(id, slots)| TableShard::serving(ShardId(id), slots)).collect();
        (before.clone(), Catalog { version: 2, default_shards, splits: vec![split], ..before })
    }

    #[test]
    fn impossible_splits_are_refused_with_their_reason() {
        for (level, ranges, reason) in [
            (3, SlotRange::split_evenly(2), "raise spec.featureLevel to 4"),
            (4, vec![SlotRange::ONE], "keeps all keys in one slot"),
            (4, SlotRange::split_evenly(512), "at most 512 shards"),
            (4, SlotRange::split_evenly(2)[..1].to_vec(), "the default table has other shards"),
        ] {
            let (before, next) = ordered(level, ranges);
            let refusal = before.check_next(&next).expect_err(reason);
            assert!(refusal.contains(reason), "{refusal}");
        }
    }

    #[test]
    fn a_split_is_ordered_published_and_only_then_finished() {
        let (before, ordered) = ordered(4, vec![SlotRange::ALL]);
        assert_eq!(before.check_next(&ordered), Ok(()));
        let finish = |catalog: &Catalog| catalog.check_next(&Catalog { splits: Vec::new(), ..catalog.clone() });
        assert!(finish(&ordered).is_err());
        assert!(ordered.check_next(&Catalog { splits: ordered.splits.repeat(2), ..ordered.clone() }).is_err());
        let point = SplitPoint { index: 9, term: 6, hlc: Hlc::from_millis(1) };
        let published = ordered.with_split_published(ShardId(999), point).expect("it is ordered");
        assert_eq!(Vec::from_iter(published.default_shards.iter().map(|shard| shard.slots)), SlotRange::split_evenly(2));
        assert_eq!(published.with_split_published(ShardId(999), point), None);
        assert_eq!(finish(&published), Ok(()));
    }

    #[test]
    fn a_replica_with_the_old_slots_has_missed_a_child_at_every_stage() {
        let (child, lower) = (ShardId(999), SlotRange::split_evenly(2)[0]);
        let missed = |catalog: &Catalog| [SlotRange::ALL, lower].map(|slots| catalog.missed_child(TableId::DEFAULT, ShardId(0), slots));
        assert_eq!(missed(&ordered(7, vec![SlotRange::ALL]).1), [None, None]);
        let (before, ordered) = ordered(8, vec![SlotRange::ALL]);
        let published = ordered.with_split_published(child, SplitPoint { index: 9, term: 6, hlc: Hlc::ZERO }).expect("it is ordered");
        let finished = Catalog { splits: Vec::new(), ..published.clone() };
        assert!(before.lacks_child(TableId::DEFAULT, child));
        for catalog in [ordered, published, finished] {
            assert_eq!(missed(&catalog), [Some(child), None]);
            assert!(!catalog.lacks_child(TableId::DEFAULT, child));
        }
    }

    #[test]
    fn only_a_recovery_of_its_parent_gives_a_split_another_child() {
        let (_, ordered) = ordered(8, vec![SlotRange::ALL]);
        for (shard, is_allowed) in [(ShardId(0), true), (ShardId(1), false)] {
            let mut next = ordered.clone();
            next.splits[0].child = ShardId(1_000);
            next.recoveries.push(crate::Recovery { shard, shard_epoch: strata_base::Epoch(9), last_write: Hlc::ZERO, fork: None });
            assert_eq!(ordered.check_next(&next).is_ok(), is_allowed);
        }
    }
}

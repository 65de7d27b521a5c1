//! Leaders promise a time up to which every write survives the loss of all disks. The plan of each restore is held to it.

use super::{replicas::ReplicaChecker, restores::check_trimmed, window};
use crate::{
    models::{bucket::START, cluster::Cluster},
    planted::Planted,
    runtime::Context,
    time::MILLI,
    violation::{Check, Violation},
};
use std::collections::BTreeMap;
use strata_archive::restore::{Plan, PlanError, Target};
use strata_base::{ShardId, TableId};

/// The promises of the current incarnation.
#[derive(Default)]
pub(crate) struct PromiseChecker {
    /// The latest moment up to which a shard's leader said that everything survives.
    promised: BTreeMap<ShardId, u64>,
    /// Whether an incarnation was lost that had promised nothing yet, but may have left its first document.
    has_unborn: bool,
}

impl PromiseChecker {
    /// Remembers what leaders promise.
    pub(super) fn record(&mut self, cluster: &Cluster) {
        if cluster.bucket.is_none() {
            return;
        }
        for report in cluster.reports() {
            for shard in report.shards {
                if let Some(archive) = &shard.archive {
                    let promised = self.promised.entry(shard.shard).or_default();
                    *promised = (*promised).max(archive.recovery_latest_millis);
                }
            }
        }
    }

    /// The moment that all shards of the default table have promised, as `recovery.latest` has it.
    pub(crate) fn latest_ms(&self, cluster: &Cluster) -> u64 {
        cluster.shards.iter().map(|(shard, _)| self.promised.get(shard).copied().unwrap_or(0)).min().unwrap_or(0)
    }

    /// Two leaves need a life that was lost before it promised anything.
    pub(crate) fn may_be_ambiguous(&self) -> Result<(), Violation> {
        let is_excused = self.has_unborn;
        is_excused.then_some(()).ok_or_else(|| Check::Bucket.says("two incarnations could go on, and all that were lost had lived"))
    }

    /// Plans the restore after a total loss, and holds the plan to what was promised. None if there is rightly nothing to restore.
    pub(crate) fn plan_restore(
        &mut self,
        cx: &mut Context,
        cluster: &mut Cluster,
        replicas: &ReplicaChecker,
    ) -> Result<Option<Plan>, Violation> {
        let Some(bucket) = &mut cluster.bucket else { return Ok(None) };
        let now_ms = cx.now() / MILLI;
        let plan = match bucket.plan(now_ms, Target::Latest) {
            Ok(plan) => plan,
            // Lost before the first document was written: then nothing was promised.
            Err(error) if error.class() == "NoCluster" && self.promised.values().all(|promised| *promised == 0) => return Ok(None),
            // Lost while the archive was being added, before this shard had promised anything.
            Err(PlanError::Unfinished { shard, .. }) if self.promised.get(&shard).is_none_or(|promised| *promised == 0) => {
                return Ok(None);
            }
            // A child that was lost at once, and whose first document landed when its sibling was planned: people must say which one goes on.
            Err(error) if error.class() == "AmbiguousLineage" => return self.may_be_ambiguous().map(|()| None),
            Err(error) => {
                let promised = &self.promised;
                return Err(Check::Bucket.says(format!("it cannot be restored: {error}; promised was {promised:?}")));
            }
        };
        let promised = std::mem::take(&mut self.promised);
        self.has_unborn |= promised.values().all(|promised| *promised == 0);
        let too_much = if cx.planted == Some(Planted::PromisesTooMuch) { 3_000 } else { 0 };
        let target_ms = promised.values().copied().max().unwrap_or(0).saturating_sub(cx.rng.looks.u64(..20_000));
        let to_earlier = bucket.plan(now_ms, Target::Time(target_ms));
        window::check(bucket.store.inner(), &plan, target_ms, cx.options.trouble_micros)?;
        if cluster.archive.floor_ms > 0 && target_ms >= cluster.archive.floor_ms {
            check_trimmed(target_ms, &to_earlier, &bucket.plan_from_all(now_ms, Target::Time(target_ms)))?;
        }
        // After clocks were set back, a write that follows a promise can carry an earlier time. So only archived entries are owed then.
        let archived = |shard: ShardId| plan.shards.iter().find(|planned| planned.shard == shard).map_or(0, |planned| planned.cut.index);
        let owed = |shard: ShardId| (shard, if cx.options.time_is_sound { u64::MAX } else { archived(shard) });
        let covered = promised.iter().filter(|(_, promised)| **promised >= target_ms).map(|(shard, _)| owed(*shard)).collect();
        // What the plan does not go on with is lost from where it began.
        let began = |shard: ShardId| bucket.first.shard(shard).and_then(|shard| shard.origin).map_or(START, |origin| origin.cut);
        for (shard, promised) in promised {
            let planned = plan.shards.iter().find(|planned| planned.shard == shard);
            // A named table may have been replaced, or never have served: its own client judges which one comes back.
            if planned.is_none() && shard.table_in(bucket.first.incarnation).is_some_and(|table| table != TableId::DEFAULT) {
                continue;
            }
            let cut = planned.map_or_else(|| began(shard), |planned| planned.cut);
            if let Some(sentence) = replicas.broken_promise(shard, cut, promised + too_much, u64::MAX)
                && cx.options.time_is_sound
            {
                return Err(Check::Promise.says(sentence));
            }
        }
        check_plan_to(replicas, target_ms, to_earlier, &covered)?;
        Ok(Some(plan))
    }
}

/// A plan to restore an earlier moment holds nothing later, and of shards that had promised that moment all of the log up to it. What only
/// checkpoints hold has no moments between them: there a plan ends at a gap, and says so. `covered` has those shards, each with its last owed entry.
fn check_plan_to(
    replicas: &ReplicaChecker,
    target_ms: u64,
    plan: Result<Plan, PlanError>,
    covered: &BTreeMap<ShardId, u64>,
) -> Result<(), Violation> {
    let plan = match plan {
        Ok(plan) => plan,
        Err(PlanError::TooEarly { .. } | PlanError::OtherTables { .. }) => return Ok(()),
        Err(error) => return Err(Check::Bucket.says(format!("{target_ms} ms was promised, and cannot be restored: {error}"))),
    };
    for planned in plan.shards {
        if planned.cut.hlc.millis() > target_ms {
            return Err(Check::Bucket.says(format!("a plan for {target_ms} ms has shard {} up to {:?}", planned.shard, planned.cut)));
        }
        let ends_at_gap = planned.gap.is_some_and(|(last, _)| last == planned.cut.index);
        if let Some(index_max) = covered.get(&planned.shard)
            && !ends_at_gap
            && let Some(sentence) = replicas.broken_promise(planned.shard, planned.cut, target_ms, *index_max)
        {
            return Err(Check::Bucket.says(format!("by a plan for {target_ms} ms, {sentence}")));
        }
    }
    Ok(())
}

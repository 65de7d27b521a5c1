//! What can be restored: the latest state of each incarnation and each backup, planned as a restore would plan them.

use super::{BackupRestorable, Depth, Restorable, ShardRestorable, objects::Expected, walk::Findings};
use crate::{
    format::layout::Name,
    read::survey::{Source, Survey},
    restore::{Options, Plan, PlanError, ShardPlan, Target, read_and_plan},
    task::Client,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::IncarnationId;

pub(super) struct Plans<'a> {
    pub(super) client: &'a Client,
    pub(super) lineage: &'a Survey,
    pub(super) findings: &'a mut Findings,
    pub(super) depth: Depth,
}

impl Plans<'_> {
    pub(super) async fn incarnations(&mut self) -> Vec<Restorable> {
        let lineage = self.lineage;
        let mut known: BTreeSet<IncarnationId> = lineage.owner.iter().flat_map(|owner| &owner.incarnations).map(|one| one.id).collect();
        known.retain(|incarnation| lineage.incarnations.get(&lineage.at(*incarnation)).is_some_and(|found| !found.is_expired()));
        let mut incarnations = Vec::new();
        for incarnation in known {
            let plan = self.plan(incarnation, &Target::Latest).await;
            incarnations.push(Restorable { incarnation, shards: plan.map(|plan| plan.shards.iter().map(restorable).collect()) });
        }
        incarnations
    }

    pub(super) async fn backups(&mut self) -> Vec<BackupRestorable> {
        let (lineage, mut backups) = (self.lineage, Vec::new());
        let damaged = self.client.damaged();
        for (at, found) in &lineage.incarnations {
            for backup in found.backups() {
                let bytes = self.plan(at.incarnation, &backup.into()).await.and_then(|plan| bytes_if_whole(&plan));
                let (incarnation, time_ms) = (at.incarnation, backup.time_ms);
                // The pass may have withdrawn what its walk missed, if retention moved meanwhile.
                let mut lost = self.findings.lost_segments.get(&(incarnation, time_ms)).into_iter().flatten().copied();
                let lost_segment = lost.find(|name| self.findings.is_lost(&damaged, at, *name)).map(|name| at.path.key(name));
                backups.push(BackupRestorable { name: backup.name.clone(), incarnation, time_ms, bytes, lost_segment });
            }
        }
        backups.sort_by_key(|backup| backup.time_ms);
        backups
    }

    /// A plan is worth something only if what it needs is there and whole.
    async fn plan(&mut self, incarnation: IncarnationId, target: &Target) -> Result<Plan, String> {
        let options = Options { incarnation: Some(incarnation), ..Options::default() };
        let plan = match read_and_plan(self.client, self.lineage.clone(), target, &options).await {
            Ok(plan) => plan,
            Err(error) => {
                self.findings.missing.extend(if let PlanError::Missing { key } = &error { Some(key.clone()) } else { None });
                return Err(error.to_string());
            }
        };
        for shard in &plan.shards {
            let Some((at, document)) = &shard.base else { continue };
            let source = Source::new(self.client, at.clone());
            let files = document.files.iter().map(|file| Expected::of_file(&source, file)).collect();
            self.findings.check_new(&source, self.depth, files).await;
        }
        let damaged: BTreeMap<String, String> = self.client.damaged().into_iter().map(|((_, key), what)| (key, what)).collect();
        for keys in plan.shards.iter().flat_map(needed_keys) {
            if let Some((key, what)) = damaged.range(keys.clone()).next() {
                return Err(PlanError::Damaged { key: key.clone(), what: what.clone() }.to_string());
            }
            if let Some(key) = self.findings.missing.range(keys).next() {
                return Err(PlanError::Missing { key: key.clone() }.to_string());
            }
        }
        Ok(plan)
    }
}

/// The objects that a shard is restored from. The keys of a life's log sort by their numbers.
fn needed_keys(shard: &ShardPlan) -> Vec<std::ops::RangeInclusive<String>> {
    let files = shard.base.iter().flat_map(|(at, document)| {
        document.files.iter().map(|file| at.path.key(Name::File(at.incarnation, file.object, file.kind()))).map(|key| key.clone()..=key)
    });
    let log = shard.steps.iter().map(|step| {
        let first = step.place.object;
        step.place.key()..=step.place.at.path.key(Name::Log(first.incarnation, first.life, step.last_seq))
    });
    files.chain(log).collect()
}

fn restorable(shard: &ShardPlan) -> ShardRestorable {
    ShardRestorable { shard: shard.shard, index: shard.cut.index, last_write_ms: shard.cut.hlc.millis(), gap: shard.gap }
}

/// A backup whose log ends at a gap is not what was backed up.
fn bytes_if_whole(plan: &Plan) -> Result<u64, String> {
    match plan.shards.iter().find(|shard| shard.gap.is_some()) {
        Some(torn) => Err(format!(
            "the log of shard {} has a gap after entry {}, so writes may be missing; put back the lost log objects, or accept that \
             and restore with --restore-to-latest or onTargetBeyondEnd: RestoreToLatest",
            torn.shard, torn.cut.index
        )),
        None => Ok(plan.file_bytes() + plan.log_bytes()),
    }
}

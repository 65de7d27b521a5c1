//! Marks the backups that [may be short](Backup::may_be_short), before a trim takes away the signs.
//!
//! This concerns only records without [ends](Backup::ends): no trim hides that a log falls short of these.
//!
//! A record names the lost objects amid a log. But no later object tells of the lost end of a log. It has only these signs:
//!
//! | sign | restores cease to see it when |
//! | --- | --- |
//! | a hole in the indexes of a shard | a trim passes a checkpoint of the backup, or the floor the end of that table: trims leave holes too |
//! | the seal of a life | the life counts no more |
//!
//! So at these times a review plans the backup as a restore would, unless it has read every life beyond the backup and none can have
//! been dropped. Below [`FeatureLevel::SHORT_BACKUPS`] a record has no mark, so the review keeps the sign: it raises the floor
//! and trims nothing.

use super::Subject;
use crate::{
    format::{
        documents::{Backup, Retention},
        layout::LifeId,
    },
    limits::CLOCK_ERROR_MS,
    read::{
        lineage::choose,
        survey::{Source, Survey, read_lineage},
    },
    restore::{Options, Target, read_and_plan},
};
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, Hlc};

/// A life may have had objects behind those that a review has read. Even its seal does not count those that were lost before it was made.
pub(super) struct OpenEnd {
    /// The life, if its seal counts such objects.
    pub(super) sealed: Option<LifeId>,
    /// Whether the life counts no more after this review.
    pub(super) is_dropped: bool,
    /// Those objects are no older than this.
    pub(super) from: Hlc,
}

impl OpenEnd {
    /// Stands for the lives whose log was not read.
    pub(super) const UNKNOWN: OpenEnd = OpenEnd { sealed: None, is_dropped: false, from: Hlc::ZERO };

    fn may_hold(&self, backup: &Backup) -> bool {
        self.from.millis() <= backup.recorded_ms + CLOCK_ERROR_MS
    }

    fn takes_seal_from(&self, backup: &Backup) -> bool {
        self.is_dropped && self.sealed.is_some() && self.may_hold(backup)
    }
}

/// Marks the `reviewed` backups that a restore refuses today, or plans with a gap. `before` has the same ones, and lacks the trim. An error is
/// the obstacle for which that trim must be given up.
pub(super) async fn mark(
    source: &Source,
    subject: &Subject,
    ends: &[OpenEnd],
    before: &Retention,
    reviewed: &mut Retention,
) -> Result<(), String> {
    // Backups of one moment have one plan.
    let mut due: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (place, backup) in reviewed.backups.iter().enumerate() {
        // An unread record names no shard.
        let needs_signs = backup.checkpoints.keys().any(|shard| !backup.ends.contains_key(shard));
        if needs_signs && !backup.may_be_short && may_lose_sign(subject, ends, before, reviewed, place) {
            due.entry(backup.time_ms).or_default().push(place);
        }
    }
    if due.is_empty() {
        return Ok(());
    }
    let mut lineage = read_documents(source).await?;
    for places in due.into_values() {
        let backup = &before.backups[places[0]];
        if flaw(source.clone(), lineage.clone(), backup.into()).await.is_none() {
            continue;
        }
        // A mark stays for good, so one wrong answer of the store must not cause it.
        lineage = read_documents(source).await?;
        let Some(why) = flaw(source.clone(), lineage.clone(), backup.into()).await else { continue };
        if subject.document.feature_level() >= FeatureLevel::SHORT_BACKUPS {
            places.into_iter().for_each(|place| reviewed.backups[place].may_be_short = true);
            continue;
        }
        // Once the seal is out of sight, no later review would plan the backup before it hides a hole.
        let loses_seal = ends.iter().any(|end| end.takes_seal_from(backup));
        if loses_seal || flaw(source.clone(), after_trim(source, lineage.clone(), reviewed), backup.into()).await.is_none() {
            let (name, remedy) = (&backup.name, "repair or delete that backup, or raise the feature level to 9");
            return Err(format!("the backup {name} may lack writes ({why}), so no checkpoint and no log is deleted: {remedy}"));
        }
    }
    Ok(())
}

fn may_lose_sign(subject: &Subject, ends: &[OpenEnd], before: &Retention, reviewed: &Retention, place: usize) -> bool {
    let (document, old, new) = (&subject.document, &before.backups[place], &reviewed.backups[place]);
    let ends_now = |shard| document.has_ended(shard, subject.floor_ms) && !document.has_ended(shard, document.floor_ms());
    // The restores of older builds lose the signs earlier: a hole with the floor, and a seal with the last entry that its life wrote.
    let hides_holes = (document.floor_ms()..subject.floor_ms).contains(&old.time_ms)
        || (!before.has_passed(old) && (reviewed.has_passed(new) || old.checkpoints.keys().copied().any(ends_now)));
    let may_rest_on = |life: LifeId| new.log.contains_key(&life) || new.checkpoints != old.checkpoints;
    ends.iter().any(|end| end.takes_seal_from(old) || (end.may_hold(old) && (hides_holes || end.sealed.is_some_and(may_rest_on))))
}

/// Reads the lineage. Damage to it fails every plan, and says nothing about a backup.
async fn read_documents(source: &Source) -> Result<Survey, String> {
    let mut lineage = read_lineage(&source.client, source.at.place.clone(), source.at.path.clone()).await;
    choose(&lineage, Some(source.at.incarnation)).map_err(|error| {
        format!(
            "backups cannot be checked ({error}), so no checkpoint and no log is deleted: put back what strata-node verify-bucket names"
        )
    })?;
    // No backup needs a parent. But a plan that lacks a checkpoint would wait for the parent's bucket, which may be gone.
    for document in lineage.incarnations.values_mut().flat_map(|found| found.clusters.values_mut()) {
        document.parent = None;
    }
    Ok(lineage)
}

/// The lineage that a restore would find once the review is agreed.
fn after_trim(source: &Source, mut lineage: Survey, reviewed: &Retention) -> Survey {
    if let Some(newest) = lineage.incarnations.get_mut(&source.at).and_then(|found| found.clusters.values_mut().next_back()) {
        newest.retention = Some(reviewed.clone());
    }
    lineage
}

/// The refusal or the gap of a restore, if any. The future is boxed, since that of a plan is large and deeply nested.
fn flaw(source: Source, lineage: Survey, target: Target) -> BoxFuture<'static, Option<String>> {
    Box::pin(async move {
        let options = Options { incarnation: Some(source.at.incarnation), omits_files: true, ..Options::default() };
        match read_and_plan(&source.client, lineage, &target, &options).await {
            Ok(plan) => {
                plan.shards.iter().find(|shard| shard.gap.is_some()).map(|torn| format!("the log of shard {} has a gap", torn.shard))
            }
            Err(error) => Some(error.to_string()),
        }
    })
}

#[cfg(test)]
mod tests;

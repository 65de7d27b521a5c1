//! Marks the backups that [may be short](Backup::may_be_short), before a trim takes away the signs.
//!
//! A record names the lost objects amid a log. But no later object tells of the lost end of a log. It has only these signs:
//!
//! | sign | restores cease to see it when |
//! | --- | --- |
//! | a hole in the indexes of a shard | the floor passes the backup, since trims leave holes too |
//! | the seal of the life that wrote the backup's last entry | the life counts no more, or a later checkpoint replaces that entry |
//!
//! So at these times a review plans the backup as a restore would, unless it has read every life beyond the backup.

use super::Subject;
use crate::{
    format::{documents::Backup, layout::LifeId},
    limits::CLOCK_ERROR_MS,
    read::survey::{Source, Survey, read_lineage},
    restore::{Options, Target, read_and_plan},
};
use futures_util::future::BoxFuture;
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, Hlc};

/// A life that may have had objects behind those that a review has read.
pub(super) struct OpenEnd {
    /// The life, if it has a seal.
    pub(super) sealed: Option<LifeId>,
    /// Those objects are no older than this.
    pub(super) from: Hlc,
}

impl OpenEnd {
    /// Stands for all lives, if no log was read.
    pub(super) const UNKNOWN: OpenEnd = OpenEnd { sealed: None, from: Hlc::ZERO };
}

/// Marks the `reviewed` backups that a restore refuses today, or plans with a gap. `before` are the same ones as they were agreed.
pub(super) async fn mark(source: &Source, subject: &Subject, ends: &[OpenEnd], before: &[Backup], reviewed: &mut [Backup]) {
    // Backups of one moment have one plan.
    let mut due: BTreeMap<u64, Vec<usize>> = BTreeMap::new();
    for (place, backup) in reviewed.iter().enumerate() {
        if !backup.may_be_short && backup.unread().is_none() && may_lose_sign(subject, ends, &before[place], backup) {
            due.entry(backup.time_ms).or_default().push(place);
        }
    }
    if due.is_empty() || subject.document.feature_level() < FeatureLevel::SHORT_BACKUPS {
        return;
    }
    let lineage = without_parents(read_lineage(&source.client, subject.place.clone(), subject.layout.clone()).await);
    for places in due.into_values() {
        if !is_whole(source.clone(), lineage.clone(), Target::from(&before[places[0]])).await {
            places.into_iter().for_each(|place| reviewed[place].may_be_short = true);
        }
    }
}

fn may_lose_sign(subject: &Subject, ends: &[OpenEnd], before: &Backup, reviewed: &Backup) -> bool {
    let is_passed = (subject.document.floor_ms()..subject.floor_ms).contains(&before.time_ms);
    let may_rest_on = |life: LifeId| reviewed.log.contains_key(&life) || reviewed.checkpoints != before.checkpoints;
    ends.iter().any(|end| end.from.millis() <= before.recorded_ms + CLOCK_ERROR_MS && (is_passed || end.sealed.is_some_and(may_rest_on)))
}

/// No backup needs a parent. But a plan that lacks a checkpoint would wait for the parent's bucket, which may be gone.
fn without_parents(mut lineage: Survey) -> Survey {
    for document in lineage.incarnations.values_mut().flat_map(|found| found.clusters.values_mut()) {
        document.parent = None;
    }
    lineage
}

/// The future is boxed, since that of a plan is large and deeply nested.
fn is_whole(source: Source, lineage: Survey, target: Target) -> BoxFuture<'static, bool> {
    Box::pin(async move {
        let options = Options { incarnation: Some(source.at.incarnation), omits_files: true, ..Options::default() };
        let planned = read_and_plan(&source.client, lineage, &target, &options).await;
        planned.is_ok_and(|plan| plan.shards.iter().all(|shard| shard.gap.is_none()))
    })
}

#[cfg(test)]
mod tests;

//! `status.cleanup`: everything that holds the floor or the cleanup back.
//!
//! No sentence contains the current time, since every change of the status starts a pass.

use super::{
    began, earlier, holds, is_elsewhere, is_reading, kept_until_millis, millis, needed_since, path_holder, readers, retention_millis,
    unrecorded,
};
use crate::{life::Life, observation::Observation, state::OperatorState, tables};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::ResourceExt;
use strata_crds::{CleanupStatus, Hold, HoldState, HoldStatus, JobPhase, KVBackup, KVRestore, time_of_millis};
use strata_node_api::{ArchiveReport, OrderKind};

/// Maximum number of restores, and of backups, that the status names.
const NAMED_MAX: usize = 5;

/// How long a cleanup may be due before the status says so, in milliseconds.
const OVERDUE_MILLIS: u64 = 3_600_000;

/// Begins each sentence about what a node has found in the bucket.
const FOUND: &str = "last cleanup: ";

/// None if no hold is declared and nothing holds the cleanup back.
pub(in crate::decide) fn cleanup_status(seen: &Observation, state: &OperatorState) -> Option<CleanupStatus> {
    let life = Life::of(state);
    let archive = path_holder(seen, &life).map(|(.., archive)| archive);
    let state_of = |hold: &Hold| holds::state(hold, seen, &life, archive);
    let mut held_by = Vec::new();
    if let Some(retention_millis) = retention_millis(seen) {
        held_by.extend(holds::in_force(seen).map(|hold| of_hold(hold, state_of(hold), seen)));
        match archive {
            _ if state.plan.adding => held_by.push("the archive is being added, and waits for its first checkpoints".to_owned()),
            None => held_by.push("no node reports that it leads the first shard and owns the archive's path".to_owned()),
            Some(archive) => tell_floor(seen, &life, archive, retention_millis, &mut held_by),
        }
    }
    held_by.extend(obstacles(seen, archive));
    held_by.extend(archive.map(|archive| earlier_backups(seen, archive)).unwrap_or_default());
    held_by.extend(earlier::missing_setting(seen).map(|what| format!("spec.archive.trimEarlierIncarnations has no effect without {what}")));
    let before = seen.cluster.status.as_ref().and_then(|status| status.cleanup.as_ref()?.held_since.clone());
    let held_since = (!held_by.is_empty()).then(|| before.unwrap_or(Time(seen.now)));
    let holds = holds::declared(seen).map(|hold| HoldStatus { name: hold.name.clone(), state: state_of(hold) }).collect();
    let status = CleanupStatus { held_by, held_since, holds };
    (status != CleanupStatus::default()).then_some(status)
}

/// What the cleanup has met. A new leader cannot tell before its first review, so until then the status keeps the last findings.
fn obstacles(seen: &Observation, archive: Option<&ArchiveReport>) -> Vec<String> {
    if let Some(reported) = archive.and_then(|archive| archive.obstacles.as_ref()) {
        let marked = |text: &String| if text == ArchiveReport::SLOW_CLEANUP { text.clone() } else { format!("{FOUND}{text}") };
        return reported.iter().map(marked).collect();
    }
    let before = seen.cluster.status.as_ref().and_then(|status| status.cleanup.as_ref()).filter(|_| retention_millis(seen).is_some());
    before.into_iter().flat_map(|cleanup| &cleanup.held_by).filter(|text| text.starts_with(FOUND)).cloned().collect()
}

/// Names the KVBackups of the incarnations that the cleanup has left alone. Nodes know only the incarnations.
fn earlier_backups(seen: &Observation, archive: &ArchiveReport) -> Vec<String> {
    let sentences = earlier::unrecorded(seen, archive).into_iter().filter_map(|backup| {
        let (name, id) = (backup.name_any(), backup.status.as_ref()?.incarnation.as_deref()?);
        let is_spared = archive.obstacles.as_ref()?.iter().any(|text| text.contains(id));
        is_spared.then(|| format!("KVBackup {name} keeps all of incarnation {id}: delete it once you do not need it"))
    });
    first_few(sentences.collect(), "KVBackups")
}

/// Adds what keeps the floor from following the retention.
fn tell_floor(seen: &Observation, life: &Life, archive: &ArchiveReport, retention_millis: u64, held_by: &mut Vec<String>) {
    let wanted = millis(&Time(seen.now)).saturating_sub(retention_millis);
    let is_older = |needed: Option<u64>| needed.is_some_and(|needed| needed < wanted);
    let restores = readers(seen).filter(|restore| is_reading(restore) || is_older(needed_since(restore, archive)));
    held_by.extend(first_few(restores.map(of_restore).collect(), "KVRestores"));
    // A new leader reports no records until it has read its cluster document back.
    let may_be_recorded =
        |backup: &KVBackup| archive.backups.is_empty() && backup.status.as_ref().is_some_and(|status| status.phase == JobPhase::Complete);
    let backups = unrecorded(seen, life, archive).into_iter().filter(|backup| is_older(began(backup)) && !may_be_recorded(backup));
    held_by.extend(first_few(backups.map(of_backup).collect(), "KVBackups"));
    if let Some(split) = tables::catalog(seen).ordered_split() {
        held_by.push(format!("the split of shard {} is not in the bucket yet: see status.splits", split.parent));
    }
    // This also catches causes that nobody names, such as a leader that changes before each review ends.
    if held_by.is_empty() && wanted.saturating_sub(archive.floor_millis) > retention_millis / OrderKind::TRIMS + OVERDUE_MILLIS {
        held_by.push("a cleanup is overdue: if this lasts, check status.problems and the log of the first shard's leader".to_owned());
    }
}

/// Sorts, since caches list objects in any order.
fn first_few(mut sentences: Vec<String>, kind: &str) -> Vec<String> {
    sentences.sort();
    let others = sentences.len().saturating_sub(NAMED_MAX);
    sentences.truncate(NAMED_MAX);
    sentences.extend((others > 0).then(|| format!("{others} more {kind}")));
    sentences
}

fn of_hold(hold: &Hold, state: HoldState, seen: &Observation) -> String {
    let is_abandoned = seen.backups.iter().any(|backup| backup.metadata.name == hold.backup && is_elsewhere(backup, seen));
    let remark = match state {
        HoldState::TooLate if is_abandoned => {
            ", but its backup is in another archive, which this cluster does not clean up: remove the hold"
        }
        HoldState::TooLate if hold.backup.is_some() => ", but the archive has no such backup: check the name, or restore another one",
        HoldState::TooLate => ", but came too late: the archive no longer keeps its state; if its restore fails, restore a later one",
        _ => ": remove it once its clone is independent",
    };
    format!("hold {} pauses the cleanup until {}{remark}", hold.name, hold.expires.0)
}

fn of_restore(restore: &KVRestore) -> String {
    let name = restore.name_any();
    let is_unused = restore.status.as_ref().is_some_and(|status| status.source_unused_since.is_some());
    match kept_until_millis(restore) {
        Some(end) => format!("KVRestore {name} keeps its target until {}", time_of_millis(end).0),
        None if is_unused => format!("KVRestore {name} keeps its target for a cluster: delete it if you will not use it"),
        None => format!("KVRestore {name} needs the archive until its cluster is independent: see its status"),
    }
}

fn of_backup(backup: &KVBackup) -> String {
    format!(
        "KVBackup {} is not recorded in the bucket, so everything since it began stays: see its status, or delete it",
        backup.name_any()
    )
}

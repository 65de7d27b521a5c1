//! `spec.archive.holds`: readers in other namespaces and regions, declared by whoever may edit the source.
//!
//! Nodes report only what the current incarnation keeps. For a hold on another one the operator plans the restore, in the passes after it has
//! paused the cleanup. The status keeps the result until the spec is edited.

use super::{is_elsewhere, millis, path_holder};
use crate::{
    bucket::{Ask, Inquiry, Moment, Question},
    life::Life,
    observation::Observation,
    origin,
};
use strata_archive::{read::lineage::LineageError, restore::PlanError};
use strata_crds::{CleanupStatus, Hold, HoldState, KVBackup};
use strata_node_api::ArchiveReport;

pub(super) fn declared(seen: &Observation) -> impl Iterator<Item = &Hold> {
    seen.cluster.spec.archive.iter().flat_map(|archive| &archive.holds)
}

/// The holds that have not expired. A late one counts: what is left may be all that its reader still needs.
pub(super) fn in_force(seen: &Observation) -> impl Iterator<Item = &Hold> {
    declared(seen).filter(move |hold| seen.now < hold.expires.0)
}

/// `archive` is the report of the node that cleans up.
pub(super) fn state(hold: &Hold, seen: &Observation, life: &Life, archive: Option<&ArchiveReport>) -> HoldState {
    match archive {
        _ if hold.expires.0 <= seen.now => HoldState::Expired,
        None => HoldState::Pending,
        Some(_) if is_earlier(hold, life) => state_in_bucket(hold, seen),
        Some(archive) if is_late(hold, seen, archive) => HoldState::TooLate,
        Some(_) => HoldState::Active,
    }
}

fn is_late(hold: &Hold, seen: &Observation, archive: &ArchiveReport) -> bool {
    match &hold.backup {
        Some(name) => {
            let is_recorded = archive.backups.iter().any(|record| record.name == *name);
            !is_recorded && backup_of(hold, seen).is_none()
        }
        None => hold.time.as_ref().is_some_and(|time| millis(time) < archive.floor_millis),
    }
}

/// The KVBackup that a hold names, unless it is of another archive.
fn backup_of<'a>(hold: &Hold, seen: &'a Observation) -> Option<&'a KVBackup> {
    seen.backups.iter().find(|backup| backup.metadata.name == hold.backup && !is_elsewhere(backup, seen))
}

fn is_earlier(hold: &Hold, life: &Life) -> bool {
    hold.incarnation.as_ref().is_some_and(|incarnation| *incarnation != life.incarnation.to_string())
}

/// The last `status.cleanup`, without the states of holds that may have been edited since.
pub(in crate::decide) fn last_cleanup(seen: &Observation) -> Option<CleanupStatus> {
    let status = seen.cluster.status.as_ref()?;
    let mut cleanup = status.cleanup.clone()?;
    if status.observed_generation != seen.cluster.metadata.generation.unwrap_or_default() {
        cleanup.holds.clear();
    }
    Some(cleanup)
}

fn last_state(hold: &Hold, seen: &Observation) -> Option<HoldState> {
    declared(seen).zip(last_cleanup(seen)?.holds).find(|(other, _)| *other == hold).map(|(_, last)| last.state)
}

/// What to ask the bucket. Holds take turns, since all clusters share a few inquiries.
pub(in crate::decide) fn question(seen: &Observation, life: &Life) -> Option<Question> {
    path_holder(seen, life)?;
    let hold = in_force(seen).find(|hold| is_earlier(hold, life) && last_state(hold, seen) == Some(HoldState::Pending))?;
    question_of(hold, seen).filter(|question| !seen.answers.contains_key(question))
}

/// The plan that the hold's reader makes. None if the hold's incarnation is no id.
fn question_of(hold: &Hold, seen: &Observation) -> Option<Question> {
    let incarnation = hold.incarnation.as_ref()?.parse().ok()?;
    // The bucket may have no record of an old backup.
    let backup = backup_of(hold, seen).and_then(|backup| backup.status.as_ref());
    let contents = backup.filter(|status| status.incarnation == hold.incarnation).and_then(origin::backup_contents);
    let moment = match (&hold.backup, contents) {
        (Some(_), Some((until_millis, checkpoints))) => {
            Moment::Backup { checkpoints, ends: backup.map(origin::backup_ends).unwrap_or_default(), until_millis }
        }
        (Some(name), None) => Moment::Named(name.clone()),
        (None, _) => hold.time.as_ref().map_or(Moment::Latest, |time| Moment::Time(millis(time))),
    };
    Some(Question { ask: Ask::Plan { moment, incarnation: Some(incarnation) }, ..origin::document_question(seen, incarnation)? })
}

fn state_in_bucket(hold: &Hold, seen: &Observation) -> HoldState {
    let Some(question) = question_of(hold, seen) else { return HoldState::TooLate };
    match seen.answers.get(&question) {
        Some(Inquiry::Found(found)) if matches!(&found.plan, Some(Err(error)) if is_gone(hold, error)) => HoldState::TooLate,
        Some(Inquiry::Found(_)) => HoldState::Active,
        Some(Inquiry::Reading(_)) | None => last_state(hold, seen).filter(|last| *last != HoldState::Expired).unwrap_or(HoldState::Pending),
    }
}

/// Damage may be repaired, while the status keeps this verdict. The restore reports it, as it does for the current incarnation.
fn is_gone(hold: &Hold, error: &PlanError) -> bool {
    match error {
        PlanError::Damaged { .. } | PlanError::Lineage(LineageError::Damaged { .. }) | PlanError::Level(_) => false,
        // A KVBackup may outlive its checkpoints.
        PlanError::Missing { .. } => hold.backup.is_some(),
        _ => true,
    }
}

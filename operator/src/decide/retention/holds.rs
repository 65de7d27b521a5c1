//! `spec.archive.holds`: readers in other namespaces and regions, declared by whoever may edit the source.

use super::millis;
use crate::{life::Life, observation::Observation};
use strata_crds::{Hold, HoldState};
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
        Some(archive) if is_late(hold, seen, life, archive) => HoldState::TooLate,
        Some(_) => HoldState::Active,
    }
}

fn is_late(hold: &Hold, seen: &Observation, life: &Life, archive: &ArchiveReport) -> bool {
    // The report describes only the current incarnation.
    if hold.incarnation.as_ref().is_some_and(|incarnation| *incarnation != life.incarnation.to_string()) {
        return false;
    }
    match &hold.backup {
        Some(name) => {
            let is_recorded = archive.backups.iter().any(|record| record.name == *name);
            !is_recorded && seen.backups.iter().all(|backup| backup.metadata.name != hold.backup)
        }
        None => hold.time.as_ref().is_some_and(|time| millis(time) < archive.floor_millis),
    }
}

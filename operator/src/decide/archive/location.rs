//! `status.archive`: the archive's id, and the store and path that nodes are given.
//!
//! The API server takes a new path with any edit of `abandon`, and nodes archive nothing at a path that lacks their archive. So the status
//! remembers where the archive works, and pods, backups and restores follow the status.
//!
//! ```text
//! neither         the spec counts, so a path that has never worked can be corrected
//! location        a node has archived there, and the spec no longer counts
//! nextLocation    the abandonment has passed its checks, and nodes restart; back to location if it is withdrawn or refused
//! ```

use super::abandon::{self, Held};
use crate::{
    decide::{add_archive, begin, status},
    life::{self, Life},
    observation::Observation,
    origin, view,
};
use strata_crds::{ArchiveLocation, ArchiveStatus, ErrorClass, KVClusterStatus};
use strata_node_api::ClaimState;
use strata_planner::bootstrap::{self, Bootstrap, BootstrapWait, BucketFact};

/// The store and the path of the spec.
pub(super) fn declared(seen: &Observation) -> Option<ArchiveLocation> {
    let object_store = seen.cluster.spec.archive.as_ref()?.object_store_ref.name.clone();
    Some(ArchiveLocation { object_store, path: origin::declared_path(&seen.cluster) })
}

/// The location that nodes are given, if the spec names another.
pub(super) fn kept(seen: &Observation) -> Option<&ArchiveLocation> {
    seen.cluster.archive_location().filter(|used| declared(seen).as_ref() != Some(*used))
}

/// The next `status.archive`.
pub(in crate::decide) fn archive_status(seen: &Observation) -> Option<ArchiveStatus> {
    let spec = seen.cluster.spec.archive.as_ref()?;
    let last = seen.cluster.status.as_ref().and_then(|last| last.archive.clone());
    // A restore must not begin at one location on pods that have another.
    let Some(state) = seen.state().filter(|state| !begin::is_over(seen, state)) else { return last };
    let life = Life::of(state);
    let id = abandon::id(seen, &life);
    let mut now = last.filter(|last| last.id == id).unwrap_or_else(|| {
        let abandoned = spec.abandon.clone().filter(|named| *named != id);
        ArchiveStatus { id, abandoned, location: kept(seen).cloned(), next_location: None }
    });
    let wanted = declared(seen);
    if now.location.is_none() && is_working(seen, &life) {
        now.location.clone_from(&wanted);
    }
    let is_asked = now.location.is_some() && now.location != wanted && abandon::is_declared(seen, &life);
    let is_accepted = is_asked
        && match abandon::check(seen, &life) {
            Ok(()) => true,
            Err(Held::Refused(..)) => false,
            // A silent node or a failed request must not turn the rollout around.
            Err(Held::Until(_) | Held::Reading | Held::Failing(..)) => now.next_location == wanted,
        };
    now.next_location = wanted.filter(|_| is_accepted);
    Some(now)
}

/// Whether a node with the declared settings has found the current archive in its bucket.
fn is_working(seen: &Observation, life: &Life) -> bool {
    let epoch = abandon::current_epoch(seen, life);
    let archives = life::ours(seen, life).filter_map(|(_, report)| report.archive.as_ref());
    let mut owners = archives.filter(|archive| archive.epoch == epoch && archive.claim == ClaimState::Taken);
    owners.any(|archive| archive.is_published && !archive.is_unchecked && archive.problem.is_none()) && !add_archive::is_rolling_out(seen)
}

/// Reports an id or a location in the spec that has no effect, since `abandon` does not name the archive.
pub(super) fn tell_ignored(seen: &Observation, told: &mut KVClusterStatus) {
    let (Some(spec), Some(ArchiveStatus { id, abandoned, location, .. })) = (&seen.cluster.spec.archive, &told.archive) else { return };
    let wrong = spec.abandon.as_ref().filter(|_| spec.abandon != *abandoned);
    let message = match (location.as_ref().filter(|_| *location != declared(seen)), wrong) {
        (Some(ArchiveLocation { object_store, path }), _) => format!(
            "the archive stays at {path} in the KVObjectStore {object_store}, since spec.archive.abandon is not its id: set that field to \
             \"{id}\" to begin a new archive, or change it together with putting path and objectStoreRef back"
        ),
        (None, Some(named)) => {
            format!("spec.archive.abandon is \"{named}\", but the archive's id is \"{id}\": correct the field, or remove it")
        }
        (None, None) => return,
    };
    status::problem(seen, told, ErrorClass::ReferenceMissing, message, false);
}

/// Reports a location in the spec that has no effect, since no volume is left from which a new archive could begin.
pub(in crate::decide) fn tell_ignored_after_loss(seen: &Observation, told: &mut KVClusterStatus) {
    // A silent or quarantined pod may hold data, which the remedy could delete. Only without any does the choice wait for the bucket.
    let is_lost = bootstrap::decide(&view::bootstrap_view(seen, BucketFact::Reading)) == Bootstrap::Wait(BootstrapWait::Reading);
    let Some(ArchiveLocation { object_store, path }) = kept(seen).filter(|_| is_lost) else { return };
    let message = format!(
        "the edited path or objectStoreRef of spec.archive is ignored, since a cluster without its volumes starts from {path} in the \
         KVObjectStore {object_store}: to start from the edited location, delete the KVCluster and apply it again; otherwise revert the edit"
    );
    status::problem(seen, told, ErrorClass::ReferenceMissing, message, false);
}

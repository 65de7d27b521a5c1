//! What keeps a cluster at rest from loading the API server: decisions that may follow from cached objects, and statuses that are not worth a write.

use crate::{
    decision::{Act, Decision},
    limits::{RECOVERY_BUSY_SECONDS_MAX, RECOVERY_IDLE_SECONDS_MAX},
    observation::Observation,
};
use k8s_openapi::jiff::SignedDuration;
use strata_crds::{ErrorClass, KVCluster, KVClusterStatus, RecoveryStatus, TieringStatus};
use strata_node_api::OrderKind;

/// Whether a cached KVCluster shows that its pass needs live objects: it was edited, or its problem is about objects that no cache holds.
pub fn needs_live_objects(cluster: &KVCluster) -> bool {
    let Some(status) = &cluster.status else { return true };
    cluster.metadata.generation != Some(status.observed_generation)
        || status.problems.iter().any(|problem| problem.class == ErrorClass::NameConflict)
}

/// Whether a decision neither begins nor destroys anything, and so does no harm if it was made from objects that are a moment old.
pub fn is_routine(seen: &Observation, decision: &Decision) -> bool {
    let identity = |status: &KVClusterStatus| (status.cluster_id.clone(), status.incarnation.clone(), status.phase);
    seen.cluster.status.as_ref().map(identity) == Some(identity(&decision.status)) && decision.acts.iter().all(|act| is_repeated(seen, act))
}

/// Whether an act is one of the orders that are given at every pass.
fn is_repeated(seen: &Observation, act: &Act) -> bool {
    let Act::Order { pod, order, .. } = act else { return false };
    match &order.order {
        // A release takes effect only when it is repeated throughout its grace, which no watch lags by.
        OrderKind::Directory { .. } | OrderKind::OpenArchive { .. } | OrderKind::ReleaseBackup { .. } => true,
        // A node removes nothing until a whole step can go.
        OrderKind::TrimArchive { before_millis, retention_millis, .. } => {
            let archive = seen.reports.get(pod).and_then(|report| report.archive.as_ref());
            archive.is_some_and(|archive| *before_millis <= archive.floor_millis.saturating_add(retention_millis / OrderKind::TRIMS))
        }
        _ => false,
    }
}

/// Whether a status is to be written. `recovery.latest` and the positions of standbys move all the time, even without writes, and alone are news only now and then.
pub fn is_news(seen: &Observation, status: &KVClusterStatus) -> bool {
    let Some(old) = &seen.cluster.status else { return true };
    let is_steady = old.mirror.as_ref().zip(status.mirror.as_ref()).is_some_and(|(written, now)| !super::mirror::has_moved(written, now));
    // The id and the location can wait for the next write. An older CRD drops them, so they would be news in every pass.
    let next_location = |of: &KVClusterStatus| of.archive.as_ref().and_then(|archive| archive.next_location.clone());
    let archive = if next_location(old) == next_location(status) { old.archive.clone() } else { status.archive.clone() };
    // So can the counts that each command may change, and the other fields of tiering that an older CRD lacks.
    let tiering = status.tiering.clone().map(|now| {
        let TieringStatus { hot_keys, cold_rows, counted_shards, row_tables, requests, .. } = old.tiering.as_ref().unwrap_or(&now).clone();
        TieringStatus { hot_keys, cold_rows, counted_shards, row_tables, requests, ..now }
    });
    let status =
        &KVClusterStatus { archive, tiering, mirror: if is_steady { &old.mirror } else { &status.mirror }.clone(), ..status.clone() };
    let (Some(written), Some(now)) = (&old.recovery, &status.recovery) else { return old != status };
    KVClusterStatus { recovery: Some(written.clone()), ..status.clone() } != *old || has_moved(seen, written, now)
}

fn has_moved(seen: &Observation, written: &RecoveryStatus, now: &RecoveryStatus) -> bool {
    let (Some(from), Some(to)) = (&written.latest, &now.latest) else { return written != now };
    if written.gaps != now.gaps || written.earliest != now.earliest {
        return true;
    }
    let is_idle = written.bytes_at_risk == 0 && now.bytes_at_risk == 0;
    let age_max = if is_idle { RECOVERY_IDLE_SECONDS_MAX } else { RECOVERY_BUSY_SECONDS_MAX };
    let is_due = seen.now.duration_since(from.0).as_secs() >= age_max || awaits_backup(seen);
    // Every write of a status calls for a pass, which must not call for the next write. Kubernetes stores whole seconds.
    let is_later = to.0.duration_since(from.0) >= SignedDuration::from_secs(1);
    is_due && (is_later || (written.bytes_at_risk - now.bytes_at_risk).abs() > written.bytes_at_risk / 8)
}

/// Whether a backup is under way. It is complete when `recovery.latest` has passed its moment.
pub(super) fn awaits_backup(seen: &Observation) -> bool {
    seen.backups.iter().any(|backup| backup.status.as_ref().is_some_and(|status| status.phase == strata_crds::JobPhase::Running))
}

//! Whether the retention applies to what was archived before the cluster's last restore.

use super::{is_elsewhere, is_record_of, readers};
use crate::{observation::Observation, tables};
use std::collections::BTreeSet;
use strata_base::{FeatureLevel, IncarnationId};
use strata_crds::{ClusterPhase, JobPhase, KVBackup};
use strata_node_api::ArchiveReport;

/// The earlier incarnations that must stay as they are, since only a KVBackup knows a backup of theirs. None if all must.
pub(super) fn spared(seen: &Observation, archive: &ArchiveReport) -> Option<BTreeSet<IncarnationId>> {
    let (spec, status) = (seen.cluster.spec.archive.as_ref()?, seen.cluster.status.as_ref()?);
    // Until then a replica may fetch files of an earlier incarnation.
    let is_independent = status.phase == ClusterPhase::Running && crate::decide::unfinished_copy(status).is_none();
    if !spec.trim_earlier_incarnations || !is_independent || tables::catalog(seen).feature_level < FeatureLevel::EARLIER_INCARNATIONS {
        return None;
    }
    // The last state of an earlier incarnation expires under a floor that is older than the restore which waits for it.
    if readers(seen).any(|restore| restore.spec.source.incarnation.is_some()) {
        return None;
    }
    unrecorded(seen, archive).into_iter().map(|backup| backup.status.as_ref()?.incarnation.as_ref()?.parse().ok()).collect()
}

/// The complete backups of earlier incarnations in this archive that the bucket does not record.
pub(super) fn unrecorded<'a>(seen: &'a Observation, archive: &ArchiveReport) -> Vec<&'a KVBackup> {
    let current = seen.cluster.status.as_ref().and_then(|status| status.incarnation.as_ref());
    let is_earlier = |backup: &KVBackup| {
        backup.status.as_ref().is_some_and(|status| status.phase == JobPhase::Complete && status.incarnation.as_ref() != current)
    };
    let is_recorded = |backup: &KVBackup| archive.backups.iter().any(|record| is_record_of(record, backup));
    seen.backups.iter().filter(|backup| is_earlier(backup) && !is_recorded(backup) && !is_elsewhere(backup, seen)).collect()
}

/// The setting without which `trimEarlierIncarnations` has no effect.
pub(super) fn missing_setting(seen: &Observation) -> Option<&'static str> {
    let spec = seen.cluster.spec.archive.as_ref().filter(|spec| spec.trim_earlier_incarnations)?;
    if spec.retention.is_none() {
        return Some("spec.archive.retention");
    }
    let level = seen.cluster.status.as_ref()?.feature_level?.current;
    (level < FeatureLevel::EARLIER_INCARNATIONS.0.cast_signed()).then_some("spec.featureLevel 8")
}

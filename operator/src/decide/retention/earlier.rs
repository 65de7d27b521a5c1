//! Whether the retention applies to what was archived before the cluster's last restore.

use super::{is_record_of, readers};
use crate::{observation::Observation, tables};
use std::collections::BTreeSet;
use strata_base::{FeatureLevel, IncarnationId};
use strata_crds::{ClusterPhase, JobPhase};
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
    let unrecorded = seen.backups.iter().filter(|backup| !archive.backups.iter().any(|record| is_record_of(record, backup)));
    let complete = unrecorded.filter_map(|backup| backup.status.as_ref()).filter(|backup| backup.phase == JobPhase::Complete);
    complete.filter(|backup| backup.incarnation != status.incarnation).map(|backup| backup.incarnation.as_ref()?.parse().ok()).collect()
}

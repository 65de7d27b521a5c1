//! What the status says of damaged replicas and of scrubs. The nodes repair such replicas themselves.

use super::status;
use crate::{
    life::{self, Life},
    limits::FINDINGS_SHOWN_MAX,
    observation::Observation,
};
use std::collections::BTreeSet;
use strata_crds::{ErrorClass, KVClusterStatus, ScrubStatus, time_of_millis};

/// Adds a problem for each node with damaged replicas, and before these one for the shards that nothing can repair.
pub(super) fn tell(seen: &Observation, life: &Life, status: &mut KVClusterStatus) {
    tell_unsound_shards(seen, life, status);
    for (pod, report) in life::ours(seen, life) {
        let Some(first) = report.integrity.damaged.first() else { continue };
        let count = report.integrity.damaged.len();
        // The reason of a stopped replica has its own remedy.
        let is_stopped = report.shards.iter().any(|replica| replica.shard == first.shard && replica.stopped.is_some());
        let remedy = if is_stopped { "" } else { "; they are copied anew where a sound replica exists" };
        let message = format!("{count} replicas on {pod} are damaged, such as that of shard {}: {}{remedy}", first.shard, first.reason);
        status::problem(seen, status, ErrorClass::ReplicaDamaged, message, true);
    }
}

fn tell_unsound_shards(seen: &Observation, life: &Life, status: &mut KVClusterStatus) {
    let (mut damaged, mut sound) = (BTreeSet::new(), BTreeSet::new());
    for (_, report) in life::ours(seen, life) {
        let here: BTreeSet<_> = report.integrity.damaged.iter().map(|replica| replica.shard).collect();
        let with_data = report.shards.iter().filter(|replica| !replica.members.is_empty());
        sound.extend(with_data.map(|replica| replica.shard).filter(|shard| !here.contains(shard)));
        damaged.extend(here);
    }
    damaged.retain(|shard| !sound.contains(shard));
    let Some(first) = damaged.first() else { return };
    let way_out = match seen.cluster.spec.archive {
        Some(_) => "restore the archive into a second cluster",
        None => "copy the keys that can be read into a second cluster, since this one has no archive",
    };
    let count = damaged.len();
    let message =
        format!("{count} shards have no sound replica to be repaired from, such as {first}: start any node that is down, or {way_out}");
    status::problem(seen, status, ErrorClass::ReplicaDamaged, message, true);
}

/// The last complete scrub of a pod's store. The progress of the next one is left to the metrics: it would change the status at every pass.
pub(super) fn last_scrub(seen: &Observation, pod: &str) -> Option<ScrubStatus> {
    let Some(report) = seen.reports.get(pod) else { return seen.last_member(pod)?.scrub.clone() };
    let scrub = report.integrity.scrub.as_ref()?;
    Some(ScrubStatus {
        // Kubernetes stores whole seconds.
        completed: time_of_millis(scrub.completed_millis? / 1_000 * 1_000),
        damaged_files: i64::try_from(scrub.damaged_files).unwrap_or(i64::MAX),
        findings: scrub.findings.iter().take(FINDINGS_SHOWN_MAX).cloned().collect(),
    })
}

//! What the status says of damaged replicas and of scrubs. The nodes repair such replicas themselves.

use super::status;
use crate::{
    life::{self, Life},
    limits::FINDINGS_SHOWN_MAX,
    observation::Observation,
};
use strata_crds::{ErrorClass, KVClusterStatus, ScrubStatus, time_of_millis};

/// Adds a problem for each node with damaged replicas.
pub(super) fn tell(seen: &Observation, life: &Life, status: &mut KVClusterStatus) {
    for (pod, report) in life::ours(seen, life) {
        let Some(first) = report.integrity.damaged.first() else { continue };
        let (count, remedy) =
            (report.integrity.damaged.len(), "they are copied anew from sound replicas; if there are none, restore the cluster");
        let message = format!("{count} replicas on {pod} are damaged, such as that of shard {}: {}; {remedy}", first.shard, first.reason);
        status::problem(seen, status, ErrorClass::ReplicaDamaged, message, true);
    }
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

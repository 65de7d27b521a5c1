//! What a restored cluster that already serves still needs of its source.

use super::status;
use crate::{
    life::{self, Life},
    observation::Observation,
    state::OperatorState,
    tables,
};
use std::collections::BTreeSet;
use strata_crds::{ClusterPhase, ErrorClass, KVClusterStatus, SourceDependency};
use strata_node_api::{ObjectProblem, ShardReport, ShardRole, SourceNeed};

const UNREADABLE: &str = "some cold values could not be read: repair their objects, or delete the keys that status.problems names";

/// The dependency while there is something to wait for. Unreadable cold values may never arrive, so they hold the source and nothing else.
pub(crate) fn unfinished_copy(status: &KVClusterStatus) -> Option<&SourceDependency> {
    status.depends_on_source.as_ref().filter(|dependency| dependency.reason != UNREADABLE)
}

/// Whether the last walk of a leader has left cold values in the source.
fn has_values_elsewhere(replica: &ShardReport) -> bool {
    replica.frozen.is_some_and(|frozen| frozen.elsewhere_bytes > 0)
}

/// Whether files of an attach-first restore are on their way, and none has failed.
pub(super) fn is_fetching(seen: &Observation, life: &Life) -> bool {
    let needs = || life::ours(seen, life).flat_map(|(_, report)| &report.shards).filter_map(|replica| replica.needs_source.as_ref());
    needs().any(|need| matches!(need, SourceNeed::Files { .. }))
        && !needs().any(|need| matches!(need, SourceNeed::Files { problem: Some(_), .. }))
}

/// Sets `status.dependsOnSource`, and names files that cannot be fetched.
pub(super) fn tell(seen: &Observation, state: &OperatorState, status: &mut KVClusterStatus) {
    let life = Life::of(state);
    let replicas = || life::ours(seen, &life).flat_map(|(pod, report)| report.shards.iter().map(move |replica| (pod, replica)));
    let (mut absent, mut total) = (0u64, 0u64);
    for (pod, replica) in replicas() {
        let Some(SourceNeed::Files { absent_bytes, total_bytes, problem }) = &replica.needs_source else { continue };
        (absent, total) = (absent.saturating_add(*absent_bytes), total.saturating_add(*total_bytes));
        problem.iter().for_each(|problem| say(seen, pod, replica, problem, status));
    }
    let old = status.depends_on_source.take();
    // Independence is final: every new leader reports a need for a moment, until it has checked.
    let was_independent = old.is_none() && seen.cluster.status.as_ref().is_some_and(|old| old.phase == ClusterPhase::Running);
    let is_restored = old.is_some()
        || state.plan.parent.is_some()
        || replicas().any(|(_, replica)| replica.needs_source.is_some() || has_values_elsewhere(replica));
    if absent == 0 && (was_independent || !is_restored) {
        return;
    }
    let catalog = tables::catalog(seen);
    let leaders = || {
        replicas()
            .map(|(_, replica)| replica)
            .filter(|replica| replica.role == ShardRole::Leader && tables::is_in_use(catalog, replica.table))
    };
    let needs = |need: SourceNeed| leaders().any(|leader| leader.needs_source.as_ref() == Some(&need));
    let reporting: BTreeSet<_> = life::ours(seen, &life).map(|(_, report)| report.store).collect();
    let led: BTreeSet<_> = leaders().map(|leader| leader.shard).collect();
    let is_known = status.shards.as_ref().is_some_and(|shards| usize::try_from(shards.total) == Ok(led.len()))
        && leaders().flat_map(|leader| &leader.members).all(|member| reporting.contains(&member.store));
    let reason = match () {
        () if absent > 0 => "files are being fetched",
        () if !is_known => "not every replica has reported",
        () if needs(SourceNeed::Checkpoint) => "the first checkpoints are being uploaded",
        () if needs(SourceNeed::ColdValues) => "cold values are being copied",
        () if leaders().any(has_values_elsewhere) => UNREADABLE,
        () => return,
    };
    let number = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    // Replicas that are complete report no sizes any more.
    let deferred_bytes = number(total).max(old.as_ref().map_or(0, |old| old.deferred_bytes));
    // A silent replica may still lack what it lacked.
    let absent_bytes = old.as_ref().filter(|_| absent == 0 && !is_known).map_or(number(absent), |old| old.absent_bytes);
    let now = SourceDependency { reason: reason.to_owned(), absent_bytes, deferred_bytes };
    // Every write of the status starts a pass, so it is written only when the percentage moves.
    let is_same = |old: &SourceDependency| (&old.reason, old.percent(), old.deferred_bytes) == (&now.reason, now.percent(), deferred_bytes);
    status.depends_on_source = Some(old.filter(is_same).unwrap_or(now));
}

fn say(seen: &Observation, pod: &str, replica: &ShardReport, problem: &ObjectProblem, status: &mut KVClusterStatus) {
    let class = ErrorClass::named(&problem.class).unwrap_or(ErrorClass::Internal);
    let remedy = match class {
        ErrorClass::NotFound | ErrorClass::Damaged => ": put the object back, or restore again from a state that the source still keeps",
        _ => "",
    };
    if status.problems.iter().all(|known| known.class != class) {
        let (shard, why) = (replica.shard, &problem.message);
        let message = format!("{pod} cannot fetch a file of shard {shard}: {why}; commands that need it fail with LOADING{remedy}");
        status::problem(seen, status, class, message, true);
    }
}

/// Says what is wrong with the store of `spec.bootstrap.sourceStoreRef`.
pub(super) fn tell_store(seen: &Observation, status: &mut KVClusterStatus) {
    if let Some((class, message)) = seen.source_store().and_then(|store| store.problem.as_ref()) {
        let message = format!(
            "spec.bootstrap.sourceStoreRef: {message}; remove the field if the cluster is independent of its source, and takes no seed"
        );
        status::problem(seen, status, *class, message, true);
    }
}

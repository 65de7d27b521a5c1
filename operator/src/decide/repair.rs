//! Gives up stores that shards still name: quarantined ones, those of deleted machines, and what is left after all disks were lost.
//!
//! Nothing is deleted unless this pass has seen its data elsewhere: on a majority of sound replicas, or in the bucket.

mod lost_shards;
pub(super) mod machines;
pub(super) mod quarantine;
pub(super) mod total_loss;
pub(super) mod unfinished;

use crate::{
    decision::{Act, Decision},
    life::Life,
    names::{LABEL_CLUSTER, Names},
    observation::Observation,
    places, tables, view,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use std::collections::BTreeSet;
use strata_base::ShardId;
use strata_crds::{ErrorClass, KVClusterStatus, Problem};
use strata_node_api::{ShardRole, Table};
use strata_planner::View;

/// Whether every shard that clients depend on has a leader and a majority of sound copies on the stores that report. Nobody knows what a store
/// holds that does not report, so all shards count.
pub(super) fn are_all_shards_safe(seen: &Observation, life: &Life, view: &View) -> bool {
    let (policy, catalog) = (view::policy(&seen.cluster), tables::catalog(seen));
    let safe: BTreeSet<ShardId> =
        view.shards.iter().filter(|shard| view.has_sound_majority(shard, &policy)).map(|shard| shard.shard).collect();
    let mut listed = catalog.tables.iter().filter(|table| tables::is_in_use(catalog, table.id)).flat_map(Table::shard_ids);
    // By the slots of leaders: a follower that has missed a split still reports those of both halves.
    let uncovered = tables::uncovered(seen, life, |_, replica| replica.role == ShardRole::Leader && safe.contains(&replica.shard));
    uncovered.is_empty() && listed.all(|shard| safe.contains(&shard))
}

/// The problem of this class whose message begins with `finding`, if the last pass had it too.
fn known<'a>(seen: &'a Observation, class: ErrorClass, finding: &str) -> Option<&'a Problem> {
    seen.cluster.status.as_ref()?.problems.iter().find(|problem| problem.class == class && problem.message.starts_with(finding))
}

/// Whether every pass has made a finding for so many milliseconds.
fn has_lasted(seen: &Observation, class: ErrorClass, finding: &str, millis: u64) -> bool {
    known(seen, class, finding).is_some_and(|problem| seen.now.duration_since(problem.since.0).as_millis() >= millis.into())
}

/// Starts every confirmation anew, after a time in which no pass has looked.
pub(super) fn restart_confirmations(seen: &Observation, status: &mut KVClusterStatus) {
    let timed = status.problems.iter_mut().filter(|problem| matches!(problem.class, ErrorClass::MachineGone | ErrorClass::ShardsLost));
    timed.for_each(|problem| problem.since = Time(seen.now));
}

/// Adds a problem that keeps its beginning for as long as `finding` stays the same, whatever the rest of its message says.
fn tell(seen: &Observation, status: &mut KVClusterStatus, class: ErrorClass, finding: &str, rest: &str) {
    let since = known(seen, class, finding).map_or(Time(seen.now), |problem| problem.since.clone());
    status.problems.push(Problem { class, message: format!("{finding}{rest}"), retryable: true, since, attempts: 1 });
}

/// Deletes a pod and its claim, so that the StatefulSet makes both anew. A claim that a user has prepared stays.
fn replace_volume(seen: &Observation, pod: &str, decision: &mut Decision) {
    let (claim, pod) = (places::claim_of(pod), pod.to_owned());
    if places::prepared_size(seen, &pod).is_some() {
        let label = format!("{LABEL_CLUSTER}={}", Names::of(&seen.cluster).cluster);
        decision
            .status
            .waiting
            .push(format!("{pod} needs a new volume: label the claim {claim} {label}, so that the operator may delete it"));
        return;
    }
    decision
        .acts
        .extend([Act::Release { claim }, if seen.reports.contains_key(&pod) { Act::Restart { pod } } else { Act::Discard { pod } }]);
}

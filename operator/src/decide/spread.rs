//! The warning that one machine holds a quorum.
//!
//! It is a condition of its own and not a problem: a cluster on a laptop serves, and is not `Degraded`.

use super::status;
use crate::observation::Observation;
use strata_crds::KVClusterStatus;
use strata_planner::{Policy, ShardView, View};

/// The condition's type. It is present only while it is false.
pub const REPLICAS_SPREAD: &str = "ReplicasSpread";

pub(super) fn tell(seen: &Observation, view: &View, status: &mut KVClusterStatus) {
    status.conditions.retain(|condition| condition.type_ != REPLICAS_SPREAD);
    if let Some(machine) = view.shards.iter().filter_map(|shard| machine_with_quorum(view, shard)).min() {
        let message = format!(
            "machine {machine} holds most replicas of some shards, so its loss stops them and can lose writes: add machines, require \
             anti-affinity in spec.podTemplate, and move a pod"
        );
        status.conditions.push(status::condition(seen, REPLICAS_SPREAD, status::FALSE, "QuorumOnOneMachine", &message));
    }
}

/// None for a shard with one replica, which was declared so.
fn machine_with_quorum<'a>(view: &'a View, shard: &ShardView) -> Option<&'a str> {
    let locations = || shard.voters().filter_map(|voter| view.nodes.get(&voter.store)).map(|node| &node.location);
    let quorum = Policy::quorum(shard.voters().count()).max(2);
    locations().find(|one| locations().filter(|other| one.shares_machine(other)).count() >= quorum).map(|one| &one.machine[..])
}

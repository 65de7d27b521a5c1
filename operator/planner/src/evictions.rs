//! How many pods others may take away at a time: whoever drains machines, through the PodDisruptionBudget.
//!
//! Kubernetes counts pods that are not ready, and cannot count copies. So the budget is closed wherever all pods may look well while a copy is missing:
//!
//! ```text
//! an empty store waits to join                                            → 0: it is ready as soon as it has joined, and holds nothing
//! a shard lacks a sound voter that has caught up, on a ready pod          → 0
//! a shard has a voter too many                                            → 0: its removal may make the quorum need the evicted pod
//! a shard's only voter is on a volume that is being given up              → 0, until it has moved
//! otherwise                                                               → 1, and one for each pod that is down and holds nothing
//! ```
//!
//! A pod that is not ready is counted by Kubernetes itself, and stays one that may be evicted, so that a broken machine can be drained.

use crate::{
    Policy, View,
    rollout::PodView,
    view::{MemberView, NodeState, ShardView},
};
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};

/// How many pods may be unavailable at a time.
pub fn unavailable_max(view: &View, pods: &[PodView], policy: &Policy) -> u32 {
    if planted(Mistake::BudgetOpen) {
        return 1;
    }
    let is_planned = |shard: &ShardView| view.planned.iter().any(|planned| planned.shard == shard.shard);
    let is_created = view.shards.iter().filter(|shard| is_planned(shard)).count() == view.planned.len();
    let awaits_join = view.nodes.values().any(|node| node.state == NodeState::Empty && !node.is_leaving);
    let is_whole = is_created && view.shards.iter().all(|shard| is_whole(view, pods, policy, shard));
    if view.shards.is_empty() || awaits_join || !is_whole {
        return 0;
    }
    let holds = |store: StoreId| view.shards.iter().flat_map(|shard| &shard.members).any(|member| member.store == store);
    let idle = pods.iter().filter(|pod| !pod.is_ready && !pod.store.is_some_and(holds)).count();
    1 + u32::try_from(idle).unwrap_or(u32::MAX - 1)
}

/// Whether a shard has as many voters as declared, each of which has caught up, or is on a pod that everybody sees to be away.
fn is_whole(view: &View, pods: &[PodView], policy: &Policy, shard: &ShardView) -> bool {
    let is_seen_away = |store: StoreId| pods.iter().any(|pod| pod.store == Some(store) && !pod.is_ready);
    // What the leader heard of late changes from one report to the next; what a replica has applied it says itself.
    let has_all = |member: &MemberView| {
        let applied = member.applied.is_some_and(|applied| applied.saturating_add(policy.lag_entries_max) >= shard.committed);
        applied && member.is_sound() && view.is_able(member.store, policy)
    };
    // A node that has no data of the shard may become ready all the same.
    let is_empty = |member: &MemberView| view.is_able(member.store, policy) && member.applied.unwrap_or(0) == 0;
    let counts = |member: &MemberView| !is_empty(member) && (has_all(member) || is_seen_away(member.store));
    // A volume whose claim was deleted goes with its pod.
    let is_leaving = |member: &MemberView| view.nodes.get(&member.store).is_some_and(|node| node.is_leaving);
    let may_lose_only_copy = shard.voters().count() == 1 && shard.voters().any(is_leaving);
    !may_lose_only_copy && shard.voters().count() == policy.voters_of(shard) && shard.voters().all(counts)
}

//! How many copies each node takes part in, and how far those that are under way may change its number of replicas.

use super::{Rule, Verdict, disks};
use crate::{
    policy::Policy,
    step::{Action, Plan},
    view::{ShardView, View},
};
use std::collections::BTreeMap;
use strata_base::{ShardId, StoreId};

/// The store to which a plan begins to copy each shard.
pub(super) type Begun = BTreeMap<ShardId, StoreId>;

pub(super) fn begun(plan: &Plan) -> Begun {
    let copy = |action: &Action| match action {
        Action::AddLearner { shard, store, .. } | Action::ReplaceInPlace { shard, store, .. } => Some((*shard, *store)),
        _ => None,
    };
    plan.steps.iter().filter_map(|step| copy(&step.action)).collect()
}

/// Judges the nodes that send or receive a new copy. Others may be beyond the limit, since an election gives a copy another sender.
pub(super) fn check_copies(view: &View, policy: &Policy, begun: &Begun, verdict: &mut Verdict) {
    let mut counts: BTreeMap<(StoreId, &str), (usize, bool)> = BTreeMap::new();
    for shard in &view.shards {
        let learner = shard.members.iter().find(|member| !member.is_voter && disks::has_learner_with_space(view, shard));
        let new = begun.get(&shard.shard).copied();
        let Some(receiver) = new.or(learner.map(|learner| learner.store)) else { continue };
        let leader = shard.members.iter().find(|member| Some(member.peer) == shard.leader);
        for end in leader.map(|leader| (leader.store, "send")).into_iter().chain([(receiver, "receive")]) {
            let (copies, has_new) = counts.entry(end).or_default();
            (*copies, *has_new) = (*copies + 1, *has_new || new.is_some());
        }
    }
    for ((store, verb), (copies, has_new)) in counts {
        verdict.hold(Rule::MovesBounded, !has_new || copies <= 3 * policy.moves_max, &format_args!("{store} would {verb} {copies} copies"));
    }
}

/// The fewest and the most replicas that a store holds once all moves are finished. It depends on who makes way for learners.
pub(super) fn replicas_after(view: &View, policy: &Policy, begun: &Begun, store: StoreId) -> (usize, usize) {
    let held = view.shards.iter().filter(|shard| shard.members.iter().any(|member| member.store == store));
    let is_settled = |shard: &&ShardView| shard.members.len() <= policy.voters_of(shard) && !begun.contains_key(&shard.shard);
    (held.clone().filter(is_settled).count(), held.count() + begun.values().filter(|to| **to == store).count())
}

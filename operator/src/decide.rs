//! From what is known to what is done: pure, and all of the operator's judgement. Same observation, same decision.
//!
//! ```text
//! a copy is missing                               no pod may be evicted (every pass)
//! certificates are missing, or to be replaced     one step towards it (every pass)
//! objects differ from what is declared            apply them (every pass)
//! volumes are smaller than declared               grow them (every pass)
//! pods leave, or have been silent for too long    delete the volumes that no shard counts on
//! a pod runs nothing: outdated, or misplaced      delete it, so that it is made anew (every pass)
//! no incarnation yet, or all its disks are gone   adopt, restore, initialise, wait or refuse; what is decided is persisted, and nothing else done
//! the epoch is another operator's                 a higher one is persisted, and nothing else is done
//! otherwise                                       tell nodes of each other, and of the archive; restored shards wait until every node has
//!                                                 all it needs; the planner's steps become orders; tables follow their declaration;
//!                                                 with no step left, one pod that is out of date is evicted or restarted
//! ```
//!
//! What is persisted ([`crate::state`]) is written with the resourceVersion that was observed, and then the status says which life it is about. Both are
//! read back by the next pass before anything follows from them: a crash between any two writes, or a second operator, repeats the same.

mod access;
mod add_archive;
mod archive;
mod begin;
mod certificates;
mod health;
mod orders;
mod restore;
mod retention;
mod scale;
mod sizes;
mod source;
mod status;
mod tables;
mod versions;
mod volumes;
mod work;

pub(crate) use retention::{needs_its_source, record_backup};

pub use sizes::LIMITS_FIT;
pub use status::reject;
pub use strata_founding::gaps;

use crate::{
    decision::{Act, Decision},
    limits::EPOCHS_FORGOTTEN_MAX,
    names::Names,
    observation::{Observation, PodFact},
    places,
    resources::{self, Kept},
    state::OperatorState,
    view::{self, Life},
};
use kube::core::DynamicObject;
use std::{collections::BTreeSet, time::Duration};
use strata_base::{
    Epoch,
    planted::{Mistake, planted},
};
use strata_crds::{ClusterPhase, ErrorClass};
use strata_planner::{
    View, check, evictions, plan,
    rollout::{self, PodView, Rollout, Unmet},
};

/// While something is under way.
const SOON: Duration = Duration::from_secs(1);
/// While all is well and nothing is archived: reports go stale otherwise, and `status` with them.
const LATER: Duration = Duration::from_secs(5);

/// What to do about a cluster.
pub fn decide(seen: &Observation) -> Decision {
    let seen = &*versions::without_old_nodes(seen);
    // First, since pods mount them.
    let (step, waiting) = certificates::next(seen);
    let objects = objects(seen);
    let is_template_changing = is_template_changing(seen, &objects);
    let mut acts = step.map(Act::Certificates).into_iter().chain(access::acts(seen)).chain(objects).chain(stuck(seen)).collect();
    let held = access::hold_back(seen, &mut acts);
    let mut decision = Decision { acts, status: status::begin(seen), look_again: SOON };
    decision.status.waiting.extend(waiting.into_iter().chain(held));
    versions::tell(seen, &mut decision.status);
    match &seen.state {
        Err(error) => {
            let name = Names::of(&seen.cluster).operator_state();
            let message = format!(
                "the ConfigMap {name} cannot be used: {error}; delete it, and the operator recreates it from the reports of the nodes"
            );
            status::problem(seen, &mut decision.status, ErrorClass::Internal, message, false);
        }
        Ok(None) => begin::begin(seen, &mut decision),
        Ok(Some(state)) if begin::is_over(seen, state) => begin::begin(seen, &mut decision),
        // The status is written next, which a KVCluster that was deleted meanwhile does not take.
        Ok(Some(state)) if !is_confirmed(seen, state) => decision.look_again = Duration::ZERO,
        Ok(Some(state)) if state.epoch_holder != seen.identity || state.epoch < seen.highest_epoch() => {
            hold_epoch(seen, state.clone(), &mut decision);
        }
        Ok(Some(state)) => go_on(seen, state, &mut decision),
    }
    let is_running = decision.status.phase == ClusterPhase::Running;
    // No pod counts as outdated yet, and the new generation must not look rolled out.
    if is_template_changing && is_running {
        decision.status.waiting.push("waiting for the StatefulSets to take the new settings".to_owned());
    }
    // Such a pass has not looked at shards or rollouts.
    let only_persists = is_running && decision.look_again.is_zero();
    if only_persists {
        decision.status.update = seen.cluster.status.as_ref().and_then(|last| last.update.clone());
    }
    volumes::tell(seen, &mut decision.status);
    access::tell(seen, &mut decision.status);
    sizes::tell(seen, &mut decision.status);
    if only_persists {
        status::keep_findings(seen, &mut decision.status);
    }
    status::conclude(seen, &mut decision.status);
    decision
}

/// Whether the KVCluster itself says which life it is in. The state is another object: nothing but this ties a new life to a KVCluster that is still there.
fn is_confirmed(seen: &Observation, state: &OperatorState) -> bool {
    let said = seen.cluster.status.as_ref().and_then(|status| status.incarnation.clone());
    said == Some(state.incarnation.to_string())
}

/// What is missing or differs from what is declared, and what is there and no longer wanted.
fn objects(seen: &Observation) -> Vec<Act> {
    let mut acts = Vec::new();
    let budget = resources::disruption_budget(&seen.cluster, seen.state().map_or(0, |state| unavailable_max(seen, state)));
    let (growing, (wanted, kept)) = (volumes::grow(seen), wanted(seen));
    let unwanted = unwanted(seen, &wanted);
    for object in [budget].into_iter().chain(wanted) {
        let kind = object.types.as_ref().map(|types| types.kind.clone()).unwrap_or_default();
        let name = object.metadata.name.clone().unwrap_or_default();
        let set = seen.sets.get(&name).filter(|_| kind == "StatefulSet");
        if seen.access.is_incomplete && ["StatefulSet", "ConfigMap"].contains(&kind.as_str()) {
            // A new node would not start.
        } else if set.is_some_and(|set| set.is_going) {
            // It is applied once it is gone.
        } else if set.is_some() && growing.is_empty() && kept.claim_sizes.contains_key(&name) {
            acts.push(Act::Remove { kind, name });
        } else if !seen.has_applied(&object) || set.is_some_and(|set| set.nodes != kept.nodes.get(&name).copied()) {
            acts.push(Act::Apply(Box::new(object)));
        }
    }
    acts.extend(unwanted);
    acts.extend(growing);
    acts
}

/// The objects that a cluster shall have now, and what its StatefulSets keep although something else is declared.
fn wanted(seen: &Observation) -> (Vec<DynamicObject>, Kept) {
    let kept = Kept { claim_sizes: volumes::kept_sizes(seen), nodes: places::sizes(seen) };
    // Nodes keep the settings of the bucket that worked, until new ones do.
    let store = seen.cluster.spec.archive.as_ref().and_then(|archive| seen.stores.get(&archive.object_store_ref.name));
    let store = store.and_then(|store| store.verified.as_ref().or(store.spec.as_ref()));
    (resources::objects(&seen.cluster, store, &seen.defaults, &kept), kept)
}

/// What the operator made, and is not declared any more. Copies that people made of it have other names.
fn unwanted(seen: &Observation, wanted: &[DynamicObject]) -> Vec<Act> {
    let names = Names::of(&seen.cluster);
    let is_wanted = |name: &String| wanted.iter().any(|object| object.metadata.name.as_ref() == Some(name));
    let is_mounted = |name: &String| seen.pods.values().any(|pod| pod.configuration.as_ref() == Some(name));
    let is_unwanted = |(kind, name): &&(String, String)| match kind.as_str() {
        "NetworkPolicy" => *name == names.cluster && !seen.cluster.spec.network_policy.enabled,
        "Service" => names.is_node_service(name) && !is_wanted(name),
        "ConfigMap" => names.is_configuration(name) && !is_wanted(name) && are_sets_current(seen, wanted) && !is_mounted(name),
        _ => false,
    };
    seen.applied.keys().filter(is_unwanted).cloned().map(|(kind, name)| Act::Remove { kind, name }).collect()
}

/// Whether every StatefulSet makes pods as they are declared. Only then does a pod that is not outdated have the declared template.
fn are_sets_current(seen: &Observation, wanted: &[DynamicObject]) -> bool {
    let mut sets = wanted.iter().filter(|object| object.types.as_ref().is_some_and(|types| types.kind == "StatefulSet")).peekable();
    sets.peek().is_some() && sets.all(|set| seen.has_applied(set)) && !seen.sets.values().any(|set| set.is_unobserved || set.is_going)
}

/// Whether this pass changes a StatefulSet, or its controller has not seen an earlier change yet.
fn is_template_changing(seen: &Observation, acts: &[Act]) -> bool {
    let is_set = |object: &DynamicObject| object.types.as_ref().is_some_and(|types| types.kind == "StatefulSet");
    acts.iter().any(|act| matches!(act, Act::Apply(object) if is_set(object))) || seen.sets.values().any(|set| set.is_unobserved)
}

/// How many pods others may take away. Before a cluster serves nobody knows what its volumes hold.
fn unavailable_max(seen: &Observation, state: &OperatorState) -> u32 {
    let Some(planned) = view::from_persisted(&state.plan, state.incarnation) else { return 0 };
    let view = view::view(seen, &Life::of(state), Epoch(0), planned);
    evictions::unavailable_max(&view, &pods(seen), &view::policy(&seen.cluster))
}

/// The pods, for the planner.
fn pods(seen: &Observation) -> Vec<PodView> {
    let stores = seen.stores();
    // Those that leave with their volumes may take long to end, where their machine is away.
    let places: BTreeSet<String> = places::places(seen).into_iter().map(|place| place.pod).collect();
    let pod = |(name, fact): (&String, &PodFact)| PodView {
        name: name.clone(),
        store: stores.get(name).copied(),
        is_outdated: fact.is_outdated,
        is_crashed: fact.is_crashed,
        is_ready: fact.is_ready,
    };
    seen.pods.iter().filter(|(name, _)| places.contains(*name)).map(pod).collect()
}

/// The pods that run nothing and would not for ever: Kubernetes left them without their volumes, or what they are made from is not what is declared
/// any more, such as an image that does not exist. Nothing is taken from them, so they wait for no gate.
fn stuck(seen: &Observation) -> impl Iterator<Item = Act> {
    // In a cluster that has begun, pods that crash are left to the rollout, which takes one at a time.
    let has_begun = seen.state().is_some_and(|state| !begin::is_over(seen, state));
    let runs_nothing = move |fact: &PodFact| fact.is_idle || versions::refusal(fact).is_some() || (fact.is_crashed && !has_begun);
    let is_stuck = move |fact: &PodFact| fact.lacks_volume || (fact.is_outdated && runs_nothing(fact));
    seen.pods.iter().filter(move |(_, fact)| is_stuck(fact)).map(|(pod, _)| Act::Restart { pod: pod.clone() })
}

/// Takes an epoch above all that anybody knows, and persists the state with it.
fn hold_epoch(seen: &Observation, state: OperatorState, decision: &mut Decision) {
    let has_begun = seen.cluster.status.as_ref().is_some_and(|status| status.incarnation.is_some());
    let is_forgotten = seen.state().map_or(has_begun, |state| state.epoch < seen.highest_epoch());
    let raised = if is_forgotten { EPOCHS_FORGOTTEN_MAX } else { u64::from(!planted(Mistake::EpochShared)) };
    let (epoch, epoch_holder) = (seen.highest_epoch() + raised, seen.identity.clone());
    decision.acts.push(Act::Persist(Box::new(OperatorState { epoch, epoch_holder, ..state })));
    decision.look_again = Duration::ZERO;
}

/// A cluster that has begun, under an epoch of ours.
fn go_on(seen: &Observation, state: &OperatorState, decision: &mut Decision) {
    let (life, epoch) = (&Life::of(state), Epoch(state.epoch));
    let Some(planned) = view::from_persisted(&state.plan, life.incarnation) else {
        let message = "the planned members of shards cannot be read: use a newer operator".to_owned();
        return status::problem(seen, &mut decision.status, ErrorClass::WrongVersion, message, false);
    };
    let parts = match archive::parts(seen, life, &state.plan) {
        Ok(parts) => parts,
        Err(archive::NotYet::Persist(plan)) => return hold_epoch(seen, OperatorState { plan: *plan, ..state.clone() }, decision),
        Err(archive::NotYet::Wrong(message)) => {
            return status::problem(seen, &mut decision.status, ErrorClass::Internal, message, false);
        }
    };
    let is_restored = restore::go_on(seen, state, parts.as_ref(), &planned, decision);
    archive::go_on(seen, life, epoch, parts.as_ref(), decision);
    if !state.plan.adding {
        decision.acts.extend(retention::go_on(seen, life, epoch));
    }
    let policy = view::policy(&seen.cluster);
    let is_created = seen.cluster.status.as_ref().is_some_and(|status| status.phase == ClusterPhase::Running);
    let view = View { awaits_restore: !is_restored, is_created, ..view::view(seen, life, epoch, planned) };
    decision.acts.extend(orders::directories(seen, life, epoch));
    let plan = plan(&view, &policy);
    let broken = check(&view, &policy, &plan);
    decision.status.waiting.extend(work::waiting(seen, &plan));
    decision.status.work = work::under_way(seen, life, &plan);
    if let Some(violation) = broken.first() {
        return status::problem(
            seen,
            &mut decision.status,
            ErrorClass::Internal,
            format!("bug in the operator, the plan was not executed: {violation}"),
            true,
        );
    }
    decision.acts.extend(orders::of_plan(seen, life, &plan, parts.as_ref().map(|parts| &parts.document)));
    decision.acts.extend(scale::release(seen, life));
    scale::tell(seen, &mut decision.status);
    status::of_shards(&view, &policy, seen, life, archive::is_open(seen, life, parts.as_ref()), &mut decision.status);
    source::tell(seen, state, &mut decision.status);
    tables::go_on(seen, life, &view, decision);
    decision.status.waiting.extend(begin::not_started(seen, seen.pods.keys()));
    let is_still = plan.steps.is_empty();
    roll_out(seen, life, &view, is_still, decision);
    if is_still {
        let is_well = decision.status.phase == ClusterPhase::Running && decision.status.waiting.is_empty() && !seen.access.is_outdated;
        let is_archived = seen.cluster.spec.archive.is_some();
        decision.look_again = if is_well && !is_archived && decision.status.update.is_none() { LATER } else { SOON };
    }
}

/// How far a rollout is, and, with nothing to mend or move, its next pod behind the gate.
fn roll_out(seen: &Observation, life: &Life, view: &View, is_still: bool, decision: &mut Decision) {
    let pods = pods(seen);
    let mut next = rollout::next(view, &pods, &view::policy(&seen.cluster));
    if let Rollout::Evict { pod, .. } | Rollout::Restart { pod } = &next
        && let Some(harm) = harm_of_rollout(seen, &seen.pods[pod])
    {
        next = Rollout::Blocked { pod: pod.clone(), unmet: vec![harm] };
    }
    decision.status.update = status::of_rollout(&pods, &next, is_still);
    match next {
        _ if !is_still => {}
        Rollout::Done | Rollout::Blocked { .. } => {}
        Rollout::Evict { pod, store } => {
            let timeout = seen.cluster.spec.update.leader_drain_timeout.millis().unwrap_or(60_000);
            decision.acts.push(orders::evict(life, view.epoch, pod, store, timeout));
        }
        Rollout::Restart { pod } => {
            let act = Act::Restart { pod };
            if !decision.acts.contains(&act) {
                decision.acts.push(act);
            }
        }
    }
}

/// What is wrong with new pods although all shards are whole, and would befall the next one, too.
fn harm_of_rollout(seen: &Observation, next: &PodFact) -> Option<Unmet> {
    if next.is_crashed || planted(Mistake::RolloutUngated) {
        return None;
    }
    if seen.access.is_incomplete {
        return Some(Unmet::SecretMissing);
    }
    let staying = places::places(seen).into_iter().filter(|place| place.is_declared).map(|place| place.pod);
    let (old, new): (Vec<_>, Vec<_>) = staying.partition(|pod| seen.is_outdated(pod));
    // One that never came back is repaired like a lost machine, after which no shard misses it.
    if let Some(pod) = new.iter().find(|pod| !seen.reports.contains_key(*pod)) {
        return Some(Unmet::OtherPodAway { pod: pod.clone() });
    }
    // The Service loses nothing by a pod that is not ready either, as all are while a restore waits for new settings.
    if let Some(pod) = new.iter().find(|pod| next.is_ready && seen.pods.get(*pod).is_some_and(|fact| !fact.is_ready)) {
        return Some(Unmet::OtherPodUnready { pod: pod.clone() });
    }
    let archive = |pod: &String| seen.reports.get(pod)?.archive.as_ref();
    let pod = new.into_iter().find(|pod| archive(pod).is_some_and(|archive| archive.problem.is_some()))?;
    // A node that is not registered asks the bucket nothing, and so has no problem even while the bucket is away.
    let mut old = old.iter().filter_map(archive);
    old.any(|old| old.problem.is_none() && old.is_registered && !old.refuses_writes).then_some(Unmet::CannotArchive { pod })
}

/// What to ask a bucket before there can be a decision; none where nothing is missing.
pub fn question(seen: &Observation) -> Option<crate::bucket::Question> {
    match &seen.state {
        Err(_) => None,
        Ok(Some(state)) if !begin::is_over(seen, state) => archive::question(seen, state).or_else(|| tables::question(seen)),
        Ok(_) => begin::question(seen),
    }
}

/// The names of a cluster, for log lines.
pub fn subject(seen: &Observation) -> String {
    let names = Names::of(&seen.cluster);
    format!("{}/{}", names.namespace, names.cluster)
}

//! From what is known to what is done: pure, and all of the operator's judgement. Same observation, same decision.
//!
//! ```text
//! a name is somebody else's                       say so, and change no object
//! a copy is missing                               no pod may be evicted (every pass)
//! certificates are missing, or to be replaced     one step towards it (every pass)
//! objects differ from what is declared            apply them (every pass)
//! volumes are smaller than declared               grow them (every pass)
//! pods leave, or have been silent for too long    delete the volumes that no shard counts on
//! a store is quarantined, or its machine gone     replace it, once every shard has a sound majority without it
//! no volume holds some shards                     restore them from the bucket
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
mod conflicts;
mod epoch;
mod health;
mod integrity;
mod mirror;
mod objects;
mod orders;
mod readiness;
mod recovery;
mod repair;
mod restore;
mod restore_plan;
mod retention;
mod roles;
mod routine;
mod scale;
mod sizes;
mod slow_disks;
mod source;
mod spread;
mod status;
mod tables;
mod versions;
mod volumes;
mod work;

pub(crate) use archive::abandon::is_backup_abandoned;
pub(crate) use retention::{needs_its_source, record_backup};
pub(crate) use source::unfinished_copy;

pub use access::SCRIPT_RIGHTS_STATED;
pub use conflicts::unclaimed;
pub use mirror::{MIRRORING, forced_promotions};
pub use readiness::unobserved;
pub use routine::{is_news, is_routine, needs_live_objects};
pub use sizes::LIMITS_FIT;
pub use slow_disks::DISKS_FAST;
pub use spread::REPLICAS_SPREAD;
pub use status::reject;
pub use strata_founding::gaps;
pub use tables::{LOAD_SPREAD, WITHIN_QUOTAS};

use crate::{
    decision::{Act, Decision},
    life::Life,
    names::Names,
    observation::{Observation, PodFact},
    places,
    state::OperatorState,
    view,
};
use epoch::{NotYet, hold_epoch};
use repair::{machines, quarantine, total_loss, unfinished};
use std::time::Duration;
use strata_base::{
    Epoch,
    planted::{Mistake, planted},
};
use strata_crds::{ClusterPhase, ErrorClass, KVClusterStatus};
use strata_node_api::ArchiveReport;
use strata_planner::{
    Policy, View, check, plan,
    rollout::{self, Rollout, Unmet},
};

/// While something is under way.
const SOON: Duration = Duration::from_secs(1);
/// While all is well: reports go stale otherwise, and `status` with them.
const LATER: Duration = Duration::from_secs(5);

/// What to do about a cluster.
pub fn decide(seen: &Observation) -> Decision {
    let seen = &*quarantine::set_aside(seen);
    let seen = &*versions::without_old_nodes(seen);
    let (seen, bans) = recovery::without_banned(seen);
    let seen = &*seen;
    // First, since pods mount them.
    let (step, waiting) = certificates::next(seen);
    let objects = objects::acts(seen);
    let is_template_changing = objects::is_template_changing(seen, &objects);
    let mut acts = step.map(Act::Certificates).into_iter().chain(access::acts(seen)).chain(objects).chain(stuck(seen)).collect();
    let held = access::hold_back(seen, &mut acts);
    conflicts::hold_back(seen, &mut acts);
    let status = KVClusterStatus { adding_archive: add_archive::phase(seen), ..status::begin(seen) };
    let mut decision = Decision { acts, status, look_again: SOON, load_moves: Default::default() };
    decision.status.waiting.extend(waiting.into_iter().chain(held));
    versions::tell(seen, &mut decision.status);
    source::tell_store(seen, &mut decision.status);
    mirror::tell(seen, &mut decision.status);
    let mut is_safe = false;
    match &seen.state {
        _ if conflicts::stop_all(seen) => decision.look_again = LATER,
        Err(error) => {
            let name = Names::of(&seen.cluster).operator_state();
            let message = format!(
                "the ConfigMap {name} cannot be used: {error}; delete it, and the operator recreates it from the reports of the nodes"
            );
            status::problem(seen, &mut decision.status, ErrorClass::Internal, message, false);
        }
        Ok(None) => begin::without_state(seen, &mut decision),
        Ok(Some(state)) if begin::is_over(seen, state) => begin::begin(seen, &mut decision),
        // The status is written next, which a KVCluster that was deleted meanwhile does not take.
        Ok(Some(state)) if !is_confirmed(seen, state) => begin::confirm(seen, state, &mut decision),
        Ok(Some(state)) if state.epoch_holder != seen.identity || state.epoch < seen.highest_epoch() => {
            hold_epoch(seen, state.clone(), &mut decision);
        }
        Ok(Some(state)) => {
            decision.acts.extend(bans);
            let is_abandoned = unfinished::abandon(seen, &mut decision);
            let is_lost = is_abandoned || total_loss::resolve(seen, &Life::of(state), Epoch(state.epoch), &mut decision);
            is_safe = !is_lost && go_on(seen, state, &mut decision);
        }
    }
    unfinished::keep_given_up(seen, &mut decision.status);
    if !decision.look_again.is_zero() {
        let consequences = std::mem::take(&mut decision.status.problems);
        quarantine::resolve(seen, is_safe, &mut decision);
        machines::resolve(seen, is_safe, &mut decision);
        decision.status.problems.extend(consequences);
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
        repair::restart_confirmations(seen, &mut decision.status);
    }
    conflicts::tell(seen, &mut decision.status);
    readiness::assess(seen, &mut decision.status);
    if decision.status.unconfirmed_since.is_some() || seen.quarantined().next().is_some() {
        decision.look_again = decision.look_again.min(SOON);
    }
    status::conclude(seen, &mut decision.status);
    decision
}

/// Whether the KVCluster itself says which life it is in. The state is another object: nothing but this ties a new life to a KVCluster that is still there.
fn is_confirmed(seen: &Observation, state: &OperatorState) -> bool {
    let said = seen.cluster.status.as_ref().and_then(|status| status.incarnation.clone());
    said == Some(state.incarnation.to_string())
}

/// The pods that run nothing and would not for ever: Kubernetes left them without their volumes, or what they are made from is not what is declared
/// any more, such as an image that does not exist. Nothing is taken from them, so they wait for no gate.
fn stuck(seen: &Observation) -> impl Iterator<Item = Act> {
    // In a cluster that has begun, pods that crash are left to the rollout, which takes one at a time.
    let has_begun = seen.state().is_some_and(|state| !begin::is_over(seen, state));
    let runs_nothing =
        move |pod: &str, fact: &PodFact| fact.is_idle || versions::refusal(fact).is_some() || (view::is_crashed(seen, pod) && !has_begun);
    let is_stuck = move |pod: &str, fact: &PodFact| fact.lacks_volume || (fact.is_outdated && runs_nothing(pod, fact));
    seen.pods.iter().filter(move |(pod, fact)| is_stuck(pod.as_str(), fact)).map(|(pod, _)| Act::Restart { pod: pod.clone() })
}

/// A cluster that has begun, under an epoch of ours. Returns whether its shards were seen to be safe without the stores that do not report.
fn go_on(seen: &Observation, state: &OperatorState, decision: &mut Decision) -> bool {
    let (life, epoch) = (&Life::of(state), Epoch(state.epoch));
    let Some(planned) = view::from_persisted(&state.plan, life.incarnation) else {
        let message = "the planned members of shards cannot be read: use a newer operator".to_owned();
        status::problem(seen, &mut decision.status, ErrorClass::WrongVersion, message, false);
        return false;
    };
    let parts = match archive::parts(seen, life, &state.plan) {
        Ok(parts) => parts,
        Err(not_yet) => {
            match not_yet {
                NotYet::Persist(plan) => hold_epoch(seen, OperatorState { plan: *plan, ..state.clone() }, decision),
                NotYet::Wrong(message) => status::problem(seen, &mut decision.status, ErrorClass::Internal, message, false),
            }
            return false;
        }
    };
    let is_restored = restore::go_on(seen, state, parts.as_ref(), &planned, decision);
    archive::go_on(seen, life, epoch, parts.as_ref(), decision);
    if !state.plan.adding {
        decision.acts.extend(retention::go_on(seen, life, epoch));
    }
    decision.status.cleanup = retention::cleanup_status(seen, state);
    let policy = Policy { load: seen.load_policy, ..view::policy(&seen.cluster) };
    let is_created = seen.cluster.status.as_ref().is_some_and(|status| status.phase == ClusterPhase::Running);
    let lacks_roles = !is_created && parts.as_ref().is_some_and(|parts| roles::are_unknown(seen, &parts.document));
    let view = View { awaits_restore: !is_restored || lacks_roles, is_created, ..view::view(seen, life, epoch, planned) };
    decision.acts.extend(orders::directories(seen, life, epoch));
    let plan = plan(&view, &policy);
    let broken = check(&view, &policy, &plan);
    decision.status.waiting.extend(work::waiting(seen, &plan));
    decision.status.work = work::under_way(seen, life, &plan);
    if let Some(violation) = broken.first() {
        let message = format!("bug in the operator, the plan was not executed: {violation}");
        status::problem(seen, &mut decision.status, ErrorClass::Internal, message, true);
        return false;
    }
    let is_safe = repair::are_all_shards_safe(seen, life, &view);
    decision.acts.extend(orders::of_plan(seen, life, &plan, parts.as_ref().map(|parts| &parts.document)));
    decision.load_moves = work::load_moves(seen, &plan);
    decision.acts.extend(scale::release(seen, life, is_safe));
    scale::tell(seen, &mut decision.status);
    integrity::tell(seen, life, &mut decision.status);
    spread::tell(seen, &view, &mut decision.status);
    slow_disks::tell(seen, &mut decision.status);
    status::of_shards(&view, &policy, seen, life, archive::is_open(seen, life, parts.as_ref()), &mut decision.status);
    unfinished::hand_over(seen, epoch, decision);
    recovery::go_on(seen, life, &view, decision);
    source::tell(seen, state, &mut decision.status);
    tables::go_on(seen, life, &view, decision);
    decision.status.waiting.extend(begin::not_started(seen, seen.pods.keys()));
    let is_still = plan.steps.is_empty();
    roll_out(seen, life, &view, is_still, decision);
    if is_still {
        let is_well = decision.status.phase == ClusterPhase::Running && decision.status.waiting.is_empty() && !seen.access.is_outdated;
        let awaits_archive = seen.cluster.spec.archive.is_some() && (decision.status.recovery.is_none() || routine::awaits_backup(seen));
        decision.look_again = if is_well && !awaits_archive && decision.status.update.is_none() { LATER } else { SOON };
    }
    is_safe
}

/// How far a rollout is, and, with nothing to mend or move, its next pod behind the gate.
fn roll_out(seen: &Observation, life: &Life, view: &View, is_still: bool, decision: &mut Decision) {
    let pods = objects::pods(seen);
    // A full log and pods that cannot archive are cured by the new archive, which waits for the rollout.
    let is_abandoned = archive::abandon::is_declared(seen, life);
    let unbounded = is_abandoned.then(|| View { is_archive_within_bound: true, ..view.clone() });
    let mut next = rollout::next(unbounded.as_ref().unwrap_or(view), &pods, &view::policy(&seen.cluster));
    if let Rollout::Evict { pod, .. } | Rollout::Restart { pod } = &next
        && let Some(harm) = harm_of_rollout(seen, pod)
        && !(is_abandoned && matches!(harm, Unmet::CannotArchive { .. } | Unmet::ArchiveUnchecked { .. }))
    {
        next = Rollout::Blocked { pod: pod.clone(), unmet: vec![harm] };
    }
    decision.status.update = status::of_rollout(&pods, &next, is_still);
    match next {
        // While a name is taken, the StatefulSets may have a template that was taken back since.
        _ if !is_still || !seen.foreign.is_empty() => {}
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
fn harm_of_rollout(seen: &Observation, name: &str) -> Option<Unmet> {
    let next = &seen.pods[name];
    if view::is_crashed(seen, name) || planted(Mistake::RolloutUngated) {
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
    let is_other_ready = |pod: &str| pod != name && seen.pods.get(pod).is_some_and(|fact| fact.is_ready);
    if let Some(pod) = view::pods_awaiting_dns(seen).into_iter().find(|pod| next.is_ready && is_other_ready(pod.as_str())) {
        return Some(Unmet::OtherPodAwaitsDns { pod: pod.clone() });
    }
    harm_to_archive(seen, &old, new)
}

/// A new pod that may be worse at archiving than the old ones. Where those fail too, the new settings may be the cure.
fn harm_to_archive(seen: &Observation, old: &[String], new: Vec<String>) -> Option<Unmet> {
    let archive = |pod: &String| seen.reports.get(pod)?.archive.as_ref();
    // A node that is not registered asks the bucket nothing, and so has no problem even while the bucket is away.
    let works = |old: &ArchiveReport| old.problem.is_none() && old.is_registered && !old.refuses_writes;
    let old: Vec<bool> = old.iter().filter_map(archive).map(works).collect();
    if let Some(pod) = new.iter().find(|pod| archive(pod).is_some_and(|archive| archive.problem.is_some())) {
        return old.contains(&true).then(|| Unmet::CannotArchive { pod: pod.clone() });
    }
    // A new pod is registered by the leader of the first shard, which may be an old pod that fails.
    let pod = new.into_iter().find(|pod| archive(pod).is_some_and(|archive| archive.is_unchecked))?;
    (old.contains(&true) && !old.contains(&false)).then_some(Unmet::ArchiveUnchecked { pod })
}

/// What to ask a bucket before there can be a decision; none where nothing is missing.
pub fn question(seen: &Observation) -> Option<crate::bucket::Question> {
    let seen = &*quarantine::set_aside(seen);
    match &seen.state {
        _ if conflicts::stop_all(seen) => None,
        Err(_) => None,
        Ok(Some(state)) if !begin::is_over(seen, state) => {
            let repair = unfinished::question(seen).or_else(|| total_loss::question(seen, &Life::of(state)));
            let urgent = repair.or_else(|| archive::question(seen, state)).or_else(|| tables::question(seen));
            // First, since asking ends at a store that cannot be used, as the old one may be.
            let remains = archive::abandon::question(seen, &Life::of(state)).filter(|question| !seen.answers.contains_key(question));
            remains.or(urgent).or_else(|| retention::question(seen, &Life::of(state)))
        }
        Ok(Some(_)) => begin::question(seen),
        Ok(None) => restore_plan::question(seen).or_else(|| unfinished::question(seen)).or_else(|| begin::question(seen)),
    }
}

/// The names of a cluster, for log lines.
pub fn subject(seen: &Observation) -> String {
    let names = Names::of(&seen.cluster);
    format!("{}/{}", names.namespace, names.cluster)
}

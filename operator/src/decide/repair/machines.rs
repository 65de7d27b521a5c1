//! Local volumes whose machine is gone. Their pods would wait for ever, so they get new volumes.
//!
//! The weaker the evidence, the longer the wait. Without a sound majority of every shard, no evidence is enough, unless the volume is known to be empty.

use super::{has_lasted, replace_volume, tell};
use crate::{
    decision::{Act, Decision},
    limits::{LOSS_CONFIRMED_MILLIS, LOST_SILENCE_MILLIS, SCHEDULER_VERDICT_SECONDS_MAX, UNSCHEDULABLE_MILLIS},
    observation::{Observation, Stranded},
    places::claim_of,
    view,
};
use strata_base::planted::{Mistake, planted};
use strata_crds::{ClusterPhase, ErrorClass, MemberState};
use strata_node_api::NodeState;

/// Why a pod will not get its volume. A node that anybody hears has one, whatever Kubernetes says.
fn stranded<'a>(seen: &'a Observation, pod: &str) -> Option<&'a Stranded> {
    let fact = seen.pods.get(pod).filter(|fact| fact.quarantined.is_none() && !seen.reports.contains_key(pod))?;
    // A missing Secret keeps a pod from being set up, too.
    let stranded = fact.stranded.as_ref().filter(|found| !(matches!(found, Stranded::MachineReplaced(_)) && seen.access.is_incomplete))?;
    seen.stores().get(pod).is_none_or(|store| view::heard_age(seen, *store) >= LOST_SILENCE_MILLIS).then_some(stranded)
}

fn finding(pod: &str, stranded: &Stranded) -> String {
    match stranded {
        Stranded::MachineDeleted(machine) => format!("the volume of {pod} is on machine {machine}, which was deleted"),
        Stranded::MachineReplaced(machine) => format!("the volume of {pod} is on an earlier machine named {machine}"),
        Stranded::Unschedulable | Stranded::Unclear { .. } => format!("the scheduler finds no machine for the volume of {pod}"),
    }
}

/// Whether a pod has been silent for `spec.repair.after`, with the claim that it has now.
fn is_overdue(seen: &Observation, pod: &str) -> bool {
    let Some(silent_since) = seen.last_member(pod).and_then(|member| member.silent_since.as_ref()) else { return false };
    let created = seen.claims.get(&claim_of(pod)).and_then(|claim| claim.created);
    let since = created.map_or(silent_since.0, |created| created.max(silent_since.0));
    seen.now.duration_since(since).as_millis() >= view::policy(&seen.cluster).repair_after_millis.into()
}

/// Whether the scheduler's verdict on a pod names a cordoned machine. It checks that first, so a cordon hides every taint of the same machine.
fn sees_cordon(seen: &Observation, pod: &str) -> bool {
    seen.pods.get(pod).and_then(|fact| fact.waits.as_ref()).is_some_and(|waits| waits.contains("node(s) were unschedulable"))
}

/// Whether a pod has waited for a machine since one was cordoned.
pub(in crate::decide) fn is_drained(seen: &Observation, pod: &str) -> bool {
    let lacks_machine = !seen.reports.contains_key(pod) && seen.pods.get(pod).is_none_or(|fact| fact.machine.is_empty());
    lacks_machine && (sees_cordon(seen, pod) || seen.last_member(pod).is_some_and(|member| member.drained))
}

/// Whether a cordon has ended without the pod's return. Its machine was then deleted, and the taints that remain are those of others.
fn has_outlasted_drain(seen: &Observation, pod: &str) -> bool {
    is_drained(seen, pod) && !sees_cordon(seen, pod)
}

/// Whether the machine of a pod's volume has been gone for long enough to act on it.
pub(super) fn is_gone(seen: &Observation, pod: &str) -> bool {
    stranded(seen, pod).is_some_and(|stranded| {
        let wait_millis = match stranded {
            Stranded::Unschedulable | Stranded::Unclear { .. } => UNSCHEDULABLE_MILLIS,
            Stranded::MachineDeleted(_) | Stranded::MachineReplaced(_) => LOSS_CONFIRMED_MILLIS,
        };
        has_lasted(seen, ErrorClass::MachineGone, &finding(pod, stranded), wait_millis)
    })
}

/// Whether a pod last reported an empty store, and no incarnation has been decided that it could have joined since.
pub(in crate::decide) fn is_left_empty(seen: &Observation, pod: &str) -> bool {
    seen.cluster.status.as_ref().is_some_and(|last| last.phase == ClusterPhase::Pending)
        // The status may be an old one that was brought back.
        && seen.reports.iter().chain(seen.quarantined()).all(|(_, report)| report.state == NodeState::Empty)
        && seen.last_member(pod).is_some_and(|member| member.state == MemberState::Empty)
}

/// Names such volumes, and replaces them if `is_safe` says that no shard needs them.
pub(in crate::decide) fn resolve(seen: &Observation, is_safe: bool, decision: &mut Decision) {
    for (pod, stranded) in seen.pods.keys().filter_map(|pod| Some((pod, stranded(seen, pod)?))) {
        let is_safe = is_safe || is_left_empty(seen, pod);
        if let Stranded::Unclear { pod_created } = stranded
            && !is_overdue(seen, pod)
            && !has_outlasted_drain(seen, pod)
        {
            // The deletion of a Node does not make the scheduler try again. A new pod does, and this one runs nothing.
            if is_safe && seen.now.duration_since(*pod_created).as_secs() >= SCHEDULER_VERDICT_SECONDS_MAX {
                decision.acts.push(Act::Restart { pod: pod.clone() });
            }
            continue;
        }
        let kept =
            format!("; it is kept while a shard may need it: bring the machine back, or delete the claim {} and the pod", claim_of(pod));
        let finding = finding(pod, stranded);
        tell(seen, &mut decision.status, ErrorClass::MachineGone, &finding, if is_safe { "; the pod gets a new volume" } else { &kept });
        let is_due = is_gone(seen, pod) && !planted(Mistake::DeletedMachineAwaited);
        if is_due && (is_safe || planted(Mistake::StrandedVolumeUnsafe)) {
            replace_volume(seen, pod, decision);
        }
    }
}

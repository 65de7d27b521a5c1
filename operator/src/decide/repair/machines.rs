//! Local volumes whose machine is gone. Their pods would wait for ever, so they get new volumes.

use super::{is_confirmed, lasted_millis, replace_volume};
use crate::{
    decide::status,
    decision::Decision,
    limits::LOST_SILENCE_MILLIS,
    observation::{Observation, Stranded},
    places::claim_of,
    view,
};
use strata_crds::ErrorClass;

/// Why a pod will not get its volume. A node that anybody hears has one, whatever Kubernetes says.
fn stranded<'a>(seen: &'a Observation, pod: &str) -> Option<&'a Stranded> {
    let fact = seen.pods.get(pod).filter(|fact| fact.quarantined.is_none() && !seen.reports.contains_key(pod))?;
    // A missing Secret keeps a pod from being set up, too.
    let stranded = fact.stranded.as_ref().filter(|found| !(matches!(found, Stranded::MachineReplaced(_)) && seen.access.is_incomplete))?;
    seen.stores().get(pod).is_none_or(|store| view::heard_age(seen, *store) >= LOST_SILENCE_MILLIS).then_some(stranded)
}

/// Whether a pod has been silent for `spec.repair.after`, and a machine has been gone for as long.
fn has_waited(seen: &Observation, pod: &str) -> bool {
    let since = seen.last_member(pod).and_then(|member| member.silent_since.as_ref());
    let silent_millis = since.map_or(0, |since| seen.now.duration_since(since.0).as_millis());
    silent_millis.min(lasted_millis(seen, ErrorClass::MachineGone)) >= view::policy(&seen.cluster).repair_after_millis.into()
}

/// Whether a volume counts as lost even if it held the last copy of a shard.
pub(super) fn is_gone_for_good(seen: &Observation, pod: &str) -> bool {
    matches!(stranded(seen, pod), Some(Stranded::MachineDeleted(_))) && has_waited(seen, pod)
}

/// Names such volumes, and replaces them if `is_safe` says that no shard needs them.
pub(in crate::decide) fn resolve(seen: &Observation, is_safe: bool, decision: &mut Decision) {
    for (pod, stranded) in seen.pods.keys().filter_map(|pod| Some((pod, stranded(seen, pod)?))) {
        let is_confirmed = is_confirmed(seen, ErrorClass::MachineGone);
        let (what, is_due) = match stranded {
            Stranded::MachineDeleted(machine) => (format!("machine {machine}, which was deleted"), is_confirmed),
            Stranded::MachineReplaced(machine) => (format!("an earlier machine named {machine}"), is_confirmed),
            Stranded::Unschedulable => {
                ("a machine that the scheduler does not find, and that has spec.repair.after to return".to_owned(), has_waited(seen, pod))
            }
        };
        let next = match is_safe {
            true => "the pod gets a new volume".to_owned(),
            false => {
                format!("it is kept while a shard may need it: bring the machine back, or delete the claim {} and the pod", claim_of(pod))
            }
        };
        status::problem(seen, &mut decision.status, ErrorClass::MachineGone, format!("the volume of {pod} is on {what}; {next}"), true);
        if is_safe && is_due {
            decision.acts.extend(replace_volume(seen, pod));
        }
    }
}

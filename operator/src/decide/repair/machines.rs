//! Local volumes whose machine is gone. Their pods would wait for ever, so they get new volumes.

use super::{has_lasted, replace_volume, tell};
use crate::{
    decision::Decision,
    limits::{LOSS_CONFIRMED_MILLIS, LOST_SILENCE_MILLIS},
    observation::{Observation, Stranded},
    places::claim_of,
    view,
};
use strata_base::planted::{Mistake, planted};
use strata_crds::ErrorClass;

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
        Stranded::Unschedulable => format!("the scheduler finds no machine for the volume of {pod}"),
    }
}

/// Whether a volume counts as lost even if it held the last copy of a shard.
pub(super) fn is_gone_for_good(seen: &Observation, pod: &str) -> bool {
    let Some(deleted @ Stranded::MachineDeleted(_)) = stranded(seen, pod) else { return false };
    has_lasted(seen, ErrorClass::MachineGone, &finding(pod, deleted), view::policy(&seen.cluster).repair_after_millis)
}

/// Names such volumes, and replaces them if `is_safe` says that no shard needs them.
pub(in crate::decide) fn resolve(seen: &Observation, is_safe: bool, decision: &mut Decision) {
    for (pod, stranded) in seen.pods.keys().filter_map(|pod| Some((pod, stranded(seen, pod)?))) {
        let (wait_millis, replaced) = match stranded {
            Stranded::Unschedulable => {
                (view::policy(&seen.cluster).repair_after_millis, "the pod gets a new volume after spec.repair.after")
            }
            Stranded::MachineDeleted(_) | Stranded::MachineReplaced(_) => (LOSS_CONFIRMED_MILLIS, "the pod gets a new volume"),
        };
        let kept =
            format!("it is kept while a shard may need it: bring the machine back, or delete the claim {} and the pod", claim_of(pod));
        let finding = finding(pod, stranded);
        tell(seen, &mut decision.status, ErrorClass::MachineGone, &finding, if is_safe { replaced } else { &kept });
        let is_due = has_lasted(seen, ErrorClass::MachineGone, &finding, wait_millis) && !planted(Mistake::DeletedMachineAwaited);
        if is_due && (is_safe || planted(Mistake::StrandedVolumeUnsafe)) {
            decision.acts.extend(replace_volume(seen, pod));
        }
    }
}

//! Pods that leave the cluster, and volumes that nobody needs any more.

use crate::{
    decision::Act,
    life::Life,
    observation::{ClaimFact, Observation},
    places::{self, Needed, Place},
    view,
};
use strata_base::StoreId;
use strata_crds::KVClusterStatus;

/// What to do about volumes that hold nothing which a shard counts on.
///
/// ```text
/// the pod is to leave                                       → delete the claim; the StatefulSet shrinks in the next pass
/// the pod is declared, and its claim was deleted before     → make the pod anew, with a new volume
/// the pod is declared, and nobody has heard it for too long → delete the claim and the pod: it begins anew, where there is a machine for it
/// ```
pub(super) fn release(seen: &Observation, life: &Life, is_safe: bool) -> Vec<Act> {
    let (needed, places) = (Needed::of(seen), places::places(seen));
    let (stores, repair_after) = (seen.stores(), view::policy(&seen.cluster).repair_after_millis);
    let mut acts = Vec::new();
    for Place { pod, is_declared, is_claim_going, .. } in places {
        let claim = places::claim_of(&pod);
        // Only the user deletes a prepared claim.
        if !(is_claim_going || seen.claims.contains_key(&claim)) || !needed.spares(seen, &pod) {
            continue;
        }
        // The copies of a silent store may be better than damaged ones. A quarantined store that stays is emptied in place.
        let is_quarantined = seen.quarantined().any(|(other, _)| *other == pod);
        if !is_claim_going && !seen.reports.contains_key(&pod) && (!is_safe || (is_declared && is_quarantined)) {
            continue;
        }
        let is_silent = |store: &StoreId| view::silent_millis(seen, life, *store) >= repair_after || seen.banned().contains(store);
        let is_missing =
            !seen.reports.contains_key(&pod) && stores.get(&pod).is_some_and(is_silent) && !has_new_claim(seen, &pod, repair_after);
        match (is_declared, is_claim_going) {
            (false, false) if seen.foreign.is_empty() => acts.push(Act::Release { claim }),
            (true, true) if is_missing => acts.push(Act::Discard { pod }),
            (true, true) => acts.push(Act::Restart { pod }),
            (true, false) if is_missing => acts.extend([Act::Release { claim }, Act::Discard { pod }]),
            (true, false) | (false, _) => {}
        }
    }
    acts
}

/// Whether a silent pod got another claim less than `millis` ago. The status names its old store until the new one reports.
fn has_new_claim(seen: &Observation, pod: &str, millis: u64) -> bool {
    let silent_since = seen.last_member(pod).and_then(|member| member.silent_since.as_ref());
    let created = seen.claims.get(&places::claim_of(pod)).and_then(|claim| claim.created);
    silent_since
        .zip(created)
        .is_some_and(|(since, created)| created >= since.0 && seen.now.duration_since(created).as_millis() < millis.into())
}

/// Says which pods leave.
pub(super) fn tell(seen: &Observation, status: &mut KVClusterStatus) {
    let leaving: Vec<String> = places::places(seen).into_iter().filter(|place| !place.is_declared).map(|place| place.pod).collect();
    if !leaving.is_empty() {
        status.waiting.push(format!("the replicas of {} are being moved to other nodes, since spec.nodes was lowered", leaving.join(", ")));
    }
}

/// Whether a claim is one that a volume can grow for.
pub(super) fn stays(claim: &ClaimFact) -> bool {
    claim.has_volume && !claim.is_going
}

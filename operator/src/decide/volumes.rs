//! Volumes that grow while their pods run, and claims that wait for a StorageClass.
//!
//! ```text
//! a claim requests less than is declared        → patch it; if the API server rejects that, the status has its words
//! a StatefulSet has another size in its template
//!   ├─ some claim still requests less           → the template keeps that size
//!   └─ every claim requests what is declared    → delete the StatefulSet, but none of its pods; the next pass applies it anew
//! a StatefulSet has another class               → likewise; then delete the unbound claims of the old one, and their pods
//! ```
//!
//! Kubernetes never changes the claim template of a StatefulSet, and rejects every other change that comes along with one of it. That is why the
//! template keeps its size until the claims have the new one, and why a size that the volumes cannot get does no harm and can be taken back.

use super::scale;
use crate::{
    decision::Act,
    observation::{ClaimFact, Observation},
    places,
};
use std::collections::BTreeMap;
use strata_crds::{KVClusterStatus, Size};

/// The claims that have a volume. Kubernetes accepts no change of the others, which hold nothing yet.
fn bound(seen: &Observation) -> impl Iterator<Item = (&String, &ClaimFact)> {
    seen.claims.iter().filter(|(_, claim)| scale::stays(claim))
}

fn declared(seen: &Observation) -> Option<u64> {
    seen.cluster.spec.storage.size.bytes()
}

/// The claims that are to grow.
pub(super) fn grow(seen: &Observation) -> Vec<Act> {
    let is_small = |claim: &ClaimFact| claim.requested.bytes().is_some_and(|bytes| Some(bytes) < declared(seen));
    let act = |name: &String| Act::Grow { claim: name.clone(), size: seen.cluster.spec.storage.size.clone() };
    bound(seen).filter(|(_, claim)| is_small(claim)).map(|(name, _)| act(name)).collect()
}

fn unbound(seen: &Observation) -> impl Iterator<Item = (&String, &ClaimFact)> {
    seen.claims.iter().filter(|(_, claim)| !claim.has_volume && !claim.is_going)
}

fn has_other_class(seen: &Observation, claim: &ClaimFact) -> bool {
    let declared = &seen.cluster.spec.storage.class_name;
    declared.is_some() && claim.class != *declared
}

/// Deletes the unbound claims of another class, once their StatefulSet creates them with the declared one.
pub(super) fn replace_unbound(seen: &Observation) -> Vec<Act> {
    let mut acts = Vec::new();
    for (name, claim) in unbound(seen).filter(|(_, claim)| has_other_class(seen, claim) && !claim.is_prepared) {
        let Some(pod) = places::pod_of(name) else { continue };
        let Some(set) = pod.rsplit_once('-').and_then(|(set, _)| seen.sets.get(set)) else { continue };
        // A younger claim came from this very template, so the next one would be no different.
        if set.claim_class == seen.cluster.spec.storage.class_name && claim.created <= set.created {
            acts.push(Act::Release { claim: name.clone() });
            // A StatefulSet watches its pods, but not their claims.
            acts.extend(seen.pods.get(pod).is_some_and(|fact| fact.is_idle).then(|| Act::Restart { pod: pod.to_owned() }));
        }
    }
    acts
}

/// The StatefulSets whose template has another size than the one that is declared, and that size.
pub(super) fn kept_sizes(seen: &Observation) -> BTreeMap<String, Size> {
    let is_other = |size: &Size| size.bytes().is_some_and(|bytes| Some(bytes) != declared(seen));
    seen.sets.iter().filter_map(|(name, set)| Some((name.clone(), set.claim_size.clone().filter(is_other)?))).collect()
}

/// The size that the claims request, the largest if they differ: Kubernetes never shrinks a volume. Prepared claims do not grow, so they count only
/// if there are no others.
pub(super) fn size(seen: &Observation) -> Option<Size> {
    let prepared = places::places(seen).into_iter().filter_map(|place| places::prepared_size(seen, &place.pod));
    // The declared size may only change to this one or more, and a large prepared volume must not force that on the others.
    let prepared = prepared.map(|size| if size.bytes() > declared(seen) { &seen.cluster.spec.storage.size } else { size });
    let largest = bound(seen).map(|(_, claim)| &claim.requested).max_by_key(|size| size.bytes());
    largest.or_else(|| prepared.max_by_key(|size| size.bytes())).cloned()
}

/// Says what is left to Kubernetes, and to people.
pub(super) fn tell(seen: &Observation, status: &mut KVClusterStatus) {
    if let Some((name, _)) = unbound(seen).find(|(_, claim)| has_other_class(seen, claim)) {
        status.waiting.push(format!(
            "the volume claim {name} has no volume, and lacks spec.storage.className: if it stays so, delete it and its pod"
        ));
    } else if let Some((name, _)) = unbound(seen).find(|(_, claim)| claim.class.is_none()) {
        // First, since pods wait because of it.
        let message =
            format!("the volume claim {name} has no volume, and Kubernetes has no default StorageClass: set spec.storage.className");
        status.waiting.insert(0, message);
    }
    let is_growing =
        |claim: &ClaimFact| claim.capacity.as_ref().and_then(Size::bytes).is_some_and(|bytes| Some(bytes) < claim.requested.bytes());
    let growing: Vec<(&String, &ClaimFact)> = bound(seen).filter(|(_, claim)| is_growing(claim)).collect();
    if let Some((name, claim)) = growing.first() {
        let says = claim.condition.as_ref().map(|says| format!(": {says}")).unwrap_or_default();
        let (count, size) = (growing.len(), &claim.requested.0);
        status.waiting.push(format!("{count} volumes are being expanded to {size}, such as {name}{says}"));
    }
    let is_large = |claim: &ClaimFact| !claim.has_volume && declared(seen).is_some_and(|size| claim.requested.bytes() > Some(size));
    if let Some((name, claim)) = seen.claims.iter().find(|(_, claim)| is_large(claim)) {
        let (requested, size) = (&claim.requested.0, &seen.cluster.spec.storage.size.0);
        status
            .waiting
            .push(format!("the volume claim {name} requests {requested} and has no volume: delete it, and it is created with {size}"));
    }
}

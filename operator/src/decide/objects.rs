//! The Kubernetes objects of a cluster: which are applied, and which are removed.

use super::volumes;
use crate::{
    decision::Act,
    life::Life,
    names::Names,
    observation::{Observation, PodFact},
    places,
    resources::{self, Kept},
    state::OperatorState,
    tables, view,
};
use kube::core::DynamicObject;
use std::collections::BTreeSet;
use strata_base::Epoch;
use strata_planner::{evictions, rollout::PodView};

/// What is missing or differs from what is declared, and what is there and no longer wanted.
pub(super) fn acts(seen: &Observation) -> Vec<Act> {
    let mut acts = Vec::new();
    let budget = resources::disruption_budget(&seen.cluster, seen.state().map_or(0, |state| unavailable_max(seen, state)));
    let (growing, (wanted, kept)) = (volumes::grow(seen), wanted(seen));
    let unwanted = unwanted(seen, &wanted);
    for object in [budget].into_iter().chain(wanted) {
        let kind = object.types.as_ref().map(|types| types.kind.clone()).unwrap_or_default();
        let name = object.metadata.name.clone().unwrap_or_default();
        let set = seen.sets.get(&name).filter(|_| kind == "StatefulSet");
        // If it is applied as declared, a webhook has changed the class, and would again.
        let has_other_class = set.is_some_and(|set| set.claim_class != seen.cluster.spec.storage.class_name) && !seen.has_applied(&object);
        if seen.access.is_incomplete && ["StatefulSet", "ConfigMap"].contains(&kind.as_str()) {
            // A new node would not start.
        } else if set.is_some_and(|set| set.is_going) {
            // It is applied once it is gone.
        } else if has_other_class || (set.is_some() && growing.is_empty() && kept.claim_sizes.contains_key(&name)) {
            acts.push(Act::Remove { kind, name });
        } else if !seen.has_applied(&object) || set.is_some_and(|set| set.nodes != kept.nodes.get(&name).copied()) {
            acts.push(Act::Apply(Box::new(object)));
        }
    }
    acts.extend(unwanted);
    acts.extend(growing);
    acts.extend(volumes::replace_unbound(seen));
    acts
}

/// The objects that a cluster shall have now, and what its StatefulSets keep although something else is declared.
pub(super) fn wanted(seen: &Observation) -> (Vec<DynamicObject>, Kept) {
    // StatefulSets are gone for a moment when their volumes have grown.
    let by_pods = seen.sets.is_empty() && seen.pods.values().any(|pod| pod.lacks_default_requests);
    let lacks_resources = seen.forbids_default_requests || by_pods || seen.sets.values().any(|set| set.lacks_resources);
    let of_pods = seen.pods.values().filter(|_| seen.sets.is_empty()).map(|pod| &pod.image_without_request);
    let images_without_request = seen.sets.values().map(|set| &set.image_without_request).chain(of_pods).flatten().cloned().collect();
    let kept = Kept { claim_sizes: volumes::kept_sizes(seen), nodes: places::sizes(seen), lacks_resources, images_without_request };
    // Nodes keep the settings of the bucket that worked, until new ones do.
    let store = |name: &String| seen.stores.get(name).and_then(|store| store.verified.as_ref().or(store.spec.as_ref()));
    let archive = seen.cluster.archive_store_name().and_then(store);
    let source = seen.cluster.spec.bootstrap.source_store_ref.as_ref().and_then(|source| store(&source.name));
    let mut objects = resources::objects(&seen.cluster, resources::Stores { archive, source }, &seen.defaults, &kept);
    if seen.has_prepared_account {
        objects.retain(|object| object.types.as_ref().is_none_or(|types| types.kind != "ServiceAccount"));
    }
    (objects, kept)
}

/// What the operator made, and is not declared any more. Copies that people made of it have other names.
fn unwanted(seen: &Observation, wanted: &[DynamicObject]) -> Vec<Act> {
    let names = Names::of(&seen.cluster);
    let is_wanted = |name: &String| wanted.iter().any(|object| object.metadata.name.as_ref() == Some(name));
    let is_mounted = |name: &String| seen.pods.values().any(|pod| pod.configuration.as_ref() == Some(name));
    let is_unwanted = |(kind, name): &&(String, String)| match kind.as_str() {
        "NetworkPolicy" => *name == names.cluster && !seen.cluster.spec.network_policy.enabled,
        "Deployment" => names.is_mirror(name) && !is_wanted(name),
        "Service" => names.is_node_service(name) && !is_wanted(name),
        "ConfigMap" => names.is_configuration(name) && !is_wanted(name) && are_sets_current(seen, wanted) && !is_mounted(name),
        _ => false,
    };
    seen.applied.keys().filter(is_unwanted).cloned().map(|(kind, name)| Act::Remove { kind, name }).collect()
}

/// Whether every StatefulSet makes pods as they are declared. Only then does a pod that is not outdated have the declared template.
pub(super) fn are_sets_current(seen: &Observation, wanted: &[DynamicObject]) -> bool {
    let mut sets = wanted.iter().filter(|object| object.types.as_ref().is_some_and(|types| types.kind == "StatefulSet")).peekable();
    sets.peek().is_some() && sets.all(|set| seen.has_applied(set)) && !seen.sets.values().any(|set| set.is_unobserved || set.is_going)
}

/// Whether this pass changes a StatefulSet, or its controller has not seen an earlier change yet.
pub(super) fn is_template_changing(seen: &Observation, acts: &[Act]) -> bool {
    let is_set = |object: &DynamicObject| object.types.as_ref().is_some_and(|types| types.kind == "StatefulSet");
    acts.iter().any(|act| matches!(act, Act::Apply(object) if is_set(object))) || seen.sets.values().any(|set| set.is_unobserved)
}

/// How many pods others may take away. Before a cluster serves nobody knows what its volumes hold.
fn unavailable_max(seen: &Observation, state: &OperatorState) -> u32 {
    let Some(planned) = view::from_persisted(&state.plan, state.incarnation) else { return 0 };
    // Nobody knows the members of a shard that nobody reports, so their pods would seem to hold nothing.
    if !tables::are_all_slots_reported(seen, &Life::of(state)) {
        return 0;
    }
    // Before such a pod is ready: from then on, Kubernetes would allow the next eviction without waiting for a pass.
    if !view::pods_awaiting_dns(seen).is_empty() {
        return 0;
    }
    let view = view::view(seen, &Life::of(state), Epoch(0), planned);
    evictions::unavailable_max(&view, &pods(seen), &view::policy(&seen.cluster))
}

/// The pods, for the planner.
pub(super) fn pods(seen: &Observation) -> Vec<PodView> {
    let stores = seen.stores();
    // Those that leave with their volumes may take long to end, where their machine is away.
    let places: BTreeSet<String> = places::places(seen).into_iter().map(|place| place.pod).collect();
    let pod = |(name, fact): (&String, &PodFact)| PodView {
        name: name.clone(),
        store: stores.get(name).copied(),
        is_outdated: fact.is_outdated,
        is_crashed: view::is_crashed(seen, name),
        is_ready: fact.is_ready,
    };
    seen.pods.iter().filter(|(name, _)| places.contains(*name)).map(pod).collect()
}

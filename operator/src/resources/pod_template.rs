//! The parts of `spec.podTemplate` that replace or extend what the operator sets. An empty template changes nothing.

use crate::names::Names;
use k8s_openapi::{
    api::core::v1::{Affinity, Container, NodeSelector, PodSpec},
    apimachinery::pkg::apis::meta::v1::LabelSelector,
};
use strata_crds::PodTemplate;

/// `pod` has the node's container first. A name that occurs twice among containers, variables or volumes is left for the API server to reject.
pub(super) fn merge(mut pod: PodSpec, template: PodTemplate, names: &Names) -> PodSpec {
    let node = &mut pod.containers[0];
    append(&mut node.env, template.env);
    append(&mut node.volume_mounts, template.volume_mounts);
    node.security_context = template.container_security_context.or(node.security_context.take());
    pod.security_context = template.security_context.or(pod.security_context);
    pod.service_account_name = template.service_account_name.or(pod.service_account_name);
    append(&mut pod.volumes, template.volumes);
    // Native sidecars outlive the node, which may need a proxy while it hands its leaders over.
    let sidecar = |container| Container { restart_policy: Some("Always".to_owned()), ..container };
    append(&mut pod.init_containers, template.sidecars.into_iter().map(sidecar));
    if let Some(theirs) = template.affinity {
        pod.affinity = Some(affinity(theirs, pod.affinity.unwrap_or_default()));
    }
    pod.topology_spread_constraints = template.topology_spread_constraints.or(pod.topology_spread_constraints);
    for constraint in pod.topology_spread_constraints.iter_mut().flatten() {
        constraint.label_selector.get_or_insert_with(|| LabelSelector { match_labels: Some(names.selector()), match_expressions: None });
    }
    pod
}

/// Theirs, with our zone and our preference for separate machines.
fn affinity(mut theirs: Affinity, ours: Affinity) -> Affinity {
    if let Some(zone) = ours.node_affinity.and_then(|ours| ours.required_during_scheduling_ignored_during_execution) {
        match &mut theirs.node_affinity.get_or_insert_default().required_during_scheduling_ignored_during_execution {
            // Terms are alternatives, so each of them must require the zone.
            Some(NodeSelector { node_selector_terms: terms }) => {
                let zone = zone.node_selector_terms.iter().flat_map(|term| term.match_expressions.iter().flatten()).cloned();
                terms.iter_mut().for_each(|term| append(&mut term.match_expressions, zone.clone()));
            }
            none => *none = Some(zone),
        }
    }
    let apart = ours.pod_anti_affinity.and_then(|ours| ours.preferred_during_scheduling_ignored_during_execution).unwrap_or_default();
    append(&mut theirs.pod_anti_affinity.get_or_insert_default().preferred_during_scheduling_ignored_during_execution, apart);
    theirs
}

/// A list that is absent stays absent if nothing is added.
fn append<T>(list: &mut Option<Vec<T>>, more: impl IntoIterator<Item = T>) {
    more.into_iter().for_each(|item| list.get_or_insert_default().push(item));
}

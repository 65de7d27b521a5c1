//! From StatefulSets, pods and volume claims to the facts that decisions need.

use crate::{
    names::{self, LABEL_ZONE},
    observation::{ClaimFact, PodFact, SetFact},
    ownership, places,
};
use k8s_openapi::api::{
    apps::v1::StatefulSet,
    core::v1::{ContainerState, ContainerStatus, PersistentVolumeClaim, Pod, PodSpec},
};
use kube::ResourceExt;
use strata_crds::Size;

/// The facts of a StatefulSet.
pub fn set_fact(set: &StatefulSet) -> SetFact {
    let template = set.spec.as_ref().and_then(|spec| spec.volume_claim_templates.as_ref()?.first());
    let pod = set.spec.as_ref().and_then(|spec| spec.template.spec.as_ref());
    SetFact {
        claim_size: template.and_then(requested),
        claim_class: template.and_then(class),
        created: set.metadata.creation_timestamp.as_ref().map(|time| time.0),
        nodes: set.spec.as_ref().and_then(|spec| spec.replicas),
        is_unobserved: !is_observed(set),
        is_going: set.metadata.deletion_timestamp.is_some(),
        lacks_resources: pod.is_some_and(lacks_resources),
        image_without_request: pod.filter(|pod| only_requests_memory(pod)).and_then(image_without_request),
    }
}

/// Whether the node's container has neither requests nor limits.
fn lacks_resources(pod: &PodSpec) -> bool {
    let node = pod.containers.iter().find(|container| container.name == names::CONTAINER_NODE);
    node.is_some_and(|node| node.resources.as_ref().is_none_or(|resources| resources.requests.is_none() && resources.limits.is_none()))
}

fn only_requests_memory(pod: &PodSpec) -> bool {
    let node = pod.containers.iter().find(|container| container.name == names::CONTAINER_NODE);
    let Some(resources) = node.and_then(|node| node.resources.as_ref()) else { return false };
    [&resources.requests, &resources.limits].map(|amounts| amounts.iter().any(|amounts| amounts.contains_key("memory"))) == [true, false]
}

fn image_without_request(pod: &PodSpec) -> Option<String> {
    let node = pod.containers.iter().find(|container| container.name == names::CONTAINER_NODE)?;
    node.image.clone().filter(|_| node.env.iter().flatten().all(|variable| variable.name != names::VARIABLE_MEMORY_REQUEST))
}

/// A LimitRange gives requests to a pod whose template has none, so only the amounts tell.
fn has_default_requests(pod: &PodSpec) -> bool {
    let node = pod.containers.iter().find(|container| container.name == names::CONTAINER_NODE);
    let requested = |name: &str| Some(node?.resources.as_ref()?.requests.as_ref()?.get(name)?.0.as_str());
    names::DEFAULT_REQUESTS.iter().all(|(name, amount)| requested(name) == Some(amount))
}

fn is_observed(set: &StatefulSet) -> bool {
    set.status.as_ref().is_some_and(|status| status.observed_generation >= set.metadata.generation)
}

fn requested(claim: &PersistentVolumeClaim) -> Option<Size> {
    let requests = claim.spec.as_ref()?.resources.as_ref()?.requests.as_ref()?;
    requests.get("storage").map(|size| Size(size.0.clone()))
}

fn class(claim: &PersistentVolumeClaim) -> Option<String> {
    claim.spec.as_ref()?.storage_class_name.clone()
}

fn has_source(claim: &PersistentVolumeClaim) -> bool {
    claim.spec.as_ref().is_some_and(|spec| spec.data_source.is_some() || spec.data_source_ref.is_some() || spec.selector.is_some())
}

/// The pod and the facts of a claim that may hold data. One that is made from a snapshot may stay unbound until its pod exists.
pub(super) fn prepared_volume(claim: &PersistentVolumeClaim) -> Option<(String, ClaimFact)> {
    let (pod, fact) = (places::pod_of(claim.metadata.name.as_deref()?)?, claim_fact(claim));
    (fact.has_volume || has_source(claim)).then(|| (pod.to_owned(), fact))
}

/// The facts of a volume claim.
pub fn claim_fact(claim: &PersistentVolumeClaim) -> ClaimFact {
    let status = claim.status.clone().unwrap_or_default();
    // Those of an expansion; all have a message but the one that merely says that it goes on.
    let says = status.conditions.unwrap_or_default().into_iter().filter(|condition| condition.status == "True");
    ClaimFact {
        requested: requested(claim).unwrap_or(Size(String::new())),
        capacity: status.capacity.and_then(|capacity| Some(Size(capacity.get("storage")?.0.clone()))),
        class: class(claim),
        is_prepared: has_source(claim) || ownership::is_from_template(&claim.metadata) == Some(false),
        has_volume: claim.spec.as_ref().is_some_and(|spec| spec.volume_name.is_some()),
        is_going: claim.metadata.deletion_timestamp.is_some(),
        created: claim.metadata.creation_timestamp.as_ref().map(|time| time.0),
        condition: says.filter_map(|condition| condition.message.filter(|message| !message.is_empty())).next(),
    }
}

/// The UID and the resourceVersion of a claim that has no volume.
pub(super) fn unbound_version(claim: &PersistentVolumeClaim) -> Option<(String, String)> {
    claim.uid().zip(claim.resource_version()).filter(|_| claim.spec.as_ref().is_none_or(|spec| spec.volume_name.is_none()))
}

pub(super) fn address(pod: &Pod) -> Option<String> {
    pod.status.as_ref()?.pod_ip.clone().filter(|address| !address.is_empty())
}

pub(super) fn fact(pod: &Pod, sets: &[StatefulSet], claims: &[PersistentVolumeClaim]) -> PodFact {
    let zone = pod.labels().get(LABEL_ZONE);
    let set = sets.iter().find(|set| set.labels().get(LABEL_ZONE) == zone);
    // Before the set's controller has seen the newest template, nothing can be said of its pods.
    let wanted = set.filter(|set| is_observed(set)).and_then(|set| set.status.as_ref()?.update_revision.clone());
    // A service mesh may inject a container, which runs or crashes whatever the node does.
    let node = node_status(pod);
    // A container that ran once comes back by itself, from the image that it had.
    let has_run = |status: &ContainerStatus| {
        let is_past = |state: &ContainerState| state.running.is_some() || state.terminated.is_some();
        status.restart_count > 0 || status.state.as_ref().is_some_and(is_past) || status.last_state.as_ref().is_some_and(is_past)
    };
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let is_ready = conditions.any(|condition| condition.type_ == "Ready" && condition.status == "True");
    let phase = pod.status.as_ref().and_then(|status| status.phase.clone());
    let mut fact = PodFact {
        waits: unschedulable(pod).or(phase.filter(|phase| phase != "Running")),
        is_idle: pod.metadata.deletion_timestamp.is_none() && !node.is_some_and(has_run),
        machine: pod.spec.as_ref().and_then(|spec| spec.node_name.clone()).unwrap_or_default(),
        is_outdated: wanted.is_some_and(|wanted| pod.labels().get("controller-revision-hash") != Some(&wanted)),
        configuration: configuration(pod),
        protection: pod.annotations().get(names::ANNOTATION_PROTECTION).iter().flat_map(|all| all.split(',')).map(str::to_owned).collect(),
        lacks_volume: lacks_volume(pod, claims),
        lacks_default_requests: !pod.spec.as_ref().is_some_and(has_default_requests),
        image_without_request: pod.spec.as_ref().and_then(image_without_request),
        is_ready,
        has_broken_container: has_broken_container(pod),
        held_back: held_back(pod),
        ip: address(pod).and_then(|address| address.parse().ok()),
        ..PodFact::default()
    };
    if let Some(status) = node {
        let waiting = status.state.as_ref().and_then(|state| state.waiting.as_ref());
        let reason = waiting.and_then(|waiting| waiting.reason.clone());
        fact.is_crashed = reason.as_deref() == Some("CrashLoopBackOff");
        fact.waits = reason.or(fact.waits);
        fact.last_error = last_error(status);
        let running = status.state.as_ref().and_then(|state| state.running.as_ref()).filter(|_| status.restart_count == 0);
        fact.started = running.and_then(|running| Some(running.started_at.as_ref()?.0));
    }
    fact.waits = waiting_sidecar(pod).or(fact.waits);
    fact
}

/// A native sidecar is listed among the init containers.
fn has_broken_container(pod: &Pod) -> bool {
    let lists = pod.status.iter().flat_map(|status| [&status.container_statuses, &status.init_container_statuses]);
    let mut reasons = lists.flatten().flatten().filter_map(|container| container.state.as_ref()?.waiting.as_ref()?.reason.as_deref());
    reasons.any(|reason| !["ContainerCreating", "PodInitializing"].contains(&reason))
}

fn node_status(pod: &Pod) -> Option<&ContainerStatus> {
    pod.status.as_ref()?.container_statuses.iter().flatten().find(|status| status.name == names::CONTAINER_NODE)
}

fn configuration(pod: &Pod) -> Option<String> {
    let volume = pod.spec.as_ref()?.volumes.as_ref()?.iter().find(|volume| volume.name == names::VOLUME_CONFIGURATION)?;
    Some(volume.config_map.as_ref()?.name.clone())
}

/// The sidecars or readiness gates that keep a pod out of its Service while its node is ready.
fn held_back(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    let is_node_ready = node_status(pod).is_some_and(|node| node.ready);
    let ready = status.conditions.iter().flatten().find(|condition| condition.type_ == "Ready")?;
    let is_held = matches!(ready.reason.as_deref(), Some("ContainersNotReady" | "ReadinessGatesNotReady"));
    ready.message.clone().filter(|_| is_node_ready && is_held)
}

/// A sidecar that cannot start. The node's container says only `PodInitializing` then.
fn waiting_sidecar(pod: &Pod) -> Option<String> {
    pod.status.as_ref()?.init_container_statuses.iter().flatten().find_map(|status| {
        let reason = status.state.as_ref()?.waiting.as_ref()?.reason.as_ref().filter(|reason| *reason != "PodInitializing")?;
        Some(format!("{reason} of the container {}", status.name))
    })
}

/// The error at the end of the log of a node that has exited. Kubernetes keeps at most 2 KiB of that log.
fn last_error(status: &ContainerStatus) -> Option<String> {
    let state = status.state.as_ref().filter(|state| state.running.is_none())?;
    let ended = state.terminated.as_ref().or_else(|| status.last_state.as_ref()?.terminated.as_ref())?;
    ended.message.as_ref()?.lines().rev().find_map(|line| line.strip_prefix("strata-node: ")).map(str::to_owned)
}

/// Why no machine takes the pod, in the scheduler's words.
fn unschedulable(pod: &Pod) -> Option<String> {
    let mut conditions = pod.status.iter().flat_map(|status| status.conditions.iter().flatten());
    let found = conditions.find(|condition| condition.type_ == "PodScheduled" && condition.status == "False")?;
    Some(format!("{}: {}", found.reason.clone()?, found.message.clone()?))
}

/// Whether the pod was placed, and stays, while one of the claims that it names is bound to no volume.
fn lacks_volume(pod: &Pod, claims: &[PersistentVolumeClaim]) -> bool {
    let Some(spec) = &pod.spec else { return false };
    let is_placed = spec.node_name.is_some() && pod.metadata.deletion_timestamp.is_none();
    let mut named = spec.volumes.iter().flatten().filter_map(|volume| Some(&volume.persistent_volume_claim.as_ref()?.claim_name));
    let has_none = |claim: &PersistentVolumeClaim| claim.spec.as_ref().is_none_or(|spec| spec.volume_name.is_none());
    is_placed && named.any(|name| claims.iter().any(|claim| claim.name_any() == *name && has_none(claim)))
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::{Value, json};

    fn pod(node: Value, deleted: Value) -> Pod {
        let volume = json!({"name": "data", "persistentVolumeClaim": {"claimName": "data-orders-a-0"}});
        let metadata = json!({"name": "orders-a-0", "deletionTimestamp": deleted});
        serde_json::from_value(json!({"metadata": metadata, "spec": {"containers": [], "nodeName": node, "volumes": [volume]}}))
            .expect("a pod")
    }

    fn claim(name: &str, volume: Value) -> PersistentVolumeClaim {
        serde_json::from_value(json!({"metadata": {"name": name}, "spec": {"volumeName": volume}})).expect("a claim")
    }

    #[test]
    fn a_pod_that_was_placed_before_its_claim_had_a_volume_lacks_it() {
        let (here, nowhere, never, now) = (json!("node-1"), Value::Null, Value::Null, json!("2026-01-01T00:00:00Z"));
        let unbound = claim("data-orders-a-0", Value::Null);
        assert!(lacks_volume(&pod(here.clone(), never.clone()), &[claim("data-orders-b-0", json!("disk-2")), unbound.clone()]));
        let cases = [
            (pod(nowhere, never.clone()), unbound.clone(), "it waits to be placed"),
            (pod(here.clone(), now), unbound, "it goes already"),
            (pod(here.clone(), never.clone()), claim("data-orders-a-0", json!("disk-1")), "it has one"),
            (pod(here, never), claim("data-orders-b-0", Value::Null), "the claim is another one's"),
        ];
        for (pod, claim, why) in cases {
            assert!(!lacks_volume(&pod, &[claim]), "{why}");
        }
    }

    #[test]
    fn a_prepared_claim_counts_if_it_may_hold_data() {
        let snapshot = json!({"dataSource": {"kind": "VolumeSnapshot", "name": "monday"}});
        for (spec, counts) in [(json!({}), false), (json!({"volumeName": "disk"}), true), (snapshot, true)] {
            let claim = serde_json::from_value(json!({"metadata": {"name": "data-orders-0"}, "spec": spec})).expect("a claim");
            assert_eq!(prepared_volume(&claim).map(|(pod, _)| pod).as_deref(), counts.then_some("orders-0"), "{spec}");
        }
    }

    #[test]
    fn a_pod_is_held_back_only_while_its_node_is_ready() {
        for (is_node_ready, reason, expected) in
            [(true, "ContainersNotReady", Some("why")), (false, "ContainersNotReady", None), (true, "NodeNotReady", None)]
        {
            let node = json!({"name": "strata-node", "image": "", "imageID": "", "ready": is_node_ready, "restartCount": 0});
            let injected = json!({"name": "proxy", "image": "", "imageID": "", "ready": true, "restartCount": 0});
            let ready = json!({"type": "Ready", "status": "False", "reason": reason, "message": "why"});
            let pod =
                serde_json::from_value(json!({"status": {"containerStatuses": [node, injected], "conditions": [ready]}})).expect("a pod");
            assert_eq!(held_back(&pod).as_deref(), expected, "{is_node_ready} {reason}");
        }
    }

    #[test]
    fn a_pod_is_idle_until_a_container_ran() {
        let pod = |status: Value, deleted: Value| -> Pod {
            serde_json::from_value(json!({"metadata": {"name": "orders-a-0", "deletionTimestamp": deleted}, "status": status}))
                .expect("a pod")
        };
        let container = |state: Value| json!({"phase": "Pending", "containerStatuses": [{"name": "strata-node", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state}]});
        let missing = container(json!({"waiting": {"reason": "ErrImagePull"}}));
        let homeless = json!({"phase": "Pending", "conditions": [{"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3 nodes are available"}]});
        let cases = [
            (missing.clone(), Value::Null, true, Some("ErrImagePull")),
            (homeless, Value::Null, true, Some("Unschedulable: 0/3 nodes are available")),
            (container(json!({"running": {}})), Value::Null, false, Some("Pending")),
            (container(json!({"terminated": {"exitCode": 137}})), Value::Null, false, Some("Pending")),
            (missing, json!("2026-01-01T00:00:00Z"), false, Some("ErrImagePull")),
        ];
        for (status, deleted, is_idle, waits) in cases {
            let fact = fact(&pod(status, deleted), &[], &[]);
            assert_eq!((fact.is_idle, fact.waits.as_deref()), (is_idle, waits));
        }
    }

    #[test]
    fn an_injected_proxy_says_nothing_about_the_node() {
        let beside = |node: &Value, proxy: &Value| {
            let status = |name: &str, state: &Value| json!({"name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state});
            let pod = json!({"status": {"containerStatuses": [status("strata-node", node), status("proxy", proxy)]}});
            let found = fact(&serde_json::from_value(pod).expect("a pod"), &[], &[]);
            (found.is_idle, found.is_crashed, found.started.is_some(), found.has_broken_container)
        };
        let running = json!({"running": {"startedAt": "2026-01-01T00:00:00Z"}});
        assert_eq!(beside(&json!({"waiting": {"reason": "ErrImagePull"}}), &running), (true, false, false, true));
        assert_eq!(beside(&running, &json!({"waiting": {"reason": "CrashLoopBackOff"}})), (false, false, true, true));
    }

    #[test]
    fn a_container_is_broken_unless_it_runs_or_is_about_to() {
        for list in ["containerStatuses", "initContainerStatuses"] {
            for (reason, expected) in [("CrashLoopBackOff", true), ("ImagePullBackOff", true), ("PodInitializing", false)] {
                let state = json!({"waiting": {"reason": reason}});
                let proxy = json!({"name": "proxy", "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state});
                let pod = serde_json::from_value(json!({"status": {list: [proxy]}})).expect("a pod");
                assert_eq!(fact(&pod, &[], &[]).has_broken_container, expected, "{reason} in {list}");
            }
        }
    }

    #[test]
    fn sizes_are_read_of_claims_and_of_templates() {
        let requests = json!({"resources": {"requests": {"storage": "2Gi"}}, "volumeName": "disk-1"});
        let condition = json!({"type": "Resizing", "status": "True", "message": "the driver is busy"});
        let status = json!({"capacity": {"storage": "1Gi"}, "conditions": [condition]});
        let claim: PersistentVolumeClaim =
            serde_json::from_value(json!({"metadata": {}, "spec": requests, "status": status})).expect("a claim");
        let size = |text: &str| Size(text.to_owned());
        let wanted = ClaimFact {
            requested: size("2Gi"),
            capacity: Some(size("1Gi")),
            class: None,
            is_prepared: false,
            has_volume: true,
            is_going: false,
            created: None,
            condition: Some("the driver is busy".to_owned()),
        };
        assert_eq!(claim_fact(&claim), wanted);
        let spec = json!({"selector": {}, "serviceName": "", "template": {}, "volumeClaimTemplates": [claim]});
        let set: StatefulSet = serde_json::from_value(json!({"metadata": {}, "spec": spec})).expect("a StatefulSet");
        assert_eq!(set_fact(&set), SetFact { claim_size: Some(size("2Gi")), is_unobserved: true, ..SetFact::default() });
    }
}

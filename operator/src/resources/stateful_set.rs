//! One StatefulSet per zone. Pods start in parallel, and only the operator restarts them.

use super::{
    Kept, Stores,
    config_map::{ACCESS, CERTIFICATES, CONFIGURATION, DATA, FILE, OBJECT_STORE, PASSWORD, SOURCE_STORE},
    configuration, metadata, object_store, pod_template,
};
use crate::access;
use crate::names::{
    ANNOTATION_PROTECTION, CONTAINER_NODE, DEFAULT_REQUESTS, LABEL_ZONE, Names, PORT_API, PORT_CLUSTER, PORT_PEER, PORT_PLAIN, PORT_STATUS,
    TOPOLOGY_ZONE, VARIABLE_MEMORY_REQUEST, VOLUME_CONFIGURATION, zones,
};
use crate::observation::Defaults;
use k8s_openapi::{
    api::{
        apps::v1::{StatefulSet, StatefulSetPersistentVolumeClaimRetentionPolicy, StatefulSetSpec, StatefulSetUpdateStrategy},
        core::v1::{
            Affinity, Capabilities, ConfigMapVolumeSource, Container, ContainerPort, EnvVar, HTTPGetAction, KeyToPath,
            LocalObjectReference, NodeAffinity, NodeSelector, NodeSelectorRequirement, NodeSelectorTerm, PersistentVolumeClaim,
            PersistentVolumeClaimSpec, PodAffinityTerm, PodAntiAffinity, PodSecurityContext, PodSpec, PodTemplateSpec, Probe,
            ResourceRequirements, SeccompProfile, SecretVolumeSource, SecurityContext, TopologySpreadConstraint, Volume, VolumeMount,
            VolumeResourceRequirements, WeightedPodAffinityTerm,
        },
    },
    apimachinery::pkg::{
        api::resource::Quantity,
        apis::meta::v1::{LabelSelector, ObjectMeta},
        util::intstr::IntOrString,
    },
};
use std::collections::BTreeMap;
use strata_crds::{Amounts, KVCluster, Size, VolumePolicy};

/// The user that nodes run as. It owns nothing in the image.
const USER: i64 = 65_532;

/// The label of Kubernetes that names a machine.
const HOST: &str = "kubernetes.io/hostname";

/// How long a node may take to end: it hands its leaders over, serves its clients until Kubernetes sends new ones elsewhere, and flushes its tablets
/// (`storage-node/src/shell/runtime/shutdown.rs`).
const END_SECONDS: i64 = 60;

/// What all pods of a cluster are made from.
#[derive(Clone, Copy)]
struct Given<'a> {
    cluster: &'a KVCluster,
    stores: Stores<'a>,
    defaults: &'a Defaults,
    kept: &'a Kept,
}

pub(super) fn stateful_sets(cluster: &KVCluster, stores: Stores<'_>, defaults: &Defaults, kept: &Kept) -> Vec<StatefulSet> {
    let given = Given { cluster, stores, defaults, kept };
    zones(cluster).into_iter().map(|(zone, nodes)| stateful_set(given, &zone, nodes)).collect()
}

fn stateful_set(given: Given<'_>, zone: &str, nodes: i32) -> StatefulSet {
    let cluster = given.cluster;
    let names = Names::of(cluster);
    let mut selector = names.selector();
    if !zone.is_empty() {
        selector.insert(LABEL_ZONE.to_owned(), zone.to_owned());
    }
    let mut metadata = metadata(cluster, names.stateful_set(zone));
    metadata.labels.get_or_insert_default().extend(selector.clone());
    let policy_of = |policy| if policy == VolumePolicy::Delete { "Delete" } else { "Retain" }.to_owned();
    let spec = StatefulSetSpec {
        replicas: Some(given.kept.nodes.get(&names.stateful_set(zone)).copied().unwrap_or(nodes)),
        service_name: Some(names.headless()),
        selector: LabelSelector { match_labels: Some(selector.clone()), ..LabelSelector::default() },
        pod_management_policy: Some("Parallel".to_owned()),
        update_strategy: Some(StatefulSetUpdateStrategy { type_: Some("OnDelete".to_owned()), rolling_update: None }),
        persistent_volume_claim_retention_policy: Some(StatefulSetPersistentVolumeClaimRetentionPolicy {
            when_deleted: Some(policy_of(cluster.spec.deletion_policy.volumes)),
            when_scaled: Some("Retain".to_owned()),
        }),
        template: template(given, zone, selector),
        volume_claim_templates: Some(vec![claim(cluster, given.kept.claim_sizes.get(&names.stateful_set(zone)))]),
        ..StatefulSetSpec::default()
    };
    StatefulSet { metadata, spec: Some(spec), ..StatefulSet::default() }
}

fn claim(cluster: &KVCluster, kept: Option<&Size>) -> PersistentVolumeClaim {
    let storage = &cluster.spec.storage;
    let requests = [("storage".to_owned(), Quantity(kept.unwrap_or(&storage.size).0.clone()))].into();
    let spec = PersistentVolumeClaimSpec {
        access_modes: Some(vec!["ReadWriteOnce".to_owned()]),
        storage_class_name: storage.class_name.clone(),
        resources: Some(VolumeResourceRequirements { requests: Some(requests), limits: None }),
        ..PersistentVolumeClaimSpec::default()
    };
    let metadata = ObjectMeta { name: Some("data".to_owned()), labels: Some(Names::of(cluster).selector()), ..ObjectMeta::default() };
    PersistentVolumeClaim { metadata, spec: Some(spec), ..PersistentVolumeClaim::default() }
}

fn template(given: Given<'_>, zone: &str, selector: BTreeMap<String, String>) -> PodTemplateSpec {
    let cluster = given.cluster;
    let names = Names::of(cluster);
    let overlay = &cluster.spec.pod_template;
    // Ours come last, so that none of them can be overridden.
    let mut labels = overlay.labels.clone();
    labels.extend(names.labels());
    labels.extend(selector.clone());
    let mut annotations = overlay.annotations.clone();
    annotations.insert(ANNOTATION_PROTECTION.to_owned(), access::protection(cluster).join(","));
    let secrets = &overlay.image_pull_secrets;
    let secrets: Vec<LocalObjectReference> = secrets.iter().map(|secret| LocalObjectReference { name: secret.name.clone() }).collect();
    let spec = PodSpec {
        service_account_name: Some(given.stores.account().cloned().unwrap_or_else(|| names.account())),
        automount_service_account_token: Some(false),
        enable_service_links: Some(false),
        termination_grace_period_seconds: Some(END_SECONDS),
        security_context: Some(pod_security()),
        affinity: Some(Affinity {
            node_affinity: (!zone.is_empty()).then(|| in_zone(zone)),
            pod_anti_affinity: Some(apart(&names)),
            pod_affinity: None,
        }),
        topology_spread_constraints: Some(spread(zone, &selector)),
        node_selector: (!overlay.node_selector.is_empty()).then(|| overlay.node_selector.clone()),
        tolerations: (!overlay.tolerations.is_empty()).then(|| overlay.tolerations.clone()),
        priority_class_name: overlay.priority_class_name.clone(),
        image_pull_secrets: (!secrets.is_empty()).then_some(secrets),
        containers: vec![container(given, zone)],
        volumes: Some(volumes(given)),
        ..PodSpec::default()
    };
    PodTemplateSpec {
        metadata: Some(ObjectMeta { labels: Some(labels), annotations: Some(annotations), ..ObjectMeta::default() }),
        spec: Some(pod_template::merge(spec, overlay.clone(), &names)),
    }
}

fn container(given: Given<'_>, zone: &str) -> Container {
    let Given { cluster, stores, defaults, .. } = given;
    let port = |name: &str, port: u16| ContainerPort {
        name: Some(name.to_owned()),
        container_port: i32::from(port),
        protocol: Some("TCP".to_owned()),
        ..ContainerPort::default()
    };
    let mount = |name: &str, path: &str, read_only: bool| VolumeMount {
        name: name.to_owned(),
        mount_path: path.to_owned(),
        read_only: read_only.then_some(true),
        ..VolumeMount::default()
    };
    let mut mounts =
        vec![mount("data", DATA, false), mount(VOLUME_CONFIGURATION, CONFIGURATION, true), mount("certificates", CERTIFICATES, true)];
    mounts.extend(access::is_declared(cluster).then(|| mount("access", ACCESS, true)));
    mounts.extend(access::password_of(cluster).map(|_| mount("password", PASSWORD, true)));
    mounts.extend(stores.archive.map(|_| mount("object-store", OBJECT_STORE, true)));
    mounts.extend(stores.source.map(|_| mount("source-store", SOURCE_STORE, true)));
    let zone = if zone.is_empty() { "default" } else { zone };
    let variable = |name: &str, value: String| EnvVar { name: name.to_owned(), value: Some(value), ..EnvVar::default() };
    // Not in the configuration file: a node of an older version refuses keys that it does not know, and ignores such variables.
    let loops = cluster.spec.limits.loops.map(|loops| variable("STRATA_LIMITS_LOOPS", loops.to_string()));
    let resources = resources(cluster).or_else(|| (!given.kept.lacks_resources).then(default_requests));
    let request = resources.as_ref().and_then(|resources| told_request(given, resources));
    let request = request.map(|bytes| variable(VARIABLE_MEMORY_REQUEST, bytes.to_string()));
    Container {
        name: CONTAINER_NODE.to_owned(),
        image: Some(image(cluster, defaults)),
        image_pull_policy: Some(format!("{:?}", cluster.spec.pod_template.image_pull_policy)),
        command: Some(vec!["/usr/local/bin/strata-node".to_owned()]),
        args: Some(vec!["--config".to_owned(), format!("{CONFIGURATION}/{FILE}")]),
        env: Some(std::iter::once(variable("STRATA_ZONE", zone.to_owned())).chain(loops).chain(request).collect()),
        ports: Some(vec![
            port("plain", PORT_PLAIN),
            port("cluster", PORT_CLUSTER),
            port("peer", PORT_PEER),
            port("api", PORT_API),
            port("status", PORT_STATUS),
        ]),
        termination_message_policy: Some("FallbackToLogsOnError".to_owned()),
        // A node that replays its log is alive long before it is ready.
        startup_probe: Some(probe("/healthz", 1, 300)),
        liveness_probe: Some(probe("/healthz", 5, 6)),
        readiness_probe: Some(probe("/readyz", 2, 2)),
        resources,
        security_context: Some(container_security()),
        volume_mounts: Some(mounts),
        ..Container::default()
    }
}

pub(super) fn image(cluster: &KVCluster, defaults: &Defaults) -> String {
    cluster.spec.image.clone().unwrap_or_else(|| format!("{}:{}", defaults.node_image, cluster.spec.version))
}

fn probe(path: &str, period_seconds: i32, failure_threshold: i32) -> Probe {
    let http_get =
        HTTPGetAction { path: Some(path.to_owned()), port: IntOrString::String("status".to_owned()), ..HTTPGetAction::default() };
    Probe {
        http_get: Some(http_get),
        period_seconds: Some(period_seconds),
        timeout_seconds: Some(2),
        failure_threshold: Some(failure_threshold),
        ..Probe::default()
    }
}

fn resources(cluster: &KVCluster) -> Option<ResourceRequirements> {
    let amounts = |amounts: &Amounts| {
        let amount = |name: &str, size: &Option<Size>| size.as_ref().map(|size| (name.to_owned(), Quantity(size.0.clone())));
        let all: BTreeMap<String, Quantity> = amount("cpu", &amounts.cpu).into_iter().chain(amount("memory", &amounts.memory)).collect();
        (!all.is_empty()).then_some(all)
    };
    let (requests, limits) = (amounts(&cluster.spec.resources.requests), amounts(&cluster.spec.resources.limits));
    (requests.is_some() || limits.is_some()).then_some(ResourceRequirements { requests, limits, claims: None })
}

/// The memory request that a node is told, in bytes. It can see a limit by itself.
fn told_request(Given { cluster, defaults, kept, .. }: Given<'_>, resources: &ResourceRequirements) -> Option<u64> {
    let is_told = cluster.spec.resources.limits.memory.is_none() && !kept.images_without_request.contains(&image(cluster, defaults));
    Size(resources.requests.as_ref()?.get("memory")?.0.clone()).quantity_bytes().filter(|bytes| is_told && *bytes > 0)
}

fn default_requests() -> ResourceRequirements {
    let requests = DEFAULT_REQUESTS.map(|(name, amount)| (name.to_owned(), Quantity(amount.to_owned())));
    ResourceRequirements { requests: Some(requests.into()), limits: None, claims: None }
}

fn volumes(given: Given<'_>) -> Vec<Volume> {
    let Given { cluster, stores, .. } = given;
    let names = Names::of(cluster);
    let secret = |name: &str, secret: SecretVolumeSource| Volume { name: name.to_owned(), secret: Some(secret), ..Volume::default() };
    let configuration =
        ConfigMapVolumeSource { name: names.configuration(&configuration(cluster, stores)), ..ConfigMapVolumeSource::default() };
    let certificates = SecretVolumeSource { secret_name: Some(names.certificates()), ..SecretVolumeSource::default() };
    let mut volumes = vec![
        Volume { name: VOLUME_CONFIGURATION.to_owned(), config_map: Some(configuration), ..Volume::default() },
        secret("certificates", certificates),
    ];
    let checked = SecretVolumeSource { secret_name: Some(names.access()), ..SecretVolumeSource::default() };
    volumes.extend(access::is_declared(cluster).then(|| secret("access", checked)));
    volumes.extend(access::password_of(cluster).map(|reference| {
        let item = KeyToPath { key: reference.key.clone(), path: "password".to_owned(), mode: None };
        secret(
            "password",
            SecretVolumeSource { secret_name: Some(reference.name.clone()), items: Some(vec![item]), ..SecretVolumeSource::default() },
        )
    }));
    volumes.extend(stores.archive.map(|store| object_store::volume(store, "object-store")));
    volumes.extend(stores.source.map(|store| object_store::volume(store, "source-store")));
    volumes
}

pub(super) fn pod_security() -> PodSecurityContext {
    PodSecurityContext {
        run_as_non_root: Some(true),
        run_as_user: Some(USER),
        run_as_group: Some(USER),
        fs_group: Some(USER),
        fs_group_change_policy: Some("OnRootMismatch".to_owned()),
        seccomp_profile: Some(SeccompProfile { type_: "RuntimeDefault".to_owned(), localhost_profile: None }),
        ..PodSecurityContext::default()
    }
}

pub(super) fn container_security() -> SecurityContext {
    SecurityContext {
        allow_privilege_escalation: Some(false),
        read_only_root_filesystem: Some(true),
        capabilities: Some(Capabilities { drop: Some(vec!["ALL".to_owned()]), add: None }),
        ..SecurityContext::default()
    }
}

/// No two pods on one machine while another one has room. A spread constraint alone is outweighed by how full machines are.
fn apart(names: &Names) -> PodAntiAffinity {
    let term = PodAffinityTerm {
        topology_key: HOST.to_owned(),
        label_selector: Some(LabelSelector { match_labels: Some(names.selector()), ..LabelSelector::default() }),
        ..PodAffinityTerm::default()
    };
    let preferred = vec![WeightedPodAffinityTerm { weight: 100, pod_affinity_term: term }];
    PodAntiAffinity { preferred_during_scheduling_ignored_during_execution: Some(preferred), ..PodAntiAffinity::default() }
}

fn in_zone(zone: &str) -> NodeAffinity {
    let expression =
        NodeSelectorRequirement { key: TOPOLOGY_ZONE.to_owned(), operator: "In".to_owned(), values: Some(vec![zone.to_owned()]) };
    let term = NodeSelectorTerm { match_expressions: Some(vec![expression]), match_fields: None };
    let required = NodeSelector { node_selector_terms: vec![term] };
    NodeAffinity { required_during_scheduling_ignored_during_execution: Some(required), ..NodeAffinity::default() }
}

/// Over machines, and over zones where none are declared. Wishes, not conditions: a cluster runs on fewer machines than nodes, too, and the planner
/// then places the replicas of a shard on as many machines as there are.
fn spread(zone: &str, selector: &BTreeMap<String, String>) -> Vec<TopologySpreadConstraint> {
    let over = |topology_key: &str| TopologySpreadConstraint {
        max_skew: 1,
        topology_key: topology_key.to_owned(),
        when_unsatisfiable: "ScheduleAnyway".to_owned(),
        label_selector: Some(LabelSelector { match_labels: Some(selector.clone()), ..LabelSelector::default() }),
        ..TopologySpreadConstraint::default()
    };
    let zones = zone.is_empty().then(|| over(TOPOLOGY_ZONE));
    std::iter::once(over(HOST)).chain(zones).collect()
}

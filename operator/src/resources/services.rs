//! Services: one that gives every pod a stable name from before it is ready, one that clients use, and on request one for each node.

use super::{Kept, metadata};
use crate::names::{Names, PORT_API, PORT_CLUSTER, PORT_PEER, PORT_PLAIN, PORT_STATUS, zones};
use k8s_openapi::{
    api::core::v1::{Service, ServicePort, ServiceSpec},
    apimachinery::pkg::util::intstr::IntOrString,
};
use std::collections::BTreeMap;
use strata_crds::{KVCluster, ServiceType};

fn port(name: &str, port: u16) -> ServicePort {
    ServicePort {
        name: Some(name.to_owned()),
        port: i32::from(port),
        protocol: Some("TCP".to_owned()),
        target_port: Some(IntOrString::String(name.to_owned())),
        ..ServicePort::default()
    }
}

/// Names of pods. They must resolve before the pods are ready, since no node is ready before it hears the others.
pub(super) fn headless(cluster: &KVCluster) -> Service {
    let names = Names::of(cluster);
    let ports = vec![
        port("plain", PORT_PLAIN),
        port("cluster", PORT_CLUSTER),
        port("peer", PORT_PEER),
        port("api", PORT_API),
        port("status", PORT_STATUS),
    ];
    let spec = ServiceSpec {
        cluster_ip: Some("None".to_owned()),
        publish_not_ready_addresses: Some(true),
        selector: Some(names.selector()),
        ports: Some(ports),
        ..ServiceSpec::default()
    };
    Service { metadata: metadata(cluster, names.headless()), spec: Some(spec), ..Service::default() }
}

/// What clients use: any ready node serves any key.
pub(super) fn clients(cluster: &KVCluster) -> Service {
    let names = Names::of(cluster);
    exposed(cluster, names.cluster.clone(), names.selector(), vec![port("plain", PORT_PLAIN), port("cluster", PORT_CLUSTER)])
}

/// Where redirects lead clients outside of Kubernetes. A node may lead shards while it leaves or is not ready, and has its Service then, too.
pub(super) fn per_node(cluster: &KVCluster, kept: &Kept) -> Vec<Service> {
    let Some(settings) = &cluster.spec.service.per_node else { return Vec::new() };
    let names = Names::of(cluster);
    let pods = zones(cluster).into_iter().flat_map(|(zone, declared)| {
        let set = names.stateful_set(&zone);
        (0..kept.nodes.get(&set).copied().unwrap_or(declared)).map(move |ordinal| format!("{set}-{ordinal}"))
    });
    let service = |pod: String| {
        let selector = [("statefulset.kubernetes.io/pod-name".to_owned(), pod.clone())].into();
        let mut service = exposed(cluster, Names::node_service(&pod), selector, vec![port("cluster", PORT_CLUSTER)]);
        let annotations = settings.annotations.iter().map(|(key, value)| (key.clone(), value.replace("{pod}", &pod)));
        service.metadata.annotations.get_or_insert_default().extend(annotations);
        service.spec.get_or_insert_default().publish_not_ready_addresses = Some(true);
        service
    };
    pods.map(service).collect()
}

/// A Service as `spec.service` wants it.
fn exposed(cluster: &KVCluster, name: String, selector: BTreeMap<String, String>, ports: Vec<ServicePort>) -> Service {
    let settings = cluster.spec.service.clone();
    let is_balanced = settings.kind == ServiceType::LoadBalancer;
    let spec = ServiceSpec {
        type_: (settings.kind != ServiceType::ClusterIP).then(|| format!("{:?}", settings.kind)),
        load_balancer_class: settings.load_balancer_class.filter(|_| is_balanced),
        load_balancer_source_ranges: settings.load_balancer_source_ranges.filter(|_| is_balanced),
        selector: Some(selector),
        ports: Some(ports),
        ..ServiceSpec::default()
    };
    let mut metadata = metadata(cluster, name);
    metadata.labels = metadata.labels.map(|ours| settings.labels.into_iter().chain(ours).collect());
    metadata.annotations = Some(settings.annotations).filter(|annotations| !annotations.is_empty());
    Service { metadata, spec: Some(spec), ..Service::default() }
}

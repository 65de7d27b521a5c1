//! `spec.service` of a KVCluster: how clients reach it, also from outside of Kubernetes.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// The Services that clients connect to.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ServiceSettings {
    /// Type of the Services. Default: ClusterIP.
    #[serde(rename = "type")]
    pub kind: ServiceType,
    /// Additional labels of the Services.
    pub labels: BTreeMap<String, String>,
    /// Annotations of the Services, such as those that configure a load balancer.
    pub annotations: BTreeMap<String, String>,
    /// Implementation of the load balancers, for the type LoadBalancer. Default: that of the Kubernetes cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer_class: Option<String>,
    /// Networks that may connect, such as `10.0.0.0/8`, for the type LoadBalancer. Default: all.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer_source_ranges: Option<Vec<String>>,
    /// A Service `POD-ext` for each node, for Redis Cluster clients outside of Kubernetes. Clients of port 6379 do not need it. Default: none.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub per_node: Option<PerNodeServices>,
}

/// How a Service is exposed.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ServiceType {
    /// Within Kubernetes.
    #[default]
    ClusterIP,
    /// On a port of every machine.
    NodePort,
    /// By a load balancer.
    LoadBalancer,
}

/// A Service for each node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct PerNodeServices {
    /// Host name of each node in `MOVED` and `CLUSTER SLOTS` replies, such as `{pod}.kv.example.com`, where `{pod}` stands for the name of
    /// the pod. The port is always 6380. All
    /// Redis Cluster clients must be able to reach it, also those within Kubernetes. Default: the pod's name within Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 200))]
    #[x_kube(validation = Rule::new("self.matches('^[-a-z0-9.]*[{]pod[}][-a-z0-9.]*$')")
        .message("spec.service.perNode.announcedHost is not a host name with {pod} in it: write one such as {pod}.kv.example.com"))]
    pub announced_host: Option<String>,
    /// Annotations that are added to `spec.service.annotations` or replace them; `{pod}` in a value stands for the name of the pod.
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
}

impl ServiceSettings {
    /// The host that clients are told for a pod, if one is declared.
    pub fn announced_host(&self, pod: &str) -> Option<String> {
        Some(self.per_node.as_ref()?.announced_host.as_ref()?.replace("{pod}", pod))
    }
}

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
    /// The `loadBalancerClass` of the Services, if `type` is `LoadBalancer`. Default: the Kubernetes cluster's default load balancer.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer_class: Option<String>,
    /// IP ranges that may connect if `type` is `LoadBalancer`, such as `10.0.0.0/8`. Default: all addresses.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub load_balancer_source_ranges: Option<Vec<String>>,
    /// Creates a Service named `POD-ext` for each pod, so that Redis Cluster clients outside Kubernetes can reach every node. Clients on
    /// port 6379 do not need these Services. By default, they are not created.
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
    /// Host name that each node announces in `MOVED` and `CLUSTER SLOTS` replies, such as `{pod}.kv.example.com`. `{pod}` is replaced by
    /// the name of the pod. The announced port is always 6380. All Redis Cluster clients must be able to reach this address, including
    /// clients inside Kubernetes. Default: the pod's DNS name inside Kubernetes.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 200))]
    #[x_kube(validation = Rule::new("self.matches('^[-a-z0-9.]*[{]pod[}][-a-z0-9.]*$')")
        .message("spec.service.perNode.announcedHost is not a host name with {pod} in it: write one such as {pod}.kv.example.com"))]
    pub announced_host: Option<String>,
    /// Annotations of the per-node Services. They are merged with `spec.service.annotations`, and take precedence if a key is in both.
    /// `{pod}` in a value is replaced by the name of the pod.
    #[serde(default)]
    pub annotations: BTreeMap<String, String>,
}

impl ServiceSettings {
    /// The host that clients are told for a pod, if one is declared.
    pub fn announced_host(&self, pod: &str) -> Option<String> {
        Some(self.per_node.as_ref()?.announced_host.as_ref()?.replace("{pod}", pod))
    }
}

//! What a cluster is made of in Kubernetes: pure functions from a KVCluster to objects, one file each.
//!
//! A pod's template depends on the spec of the KVCluster and of its KVObjectStore and on `status.archive`, and never on the operator's version: upgrading the operator restarts nothing.

mod account;
mod config_map;
mod disruption_budget;
mod mirror;
mod network_policy;
mod object_store;
mod pod_template;
pub mod rehearsal;
mod services;
mod stateful_set;

use crate::{
    names::{ANNOTATION_FINGERPRINT, Names, fingerprint},
    observation::Defaults,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::{ObjectMeta, OwnerReference};
use kube::{Resource, core::DynamicObject};
use serde::Serialize;
use std::collections::BTreeMap;
use strata_crds::{KVCluster, KVObjectStoreSpec, Size};

pub use config_map::configuration;

/// What StatefulSets, by their names, keep for the sake of their volumes and pods although something else is declared.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Kept {
    /// The size in the template of volume claims.
    pub claim_sizes: BTreeMap<String, Size>,
    /// The number of pods.
    pub nodes: BTreeMap<String, i32>,
    /// Whether nodes run without requests and limits. Giving them the default requests would restart them, unasked.
    pub lacks_resources: bool,
    /// The images of nodes that are not told their memory request. That would restart them too, so it waits for another image.
    pub images_without_request: Vec<String>,
}

/// The KVObjectStores that nodes use, where they are declared and known.
#[derive(Clone, Copy, Debug, Default)]
pub struct Stores<'a> {
    /// That of `spec.archive`.
    pub archive: Option<&'a KVObjectStoreSpec>,
    /// That of `spec.bootstrap.sourceStoreRef`.
    pub source: Option<&'a KVObjectStoreSpec>,
}

impl<'a> Stores<'a> {
    /// Of a cluster that needs no second store.
    pub fn of(archive: Option<&'a KVObjectStoreSpec>) -> Stores<'a> {
        Stores { archive, source: None }
    }

    /// The ServiceAccount that a role trusts. A pod has only one, so the archive's comes first.
    fn account(self) -> Option<&'a String> {
        [self.archive, self.source].into_iter().find_map(|store| Some(&store?.web_identity.as_ref()?.service_account_name))
    }
}

/// The budget for evictions: the one object that follows from how the nodes are.
pub fn disruption_budget(cluster: &KVCluster, unavailable_max: u32) -> DynamicObject {
    dynamic(disruption_budget::disruption_budget(cluster, unavailable_max))
}

/// The authorities that clients are to trust, in a ConfigMap that they can mount.
pub fn tls_authorities(cluster: &KVCluster, pem: &str) -> DynamicObject {
    dynamic(config_map::tls_authorities(cluster, pem))
}

/// Every object of a cluster but its Secrets and its budget for evictions, in the order of application; each with a fingerprint of itself. While
/// one of its `stores` is not known, what depends on it is left as it is. `kept` is what StatefulSets keep although something else is declared.
pub fn objects(cluster: &KVCluster, stores: Stores<'_>, defaults: &Defaults, kept: &Kept) -> Vec<DynamicObject> {
    let has_source = cluster.spec.bootstrap.source_store_ref.is_none() || stores.source.is_some();
    let is_known = cluster.spec.archive.is_none() || (stores.archive.is_some() && has_source);
    let mut all = Vec::from_iter(account::account(cluster, stores).map(dynamic));
    all.extend(is_known.then(|| dynamic(config_map::config_map(cluster, stores))));
    all.extend([dynamic(services::headless(cluster)), dynamic(services::clients(cluster))]);
    all.extend(services::per_node(cluster, kept).into_iter().map(dynamic));
    all.extend(cluster.spec.network_policy.enabled.then(|| dynamic(network_policy::network_policy(cluster, defaults))));
    all.extend(cluster.spec.mirrors().map(|(table, of)| dynamic(mirror::deployment(cluster, table, of, defaults))));
    if is_known {
        all.extend(stateful_set::stateful_sets(cluster, stores, defaults, kept).into_iter().map(dynamic));
    }
    all
}

/// The metadata of an object of the cluster: it goes when the cluster goes.
pub fn metadata(cluster: &KVCluster, name: String) -> ObjectMeta {
    let names = Names::of(cluster);
    ObjectMeta {
        name: Some(name),
        namespace: Some(names.namespace.clone()),
        labels: Some(names.labels()),
        owner_references: Some(vec![owner(cluster)]),
        ..ObjectMeta::default()
    }
}

/// The cluster, as what it owns names it.
pub fn owner(cluster: &KVCluster) -> OwnerReference {
    OwnerReference {
        api_version: KVCluster::api_version(&()).into_owned(),
        kind: KVCluster::kind(&()).into_owned(),
        name: Names::of(cluster).cluster,
        uid: cluster.metadata.uid.clone().unwrap_or_default(),
        controller: Some(true),
        block_owner_deletion: Some(true),
    }
}

fn dynamic(object: impl Serialize) -> DynamicObject {
    let value = serde_json::to_value(object).expect("an object of Kubernetes is JSON");
    let digest = fingerprint(&value.to_string());
    let mut object: DynamicObject = serde_json::from_value(value).expect("an object of Kubernetes has a kind and metadata");
    object.metadata.annotations.get_or_insert_default().insert(ANNOTATION_FINGERPRINT.to_owned(), digest);
    object
}

//! What [`crate::observe`] hands to [`crate::act`]: the observation, and the addresses, versions and secrets that no decision needs.

use crate::{
    access::{Review, Secrets},
    bucket::Access,
    certificates::Entries,
    node_client::NodeClient,
    observation::Observation,
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use std::collections::BTreeMap;

/// What was read, and how the nodes are reached.
pub struct Seen {
    /// What the decision is made from.
    pub observation: Observation,
    /// The addresses of pods that have one.
    pub addresses: BTreeMap<String, String>,
    /// The UIDs of the objects, by kind and name: a successor has the name of the one that was looked at, and another UID.
    pub uids: BTreeMap<(String, String), String>,
    /// The resourceVersions of the unbound volume claims, by UID. One that has been bound since must not be deleted.
    pub unbound_versions: BTreeMap<String, String>,
    /// How nodes are called; `None` before there are certificates.
    pub client: Option<NodeClient>,
    /// The ConfigMap with the operator's state, whichever KVCluster it was written for.
    pub state: Option<ObjectMeta>,
    /// The Secret of the certificate authority, and its version.
    pub authority: Option<(Entries, String)>,
    /// The Secret that nodes mount, and its version.
    pub certificates: Option<(Entries, String)>,
    /// The Secrets of the client ports, and what follows from them.
    pub client_access: (Secrets, Review),
    /// How the object stores that the cluster refers to are asked, by name.
    pub buckets: BTreeMap<String, Access>,
}

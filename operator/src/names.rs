//! Names, labels, ports and paths: what builders, observers and certificates must agree on.

use std::collections::BTreeMap;
use strata_crds::KVCluster;

/// Plain Redis clients.
pub const PORT_PLAIN: u16 = 6379;
/// Redis Cluster clients.
pub const PORT_CLUSTER: u16 = 6380;
/// Raft transport and forwarding between nodes.
pub const PORT_PEER: u16 = 6390;
/// Reports and orders.
pub const PORT_API: u16 = 6391;
/// `/healthz`, `/readyz` and `/metrics`.
pub const PORT_STATUS: u16 = 9121;

/// The label that every object of a cluster carries, with the cluster's name.
pub const LABEL_CLUSTER: &str = "strata.dev/cluster";

/// On the pod of a mirror, with the cluster's name. With [`LABEL_CLUSTER`], Services and policies would take it for a storage node.
pub const LABEL_MIRROR_OF: &str = "strata.dev/mirror-of";
/// The label that names the tool which made an object.
pub const LABEL_MANAGED_BY: &str = "app.kubernetes.io/managed-by";

/// On a KVBackup: the KVScheduledBackup that created it, and will delete it.
pub const LABEL_SCHEDULE: &str = "strata.dev/schedule";
/// On the Job of a rehearsal and its pods: the name of the Job.
pub const LABEL_REHEARSAL: &str = "strata.dev/rehearsal";
/// On a KVBackup that takes digests for a rehearsal: how long it waits for them, such as `15m`.
pub const ANNOTATION_DIGEST_TIMEOUT: &str = "strata.dev/digest-timeout";
/// The label of a node's failure domain.
pub const LABEL_ZONE: &str = "strata.dev/zone";
/// What an object was made from: it is applied again only when this differs.
pub const ANNOTATION_FINGERPRINT: &str = "strata.dev/fingerprint";
/// On a pod: what its node demands of clients, separated by commas.
pub const ANNOTATION_PROTECTION: &str = "strata.dev/protection";
/// On a KVCluster: a time. Backups before it that have no KVBackup are released, also those of a namespace that was lost.
pub const ANNOTATION_RELEASE_BACKUPS: &str = "strata.dev/release-backups-before";
/// On a KVCluster: the id of a lost index of backups. The cleanup goes on with the backups whose records the bucket lists.
pub const ANNOTATION_GIVE_UP_INDEX: &str = "strata.dev/give-up-backup-index";
/// Asks for a new certificate authority: any value that it did not have before.
pub const ANNOTATION_ROTATE: &str = "strata.dev/rotate-certificates";
/// Likewise, for the authority that clients trust.
pub const ANNOTATION_ROTATE_TLS: &str = "strata.dev/rotate-tls-authority";
/// The label of Kubernetes that a zone is matched with.
pub const TOPOLOGY_ZONE: &str = "topology.kubernetes.io/zone";
/// The container of a pod that runs its node.
pub const CONTAINER_NODE: &str = "strata-node";
/// The volume of a pod with its node's configuration.
pub const VOLUME_CONFIGURATION: &str = "configuration";
/// What a node requests whose spec has no `resources`. A pod that requests nothing is the first that a machine short of memory evicts.
pub const DEFAULT_REQUESTS: [(&str, &str); 2] = [("cpu", "100m"), ("memory", "512Mi")];

/// The variable that tells a node without a memory limit its request, in bytes.
pub const VARIABLE_MEMORY_REQUEST: &str = "STRATA_LIMITS_MEMORY_REQUEST_BYTES";
/// Whom server-side apply knows as the owner of the fields.
pub const FIELD_MANAGER: &str = "strata-operator";

/// A cluster by its names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Names {
    /// The cluster's name.
    pub cluster: String,
    /// Its namespace.
    pub namespace: String,
}

impl Names {
    /// The names of what belongs to a cluster.
    pub fn of(cluster: &KVCluster) -> Names {
        let text = |field: &Option<String>| field.clone().unwrap_or_default();
        Names { cluster: text(&cluster.metadata.name), namespace: text(&cluster.metadata.namespace) }
    }

    /// The service under which every pod has a stable name.
    pub fn headless(&self) -> String {
        format!("{}-nodes", self.cluster)
    }

    /// The Service that leads to one pod.
    pub fn node_service(pod: &str) -> String {
        format!("{pod}-ext")
    }

    /// Whether a name is that of such a Service of this cluster.
    pub fn is_node_service(&self, name: &str) -> bool {
        let pod = name.strip_prefix(&self.cluster).and_then(|rest| rest.strip_suffix("-ext"));
        pod.and_then(|pod| pod.rsplit_once('-')).is_some_and(|(_, ordinal)| ordinal.parse::<u32>().is_ok())
    }

    /// The ConfigMap of the nodes that have this configuration. Each has its own, so that a change reaches a pod only when it is replaced.
    pub fn configuration(&self, text: &str) -> String {
        format!("{}-nodes-{}", self.cluster, fingerprint(text))
    }

    /// Whether a name is that of such a ConfigMap of this cluster, or of the only one that older operators made.
    pub fn is_configuration(&self, name: &str) -> bool {
        let is_fingerprint = |text: &str| text.len() == 16 && u64::from_str_radix(text, 16).is_ok();
        let rest = name.strip_prefix(&self.cluster).and_then(|rest| rest.strip_prefix("-nodes"));
        rest.is_some_and(|rest| rest.is_empty() || rest.strip_prefix('-').is_some_and(is_fingerprint))
    }

    /// The ConfigMap with what the operator's orders follow from.
    pub fn operator_state(&self) -> String {
        format!("{}-operator-state", self.cluster)
    }

    /// The Secret with the cluster's authority, which only the operator reads.
    pub fn authority(&self) -> String {
        format!("{}-authority", self.cluster)
    }

    /// The Secret with the checked certificates and users of the client ports, which nodes mount.
    pub fn access(&self) -> String {
        format!("{}-nodes-access", self.cluster)
    }

    /// The Secret with the authority that clients trust, which only the operator reads. No other cluster's Secret can have this name.
    pub fn tls_authority(&self) -> String {
        format!("{}-tls-signer", self.cluster)
    }

    /// The ConfigMap with the authorities that clients are to trust.
    pub fn tls_ca(&self) -> String {
        format!("{}-tls-ca", self.cluster)
    }

    /// The host under which clients reach any ready node.
    pub fn service_host(&self) -> String {
        format!("{}.{}.svc", self.cluster, self.namespace)
    }

    /// The Secret with the certificates that nodes mount.
    pub fn certificates(&self) -> String {
        format!("{}-certificates", self.cluster)
    }

    /// The Deployment of a table's mirror.
    pub fn mirror(&self, table: &str) -> String {
        format!("{}-{table}-mirror", self.cluster)
    }

    /// Whether a name is that of such a Deployment of this cluster.
    pub fn is_mirror(&self, name: &str) -> bool {
        name.strip_prefix(&self.cluster).is_some_and(|rest| rest.starts_with('-') && rest.ends_with("-mirror"))
    }

    /// The user as which a table's mirror logs in to its own cluster. No table's own user has a dot in its name.
    pub fn mirror_user(table: &str) -> String {
        format!("strata-mirror.{table}")
    }

    /// The Secret with the passwords of those users, by table.
    pub fn mirror_logins(&self) -> String {
        format!("{}-mirror-logins", self.cluster)
    }

    /// The ServiceAccount of the nodes.
    pub fn account(&self) -> String {
        format!("{}-nodes", self.cluster)
    }

    /// The StatefulSet of a zone; an empty zone is the only one.
    pub fn stateful_set(&self, zone: &str) -> String {
        if zone.is_empty() { self.cluster.clone() } else { format!("{}-{zone}", self.cluster) }
    }

    /// The host under which a pod is reached from within Kubernetes, before and after it has an address.
    pub fn host(&self, pod: &str) -> String {
        format!("{pod}.{}.{}.svc", self.headless(), self.namespace)
    }

    /// The labels that find everything of the cluster.
    pub fn selector(&self) -> BTreeMap<String, String> {
        [(LABEL_CLUSTER.to_owned(), self.cluster.clone())].into()
    }

    /// The labels of everything of the cluster.
    pub fn labels(&self) -> BTreeMap<String, String> {
        let mut labels = self.selector();
        labels.insert("app.kubernetes.io/name".to_owned(), "strata".to_owned());
        labels.insert("app.kubernetes.io/instance".to_owned(), self.cluster.clone());
        labels.insert(LABEL_MANAGED_BY.to_owned(), FIELD_MANAGER.to_owned());
        labels
    }
}

/// The zones of a cluster and the number of nodes in each, dealt out in turn. Without zones it is one, with an empty name.
pub fn zones(cluster: &KVCluster) -> Vec<(String, i32)> {
    let zones = &cluster.spec.zones;
    if zones.is_empty() {
        return vec![(String::new(), cluster.spec.nodes)];
    }
    let count = zones.len() as i32;
    let share = |position: i32| cluster.spec.nodes / count + i32::from(position < cluster.spec.nodes % count);
    zones.iter().cloned().zip((0..).map(share)).collect()
}

/// Every pod that a cluster shall have, and its zone.
pub fn pods(cluster: &KVCluster) -> Vec<(String, String)> {
    let names = Names::of(cluster);
    let of_zone = |(zone, nodes): (String, i32)| {
        let set = names.stateful_set(&zone);
        (0..nodes).map(move |ordinal| (format!("{set}-{ordinal}"), zone.clone())).collect::<Vec<_>>()
    };
    zones(cluster).into_iter().flat_map(of_zone).collect()
}

/// Whether a name is that of a pod of the cluster, declared or beyond `spec.nodes`.
pub fn is_pod(cluster: &KVCluster, name: &str) -> bool {
    let Some((set, ordinal)) = name.rsplit_once('-') else { return false };
    ordinal.parse::<u32>().is_ok() && zones(cluster).iter().any(|(zone, _)| Names::of(cluster).stateful_set(zone) == set)
}

/// A short digest of a text, the same in every version of this program: it decides whether pods are restarted.
///
/// Source: Fowler, Noll and Vo, FNV-1a with 64 bits. Not for secrets.
pub fn fingerprint(text: &str) -> String {
    let step = |hash: u64, byte: u8| (hash ^ u64::from(byte)).wrapping_mul(0x0000_0100_0000_01b3);
    format!("{:016x}", text.bytes().fold(0xcbf2_9ce4_8422_2325, step))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn fingerprints_never_change() {
        assert_eq!(fingerprint(""), "cbf29ce484222325");
        assert_eq!(fingerprint("foobar"), "85944171f73967e8");
    }
}

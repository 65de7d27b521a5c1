//! `KVCluster`: one cluster, declared.

mod access;
mod status;
mod tables;

pub use access::{AccessStatus, Auth, ClientTls, TlsMode};
pub use status::{
    ClusterPhase, FeatureLevelStatus, KVClusterStatus, MemberState, MemberStatus, RecoveryStatus, RestoreProgress, RolloutStatus,
    ShardsStatus, SourceDependency, TieringStatus, WorkStatus,
};
pub use tables::{DeclaredState, LoadProgress, TablePhase, TableSpec, TableStatus};

use crate::{
    Period, Reference, ServiceSettings, Size,
    quantity::{is_bytes, is_days, is_immutable, is_minutes, is_period, is_quantity, is_rate},
};
use k8s_openapi::api::{
    core::v1::{
        Affinity, Container, EnvVar, PodSecurityContext, SecurityContext, Toleration, TopologySpreadConstraint, Volume, VolumeMount,
    },
    networking::v1::NetworkPolicyPeer,
};
use kube::{CustomResource, KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// A key-value cluster that speaks the Redis protocol. Its keys are divided into shards, each replicated by Raft on several storage nodes, and
/// archived in an S3 bucket if `spec.archive` is set.
///
/// If everything but the bucket is lost, applying the same manifest again restores the data.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "strata.dev",
    version = "v1alpha1",
    kind = "KVCluster",
    namespaced,
    status = "KVClusterStatus",
    derive = "PartialEq",
    shortname = "kvc",
    category = "strata",
    doc = "A replicated key-value cluster that speaks the Redis protocol.",
    scale(spec_replicas_path = ".spec.nodes", status_replicas_path = ".status.nodes", label_selector_path = ".status.selector"),
    printcolumn(name = "Ready", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].status"#),
    printcolumn(name = "Reason", type_ = "string", json_path = r#".status.conditions[?(@.type=="Ready")].reason"#),
    printcolumn(name = "Nodes", type_ = "string", json_path = ".status.nodesReady", description = "Storage nodes that answer the operator, out of spec.nodes."),
    printcolumn(
        name = "Degraded",
        type_ = "integer",
        json_path = ".status.shards.underReplicated",
        description = "Shards with fewer working replicas than spec.replicationFactor."
    ),
    printcolumn(
        name = "Recoverable",
        type_ = "date",
        json_path = ".status.recovery.latest",
        description = "Age of the newest state that can be restored from the bucket alone."
    ),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(
        name = "Message",
        type_ = "string",
        priority = "1",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#
    ),
    validation = Rule::new("self.metadata.name.size() <= 26").message(
        "metadata.name is too long: names of pods are made of it; choose one of at most 26 characters"
    ),
    validation = keeps_volumes()
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = fits_nodes(),
    validation = has_node_per_zone(),
    validation = keeps_archive(),
    validation = tables::guards_tables(),
    validation = tables::keeps_tables(),
    validation = tables::tables_fit_nodes(),
    validation = has_bucket_for_tiering(),
    validation = leaves_room_for_data()
)]
pub struct KVClusterSpec {
    /// Version of the storage nodes, such as `0.1.0`. A change restarts the nodes one by one.
    #[schemars(length(min = 1, max = 64))]
    #[x_kube(validation = Rule::new(r"self.matches('^[0-9]+\\.[0-9]+\\.[0-9]+([-+][0-9A-Za-z.-]+)?$')")
        .message("spec.version is not a version: write three numbers, such as 0.1.0"))]
    pub version: String,
    /// Container image of the storage nodes. Default: the repository of the operator's own image, with `spec.version` as the tag.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub image: Option<String>,
    /// Which formats the nodes may write. The operator raises the cluster to this level, without a restart, once all nodes support it. It cannot be
    /// lowered, and versions that do not support it can no longer run the cluster. Default: a new cluster starts at the highest level that the
    /// operator and its nodes support; an existing or restored one keeps its level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub feature_level: Option<i32>,
    /// Number of storage nodes; each is a pod with a volume. They are distributed evenly over `spec.zones`. Can be changed at any time,
    /// also with `kubectl scale`: new nodes get replicas of existing shards, and nodes that are no longer needed are removed, with their volumes, once
    /// their replicas have been moved.
    #[schemars(range(min = 1, max = 256))]
    pub nodes: i32,
    /// Zones to run in: values of the label `topology.kubernetes.io/zone` of the Kubernetes nodes. Each zone gets a StatefulSet of its own, and the
    /// replicas of a shard are placed in as many zones as possible. Default: none; Kubernetes then chooses the machines, and puts two pods
    /// on the same machine only if no other machine has room. Immutable.
    #[serde(default)]
    #[schemars(length(max = 16), inner(length(min = 1, max = 25), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")))]
    #[x_kube(
        merge_strategy = ListMerge::Set,
        validation = is_immutable("spec.zones", "volumes do not move between zones; create a new cluster and restore into it")
    )]
    pub zones: Vec<String>,
    /// Number of replicas of each shard, an odd number. 3 replicas tolerate one failure, and 5 tolerate two. With 1 replica, losing a
    /// volume loses all its data that is not archived. Can be changed at any time: replicas are added or removed while the cluster serves.
    /// Default: 3.
    #[serde(default = "default_replication_factor")]
    #[schemars(range(min = 1, max = 9))]
    #[x_kube(validation = Rule::new("self % 2 == 1").message(
        "spec.replicationFactor must be odd: an even number survives no more losses than the odd one below it; choose 1, 3 or 5"
    ))]
    pub replication_factor: i32,
    /// Number of shards that the keys are divided into, at most 512. Default: 16. Immutable; a restored cluster has the shards of its source.
    #[serde(default = "default_shards")]
    #[x_kube(
        validation = Rule::new("self >= 1 && self <= 512").message("spec.shards is out of bounds: choose between 1 and 512, 16 if in doubt"),
        validation = is_immutable("spec.shards", "create a new cluster and copy the data with strata-follow; a restore keeps the old shards")
    )]
    pub shards: i32,
    /// Whether keys are spread over all 16,384 hash slots of Redis Cluster, or kept in one slot. Default: All. Immutable; a restored
    /// cluster keeps the
    /// layout of its source.
    #[serde(default)]
    #[x_kube(validation = is_immutable("spec.slots", "create a new cluster, and copy the data into it by Redis clients"))]
    pub slots: Slots,
    /// Additional tables. The default table always exists, and is configured by `spec.shards`, `spec.slots` and `spec.replicationFactor`. A
    /// client sees the table of the user it
    /// authenticates as. Tables are added, changed and dropped without a restart. Default: none.
    #[serde(default)]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub tables: Vec<TableSpec>,
    /// Whether the leader of a shard answers reads without asking the other replicas, for 300 ms after a majority last confirmed it. Reads are
    /// linearizable either way, and several times cheaper with leases. Set this to false if your hypervisor stops a virtual machine's clock
    /// while it pauses the machine. A change restarts the nodes one by one. Default: true.
    #[serde(default = "default_leases")]
    pub leases: bool,
    /// Volume of each storage node.
    pub storage: Storage,
    /// CPU and memory of each storage node. A node's caches follow from its memory limit, else from its request, else from a quarter of the
    /// machine's memory. A change restarts the nodes one by one.
    #[serde(default)]
    pub resources: Resources,
    /// Limits that each storage node enforces. A change restarts the nodes one by one.
    #[serde(default)]
    pub limits: Limits,
    /// Additions to the pods of the storage nodes. A change restarts the nodes one by one.
    #[serde(default)]
    pub pod_template: PodTemplate,
    /// The Services that clients connect to. A change restarts nothing.
    #[serde(default)]
    pub service: ServiceSettings,
    /// Settings of rolling restarts. The operator restarts one pod at a time, and only if every shard keeps a majority without that pod.
    #[serde(default)]
    pub update: Update,
    /// Balancing of shard leaders, and the rate limit for copying replicas.
    #[serde(default)]
    pub balance: Balance,
    /// Reads from followers.
    #[serde(default)]
    pub reads: Reads,
    /// When the operator replaces the replicas of an unresponsive node.
    #[serde(default)]
    pub repair: Repair,
    /// Continuous archive of the log, and checkpoints, in an S3 bucket. Without an archive, losing the volumes loses the data. Can be set
    /// only when the
    /// cluster is created.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<Archive>,
    /// Checkpoints in the archive. A restore reads the last checkpoint of each shard and replays the log that follows it.
    #[serde(default)]
    pub checkpoint: Checkpoint,
    /// Moves unused values from the volumes to the bucket. Requires `spec.archive`. If you remove this field, no more values move, and
    /// those in the bucket return to the volumes when clients use them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tiering: Option<Tiering>,
    /// Where the data of a new cluster comes from. Has no effect once the cluster has started.
    #[serde(default)]
    pub bootstrap: Bootstrap,
    /// Authentication of clients. Default: none, every client is accepted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// TLS on the client ports. Adding or removing it restarts the nodes one by one; a new certificate restarts nothing. Default: none, plaintext.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<ClientTls>,
    /// Which pods may connect to the storage nodes.
    #[serde(default)]
    pub network_policy: NetworkPolicySettings,
    /// OpenTelemetry collector that the storage nodes send traces to, by OTLP over gRPC, such as `http://collector.monitoring:4317`. A change restarts
    /// the nodes one by one. Default: none, no traces are recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new(r#"self.matches(r'^https?://[^\s"\\]+$')"#)
        .message("spec.tracesEndpoint is not a URL: write http:// or https://, a host and a port, such as http://collector.monitoring:4317"))]
    pub traces_endpoint: Option<String>,
    /// Sampling rate of traces: with the value N, one in N commands and uploads is traced. Used only with `tracesEndpoint`. A change
    /// restarts the nodes one by one. Default: 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub traces_one_in: Option<i32>,
    /// What is deleted together with this object. The archive in the bucket is always kept.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

/// Kubernetes does not shrink volumes. Compared with what the claims request, and not with the size before, so that a size that no volume got can be taken back.
fn keeps_volumes() -> Rule {
    Rule::new(
        "self.spec.storage.size == oldSelf.spec.storage.size || !has(self.status) || !has(self.status.volumeSize) || \
         !isQuantity(self.spec.storage.size) || !isQuantity(self.status.volumeSize) || \
         quantity(self.spec.storage.size).compareTo(quantity(self.status.volumeSize)) >= 0",
    )
    .message("spec.storage.size is below the size that the volumes have, which cannot shrink: set at least status.volumeSize")
    .field_path(".spec.storage.size")
}

fn fits_nodes() -> Rule {
    Rule::new("self.replicationFactor <= self.nodes")
        .message("spec.replicationFactor is above spec.nodes: every replica needs a node of its own; raise spec.nodes or lower it")
        .field_path(".replicationFactor")
}

fn has_node_per_zone() -> Rule {
    Rule::new("self.zones.size() <= self.nodes")
        .message("spec.zones has more zones than spec.nodes has nodes: a zone without a node holds nothing; raise spec.nodes or drop zones")
        .field_path(".zones")
}

fn keeps_archive() -> Rule {
    Rule::new("has(self.archive) == has(oldSelf.archive)")
        .message("spec.archive cannot be added or removed: create a new cluster and load the data into it")
        .field_path(".archive")
}

fn has_bucket_for_tiering() -> Rule {
    Rule::new("!has(self.tiering) || has(self.archive)")
        .message("spec.tiering needs a bucket: add spec.archive, or remove spec.tiering")
        .field_path(".tiering")
}

/// Data and log share the volume: were the log allowed to fill it, the bound would never be reached.
fn leaves_room_for_data() -> Rule {
    Rule::new(
        "!has(self.archive) || !has(self.archive.localLogBound) || !isQuantity(self.archive.localLogBound) || \
         !isQuantity(self.storage.size) || quantity(self.archive.localLogBound).add(quantity(self.archive.localLogBound))\
         .compareTo(quantity(self.storage.size)) <= 0",
    )
    .message("spec.archive.localLogBound is more than half of spec.storage.size: lower it, or leave it out for a quarter of the volume")
    .field_path(".archive.localLogBound")
}

/// The volume of each node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = keeps_class())]
pub struct Storage {
    /// Size of each volume, such as `20Gi`. Can be raised if the storage class has `allowVolumeExpansion`: the volumes grow while the nodes keep
    /// running. If Kubernetes rejects the new size, the condition `Degraded` says why, and the old size can be set again.
    #[x_kube(validation = is_bytes("spec.storage.size"))]
    pub size: Size,
    /// StorageClass of the volumes. Default: the default class of the Kubernetes cluster. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub class_name: Option<String>,
}

fn keeps_class() -> Rule {
    Rule::new("has(self.className) == has(oldSelf.className) && (!has(self.className) || self.className == oldSelf.className)")
        .message("spec.storage.className cannot be changed: volumes keep their class; create a new cluster and restore into it")
        .field_path(".className")
}

/// CPU and memory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Resources {
    /// CPU and memory that Kubernetes reserves for each pod.
    #[serde(default)]
    pub requests: Amounts,
    /// What each pod can use at most. A node that exceeds its memory limit is killed; it needs more than `limits.blockCache` and
    /// `limits.writeBuffer` together.
    #[serde(default)]
    pub limits: Amounts,
}

/// Amounts of CPU and memory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Amounts {
    /// CPU cores, such as `2` or `500m`. Default: not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_quantity("cpu"))]
    pub cpu: Option<Size>,
    /// Memory, such as `8Gi`. Default: not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_quantity("memory"))]
    pub memory: Option<Size>,
}

/// How much a node may take.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Limits {
    /// Maximum number of client connections of a node, on both ports together. Default: 10000.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub connections: i32,
    /// Size of RocksDB's block cache, which all shards of a node share. Default: 35% of the node's memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [is_bytes("spec.limits.blockCache")]))]
    pub block_cache: Option<Size>,
    /// Total size of RocksDB's memtables on a node. Default: 12% of the node's memory, at most 4Gi.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [is_bytes("spec.limits.writeBuffer")]))]
    pub write_buffer: Option<Size>,
    /// Size of a node's Raft log on disk above which the node flushes memtables so that the log can be truncated. Entries that are not archived yet
    /// are kept beyond it, up to `archive.localLogBound`. Default: 25% of the memory in `spec.resources`, or 512Mi if there is none; at most 2Gi and an
    /// eighth of the volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [is_bytes("spec.limits.log")]))]
    pub log: Option<Size>,
    /// Free disk space below which a node rejects writes that add data; deletes still work. Default: 256Mi.
    #[schemars(extend("x-kubernetes-validations" = [is_bytes("spec.limits.diskReserve")]))]
    pub disk_reserve: Size,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits { connections: 10_000, block_cache: None, write_buffer: None, log: None, disk_reserve: Size("256Mi".to_owned()) }
    }
}

/// Additions to the pods of the storage nodes. Labels and annotations that the operator sets itself take precedence.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PodTemplate {
    /// Additional labels.
    #[schemars(length(max = 32))]
    pub labels: BTreeMap<String, String>,
    /// Additional annotations. Changing one is a way to restart all nodes one by one.
    #[schemars(length(max = 32))]
    pub annotations: BTreeMap<String, String>,
    /// Labels that a Kubernetes node must have to run the pods.
    #[schemars(length(max = 32))]
    pub node_selector: BTreeMap<String, String>,
    /// Taints of machines that the pods tolerate.
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// PriorityClass of the pods. Default: that of the Kubernetes cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub priority_class_name: Option<String>,
    /// Secrets with the credentials for pulling the image.
    #[schemars(length(max = 8))]
    pub image_pull_secrets: Vec<Reference>,
    /// When the image is pulled. Default: IfNotPresent.
    pub image_pull_policy: ImagePullPolicy,
    /// Affinity, as in a Pod. It applies in addition to `spec.zones` and to the operator's preference for one pod per machine.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub affinity: Option<Affinity>,
    /// Topology spread constraints, as in a Pod. They replace the operator's defaults. A constraint without a `labelSelector` selects the
    /// pods of this cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub topology_spread_constraints: Option<Vec<TopologySpreadConstraint>>,
    /// Existing ServiceAccount that the pods run as. Default: that of the KVObjectStore's `webIdentity`, or else `NAME-nodes`, which the operator creates.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// Security context of the pods. It replaces the default as a whole. Default: user, group and fsGroup 65532, and the runtime's seccomp profile.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_context: Option<PodSecurityContext>,
    /// Security context of the node's container. It replaces the default as a whole. Default: a read-only root, no capabilities, no
    /// privilege escalation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container_security_context: Option<SecurityContext>,
    /// Additional environment variables of the node's container, as in a Pod.
    #[schemars(length(max = 64))]
    pub env: Vec<EnvVar>,
    /// Additional containers, as in a Pod. They start before the node, and stop after it.
    #[schemars(length(max = 8))]
    pub sidecars: Vec<Container>,
    /// Additional volumes, as in a Pod.
    #[schemars(length(max = 16))]
    pub volumes: Vec<Volume>,
    /// Additional mounts of the node's container, as in a Pod.
    #[schemars(length(max = 16))]
    pub volume_mounts: Vec<VolumeMount>,
}

/// When an image is pulled.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ImagePullPolicy {
    /// At every start of a container.
    Always,
    /// If the machine does not have it yet.
    #[default]
    IfNotPresent,
    /// Never: the machine must have it.
    Never,
}

/// How pods are restarted.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Update {
    /// How long a node refuses leadership after it has handed over its shards for a restart. The limit lets the node lead again if the
    /// operator fails before it restarts the pod. Default: 60s.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.update.leaderDrainTimeout")]))]
    pub leader_drain_timeout: Period,
}

impl Default for Update {
    fn default() -> Update {
        Update { leader_drain_timeout: Period("60s".to_owned()) }
    }
}

/// How leaders and replicas are spread over the nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Balance {
    /// Distribution of shard leaders, which do most of the work.
    pub leaders: LeaderBalance,
    /// Maximum bytes per second that each node sends to copy replicas to other nodes, at least 1M. Checkpoints and backups share this rate.
    /// A lower rate disturbs clients less; a higher rate replaces lost replicas sooner. A change applies at once, without a restart.
    /// Default: 100Mi.
    #[schemars(extend("x-kubernetes-validations" = [is_rate("spec.balance.rate")]))]
    pub rate: Size,
}

impl Default for Balance {
    fn default() -> Balance {
        Balance { leaders: LeaderBalance::default(), rate: Size("100Mi".to_owned()) }
    }
}

/// When leaders are moved.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LeaderBalance {
    /// Leaders are moved when a node's number of shard leaders differs from its even share by more than this. Default: 1.
    #[schemars(range(min = 1, max = 1_024))]
    pub tolerance: i32,
}

impl Default for LeaderBalance {
    fn default() -> LeaderBalance {
        LeaderBalance { tolerance: 1 }
    }
}

/// Reads from followers. Redis Cluster clients opt in by sending `READONLY`. For all other clients, `plainPort` decides.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Reads {
    /// Maximum age of the data that a follower returns. A follower that cannot prove that its data is recent enough leaves the read to the
    /// leader. Has no effect with
    /// `leases: false`: then only leaders answer. A change restarts the nodes one by one. Default: 5s.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.reads.maxStaleness")]))]
    pub max_staleness: Period,
    /// Which replica answers reads on the plain port, 6379. The value Followers has no effect with `leases: false`. A change restarts the
    /// nodes one by one. Default: Leaders.
    pub plain_port: ReadFrom,
}

impl Default for Reads {
    fn default() -> Reads {
        Reads { max_staleness: Period("5s".to_owned()), plain_port: ReadFrom::default() }
    }
}

/// Who answers reads.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ReadFrom {
    /// The leader of the shard. Reads are linearizable.
    #[default]
    Leaders,
    /// The node that the client is connected to, if it has a replica that is recent enough. A connection always sees its own writes. It may
    /// see the writes of other connections up to `maxStaleness` late.
    Followers,
}

/// When lost replicas are replaced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Repair {
    /// How long a node may be unreachable before its replicas are recreated on other nodes, at least 1m. A node counts as unreachable when
    /// a majority of the nodes cannot reach it. A node that returns earlier
    /// keeps its replicas. Replicas on lost volumes are replaced at once. Default: 10m.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.repair.after")]))]
    pub after: Period,
}

impl Default for Repair {
    fn default() -> Repair {
        Repair { after: Period("10m".to_owned()) }
    }
}

/// The archive of the cluster in an S3 bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = keeps_path())]
pub struct Archive {
    /// KVObjectStore that describes the bucket. Immutable; the credentials in its Secret can be changed.
    #[x_kube(validation = is_immutable("spec.archive.objectStoreRef", "to move the archive, copy the bucket and then change the endpoint of the KVObjectStore"))]
    pub object_store_ref: Reference,
    /// Path in the bucket under which everything of this cluster is stored. No other cluster may use it. Default: `NAMESPACE/NAME` of this object, so
    /// that the same manifest finds its data again. Immutable.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')")
        .message("spec.archive.path is not a path: write names of letters, digits, '.', '_' and '-', with '/' between them, such as shop/orders"))]
    pub path: Option<String>,
    /// Longest time that committed writes are collected before they are uploaded. Losing all volumes loses the writes of about this last
    /// interval. Between 10ms and 60s.
    /// Default: 1s.
    #[serde(default = "default_flush_interval")]
    #[x_kube(validation = is_period("spec.archive.flushInterval"))]
    pub flush_interval: Period,
    /// Maximum size of the unarchived log that a node keeps while the bucket is unavailable, such as `5Gi`. Above this size,
    /// `onStoreDown` applies. At most half of `spec.storage.size`. Default: a quarter of the volume, but not less than `spec.limits.log`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_bytes("spec.archive.localLogBound"))]
    pub local_log_bound: Option<Size>,
    /// How far back a point-in-time restore can go, at least 24h, such as `168h`. Older data is deleted from the bucket, unless a KVBackup
    /// needs it. Default: nothing is removed.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_days("spec.archive.retention"))]
    pub retention: Option<Period>,
    /// What a node does when its unarchived log reaches `localLogBound`. Default: KeepThenRefuseWrites.
    #[serde(default)]
    pub on_store_down: OnStoreDown,
}

fn keeps_path() -> Rule {
    Rule::new("has(self.path) == has(oldSelf.path) && (!has(self.path) || self.path == oldSelf.path)")
        .message("spec.archive.path cannot be changed: restore the old path, or create a new cluster and restore into it")
        .field_path(".path")
}

/// How keys are spread over slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Slots {
    /// Keys are spread over all slots, as in Redis Cluster. Transactions, scripts and atomic multi-key commands need keys with the same hash tag.
    #[default]
    All,
    /// All keys are in one slot, so transactions, scripts and multi-key commands accept any keys, as Sidekiq and Celery require. The
    /// cluster has one shard, whatever `spec.shards` says, and so the capacity of one node.
    One,
}

/// What happens when the bucket cannot be written and the log has reached its bound.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum OnStoreDown {
    /// Reject writes until the bucket accepts uploads again. The archive has no gaps.
    #[default]
    KeepThenRefuseWrites,
    /// Accept writes, and drop the oldest unarchived log entries. This leaves a gap in the archive until the next checkpoint. No time
    /// within the gap can be restored.
    KeepThenDrop,
}

/// Checkpoints in the archive.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Checkpoint {
    /// Longest time between two checkpoints of a shard that was written to. A shorter interval makes restores faster, but uploads more
    /// data. Default: 6h.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.checkpoint.interval")]))]
    pub interval: Period,
}

impl Default for Checkpoint {
    fn default() -> Checkpoint {
        Checkpoint { interval: Period("6h".to_owned()) }
    }
}

/// Which values move to the bucket. Keys, and values of up to 1 KiB, stay on the volumes. Commands work as before, but a command that needs
/// a moved value waits for a request to the bucket.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Tiering {
    /// A value moves to the bucket when no client has read or written it for this long, at least 1m. Default: 168h.
    #[schemars(extend("x-kubernetes-validations" = [is_minutes("spec.tiering.coldAfter")]))]
    pub cold_after: Period,
}

impl Default for Tiering {
    fn default() -> Tiering {
        Tiering { cold_after: Period("168h".to_owned()) }
    }
}

/// Where the data of a new cluster comes from.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("x-kubernetes-validations" = [agrees_with_policy()]))]
pub struct Bootstrap {
    /// Whether to start empty or from the bucket if all volumes are new. Volumes that hold data of the cluster are always used first. Default:
    /// RestoreIfExists.
    pub policy: BootstrapPolicy,
    /// KVRestore of mode NewCluster that says what to restore. Default: the latest state under the cluster's own path in the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_ref: Option<Reference>,
    /// If true, a restored cluster serves clients before it has downloaded its large files. A command that needs a missing file waits for
    /// it, and fails with LOADING after 5 s. If false, every file is downloaded and checked first. Default: false.
    pub attach_first: bool,
    /// Pods whose volumes are lost for good, such as `orders-a-0`. A starting cluster waits until every pod has reported the contents of
    /// its volume, except for the pods listed here.
    #[schemars(length(max = 256), inner(length(min = 1, max = 63)))]
    #[schemars(extend("x-kubernetes-list-type" = "set"))]
    pub lost_volumes: Vec<String>,
}

fn agrees_with_policy() -> Rule {
    Rule::new("!has(self.restoreRef) || self.policy != 'InitOnly'")
        .message("spec.bootstrap.restoreRef contradicts spec.bootstrap.policy InitOnly: remove it, or choose RestoreOnly")
        .field_path(".restoreRef")
}

/// Whether to start empty or from the bucket if all volumes are new.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BootstrapPolicy {
    /// Start empty. Fail if the path in the bucket holds data.
    InitOnly,
    /// Restore from the bucket. Fail if it holds no data.
    RestoreOnly,
    /// Restore from the bucket if it holds data, start empty if not.
    #[default]
    RestoreIfExists,
}

/// Which pods may connect to the storage nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct NetworkPolicySettings {
    /// Whether the operator creates a NetworkPolicy. The policy opens the client ports to `clients`, the metrics port to everybody, and the
    /// internal ports only to the storage nodes and the operator. If false, the operator deletes the policy that it created. Default: true.
    pub enabled: bool,
    /// Who may connect to the client ports, in the syntax of a NetworkPolicy's `from`. Default: everybody.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 32))]
    pub clients: Option<Vec<NetworkPolicyPeer>>,
}

impl Default for NetworkPolicySettings {
    fn default() -> NetworkPolicySettings {
        NetworkPolicySettings { enabled: true, clients: None }
    }
}

/// What is deleted together with the cluster.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct DeletionPolicy {
    /// What happens to the volumes. Default: Retain.
    pub volumes: VolumePolicy,
}

/// What happens to the volumes when the cluster is deleted.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum VolumePolicy {
    /// Keep them. A KVCluster of the same name uses them again, with their data.
    #[default]
    Retain,
    /// Delete them with all data.
    Delete,
}

fn default_replication_factor() -> i32 {
    3
}

fn default_shards() -> i32 {
    16
}

fn default_flush_interval() -> Period {
    Period("1s".to_owned())
}

fn default_leases() -> bool {
    true
}

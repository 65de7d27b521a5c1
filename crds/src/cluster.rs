//! `KVCluster`: one cluster, declared.

mod access;
mod archive;
mod balance;
mod cleanup;
mod durability;
mod integrity;
mod mirror;
mod quota;
mod recovery;
mod split;
mod status;
mod tables;
mod tiering;

pub use access::{AccessStatus, Auth, ClientTls, TlsMode};
pub use archive::{Archive, ArchiveLocation, ArchiveStatus, OnStoreDown};
pub use balance::{Balance, LeaderBalance};
pub use cleanup::{CleanupStatus, Hold, HoldState, HoldStatus};
pub use durability::{Acknowledge, DurabilityPolicy};
pub use integrity::{QuarantineStatus, Scrub, ScrubStatus};
pub use mirror::{
    CurrentRole, DEFAULT_TABLE, Mirror, MirrorLocal, MirrorSeed, MirrorStatus, MirrorTls, Role, SeedProgress, StreamSpec, StreamStatus,
};
pub use quota::Quota;
pub use recovery::{LostQuorum, RecoveredShard, Repair};
pub use split::{SplitPolicy, SplitStatus};
pub use status::{
    AddingArchive, ClusterPhase, FeatureLevelStatus, KVClusterStatus, MemberState, MemberStatus, RecoveryStatus, RestoreProgress,
    RolloutStatus, ShardsStatus, SourceDependency, WorkStatus,
};
pub use tables::{DeclaredState, LoadProgress, TablePhase, TableSpec, TableStatus};
pub use tiering::{ColdRequests, TableTiering, Tiering, TieringStatus};

use crate::{
    Period, Reference, ServiceSettings, Size,
    quantity::{is_bytes, is_immutable, is_period, is_quantity},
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

/// A key-value cluster that speaks the Redis protocol. Its keys are divided into shards, and Raft replicates each shard on several storage
/// nodes. If `spec.archive` is set, the data is also archived in an S3 bucket.
///
/// If you lose the cluster and its volumes but still have the bucket, apply the same manifest again to restore the data.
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
    printcolumn(name = "Mirroring", type_ = "string", json_path = r#".status.conditions[?(@.type=="Mirroring")].reason"#),
    printcolumn(
        name = "Message",
        type_ = "string",
        priority = "1",
        json_path = r#".status.conditions[?(@.type=="Ready")].message"#
    ),
    validation = Rule::new("self.metadata.name.size() <= 26").message(
        "metadata.name is too long: names of pods are made of it; choose one of at most 26 characters"
    ),
    validation = is_service_name(),
    validation = keeps_volumes(),
    validation = keeps_class(),
    validation = may_add_archive(),
    validation = mirror::has_level_for_standby(),
    validation = keeps_archive()
)]
#[serde(rename_all = "camelCase")]
#[x_kube(
    validation = fits_nodes(),
    validation = has_node_per_zone(),
    validation = tables::guards_tables(),
    validation = tables::keeps_tables(),
    validation = tables::tables_fit_nodes(),
    validation = tables::has_level_for_transactions(),
    validation = tiering::has_bucket(),
    validation = tiering::has_age_for_rows(),
    validation = tiering::has_retention_for_rows(),
    validation = tiering::has_level_for_rows(),
    validation = mirror::has_bucket_for_changes(),
    validation = mirror::has_level_for_changes(),
    validation = mirror::standby_has_mirror(),
    validation = mirror::mirror_has_changes(),
    validation = mirror::default_table_has_no_seed(),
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
    /// Feature level of the cluster: a number that decides which data formats the nodes may write. The operator raises the cluster to this
    /// level once all nodes support it, without a restart. The level cannot be lowered. After a raise, Strata versions that do not support
    /// the new level can no longer run the cluster. By default, a new cluster starts at the highest level that the operator and the nodes
    /// support. An existing or restored cluster keeps its level by default.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1))]
    pub feature_level: Option<i32>,
    /// Number of storage nodes. Each node is a pod with a volume. The nodes are distributed evenly over `spec.zones`. You can change the
    /// number at any time, in the manifest or with `kubectl scale`. When you scale up, the new nodes receive replicas of existing shards.
    /// When you scale down, the operator moves the replicas off the surplus nodes, and then deletes those nodes and their volumes.
    #[schemars(range(min = 1, max = 256))]
    pub nodes: i32,
    /// Availability zones that the storage nodes run in. Each entry is a value of the Kubernetes node label `topology.kubernetes.io/zone`.
    /// Each zone gets its own StatefulSet, and the replicas of a shard are spread over as many zones as possible. Without zones, Kubernetes
    /// chooses the machines, and puts two pods on the same machine only if no other machine has room. Default: none. Immutable.
    #[serde(default)]
    #[schemars(length(max = 16), inner(length(min = 1, max = 25), regex(pattern = "^[a-z0-9]([-a-z0-9]*[a-z0-9])?$")))]
    #[x_kube(
        merge_strategy = ListMerge::Set,
        validation = is_immutable("spec.zones", "volumes do not move between zones; create a new cluster and restore into it")
    )]
    pub zones: Vec<String>,
    /// Number of replicas of each shard. The number must be odd. Three replicas tolerate one failure, and five tolerate two. With one
    /// replica, a lost volume means the loss of all data on it that is not archived yet. You can change the number at any time, and the
    /// cluster keeps serving while replicas are added or removed. Default: 3.
    #[serde(default = "default_replication_factor")]
    #[schemars(range(min = 1, max = 9))]
    #[x_kube(validation = Rule::new("self % 2 == 1").message(
        "spec.replicationFactor must be odd: an even number survives no more losses than the odd one below it; choose 1, 3 or 5"
    ))]
    pub replication_factor: i32,
    /// Number of shards that the cluster starts with, at most 512. Default: 16. Immutable. A restored cluster ignores this field, and has
    /// as many shards as the cluster that it was restored from.
    #[serde(default = "default_shards")]
    #[x_kube(
        validation = Rule::new("self >= 1 && self <= 512").message("spec.shards is out of bounds: choose between 1 and 512, 16 if in doubt"),
        validation = is_immutable("spec.shards", "set spec.split.minShards to get more")
    )]
    pub shards: i32,
    /// When the shards of the default table are split, while it serves clients. Splits need feature level 4 and `spec.slots: All`. Default:
    /// a shard is split above 32Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split: Option<SplitPolicy>,
    /// When a write to the default table is acknowledged. It needs feature level 5. Default: when a majority of the replicas has it on disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<DurabilityPolicy>,
    /// Which keys of the default table one transaction, script or command may combine on the plain port. `Table` needs feature level 12. A change
    /// needs no restart. Default: Slot.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub transactions: Option<Transactions>,
    /// What the default table may take of the cluster. It needs feature level 12. Default: no limits.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quota: Option<Quota>,
    /// Whether the default table has the change stream `__changes__`. It needs `spec.archive` and feature level 6. A change needs no
    /// restart. Setting it to false ends the stream and its history. By default, a new table has no stream, and an existing stream goes on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub changes: Option<bool>,
    /// Who writes to the default table. A standby needs `mirror`. If you change a standby to Primary, it takes over once the other cluster
    /// is a standby and all its changes have arrived. If you also remove `mirror`, it takes over at once, and loses its lag.
    /// By default, a new table is a primary, and a standby stays a standby.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub role: Option<Role>,
    /// The other cluster that has the default table. A standby follows it. A primary watches it for a second primary, and follows it after
    /// a switchover. It needs `changes`. A change restarts no storage node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub mirror: Option<Mirror>,
    /// How keys are assigned to hash slots. With `All`, keys are spread over 16,384 slots, as in Redis Cluster. With `One`, all keys are in
    /// one slot and one shard, so a transaction or script may use any keys. Default: All. Immutable. A restored cluster keeps the setting
    /// of the cluster that it was restored from.
    #[serde(default)]
    #[x_kube(validation = is_immutable("spec.slots", "create a new cluster, and copy the data into it by Redis clients"))]
    pub slots: Slots,
    /// Additional tables. A table is a separate keyspace with its own shards. The table `default` always exists, and is configured by
    /// `spec.shards`, `spec.slots` and `spec.replicationFactor`. Each user belongs to one table, and a client sees only the table of its
    /// user. Adding, changing or dropping a table needs no restart. Default: none.
    #[serde(default)]
    #[schemars(length(max = 32), extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["name"]))]
    pub tables: Vec<TableSpec>,
    /// Whether shard leaders use leases for reads. For 300 ms after a majority has confirmed a leader, that leader answers reads without
    /// contacting the other replicas. Reads are linearizable with or without leases, but leases make them several times cheaper. Set this
    /// to false if your hypervisor stops the clock of a paused virtual machine. A change restarts the nodes one by one. Default: true.
    #[serde(default = "default_leases")]
    pub leases: bool,
    /// Volume of each storage node.
    pub storage: Storage,
    /// CPU and memory of each storage node. A node sizes its caches according to its memory limit, or to its memory request if there is no
    /// limit. If its pod has neither, the node may use a quarter of the machine's memory. Without any request or limit, the pods of
    /// a new cluster request 100m CPU and 512Mi of memory. A change restarts the nodes one by one.
    #[serde(default)]
    pub resources: Resources,
    /// Limits that each storage node enforces. A change restarts the nodes one by one.
    #[serde(default)]
    pub limits: Limits,
    /// Additional settings for the pods of the storage nodes. A change restarts the nodes one by one.
    #[serde(default)]
    pub pod_template: PodTemplate,
    /// The Services that clients connect to. A change does not restart any pod.
    #[serde(default)]
    pub service: ServiceSettings,
    /// Settings of rolling restarts. The operator restarts one pod at a time, and only if every shard keeps a majority without that pod.
    #[serde(default)]
    pub update: Update,
    /// Settings for balancing shard leaders over the nodes, and the rate limit for copying replicas.
    #[serde(default)]
    pub balance: Balance,
    /// Reads from followers.
    #[serde(default)]
    pub reads: Reads,
    /// Settings for replacing the replicas of an unreachable node.
    #[serde(default)]
    pub repair: Repair,
    /// How often each node reads all its files to find damage. A change restarts the nodes one by one. Default: once a week.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scrub: Option<Scrub>,
    /// Continuous backup to an S3 bucket. The nodes upload their Raft log and periodic checkpoints (snapshots of each shard's data).
    /// Without an archive, the data is lost if the volumes are lost. You can add this field to a running cluster, which
    /// restarts the nodes one by one. You cannot remove it once archiving has begun.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub archive: Option<Archive>,
    /// Settings for checkpoints, the snapshots of each shard's data in the archive. A restore loads the last checkpoint of each shard, and
    /// then replays the log written after that checkpoint.
    #[serde(default)]
    pub checkpoint: Checkpoint,
    /// Moves values that clients have not used recently from the volumes to the bucket. Requires `spec.archive`. If you remove this field,
    /// no more values move to the bucket. Values that are already in the bucket return to the volumes when clients use them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tiering: Option<Tiering>,
    /// Where the data of a new cluster comes from. Except for `sourceStoreRef`, these settings have no effect once the cluster has started.
    #[serde(default)]
    pub bootstrap: Bootstrap,
    /// Authentication of clients. By default, clients need no password.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub auth: Option<Auth>,
    /// TLS on the client ports. Adding or removing this field restarts the nodes one by one. Replacing the certificate needs no restart. By
    /// default, clients connect without TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tls: Option<ClientTls>,
    /// Which pods may connect to the storage nodes.
    #[serde(default)]
    pub network_policy: NetworkPolicySettings,
    /// URL of the OpenTelemetry collector that receives the traces of the storage nodes, such as `http://collector.monitoring:4317`. The
    /// protocol is OTLP over gRPC. A change restarts the nodes one by one. By default, no traces are recorded.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 512))]
    #[x_kube(validation = Rule::new(r#"self.matches(r'^https?://[^\s"\\]+$')"#)
        .message("spec.tracesEndpoint is not a URL: write http:// or https://, a host and a port, such as http://collector.monitoring:4317"))]
    pub traces_endpoint: Option<String>,
    /// Sampling rate of traces. With the value N, a node traces one in N commands and one in N uploads to the bucket. This field has an
    /// effect only if `tracesEndpoint` is set. A change restarts the nodes one by one. Default: 100.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 1_000_000_000))]
    pub traces_one_in: Option<i32>,
    /// Whether deleting the KVCluster also deletes its volumes. The archive in the bucket is always kept.
    #[serde(default)]
    pub deletion_policy: DeletionPolicy,
}

/// Only for new clusters: one that exists under such a name must still take changes and a status.
fn is_service_name() -> Rule {
    Rule::new("oldSelf.hasValue() || self.metadata.name.matches('^[a-z][-a-z0-9]*$')")
        .optional_old_self(true)
        .message("metadata.name becomes the name of a Service: begin it with a letter, and use only lowercase letters, digits and '-'")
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

/// In CEL: the operator says that no archive has begun, and that it can begin one. Older operators never do.
const IS_UNARCHIVED: &str = "has(oldSelf.status) && has(oldSelf.status.addingArchive) && oldSelf.status.addingArchive != 'Uploading'";

fn may_add_archive() -> Rule {
    let has_begun = "has(oldSelf.status) && has(oldSelf.status.incarnation)";
    Rule::new(format!(
        "!has(self.spec.archive) || has(oldSelf.spec.archive) || !({has_begun}) || ({IS_UNARCHIVED}) || has(self.spec.archive.abandon)"
    ))
    .message(
        "spec.archive cannot be added before status.addingArchive is Possible: upgrade the operator and all nodes, and wait until they \
             respond; if these volumes had an archive before, also set spec.archive.abandon to status.incarnation",
    )
    .field_path(".spec.archive")
}

fn keeps_archive() -> Rule {
    Rule::new(format!("has(self.spec.archive) || !has(oldSelf.spec.archive) || ({IS_UNARCHIVED})"))
        .message("spec.archive cannot be removed once archiving has begun: create a new cluster and load the data into it")
        .field_path(".spec.archive")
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
pub struct Storage {
    /// Size of each volume, such as `20Gi`. You can raise the size if the StorageClass has `allowVolumeExpansion`. The volumes then grow
    /// while the nodes keep running. If Kubernetes rejects the new size, the condition `Degraded` gives the reason, and you can go back to
    /// the old size.
    #[x_kube(validation = is_bytes("spec.storage.size"))]
    pub size: Size,
    /// StorageClass of the volumes. Default: the default class of the Kubernetes cluster. You can add or correct it until the first
    /// volume is bound, but not remove it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub class_name: Option<String>,
}

/// `status.volumeSize` appears with the first bound claim. The class cannot be removed, since the operator does not know the default one.
fn keeps_class() -> Rule {
    Rule::new(
        "has(self.spec.storage.className) ? (!has(self.status) || !has(self.status.volumeSize) || \
         (has(oldSelf.spec.storage.className) && self.spec.storage.className == oldSelf.spec.storage.className)) : \
         !has(oldSelf.spec.storage.className)",
    )
    .message(
        "spec.storage.className cannot be changed once a volume is bound, and never removed: name the default class instead of \
         removing it; for another class, create a new cluster and restore into it",
    )
    .field_path(".spec.storage.className")
}

/// CPU and memory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Resources {
    /// CPU and memory that Kubernetes reserves for each pod.
    #[serde(default)]
    pub requests: Amounts,
    /// Maximum CPU and memory of each pod. A node that exceeds its memory limit is killed. The memory limit must be at least 64Mi larger
    /// than the sum of `spec.limits.blockCache` and `spec.limits.writeBuffer`.
    #[serde(default)]
    pub limits: Amounts,
}

/// Amounts of CPU and memory.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Amounts {
    /// CPU cores, such as `2`, `500m` or `"0.5"`; a fraction needs the quotes. Default: not set.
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
    /// Maximum number of client connections per node, counting ports 6379 and 6380 together. Default: 10000.
    #[schemars(range(min = 1, max = 1_000_000))]
    pub connections: i32,
    /// Size of the block cache and the record cache together, which all shards of a node share. Default: 35% of the node's memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [is_bytes("spec.limits.blockCache")]))]
    pub block_cache: Option<Size>,
    /// Total size of RocksDB's memtables on a node. Default: 12% of the node's memory, at most 4Gi.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [is_bytes("spec.limits.writeBuffer")]))]
    pub write_buffer: Option<Size>,
    /// Target size of a node's Raft log on disk. When the log grows beyond this size, the node flushes memtables so that it can truncate
    /// the log. Entries that are not archived yet are not truncated, so the log can grow further, up to `spec.archive.localLogBound`. The
    /// default is 25% of the memory in `spec.resources`, or 512Mi if no memory is set there. The default is capped at 2Gi and at an eighth
    /// of the volume.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [is_bytes("spec.limits.log")]))]
    pub log: Option<Size>,
    /// Minimum free disk space. A node with less free space rejects writes that add data. Deletes work until free space falls below half of
    /// this value. Default: 256Mi.
    #[schemars(extend("x-kubernetes-validations" = [is_bytes("spec.limits.diskReserve")]))]
    pub disk_reserve: Size,
    /// Number of shard loops of each node: the threads that evaluate and apply writes. A shard uses one loop, so a cluster uses all of them
    /// only with at least as many shards as nodes times loops. Default: half of the CPUs that the container may use, but at most one for
    /// each 256Mi of memory.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 1, max = 64))]
    pub loops: Option<i32>,
    /// Maximum number of bytes per second that RocksDB's flushes and compactions write on each node, such as `80Mi`. Keep it below the
    /// throughput of the volume, so that the Raft log does not wait for them. Default: 128Mi for every four CPUs, at least 256Mi.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(extend("x-kubernetes-validations" = [crate::quantity::is_rate("spec.limits.compactionRate")]))]
    pub compaction_rate: Option<Size>,
}

impl Default for Limits {
    fn default() -> Limits {
        Limits {
            connections: 10_000,
            block_cache: None,
            write_buffer: None,
            log: None,
            loops: None,
            compaction_rate: None,
            disk_reserve: Size("256Mi".to_owned()),
        }
    }
}

/// Additions to the pods of the storage nodes. Labels and annotations that the operator sets itself take precedence.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct PodTemplate {
    /// Additional labels.
    #[schemars(length(max = 32))]
    pub labels: BTreeMap<String, String>,
    /// Additional annotations. To trigger a rolling restart, change an annotation.
    #[schemars(length(max = 32))]
    pub annotations: BTreeMap<String, String>,
    /// Labels that a Kubernetes node must have to run the pods.
    #[schemars(length(max = 32))]
    pub node_selector: BTreeMap<String, String>,
    /// Tolerations, as in a Pod.
    #[schemars(length(max = 32))]
    pub tolerations: Vec<Toleration>,
    /// PriorityClass of the pods. Default: the Kubernetes cluster's default PriorityClass.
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
    /// Name of an existing ServiceAccount that the pods run as. By default, the pods use the ServiceAccount in the KVObjectStore's
    /// `webIdentity`. Without `webIdentity`, the operator creates the ServiceAccount `NAME-nodes` for them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub service_account_name: Option<String>,
    /// Security context of the pods. It replaces the whole default, and is not merged with it. The default sets the user, group and fsGroup
    /// to 65532, and the seccomp profile to RuntimeDefault.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub security_context: Option<PodSecurityContext>,
    /// Security context of the node's container. It replaces the whole default, and is not merged with it. Default: a read-only root file
    /// system, no capabilities, no privilege escalation.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub container_security_context: Option<SecurityContext>,
    /// Additional environment variables of the node's container, as in a Pod.
    #[schemars(length(max = 64))]
    pub env: Vec<EnvVar>,
    /// Additional containers, as in a Pod. They start before the node's container, and stop after it.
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
    /// Before a restart, a node transfers its shard leaderships to other nodes, and refuses to become a leader for this long. The timeout
    /// lets the node lead again if the operator fails before it restarts the pod. Default: 60s.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.update.leaderDrainTimeout")]))]
    pub leader_drain_timeout: Period,
}

impl Default for Update {
    fn default() -> Update {
        Update { leader_drain_timeout: Period("60s".to_owned()) }
    }
}

/// Reads from followers. Redis Cluster clients opt in by sending `READONLY`. For all other clients, `plainPort` decides.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Reads {
    /// Maximum age of the data that a follower returns. If a follower cannot be sure that its data is that recent, the leader answers the
    /// read instead. With `leases: false`, only leaders answer reads, and this field has no effect. A change restarts the nodes one by one.
    /// Default: 5s.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.reads.maxStaleness")]))]
    pub max_staleness: Period,
    /// Which replicas answer reads on port 6379, the port for clients without Redis Cluster support. With `Leaders`, reads are
    /// linearizable. With `Followers`, a read may return data that is up to `maxStaleness` old. `Followers` has no effect if `spec.leases`
    /// is false. A change restarts the nodes one by one. Default: Leaders.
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

/// Which keys one transaction, script or command may combine.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Transactions {
    /// Keys of one slot, as in Redis Cluster.
    Slot,
    /// Any keys of the table. Those of several slots take a two-phase commit, which is slower.
    Table,
}

/// How keys are spread over slots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Slots {
    /// Keys are spread over all slots, as in Redis Cluster. Transactions, scripts and atomic multi-key commands need keys with the same hash tag,
    /// unless the table has `transactions: Table`.
    #[default]
    All,
    /// All keys are in one slot, so transactions, scripts and multi-key commands accept any keys, as Sidekiq and Celery require. The
    /// cluster has one shard, whatever `spec.shards` says, and so the capacity of one node.
    One,
}

/// Checkpoints in the archive.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Checkpoint {
    /// Maximum time between two checkpoints of a shard that receives writes. A shorter interval makes restores faster, but uploads more
    /// data. Default: 6h.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.checkpoint.interval")]))]
    pub interval: Period,
}

impl Default for Checkpoint {
    fn default() -> Checkpoint {
        Checkpoint { interval: Period("6h".to_owned()) }
    }
}

/// Where the data of a new cluster comes from.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("x-kubernetes-validations" = [agrees_with_policy()]))]
pub struct Bootstrap {
    /// How the cluster starts if all its volumes are new. `InitOnly` starts an empty cluster, and fails if the cluster's path in the bucket
    /// holds an archive. `RestoreOnly` restores from the bucket, and fails if there is no archive. `RestoreIfExists` restores if there is
    /// an archive, and starts empty otherwise. Under every policy, volumes that already hold the cluster's data take precedence. Default:
    /// RestoreIfExists.
    pub policy: BootstrapPolicy,
    /// KVRestore that specifies the archive and the point in time to restore. Its mode must be `NewCluster`. By default, the cluster
    /// restores the latest state from its own path in the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore_ref: Option<Reference>,
    /// KVObjectStore with which the nodes read the archive that is restored. Set it to the KVRestore's store if that has another endpoint,
    /// or its bucket needs other credentials. Remove it once the KVRestore is `Independent`, unless a `mirror.seed` reads from it. A change restarts the nodes one by one. By
    /// default, the nodes read with the store of `spec.archive`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_store_ref: Option<Reference>,
    /// If true, a restored cluster serves clients before it has downloaded its large files. A command that needs a missing file waits for
    /// the download, and fails with `LOADING` if the file does not arrive within 5 s. If false, the cluster downloads and verifies every
    /// file before it serves clients. Default: false.
    pub attach_first: bool,
    /// Names of pods whose volumes are permanently lost, such as `orders-a-0`. Before it starts a cluster, the operator waits for every pod
    /// to report what its volume holds. The operator does not wait for the pods listed here.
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
    /// Whether the operator creates a NetworkPolicy. The policy opens the client ports to the peers listed in `clients`, and the metrics
    /// port to everybody. Only the storage nodes and the operator may connect to the internal ports. If false, the operator deletes the
    /// policy that it created. Default: true.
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
    /// Whether the volumes are kept or deleted when the KVCluster is deleted. Default: Retain.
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

fn default_leases() -> bool {
    true
}

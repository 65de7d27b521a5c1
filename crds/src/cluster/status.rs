//! What is known of a cluster.

use crate::{AccessStatus, Condition, Problem, Size, TableStatus};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// State of a cluster, as the operator last saw it. It is recomputed at every reconciliation.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KVClusterStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: i64,
    /// Phase of the cluster.
    pub phase: ClusterPhase,
    /// UUID of the cluster. A restore keeps it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Id of the cluster's history since it was created or last restored. Each restore starts a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// Name of the KVRestore from which this cluster was last restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_by: Option<String>,
    /// Number of pods that exist, for `kubectl scale`.
    pub nodes: i32,
    /// Number of storage nodes that answer the operator, followed by `spec.nodes`, such as `3/3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes_ready: Option<String>,
    /// Label selector of the pods, for `kubectl scale`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Size that the volume claims of the nodes request, such as `20Gi`; the largest if they differ. `spec.storage.size` cannot be set below it.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_size: Option<Size>,
    /// The feature level, which decides to which versions the cluster can be rolled back.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<FeatureLevelStatus>,
    /// The storage nodes.
    pub members: Vec<MemberStatus>,
    /// Summary of all shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shards: Option<ShardsStatus>,
    /// The tables other than the default table.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<TableStatus>,
    /// The certificate and the users of the client ports, if any are declared.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessStatus>,
    /// What can be restored from the bucket alone.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryStatus>,
    /// Values that `spec.tiering` has moved to the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tiering: Option<TieringStatus>,
    /// Progress of a restore, while one is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreProgress>,
    /// Present while a restored cluster needs the archive that it was restored from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub depends_on_source: Option<SourceDependency>,
    /// Progress of a rolling restart, while one is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update: Option<RolloutStatus>,
    /// Up to ten of the replicas that are being copied to other nodes.
    pub work: Vec<WorkStatus>,
    /// Current problems, the most important first.
    pub problems: Vec<Problem>,
    /// What the operator is waiting for, one sentence each.
    pub waiting: Vec<String>,
    /// The conditions `Ready`, `Available`, `Progressing` and `Degraded`; with `spec.tls` or `spec.auth.usersSecretRef` also `ClientAccessReady`.
    /// `LimitsFit` is present, and false, while `spec.limits` is far too small or too large for the nodes' memory.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// The feature level of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FeatureLevelStatus {
    /// The level in effect.
    pub current: i32,
    /// The highest level that the operator and all nodes support. Absent while a node does not report.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub supported: Option<i32>,
}

/// Values in the bucket, as of the last time that each shard was searched for old values.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TieringStatus {
    /// Number of keys whose values are in the bucket.
    pub cold_keys: i64,
    /// Size of the values in the bucket, in bytes. Each value is stored once, not once per replica.
    pub cold_bytes: i64,
    /// Size of the data on volumes, in bytes, counted once and not per replica.
    #[serde(default)]
    pub hot_bytes: i64,
    /// Size of deleted and overwritten values in the bucket, in bytes. Objects that are mostly garbage are rewritten.
    #[serde(default)]
    pub dead_bytes: i64,
    /// Size of the values that are still in the path from which the cluster was restored, in bytes. They are copied to its own path.
    #[serde(default)]
    pub parent_bytes: i64,
    /// Current idle time after which a value moves to the bucket, such as 168h. It is shorter than `spec.tiering.coldAfter` while volumes
    /// are more than 70% full.
    #[serde(default)]
    pub cold_after: String,
}

/// Phase of a cluster.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum ClusterPhase {
    /// Pods are being started, or the operator cannot decide yet how the cluster starts.
    #[default]
    Pending,
    /// Shards are being created.
    Creating,
    /// Data is being restored from the bucket.
    Restoring,
    /// The cluster has started and serves.
    Running,
    /// The operator needs a decision before it goes on; the condition `Ready` says which.
    Refused,
}

/// A storage node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the node's pod.
    pub pod: String,
    /// Id of the node's volume. An emptied volume gets a new id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// The node's zone; empty without `spec.zones`.
    pub zone: String,
    /// State of the node.
    pub state: MemberState,
    /// Whether the node is leaving the cluster: its replicas are being moved to other nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaving: bool,
    /// Number of shards that the node leads.
    pub leaders: i32,
    /// Number of replicas on the node.
    pub replicas: i32,
    /// Software version of the node.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// Used space of the node's volume, in percent.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_used_percent: Option<i32>,
    /// When the node stopped answering the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub silent_since: Option<Time>,
}

/// State of a storage node.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum MemberState {
    /// The node belongs to the cluster and answers the operator.
    Up,
    /// The node's volume is new and holds no data yet.
    Empty,
    /// The node does not answer the operator, but other nodes can reach it.
    Unreported,
    /// Neither the operator nor other nodes can reach the node.
    Down,
    /// The node's volume belongs to another cluster or incarnation. The node serves nothing, and the operator does not touch it.
    Foreign,
}

/// Summary of all shards.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct ShardsStatus {
    /// Number of shards.
    pub total: i32,
    /// Shards that have a leader, according to the leader or a replica that follows it.
    pub led: i32,
    /// Shards whose state is unknown, because too few of their nodes answer the operator.
    pub unknown: i32,
    /// Shards with fewer replicas than `spec.replicationFactor`, or with one that does not keep up with the leader.
    pub under_replicated: i32,
    /// Largest difference between the number of leaders on a node and its even share.
    pub leader_skew: i32,
}

/// What can be restored from the bucket alone.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RecoveryStatus {
    /// The earliest time that can be restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earliest: Option<Time>,
    /// The latest time that can be restored: every write acknowledged before it is in the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest: Option<Time>,
    /// Log that is not in the bucket yet, in bytes.
    pub bytes_at_risk: i64,
    /// Parts of the log that the bucket does not have, one sentence each.
    pub gaps: Vec<String>,
}

/// Progress of a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreProgress {
    /// The incarnation that is restored.
    pub parent: String,
    /// Number of nodes that have finished downloading, and the total number of nodes, such as `1/3`.
    pub nodes_done: String,
    /// Bytes fetched so far by all replicas together.
    pub bytes_done: i64,
    /// Bytes to fetch in total.
    pub bytes_total: i64,
    /// `bytesDone` as a percentage of `bytesTotal`.
    pub percent: i32,
    /// Expected end of the restore, at the current speed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_end: Option<Time>,
}

/// What a restored cluster still needs of the archive that it was restored from.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SourceDependency {
    /// Why the cluster still needs its source.
    pub reason: String,
    /// Bytes that an attach-first restore has yet to fetch, for all replicas together.
    pub absent_bytes: i64,
    /// Bytes that were not downloaded yet when the cluster began to serve.
    pub deferred_bytes: i64,
}

impl SourceDependency {
    /// How much of the deferred bytes has arrived, in percent: 100 only when nothing is absent.
    pub fn percent(&self) -> i32 {
        let (absent, deferred) = (i128::from(self.absent_bytes), i128::from(self.deferred_bytes));
        ((deferred - absent) * 100).checked_div(deferred).map_or(100, |percent| percent.clamp(0, 100) as i32)
    }
}

/// Progress of a rolling restart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RolloutStatus {
    /// Pods that run with the current spec.
    pub done: i32,
    /// Number of pods.
    pub total: i32,
    /// The pod that is being restarted, or is next.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub current: Option<String>,
    /// Reasons why the next pod cannot be restarted yet.
    pub blocked_by: Vec<String>,
}

/// A replica that is being copied to another node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkStatus {
    /// Id of the shard.
    pub shard: String,
    /// Pod whose replica the copy replaces. Absent if the copy adds a replica to the shard.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Pod that gets the replica.
    pub to: String,
    /// Why the replica is copied.
    pub why: String,
    /// How much is copied, in percent. It may reach 100 a while before the copy has caught up with what was written meanwhile.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<i32>,
    /// Expected end of the copy, at its average speed so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_end: Option<Time>,
}

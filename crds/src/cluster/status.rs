//! What is known of a cluster.

use super::{
    ArchiveStatus, CleanupStatus, LostQuorum, MirrorStatus, QuarantineStatus, RecoveredShard, ScrubStatus, SplitStatus, TieringStatus,
};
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
    /// UUID of the cluster. A restored cluster keeps the UUID of the original cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster_id: Option<String>,
    /// Id of the cluster's current incarnation. An incarnation is the period from the creation or a restore of the cluster until the next
    /// restore.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// Name of the KVRestore from which this cluster was last restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restored_by: Option<String>,
    /// The restore that began this incarnation may have brought back a transaction from this interval in only some of its shards. Absent
    /// if there is no such interval.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub torn: Option<crate::TornInterval>,
    /// Number of pods that exist. The scale subresource reports this number.
    pub nodes: i32,
    /// Number of storage nodes that respond to the operator, out of `spec.nodes`, such as `3/3`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub nodes_ready: Option<String>,
    /// Label selector of the pods. The scale subresource reports this selector.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub selector: Option<String>,
    /// Size that the nodes' PersistentVolumeClaims request, such as `20Gi`. If the claims differ, this is the largest size. You cannot set
    /// `spec.storage.size` below this size.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub volume_size: Option<Size>,
    /// Feature level of the cluster. You can roll back only to Strata versions that support the current level.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub feature_level: Option<FeatureLevelStatus>,
    /// The storage nodes.
    pub members: Vec<MemberStatus>,
    /// Summary of all shards.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shards: Option<ShardsStatus>,
    /// Since when the operator has not seen all shards serve. After ten seconds of that, the condition `Ready` is no longer True.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub unconfirmed_since: Option<Time>,
    /// The tables other than the default table.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub tables: Vec<TableStatus>,
    /// Roles and lag of the tables that have a change stream.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub mirror: Option<MirrorStatus>,
    /// State of the TLS certificate and of the Secret with users. Present only if the spec configures either of them.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub access: Option<AccessStatus>,
    /// Id and location of the archive.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub archive: Option<ArchiveStatus>,
    /// Whether `spec.archive` can be added to the running cluster, and how far that is. This field disappears once the cluster can be restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub adding_archive: Option<AddingArchive>,
    /// The range of times that can be restored from the bucket, even if all volumes are lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub recovery: Option<RecoveryStatus>,
    /// Present while something holds back the deletion of old data from the bucket, or `spec.archive.holds` has entries.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cleanup: Option<CleanupStatus>,
    /// Statistics about the values that tiering has moved to the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub tiering: Option<TieringStatus>,
    /// Progress of a restore, while one is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub restore: Option<RestoreProgress>,
    /// This field is present as long as a restored cluster still needs the archive that it was restored from.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub depends_on_source: Option<SourceDependency>,
    /// Progress of a rolling restart, while one is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub update: Option<RolloutStatus>,
    /// Replicas that are being copied to other nodes. At most ten are listed.
    pub work: Vec<WorkStatus>,
    /// Splits that are not finished, the newest first.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub splits: Vec<SplitStatus>,
    /// Shards that have lost their quorum, and still have a replica. See `spec.repair.lostStores`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub quorum_lost: Vec<LostQuorum>,
    /// Shards that went on from one survivor, the latest first. At most 512 are listed.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub recovered: Vec<RecoveredShard>,
    /// Current problems, the most important first.
    pub problems: Vec<Problem>,
    /// Everything that the operator is currently waiting for. Each entry is one sentence.
    pub waiting: Vec<String>,
    /// The conditions `Ready`, `Available`, `Progressing` and `Degraded`. A cluster with `spec.tls` or `spec.auth.usersSecretRef` also has
    /// the condition `ClientAccessReady`. The condition `LimitsFit` appears, with the status False, only while the sizes in `spec.limits`
    /// are far too small or too large for the nodes' memory. A cluster with a `mirror` has the condition `Mirroring`.
    /// The condition `ReplicasSpread` appears, with the status False, only while one machine holds a quorum of a replicated shard.
    /// Likewise, `ScriptRightsStated` appears only while a declared user's right to run scripts depends on the feature level,
    /// `DisksFast` only while a node's volume is slow, `WithinQuotas` only while a table has reached its `quota.storage`,
    /// and `LoadSpread` only while a table with `split.byLoad` has a shard that is too busy and does not split, as for the reason `HotSlot`.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// The feature level of a cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct FeatureLevelStatus {
    /// The cluster's current feature level.
    pub current: i32,
    /// The highest level that the operator and all nodes support. This field is absent while any node does not respond to the operator.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub supported: Option<i32>,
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

/// How far an archive is that was added to a running cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum AddingArchive {
    /// The cluster has no archive, and the operator and all nodes can add one.
    Possible,
    /// The nodes are being restarted, or the bucket is being checked. Nothing was written to it, and you can still remove `spec.archive`.
    Pending,
    /// The first checkpoints are being uploaded.
    Uploading,
}

/// A storage node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct MemberStatus {
    /// Name of the node's pod.
    pub pod: String,
    /// Id of the node's volume. The id changes if the volume is wiped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub store: Option<String>,
    /// Zone of the node. It is empty if `spec.zones` is not set.
    pub zone: String,
    /// State of the node.
    pub state: MemberState,
    /// Whether the node is being removed from the cluster. If so, its replicas are being moved to other nodes.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub leaving: bool,
    /// Whether the node's pod has been without a machine since one was cordoned.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub drained: bool,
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
    /// Present while the node's store is quarantined, because it may have forgotten a vote or an acknowledged write.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub quarantine: Option<QuarantineStatus>,
    /// The node's last complete scrub.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub scrub: Option<ScrubStatus>,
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
    /// Neither the operator nor other nodes can reach the node, or its store is quarantined.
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
    /// Number of shards that have a leader. A shard counts if its leader or one of its followers reports the leader to the operator.
    pub led: i32,
    /// Number of shards whose state is unknown, because too few of their nodes respond to the operator.
    pub unknown: i32,
    /// Number of shards that have fewer replicas than `spec.replicationFactor`, or have a replica that lags behind the leader.
    pub under_replicated: i32,
    /// How unevenly shard leaders are spread. This is the largest number of leaders that any node has above or below its even share.
    pub leader_skew: i32,
}

/// The range of times that can be restored from the bucket, even if all volumes are lost.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RecoveryStatus {
    /// The earliest time that can be restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub earliest: Option<Time>,
    /// The latest time that can be restored. Every write that was acknowledged before this time is in the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub latest: Option<Time>,
    /// Size of the log that has not been uploaded to the bucket yet, in bytes.
    pub bytes_at_risk: i64,
    /// About how long a restore of the latest state would take on nodes like these, in seconds, once their pods run.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub estimated_restore_seconds: Option<i64>,
    /// Ranges of the log that are missing from the bucket. Each entry describes one gap.
    pub gaps: Vec<String>,
}

/// Progress of a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RestoreProgress {
    /// The `status.incarnation` of the source cluster whose data is being restored.
    pub parent: String,
    /// Number of nodes that have finished downloading, and the total number of nodes, such as `1/3`.
    pub nodes_done: String,
    /// Bytes fetched so far by all replicas together.
    pub bytes_done: i64,
    /// Bytes to fetch in total.
    pub bytes_total: i64,
    /// `bytesDone` as a percentage of `bytesTotal`.
    pub percent: i32,
    /// Estimated time at which the restore will finish, based on the current speed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_end: Option<Time>,
}

/// What a restored cluster still needs of the archive that it was restored from.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SourceDependency {
    /// Why the cluster still needs the archive that it was restored from.
    pub reason: String,
    /// Number of bytes that all replicas together still have to download, in a restore with `spec.bootstrap.attachFirst`.
    pub absent_bytes: i64,
    /// Number of bytes that were still to be downloaded when the cluster began to serve.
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
    /// Number of pods that already run with the current spec.
    pub done: i32,
    /// Number of pods.
    pub total: i32,
    /// The pod that is being restarted, or that will be restarted next.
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
    /// Pod that holds the replica that is being replaced. This field is absent if the shard is gaining an additional replica.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub from: Option<String>,
    /// Pod that gets the replica.
    pub to: String,
    /// Why the replica is copied.
    pub why: String,
    /// Progress of the copy, in percent. After it reaches 100, the new replica may still need time to catch up with the writes made during
    /// the copy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub percent: Option<i32>,
    /// Estimated time at which the copy will finish, based on its average speed so far.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expected_end: Option<Time>,
}

//! `KVBackup`: a moment of a cluster, kept.

use crate::{BackupDigest, Condition, JobPhase, Problem, Reference};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

use crate::quantity::is_immutable;

/// A backup of a cluster at one point in time. It is stored in the cluster's bucket, and consists of a checkpoint of every shard and the
/// log written after those checkpoints.
///
/// A KVBackup runs only once, and ends as Complete or Failed. Its files are under the cluster's own path in the bucket. The backup
/// therefore survives the loss of the cluster, but not the loss of the bucket.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "strata.dev",
    version = "v1alpha1",
    kind = "KVBackup",
    namespaced,
    status = "KVBackupStatus",
    derive = "PartialEq",
    shortname = "kvb",
    category = "strata",
    doc = "A backup of a cluster, kept in its bucket.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.problem.class"),
    printcolumn(name = "Moment", type_ = "date", json_path = ".status.time", description = "Age of the state that the backup holds."),
    printcolumn(name = "Shards", type_ = "string", json_path = ".status.shards"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Message", type_ = "string", priority = "1", json_path = ".status.problem.message")
)]
#[serde(rename_all = "camelCase")]
pub struct KVBackupSpec {
    /// The KVCluster to back up. It must have `spec.archive`. Immutable.
    #[x_kube(validation = is_immutable("spec.clusterRef", "a backup is of one cluster; create another KVBackup"))]
    pub cluster_ref: Reference,
}

/// Progress of a backup.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KVBackupStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: i64,
    /// Phase of the backup.
    pub phase: JobPhase,
    /// The cluster's `status.incarnation` when the backup was made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub incarnation: Option<String>,
    /// KVObjectStore of the bucket that holds the backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub object_store: Option<String>,
    /// Path in the bucket under which the backup is stored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub path: Option<String>,
    /// The checkpoint of each shard, sorted by shard id.
    pub checkpoints: Vec<BackupCheckpoint>,
    /// Digests of the live shards, for a rehearsal. They are taken if the backup has the annotation `strata.dev/digest-timeout`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub digests: Vec<BackupDigest>,
    /// When the backup began to wait for digests.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub digests_started_at: Option<Time>,
    /// Start time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// When the backup completed or failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// Point in time of the backup. Every write acknowledged before this time is included.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// Number of shards whose checkpoint has been uploaded, out of all shards, such as `16/16`.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub shards: Option<String>,
    /// Size of the backup in bytes. A restore downloads this amount once per replica.
    pub bytes_total: i64,
    /// Why the backup is waiting, or why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
    /// The conditions `Complete` and `Failed`, and `LacksColdValues` if a clone could not copy some from its source.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// A checkpoint that belongs to a backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupCheckpoint {
    /// Id of the shard.
    pub shard: String,
    /// Sequence number of the checkpoint. The JSON file that describes the checkpoint in the bucket is named after this number.
    pub number: i64,
    /// Size of the checkpoint's files in bytes.
    pub bytes: i64,
    /// The checkpoint holds the state of its shard as of this time, in milliseconds since the Unix epoch.
    pub last_write_millis: i64,
    /// No write of the backup comes after this index of the shard's log. Set from feature level 10 on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_index: Option<i64>,
    /// Which history of the shard `endIndex` belongs to. Each forced recovery begins a new one.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub end_fork_epoch: Option<i64>,
}

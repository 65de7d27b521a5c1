//! `KVRestore`: what a bucket brings back, planned or done.

use crate::{Condition, Hold, JobPhase, Problem, Reference, quantity::is_immutable};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Restores a cluster's archive from a bucket into a new KVCluster. You can restore the latest state or an earlier one. In mode `Plan`, the
/// KVRestore only reports what a restore would do.
///
/// The new KVCluster names the KVRestore in `spec.bootstrap.restoreRef`. A restore leaves the data in the source archive unchanged. A
/// KVRestore runs only once, and ends as Complete or Failed.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "strata.dev",
    version = "v1alpha1",
    kind = "KVRestore",
    namespaced,
    status = "KVRestoreStatus",
    derive = "PartialEq",
    shortname = "kvr",
    category = "strata",
    doc = "A restore of a cluster from a bucket, or the plan of one.",
    printcolumn(name = "Mode", type_ = "string", json_path = ".spec.mode"),
    printcolumn(name = "Cluster", type_ = "string", json_path = ".status.cluster"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.problem.class"),
    printcolumn(name = "Percent", type_ = "integer", json_path = ".status.percent"),
    printcolumn(name = "Reaches", type_ = "string", json_path = ".status.plan.reachable"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Message", type_ = "string", priority = "1", json_path = ".status.problem.message")
)]
#[serde(rename_all = "camelCase")]
pub struct KVRestoreSpec {
    /// `NewCluster` restores the data into a new KVCluster. `Plan` only reports in `status.plan` what a restore would do. Immutable.
    #[x_kube(validation = is_immutable("spec.mode", "create another KVRestore"))]
    pub mode: RestoreMode,
    /// The archive to restore from. Immutable.
    #[x_kube(validation = is_immutable("spec.source", "create another KVRestore"))]
    pub source: RestoreSource,
    /// Which state to restore. Immutable.
    #[serde(default)]
    #[x_kube(validation = is_immutable("spec.target", "create another KVRestore"))]
    pub target: RestoreTarget,
    /// What to do if the target cannot be reached. This happens when the archive ends before the target time, or when the log of the target
    /// backup has a gap. `Fail` stops the restore, and `RestoreToLatest` restores as much as possible. The check happens before any data is
    /// downloaded. Default: Fail. Immutable.
    #[serde(default)]
    #[x_kube(validation = is_immutable("spec.onTargetBeyondEnd", "create another KVRestore"))]
    pub on_target_beyond_end: BeyondEnd,
}

/// Whether to restore, or only to plan it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum RestoreMode {
    /// Restore into the new KVCluster whose `spec.bootstrap.restoreRef` names this object.
    NewCluster,
    /// Only write to `status.plan` what a restore would fetch and which time it would reach.
    Plan,
}

/// What to restore from.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct RestoreSource {
    /// KVObjectStore of the bucket.
    pub object_store_ref: Reference,
    /// Path of the archive in the bucket. This is the source cluster's `spec.archive.path`, which defaults to `NAMESPACE/NAME`.
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')")
        .message("spec.source.path is not a path: write names of letters, digits, '.', '_' and '-', with '/' between them, such as shop/orders"))]
    pub path: String,
    /// Id of the incarnation to restore, from `status.incarnation` of the source KVCluster. A cluster starts a new incarnation each time it
    /// is restored. Set this field only if a restore reports the error `AmbiguousLineage`. Default: the latest incarnation.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    #[x_kube(validation = Rule::new("self.matches('^[0-9a-f]{16}$')")
        .message("spec.source.incarnation is not an id: copy the 16 hexadecimal digits from status.incarnation"))]
    pub incarnation: Option<String>,
}

/// Which state to restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
#[schemars(extend("x-kubernetes-validations" = [time_with_its_type(), backup_with_its_type()]))]
pub struct RestoreTarget {
    /// `Latest` restores all that the bucket has of each shard. `Consistent` ends at the newest time that all shards reach, so no
    /// transaction across shards is torn. `Backup` restores a named backup, and `Time` the state at a given time. Default: Latest.
    #[serde(rename = "type")]
    pub kind: TargetKind,
    /// Point in time to restore if `type` is `Time`, such as `2026-03-01T12:00:00Z`. The value must include a time zone. Only writes made
    /// before this time are restored.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// Name of the backup to restore if `type` is `Backup`. Normally this is a Complete KVBackup in the same namespace. If no KVBackup has
    /// this name, the operator looks for the name among the backups recorded in the bucket.
    #[serde(skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub backup: Option<String>,
}

fn time_with_its_type() -> Rule {
    Rule::new("has(self.time) == (self.type == 'Time')")
        .message("spec.target.time belongs to spec.target.type Time, and only to it: set both or neither")
        .field_path(".time")
}

fn backup_with_its_type() -> Rule {
    Rule::new("has(self.backup) == (self.type == 'Backup')")
        .message("spec.target.backup belongs to spec.target.type Backup, and only to it: set both or neither")
        .field_path(".backup")
}

/// How the state to restore is chosen.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TargetKind {
    /// The latest state in the bucket.
    #[default]
    Latest,
    /// The state that a backup holds.
    Backup,
    /// The state at a given time.
    Time,
    /// The state at the newest time that all shards reach.
    Consistent,
}

/// What to do if the archive ends before the target time.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum BeyondEnd {
    /// Fail, before any data is fetched.
    #[default]
    Fail,
    /// Restore the latest state instead.
    RestoreToLatest,
}

/// Progress of a restore.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KVRestoreStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: i64,
    /// Phase of the restore.
    pub phase: JobPhase,
    /// The KVCluster that receives the data.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub cluster: Option<String>,
    /// How much data the restore downloads, and which point in time it reaches. The operator computes this plan before any data is
    /// downloaded.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<RestorePlan>,
    /// The entry to add to `spec.archive.holds` of the source KVCluster, if that is in another namespace or Kubernetes cluster. It has no
    /// effect until you do.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub hold: Option<Hold>,
    /// Bytes fetched so far by all replicas together.
    pub bytes_done: i64,
    /// Progress of the download, in percent.
    pub percent: i32,
    /// Start time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// Estimated time at which the restore will finish, based on the current speed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_end: Option<Time>,
    /// When the restore completed or failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// Since when no cluster has needed the source archive for this restore. A source in the same namespace keeps the target for one day
    /// after this time, or for as long as a restore of a time, backup or incarnation waits for its cluster.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_unused_since: Option<Time>,
    /// Why the restore is waiting, or why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
    /// The conditions `Complete`, `Independent` and `Failed`. `Complete` means that the restored cluster serves clients. `Independent`
    /// means that the cluster no longer needs the source archive. `SourceTrimmed` appears while the cluster misses objects of a state
    /// that the source no longer keeps.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// What a restore fetches, and which time it reaches.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RestorePlan {
    /// The `status.incarnation` of the source cluster whose data is restored.
    pub parent: String,
    /// The restore gives the state as of this time. This is earlier than the target time if nothing was written just before the target
    /// time. It is absent if nothing was ever written.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reachable: Option<Time>,
    /// Number of shards.
    pub shards: i32,
    /// Size of the checkpoints in bytes, for one replica of each shard.
    pub checkpoint_bytes: i64,
    /// Size of the log that is replayed after the checkpoints, in bytes, for one replica of each shard.
    pub log_bytes: i64,
    /// Ranges of the log before the target time that are missing from the archive. Each entry describes one gap.
    pub gaps: Vec<String>,
    /// In a table with `transactions: Table`, the archives of the shards end at different times. A transaction from this interval may be
    /// restored in only some of its shards. The target `Consistent` ends before it. Absent if there is no such interval. Once a
    /// cluster restores, this is its `status.torn`, which lies later if the source has gone on since the plan was made.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub torn: Option<TornInterval>,
}

/// The interval in which a restore may tear a transaction across shards.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct TornInterval {
    /// The newest time that all shards reach.
    pub from: Time,
    /// The time of the last write that is restored.
    pub to: Time,
}

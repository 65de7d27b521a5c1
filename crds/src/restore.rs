//! `KVRestore`: what a bucket brings back, planned or done.

use crate::{Condition, JobPhase, Problem, Reference, quantity::is_immutable};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Restores the latest or an earlier state of a cluster from a bucket into a new KVCluster. In mode Plan, it only reports what a restore would do.
///
/// The new KVCluster refers to it with `spec.bootstrap.restoreRef`. The source archive is only read. Runs once, and stays Complete or
/// Failed.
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
    /// Whether to restore, or only to plan it. Immutable.
    #[x_kube(validation = is_immutable("spec.mode", "create another KVRestore"))]
    pub mode: RestoreMode,
    /// What to restore from. Immutable.
    #[x_kube(validation = is_immutable("spec.source", "create another KVRestore"))]
    pub source: RestoreSource,
    /// Which state to restore. Immutable.
    #[serde(default)]
    #[x_kube(validation = is_immutable("spec.target", "create another KVRestore"))]
    pub target: RestoreTarget,
    /// What to do if the archive ends before the target time, or the log of the target backup has a gap. Decided before any data is
    /// fetched. Default: Fail. Immutable.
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
    /// Path in the bucket: the cluster's `spec.archive.path`, by default its `NAMESPACE/NAME`.
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')")
        .message("spec.source.path is not a path: write names of letters, digits, '.', '_' and '-', with '/' between them, such as shop/orders"))]
    pub path: String,
    /// Incarnation to restore, as shown in `status.incarnation` of the source KVCluster. Set it only when the status reports
    /// AmbiguousLineage. Default: the latest incarnation.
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
    /// How the state is chosen. Default: Latest.
    #[serde(rename = "type")]
    pub kind: TargetKind,
    /// For type Time: a time with its zone, such as `2026-03-01T12:00:00Z`. Writes before it are restored, later ones are not.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// For type Backup: the name of a Complete KVBackup in this namespace. If there is no such object, the name is looked up among the
    /// backups recorded in the bucket.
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
    /// What the restore fetches and which time it reaches. Known before any data is fetched.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub plan: Option<RestorePlan>,
    /// Bytes fetched so far by all replicas together.
    pub bytes_done: i64,
    /// Bytes fetched, in percent of all bytes to fetch.
    pub percent: i32,
    /// Start time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub started_at: Option<Time>,
    /// Expected end of the restore, at the current speed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub expected_end: Option<Time>,
    /// When the restore completed or failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// When the restored cluster stopped depending on its source. The source keeps the restored data for one more day.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub source_unused_since: Option<Time>,
    /// Why the restore is waiting, or why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
    /// The conditions `Complete` (the cluster serves), `Independent` (the cluster no longer needs its source) and `Failed`.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// What a restore fetches, and which time it reaches.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RestorePlan {
    /// The incarnation that is restored.
    pub parent: String,
    /// The time of the last write that is restored. It is before the target if nothing was written in between.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub reachable: Option<Time>,
    /// Number of shards.
    pub shards: i32,
    /// Size of the checkpoints in bytes, without counting replicas.
    pub checkpoint_bytes: i64,
    /// Size of the log to replay after them in bytes, without counting replicas.
    pub log_bytes: i64,
    /// Parts of the log that are missing before the target time, one sentence each.
    pub gaps: Vec<String>,
}

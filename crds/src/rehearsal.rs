//! Rehearsals of a `KVScheduledBackup`: trial restores in a Job.

use crate::{
    Period, Size,
    quantity::{is_bytes, is_minutes},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

/// How often backups are rehearsed, and with what resources.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Rehearsal {
    /// Minimum time between two rehearsed backups. After a failure, the next backup is rehearsed. Default: 168h.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_minutes("spec.rehearsal.every"))]
    pub every: Option<Period>,
    /// A rehearsal that takes longer fails. Default: 12h.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_minutes("spec.rehearsal.timeout"))]
    pub timeout: Option<Period>,
    /// How long a backup waits for digests. Shards that have none by then are restored, but not compared. Default: 15m.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_minutes("spec.rehearsal.digestTimeout"))]
    pub digest_timeout: Option<Period>,
    /// The alert StrataRehearsalOverdue fires if no rehearsal has passed for this long. Default: `timeout`, plus twice the longer of
    /// `every` and the time between two backups.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_minutes("spec.rehearsal.maxAge"))]
    pub max_age: Option<Period>,
    /// Scratch space that the Job requests. Default: twice the largest checkpoint, plus 1Gi.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_bytes("spec.rehearsal.scratchSize"))]
    pub scratch_size: Option<Size>,
    /// StorageClass of an ephemeral volume for the scratch space. Default: an emptyDir on the machine's own disk.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub scratch_class_name: Option<String>,
    /// Labels for the Job's pod, for example for a NetworkPolicy. Those below `strata.dev/` are ignored.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub pod_labels: BTreeMap<String, String>,
}

/// Results of a schedule's rehearsals.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RehearsalStatus {
    /// When rehearsals were turned on.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub enabled_at: Option<Time>,
    /// `spec.rehearsal.maxAge` or its default, in seconds.
    pub max_age_seconds: i64,
    /// Name of the Job that is running.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub job: Option<String>,
    /// The last rehearsal that ended.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last: Option<RehearsalResult>,
    /// The last rehearsal that passed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_passed: Option<RehearsalResult>,
}

/// A rehearsal that has ended.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct RehearsalResult {
    /// Name of the KVBackup.
    pub backup: String,
    /// Whether the backup was restored, at least one shard was compared, and none differed.
    pub passed: bool,
    /// `Passed`, `PartlyCompared` or `NotCompared` if some or all shards had no usable digest, `Damaged`, or `NoVerdict`.
    pub reason: String,
    /// The verdict. It names a damaged or missing object.
    pub message: String,
    /// When the Job ended.
    pub ended_at: Time,
    /// How long the Job took, in seconds.
    pub duration_seconds: i64,
}

/// The digest of a live shard, taken between its checkpoint and the time of the backup.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct BackupDigest {
    /// Id of the shard.
    pub shard: String,
    /// Index of the log entry at which the digest was taken.
    pub index: i64,
    /// Time of that entry, in milliseconds since the Unix epoch.
    pub time_millis: i64,
    /// SHA-256 of all records of the shard.
    pub sha256: String,
}

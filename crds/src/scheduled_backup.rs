//! `KVScheduledBackup`: backups by the calendar, and their end.

use crate::{
    Condition, Period, Reference, Rehearsal, RehearsalStatus,
    quantity::{is_immutable, is_minutes},
};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Creates one KVBackup immediately, and further KVBackups on a cron schedule. It deletes its backups when they are older than `keepFor`.
///
/// These backups have the label `strata.dev/schedule`. To keep a backup from expiring, remove that label from it. Deleting the
/// KVScheduledBackup does not delete its backups.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "strata.dev",
    version = "v1alpha1",
    kind = "KVScheduledBackup",
    namespaced,
    status = "KVScheduledBackupStatus",
    derive = "PartialEq",
    shortname = "kvsb",
    category = "strata",
    doc = "Backups of a cluster by a schedule.",
    validation = name_is_a_label(),
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Schedule", type_ = "string", json_path = ".spec.schedule"),
    printcolumn(name = "State", type_ = "string", json_path = ".status.conditions[?(@.type==\"Ready\")].reason"),
    printcolumn(name = "Backups", type_ = "integer", json_path = ".status.backups"),
    printcolumn(name = "Newest", type_ = "date", json_path = ".status.newest.time", description = "Age of the newest complete backup."),
    printcolumn(name = "Rehearsal", type_ = "string", json_path = ".status.conditions[?(@.type==\"Rehearsed\")].reason"),
    printcolumn(name = "Next", type_ = "string", json_path = ".status.nextRun"),
    printcolumn(name = "Message", type_ = "string", priority = "1", json_path = ".status.conditions[?(@.type==\"Ready\")].message")
)]
#[serde(rename_all = "camelCase")]
pub struct KVScheduledBackupSpec {
    /// The KVCluster to back up. It must have `spec.archive`. Immutable.
    #[x_kube(validation = is_immutable("spec.clusterRef", "a schedule is for one cluster; create another KVScheduledBackup"))]
    pub cluster_ref: Reference,
    /// Cron expression with five fields, in UTC, such as `0 3 * * *`. If several scheduled times were missed, the operator makes only one
    /// backup to catch up.
    #[schemars(length(max = 200))]
    pub schedule: String,
    /// How long each backup is kept. The operator never deletes the newest complete backup, or a backup that a KVRestore or a rehearsal
    /// needs. Default: the value that the schedule had last, or 720h for a new one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = is_minutes("spec.keepFor"))]
    pub keep_for: Option<Period>,
    /// If true, the schedule neither creates nor deletes backups. Default: false.
    #[serde(default)]
    pub suspend: bool,
    /// If set, a Job regularly restores a new backup into scratch space, and compares it with digests of the live cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<Rehearsal>,
}

fn name_is_a_label() -> Rule {
    Rule::new("size(self.metadata.name) <= 63").message("metadata.name becomes a label of the backups: choose one of at most 63 characters")
}

/// State of a schedule. It is computed from the KVBackups, so it stays current even while the cluster is down.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KVScheduledBackupStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: i64,
    /// The last scheduled time for which a backup was created.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_run: Option<Time>,
    /// The next scheduled time.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub next_run: Option<Time>,
    /// The last value of `spec.keepFor`. It still applies if that field is removed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub keep_for: Option<Period>,
    /// Number of complete backups.
    pub backups: i64,
    /// The newest complete backup.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub newest: Option<BackupSummary>,
    /// Results of rehearsals, if `spec.rehearsal` is set.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub rehearsal: Option<RehearsalStatus>,
    /// The condition `Ready`. It is false if the schedule is invalid or suspended, or if the last backup is blocked or has failed.
    /// With `spec.rehearsal`, the condition `Rehearsed` says whether the last rehearsal passed.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

/// A complete backup.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct BackupSummary {
    /// Name of the KVBackup.
    pub name: String,
    /// Point in time of the backup.
    pub time: Time,
    /// Size of the backup in bytes.
    pub bytes: i64,
}

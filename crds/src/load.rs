//! `KVLoad`: a table of a running cluster, replaced.

use crate::{Condition, JobPhase, Problem, Reference, quantity::is_immutable};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{CustomResource, KubeSchema};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Replaces all keys of a table with a data set that `strata-load build` wrote to the bucket. The table serves its old keys until the new
/// data set is completely loaded. Clients never see a mix of old and new keys.
///
/// A KVLoad runs only once, and ends as Complete or Failed. To cancel a load that has not replaced the table yet, delete the KVLoad or
/// create a newer one for the same table. The spec is immutable.
#[derive(CustomResource, KubeSchema, Clone, Debug, PartialEq, Serialize, Deserialize)]
#[kube(
    group = "strata.dev",
    version = "v1alpha1",
    kind = "KVLoad",
    namespaced,
    status = "KVLoadStatus",
    derive = "PartialEq",
    shortname = "kvl",
    category = "strata",
    doc = "Replaces a table of a running cluster by files in its bucket.",
    printcolumn(name = "Cluster", type_ = "string", json_path = ".spec.clusterRef.name"),
    printcolumn(name = "Table", type_ = "string", json_path = ".spec.table"),
    printcolumn(name = "Phase", type_ = "string", json_path = ".status.phase"),
    printcolumn(name = "Reason", type_ = "string", json_path = ".status.problem.class"),
    printcolumn(name = "Age", type_ = "date", json_path = ".metadata.creationTimestamp"),
    printcolumn(name = "Message", type_ = "string", json_path = r#".status.conditions[?(@.type=="Complete")].message"#)
)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = is_immutable("spec", "a load runs once; create another KVLoad"))]
pub struct KVLoadSpec {
    /// The KVCluster to load into. It must have `spec.archive`.
    pub cluster_ref: Reference,
    /// Name of the table to replace. The table must be listed in the KVCluster's `spec.tables`.
    #[schemars(length(min = 1, max = 63))]
    #[x_kube(validation = Rule::new("self != 'default'")
        .message("spec.table is the default table, which cannot be replaced: declare a table in spec.tables of the KVCluster, and name that"))]
    pub table: String,
    /// Path of the data set, as passed to `strata-load build --path`. The path must be in the same bucket as the cluster's archive. The
    /// load only reads from this path, and you can delete the path once the load is Complete.
    #[schemars(length(min = 1, max = 512))]
    #[x_kube(validation = Rule::new("self.matches('^[A-Za-z0-9._-]+(/[A-Za-z0-9._-]+)*$')")
        .message("spec.path is not a path: write names of letters, digits, '.', '_' and '-', with '/' between them, such as loads/features/monday"))]
    pub path: String,
}

/// Progress of a load.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct KVLoadStatus {
    /// The `metadata.generation` that this status describes.
    pub observed_generation: i64,
    /// Phase of the load.
    pub phase: JobPhase,
    /// When the load completed or failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub ended_at: Option<Time>,
    /// Why the load is waiting, or why it failed.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub problem: Option<Problem>,
    /// The conditions `Complete` and `Failed`. Their messages show the progress.
    #[schemars(extend("x-kubernetes-list-type" = "map", "x-kubernetes-list-map-keys" = ["type"]))]
    pub conditions: Vec<Condition>,
}

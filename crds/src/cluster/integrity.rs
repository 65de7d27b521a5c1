//! `spec.scrub`, and what `status.members` says of damage.

use crate::{Period, quantity::is_minutes};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How often nodes read all their files to find damage.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Scrub {
    /// Whether the nodes scrub. If false, damage is found only when the data is needed. Default: true.
    pub enabled: bool,
    /// Time from the start of one pass to the start of the next. The minimum is 1m, and a value above 8760h is treated as 8760h. Default: 168h.
    #[schemars(extend("x-kubernetes-validations" = [is_minutes("spec.scrub.interval")]))]
    pub interval: Period,
}

impl Default for Scrub {
    fn default() -> Scrub {
        Scrub { enabled: true, interval: Period("168h".to_owned()) }
    }
}

/// The last complete scrub of a node.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct ScrubStatus {
    /// When the pass ended.
    pub completed: Time,
    /// Number of damaged files that it found. The problem `ReplicaDamaged` lasts until they are repaired.
    pub damaged_files: i64,
    /// What was wrong with the first three of them.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub findings: Vec<String>,
}

/// Why a node's store takes no part in replication.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct QuarantineStatus {
    /// What is damaged, missing or rolled back.
    pub reason: String,
    /// The name of this quarantine in `spec.repair.acceptDataLoss`. It changes when the node restarts.
    pub token: String,
}

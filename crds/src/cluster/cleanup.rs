//! Holds on an archive, and why its cleanup is held back.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use kube::{KubeSchema, core::Rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// Pauses the cleanup of an archive for a reader that the operator cannot see.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
#[x_kube(validation = has_usable_times())]
pub struct Hold {
    /// Who needs the archive, such as `staging/orders`.
    #[schemars(length(min = 1, max = 320))]
    pub name: String,
    /// When the hold ends, such as `2026-03-08T12:00:00Z`.
    pub expires: Time,
    /// Name of a backup that stays in the bucket, even if its KVBackup is deleted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 253))]
    pub backup: Option<String>,
    /// Time of the state that is read. It only serves to tell whether the hold came too late.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time: Option<Time>,
    /// Id of the incarnation that is read, for the same purpose. By default, the current one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 16))]
    pub incarnation: Option<String>,
}

/// People write 9999-12-31 for "never", and the operator could not decode a KVCluster with that date.
fn has_usable_times() -> Rule {
    Rule::new("self.expires < timestamp('3000-01-01T00:00:00Z') && (!has(self.time) || self.time < self.expires)")
        .message("a hold must expire after its time, and before the year 3000: correct expires")
}

/// Why the bucket keeps more than the retention and the backups need.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct CleanupStatus {
    /// What holds the cleanup back. Each entry is one sentence.
    pub held_by: Vec<String>,
    /// Since when `heldBy` has had entries without a break.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub held_since: Option<Time>,
    /// The state of each entry of `spec.archive.holds`.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub holds: Vec<HoldStatus>,
}

/// The state of one hold.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct HoldStatus {
    /// Name of the hold.
    pub name: String,
    /// `Pending` while the node that cleans up does not report, or the bucket is read. `TooLate` if the archive no longer keeps the hold's
    /// time or backup; such a hold still pauses the cleanup.
    pub state: HoldState,
}

/// Whether a hold protects its reader.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum HoldState {
    /// The node that cleans up does not report, or the bucket is read.
    Pending,
    /// The cleanup is paused.
    Active,
    /// The cleanup is paused, but had passed the hold's state before.
    TooLate,
    /// The hold has no effect any more.
    Expired,
}

//! `spec.durability` of a KVCluster.

use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When a write is acknowledged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct DurabilityPolicy {
    /// The number of zones that must have a write: 1 or 2. With 2, a shard refuses writes while only one zone has an up-to-date replica of it.
    /// Three replicas in three zones do not need this. Default: 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self == 1 || self == 2").message("durability.zones is out of bounds: choose 1 or 2"))]
    pub zones: Option<i32>,
    /// What a majority of the replicas must have done. With `Synced`, the write is on their disks. With `Received`, it is in their memory, and a
    /// crash can lose the last second of acknowledged writes. Default: Synced.
    #[serde(default)]
    pub acknowledge: Acknowledge,
}

/// What a replica must have done with a write before it counts.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Acknowledge {
    /// It has synced the write to its disk.
    #[default]
    Synced,
    /// It has the write in its memory, and is about to sync it.
    Received,
}

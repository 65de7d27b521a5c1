//! `status.quorumLost` and `status.recovered` of a KVCluster.

use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// A shard that has too few working replicas for a quorum.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LostQuorum {
    /// Id of the shard.
    pub shard: String,
    /// Its hash slots.
    pub slots: String,
    /// Ids of the stores of its members that nobody hears.
    pub missing_stores: Vec<String>,
    /// The pod of its most advanced replica.
    pub survivor: String,
    /// The last write that this replica has applied. Its log and the bucket may hold later ones.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_write: Option<Time>,
}

/// A shard that went on from one survivor.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct RecoveredShard {
    /// Id of the shard.
    pub shard: String,
    /// The last write that it kept. Writes between this time and the loss of its quorum are lost.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub last_write: Option<Time>,
}

//! `spec.repair`, `status.quorumLost` and `status.recovered` of a KVCluster.

use crate::{Period, quantity::is_period};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::Time;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When lost replicas are replaced.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Repair {
    /// How long a node may be unreachable before the operator recreates its replicas on other nodes. A value below 1m is treated as 1m. A
    /// node counts as unreachable when a majority of the nodes cannot reach it. A node that returns within this time keeps its replicas. If
    /// a node's volume is lost, its replicas are replaced at once. Default: 10m.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.repair.after")]))]
    pub after: Period,
    /// Ids of stores that are gone for good, from `status.quorumLost`. Shards that have no quorum without them go on from one survivor, and may
    /// lose their last writes. The stores can never return, and their volumes are deleted. Make sure that their machines are off.
    /// `kubectl strata recover` sets this field. It needs feature level 4. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(regex(pattern = "^[0-9a-f]{16}$")))]
    pub lost_stores: Vec<String>,
    /// Tokens of quarantined stores, from `status.members[].quarantine.token`. Each of these stores goes on with the data that it has left,
    /// so acknowledged writes may be lost. Use this only if the other replicas cannot come back. A token names one quarantine, and has no effect
    /// afterwards. The token of a `ShardsLost` or `RecoveryRefused` problem lets a shard go on from a gap in its archive. Default: none.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    #[schemars(length(max = 256), inner(regex(pattern = "^[0-9a-f]{16}$")))]
    pub accept_data_loss: Vec<String>,
}

impl Default for Repair {
    fn default() -> Repair {
        Repair { after: Period("10m".to_owned()), lost_stores: Vec::new(), accept_data_loss: Vec::new() }
    }
}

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

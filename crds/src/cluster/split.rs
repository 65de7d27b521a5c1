//! `spec.split` and `status.splits` of a KVCluster.

use crate::Size;
use kube::KubeSchema;
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// When the shards of a table are split in half. Shards are never merged.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct SplitPolicy {
    /// The shard with the most slots is split until the table has this many shards. A cluster has at most 512 in all its tables together.
    /// Lowering the number changes nothing. Default: not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self >= 1 && self <= 512").message("split.minShards is out of bounds: choose between 1 and 512"))]
    pub min_shards: Option<i32>,
    /// A shard is split when its keys and values take more than this on one node. Cold values in the bucket do not count. A value below 64Mi is
    /// treated as 64Mi. To turn this off, give a size that no volume has, such as `1Pi`. Such splits end when the cluster has 384 shards.
    /// Default: 32Gi, doubled for every 128 shards of the cluster.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]*(Mi|Gi|Ti|Pi|M|G|T|P)$')")
        .message("split.aboveSize is not a size: write a whole number above zero with a unit, such as 20Gi"))]
    pub above_size: Option<Size>,
    /// Whether a shard is split when it is too busy for one shard loop or one node, in both its one-minute and its ten-minute average.
    /// Default: false.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub by_load: bool,
}

/// A split that is not finished.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct SplitStatus {
    /// Name of the table.
    pub table: String,
    /// The shard that is split. It keeps the lower half of its slots.
    pub shard: String,
    /// The new shard, which gets the upper half.
    pub child: String,
    /// The slots of both halves.
    pub slots: String,
    /// What is being done.
    pub step: String,
}

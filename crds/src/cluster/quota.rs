//! `spec.quota` of a KVCluster.

use crate::Size;
use kube::KubeSchema;
use serde::{Deserialize, Serialize};

/// What one table may take of its cluster. A change needs no restart.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, KubeSchema)]
#[serde(rename_all = "camelCase")]
pub struct Quota {
    /// At this size, the table refuses commands that may add data, until it is below 95% of it. One replica of each shard counts, as
    /// it lies on the volume. Cold data in the bucket does not. Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,3}(Pi|P)$|^[1-9][0-9]{0,6}(Mi|Gi|Ti|M|G|T)$')")
        .message("quota.storage is not a size: write a whole number above zero with a unit of M or more, such as 200Gi"))]
    pub storage: Option<Size>,
    /// Each node delays the table's commands beyond this rate. Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self >= 1").message("quota.commandsPerSecondPerNode is below 1: raise it, or remove it to have no limit"))]
    pub commands_per_second_per_node: Option<i32>,
    /// Each node delays the table's writes while their arguments exceed this size per second. Default: no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[x_kube(validation = Rule::new("self.matches('^[1-9][0-9]{0,6}(Ki|Mi|Gi|k|M|G)$')")
        .message("quota.writeBytesPerSecondPerNode is not a size: write a whole number above zero with a unit, such as 10Mi"))]
    pub write_bytes_per_second_per_node: Option<Size>,
}

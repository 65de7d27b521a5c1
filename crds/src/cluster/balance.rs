//! `spec.balance`: how replicas and leaders are spread over the nodes.

use crate::{
    Period, Size,
    quantity::{is_period, is_rate},
};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

/// How leaders and replicas are spread over the nodes.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct Balance {
    /// Settings for spreading shard leaders evenly over the nodes. Leaders do more work than followers.
    pub leaders: LeaderBalance,
    /// Whether leaders move away from a busy node to nodes that have less to do. The number of leaders on a node may then differ by more
    /// than `leaders.tolerance`. A change applies without a restart. Default: false.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub load: bool,
    /// Maximum rate, in bytes per second, at which each node copies replicas to other nodes. The value must be at least 1M. Uploads of
    /// checkpoints and backups count against the same limit. A lower rate disturbs clients less; a higher rate replaces lost replicas
    /// sooner. A change applies at once, without a restart. Default: 100Mi.
    #[schemars(extend("x-kubernetes-validations" = [is_rate("spec.balance.rate")]))]
    pub rate: Size,
}

impl Default for Balance {
    fn default() -> Balance {
        Balance { leaders: LeaderBalance::default(), load: false, rate: Size("100Mi".to_owned()) }
    }
}

/// When leaders are moved.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase", default)]
pub struct LeaderBalance {
    /// Number of leaders that a node may have above or below its even share. If the difference is larger, the operator moves leaders
    /// between nodes. Default: 1.
    #[schemars(range(min = 1, max = 1_024))]
    pub tolerance: i32,
    /// Time after the start of a node during which clients may still resolve its name to an old address. Until then, the operator moves
    /// no leaders to it, and a rollout or drain does not go on to the next pod. Set it above the time for which your DNS servers and
    /// clients cache an answer. A change applies without a restart. Default: 35s.
    #[schemars(extend("x-kubernetes-validations" = [is_period("spec.balance.leaders.dnsDelay")]))]
    pub dns_delay: Period,
}

impl Default for LeaderBalance {
    fn default() -> LeaderBalance {
        LeaderBalance { tolerance: 1, dns_delay: Period("35s".to_owned()) }
    }
}

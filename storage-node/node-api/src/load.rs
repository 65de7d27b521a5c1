//! How much a node and its leaders have to do. Nothing here but [`HotKey`] has a key's name.
//!
//! *Work* is what commands ask of a leader, at fixed weights: a GET of a small value is 5 units, and such a SET 13. It does not
//! depend on the machine or on its caches, so a shard takes its figure along to another node.

use serde::{Deserialize, Serialize};
use strata_base::{ShardId, TableId};

/// Where the node-api serves a list of [`HotKey`], for the shards that the node leads.
pub const HOT_KEYS_PATH: &str = "/v1/hot-keys";

/// Two moving averages of a rate. Each weighs the past exponentially, and leaves out the time before counting began.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Averages {
    /// With a time constant of one minute.
    pub one_minute: u64,
    /// With a time constant of ten minutes.
    pub ten_minutes: u64,
}

/// The work of a shard's leader.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShardLoad {
    /// For how long this replica has led these slots, in milliseconds. An election or a split begins all figures anew.
    pub led_millis: u64,
    /// Units of work per second.
    pub work: Averages,
    /// The part of `work` that its shard loop has done. Other threads do the rest: reads by the lease, and from the disk.
    pub loop_work: Averages,
    /// The share of the ten-minute average that falls on the lower half of its slots, in percent. Work without a key counts for that half.
    pub lower_half_percent: u8,
    /// None without work on keys.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hottest_slot: Option<HotSlot>,
}

/// The slot of a shard that takes the most work.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HotSlot {
    /// Which slot.
    pub slot: u16,
    /// Its share of the shard's ten-minute average, in percent.
    pub percent: u8,
}

/// How busy a node is, in thousandths.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct NodeLoad {
    /// The CPU time of the process, as a share of what it may use: its CPU limit, or else all cores.
    pub cpu_permille: Averages,
    /// The time that each shard loop spends in turns, by the loops' numbers.
    pub loops_permille: Vec<Averages>,
}

/// A key on which a leader has spent much work in about the last minute. The rates are estimates from samples.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct HotKey {
    /// Its table.
    pub table: TableId,
    /// Its shard.
    pub shard: ShardId,
    /// Its slot.
    pub slot: u16,
    /// The beginning of its name, with all bytes but printable ASCII escaped.
    pub key: String,
    /// Units of work per second.
    pub work: u64,
    /// Commands per second.
    pub commands: u64,
}

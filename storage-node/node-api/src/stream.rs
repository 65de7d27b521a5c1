//! What the leader of a shard reports of its change stream and of its mirror.

use serde::{Deserialize, Serialize};

/// The setting of `cluster/0` that holds [`Catalog::streams`](crate::Catalog::streams), so that a clone is a standby before it serves.
pub const STREAMS_SETTING: &str = "streams";

/// The change stream of a shard, as of its last applied entry.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct StreamReport {
    /// Names the table's stream, in 16 hex digits. A restore or a load begins another one.
    pub id: String,
    /// Whether the shard refuses the writes of clients.
    pub is_standby: bool,
    /// The stream that a standby follows: its own right after a demotion, and none while it is empty.
    pub follows: Option<String>,
    /// A standby has all changes of that stream up to this time, in milliseconds since the Unix epoch. If it has none, this is when it began.
    pub position_ms: u64,
    /// How far that time is behind the leader's, in milliseconds; 0 on a primary.
    pub lag_millis: u64,
    /// How far the mirror has brought all shards. It tells the shard of slot 0, since the position of an idle shard lags by some seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub table: Option<TablePosition>,
    /// What the mirror has said of late. It tells the shard of slot 0.
    pub mirror: Option<MirrorReport>,
}

/// The position of a whole standby.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct TablePosition {
    /// Every shard has all changes up to this time, in milliseconds since the Unix epoch.
    pub position_ms: u64,
    /// How far that time is behind the leader's, in milliseconds.
    pub lag_millis: u64,
}

/// The state of a mirror, in its own words.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct MirrorReport {
    /// The reason of a condition, such as `Following` or `ChangesLost`.
    pub reason: String,
    /// Cause and remedy.
    pub message: String,
    /// What a mirror that cannot follow has found at its address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<SourceStream>,
}

/// The stream of a mirror's source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct SourceStream {
    /// Its id.
    pub id: String,
    /// When it began in the first of its shards, in milliseconds since the Unix epoch.
    pub since_ms: u64,
}

/// The id of a stream as reports and statuses show it.
pub fn stream_name(stream: u64) -> String {
    format!("{stream:016x}")
}

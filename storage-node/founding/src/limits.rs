//! Limits of a standalone node's start.

/// Maximum time until every shard has a leader, in milliseconds. The replay of a large log is not counted.
pub const ELECTION_MILLIS_MAX: u64 = 30_000;

/// Maximum time for which an archived folder checks its bucket before it serves, in milliseconds. A store that is away must not keep clients out.
pub const CHECK_MILLIS_MAX: u64 = 10_000;

/// Minimum retention, in milliseconds; that of a KVCluster. Restores and scratch copies read the archive for hours, and nothing tells the node of them.
pub const RETENTION_MILLIS_MIN: u64 = 24 * 3_600_000;

/// Maximum number of shards that a standalone node is created with.
pub const SHARDS_MAX: u16 = 256;

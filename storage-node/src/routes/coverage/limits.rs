//! Limits of the commands on all keys on the cluster port.

/// Time for which a change of a leader counts for every round. It must exceed the delay of gossip, plus a client's step from one node to the next.
pub const SETTLE_MICROS: u64 = 2_000_000;

/// Maximum time for which a command waits for the notice that its client has fetched a map from another node.
pub const NOTICE_MICROS: u64 = 200_000;

/// Time for which refusals go on while a client's map lacks a primary. Some libraries reload in the background.
pub const RELOAD_MICROS: u64 = 10_000_000;

/// Maximum pause of a script without a map between two nodes. Earlier changes of leaders do not concern its round.
pub const PAUSE_MICROS_MAX: u64 = 600_000_000;

/// Maximum number of notices that wait to be read. Older ones are lost.
pub const NOTICES_MAX: usize = 1_024;

/// Maximum number of client origins that a node remembers for each table.
pub const ORIGINS_MAX: usize = 4_096;

/// Maximum length of a library's name within an origin.
pub const LIBRARY_BYTES_MAX: usize = 64;

/// Maximum number of scan cursors that a node keeps: two for each scan under way. One takes about 200 bytes, and under 3 KiB with 512 shards.
pub const CURSORS_MAX: usize = 8_192;

const _: () = assert!(SETTLE_MICROS < crate::limits::COMMAND_DEADLINE_MILLIS * 1_000, "a command can wait until a change has settled");

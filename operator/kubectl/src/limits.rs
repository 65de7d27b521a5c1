//! Bounds of time and size.

use std::time::Duration;

/// How long one call of kubectl may take, a login included; then it is killed.
pub const CALL_DEADLINE: Duration = Duration::from_secs(120);

/// How long a node may take to answer; then it is shown without figures.
pub const NODE_DEADLINE: Duration = Duration::from_secs(10);

/// How long completion waits for the names of clusters or machines; then it offers none.
pub const COMPLETION_DEADLINE: Duration = Duration::from_secs(3);

/// Calls of kubectl that run at once; others wait.
pub const CALLS_MAX: usize = 8;

/// How often an object is read while it is waited for.
pub const POLL: Duration = Duration::from_secs(1);

/// Maximum number of keys that `top --keys` shows; cooler ones are left out. A node names as many, so none of the hottest is missed.
pub const KEYS_SHOWN_MAX: usize = 100;

/// Lines of one log in a bundle; older ones are left out.
pub const LOG_LINES_MAX: usize = 50_000;

/// Maximum lag at which a switchover demotes the primary, in seconds; above it, the command waits. Writes pause until the lag is gone.
pub const SWITCHOVER_LAG_SECONDS_MAX: i64 = 3;

/// Maximum number of checks, one [`POLL`] apart, before a drain is refused. A shard whose leader has just changed fails one.
pub const DRAIN_CHECKS_MAX: usize = 3;

/// Maximum number of shards that a refused drain names for one cause; the others are counted.
pub const SHARDS_NAMED_MAX: usize = 16;

/// Maximum number of machines that are offered for a mistyped name; with more, none is.
pub const MACHINES_NAMED_MAX: usize = 10;

/// How long `undo` waits for the archive to reach its time. The status is up to about 15 s behind.
pub const ARCHIVE_DEADLINE: Duration = Duration::from_secs(60);

/// Maximum number of polls in a row that may fail while `undo` follows its Job.
pub const FAILED_POLLS_MAX: usize = 30;

/// Number of lines that `undo` reads from the end of its Job's log.
pub const UNDO_LINES: usize = 100;

//! The limits of this crate: name, unit, reason.

use std::time::Duration;

/// Maximum size of the names that `sync` saves for a later run, in bytes. A run with more cannot be resumed.
pub const SAVED_BYTES_MAX: usize = strata_kv::limits::STRING_BYTES_MAX;

/// Maximum number of keys that a resumed run remembers having copied, at about 30 bytes each. Beyond it, the longest unused are forgotten.
pub const TRUSTED_KEYS_MAX: usize = 4_000_000;

/// The most keys that are remembered by name: left out, ahead of the stream, in doubt, or different. More are an error.
pub const NAMED_KEYS_MAX: usize = 10_000_000;

/// The most expire times that are remembered for one primary, at up to 60 bytes each. More are an error.
pub const EXPIRING_KEYS_MAX: usize = 400_000_000;

/// The size of one file of the spool, in bytes. Each is open until it was read.
pub const SEGMENT_BYTES: u64 = 256 << 20;

/// The time between two looks at the marker. It adds to the pause of a cut-over.
pub const POLL: Duration = Duration::from_millis(20);

/// How long `copy --merge` waits for its approval.
pub const APPROVAL_MAX: Duration = Duration::from_secs(3_600);

/// A target that is less than this behind is ready for the cut-over.
pub const READY_LAG_MAX: Duration = Duration::from_secs(1);

/// How long a mirror waits for a reply before it connects again.
pub const MIRROR_SILENCE_MAX: Duration = Duration::from_secs(30);

/// The pause of a mirror that has nothing to do, or cannot go on.
pub const MIRROR_REST: Duration = Duration::from_millis(500);

/// A table has one mirror for each so many shards of its standby. Each mirror has a connection, and so a cursor, of its own at the source.
pub const SHARDS_PER_MIRROR: usize = 16;

/// Maximum number of mirrors of one table. A node of the source keeps as many cursors in any case.
pub const MIRRORS_MAX: usize = 4;

/// Minimum time between two reports of the table's position. It adds to the lag that the status shows.
pub const MIRROR_REPORT: Duration = Duration::from_millis(250);

/// The number of pages that a mirror asks for before the first has come. Each has up to a few MiB, and the link holds them.
pub const MIRROR_PAGES_AHEAD: usize = 8;

/// Maximum number of pages that have arrived and wait for the mirror's next round. With few, the pages under way would each wait for a round.
pub const MIRROR_PAGES_WAITING: usize = 2 * MIRROR_PAGES_AHEAD;

/// A mirror takes no further page while it holds changes of this size that the standby lacks, in bytes.
pub const MIRROR_WINDOW_BYTES: usize = 8 << 20;

/// The number of connections by which a mirror writes to its standby.
pub const MIRROR_WRITERS: usize = 8;

/// Minimum time between two rounds of a mirror that keeps up. It adds to the lag, and lets more changes share an entry of the standby.
pub const MIRROR_ROUND: Duration = Duration::from_millis(50);

/// The same for each shard of the standby, since a round asks each for its status, and may write an entry to it.
pub const MIRROR_ROUND_PER_SHARD: Duration = Duration::from_millis(2);

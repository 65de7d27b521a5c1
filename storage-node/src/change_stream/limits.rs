//! The bounds of the change stream's readers. A node with little memory has lower ones: see `shell/client/router/cursors/memory.rs`.

/// How much log a cursor reads in one round, in bytes. Its shards share this, the busy ones more, and each gets at least one entry or archived run.
pub const ROUND_BYTES: usize = 2 << 20;

/// The same on the smallest nodes.
pub const ROUND_BYTES_MIN: usize = 256 << 10;

/// The memory that is planned for one round, in bytes: its entries, and the changes made of them.
pub const TURN_BYTES: usize = 2 * ROUND_BYTES;

/// The memory that is planned for the answer of one leader, in bytes. It sets how many a round asks at once.
pub const ANSWER_BYTES: usize = 1 << 20;

/// A reader may hold this many bytes without a turn, as it does the buffers of its connection: a few events that wait for a clock tick.
pub const SMALL_READER_BYTES: usize = 16 << 10;

/// After this many rounds without progress, a reader drops what it has read ahead if memory is short. A clock tick takes a few rounds.
pub const STUCK_ROUNDS_MAX: u32 = 25;

/// A shard that is this far ahead of the slowest one is not asked, in milliseconds.
pub const READ_AHEAD_MILLIS: u64 = 1_000;

/// A reply to XREAD or MIRROR READ takes no further command beyond this many bytes.
pub const PAGE_BYTES: usize = 4 << 20;

/// Maximum size of a reply to XRANGE, in bytes. A larger one is refused, since a short one would look complete.
pub const RANGE_BYTES_MAX: usize = 64 << 20;

/// Maximum number of replies that a node gathers beyond [`PAGE_BYTES`] at one time. Further ones are refused.
pub const LARGE_RANGES_MAX: usize = 4;

/// The least time between two rounds of a cursor that has caught up, in milliseconds. Longer rounds cost the writers less.
pub const POLL_MILLIS: u64 = 20;

/// The same after a second without a change.
pub const IDLE_POLL_MILLIS: u64 = 60;

/// The same while the next entries are neither in a leader's log nor in the bucket.
pub const ARCHIVE_POLL_MILLIS: u64 = 250;

/// Maximum number of questions to leaders per second by all consumers of a node that wait for an event. Beyond it, they take turns.
pub const IDLE_QUESTIONS_PER_SECOND_MAX: u32 = 4_000;

/// The least time between two clock ticks of an idle shard that holds up the events of others, in milliseconds.
pub const TICK_MILLIS: u64 = 50;

/// How far the durable bound of promises reaches ahead, in milliseconds. A voter syncs once in this time. A restart can move a shard's time as far,
/// so it is less than the error of clocks.
pub const PROMISE_BOUND_MILLIS: u64 = 400;
const _: () = assert!(PROMISE_BOUND_MILLIS < strata_archive::limits::CLOCK_ERROR_MS);

/// How long a leader waits for a quorum to keep its promise, in milliseconds. Then it proposes an entry, which a voter without a tablet takes, too.
pub const PROMISE_PATIENCE_MILLIS: u64 = 1_000;

/// Maximum real time that counts for one such tick while keys are about to expire, in milliseconds. A TTL may have been set at its very end.
pub const PACED_STEP_MILLIS_MAX: u64 = 200;

/// A shard's HLC jumps ahead of the clock only if nothing expires for this many times that lead afterwards.
/// A larger margin allows fewer jumps, and a pace closer to real time without one.
pub const JUMP_MARGIN: u64 = 4;

/// How long MIRROR READ waits for a change before it returns only a later position, in milliseconds.
pub const MIRROR_WAIT_MILLIS: u64 = 400;

/// How long a leader repeats what a mirror has reported, in milliseconds. It outlasts the mirror's wait for a silent source.
pub const MIRROR_REPORT_MILLIS: u64 = 90_000;

/// Maximum length of the reason and of the message in that report, in bytes. The rest is cut off.
pub const MIRROR_REPORT_BYTES_MAX: usize = 1_024;

/// How long a read goes on without any progress, in milliseconds. Then it fails, unless it blocks.
pub const STALL_MILLIS_MAX: u64 = 30_000;

/// How long a read goes on behind its BLOCK time, to finish its search for events that are written already, in milliseconds.
pub const OVERTIME_MILLIS: u64 = 2_000;

/// Maximum number of cursors that a node keeps between calls. The oldest goes, and its consumer's next call searches its position again.
pub const KEPT_CURSORS_MAX: usize = 256;

/// Likewise their size together with that of the cursors in use, in bytes.
pub const KEPT_BYTES_MAX: usize = 128 << 20;

/// Likewise how long they are kept, in milliseconds.
pub const KEPT_MILLIS_MAX: u64 = 60_000;

/// This many cursors of mirrors are kept in any case, since a search in the bucket ends with its cursor.
pub const KEPT_MIRRORS_MIN: usize = 4;

/// What the footers of a cursor in the bucket count for, in bytes.
pub const HISTORY_BYTES: usize = 4 << 20;

/// Maximum number of consumers of a node that read the bucket at one time. Others wait, but no mirror does.
pub const HISTORY_READERS_MAX: usize = 4;

/// Maximum number of requests to the bucket that they have under way, so that reads of cold values find room.
pub const HISTORY_REQUESTS_MAX: usize = 32;

/// The number of threads that read the Raft log for cursors.
pub const LOG_READERS: usize = 4;

/// A node has one of them for each so many bytes of its account. Each holds about three copies of a batch of the log.
pub const ACCOUNT_BYTES_PER_LOG_READER: usize = 128 << 20;

/// How long a cursor waits for any good answer of the bucket, in milliseconds.
pub const BUCKET_SILENCE_MILLIS_MAX: u64 = 10_000;

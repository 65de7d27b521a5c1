//! The limits of cold values and rows: moving them to the bucket, reading them there, and bringing them home.

use super::{COMMAND_DEADLINE_MILLIS, OBJECT_REQUESTS_MAX, PIPELINE_MAX};

/// No value is added to a segment that has this many bytes: its last one may be long.
pub const SEGMENT_BYTES: usize = 8 << 20;

/// How many keys are passed in one look for old values.
pub const FREEZE_KEYS_AT_ONCE: usize = 100_000;

/// After the count of a census, a node rests for so many times as long, unless its disk is nearly full or it copies cold values.
pub const CENSUS_REST_FACTOR: u64 = 4;

/// Maximum number of shards whose walks run at once. Each holds one segment in memory.
pub const FREEZE_TURNS_MAX: usize = 4;

/// Time after which a walk uploads the values it has found and lets another shard run, in milliseconds.
pub const FREEZE_TURN_MILLIS: u64 = 60_000;

/// Minimum pace of a node's walks, in bytes a second: 45 GB a day, and a few percent of one core.
pub const FREEZE_BYTES_PER_SECOND_MIN: u64 = 512 << 10;

/// Minimum pace while the disk is nearly full, in bytes a second.
pub const FREEZE_URGENT_BYTES_PER_SECOND: u64 = 100 << 20;

/// Time in which the pace lets a node move all that it leads while its disk is nearly full, in milliseconds.
pub const FREEZE_URGENT_PASS_MILLIS: u64 = 3_600_000;

/// Shortest such time otherwise, in milliseconds.
pub const FREEZE_PASS_MILLIS_MIN: u64 = 600_000;

/// Longest such time, in milliseconds.
pub const FREEZE_PASS_MILLIS_MAX: u64 = 24 * 3_600_000;

/// Maximum unused budget that walks save up, in milliseconds of their pace: more than the time between two ticks of the archiver.
pub const FREEZE_BURST_MILLIS: u64 = 200;

/// Budget of one look, in milliseconds of the pace. Each look starts a thread, so there are only a few a second.
pub const FREEZE_LOOK_MILLIS: u64 = 500;

/// Cost of passing a key, in bytes of the pace: less than a row takes on disk, so that a walk that moves nothing ends early.
pub const FREEZE_KEY_COST_BYTES: u64 = 16;

/// Cost of rewriting a record on all replicas, in bytes of the pace. It spreads the steps of one segment over time.
pub const FREEZE_RECORD_COST_BYTES: u64 = 256;

/// Maximum number of values that get their stubs in one step of the event loop.
pub const FREEZE_STEP_VALUES_MAX: usize = 128;

/// A step takes no further run of slabs once it moves this many rows off the volume.
pub const MOVE_STEP_ROWS_MAX: usize = 512;

/// Cost of deleting a moved row on all replicas, in bytes of the pace.
pub const MOVE_ROW_COST_BYTES: u64 = 16;

/// A step takes no further value once its keys have this many bytes.
pub const FREEZE_STEP_KEY_BYTES_MAX: usize = 32 << 10;

/// Maximum number of tries of a walk's request. After the last one the walk drops its batch, and keeps its position.
pub const FREEZE_TRIES_MAX: u32 = 4;

/// Pause before the second try, in milliseconds. It doubles with each failure.
pub const FREEZE_RETRY_MILLIS: u64 = 250;

/// Maximum time from the start of a leadership to its first walk, in milliseconds. Leaders settle within it after a rollout.
pub const FREEZE_FIRST_WALK_MILLIS_MAX: u64 = 3_600_000;

/// Pause of a walk that has dropped its batch, in milliseconds.
pub const FREEZE_RESUME_MILLIS: u64 = 5_000;

/// How long a split, or a clone's backup, waits for cold values that cannot be read, in milliseconds. Their segments are kept afterwards.
pub const SPLIT_PATIENCE_MILLIS: u64 = 600_000;

/// Maximum number of unreadable cold values that a problem names.
pub const UNREADABLE_NAMED_MAX: usize = 5;

/// Maximum number of reads from old segments that a node's walks have under way: half of [`OBJECT_REQUESTS_MAX`].
pub const GATHER_READS_MAX: usize = 32;

/// Maximum size of those reads together, in bytes.
pub const GATHER_BYTES_MAX: u64 = 32 << 20;

/// Maximum size of one read of several values, in bytes. The event loop copies them out of the answer.
pub const GATHER_READ_BYTES_MAX: usize = 4 << 20;

/// Maximum gap between two values of one read, in bytes: about what a store sends in the time that another request takes.
pub const GATHER_GAP_BYTES_MAX: usize = 1 << 20;

/// How many segments are detached by one entry.
pub const DETACHED_AT_ONCE: usize = 256;

/// A disk is nearly full when less of it is free than this, in percent: then values count as old sooner.
pub const NEARLY_FULL_PERCENT_FREE: u64 = 30;

/// What is used more often than this does not leave a disk, however full that is, in milliseconds.
pub const COLD_AFTER_MILLIS_MIN: u64 = 3_600_000;

/// In this time a cluster without tiering looks again for values that lie in the archive of the one that it was restored from, [`FREEZE_LOOKS`] times, in
/// milliseconds.
pub const ADOPTED_IN_MILLIS: u64 = 8 * 3_600_000;

/// How often a shard is looked through in the time after which a value is old.
pub const FREEZE_LOOKS: u64 = 8;

/// Reads of values that a shard notes in one tick, since nobody had used them for a while.
pub const USES_MAX: usize = 1_000;

/// When their keys have this many bytes, no more are noted in that tick.
pub const USES_BYTES_MAX: usize = 256 << 10;

/// Values that one shard brings home at the same time, since commands need them.
pub const THAWS_MAX: usize = 64;

/// For so long a refused command keeps rows from moving out, in milliseconds. That leaves its client time to repeat it.
pub const PIN_MILLIS: u64 = 2 * COMMAND_DEADLINE_MILLIS;

/// Maximum number of values for later commands of pipelines that wait in a shard. A further one is fetched when its command is repeated.
pub const THAWS_AHEAD_MAX: usize = PIPELINE_MAX;

/// Likewise for a value with a longer key than this, in bytes. That bounds the memory of those that wait.
pub const THAW_AHEAD_KEY_BYTES_MAX: usize = 1 << 10;

/// Maximum number of prefetches for finding those values: one for the records of a command's keys, and one for all else that it reads.
pub const THAW_AHEAD_PREFETCHES_MAX: u8 = 2;

/// Maximum number of requests for thaws that a node has under way, beside [`OBJECT_REQUESTS_MAX`].
pub const THAW_REQUESTS_MAX: usize = 64;

/// The same for a node whose memory allows so many other requests. The buffers of their connections add at most half to those.
pub fn thaw_requests(other_requests: usize) -> usize {
    (other_requests / 2).min(THAW_REQUESTS_MAX)
}

/// While more than this is proposed in a shard, in bytes, no value comes home: an append with many of them would keep all shards waiting.
pub const THAWED_BYTES_AT_ONCE: usize = 4 << 20;

/// What one command may need from the bucket, in bytes: it is in memory until the reply is there.
pub const FROZEN_READ_BYTES_MAX: u64 = 64 << 20;

/// Maximum size of the slabs that a node keeps for further reads, in bytes.
pub const SLAB_CACHE_BYTES_MAX: u64 = 64 << 20;

/// How long it keeps each, in milliseconds.
pub const SLAB_CACHE_MILLIS: u64 = 10_000;

/// Maximum length of one request for neighbouring slabs, in bytes.
pub const SLAB_RUN_BYTES_MAX: u32 = 1 << 20;

/// Maximum number of bytes between two slabs that one request fetches.
pub const SLAB_GAP_BYTES_MAX: u32 = 1 << 10;

/// Number of fetched slabs of elements that a node remembers. It is several times as many as one read may fetch.
pub const FETCHES_REMEMBERED: usize = 16_384;

/// How many values are fetched at once for one command: others want theirs, too.
pub const FROZEN_READS_AT_ONCE: usize = OBJECT_REQUESTS_MAX / 2;

/// How long a read waits for the bucket, in milliseconds; then it is refused.
pub const FROZEN_READ_MILLIS_MAX: u64 = 4_500;

/// The longest pause before a failed read of a cold value is repeated for the first time, in milliseconds. It then doubles.
pub const FROZEN_RETRY_MILLIS: u64 = 200;

/// Number of requests for a cold value, after which it counts as damaged or missing. Bytes flip on the way, too.
pub const FROZEN_TRIES: u32 = 3;

/// How long a leader remembers that a thaw found a frame damaged or missing, in milliseconds. It outlasts the pause between a router's tries.
pub const FAILED_THAW_MILLIS: u64 = 2_000;

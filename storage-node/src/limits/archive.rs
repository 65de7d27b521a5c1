//! The limits of the archive, of checkpoints and their backfill, and of requests to object stores.

/// Ticks between two looks at the object tier: what it promises is at most this old.
pub const TIER_TICKS: u64 = 2;

/// Ticks between two repetitions of how far led shards are archived.
pub const ARCHIVED_TICKS: u64 = 100;

/// Ticks that the confirmation of a promise to the archive may take; then another one is asked for.
pub const CLOSE_TICKS: u64 = 20;

/// Log reads for the archive in one turn, so that commands are not kept waiting.
pub const ARCHIVE_READS_PER_TURN: usize = 4;

/// What an entry is taken to weigh while nobody has counted, in bytes.
pub const ENTRY_BYTES_GUESS: u64 = 512;

/// A node keeps one unarchived log entry for so many bytes of its memory. The log's index takes about 100 bytes for each: a quarter of the memory.
pub const MEMORY_BYTES_PER_UNARCHIVED_ENTRY: u64 = 400;

/// Ticks between two looks at the age of checkpoints.
pub const CHECKPOINT_LOOK_TICKS: u64 = 40;

/// The longest beat that nodes tell each other of, in bytes; ours are shorter, and one that is longer is watched by each leader anew.
pub const BEAT_TOLD_BYTES_MAX: usize = 1 << 10;

/// How long a claim of the archive's path counts before another one is made because OWNER names somebody else, in milliseconds: twice the time
/// between two reads of OWNER.
pub const CLAIM_AGAIN_MILLIS: u64 = 60_000;

/// A shard is checkpointed when the busiest node has uploaded so many log objects since its last checkpoint. This bounds what a restore reads. For a
/// shard whose files have more parts than this, the number of parts counts: the files then take longer than the log.
pub const CHECKPOINT_LOG_OBJECTS: u64 = 4_096;

/// Pause between a restart and the first search for holes in the bucket, in milliseconds. Elections should be over, since each calls for another plan.
pub const RESTART_SEARCH_MS: u64 = 30_000;

/// Checkpoints of one node at the same time: their uploads share its network.
pub const CHECKPOINTS_MAX: usize = 2;

/// After how long without a finished file a failing checkpoint makes room for others, in milliseconds. No leader waits longer for a silent keeper.
pub const CHECKPOINT_STALL_MILLIS: u64 = 30 * 60_000;

/// After how long a keeper gives up a checkpoint that no leader asks for, in milliseconds.
pub const CHECKPOINT_UNASKED_MILLIS: u64 = 10 * 60_000;

/// How often a leader asks the keeper of a shard for a checkpoint that is due, in milliseconds.
pub const KEEPER_ASK_MILLIS: u64 = 500;

/// How long after its start a keeper asks for patience while it has not checked its store, in milliseconds.
pub const KEEPER_START_MILLIS: u64 = 20_000;

/// The least that a leader waits for a silent or failing keeper, in milliseconds.
pub const KEEPER_PATIENCE_MILLIS_MIN: u64 = 3_000;

/// A leader waits for a silent or failing keeper as long as a full upload would take at this rate, in bytes a second.
pub const KEEPER_PATIENCE_BYTES_PER_SECOND: u64 = 4 << 20;

/// How long a shard waits after a checkpoint that failed, in milliseconds.
pub const CHECKPOINT_RETRY_MILLIS: u64 = 5_000;

/// No further absent file is begun while files of this size together are on their way, in bytes. Counted apart for files that reads want, and others.
pub const BACKFILL_BYTES: u64 = 80 << 20;

/// The least that timeouts leave of [`BACKFILL_BYTES`], in bytes. With both kinds of files and the requests of dropped transfers, up to eight times
/// as much is in flight, which 500 kB/s carry within a deadline. A part is half of it, and so too large to be hedged.
pub const BACKFILL_WINDOW_BYTES_MIN: u64 = 3 * HEDGED_BYTES_MAX;

/// Absent files on their way at once, counted likewise: the archive needs some of [`OBJECT_REQUESTS_MAX`], too.
pub const BACKFILL_FILES_MAX: usize = 12;

/// How long files that no read wants wait after a node may serve, in milliseconds: elections and the first reads get network and disk first.
pub const BACKFILL_DELAY_MILLIS: u64 = 2_000;

/// How long the store may refuse a file before others get its turn, in milliseconds.
pub const BACKFILL_STUCK_MILLIS: u64 = 4_000;

/// The first pause before a missing or damaged file is fetched again, in milliseconds. It doubles with each failure.
pub const BACKFILL_RETRY_MILLIS_MIN: u64 = 500;

/// The longest such pause, in milliseconds.
pub const BACKFILL_RETRY_MILLIS_MAX: u64 = 60_000;

/// Requests to object stores under way at the same time; further ones wait. The machines of the object tier have smaller bounds of their
/// own, in bytes; this one keeps them together from taking every socket and every thread that waits.
pub const OBJECT_REQUESTS_MAX: usize = 64;

/// How many of them are kept for the log archive, the claim and cluster documents, so that checkpoints and restores cannot delay those.
pub const OBJECT_REQUESTS_RESERVED: usize = 8;

/// How long a small request to an object store may take before it is repeated beside itself, in milliseconds.
pub const HEDGE_MILLIS: u64 = 1_000;

/// The largest request that is repeated beside itself, in bytes. Copies of larger ones would choke a slow link. A longer read of an object's
/// end counts as several requests.
pub const HEDGED_BYTES_MAX: u64 = 512 << 10;

/// Such repetitions at the same time, for the archive and again for clients' reads of cold values.
pub const HEDGES_MAX: usize = 8;

/// How long connecting to an object store may take, in milliseconds.
pub const OBJECT_CONNECT_MILLIS_MAX: u64 = 3_000;

/// How long a request to an object store may take, its bytes included, in milliseconds: a part of 8 MiB at 300 kB/s.
pub const OBJECT_REQUEST_MILLIS_MAX: u64 = 30_000;

//! Bounds of the object tier: name, unit, reason.

/// What an entry counts for beside its payload, in bytes: its heads in memory and in a log object.
pub const ENTRY_OVERHEAD_BYTES: u64 = 40;

/// A log object is closed when its entries reach this many bytes.
pub const LOG_OBJECT_BYTES: u64 = 4 << 20;

/// The longest entry, in bytes. A log object holds at most [`LOG_OBJECT_BYTES`] and one entry.
pub const ENTRY_BYTES_MAX: u64 = 64 << 20;

/// How many log objects of a node may be on their way at once. An object this many seqs after another proves that the other was confirmed.
pub const LOG_UPLOADS_MAX: usize = 4;

/// Committed entries waiting for their log object, in bytes; what comes on top is read from the log again when there is room.
pub const ARCHIVE_BUFFER_BYTES_MAX: u64 = 16 << 20;

/// The margin between the first write that could be lost and the reported time, in milliseconds: the declared clock error.
pub const CLOCK_ERROR_MS: u64 = 500;

/// How often the owner's beat is written, in milliseconds.
pub const BEAT_PERIOD_MS: u64 = 30_000;

/// For how many periods a beat must stand before its path is taken over.
pub const BEAT_PERIODS_WATCHED: u64 = 3;

/// How old an earlier claimant's sighting of a beat may be to count, in milliseconds. The change of a leader takes seconds; whoever takes a path
/// back must watch for longer than this.
pub const SIGHTING_AGE_MS_MAX: u64 = 60_000;

/// How often an idle process checks that it is still the writer of its path, in milliseconds. A check takes four small reads.
pub const CHECK_PERIOD_MS: u64 = 5_000;

/// Maximum age of the last check when a log object is sent, in milliseconds. Under steady writes, the check after one upload serves the next.
pub const CHECK_FRESH_MS: u64 = 2_000;

/// Minimum pause after a check has found a hole in a copy of the bucket, in milliseconds. Clients may be waiting.
pub const COPY_RETRY_MS: u64 = 2_000;

/// Minimum pause after a check of a copy has passed, in milliseconds.
pub const COPY_PERIOD_MS: u64 = 60_000;

/// A pause lasts at least so many times as long as the check before it, which bounds the requests for a large archive.
pub const COPY_PAUSE_FACTOR: u64 = 4;

/// How long a check of a copy may run before a failed request ends it, in milliseconds.
pub const COPY_PATIENCE_MS: u64 = 600_000;

/// How long all checks must find a copy whole before they end, in milliseconds. Other nodes may use the old store for as long as a rollout takes.
pub const COPY_TRUSTED_MS: u64 = 3_600_000;

/// How long a hole lasts before new checkpoints bridge it, in milliseconds. Copying again is better, since it also brings back earlier moments.
pub const COPY_REPAIR_MS: u64 = 600_000;

/// Minimum pause between two searches for holes in any bucket, in milliseconds.
pub const WATCH_PERIOD_MS: u64 = 600_000;

/// Minimum pause for each request of the last search, in milliseconds. It bounds the cost for a large archive.
pub const WATCH_MS_PER_REQUEST: u64 = 100;

/// Maximum number of files and segments that a search for holes looks for at once. Their keys take about 4 MB.
pub const WANTED_OBJECTS_MAX: usize = 16_384;

/// The number of reads that cost as much as one page of a list, at AWS's prices.
pub const READS_PER_LIST: usize = 12;

/// Maximum number of seals in a cluster document, about 20 KB. Each restart of a node adds one, and only a restore of that time needs it.
pub const SEALS_MAX: usize = 256;

/// The first pause before a failed request is repeated, in milliseconds; it doubles with every failure.
pub const RETRY_MS_MIN: u64 = 100;

/// The longest pause, in milliseconds: a mended store is noticed within this time.
pub const RETRY_MS_MAX: u64 = 5_000;

/// Minimum time between two writes to one key on Google Cloud Storage and R2, in milliseconds.
pub const KEY_WRITE_PERIOD_MS: u64 = 1_000;

/// How long a cluster or child document that was not written waits for the next attempt, in milliseconds.
pub const PUBLISH_RETRY_MS: u64 = 1_000;

/// The size of a part of an upload or of a ranged read, in bytes. S3 wants at least 5 MiB for all parts but the last.
pub const PART_BYTES: u64 = 8 << 20;

/// The smallest congestion window, in bytes. Whole parts then go one at a time, and small requests still overlap.
pub const CONGESTION_BYTES_MIN: u64 = PART_BYTES / 2;

/// How many parts a checkpoint has on their way at once.
pub const CHECKPOINT_PARTS_MAX: usize = 3;

/// How many requests a survey has on their way at once.
pub const SURVEY_CALLS_MAX: usize = 32;

/// A survey begins no further read of a run while runs of this size together are in flight, in bytes.
pub const SURVEY_BYTES_MAX: u64 = 8 << 20;

/// Maximum number of passes of a verification over an archive that is trimmed meanwhile.
pub const VERIFY_PASSES_MAX: usize = 3;

/// Maximum number of checkpoint documents or large files that a survey reads at once. A document can have 11 MB.
pub const LARGE_READS_MAX: usize = 4;

/// How much of a checkpoint document is read to learn its position, in bytes.
pub const CHECKPOINT_PROBE_BYTES: u64 = 1 << 10;

/// How many cluster documents are read together. At least so many are read, since a leader with outdated gossip may leave a life out of a few.
pub const DOCUMENTS_READ_AT_ONCE: u64 = 16;

/// How far the clocks of two processes may differ without hiding a life from a restore, in milliseconds. A further life costs about 50 requests.
pub const LIVES_MARGIN_MS: u64 = 3_600_000;

/// How many objects a search asks for at once while a client waits for it.
pub const SEARCH_WIDTH: u64 = 8;

/// Runs of one log object are fetched by one request if at most this many bytes lie between them.
pub const RUN_GAP_BYTES_MAX: u64 = 64 << 10;

/// How many lives are read together. A year of weekly restarts has hundreds.
pub const LIVES_READ_AT_ONCE: usize = 8;

/// How far behind its record the log of a backup is read, in milliseconds.
pub const BACKUP_MARGIN_MS: u64 = 60_000;

/// The least by which a window grows while a shard has not passed the target, in milliseconds.
pub const FRONTIER_STEP_MS_MIN: u64 = 10_000;

/// How far behind a hole a window looks for the missing entries, in milliseconds.
pub const HOLE_PATIENCE_MS: u64 = 3_600_000;

/// How many log objects of each life before a window are read once it shows a hole.
pub const WIDENED_OBJECTS: u64 = 4_096;

/// Maximum distance between two runs of a shard that are folded into one span, in log objects.
pub const FOLD_GAP_OBJECTS_MAX: u64 = 64;

/// How many of the last log objects of a life are read to see where the archive ends. The last one would do: more of them name more shards, so that
/// volumes that were rolled back are noticed by more leaders.
pub const ENDS_OBJECTS_READ: u64 = 16;

/// How many log objects of a life one review passes at most: what it finds is removed before the next one. A busy node writes 90,000 a day.
pub const REVIEWED_MAX: u64 = 5_000_000;

/// How many checkpoints the backups of a cluster document name together: it is one Raft entry, and these take about 400 KB of it.
/// With their ends they take under 2 MiB, far below [`ENTRY_BYTES_MAX`], and only until the records move to objects of their own, where they
/// do not count. A backup beyond this number is not recorded, and holds the floor back.
pub const BACKUP_CHECKPOINTS_MAX: usize = 10_000;

/// Maximum number of backups of an incarnation: hourly ones for a year fit. The leader's report lists them all, in up to 4 MB.
pub const BACKUPS_MAX: usize = 10_000;

/// How many needless log objects a backup keeps between two that it needs, so that few ranges name them.
pub const BACKUP_LOG_GAP_MAX: u64 = 8;

/// From this many ranges in a cluster document on, a review joins those of a backup and a life across any gap.
pub const BACKUP_RANGES_MAX: usize = 5_000;

/// How many requests a sweep has on their way at once: it has time, and the store has others to serve.
pub const SWEEP_CALLS_MAX: usize = 4;

/// How much of a log object's end is read to find its footer, in bytes; a longer footer costs a second read.
pub const FOOTER_GUESS_BYTES: u64 = 16 << 10;

/// An attach-first restore fetches a file before it serves if this many such files fit into one part: up to 256 KiB.
pub const SMALL_FILES_PER_PART: u64 = 32;

/// How many bytes a restore has on their way or waiting to be written at once.
pub const FETCH_BYTES_MAX: u64 = 96 << 20;

/// How much of a log object's end a restore reads at least, in bytes. A smaller object then costs one request for all shards.
pub const FETCH_TAIL_BYTES: u64 = 256 << 10;

/// Maximum number of log objects that a restore reads ahead for one shard.
pub const FETCH_SLOTS_MAX: usize = 128;

/// How often an object that does not match its checksum is read again before it is called damaged: bytes flip on the way, too.
pub const DAMAGED_READS_MAX: u32 = 3;

/// The largest document, in bytes; a longer one is refused unread.
pub const DOCUMENT_BYTES_MAX: usize = 64 << 20;

/// The largest file of a tablet, in bytes: 10,000 parts, which is what S3 takes.
pub const FILE_BYTES_MAX: u64 = PART_BYTES * 10_000;

/// A shard with a change stream writes an entry at least this often, so every moment has one shortly before it.
pub const STREAM_HEARTBEAT_MS: u64 = 60_000;

/// Where transactions span shards, each shard writes an entry at least this often, so the archives of all reach a recent moment.
pub const COMMON_END_HEARTBEAT_MS: u64 = 10_000;

/// Maximum number of runs that a reader of history knows of. Beyond it, only those of the shard that it looks for are kept.
pub const HISTORY_RUNS_MAX: usize = 100_000;

const _: () = assert!(PART_BYTES >= 5 << 20, "S3 refuses smaller parts");
const _: () = assert!(ARCHIVE_BUFFER_BYTES_MAX >= LOG_OBJECT_BYTES, "a full log object must fit into the buffer");
const _: () = assert!(RETRY_MS_MAX * 2 < BEAT_PERIOD_MS, "a beat is not missed for a pause");
const _: () = assert!(SIGHTING_AGE_MS_MAX < BEAT_PERIOD_MS * BEAT_PERIODS_WATCHED, "no watch fits in between");
const _: () = assert!(FETCH_BYTES_MAX >= PART_BYTES, "a part must fit into a restore's budget");

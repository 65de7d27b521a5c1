//! The limits of this room: name, unit, reason.

/// The longest that WAITARCHIVED waits, in milliseconds: a client that goes away meanwhile is noticed no sooner.
pub const WAIT_ARCHIVED_MILLIS_MAX: u64 = 600_000;

/// The most keys that a connection watches.
pub const WATCHED_KEYS_MAX: usize = 1 << 16;

/// A leader keeps the ticket of a watched absent key for at least this long, in milliseconds, unless [`WATCHED_KEYS_MAX`] others follow.
pub const WATCH_TICKET_MILLIS: u64 = 600_000;

/// Maximum size of the changed keys that a leader keeps for nodes with caching clients, in bytes: half a second of the fastest writes.
pub const CHANGE_LOG_BYTES_MAX: usize = 4 << 20;

/// Maximum size of the keys that a node remembers for the caching clients of one table, in bytes: about half a million. Beyond it some are invalidated.
pub const TRACKED_BYTES_MAX: usize = 64 << 20;

/// If one batch of changes comes to more keys than this for all broadcast clients together, they are told to drop everything instead.
pub const BROADCAST_KEYS_MAX: usize = 200_000;

/// Maximum number of prefixes of one connection in broadcast mode. Each is looked up for every batch of changes.
pub const TRACKED_PREFIXES_MAX: usize = 1_000;

/// The most instructions of Lua that the scripts of one request take: some seconds, as long as Redis lets one run before it answers others again.
pub const SCRIPT_STEPS_MAX: u64 = 300_000_000;

/// A `busy-reply-threshold` of this many milliseconds or more has no effect: it is the CPU time after which a script ends by itself.
pub const BUSY_THRESHOLD_MILLIS_MAX: u64 = 3_000;

/// The most instructions of Lua that a library takes to register its functions: at most half a second.
pub const LIBRARY_STEPS_MAX: u64 = 50_000_000;

/// The most bytes of scripts that a node remembers; those that were not used for longest go first.
pub const SCRIPTS_BYTES_MAX: usize = 64 << 20;

/// The most calls of a transaction.
pub const TRANSACTION_CALLS_MAX: usize = 1_000_000;

/// The most bytes of all their arguments: they travel together, and wait on their connection.
pub const TRANSACTION_BYTES_MAX: usize = 64 << 20;

/// The longest bulk string of a request, in bytes. A request with a longer one is skipped and refused.
pub const BULK_BYTES_MAX: usize = 64 << 20;

/// The longest bulk string that is skipped, in bytes: Redis's limit. A longer one is a protocol error and closes the connection.
pub const SKIPPED_BULK_BYTES_MAX: usize = 512 << 20;

/// The longest inline request, in bytes: Redis's `PROTO_INLINE_MAX_SIZE`.
pub const INLINE_BYTES_MAX: usize = 64 << 10;

/// The most arguments of one request. One with more is skipped and refused.
pub const ARGUMENTS_MAX: usize = 1 << 20;

/// The most arguments of a request before authentication: Redis's limit.
pub const UNAUTHENTICATED_ARGUMENTS_MAX: usize = 10;

/// The longest bulk string before authentication, in bytes: Redis's limit.
pub const UNAUTHENTICATED_BULK_BYTES_MAX: usize = 16 << 10;

/// The longest request in all its arguments, in bytes; a longer one is skipped and refused.
pub const REQUEST_BYTES_MAX: usize = 128 << 20;

/// The longest key, in bytes. It is part of its record's key, so it is far below Redis's 512 MiB.
pub const KEY_BYTES_MAX: usize = 64 << 10;

/// The longest field of a hash, or member of a set or sorted set, in bytes. It is part of its element's key, and job queues use whole jobs as members.
pub const FIELD_BYTES_MAX: usize = 1 << 20;

/// The longest string that one log entry takes, in bytes. It is the limit of strings below feature level 3.
pub const STRING_BYTES_MAX: usize = 8 << 20;

/// The longest string, in bytes, as in Redis. Beyond [`BULK_BYTES_MAX`] it is written in parts of up to 9 MiB, since a larger part rewrites it whole, and beyond [`REPLY_BYTES_MAX`] read in parts.
pub const LONG_STRING_BYTES_MAX: usize = 512 << 20;

/// The most bytes of effects that one command may have in one log entry, which takes the event loop, the log and every peer as long as it is large.
/// What it changes of values that exist must fit; otherwise it is refused and changes nothing.
pub const EFFECT_BYTES_MAX: usize = 12 << 20;

/// Maximum size of an element of a list, a field with its value, or an entry of a stream, in bytes. Its row must fit one log entry, so commands take a few bytes less.
pub const ELEMENT_BYTES_MAX: usize = EFFECT_BYTES_MAX;

/// The most bytes of effects of a staged command: a result of 128 MiB with the keys of its rows, and its last entry.
pub const STAGED_BYTES_MAX: usize = 144 << 20;

/// A staged entry has at most this fraction of [`EFFECT_BYTES_MAX`], or one larger effect.
pub const STAGED_ENTRY_SHARE: usize = 12;

/// Maximum number of effects in a staged entry: a few milliseconds of the event loop that applies it.
pub const STAGED_EFFECTS_MAX: usize = 4_096;

/// Maximum number of runs that one write reads to cut a parent: a few milliseconds. A sorted set of an older release may have far more.
pub const CUT_RUNS_MAX: usize = 4_096;

/// Maximum number of effects of a command on a thread that others wait for.
pub const EFFECTS_AT_ONCE: usize = 10_000;

/// Maximum number of a transaction's calls that a dry run looks at for cold values.
pub const DRY_RUN_CALLS_MAX: usize = 1_024;

/// Maximum number of slabs that a scan asks for at once.
pub const READ_AHEAD_SLABS_MAX: usize = 256;

/// A scan asks for no further slab once those of one round have this many bytes of rows.
pub const READ_AHEAD_BYTES_MAX: usize = 8 << 20;

/// A payload with more summaries than this loses them by one range, which costs RocksDB as much as thousands of writes.
pub const SUMMARIES_REMOVED_BY_KEY_MAX: usize = 64;

/// The pause of a sweep that waits for slabs, in milliseconds.
pub const SWEEP_PAUSE_MILLIS: u64 = 1_000;

/// Pause of such a sweep while the volume is too full for its slabs, in milliseconds.
pub const SWEEP_FULL_PAUSE_MILLIS: u64 = 600_000;

/// Maximum number of slabs that one step of a sweep asks for.
pub const SWEEP_SLABS_MAX: usize = 32;

/// The sweep of a sorted set with so many members trusts fingerprints, and so keeps one stale row in 65,000. In a smaller set, such rows
/// could be enough to begin the sweep again.
pub const SWEEP_GUESSES_FROM_MEMBERS: u64 = 1_024;

/// Members whose names take more than this fraction of [`EFFECT_BYTES_MAX`] are removed by a range, and so many bytes of a list are not shifted.
pub const REMOVED_BY_KEY_SHARE: usize = 12;

/// The maximum number of bytes of libraries that a node caches. A full cache is emptied.
pub const CACHED_LIBRARY_BYTES_MAX: usize = 32 << 20;

/// The maximum number of scripts that a connection finds without the node's lock. The oldest entry makes room.
pub const RECENT_SCRIPTS_MAX: usize = 16;

/// Maximum number of rows of a collection that is renewed: a sorted set of 2,048 members.
pub const RENEWED_ROWS_MAX: u64 = 4_096;

/// A collection that is renewed takes at most this fraction of [`EFFECT_BYTES_MAX`].
pub const RENEWED_SHARE: usize = 16;

/// A step over what is due ends when the keys that it removes take this many bytes: its effects name each of them up to three times.
pub const DUE_BYTES_MAX: usize = 1 << 20;

/// The most chunks of a string that a command overwrites or deletes at once. More are left to be reclaimed, since a command should not cost what its
/// key's old value did.
pub const CHUNKS_AT_ONCE: u64 = 16;

/// A payload of more records than this is reclaimed by one range, any other by its keys: each range makes RocksDB rebuild its list of them, and ten
/// thousand writes pay for that.
pub const RECLAIMED_BY_KEY_MAX: u64 = 10_000;

/// As many records as a range counts for among those that a step over what is due removes.
pub const RANGE_COST: usize = 100;

/// A string of at most this many bytes, which was written whole, is cut into smaller chunks by its first write of a part.
pub const CUT_ANEW_BYTES_MAX: usize = 1 << 20;

/// The most bytes of what a client sent that an error shows: Redis's figure for unknown commands.
pub const SHOWN_BYTES_MAX: usize = 128;

/// Maximum number of keys that TOPKEYS shows. A higher count is refused.
pub const HOT_KEYS_SHOWN_MAX: usize = 100;

/// The most records one SCAN, HSCAN or expiry step visits: bounds the time a command holds its shard's loop. Without a ticket SCAN exceeds it
/// for one hash tag with more keys than that.
pub const SCAN_RECORDS_MAX: usize = 10_000;

/// A page of SCAN ends once its keys take this many bytes, whatever its COUNT, so that it fits the memory of the smallest node.
pub const SCAN_BYTES_MAX: usize = 4 << 20;

/// SCAN passes so many keys of one hash tag before it ends a page within the tag. Its cursor then is a ticket, which only one node knows.
pub const SCAN_TAG_KEYS_MIN: usize = 128;

/// Maximum length of a client's name in SLOWLOG, and of its description in ACL LOG. The rest is cut off.
pub const LOGGED_CLIENT_BYTES_MAX: usize = 2_048;

/// Maximum size of the keys that a node keeps for the tickets of SCAN, in bytes: some ten thousand walks.
pub const SCAN_TICKET_BYTES_MAX: usize = 4 << 20;

/// A collection of up to this many members is answered by one HSCAN, SSCAN or ZSCAN, and in the order that Redis has for small ones: Redis's
/// `set-max-intset-entries`.
pub const SMALL_HASH_FIELDS_MAX: u64 = 512;

/// The most cells of the table that LCS fills, in bytes: Redis's rule with our longest bulk string.
pub const LCS_BYTES_MAX: usize = BULK_BYTES_MAX;

/// Maximum number of holds in one shard, and of its commit rows.
pub const HOLDS_MAX: u16 = 1_024;

/// Maximum size of the keys and effects of all holds in one shard, in bytes.
pub const HELD_BYTES_MAX: usize = 64 << 20;

/// Maximum size of the values that a command such as RENAME or SINTER copies from several shards, in bytes.
pub const COPIED_BYTES_MAX: usize = 8 << 20;

/// How long an open hold lasts without renewal, and how long a row is left to its coordinator, in milliseconds.
pub const HOLD_MILLIS: u64 = 1_000;

/// The time between two renewals of a hold, in milliseconds.
pub const HOLD_RENEWAL_MILLIS: u64 = 250;

/// The time between two recoveries of one row, in milliseconds.
pub const RECOVERY_RETRY_MILLIS: u64 = 500;

const _: () = assert!(3 * HOLD_RENEWAL_MILLIS < HOLD_MILLIS, "a hold outlives two lost renewals");
const _: () = assert!(EFFECT_BYTES_MAX <= HELD_BYTES_MAX, "the largest part of a transaction can be held");

/// The most bytes that one shard's part of a reply gathers (KEYS, HGETALL, HRANDFIELD) before it is refused.
pub const REPLY_BYTES_MAX: usize = 256 << 20;

/// The bytes after which a transaction answers no more listings, such as COMMAND and INFO.
pub const TRANSACTION_LISTING_BYTES_MAX: usize = 4 << 20;

/// The bytes after which a page of HSCAN ends, whatever its COUNT: one page of a hash of large values stays answerable.
pub const PAGE_BYTES_MAX: usize = 16 << 20;

/// The most rules of one line in a file of users. The time to read a line grows with the square of them, and the operator reads it in every pass.
pub const USER_RULES_MAX: usize = 1_000;

const _: () = assert!(PAGE_BYTES_MAX + STRING_BYTES_MAX <= REPLY_BYTES_MAX, "a page is a reply");
const _: () = assert!(KEY_BYTES_MAX < BULK_BYTES_MAX, "a key is a bulk string");
const _: () = assert!(STRING_BYTES_MAX <= BULK_BYTES_MAX, "a value must be readable by the protocol that wrote it");
const _: () = assert!(STRING_BYTES_MAX + 8 * KEY_BYTES_MAX <= EFFECT_BYTES_MAX, "the longest value can be written under the longest key");
const _: () = assert!(
    4 * (DUE_BYTES_MAX + FIELD_BYTES_MAX) + 3 * EFFECT_BYTES_MAX / RENEWED_SHARE <= EFFECT_BYTES_MAX,
    "a step of expiry is never refused"
);
const _: () = assert!(11 * FIELD_BYTES_MAX < EFFECT_BYTES_MAX, "the longest member can get another score, and begin a run and a parent");
const _: () = assert!(BULK_BYTES_MAX + EFFECT_BYTES_MAX <= STAGED_BYTES_MAX, "the longest argument can be written");
const _: () = assert!(BULK_BYTES_MAX < REQUEST_BYTES_MAX, "a request holds at least one bulk string of any size");

/// Maximum size of a reply that is kept for a retry, in bytes.
pub const KEPT_REPLY_BYTES_MAX: usize = 64 << 10;

/// Minimum time for which a shard stores the long reply to a forwarded write, in milliseconds. It stays up to twice as long.
pub const STORED_REPLY_MILLIS: u64 = 60_000;

/// How long ONCE remembers a client's last command in a slot, in milliseconds.
pub const ONCE_MILLIS: u64 = 3_600_000;

/// Maximum lease of a lock, in milliseconds. A shard looks for locks at every write until its longest lease has passed.
pub const LOCK_MILLIS_MAX: u64 = 86_400_000;

/// Maximum length of a lock's owner, and of a client's name in ONCE together with that of its user, in bytes.
pub const OWNER_BYTES_MAX: usize = 1_024;

/// Maximum number of ONCE and WITHLOCK around one command.
pub const WRAPPERS_MAX: usize = 16;

/// Maximum number of keys and common prefixes on a page of KEYRANGE, and of the expired keys that it passes.
pub const KEYRANGE_COUNT_MAX: usize = 10_000;

/// Maximum length of the delimiter of KEYRANGE, in bytes.
pub const DELIMITER_BYTES_MAX: usize = 64;

/// A page of KEYRANGE ends once its keys have this many bytes.
pub const KEYRANGE_BYTES_MAX: usize = 4 << 20;

/// Maximum number of keys in a row that KEYRANGE hides from a user. A page cannot end among them, since its last reply would name one.
pub const KEYRANGE_HIDDEN_MAX: usize = 100_000;

/// Maximum number of reads that follow from the first one of a HOP.
pub const HOP_READS_MAX: usize = 1_000;

/// Maximum size of the arguments of these reads together, and of their replies, in bytes.
pub const HOP_BYTES_MAX: usize = 16 << 20;

/// Maximum size of the effects of one MIRROR APPLY, in bytes. The largest command of the source must fit, beside the standby's own rows.
pub const MIRRORED_BYTES_MAX: usize = EFFECT_BYTES_MAX + (2 << 20);

/// A mirror puts no further command into a MIRROR APPLY beyond this many bytes, so that the standby's loop is not held for long.
pub const MIRROR_BATCH_BYTES: usize = 256 << 10;

/// How far the stored position of an idle shard of a standby may lag, in milliseconds. A mirror that restarts reads that much again.
pub const MIRROR_IDLE_MILLIS: u64 = 10_000;

/// Maximum number of keys that one MIRROR APPLY counts and removes, when a flush covers only a part of its shard.
pub const MIRROR_FLUSH_KEYS_MAX: u64 = 100_000;

/// Maximum number of cold values that a standby's shard fetches at once for a batch.
pub const MIRROR_THAWS_MAX: usize = 64;

/// How long a standby keeps the first parts of a staged value, in milliseconds. If the rest comes later, it must be cloned again.
pub const MIRROR_STAGED_MILLIS: u64 = 7 * 86_400_000;

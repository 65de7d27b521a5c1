//! The limits of this crate: name, unit, reason.

use std::time::Duration;

/// The most commands or keys that are written to the target in one pipeline.
pub const BATCH_MAX: usize = 4_096;

/// A batch ends once it has taken this many bytes from the source.
pub const BATCH_BYTES_MAX: u64 = 4 << 20;

/// The most keys that are read in one pipeline. Their values are in memory together.
pub const PAGE_KEYS: usize = 256;

/// Maximum size of the strings that `copy` keeps of one such pipeline, in bytes. A sparse bitmap is far larger than its DUMP.
pub const PAGE_STRING_BYTES_MAX: usize = strata_kv::limits::LONG_STRING_BYTES_MAX;

/// Maximum size of the strings that `sync` copies again in one pipeline, in bytes. A longer one goes alone.
pub const RECOPIED_BYTES_MAX: u64 = 32 << 20;

/// Maximum number of elements that plain commands read in one pipeline. Collections with large elements get smaller pages.
pub const PAGE_ELEMENTS: u64 = 1_024;

/// Maximum number of elements in the first page of a collection, while their size is unknown.
pub const FIRST_PAGE_ELEMENTS: u64 = 64;

/// Maximum number of failures of the target after which a large key is begun again. More are an error.
pub const RESTARTS_MAX: u32 = 10;

/// A collection of more bytes is written in pieces of this size: one command is one log entry of the target.
pub const PIECE_BYTES: usize = 1 << 20;

/// Maximum length of a string that is read or written by one command, in bytes. Longer ones go in parts, which nodes with little memory take too.
pub const WHOLE_STRING_BYTES_MAX: usize = strata_kv::limits::STRING_BYTES_MAX;

/// What an element counts for beside its own bytes: the target writes up to two records with a key for it.
pub const ELEMENT_BYTES: usize = 64;

/// The most keys that are printed for one reason; the others are counted.
pub const EXAMPLES_MAX: usize = 10;

/// What is read from a socket or the spool at once, in bytes.
pub const READ_BYTES: usize = 256 << 10;

/// The longest line of a reply, in bytes.
pub const LINE_BYTES_MAX: u64 = 64 << 10;

/// How deep the arrays of a reply may be nested.
pub const DEPTH_MAX: usize = 8;

/// How far the clocks of the target's nodes may be apart, in milliseconds: twice what nodes tolerate.
pub const SKEW_MILLIS_MAX: u64 = 1_000;

/// How long connecting may take.
pub const CONNECT_MAX: Duration = Duration::from_secs(5);

/// How long a server may be silent before its connection counts as broken: Redis's default `repl-timeout`.
pub const SILENCE_MAX: Duration = Duration::from_secs(60);

/// How long a write with an unknown outcome may still wait in a queue of the target: a node's deadline for commands, and its grace.
pub const IN_FLIGHT_MAX: Duration = Duration::from_secs(6);

/// The pause before a retry, and between acknowledgements to the source.
pub const RETRY: Duration = Duration::from_millis(200);

/// The time between two lines about progress.
pub const PROGRESS: Duration = Duration::from_secs(5);

/// Number of keys that one SCAN of a Strata visits.
pub const SCANNED_KEYS: usize = 2_048;

/// Maximum size of the replies to one pipeline of DUMPs in a merge or an export, in bytes. A larger value is read in pieces.
pub const DUMPED_BYTES_MAX: u64 = 8 << 20;

/// Maximum number of keys in one MSET or UNLINK of a merge. Other clients of the shard wait for it.
pub const GROUP_KEYS_MAX: usize = 128;

/// Maximum size of a string that shares an MSET with others, in bytes.
pub const GROUPED_BYTES_MAX: usize = 4 << 10;

/// A merge with a rate sends so many pipelines a second, if the target answers that fast.
pub const BATCHES_PER_SECOND: u64 = 200;

/// Maximum time between two WAITARCHIVED of a merge that writes.
pub const UNCONFIRMED_MAX: Duration = Duration::from_secs(10);

/// Maximum size of the writes that a merge keeps until the archive has them, in bytes.
pub const UNCONFIRMED_BYTES_MAX: u64 = 256 << 20;

/// How long one WAITARCHIVED may wait, in milliseconds.
pub const WAIT_ARCHIVED_MILLIS: u64 = 5_000;

/// How long the temporary key of a large value outlives its last piece, in milliseconds.
pub const TEMPORARY_MILLIS: u64 = 3_600_000;

const _: () =
    assert!(8 * PIECE_BYTES <= strata_kv::limits::EFFECT_BYTES_MAX, "a piece fits into one command, with all rows of its elements");

//! The change stream of a table: its shards' logs, read as one Redis stream.
//!
//! ```text
//! evaluation ─► effects with notes ─► the log ─► changes ─┬─► events, for XREAD and XRANGE
//!                                                         └─► pages, for a mirror
//! ```
//!
//! - Effects already hold the new data. A [`Note`] adds only what they cannot say, and effects without one are internal.
//! - The id of a [`Change`] follows from its entry alone, so it is the same on every node, after every split, and in the bucket.
//! - Whether a shard writes notes, and whether clients may write to it, is its [`State`]: a row of its tablet.

mod change;
mod note;
mod state;

pub use change::{Change, changes_of, end_of, hlc_before, hlc_of};
pub use note::{Note, NoteKind};
pub(crate) use state::provisional;
pub use state::{Position, Role, STATE_KEY, State, Takeover, stream_of};

use crate::ErrorReply;

/// The table has no stream.
pub const OFF: ErrorReply =
    ErrorReply::fixed("CHANGESOFF the table has no change stream: set spec.changes, or --changes of a standalone node");

/// A shard was asked for the stream as if it were a key.
pub const VIRTUAL: ErrorReply =
    ErrorReply::fixed("ERR __changes__ is the change stream: use XREAD, XRANGE or XINFO STREAM, outside transactions and scripts");

/// The key by which consumers read the stream.
pub(crate) const NAME: &[u8] = b"__changes__";

/// Whether a key names the stream.
pub fn is_name(key: &[u8]) -> bool {
    key.strip_prefix(NAME).is_some_and(|rest| matches!(rest, [] | [b':', ..]))
}

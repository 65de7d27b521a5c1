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
mod event;
mod note;
mod request;
mod state;

pub use change::{Change, changes_of, end_of, hlc_before, hlc_of};
pub use note::{Note, NoteKind};
pub use request::{Request, Start, Wants, is_name, is_request};
pub use state::{Position, Role, STATE_KEY, State, Takeover, Wanted, settle, stream_of};

use crate::{
    ErrorReply,
    command::{Call, Keys, Run, Spec},
};
use bytes::Bytes;

/// The table has no stream.
pub const OFF: ErrorReply =
    ErrorReply::fixed("CHANGESOFF the table has no change stream: set spec.changes, or --changes of a standalone node");

/// A shard was asked for the stream as if it were a key.
pub const VIRTUAL: ErrorReply =
    ErrorReply::fixed("ERR __changes__ is the change stream: use XREAD, XRANGE or XINFO STREAM, outside transactions and scripts");

/// The row by which a node asks a leader for its log. Clients cannot name it, and the host answers it without evaluation.
pub static READ_LOG: Spec = Spec {
    name: "changes|log",
    arity: 3,
    flags: &["readonly"],
    keys: Keys::NONE,
    run: Run::Slot(|_, _| Err(OFF.into())),
    group: "server",
    since: "7.2.0",
    summary: "Returns applied entries of a shard's log.",
    subcommands: &[],
};

/// That call, for the shard of a slot.
pub fn read_log_call(slot: u16, question: Bytes) -> Call {
    Call::new(&READ_LOG, vec![Bytes::from_static(READ_LOG.name.as_bytes()), question, slot.to_string().into()])
}

/// Whether the leader's loop answers a call from what it knows of the stream.
pub fn is_for_host(call: &Call) -> bool {
    std::ptr::eq(call.spec, &raw const READ_LOG) || std::ptr::eq(call.spec, &raw const crate::command::mirror::REPORT)
}

//! A consumer of the [change stream](crate::format::change_stream): its requests, its events, and the call by which its node reads a leader's log.

mod event;
mod request;

pub use request::{Request, Start, Wants, is_request};

use crate::{
    command::{Call, Keys, Run, Spec},
    format::change_stream::OFF,
};
use bytes::Bytes;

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

//! `TIME`: the node's clock, in seconds since the Unix epoch and microseconds within the second.
//!
//! The clock that a node gives to evaluation counts milliseconds, so the last three digits are zeros.

use super::{Keys, Run, Spec};
use crate::{
    Failure, Reply,
    connection::session::{Node, Session},
};
use bytes::Bytes;

/// The row of TIME.
pub static SPEC: Spec = Spec {
    name: "time",
    arity: 1,
    flags: &["loading", "stale", "fast"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "server",
    since: "2.6.0",
    summary: "Returns the time of the node.",
    subcommands: &[],
};

fn evaluate(_: &[Bytes], _: &mut Session, node: &dyn Node) -> Result<Reply, Failure> {
    Ok(reply(node.now_ms()))
}

/// A time, as the command shows it.
pub(crate) fn reply(now_ms: u64) -> Reply {
    let parts = [now_ms / 1_000, now_ms % 1_000 * 1_000];
    Reply::Array(parts.map(|part| Reply::bulk(part.to_string())).to_vec())
}

//! `MULTI`: begins a transaction. The calls that follow wait for EXEC.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::{
        session::{Node, Session},
        transaction::Queue,
    },
};
use bytes::Bytes;

/// The row of MULTI.
pub static SPEC: Spec = Spec {
    name: "multi",
    arity: 1,
    flags: &["noscript", "loading", "stale", "fast", "allow_busy"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "transactions",
    since: "1.2.0",
    summary: "Starts a transaction.",
    subcommands: &[],
};

fn evaluate(_: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    if session.transaction.is_some() {
        return Err(ErrorReply::fixed("ERR MULTI calls can not be nested").into());
    }
    session.transaction = Some(Queue::default());
    Ok(Reply::OK)
}

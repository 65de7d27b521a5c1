//! `DISCARD`: ends a transaction, of which nothing is executed, and forgets what was watched.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::session::{Node, Session},
};
use bytes::Bytes;

/// The row of DISCARD.
pub static SPEC: Spec = Spec {
    name: "discard",
    arity: 1,
    flags: &["noscript", "loading", "stale", "fast", "allow_busy"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "transactions",
    since: "2.0.0",
    summary: "Discards a transaction.",
    subcommands: &[],
};

fn evaluate(_: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    session.transaction.take().ok_or(ErrorReply::fixed("ERR DISCARD without MULTI"))?;
    session.watched.clear();
    Ok(Reply::OK)
}

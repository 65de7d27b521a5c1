//! `UNWATCH`: forgets what was watched.

use super::{Keys, Run, Spec};
use crate::{
    Failure, Reply,
    connection::session::{Node, Session},
};
use bytes::Bytes;

/// The row of UNWATCH.
pub static SPEC: Spec = Spec {
    name: "unwatch",
    arity: 1,
    flags: &["noscript", "loading", "stale", "fast", "allow_busy"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "transactions",
    since: "2.2.0",
    summary: "Forgets the keys that were watched.",
    subcommands: &[],
};

fn evaluate(_: &[Bytes], session: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    session.watched.clear();
    Ok(Reply::OK)
}

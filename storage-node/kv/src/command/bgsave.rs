//! `BGSAVE [SCHEDULE]`: has nothing to do, since every write is on disk before its reply; for a backup, create a KVBackup.
//!
//! The reply is that of Redis: scripts look for it, and then wait until LASTSAVE has gone on.

use super::{Keys, Run, Spec};
use crate::{
    ErrorReply, Failure, Reply,
    connection::session::{Node, Session},
};
use bytes::Bytes;

/// The row of BGSAVE.
pub static SPEC: Spec = Spec {
    name: "bgsave",
    arity: -1,
    flags: &["admin", "noscript", "no_async_loading"],
    keys: Keys::NONE,
    run: Run::Connection(evaluate),
    group: "server",
    since: "1.0.0",
    summary: "Returns at once: everything is on disk.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], _: &mut Session, _: &dyn Node) -> Result<Reply, Failure> {
    match &arguments[1..] {
        [] => {}
        [word] if word.eq_ignore_ascii_case(b"schedule") => {}
        _ => return Err(ErrorReply::SYNTAX.into()),
    }
    Ok(Reply::Status("Background saving started"))
}

//! `FLUSHALL [ASYNC | SYNC]`: removes every key of every database, in every shard by one range effect, however many there are.

use super::{Keys, Merge, Run, Spec};
use crate::{ErrorReply, Failure, Reply, View};
use bytes::Bytes;

/// The row of FLUSHALL.
pub static SPEC: Spec = Spec {
    name: "flushall",
    arity: -1,
    flags: &["write"],
    keys: Keys::NONE,
    run: Run::EveryShard { evaluate, merge: Merge::AllOk },
    group: "server",
    since: "1.0.0",
    summary: "Removes every key of every database.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    check_mode(arguments)?;
    view.flush(None)?;
    Ok(Reply::OK)
}

/// Both words mean the same here: keys are gone at once, and their space comes back beside the commands that follow.
pub(super) fn check_mode(arguments: &[Bytes]) -> Result<(), ErrorReply> {
    match &arguments[1..] {
        [] => Ok(()),
        [word] if word.eq_ignore_ascii_case(b"async") || word.eq_ignore_ascii_case(b"sync") => Ok(()),
        _ => Err(ErrorReply::SYNTAX),
    }
}

//! `EVALSHA sha1 numkeys [key …] [argument …]`: runs a script that the node remembers by its hash.
//!
//! A shard gets EVAL in its place, from [`scripting::resolve`](crate::command::scripting::resolve). Where a shard sees a hash, the node knew no script for it.

use super::{Run, Spec, Split, eval::KEYS};
use crate::{ErrorReply, Failure, Reply, View, command::scripting};
use bytes::Bytes;

/// The row of EVALSHA.
pub static SPEC: Spec = Spec {
    name: "evalsha",
    arity: -3,
    flags: &["write", "denyoom", "noscript", "stale", "skip_monitor", "no_mandatory_keys"],
    keys: KEYS,
    run: Run::Keyed { evaluate: refuse, split: Split::Refuse },
    group: "scripting",
    since: "2.6.0",
    summary: "Runs a script by its SHA-1 digest.",
    subcommands: &[],
};

pub(super) fn refuse(arguments: &[Bytes], _: &mut View<'_>) -> Result<Reply, Failure> {
    const DIGITS: usize = 40;
    if arguments[1].len() == DIGITS {
        scripting::split_keys(&arguments[2..])?;
    }
    Err(ErrorReply::NO_SCRIPT.into())
}

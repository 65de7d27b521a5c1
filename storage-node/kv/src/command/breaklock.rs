//! `BREAKLOCK key`: ends a lock without its token, and returns its owner; nil if there is none. It is for people, after a holder has died.

use super::{Keys, Run, Spec, Split};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of BREAKLOCK.
pub static SPEC: Spec = Spec {
    name: "breaklock",
    arity: 2,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "generic",
    since: "7.2.0",
    summary: "Ends the lock on a key, whoever holds it. Only in Strata.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (lock_key, Some(lock)) = view.lock_of(&arguments[1])? else { return Ok(Reply::Null) };
    view.remove_side(lock_key, lock.expire_ms)?;
    view.note_side()?;
    Ok(Reply::Bulk(lock.bytes))
}

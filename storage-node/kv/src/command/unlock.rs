//! `UNLOCK key token`: releases a lock. The client that has waited longest gets it in the same entry.

use super::{Keys, Run, Spec, Split};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of UNLOCK.
pub static SPEC: Spec = Spec {
    name: "unlock",
    arity: 3,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "generic",
    since: "7.2.0",
    summary: "Releases the lock on a key. Only in Strata.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (lock_key, lock) = view.lock_of_token(&arguments[1], &arguments[2])?;
    view.remove_side(lock_key, lock.expire_ms)?;
    view.note_side()?;
    Ok(Reply::OK)
}

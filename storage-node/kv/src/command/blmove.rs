//! `BLMOVE source destination LEFT|RIGHT LEFT|RIGHT seconds`: LMOVE, which waits for an element.

use super::{
    Keys, Run, Spec, Split,
    lmove::{move_item, parse_side},
    waiting::{Timeout, check_seconds, or_wait},
};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of BLMOVE.
pub static SPEC: Spec = Spec {
    name: "blmove",
    arity: 6,
    flags: &["write", "denyoom", "blocking"],
    keys: Keys::TWO,
    run: Run::Keyed { evaluate, split: Split::Waits(Timeout::Last) },
    group: "list",
    since: "6.2.0",
    summary: "Moves an element from one list to another; waits for one.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (from, to) = (parse_side(&arguments[3])?, parse_side(&arguments[4])?);
    check_seconds(&arguments[5])?;
    Ok(or_wait(move_item(arguments, from, to, view)?, view))
}

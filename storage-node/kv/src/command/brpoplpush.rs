//! `BRPOPLPUSH source destination seconds`: the old name of BLMOVE from right to left.

use super::{
    Keys, Run, Spec, Split,
    lmove::move_item,
    waiting::{Timeout, check_seconds, or_wait},
};
use crate::{Failure, Reply, Side, View};
use bytes::Bytes;

/// The row of BRPOPLPUSH.
pub static SPEC: Spec = Spec {
    name: "brpoplpush",
    arity: 4,
    flags: &["write", "denyoom", "blocking"],
    keys: Keys::TWO,
    run: Run::Keyed { evaluate, split: Split::Waits(Timeout::Last) },
    group: "list",
    since: "2.2.0",
    summary: "Moves the last element of a list to the head of another; waits for one.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    check_seconds(&arguments[3])?;
    Ok(or_wait(move_item(arguments, Side::Right, Side::Left, view)?, view))
}

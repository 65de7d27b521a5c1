//! `SMEMBERS key`: every member of a set. A set too large for one reply is refused: SSCAN walks over it.

use super::{
    Keys, Run, Spec, Split,
    hgetall::{bulk, gather},
};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of SMEMBERS.
pub static SPEC: Spec = Spec {
    name: "smembers",
    arity: 2,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "set",
    since: "1.0.0",
    summary: "Returns all members of a set.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let set = view.load_set(&arguments[1])?;
    gather(&set, view, |member| bulk(member.name)).map(Reply::Set)
}

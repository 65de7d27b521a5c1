//! `ZINCRBY key increment member`: adds to the score of a member of a sorted set; one that is not there counts as 0.

use super::{Keys, Run, Spec, Split, zadd::add_score};
use crate::{ErrorReply, Failure, Reply, View, protocol::number};
use bytes::Bytes;

/// The row of ZINCRBY.
pub static SPEC: Spec = Spec {
    name: "zincrby",
    arity: 4,
    flags: &["write", "denyoom", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "sorted-set",
    since: "1.2.0",
    summary: "Adds to the score of a member of a sorted set.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let step = number::parse_float(&arguments[2]).ok_or(ErrorReply::NOT_A_FLOAT)?;
    add_score(&arguments[1], (step, &arguments[3]), view)
}

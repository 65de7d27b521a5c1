//! `DELIFEQ key value`: removes a key if it holds this string; 1 if it did. The command is Valkey's; Redis has `DELEX key IFEQ value`.

use super::{Keys, Run, Spec, Split};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of DELIFEQ.
pub static SPEC: Spec = Spec {
    name: "delifeq",
    arity: 3,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "string",
    since: "9.0.0",
    summary: "Deletes a key if it holds the given string. From Valkey.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let is_equal = view.load_string(&arguments[1])?.is_some_and(|(value, _)| value == arguments[2]);
    if is_equal {
        view.delete(&arguments[1])?;
    }
    Ok(Reply::from_bool(is_equal))
}

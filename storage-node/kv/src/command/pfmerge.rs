//! `PFMERGE destination [key …]`: adds to a HyperLogLog what was added to others.

use super::{Keys, Run, Spec, Split, pfadd::Stored};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of PFMERGE.
pub static SPEC: Spec = Spec {
    name: "pfmerge",
    arity: -2,
    flags: &["write", "denyoom"],
    keys: Keys::ALL,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hyperloglog",
    since: "2.8.9",
    summary: "Adds the elements of several HyperLogLogs to one.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let destination = Stored::load(&arguments[1], view)?;
    let mut merged = destination.sketch()?;
    for source in &arguments[2..] {
        merged.merge(&Stored::load(source, view)?.sketch()?);
    }
    destination.write(&arguments[1], merged, view)?;
    Ok(Reply::OK)
}

//! `PFCOUNT key [key …]`: about how many different elements were added to a HyperLogLog, or to any of several.
//!
//! Redis keeps the count in the string. Here a read is no write: it is estimated each time, unless a string that came from a Redis has it.

use super::{Keys, Run, Spec, Split, pfadd::Stored};
use crate::{Failure, Reply, View, format::hyperloglog::Union};
use bytes::Bytes;

/// The row of PFCOUNT.
pub static SPEC: Spec = Spec {
    name: "pfcount",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::ALL,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hyperloglog",
    since: "2.8.9",
    summary: "Estimates how many different elements were added to HyperLogLogs.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    if let [_, key] = arguments {
        return Ok(Reply::Integer(Stored::load(key, view)?.sketch()?.count() as i64));
    }
    let mut union = Union::default();
    for key in &arguments[1..] {
        union.add(&Stored::load(key, view)?.sketch()?);
    }
    Ok(Reply::Integer(union.count() as i64))
}

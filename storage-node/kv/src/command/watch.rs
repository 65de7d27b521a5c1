//! `WATCH key [key …]`: EXEC does nothing if one of these keys is written before it.
//!
//! The shard replies with the HLC of each key's last write, which the connection remembers; the client reads OK.

use super::{Keys, Run, Spec};
use crate::{Failure, Reply, View, connection::transaction::written};
use bytes::Bytes;

/// The row of WATCH.
pub static SPEC: Spec = Spec {
    name: "watch",
    arity: -2,
    flags: &["noscript", "loading", "stale", "fast", "allow_busy"],
    keys: Keys::ALL,
    run: Run::Watch(evaluate),
    group: "transactions",
    since: "2.2.0",
    summary: "Makes EXEC depend on keys that stay unchanged.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let written = arguments[1..].iter().map(|key| Ok(Reply::Integer(written(key, view)?.as_u64().cast_signed())));
    written.collect::<Result<_, Failure>>().map(Reply::Array)
}

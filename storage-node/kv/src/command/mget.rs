//! `MGET key [key …]`: the strings of keys, in their order; no value for a key that is absent or holds another type.

use super::{Keys, Merge, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View, limits};
use bytes::Bytes;

/// The row of MGET.
pub static SPEC: Spec = Spec {
    name: "mget",
    arity: -2,
    flags: &["readonly", "fast"],
    keys: Keys::ALL,
    run: Run::Keyed { evaluate, split: Split::PerShard(Merge::InKeyOrder) },
    group: "string",
    since: "1.0.0",
    summary: "Returns several string values.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let mut values = Vec::with_capacity(arguments.len() - 1);
    let mut bytes = 0;
    for key in &arguments[1..] {
        let record = view.load(key)?;
        let value = record.map_or(Ok(None), |record| view.read_string(key, &record))?;
        bytes += value.as_ref().map_or(0, Bytes::len);
        if bytes > limits::REPLY_BYTES_MAX {
            return Err(ErrorReply::REPLY_TOO_LARGE.into());
        }
        values.push(Reply::bulk_or_null(value));
    }
    Ok(Reply::Array(values))
}

//! `SETRANGE key offset value`: overwrites a part of a key's string, with zero bytes before it where it is too short; the new length is the
//! reply.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View, protocol::number, view::string_length};
use bytes::Bytes;

/// The row of SETRANGE.
pub static SPEC: Spec = Spec {
    name: "setrange",
    arity: 4,
    flags: &["write", "denyoom"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "string",
    since: "2.2.0",
    summary: "Overwrites a part of a string value.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (key, patch) = (&arguments[1], &arguments[3]);
    let offset = number::parse_integer(&arguments[2]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    let offset = u64::try_from(offset).map_err(|_| ErrorReply::fixed("ERR offset is out of range"))?;
    let record = view.load(key)?;
    let length = match &record {
        Some(record) if patch.is_empty() => string_length(record).ok_or(ErrorReply::WRONG_TYPE)?,
        None if patch.is_empty() => 0,
        _ => view.patch_string(key, record, offset as usize, patch)?,
    };
    Ok(Reply::Integer(length as i64))
}

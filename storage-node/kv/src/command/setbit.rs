//! `SETBIT key offset 0|1`: sets or clears a bit of a key's string, with zeros before it where the string is shorter; what it was is the reply.

use super::{
    Keys, Run, Spec, Split,
    getbit::{parse_offset, place, read_padded},
};
use crate::{ErrorReply, Failure, Reply, View, protocol::number, view::string_length};
use bytes::Bytes;

/// The row of SETBIT.
pub static SPEC: Spec = Spec {
    name: "setbit",
    arity: 4,
    flags: &["write", "denyoom"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "bitmap",
    since: "2.2.0",
    summary: "Sets or clears a bit of a string value.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NOT_A_BIT: ErrorReply = ErrorReply::fixed("ERR bit is not an integer or out of range");
    let key = &arguments[1];
    let (byte, mask) = place(parse_offset(&arguments[2])?);
    let bit = number::parse_integer(&arguments[3]).filter(|bit| matches!(bit, 0 | 1)).ok_or(NOT_A_BIT)?;
    let record = view.load(key)?;
    let old = read_padded(key, record.as_ref(), byte..byte + 1, view)?[0];
    let new = if bit == 1 { old | mask } else { old & !mask };
    let is_behind = byte >= record.as_ref().and_then(string_length).unwrap_or(0);
    // As in Redis 7.2, a bit that stays what it was is no write.
    if old != new || is_behind {
        view.patch_string(key, record, byte, &[new])?;
    }
    Ok(Reply::from_bool(old & mask != 0))
}

//! `DIGEST key`: the 64-bit XXH3 hash of a string, as 16 hexadecimal digits. SET and DELEX can compare it instead of a long value.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View, format::record::Record, view::string_length};
use bytes::Bytes;
use xxhash_rust::xxh3::Xxh3Default;

/// The row of DIGEST.
pub static SPEC: Spec = Spec {
    name: "digest",
    arity: 2,
    flags: &["readonly", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "string",
    since: "8.4.0",
    summary: "Returns a hash of a string value.",
    subcommands: &[],
};

/// The number of digits in a digest.
pub(super) const DIGITS: usize = 16;

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let Some(record) = view.load(&arguments[1])? else { return Ok(Reply::Null) };
    Ok(Reply::Bulk(of(&arguments[1], &record, view)?.into()))
}

/// The digest of the string that a key's record holds, in lower case. It is read in parts, since it may be longer than a reply.
pub(super) fn of(key: &[u8], record: &Record, view: &View<'_>) -> Result<String, Failure> {
    const PART_BYTES: usize = 1 << 20;
    let (length, mut hasher) = (string_length(record).ok_or(ErrorReply::WRONG_TYPE)?, Xxh3Default::new());
    for begin in (0..length).step_by(PART_BYTES) {
        hasher.update(&view.read_range(key, record, begin..length.min(begin + PART_BYTES))?);
    }
    Ok(format!("{:0DIGITS$x}", hasher.digest()))
}

//! `DIGEST key`: the 64-bit XXH3 hash of a string, as 16 hexadecimal digits. SET and DELEX can compare it instead of a long value.

use super::{Keys, Run, Spec, Split};
use crate::{Failure, Reply, View};
use bytes::Bytes;
use xxhash_rust::xxh3::xxh3_64;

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
    Ok(view.load_string(&arguments[1])?.map_or(Reply::Null, |(value, _)| Reply::Bulk(of(&value).into())))
}

/// The digest of a value, in lower case.
pub(super) fn of(value: &[u8]) -> String {
    format!("{:0DIGITS$x}", xxh3_64(value))
}

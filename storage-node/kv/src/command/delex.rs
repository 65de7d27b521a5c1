//! `DELEX key [IFEQ value | IFNE value | IFDEQ digest | IFDNE digest]`: removes a key if its string passes a comparison; 1 if it did.
//!
//! Without a comparison it removes a key of any type. SET takes the same [`Comparison`]s.

use super::{Keys, Run, Spec, Split, digest};
use crate::{ErrorReply, Failure, Reply, View, format::record::Record, view::string_length};
use bytes::Bytes;

/// The row of DELEX.
pub static SPEC: Spec = Spec {
    name: "delex",
    arity: -2,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "string",
    since: "8.4.0",
    summary: "Deletes a key if its value or digest passes a comparison.",
    subcommands: &[],
};

/// How a stored string is compared with an operand.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Comparison {
    /// Whether the operand is a digest rather than a value.
    by_digest: bool,
    /// Whether equality passes. If not, a missing key passes too.
    pub(super) wants_equal: bool,
}

impl Comparison {
    /// The comparison that an option names, in any case.
    pub(super) fn parse(word: &[u8]) -> Option<Comparison> {
        let (by_digest, wants_equal) = match word.to_ascii_uppercase().as_slice() {
            b"IFEQ" => (false, true),
            b"IFNE" => (false, false),
            b"IFDEQ" => (true, true),
            b"IFDNE" => (true, false),
            _ => return None,
        };
        Some(Comparison { by_digest, wants_equal })
    }

    /// Whether the string of a key's record passes. A digest of the wrong length is refused; as in Redis, its digits are not checked.
    pub(super) fn passes(self, key: &[u8], record: &Record, operand: &[u8], view: &View<'_>) -> Result<bool, Failure> {
        const NO_DIGEST: ErrorReply = ErrorReply::fixed("ERR must be exactly 16 hexadecimal characters");
        let length = string_length(record).ok_or(ErrorReply::WRONG_TYPE)?;
        let is_equal = match self.by_digest {
            true if operand.len() != digest::DIGITS => return Err(NO_DIGEST.into()),
            true => operand.eq_ignore_ascii_case(digest::of(key, record, view)?.as_bytes()),
            false => length == operand.len() && view.read_range(key, record, 0..length)? == operand,
        };
        Ok(is_equal == self.wants_equal)
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NO_STRING: ErrorReply = ErrorReply::fixed("ERR Key should be of string type if conditions are specified");
    const NO_COMPARISON: ErrorReply = ErrorReply::fixed("ERR Invalid condition. Use IFEQ, IFNE, IFDEQ, or IFDNE");
    let key = &arguments[1];
    let condition = match &arguments[2..] {
        [] => None,
        [word, operand] => Some((word, operand)),
        _ => return Err(ErrorReply::wrong_arity(SPEC.name).into()),
    };
    let Some(record) = view.load(key)? else { return Ok(Reply::from_bool(false)) };
    if let Some((word, operand)) = condition {
        string_length(&record).ok_or(NO_STRING)?;
        if !Comparison::parse(word).ok_or(NO_COMPARISON)?.passes(key, &record, operand, view)? {
            return Ok(Reply::from_bool(false));
        }
    }
    view.delete(key)?;
    Ok(Reply::from_bool(true))
}

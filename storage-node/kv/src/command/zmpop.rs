//! `ZMPOP numkeys key [key …] MIN | MAX [COUNT count]`: removes the members with the lowest or highest scores of the first sorted set that has any, one if no count is given.
//!
//! The reply is the key, and the members with their scores; no array where all sets are empty.

use super::{Keys, Run, Spec, Split, zpopmin::pop};
use crate::{ErrorReply, Failure, Reply, View, protocol::number};
use bytes::Bytes;

/// The row of ZMPOP.
pub static SPEC: Spec = Spec {
    name: "zmpop",
    arity: -4,
    flags: &["write"],
    keys: Keys::COUNTED,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "sorted-set",
    since: "7.0.0",
    summary: "Removes and returns members of the first sorted set that has any.",
    subcommands: &[],
};

pub(super) fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NO_KEYS: ErrorReply = ErrorReply::fixed("ERR numkeys should be greater than 0");
    const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR count should be greater than 0");
    let positive = |text: &[u8]| number::parse_integer(text).and_then(|number| u64::try_from(number).ok()).filter(|number| *number > 0);
    let keys = positive(&arguments[1]).ok_or(NO_KEYS)?;
    let (keys, options) = usize::try_from(keys).ok().and_then(|keys| arguments[2..].split_at_checked(keys)).ok_or(ErrorReply::SYNTAX)?;
    let [end, options @ ..] = options else { return Err(ErrorReply::SYNTAX.into()) };
    let is_highest = match end.to_ascii_uppercase().as_slice() {
        b"MIN" => false,
        b"MAX" => true,
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    let count = match options {
        [] => 1,
        [word, count, rest @ ..] if word.eq_ignore_ascii_case(b"count") => {
            let count = positive(count).ok_or(NO_COUNT)?;
            if rest.is_empty() { count } else { return Err(ErrorReply::SYNTAX.into()) }
        }
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    for key in keys {
        let set = view.load_sorted_set(key)?;
        if set.is_empty() {
            continue;
        }
        let popped = pop(key, set, count, is_highest, view)?;
        let pairs = popped.into_iter().map(|(member, score)| Reply::Array(vec![Reply::Bulk(member), Reply::Double(score)]));
        return Ok(Reply::Array(vec![Reply::Bulk(key.clone()), Reply::Array(pairs.collect())]));
    }
    Ok(Reply::NullArray)
}

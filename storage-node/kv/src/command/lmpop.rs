//! `LMPOP numkeys key [key …] LEFT|RIGHT [COUNT count]`: removes elements from an end of the first list that has some, and replies with its key and the elements.

use super::{Keys, Run, Spec, Split, lmove::parse_side, lpop::take};
use crate::{ErrorReply, Failure, Reply, View, protocol::number};
use bytes::Bytes;

/// The row of LMPOP.
pub static SPEC: Spec = Spec {
    name: "lmpop",
    arity: -4,
    flags: &["write"],
    keys: Keys::COUNTED,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "list",
    since: "7.0.0",
    summary: "Removes and returns elements at an end of the first of several lists that has some.",
    subcommands: &[],
};

pub(super) fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NO_KEYS: ErrorReply = ErrorReply::fixed("ERR numkeys should be greater than 0");
    const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR count should be greater than 0");
    let positive = |text: &[u8]| number::parse_integer(text).and_then(|number| u64::try_from(number).ok()).filter(|number| *number > 0);
    let keys = positive(&arguments[1]).ok_or(NO_KEYS)?;
    let behind = arguments[2..].split_at_checked(usize::try_from(keys).unwrap_or(usize::MAX));
    let Some((keys, [side, options @ ..])) = behind else { return Err(ErrorReply::SYNTAX.into()) };
    let side = parse_side(side)?;
    let (count, rest) = match options {
        [word, count, rest @ ..] if word.eq_ignore_ascii_case(b"count") => (positive(count).ok_or(NO_COUNT)?, rest),
        _ => (1, options),
    };
    if !rest.is_empty() {
        return Err(ErrorReply::SYNTAX.into());
    }
    for key in keys {
        let mut list = view.load_list(key)?;
        if !list.is_empty() {
            let taken = take(key, &mut list, side, count, view)?;
            return Ok(Reply::Array(vec![Reply::Bulk(key.clone()), Reply::Array(taken)]));
        }
    }
    Ok(Reply::NullArray)
}

//! `LPOP key [count]`: removes elements from the head of a list, and replies with them in that order: one, or with `count` an array of up to so many.
//!
//! RPOP takes them from the tail. A pop reads and deletes what it takes, and never looks for where the list begins.

use super::{Keys, Run, Spec, Split, lrange::gather};
use crate::{ErrorReply, Failure, Members, Reply, Side, View, protocol::number};
use bytes::Bytes;

/// The row of LPOP.
pub static SPEC: Spec = Spec {
    name: "lpop",
    arity: -2,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate: |arguments, view| pop(arguments, Side::Left, view), split: Split::Refuse },
    group: "list",
    since: "1.0.0",
    summary: "Removes and returns elements at the head of a list.",
    subcommands: &[],
};

/// Removes elements from an end.
pub(super) fn pop(arguments: &[Bytes], side: Side, view: &mut View<'_>) -> Result<Reply, Failure> {
    const OUT_OF_RANGE: ErrorReply = ErrorReply::fixed("ERR value is out of range, must be positive");
    let key = &arguments[1];
    let count = match &arguments[2..] {
        [] => None,
        [count] => Some(number::parse_integer(count).and_then(|count| u64::try_from(count).ok()).ok_or(OUT_OF_RANGE)?),
        _ => return Err(ErrorReply::wrong_arity(if side == Side::Left { "lpop" } else { "rpop" }).into()),
    };
    let mut list = view.load_list(key)?;
    if list.is_empty() {
        return Ok(if count.is_some() { Reply::NullArray } else { Reply::Null });
    }
    let mut taken = take(key, &mut list, side, count.unwrap_or(1), view)?;
    Ok(if count.is_some() { Reply::Array(taken) } else { taken.pop().unwrap_or(Reply::Null) })
}

/// Removes up to `count` elements from an end of the list of a key, in the order that they come.
pub(super) fn take(key: &[u8], list: &mut Members, side: Side, count: u64, view: &mut View<'_>) -> Result<Vec<Reply>, Failure> {
    let count = count.min(list.len());
    let taken = gather(list, side, 0, count, view)?;
    if count > 0 {
        view.drop_items(list, side, count)?;
        view.put_members(key, list)?;
    }
    Ok(taken)
}

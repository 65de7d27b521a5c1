//! `LRANGE key start stop`: the elements of a list from one index to another, both included, negative ones from the end.

use super::{Keys, Run, Spec, Split, hgetall::bulk};
use crate::{ErrorReply, Failure, Members, Reply, Side, View, protocol::number};
use bytes::Bytes;
use std::ops::{ControlFlow, Range};

/// The row of LRANGE.
pub static SPEC: Spec = Spec {
    name: "lrange",
    arity: 4,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "list",
    since: "1.0.0",
    summary: "Returns elements of a list within a range.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let ends = parse_ends(&arguments[2..])?;
    let list = view.load_list(&arguments[1])?;
    let Range { start, end } = range_of(ends, list.len());
    gather(&list, Side::Left, start, end - start, view).map(Reply::Array)
}

/// The two indexes of a range, as they are given.
pub(super) fn parse_ends(arguments: &[Bytes]) -> Result<(i64, i64), ErrorReply> {
    let index = |text| number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER);
    Ok((index(&arguments[0])?, index(&arguments[1])?))
}

/// The indexes that lie between two ends, in a list of some length; `0..0` if there are none.
pub(super) fn range_of((start, stop): (i64, i64), length: u64) -> Range<u64> {
    let index = |index: i64| if index < 0 { index.saturating_add(length as i64) } else { index };
    let (start, end) = (index(start).max(0) as u64, index(stop).saturating_add(1).max(0) as u64);
    if start < end.min(length) { start..end.min(length) } else { 0..0 }
}

/// Up to `count` elements from one end towards the other, without the first `skipped` ones.
pub(super) fn gather(list: &Members, side: Side, skipped: u64, count: u64, view: &View<'_>) -> Result<Vec<Reply>, Failure> {
    let (mut found, mut bytes) = (Vec::new(), 0);
    if count == 1 {
        // An element alone is looked up, which costs less than a walk.
        let index = if side == Side::Left { Some(skipped) } else { list.len().checked_sub(skipped + 1) };
        let element = index.map(|index| view.item(list, index)).transpose()?.flatten();
        return Ok(element.into_iter().map(Reply::Bulk).collect());
    }
    if count > 0 {
        view.scan_items(list, side, skipped, &mut |_, element| {
            bytes += element.len() + size_of::<Reply>();
            found.push(bulk(element));
            let is_last = found.len() as u64 == count || !view.may_keep(bytes);
            if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
    }
    if view.may_keep(bytes) { Ok(found) } else { Err(ErrorReply::REPLY_TOO_LARGE.into()) }
}

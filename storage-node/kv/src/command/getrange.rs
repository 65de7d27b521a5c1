//! `GETRANGE key start end`: a part of a key's string, both ends included; negative ones count from the end.
//!
//! SUBSTR is its old name.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, View, protocol::number, view::string_length};
use bytes::Bytes;
use std::ops::Range;

/// The row of GETRANGE.
pub static SPEC: Spec = Spec {
    name: "getrange",
    arity: 4,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "string",
    since: "2.4.0",
    summary: "Returns a part of a string value.",
    subcommands: &[],
};

pub(super) fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let start = number::parse_integer(&arguments[2]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    let end = number::parse_integer(&arguments[3]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    let Some(record) = view.load(&arguments[1])? else { return Ok(Reply::Bulk(Bytes::new())) };
    let length = string_length(&record).ok_or(ErrorReply::WRONG_TYPE)?;
    Ok(Reply::Bulk(view.read_range(&arguments[1], &record, part(length, start, end))?))
}

/// The part between two ends, as clients give them.
pub(super) fn part(length: usize, start: i64, end: i64) -> Range<usize> {
    // Redis: two negative ends that cross are nothing, even where both lie before the first byte.
    if start < 0 && end < 0 && start > end { 0..0 } else { between(length, start, end) }
}

/// The same, but that two negative ends before the first byte are that byte, whatever their order.
pub(super) fn between(length: usize, start: i64, end: i64) -> Range<usize> {
    let length = length as i64;
    let place = |index: i64| if index < 0 { index.saturating_add(length) } else { index };
    let (start, end) = (place(start).max(0), place(end).max(0).min(length - 1));
    if start > end || length == 0 { 0..0 } else { start as usize..end as usize + 1 }
}

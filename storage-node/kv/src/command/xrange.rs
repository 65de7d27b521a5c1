//! `XRANGE key start end [COUNT count]`: entries of a stream from one id to another, both included, or not where `(` is before them. `-` and `+` are the least and the
//! greatest id, and a time alone means all ids of that time.
//!
//! XREVRANGE takes the end first, and gives the entries in reverse order.

use super::{Keys, Run, Spec, Split, hgetall::bulk};
use crate::{ErrorReply, Failure, Members, Reply, StreamId, View, protocol::number};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of XRANGE.
pub static SPEC: Spec = Spec {
    name: "xrange",
    arity: -4,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate: |arguments, view| range(arguments, false, view), split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Returns entries of a stream within a range of ids.",
    subcommands: &[],
};

pub(super) const INVALID_ID: ErrorReply = ErrorReply::fixed("ERR Invalid stream ID specified as stream command argument");

/// An id, whose number may be missing.
pub(crate) fn parse_id(text: &[u8], missing_number: u64) -> Result<StreamId, ErrorReply> {
    StreamId::parse(text, missing_number).ok_or(INVALID_ID)
}

/// Ids, all of them read before anything is done with the first.
pub(super) fn parse_ids(words: &[Bytes]) -> Result<Vec<StreamId>, ErrorReply> {
    words.iter().map(|word| parse_id(word, 0)).collect()
}

/// The first id of a range.
pub(crate) fn parse_start(text: &[u8]) -> Result<StreamId, ErrorReply> {
    const NO_START: ErrorReply = ErrorReply::fixed("ERR invalid start ID for the interval");
    let (id, is_left_out) = parse_end_of_range(text, 0)?;
    if is_left_out { id.next().ok_or(NO_START) } else { Ok(id) }
}

/// The last id of a range.
pub(crate) fn parse_end(text: &[u8]) -> Result<StreamId, ErrorReply> {
    const NO_END: ErrorReply = ErrorReply::fixed("ERR invalid end ID for the interval");
    let (id, is_left_out) = parse_end_of_range(text, u64::MAX)?;
    if is_left_out { id.previous().ok_or(NO_END) } else { Ok(id) }
}

fn parse_end_of_range(text: &[u8], missing_number: u64) -> Result<(StreamId, bool), ErrorReply> {
    match text {
        b"-" => Ok((StreamId::ZERO, false)),
        b"+" => Ok((StreamId::MAX, false)),
        [b'(', id @ ..] if !id.is_empty() => Ok((parse_id(id, missing_number)?, true)),
        id => Ok((parse_id(id, missing_number)?, false)),
    }
}

/// Evaluates XRANGE or XREVRANGE.
pub(super) fn range(arguments: &[Bytes], is_reversed: bool, view: &mut View<'_>) -> Result<Reply, Failure> {
    let (start, end) = if is_reversed { (&arguments[3], &arguments[2]) } else { (&arguments[2], &arguments[3]) };
    let (start, end) = (parse_start(start)?, parse_end(end)?);
    let count = parse_options(&arguments[4..])?;
    let Some(stream) = view.load_stream(&arguments[1])? else { return Ok(Reply::Array(Vec::new())) };
    if count == Some(0) {
        return Ok(Reply::NullArray);
    }
    let entries = gather(&stream, (start, end), is_reversed, count.unwrap_or(u64::MAX), view)?;
    Ok(Reply::Array(entries.into_iter().map(|(_, entry)| entry).collect()))
}

/// The count among the words behind the range.
pub(crate) fn parse_options(mut rest: &[Bytes]) -> Result<Option<u64>, ErrorReply> {
    let mut count = None;
    while let [word, number, after @ ..] = rest
        && word.eq_ignore_ascii_case(b"count")
    {
        (count, rest) = (Some(parse_count(number)?), after);
    }
    if rest.is_empty() { Ok(count) } else { Err(ErrorReply::SYNTAX) }
}

/// How many entries are wanted at most; a negative number is none.
pub(super) fn parse_count(text: &[u8]) -> Result<u64, ErrorReply> {
    let count = number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    Ok(u64::try_from(count).unwrap_or(0))
}

/// An entry as all replies show it: its id, and its fields and values.
pub(super) fn show(id: StreamId, fields: &[&[u8]]) -> Reply {
    Reply::Array(vec![show_id(id), Reply::Array(fields.iter().map(|field| bulk(field)).collect())])
}

pub(super) fn show_id(id: StreamId) -> Reply {
    Reply::bulk(id.to_string())
}

/// Up to `count` entries from one id to another, both included, or in reverse order.
pub(super) fn gather(
    stream: &Members,
    ids: (StreamId, StreamId),
    is_reversed: bool,
    count: u64,
    view: &View<'_>,
) -> Result<Vec<(StreamId, Reply)>, Failure> {
    let (mut found, mut bytes) = (Vec::new(), 0);
    if count > 0 {
        view.scan_entries(stream, ids, is_reversed, &mut |id, fields| {
            let entry = show(id, fields);
            bytes += entry.size();
            found.push((id, entry));
            let is_last = found.len() as u64 == count || !view.may_keep(bytes);
            if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
        })?;
    }
    if view.may_keep(bytes) { Ok(found) } else { Err(ErrorReply::REPLY_TOO_LARGE.into()) }
}

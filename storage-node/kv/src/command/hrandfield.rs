//! `HRANDFIELD key [count [WITHVALUES]]`: fields of a hash, drawn at random: one; up to `count` different ones; or `-count`, each drawn anew.
//!
//! Each field has the same chance: see [`crate::view::draw`]. Who asks for all of them gets them in the order of HGETALL.

use super::{Keys, Run, Spec, Split, hgetall::gather};
use crate::{
    ErrorReply, Failure, Members, Reply, View,
    format::record::Kind,
    protocol::number,
    view::draw::{self, Drawn},
};
use bytes::Bytes;

/// The row of HRANDFIELD.
pub static SPEC: Spec = Spec {
    name: "hrandfield",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hash",
    since: "6.2.0",
    summary: "Returns random fields of a hash.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const TOO_MANY: ErrorReply = ErrorReply::fixed("ERR value is out of range");
    let Some(count) = arguments.get(2) else {
        let hash = view.load_hash(&arguments[1])?;
        return Ok(Reply::bulk_or_null(draw(&hash, -1, view)?.into_iter().next().map(|(field, _)| field)));
    };
    let count = parse_count(count)?;
    let with_values = match &arguments[3..] {
        [] => false,
        [word] if word.eq_ignore_ascii_case(b"withvalues") => true,
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    if with_values && count.unsigned_abs() > i64::MAX as u64 / 2 {
        return Err(TOO_MANY.into());
    }
    let hash = view.load_hash(&arguments[1])?;
    let drawn = draw(&hash, count, view)?.into_iter().map(|(field, value)| (Reply::Bulk(field), Reply::Bulk(value)));
    Ok(if with_values { Reply::Pairs(drawn.collect()) } else { Reply::Array(drawn.map(|(field, _)| field).collect()) })
}

/// How many to draw. There is no positive number for the least one.
pub(super) fn parse_count(count: &[u8]) -> Result<i64, ErrorReply> {
    const OUT_OF_RANGE: ErrorReply =
        ErrorReply::fixed("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807");
    let count = number::parse_integer(count).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    if count == i64::MIN { Err(OUT_OF_RANGE) } else { Ok(count) }
}

/// `count` different fields of a hash with their values, or members of a set or sorted set; or `-count` with repeats.
pub(super) fn draw(members: &Members, count: i64, view: &View<'_>) -> Result<Vec<Drawn>, Failure> {
    if u64::try_from(count).is_ok_and(|count| count >= members.len()) && members.kind() != Kind::SortedSet {
        return gather(members, view, |field| (Bytes::copy_from_slice(field.name), Bytes::copy_from_slice(field.value)));
    }
    draw::draw(members, count, view)
}

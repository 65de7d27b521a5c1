//! `BITPOS key 0|1 [start [end [BYTE | BIT]]]`: the place of the first bit of a key's string, or of a part of it, that is set or not; -1 where there is none.
//!
//! Behind a string there are bits that are not set: the first one of them is the answer where no end is given. It reads no further than it must.

use super::{
    Keys, Run, Spec, Split,
    bitcount::{Unit, parse_unit},
    getrange::between,
};
use crate::{ErrorReply, Failure, Reply, View, format::record::Record, protocol::number, view::string_length};
use bytes::Bytes;
use std::ops::{ControlFlow, Range};

/// The row of BITPOS.
pub static SPEC: Spec = Spec {
    name: "bitpos",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "bitmap",
    since: "2.8.7",
    summary: "Returns the place of the first bit that is set, or not set, in a string value.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NOT_A_BIT: ErrorReply = ErrorReply::fixed("ERR The bit argument must be 1 or 0.");
    let parse = |text: &[u8]| number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER);
    let key = &arguments[1];
    let is_set = match parse(&arguments[2])? {
        0 => false,
        1 => true,
        _ => return Err(NOT_A_BIT.into()),
    };
    // As in Redis 7.2, an absent key is an answer, whatever follows the bit.
    let Some(record) = view.load(key)? else { return Ok(Reply::Integer(if is_set { -1 } else { 0 })) };
    let length = string_length(&record).ok_or(ErrorReply::WRONG_TYPE)?;
    let (start, end, unit) = match &arguments[3..] {
        [] => (0, -1, Unit::Bytes),
        [start] => (parse(start)?, -1, Unit::Bytes),
        [start, end, unit @ ..] if unit.len() <= 1 => {
            let start = parse(start)?;
            let unit = parse_unit(unit)?;
            (start, parse(end)?, unit)
        }
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    let bits = if unit == Unit::Bits {
        between(length * 8, start, end)
    } else {
        let bytes = between(length, start, end);
        bytes.start * 8..bytes.end * 8
    };
    if let Some(found) = find(key, &record, is_set, &bits, view)? {
        return Ok(Reply::Integer(if found < bits.end { found as i64 } else { -1 }));
    }
    let is_open = arguments.len() < 5 && !bits.is_empty();
    Ok(Reply::Integer(if is_open && !is_set { bits.end as i64 } else { -1 }))
}

/// The first bit that is set, or not, from the beginning of a range up to the end of its last byte.
fn find(key: &[u8], record: &Record, is_set: bool, bits: &Range<usize>, view: &View<'_>) -> Result<Option<usize>, Failure> {
    let bytes = bits.start / 8..bits.end.div_ceil(8);
    let (mut found, mut passed) = (None, bytes.start);
    view.scan_string(key, record, bytes.clone(), &mut |offset, part| {
        if !is_set && offset > passed {
            return ControlFlow::Break(());
        }
        // What is looked for is set here, and what lies before the range is not.
        let wanted = |(place, byte): (usize, &u8)| {
            let byte = if is_set { *byte } else { !byte };
            let byte = if place == bytes.start { byte & 0xff >> (bits.start % 8) } else { byte };
            (byte != 0).then(|| place * 8 + byte.leading_zeros() as usize)
        };
        (found, passed) = ((offset..).zip(part).find_map(wanted), offset + part.len());
        if found.is_some() { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    // What is not stored is zeros.
    Ok(found.or((!is_set && passed < bytes.end).then(|| bits.start.max(passed * 8))))
}

//! `BITCOUNT key [start end [BYTE | BIT]]`: the number of bits that are set in a key's string, or in a part of it.
//!
//! Both ends are included, and negative ones count from the end, as those of GETRANGE.

use super::{Keys, Run, Spec, Split, getrange::part};
use crate::{ErrorReply, Failure, Reply, View, protocol::number, view::string_length};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of BITCOUNT.
pub static SPEC: Spec = Spec {
    name: "bitcount",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "bitmap",
    since: "2.6.0",
    summary: "Counts the bits that are set in a string value.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let key = &arguments[1];
    // As in Redis 7.2, an absent key is an answer, whatever follows it.
    let Some(record) = view.load(key)? else { return Ok(Reply::Integer(0)) };
    let length = string_length(&record).ok_or(ErrorReply::WRONG_TYPE)?;
    let parse = |text: &[u8]| number::parse_integer(text).ok_or(ErrorReply::NOT_AN_INTEGER);
    let bits = match &arguments[2..] {
        [] => 0..length * 8,
        [start, end, unit @ ..] if unit.len() <= 1 => {
            let (start, end) = (parse(start)?, parse(end)?);
            // Redis does not look at the unit then.
            if start < 0 && end < 0 && start > end {
                return Ok(Reply::Integer(0));
            }
            if parse_unit(unit)? == Unit::Bits {
                part(length * 8, start, end)
            } else {
                let bytes = part(length, start, end);
                bytes.start * 8..bytes.end * 8
            }
        }
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    let (mut count, bytes) = (0, bits.start / 8..bits.end.div_ceil(8));
    view.scan_string(key, &record, bytes.clone(), &mut |offset, part| {
        count += part.iter().map(|byte| u64::from(byte.count_ones())).sum::<u64>();
        // The first and the last byte may have bits that are not meant.
        if let Some(first) = part.first().filter(|_| offset == bytes.start) {
            count -= u64::from((first & !(0xff >> (bits.start % 8))).count_ones());
        }
        if let Some(last) = part.last().filter(|_| offset + part.len() == bytes.end) {
            count -= u64::from((last & (0xff_u8.checked_shr((bits.end - 1) as u32 % 8 + 1).unwrap_or(0))).count_ones());
        }
        ControlFlow::Continue(())
    })?;
    Ok(Reply::Integer(count as i64))
}

/// What the ends of a range count.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Unit {
    Bytes,
    Bits,
}

/// Reads the word behind a range, if there is one.
pub(super) fn parse_unit(words: &[Bytes]) -> Result<Unit, ErrorReply> {
    match words {
        [] => Ok(Unit::Bytes),
        [word] if word.eq_ignore_ascii_case(b"byte") => Ok(Unit::Bytes),
        [word] if word.eq_ignore_ascii_case(b"bit") => Ok(Unit::Bits),
        _ => Err(ErrorReply::SYNTAX),
    }
}

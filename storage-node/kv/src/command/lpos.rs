//! `LPOS key element [RANK rank] [COUNT count] [MAXLEN length]`: the index of the first element that equals `element`, or with COUNT an array of up to so many, 0 for all.
//!
//! A RANK of 2 begins with the second match; a negative one looks from the end. MAXLEN is how many elements are compared.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Reply, Side, View, protocol::number};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of LPOS.
pub static SPEC: Spec = Spec {
    name: "lpos",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "list",
    since: "6.0.6",
    summary: "Returns the indexes of elements of a list by their value.",
    subcommands: &[],
};

struct Options {
    rank: i64,
    /// 0 for all.
    count: Option<u64>,
    /// 0 for all.
    compared: u64,
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (element, options) = (&arguments[2], parse_options(&arguments[3..])?);
    let list = view.load_list(&arguments[1])?;
    let side = if options.rank < 0 { Side::Right } else { Side::Left };
    let (mut skipped, mut passed, mut found) = (options.rank.unsigned_abs() - 1, 0, Vec::new());
    let wanted = options.count.unwrap_or(1);
    view.scan_items(&list, side, 0, &mut |_, value| {
        if value == element && skipped > 0 {
            skipped -= 1;
        } else if value == element {
            found.push(Reply::Integer(if side == Side::Left { passed } else { list.len() as i64 - 1 - passed }));
        }
        passed += 1;
        let is_full = found.len() as u64 == wanted && wanted > 0 || !view.may_keep(found.len() * size_of::<Reply>());
        if is_full || passed as u64 == options.compared { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    if !view.may_keep(found.len() * size_of::<Reply>()) {
        return Err(ErrorReply::REPLY_TOO_LARGE.into());
    }
    Ok(if options.count.is_some() { Reply::Array(found) } else { found.pop().unwrap_or(Reply::Null) })
}

fn parse_options(words: &[Bytes]) -> Result<Options, ErrorReply> {
    const NO_RANK: ErrorReply = ErrorReply::fixed(
        "ERR RANK can't be zero: use 1 to start from the first match, 2 from the second ... or use negative to start from the end of the list",
    );
    const OUT_OF_RANGE: ErrorReply =
        ErrorReply::fixed("ERR value is out of range, value must between -9223372036854775807 and 9223372036854775807");
    const NEGATIVE_COUNT: ErrorReply = ErrorReply::fixed("ERR COUNT can't be negative");
    const NEGATIVE_LENGTH: ErrorReply = ErrorReply::fixed("ERR MAXLEN can't be negative");
    let natural = |text: &[u8]| number::parse_integer(text).and_then(|number| u64::try_from(number).ok());
    let mut options = Options { rank: 1, count: None, compared: 0 };
    for pair in words.chunks(2) {
        let [word, value] = pair else { return Err(ErrorReply::SYNTAX) };
        match word.to_ascii_uppercase().as_slice() {
            b"RANK" => options.rank = number::parse_integer(value).ok_or(ErrorReply::NOT_AN_INTEGER)?,
            b"COUNT" => options.count = Some(natural(value).ok_or(NEGATIVE_COUNT)?),
            b"MAXLEN" => options.compared = natural(value).ok_or(NEGATIVE_LENGTH)?,
            _ => return Err(ErrorReply::SYNTAX),
        }
        match options.rank {
            0 => return Err(NO_RANK),
            i64::MIN => return Err(OUT_OF_RANGE),
            _ => {}
        }
    }
    Ok(options)
}

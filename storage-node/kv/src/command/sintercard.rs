//! `SINTERCARD numkeys key [key …] [LIMIT limit]`: the number of members that all of the sets have.
//!
//! It stops counting at the limit; 0 is none.

use super::{
    Keys, Run, Spec, Split,
    sinter::{load_sets, scan_intersection},
};
use crate::{ErrorReply, Failure, Reply, View, protocol::number};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of SINTERCARD.
pub static SPEC: Spec = Spec {
    name: "sintercard",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::COUNTED,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "set",
    since: "7.0.0",
    summary: "Counts the members of the intersection of several sets.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const NO_KEYS: ErrorReply = ErrorReply::fixed("ERR numkeys should be greater than 0");
    const TOO_FEW: ErrorReply = ErrorReply::fixed("ERR Number of keys can't be greater than number of args");
    let count = number::parse_integer(&arguments[1]).and_then(|count| usize::try_from(count).ok()).filter(|count| *count > 0);
    let (keys, options) = arguments[2..].split_at_checked(count.ok_or(NO_KEYS)?).ok_or(TOO_FEW)?;
    let limit = parse_limit(options)?;
    let sets = load_sets(keys, view)?;
    let mut found = 0;
    scan_intersection(&sets, view, &mut |_| {
        found += 1;
        Ok(if found == limit { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    Ok(Reply::Integer(found))
}

fn parse_limit(words: &[Bytes]) -> Result<i64, ErrorReply> {
    const NEGATIVE: ErrorReply = ErrorReply::fixed("ERR LIMIT can't be negative");
    let mut limit = 0;
    for pair in words.chunks(2) {
        match pair {
            [word, number] if word.eq_ignore_ascii_case(b"limit") => {
                limit = number::parse_integer(number).filter(|limit| *limit >= 0).ok_or(NEGATIVE)?;
            }
            _ => return Err(ErrorReply::SYNTAX),
        }
    }
    Ok(limit)
}

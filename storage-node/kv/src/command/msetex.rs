//! `MSETEX count key value [key value …] [NX | XX] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL]`
//!
//! Sets all of the keys, with one time to live, or none of them; 1 if it did. NX requires that none exists, XX that all do.

use super::{
    Further, Keys, Run, Spec, Split,
    set::{self, Condition, TimeToLive},
};
use crate::{ErrorReply, Failure, Reply, View, protocol::number, view::check_key};
use bytes::Bytes;

/// The row of MSETEX.
pub static SPEC: Spec = Spec {
    name: "msetex",
    arity: -4,
    flags: &["write", "denyoom"],
    keys: Keys::NONE.and(Further::CountedPairs(1)),
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "string",
    since: "8.4.0",
    summary: "Sets several string values with one expiry time.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (pairs, words) = split_pairs(arguments)?;
    let options = set::parse_options(words)?;
    if options.get || matches!(options.condition, Some(Condition::Passes(..))) {
        return Err(ErrorReply::SYNTAX.into());
    }
    let until = options.until(view.now_ms(), SPEC.name)?;
    pairs.iter().try_for_each(|[key, _]| check_key(key))?;
    if let Some(condition) = options.condition {
        for [key, _] in pairs {
            if view.load(key)?.is_some() != (condition == Condition::Present) {
                return Ok(Reply::from_bool(false));
            }
        }
    }
    for [key, value] in pairs {
        let expire_ms = match options.time_to_live {
            Some(TimeToLive::Keep) => view.load(key)?.and_then(|record| record.expire_ms),
            _ => until,
        };
        set::put_until(key, value, expire_ms, view)?;
    }
    Ok(Reply::from_bool(true))
}

/// Whether a call gives its keys an expire time.
pub(super) fn expires(arguments: &[Bytes]) -> bool {
    let options = split_pairs(arguments).ok().and_then(|(_, words)| set::parse_options(words).ok());
    options.is_some_and(|options| !matches!(options.time_to_live, None | Some(TimeToLive::Keep)))
}

/// The keys with their values, and the options after them.
fn split_pairs(arguments: &[Bytes]) -> Result<(&[[Bytes; 2]], &[Bytes]), ErrorReply> {
    const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR invalid numkeys value");
    const TOO_FEW: ErrorReply = ErrorReply::fixed("ERR wrong number of key-value pairs");
    let count = number::parse_integer(&arguments[1]).filter(|count| (1..=i64::from(i32::MAX)).contains(count)).ok_or(NO_COUNT)?;
    let (pairs, words) = arguments[2..].split_at_checked(2 * count as usize).ok_or(TOO_FEW)?;
    Ok((pairs.as_chunks().0, words))
}

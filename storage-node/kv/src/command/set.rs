//! `SET key value [NX | XX | IFEQ value | IFNE value | IFDEQ digest | IFDNE digest] [GET] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL]`
//!
//! Makes a key hold a string, whatever it held before. Without KEEPTTL the key loses its time to live. With GET the reply is the old string,
//! and the call is refused where the key holds another type. A time to live that has passed already removes the key.
//!
//! IFEQ and its like write only if the old string passes a [`Comparison`]. A missing key passes IFNE and IFDNE.

use super::{
    Keys, Run, Spec, Split,
    delex::Comparison,
    expire::{Deadline, Unit},
};
use crate::{ErrorReply, Failure, Reply, View};
use bytes::Bytes;

/// The row of SET.
pub static SPEC: Spec = Spec {
    name: "set",
    arity: -3,
    flags: &["write", "denyoom"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "string",
    since: "1.0.0",
    summary: "Sets a string value.",
    subcommands: &[],
};

/// When to write.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Condition<'a> {
    Absent,
    Present,
    Passes(Comparison, &'a Bytes),
}

/// What becomes of the time to live. The number is read last: words that make no call are refused before a number that is none.
#[derive(Clone, Copy)]
pub(super) enum TimeToLive<'a> {
    Keep,
    Remove,
    Until(Deadline, &'a Bytes),
}

/// The options of SET, of which MSETEX takes some.
#[derive(Default)]
pub(super) struct Options<'a> {
    pub(super) condition: Option<Condition<'a>>,
    pub(super) time_to_live: Option<TimeToLive<'a>>,
    pub(super) get: bool,
}

impl Options<'_> {
    /// The expiry time that they give, in milliseconds since the Unix epoch; `command` is named in errors.
    pub(super) fn until(&self, now_ms: u64, command: &'static str) -> Result<Option<u64>, ErrorReply> {
        match self.time_to_live {
            Some(TimeToLive::Until(deadline, number)) => deadline.parse_positive(number, now_ms, command).map(Some),
            _ => Ok(None),
        }
    }
}

/// Whether a call of SET gives its key an expiry time.
pub(crate) fn expires(arguments: &[Bytes]) -> bool {
    parse_options(&arguments[3..]).is_ok_and(|options| matches!(options.time_to_live, Some(TimeToLive::Until(..))))
}

/// Whether a call of SET compares the old value, which tells the client something about it.
pub(crate) fn compares(arguments: &[Bytes]) -> bool {
    parse_options(&arguments[3..]).is_ok_and(|options| matches!(options.condition, Some(Condition::Passes(..))))
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (key, value) = (&arguments[1], &arguments[2]);
    let options = parse_options(&arguments[3..])?;
    let until = options.until(view.now_ms(), SPEC.name)?;
    // Nothing but these looks at what the key holds; the write itself reads its record to keep index and counts.
    let old = view.load(key)?;
    let answer = match &old {
        _ if !options.get => None,
        None => Some(Reply::Null),
        Some(old) => Some(Reply::Bulk(view.read_string(key, old)?.ok_or(ErrorReply::WRONG_TYPE)?)),
    };
    let is_met = match options.condition {
        None => true,
        Some(Condition::Absent) => old.is_none(),
        Some(Condition::Present) => old.is_some(),
        Some(Condition::Passes(comparison, operand)) => match &old {
            None => !comparison.wants_equal,
            Some(old) => comparison.passes(key, old, operand, view)?,
        },
    };
    if !is_met {
        return Ok(answer.unwrap_or(Reply::Null));
    }
    let expire_ms = match options.time_to_live {
        Some(TimeToLive::Keep) => old.and_then(|record| record.expire_ms),
        _ => until,
    };
    put_until(key, value, expire_ms, view)?;
    Ok(answer.unwrap_or(Reply::OK))
}

/// Makes a key hold a string until a time; one that has passed removes the key.
pub(super) fn put_until(key: &[u8], value: &Bytes, expire_ms: Option<u64>, view: &mut View<'_>) -> Result<(), Failure> {
    if expire_ms.is_some_and(|expire_ms| expire_ms <= view.now_ms()) {
        view.delete(key)?;
        Ok(())
    } else {
        view.put_string(key, value.clone(), expire_ms)
    }
}

pub(super) fn parse_options(words: &[Bytes]) -> Result<Options<'_>, ErrorReply> {
    let mut options = Options::default();
    let mut rest = words;
    while let [word, after @ ..] = rest {
        rest = after;
        match word.to_ascii_uppercase().as_slice() {
            b"NX" if matches!(options.condition, None | Some(Condition::Absent)) => options.condition = Some(Condition::Absent),
            b"XX" if matches!(options.condition, None | Some(Condition::Present)) => options.condition = Some(Condition::Present),
            b"GET" => options.get = true,
            b"KEEPTTL" if matches!(options.time_to_live, None | Some(TimeToLive::Keep)) => options.time_to_live = Some(TimeToLive::Keep),
            [b'I', b'F', ..] => rest = take_comparison(word, after, &mut options.condition)?,
            _ => rest = take_deadline(word, after, &mut options.time_to_live)?,
        }
    }
    Ok(options)
}

/// Reads IFEQ or its like and its operand, and returns what follows them. Given twice, the same word counts as it was given last.
fn take_comparison<'a>(word: &[u8], after: &'a [Bytes], to: &mut Option<Condition<'a>>) -> Result<&'a [Bytes], ErrorReply> {
    let comparison = Comparison::parse(word).ok_or(ErrorReply::SYNTAX)?;
    let is_free = to.is_none_or(|given| matches!(given, Condition::Passes(given, _) if given == comparison));
    let ([operand, rest @ ..], true) = (after, is_free) else { return Err(ErrorReply::SYNTAX) };
    *to = Some(Condition::Passes(comparison, operand));
    Ok(rest)
}

/// The meaning of EX, PX, EXAT or PXAT, in any case.
pub(super) fn deadline_of(word: &[u8]) -> Option<Deadline> {
    match word.to_ascii_uppercase().as_slice() {
        b"EX" => Some(Deadline::after(Unit::Seconds)),
        b"PX" => Some(Deadline::after(Unit::Milliseconds)),
        b"EXAT" => Some(Deadline::at(Unit::Seconds)),
        b"PXAT" => Some(Deadline::at(Unit::Milliseconds)),
        _ => None,
    }
}

/// Reads EX, PX, EXAT or PXAT and its number, and returns what follows them. Given twice, the same word counts as it was given last.
pub(super) fn take_deadline<'a>(word: &[u8], after: &'a [Bytes], to: &mut Option<TimeToLive<'a>>) -> Result<&'a [Bytes], ErrorReply> {
    let deadline = deadline_of(word).ok_or(ErrorReply::SYNTAX)?;
    let is_free = match to {
        None => true,
        Some(TimeToLive::Until(given, _)) => *given == deadline,
        Some(TimeToLive::Keep | TimeToLive::Remove) => false,
    };
    let ([number, rest @ ..], true) = (after, is_free) else { return Err(ErrorReply::SYNTAX) };
    *to = Some(TimeToLive::Until(deadline, number));
    Ok(rest)
}

//! `HEXPIRE key seconds [NX | XX | GT | LT] FIELDS count field [field …]`: gives fields of a hash a time to live.
//!
//! The reply says of each field 1 where its time was set, 0 where the condition was not met, 2 where the time has passed and the field is gone, and -2 where there is none.
//! HPEXPIRE, HEXPIREAT and HPEXPIREAT differ in the [`Deadline`] they read.

use super::{
    Keys, Run, Spec, Split,
    expire::{Deadline, Unit},
};
use crate::{
    ErrorReply, Failure, Members, Reply, View,
    protocol::number,
    view::notifications::{HDEL, HEXPIRE},
};
use bytes::Bytes;

/// The row of HEXPIRE.
pub static SPEC: Spec = Spec {
    name: "hexpire",
    arity: -6,
    flags: &["write", "denyoom", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed {
        evaluate: |arguments, view| expire_fields(arguments, Deadline::after(Unit::Seconds), view, "hexpire"),
        split: Split::Refuse,
    },
    group: "hash",
    since: "7.4.0",
    summary: "Sets the time to live of fields of a hash, in seconds.",
    subcommands: &[],
};

/// No field expires later, in milliseconds since the Unix epoch: Redis's figure.
const EXPIRE_MS_MAX: i64 = (1 << 46) - 1;

const NO_FIELDS: ErrorReply = ErrorReply::fixed("ERR Mandatory argument FIELDS is missing or not at the right position");

/// When to change the time to live. A field without one counts as living for ever.
#[derive(Clone, Copy, Debug)]
enum Condition {
    Always,
    Absent,
    Present,
    Greater,
    Less,
}

impl Condition {
    /// Reads the word before FIELDS, and returns what follows it.
    fn take(words: &[Bytes]) -> (Condition, &[Bytes]) {
        let condition = match words[0].to_ascii_uppercase().as_slice() {
            b"NX" => Condition::Absent,
            b"XX" => Condition::Present,
            b"GT" => Condition::Greater,
            b"LT" => Condition::Less,
            _ => return (Condition::Always, words),
        };
        (condition, &words[1..])
    }

    fn is_met(self, old: Option<u64>, new: u64) -> bool {
        match self {
            Condition::Always => true,
            Condition::Absent => old.is_none(),
            Condition::Present => old.is_some(),
            Condition::Greater => old.is_some_and(|old| new > old),
            Condition::Less => old.is_none_or(|old| new < old),
        }
    }
}

/// Reads `FIELDS count field [field …]`, to the end; `no_count` is the error where there is no such count.
pub(super) fn parse_fields(words: &[Bytes], no_count: ErrorReply) -> Result<&[Bytes], ErrorReply> {
    const OTHER_COUNT: ErrorReply = ErrorReply::fixed("ERR The `numfields` parameter must match the number of arguments");
    let [word, count, fields @ ..] = words else { return Err(NO_FIELDS) };
    if !word.eq_ignore_ascii_case(b"fields") {
        return Err(NO_FIELDS);
    }
    let count = number::parse_integer(count).filter(|count| *count > 0).ok_or(no_count)?;
    if count == fields.len() as i64 { Ok(fields) } else { Err(OTHER_COUNT) }
}

/// The moment that the argument says, in milliseconds since the Unix epoch.
pub(super) fn parse_time(argument: &[u8], deadline: Deadline, now_ms: u64, command: &str) -> Result<u64, ErrorReply> {
    const NEGATIVE: ErrorReply = ErrorReply::fixed("ERR invalid expire time, must be >= 0");
    let time = number::parse_integer(argument).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    if time < 0 {
        return Err(NEGATIVE);
    }
    let millis = if deadline.unit == Unit::Seconds { time.checked_mul(1_000) } else { Some(time) };
    let begin = if deadline.is_relative { now_ms as i64 } else { 0 };
    let expire_ms = millis.and_then(|millis| millis.checked_add(begin)).filter(|expire_ms| *expire_ms <= EXPIRE_MS_MAX);
    expire_ms.map(i64::cast_unsigned).ok_or_else(|| ErrorReply::invalid_expire(command))
}

/// Evaluates the four commands of this family; `command` is named in errors.
pub(super) fn expire_fields(arguments: &[Bytes], deadline: Deadline, view: &mut View<'_>, command: &str) -> Result<Reply, Failure> {
    const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR Parameter `numFields` should be greater than 0");
    let key = &arguments[1];
    let mut hash = view.load_hash(key)?;
    let expire_ms = parse_time(&arguments[2], deadline, view.now_ms(), command)?;
    let (condition, words) = Condition::take(&arguments[3..]);
    let fields = parse_fields(words, NO_COUNT)?;
    let mut replies = Vec::with_capacity(fields.len());
    for field in fields {
        replies.push(expire_field(&mut hash, field, (expire_ms, condition), view)?);
    }
    if replies.iter().any(|reply| *reply > 0) {
        view.put_members(key, &hash)?;
        view.notice_as(&[if expire_ms <= view.now_ms() { HDEL } else { HEXPIRE }]);
    }
    Ok(Reply::Array(replies.into_iter().map(Reply::Integer).collect()))
}

fn expire_field(hash: &mut Members, field: &[u8], time: (u64, Condition), view: &mut View<'_>) -> Result<i64, Failure> {
    let (expire_ms, condition) = time;
    let Some((value, old_ms)) = view.lasting_field(hash, field)? else { return Ok(-2) };
    if !condition.is_met(old_ms, expire_ms) {
        return Ok(0);
    }
    if expire_ms <= view.now_ms() {
        view.remove_field(hash, field)?;
        return Ok(2);
    }
    view.set_lasting_field(hash, field, &value, Some(expire_ms))?;
    Ok(1)
}

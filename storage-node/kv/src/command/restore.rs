//! `RESTORE key ttl value [REPLACE] [ABSTTL] [IDLETIME seconds] [FREQ frequency]`: makes a key hold what DUMP returned, here or on a Redis server.
//!
//! The time to live is in milliseconds, and 0 for ever. How a value was used elsewhere is read and not kept: what is on disk is not evicted. A large value is
//! [staged](crate::view::staging).

use super::{Keys, Run, Spec, Split};
use crate::{
    ErrorReply, Failure, Reply, Side, View,
    format::rdb::{Dumped, Value, streams::Stream},
    limits,
    protocol::number,
    view::check_key,
};
use bytes::Bytes;

/// The row of RESTORE.
pub static SPEC: Spec = Spec {
    name: "restore",
    arity: -4,
    flags: &["write", "denyoom"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "generic",
    since: "2.6.0",
    summary: "Creates a key from the serialized representation of a value.",
    subcommands: &[],
};

const BUSY_KEY: ErrorReply = ErrorReply::fixed("BUSYKEY Target key name already exists.");
const INVALID_TTL: ErrorReply = ErrorReply::fixed("ERR Invalid TTL value, must be >= 0");
const INVALID_PAYLOAD: ErrorReply = ErrorReply::fixed("ERR DUMP payload version or checksum are wrong");

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let key = &arguments[1];
    let (replaces, is_absolute) = parse_options(&arguments[4..])?;
    if !replaces && view.load(key)?.is_some() {
        return Err(BUSY_KEY.into());
    }
    let ttl = number::parse_integer(&arguments[2]).ok_or(ErrorReply::NOT_AN_INTEGER)?;
    if ttl < 0 {
        return Err(INVALID_TTL.into());
    }
    check_key(key)?;
    let value = decode(&arguments[3], view)?;
    // One that leaves the range lies in the past, as in Redis.
    let expire_ms = if is_absolute { ttl } else { ttl.wrapping_add(view.now_ms() as i64) };
    let expire_ms = (ttl > 0).then(|| u64::try_from(expire_ms).unwrap_or(0));
    // What is no value is refused even where nobody would see it.
    put(key, value, expire_ms, view)?;
    if expire_ms.is_some_and(|expire_ms| expire_ms <= view.now_ms()) {
        view.delete(key)?;
    }
    Ok(Reply::OK)
}

/// A payload does not tell the size of its value, so each attempt gets twice the memory of the last.
pub(crate) fn decode(bytes: &Bytes, view: &View<'_>) -> Result<Value, ErrorReply> {
    const FIRST_SPARE_BYTES: usize = 128 << 10;
    // Elements take less in a payload than as effects, so a value that needs more than this could not be written.
    let memory_max = 2 * view.result_bytes_max();
    let mut memory = memory_max.min(bytes.len() + FIRST_SPARE_BYTES);
    while view.may_write(0, memory) {
        let mut payload = Dumped::open(bytes, memory).ok_or(INVALID_PAYLOAD)?;
        match payload.read() {
            Ok(value) => return Ok(value),
            Err(_) if !payload.is_too_large() => return Err(ErrorReply::BAD_FORMAT),
            Err(_) if memory == memory_max => break,
            Err(_) => memory = memory_max.min(2 * memory),
        }
    }
    Err(ErrorReply::TOO_MUCH_AT_ONCE)
}

/// Reads whether to replace what is there, and whether the time to live is a moment.
fn parse_options(words: &[Bytes]) -> Result<(bool, bool), ErrorReply> {
    const INVALID_IDLE_TIME: ErrorReply = ErrorReply::fixed("ERR Invalid IDLETIME value, must be >= 0");
    const INVALID_FREQUENCY: ErrorReply = ErrorReply::fixed("ERR Invalid FREQ value, must be >= 0 and <= 255");
    let (mut replaces, mut is_absolute, mut has_idle_time, mut has_frequency) = (false, false, false, false);
    let mut rest = words;
    while let [word, after @ ..] = rest {
        rest = after;
        match (word.to_ascii_uppercase().as_slice(), after) {
            (b"REPLACE", _) => replaces = true,
            (b"ABSTTL", _) => is_absolute = true,
            (b"IDLETIME", [seconds, after @ ..]) if !has_frequency => {
                let seconds = number::parse_integer(seconds).ok_or(ErrorReply::NOT_AN_INTEGER)?;
                if seconds < 0 {
                    return Err(INVALID_IDLE_TIME);
                }
                (rest, has_idle_time) = (after, true);
            }
            (b"FREQ", [frequency, after @ ..]) if !has_idle_time => {
                let frequency = number::parse_integer(frequency).ok_or(ErrorReply::NOT_AN_INTEGER)?;
                if !(0..=255).contains(&frequency) {
                    return Err(INVALID_FREQUENCY);
                }
                (rest, has_frequency) = (after, true);
            }
            _ => return Err(ErrorReply::SYNTAX),
        }
    }
    Ok((replaces, is_absolute))
}

/// Makes a key hold a value, whatever it held before. One without members, or that names one twice, is none.
pub(crate) fn put(key: &[u8], value: Value, expire_ms: Option<u64>, view: &mut View<'_>) -> Result<(), Failure> {
    if let Value::String(value) = value {
        return view.put_string(key, value, expire_ms);
    }
    view.delete(key)?;
    let mut members = match value {
        Value::List(elements) => {
            let mut list = view.load_list(key)?;
            elements.iter().try_for_each(|element| view.push_item(&mut list, Side::Right, element))?;
            list
        }
        Value::Set(names) => {
            let mut set = view.load_set(key)?;
            for name in &names {
                is_new(name, view.add_to_set(&mut set, name)?)?;
            }
            set
        }
        Value::SortedSet(scored) => {
            let mut set = view.load_sorted_set(key)?;
            for (name, score) in &scored {
                is_new(name, view.set_score(&mut set, name, *score)?.is_none())?;
            }
            set
        }
        Value::Hash(fields) => {
            let (mut hash, count) = (view.load_hash(key)?, fields.len());
            // Fields that expired on the way are not written, and a hash of no others is not there.
            let lasting =
                fields.iter().filter(|field| field.expire_ms.is_none_or(|expire_ms| expire_ms > view.now_ms())).collect::<Vec<_>>();
            for field in &lasting {
                is_new(&field.name, view.set_lasting_field(&mut hash, &field.name, &field.value, field.expire_ms)?.is_none())?;
            }
            if lasting.is_empty() && count > 0 {
                return Ok(());
            }
            hash
        }
        Value::Stream(stream) => return put_stream(key, &stream, expire_ms, view),
        Value::String(_) => unreachable!("it was written above"),
    };
    if members.is_empty() {
        return Err(ErrorReply::BAD_FORMAT.into());
    }
    members.expire_ms = expire_ms;
    view.put_members(key, &members)
}

fn is_new(name: &[u8], is_new: bool) -> Result<(), ErrorReply> {
    match is_new {
        _ if name.len() > limits::FIELD_BYTES_MAX => Err(ErrorReply::FIELD_TOO_LONG),
        true => Ok(()),
        false => Err(ErrorReply::BAD_FORMAT),
    }
}

fn put_stream(key: &[u8], value: &Stream, expire_ms: Option<u64>, view: &mut View<'_>) -> Result<(), Failure> {
    let mut stream = view.new_stream(key);
    stream.expire_ms = expire_ms;
    value.entries.iter().try_for_each(|(id, fields)| view.add_entry(&mut stream, *id, fields))?;
    let state = stream.stream_mut();
    (state.last, state.max_deleted, state.added) = (value.last, value.max_deleted, value.added);
    for group in &value.groups {
        if view.group(&stream, &group.name)?.is_some() {
            return Err(ErrorReply::BAD_FORMAT.into());
        }
        view.restore_group(&mut stream, group)?;
    }
    view.put_members(key, &stream)
}

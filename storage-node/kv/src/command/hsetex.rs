//! `HSETEX key [NX | XX] [FNX | FXX] [EX seconds | PX milliseconds | EXAT unix-seconds | PXAT unix-milliseconds | KEEPTTL] FIELDS count field value [field value …]`
//!
//! Sets all of the fields, with one time to live, or none of them; 1 if it did. FNX requires that none of the fields exists, FXX that all do. NX and XX require the
//! same of the key; only Valkey has these two. A time that has passed removes the fields. HGETEX reads its [`Options`] in the same way.

use super::{Keys, Run, Spec, Split, expire::Deadline, hexpire::parse_time, hset::load_to_set, set::deadline_of};
use crate::{
    ErrorReply, Failure, Members, Reply, View, limits,
    protocol::{error::shown, number},
    view::notifications::{HDEL, HEXPIRE, HSET},
};
use bytes::Bytes;

/// The row of HSETEX.
pub static SPEC: Spec = Spec {
    name: "hsetex",
    arity: -6,
    flags: &["write", "denyoom", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hash",
    since: "8.0.0",
    summary: "Sets fields of a hash and their expiry time.",
    subcommands: &[],
};

/// What becomes of the time to live of the fields.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Lifetime {
    Keep,
    Remove,
    /// In milliseconds since the Unix epoch.
    Until(u64),
}

/// The arguments after the key, which may come in any order.
#[derive(Default)]
pub(super) struct Options<'a> {
    /// Each is followed by its value in HSETEX.
    pub(super) fields: &'a [Bytes],
    pub(super) lifetime: Option<Lifetime>,
    fields_must_exist: Option<bool>,
    key_must_exist: Option<bool>,
}

impl<'a> Options<'a> {
    /// Reads the arguments of HSETEX or HGETEX, whichever `command` names.
    pub(super) fn parse(mut rest: &'a [Bytes], now_ms: u64, command: &str) -> Result<Options<'a>, ErrorReply> {
        const TWO_CONDITIONS: ErrorReply = ErrorReply::fixed("ERR Only one of FXX or FNX arguments can be specified");
        let (mut options, sets) = (Options::default(), command == SPEC.name);
        let (timeless, without_time) = if sets { ("KEEPTTL", Lifetime::Keep) } else { ("PERSIST", Lifetime::Remove) };
        while let [word, after @ ..] = rest {
            rest = after;
            let (upper, deadline) = (word.to_ascii_uppercase(), deadline_of(word));
            match upper.as_slice() {
                b"FIELDS" => rest = options.take_fields(after, if sets { 2 } else { 1 }, command)?,
                b"FNX" | b"FXX" if sets && options.fields_must_exist.is_some() => return Err(TWO_CONDITIONS),
                b"FNX" | b"FXX" if sets => options.fields_must_exist = Some(upper == b"FXX"),
                b"NX" | b"XX" if sets && options.key_must_exist == Some(upper == b"NX") => return Err(ErrorReply::SYNTAX),
                b"NX" | b"XX" if sets => options.key_must_exist = Some(upper == b"XX"),
                _ if deadline.is_none() && upper != timeless.as_bytes() => {
                    return Err(ErrorReply::new(format!("ERR unknown argument: {}", shown(word, limits::SHOWN_BYTES_MAX))));
                }
                _ if options.lifetime.is_some() => {
                    return Err(ErrorReply::new(format!("ERR Only one of EX, PX, EXAT, PXAT or {timeless} arguments can be specified")));
                }
                _ => match deadline {
                    Some(deadline) => rest = options.take_time(after, deadline, now_ms, command)?,
                    None => options.lifetime = Some(without_time),
                },
            }
        }
        if options.fields.is_empty() { Err(ErrorReply::wrong_arity(command)) } else { Ok(options) }
    }

    /// Reads the count and the fields, of `width` arguments each, and returns what follows them.
    fn take_fields(&mut self, words: &'a [Bytes], width: usize, command: &str) -> Result<&'a [Bytes], ErrorReply> {
        const TWICE: ErrorReply = ErrorReply::fixed("ERR FIELDS keyword specified multiple times");
        const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR invalid number of fields");
        const TOO_FEW: ErrorReply = ErrorReply::fixed("ERR wrong number of arguments");
        if !self.fields.is_empty() {
            return Err(TWICE);
        }
        let (count, words) = words.split_first().ok_or_else(|| ErrorReply::wrong_arity(command))?;
        let count = number::parse_integer(count).filter(|count| (1..=i64::from(i32::MAX)).contains(count)).ok_or(NO_COUNT)?;
        let (fields, rest) = words.split_at_checked(width * count as usize).ok_or(TOO_FEW)?;
        self.fields = fields;
        Ok(rest)
    }

    /// Reads the number after EX or its like, and returns what follows it.
    fn take_time(&mut self, words: &'a [Bytes], deadline: Deadline, now_ms: u64, command: &str) -> Result<&'a [Bytes], ErrorReply> {
        let (time, rest) = words.split_first().ok_or(ErrorReply::fixed("ERR missing expire time"))?;
        self.lifetime = Some(Lifetime::Until(parse_time(time, deadline, now_ms, command)?));
        Ok(rest)
    }

    /// Whether the conditions of HSETEX hold.
    fn are_met(&self, hash: &Members, view: &View<'_>) -> Result<bool, Failure> {
        if let Some(must_exist) = self.fields_must_exist {
            for field in self.fields.iter().step_by(2) {
                if view.field(hash, field)?.is_some() != must_exist {
                    return Ok(false);
                }
            }
        }
        Ok(self.key_must_exist.is_none_or(|must_exist| must_exist != hash.is_empty()))
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (key, now_ms) = (&arguments[1], view.now_ms());
    let options = Options::parse(&arguments[2..], now_ms, SPEC.name)?;
    let mut hash = load_to_set(key, options.fields.iter().step_by(2), view)?;
    if !options.are_met(&hash, view)? {
        return Ok(Reply::from_bool(false));
    }
    let mut is_changed = false;
    for [field, value] in options.fields.as_chunks().0 {
        match options.lifetime {
            Some(Lifetime::Until(expire_ms)) if expire_ms <= now_ms => {
                is_changed |= view.remove_field(&mut hash, field)?;
                continue;
            }
            Some(Lifetime::Until(expire_ms)) => view.set_lasting_field(&mut hash, field, value, Some(expire_ms))?,
            Some(Lifetime::Keep) => view.change_field(&mut hash, field, value)?,
            Some(Lifetime::Remove) | None => view.set_field(&mut hash, field, value)?,
        };
        is_changed = true;
    }
    if is_changed {
        view.put_members(key, &hash)?;
    }
    view.notice_as(match options.lifetime {
        Some(Lifetime::Until(expire_ms)) if expire_ms <= now_ms => &[HSET, HDEL],
        Some(Lifetime::Until(_)) => &[HSET, HEXPIRE],
        _ => &[HSET],
    });
    Ok(Reply::from_bool(true))
}

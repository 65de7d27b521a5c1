//! `ONCE client sequence command…`: runs a write unless it has run already, and then repeats its reply. It is a [wrapper](crate::command::call::wrappers).
//!
//! The shard keeps the last sequence number and reply of each client in each slot, in the entry of the write itself.

use super::{Call, Further, Keys, Spec, withlock};
use crate::{
    ErrorReply, Failure, Reply, View,
    command::call::wrappers,
    format::{
        change_stream::Role,
        record::{self, SideKind, SideRecord},
    },
    limits,
    protocol::{number, reply_codec},
};

/// The row of ONCE.
pub static SPEC: Spec = Spec {
    name: "once",
    arity: -5,
    flags: &["write", "noscript"],
    keys: Keys::NONE.and(Further::Wrapped),
    run: wrappers::RUN,
    group: "generic",
    since: "7.2.0",
    summary: "Runs a write once, however often it is sent. Only in Strata.",
    subcommands: &[],
};

/// Expire times are multiples of this many milliseconds, so that most commands of a busy client leave its due entry alone.
const EXPIRY_STEP_MILLIS: u64 = 60_000;

/// Evaluates a call, or finds its reply.
pub(crate) fn evaluate(call: &Call, client: &[u8], sequence: &[u8], view: &mut View<'_>) -> Result<Reply, Failure> {
    const BAD_SEQUENCE: ErrorReply = ErrorReply::fixed("ERR the sequence number of ONCE must be an integer from 0 to 2^63 - 1");
    const LONG_NAME: ErrorReply = ErrorReply::fixed("ERR the names of client and user together must be shorter than 1024 bytes");
    let number = number::parse_integer(sequence).and_then(|number| u64::try_from(number).ok()).ok_or(BAD_SEQUENCE)?;
    if client.len() > limits::OWNER_BYTES_MAX {
        return Err(LONG_NAME.into());
    }
    let key = record::once_key(if view.keyspace().is_one_slot { 0 } else { call.slot()?.unwrap_or_default() }, client);
    match view.side(&key)? {
        Some(last) if last.number == number => return Ok(reply_codec::replay(last.bytes)),
        Some(SideRecord { number: last, .. }) if last > number => {
            return Err(ErrorReply::new(format!("STALE {last} is this client's last sequence number in the slot: use a higher one")).into());
        }
        _ => {}
    }

    // A standby replays what it or its source has done. Its refusals are not final.
    if view.role()? == Role::Standby {
        return withlock::evaluate(call, view);
    }
    let (before, effects) = (view.savepoint(), view.effect_count());
    let reply = match withlock::evaluate(call, view) {
        // An error is kept too, or a delayed attempt could succeed after it. These two are not final: the client sends its script, and the
        // leader tries to stage the write.
        Err(Failure::Reply(error)) if error != ErrorReply::NO_SCRIPT && error != ErrorReply::TOO_MUCH_AT_ONCE => {
            view.restore(before);
            Reply::Error(error)
        }
        result => result?,
    };
    // A script that was refused for lack of space, and has written nothing, may be sent again.
    if let (Some(shortage), Reply::Error(error)) = (view.shortage(), &reply)
        && error.text().starts_with(shortage.error.text())
        && view.effect_count() == effects
    {
        return Ok(reply);
    }
    let expire_ms = (view.now_ms() + limits::ONCE_MILLIS).next_multiple_of(EXPIRY_STEP_MILLIS);
    view.put_side(SideKind::Once, key, &SideRecord { expire_ms, number, bytes: reply_codec::keep(&reply) })?;
    view.note_side()?;
    Ok(reply)
}

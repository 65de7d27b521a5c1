//! `LOCK key owner milliseconds [WAIT milliseconds]`: locks a key, which need not exist, and returns a fencing token; nil if another owner has it.
//!
//! The owner that has it gets the same token and a new lease. A token is an HLC, so it rises across leaders and splits. It is sent as a string,
//! since it is too large for the numbers of JavaScript and Lua.

use super::{Keys, Run, Spec, Split};
use crate::{
    ErrorReply, Failure, Reply, View,
    command::call::waiting::Timeout,
    format::record::{SideKind, SideRecord},
    limits,
    protocol::number,
    view::check_key,
};
use bytes::Bytes;

/// The row of LOCK.
pub static SPEC: Spec = Spec {
    name: "lock",
    arity: -4,
    flags: &["write", "denyoom", "blocking"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Waits(Timeout::MillisAt(5)) },
    group: "generic",
    since: "7.2.0",
    summary: "Locks a key for a time, and returns a fencing token. Only in Strata.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const BAD_LEASE: ErrorReply = ErrorReply::fixed("ERR the lease must be between 1 and 86400000 milliseconds");
    const BAD_WAIT: ErrorReply = ErrorReply::fixed("ERR WAIT takes a number of milliseconds, or 0 to wait without a limit");
    const BAD_OWNER: ErrorReply = ErrorReply::fixed("ERR the owner must have between 1 and 1024 bytes");
    let millis = |text: &[u8]| number::parse_integer(text).and_then(|millis| u64::try_from(millis).ok());
    let (key, owner) = (&arguments[1], &arguments[2]);
    let lease_ms = millis(&arguments[3]).filter(|lease_ms| (1..=limits::LOCK_MILLIS_MAX).contains(lease_ms)).ok_or(BAD_LEASE)?;
    let patience_ms = match &arguments[4..] {
        [] => None,
        [word, time] if word.eq_ignore_ascii_case(b"wait") => Some(millis(time).ok_or(BAD_WAIT)?),
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    check_key(key)?;
    if !(1..=limits::OWNER_BYTES_MAX).contains(&owner.len()) {
        return Err(BAD_OWNER.into());
    }

    let (lock_key, lock) = view.lock_of(key)?;
    let token = match lock {
        None => view.new_id().as_u64(),
        Some(lock) if lock.bytes == owner => lock.number,
        Some(_) if patience_ms.is_none() => return Ok(Reply::Null),
        Some(lock) => {
            view.locks.awaited_until_ms = Some(lock.expire_ms);
            view.wait();
            return Ok(Reply::NullArray);
        }
    };
    view.put_side(SideKind::Lock, lock_key, &SideRecord { expire_ms: view.now_ms() + lease_ms, number: token, bytes: owner.clone() })?;
    view.note_side()?;
    Ok(Reply::Bulk(token.to_string().into()))
}

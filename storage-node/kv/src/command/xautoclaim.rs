//! `XAUTOCLAIM key group consumer min-idle-time start [COUNT count] [JUSTID]`: looks through the pending entries of a group from an id on, and makes those that
//! nobody took up for so long the consumer's: where to go on, the entries, and the ids of those that were deleted, which are pending no more.

use super::{
    Keys, Run, Spec, Split,
    xclaim::{claim, parse_min_idle, show_claimed},
    xpending::load_group,
    xrange::{parse_start, show_id},
    xreadgroup::deliveries_max,
};
use crate::{ErrorReply, Failure, Members, Reply, StreamId, View, format::record::Pending, protocol::number, view::Group};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of XAUTOCLAIM.
pub static SPEC: Spec = Spec {
    name: "xautoclaim",
    arity: -6,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "stream",
    since: "6.2.0",
    summary: "Gives pending entries of a consumer group that were idle for long to another consumer.",
    subcommands: &[],
};

/// How many pending entries a call looks at for each that it may claim: Redis's figure.
const LOOKS_PER_CLAIM: u64 = 10;

const COUNT_DEFAULT: u64 = 100;

/// What a look through pending entries found.
#[derive(Default)]
struct Found {
    idle: Vec<(StreamId, Pending)>,
    deleted: Vec<(StreamId, Pending)>,
    /// Where the next look begins; 0-0 at the end.
    next: StreamId,
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let (key, name) = (&arguments[1], &arguments[3]);
    let min_idle_ms = parse_min_idle(&arguments[4], "XAUTOCLAIM")?;
    let start = parse_start(&arguments[5])?;
    let (count, shows_ids_only) = parse_options(&arguments[6..])?;
    let (mut stream, mut group) = load_group(key, &arguments[2], view)?;
    let consumer = view.see_consumer(&mut stream, &mut group, name)?;
    let found = look(&stream, &group, (start, min_idle_ms, count.min(deliveries_max(view))), view)?;
    let (mut claimed, mut bytes) = (Vec::new(), 0);
    for (id, old) in found.idle {
        let new = Pending { consumer, delivered_ms: view.now_ms(), deliveries: old.deliveries + u64::from(!shows_ids_only) };
        claim(&mut stream, &mut group, id, (Some(old), new), view)?;
        let shown = show_claimed(&stream, id, shows_ids_only, view)?;
        bytes += shown.size();
        if !view.may_keep(bytes) {
            return Err(ErrorReply::REPLY_TOO_LARGE.into());
        }
        claimed.push(shown);
    }
    for (id, old) in &found.deleted {
        view.forget_pending(&mut stream, &mut group, *id, *old)?;
    }
    view.put_group(key, stream, group)?;
    let deleted = found.deleted.into_iter().map(|(id, _)| show_id(id)).collect();
    Ok(Reply::Array(vec![show_id(found.next), Reply::Array(claimed), Reply::Array(deleted)]))
}

fn parse_options(words: &[Bytes]) -> Result<(u64, bool), ErrorReply> {
    const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR COUNT must be > 0");
    let (mut count, mut shows_ids_only, mut rest) = (COUNT_DEFAULT, false, words);
    while let [word, after @ ..] = rest {
        rest = after;
        match (word.to_ascii_uppercase().as_slice(), after) {
            (b"COUNT", [number, after @ ..]) => {
                // Redis counts the bytes of so many ids.
                let number = number::parse_integer(number).filter(|number| (1..=i64::MAX / StreamId::BYTES as i64).contains(number));
                (count, rest) = (number.ok_or(NO_COUNT)? as u64, after);
            }
            (b"JUSTID", _) => shows_ids_only = true,
            _ => return Err(ErrorReply::SYNTAX),
        }
    }
    Ok((count, shows_ids_only))
}

fn look(stream: &Members, group: &Group, (start, min_idle_ms, count): (StreamId, u64, u64), view: &View<'_>) -> Result<Found, Failure> {
    let (mut found, mut failed, mut looks) = (Found::default(), None, count.saturating_mul(LOOKS_PER_CLAIM));
    view.scan_pending(stream, group, None, (start, StreamId::MAX), &mut |id, pending| {
        if looks == 0 || (found.idle.len() + found.deleted.len()) as u64 == count {
            found.next = id;
            return ControlFlow::Break(());
        }
        looks -= 1;
        match view.has_entry(stream, id) {
            Ok(false) => found.deleted.push((id, pending)),
            Ok(true) if view.now_ms().saturating_sub(pending.delivered_ms) >= min_idle_ms => found.idle.push((id, pending)),
            Ok(true) => {}
            Err(failure) => {
                failed = Some(failure);
                return ControlFlow::Break(());
            }
        }
        ControlFlow::Continue(())
    })?;
    failed.map_or(Ok(found), Err)
}

//! `XREADGROUP GROUP group consumer [COUNT count] [BLOCK milliseconds] [NOACK] STREAMS key [key …] id [id …]`: with `>` for an id, the entries of a stream that its
//! group did not get yet. They are pending for the consumer until XACK names them, unless there is NOACK. With another id, what is already pending for the consumer
//! after that one.
//!
//! A call without COUNT gets as much as one command can write; the next one goes on there. With BLOCK it waits until there are new ones.

use super::{
    Further, Keys, Run, Spec, Split,
    waiting::Timeout,
    xrange::{gather, parse_id, show_id},
    xread::{Streams, parse},
};
use crate::{ErrorReply, Failure, Members, Reply, StreamId, View, format::record::Pending, limits, protocol::error::shown, view::Group};
use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow};

/// The row of XREADGROUP.
pub static SPEC: Spec = Spec {
    name: "xreadgroup",
    arity: -7,
    flags: &["write", "blocking"],
    keys: Keys::NONE.and(Further::Streams),
    run: Run::Keyed { evaluate, split: Split::Waits(Timeout::Block) },
    group: "stream",
    since: "5.0.0",
    summary: "Returns new or pending entries of several streams to a consumer of a group.",
    subcommands: &[],
};

/// The most entries that one command makes pending, so that their records fit into an entry of the log.
pub(super) fn deliveries_max(view: &View<'_>) -> u64 {
    // Somewhat more than a pending entry takes in its two records.
    const PENDING_BYTES: usize = 256;
    (view.effect_bytes_max() / PENDING_BYTES).max(1) as u64
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const LAST_REFUSED: ErrorReply = ErrorReply::fixed(
        "ERR The $ ID is meaningless in the context of XREADGROUP: you want to read the history of this consumer by specifying a proper ID, or use the \
         > ID to get new messages. The $ ID would just return an empty result set.",
    );
    let options = parse(arguments)?;
    let Some((group, consumer)) = options.group else { return Err(ErrorReply::SYNTAX.into()) };
    let mut wanted = Vec::new();
    for (key, id) in options.streams() {
        let stream = view.load_stream(key)?;
        let known = stream.map(|stream| view.group(&stream, group)).transpose()?.flatten();
        known.ok_or_else(|| no_group(key, group))?;
        let after = match &id[..] {
            b"$" => return Err(LAST_REFUSED.into()),
            b">" => None,
            id => Some(parse_id(id, 0)?),
        };
        wanted.push((key, after));
    }
    let (mut found, mut left) = (Streams::default(), deliveries_max(view));
    for (key, after) in wanted {
        // An empty history would tell the consumer that it has no pending entries.
        let count = options.count.min(left.max(u64::from(after.is_some())));
        if let Some(entries) = read(key, (group, consumer), after, (count, options.is_acknowledged), view)? {
            left = left.saturating_sub(entries.len() as u64);
            found.push(key, entries, view)?;
        }
    }
    Ok(found.reply_or_wait(view))
}

fn no_group(key: &[u8], group: &[u8]) -> ErrorReply {
    let (key, group) = (shown(key, limits::KEY_BYTES_MAX), shown(group, limits::KEY_BYTES_MAX));
    ErrorReply::new(format!("NOGROUP No such key '{key}' or consumer group '{group}' in XREADGROUP with GROUP option"))
}

/// What a consumer gets of one stream; none if it asked for new entries, and there are none.
fn read(
    key: &[u8],
    (group, consumer): (&Bytes, &Bytes),
    after: Option<StreamId>,
    (count, is_acknowledged): (u64, bool),
    view: &mut View<'_>,
) -> Result<Option<Vec<Reply>>, Failure> {
    let mut stream = view.load_stream(key)?.ok_or_else(|| no_group(key, group))?;
    let mut group = view.group(&stream, group)?.ok_or_else(|| no_group(key, group))?;
    let number = view.see_consumer(&mut stream, &mut group, consumer)?;
    let entries = match after {
        Some(after) => Some(deliver_again(&mut stream, &mut group, number, (after, count), view)?),
        None => Some(deliver(&mut stream, &mut group, number, (count, is_acknowledged), view)?).filter(|entries| !entries.is_empty()),
    };
    view.put_group(key, stream, group)?;
    Ok(entries)
}

/// New entries.
fn deliver(
    stream: &mut Members,
    group: &mut Group,
    consumer: u32,
    (count, is_acknowledged): (u64, bool),
    view: &mut View<'_>,
) -> Result<Vec<Reply>, Failure> {
    let Some(from) = group.state.last.next() else { return Ok(Vec::new()) };
    let entries = gather(stream, (from, StreamId::MAX), false, count, view)?;
    let Some((last, _)) = entries.last() else { return Ok(Vec::new()) };
    // XGROUP SETID and XCLAIM may have led to entries that are pending before they are new.
    let mut old = BTreeMap::new();
    view.scan_pending(stream, group, None, (from, *last), &mut |id, pending| {
        old.insert(id, pending);
        ControlFlow::Continue(())
    })?;
    let now_ms = view.now_ms();
    for (id, _) in &entries {
        group.state.read = match group.state.read {
            Some(read) if !stream.has_gap_from(*id) => Some(read + 1),
            _ => stream.added_up_to(*id),
        };
        group.state.last = *id;
        if !is_acknowledged {
            let new = Pending { consumer, delivered_ms: now_ms, deliveries: 1 };
            view.set_pending(stream, group, *id, (old.remove(id), new))?;
        }
    }
    if !is_acknowledged {
        view.note_active(stream, group, consumer)?;
    }
    Ok(entries.into_iter().map(|(_, entry)| entry).collect())
}

/// Entries that are pending for a consumer after an id. Those that were deleted are shown without their fields.
fn deliver_again(
    stream: &mut Members,
    group: &mut Group,
    consumer: u32,
    (after, count): (StreamId, u64),
    view: &mut View<'_>,
) -> Result<Vec<Reply>, Failure> {
    let (mut pending, mut shown, mut bytes) = (Vec::new(), Vec::new(), 0);
    // Nothing follows the greatest id; Redis begins anew there.
    let from = after.next().unwrap_or_default();
    view.scan_pending(stream, group, Some(consumer), (from, StreamId::MAX), &mut |id, of_id| {
        pending.push((id, of_id));
        if pending.len() as u64 == count { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    for (id, old) in pending {
        let Some((_, entry)) = gather(stream, (id, id), false, 1, view)?.pop() else {
            shown.push(Reply::Array(vec![show_id(id), Reply::NullArray]));
            continue;
        };
        bytes += entry.size();
        if !view.may_keep(bytes) {
            return Err(ErrorReply::REPLY_TOO_LARGE.into());
        }
        shown.push(entry);
        let new = Pending { delivered_ms: view.now_ms(), deliveries: old.deliveries + 1, ..old };
        view.set_pending(stream, group, id, (Some(old), new))?;
    }
    Ok(shown)
}

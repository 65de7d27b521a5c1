//! `XPENDING key group [[IDLE min-idle-time] start end count [consumer]]`: how many entries of a group are pending, the first and the last of them, and how many
//! each consumer has; or such entries from one id to another, each with its consumer, its idle time and how often it was delivered.

use super::{
    Keys, Run, Spec, Split,
    xrange::{parse_count, parse_end, parse_start, show_id},
};
use crate::{
    ErrorReply, Failure, Members, Reply, StreamId, View,
    format::record::Pending,
    limits,
    protocol::{error::shown, number},
    view::Group,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, btree_map::Entry},
    ops::ControlFlow,
};

/// The row of XPENDING.
pub static SPEC: Spec = Spec {
    name: "xpending",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Returns entries that were delivered to a consumer group and not acknowledged.",
    subcommands: &[],
};

/// Which entries are wanted.
struct Range<'a> {
    ids: (StreamId, StreamId),
    count: u64,
    min_idle_ms: u64,
    consumer: Option<&'a Bytes>,
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let range = parse_range(&arguments[3..])?;
    let (stream, group) = load_group(&arguments[1], &arguments[2], view)?;
    match range {
        None => summarize(&stream, &group, view),
        Some(range) => list(&stream, &group, &range, view),
    }
}

fn parse_range(words: &[Bytes]) -> Result<Option<Range<'_>>, ErrorReply> {
    const WORDS_MAX: usize = 6;
    let (min_idle_ms, rest) = match words {
        [] => return Ok(None),
        [word, idle, rest @ ..] if (3..=WORDS_MAX).contains(&words.len()) && word.eq_ignore_ascii_case(b"idle") => {
            let idle = number::parse_integer(idle).ok_or(ErrorReply::NOT_AN_INTEGER)?;
            (u64::try_from(idle).unwrap_or(0), rest)
        }
        words => (0, words),
    };
    // Redis does not look at what follows the consumer, as long as it is not much.
    let [start, end, count, others @ ..] = rest else { return Err(ErrorReply::SYNTAX) };
    if words.len() > WORDS_MAX {
        return Err(ErrorReply::SYNTAX);
    }
    let count = parse_count(count)?;
    Ok(Some(Range { ids: (parse_start(start)?, parse_end(end)?), count, min_idle_ms, consumer: others.first() }))
}

/// A stream and a group of it; refused where there is none.
pub(super) fn load_group(key: &[u8], name: &[u8], view: &mut View<'_>) -> Result<(Members, Group), Failure> {
    let stream = view.load_stream(key)?;
    let group = stream.as_ref().map(|stream| view.group(stream, name)).transpose()?.flatten();
    stream.zip(group).ok_or_else(|| {
        let (key, name) = (shown(key, limits::KEY_BYTES_MAX), shown(name, limits::KEY_BYTES_MAX));
        ErrorReply::new(format!("NOGROUP No such key '{key}' or consumer group '{name}'")).into()
    })
}

fn summarize(stream: &Members, group: &Group, view: &View<'_>) -> Result<Reply, Failure> {
    if group.state.pending == 0 {
        return Ok(Reply::Array(vec![Reply::Integer(0), Reply::Null, Reply::Null, Reply::NullArray]));
    }
    let consumers = view.consumers(stream, group)?.into_iter().filter(|(_, consumer)| consumer.pending > 0);
    let consumers =
        consumers.map(|(_, consumer)| Reply::Array(vec![Reply::Bulk(consumer.name), Reply::bulk(consumer.pending.to_string())]));
    let ends = (show_id(group.state.low), show_id(view.end_of_pending(stream, group, true)?));
    Ok(Reply::Array(vec![Reply::Integer(group.state.pending as i64), ends.0, ends.1, Reply::Array(consumers.collect())]))
}

fn list(stream: &Members, group: &Group, range: &Range<'_>, view: &View<'_>) -> Result<Reply, Failure> {
    let consumer = range.consumer.map(|name| view.consumer_number(stream, group, name)).transpose()?;
    if consumer == Some(None) || range.count == 0 {
        return Ok(Reply::Array(Vec::new()));
    }
    let (mut found, now_ms) = (Vec::new(), view.now_ms());
    view.scan_pending(stream, group, consumer.flatten(), range.ids, &mut |id, pending| {
        let idle_ms = now_ms.saturating_sub(pending.delivered_ms);
        if idle_ms >= range.min_idle_ms {
            found.push((id, idle_ms, pending));
        }
        let is_last = found.len() as u64 == range.count || !view.may_keep(found.len() * 8 * size_of::<Reply>());
        if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    if !view.may_keep(found.len() * 8 * size_of::<Reply>()) {
        return Err(ErrorReply::REPLY_TOO_LARGE.into());
    }
    let mut names = BTreeMap::new();
    for (_, _, pending) in &found {
        if let Entry::Vacant(place) = names.entry(pending.consumer) {
            place.insert(view.consumer(stream, group, pending.consumer)?.name);
        }
    }
    let show = |(id, idle_ms, pending): (StreamId, u64, Pending)| {
        let name = names.get(&pending.consumer).cloned().unwrap_or_default();
        Reply::Array(vec![show_id(id), Reply::Bulk(name), Reply::Integer(idle_ms as i64), Reply::Integer(pending.deliveries as i64)])
    };
    Ok(Reply::Array(found.into_iter().map(show).collect()))
}

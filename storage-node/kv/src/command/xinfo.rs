//! `XINFO …`: what a stream, its consumer groups and their consumers are like.

use super::{
    Keys, Run, Spec, Split,
    xgroup::no_group,
    xrange::{gather, show_id},
};
use crate::{
    ErrorReply, Failure, Members, Reply, StreamId, View,
    connection::session,
    format::record::StreamState,
    limits,
    protocol::{error::shown, number},
    view::Group,
};
use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow};

/// The row of XINFO.
pub static SPEC: Spec = Spec {
    name: "xinfo",
    arity: -2,
    flags: &[],
    keys: Keys::NONE,
    run: Run::Connection(session::without_subcommand),
    group: "stream",
    since: "5.0.0",
    summary: "A container for commands that describe streams.",
    subcommands: &[&CONSUMERS, &GROUPS, &HELP, &STREAM],
};

/// The row of XINFO CONSUMERS.
pub static CONSUMERS: Spec = Spec {
    name: "xinfo|consumers",
    arity: 4,
    flags: &["readonly"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: consumers, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Describes the consumers of a consumer group.",
    subcommands: &[],
};

/// The row of XINFO GROUPS.
pub static GROUPS: Spec = Spec {
    name: "xinfo|groups",
    arity: 3,
    flags: &["readonly"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: groups, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Describes the consumer groups of a stream.",
    subcommands: &[],
};

/// The row of XINFO HELP.
pub static HELP: Spec = Spec {
    name: "xinfo|help",
    arity: 2,
    flags: &["loading", "stale"],
    keys: Keys::NONE,
    run: Run::Connection(|_, _, _| Ok(session::help(HELP_LINES))),
    group: "stream",
    since: "5.0.0",
    summary: "Returns help for XINFO.",
    subcommands: &[],
};

/// The row of XINFO STREAM.
pub static STREAM: Spec = Spec {
    name: "xinfo|stream",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::SECOND,
    run: Run::Keyed { evaluate: stream, split: Split::Refuse },
    group: "stream",
    since: "5.0.0",
    summary: "Describes a stream.",
    subcommands: &[],
};

const HELP_LINES: &[&str] = &[
    "XINFO <subcommand> [<arg> [value] [opt] ...]. Subcommands are:",
    "CONSUMERS <key> <groupname>",
    "    Describe the consumers of a group.",
    "GROUPS <key>",
    "    Describe the groups of a stream.",
    "STREAM <key> [FULL [COUNT <count>]]",
    "    Describe a stream, and with FULL its first entries and all of its groups, too.",
];

/// How many entries XINFO STREAM FULL shows of each kind.
const COUNT_DEFAULT: u64 = 10;

fn map(pairs: Vec<(&'static str, Reply)>) -> Reply {
    Reply::Map(pairs.into_iter().map(|(name, value)| (Reply::bulk(name), value)).collect())
}

fn integer(number: u64) -> Reply {
    Reply::Integer(number as i64)
}

fn integer_or_null(number: Option<u64>) -> Reply {
    number.map_or(Reply::Null, integer)
}

fn load(key: &[u8], view: &mut View<'_>) -> Result<Members, Failure> {
    view.load_stream(key)?.ok_or_else(|| ErrorReply::NO_SUCH_KEY.into())
}

fn stream(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let stream = load(&arguments[2], view)?;
    let count = match &arguments[3..] {
        [] => None,
        [full] if full.eq_ignore_ascii_case(b"full") => Some(COUNT_DEFAULT),
        [full, word, count] if full.eq_ignore_ascii_case(b"full") && word.eq_ignore_ascii_case(b"count") => {
            let count = number::parse_integer(count).ok_or(ErrorReply::NOT_AN_INTEGER)?;
            Some(u64::try_from(count).unwrap_or(COUNT_DEFAULT))
        }
        _ => {
            let word = shown(&arguments[1], limits::SHOWN_BYTES_MAX);
            let text = format!("ERR unknown subcommand or wrong number of arguments for '{word}'. Try XINFO HELP.");
            return Err(ErrorReply::new(text).into());
        }
    };
    let StreamState { first, last, max_deleted, added, .. } = *stream.stream();
    // Redis keeps entries together in the nodes of a tree.
    let nodes = stream.len().div_ceil(crate::connection::settings::STREAM_BLOCK_ENTRIES);
    let mut pairs = vec![
        ("length", integer(stream.len())),
        ("radix-tree-keys", integer(nodes)),
        ("radix-tree-nodes", integer(nodes + 1)),
        ("last-generated-id", show_id(last)),
        ("max-deleted-entry-id", show_id(max_deleted)),
        ("entries-added", integer(added)),
        ("recorded-first-entry-id", show_id(first)),
    ];
    let groups = view.groups(&stream)?;
    let all = (StreamId::ZERO, StreamId::MAX);
    let entries =
        |is_reversed, count| Ok::<_, Failure>(gather(&stream, all, is_reversed, count, view)?.into_iter().map(|(_, entry)| entry));
    match count {
        None => {
            pairs.push(("groups", integer(groups.len() as u64)));
            pairs.push(("first-entry", entries(false, 1)?.next().unwrap_or(Reply::Null)));
            pairs.push(("last-entry", entries(true, 1)?.next().unwrap_or(Reply::Null)));
        }
        Some(count) => {
            let count = if count == 0 { u64::MAX } else { count };
            pairs.push(("entries", Reply::Array(entries(false, count)?.collect())));
            let groups = groups.iter().map(|group| describe_in_full(&stream, group, count, view));
            pairs.push(("groups", Reply::Array(groups.collect::<Result<_, Failure>>()?)));
        }
    }
    Ok(map(pairs))
}

/// How many entries a group has yet to get, if that is known.
fn lag(stream: &Members, group: &Group) -> Option<u64> {
    let (added, last) = (stream.stream().added, group.state.last);
    if added == 0 {
        return Some(0);
    }
    // XGROUP and XSETID take any counts. A group cannot have read more than was added, so such a count is treated as unknown.
    let read = group.state.read.filter(|read| *read <= added && !stream.has_gap_from(last)).or_else(|| stream.added_up_to(last));
    read.map(|read| added.saturating_sub(read))
}

fn groups(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let stream = load(&arguments[2], view)?;
    let mut found = Vec::new();
    for group in view.groups(&stream)? {
        found.push(map(vec![
            ("name", Reply::Bulk(group.name.clone())),
            ("consumers", integer(view.consumers(&stream, &group)?.len() as u64)),
            ("pending", integer(group.state.pending)),
            ("last-delivered-id", show_id(group.state.last)),
            ("entries-read", integer_or_null(group.state.read)),
            ("lag", integer_or_null(lag(&stream, &group))),
        ]));
    }
    Ok(Reply::Array(found))
}

fn consumers(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let stream = load(&arguments[2], view)?;
    let group = view.group(&stream, &arguments[3])?.ok_or_else(|| no_group(&arguments[2], &arguments[3]))?;
    let now_ms = view.now_ms();
    let consumers = view.consumers(&stream, &group)?.into_iter().map(|(_, consumer)| {
        map(vec![
            ("name", Reply::Bulk(consumer.name)),
            ("pending", integer(consumer.pending)),
            ("idle", integer(now_ms.saturating_sub(consumer.seen_ms))),
            ("inactive", consumer.active_ms.map_or(Reply::Integer(-1), |active_ms| integer(now_ms.saturating_sub(active_ms)))),
        ])
    });
    Ok(Reply::Array(consumers.collect()))
}

fn describe_in_full(stream: &Members, group: &Group, count: u64, view: &View<'_>) -> Result<Reply, Failure> {
    let (known, mut names, mut consumers) = (view.consumers(stream, group)?, BTreeMap::new(), Vec::new());
    for (number, consumer) in known {
        let pending = list_pending(stream, group, (Some(number), count), &|_| None, view)?;
        consumers.push(map(vec![
            ("name", Reply::Bulk(consumer.name.clone())),
            ("seen-time", integer(consumer.seen_ms)),
            ("active-time", consumer.active_ms.map_or(Reply::Integer(-1), integer)),
            ("pel-count", integer(consumer.pending)),
            ("pending", pending),
        ]));
        names.insert(number, consumer.name);
    }
    Ok(map(vec![
        ("name", Reply::Bulk(group.name.clone())),
        ("last-delivered-id", show_id(group.state.last)),
        ("entries-read", integer_or_null(group.state.read)),
        ("lag", integer_or_null(lag(stream, group))),
        ("pel-count", integer(group.state.pending)),
        ("pending", list_pending(stream, group, (None, count), &|number| names.get(&number).cloned(), view)?),
        ("consumers", Reply::Array(consumers)),
    ]))
}

/// Up to `count` pending entries of a group, each with the name of its consumer, or those of one consumer without it.
fn list_pending(
    stream: &Members,
    group: &Group,
    (consumer, count): (Option<u32>, u64),
    name_of: &dyn Fn(u32) -> Option<Bytes>,
    view: &View<'_>,
) -> Result<Reply, Failure> {
    let (mut shown, mut bytes) = (Vec::new(), 0);
    view.scan_pending(stream, group, consumer, (StreamId::ZERO, StreamId::MAX), &mut |id, pending| {
        let name = name_of(pending.consumer).map(Reply::Bulk);
        let times = [integer(pending.delivered_ms), integer(pending.deliveries)];
        let row = Reply::Array([show_id(id)].into_iter().chain(name).chain(times).collect());
        bytes += row.size();
        shown.push(row);
        let is_last = shown.len() as u64 == count || !view.may_keep(bytes);
        if is_last { ControlFlow::Break(()) } else { ControlFlow::Continue(()) }
    })?;
    if view.may_keep(bytes) { Ok(Reply::Array(shown)) } else { Err(ErrorReply::REPLY_TOO_LARGE.into()) }
}

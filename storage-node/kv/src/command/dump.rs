//! `DUMP key`: the value of a key in the format of [`crate::format::rdb`], for RESTORE here or on a Redis server. The time to live is not part of it.

use super::{Keys, Run, Spec, Split, hgetall::gather};
use crate::{
    ErrorReply, Failure, Members, Reply, Side, Span, View,
    format::{
        rdb::{
            self, Field, Value,
            streams::{Consumer, Delivery, Group, Stream},
        },
        record::{Kind, Record},
    },
    protocol::stream_id::StreamId,
};
use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow};

/// The row of DUMP.
pub static SPEC: Spec = Spec {
    name: "dump",
    arity: 2,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "generic",
    since: "2.6.0",
    summary: "Returns a serialized representation of the value of a key.",
    subcommands: &[],
};

pub(crate) fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let key = &arguments[1];
    let Some(record) = view.load(key)? else { return Ok(Reply::Null) };
    let value = value_of(key, &record, view)?;
    // All fields of a hash may have expired.
    Ok(value.map_or(Reply::Null, |value| Reply::bulk(rdb::dump(&value))))
}

/// What is gathered for a reply, which has a limit.
struct Gathered<T> {
    items: Vec<T>,
    bytes: usize,
}

impl<T> Gathered<T> {
    fn new() -> Gathered<T> {
        Gathered { items: Vec::new(), bytes: 0 }
    }

    /// Adds an item with so many bytes; goes on while there is room for more.
    fn push(&mut self, item: T, bytes: usize, view: &View<'_>) -> ControlFlow<()> {
        self.bytes += bytes + size_of::<T>();
        self.items.push(item);
        if view.may_keep(self.bytes) { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    }

    fn finish(self, view: &View<'_>) -> Result<Vec<T>, ErrorReply> {
        if view.may_keep(self.bytes) { Ok(self.items) } else { Err(ErrorReply::REPLY_TOO_LARGE) }
    }
}

fn value_of(key: &[u8], record: &Record, view: &mut View<'_>) -> Result<Option<Value>, Failure> {
    let Some(members) = view.members(key, record) else {
        return Ok(view.read_string(key, record)?.map(Value::String));
    };
    Ok(Some(match members.kind() {
        Kind::List => {
            let mut elements = Gathered::new();
            view.scan_items(&members, Side::Left, 0, &mut |_, element| {
                elements.push(Bytes::copy_from_slice(element), element.len(), view)
            })?;
            Value::List(elements.finish(view)?)
        }
        Kind::Set => Value::Set(gather(&members, view, |member| Bytes::copy_from_slice(member.name))?),
        Kind::SortedSet => {
            let mut scored = Gathered::new();
            view.scan_span(&members, &Span::all(), false, &mut |member, score| {
                scored.push((Bytes::copy_from_slice(member), score), member.len(), view)
            })?;
            Value::SortedSet(scored.finish(view)?)
        }
        Kind::Hash => {
            let copy = Bytes::copy_from_slice;
            let fields =
                gather(&members, view, |field| Field { name: copy(field.name), value: copy(field.value), expire_ms: field.expire_ms })?;
            if fields.is_empty() {
                return Ok(None);
            }
            Value::Hash(fields)
        }
        Kind::Stream => Value::Stream(stream_of(&members, view)?),
    }))
}

fn stream_of(members: &Members, view: &View<'_>) -> Result<Stream, Failure> {
    let mut entries = Gathered::new();
    view.scan_entries(members, (StreamId::ZERO, StreamId::MAX), false, &mut |id, fields| {
        let bytes = fields.iter().map(|field| size_of::<Bytes>() + field.len()).sum();
        entries.push((id, fields.iter().map(|field| Bytes::copy_from_slice(field)).collect()), bytes, view)
    })?;
    let state = members.stream();
    let (last, max_deleted, added) = (state.last, state.max_deleted, state.added);
    let mut stream = Stream { entries: entries.finish(view)?, last, max_deleted, added, groups: Vec::new() };
    for group in view.groups(members)? {
        let consumers = view.consumers(members, &group)?;
        let places: BTreeMap<u32, usize> = consumers.iter().enumerate().map(|(place, (number, _))| (*number, place)).collect();
        let mut pending = Gathered::new();
        view.scan_pending(members, &group, None, (StreamId::ZERO, StreamId::MAX), &mut |id, entry| {
            let consumer = places.get(&entry.consumer).copied().unwrap_or_default();
            pending.push((id, Delivery { consumer, delivered_ms: entry.delivered_ms, deliveries: entry.deliveries }), 0, view)
        })?;
        stream.groups.push(Group {
            name: group.name.clone(),
            last: group.state.last,
            read: group.state.read,
            consumers: consumers
                .into_iter()
                .map(|(_, state)| Consumer { name: state.name, seen_ms: state.seen_ms, active_ms: state.active_ms })
                .collect(),
            pending: pending.finish(view)?.into_iter().collect(),
        });
    }
    Ok(stream)
}

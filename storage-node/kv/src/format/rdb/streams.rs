//! Streams as Redis writes them: entries in nodes, and groups with their pending entries and consumers.
//!
//! ```text
//! stream   count (id(16) listpack)…  length last  [first max_deleted added]  count group…      in brackets: from Redis 7.0 on
//! group    name last [read]  count (id(16) delivered_ms(8) deliveries)…  count consumer…
//! consumer name seen_ms(8) <active_ms(8)>  count id(16)…                                        in angle brackets: from Redis 7.2 on
//! listpack count deleted names name… 0  (flags millis number [names] [name value]… elements)…    ids count from that of the node
//! ```
//!
//! An entry with the names of the node's first one has no names of its own. Ids are two lengths where nothing else is said.
//!
//! From Redis 8.6 on a stream ends with what `XADD … IDMP` remembers, which is skipped. From 8.8 on a group ends with the pending entries that `XNACK` left without an
//! owner; they go to a consumer with an empty name.

use super::{
    ELEMENT_BYTES, Source,
    dump::{put_length, put_string},
    kind,
    packed::{self, Elements, Listpack},
};
use crate::protocol::stream_id::StreamId;
use bytes::Bytes;
use std::collections::BTreeMap;

/// A stream with all that belongs to it.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Stream {
    /// Entries in the order of their ids: names and values in turn.
    pub entries: Vec<(StreamId, Vec<Bytes>)>,
    /// The greatest id that it gave or took.
    pub last: StreamId,
    /// The greatest id that was deleted by name; 0-0 where none was.
    pub max_deleted: StreamId,
    /// How many entries were ever added.
    pub added: u64,
    /// Its groups.
    pub groups: Vec<Group>,
}

/// A group of consumers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Group {
    /// Its name.
    pub name: Bytes,
    /// The greatest id that was delivered to it.
    pub last: StreamId,
    /// How many of all entries that were ever added lie up to there, if that is known.
    pub read: Option<u64>,
    /// Its consumers.
    pub consumers: Vec<Consumer>,
    /// What was delivered and not acknowledged.
    pub pending: BTreeMap<StreamId, Delivery>,
}

/// A consumer of a group.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Consumer {
    /// Its name.
    pub name: Bytes,
    /// When it last asked for entries, in milliseconds since the Unix epoch.
    pub seen_ms: u64,
    /// When it last got some, if it ever did.
    pub active_ms: Option<u64>,
}

/// A pending entry.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Delivery {
    /// Who has it: its place among the consumers of the group.
    pub consumer: usize,
    /// When it was last delivered, in milliseconds since the Unix epoch.
    pub delivered_ms: u64,
    /// How often it was delivered.
    pub deliveries: u64,
}

/// An entry was deleted, and its node still has it.
const DELETED: i64 = 1;

/// An entry has the names of the first one of its node.
const SAME_NAMES: i64 = 2;

/// A count or a time that is not known.
const UNKNOWN: u64 = u64::MAX;

const DAMAGED: &str = "a stream is damaged: copy the file again";

pub(super) fn read<S: Source>(kind: u8, source: &mut S) -> Result<Stream, String> {
    let mut stream = Stream::default();
    for _ in 0..source.length()? {
        let first = source.string()?;
        let first = first[..].try_into().map(StreamId::from_be_bytes).map_err(|_| DAMAGED)?;
        let list = source.string()?;
        read_node(first, packed::listpack(list)?, source, &mut stream.entries)?;
    }
    source.length()?;
    stream.last = read_id(source)?;
    stream.added = stream.entries.len() as u64;
    if kind != kind::STREAM {
        read_id(source)?;
        (stream.max_deleted, stream.added) = (read_id(source)?, source.length()?);
    }
    let is_in_order = stream.entries.is_sorted_by(|(one, _), (other, _)| one < other);
    if !is_in_order || stream.entries.last().is_some_and(|(id, _)| *id > stream.last) {
        return Err(DAMAGED.to_owned());
    }
    for _ in 0..source.length()? {
        let group = read_group(kind, source, &stream)?;
        stream.groups.push(group);
    }
    if kind >= kind::STREAM_4 {
        skip_producers(source)?;
    }
    Ok(stream)
}

/// Two settings, producers with the id of each of their messages, and two counters.
fn skip_producers<S: Source>(source: &mut S) -> Result<(), String> {
    let skip_two = |source: &mut S| read_id(source).map(drop);
    skip_two(source)?;
    for _ in 0..source.length()? {
        source.string()?;
        for _ in 0..source.length()? {
            source.string()?;
            skip_two(source)?;
        }
    }
    skip_two(source)
}

fn read_id<S: Source>(source: &mut S) -> Result<StreamId, String> {
    Ok(StreamId::new(source.length()?, source.length()?))
}

fn read_whole_id<S: Source>(source: &mut S) -> Result<StreamId, String> {
    source.array().map(StreamId::from_be_bytes)
}

fn known(number: u64) -> Option<u64> {
    (number != UNKNOWN).then_some(number)
}

fn read_node<S: Source>(
    first: StreamId,
    mut elements: Elements,
    source: &mut S,
    entries: &mut Vec<(StreamId, Vec<Bytes>)>,
) -> Result<(), String> {
    // A name or value takes four bytes beside its own wherever it is kept.
    const FIELD_BYTES: u64 = 4;
    let mut string = || elements.next().unwrap_or_else(|| Err(DAMAGED.to_owned()));
    let integer = |text: Bytes| std::str::from_utf8(&text).ok().and_then(|text| text.parse::<i64>().ok()).ok_or(DAMAGED);
    let (count, deleted, names_count) = (integer(string()?)?, integer(string()?)?, integer(string()?)?);
    let mut names = Vec::new();
    for _ in 0..names_count {
        source.pay(FIELD_BYTES)?;
        names.push(string()?);
    }
    string()?;
    for _ in 0..count.checked_add(deleted).ok_or(DAMAGED)? {
        let (flags, millis, number) = (integer(string()?)?, integer(string()?)?, integer(string()?)?);
        let has_same_names = flags & SAME_NAMES != 0;
        let fields_count = if has_same_names { names_count } else { integer(string()?)? };
        let mut fields = Vec::new();
        source.pay(ELEMENT_BYTES)?;
        for place in 0..fields_count {
            source.pay(2 * FIELD_BYTES)?;
            fields.push(if has_same_names { names[place as usize].clone() } else { string()? });
            fields.push(string()?);
        }
        string()?;
        if flags & DELETED == 0 {
            let id = StreamId::new(first.millis().wrapping_add_signed(millis), first.number().wrapping_add_signed(number));
            entries.push((id, fields));
        }
    }
    if elements.next().is_none() { Ok(()) } else { Err(DAMAGED.to_owned()) }
}

fn read_group<S: Source>(kind: u8, source: &mut S, stream: &Stream) -> Result<Group, String> {
    let (name, last) = (source.string()?, read_id(source)?);
    let read = if kind == kind::STREAM { read_by_then(stream, last) } else { known(source.length()?) };
    let mut group = Group { name, last, read, ..Group::default() };
    let mut owners: BTreeMap<StreamId, Option<usize>> = BTreeMap::new();
    for _ in 0..source.length()? {
        source.pay(ELEMENT_BYTES)?;
        let id = read_whole_id(source)?;
        let delivery = Delivery { consumer: 0, delivered_ms: source.number()?, deliveries: source.length()? };
        group.pending.insert(id, delivery);
        owners.insert(id, None);
    }
    for number in 0..source.length()? {
        source.pay(ELEMENT_BYTES)?;
        let (name, seen_ms) = (source.string()?, source.number()?);
        let active_ms = if kind >= kind::STREAM_3 { known(source.number()?) } else { Some(seen_ms) };
        group.consumers.push(Consumer { name, seen_ms, active_ms });
        for _ in 0..source.length()? {
            // Each is pending in the group, and for one consumer.
            let owner = owners.get_mut(&read_whole_id(source)?).filter(|owner| owner.is_none()).ok_or(DAMAGED)?;
            *owner = Some(number as usize);
        }
    }
    if kind >= kind::STREAM_5 {
        let nameless = group.consumers.iter().position(|consumer| consumer.name.is_empty()).unwrap_or(group.consumers.len());
        for _ in 0..source.length()? {
            group.consumers.resize_with(group.consumers.len().max(nameless + 1), Consumer::default);
            *owners.get_mut(&read_whole_id(source)?).ok_or(DAMAGED)? = Some(nameless);
        }
    }
    for (delivery, owner) in group.pending.values_mut().zip(owners.into_values()) {
        delivery.consumer = owner.ok_or(DAMAGED)?;
    }
    Ok(group)
}

/// How many entries lie up to an id, where the ends of the stream alone tell it. Older servers did not count them.
fn read_by_then(stream: &Stream, id: StreamId) -> Option<u64> {
    match stream.entries.first() {
        Some((first, _)) if id < *first => Some(0),
        Some((first, _)) if id == *first => Some(1),
        Some(_) if id < stream.last => None,
        _ => Some(stream.added),
    }
}

/// Writes a stream as Redis 7.0 does.
pub(super) fn put_nodes(entries: &[(StreamId, Vec<Bytes>)], out: &mut Vec<u8>) {
    for node in nodes(entries) {
        put_string(out, &node[0].0.to_be_bytes());
        put_string(out, &pack_node(node));
    }
}

pub(super) fn put_state(stream: &Stream, length: u64, first: StreamId, out: &mut Vec<u8>) {
    put_length(out, length);
    [stream.last, first, stream.max_deleted].into_iter().for_each(|id| put_id(out, id));
    put_length(out, stream.added);
    put_length(out, stream.groups.len() as u64);
    stream.groups.iter().for_each(|group| put_group(out, group));
}

fn put_id(out: &mut Vec<u8>, id: StreamId) {
    put_length(out, id.millis());
    put_length(out, id.number());
}

/// Cuts entries into nodes of Redis's usual size.
pub(super) fn nodes(mut entries: &[(StreamId, Vec<Bytes>)]) -> Vec<&[(StreamId, Vec<Bytes>)]> {
    const ENTRIES_MAX: usize = 100;
    const BYTES_MAX: usize = 4_096;
    let mut nodes = Vec::new();
    while !entries.is_empty() {
        let mut bytes = 0;
        let fits = entries.iter().take(ENTRIES_MAX).take_while(|(_, fields)| {
            let has_room = bytes < BYTES_MAX;
            bytes += fields.iter().map(Bytes::len).sum::<usize>();
            has_room
        });
        let (node, rest) = entries.split_at(fits.count());
        nodes.push(node);
        entries = rest;
    }
    nodes
}

fn pack_node(entries: &[(StreamId, Vec<Bytes>)]) -> Vec<u8> {
    let (first, fields) = &entries[0];
    let names: Vec<&Bytes> = fields.iter().step_by(2).collect();
    let mut list = Listpack::default();
    [entries.len(), 0, names.len()].into_iter().for_each(|number| list.push_integer(number as i64));
    names.iter().for_each(|name| list.push_string(name));
    list.push_integer(0);
    for (id, fields) in entries {
        let has_same_names = fields.iter().step_by(2).eq(names.iter().copied());
        list.push_integer(if has_same_names { SAME_NAMES } else { 0 });
        list.push_integer(id.millis().wrapping_sub(first.millis()).cast_signed());
        list.push_integer(id.number().wrapping_sub(first.number()).cast_signed());
        // What an entry has beside its fields, for those who read it from behind.
        let mut elements = 3;
        if has_same_names {
            fields.iter().skip(1).step_by(2).for_each(|value| list.push_string(value));
            elements += fields.len() / 2;
        } else {
            list.push_integer((fields.len() / 2) as i64);
            fields.iter().for_each(|field| list.push_string(field));
            elements += 1 + fields.len();
        }
        list.push_integer(elements as i64);
    }
    list.finish()
}

fn put_group(out: &mut Vec<u8>, group: &Group) {
    put_string(out, &group.name);
    put_id(out, group.last);
    put_length(out, group.read.unwrap_or(UNKNOWN));
    put_length(out, group.pending.len() as u64);
    let mut owned = vec![Vec::new(); group.consumers.len()];
    for (id, delivery) in &group.pending {
        out.extend_from_slice(&id.to_be_bytes());
        out.extend_from_slice(&delivery.delivered_ms.to_le_bytes());
        put_length(out, delivery.deliveries);
        owned[delivery.consumer].push(*id);
    }
    put_length(out, group.consumers.len() as u64);
    for (consumer, ids) in group.consumers.iter().zip(owned) {
        put_string(out, &consumer.name);
        out.extend_from_slice(&consumer.seen_ms.to_le_bytes());
        put_length(out, ids.len() as u64);
        ids.iter().for_each(|id| out.extend_from_slice(&id.to_be_bytes()));
    }
}

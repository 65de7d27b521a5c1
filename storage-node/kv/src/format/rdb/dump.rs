//! Writes values as DUMP returns them.

use super::{CHECKSUM, Stream, Value, dumped::END_BYTES, kind, streams};
use crate::protocol::stream_id::StreamId;

/// A value as DUMP returns it.
pub fn dump(value: &Value) -> Vec<u8> {
    let outline = Outline::of(value);
    let (kind, version) = outline.kind_and_version();
    let mut out = vec![kind];
    outline.put_head(&mut out);
    outline.put_elements(value, &mut out);
    if let Value::Stream(stream) = value {
        outline.put_stream_state(stream, &mut out);
    }
    seal(&mut out, version);
    out
}

/// What must be known of a value before its first element is written. With it, a collection can be written a piece at a time.
#[derive(Clone, Copy, Debug)]
pub struct Outline {
    kind: u8,
    /// The number of elements, or of the nodes of a stream.
    count: u64,
    /// The earliest expire time of a field. The others are counted from it, beginning with 1.
    first_expire_ms: Option<u64>,
    /// The number of entries of a stream, and the id of the first.
    entries: (u64, Option<StreamId>),
}

impl Outline {
    /// The outline of a whole value, or of its first piece.
    pub fn of(value: &Value) -> Outline {
        let (kind, count) = match value {
            Value::String(_) => (kind::STRING, 0),
            Value::List(elements) => (kind::LIST, elements.len()),
            Value::Set(members) => (kind::SET, members.len()),
            Value::SortedSet(members) => (kind::SORTED_SET, members.len()),
            Value::Hash(fields) => (kind::HASH, fields.len()),
            Value::Stream(stream) => (kind::STREAM_2, streams::nodes(&stream.entries).len()),
        };
        let fields = if let Value::Hash(fields) = value { &fields[..] } else { &[] };
        let entries = if let Value::Stream(stream) = value { &stream.entries[..] } else { &[] };
        let first_expire_ms = fields.iter().filter_map(|field| field.expire_ms).min();
        Outline { kind, count: count as u64, first_expire_ms, entries: (entries.len() as u64, entries.first().map(|(id, _)| *id)) }
    }

    /// Adds the next piece of a collection.
    pub fn add(&mut self, piece: &Value) {
        let next = Outline::of(piece);
        self.count += next.count;
        self.first_expire_ms = self.first_expire_ms.into_iter().chain(next.first_expire_ms).min();
        self.entries = (self.entries.0 + next.entries.0, self.entries.1.or(next.entries.1));
    }

    /// The type that is written, and the lowest version of the format that has it.
    pub fn kind_and_version(&self) -> (u8, u16) {
        match self.kind {
            kind::HASH if self.first_expire_ms.is_some() => (kind::HASH_EXPIRING, 12),
            kind::STREAM_2 => (self.kind, 10),
            kind::SORTED_SET => (self.kind, 8),
            _ => (self.kind, 6),
        }
    }

    /// Writes what stands before the elements.
    pub fn put_head(&self, out: &mut Vec<u8>) {
        out.extend(self.first_expire_ms.into_iter().flat_map(u64::to_le_bytes));
        if self.kind != kind::STRING {
            put_length(out, self.count);
        }
    }

    /// Writes the elements of a piece that it has counted.
    pub fn put_elements(&self, piece: &Value, out: &mut Vec<u8>) {
        match piece {
            Value::String(value) => put_string(out, value),
            Value::List(elements) | Value::Set(elements) => elements.iter().for_each(|element| put_string(out, element)),
            Value::SortedSet(members) => {
                for (member, score) in members {
                    put_string(out, member);
                    out.extend_from_slice(&score.to_le_bytes());
                }
            }
            Value::Hash(fields) => {
                for field in fields {
                    if let Some(first_ms) = self.first_expire_ms {
                        put_length(out, field.expire_ms.map_or(0, |expire_ms| (expire_ms - first_ms).saturating_add(1)));
                    }
                    put_string(out, &field.name);
                    put_string(out, &field.value);
                }
            }
            Value::Stream(stream) => streams::put_nodes(&stream.entries, out),
        }
    }

    /// Writes what follows the entries of a stream: the counters and groups of `state`, whose own entries are ignored.
    pub fn put_stream_state(&self, state: &Stream, out: &mut Vec<u8>) {
        streams::put_state(state, self.entries.0, self.entries.1.unwrap_or(StreamId::ZERO), out);
    }
}

/// Ends a payload: with the version that can read it, and its checksum.
pub(crate) fn seal(out: &mut Vec<u8>, version: u16) {
    out.reserve_exact(END_BYTES);
    out.extend_from_slice(&version.to_le_bytes());
    let sum = CHECKSUM.checksum(out);
    out.extend_from_slice(&sum.to_le_bytes());
}

/// Writes a length.
pub fn put_length(out: &mut Vec<u8>, length: u64) {
    match length {
        0..0x40 => out.push(length as u8),
        0x40..0x4000 => out.extend_from_slice(&[0x40 | (length >> 8) as u8, length as u8]),
        0x4000..=0xffff_ffff => {
            out.push(0x80);
            out.extend_from_slice(&(length as u32).to_be_bytes());
        }
        _ => {
            out.push(0x81);
            out.extend_from_slice(&length.to_be_bytes());
        }
    }
}

/// Writes a string, uncompressed.
pub fn put_string(out: &mut Vec<u8>, string: &[u8]) {
    put_length(out, string.len() as u64);
    out.extend_from_slice(string);
}

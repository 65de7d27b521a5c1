//! Writes values as DUMP returns them.

use super::{CHECKSUM, Value, dumped::END_BYTES, kind, streams};

/// A value as DUMP returns it.
pub fn dump(value: &Value) -> Vec<u8> {
    let mut out = Vec::new();
    let version: u16 = match value {
        Value::String(value) => {
            out.push(kind::STRING);
            put_string(&mut out, value);
            6
        }
        Value::List(elements) | Value::Set(elements) => {
            out.push(if let Value::List(_) = value { kind::LIST } else { kind::SET });
            put_length(&mut out, elements.len() as u64);
            elements.iter().for_each(|element| put_string(&mut out, element));
            6
        }
        Value::SortedSet(members) => {
            out.push(kind::SORTED_SET);
            put_length(&mut out, members.len() as u64);
            for (member, score) in members {
                put_string(&mut out, member);
                out.extend_from_slice(&score.to_le_bytes());
            }
            8
        }
        Value::Hash(fields) => {
            // Times are counted from the first of them, beginning with 1.
            let first_ms = fields.iter().filter_map(|field| field.expire_ms).min();
            out.push(if first_ms.is_some() { kind::HASH_EXPIRING } else { kind::HASH });
            out.extend(first_ms.into_iter().flat_map(u64::to_le_bytes));
            put_length(&mut out, fields.len() as u64);
            for field in fields {
                if let Some(first_ms) = first_ms {
                    put_length(&mut out, field.expire_ms.map_or(0, |expire_ms| (expire_ms - first_ms).saturating_add(1)));
                }
                put_string(&mut out, &field.name);
                put_string(&mut out, &field.value);
            }
            if first_ms.is_some() { 12 } else { 6 }
        }
        Value::Stream(stream) => {
            out.push(kind::STREAM_2);
            streams::write(stream, &mut out);
            10
        }
    };
    seal(&mut out, version);
    out
}

/// Ends a payload: with the version that can read it, and its checksum.
pub(crate) fn seal(out: &mut Vec<u8>, version: u16) {
    out.reserve_exact(END_BYTES);
    out.extend_from_slice(&version.to_le_bytes());
    let sum = CHECKSUM.checksum(out);
    out.extend_from_slice(&sum.to_le_bytes());
}

pub(super) fn put_length(out: &mut Vec<u8>, length: u64) {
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

pub(crate) fn put_string(out: &mut Vec<u8>, string: &[u8]) {
    put_length(out, string.len() as u64);
    out.extend_from_slice(string);
}

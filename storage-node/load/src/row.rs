//! A row: one Redis key with its value, as any input gives it.

use bytes::{Buf, BufMut, Bytes};
use std::fmt;
use strata_base::FeatureLevel;
use strata_kv::format::record::{self, Keyspace};
use strata_kv::limits::{ELEMENT_BYTES_MAX, FIELD_BYTES_MAX, KEY_BYTES_MAX, LONG_STRING_BYTES_MAX, STRING_BYTES_MAX};
pub(crate) use strata_rdb::shown;

/// One key with its value.
#[derive(Clone, Debug, PartialEq)]
pub struct Row {
    /// The database of the key, below 16.
    pub database: u8,
    /// The key.
    pub key: Bytes,
    /// What it holds.
    pub value: Value,
    /// When it expires, in milliseconds since the Unix epoch.
    pub expire_ms: Option<u64>,
}

/// What a key holds.
#[derive(Clone, Debug, PartialEq)]
pub enum Value {
    /// A string.
    String(Bytes),
    /// Fields with a value each; of two equal fields the later one counts.
    Hash(Vec<(Bytes, Bytes)>),
    /// Members with a score each; of two equal members the later one counts.
    SortedSet(Vec<(Bytes, f64)>),
    /// A list, a set, a stream or a hash with fields that expire, as DUMP returns it.
    Dumped(Bytes),
    /// The code of a library of functions. The key of the row is its name.
    Library(Bytes),
    /// Nothing: the key is to be deleted.
    Deleted,
}

/// What is wrong in a file of rows, and where.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {message}")]
pub struct InputError {
    /// Where in the file.
    pub place: Place,
    /// What is wrong there, and what to do.
    pub message: String,
}

/// A place in a file.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Place {
    /// A line, from 1.
    Line(u64),
    /// A row of a file whose lines say nothing, from 1.
    Row(u64),
    /// An offset in bytes.
    Byte(u64),
}

impl fmt::Display for Place {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Place::Line(line) => write!(out, "line {line}"),
            Place::Row(row) => write!(out, "row {row}"),
            Place::Byte(offset) => write!(out, "byte {offset}"),
        }
    }
}

/// The most bytes that a row takes: it is in memory as a whole, several times.
const ROW_BYTES_MAX: usize = 1 << 30;

impl Row {
    /// Why a node would refuse to write this row, naming what is too long.
    pub fn check(&self) -> Result<(), String> {
        let at_most = |what: &str, bytes: usize, bytes_max: usize| {
            if bytes <= bytes_max {
                return Ok(());
            }
            Err(format!("{what} of {} has {bytes} bytes, more than {bytes_max}: leave the row out", shown(&self.key)))
        };
        at_most("the key", self.key.len(), KEY_BYTES_MAX)?;
        let (members, bytes) = match &self.value {
            Value::String(value) => return at_most("the value", value.len(), LONG_STRING_BYTES_MAX),
            Value::Deleted => return Ok(()),
            Value::Dumped(bytes) | Value::Library(bytes) => (1, bytes.len()),
            Value::Hash(fields) => {
                fields.iter().try_for_each(|(field, value)| {
                    at_most("a field", field.len(), FIELD_BYTES_MAX)
                        .and_then(|()| at_most("the value of a field", value.len(), ELEMENT_BYTES_MAX - field.len()))
                })?;
                (fields.len(), fields.iter().map(|(field, value)| field.len() + value.len()).sum())
            }
            Value::SortedSet(members) => {
                members.iter().try_for_each(|(member, _)| at_most("a member", member.len(), FIELD_BYTES_MAX))?;
                (members.len(), members.iter().map(|(member, _)| member.len()).sum())
            }
        };
        if members == 0 {
            return Err(format!("{} has no members, and such a key does not exist in Redis: leave the row out", shown(&self.key)));
        }
        at_most("the value", bytes, ROW_BYTES_MAX)
    }

    /// The lowest feature level at which nodes hold it.
    pub(crate) fn level(&self) -> FeatureLevel {
        match &self.value {
            Value::String(value) if value.len() > STRING_BYTES_MAX => FeatureLevel::LONG_STRINGS,
            _ => FeatureLevel::FIRST,
        }
    }

    /// Its key in a tablet, by which rows are sorted.
    pub(crate) fn meta_key(&self, is_one_slot: bool) -> Bytes {
        match self.value {
            Value::Library(_) => record::library_key(&self.key),
            _ => Keyspace { database: self.database, is_one_slot }.meta_key(&self.key),
        }
    }

    /// All but the key, for a temporary file of this release.
    pub(crate) fn pack(&self, out: &mut Vec<u8>) {
        out.put_u8(self.database);
        out.put_u64(self.expire_ms.unwrap_or(NEVER));
        let put_text = |out: &mut Vec<u8>, text: &Bytes| {
            out.put_u32(text.len() as u32);
            out.put_slice(text);
        };
        match &self.value {
            Value::String(value) => {
                out.put_u8(STRING);
                out.put_slice(value);
            }
            Value::Dumped(payload) => {
                out.put_u8(DUMPED);
                out.put_slice(payload);
            }
            Value::Deleted => out.put_u8(DELETED),
            Value::Library(code) => {
                out.put_u8(LIBRARY);
                out.put_slice(code);
            }
            Value::Hash(fields) => {
                out.put_u8(HASH);
                for (field, value) in fields {
                    put_text(out, field);
                    put_text(out, value);
                }
            }
            Value::SortedSet(members) => {
                out.put_u8(SORTED_SET);
                for (member, score) in members {
                    put_text(out, member);
                    out.put_f64(*score);
                }
            }
        }
    }

    /// What [`Row::pack`] wrote; none where it did not.
    pub(crate) fn unpack(key: Bytes, mut packed: Bytes) -> Option<Row> {
        let take_text = |packed: &mut Bytes| {
            let length = packed.try_get_u32().ok()? as usize;
            (length <= packed.len()).then(|| packed.split_to(length))
        };
        let database = packed.try_get_u8().ok()?;
        let expire_ms = Some(packed.try_get_u64().ok()?).filter(|expire_ms| *expire_ms != NEVER);
        let value = match packed.try_get_u8().ok()? {
            STRING => Value::String(packed),
            DUMPED => Value::Dumped(packed),
            LIBRARY => Value::Library(packed),
            DELETED => Value::Deleted,
            HASH => {
                let mut fields = Vec::new();
                while packed.has_remaining() {
                    fields.push((take_text(&mut packed)?, take_text(&mut packed)?));
                }
                Value::Hash(fields)
            }
            SORTED_SET => {
                let mut members = Vec::new();
                while packed.has_remaining() {
                    members.push((take_text(&mut packed)?, packed.try_get_f64().ok()?));
                }
                Value::SortedSet(members)
            }
            _ => return None,
        };
        Some(Row { database, key, value, expire_ms })
    }
}

const STRING: u8 = 1;
const HASH: u8 = 2;
const SORTED_SET: u8 = 3;
const DUMPED: u8 = 4;
const LIBRARY: u8 = 5;
const DELETED: u8 = 6;

/// Nothing expires that late.
const NEVER: u64 = u64::MAX;

#[cfg(test)]
mod tests {
    use super::*;

    fn row(key: &[u8], value: Value) -> Row {
        Row { database: 3, key: Bytes::copy_from_slice(key), value, expire_ms: None }
    }

    #[test]
    fn a_row_is_the_same_after_its_way_through_a_file() {
        let values = [
            Value::String(Bytes::new()),
            Value::String("Ada".into()),
            Value::Deleted,
            Value::Hash(vec![("name".into(), "Ada".into()), ("".into(), "".into())]),
            Value::SortedSet(vec![("a".into(), -0.5), ("b".into(), f64::INFINITY)]),
        ];
        for value in values {
            for expire_ms in [None, Some(0), Some(1_700_000_000_000)] {
                let row = Row { expire_ms, ..row(b"key", value.clone()) };
                let mut packed = Vec::new();
                row.pack(&mut packed);
                assert_eq!(Row::unpack(row.key.clone(), Bytes::from(packed)), Some(row));
            }
        }
        assert_eq!(Row::unpack(Bytes::new(), Bytes::from_static(&[0, 0, 0, 0, 0, 0, 0, 0, 0, HASH, 0, 0, 0, 9])), None);
    }

    #[test]
    fn what_a_node_would_refuse_is_named() {
        let long = |bytes: usize| Bytes::from(vec![0_u8; bytes]);
        let (text, longest) = (Value::String("v".into()), long(FIELD_BYTES_MAX + 1));
        for (row, named) in [
            (row(&long(KEY_BYTES_MAX + 1), text), "the key of"),
            (row(b"k", Value::String(long(LONG_STRING_BYTES_MAX + 1))), "the value of \"k\""),
            (row(b"k", Value::Hash(vec![(longest.clone(), "v".into())])), "a field of \"k\""),
            (row(b"k", Value::Hash(vec![("f".into(), long(ELEMENT_BYTES_MAX))])), "the value of a field of \"k\""),
            (row(b"k", Value::SortedSet(vec![(longest, 1.0)])), "a member of \"k\""),
            (row(b"k", Value::Hash(Vec::new())), "\"k\" has no members"),
        ] {
            let error = row.check().expect_err("a node would refuse it");
            assert!(error.contains(named) && error.contains("leave the row out"), "{error}");
        }
        assert_eq!(row(b"", Value::String(long(LONG_STRING_BYTES_MAX))).check(), Ok(()));
    }
}

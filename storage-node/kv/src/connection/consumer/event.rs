//! A change as consumers see it: an entry of a Redis stream. The guide to the change stream describes its fields.

use crate::{
    Effect, Protocol, Reply,
    format::{
        change_stream::{Change, NoteKind},
        record::{self, Body, Chunks, Collection, Elements, Kind, NAMED_BEGIN, Prefix, Record},
    },
    protocol::number::Digits,
    view::{score_of, split_element, split_fields},
};
use bytes::{Bytes, BytesMut};
use std::collections::BTreeMap;
use strata_base::SlotRange;

const DATABASE_NAMES: [&str; record::DATABASES as usize] =
    ["0", "1", "2", "3", "4", "5", "6", "7", "8", "9", "10", "11", "12", "13", "14", "15"];

/// Names and values, in turn.
struct Fields(Vec<Reply>);

impl Fields {
    fn add(&mut self, name: impl Into<Bytes>, value: impl Into<Bytes>) {
        self.0.extend([Reply::Bulk(name.into()), Reply::Bulk(value.into())]);
    }

    fn add_database(&mut self, database: Option<u8>) {
        database.and_then(|database| DATABASE_NAMES.get(usize::from(database))).into_iter().for_each(|name| self.add("db", *name));
    }

    /// None if the row is none that this build knows.
    fn add_element(&mut self, kind: Kind, row: &[u8], value: Option<&[u8]>) -> Option<()> {
        let id = if kind == Kind::Stream { Some(record::id_of_key(row)?.to_string()) } else { None };
        let named = |word: &str| [word.as_bytes(), id.as_ref().map_or(record::name_of(row), String::as_bytes)].concat();
        match (kind, value) {
            (_, None) => self.add(named("del:"), ""),
            (Kind::Hash, Some(element)) => {
                let (expire_ms, _, value) = split_element(element)?;
                self.add(named("put:"), value.to_vec());
                expire_ms.into_iter().for_each(|expire_ms| self.add(named("expires:"), expire_ms.to_string()));
            }
            (Kind::SortedSet, Some(element)) => self.add(named("put:"), crate::protocol::number::format_float(score_of(element)?)),
            (Kind::Stream, Some(element)) => {
                let mut encoded = BytesMut::new();
                let fields = split_fields(element)?.into_iter().map(|field| Reply::bulk(field.to_vec()));
                Reply::Array(fields.collect()).encode(Protocol::Resp2, &mut encoded);
                self.add(named("put:"), encoded);
            }
            (Kind::Set | Kind::List, Some(_)) => self.add(named("put:"), ""),
        }
        Some(())
    }
}

impl Change {
    /// Its id and its fields, for a consumer of these slots.
    pub fn to_event(&self, read: SlotRange) -> Reply {
        let mut fields = Fields(Vec::with_capacity(14));
        match self.note.kind {
            NoteKind::Reset | NoteKind::Staged | NoteKind::Side => fields.add("op", self.note.operation.clone()),
            NoteKind::Flush { database, slots } => {
                let shown = if slots == SlotRange::ONE { SlotRange::ALL } else { slots.overlap(read).unwrap_or(slots) };
                fields.add_database(database);
                fields.add("op", self.note.operation.clone());
                fields.add("slots", format!("{}-{}", shown.first(), shown.last()));
            }
            NoteKind::Whole | NoteKind::Patch | NoteKind::RenamedAway | NoteKind::Renamed => self.describe_key(&mut fields),
        }
        // Both numbers are below 2⁶³. `to_string` would grow its text twice.
        let [millis, number] = [self.id.millis(), self.id.number()].map(|part| Digits::of(part.cast_signed()));
        Reply::Array(vec![Reply::bulk([millis.as_bytes(), b"-", number.as_bytes()].concat()), Reply::Array(fields.0)])
    }

    fn describe_key(&self, fields: &mut Fields) {
        let name = |meta_key: &Bytes| meta_key.slice_ref(record::user_key(meta_key).unwrap_or_default());
        let record = (!self.record.is_empty()).then(|| Record::decode(&self.key, &self.record).ok()).flatten();
        fields.add_database(record::database(&self.key));
        fields.add("key", name(&self.key));
        fields.add("type", record.as_ref().map_or("none", |record| record.body.type_name()));
        fields.add("op", self.note.operation.clone());
        let Some(record) = record else { return };
        record.expire_ms.into_iter().for_each(|expire_ms| fields.add("expires", expire_ms.to_string()));
        let without_value = fields.0.len();
        if self.note.kind == NoteKind::Renamed {
            fields.add("from", name(&self.previous_key));
        } else if self.is_staged || self.describe_value(record.body, fields).is_none() {
            fields.0.truncate(without_value);
        }
    }

    /// None if the effects do not say what the key holds now.
    fn describe_value(&self, body: Body, fields: &mut Fields) -> Option<()> {
        let value = match body {
            Body::String(value) => value,
            Body::Chunks(chunks) => self.whole_string(chunks)?,
            Body::Collection(collection) => return self.describe_elements(&collection, fields),
        };
        fields.add("whole", "1");
        fields.add("value", value);
        Some(())
    }

    fn whole_string(&self, chunks: Chunks) -> Option<Bytes> {
        let written: Vec<&[u8]> = self.last_rows()?.into_values().flatten().collect();
        (written.iter().map(|chunk| chunk.len() as u64).sum::<u64>() == chunks.length).then(|| written.concat().into())
    }

    fn describe_elements(&self, collection: &Collection, fields: &mut Fields) -> Option<()> {
        let (kind, is_whole) = (collection.kind, self.note.kind == NoteKind::Whole);
        // The rows of a list are not its indexes, and stale rows look like members.
        if kind == Kind::List || (collection.stale.is_some() && is_whole) {
            return None;
        }
        let rows = match &collection.elements {
            Elements::Here(packed) => packed.iter().map(|(row, value)| (row, Some(value))).collect(),
            Elements::Apart(_) => self.last_rows()?,
        };
        fields.add("whole", if is_whole { "1" } else { "0" });
        let mut shown = rows.into_iter().filter(|(row, value)| row.starts_with(NAMED_BEGIN) && (value.is_some() || !is_whole));
        shown.try_for_each(|(row, value)| fields.add_element(kind, row, value))
    }

    /// What each written row holds in the end. None after the removal of a range, which names no rows.
    fn last_rows(&self) -> Option<BTreeMap<&[u8], Option<&[u8]>>> {
        let mut rows = BTreeMap::new();
        for effect in &self.rows {
            match effect {
                Effect::Put { key, value, .. } => rows.insert(key.get(Prefix::BYTES..)?, Some(&value[..])),
                Effect::Delete { key, .. } => rows.insert(key.get(Prefix::BYTES..)?, None),
                _ => return None,
            };
        }
        Some(rows)
    }
}

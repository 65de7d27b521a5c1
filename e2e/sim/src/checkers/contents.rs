//! What each table holds after each committed command, from its puts and deletes alone. Notes play no part in it, so it can judge them.
//!
//! Checked: a key changes only with a change in the stream; tiering and trims yield no event; a standby holds exactly what its source held at its
//! position; and a promoted shard has every write of the old primary.

use crate::violation::{Check, Violation};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{DefaultHasher, Hash, Hasher},
};
use strata_base::{Hlc, SlotRange, TableId};
use strata_kv::{
    Effect, Family,
    format::{
        change_stream::{Change, NoteKind, Position, Role, State, end_of},
        record::{self, Body, Chunks, Collection, Elements, Payload, Prefix, Record},
        slab,
    },
};

/// The tables that mirror each other. The first begins as the primary.
pub(crate) const PAIR: [TableId; 2] = [TableId(1), TableId(2)];

/// The seed of one of them. It never serves, so its log is not recorded.
pub(crate) const SEEDED: TableId = TableId(3);

/// A shard, as of its last committed entry.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Shard {
    pub(crate) table: TableId,
    pub(crate) slots: SlotRange,
    pub(crate) state: State,
    pub(crate) index: u64,
    pub(crate) hlc: Hlc,
}

/// What a key holds, wherever its payload lies.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Value {
    expire_ms: Option<u64>,
    body: Body,
    /// A hash of the payload's rows.
    rows: u64,
}

#[derive(Default)]
struct Table {
    /// By meta key, with the HLC of the last write.
    values: BTreeMap<Bytes, (Hlc, Value)>,
    rows: BTreeMap<Bytes, Bytes>,
}

#[derive(Default)]
pub(crate) struct Contents {
    tables: [Table; 3],
    /// What the primaries of the pair have made of each key, oldest first.
    versions: BTreeMap<Bytes, Vec<(Position, Option<Value>)>>,
}

/// Whether a row of the meta or data family belongs to a client's key in these slots.
pub(crate) fn is_within(key: &[u8], slots: SlotRange) -> bool {
    record::place(key).is_some_and(|(slot, _)| key[0] < record::DATABASES && slots.contains(slot))
}

/// Only that step writes both a summary and the row of a segment.
fn moves_rows_out(effects: &[Effect]) -> bool {
    let puts = |is_wanted: fn(&[u8]) -> bool| effects.iter().any(|effect| matches!(effect, Effect::Put { key, .. } if is_wanted(key)));
    puts(|key| record::split_segment_key(key).is_some()) && puts(|key| slab::split_index_key(key).is_some())
}

impl Table {
    /// Writes the rows of a command. Returns the last record of each key that it has touched, or none where that is gone.
    fn write(&mut self, slots: SlotRange, effects: &[Effect]) -> BTreeMap<Bytes, Option<Bytes>> {
        let mut records = BTreeMap::new();
        // Rows that move into slabs stay what they are, which shows when they come home.
        if moves_rows_out(effects) {
            return records;
        }
        for effect in effects.iter().cloned() {
            match effect {
                Effect::Put { key, .. } | Effect::Delete { key, .. } if !is_within(&key, slots) => {}
                Effect::Put { family: Family::Meta, key, value } => drop(records.insert(key, Some(value))),
                Effect::Delete { family: Family::Meta, key } => drop(records.insert(key, None)),
                Effect::Put { family: Family::Data, key, value } => drop(self.rows.insert(key, value)),
                Effect::Delete { family: Family::Data, key } => drop(self.rows.remove(&key)),
                Effect::DeleteRange { family: Family::Meta, from, to } if from < to => {
                    records.range_mut(from.clone()..to.clone()).for_each(|(_, record)| *record = None);
                    records
                        .extend(self.values.range(from..to).filter(|(key, _)| is_within(key, slots)).map(|(key, _)| (key.clone(), None)));
                }
                Effect::DeleteRange { family: Family::Data, from, to } if from < to => {
                    self.rows.extract_if(from..to, |key, _| is_within(key, slots)).for_each(drop);
                }
                _ => {}
            }
        }
        records
    }

    fn decode(&self, key: &Bytes, record: &Bytes) -> (Hlc, Value) {
        let Record { hlc, expire_ms, mut body, .. } = Record::decode(key, record).expect("a leader writes valid records");
        let rows = match body.payload() {
            None => 0,
            // A thaw shows whether the bucket has kept them.
            Some(Payload::Frozen(_)) => self.value(key).map_or(0, |value| value.rows),
            Some(Payload::Under(id)) => {
                let (prefix, mut hasher) = (Prefix::new(key, id), DefaultHasher::new());
                self.rows.range(prefix.key(&[])..prefix.end()).for_each(|(row, value)| (&row[Prefix::BYTES..], value).hash(&mut hasher));
                hasher.finish()
            }
        };
        if let Body::Chunks(Chunks { payload, .. }) | Body::Collection(Collection { elements: Elements::Apart(payload), .. }) = &mut body {
            *payload = Payload::Under(Hlc::ZERO);
        }
        (hlc, Value { expire_ms, body, rows })
    }

    fn value(&self, key: &Bytes) -> Option<&Value> {
        self.values.get(key).map(|(_, value)| value)
    }
}

impl Contents {
    /// Applies one command of a shard whose state was `before`.
    pub(crate) fn apply(&mut self, shard: &Shard, before: &State, effects: &[Effect], changes: &[Change]) -> Result<(), Violation> {
        let table = &mut self.tables[shard.table.0 as usize];
        let (mut written, mut changed) = (BTreeSet::new(), Vec::new());
        for (key, record) in table.write(shard.slots, effects) {
            let new = record.map(|record| table.decode(&key, &record));
            let old = table.values.remove(&key);
            table.values.extend(new.clone().map(|new| (key.clone(), new)));
            // Tiering leaves both the value and the HLC of the last write as they were.
            if new.is_none() || new != old {
                written.insert(key.clone());
            }
            let new = new.map(|(_, value)| value);
            if new != old.map(|(_, value)| value) {
                changed.push((key, new));
            }
        }
        if let Some(event) = changes.iter().find(|change| change.is_event() && !change.key.is_empty() && !written.contains(&change.key)) {
            return Err(Check::Stream.says(format!("an internal step yields an event: {event:?}")));
        }
        let silent = changed.iter().find(|(key, _)| before.role != Role::Off && !changes.iter().any(|change| covers(change, key)));
        if let Some((key, value)) = silent {
            return Err(Check::Stream.says(format!("{key:?} becomes {value:?}, and the stream does not say so")));
        }
        match (before.role, effects.first()) {
            _ if !PAIR.contains(&shard.table)
                || (changed.is_empty() && (shard.state.role, shard.state.position) == (before.role, before.position)) =>
            {
                Ok(())
            }
            (Role::Primary, Some(Effect::Command { hlc })) => {
                // A batch may end with the last change of a command. A standby that has the first one must have them all.
                let at = Position { stream: before.stream, id: changes.iter().map(|change| change.id).min().unwrap_or(end_of(*hlc)) };
                changed.into_iter().for_each(|(key, value)| self.versions.entry(key).or_default().push((at, value)));
                Ok(())
            }
            _ if shard.state.position == before.position && !changed.is_empty() => {
                Err(Check::Mirror.says(format!("a standby changes a key, and stays at {}: {:?}", before.position.id, changed[0])))
            }
            (Role::Standby, _) => self.compare(shard),
            _ => Ok(()),
        }
    }

    /// A shard must have each write up to its position, and every write once it is promoted.
    fn compare(&self, shard: &Shard) -> Result<(), Violation> {
        let (table, State { role, position, .. }) = (&self.tables[shard.table.0 as usize], shard.state);
        let is_included = |at: &Position| role == Role::Primary || at.stream != position.stream || at.id <= position.id;
        for key in self.versions.keys().chain(table.values.keys()).filter(|key| is_within(key, shard.slots)) {
            let version = self.versions.get(key).and_then(|versions| versions.iter().rfind(|(at, _)| is_included(at)));
            let held = table.value(key);
            if held != version.and_then(|(_, value)| value.as_ref()) {
                return Err(Check::Mirror.says(format!("a {role:?} at {position:?} holds {held:?} in {key:?}, and its source {version:?}")));
            }
        }
        Ok(())
    }
}

fn covers(change: &Change, key: &Bytes) -> bool {
    match change.note.kind {
        NoteKind::Flush { database, slots } => is_within(key, slots) && database.is_none_or(|database| database == key[0]),
        _ => change.key == *key,
    }
}

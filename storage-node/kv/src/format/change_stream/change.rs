//! From the effects of an entry to its changes, and their ids.
//!
//! ```text
//! id   milliseconds of the command's HLC "-" its counter(16) slot(14) number(24)
//! ```
//!
//! The slot is that of the command's first change. It tells apart the commands of two shards with one HLC, and keeps each command in one piece.

use super::{Note, NoteKind};
use crate::{
    Effect, Family, StreamId,
    format::record::{self, Due, Head, Payload, Prefix},
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Hlc, SlotRange};

const NUMBER_BITS: u32 = 24;
const SLOT_AND_NUMBER_BITS: u32 = 14 + NUMBER_BITS;
const COUNTER_MAX: u64 = 0xffff;

/// One change, in the stored encoding.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Change {
    /// Its place in the stream.
    pub id: StreamId,
    /// What it is.
    pub note: Note,
    /// The meta key; for a staged part, the prefix of its payload.
    pub key: Bytes,
    /// The new record, empty if the key is gone. The first staged part of a payload has the value of its guard here.
    pub record: Bytes,
    /// The meta key from which a renamed key has its payload.
    pub previous_key: Bytes,
    /// Whether earlier, staged parts hold the rows.
    pub is_staged: bool,
    /// The effects on the payload, in order.
    pub rows: Vec<Effect>,
}

impl Change {
    fn of(note: Note) -> Change {
        let (key, record, previous_key, rows) = Default::default();
        Change { id: StreamId::ZERO, note, key, record, previous_key, is_staged: false, rows }
    }

    /// The change that stands for a forced recovery.
    pub fn reset(hlc: Hlc) -> Change {
        Change { id: id_of(hlc, 0), ..Change::of(Note { kind: NoteKind::Reset, operation: Bytes::from_static(b"reset"), origin: 0 }) }
    }

    /// The slots that it concerns.
    pub fn slots(&self) -> SlotRange {
        match self.note.kind {
            NoteKind::Flush { slots, .. } => slots,
            _ => record::place(&self.key).and_then(|(slot, _)| SlotRange::new(slot, slot)).unwrap_or(SlotRange::ALL),
        }
    }

    /// The id of the payload that it stages or completes. It lies between the last earlier change of the shard and the write's first part.
    pub(crate) fn staged_id(&self) -> Option<Hlc> {
        match self.note.kind {
            NoteKind::Staged => Prefix::of(&self.key).map(|prefix| prefix.id()),
            NoteKind::Whole if self.is_staged => record::Record::decode(&self.key, &self.record).ok()?.body.id(),
            _ => None,
        }
    }

    /// Whether consumers see it.
    pub fn is_event(&self) -> bool {
        !self.note.operation.is_empty()
    }

    /// Whether one command has made both.
    pub fn shares_command(&self, other: &Change) -> bool {
        (self.id.millis(), self.id.number() >> NUMBER_BITS) == (other.id.millis(), other.id.number() >> NUMBER_BITS)
    }

    /// About how much memory it takes, in bytes.
    pub fn size(&self) -> usize {
        size_of::<Change>()
            + self.key.len()
            + self.record.len()
            + self.previous_key.len()
            + self.rows.iter().map(Effect::size).sum::<usize>()
    }
}

fn id_of(hlc: Hlc, slot_and_number: u64) -> StreamId {
    StreamId::new(hlc.millis(), (hlc.as_u64() & COUNTER_MAX) << SLOT_AND_NUMBER_BITS | slot_and_number)
}

/// The last id of an HLC.
pub fn end_of(hlc: Hlc) -> StreamId {
    id_of(hlc, (1 << SLOT_AND_NUMBER_BITS) - 1)
}

/// The last HLC that has ids up to this one.
pub fn hlc_of(id: StreamId) -> Hlc {
    let counter = (id.number() >> SLOT_AND_NUMBER_BITS).min(COUNTER_MAX);
    if id.millis() > Hlc::MAX.millis() { Hlc::MAX } else { Hlc::from_u64(Hlc::from_millis(id.millis()).as_u64() | counter) }
}

/// The last HLC that has no id after this one.
pub fn hlc_before(id: StreamId) -> Hlc {
    let hlc = hlc_of(id);
    if id >= end_of(hlc) { hlc } else { Hlc::from_u64(hlc.as_u64().saturating_sub(1)) }
}

/// The changes among the effects of an entry, in the order of their ids.
pub fn changes_of(effects: Vec<Effect>) -> Vec<Change> {
    let notes = effects.iter().filter(|effect| matches!(effect, Effect::Note(_))).count();
    let (mut changes, mut command) = (Vec::with_capacity(notes), Command::default());
    for effect in effects.into_iter().take_while(|_| notes > 0) {
        command.read(effect, &mut changes);
    }
    changes
}

/// What was read of one command.
#[derive(Default)]
struct Command {
    hlc: Hlc,
    /// Slot and number of its last change.
    last_place: Option<u64>,
    /// The last record that it wrote, with its meta key.
    record: (Bytes, Bytes),
    /// The rows that no change has taken yet.
    rows: BTreeMap<Prefix, Vec<Effect>>,
    /// The guards that it has written, which marks a first part.
    guards: BTreeMap<Prefix, Bytes>,
    /// The payloads whose guards it has deleted.
    staged: BTreeSet<Prefix>,
}

impl Command {
    fn read(&mut self, effect: Effect, changes: &mut Vec<Change>) {
        let guarded = |key: &[u8]| if let Some((_, Due::Payload(prefix))) = record::split_due_key(key) { Some(prefix) } else { None };
        match effect {
            Effect::Command { hlc } => *self = Command { hlc, ..Command::default() },
            Effect::Put { family: Family::Meta, key, value } => self.record = (key, value),
            Effect::Delete { family: Family::Meta, key } => self.record = (key, Bytes::new()),
            Effect::Put { family: Family::Due, key, value } => self.guards.extend(guarded(&key).zip(Some(value))),
            Effect::Delete { family: Family::Due, key } => self.staged.extend(guarded(&key)),
            Effect::Note(note) => self.read_note(note, changes),
            other => {
                if let Some(prefix) = other.payload() {
                    self.rows.entry(prefix).or_default().push(other);
                }
            }
        }
    }

    fn read_note(&mut self, note: Note, changes: &mut Vec<Change>) {
        let mut change = Change::of(note);
        match change.note.kind {
            NoteKind::Staged => {
                for (prefix, rows) in std::mem::take(&mut self.rows) {
                    let record = self.guards.remove(&prefix).unwrap_or_default();
                    self.push(Change { key: prefix.key(&[]), record, rows, ..change.clone() }, changes);
                }
                // A part may end between a guard and its first row.
                for (prefix, record) in std::mem::take(&mut self.guards) {
                    self.push(Change { key: prefix.key(&[]), record, ..change.clone() }, changes);
                }
                return;
            }
            NoteKind::Flush { .. } | NoteKind::Reset => return self.push(change, changes),
            NoteKind::Side => {
                (change.key, change.record) = std::mem::take(&mut self.record);
                return self.push(change, changes);
            }
            NoteKind::Renamed => change.previous_key = changes.last().map(|away| away.key.clone()).unwrap_or_default(),
            NoteKind::Whole | NoteKind::Patch | NoteKind::RenamedAway => {}
        }
        (change.key, change.record) = std::mem::take(&mut self.record);
        if !change.record.is_empty()
            && record::place(&change.key).is_some()
            && let Ok(Head { payload: Some(Payload::Under(id)), .. }) = Head::decode(&change.key, &change.record)
        {
            let prefix = Prefix::new(&change.key, id);
            (change.rows, change.is_staged) = (self.rows.remove(&prefix).unwrap_or_default(), self.staged.contains(&prefix));
        }
        self.push(change, changes);
    }

    fn push(&mut self, change: Change, changes: &mut Vec<Change>) {
        // Numbers begin at 1, so that XREAD from a bare time misses nothing of that millisecond.
        let place = self.last_place.unwrap_or(u64::from(change.slots().first()) << NUMBER_BITS) + 1;
        self.last_place = Some(place);
        changes.push(Change { id: id_of(self.hlc, place), ..change });
    }
}

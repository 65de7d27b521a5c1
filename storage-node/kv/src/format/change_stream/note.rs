//! Notes: what the change stream must know beside the effects of a write.

use crate::format::record::DATABASES;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use strata_base::SlotRange;

const HAS_ORIGIN: u8 = 0x80;
const ALL_DATABASES: u8 = 0xff;

/// An annotation in a log entry. The note of a key directly follows the put or delete of its record, and so does not repeat the key.
///
/// ```text
/// kind(1) [origin(8)] [database(1) first_slot(2) last_slot(2)] length(1) operation
/// kind    1 whole, 2 patch, 3 renamed away, 4 renamed, 5 flush, 6 staged, 7 reset, 8 side; plus 128 where there is an origin
/// ```
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Note {
    /// How to read the effects.
    pub kind: NoteKind,
    /// The event's name. It is empty for a change that only a mirror needs.
    pub operation: Bytes,
    /// The stream that the change was mirrored from; 0 for a write of this table's clients.
    pub origin: u64,
}

/// What the effects before a note mean.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoteKind {
    /// They hold the key's whole value, or remove the key.
    Whole,
    /// They change some rows of the payload that the key had, or only its record.
    Patch,
    /// The key is gone, and the next note says which one has its payload now.
    RenamedAway,
    /// The key has the payload of the one before.
    Renamed,
    /// All keys of some slots are gone.
    Flush {
        /// None for all databases.
        database: Option<u8>,
        /// The slots.
        slots: SlotRange,
    },
    /// They are a part of a [staged](crate::view::staging) write, which may never take effect.
    Staged,
    /// A forced recovery may have taken earlier changes back. Readers make this note; no entry has it.
    Reset,
    /// They write or remove a lock, or a reply of ONCE. Only a mirror needs it. From feature level 13 on.
    Side,
}

impl Note {
    /// Maximum length of an operation, in bytes.
    const OPERATION_BYTES_MAX: usize = 24;
    /// What a note counts for beside the overhead of any effect. It is counted before its operation is known.
    pub(crate) const BYTES_MAX: usize = 8 + Note::OPERATION_BYTES_MAX;

    pub(crate) fn encode(&self, out: &mut BytesMut) {
        let number = match self.kind {
            NoteKind::Whole => 1,
            NoteKind::Patch => 2,
            NoteKind::RenamedAway => 3,
            NoteKind::Renamed => 4,
            NoteKind::Flush { .. } => 5,
            NoteKind::Staged => 6,
            NoteKind::Reset => 7,
            NoteKind::Side => 8,
        };
        out.put_u8(if self.origin == 0 { number } else { number | HAS_ORIGIN });
        if self.origin != 0 {
            out.put_u64(self.origin);
        }
        if let NoteKind::Flush { database, slots } = self.kind {
            out.put_u8(database.unwrap_or(ALL_DATABASES));
            out.put_u16(slots.first());
            out.put_u16(slots.last());
        }
        let operation = &self.operation[..self.operation.len().min(Note::OPERATION_BYTES_MAX)];
        out.put_u8(operation.len() as u8);
        out.put_slice(operation);
    }

    pub(crate) fn decode(from: &mut Bytes) -> Option<Note> {
        let number = from.try_get_u8().ok()?;
        let origin = if number & HAS_ORIGIN == 0 { 0 } else { from.try_get_u64().ok().filter(|origin| *origin != 0)? };
        let kind = match number & !HAS_ORIGIN {
            1 => NoteKind::Whole,
            2 => NoteKind::Patch,
            3 => NoteKind::RenamedAway,
            4 => NoteKind::Renamed,
            5 => {
                let database = from.try_get_u8().ok().filter(|database| *database < DATABASES || *database == ALL_DATABASES)?;
                let slots = SlotRange::new(from.try_get_u16().ok()?, from.try_get_u16().ok()?)?;
                NoteKind::Flush { database: (database != ALL_DATABASES).then_some(database), slots }
            }
            6 => NoteKind::Staged,
            7 => NoteKind::Reset,
            8 => NoteKind::Side,
            _ => return None,
        };
        let length = usize::from(from.try_get_u8().ok()?);
        (length <= from.len().min(Note::OPERATION_BYTES_MAX)).then(|| Note { kind, operation: from.split_to(length), origin })
    }
}

//! The log entry: the effects of one round of commands, as bytes. A public format, version 2.
//!
//! ```text
//! entry   version(1)=2 origin(2) hlc(8) effect*
//! effect  tag(1) …
//!         1 command  hlc(8)                         2 put    family(1) key value
//!         3 delete   family(1) key                  4 range  family(1) from to
//!         6 count    database(1) keys(8) expires(8)
//!         7 reset    database(1)
//!         8 mark     connection(8) batch(8) number(2) sent_ms(8) reply      from feature level 5 on
//!         9 note     see [`Note`]                                           from feature level 6 on
//! key, value, from, to, reply: length(4) bytes
//! ```
//!
//! `hlc` is the last that was handed out when the entry was proposed: after applying it, no command of the shard gets an earlier one.
//! A range ends no earlier than it begins: whoever applies an entry need not ask. Tag 5 was one of version 1, which no release wrote.
//! An entry without effects is a clock tick. `origin` names the cluster that a write came from; 0 is this one.

use crate::{
    Effect, Family, RequestId,
    format::{change_stream::Note, record::DATABASES},
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use strata_base::Hlc;

/// The version of the encoding that this build writes.
pub const VERSION: u8 = 2;

const COMMAND: u8 = 1;
const PUT: u8 = 2;
const DELETE: u8 = 3;
const DELETE_RANGE: u8 = 4;
const COUNT: u8 = 6;
const RESET_COUNTS: u8 = 7;
const MARK: u8 = 8;
const NOTE: u8 = 9;

/// The effects of one round of commands.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Entry {
    /// The cluster that the writes came from; 0 is this one.
    pub origin: u16,
    /// The last HLC handed out when the entry was proposed.
    pub hlc: Hlc,
    /// What to apply, in order.
    pub effects: Vec<Effect>,
}

/// Bytes are no entry.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("not a log entry: {0}")]
pub struct NotAnEntry(&'static str);

impl Entry {
    /// The bytes that go into the log.
    pub fn encode(&self) -> Bytes {
        let mut out = BytesMut::with_capacity(16 + self.effects.iter().map(Effect::size).sum::<usize>());
        out.put_u8(VERSION);
        out.put_u16(self.origin);
        out.put_u64(self.hlc.as_u64());
        for effect in &self.effects {
            encode_effect(effect, &mut out);
        }
        out.freeze()
    }

    /// The HLC of an encoded entry, from its head alone; none for other bytes.
    pub fn hlc_of(bytes: &[u8]) -> Option<Hlc> {
        bytes.strip_prefix(&[VERSION])?.get(2..)?.try_get_u64().ok().map(Hlc::from_u64)
    }

    /// Reads an entry. Keys and values share the memory of `bytes`.
    pub fn decode(mut bytes: Bytes) -> Result<Entry, NotAnEntry> {
        const SHORT: NotAnEntry = NotAnEntry("it ends within its head");
        if bytes.try_get_u8().map_err(|_| SHORT)? != VERSION {
            return Err(NotAnEntry("this build does not know its version"));
        }
        let origin = bytes.try_get_u16().map_err(|_| SHORT)?;
        let hlc = Hlc::from_u64(bytes.try_get_u64().map_err(|_| SHORT)?);
        let mut effects = Vec::new();
        while bytes.has_remaining() {
            effects.push(decode_effect(&mut bytes)?);
        }
        Ok(Entry { origin, hlc, effects })
    }
}

pub(crate) fn put_bytes(out: &mut BytesMut, bytes: &[u8]) {
    out.put_u32(u32::try_from(bytes.len()).expect("a key or value is far below 4 GiB by limits.rs"));
    out.put_slice(bytes);
}

pub(crate) fn encode_effect(effect: &Effect, out: &mut BytesMut) {
    match effect {
        Effect::Command { hlc } => {
            out.put_u8(COMMAND);
            out.put_u64(hlc.as_u64());
        }
        Effect::Put { family, key, value } => {
            out.put_slice(&[PUT, *family as u8]);
            put_bytes(out, key);
            put_bytes(out, value);
        }
        Effect::Delete { family, key } => {
            out.put_slice(&[DELETE, *family as u8]);
            put_bytes(out, key);
        }
        Effect::DeleteRange { family, from, to } => {
            out.put_slice(&[DELETE_RANGE, *family as u8]);
            put_bytes(out, from);
            put_bytes(out, to);
        }
        Effect::Count { database, keys, expires } => {
            out.put_slice(&[COUNT, *database]);
            out.put_i64(*keys);
            out.put_i64(*expires);
        }
        Effect::ResetCounts { database } => out.put_slice(&[RESET_COUNTS, *database]),
        Effect::Note(note) => {
            out.put_u8(NOTE);
            note.encode(out);
        }
        Effect::Mark { id, reply } => {
            out.put_u8(MARK);
            out.put_u64(id.connection);
            out.put_u64(id.batch);
            out.put_u16(id.number);
            out.put_u64(id.sent_ms);
            put_bytes(out, reply);
        }
    }
}

pub(crate) fn decode_effect(from: &mut Bytes) -> Result<Effect, NotAnEntry> {
    let number = |from: &mut Bytes| from.try_get_u64().map_err(|_| NotAnEntry("it ends within a number"));
    Ok(match from.try_get_u8().map_err(|_| NotAnEntry("it ends before a tag"))? {
        COMMAND => Effect::Command { hlc: Hlc::from_u64(number(from)?) },
        PUT => Effect::Put { family: take_family(from)?, key: take_bytes(from)?, value: take_bytes(from)? },
        DELETE => Effect::Delete { family: take_family(from)?, key: take_bytes(from)? },
        DELETE_RANGE => {
            let (family, from, to) = (take_family(from)?, take_bytes(from)?, take_bytes(from)?);
            if to < from {
                return Err(NotAnEntry("a range ends before it begins"));
            }
            Effect::DeleteRange { family, from, to }
        }
        COUNT => Effect::Count { database: take_database(from)?, keys: number(from)? as i64, expires: number(from)? as i64 },
        RESET_COUNTS => Effect::ResetCounts { database: take_database(from)? },
        NOTE => Effect::Note(Note::decode(from).ok_or(NotAnEntry("a note is malformed"))?),
        MARK => {
            let (connection, batch, place) =
                (number(from)?, number(from)?, from.try_get_u16().map_err(|_| NotAnEntry("it ends within a mark"))?);
            Effect::Mark { id: RequestId { connection, batch, number: place, sent_ms: number(from)? }, reply: take_bytes(from)? }
        }
        _ => return Err(NotAnEntry("this build does not know an effect's tag")),
    })
}

fn take_database(from: &mut Bytes) -> Result<u8, NotAnEntry> {
    let database = from.try_get_u8().ok().filter(|database| *database < DATABASES);
    database.ok_or(NotAnEntry("this build does not know the database that it counts"))
}

fn take_family(from: &mut Bytes) -> Result<Family, NotAnEntry> {
    from.try_get_u8().ok().and_then(Family::from_number).ok_or(NotAnEntry("it names no family"))
}

pub(crate) fn take_bytes(from: &mut Bytes) -> Result<Bytes, NotAnEntry> {
    const SHORT: NotAnEntry = NotAnEntry("it ends within a key or value");
    let length = from.try_get_u32().map_err(|_| SHORT)? as usize;
    if length > from.remaining() { Err(SHORT) } else { Ok(from.split_to(length)) }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn decode(effect: Effect) -> Result<Entry, NotAnEntry> {
        Entry::decode(Entry { effects: vec![effect], ..Entry::default() }.encode())
    }

    #[test]
    fn effects_that_nobody_can_apply_are_refused() {
        let range =
            |from: &'static str, to: &'static str| decode(Effect::DeleteRange { family: Family::Meta, from: from.into(), to: to.into() });
        assert!(range("a", "b").is_ok() && range("a", "a").is_ok());
        assert!(range("b", "a").is_err());
    }
}

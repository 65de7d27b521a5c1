//! What a mirror and the nodes say to each other. A public format, version 1.
//!
//! ```text
//! status   version(1) slots applied(8) state
//! read     version(1) slots standby(8) position until(16)
//! page     version(1) feature_level(4) until(16) change*
//! batch    version(1) slots position stream(8) is_drained(1) page
//! change   id(16) note key record previous_key is_staged(1) count(4) effect*
//! slots    first(2) last(2)
//! ```
//!
//! Notes, effects and strings are encoded as in a [log entry](crate::format::entry); state and position as in their [row](State).

use crate::{
    ErrorReply, Reply, StreamId,
    format::{
        change_stream::{Change, Note, Position, State},
        entry::{decode_effect, encode_effect, put_bytes, take_bytes},
        record::take_id,
    },
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use strata_base::{FeatureLevel, Hlc, SlotRange};

const VERSION: u8 = 1;

/// The argument of MIRROR READ or MIRROR APPLY does not decode.
pub const MALFORMED: ErrorReply = ErrorReply::fixed("ERR the argument of MIRROR is none that this build knows: use strata-follow mirror");

/// The argument of MIRROR READ that asks for the page behind the connection's last one. A mirror can send it before it has that page.
pub const NEXT: &str = "NEXT";

/// The connection has no such page. A release without [`NEXT`] answers [`MALFORMED`] instead.
pub const NO_PAGE: ErrorReply = ErrorReply::fixed("ERR the last MIRROR READ of this connection has returned no page: name a position");

/// A shard's answer to MIRROR STATUS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardStatus {
    /// Its slots.
    pub slots: SlotRange,
    /// No acknowledged write of it is later.
    pub applied: Hlc,
    /// The state of its stream.
    pub state: State,
}

/// The argument of MIRROR READ.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ReadRequest {
    /// Whose changes.
    pub slots: SlotRange,
    /// The standby's own stream. Changes that came from there are left out.
    pub standby: u64,
    /// Where the page begins.
    pub after: Position,
    /// Where it ends at the latest.
    pub until: StreamId,
}

/// The reply to MIRROR READ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Page {
    /// The source's level. A standby with a lower one may not know its records.
    pub level: FeatureLevel,
    /// The page has all changes up to here.
    pub until: StreamId,
    /// In the order of their ids.
    pub changes: Vec<Change>,
}

/// The argument of MIRROR APPLY: one shard's part of a page.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Batch {
    /// The slots that the shard must have.
    pub slots: SlotRange,
    /// The position that it must have.
    pub expected: Position,
    /// The stream of the page.
    pub stream: u64,
    /// Whether the source was demoted while the shard awaited that, and has no later change.
    pub is_drained: bool,
    /// The changes.
    pub page: Page,
}

fn begin(slots: SlotRange) -> BytesMut {
    let mut out = BytesMut::from(&[VERSION][..]);
    out.put_u16(slots.first());
    out.put_u16(slots.last());
    out
}

fn take_beginning(from: &mut Bytes) -> Option<SlotRange> {
    from.try_get_u8().ok().filter(|version| *version == VERSION)?;
    SlotRange::new(from.try_get_u16().ok()?, from.try_get_u16().ok()?)
}

fn take_flag(from: &mut Bytes) -> Option<bool> {
    from.try_get_u8().ok().filter(|flag| *flag <= 1).map(|flag| flag == 1)
}

impl ShardStatus {
    /// The field of the reply that holds the encoding. The others are for people.
    pub const FIELD: &str = "encoded";

    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = begin(self.slots);
        out.put_u64(self.applied.as_u64());
        out.put_slice(&self.state.encode());
        out.freeze()
    }

    /// Reads its bytes.
    pub fn decode(mut from: Bytes) -> Option<ShardStatus> {
        Some(ShardStatus {
            slots: take_beginning(&mut from)?,
            applied: Hlc::from_u64(from.try_get_u64().ok()?),
            state: State::decode(&from)?,
        })
    }

    /// The shards in a reply to MIRROR STATUS.
    pub fn all_of(reply: &Reply) -> Option<Vec<ShardStatus>> {
        let Reply::Array(shards) = reply else { return None };
        let decode = |shard: &Reply| {
            let Reply::Map(fields) = shard else { return None };
            let (_, Reply::Bulk(encoded)) = fields.iter().find(|(name, _)| *name == Reply::bulk(ShardStatus::FIELD))? else { return None };
            ShardStatus::decode(encoded.clone())
        };
        shards.iter().map(decode).collect()
    }
}

impl ReadRequest {
    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = begin(self.slots);
        out.put_u64(self.standby);
        self.after.encode(&mut out);
        out.put_slice(&self.until.to_be_bytes());
        out.freeze()
    }

    /// Reads its bytes.
    pub fn decode(mut from: Bytes) -> Option<ReadRequest> {
        let (slots, standby) = (take_beginning(&mut from)?, from.try_get_u64().ok()?);
        Some(ReadRequest { slots, standby, after: Position::decode(&mut from)?, until: take_id(&mut from)? }).filter(|_| from.is_empty())
    }
}

impl Page {
    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        self.encode_behind(BytesMut::new())
    }

    fn encode_behind(&self, mut out: BytesMut) -> Bytes {
        out.put_u8(VERSION);
        out.put_u32(self.level.0);
        out.put_slice(&self.until.to_be_bytes());
        for change in &self.changes {
            out.put_slice(&change.id.to_be_bytes());
            change.note.encode(&mut out);
            [&change.key, &change.record, &change.previous_key].into_iter().for_each(|bytes| put_bytes(&mut out, bytes));
            out.put_u8(change.is_staged.into());
            out.put_u32(change.rows.len() as u32);
            change.rows.iter().for_each(|row| encode_effect(row, &mut out));
        }
        out.freeze()
    }

    /// Reads its bytes, and shares their memory.
    pub fn decode(mut bytes: Bytes) -> Option<Page> {
        let from = &mut bytes;
        from.try_get_u8().ok().filter(|version| *version == VERSION)?;
        let mut page = Page { level: FeatureLevel(from.try_get_u32().ok()?), until: take_id(from)?, changes: Vec::new() };
        while !from.is_empty() {
            let (id, note) = (take_id(from)?, Note::decode(from)?);
            let (key, record, previous_key) = (take_bytes(from).ok()?, take_bytes(from).ok()?, take_bytes(from).ok()?);
            let (is_staged, count) = (take_flag(from)?, from.try_get_u32().ok()?);
            let rows = (0..count).map(|_| decode_effect(from).ok().filter(|row| row.payload().is_some())).collect::<Option<_>>()?;
            page.changes.push(Change { id, note, key, record, previous_key, is_staged, rows });
        }
        Some(page)
    }
}

impl Batch {
    /// Its bytes.
    pub fn encode(&self) -> Bytes {
        let mut out = begin(self.slots);
        self.expected.encode(&mut out);
        out.put_u64(self.stream);
        out.put_u8(self.is_drained.into());
        self.page.encode_behind(out)
    }

    /// Reads its bytes, and shares their memory.
    pub fn decode(mut from: Bytes) -> Option<Batch> {
        let (slots, expected) = (take_beginning(&mut from)?, Position::decode(&mut from)?);
        Some(Batch { slots, expected, stream: from.try_get_u64().ok()?, is_drained: take_flag(&mut from)?, page: Page::decode(from)? })
    }

    /// The command that applies it.
    pub fn words(&self) -> Vec<Bytes> {
        vec!["MIRROR".into(), "APPLY".into(), self.slots.first().to_string().into(), self.encode()]
    }
}

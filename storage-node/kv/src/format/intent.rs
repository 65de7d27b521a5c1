//! The rows of two-phase commit: *intents*, and the *commit rows* that decide them. See [`crate::connection::cross_shard`].
//!
//! ```text
//! key      ff 00 05 00000000 kind(1) number(2)                       kind 1: intent, 2: commit row
//! intent   version(1)=1 id(16) anchor(2) count(4) key* count(4) publication* effect*
//! commit   version(1)=1 id(16) slot(2)*
//! publication   is_sharded(1) channel message
//! ```
//!
//! Keys, channels, messages and effects are encoded as in a [log entry](super::entry). The rows lie in the meta family, behind all keys of
//! clients, and never expire. Their numbers are used again, so a leader that loads them passes few tombstones.

use super::entry::{decode_effect, encode_effect, put_bytes, take_bytes};
use crate::{Effect, protocol::publication::Publication};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use strata_base::SLOT_COUNT;

const VERSION: u8 = 1;

/// Before all rows.
pub const ROWS_BEGIN: &[u8] = &[0xff, 0, 5, 0, 0, 0, 0];
/// After all rows.
pub const ROWS_END: &[u8] = &[0xff, 0, 5, 0, 0, 0, 1];

/// Names one attempt of a transaction. Its coordinator draws it at random.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct TransactionId(pub u128);

/// The kind of a row.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum RowKind {
    /// It holds an [`Intent`].
    Intent = 1,
    /// It holds a [`Commit`].
    Commit = 2,
}

impl RowKind {
    /// The key of the row with this number.
    pub fn key(self, number: u16) -> Bytes {
        [ROWS_BEGIN, &[self as u8], &number.to_be_bytes()].concat().into()
    }

    /// The kind and the number in a key of the meta family; none for any other key.
    pub fn split_key(key: &[u8]) -> Option<(RowKind, u16)> {
        let &[kind, high, low] = key.strip_prefix(ROWS_BEGIN)? else { return None };
        let kind = [RowKind::Intent, RowKind::Commit].into_iter().find(|known| *known as u8 == kind)?;
        Some((kind, u16::from_be_bytes([high, low])))
    }
}

/// A shard's promise to apply these effects if the transaction commits.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Intent {
    /// The transaction.
    pub id: TransactionId,
    /// A slot of the shard that decides.
    pub anchor: u16,
    /// The keys that stay held until then.
    pub keys: Vec<Bytes>,
    /// Published once the effects are applied.
    pub told: Vec<Publication>,
    /// They change only rows of the held keys, and counts.
    pub effects: Vec<Effect>,
}

impl Intent {
    /// Its stored form.
    pub fn encode(&self) -> Bytes {
        let mut out = head(self.id);
        out.put_u16(self.anchor);
        out.put_u32(self.keys.len() as u32);
        self.keys.iter().for_each(|key| put_bytes(&mut out, key));
        out.put_u32(self.told.len() as u32);
        for Publication { is_sharded, channel, message } in &self.told {
            out.put_u8(u8::from(*is_sharded));
            put_bytes(&mut out, channel);
            put_bytes(&mut out, message);
        }
        self.effects.iter().for_each(|effect| encode_effect(effect, &mut out));
        out.freeze()
    }

    /// None for bytes that are no intent. The result shares the memory of `value`.
    pub fn decode(mut value: Bytes) -> Option<Intent> {
        let (id, anchor) = (take_head(&mut value)?, take_slot(&mut value)?);
        // Collecting stops at the first item that is missing, so a false count takes no memory.
        let keys = (0..value.try_get_u32().ok()?).map(|_| take_bytes(&mut value).ok()).collect::<Option<_>>()?;
        let told = (0..value.try_get_u32().ok()?).map(|_| take_publication(&mut value)).collect::<Option<_>>()?;
        let effects = std::iter::from_fn(|| value.has_remaining().then(|| decode_effect(&mut value).ok())).collect::<Option<_>>()?;
        Some(Intent { id, anchor, keys, told, effects })
    }
}

/// The anchor's record that a transaction has committed. It stays until all intents are resolved.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Commit {
    /// The transaction.
    pub id: TransactionId,
    /// A slot of each shard that has an intent.
    pub slots: Vec<u16>,
}

impl Commit {
    /// Its stored form.
    pub fn encode(&self) -> Bytes {
        let mut out = head(self.id);
        self.slots.iter().for_each(|slot| out.put_u16(*slot));
        out.freeze()
    }

    /// None for bytes that are no commit row.
    pub fn decode(mut value: Bytes) -> Option<Commit> {
        let id = take_head(&mut value)?;
        let slots = std::iter::from_fn(|| value.has_remaining().then(|| take_slot(&mut value))).collect::<Option<_>>()?;
        Some(Commit { id, slots })
    }
}

fn head(id: TransactionId) -> BytesMut {
    let mut out = BytesMut::new();
    out.put_u8(VERSION);
    out.put_u128(id.0);
    out
}

fn take_head(from: &mut Bytes) -> Option<TransactionId> {
    from.try_get_u8().ok().filter(|version| *version == VERSION)?;
    from.try_get_u128().ok().map(TransactionId)
}

fn take_slot(from: &mut Bytes) -> Option<u16> {
    from.try_get_u16().ok().filter(|slot| *slot < SLOT_COUNT)
}

fn take_publication(from: &mut Bytes) -> Option<Publication> {
    let is_sharded = from.try_get_u8().ok().filter(|flag| *flag <= 1)? == 1;
    Some(Publication { is_sharded, channel: take_bytes(from).ok()?, message: take_bytes(from).ok()? })
}

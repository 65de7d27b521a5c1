//! Side records: locks, kept replies, and a standby's ids of staged values. From feature level 5 on; the ids from level 6, and `reply` from 12.
//!
//! ```text
//! lock     key    16+database(1) slot(2) h(4) user-key      value  version(1)=1 expire_ms(8) token(8) owner
//! once     key    32(1) slot(2) 00000000 user ' ' client    value  version(1)=1 expire_ms(8) sequence(8) reply
//! reply    key    32(1) 0000 00000000 connection '.' place  value  version(1)=1 expire_ms(8) batch(8) reply
//! staged   key    33(1) slot(2) 00000000 source's prefix     value  version(1)=1 expire_ms(8) id(8)
//! horizon  key    ff 00 02 00000000 kind(1)                 value  time_ms(8)
//! ```
//!
//! They lie in the meta family, behind all keys of clients: no count, scan or flush sees them. Each has an entry of kind 4 in the due family. A
//! split leaves them in both halves until they expire.
//!
//! No side record of a kind outlives that kind's *horizon*. So one cached row spares the writes of a shard without locks the search for one.

use super::{DATABASES, Prefix};
use crate::ReadError;
use bytes::{Buf, Bytes};

const VERSION: u8 = 1;

/// What a side record is for. The number is the lowest first byte of its keys.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SideKind {
    /// A lock on a key.
    Lock = 16,
    /// A client's last command in a slot, or a connection's long reply.
    Once = 32,
    /// The id under which a standby gathers a staged value of its source.
    Staged = 33,
}

impl SideKind {
    /// The kind of a key of the meta family; none if it names no side record.
    pub fn of(key: &[u8]) -> Option<SideKind> {
        match key.first()?.checked_sub(SideKind::Lock as u8)? {
            ..DATABASES => Some(SideKind::Lock),
            DATABASES => Some(SideKind::Once),
            next if next == DATABASES + 1 => Some(SideKind::Staged),
            _ => None,
        }
    }

    pub(crate) fn horizon_key(self) -> &'static [u8] {
        match self {
            SideKind::Lock => &[0xff, 0, 2, 0, 0, 0, 0, SideKind::Lock as u8],
            SideKind::Once => &[0xff, 0, 2, 0, 0, 0, 0, SideKind::Once as u8],
            SideKind::Staged => &[0xff, 0, 2, 0, 0, 0, 0, SideKind::Staged as u8],
        }
    }
}

/// The key of the lock on a meta key.
pub fn lock_key(meta_key: &[u8]) -> Bytes {
    let mut key = meta_key.to_vec();
    key[0] += SideKind::Lock as u8;
    key.into()
}

/// The key of a client's last command in a slot.
pub(crate) fn once_key(slot: u16, client: &[u8]) -> Bytes {
    [&[SideKind::Once as u8][..], &slot.to_be_bytes(), &[0; 4], client].concat().into()
}

/// The key of a standby's id for a payload of its source.
pub(crate) fn staged_key(source: Prefix) -> Bytes {
    let prefix = source.key(&[]);
    [&[SideKind::Staged as u8][..], &prefix[1..3], &[0; 4], &prefix].concat().into()
}

/// The value of a side record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct SideRecord {
    /// Its last millisecond, since the Unix epoch.
    pub expire_ms: u64,
    /// The fencing token, or the sequence number.
    pub number: u64,
    /// The owner, or the kept reply.
    pub bytes: Bytes,
}

impl SideRecord {
    /// Its stored form.
    pub fn encode(&self) -> Bytes {
        [&[VERSION][..], &self.expire_ms.to_be_bytes(), &self.number.to_be_bytes(), &self.bytes].concat().into()
    }

    /// Reads the value of a key.
    pub fn decode(key: &[u8], mut value: Bytes) -> Result<SideRecord, ReadError> {
        match (value.try_get_u8(), value.try_get_u64(), value.try_get_u64()) {
            (Ok(VERSION), Ok(expire_ms), Ok(number)) => Ok(SideRecord { expire_ms, number, bytes: value }),
            _ => Err(ReadError::Corrupt { key: key.to_vec(), reason: "it is no side record that this build knows" }),
        }
    }
}

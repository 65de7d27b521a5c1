//! Reads and writes [side records](SideRecord), and keeps other clients from writing a locked key.

use super::View;
use crate::{
    Effect, ErrorReply, Failure, Family, Read, ReadError, RequestId,
    format::record::{self, Due, SideKind, SideRecord},
    protocol::number,
};
use bytes::Bytes;
use strata_base::{
    FeatureLevel,
    planted::{Mistake, planted},
};

/// Horizons are multiples of this many milliseconds, so that few commands move them.
const HORIZON_STEP_MILLIS: u64 = 60_000;

/// What a command knows of locks.
#[derive(Debug, Default)]
pub(crate) struct Locks {
    /// Whether they apply. They do not to expiry and tiering.
    pub(super) apply: bool,
    /// The keys of the locks whose tokens the call has shown.
    pub(crate) held: Vec<Bytes>,
    /// The last millisecond of the lock that the call waits for.
    pub(crate) awaited_until_ms: Option<u64>,
    /// Their horizon, once it was read.
    horizon_ms: Option<u64>,
}

impl View<'_> {
    /// A side record, unless it has expired.
    pub(crate) fn side(&self, key: &[u8]) -> Result<Option<SideRecord>, Failure> {
        const NEEDS_LEVEL: ErrorReply =
            ErrorReply::fixed("ERR ONCE and locks need feature level 5: raise spec.featureLevel, or --feature-level of a standalone node");
        if self.facts.level < FeatureLevel::SIDE_RECORDS {
            return Err(NEEDS_LEVEL.into());
        }
        self.living_side(key)
    }

    pub(super) fn living_side(&self, key: &[u8]) -> Result<Option<SideRecord>, Failure> {
        let is_past = |expire_ms| if planted(Mistake::LockRevived) { self.now_ms() > expire_ms } else { self.is_past(expire_ms) };
        Ok(self.stored_side(key)?.filter(|side| !is_past(side.expire_ms)))
    }

    pub(super) fn stored_side(&self, key: &[u8]) -> Result<Option<SideRecord>, Failure> {
        Ok(self.layered().get(Family::Meta, key)?.map(|value| SideRecord::decode(key, value)).transpose()?)
    }

    /// Writes a side record. Its due entry moves with it, so expiry trusts that entry and reads nothing.
    pub(crate) fn put_side(&mut self, kind: SideKind, key: Bytes, side: &SideRecord) -> Result<(), Failure> {
        let old_ms = self.stored_side(&key)?.map(|old| old.expire_ms);
        if old_ms != Some(side.expire_ms) {
            old_ms.into_iter().try_for_each(|old_ms| self.drop_due(old_ms, Due::Side(&key)))?;
            self.write(Effect::Put { family: Family::Due, key: record::due_key(side.expire_ms, Due::Side(&key)), value: Bytes::new() })?;
        }
        if self.horizon_ms(kind)? <= side.expire_ms {
            let value = Bytes::copy_from_slice(&(side.expire_ms + 1).next_multiple_of(HORIZON_STEP_MILLIS).to_be_bytes());
            self.write(Effect::Put { family: Family::Meta, key: Bytes::from_static(kind.horizon_key()), value })?;
            self.locks.horizon_ms = None;
        }
        self.write(Effect::Put { family: Family::Meta, key, value: side.encode() })
    }

    /// The request that the command's reply may be stored for, the size above which it is, and the bytes that its entry has left.
    pub(crate) fn reply_room(&self) -> Option<(RequestId, usize, usize)> {
        let id = self.facts.request.filter(|_| !self.effects.is_empty() && self.facts.level >= FeatureLevel::TRANSACTIONS)?;
        Some((id, self.facts.layout.marked_reply_bytes_max, self.facts.effect_bytes_max.saturating_sub(self.effect_bytes)))
    }

    /// Removes a side record that expires at this time.
    pub(crate) fn remove_side(&mut self, key: Bytes, expire_ms: u64) -> Result<(), Failure> {
        self.drop_due(expire_ms, Due::Side(&key))?;
        self.write(Effect::Delete { family: Family::Meta, key })
    }

    /// It is read at every feature level: a new leader may not have heard of the level at which its predecessor wrote.
    fn horizon_ms(&self, kind: SideKind) -> Result<u64, Failure> {
        let value = self.layered().get(Family::Meta, kind.horizon_key())?;
        Ok(value.and_then(|value| value.first_chunk().copied()).map_or(0, u64::from_be_bytes))
    }

    /// The key of the due family from which on no entry is that of a side record.
    pub(super) fn due_after_sides(&self) -> Result<Bytes, Failure> {
        let horizon_ms = self.horizon_ms(SideKind::Lock)?.max(self.horizon_ms(SideKind::Once)?).max(self.horizon_ms(SideKind::Staged)?);
        let has_none = horizon_ms == 0 || planted(Mistake::SideRecordsLeaked);
        Ok(if has_none { Bytes::new() } else { Bytes::copy_from_slice(&horizon_ms.to_be_bytes()) })
    }

    /// The key and the record of the lock on a client's key. A hold on the key covers it, since the transaction's writes depend on it.
    pub(crate) fn lock_of(&mut self, key: &[u8]) -> Result<(Bytes, Option<SideRecord>), Failure> {
        let meta_key = self.keyspace.meta_key(key);
        self.touch(&meta_key)?;
        let lock_key = record::lock_key(&meta_key);
        let lock = self.side(&lock_key)?;
        self.check_clear(&meta_key)?;
        Ok((lock_key, lock))
    }

    /// Likewise, if this is its token.
    pub(crate) fn lock_of_token(&mut self, key: &[u8], token: &[u8]) -> Result<(Bytes, SideRecord), Failure> {
        const NO_TOKEN: ErrorReply = ErrorReply::fixed("ERR the token is not a number: give what LOCK has returned");
        const LOST: ErrorReply = ErrorReply::fixed("LOCKLOST the lock has expired or was released: lock the key, and read it again");
        let token = number::parse_integer(token).and_then(|token| u64::try_from(token).ok()).ok_or(NO_TOKEN)?;
        let (lock_key, lock) = self.lock_of(key)?;
        Ok((lock_key, lock.filter(|lock| lock.number == token).ok_or(LOST)?))
    }

    /// Reads what a write to this key reads first: its record or summary, and its lock if there may be one. Returns whether there is no more
    /// to the key: it is absent, or has its value in a record on the volume.
    pub fn prefetch(&mut self, meta_key: &[u8]) -> Result<bool, Failure> {
        let is_all = match self.rows().get(Family::Meta, meta_key) {
            Ok(value) => value.is_none_or(|value| record::Head::decode(meta_key, &value).is_ok_and(|head| head.payload.is_none())),
            Err(ReadError::Frozen(_)) => false,
            Err(error) => return Err(error.into()),
        };
        self.is_locked(meta_key).map(|_| is_all)
    }

    /// Refuses a client's write to a key whose lock it does not hold.
    pub(super) fn check_unlocked(&mut self, meta_key: &[u8]) -> Result<(), Failure> {
        const LOCKED: ErrorReply = ErrorReply::fixed("LOCKED the key is locked: wait for it with LOCK, and write through WITHLOCK");
        if self.locks.apply && self.is_locked(meta_key)? { Err(LOCKED.into()) } else { Ok(()) }
    }

    fn is_locked(&mut self, meta_key: &[u8]) -> Result<bool, Failure> {
        let horizon_ms = self.locks.horizon_ms.map_or_else(|| self.horizon_ms(SideKind::Lock), Ok)?;
        self.locks.horizon_ms = Some(horizon_ms);
        if horizon_ms <= self.now_ms() {
            return Ok(false);
        }
        let lock_key = record::lock_key(meta_key);
        Ok(!self.locks.held.contains(&lock_key) && self.living_side(&lock_key)?.is_some())
    }
}

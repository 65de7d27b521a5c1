//! Hashes: fields with a value each, in the order of their hashes. Some expire: see [`super::expiring`].

use super::{Members, View};
use crate::{
    Failure, ReadError,
    format::record::{self, Kind, NAMED_BEGIN, NAMED_END},
    limits,
};
use bytes::{Buf, BufMut, Bytes};
use std::ops::{ControlFlow, RangeInclusive};
use strata_base::FeatureLevel;

/// Sees the hash that a field lies at, the field and its value, and says whether to go on.
pub type FieldVisitor<'a> = dyn FnMut(u64, &[u8], &[u8]) -> ControlFlow<()> + 'a;

/// A field of a hash, or a member of a set or sorted set, as a scan lends it.
#[derive(Clone, Copy, Debug)]
pub struct Field<'a> {
    /// The hash that it lies at.
    pub hash: u64,
    /// Its name.
    pub name: &'a [u8],
    /// Its value: the score of a member of a sorted set as it is stored, and nothing in a set.
    pub value: &'a [u8],
    /// When it expires, in milliseconds since the Unix epoch.
    pub expire_ms: Option<u64>,
    /// Its place in the order in which the fields came; 0 where that is not known.
    pub number: u32,
}

/// The flags of an element without anything beside its value.
pub(super) const PLAIN: u8 = 0;

/// The flag of an element with the time when it expires.
const EXPIRES: u8 = 1;

/// The flag of an element with its number.
const NUMBERED: u8 = 2;

/// What is stored of a field.
struct Stored {
    value: Bytes,
    expire_ms: Option<u64>,
    number: u32,
}

impl View<'_> {
    /// The hash of a key; refused where the key holds another type. Where there is none it is an empty one, which [`View::put_members`] creates.
    pub fn load_hash(&mut self, key: &[u8]) -> Result<Members, Failure> {
        self.load_members(key, Kind::Hash)
    }

    /// The value of a field.
    pub fn field(&self, hash: &Members, field: &[u8]) -> Result<Option<Bytes>, Failure> {
        Ok(self.lasting_field(hash, field)?.map(|(value, _)| value))
    }

    /// The value of a field, and when it expires.
    pub fn lasting_field(&self, hash: &Members, field: &[u8]) -> Result<Option<(Bytes, Option<u64>)>, Failure> {
        let stored = self.stored_field(hash, field)?.filter(|stored| self.is_lasting(stored.expire_ms));
        Ok(stored.map(|stored| (stored.value, stored.expire_ms)))
    }

    fn is_lasting(&self, expire_ms: Option<u64>) -> bool {
        expire_ms.is_none_or(|expire_ms| !self.is_past(expire_ms))
    }

    /// A field as it is stored, expired or not.
    fn stored_field(&self, hash: &Members, field: &[u8]) -> Result<Option<Stored>, Failure> {
        let Some(element) = self.element(hash, &record::named_key(field))? else { return Ok(None) };
        let (expire_ms, number, value) = split_element(&element).ok_or_else(|| corrupt(field))?;
        Ok(Some(Stored { value: element.slice_ref(value), expire_ms, number }))
    }

    /// Sets a field, which does not expire then, and returns what it held. [`View::put_members`] must follow.
    pub fn set_field(&mut self, hash: &mut Members, field: &[u8], value: &[u8]) -> Result<Option<Bytes>, Failure> {
        self.set_lasting_field(hash, field, value, None)
    }

    /// Gives a field another value, which expires when the one before would have, and returns that. [`View::put_members`] must follow.
    pub fn change_field(&mut self, hash: &mut Members, field: &[u8], value: &[u8]) -> Result<Option<Bytes>, Failure> {
        let expire_ms = self.lasting_field(hash, field)?.and_then(|(_, expire_ms)| expire_ms);
        self.set_lasting_field(hash, field, value, expire_ms)
    }

    /// Sets a field and when it expires, which has not passed, and returns what it held. [`View::put_members`] must follow.
    pub fn set_lasting_field(
        &mut self,
        hash: &mut Members,
        field: &[u8],
        value: &[u8],
        expire_ms: Option<u64>,
    ) -> Result<Option<Bytes>, Failure> {
        let old = self.stored_field(hash, field)?;
        let number = old.as_ref().filter(|old| self.is_lasting(old.expire_ms)).map_or_else(|| self.next_number(hash), |old| old.number);
        hash.state.size += u64::from(old.is_none());
        let mut element = Vec::with_capacity(13 + value.len());
        element.put_u8(if expire_ms.is_some() { EXPIRES } else { PLAIN } | if number > 0 { NUMBERED } else { PLAIN });
        expire_ms.into_iter().for_each(|expire_ms| element.put_u64(expire_ms));
        if number > 0 {
            element.put_u32(number);
        }
        element.put_slice(value);
        self.put_element(hash, &record::named_key(field), Bytes::from(element))?;
        let old_ms = old.as_ref().and_then(|old| old.expire_ms);
        self.change_field_time(hash, field, (old_ms, expire_ms))?;
        Ok(old.filter(|old| self.is_lasting(old.expire_ms)).map(|old| old.value))
    }

    /// The number of a new field; 0 in a hash that is too large to have an order.
    fn next_number(&self, hash: &mut Members) -> u32 {
        if self.level() < FeatureLevel::FIELD_ORDER || hash.len() >= limits::SMALL_HASH_FIELDS_MAX {
            return 0;
        }
        hash.state.numbered = hash.state.numbered.saturating_add(1);
        hash.state.numbered
    }

    /// Removes a field; whether it was there. One that has expired stays until its time is looked at. [`View::put_members`] must follow.
    pub fn remove_field(&mut self, hash: &mut Members, field: &[u8]) -> Result<bool, Failure> {
        let Some((_, expire_ms)) = self.lasting_field(hash, field)? else { return Ok(false) };
        hash.state.size -= 1;
        hash.removed_rows += 1;
        self.remove_element(hash, &record::named_key(field))?;
        self.change_field_time(hash, field, (expire_ms, None))?;
        Ok(true)
    }

    /// Visits fields and values in the order of their hashes, beginning at `from_hash`, until the visitor breaks. The members of a set are fields with empty
    /// values here.
    pub fn scan_fields(&self, hash: &Members, from_hash: u64, visit: &mut FieldVisitor<'_>) -> Result<(), Failure> {
        self.scan_hashes(hash, from_hash..=u64::MAX, &mut |field| visit(field.hash, field.name, field.value))
    }

    /// Visits the fields or members whose hashes lie in a range, in the order of these, until the visitor breaks.
    pub fn scan_hashes(
        &self,
        members: &Members,
        hashes: RangeInclusive<u64>,
        visit: &mut dyn FnMut(Field<'_>) -> ControlFlow<()>,
    ) -> Result<(), Failure> {
        let bound = |hash: u64| [NAMED_BEGIN, &hash.to_be_bytes()].concat();
        let (from, to) = (bound(*hashes.start()), hashes.end().checked_add(1).map_or(NAMED_END.to_vec(), bound));
        let mut failed = None;
        self.scan_elements(members, &from, &to, &mut |key, element| match self.visible_field(members, key, element) {
            Ok(field) => field.map_or(ControlFlow::Continue(()), &mut *visit),
            Err(failure) => {
                failed = Some(failure);
                ControlFlow::Break(())
            }
        })?;
        failed.map_or(Ok(()), Err)
    }

    /// What a row holds, unless it has expired or is stale.
    fn visible_field<'a>(&self, members: &Members, key: &'a [u8], element: &'a [u8]) -> Result<Option<Field<'a>>, Failure> {
        let parts = if members.kind() == Kind::Hash { split_element(element) } else { Some((None, 0, element)) };
        let ((hash, name), (expire_ms, number, value)) = key[1..].split_first_chunk().zip(parts).ok_or_else(|| corrupt(key))?;
        let is_visible = self.is_lasting(expire_ms) && !self.is_stale_name(members, name, value)?;
        Ok(is_visible.then_some(Field { hash: u64::from_be_bytes(*hash), name, value, expire_ms, number }))
    }
}

/// When a field expires, its number, and its value.
pub(crate) fn split_element(mut element: &[u8]) -> Option<(Option<u64>, u32, &[u8])> {
    let flags = element.try_get_u8().ok().filter(|flags| flags & !(EXPIRES | NUMBERED) == 0)?;
    let expire_ms = (flags & EXPIRES != 0).then(|| element.try_get_u64()).transpose().ok()?;
    let number = (flags & NUMBERED != 0).then(|| element.try_get_u32()).transpose().ok()?;
    Some((expire_ms, number.unwrap_or(0), element))
}

fn corrupt(element: &[u8]) -> ReadError {
    ReadError::Corrupt { key: element.to_vec(), reason: "the element is none that this build knows" }
}

//! Looks up the stored record of a key, expired or not, and remembers the last one.

use super::View;
use crate::{
    Family, Read, ReadError,
    format::record::{self, Record},
};
use bytes::Bytes;

impl View<'_> {
    /// The meta key of a key; not hashed again where it is the one read last.
    pub(super) fn locate(&self, key: &[u8]) -> Bytes {
        match &self.last {
            Some((meta_key, _)) if record::user_key(meta_key) == Some(key) => meta_key.clone(),
            _ => self.keyspace.meta_key(key),
        }
    }

    pub(super) fn load_stored(&mut self, key: &[u8]) -> Result<Option<Record>, ReadError> {
        let meta_key = self.locate(key);
        self.load_stored_at(&meta_key)
    }

    pub(super) fn load_stored_at(&mut self, meta_key: &Bytes) -> Result<Option<Record>, ReadError> {
        if let Some((of, record)) = &self.last
            && of == meta_key
        {
            return Ok(record.clone());
        }
        self.touch(meta_key)?;
        let value = self.rows().get(Family::Meta, meta_key)?;
        self.check_clear(meta_key)?;
        let record = value.map(|value| Record::decode(meta_key, &value)).transpose()?;
        (self.last, self.is_last_counted) = (Some((meta_key.clone(), record.clone())), false);
        Ok(record)
    }

    /// The record of a key if it is on the volume. Upkeep needs no other: a record in a slab names no payload, and nothing is due for it.
    pub(crate) fn load_local(&mut self, meta_key: &Bytes) -> Result<Option<Record>, ReadError> {
        let value = self.layered().get(Family::Meta, meta_key)?;
        let record = value.map(|value| Record::decode(meta_key, &value)).transpose()?;
        self.last = record.clone().map(|record| (meta_key.clone(), Some(record)));
        Ok(record)
    }
}

//! Keys outside the shard's slots, which a split has left behind: see [`crate::upkeep::trim`].

use super::View;
use crate::{
    Counts, Effect, Failure, Family,
    format::record::{self, Due},
};
use bytes::Bytes;

impl View<'_> {
    /// Whether a key belongs to another shard.
    pub(crate) fn is_foreign(&self, meta_key: &[u8]) -> bool {
        record::place(meta_key).is_some_and(|(slot, _)| !self.facts.slots.contains(slot))
    }

    /// The same for a key that may also be a row of the slabs' index, which has no slot in that place.
    pub(crate) fn is_foreign_client_key(&self, key: &[u8]) -> bool {
        record::database(key).is_some_and(|database| database < record::DATABASES) && self.is_foreign(key)
    }

    /// Removes an entry of the expiry index, and leaves its key alone.
    pub(crate) fn drop_due(&mut self, due_ms: u64, due: Due<'_>) -> Result<(), Failure> {
        self.write(Effect::Delete { family: Family::Due, key: record::due_key(due_ms, due) })
    }

    /// Removes whole slots of one database, which hold exactly so many keys.
    pub(crate) fn clear_counted(&mut self, (from, to): (Bytes, Bytes), counts: Counts) -> Result<(), Failure> {
        self.select(record::database(&from).unwrap_or_default());
        self.keys -= counts.keys as i64;
        self.expires -= counts.expires as i64;
        self.clear_range(from, to)
    }
}

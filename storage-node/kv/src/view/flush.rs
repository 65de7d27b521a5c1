//! Flushes: all keys of a shard, of one of its databases, or of some slots.

use super::View;
use crate::{
    Counts, Effect, Failure, Family, Read, ReadError,
    format::{
        change_stream::NoteKind,
        record::{self, DATABASES, Head},
    },
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::SlotRange;

/// After everything that is due: no time is that late.
const DUE_END: &[u8] = &[0xff; 10];

impl View<'_> {
    /// Removes every key of a database, or of all.
    pub fn flush(&mut self, database: Option<u8>) -> Result<(), Failure> {
        if self.facts.is_overtaking {
            return Err(ReadError::Long.into());
        }
        database.into_iter().for_each(|database| self.select(database));
        if database.is_some() { self.clear_database() } else { self.clear() }?;
        self.note_flush(database, self.facts.slots)
    }

    /// The same for some slots, whose keys must be counted. Stops after `keys_max` of them, and returns whether it has finished.
    pub(crate) fn flush_slots(&mut self, database: Option<u8>, slots: SlotRange, mut keys_max: u64) -> Result<bool, Failure> {
        if slots == self.facts.slots {
            return self.flush(database).map(|()| true);
        }
        for selected in database.map_or(0..DATABASES, |database| database..database + 1) {
            self.select(selected);
            let (from, to) = self.keyspace.slot_bounds(slots);
            let (keys, next) = self.rows().count(Family::Meta, (&from, &to), keys_max)?;
            let counts = Counts { keys, expires: self.count_expiring((&from, next.as_ref().unwrap_or(&to)))? };
            keys_max -= counts.keys;
            if let Some(next) = next {
                // The payloads of a slot are not in the order of their keys, so they go with its last key.
                self.clear_counted((from.clone(), next.slice(..from.len())), counts)?;
                return self.write(Effect::DeleteRange { family: Family::Meta, from, to: next }).map(|()| false);
            } else if counts.keys > 0 {
                self.clear_counted((from, to), counts)?;
            }
        }
        self.note_flush(database, slots).map(|()| true)
    }

    /// How many records of a range have an expire time. None of those lives in a slab.
    fn count_expiring(&self, (from, to): (&[u8], &[u8])) -> Result<u64, ReadError> {
        let mut count = Ok(0);
        self.layered().scan(Family::Meta, from, to, &mut |meta_key, value| {
            count = count.clone().and_then(|count| Ok(count + u64::from(Head::decode(meta_key, value)?.expire_ms.is_some())));
            ControlFlow::Continue(())
        })?;
        count
    }

    fn note_flush(&mut self, database: Option<u8>, slots: SlotRange) -> Result<(), Failure> {
        self.note(NoteKind::Flush { database, slots })?;
        self.name_notes(|_, _| if database.is_some() { "flushdb".into() } else { "flushall".into() });
        Ok(())
    }

    /// Whether no database has a key.
    pub(crate) fn is_empty(&self) -> bool {
        (0..DATABASES).all(|database| self.counts_of(database).keys == 0)
    }

    /// Removes every key of the selected database, in one range however many there are. What was due for them stays, and is found to be stale in its time.
    fn clear_database(&mut self) -> Result<(), Failure> {
        self.settle_counts();
        let selected = self.keyspace.database;
        if (0..DATABASES).all(|database| database == selected || self.counts_of(database).keys == 0) {
            return self.clear();
        }
        // The counts include the keys that a split has left behind, so these go too.
        let (from, to) = self.keyspace.slot_bounds(SlotRange::ALL);
        self.clear_range(from, to)?;
        self.write(Effect::ResetCounts { database: selected })
    }

    /// Removes every key of the shard, and what is due, as far as no side record may be among it.
    fn clear(&mut self) -> Result<(), Failure> {
        self.settle_counts();
        self.clear_range(Bytes::from_static(record::CLIENTS_BEGIN), Bytes::from_static(record::CLIENTS_END))?;
        let (from, to) = (self.due_after_sides()?, Bytes::from_static(DUE_END));
        self.write(Effect::DeleteRange { family: Family::Due, from, to })?;
        let counted = (0..DATABASES).filter(|database| self.counts_of(*database) != Counts::default()).collect::<Vec<_>>();
        counted.into_iter().try_for_each(|database| self.write(Effect::ResetCounts { database }))
    }

    pub(super) fn clear_range(&mut self, from: Bytes, to: Bytes) -> Result<(), Failure> {
        self.last = None;
        self.write(Effect::DeleteRange { family: Family::Meta, from: from.clone(), to: to.clone() })?;
        self.write(Effect::DeleteRange { family: Family::Data, from, to })
    }
}

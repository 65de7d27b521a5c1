//! Looks ahead for what a command will need from the bucket, so that it is fetched together. The evaluation itself ends at the first lack.

use super::View;
use crate::{
    Family, Read, ReadError,
    format::{
        cold::Wanted,
        record::{self, Kind, Payload, Record, Stub},
    },
};
use bytes::Bytes;
use std::collections::{BTreeMap, btree_map::Entry};

/// Frames in the order in which they were first needed, each once.
#[derive(Default)]
pub(crate) struct Gathered {
    wanted: Vec<Wanted>,
    places: BTreeMap<Stub, usize>,
}

impl Gathered {
    pub(crate) fn len(&self) -> usize {
        self.wanted.len()
    }

    pub(crate) fn add(&mut self, more: Vec<Wanted>) {
        for wanted in more {
            match self.places.entry(wanted.stub) {
                Entry::Occupied(place) => self.wanted[*place.get()].absorb(&wanted),
                Entry::Vacant(place) => {
                    place.insert(self.wanted.len());
                    self.wanted.push(wanted);
                }
            }
        }
    }

    /// What a read has found. If it lacks frames, these are added, and it has found nothing.
    pub(super) fn catch<T>(&mut self, read: Result<Option<T>, ReadError>) -> Result<Option<T>, ReadError> {
        let Err(ReadError::Frozen(wanted)) = read else { return read };
        self.add(wanted);
        Ok(None)
    }
}

impl From<Gathered> for Vec<Wanted> {
    fn from(gathered: Gathered) -> Vec<Wanted> {
        gathered.wanted
    }
}

impl View<'_> {
    /// Adds the slab of a key's record, and its frozen payload if that is needed. Returns the record if it is at hand.
    pub(crate) fn gather_key(&mut self, key: &[u8], needs_payload: bool, gathered: &mut Gathered) -> Result<Option<Record>, ReadError> {
        let record = gathered.catch(self.load_stored(key))?;
        if let Some(record) = record.as_ref().filter(|record| needs_payload && self.is_visible(record))
            && let Some(Payload::Frozen(stub)) = record.body.payload()
        {
            gathered.catch(self.frame(&self.locate(key), stub).map(Some))?;
        }
        Ok(record)
    }

    /// Adds the slabs of those words that name a field or a member of a key's collection.
    pub(crate) fn gather_names(&self, key: &[u8], record: &Record, words: &[Bytes], gathered: &mut Gathered) -> Result<(), ReadError> {
        let named = self.members(key, record).filter(|members| matches!(members.kind(), Kind::Hash | Kind::Set | Kind::SortedSet));
        let Some(members) = named else { return Ok(()) };
        let Some(prefix) = self.prefix_with_slabs(&members)? else { return Ok(()) };
        for word in words {
            let value = gathered.catch(self.rows().get(Family::Data, &prefix.key(&record::named_key(word))))?;
            // A member of a sorted set has a second row, at its score.
            if let Some(score) = value.filter(|_| members.kind() == Kind::SortedSet).and_then(|value| value.first_chunk().copied()) {
                let scored = record::scored_key(record::order_of(f64::from_be_bytes(score)), word);
                gathered.catch(self.rows().get(Family::Data, &prefix.key(&scored)))?;
            }
        }
        Ok(())
    }
}

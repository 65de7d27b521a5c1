//! Looks ahead for what a command will need from the bucket, so that it is fetched together. The evaluation itself ends at the first lack.

use super::{Savepoint, View};
use crate::{
    Failure, Family, Read, ReadError,
    format::{
        cold::Wanted,
        record::{self, Kind, Payload, Record, Stub},
    },
    limits,
};
use bytes::Bytes;
use std::{
    cell::RefCell,
    collections::{BTreeMap, btree_map::Entry},
};

/// Frames in the order in which they were first needed, each once.
#[derive(Default)]
pub(crate) struct Gathered {
    wanted: Vec<Wanted>,
    places: BTreeMap<Stub, usize>,
    open_bytes: usize,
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
                    self.open_bytes += wanted.open_bytes() as usize;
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

/// The slabs that a [look ahead](View::look_ahead) has passed. None outside of one.
#[derive(Default)]
pub(super) struct Passed(RefCell<Option<Gathered>>);

impl Passed {
    /// A row lies in a slab that is not at hand. That ends the command, but a look ahead goes on until it has enough for one round trip.
    pub(super) fn pass(&self, wanted: Wanted) -> Result<(), ReadError> {
        let has_room =
            |gathered: &&mut Gathered| gathered.len() < limits::READ_AHEAD_SLABS_MAX && gathered.open_bytes < limits::READ_AHEAD_BYTES_MAX;
        let mut passed = self.0.borrow_mut();
        let Some(gathered) = passed.as_mut().filter(has_room) else { return Err(ReadError::Frozen(vec![wanted])) };
        gathered.add(vec![wanted]);
        Ok(())
    }
}

impl View<'_> {
    /// Finds the further slabs of a command that has lacked a `first` one, and returns the failure that asks for all of them.
    ///
    /// The command runs again from `before`. This time a row in a missing slab counts as absent, and may be written. So the run reaches
    /// the lookups behind it. Its reply and its effects are false, and are dropped. A scan that lacks a slab still ends it.
    pub(crate) fn look_ahead<R>(
        &mut self,
        before: Savepoint,
        first: Vec<Wanted>,
        evaluate: impl FnOnce(&mut View<'_>) -> Result<R, Failure>,
    ) -> Failure {
        self.restore(before.clone());
        self.passed.0.get_mut().insert(Gathered::default()).add(first);
        let failure = evaluate(self).err();
        let gathered = self.passed.0.take().unwrap_or_default();
        self.restore(before);
        match failure {
            // The host repeats the command where it may read more.
            Some(Failure::Read(error @ (ReadError::Cold | ReadError::Long))) => error.into(),
            // Any other failure may come from a row that only seemed absent.
            _ => ReadError::Frozen(gathered.into()).into(),
        }
    }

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

    /// Fails while the record of a key or its frozen payload lies in the bucket.
    pub(crate) fn require_payload(&mut self, key: &[u8]) -> Result<(), ReadError> {
        let mut gathered = Gathered::default();
        self.gather_key(key, true, &mut gathered)?;
        if gathered.len() == 0 { Ok(()) } else { Err(ReadError::Frozen(gathered.into())) }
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

//! A read set: a partial copy of a tablet, holding what some reads saw.
//!
//! A thread that may wait for the disk fills one through a [`Recorder`]. The event loop then reads through [`ReadSet::over`], and gets the same
//! answers whatever the block cache has kept. Absence is copied too: a key that was not found, and the gaps between the records of a scan.
//!
//! A read set equals the tablet only while its owner passes every later write to [`ReadSet::apply`].

use super::{TabletChange, TabletFamily, TabletRead, TabletVisitor};
use crate::EngineError;
use bytes::Bytes;
use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    ops::{
        Bound::{Excluded, Included, Unbounded},
        ControlFlow,
    },
};

mod scan_cache;

pub use scan_cache::ScanCache;

/// Records and key ranges of a tablet whose content is known.
#[derive(Debug, Default)]
pub struct ReadSet {
    families: [Known; TabletFamily::ALL.len()],
}

/// The known part of one family.
#[derive(Debug, Default)]
struct Known {
    /// `None` marks a key that does not exist.
    records: BTreeMap<Bytes, Option<Bytes>>,
    /// Ranges `from <= key < to` of which `records` holds every record, by `from`. They neither overlap nor touch.
    ranges: BTreeMap<Bytes, Bytes>,
    /// Errors of reads, by the key of the get or the lower bound of the scan.
    failures: BTreeMap<Bytes, EngineError>,
}

impl Known {
    /// The end of the known range that holds `key`.
    fn end_of_range_at(&self, key: &[u8]) -> Option<&Bytes> {
        let (_, to) = self.ranges.range::<[u8], _>((Unbounded, Included(key))).next_back()?;
        (key < &to[..]).then_some(to)
    }

    /// The start of the known range that holds the keys just below `key`.
    fn start_of_range_below(&self, key: &[u8]) -> Option<&Bytes> {
        let (from, to) = self.ranges.range::<[u8], _>((Unbounded, Excluded(key))).next_back()?;
        (key <= &to[..]).then_some(from)
    }

    fn existing(&self, from: &[u8], to: &[u8]) -> impl DoubleEndedIterator<Item = (&Bytes, &Bytes)> {
        self.records.range::<[u8], _>((Included(from), Excluded(to))).filter_map(|(key, value)| Some((key, value.as_ref()?)))
    }

    fn add_range(&mut self, mut from: Bytes, mut to: Bytes) {
        if from >= to {
            return;
        }
        while let Some((other_from, other_to)) = self.ranges.range(..=to.clone()).next_back().filter(|(_, other_to)| **other_to >= from) {
            let (other_from, other_to) = (other_from.clone(), other_to.clone());
            self.ranges.remove(&other_from);
            (from, to) = (from.min(other_from), to.max(other_to));
        }
        self.ranges.insert(from, to);
    }

    fn write(&mut self, key: &Bytes, value: Option<&Bytes>) {
        if let Some(known) = self.records.get_mut(key) {
            *known = value.cloned();
        } else if value.is_some() && self.end_of_range_at(key).is_some() {
            self.records.insert(key.clone(), value.cloned());
        }
    }

    /// Replaces "not in memory" by the error that the same read met on disk, if it met one.
    fn explain(&self, key: &[u8], error: EngineError) -> EngineError {
        self.failures.get(key).filter(|_| error == EngineError::NotInMemory).cloned().unwrap_or(error)
    }
}

impl ReadSet {
    /// About the memory of its records. It visits them all.
    pub fn bytes(&self) -> usize {
        let records = self.families.iter().flat_map(|known| &known.records);
        records.map(|(key, value)| 3 * size_of::<Bytes>() + key.len() + value.as_ref().map_or(0, Bytes::len)).sum()
    }

    /// Adds another read set. If the two saw different states of the tablet, apply every write since the older state afterwards.
    pub fn merge(&mut self, other: ReadSet) {
        for (known, other) in self.families.iter_mut().zip(other.families) {
            known.records.extend(other.records);
            known.failures.extend(other.failures);
            other.ranges.into_iter().for_each(|(from, to)| known.add_range(from, to));
        }
    }

    /// Follows a write to the tablet. Writes are blind, so a run of them may start at one that the read set has already seen.
    pub fn apply(&mut self, change: &TabletChange) {
        match change {
            TabletChange::Put(family, key, value) => self.families[*family as usize].write(key, Some(value)),
            TabletChange::Delete(family, key) => self.families[*family as usize].write(key, None),
            TabletChange::DeleteRange(family, from, to) if from < to => {
                self.families[*family as usize].records.range_mut(from.clone()..to.clone()).for_each(|(_, value)| *value = None);
            }
            TabletChange::DeleteRange(..) => {}
        }
    }

    /// Reads from this read set where it knows the answer, and from `rest` elsewhere.
    pub fn over<'a>(&'a self, rest: Box<dyn TabletRead + 'a>) -> impl TabletRead + 'a {
        Over { read_set: self, rest }
    }
}

struct Over<'a> {
    read_set: &'a ReadSet,
    rest: Box<dyn TabletRead + 'a>,
}

impl TabletRead for Over<'_> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        let known = &self.read_set.families[family as usize];
        match known.records.get(key) {
            Some(value) => Ok(value.clone()),
            None if known.end_of_range_at(key).is_some() => Ok(None),
            None => self.rest.get(family, key).map_err(|error| known.explain(key, error)),
        }
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        if from >= to {
            return Ok(());
        }
        let known = &self.read_set.families[family as usize];
        let known_to = known.end_of_range_at(from).map_or(from, |end| to.min(end));
        if known.existing(from, known_to).any(|(key, value)| visit(key, value).is_break()) || known_to == to {
            return Ok(());
        }
        self.rest.scan(family, known_to, to, visit).map_err(|error| known.explain(from, error))
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        if from >= to {
            return Ok(());
        }
        let known = &self.read_set.families[family as usize];
        let known_from = known.start_of_range_below(to).map_or(to, |start| from.max(start));
        if known.existing(known_from, to).rev().any(|(key, value)| visit(key, value).is_break()) || known_from == from {
            return Ok(());
        }
        self.rest.scan_back(family, from, known_from, visit).map_err(|error| known.explain(from, error))
    }
}

/// Reads one snapshot of a tablet, and copies everything it sees into a [`ReadSet`].
///
/// Once the copy has reached its byte limit, further reads fail with [`EngineError::NotInMemory`]. The last record may exceed the limit.
pub struct Recorder<'a> {
    snapshot: &'a dyn TabletRead,
    read_set: RefCell<ReadSet>,
    bytes: Cell<usize>,
    bytes_max: Cell<usize>,
}

impl<'a> Recorder<'a> {
    /// A recorder that copies up to `bytes_max` bytes.
    pub fn new(snapshot: &'a dyn TabletRead, bytes_max: usize) -> Recorder<'a> {
        Recorder { snapshot, read_set: RefCell::default(), bytes: Cell::new(0), bytes_max: Cell::new(bytes_max) }
    }

    /// Changes the byte limit. Bytes that are already copied count against it.
    pub fn set_limit(&self, bytes_max: usize) {
        self.bytes_max.set(bytes_max);
    }

    /// Whether the byte limit is reached.
    pub fn is_full(&self) -> bool {
        self.bytes.get() >= self.bytes_max.get()
    }

    /// Copies the records of some keys by one batched lookup, unless the limit is reached. A key that fails is left to [`TabletRead::get`].
    pub fn copy_records(&self, mut keys: Vec<Bytes>) {
        if self.is_full() {
            return;
        }
        keys.sort_unstable();
        keys.dedup();
        keys.retain(|key| !self.read_set.borrow().families[TabletFamily::Meta as usize].records.contains_key(key));
        for (value, key) in self.snapshot.get_records(&keys).into_iter().zip(keys) {
            value.into_iter().for_each(|value| self.copy(TabletFamily::Meta, key.clone(), value));
        }
    }

    /// Everything that was read.
    pub fn finish(self) -> ReadSet {
        self.read_set.into_inner()
    }

    fn copy(&self, family: TabletFamily, key: Bytes, value: Option<Bytes>) {
        const RECORD_OVERHEAD_BYTES: usize = 96;
        self.bytes.set(self.bytes.get() + RECORD_OVERHEAD_BYTES + key.len() + value.as_ref().map_or(0, Bytes::len));
        self.read_set.borrow_mut().families[family as usize].records.insert(key, value);
    }

    fn note_failure(&self, family: TabletFamily, key: &[u8], error: &EngineError) {
        self.read_set.borrow_mut().families[family as usize].failures.insert(Bytes::copy_from_slice(key), error.clone());
    }

    /// Copies the records of a scan, and notes the range that it has passed. The visitor may read through this recorder, too.
    fn record_scan(
        &self,
        family: TabletFamily,
        (from, to): (&[u8], &[u8]),
        is_ascending: bool,
        visit: &mut TabletVisitor<'_>,
    ) -> Result<(), EngineError> {
        let (mut last, mut has_stopped, mut is_cut) = (None, false, false);
        let mut copy = |key: &[u8], value: &[u8]| {
            is_cut = self.is_full();
            if is_cut {
                return ControlFlow::Break(());
            }
            self.copy(family, last.insert(Bytes::copy_from_slice(key)).clone(), Some(Bytes::copy_from_slice(value)));
            let flow = visit(key, value);
            has_stopped = flow.is_break();
            flow
        };
        let scanned = match is_ascending {
            true => self.snapshot.scan(family, from, to, &mut copy),
            false => self.snapshot.scan_back(family, from, to, &mut copy),
        };
        let passed = match last {
            _ if scanned.is_ok() && !has_stopped && !is_cut => Some((Bytes::copy_from_slice(from), Bytes::copy_from_slice(to))),
            Some(last) if is_ascending => Some((Bytes::copy_from_slice(from), Bytes::from([&last[..], &[0]].concat()))),
            Some(last) => Some((last, Bytes::copy_from_slice(to))),
            None => None,
        };
        if let Some((from, to)) = passed {
            self.read_set.borrow_mut().families[family as usize].add_range(from, to);
        }
        scanned.inspect_err(|error| self.note_failure(family, from, error))?;
        if is_cut { Err(EngineError::NotInMemory) } else { Ok(()) }
    }
}

impl TabletRead for Recorder<'_> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        if let Some(value) = self.read_set.borrow().families[family as usize].records.get(key) {
            return Ok(value.clone());
        }
        if self.is_full() {
            return Err(EngineError::NotInMemory);
        }
        let value = self.snapshot.get(family, key).inspect_err(|error| self.note_failure(family, key, error))?;
        self.copy(family, Bytes::copy_from_slice(key), value.clone());
        Ok(value)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.record_scan(family, (from, to), true, visit)
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        self.record_scan(family, (from, to), false, visit)
    }
}

#[cfg(test)]
mod tests;

//! The scan cache: what short scans have seen in chosen ranges of the data family, kept for later ones.
//!
//! A search for the last row before a key is a seek in every sorted run of RocksDB, and passes the old versions of that row. Every write to a
//! large sorted set searches its counters so, and here that is a lookup in a map.
//!
//! Like any [`ReadSet`], the cache equals the tablet only while its owner passes every write to [`ScanCache::apply`].

use super::{ReadSet, Recorder};
use crate::{
    EngineError,
    tablet::{TabletChange, TabletFamily, TabletRead, TabletVisitor},
};
use bytes::Bytes;
use std::cell::{Cell, RefCell};

/// The memory of a record, or of a known range, beside its own bytes.
const RECORD_OVERHEAD_BYTES: usize = 128;

/// Says whether a range of the data family is cached, given its first and its last key. So is every key within such a range.
pub type IsCached = fn(&[u8], &[u8]) -> bool;

/// Known ranges of one tablet. When they exceed the limit, all are forgotten.
#[derive(Debug)]
pub struct ScanCache {
    is_cached: IsCached,
    read_set: RefCell<ReadSet>,
    /// At least the size of the read set.
    bytes: Cell<usize>,
    bytes_max: usize,
}

impl ScanCache {
    /// An empty cache.
    pub fn new(is_cached: IsCached, bytes_max: usize) -> ScanCache {
        ScanCache { is_cached, read_set: RefCell::default(), bytes: Cell::new(0), bytes_max }
    }

    /// About its memory.
    pub fn bytes(&self) -> usize {
        self.bytes.get()
    }

    /// Changes the limit of its memory.
    pub fn set_limit(&mut self, bytes_max: usize) {
        self.bytes_max = bytes_max;
        self.grow(&mut self.read_set.borrow_mut(), 0);
    }

    /// Forgets everything.
    pub fn clear(&mut self) {
        *self = ScanCache::new(self.is_cached, self.bytes_max);
    }

    /// Follows a write to the tablet.
    pub fn apply(&mut self, changes: &[TabletChange]) {
        let read_set = &mut *self.read_set.borrow_mut();
        for change in changes.iter().take_while(|_| self.bytes.get() > 0) {
            let known = &mut read_set.families[TabletFamily::Data as usize];
            match change {
                TabletChange::Put(TabletFamily::Data, key, value) if (self.is_cached)(key, key) && known.end_of_range_at(key).is_some() => {
                    // Copies, since these are slices of a whole log entry.
                    let old = known.records.insert(Bytes::copy_from_slice(key), Some(Bytes::copy_from_slice(value)));
                    let old_bytes = old.flatten().map_or(0, |old| size_of_record(key, &old));
                    self.grow(read_set, size_of_record(key, value).saturating_sub(old_bytes));
                }
                TabletChange::Delete(TabletFamily::Data, key) if (self.is_cached)(key, key) => drop(known.records.remove(key)),
                TabletChange::DeleteRange(TabletFamily::Data, from, to) if from < to => {
                    known.records.extract_if(from.clone()..to.clone(), |_, _| true).for_each(drop);
                }
                _ => {}
            }
        }
    }

    /// Reads `rest`, which must equal the tablet. Scans of cached ranges are answered from here as far as possible, and remembered.
    pub fn over<'a>(&'a self, rest: impl TabletRead + 'a) -> impl TabletRead + 'a {
        Over { cache: self, rest }
    }

    fn grow(&self, read_set: &mut ReadSet, bytes: usize) {
        self.bytes.set(self.bytes.get() + bytes);
        if self.bytes.get() > self.bytes_max {
            *read_set = ReadSet::default();
            self.bytes.set(0);
        }
    }

    fn scan(&self, rest: &dyn TabletRead, scan: impl FnOnce(&dyn TabletRead) -> Result<(), EngineError>) -> Result<(), EngineError> {
        let recorder = Recorder::new(rest, usize::MAX);
        scan(&self.read_set.borrow().over(Box::new(&recorder)))?;
        let seen = std::mem::take(&mut recorder.finish().families[TabletFamily::Data as usize]);
        // A scan within the visitor of another is not remembered.
        let Ok(mut read_set) = self.read_set.try_borrow_mut() else { return Ok(()) };
        let (known, mut bytes) = (&mut read_set.families[TabletFamily::Data as usize], 0);
        for (key, value) in seen.records {
            let size = size_of_record(&key, value.as_deref().unwrap_or_default());
            bytes += if known.records.insert(key, value).is_none() { size } else { 0 };
        }
        for (from, to) in seen.ranges {
            let (ranges, size) = (known.ranges.len(), size_of_record(&from, &to));
            known.add_range(from, to);
            bytes += if known.ranges.len() > ranges { size } else { 0 };
        }
        self.grow(&mut read_set, bytes);
        Ok(())
    }
}

fn size_of_record(key: &[u8], value: &[u8]) -> usize {
    RECORD_OVERHEAD_BYTES + key.len() + value.len()
}

struct Over<'a, R> {
    cache: &'a ScanCache,
    rest: R,
}

impl<R: TabletRead> TabletRead for Over<'_, R> {
    fn get(&self, family: TabletFamily, key: &[u8]) -> Result<Option<Bytes>, EngineError> {
        self.rest.get(family, key)
    }

    fn scan(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        if family != TabletFamily::Data || !(self.cache.is_cached)(from, to) {
            return self.rest.scan(family, from, to, visit);
        }
        self.cache.scan(&self.rest, |reader| reader.scan(family, from, to, visit))
    }

    fn scan_back(&self, family: TabletFamily, from: &[u8], to: &[u8], visit: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        if family != TabletFamily::Data || !(self.cache.is_cached)(from, to) {
            return self.rest.scan_back(family, from, to, visit);
        }
        self.cache.scan(&self.rest, |reader| reader.scan_back(family, from, to, visit))
    }
}

//! Whether the commands that overtook a long write have changed what it read. This is the validation of optimistic concurrency control
//! (Kung and Robinson, 1981).
//!
//! Keys are compared by their hashes. The rows of a payload need no comparison, since whoever changes them writes their record, too.

use crate::limits;
use bytes::Bytes;
use std::{cell::RefCell, collections::BTreeSet};
use strata_kv::{Effect, Family, Read, ReadError, Visitor, format::slab};
use xxhash_rust::xxh3::xxh3_64;

/// Stands for the whole index of slabs, whose rows are shared by neighbouring keys.
const SLAB_INDEX: u64 = 0;

/// What is compared for a row; none for the rows of payloads and of the expiry index.
fn hash_of(family: Family, key: &[u8]) -> Option<u64> {
    match family {
        Family::Meta => Some(xxh3_64(key)),
        Family::Data => (key >= slab::INDEX_BEGIN).then_some(SLAB_INDEX),
        Family::Due => None,
    }
}

/// The keys that a long write has read. None stands for any key.
#[derive(Debug)]
pub(super) struct ReadKeys(Option<BTreeSet<u64>>);

/// The keys that others have written.
#[derive(Debug, Default)]
pub(super) struct WrittenKeys(BTreeSet<u64>);

impl WrittenKeys {
    pub(super) fn note(&mut self, effects: &[Effect]) {
        self.0.extend(effects.iter().filter_map(|effect| match effect {
            Effect::DeleteRange { family: Family::Meta, .. } => unreachable!("no flush overtakes a long write"),
            Effect::Put { family, key, .. } | Effect::Delete { family, key } | Effect::DeleteRange { family, to: key, .. } => {
                hash_of(*family, key)
            }
            _ => None,
        }));
    }

    /// Whether more commands may be noted.
    pub(super) fn has_room(&self) -> bool {
        self.0.len() < limits::OVERTAKING_KEYS_MAX
    }

    pub(super) fn conflict_with(&self, read: &ReadKeys) -> bool {
        read.0.as_ref().map_or(!self.0.is_empty(), |read| !self.0.is_disjoint(read))
    }
}

/// Notes the keys that are read through it.
pub(super) struct KeyRecorder<'a> {
    reader: &'a dyn Read,
    keys: RefCell<ReadKeys>,
}

impl<'a> KeyRecorder<'a> {
    pub(super) fn new(reader: &'a dyn Read) -> KeyRecorder<'a> {
        KeyRecorder { reader, keys: RefCell::new(ReadKeys(Some(BTreeSet::new()))) }
    }

    pub(super) fn finish(self) -> ReadKeys {
        self.keys.into_inner()
    }

    fn note(&self, family: Family, key: &[u8], is_scan: bool) -> &dyn Read {
        let ReadKeys(keys) = &mut *self.keys.borrow_mut();
        keys.iter_mut().for_each(|keys| keys.extend(hash_of(family, key)));
        keys.take_if(|keys| family == Family::Due || (is_scan && family == Family::Meta) || keys.len() > limits::OVERTAKING_KEYS_MAX);
        self.reader
    }
}

impl Read for KeyRecorder<'_> {
    fn get(&self, family: Family, key: &[u8]) -> Result<Option<Bytes>, ReadError> {
        self.note(family, key, false).get(family, key)
    }

    fn scan(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.note(family, to, true).scan(family, from, to, visit)
    }

    fn scan_back(&self, family: Family, from: &[u8], to: &[u8], visit: &mut Visitor<'_>) -> Result<(), ReadError> {
        self.note(family, to, true).scan_back(family, from, to, visit)
    }
}

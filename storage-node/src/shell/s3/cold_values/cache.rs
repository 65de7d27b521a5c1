//! The slabs that clients have read lately. A walk with SCAN or XRANGE comes back to the same slab for many pages.
//!
//! A slab stays only for a moment: a row that is read from here does not come home, so one in steady use must be fetched again.

use crate::{
    limits,
    memory::{Account, Purpose, Reservation},
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
};
use strata_archive::shares::Shares;

/// The memory of an entry beside its slab: two copies of its name, and their places.
const ENTRY_BYTES: usize = 512;

/// The key of a segment's object, and an offset there.
pub(super) type SlabName = (String, u64);

/// Compressed slabs. The oldest ones leave first.
pub(super) struct SlabCache {
    slabs: BTreeMap<SlabName, Bytes>,
    /// Their names, oldest first, each with the monotonic time at which it came.
    order: VecDeque<(u64, SlabName)>,
    bytes_max: usize,
    reserved: Reservation,
}

impl SlabCache {
    pub(super) fn new(account: &Account) -> SlabCache {
        let bytes_max = (Shares::of(account.capacity_bytes()).cold_read_bytes / 4).min(limits::SLAB_CACHE_BYTES_MAX) as usize;
        SlabCache { slabs: BTreeMap::new(), order: VecDeque::new(), bytes_max, reserved: account.reserve(Purpose::Transfers) }
    }

    pub(super) fn get(&mut self, name: &SlabName, now_ms: u64) -> Option<Bytes> {
        self.evict(now_ms);
        self.slabs.get(name).cloned()
    }

    /// Keeps a copy, since an answer may be part of a larger buffer. Returns false if it has the slab already.
    pub(super) fn insert(&mut self, name: SlabName, slab: &[u8], now_ms: u64) -> bool {
        if self.slabs.contains_key(&name) || slab.len() > self.bytes_max / 4 {
            return !self.slabs.contains_key(&name);
        }
        self.reserved.resize(self.reserved.bytes() + slab.len() + ENTRY_BYTES);
        self.slabs.insert(name.clone(), Bytes::copy_from_slice(slab));
        self.order.push_back((now_ms, name));
        self.evict(now_ms);
        true
    }

    fn evict(&mut self, now_ms: u64) {
        while let Some((_, name)) = self
            .order
            .pop_front_if(|(since_ms, _)| *since_ms + limits::SLAB_CACHE_MILLIS <= now_ms || self.reserved.bytes() > self.bytes_max)
        {
            let bytes = self.slabs.remove(&name).map_or(0, |slab| slab.len() + ENTRY_BYTES);
            self.reserved.resize(self.reserved.bytes() - bytes);
        }
    }
}

/// The slabs that were fetched last, by the hashes of their names.
#[derive(Default)]
pub(super) struct Fetches {
    hashes: BTreeSet<u64>,
    order: VecDeque<u64>,
}

impl Fetches {
    /// Notes a fetch. Returns whether the slab was among the last ones before.
    pub(super) fn is_repeated(&mut self, name: &SlabName) -> bool {
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(name);
        if !self.hashes.insert(hash) {
            return true;
        }
        self.order.push_back(hash);
        if self.order.len() > limits::FETCHES_REMEMBERED
            && let Some(oldest) = self.order.pop_front()
        {
            self.hashes.remove(&oldest);
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_fetch_is_remembered_until_many_others_have_followed() {
        let (mut fetches, count) = (Fetches::default(), limits::FETCHES_REMEMBERED as u64);
        let mut repeated = |offsets: std::ops::Range<u64>| offsets.filter(|offset| fetches.is_repeated(&(String::new(), *offset))).count();
        assert_eq!([repeated(0..count), repeated(0..5), repeated(count..count + 5), repeated(0..5)], [0, 5, 0, 0]);
    }

    #[test]
    fn slabs_leave_by_age_and_by_size() {
        let mut cache = SlabCache { bytes_max: 40_000, ..SlabCache::new(&Account::default()) };
        let name = |offset: u64| ("segment".to_owned(), offset);
        (0..5).for_each(|offset| assert!(cache.insert(name(offset), &[0; 9_000], offset)));
        let kept = |cache: &mut SlabCache, now_ms| (0..5).filter(|offset| cache.get(&name(*offset), now_ms).is_some()).collect::<Vec<_>>();
        assert_eq!(kept(&mut cache, 5), [1, 2, 3, 4]);
        assert_eq!(kept(&mut cache, limits::SLAB_CACHE_MILLIS + 2), [3, 4]);
        assert_eq!((kept(&mut cache, limits::SLAB_CACHE_MILLIS + 4), cache.reserved.bytes()), (Vec::new(), 0));
    }
}

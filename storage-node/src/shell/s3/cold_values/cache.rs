//! The slabs that clients have read lately. A walk with SCAN or XRANGE comes back to the same slab for many pages.
//!
//! A slab stays only for a moment: a row that is read from here does not come home, so one in steady use must be fetched again.

use crate::{
    limits,
    memory::{Account, Purpose, Reservation},
};
use bytes::Bytes;
use std::collections::{BTreeMap, VecDeque};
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

    /// Keeps a copy, since an answer may be part of a larger buffer.
    pub(super) fn insert(&mut self, name: SlabName, slab: &[u8], now_ms: u64) {
        if self.slabs.contains_key(&name) || slab.len() > self.bytes_max / 4 {
            return;
        }
        self.reserved.resize(self.reserved.bytes() + slab.len() + ENTRY_BYTES);
        self.slabs.insert(name.clone(), Bytes::copy_from_slice(slab));
        self.order.push_back((now_ms, name));
        self.evict(now_ms);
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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn slabs_leave_by_age_and_by_size() {
        let mut cache = SlabCache { bytes_max: 40_000, ..SlabCache::new(&Account::default()) };
        let name = |offset: u64| ("segment".to_owned(), offset);
        (0..5).for_each(|offset| cache.insert(name(offset), &[0; 9_000], offset));
        let kept = |cache: &mut SlabCache, now_ms| (0..5).filter(|offset| cache.get(&name(*offset), now_ms).is_some()).collect::<Vec<_>>();
        assert_eq!(kept(&mut cache, 5), [1, 2, 3, 4]);
        assert_eq!(kept(&mut cache, limits::SLAB_CACHE_MILLIS + 2), [3, 4]);
        assert_eq!((kept(&mut cache, limits::SLAB_CACHE_MILLIS + 4), cache.reserved.bytes()), (Vec::new(), 0));
    }
}

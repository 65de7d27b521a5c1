//! Which batch last wrote which part of a tablet: what readers validate against.
//!
//! A mark is stored before its write begins. A reader that has seen any of the write, through a lock of the cache or through RocksDB's sequence
//! number, therefore sees the mark, too.

use crate::tablet::{TabletChange, TabletFamily};
use std::sync::atomic::{
    AtomicU64,
    Ordering::{Acquire, Release},
};
use xxhash_rust::xxh3::xxh3_64_with_seed;

/// Number of stripes of a tablet. While a batch of 100 keys is written, one lookup in 40 conflicts without need.
const STRIPES: usize = 4_096;

/// The part of a tablet that a read depends on.
#[derive(Clone, Copy)]
pub(super) enum Scope {
    Stripe(TabletFamily, usize),
    Family(TabletFamily),
}

/// Batch numbers, which begin at 1.
pub(super) struct Versions {
    prefix_bytes: usize,
    finished: AtomicU64,
    stripes: Box<[AtomicU64]>,
    /// The last batch with any change of a family, and the last with a range delete there.
    changed: [AtomicU64; TabletFamily::ALL.len()],
    range_deleted: [AtomicU64; TabletFamily::ALL.len()],
}

impl Versions {
    pub(super) fn new(prefix_bytes: usize) -> Versions {
        let (finished, changed, range_deleted) = Default::default();
        Versions { prefix_bytes, finished, stripes: (0..STRIPES).map(|_| AtomicU64::new(0)).collect(), changed, range_deleted }
    }

    /// The last batch that both cache and tablet have in whole.
    pub(super) fn finished(&self) -> u64 {
        self.finished.load(Acquire)
    }

    pub(super) fn finish(&self, batch: u64) {
        self.finished.store(batch, Release);
    }

    /// Announces that a batch is about to make a change.
    pub(super) fn mark(&self, change: &TabletChange, batch: u64) {
        let (family, version) = match change {
            TabletChange::Put(family, key, _) | TabletChange::Delete(family, key) => (*family, &self.stripes[self.stripe(*family, key)]),
            TabletChange::DeleteRange(family, ..) => (*family, &self.range_deleted[*family as usize]),
        };
        // Each store takes the cache line away from all readers.
        for version in [version, &self.changed[family as usize]].into_iter().filter(|version| version.load(Acquire) != batch) {
            version.store(batch, Release);
        }
    }

    /// Whether no batch after `batch` has announced a change within a scope.
    pub(super) fn is_unchanged(&self, scope: Scope, batch: u64) -> bool {
        let last = match scope {
            Scope::Stripe(family, stripe) => self.stripes[stripe].load(Acquire).max(self.range_deleted[family as usize].load(Acquire)),
            Scope::Family(family) => self.changed[family as usize].load(Acquire),
        };
        last <= batch
    }

    pub(super) fn scope_of_key(&self, family: TabletFamily, key: &[u8]) -> Scope {
        Scope::Stripe(family, self.stripe(family, key))
    }

    pub(super) fn scope_of_range(&self, family: TabletFamily, from: &[u8], to: &[u8]) -> Scope {
        match self.prefix(family, from) {
            Some(prefix) if to.starts_with(prefix) => self.scope_of_key(family, from),
            _ => Scope::Family(family),
        }
    }

    fn stripe(&self, family: TabletFamily, key: &[u8]) -> usize {
        xxh3_64_with_seed(self.prefix(family, key).unwrap_or(key), family as u64) as usize % STRIPES
    }

    fn prefix<'a>(&self, family: TabletFamily, key: &'a [u8]) -> Option<&'a [u8]> {
        key.get(..self.prefix_bytes).filter(|_| family == TabletFamily::Data)
    }
}

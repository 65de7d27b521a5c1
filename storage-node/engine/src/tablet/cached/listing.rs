//! Listings: the keys of a small range of the data family, as one row of the record cache.
//!
//! A search for the first row behind a key is a seek in every sorted run of RocksDB. Where such searches are frequent and rows are few, a listing
//! turns each into two lookups in the cache. Only the thread that writes makes and reads listings, so they need no validation.

use super::{CachedTablet, table::ROW_BYTES_MAX};
use crate::{
    EngineError,
    tablet::{TabletFamily::Data, TabletRead, TabletVisitor},
};
use bytes::Bytes;
use std::{ops::ControlFlow, sync::atomic::Ordering::Acquire};

/// Which keys are listed: those that begin with `tag`. The keys with the same first `prefix_bytes` have one listing.
#[derive(Clone, Copy, Debug)]
pub struct Listed {
    /// Their first byte.
    pub tag: u8,
    /// The length of a listing's prefix, with the tag.
    pub prefix_bytes: usize,
}

impl Listed {
    fn prefix_of(self, key: &[u8]) -> Option<&[u8]> {
        key.get(..self.prefix_bytes).filter(|prefix| prefix[0] == self.tag)
    }

    /// Whether a range may have listed keys.
    pub(super) fn overlaps(self, from: &[u8], to: &[u8]) -> bool {
        (from.first()..=to.first()).contains(&Some(&self.tag))
    }
}

impl CachedTablet {
    /// Scans the data family by a listing, and reads the rows from `rows`. None where the range has no listing.
    pub(super) fn scan_listed(
        &self,
        rows: &dyn TabletRead,
        (from, to): (&[u8], &[u8]),
        visit: &mut TabletVisitor<'_>,
    ) -> Option<Result<(), EngineError>> {
        let prefix = self.listed?.prefix_of(from)?;
        let listing = self.listing(prefix, &end_of(prefix).filter(|end| *to <= **end)?)?;
        let behind = suffixes(&listing).skip_while(|suffix| *suffix < &from[prefix.len()..]);
        for key in behind.map(|suffix| [prefix, suffix].concat()).take_while(|key| **key < *to) {
            match rows.get(Data, &key) {
                Ok(value) if value.as_ref().is_none_or(|value| visit(&key, value).is_continue()) => {}
                ended => return Some(ended.map(drop)),
            }
        }
        Some(Ok(()))
    }

    /// Makes the listing of a key say whether it exists, if that listing is cached.
    pub(super) fn follow_listed(&self, key: &[u8], exists: bool) {
        let Some(prefix) = self.listed.and_then(|listed| listed.prefix_of(key)) else { return };
        let (name, changed) = (self.cache.row_key(self.listings.load(Acquire), prefix), &key[prefix.len()..]);
        let Some(Some(old)) = self.cache.get(name) else { return };
        let (before, behind) = (suffixes(&old).take_while(|suffix| *suffix < changed), suffixes(&old).filter(|suffix| *suffix > changed));
        let mut new = Vec::new();
        let fits = before.chain(exists.then_some(changed)).chain(behind).all(|suffix| append(&mut new, prefix, suffix));
        self.cache.update(name, fits.then_some(&new[..]));
    }

    /// None where the keys are not all in memory, or too many. The cache remembers the latter as an absence.
    fn listing(&self, prefix: &[u8], end: &[u8]) -> Option<Bytes> {
        let name = self.cache.row_key(self.listings.load(Acquire), prefix);
        if let Some(known) = self.cache.get(name) {
            return known;
        }
        let (mut listing, mut fits) = (Vec::new(), true);
        let mut add = |key: &[u8], _: &[u8]| {
            fits = append(&mut listing, prefix, &key[prefix.len()..]);
            if fits { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        self.tablet.in_memory().scan(Data, prefix, end, &mut add).ok()?;
        self.cache.admit(name, fits.then_some(&listing[..]), || true);
        fits.then(|| listing.into())
    }
}

/// Adds the rest of a key behind its length. Returns whether it fits.
fn append(listing: &mut Vec<u8>, prefix: &[u8], suffix: &[u8]) -> bool {
    let Ok(length) = u8::try_from(suffix.len()) else { return false };
    listing.push(length);
    listing.extend_from_slice(suffix);
    prefix.len() + listing.len() <= ROW_BYTES_MAX
}

fn suffixes(mut listing: &[u8]) -> impl Iterator<Item = &[u8]> {
    std::iter::from_fn(move || {
        let length = listing.split_off_first()?;
        listing.split_off(..usize::from(*length))
    })
}

/// The first key behind all that have a prefix.
fn end_of(prefix: &[u8]) -> Option<Vec<u8>> {
    let last = prefix.iter().rposition(|byte| *byte < u8::MAX)?;
    Some([&prefix[..last], &[prefix[last] + 1]].concat())
}

//! The keys that a resumed run has copied itself.
//!
//! Of any other key it knows neither which commands the killed run has applied, nor when it expires on the target. To forget a key is safe, and costs a copy.

use crate::limits::TRUSTED_KEYS_MAX;
use std::collections::BTreeSet;
use strata_client::key::Key;
use xxhash_rust::xxh3::xxh3_128;

/// Hashes of keys, in two generations, so that keys in steady use are never forgotten.
#[derive(Default)]
pub struct Trusted {
    recent: BTreeSet<u128>,
    earlier: BTreeSet<u128>,
}

impl Trusted {
    pub fn insert(&mut self, key: &Key) {
        if self.recent.len() >= TRUSTED_KEYS_MAX / 2 {
            self.earlier = std::mem::take(&mut self.recent);
        }
        self.recent.insert(hash(key));
    }

    /// Whether the key is trusted. That counts as a use.
    pub fn confirm(&mut self, key: &Key) -> bool {
        let hash = hash(key);
        if self.earlier.remove(&hash) {
            self.insert(key);
        }
        self.recent.contains(&hash)
    }
}

fn hash(key: &Key) -> u128 {
    xxh3_128(&[&key.database.to_le_bytes(), &key.name[..]].concat())
}

//! The scripts that a node remembers.

use crate::limits;
use bytes::Bytes;
use std::collections::BTreeMap;

/// Scripts by their hashes. Those that were not used for longest go where there is no room, which a client sees as after a restart of Redis: it sends the script again.
#[derive(Clone, Debug, Default)]
pub struct Scripts {
    by_hash: BTreeMap<String, (u64, Bytes)>,
    /// Hashes in the order of their last use, which are numbered.
    by_use: BTreeMap<u64, String>,
    uses: u64,
    bytes: usize,
}

impl Scripts {
    /// Remembers a script.
    pub fn remember(&mut self, hash: &str, script: Bytes) {
        self.forget(hash);
        self.uses += 1;
        self.bytes += script.len();
        // What came with a request may be a small part of a large buffer.
        self.by_hash.insert(hash.to_owned(), (self.uses, Bytes::copy_from_slice(&script)));
        self.by_use.insert(self.uses, hash.to_owned());
        while self.bytes > limits::SCRIPTS_BYTES_MAX {
            let Some((_, oldest)) = self.by_use.first_key_value() else { break };
            let oldest = oldest.clone();
            self.forget(&oldest);
        }
    }

    /// The script of a hash, which was used now.
    pub fn find(&mut self, hash: &str) -> Option<Bytes> {
        let (used, script) = self.by_hash.get_mut(hash)?;
        self.uses += 1;
        let hash = self.by_use.remove(used)?;
        *used = self.uses;
        self.by_use.insert(self.uses, hash);
        Some(script.clone())
    }

    /// How many there are.
    pub fn count(&self) -> usize {
        self.by_hash.len()
    }

    fn forget(&mut self, hash: &str) {
        if let Some((used, script)) = self.by_hash.remove(hash) {
            self.by_use.remove(&used);
            self.bytes -= script.len();
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scripts_that_were_not_used_for_longest_go() {
        let mut scripts = Scripts::default();
        let large = Bytes::from(vec![b' '; limits::SCRIPTS_BYTES_MAX / 3]);
        ["a", "b", "c"].iter().for_each(|hash| scripts.remember(hash, large.clone()));
        assert!(scripts.find("a").is_some());
        scripts.remember("d", large);
        assert_eq!(["a", "b", "c", "d"].map(|hash| scripts.find(hash).is_some()), [true, false, true, true]);
    }
}

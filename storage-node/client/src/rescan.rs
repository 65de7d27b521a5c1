//! Kvrocks remembers only its latest 16,384 cursors, and silently begins a SCAN again whose cursor it has forgotten. Reading large collections between two pages uses that many.
//!
//! Its keys always come in the same order, so such a scan is passed over up to the last key that was visited. Otherwise it would never get past those collections.

use crate::key::Key;
use std::collections::BTreeSet;

#[derive(Default)]
pub struct Rescan {
    first_page: BTreeSet<Key>,
    last: Option<Key>,
    /// Whether the scan has begun again, and has not reached `last` yet.
    pub is_behind: bool,
}

impl Rescan {
    /// The keys of a page that were not visited yet.
    pub fn unvisited(&mut self, mut page: Vec<Key>) -> Vec<Key> {
        self.is_behind |= page.first().is_some_and(|key| self.first_page.contains(key));
        if self.is_behind {
            let Some(at) = page.iter().position(|key| Some(key) == self.last.as_ref()) else { return Vec::new() };
            page.drain(..=at);
            self.is_behind = false;
        }
        if self.first_page.is_empty() {
            self.first_page.extend(page.iter().cloned());
        }
        self.last = page.last().cloned().or(self.last.take());
        page
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_scan_that_begins_again_visits_each_key_once() {
        let page = |names: &str| names.bytes().map(|name| Key { database: 0, name: vec![name].into() }).collect::<Vec<_>>();
        let mut rescan = Rescan::default();
        let visited = ["ab", "ab", "cd", "ef", "bc", "de", "fg", "h"].into_iter().flat_map(|names| rescan.unvisited(page(names)));
        assert_eq!(visited.collect::<Vec<_>>(), page("abcdefgh"));
        assert!(!rescan.is_behind);
    }
}

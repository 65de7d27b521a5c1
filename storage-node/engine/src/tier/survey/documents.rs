//! Which cluster documents of an incarnation a survey reads: it searches for the newest, and goes back from there as far as lives count.

use crate::tier::{documents::ClusterDocument, search::EndSearch};
use std::collections::{BTreeMap, BTreeSet};

/// How far a survey is with the cluster documents of one incarnation.
#[derive(Debug, Default)]
pub(super) struct DocumentWalk {
    search: EndSearch,
    /// Those that are there, readable or not.
    answered: BTreeSet<u64>,
    /// Whether the document behind the first absent one is absent, too: one that was lost must not hide all later ones.
    is_end_sure: bool,
    /// All from this one on are answered; none while the newest is searched for.
    oldest: Option<u64>,
}

impl DocumentWalk {
    /// A document is there, readable or not, or it is absent.
    pub(super) fn note(&mut self, number: u64, is_present: bool) {
        self.answered.extend(is_present.then_some(number));
        match self.search.next() {
            Some(_) => self.search.note(number, is_present),
            None if self.is_end_sure => {}
            None if is_present => self.search = EndSearch::from(number + 1),
            None => self.is_end_sure = true,
        }
    }

    /// Whether it goes back from the newest, so that every document that it asks for was written.
    pub(super) fn is_going_back(&self) -> bool {
        self.oldest.is_some()
    }

    /// The next one to ask for; none once all from `first` on are answered.
    pub(super) fn next(&mut self, first: u64, read: &BTreeMap<u64, ClusterDocument>) -> Option<u64> {
        if let Some(number) = self.search.next() {
            return Some(number);
        }
        if !self.is_end_sure && self.search.end() > 0 {
            return Some(self.search.end() + 1);
        }
        let oldest = self.oldest.get_or_insert(self.search.end());
        // Where the first one cannot be read, those before it may name its lives.
        while *oldest > first || !read.contains_key(oldest) {
            *oldest = oldest.checked_sub(1)?;
            if !self.answered.contains(oldest) {
                return Some(*oldest);
            }
        }
        None
    }

    /// Where the walk ended. The search may have read older ones, whose lives do not count.
    pub(super) fn oldest(&self) -> u64 {
        self.oldest.unwrap_or(0)
    }
}

//! The leader reads the index of backups for each published document that no review or sweep outlasts, and so notices when it is lost or put back.

use super::{Retaining, Work};
use std::sync::Arc;
use strata_archive::{
    format::documents::{ClusterDocument, ParentReference, Retention},
    retention::{Horizon, IndexRead},
};

fn is_expanded(document: &ClusterDocument) -> bool {
    document.retention.as_ref().is_none_or(Retention::is_expanded)
}

impl Retaining {
    /// Takes a published document, unless its index is still to be read. Other work then gives way to that.
    pub(super) fn note_published(&mut self, document: Arc<ClusterDocument>) {
        let document = self.carry_work_over(&document).map_or(document, Arc::new);
        if is_expanded(&document) {
            self.horizon = Horizon::of(&document);
            self.backups.settle(&document, &self.earlier);
            self.published = Some(document);
        } else {
            self.work.take_if(|(_, work)| !matches!(work, Work::Index(_)));
        }
    }

    /// The work that is due under a published document as it is stored, if any.
    pub(super) fn read_or_begin(
        &mut self,
        at: ParentReference,
        stored: &ClusterDocument,
        is_splitting: bool,
        unix_ms: u64,
    ) -> Option<Work> {
        match self.published.clone().filter(|known| known.number == stored.number) {
            Some(expanded) => self.begin(at, &expanded, is_splitting, unix_ms),
            None => Some(Work::Index(Box::new(IndexRead::new(at, stored.clone())))),
        }
    }

    /// What the next cluster document stores, after one that stores `last`. Nothing changes until its index was read.
    pub(crate) fn next_stored(&self, last: Option<&Retention>) -> Option<Retention> {
        let Some(stored) = last.filter(|last| !last.is_expanded()) else { return self.next(last).map(Retention::stored) };
        match self.published.as_ref().and_then(|known| stored.expanded_like(known.retention.as_ref()?)) {
            Some(expanded) => self.next(Some(&expanded)).map(Retention::stored),
            None => Some(stored.clone()),
        }
    }
}

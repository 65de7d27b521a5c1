//! Which cluster documents are obsolete. Retention replaces them with tombstones.
//!
//! Their keys must stay. Searches for the newest document take a free number for the end, and so do the checks that fence outdated volumes and
//! processes. None of these needs the contents of a document that has a successor.

use super::ClusterDocument;
use std::ops::Range;
use strata_base::{
    FeatureLevel,
    planted::{Mistake, planted},
};

impl ClusterDocument {
    /// The bytes of a tombstone. It is not empty, since probes ask for the first byte of an object.
    pub const TOMBSTONE: &[u8] = b"expired\n";

    /// The number of documents that stay before [`ClusterDocument::first_document`], for readers that began earlier or lack the newest one.
    pub(crate) const SPARED: u64 = 32;

    /// The numbers of the documents that may be tombstones once this one is published.
    pub fn obsolete_documents(&self) -> Range<u64> {
        if planted(Mistake::NeededDocumentFreed) {
            return 1..self.number.saturating_sub(1);
        }
        // Document 0 makes the incarnation exist. One with ended tables may name any earlier one.
        let start = self.ended_tables().map_or(1, |ended| ended.document.saturating_add(1));
        let end = self.first_document().min(self.number).saturating_sub(ClusterDocument::SPARED);
        if start < end && self.feature_level() >= FeatureLevel::DOCUMENT_TOMBSTONES { start..end } else { Range::default() }
    }
}

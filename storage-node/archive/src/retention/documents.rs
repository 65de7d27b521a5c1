//! Replaces [obsolete](ClusterDocument::obsolete_documents) cluster documents with tombstones.
//!
//! A document stays obsolete, so the PUT may be late or repeated. A late PUT of the document itself only takes space.

use crate::{
    format::{
        documents::{ClusterDocument, Retention},
        layout::Name,
    },
    read::survey::Source,
    store::{Listed, Request, Response},
};
use futures_util::future::join_all;
use std::ops::Range;

const TOMBSTONE_BYTES: u64 = ClusterDocument::TOMBSTONE.len() as u64;

impl Source {
    /// Goes on where a complete sweep by `swept` has ended. It writes only to keys that a list names.
    pub(super) async fn free_documents(&self, obsolete: Range<u64>, swept: &Retention) {
        if obsolete.is_empty() {
            return;
        }
        let Source { client, at } = self;
        let mut after = swept.first_document.unwrap_or(0).saturating_sub(ClusterDocument::SPARED + 1);
        // That sweep may have run below the feature level, or by a list that ended early.
        if after < obsolete.start || !self.is_tombstone(after).await {
            after = obsolete.start.saturating_sub(1);
        }
        let mut pages = client.pages(&at.place, at.path.cluster_prefix(at.incarnation), Some(self.cluster_key(after)));
        while let Some(page) = pages.next().await {
            let is_last = page.last().is_some_and(|last| last.key >= self.cluster_key(obsolete.end));
            let mut puts = Vec::new();
            for Listed { key, size, .. } in page {
                if size != TOMBSTONE_BYTES && matches!(at.path.parse(&key), Ok(Name::Cluster(_, number)) if obsolete.contains(&number)) {
                    puts.push(client.ask(&at.place, Request::put(key, ClusterDocument::TOMBSTONE)));
                }
            }
            join_all(puts).await;
            if is_last {
                break;
            }
        }
    }

    async fn is_tombstone(&self, number: u64) -> bool {
        let response = self.client.ask(&self.at.place, Request::Head { key: self.cluster_key(number) }).await;
        matches!(response, Some(Response::Size { size: TOMBSTONE_BYTES }))
    }
}

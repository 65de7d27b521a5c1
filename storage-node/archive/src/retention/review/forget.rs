//! Forgets the lives that count no more, have no seal any more, and have no log in a backup.
//!
//! ```text
//! a review moves the entry behind the last object ─► the sweep deletes them ─► a review finds none, and removes the entry
//! ```
//!
//! So a life without an entry still keeps all the log that it has, and a sweep deletes only what an entry gives up.

use super::Reviewer;
use crate::{
    format::{documents::Retention, layout::LifeId},
    limits::{ENDS_OBJECTS_READ, LIVES_READ_AT_ONCE, LOG_UPLOADS_MAX},
    task::Object,
};
use futures_util::future::join_all;
use std::collections::BTreeSet;

/// Maximum number of kept objects of a dropped life: its last ones, and those that were in flight.
const LEFT_MAX: u64 = ENDS_OBJECTS_READ + LOG_UPLOADS_MAX as u64;

impl Reviewer {
    /// `staying` are the lives that count in the reviewed document. The records of all backups must have been read.
    pub(super) async fn forget_lives(&self, kept: &mut Retention, mut staying: BTreeSet<LifeId>) {
        staying.extend(self.subject.document.seals().iter().map(|seal| seal.life));
        staying.extend(kept.backups.iter().flat_map(|backup| backup.log.keys().copied()));
        let old: Vec<LifeId> = kept.log.keys().copied().filter(|life| !staying.contains(life)).collect();
        for lives in old.chunks(LIVES_READ_AT_ONCE) {
            let reads: Vec<_> = lives.iter().map(|life| self.next_entry(*life)).collect();
            let entries = join_all(reads).await;
            for (life, entry) in lives.iter().zip(entries) {
                if let Some(first) = entry {
                    kept.log.insert(*life, first);
                } else {
                    kept.log.remove(life);
                    kept.has_forgotten_lives = true;
                }
            }
        }
    }

    /// The first object to keep of an old life. None if it has no object left.
    async fn next_entry(&self, life: LifeId) -> Option<u64> {
        let mut first = self.subject.document.first_log(life);
        if self.source.listed_log(life, 0).await.is_none() {
            // A list may end early.
            for seq in first.saturating_sub(1)..=first {
                if !matches!(self.source.footer(life, seq).await, Object::Absent) {
                    return Some(first);
                }
            }
            return None;
        }
        for _ in 0..LEFT_MAX {
            let Some(seq) = self.source.listed_log(life, first).await else { break };
            // No review has read an object that came after the life was dropped.
            if self.source.footer(life, seq).await.whole().is_some_and(|footer| self.is_needed(&footer)) {
                break;
            }
            first = seq + 1;
        }
        Some(first)
    }
}

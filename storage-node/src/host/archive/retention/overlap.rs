//! A review or a sweep can take longer than the time between two backups, loads or restarts, so it goes on under their cluster documents.
//!
//! | meanwhile | review | sweep |
//! | --- | --- | --- |
//! | a backup is pinned or recorded | is void if it has passed the backup | a backup is recorded only if all that it needs is kept |
//! | a backup is released | keeps too much | keeps too much |
//! | a table is created | keeps all log of a table that is newer than its document | deletes only from shards that were reviewed |
//! | a table begins or ceases to serve | decides only by times up to its floor | keeps too much |
//! | a life begins | its document still counts afterwards | deletes only log that was reviewed |
//!
//! Only one kind of work runs at a time, so no other writes or deletes a record or an index meanwhile.

use super::{Retaining, Work};
use strata_archive::format::documents::{Backup, ClusterDocument, Retention, TableDocument};
use strata_base::ShardId;

impl Work {
    /// Whether it may go on under a later document.
    pub(super) fn may_overlap(&self) -> bool {
        matches!(self, Work::Review(_) | Work::Sweep(..))
    }
}

/// Whether `next` has the floor of `known`, and the same tables up to `wanted_ms`, with their shards and forks. It may add newer tables.
fn is_alike(known: &ClusterDocument, next: &ClusterDocument, wanted_ms: u64) -> bool {
    let last = known.tables.iter().map(|table| table.table).max();
    let past = |table: &TableDocument| [table.lifetime.since_ms, table.lifetime.until_ms].map(|time| time.filter(|ms| *ms <= wanted_ms));
    let [before, after] = [known, next].map(|document| {
        let tables = document.tables.iter().filter(|table| Some(table.table) <= last).map(|table| (table.table, past(table)));
        let shards = document.shards.iter().filter(|shard| Some(shard.table) <= last).map(|shard| (shard.shard, &shard.forks));
        (document.floor_ms(), Vec::from_iter(tables), Vec::from_iter(shards))
    });
    before == after
}

/// The expanded form of `next`, if it [is alike](is_alike) and has the index of `known`.
fn expand_if_alike(known: &ClusterDocument, next: &ClusterDocument, wanted_ms: u64) -> Option<ClusterDocument> {
    if !is_alike(known, next, wanted_ms) {
        return None;
    }
    let mut next = next.clone();
    if let Some(stored) = next.retention.as_mut().filter(|kept| !kept.is_expanded()) {
        *stored = stored.expanded_like(known.retention.as_ref()?)?;
    }
    Some(next)
}

/// Whether another backup would be refused until the whole records have moved out of the document, which waits for other work.
fn must_make_room(document: &ClusterDocument) -> bool {
    let Some(largest) = document.backups().iter().max_by_key(|backup| backup.checkpoints.len()) else { return false };
    let another = Backup { time_ms: u64::MAX, ..largest.clone() };
    document.has_backups_to_move() && document.retention.clone().is_some_and(|mut kept| kept.record(&another).is_err())
}

impl Retaining {
    /// Returns the expanded document if a review or a sweep goes on under it. Discards one that cannot.
    pub(super) fn carry_work_over(&mut self, next: &ClusterDocument) -> Option<ClusterDocument> {
        let work = self.work.take_if(|(_, work)| work.may_overlap())?;
        let expanded = expand_if_alike(self.published.as_deref()?, next, self.wanted_ms).filter(|expanded| !must_make_room(expanded))?;
        self.work = Some(work);
        Some(expanded)
    }

    /// Discards the result of a review if it has passed a pin that the review did not know.
    pub(super) fn check_pins(&mut self) {
        let (Some(found), Some(reviewed)) = (&self.found, &self.reviewed) else { return };
        let is_passed = |(shard, pin): (&ShardId, &u64)| {
            let is_new = self.reviewed_pins.get(shard).is_none_or(|known| pin < known);
            // The log of an ended table is passed without a later checkpoint.
            let has_ended = found.gone.contains(shard) || reviewed.has_ended(*shard, found.floor_ms);
            is_new && (has_ended || found.checkpoints.get(shard).is_some_and(|first| pin < first))
        };
        if self.pinned.iter().any(is_passed) {
            self.found = None;
        }
    }

    /// Whether to sweep now. Each backup changes what is kept, so a due review goes first once this floor was swept.
    pub(super) fn is_sweep_next(&self, kept: &Retention, is_review_due: bool) -> bool {
        let Some(swept) = self.swept.as_ref().filter(|swept| swept.floor_ms == kept.floor_ms) else { return true };
        let must_wait = !self.has_review_waited && self.unswept_backups(kept).next().is_some();
        swept != kept && (!is_review_due || self.failure.is_some() || must_wait)
    }

    /// The old backups that were released since the last sweep began. A review does not pass a record that its document lacks.
    fn unswept_backups(&self, kept: &Retention) -> impl Iterator<Item = &Backup> {
        let old = self.swept.iter().flat_map(|swept| &swept.backups).filter(move |backup| backup.time_ms < self.wanted_ms);
        old.filter(move |backup| kept.backups.binary_search_by_key(&backup.id(), Backup::id).is_err())
    }

    /// Has a review take those backups as if they were released after its start. No sweep has touched them, and the next document drops them.
    pub(super) fn include_unswept(&self, kept: &mut Retention) {
        let unswept = Vec::from_iter(self.unswept_backups(kept).cloned());
        kept.backups.extend(unswept);
        kept.backups.sort_by(|one, other| one.id().cmp(&other.id()));
    }
}

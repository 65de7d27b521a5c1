//! Reads and writes the index of backups. It is named, adopted and deleted [like a record](super::records).

use crate::{
    Call, TaskEvent,
    format::documents::{Backup, BackupIndex, ClusterDocument, IndexReference, ParentReference, Retention},
    limits::SURVEY_CALLS_MAX,
    read::survey::Source,
    store::ObjectError,
    task::Task,
};
use futures_util::future::join_all;
use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};
use strata_base::{ShardId, TableId};

/// Completes a cluster document with the backups of its index.
#[derive(Debug)]
pub struct IndexRead(Task<ClusterDocument>);

impl IndexRead {
    /// Begins with the first [`TaskEvent::Tick`].
    pub fn new(at: ParentReference, mut document: ClusterDocument) -> IndexRead {
        IndexRead(Task::new(|client| async move {
            if let Some(kept) = &mut document.retention {
                Source::new(&client, at).read_index(kept).await;
            }
            document
        }))
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.0.problem()
    }

    /// The [expanded](Retention::is_expanded) document.
    pub fn finished(&self) -> Option<ClusterDocument> {
        self.0.finished().cloned()
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        self.0.step(now_ms, event)
    }
}

impl Source {
    /// Expands a retention. In place of a lost index it takes the listed records, and a placeholder for those that the list may miss.
    pub(crate) async fn read_index(&self, kept: &mut Retention) {
        let Some(index) = kept.backup_index.as_ref().filter(|index| index.lines.is_none()) else { return };
        let lines = match self.read_hashed::<BackupIndex>(index.object).await {
            Some(read) => read.backups,
            None => [vec![Backup::placeholder(index.object)], self.listed_lines(kept).await].concat(),
        };
        kept.expand(lines.into());
    }

    /// A line for each backup that has a record, and that a stored retention does not name. Then the doubts about them.
    async fn listed_lines(&self, kept: &Retention) -> Vec<Backup> {
        let read = |object| async move {
            let record = self.record(object).await.filter(|record| kept.backups.iter().all(|named| named.id() != record.id()))?;
            // A backup has several records until a sweep has ended. Reviews only advance them, but one under this floor is not agreed yet.
            let progress = (record.checkpoints.values().sum::<u64>(), record.log_objects().count());
            Some((record.moved_to(object), Reverse((object.tag() < kept.floor_ms, object.tag(), progress)), self.is_passed(&record, kept)))
        };
        let mut lines = Vec::from_iter(join_all(self.listed_records().await.into_iter().map(read)).await.into_iter().flatten());
        lines.sort_by(|one, other| (one.0.id(), one.1).cmp(&(other.0.id(), other.1)));
        lines.dedup_by(|one, other| one.0.id() == other.0.id());
        let doubts = Vec::from_iter(lines.iter().filter(|(.., is_passed)| *is_passed).map(|(line, ..)| line.doubt()));
        lines.into_iter().map(|(line, ..)| line).chain(doubts).collect()
    }

    /// Whether a review may have passed log that a backup needs. That of an ended table is passed without a later checkpoint.
    fn is_passed(&self, record: &Backup, kept: &Retention) -> bool {
        record.checkpoints.iter().any(|(shard, number)| {
            let may_end = shard.table_in(self.at.incarnation).is_some_and(|table| table != TableId::DEFAULT);
            kept.checkpoints.get(shard).is_some_and(|first| number < first) || (may_end && record.time_ms < kept.floor_ms)
        })
    }

    /// Pins the checkpoints of released backups whose records are still there. A reader without the index takes such a record, and no review
    /// adds the trimmed log to it. The sweep after this review deletes it.
    pub(super) async fn pin_released(&self, kept: &Retention, pinned: &mut BTreeMap<ShardId, u64>) {
        if kept.backup_index.is_none() {
            return;
        }
        let (listed, named) = (self.listed_records().await, BTreeSet::from_iter(kept.backup_objects()));
        let unnamed = Vec::from_iter(listed.difference(&named).copied());
        for batch in unnamed.chunks(SURVEY_CALLS_MAX) {
            let records = join_all(batch.iter().map(|object| self.record(*object))).await;
            let is_released = |record: &Backup| kept.backups.binary_search_by_key(&record.id(), Backup::id).is_err();
            for (shard, number) in records.into_iter().flatten().filter(is_released).flat_map(|record| record.checkpoints) {
                let first = pinned.entry(shard).or_insert(number);
                *first = number.min(*first);
            }
        }
    }

    /// Writes a new index under the floor that is agreed, if one is due.
    pub(super) async fn renew_index(&self, kept: &mut Retention, floor_ms: u64) {
        if kept.needs_new_index() || has_doubt_outside_index(kept) {
            let lines = kept.backups.iter().filter_map(|backup| Some(backup.moved_to(backup.object?)));
            let doubts = kept.doubts().filter(|doubt| kept.backups.binary_search_by_key(&doubt.id(), Backup::id).is_ok());
            let index = BackupIndex { replaces: kept.index_object(), backups: lines.chain(doubts.cloned()).collect() };
            let object = self.write_hashed(&index, floor_ms).await;
            kept.backup_index = Some(Box::new(IndexReference { object, dropped: BTreeSet::new(), lines: Some(index.backups.into()) }));
        }
    }
}

/// Whether the cluster document would hold the line of a doubted backup. A reader without the index trusts such a line.
fn has_doubt_outside_index(kept: &Retention) -> bool {
    let named = kept.clone().stored().backups;
    !kept.hides_backups() && kept.doubts().any(|doubt| named.binary_search_by_key(&doubt.id(), Backup::id).is_ok())
}

#[cfg(test)]
mod tests;

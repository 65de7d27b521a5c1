//! The orders that record and release backups. They change the next cluster document, and are forgotten with the lead.

use super::{Retaining, earlier::Earlier};
use crate::host::{
    archive::{Archiver, context::ArchiveContext},
    event::refused,
};
use std::collections::BTreeMap;
use strata_archive::format::documents::{Backup, ClusterDocument, Retention};
use strata_base::{FeatureLevel, ShardId};
use strata_node_api::{Answer, RecordedBackup, RefusalClass};

/// What was ordered and is not published yet. Both parts are bounded by what an archive may record.
#[derive(Default)]
pub(super) struct BackupOrders {
    records: Vec<Backup>,
    /// By moment and name.
    releases: BTreeMap<(u64, String), Release>,
}

struct Release {
    /// Since when it has been ordered without a pause, in monotonic milliseconds.
    since_ms: u64,
    /// When it was last ordered, likewise.
    last_ms: u64,
    /// Whether it was ordered again after its grace period.
    is_due: bool,
}

impl Release {
    /// Notes the order once more. An order that was not repeated was withdrawn, and must not shorten the grace of a later one.
    fn repeat(&mut self, now_ms: u64, grace_ms: u64) {
        if now_ms.saturating_sub(self.last_ms) > crate::limits::RELEASE_PAUSE_MILLIS_MAX {
            self.since_ms = now_ms;
        }
        self.last_ms = now_ms;
        self.is_due |= now_ms.saturating_sub(self.since_ms) >= grace_ms;
    }
}

impl BackupOrders {
    /// The backups whose release is due, by moment and name.
    pub(super) fn released(&self) -> impl Iterator<Item = &(u64, String)> {
        self.releases.iter().filter(|(_, release)| release.is_due).map(|(id, _)| id)
    }

    /// What is kept once these orders are obeyed.
    pub(super) fn apply(&self, mut kept: Retention) -> Retention {
        for (time_ms, name) in self.released() {
            kept.backups.retain(|backup| backup.id() != (*time_ms, name));
        }
        for backup in &self.records {
            // A trim may have been agreed since the order. Whoever repeats the order is told.
            let _refusal = kept.record(backup);
        }
        kept
    }

    /// Forgets the orders that a published document has obeyed, or made impossible.
    pub(super) fn settle(&mut self, document: &ClusterDocument, earlier: &Earlier) {
        self.records.retain(|backup| !is_recorded(document, backup.id()) && backup.time_ms >= document.floor_ms());
        self.releases.retain(|(time_ms, name), _| is_recorded(document, (*time_ms, name)) || earlier.has_backup((*time_ms, name)));
    }
}

fn is_recorded(document: &ClusterDocument, id: (u64, &str)) -> bool {
    document.backups().iter().any(|backup| backup.id() == id)
}

impl Retaining {
    /// The backups that the bucket records, on the leader of the first shard.
    pub(crate) fn recorded(&self) -> Vec<RecordedBackup> {
        let reported = |backup: &Backup| RecordedBackup {
            name: backup.name.clone(),
            time_millis: backup.time_ms,
            namespace_uid: backup.namespace_uid.clone(),
        };
        // The release of an earlier incarnation's backup may wait for that of another, and must not take its turn among the orders.
        let is_kept =
            |backup: &&Backup| self.backups.releases.get(&(backup.time_ms, backup.name.clone())).is_none_or(|release| !release.is_due);
        let earlier = self.earlier.outcome.backups.iter().filter(is_kept);
        self.published.iter().flat_map(|document| document.backups()).chain(earlier).map(reported).collect()
    }
}

impl Archiver {
    pub(crate) fn order_record<T>(
        &mut self,
        cx: &mut ArchiveContext<'_, T>,
        backup: RecordedBackup,
        checkpoints: BTreeMap<ShardId, u64>,
        ends: BTreeMap<ShardId, (u64, u64)>,
    ) -> Answer {
        let RecordedBackup { name, time_millis: time_ms, namespace_uid } = backup;
        let mut backup = Backup { name, time_ms, recorded_ms: cx.env.now_ms.max(time_ms), namespace_uid, checkpoints, ..Backup::default() };
        self.with_backups(cx, |orders, document| {
            if is_recorded(document, backup.id()) {
                return Answer::Done;
            }
            if document.feature_level() >= FeatureLevel::BACKUP_ENDS {
                backup.ends = ends;
            }
            if let Err(refusal) = orders.apply(document.retention.clone().unwrap_or_default()).record(&backup) {
                return refused(RefusalClass::NotReady, format!("backup {} cannot be recorded, since {refusal}", backup.name));
            }
            if orders.records.iter().all(|ordered| ordered.id() != backup.id()) {
                orders.records.push(backup);
            }
            Answer::Accepted
        })
    }

    pub(crate) fn order_release<T>(&mut self, cx: &mut ArchiveContext<'_, T>, backup: RecordedBackup, grace_ms: u64) -> Answer {
        let now_ms = cx.env.now.monotonic_ms;
        let is_earlier = self.open.as_ref().is_some_and(|open| open.retaining.earlier.has_backup((backup.time_millis, &backup.name)));
        self.with_backups(cx, |orders, document| {
            if !is_earlier && !is_recorded(document, (backup.time_millis, &backup.name)) {
                return Answer::Done;
            }
            let first = Release { since_ms: now_ms, last_ms: now_ms, is_due: false };
            orders.releases.entry((backup.time_millis, backup.name)).or_insert(first).repeat(now_ms, grace_ms);
            Answer::Accepted
        })
    }

    fn with_backups<T>(
        &mut self,
        cx: &mut ArchiveContext<'_, T>,
        obey: impl FnOnce(&mut BackupOrders, &ClusterDocument) -> Answer,
    ) -> Answer {
        if cx.shards.first_shard_led().is_none() {
            return refused(RefusalClass::NotLeader, "this node does not lead the first shard");
        }
        match self.open().map(|open| &mut open.retaining) {
            Some(Retaining { backups, published: Some(document), .. }) => obey(backups, document),
            _ => refused(RefusalClass::NotReady, "the cluster document has not been read back from the bucket yet: try again"),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_release_is_due_only_after_orders_throughout_its_grace() {
        const MINUTE: u64 = 60_000;
        let mut release = Release { since_ms: 0, last_ms: 0, is_due: false };
        for minute in 1_000..=1_015 {
            assert!(!release.is_due, "before minute {minute}");
            release.repeat(minute * MINUTE, 15 * MINUTE);
        }
        assert!(release.is_due);
    }
}

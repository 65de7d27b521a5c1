//! Backups, as cluster documents record them.

use super::{ClusterDocument, Retention};
use crate::{
    format::{layout::LifeId, log_ranges::LogRanges},
    limits::BACKUP_CHECKPOINTS_MAX,
};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;

/// A moment that stays restorable after the floor has passed it.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Backup {
    /// The name of its KVBackup. A name may be used again, for another moment.
    pub name: String,
    /// It holds every write up to this moment, in milliseconds since the Unix epoch. None of its checkpoints holds a later one.
    pub time_ms: u64,
    /// When it was recorded, likewise. All of its log was in the bucket by then.
    pub recorded_ms: u64,
    /// The UID of the namespace of its KVBackup.
    pub namespace_uid: String,
    /// The checkpoint of each shard that existed then. A review may replace it by a later one.
    pub checkpoints: BTreeMap<ShardId, u64>,
    /// The log objects that it needs among those before [`Retention::log`], as ascending ranges `[first, last]`. Reviews add to them.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub log: BTreeMap<LifeId, Vec<(u64, u64)>>,
}

/// Why a backup is not recorded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum BackupRefusal {
    /// Objects that it needs may be gone.
    #[error("the archive was trimmed past it: make a new backup")]
    Trimmed,
    /// The cluster document would become too large.
    #[error("the archive records as many backups as it can: delete older ones")]
    Full,
}

impl Backup {
    /// What tells it from all others, in the order of their moments.
    pub fn id(&self) -> (u64, &str) {
        (self.time_ms, &self.name)
    }

    /// All objects of [`Backup::log`].
    pub fn log_objects(&self) -> impl Iterator<Item = (LifeId, u64)> {
        self.log.iter().flat_map(|(life, ranges)| ranges.iter().flat_map(|(first, last)| *first..=*last).map(|seq| (*life, seq)))
    }

    /// Its share of [`BACKUP_CHECKPOINTS_MAX`]; the other fields take about as much room as eight checkpoints.
    fn weight(&self) -> usize {
        self.checkpoints.len() + 8
    }
}

impl Retention {
    /// Adds a backup, unless it is there. All that it needs must be kept without it: a sweep by an earlier document may still be running.
    pub fn record(&mut self, backup: &Backup) -> Result<(), BackupRefusal> {
        let Err(place) = self.backups.binary_search_by_key(&backup.id(), Backup::id) else { return Ok(()) };
        let is_gone = |(shard, number)| self.gone.contains(shard) || self.checkpoints.get(shard).is_some_and(|first| first > number);
        if backup.time_ms < self.floor_ms || backup.checkpoints.iter().any(is_gone) {
            return Err(BackupRefusal::Trimmed);
        }
        if self.backups.iter().chain([backup]).map(Backup::weight).sum::<usize>() > BACKUP_CHECKPOINTS_MAX {
            return Err(BackupRefusal::Full);
        }
        self.backups.insert(place, backup.clone());
        Ok(())
    }

    /// What is kept after a review that began at this floor has found `found`. Backups may have been released and recorded meanwhile: none
    /// if the review passed one that it did not know.
    pub fn after_review(&self, found: &Retention) -> Option<Retention> {
        let mut next = self.clone().and(found);
        let is_ours = |reviewed: &&Backup| self.backups.iter().any(|backup| backup.id() == reviewed.id());
        next.backups = found.backups.iter().filter(is_ours).cloned().collect();
        self.backups.iter().all(|backup| next.record(backup).is_ok()).then_some(next)
    }

    /// The checkpoints of all backups.
    pub fn backup_checkpoints(&self) -> BTreeSet<(ShardId, u64)> {
        self.backups.iter().flat_map(|backup| &backup.checkpoints).map(|(shard, number)| (*shard, *number)).collect()
    }

    /// The log objects that only backups keep.
    pub(crate) fn backup_log(&self) -> LogRanges {
        let mut all = LogRanges::default();
        for (life, ranges) in self.backups.iter().flat_map(|backup| &backup.log) {
            ranges.iter().for_each(|range| all.insert(*life, *range, 0));
        }
        all
    }
}

impl ClusterDocument {
    /// The backups of its incarnation, oldest first.
    pub fn backups(&self) -> &[Backup] {
        self.retention.as_ref().map_or(&[], |kept| &kept.backups)
    }
}

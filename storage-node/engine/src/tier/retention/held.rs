//! Which of the log objects that a review passes are held by backups.

use crate::tier::{
    documents::{Backup, CheckpointDocument, Retention},
    layout::LifeId,
    limits::{BACKUP_LOG_GAP_MAX, BACKUP_RANGES_MAX},
    log_object::{Footer, RunSummary},
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};

/// What a review has found out for the backups of its document.
#[derive(Debug, Default)]
pub(super) struct HeldLog {
    /// The last index in each checkpoint of a backup. One that cannot be read counts as empty.
    pub(super) indexes: BTreeMap<(ShardId, u64), u64>,
    /// The place of a backup in the document, and an object that it needs.
    objects: BTreeSet<(usize, LifeId, u64)>,
}

impl HeldLog {
    /// Makes a checkpoint the base of each backup that it holds no later write than. An idle shard goes on logging entries that repeat its last
    /// HLC, and the backup would hold all of them.
    pub(super) fn advance(&mut self, backups: &mut [Backup], checkpoint: &CheckpointDocument) {
        self.indexes.insert((checkpoint.shard, checkpoint.number), checkpoint.at.index);
        for backup in backups.iter_mut().filter(|backup| checkpoint.at.hlc.millis() <= backup.time_ms) {
            backup.checkpoints.entry(checkpoint.shard).and_modify(|number| *number = checkpoint.number.max(*number));
        }
    }

    /// Notes an object for each backup that has entries in it, between its checkpoint and its moment.
    pub(super) fn note(&mut self, backups: &[Backup], footer: &Footer) {
        for (place, backup) in backups.iter().enumerate() {
            let is_needed = |run: &RunSummary| {
                let base = |number: &u64| self.indexes.get(&(run.shard, *number)).copied().unwrap_or(0);
                run.first_hlc.millis() <= backup.time_ms && backup.checkpoints.get(&run.shard).is_some_and(|number| run.last > base(number))
            };
            if footer.runs.iter().any(is_needed) && !planted(Mistake::BackupLogRemoved) {
                self.objects.insert((place, footer.at.life, footer.at.seq));
            }
        }
    }

    /// Whether a backup needs an object of a life from `first` on.
    pub(super) fn has_from(&self, life: LifeId, first: u64) -> bool {
        self.objects.iter().any(|(_, of, seq)| *of == life && *seq >= first)
    }

    /// Adds to the backups of `kept` what it would not keep otherwise. `began` tells at which object of a life the review began.
    pub(super) fn add_to(&self, kept: &mut Retention, began: impl Fn(LifeId) -> u64) {
        let mut count: usize = kept.backups.iter().flat_map(|backup| backup.log.values()).map(Vec::len).sum();
        for &(place, life, seq) in self.objects.iter().filter(|(_, life, seq)| kept.log.get(life).is_some_and(|first| seq < first)) {
            let ranges = kept.backups[place].log.entry(life).or_default();
            match ranges.last_mut() {
                // A range must not span objects that an earlier document gave up.
                Some((_, last)) if *last + 1 >= began(life) && (seq <= *last + 1 + BACKUP_LOG_GAP_MAX || count >= BACKUP_RANGES_MAX) => {
                    *last = seq
                }
                _ => {
                    ranges.push((seq, seq));
                    count += 1;
                }
            }
        }
    }
}

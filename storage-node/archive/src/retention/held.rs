//! Which of the log objects that a review passes are held by backups.

use crate::{
    format::{
        documents::{Backup, CheckpointDocument, Retention},
        layout::LifeId,
        log_object::{Footer, RunSummary},
        log_ranges::LogRanges,
    },
    limits::{BACKUP_LOG_GAP_MAX, BACKUP_RANGES_MAX},
};
use std::collections::BTreeMap;
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};

/// What a review has found out for the backups of its document.
#[derive(Debug, Default)]
pub(super) struct HeldLog {
    /// The last index in each checkpoint of a backup. One that cannot be read counts as empty.
    pub(super) indexes: BTreeMap<(ShardId, u64), u64>,
    /// The objects that a backup needs, by its place in the document. Each range begins and ends with a needed one.
    objects: BTreeMap<usize, LogRanges>,
    /// How many ranges these are together.
    ranges: usize,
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
                self.hold(place, footer.at.life, footer.at.seq);
            }
        }
    }

    /// Joins ranges as the document will, so that memory does not grow with the number of objects.
    fn hold(&mut self, place: usize, life: LifeId, seq: u64) {
        let held = self.objects.entry(place).or_default();
        let joined = held.at_or_before(life, seq).filter(|_| self.ranges >= BACKUP_RANGES_MAX);
        self.ranges -= held.ranges().len();
        held.insert(life, (joined.map_or(seq, |(first, _)| first), seq), BACKUP_LOG_GAP_MAX);
        self.ranges += held.ranges().len();
    }

    /// Whether a backup needs an object of a life from `first` on.
    pub(super) fn has_from(&self, life: LifeId, first: u64) -> bool {
        self.objects.values().filter_map(|held| held.at_or_before(life, u64::MAX)).any(|(_, last)| last >= first)
    }

    /// Adds to the backups of `kept` what it would not keep otherwise. `began` tells at which object of a life the review began.
    pub(super) fn add_to(&self, kept: &mut Retention, began: impl Fn(LifeId) -> u64) {
        let mut count: usize = kept.backups.iter().flat_map(|backup| backup.log.values()).map(Vec::len).sum();
        for (place, (life, from, to)) in self.objects.iter().flat_map(|(place, held)| held.ranges().map(|range| (*place, range))) {
            let Some(first_kept) = kept.log.get(&life).filter(|first_kept| from < **first_kept) else { continue };
            let to = to.min(first_kept - 1);
            let ranges = kept.backups[place].log.entry(life).or_default();
            match ranges.last_mut() {
                // A range must not span objects that an earlier document gave up.
                Some((_, last)) if *last + 1 >= began(life) && (from <= *last + 1 + BACKUP_LOG_GAP_MAX || count >= BACKUP_RANGES_MAX) => {
                    *last = to
                }
                _ => {
                    ranges.push((from, to));
                    count += 1;
                }
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_million_held_objects_take_a_bounded_number_of_ranges() {
        for (stride, ranges_max) in [(1, 1), (BACKUP_LOG_GAP_MAX + 1, 1), (BACKUP_LOG_GAP_MAX + 2, BACKUP_RANGES_MAX)] {
            let (mut held, life, end) = (HeldLog::default(), LifeId(1), 1_000_000 * stride);
            // Answers arrive out of order.
            (0..1_000_000).for_each(|nth: u64| held.hold(0, life, (nth ^ 1) * stride));
            assert!(held.objects[&0].ranges().len() <= ranges_max, "{} ranges", held.objects[&0].ranges().len());

            let mut kept = Retention { backups: vec![Backup::default()], log: [(life, end / 2)].into(), ..Retention::default() };
            held.add_to(&mut kept, |_| 0);
            let stored = kept.backup_log();
            assert!((0..end / 2).step_by(stride as usize).all(|seq| stored.contains(life, seq)));
            assert!(!stored.contains(life, end / 2) && held.has_from(life, end - stride) && !held.has_from(life, end));
        }
    }
}

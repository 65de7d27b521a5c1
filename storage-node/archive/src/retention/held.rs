//! Which of the log objects that a review passes are held by backups.

use crate::{
    Cut,
    format::{
        documents::{Backup, Retention},
        layout::LifeId,
        log_object::Footer,
        log_ranges::LogRanges,
    },
    limits::{BACKUP_LOG_GAP_MAX, BACKUP_MARGIN_MS, BACKUP_RANGES_MAX, CLOCK_ERROR_MS, SURVEY_CALLS_MAX},
    read::survey::Source,
};
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
};
use strata_base::{
    Hlc, ShardId,
    planted::{Mistake, planted},
};

/// How long after a backup the first review of its log looks for next entries, in milliseconds. A restore reads in batches, and so sees far
/// into a quiet log.
const NEXT_ENTRY_MS_MAX: u64 = 24 * 3_600_000;

/// What a review has found out for the backups of its document.
#[derive(Debug, Default)]
pub(super) struct HeldLog {
    /// The backups of each shard, in the order of their checkpoints. So a search ends at the first checkpoint that is late enough, and few are read.
    holders: BTreeMap<ShardId, Vec<Holder>>,
    positions: Positions,
    /// The objects that a backup needs, by its place in the document. Each range begins and ends with a needed one.
    objects: BTreeMap<usize, LogRanges>,
    /// How many ranges these are together.
    ranges: usize,
    /// The time of the last entry that was noted of a shard in a life, by fork epoch.
    noted_ms: BTreeMap<(LifeId, ShardId, u64), u64>,
    /// The objects with next entries from after a backup was recorded, by its place. Only a backup that may have a loss holds them: others
    /// would gain nothing but more objects to lose.
    late: BTreeMap<usize, BTreeSet<(LifeId, u64)>>,
    /// The places of the backups that hold an unreadable object.
    with_loss: BTreeSet<usize>,
}

/// A backup of one shard.
#[derive(Debug)]
struct Holder {
    checkpoint: u64,
    /// Its place in the document.
    place: usize,
    /// The latest moment of this backup and the holders before it.
    latest_ms: u64,
}

/// The positions of the checkpoints that were read. One that cannot be read counts as empty.
#[derive(Debug, Default)]
struct Positions(BTreeMap<(ShardId, u64), Cut>);

impl Positions {
    async fn read(&mut self, source: &Source, shard: ShardId, number: u64) -> Cut {
        if let Some(at) = self.0.get(&(shard, number)) {
            return *at;
        }
        let at = source.checkpoint(shard, number).await.whole().map(|document| document.at).unwrap_or_default();
        self.0.insert((shard, number), at);
        at
    }
}

impl HeldLog {
    /// Moves each backup of a shard to the last of the `old` checkpoints that holds no later write. An idle shard goes on logging entries that
    /// repeat its last HLC, and the backup would hold all of them.
    pub(super) fn add_shard(&mut self, shard: ShardId, old: &[(u64, Cut)], backups: &mut [Backup]) {
        self.positions.0.extend(old.iter().map(|(number, at)| ((shard, *number), *at)));
        let holders = self.holders.entry(shard).or_default();
        for (place, backup) in backups.iter_mut().enumerate() {
            let Some(number) = backup.checkpoints.get_mut(&shard) else { continue };
            let within = &old[..old.partition_point(|(_, at)| at.hlc.millis() <= backup.time_ms)];
            *number = within.last().map_or(0, |(last, _)| *last).max(*number);
            holders.push(Holder { checkpoint: *number, place, latest_ms: backup.time_ms });
        }
        holders.sort_by_key(|holder| holder.checkpoint);
        let mut latest_ms = 0;
        for holder in holders {
            latest_ms = holder.latest_ms.max(latest_ms);
            holder.latest_ms = latest_ms;
        }
    }

    /// Notes an object for each backup that has entries in it, between its checkpoint and its moment.
    pub(super) async fn note(&mut self, source: &Source, backups: &[Backup], footer: &Footer) {
        if planted(Mistake::BackupLogRemoved) {
            return;
        }
        self.note_next_entries(backups, footer);
        let mut places = BTreeSet::new();
        for run in &footer.runs {
            let (Some(holders), first_ms) = (self.holders.get(&run.shard), run.first_hlc.millis()) else { continue };
            for holder in &holders[holders.partition_point(|holder| holder.latest_ms < first_ms)..] {
                let base = self.positions.read(source, run.shard, holder.checkpoint).await;
                if (run.fork_epoch, run.last) <= (base.fork_epoch, base.index) {
                    break;
                }
                if first_ms <= backups[holder.place].time_ms {
                    places.insert(holder.place);
                }
            }
        }
        places.into_iter().for_each(|place| self.hold(place, footer.at.life, footer.at.seq));
    }

    /// Notes an object that has a shard's first entry after a backup. That entry shows a restore that no lost object held a write of the backup.
    fn note_next_entries(&mut self, backups: &[Backup], footer: &Footer) {
        let (life, seq) = (footer.at.life, footer.at.seq);
        let place_at = |time_ms: u64| backups.partition_point(|backup| backup.time_ms < time_ms);
        for run in &footer.runs {
            let (first_ms, before_ms) =
                (run.first_hlc.millis(), self.noted_ms.insert((life, run.shard, run.fork_epoch), run.last_hlc.millis()));
            let passed = backups[..place_at(first_ms)].iter().enumerate().skip(place_at(before_ms.unwrap_or(0)));
            for (place, backup) in passed.filter(|(_, backup)| backup.checkpoints.contains_key(&run.shard)) {
                let margin_ms = if backup.log.is_empty() { NEXT_ENTRY_MS_MAX } else { BACKUP_MARGIN_MS };
                if let Some(end) = backup.ends.get(&run.shard) {
                    // A restore that reaches the end needs no entry behind it.
                    if (run.fork_epoch, run.first) <= *end {
                        self.hold(place, life, seq);
                    }
                } else if first_ms <= backup.recorded_ms + CLOCK_ERROR_MS {
                    self.hold(place, life, seq);
                } else if first_ms <= backup.recorded_ms + margin_ms {
                    self.late.entry(place).or_default().insert((life, seq));
                }
            }
        }
    }

    /// Holds unreadable objects, so that a restore goes on naming them unless each shard has its next entry.
    pub(super) fn hold_lost(&mut self, place: usize, life: LifeId, seqs: Range<u64>) {
        seqs.for_each(|seq| self.hold(place, life, seq));
        self.with_loss.insert(place);
    }

    /// Holds the late next entries of the backups for which this review or an earlier one has passed a loss, or a later one may. The log that
    /// this review has not read was made from `unread_from` on.
    pub(super) async fn hold_late(&mut self, source: &Source, backups: &[Backup], unread_from: Hlc) {
        for (place, objects) in std::mem::take(&mut self.late) {
            let is_unfinished = unread_from.millis() <= backups[place].recorded_ms + CLOCK_ERROR_MS;
            if is_unfinished || self.with_loss.contains(&place) || holds_loss(source, &backups[place]).await {
                objects.into_iter().for_each(|(life, seq)| self.hold(place, life, seq));
            }
        }
    }

    /// The places of the backups that may have entries in an unreadable object, which was made between these times.
    pub(super) async fn affected(&mut self, source: &Source, backups: &[Backup], from: Hlc, until: Hlc) -> BTreeSet<usize> {
        let mut places = BTreeSet::new();
        for (shard, holders) in &self.holders {
            for holder in holders {
                if places.contains(&holder.place) || backups[holder.place].recorded_ms + CLOCK_ERROR_MS < from.millis() {
                    continue;
                }
                if self.positions.read(source, *shard, holder.checkpoint).await.hlc > until {
                    break;
                }
                places.insert(holder.place);
            }
        }
        places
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

/// Whether a record names a lost log object, or its stand-in.
async fn holds_loss(source: &Source, backup: &Backup) -> bool {
    let objects = Vec::from_iter(backup.log_objects());
    for batch in objects.chunks(SURVEY_CALLS_MAX) {
        let batch: BTreeSet<(LifeId, u64)> = batch.iter().copied().collect();
        if source.held_log(batch).await.values().any(|read| read.as_ref().is_none_or(|footer| footer.runs.is_empty())) {
            return true;
        }
    }
    false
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

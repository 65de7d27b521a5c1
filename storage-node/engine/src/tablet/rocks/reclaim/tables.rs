//! Moves tombstones and overwrites down to the records that they replace, one level at a time.
//!
//! A compaction keeps all its inputs until it ends, and one small file of tombstones may overlap a whole level. So the files of a merge that is too
//! large are first split where they are. One that cannot be split, such as a single block of tombstones, may take most of the free space.

use super::{DiskSpace, RocksTablet};
use crate::{
    EngineError,
    tablet::{
        TabletFamily,
        rocks::{LIVE_BLOB_FILES_SIZE, compaction::TABLE_BYTES_MAX, options::BOTTOM_LEVEL},
    },
};
use rocksdb::LiveFile;
use std::{
    collections::BTreeSet,
    sync::{PoisonError, atomic::Ordering::Relaxed},
};

/// Any put may be an overwrite, so puts are merged with up to this many times their size. An ordinary compaction would cost more.
const PUT_COST_RATIO: f64 = 4.0;

/// Maximum number of pieces of one split. RocksDB reads the statistics of only 20 new files.
const PIECES_MAX: u64 = 12;

/// Files that RocksDB compacts only together: one file, or neighbors that a deleted range joins.
type Group<'a> = &'a [LiveFile];

/// One compaction.
struct Step<'a> {
    files: Vec<&'a LiveFile>,
    level: i32,
    piece_bytes: u64,
}

/// Files of one level, and those that they overlap in the next level that has any.
struct Merge<'a> {
    upper: Group<'a>,
    lower: Vec<Group<'a>>,
    level: i32,
}

impl<'a> Merge<'a> {
    /// `all` is in RocksDB's order: by level, and below level 0 by key.
    fn of(upper: Group<'a>, all: &[Group<'a>]) -> Merge<'a> {
        let below = &all[all.partition_point(|group| group[0].level <= upper[0].level)..];
        let level = below.first().map_or(BOTTOM_LEVEL, |group| group[0].level);
        let next = &below[..below.partition_point(|group| group[0].level == level)];
        let start = upper.iter().map(|file| &file.start_key).min();
        let end = upper.iter().map(|file| &file.end_key).max();
        let first = next.partition_point(|group| group.last().map(|file| &file.end_key) < start);
        let lower = next[first..].iter().copied().take_while(|group| Some(&group[0].start_key) <= end).collect();
        Merge { upper, lower, level }
    }

    fn files(&self) -> Vec<&'a LiveFile> {
        self.upper.iter().chain(self.lower.iter().copied().flatten()).collect()
    }

    /// The merge itself if it fits, or else a step towards it.
    fn step(&self, all: &[Group<'a>], space: DiskSpace, indivisible: &BTreeSet<String>) -> Option<Step<'a>> {
        let (total, room, upper) = (size(self.files()), space.step_bytes(), self.upper);
        let piece_bytes = (room / 4).clamp(1, TABLE_BYTES_MAX);
        let whole = Step { files: self.files(), level: self.level, piece_bytes };
        if total <= room {
            return Some(whole);
        }
        if upper[0].level == 0 && upper.len() > 1 {
            // The oldest file must leave level 0 first.
            return Merge::of(&upper[upper.len() - 1..], all).step(all, space, indivisible);
        }
        let split = |group: Group<'a>, level: i32, piece_bytes: u64| {
            let piece_bytes = piece_bytes.max(size(group).div_ceil(PIECES_MAX));
            let is_divisible = level > 0 && !group.iter().any(|file| indivisible.contains(&file.name));
            (is_divisible && space.fits(size(group) + piece_bytes)).then(|| Step { files: group.iter().collect(), level, piece_bytes })
        };
        // However narrow a file is, it may overlap one other at each end. So those must be small first.
        let edge = [self.lower.first(), self.lower.last()].into_iter().flatten().copied().max_by_key(|group| size(*group));
        let smaller = match edge.filter(|group| size(*group) > room / 8 * 3) {
            Some(group) => split(group, self.level, piece_bytes),
            None => {
                // RocksDB splits no file within level 0.
                let level = if upper[0].level == 0 { self.level - 1 } else { upper[0].level };
                split(upper, level, piece_bytes.min(size(upper) / (2 * total).div_ceil(room.max(1))))
            }
        };
        smaller.or(space.fits(total).then_some(whole))
    }
}

fn size<'a>(files: impl IntoIterator<Item = &'a LiveFile>) -> u64 {
    files.into_iter().map(|file| file.size as u64).sum()
}

/// All of level 0 is one group.
fn groups(files: &[LiveFile]) -> Vec<Group<'_>> {
    files.chunk_by(|left, right| left.level == right.level && (left.level == 0 || left.end_key >= right.start_key)).collect()
}

/// The mean size of a record. RocksDB has counted the entries of only some files.
fn record_bytes(groups: &[Group<'_>]) -> f64 {
    let counted = || groups.iter().copied().flatten().filter(|file| file.num_entries > 0);
    let puts: u64 = counted().map(|file| file.num_entries.saturating_sub(file.num_deletions)).sum();
    size(counted()) as f64 / puts.max(1) as f64
}

/// The steps that are worth their cost, best first, and whether each needs the credit for deleted ranges.
fn plan<'a>(
    files: &'a [LiveFile],
    blob_bytes: u64,
    space: DiskSpace,
    has_credit: bool,
    indivisible: &BTreeSet<String>,
) -> Vec<(Step<'a>, bool)> {
    let all = groups(files);
    let (mean_bytes, blob_factor) = (record_bytes(&all), 1.0 + blob_bytes as f64 / size(files).max(1) as f64);
    let mut steps = Vec::new();
    for upper in all.iter().copied().filter(|group| group[0].level < BOTTOM_LEVEL) {
        let merge = Merge::of(upper, &all);
        let entries: u64 = upper.iter().map(|file| file.num_entries).sum();
        let deletions: u64 = upper.iter().map(|file| file.num_deletions).sum();
        let may_overwrite = space.is_full() && (!merge.lower.is_empty() || (upper[0].level == 0 && upper.len() > 1));
        let record_share = record_bytes(&merge.lower).max(mean_bytes) * blob_factor / size(merge.files()).max(1) as f64;
        let freed_share = deletions as f64 * record_share;
        let pays =
            freed_share * space.cost_ratio() as f64 >= 1.0 || (may_overwrite && entries as f64 * record_share * PUT_COST_RATIO >= 1.0);
        if pays || (space.is_full() && has_credit && deletions > 0) {
            steps.extend(merge.step(&all, space, indivisible).map(|step| (freed_share, step, !pays)));
        }
    }
    steps.sort_by(|left, right| right.0.total_cmp(&left.0));
    steps.into_iter().map(|(_, step, needs_credit)| (step, needs_credit)).collect()
}

impl RocksTablet {
    /// Takes the best step in a family, and returns whether there was one.
    pub(super) fn reclaim_tables(&self, family: TabletFamily, space: DiskSpace) -> Result<bool, EngineError> {
        let mut files = self.live_files()?;
        let names: BTreeSet<String> = files.iter().map(|file| file.name.clone()).collect();
        files.retain(|file| file.column_family_name == family.name());
        let mut indivisible = self.space.indivisible.lock().unwrap_or_else(PoisonError::into_inner);
        indivisible.retain(|name| names.contains(name));
        let credit = &self.space.credit_bytes;
        let steps = plan(&files, self.number(family, LIVE_BLOB_FILES_SIZE), space, credit.load(Relaxed) > 0, &indivisible);
        for (step, needs_credit) in steps {
            let is_in_place = step.files[0].level == step.level;
            let is_futile = step.files.iter().any(|file| self.is_linked(&file.name));
            if is_futile || !self.compact_into_pieces(family, &step.files, step.level, step.piece_bytes)? {
                continue;
            }
            // Steps that only clear the way are free, or the credit could end before a tombstone has moved.
            if needs_credit && step.files.iter().any(|file| file.num_deletions > 0) {
                credit.store(credit.load(Relaxed).saturating_sub(size(step.files.iter().copied())), Relaxed);
            }
            if is_in_place {
                let mut pieces = self.live_files()?;
                pieces.retain(|file| file.column_family_name == family.name() && file.level == step.level && !names.contains(&file.name));
                if groups(&pieces).len() == 1 {
                    indivisible.extend(pieces.into_iter().map(|file| file.name));
                }
            }
            return Ok(true);
        }
        Ok(false)
    }
}

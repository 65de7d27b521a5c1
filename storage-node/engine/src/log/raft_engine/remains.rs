//! Finds the sound entries of a damaged log, and copies them into a new one.
//!
//! Entries that were cut count too while their files exist: they can rebuild a damaged tablet.

use super::{
    check::{LogCheck, ShardOutline},
    format::{Batch, FileId, Queue},
    reader::FileReader,
};
use crate::{
    EngineError,
    log::{LogBatch, LogStore, ReplicaBatch, StoredEntry},
};
use raft_engine::env::DefaultFileSystem;
use std::{
    collections::{BTreeMap, BTreeSet},
    ops::Range,
    path::{Path, PathBuf},
};
use strata_base::ShardId;

/// What can still be read of a log.
pub struct LogRemains {
    /// By replica.
    pub shards: BTreeMap<ShardId, ShardRemains>,
    folder: PathBuf,
    files: Vec<FileId>,
}

/// What can still be read of one replica's log.
#[derive(Default)]
pub struct ShardRemains {
    /// Its last records that were found.
    pub outline: ShardOutline,
    /// The term of each entry that was found.
    pub terms: BTreeMap<u64, u64>,
    /// The index of its last entry, if that was appended after all damage. Otherwise the damage may hide later ones.
    pub proven_last: Option<u64>,
    /// The first entry after each gap in the files. The lost part may have replaced the entries before it.
    after_gaps: BTreeSet<u64>,
    gaps_seen: usize,
}

/// Where a sound batch was found.
#[derive(Clone, Copy)]
struct Place {
    file: FileId,
    /// The offset at which it ends.
    end: usize,
    /// The number of gaps before it.
    gaps: usize,
}

impl ShardRemains {
    /// The longest row of entries that leads to or from the entry `(index, term)`. A sole voter never replaces an entry.
    pub fn row_through(&self, (index, term): (u64, u64), is_sole_voter: bool) -> Range<u64> {
        let term_of = |at: u64| if at == index { Some(term) } else { self.terms.get(&at).copied() };
        let follows = |at: &u64| match term_of(at - 1).zip(term_of(*at)) {
            Some((before, own)) => before == own || (before < own && (is_sole_voter || !self.after_gaps.contains(at))),
            None => false,
        };
        let end = index + 1 + (index + 1..).take_while(follows).count() as u64;
        match self.terms.get(&index) {
            Some(found) if *found == term => index - (1..=index).rev().take_while(follows).count() as u64..end,
            // A snapshot has replaced these entries.
            Some(_) => index + 1..index + 1,
            None => index + 1..end,
        }
    }

    fn add(&mut self, index: u64, term: u64, gaps: usize) {
        if self.terms.insert(index, term).is_some_and(|replaced| replaced != term) {
            self.terms.split_off(&(index + 1));
        }
        if std::mem::replace(&mut self.gaps_seen, gaps) < gaps {
            self.after_gaps.insert(index);
        }
    }
}

impl LogRemains {
    /// Reads a log that was checked. Changes nothing.
    pub fn read(check: &LogCheck) -> Result<LogRemains, EngineError> {
        let (folder, mut files) = (&check.folder, Vec::new());
        // Without a mark, a missing file shows as damage of the whole folder.
        let may_lack_file =
            matches!(&check.damage, Some(EngineError::Damaged { what, .. }) if check.is_marked || *what == folder.to_string_lossy());
        for queue in Queue::ALL {
            // Files before a gap count only if damage may have made it. Those that a purge has left there hold outdated records.
            let replayed = queue.replayed_files(folder)?.first().map_or(0, |id| id.number);
            let marked = check.mark.map_or(0, |mark| mark.queues[queue as usize].first);
            let first = if may_lack_file { replayed.min(marked) } else { replayed };
            files.extend(queue.files(folder)?.into_iter().filter(|id| id.number >= first));
        }
        let mut shards: BTreeMap<ShardId, ShardRemains> = BTreeMap::new();
        let (mut last_batch, mut last_entries) = (None::<Place>, BTreeMap::<ShardId, (u64, Place)>::new());
        visit_batches(folder, &files, |batch, place| {
            batch.items.iter().for_each(|(shard, item)| shards.entry(*shard).or_default().outline.replay(item));
            for (shard, entry) in batch.entries().into_iter().flatten() {
                shards.entry(shard).or_default().add(entry.index, entry.term, place.gaps);
                last_entries.insert(shard, (entry.index, place));
            }
            last_batch = Some(place);
            Ok(())
        })?;
        if let Some(last) = last_batch
            && let Some(uncut) = first_uncut_file(check, &files, last)
        {
            for (shard, (index, place)) in last_entries {
                shards.entry(shard).or_default().proven_last = (place.gaps == last.gaps && place.file >= uncut).then_some(index);
            }
        }
        Ok(LogRemains { shards, folder: folder.to_owned(), files })
    }

    /// Appends rows of entries to a new log, without a sync.
    pub fn copy(&self, rows: BTreeMap<ShardId, Range<u64>>, to: &dyn LogStore) -> Result<(), EngineError> {
        self.visit(rows, |entries| {
            let replicas =
                entries.into_iter().map(|(shard, entry)| ReplicaBatch { shard, entries: vec![entry], ..ReplicaBatch::default() });
            to.write(LogBatch { replicas: replicas.collect(), sync: false })
        })
    }

    /// Visits rows of entries batch by batch, each row in its order.
    pub fn visit(
        &self,
        mut rows: BTreeMap<ShardId, Range<u64>>,
        mut take: impl FnMut(Vec<(ShardId, StoredEntry)>) -> Result<(), EngineError>,
    ) -> Result<(), EngineError> {
        // A rewritten entry comes before older ones that were not rewritten, and is then visited by the next pass.
        while rows.values().any(|row| !row.is_empty()) {
            let before = rows.clone();
            visit_batches(&self.folder, &self.files, |batch, _| {
                let mut entries = Vec::new();
                for (shard, entry) in batch.entries().into_iter().flatten() {
                    let is_latest = self.shards.get(&shard).is_some_and(|found| found.terms.get(&entry.index) == Some(&entry.term));
                    if is_latest && rows.get_mut(&shard).filter(|row| row.start == entry.index).and_then(Iterator::next).is_some() {
                        entries.push((shard, entry));
                    }
                }
                take(entries)
            })?;
            if rows == before {
                return Err(EngineError::damaged(&self.folder, "it reads differently each time: copy the data to another disk"));
            }
        }
        Ok(())
    }
}

/// The oldest file from which on every loss shows as a gap, given the last sound batch. None if the log may have lost its end.
fn first_uncut_file(check: &LogCheck, files: &[FileId], last: Place) -> Option<FileId> {
    let mark = check.mark.filter(|_| check.is_marked)?.queues[Queue::Append as usize];
    let [oldest, newest] = [mark.first, mark.last].map(|number| FileId { queue: Queue::Append, number });
    // A cut between two batches shows only in the sum of the lengths.
    let closed_bytes: u64 = files.iter().filter(|id| (oldest..newest).contains(*id)).map(|id| id.length(&check.folder)).sum();
    ((last.file, last.end as u64) >= (newest, mark.last_bytes)).then_some(if closed_bytes == mark.closed_bytes { oldest } else { newest })
}

/// Visits every sound batch, oldest first.
fn visit_batches(
    folder: &Path,
    files: &[FileId],
    mut visit: impl FnMut(&Batch<'_>, Place) -> Result<(), EngineError>,
) -> Result<(), EngineError> {
    let (mut gaps, pace) = (0, &mut |_| {});
    for queue in Queue::ALL {
        let mut next_number = None;
        for &id in files.iter().filter(|id| id.queue == queue) {
            gaps += usize::from(next_number.replace(id.number + 1).is_some_and(|next| next != id.number));
            let mut file = FileReader::open(&DefaultFileSystem, folder, id, usize::MAX, pace)?;
            let mut next_batch = Some(file.first_batch.unwrap_or(0));
            while let Some(offset) = next_batch {
                let mut place = Place { file: id, end: offset, gaps };
                let end = file.walk(offset, |batch| {
                    place.end += batch.length;
                    visit(batch, place)
                })?;
                gaps += usize::from(end < file.length);
                next_batch = file.tail(end)?.next_batch;
            }
        }
    }
    Ok(())
}

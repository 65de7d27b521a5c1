//! Tells damage from a torn write, before raft-engine opens the log and cuts off whatever it cannot read.
//!
//! | found | with a current mark | without one |
//! | --- | --- | --- |
//! | a bad batch in a closed file | damage | damage |
//! | a bad batch in the newest file | damage before the mark, torn behind it | damage if a sound batch follows |
//! | a missing file, or a cut between batches | damage | damage if entries are skipped; the caller also compares the log with the tablets |

use super::{
    format::{Batch, FileId, Item, Queue},
    mark::{Mark, Marker, QueueMark},
    reader::FileReader,
};
use crate::{EngineError, log::LogState, small_file};
use bytes::Bytes;
use raft_engine::env::{DefaultFileSystem, FileSystem, Handle, Permission};
use std::{
    collections::BTreeMap,
    fs, io,
    path::{Path, PathBuf},
};
use strata_base::{FeatureLevel, ShardId};

/// Maximum number of torn writes that are kept, and of bytes of each.
const TORN_FILES_MAX: usize = 4;
const TORN_BYTES_MAX: usize = 16 << 20;

/// What the files of a closed log hold.
#[derive(Debug, Default)]
pub struct LogCheck {
    /// The first damage. Such a log does not open, and [`LogCheck::shards`] is then incomplete.
    pub damage: Option<EngineError>,
    /// Whether there is neither a log nor a mark.
    pub is_new: bool,
    /// Whether a current mark proves that nothing is missing.
    pub is_marked: bool,
    /// Whether it still begins with the first file that it ever had.
    pub has_first_file: bool,
    /// The copies of the mark that are damaged or missing. Opening the log writes them anew.
    pub lost_marks: Vec<PathBuf>,
    /// What it holds of each replica.
    pub shards: BTreeMap<ShardId, ShardOutline>,
    pub(super) folder: PathBuf,
    pub(super) mark: Option<Mark>,
    /// Each file that was open for writing, where its sound part ends, and whether a torn write follows.
    ends: Vec<(FileId, usize, bool)>,
    appended: Appended,
}

/// Follows the append queue, where no entry is ever skipped. raft-engine panics at such a hole, even if a later cut covers it.
#[derive(Debug, Default)]
struct Appended {
    last: BTreeMap<ShardId, u64>,
    first_skipped: Option<(ShardId, u64)>,
}

impl Appended {
    fn replay(&mut self, shard: ShardId, item: &Item<'_>) {
        let last = self.last.remove(&shard);
        let last = match *item {
            Item::Entries(from, ref places) => {
                self.first_skipped = self.first_skipped.or(last.filter(|last| last + 1 < from).map(|last| (shard, last + 1)));
                Some(from + places.len() as u64 - 1)
            }
            Item::Clean => None,
            Item::Compact(cut) => last.filter(|last| cut <= *last),
            Item::Put(..) => last,
        };
        self.last.extend(last.map(|last| (shard, last)));
    }
}

/// The log of one replica, without its entries.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ShardOutline {
    /// No entry lies outside these indexes.
    pub bounds: Option<(u64, u64)>,
    /// Its records.
    pub states: BTreeMap<LogState, Bytes>,
}

impl ShardOutline {
    pub(super) fn replay(&mut self, item: &Item<'_>) {
        match *item {
            Item::Entries(from, ref places) => {
                let to = from + places.len() as u64 - 1;
                let continued = self.bounds.filter(|(_, last)| from <= last + 1);
                self.bounds = Some(continued.map_or((from, to), |(first, last)| (first.min(from), last.max(to))));
            }
            Item::Clean => *self = ShardOutline::default(),
            Item::Compact(cut) => self.bounds = self.bounds.filter(|(_, last)| cut <= *last).map(|(first, last)| (first.max(cut), last)),
            Item::Put(key, value) => {
                let state = LogState::ALL.into_iter().find(|state| key == [*state as u8]);
                self.states.extend(state.map(|state| (state, Bytes::copy_from_slice(value))));
            }
        }
    }
}

impl LogCheck {
    /// Reads the whole log in `folder`, of a store at a feature level. Changes nothing. `progress` gets the bytes that were read and their
    /// total, before the first file and after each.
    pub fn read(folder: &Path, level: FeatureLevel, progress: &mut dyn FnMut(u64, u64)) -> Result<LogCheck, EngineError> {
        LogCheck::read_on(&DefaultFileSystem, folder, level, progress)
    }

    pub(super) fn read_on(
        disk: &impl FileSystem,
        folder: &Path,
        level: FeatureLevel,
        progress: &mut dyn FnMut(u64, u64),
    ) -> Result<LogCheck, EngineError> {
        let copies = Mark::paths(folder).map(|path| (Mark::read(&path), path));
        let mark = copies.iter().filter_map(|(mark, _)| *mark).max_by_key(|mark| mark.sequence);
        let is_kept = level >= FeatureLevel::CHECKED_FILES || Mark::was_kept(folder);
        let mut check = LogCheck {
            is_new: mark.is_none() && Queue::Append.files(folder)?.is_empty(),
            is_marked: is_kept && mark.is_some(),
            has_first_file: Queue::Append.replayed_files(folder)?.first().is_some_and(|id| id.number == 1),
            lost_marks: copies.into_iter().filter(|(mark, _)| is_kept && mark.is_none()).map(|(_, path)| path).collect(),
            folder: folder.to_owned(),
            mark,
            ..LogCheck::default()
        };
        let files = [Queue::Rewrite.replayed_files(folder)?, Queue::Append.replayed_files(folder)?].concat();
        let (mut done, total) = (0_u64, files.iter().map(|id| id.length(folder)).sum::<u64>());
        progress(done, total);
        let mut on_checked = |id: FileId| {
            done += id.length(folder);
            progress(done, total);
        };
        match Queue::ALL.into_iter().try_for_each(|queue| check.check_queue(disk, queue, &mut on_checked)) {
            Err(damage @ EngineError::Damaged { .. }) => check.damage = Some(damage),
            checked => checked?,
        }
        if let Some((shard, index)) = check.appended.first_skipped {
            check.note_lack(shard, &format!("entry {index}"));
        }
        Ok(check)
    }

    /// Records that the log lacks something of a shard, unless other damage explains it.
    pub fn note_lack(&mut self, shard: ShardId, what: &str) {
        let reason = format!("it lacks {what} of shard {shard}: a file is missing or was cut");
        self.damage.get_or_insert(EngineError::damaged(&self.folder, reason));
    }

    /// Fails unless each queue has a file with a header, as it has once the log was opened.
    pub fn require_files(&self) -> Result<(), EngineError> {
        for queue in Queue::ALL {
            match self.ends.iter().find(|(id, ..)| id.queue == queue) {
                None => return Err(self.no_files(queue)),
                Some((id @ FileId { queue: Queue::Append, number: 1 }, 0, _)) => {
                    return Err(EngineError::damaged(&id.path(&self.folder), "it has no valid header"));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    fn no_files(&self, queue: Queue) -> EngineError {
        let newest = self.mark.map(|mark| FileId { queue, number: mark.queues[queue as usize].last }.path(&self.folder));
        let newest = newest.unwrap_or_else(|| self.folder.join("*").with_extension(queue.extension()));
        EngineError::damaged(&self.folder, format!("it has no Raft log file {}, which is part of the data", newest.display()))
    }

    fn check_queue(&mut self, disk: &impl FileSystem, queue: Queue, on_checked: &mut dyn FnMut(FileId)) -> Result<(), EngineError> {
        let (files, mark) = (queue.replayed_files(&self.folder)?, self.mark.map(|mark| mark.queues[queue as usize]));
        if let Some(mark) = mark {
            let (oldest, newest) = files.first().zip(files.last()).ok_or_else(|| self.no_files(queue))?;
            // An older build deletes old files without moving the mark, but it never goes back.
            let older = (self.is_marked && oldest.number > mark.first).then(|| oldest.number - 1);
            if let Some(number) = older.or((newest.number < mark.last).then_some(mark.last)) {
                return Err(EngineError::missing(&FileId { queue, number }.path(&self.folder)));
            }
        }
        let Some(&newest) = files.last() else { return Ok(()) };
        // If a full disk refuses the header of a new file, raft-engine goes on writing to the one before.
        let has_header = FileReader::open(disk, &self.folder, newest, usize::MAX, &mut |_| {})?.first_batch.is_some();
        let mut lengths = Vec::new();
        for &id in &files {
            let synced = mark.filter(|mark| mark.last == id.number).map_or(0, |mark| mark.last_bytes as usize);
            let was_open = id == newest || (!has_header && id.number + 1 == newest.number);
            // Only the newest file may lack its header.
            lengths.push((id.number, self.check_file(disk, id, synced.max(usize::from(id != newest)), was_open)?));
            on_checked(id);
        }
        let Some(mark) = mark.filter(|_| self.is_marked) else { return Ok(()) };
        let found = QueueMark::of(lengths.into_iter().filter(|(number, _)| (mark.first..=mark.last).contains(number)));
        if found.closed_bytes < mark.closed_bytes {
            let path = mark.cut_file(&found).map_or(self.folder.clone(), |number| FileId { queue, number }.path(&self.folder));
            return Err(EngineError::damaged(&path, format!("{} bytes were cut off", mark.closed_bytes - found.closed_bytes)));
        }
        Ok(())
    }

    /// Returns where the sound part ends.
    fn check_file(&mut self, disk: &impl FileSystem, id: FileId, synced: usize, was_open: bool) -> Result<usize, EngineError> {
        let pace = &mut |_| {};
        let mut file = FileReader::open(disk, &self.folder, id, usize::MAX, pace)?;
        let replay = |batch: &Batch<'_>| {
            for (shard, item) in &batch.items {
                self.shards.entry(*shard).or_default().replay(item);
                if id.queue == Queue::Append {
                    self.appended.replay(*shard, item);
                }
            }
            Ok(())
        };
        let end = file.first_batch.map_or(Ok(0), |first| file.walk(first, replay))?;
        // raft-engine syncs a file before it begins the next.
        let required = if was_open { synced } else { synced.max(file.length) };
        if end < required || file.unreadable.is_some() {
            return Err(file.damage_at(end));
        }
        if was_open {
            // Unsynced pages reach the disk in any order, so behind a mark a sound batch proves nothing.
            let tail = file.tail(end)?;
            if tail.next_batch.is_some() && !self.is_marked {
                return Err(file.damage_at(end));
            }
            self.ends.push((id, end, tail.is_written));
        }
        Ok(end)
    }

    /// Cuts the files that were open behind their sound part. Returns a warning for each torn write.
    pub(super) fn cut_tails(&self, disk: &impl FileSystem) -> Result<Vec<String>, EngineError> {
        let mut warnings = Vec::new();
        for &(id, end, is_torn) in &self.ends {
            let path = id.path(&self.folder);
            if is_torn {
                let kept =
                    match self.keep_torn(FileReader::open(disk, &self.folder, id, usize::MAX, &mut |_| {})?.bytes(end, TORN_BYTES_MAX)?) {
                        Ok(copy) => format!("its bytes are kept in {}", copy.display()),
                        // A node must start on a full disk.
                        Err(error) => format!("its bytes cannot be kept: {error}"),
                    };
                warnings.push(format!("cut a torn write off {} at byte {end}; {kept}", path.display()));
            }
            let cut = disk.open(&path, Permission::ReadWrite).and_then(|file| file.truncate(end).and_then(|()| file.sync()));
            cut.map_err(EngineError::at("cannot cut the end of the log", &path))?;
        }
        Ok(warnings)
    }

    /// Deletes the files that a purge has left before a gap, which raft-engine skips for ever. Only a mark proves that nothing needs them.
    pub(super) fn delete_skipped(&self, disk: &impl FileSystem) -> Result<(), EngineError> {
        let replayed = Queue::Append.replayed_files(&self.folder)?;
        for id in Queue::Append.files(&self.folder)?.into_iter().filter(|id| self.is_marked && Some(id) < replayed.first()) {
            let path = id.path(&self.folder);
            disk.delete(&path).map_err(EngineError::at("cannot delete a purged file of the log", &path))?;
        }
        Ok(())
    }

    fn keep_torn(&self, bytes: &[u8]) -> io::Result<PathBuf> {
        let folder = self.folder.with_extension("torn");
        fs::create_dir_all(&folder)?;
        let mut kept: Vec<u64> = fs::read_dir(&folder)?.filter_map(|entry| entry.ok()?.file_name().to_str()?.parse().ok()).collect();
        kept.sort_unstable();
        kept.iter().rev().skip(TORN_FILES_MAX - 1).try_for_each(|old| fs::remove_file(folder.join(old.to_string())))?;
        let path = folder.join(kept.last().map_or(1, |last| last + 1).to_string());
        small_file::replace(&path, &bytes[..bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1)])?;
        Ok(path)
    }
}

/// Checks the synced part of each file of an open log.
pub(super) fn verify(disk: &impl FileSystem, folder: &Path, marker: &Marker, pace: &mut dyn FnMut(u64)) -> Result<(), EngineError> {
    for (id, synced) in marker.lengths() {
        let path = id.path(folder);
        let mut verify_file = || {
            if small_file::open_uncached(&path).is_err_and(|error| error.kind() == io::ErrorKind::NotFound) {
                return Err(EngineError::missing(&path));
            }
            let mut file = FileReader::open(disk, folder, id, synced, pace)?;
            let end = file.first_batch.map_or(Ok(0), |first| file.walk(first, |_| Ok(())))?;
            if end < synced { Err(file.damage_at(end)) } else { Ok(()) }
        };
        // A file leaves the mark before it is deleted or reused.
        verify_file().or_else(|error| if marker.lengths().contains_key(&id) { Err(error) } else { Ok(()) })?;
    }
    Ok(())
}

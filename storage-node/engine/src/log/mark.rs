//! The durable mark: which files the log has, and how far they were synced. Only what lies behind it can be a torn write.
//!
//! ```text
//! log.mark     written after each sync of the log and before its replies, without a sync of its own: a kill does not set it back
//! log.mark2    written and synced by `Marker::sync`: a power loss sets the mark back no further
//! log/LOCK     holds a token. raft-engine empties the file when it opens, so without the token an older build may have changed the log
//! ```
//!
//! A mark is smaller than a sector and is written in place, so it needs no free space. The newest sound copy counts.

use super::format::{FileId, Queue};
use crate::EngineError;
use bytes::{Buf, BufMut};
use std::{
    collections::BTreeMap,
    fs::{self, File},
    io,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{Mutex, MutexGuard, PoisonError},
};

const VERSION: u8 = 1;
const TOKEN_FILE: &str = "LOCK";
const TOKEN: &[u8] = b"the mark is kept\n";

/// The synced length of each file, in bytes.
pub(super) type Lengths = BTreeMap<FileId, usize>;

/// The content of one copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Mark {
    /// Grows with every change.
    pub(super) sequence: u64,
    pub(super) queues: [QueueMark; 2],
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct QueueMark {
    /// The numbers of the oldest and the newest file.
    pub(super) first: u64,
    pub(super) last: u64,
    /// The synced length of the newest file.
    pub(super) last_bytes: u64,
    /// The sum of the lengths of the other files, and the same with each length multiplied by the file's place. Together they name a file that
    /// was cut between two batches, and their size does not depend on the number of files.
    pub(super) closed_bytes: u64,
    weighted_bytes: u64,
}

impl QueueMark {
    /// Of consecutive files and their lengths.
    pub(super) fn of(files: impl Iterator<Item = (u64, usize)>) -> QueueMark {
        files.fold(QueueMark::default(), |mark, (number, bytes)| QueueMark {
            first: if mark.first == 0 { number } else { mark.first },
            last: number,
            last_bytes: bytes as u64,
            closed_bytes: mark.closed_bytes + mark.last_bytes,
            weighted_bytes: mark.weighted_bytes + (mark.last - mark.first) * mark.last_bytes,
        })
    }

    /// The number of the file that is shorter in `found`, if the difference is that of one file.
    pub(super) fn cut_file(&self, found: &QueueMark) -> Option<u64> {
        let (lost, weighted) = (self.closed_bytes.checked_sub(found.closed_bytes)?, self.weighted_bytes.checked_sub(found.weighted_bytes)?);
        (weighted.checked_rem(lost)? == 0).then(|| self.first + weighted / lost)
    }
}

impl Mark {
    /// The two copies, beside the log's folder.
    pub(super) fn paths(folder: &Path) -> [PathBuf; 2] {
        ["mark", "mark2"].map(|extension| folder.with_extension(extension))
    }

    pub(super) fn read(path: &Path) -> Option<Mark> {
        Mark::decode(&fs::read(path).ok()?)
    }

    /// Whether the last process that opened the log kept the mark.
    pub(super) fn was_kept(folder: &Path) -> bool {
        fs::read(folder.join(TOKEN_FILE)).is_ok_and(|bytes| bytes == TOKEN)
    }

    /// `version(1) sequence(8)`, the five numbers(8) of each queue, `crc32(4)`.
    pub fn encode(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(128);
        bytes.put_u8(VERSION);
        bytes.put_u64(self.sequence);
        for QueueMark { first, last, last_bytes, closed_bytes, weighted_bytes } in self.queues {
            [first, last, last_bytes, closed_bytes, weighted_bytes].into_iter().for_each(|number| bytes.put_u64(number));
        }
        bytes.put_u32(crc32fast::hash(&bytes));
        bytes
    }

    /// None if it is damaged, or of another version.
    pub fn decode(bytes: &[u8]) -> Option<Mark> {
        let (body, _) = bytes.split_last_chunk().filter(|(body, crc)| crc32fast::hash(body) == u32::from_be_bytes(**crc))?;
        let mut numbers = body.strip_prefix(&[VERSION])?;
        let mut next = || numbers.try_get_u64().ok();
        let sequence = next()?;
        let mut queue =
            || Some(QueueMark { first: next()?, last: next()?, last_bytes: next()?, closed_bytes: next()?, weighted_bytes: next()? });
        Some(Mark { sequence, queues: [queue()?, queue()?] })
    }
}

/// Keeps the mark of an open log.
pub(super) struct Marker {
    paths: [PathBuf; 2],
    state: Mutex<State>,
    /// Held while it is synced. A write to the log waits for that only when it reuses a file.
    second_copy: Mutex<SyncedCopy>,
}

struct SyncedCopy {
    /// Stays open, since the process may run out of file descriptors.
    file: File,
    sequence: u64,
}

struct State {
    lengths: Lengths,
    sequence: u64,
    first_copy: File,
}

impl State {
    fn mark(&self) -> Mark {
        let of = |queue| QueueMark::of(self.lengths.iter().filter(|(id, _)| id.queue == queue).map(|(id, bytes)| (id.number, *bytes)));
        Mark { sequence: self.sequence, queues: Queue::ALL.map(of) }
    }
}

impl Marker {
    /// Marks a log that was just opened, and whose files are synced.
    pub(super) fn start(folder: &Path, lengths: Lengths, sequence: u64) -> Result<Marker, EngineError> {
        let start = || {
            let paths = Mark::paths(folder);
            let state = Mutex::new(State { lengths, sequence, first_copy: open(&paths[0])? });
            let second_copy = Mutex::new(SyncedCopy { file: open(&paths[1])?, sequence: 0 });
            let marker = Marker { paths, state, second_copy };
            marker.sync_both()?;
            File::open(folder.join(".."))?.sync_all()?;
            match overwrite(&folder.join(TOKEN_FILE), TOKEN).and_then(|file| file.sync_data()) {
                // A node must start on a full disk. At worst, its next start is like one after an older build.
                Err(error) if error.kind() != io::ErrorKind::StorageFull => Err(error),
                _ => io::Result::Ok(marker),
            }
        };
        start().map_err(EngineError::at("cannot write the mark of the log", folder))
    }

    pub(super) fn lengths(&self) -> Lengths {
        lock(&self.state).lengths.clone()
    }

    /// So many bytes of a file were synced.
    pub(super) fn advance(&self, id: FileId, bytes: usize) -> io::Result<()> {
        let mut state = lock(&self.state);
        if state.lengths.get(&id).is_some_and(|known| *known >= bytes) {
            return Ok(());
        }
        state.lengths.insert(id, bytes);
        state.sequence += 1;
        state.first_copy.write_all_at(&state.mark().encode(), 0)
    }

    /// A file is about to be deleted or reused. From now on, neither copy may ask for it or for an older one.
    pub(super) fn release(&self, id: FileId) -> io::Result<()> {
        lock(&self.state).lengths.retain(|held, _| held.queue != id.queue || held.number > id.number);
        self.sync_both()
    }

    /// Makes the mark durable, if it has moved.
    pub(super) fn sync(&self) -> io::Result<()> {
        let mut copy = lock(&self.second_copy);
        let mark = lock(&self.state).mark();
        if copy.sequence < mark.sequence {
            copy.file.write_all_at(&mark.encode(), 0)?;
            copy.file.sync_data()?;
            copy.sequence = mark.sequence;
        }
        Ok(())
    }

    /// Writes both copies anew, which also repairs them.
    pub(super) fn sync_both(&self) -> io::Result<()> {
        let first_copy = {
            let mut state = lock(&self.state);
            state.sequence += 1;
            state.first_copy = overwrite(&self.paths[0], &state.mark().encode())?;
            state.first_copy.try_clone()?
        };
        first_copy.sync_data()?;
        let mut copy = lock(&self.second_copy);
        let mark = lock(&self.state).mark();
        copy.file = overwrite(&self.paths[1], &mark.encode())?;
        copy.file.sync_data()?;
        copy.sequence = mark.sequence;
        Ok(())
    }
}

fn open(path: &Path) -> io::Result<File> {
    File::options().write(true).create(true).truncate(false).open(path)
}

fn overwrite(path: &Path, bytes: &[u8]) -> io::Result<File> {
    let file = open(path)?;
    file.write_all_at(bytes, 0)?;
    if file.metadata()?.len() > bytes.len() as u64 {
        file.set_len(bytes.len() as u64)?;
    }
    Ok(file)
}

fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_golden::{check_fixture, hex, unhex};

    #[test]
    fn marks_of_version_1_mean_what_they_meant() {
        check_fixture("testdata/format/v1/log_marks.txt", |encoding| {
            let mark = Mark::decode(&unhex(encoding)).expect("an old mark decodes");
            assert_eq!(hex(&mark.encode()), encoding, "version 1 is what this build writes");
            format!("{mark:?}")
        });
    }
}

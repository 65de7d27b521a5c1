//! A queue of bytes on disk, between the replication link and the target.
//!
//! Redis drops a replica that reads too slowly (`client-output-buffer-limit`), so the link never waits for the target. The files have no names: they go when they were
//! read, or with the process.

use crate::limits::SEGMENT_BYTES;
use std::{
    collections::VecDeque,
    fs::File,
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::{Condvar, Mutex, MutexGuard},
};
use strata_client::{Error, Result, output::size};

const UNPOISONED: &str = "nothing panics while it holds the spool";

pub struct Spool {
    folder: PathBuf,
    bytes_max: u64,
    segment_bytes: u64,
    state: Mutex<State>,
    changed: Condvar,
}

#[derive(Default)]
struct State {
    /// From the one that is read to the one that is written.
    segments: VecDeque<File>,
    read: u64,
    written: u64,
    is_closed: bool,
}

impl Spool {
    pub fn new(folder: &Path, bytes_max: u64) -> Result<Spool> {
        let spool =
            Spool { folder: folder.to_owned(), bytes_max, segment_bytes: SEGMENT_BYTES, state: Mutex::default(), changed: Condvar::new() };
        std::fs::create_dir_all(folder).and_then(|()| tempfile::tempfile_in(folder)).map_err(|error| spool.unusable(&error))?;
        Ok(spool)
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect(UNPOISONED)
    }

    fn unusable(&self, error: &io::Error) -> Error {
        Error::Failed(format!("cannot write to {} ({error}): name a folder with room with --work-dir", self.folder.display()))
    }

    pub fn push(&self, mut bytes: &[u8]) -> Result<()> {
        let mut state = self.state();
        if state.written - state.read + bytes.len() as u64 > self.bytes_max {
            let limit = size(self.bytes_max);
            return Err(Error::Failed(format!("the target is more than {limit} behind: raise --spool-gib, or make the target faster")));
        }
        while !bytes.is_empty() {
            let at = state.written % self.segment_bytes;
            if at == 0 {
                state.segments.push_back(tempfile::tempfile_in(&self.folder).map_err(|error| self.unusable(&error))?);
            }
            let (piece, rest) = bytes.split_at(bytes.len().min((self.segment_bytes - at) as usize));
            state
                .segments
                .back()
                .expect("a segment stays until it is full")
                .write_all_at(piece, at)
                .map_err(|error| self.unusable(&error))?;
            state.written += piece.len() as u64;
            bytes = rest;
        }
        self.changed.notify_all();
        Ok(())
    }

    /// Ends both sides. What was not read is dropped.
    pub fn close(&self) {
        self.state().is_closed = true;
        self.changed.notify_all();
    }

    pub fn is_closed(&self) -> bool {
        self.state().is_closed
    }

    pub fn bytes_read(&self) -> u64 {
        self.state().read
    }

    pub fn bytes_waiting(&self) -> u64 {
        let state = self.state();
        state.written - state.read
    }

    /// Whether a read would return at once.
    pub fn is_readable(&self) -> bool {
        !self.state().blocks()
    }
}

impl State {
    fn blocks(&self) -> bool {
        self.read == self.written && !self.is_closed
    }
}

impl Read for &Spool {
    /// The deadline of this wait is that of the link: the spool is closed when the link gives up.
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let mut state = self.changed.wait_while(self.state(), |state| state.blocks()).expect(UNPOISONED);
        if state.is_closed {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let at = state.read % self.segment_bytes;
        let length = (buffer.len() as u64).min(state.written - state.read).min(self.segment_bytes - at);
        state.segments[0].read_exact_at(&mut buffer[..length as usize], at)?;
        state.read += length;
        if at + length == self.segment_bytes {
            state.segments.pop_front();
        }
        Ok(length as usize)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_keep_their_order_across_segments_and_only_unread_ones_count() {
        let folder = tempfile::tempdir().expect("a folder");
        let spool = Spool { segment_bytes: 7, ..Spool::new(folder.path(), 30).expect("a spool") };
        for length in 1..=30 {
            let (written, mut read): (Vec<u8>, _) = ((length..2 * length).collect(), vec![0; length.into()]);
            spool.push(&written).expect("there is room");
            (&spool).read_exact(&mut read).expect("it was written");
            assert_eq!(read, written);
            assert!(spool.state().segments.len() <= 1 && !spool.is_readable());
        }
        assert!(spool.push(&[0; 31]).is_err_and(|error| error.to_string().contains("--spool-gib")));
    }
}

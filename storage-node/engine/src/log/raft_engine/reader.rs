//! Reads the batches of one log file, and finds those that follow damage.

use super::format::{BATCH_HEADER_BYTES, Batch, BatchHeader, FILE_HEADER_BYTES, FileId};
use crate::EngineError;
use raft_engine::env::{FileSystem, Handle, Permission};
use std::{
    io::{self, Read, Seek, SeekFrom},
    path::{Path, PathBuf},
    sync::Arc,
};

/// The size of one read, in bytes.
const CHUNK_BYTES: usize = 256 << 10;

const READ: &str = "cannot read the log";

pub(super) struct FileReader<'a, F: FileSystem> {
    pub(super) path: PathBuf,
    /// Nothing is read from here on.
    pub(super) length: usize,
    /// Where the batches begin; none if the file's header is broken.
    pub(super) first_batch: Option<usize>,
    /// The first chunk that the disk could not read. Such chunks read as zeros.
    pub(super) unreadable: Option<usize>,
    signature: u32,
    source: F::Reader,
    buffer: Vec<u8>,
    buffer_offset: usize,
    pace: &'a mut dyn FnMut(u64),
}

/// What lies behind the last of a row of sound batches.
#[derive(Default)]
pub(super) struct Tail {
    /// The next sound batch.
    pub(super) next_batch: Option<usize>,
    /// Whether anything was written there. Zeros are allocated space, and a recycled file ends with its old batches.
    pub(super) is_written: bool,
}

impl<'a, F: FileSystem> FileReader<'a, F> {
    /// Opens the first `length_max` bytes of a file. `pace` is called with the size of each read.
    pub(super) fn open(disk: &F, folder: &Path, id: FileId, length_max: usize, pace: &'a mut dyn FnMut(u64)) -> Result<Self, EngineError> {
        let path = id.path(folder);
        let opened = disk.open(&path, Permission::ReadOnly).and_then(|file| Ok((file.file_size()?, disk.new_reader(Arc::new(file))?)));
        let (length, source) = opened.map_err(EngineError::at(READ, &path))?;
        let (length, signature, buffer) = (length.min(length_max), id.number as u32, Vec::new());
        let mut reader =
            FileReader { path, length, first_batch: None, unreadable: None, signature, source, buffer, buffer_offset: 0, pace };
        if let Some((header_bytes, signature)) = id.decode_header(reader.bytes(0, FILE_HEADER_BYTES)?) {
            (reader.first_batch, reader.signature) = (Some(header_bytes), signature);
        }
        Ok(reader)
    }

    /// Visits the sound batches from an offset on, and returns where they end.
    pub(super) fn walk(
        &mut self,
        mut offset: usize,
        mut visit: impl FnMut(&Batch<'_>) -> Result<(), EngineError>,
    ) -> Result<usize, EngineError> {
        let signature = self.signature;
        while let Some(batch) = self.batch_at(offset)?.filter(|batch| batch.signature == signature) {
            visit(&batch)?;
            offset += batch.length;
        }
        Ok(offset)
    }

    /// Searches the rest of the file.
    pub(super) fn tail(&mut self, from: usize) -> Result<Tail, EngineError> {
        let (mut offset, mut has_bytes, mut first_old, signature) = (from, false, None, self.signature);
        let has_header = BatchHeader::decode(self.bytes(from, BATCH_HEADER_BYTES)?).is_some();
        while offset < self.length {
            let chunk = self.bytes(offset, 4 << 10)?;
            let is_blank = chunk.iter().all(|byte| *byte == 0);
            has_bytes |= !is_blank;
            let mut headers = chunk.windows(BATCH_HEADER_BYTES).take_while(|_| !is_blank);
            let Some(skipped) = headers.position(|header| BatchHeader::decode(header).is_some()) else {
                offset += chunk.len().saturating_sub(BATCH_HEADER_BYTES) + 1;
                continue;
            };
            offset += skipped;
            match self.batch_at(offset)? {
                Some(batch) if batch.signature == signature => return Ok(Tail { next_batch: Some(offset), is_written: true }),
                Some(batch) if (1..signature).contains(&batch.signature) => {
                    first_old.get_or_insert(offset);
                    offset += batch.length;
                }
                _ => offset += 1,
            }
        }
        Ok(Tail { next_batch: None, is_written: first_old.map_or(has_bytes, |old| has_header && Some(old) != self.first_batch) })
    }

    /// Says why the sound part of the file ends at an offset.
    pub(super) fn damage_at(&self, offset: usize) -> EngineError {
        let reason = match (self.unreadable, self.first_batch) {
            (Some(chunk), _) => format!("the disk cannot read it after byte {chunk}"),
            _ if offset == self.length => format!("it was cut off at byte {offset}"),
            (None, None) => "its header is not valid".to_owned(),
            (None, Some(_)) => format!("the write at byte {offset} is incomplete or does not match its checksum"),
        };
        EngineError::damaged(&self.path, reason)
    }

    fn batch_at(&mut self, offset: usize) -> Result<Option<Batch<'_>>, EngineError> {
        match BatchHeader::decode(self.bytes(offset, BATCH_HEADER_BYTES)?) {
            Some(header) if offset + header.length <= self.length => Ok(Batch::decode(self.bytes(offset, header.length)?)),
            _ => Ok(None),
        }
    }

    /// So many bytes, or fewer at the end of the file.
    pub(super) fn bytes(&mut self, offset: usize, count: usize) -> Result<&[u8], EngineError> {
        let (end, held) = ((offset + count).min(self.length), self.buffer_offset..self.buffer_offset + self.buffer.len());
        if offset < held.start || end > held.end {
            self.buffer.drain(..if held.contains(&offset) { offset - held.start } else { held.len() });
            self.buffer_offset = offset;
            while offset + self.buffer.len() < end {
                self.read_chunk()?;
            }
        }
        Ok(&self.buffer[offset - self.buffer_offset..end - self.buffer_offset])
    }

    fn read_chunk(&mut self) -> Result<(), EngineError> {
        let (held, offset) = (self.buffer.len(), self.buffer_offset + self.buffer.len());
        let count = CHUNK_BYTES.min(self.length - offset);
        (self.pace)(count as u64);
        self.buffer.resize(held + count, 0);
        match self.source.seek(SeekFrom::Start(offset as u64)).and_then(|_| self.source.read_exact(&mut self.buffer[held..])) {
            // raft-engine keeps only the kind of an error.
            Err(error) if error.kind() == io::Error::from(rustix::io::Errno::IO).kind() => {
                self.unreadable = self.unreadable.or(Some(offset))
            }
            read => read.map_err(EngineError::at(READ, &self.path))?,
        }
        Ok(())
    }
}

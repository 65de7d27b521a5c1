//! The files of raft-engine 0.4. It has no way to check them that does not also truncate them.
//!
//! ```text
//! file    magic version(8) [alignment(8)] batch*
//! batch   length(7) compression(1) items_offset(8) [entries crc32(4)] items crc32(4)
//! ```
//!
//! From version 2 on, the last checksum is XORed with the file's number. That tells a batch from what a recycled file held before.

use crate::{
    EngineError,
    fields::Fields,
    log::{StoredEntry, stored},
};
use std::{
    borrow::Cow,
    fs, io,
    ops::Range,
    path::{Path, PathBuf},
};
use strata_base::ShardId;

const MAGIC: &[u8] = b"RAFT-LOG-FILE-HEADER-9986AB3E47F320B394C8E84916EB0ED5";
pub(super) const FILE_HEADER_BYTES: usize = MAGIC.len() + 16;
pub(super) const BATCH_HEADER_BYTES: usize = 16;

/// Maximum ratio by which LZ4 compresses.
const COMPRESSION_MAX: usize = 255;

/// A sequence of files. Recovery replays them in this order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Queue {
    /// Entries and records that a purge has moved out of old files.
    Rewrite,
    Append,
}

impl Queue {
    pub(super) const ALL: [Queue; 2] = [Queue::Rewrite, Queue::Append];

    pub(super) fn extension(self) -> &'static str {
        match self {
            Queue::Rewrite => "rewrite",
            Queue::Append => "raftlog",
        }
    }

    /// Its files in a folder, oldest first.
    pub(super) fn files(self, folder: &Path) -> Result<Vec<FileId>, EngineError> {
        let entries = match fs::read_dir(folder).and_then(Iterator::collect::<io::Result<Vec<_>>>) {
            Err(error) if error.kind() == io::ErrorKind::NotFound => Vec::new(),
            listed => listed.map_err(EngineError::at("cannot list the log", folder))?,
        };
        let mut files: Vec<FileId> = entries.iter().filter_map(|entry| FileId::of(&entry.path())).filter(|id| id.queue == self).collect();
        files.sort_unstable();
        Ok(files)
    }

    /// The files that raft-engine replays: those after the last gap. A purge leaves a gap when it keeps some files for reuse and deletes later ones.
    pub(super) fn replayed_files(self, folder: &Path) -> Result<Vec<FileId>, EngineError> {
        Ok(self.files(folder)?.chunk_by(|one, next| one.number + 1 == next.number).next_back().unwrap_or_default().to_vec())
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct FileId {
    pub(super) queue: Queue,
    pub(super) number: u64,
}

impl FileId {
    pub(super) fn of(path: &Path) -> Option<FileId> {
        let (number, extension) = path.file_name()?.to_str()?.split_once('.').filter(|(number, _)| number.len() == 16)?;
        Some(FileId { queue: Queue::ALL.into_iter().find(|queue| queue.extension() == extension)?, number: number.parse().ok()? })
    }

    pub(super) fn path(self, folder: &Path) -> PathBuf {
        folder.join(format!("{:016}.{}", self.number, self.queue.extension()))
    }

    /// Its length in bytes; 0 if that cannot be read.
    pub(super) fn length(self, folder: &Path) -> u64 {
        fs::metadata(self.path(folder)).map_or(0, |found| found.len())
    }

    /// The length of the file's header, and the signature of its batches. raft-engine gives version 1 to a file whose header was torn.
    pub(super) fn decode_header(self, bytes: &[u8]) -> Option<(usize, u32)> {
        let (version, rest) = bytes.strip_prefix(MAGIC)?.split_first_chunk()?;
        match u64::from_be_bytes(*version) {
            1 => Some((MAGIC.len() + 8, 0)),
            2 if rest.starts_with(&[0; 8]) => Some((FILE_HEADER_BYTES, self.number as u32)),
            _ => None,
        }
    }
}

/// What a batch does to the log of one shard.
pub(super) enum Item<'a> {
    /// Appends entries from an index on. Each has its place in the uncompressed entries of the batch.
    Entries(u64, Vec<Range<usize>>),
    /// Removes all entries and records.
    Clean,
    /// Removes the entries before an index.
    Compact(u64),
    /// Sets the record of a key.
    Put(&'a [u8], &'a [u8]),
}

/// A batch whose entries match their checksum. Its items do if it has the signature of its file.
pub struct Batch<'a> {
    pub(super) items: Vec<(ShardId, Item<'a>)>,
    pub(super) signature: u32,
    pub(super) length: usize,
    entries: &'a [u8],
    is_compressed: bool,
}

pub(super) struct BatchHeader {
    pub(super) length: usize,
    items_offset: usize,
    is_compressed: bool,
}

impl BatchHeader {
    pub(super) fn decode(bytes: &[u8]) -> Option<BatchHeader> {
        let header = u128::from_be_bytes(*bytes.first_chunk()?);
        let (length, compression, items_offset) = (u32::try_from(header >> 72).ok()? as usize, (header >> 64) as u8, header as usize);
        let is_valid = compression <= 1 && (BATCH_HEADER_BYTES..length).contains(&items_offset);
        is_valid.then_some(BatchHeader { length, items_offset, is_compressed: compression == 1 })
    }
}

impl<'a> Batch<'a> {
    /// The batch that these bytes begin with.
    pub fn decode(bytes: &'a [u8]) -> Option<Batch<'a>> {
        let BatchHeader { length, items_offset, is_compressed } = BatchHeader::decode(bytes)?;
        let (encoded_items, checksum) = bytes.get(items_offset..length)?.split_last_chunk()?;
        let (items, entry_bytes) = decode_items(Fields(encoded_items))?;
        let entries = match &bytes[BATCH_HEADER_BYTES..items_offset] {
            [] => &[],
            block => block.split_last_chunk().filter(|(entries, crc)| crc32fast::hash(entries) == u32::from_le_bytes(**crc))?.0,
        };
        // No checksum covers the header, so a wrong compression shows only here.
        let stated_bytes = if is_compressed { u32::from_le_bytes(*entries.first_chunk()?) as usize } else { entries.len() };
        let signature = crc32fast::hash(encoded_items) ^ u32::from_le_bytes(*checksum);
        let fits = stated_bytes == entry_bytes && stated_bytes <= entries.len() * COMPRESSION_MAX;
        fits.then_some(Batch { items, signature, length, entries, is_compressed })
    }

    /// Its entries, in order.
    pub fn entries(&self) -> Option<Vec<(ShardId, StoredEntry)>> {
        let bytes: Cow<'_, [u8]> =
            if self.is_compressed { lz4_flex::block::decompress_size_prepended(self.entries).ok()?.into() } else { self.entries.into() };
        let mut entries = Vec::new();
        for (shard, item) in &self.items {
            let Item::Entries(_, places) = item else { continue };
            for place in places {
                entries.push((*shard, stored::decode(bytes.get(place.clone())?)?));
            }
        }
        Some(entries)
    }
}

/// The items of a batch, and the size of their entries.
fn decode_items(mut fields: Fields<'_>) -> Option<(Vec<(ShardId, Item<'_>)>, usize)> {
    let (mut items, mut entry_bytes) = (Vec::new(), 0);
    for _ in 0..fields.number()? {
        let shard = ShardId(fields.number()?);
        let item = match (fields.number()?, fields.number()?) {
            (1, 0) => continue,
            (1, count) => {
                let first = fields.number().filter(|first| first.checked_add(count).is_some())?;
                let place = |_| fields.number().map(|end| std::mem::replace(&mut entry_bytes, end as usize)..end as usize);
                Item::Entries(first, (0..count).map(place).collect::<Option<_>>()?)
            }
            (2, 1) => Item::Clean,
            (2, 2) => Item::Compact(fields.number()?),
            (3, 1) => Item::Put(fields.bytes()?, fields.bytes()?),
            _ => return None,
        };
        items.push((shard, item));
    }
    fields.0.is_empty().then_some((items, entry_bytes))
}

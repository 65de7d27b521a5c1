//! Where the row groups of a file lie, so that several machines can share it.

use super::guarded;
use parquet::file::metadata::{ParquetMetaDataReader, RowGroupMetaData};
use serde::{Deserialize, Serialize};
use std::ops::Range;

/// A file ends with the length of its footer, and the magic.
const TAIL_BYTES: u64 = 8;

/// Consecutive row groups of a file.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct RowGroups {
    /// Their numbers in the file, from 0.
    pub indexes: Range<usize>,
    /// The number of rows in earlier groups.
    pub rows_before: u64,
    /// The number of rows in the whole file.
    pub file_rows: i64,
    /// The offsets of their pages.
    pub pages: Range<u64>,
    /// The offsets of the file's footer, up to its end.
    pub footer: Range<u64>,
}

impl RowGroups {
    /// Each row group of a file of `size` bytes. `read` returns the bytes of a range.
    pub fn each(size: u64, read: impl Fn(Range<u64>) -> Result<Vec<u8>, String>) -> Result<Vec<RowGroups>, String> {
        let tail = read(size.saturating_sub(TAIL_BYTES)..size)?;
        let length = tail.strip_suffix(super::MAGIC).and_then(|length| length.try_into().ok()).map(u32::from_le_bytes);
        let begin = length.and_then(|length| size.checked_sub(TAIL_BYTES + u64::from(length)));
        let begin = begin.ok_or("it does not end as a Parquet file does: check that it is complete")?;
        let footer = read(begin..size - TAIL_BYTES)?;
        guarded(|| {
            let (metadata, mut rows) = (ParquetMetaDataReader::decode_metadata(&footer)?, 0);
            let file_rows = metadata.file_metadata().num_rows();
            let group = |(index, group): (usize, &RowGroupMetaData)| {
                let chunks = || group.columns().iter().map(|column| column.byte_range());
                let pages = chunks().map(|(at, _)| at).min().unwrap_or(0)..chunks().map(|(at, length)| at + length).max().unwrap_or(0);
                let rows_before = rows;
                rows += group.num_rows().unsigned_abs();
                RowGroups { indexes: index..index + 1, rows_before, file_rows, pages, footer: begin..size }
            };
            Ok(metadata.row_groups().iter().enumerate().map(group).collect())
        })
    }

    /// Adds the groups that follow.
    pub fn extend(&mut self, next: &RowGroups) {
        self.indexes.end = next.indexes.end;
        self.pages = self.pages.start.min(next.pages.start)..self.pages.end.max(next.pages.end);
    }
}

//! Rows as the records of a [`Sorter`].

use super::{Record, Sorted, Sorter};
use crate::{LoadError, row::Row};
use bytes::Bytes;
use std::{io, path::Path};
use strata_client::{clock::Timer, limits::PROGRESS, output::log};
use strata_kv::format::record;

/// Number of rows between two looks at the clock.
const ROWS_PER_LOOK: u64 = 1 << 14;

/// Sorts rows, and shows how many it has taken.
pub struct RowSorter {
    sorter: Sorter,
    packed: Vec<u8>,
    rows: u64,
    progress: Timer,
}

impl RowSorter {
    /// The arguments are those of [`Sorter::new`].
    pub fn new(folder: &Path, memory_bytes: usize, partitions: u16) -> RowSorter {
        RowSorter { sorter: Sorter::new(folder, memory_bytes, partitions), packed: Vec::new(), rows: 0, progress: Timer::start() }
    }

    /// Takes a row under a key that ends with its meta key.
    pub fn push(&mut self, partition: u16, key: &[u8], row: &Row) -> io::Result<()> {
        self.packed.clear();
        row.pack(&mut self.packed);
        self.rows += 1;
        if self.rows.is_multiple_of(ROWS_PER_LOOK) && self.progress.every(PROGRESS) {
            log(format!("{} rows read", self.rows));
        }
        self.sorter.push(partition, key, &self.packed)
    }

    pub fn rows(&self) -> u64 {
        self.rows
    }

    pub fn finish(self) -> io::Result<Sorted> {
        self.sorter.finish()
    }
}

/// The row of a record whose meta key begins at this offset of its key.
pub fn row_of((key, packed): Record, offset: usize) -> Result<Row, LoadError> {
    let key = Bytes::from(key);
    let name = key.get(offset..).and_then(record::user_key).map(|name| key.slice_ref(name));
    let row = name.and_then(|name| Row::unpack(name, Bytes::from(packed)));
    row.ok_or_else(|| LoadError::Broken("a sorted file does not hold what was written into it: the disk may be failing".to_owned()))
}

//! Collects the garbage of blob files, a few files at a time.
//!
//! RocksDB can empty only the oldest blob files: a compaction moves the values that it meets in a given share of them. So a step sets that share,
//! and rewrites each table file that points into those files.

use super::{DiskSpace, RocksTablet};
use crate::{EngineError, tablet::TabletFamily};
use rocksdb::properties::SSTABLES;

struct BlobFile {
    number: u64,
    live_bytes: u64,
    /// The numbers of the table files that point into this blob file, and into no older one.
    tables: Vec<u64>,
}

impl BlobFile {
    /// Parses a line of `rocksdb.sstables`. The C interface has no other list of blob files with their garbage.
    fn parse(line: &str) -> Option<BlobFile> {
        let field = |name: &str| -> Option<u64> { line.split_once(name)?.1.split_whitespace().next()?.parse().ok() };
        let (tables, _) = line.split_once("linked_ssts: {")?.1.split_once('}')?;
        Some(BlobFile {
            number: field("blob_file_number:")?,
            live_bytes: field("total_blob_bytes:")?.saturating_sub(field("garbage_blob_bytes:")?),
            tables: tables.split_whitespace().filter_map(|number| number.parse().ok()).collect(),
        })
    }
}

impl RocksTablet {
    /// Empties as many of the oldest blob files as there is room for, if the tablet has enough garbage. Returns whether it did.
    pub(super) fn reclaim_blobs(&self, space: DiskSpace) -> Result<bool, EngineError> {
        if !self.has_blob_garbage(space.cost_ratio()) {
            return Ok(false);
        }
        let (mut last, mut moved_bytes, mut tables) = (None, 0, 0);
        for file in self.blob_files()? {
            let is_too_much = last.is_some() && moved_bytes + file.live_bytes > space.step_bytes();
            if is_too_much || self.is_linked(&format!("{:06}.blob", file.number)) {
                break;
            }
            last = Some(file.number);
            moved_bytes += file.live_bytes;
            tables += file.tables.len();
        }
        let Some(last) = last else { return Ok(false) };
        for _ in 0..tables {
            let is_rewritten = self.rewrite_table_of_blobs(last, |table_bytes| space.fits(moved_bytes + table_bytes));
            self.set_manual_blob_cutoff(Some(0.0))?;
            if !is_rewritten? {
                break;
            }
        }
        Ok(self.blob_files()?.first().is_none_or(|oldest| oldest.number > last))
    }

    /// Rewrites one table file that points into the blob files up to number `last`, with its values in them. Returns whether it did.
    fn rewrite_table_of_blobs(&self, last: u64, fits: impl Fn(u64) -> bool) -> Result<bool, EngineError> {
        let (blobs, live) = (self.blob_files()?, self.live_files()?);
        let count = blobs.partition_point(|file| file.number <= last);
        let Some(number) = blobs[..count].iter().find_map(|file| file.tables.first()) else { return Ok(false) };
        let name = format!("{number:06}.sst");
        let table = live.iter().find(|file| file.name.trim_start_matches('/') == name);
        let Some(table) = table.filter(|table| fits(table.size as u64)) else { return Ok(false) };
        // RocksDB multiplies the share by the number of files, and rounds down.
        self.set_manual_blob_cutoff(Some(((count as f64 + 0.5) / blobs.len() as f64).min(1.0)))?;
        self.compact_files(TabletFamily::Data, &[table], table.level)
    }

    /// Oldest first.
    fn blob_files(&self) -> Result<Vec<BlobFile>, EngineError> {
        let listed = self.db.property_value_cf(self.family(TabletFamily::Data), SSTABLES);
        let text = listed.map_err(EngineError::failed("cannot list the blob files of a tablet"))?.unwrap_or_default();
        Ok(text.lines().filter_map(BlobFile::parse).collect())
    }
}

//! Collects the garbage of blob files, a few files at a time.
//!
//! RocksDB can empty only the oldest blob files: a compaction moves the values that it meets in a given share of them. So a step sets that share,
//! and rewrites each table file that points into those files.

use super::{DiskSpace, RocksTablet, STEP_BYTES_MAX};
use crate::{EngineError, tablet::TabletFamily};
use rocksdb::{LiveFile, properties::SSTABLES};
use std::collections::BTreeMap;

struct BlobFile {
    number: u64,
    live_bytes: u64,
    garbage_bytes: u64,
    /// The numbers of the table files that point into this blob file, and into no older one.
    tables: Vec<u64>,
}

impl BlobFile {
    /// Parses a line of `rocksdb.sstables`. The C interface has no other list of blob files with their garbage.
    fn parse(line: &str) -> Option<BlobFile> {
        let field = |name: &str| -> Option<u64> { line.split_once(name)?.1.split_whitespace().next()?.parse().ok() };
        let (tables, _) = line.split_once("linked_ssts: {")?.1.split_once('}')?;
        let garbage_bytes = field("garbage_blob_bytes:")?;
        Some(BlobFile {
            number: field("blob_file_number:")?,
            live_bytes: field("total_blob_bytes:")?.saturating_sub(garbage_bytes),
            garbage_bytes,
            tables: tables.split_whitespace().filter_map(|number| number.parse().ok()).collect(),
        })
    }
}

impl RocksTablet {
    /// Empties as many of the oldest blob files as there is room for, if the tablet has enough garbage. Returns whether it did.
    pub(super) fn reclaim_blobs(&self, measure: &dyn Fn() -> DiskSpace) -> Result<bool, EngineError> {
        let space = measure();
        if !self.has_blob_garbage(space.cost_ratio()) {
            return Ok(false);
        }
        let (blobs, tables) = (self.blob_files()?, self.table_files()?);
        let (mut last, mut moved_bytes, mut table_bytes, mut rewrites) = (None, 0, 0_u64, 0);
        for file in &blobs {
            // Each step may rewrite the same table files again, so large ones call for large steps.
            let is_too_much = last.is_some() && moved_bytes + file.live_bytes > space.room_bytes().min(STEP_BYTES_MAX.max(table_bytes));
            if is_too_much || self.is_linked(&format!("{:06}.blob", file.number)) {
                break;
            }
            last = Some(file.number);
            moved_bytes += file.live_bytes;
            table_bytes += file.tables.iter().filter_map(|number| tables.get(number)).map(|table| table.size as u64).sum::<u64>();
            rewrites += file.tables.len();
        }
        let garbage_bytes: u64 = blobs.iter().map(|file| file.garbage_bytes).sum();
        let Some(last) = last.filter(|_| garbage_bytes * space.cost_ratio() > table_bytes) else { return Ok(false) };
        for _ in 0..rewrites {
            // A step may take minutes, in which writes go on, and checkpoints and long reads begin.
            let is_rewritten = self.rewrite_table_of_blobs(last, measure());
            self.set_manual_blob_cutoff(Some(0.0))?;
            if !is_rewritten? || self.is_pinned(space) {
                break;
            }
        }
        Ok(self.blob_files()?.first().is_none_or(|oldest| oldest.number > last))
    }

    /// Rewrites one table file that points into the blob files up to number `last`, with its values in them. Returns whether it did.
    fn rewrite_table_of_blobs(&self, last: u64, space: DiskSpace) -> Result<bool, EngineError> {
        let (blobs, tables) = (self.blob_files()?, self.table_files()?);
        let count = blobs.partition_point(|file| file.number <= last);
        let Some(table) = blobs[..count].iter().find_map(|file| tables.get(file.tables.first()?)) else { return Ok(false) };
        let unmoved_bytes: u64 = blobs[..count].iter().map(|file| file.live_bytes).sum();
        if !space.fits(unmoved_bytes + table.size as u64) || self.is_linked(&table.name) {
            return Ok(false);
        }
        // RocksDB multiplies the share by the number of files, and rounds down.
        self.set_manual_blob_cutoff(Some(((count as f64 + 0.5) / blobs.len() as f64).min(1.0)))?;
        self.compact_files(TabletFamily::Data, &[table], table.level)
    }

    /// By their numbers.
    fn table_files(&self) -> Result<BTreeMap<u64, LiveFile>, EngineError> {
        let number = |name: &str| name.trim_start_matches('/').trim_end_matches(".sst").parse::<u64>().ok();
        Ok(self.live_files()?.into_iter().filter_map(|file| Some((number(&file.name)?, file))).collect())
    }

    /// Oldest first.
    fn blob_files(&self) -> Result<Vec<BlobFile>, EngineError> {
        let listed = self.db.property_value_cf(self.family(TabletFamily::Data), SSTABLES);
        let text = listed.map_err(EngineError::failed("cannot list the blob files of a tablet"))?.unwrap_or_default();
        Ok(text.lines().filter_map(BlobFile::parse).collect())
    }
}

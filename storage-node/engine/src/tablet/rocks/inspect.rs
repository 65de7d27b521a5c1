//! Looks at a tablet without changing it.
//!
//! RocksDB takes a MANIFEST that was cut for one that a crash has torn. It opens the older state, and deletes the newer files. So a node first opens
//! each tablet for reading, and refuses one whose state its log does not continue.

use super::{RocksTablet, RocksTabletStore, attached, names_in, options_of};
use crate::{
    EngineError,
    tablet::{Tablet, TabletFamily, is_immutable, manifest},
};
use rocksdb::{ColumnFamilyDescriptor, DB, ErrorKind, LiveFilesStorageInfoOptions, Options, ReadOptions, WriteOptions};
use std::{
    fs, io,
    path::{Path, PathBuf},
    sync::Arc,
};
use strata_base::ShardId;

impl RocksTabletStore {
    /// The generations of a shard that have a folder, oldest first.
    pub fn generations(&self, shard: ShardId) -> Result<Vec<u64>, EngineError> {
        let mut generations: Vec<u64> =
            names_in(&self.folder.join(shard.to_string()))?.iter().filter_map(|name| name.parse().ok()).collect();
        generations.sort_unstable();
        Ok(generations)
    }

    /// Opens a tablet for reading, and checks that each of its files is there and has its length. Also returns the path of its MANIFEST.
    pub fn inspect(&self, shard: ShardId, generation: u64) -> Result<(Arc<dyn Tablet>, PathBuf), EngineError> {
        let (path, mut options) = (self.path(shard, generation), self.options.clone());
        let (manifest, attachment) = (manifest::locate(&path)?, attached::read(&path)?);
        let open = |options: &Options| {
            let families = TabletFamily::ALL.map(|family| ColumnFamilyDescriptor::new(family.name(), options_of(family, options)));
            DB::open_cf_descriptors_read_only(options, &path, families, false)
        };
        // A strict opening looks into some table files. If it fails, a lenient one tells whether the MANIFEST is to blame.
        let strict = open(&options);
        let refusal = strict.as_ref().err().filter(|_| attachment.is_none()).cloned();
        attached::tolerate_absence(&mut options);
        let db = strict.or_else(|_| open(&options)).map_err(|error| open_error(&manifest, error))?;
        let mut without_flush = LiveFilesStorageInfoOptions::new();
        without_flush.set_wal_size_for_flush(u64::MAX);
        for file in
            db.get_livefiles_storage_info(&without_flush).map_err(EngineError::at("cannot list the files of a tablet", &path))?.iter()
        {
            let name = file.relative_filename_lossy();
            if is_immutable(&name) && !attachment.as_ref().is_some_and(|attachment| attachment.is_absent(&name)) {
                require_length(&path.join(&*name), file.size(), &manifest)?;
            }
        }
        if let Some(error) = refusal {
            // For some damage in a table file, RocksDB blames the MANIFEST. The checksums of the files tell.
            let is_unnamed = error.kind() != ErrorKind::IOError && !error.as_ref().contains(".sst");
            let mismatch = is_unnamed.then(|| db.verify_file_checksums_opt(&ReadOptions::default())).and_then(Result::err);
            return Err(open_error(&path, mismatch.filter(|found| found.kind() == ErrorKind::Corruption).unwrap_or(error)));
        }
        Ok((Arc::new(RocksTablet::new(db, WriteOptions::default(), &path, false, attachment)), manifest))
    }

    /// Makes each opening of a tablet fail with this error, so that its files stay as they are.
    pub fn refuse(&mut self, shard: ShardId, generation: u64, error: EngineError) {
        self.refused.insert((shard, generation), error);
    }
}

fn open_error(path: &Path, error: rocksdb::Error) -> EngineError {
    // Missing rights or file descriptors are no damage, but a sector that cannot be read is.
    let is_damage = error.kind() != ErrorKind::IOError || error.as_ref().contains("Input/output error");
    if is_damage { EngineError::damaged(path, error) } else { EngineError::at("cannot open a tablet", path)(error) }
}

fn require_length(path: &Path, bytes: u64, manifest: &Path) -> Result<(), EngineError> {
    match fs::metadata(path) {
        Ok(found) if found.len() == bytes => Ok(()),
        Ok(found) => Err(EngineError::damaged(path, format!("it has {} bytes instead of {bytes}", found.len()))),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            Err(EngineError::damaged(path, format!("it is missing, or {} has lost its end", manifest.display())))
        }
        Err(error) => Err(EngineError::at("cannot look at a file of a tablet", path)(error)),
    }
}

#[cfg(test)]
mod tests;

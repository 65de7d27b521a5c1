//! Verifies the files of open tablets, one at a time.
//!
//! RocksDB's memory says which files a tablet has and how long they are; its MANIFEST has their checksums. Nothing is pinned meanwhile, so a
//! compaction may delete a file, and a snapshot may replace the tablet. A mismatch counts only if the file is still in use afterwards.

use super::{Damage, RocksTablet, RocksTabletStore};
use crate::{
    EngineError,
    tablet::{DamageMark, FileChecksums, Tablet, TabletChange, TabletFamily, is_immutable},
};
use rocksdb::LiveFilesStorageInfoOptions;
use std::{
    fmt::Display,
    fs, io,
    path::{Path, PathBuf},
    sync::{Arc, Weak},
};
use strata_base::ShardId;

/// Reads a file from start to end, and passes each part to the second argument.
pub type ReadFile<'a> = dyn FnMut(&Path, &mut dyn FnMut(&[u8])) -> io::Result<()> + 'a;

/// A tablet that was open when it was listed. This does not keep it open, and a closed one has no files.
pub struct LiveTablet<'a> {
    /// Its shard.
    pub shard: ShardId,
    /// Its generation.
    pub generation: u64,
    /// The size of its files, in bytes.
    pub bytes: u64,
    store: &'a RocksTabletStore,
    tablet: Weak<RocksTablet>,
    damage: Arc<Damage>,
}

/// A file that a tablet needs.
#[derive(Clone, Debug)]
pub struct LiveFile {
    /// Where it lies.
    pub path: PathBuf,
    /// Later files have higher numbers.
    pub number: u64,
    /// Its length, in bytes.
    pub bytes: u64,
    name: String,
    checksum: Option<u32>,
}

impl RocksTabletStore {
    /// The open tablets, ordered by shard and generation.
    pub fn live_tablets(&self) -> Vec<LiveTablet<'_>> {
        let describe = |tablet: Weak<RocksTablet>| {
            let open = tablet.upgrade()?;
            let (shard, generation) = open.path.strip_prefix(&self.folder).ok()?.to_str()?.split_once('/')?;
            let (shard, generation) = (shard.parse().ok()?, generation.parse().ok()?);
            Some(LiveTablet { shard, generation, bytes: open.file_bytes(), store: self, tablet, damage: open.damage.clone() })
        };
        let mut tablets: Vec<_> = self.open_tablets.list().into_iter().filter_map(describe).collect();
        tablets.sort_by_key(|tablet| (tablet.shard, tablet.generation));
        tablets
    }
}

impl LiveTablet<'_> {
    /// See [`Tablet::damage`].
    pub fn damage(&self) -> &DamageMark {
        &self.damage.mark
    }

    /// Verifies MANIFEST, CURRENT and OPTIONS, and returns the table and blob files in the order of their numbers.
    pub fn files(&self, read: &mut ReadFile<'_>) -> Result<Vec<LiveFile>, EngineError> {
        with_checksums(|| self.list(), read)
    }

    /// Verifies one of [`LiveTablet::files`].
    pub fn verify(&self, file: &LiveFile, read: &mut ReadFile<'_>) -> Result<(), EngineError> {
        let (mut bytes, mut checksum) = (0, 0);
        let reason =
            match read(&file.path, &mut |part| (bytes, checksum) = (bytes + part.len() as u64, crc32c::crc32c_append(checksum, part))) {
                Err(error) => error.to_string(),
                Ok(()) if bytes != file.bytes => format!("it has {bytes} bytes instead of {}", file.bytes),
                Ok(()) if file.checksum.is_some_and(|recorded| recorded != checksum) => "its checksum does not match".to_owned(),
                Ok(()) => return Ok(()),
            };
        if self.list()?.iter().any(|live| live.name == file.name) { Err(file.damaged(reason)) } else { Ok(()) }
    }

    /// Has RocksDB verify the blocks of all table files, at full speed: for files without a [checksum](LiveFile::has_checksum).
    pub fn verify_blocks(&self) -> Result<(), EngineError> {
        let Some(tablet) = self.open().filter(|tablet| tablet.attachment().is_none()) else { return Ok(()) };
        let verified = tablet.db.verify_checksum().map_err(EngineError::failed("cannot read a tablet"));
        if self.open().is_some() { verified } else { Ok(()) }
    }

    /// Has RocksDB write MANIFEST, CURRENT and OPTIONS anew, from its memory.
    pub fn rewrite_metadata(&self) -> Result<(), EngineError> {
        /// RocksDB's defaults.
        const LIMIT: (&str, &str) = ("1073741824", "500");
        let Some(tablet) = self.open() else { return Ok(()) };
        let limit_manifest = |(bytes, percent)| {
            let set = tablet.db.set_db_options(&[("max_manifest_file_size", bytes), ("max_manifest_space_amp_pct", percent)]);
            set.map_err(EngineError::failed("cannot rewrite the MANIFEST of a tablet"))
        };
        // A MANIFEST above its limit is replaced by the next flush. Deleting a key that never exists gives that flush something to do.
        limit_manifest(("1", "0"))?;
        let flushed = tablet.write(vec![TabletChange::Delete(TabletFamily::System, "unused".into())]).and_then(|()| tablet.flush());
        limit_manifest(LIMIT).and(flushed)
    }

    /// None once its folder is being removed, even while readers hold it.
    fn open(&self) -> Option<Arc<RocksTablet>> {
        self.store.open_tablets.list().iter().find(|open| open.ptr_eq(&self.tablet))?.upgrade()
    }

    fn list(&self) -> Result<Vec<LiveFile>, EngineError> {
        self.open().map_or(Ok(Vec::new()), |tablet| tablet.list_files())
    }
}

impl LiveFile {
    /// Early builds recorded none. [`LiveTablet::verify`] then checks only the length.
    pub fn has_checksum(&self) -> bool {
        self.checksum.is_some()
    }

    fn damaged(&self, reason: impl Display) -> EngineError {
        EngineError::damaged(&self.path, reason)
    }

    /// Reads as much as it had when it was listed: a MANIFEST grows.
    fn contents(&self, read: &mut ReadFile<'_>) -> Result<Vec<u8>, EngineError> {
        let mut contents = Vec::new();
        read(&self.path, &mut |part| contents.extend_from_slice(part)).map_err(|error| self.damaged(error))?;
        if (contents.len() as u64) < self.bytes {
            return Err(self.damaged(format!("it has {} bytes instead of {}", contents.len(), self.bytes)));
        }
        contents.truncate(self.bytes as usize);
        Ok(contents)
    }
}

impl RocksTablet {
    pub(super) fn verify_metadata(&self) -> Result<(), EngineError> {
        with_checksums(|| self.list_files(), &mut |path, take| fs::read(path).map(|contents| take(&contents))).map(drop)
    }

    /// Without the files that a restore has yet to fetch.
    fn list_files(&self) -> Result<Vec<LiveFile>, EngineError> {
        let mut options = LiveFilesStorageInfoOptions::new();
        // This value means that nothing is flushed first.
        options.set_wal_size_for_flush(u64::MAX);
        let listed = self.db.get_livefiles_storage_info(&options).map_err(EngineError::failed("cannot list the files of a tablet"))?;
        let files = listed.iter().map(|file| {
            let name = file.relative_filename_lossy().trim_start_matches('/').to_owned();
            LiveFile { path: self.path.join(&name), number: file.file_number(), bytes: file.size(), name, checksum: None }
        });
        Ok(files.filter(|file| !self.attachment().is_some_and(|attachment| attachment.is_absent(&file.name))).collect())
    }
}

/// Verifies the metadata among the listed files, and returns the immutable ones.
fn with_checksums(list: impl Fn() -> Result<Vec<LiveFile>, EngineError>, read: &mut ReadFile<'_>) -> Result<Vec<LiveFile>, EngineError> {
    let mut attempt = || -> Result<Vec<LiveFile>, EngineError> {
        let (mut files, metadata): (Vec<_>, Vec<_>) = list()?.into_iter().partition(|file| is_immutable(&file.name));
        let named = |prefix| metadata.iter().find(|file| file.name.starts_with(prefix));
        let (Some(manifest), Some(current)) = (named("MANIFEST"), named("CURRENT")) else { return Ok(files) };
        if current.contents(read)? != format!("{}\n", manifest.name).as_bytes() {
            return Err(current.damaged(format!("it does not name {}", manifest.name)));
        }
        // Nothing interprets this file, but every checkpoint copies it.
        named("OPTIONS").map(|options| options.contents(read)).transpose()?;
        let checksums = FileChecksums::decode(&manifest.contents(read)?).ok_or_else(|| manifest.damaged("a record does not decode"))?;
        files.iter_mut().for_each(|file| file.checksum = checksums.of(&file.name));
        files.sort_by_key(|file| file.number);
        Ok(files)
    };
    // RocksDB may have replaced a file after it was listed.
    attempt().or_else(|_| attempt())
}

#[cfg(test)]
mod tests;

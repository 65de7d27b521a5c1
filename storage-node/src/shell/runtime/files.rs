//! The thread that works with files of checkpoints and restores, so that neither the host nor the flushes of tablets wait for them. Digests of
//! whole tablets, and the replay of logs, it hands on.
//!
//! ```text
//! <data_dir>/checkpoints/<shard>-<attempt>/   hard links of one checkpoint, until it counts or is given up
//! <data_dir>/restore/<object>.part            a fetched file that is not whole
//! <data_dir>/restore/<object>                 a fetched file, whole and synced
//! ```

mod replay_pool;
mod replayer;

pub use replay_pool::ReplayPool;
pub use replayer::ReplayDisk;

use super::{rate_limit::Pace, threads::HostHandle};
use crate::{
    bridge::segment_rows,
    descriptor::{APPLIED_KEY, Applied},
    host::{Event, FIRST_GENERATION, FilesDone, FilesWork, count_foreign, digest, pack, required_files, supply_file, take_census},
    shell::peer::snapshot::is_plain_name,
};
use bytes::Bytes;
use crossbeam_channel::Receiver;
use replayer::Replayer;
use std::{
    collections::{BTreeMap, BTreeSet},
    fs::{self, File, OpenOptions},
    io::{self, Read},
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    sync::Arc,
};
use strata_archive::{
    format::{
        documents::{AttachmentDocument, FileDocument},
        layout::ObjectId,
    },
    verify::SEGMENTS_FILE,
    write::checkpoint::LocalFile,
};
use strata_base::ShardId;
use strata_engine::tablet::{FileChecksums, Tablet, TabletFamily, TabletStore, is_immutable};

/// The folder of checkpoints on their way to the bucket.
pub const CHECKPOINTS: &str = "checkpoints";

/// The folder of files that a restore fetched.
pub const RESTORE: &str = "restore";

/// Works with files.
#[derive(Clone)]
pub struct FilesWorker {
    /// The node's tablets.
    pub tablets: Arc<dyn TabletStore>,
    /// The way to the host.
    pub host: HostHandle,
    /// The node's disk.
    pub data_dir: PathBuf,
    /// How fast files are read that go to the bucket.
    pub pace: Arc<Pace>,
    /// The threads that replay logs.
    pub replays: ReplayPool,
}

impl FilesWorker {
    /// Works until the host is gone.
    pub fn run(self, work: &Receiver<FilesWork>) {
        while let Ok(work) = work.recv() {
            if let Some(done) = self.perform(work) {
                self.host.give(Event::Files(Box::new(done)));
            }
        }
    }

    fn perform(&self, work: FilesWork) -> Option<FilesDone> {
        Some(match work {
            FilesWork::Checkpoint { shard, attempt, tablet, known } => {
                let result = self.checkpoint(shard, attempt, &tablet, known);
                if let Err(error) = &result {
                    tracing::warn!(%shard, error, "cannot create checkpoint");
                }
                FilesDone::Checkpointed { shard, attempt, result }
            }
            FilesWork::ReadCheckpoint { shard, attempt, name, offset, length } => {
                self.pace.take(length);
                let bytes = read_part(&self.checkpoint_folder(shard, attempt).join(&name), offset, length);
                FilesDone::CheckpointRead { shard, attempt, name, offset, bytes: bytes.map_err(|error| error.to_string()) }
            }
            FilesWork::DropCheckpoint { shard, attempt } => {
                // What cannot be removed now is removed at the next start.
                let _ = fs::remove_dir_all(self.checkpoint_folder(shard, attempt));
                return None;
            }
            FilesWork::FindFetched { shards } => {
                // The host takes every later result for one of the new restore.
                self.replays.drain();
                // What cannot be removed now fails the build.
                shards.into_iter().for_each(|shard| drop(self.tablets.retain(shard, Some(FIRST_GENERATION + 1))));
                FilesDone::Found(self.find_fetched())
            }
            FilesWork::WriteFetched { object, offset, bytes } => {
                let result = self.write_fetched(object, offset, &bytes).map_err(|error| format!("cannot write a fetched file: {error}"));
                FilesDone::FetchedWritten { object, offset, result }
            }
            FilesWork::FinishFetched { object } => {
                let result = self.finish_fetched(object).map_err(|error| format!("cannot sync a fetched file: {error}"));
                FilesDone::FetchedFinished { object, result }
            }
            FilesWork::Build { shard, files, absent } => {
                self.replays.release(shard);
                self.build(shard, &files, absent.as_deref()).unwrap_or_else(|error| FilesDone::Built { shard, result: Err(error) })
            }
            FilesWork::Supply { attempt, tablet, name, supply } => supply_file(attempt, tablet.as_ref(), &name, supply),
            FilesWork::Replay { shard, tablet, applied, entries } => {
                self.offload(move |replayer| FilesDone::Replayed { shard, result: replayer.replay(shard, &tablet, *applied, entries) });
                return None;
            }
            FilesWork::Seal { shard, tablet } => {
                self.offload(move |replayer| FilesDone::Sealed { shard, result: replayer.seal(shard, &tablet) });
                return None;
            }
            FilesWork::ClearFetched => {
                let _ = fs::remove_dir_all(self.data_dir.join(RESTORE));
                return None;
            }
            FilesWork::Pack { attempt, moment, search } => {
                let host = self.host.clone();
                pack(attempt, (moment, search), move |done| host.give(Event::Files(Box::new(done))));
                return None;
            }
            FilesWork::Census { attempt, moment, job } => {
                let host = self.host.clone();
                take_census(attempt, moment, job, move |done| host.give(Event::Files(Box::new(done))));
                return None;
            }
            FilesWork::CountForeign { shard, slots, index, moment } => {
                let host = self.host.clone();
                count_foreign(shard, slots, index, moment, move |done| host.give(Event::Files(Box::new(done))));
                return None;
            }
            FilesWork::Digest { shard, index, moment } => {
                let host = self.host.clone();
                digest(shard, index, moment, move |done| host.give(Event::Files(Box::new(done))));
                return None;
            }
        })
    }

    fn offload(&self, work: impl FnOnce(&Replayer) -> FilesDone + Send + 'static) {
        let host = self.host.clone();
        self.replays.run(move |replayer| host.give(Event::Files(Box::new(work(replayer)))));
    }

    fn checkpoint_folder(&self, shard: ShardId, attempt: u64) -> PathBuf {
        self.data_dir.join(CHECKPOINTS).join(format!("{shard}-{attempt}"))
    }

    fn checkpoint(
        &self,
        shard: ShardId,
        attempt: u64,
        tablet: &Arc<dyn Tablet>,
        known: Vec<LocalFile>,
    ) -> Result<(Vec<LocalFile>, Applied), String> {
        let folder = self.checkpoint_folder(shard, attempt);
        let failed = |error: io::Error| format!("cannot read a checkpoint: {error}");
        folder.parent().map_or(Ok(()), fs::create_dir_all).map_err(failed)?;
        tablet.checkpoint(&folder).map_err(|error| error.to_string())?;
        // The tablet may be a few entries ahead of the checkpoint. That is harmless: a row is only written after its segment was uploaded.
        if let Some(rows) = segment_rows::file_of(tablet.as_ref()).map_err(|error| error.to_string())? {
            fs::write(folder.join(SEGMENTS_FILE), rows).map_err(|error| format!("cannot write a checkpoint: {error}"))?;
        }
        let known: BTreeMap<String, LocalFile> = known.into_iter().map(|file| (file.name.clone(), file)).collect();
        let recorded = FileChecksums::read(&folder).unwrap_or_default();
        let (mut files, mut is_doubtful, mut differing) = (Vec::new(), false, None);
        for entry in fs::read_dir(&folder).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            let (name, size) = (entry.file_name().to_string_lossy().into_owned(), entry.metadata().map_err(failed)?.len());
            let crc32 = match known.get(&name).filter(|file| file.size == size && is_immutable(&name)) {
                Some(file) => file.crc32,
                None => {
                    let read = Self::checksums(&entry.path());
                    let (crc32, crc32c) =
                        read.inspect_err(|error| tablet.damage().note(format!("cannot read {name}: {error}"))).map_err(failed)?;
                    is_doubtful |= is_immutable(&name) && recorded.of(&name) != Some(crc32c);
                    if recorded.of(&name).is_some_and(|expected| expected != crc32c) {
                        differing = Some(name.clone());
                    }
                    crc32
                }
            };
            files.push(LocalFile { name, size, crc32 });
        }
        // Where a file differs from its record, or has none, RocksDB reads the whole tablet and says whether that is damaged.
        if is_doubtful && let Err(error) = tablet.verify() {
            // Its checksum would be that of the damage, and a restore would take it for data.
            let (tablet, reason) = (Arc::clone(tablet), error.to_string());
            self.host.give(Event::TabletDamaged { shard, tablet, reason: reason.clone() });
            return Err(reason);
        }
        // The tablet is sound without the file, since a compaction has replaced it meanwhile. The checkpoint is not.
        if let Some(name) = differing {
            return Err(format!("{name} differs from its checksum in the MANIFEST"));
        }
        let applied = self.tablets.peek(&folder, TabletFamily::System, APPLIED_KEY).map_err(|error| error.to_string())?;
        let applied = applied.and_then(|bytes| Applied::decode(&bytes)).ok_or("the checkpoint does not say what it holds")?;
        Ok((files, applied))
    }

    /// The CRC-32 of a file, for the bucket, and its CRC-32C, which RocksDB has recorded. A new file is paced when it is uploaded.
    fn checksums(path: &Path) -> io::Result<(u32, u32)> {
        let (mut hasher, mut crc32c) = (crc32fast::Hasher::new(), 0);
        let mut file = File::open(path)?;
        let mut buffer = vec![0; 1 << 20];
        loop {
            let length = file.read(&mut buffer)?;
            if length == 0 {
                return Ok((hasher.finalize(), crc32c));
            }
            hasher.update(&buffer[..length]);
            crc32c = crc32c::crc32c_append(crc32c, &buffer[..length]);
        }
    }

    fn fetched(&self, object: ObjectId) -> PathBuf {
        self.data_dir.join(RESTORE).join(String::from(object))
    }

    fn part(&self, object: ObjectId) -> PathBuf {
        self.fetched(object).with_extension("part")
    }

    fn find_fetched(&self) -> BTreeSet<ObjectId> {
        let entries = fs::read_dir(self.data_dir.join(RESTORE)).into_iter().flatten().flatten();
        entries.filter_map(|entry| entry.file_name().into_string().ok()?.try_into().ok()).collect()
    }

    fn write_fetched(&self, object: ObjectId, offset: u64, bytes: &Bytes) -> io::Result<()> {
        fs::create_dir_all(self.data_dir.join(RESTORE))?;
        OpenOptions::new().create(true).write(true).truncate(false).open(self.part(object))?.write_all_at(bytes, offset)
    }

    fn finish_fetched(&self, object: ObjectId) -> io::Result<()> {
        File::open(self.part(object))?.sync_all()?;
        fs::rename(self.part(object), self.fetched(object))?;
        File::open(self.data_dir.join(RESTORE))?.sync_all()
    }

    fn build(&self, shard: ShardId, files: &[FileDocument], absent: Option<&AttachmentDocument>) -> Result<FilesDone, String> {
        if files.is_empty() {
            let tablet = self.tablets.create(shard, FIRST_GENERATION).map_err(|error| error.to_string())?;
            return Ok(FilesDone::Built { shard, result: Ok((tablet, None)) });
        }
        // The names come from a bucket: none may lead out of the tablet's folder.
        if let Some(file) = files.iter().find(|file| !is_plain_name(&file.name)) {
            return Err(format!("the checkpoint names a file {:?}, which is no plain file name: it was tampered with", file.name));
        }
        let deferred: BTreeSet<ObjectId> = absent.iter().flat_map(|absent| &absent.files).map(|file| file.object).collect();
        let fetched = files.iter().filter(|file| !deferred.contains(&file.object));
        let placed: Vec<(PathBuf, String)> = fetched.map(|file| (self.fetched(file.object), file.name.clone())).collect();
        let tablet = self.tablets.build(shard, FIRST_GENERATION, &placed, absent).map_err(|error| error.to_string())?;
        let names = required_files(&tablet);
        if !names.is_empty() {
            return Ok(FilesDone::Requires { shard, names });
        }
        let applied = tablet.get(TabletFamily::System, APPLIED_KEY).map_err(|error| error.to_string())?;
        let applied = applied.and_then(|bytes| Applied::decode(&bytes)).ok_or("the checkpoint does not say what it holds")?;
        Ok(FilesDone::Built { shard, result: Ok((tablet, Some(applied))) })
    }
}

/// Removes what checkpoints of an earlier life left.
pub fn clear_checkpoints(data_dir: &Path) {
    // A folder that cannot be removed now is in nobody's way.
    let _ = fs::remove_dir_all(data_dir.join(CHECKPOINTS));
}

fn read_part(path: &Path, offset: u64, length: u64) -> io::Result<Bytes> {
    let mut bytes = vec![0; usize::try_from(length).unwrap_or(usize::MAX)];
    File::open(path)?.read_exact_at(&mut bytes, offset)?;
    Ok(Bytes::from(bytes))
}

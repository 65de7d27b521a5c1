//! The disk of a node: its log, its tablets, the checkpoints that it uploads, and the files that a restore fetches.

use super::{
    dump::{dump, load},
    witness::PeerSyncs,
};
use crate::schedule::options::Options;
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, mpsc::sync_channel},
};
use strata_archive::{
    format::{
        documents::{AttachmentDocument, FileDocument},
        layout::ObjectId,
    },
    limits::{PART_BYTES, SMALL_FILES_PER_PART},
    write::checkpoint::LocalFile,
};
use strata_base::{ShardId, StoreId};
use strata_engine::{
    EngineError,
    identity::Identity,
    log::{
        LogState, LogStore, MemoryLogStore,
        sync_history::{self, SyncHistory},
    },
    tablet::{MemoryTabletStore, Tablet, TabletStore},
};
use strata_node::{
    descriptor::ReplicaRecord,
    host::{FIRST_GENERATION, FilesDone, FilesWork, Restart, Stores, count_foreign, digest, pack, replay, seal, supply_file, take_census},
};

/// What survives a crash, less what was not synced.
pub(crate) struct Disk {
    pub(crate) log: Arc<MemoryLogStore>,
    pub(crate) tablets: Arc<MemoryTabletStore>,
    pub(crate) identity: Identity,
    pub(crate) files: Files,
    /// Shards of which something on it cannot be read, or may be lost.
    pub(crate) damaged: BTreeSet<ShardId>,
    /// The marker file by which a process tells the next one what to do with the store.
    pub(crate) marker: Option<Restart>,
    /// The durable mark beside the log: the number of syncs that the log must have.
    pub(crate) mark: u64,
    /// When the log was last synced, in microseconds.
    pub(crate) synced_at: u64,
    /// If the log has lost synced writes: the time of the last sync that is left. Nothing else justifies a quarantine.
    pub(crate) forgot_after: Option<u64>,
    pub(crate) peer_syncs: PeerSyncs,
}

/// What a node keeps of files.
#[derive(Default)]
pub(crate) struct Files {
    checkpoints: BTreeMap<(ShardId, u64), BTreeMap<String, Bytes>>,
    parts: BTreeMap<ObjectId, BTreeMap<u64, Bytes>>,
    fetched: BTreeMap<ObjectId, Bytes>,
    /// When the thread that works with files is free, in microseconds.
    pub(crate) free_at: u64,
}

impl Files {
    /// What a crash leaves: files that were fetched whole.
    pub(crate) fn crash(&mut self) {
        self.checkpoints.clear();
        self.parts.clear();
        self.free_at = 0;
    }
}

/// The files of a checkpoint. The first has all records. For attach-first restores others follow, just large enough to be deferred: each stands for a
/// share of the records, which cannot be read while it is absent.
fn files_of(records: Bytes, options: &Options) -> BTreeMap<String, Bytes> {
    const SHARES: u8 = 3;
    let size = options.part_bytes.unwrap_or(PART_BYTES) / SMALL_FILES_PER_PART + 1;
    let share = |number: u8| (format!("share-{number}.blob"), Bytes::from(vec![number; size as usize]));
    let shares = (0..SHARES).filter(|_| options.attach_first).map(share);
    shares.chain([(format!("{:08x}.sst", crc32fast::hash(&records)), records)]).collect()
}

impl Disk {
    pub(crate) fn empty(store: StoreId) -> Disk {
        Disk {
            log: Arc::default(),
            tablets: Arc::default(),
            identity: Identity::new(store),
            files: Files::default(),
            damaged: BTreeSet::new(),
            marker: None,
            mark: 0,
            synced_at: 0,
            forgot_after: None,
            peer_syncs: PeerSyncs::new(),
        }
    }

    /// What a snapshot of the volume has.
    pub(crate) fn copy(&self) -> Disk {
        Disk {
            log: Arc::new(self.log.fork()),
            tablets: Arc::new(self.tablets.fork()),
            identity: self.identity.clone(),
            files: Files::default(),
            damaged: self.damaged.clone(),
            marker: self.marker.clone(),
            mark: self.mark,
            synced_at: self.synced_at,
            forgot_after: self.forgot_after,
            peer_syncs: self.peer_syncs.clone(),
        }
    }

    /// Deletes everything. It is another store from then on.
    pub(crate) fn wipe(&mut self) {
        *self = Disk::empty(StoreId(self.identity.store.0 + 100));
    }

    /// Does what the last process has asked for, before the store is opened.
    pub(crate) fn follow_marker(&mut self, wall_ms: u64) -> Result<(), EngineError> {
        match self.marker {
            Some(Restart::Discard) => self.wipe(),
            Some(Restart::AcceptLoss) => {
                SyncHistory::reset(&*self.log, wall_ms)?;
                (self.marker, self.forgot_after, self.peer_syncs) = Default::default();
                self.damaged.extend(self.log.shards());
            }
            Some(Restart::Quarantine(_) | Restart::Reopen) | None => {}
        }
        Ok(())
    }

    /// Imitates the check of the log's files at a start and by the scrub: quarantines a store whose log is unreadable, or ends before its mark.
    /// Returns whether it did.
    pub(crate) fn check_log(&mut self) -> bool {
        let is_found = self.marker.is_none() && (sync_history::syncs(&*self.log) < self.mark || self.has_rotten_log());
        if is_found {
            self.marker = Some(Restart::Quarantine("the Raft log is damaged".to_owned()));
            self.forgot_after.get_or_insert(self.synced_at);
        }
        is_found
    }

    pub(crate) fn has_rotten_log(&self) -> bool {
        !self.damaged.is_empty() && self.log.verify(&mut |_| {}).is_err()
    }

    /// The tablet that the log names for a shard, and the one that is about to replace it.
    pub(crate) fn generations(&self, shard: ShardId) -> impl Iterator<Item = Arc<dyn Tablet>> {
        let record = self.log.state(shard, LogState::Replica).and_then(|bytes| ReplicaRecord::decode(&bytes).ok());
        let named = if let Some(ReplicaRecord::Here { generation, .. }) = record { generation } else { 0 };
        (named..=named + 1).filter_map(move |generation| self.tablets.open(shard, generation).ok())
    }

    /// A shard that has a newer tablet beside the one that the log names.
    pub(crate) fn unrecorded_tablet(&self) -> Option<ShardId> {
        self.log.shards().into_iter().find(|shard| self.generations(*shard).count() > 1)
    }

    /// The stores that a process runs on.
    pub(crate) fn open(&self) -> Stores {
        match self.quarantine() {
            Some(reason) => Stores::quarantined(self.identity.clone(), reason.to_owned()),
            None => Stores { log: self.log.clone(), tablets: self.tablets.clone(), identity: self.identity.clone(), quarantine: None },
        }
    }

    /// Why the store is quarantined, if it is.
    pub(crate) fn quarantine(&self) -> Option<&str> {
        if let Some(Restart::Quarantine(reason)) = &self.marker { Some(reason) } else { None }
    }

    fn build(&self, shard: ShardId, files: &[FileDocument], absent: Option<Box<AttachmentDocument>>) -> FilesDone {
        if let Some(records) = files.first().filter(|file| absent.as_ref().is_some_and(|absent| absent.files.contains(file))) {
            return FilesDone::Requires { shard, names: vec![records.name.clone()] };
        }
        let records = files.first().and_then(|file| self.files.fetched.get(&file.object)).cloned();
        let result = self.tablets.create(shard, FIRST_GENERATION).map_err(|error| error.to_string()).and_then(|tablet| {
            let applied = records.map(|records| load(tablet.as_ref(), records)).transpose()?;
            let attached = absent.map_or(Ok(tablet), |absent| self.tablets.attach(shard, FIRST_GENERATION, *absent));
            Ok((attached.map_err(|error| error.to_string())?, applied))
        });
        FilesDone::Built { shard, result }
    }

    pub(crate) fn work_with_files(&mut self, work: FilesWork, options: &Options) -> Option<FilesDone> {
        let files = &mut self.files;
        Some(match work {
            FilesWork::Checkpoint { shard, attempt, tablet, .. } => {
                let result = dump(tablet.as_ref()).map_err(|error| error.to_string()).map(|(bytes, applied)| {
                    let made = files_of(bytes, options);
                    let local = |(name, bytes): (&String, &Bytes)| LocalFile {
                        name: name.clone(),
                        size: bytes.len() as u64,
                        crc32: crc32fast::hash(bytes),
                    };
                    let listed = made.iter().map(local).collect();
                    files.checkpoints.insert((shard, attempt), made);
                    (listed, applied)
                });
                FilesDone::Checkpointed { shard, attempt, result }
            }
            FilesWork::ReadCheckpoint { shard, attempt, name, offset, length } => {
                let file = files.checkpoints.get(&(shard, attempt)).and_then(|files| files.get(&name));
                let part = file.map(|bytes| bytes.slice(offset as usize..(offset + length) as usize));
                FilesDone::CheckpointRead { shard, attempt, name, offset, bytes: part.ok_or_else(|| "there is no such file".to_owned()) }
            }
            FilesWork::DropCheckpoint { shard, attempt } => {
                files.checkpoints.remove(&(shard, attempt));
                return None;
            }
            FilesWork::FindFetched { .. } => FilesDone::Found(files.fetched.keys().copied().collect()),
            FilesWork::WriteFetched { object, offset, bytes } => {
                files.parts.entry(object).or_default().insert(offset, bytes);
                FilesDone::FetchedWritten { object, offset, result: Ok(()) }
            }
            FilesWork::FinishFetched { object } => {
                let parts = files.parts.remove(&object).unwrap_or_default();
                let whole: Vec<u8> = parts.values().flat_map(|part| part.iter().copied()).collect();
                files.fetched.insert(object, Bytes::from(whole));
                FilesDone::FetchedFinished { object, result: Ok(()) }
            }
            FilesWork::Build { shard, files, absent } => self.build(shard, &files, absent),
            FilesWork::Supply { attempt, tablet, name, supply } => supply_file(attempt, tablet.as_ref(), &name, supply),
            FilesWork::Replay { shard, tablet, applied, entries } => {
                FilesDone::Replayed { shard, result: replay(&tablet, *applied, entries) }
            }
            FilesWork::Seal { shard, tablet } => FilesDone::Sealed { shard, result: seal(&tablet) },
            FilesWork::ClearFetched => {
                files.fetched.clear();
                return None;
            }
            FilesWork::Pack { attempt, moment, search } => {
                let (told, tells) = sync_channel(1);
                pack(attempt, (moment, search), move |done| drop(told.send(done)));
                return tells.recv().ok();
            }
            FilesWork::Census { attempt, moment, job } => {
                let (told, tells) = sync_channel(1);
                take_census(attempt, moment, job, move |done| drop(told.send(done)));
                return tells.recv().ok();
            }
            FilesWork::CountForeign { shard, slots, index, moment } => {
                let (told, tells) = sync_channel(1);
                count_foreign(shard, slots, index, moment, move |done| drop(told.send(done)));
                return tells.recv().ok();
            }
            FilesWork::Digest { shard, index, moment } => {
                let (told, tells) = sync_channel(1);
                // A moment in memory is read at once.
                digest(shard, index, moment, move |done| drop(told.send(done)));
                return tells.recv().ok();
            }
        })
    }
}

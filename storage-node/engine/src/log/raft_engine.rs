//! The log on disk: one raft-engine. The only module that names it.

use self::file_system::LogFileSystem;
use super::{
    LogBatch, LogState, LogStore, ReplicaBatch, StoredEntry, WHOLE_STORE, WRITE,
    format::{self, Queue},
    mark::{self, Lengths, Marker},
    missing, poisoned,
    stored::WireEntry,
};
use crate::EngineError;
use bytes::Bytes;
use raft_engine::{
    Command, Config, Engine, LogBatch as EngineBatch, MessageExt, ReadableSize, RecoveryMode,
    env::{DefaultFileSystem, FileSystem, Handle, Permission},
};
use std::{
    any::Any,
    collections::BTreeMap,
    fs::File,
    io,
    panic::{AssertUnwindSafe, catch_unwind, resume_unwind},
    path::Path,
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, Ordering},
    },
    thread,
};
use strata_base::{FeatureLevel, ShardId};

pub use check::{LogCheck, ShardOutline};
pub use remains::{LogRemains, ShardRemains};

/// An append that exceeds this fraction of the node's memory does not run beside a purge. Each holds several copies of its entries.
const LARGE_APPEND_DIVISOR: u64 = 64;

/// Below this memory, in bytes, the copies of the largest entry are a large part of it.
const SMALL_MEMORY_BYTES: u64 = 512 << 20;

/// The log of all replicas of a node, on disk.
///
/// One call writes at a time. raft-engine joins concurrent writes into one, and tells all but the first of them that all is well before it syncs: where
/// that fails, they have acknowledged what is nowhere.
pub struct RaftEngineLogStore<F: FileSystem = DefaultFileSystem> {
    engine: Engine<LogFileSystem<F>>,
    file_system: Arc<LogFileSystem<F>>,
    torn_writes: Vec<String>,
    /// Held by whoever writes.
    writer: Mutex<()>,
    /// Whether something was written that a crash may take. Held while files are removed.
    has_unsynced: Mutex<bool>,
    /// Whether a write failed: none may succeed after it.
    is_poisoned: AtomicBool,
    /// Appends of more bytes wait for a purge to end. None where memory is ample.
    large_append_bytes: Option<u64>,
}

/// Which batches are compressed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Compression {
    /// Those of 8 KiB or more.
    Usual,
    /// Those of 256 KiB or more, which gather where the disk is the limit.
    OnlyLarge,
    /// None, which saves a copy of each batch.
    Off,
}

impl RaftEngineLogStore {
    /// Opens the log in `folder`, which is created where it is missing. Files that were cut are removed before the log exceeds `budget_bytes`.
    pub fn open(folder: &Path, budget_bytes: u64) -> Result<RaftEngineLogStore, EngineError> {
        RaftEngineLogStore::open_checked(&LogCheck::read(folder, FeatureLevel::FIRST, &mut |_, _| {})?, budget_bytes, Compression::Usual)
    }

    /// Opens a log that was just checked, unless it is damaged. The compression may differ from one start to the next.
    pub fn open_checked(check: &LogCheck, budget_bytes: u64, compression: Compression) -> Result<RaftEngineLogStore, EngineError> {
        let file_bytes = (budget_bytes / 8).clamp(1 << 20, 128 << 20);
        // raft-engine counts every file as full, and removes none until those of appended entries exceed the threshold. The budget must also hold
        // the file that exceeds it, and the usual two of rewritten entries. Otherwise the node is over budget, and flushes in vain, until that file is begun.
        let purge_bytes = budget_bytes.saturating_sub(3 * file_bytes);
        RaftEngineLogStore::open_on(DefaultFileSystem, check, file_bytes, purge_bytes, compression)
    }
}

impl<F: FileSystem> RaftEngineLogStore<F> {
    fn open_on(
        disk: F,
        check: &LogCheck,
        file_bytes: u64,
        purge_bytes: u64,
        compression: Compression,
    ) -> Result<RaftEngineLogStore<F>, EngineError> {
        check.damage.clone().map_or(Ok(()), Err)?;
        check.delete_skipped(&disk)?;
        let (folder, torn_writes) = (&check.folder, check.cut_tails(&disk)?);
        let config = Config {
            dir: folder.to_string_lossy().into_owned(),
            // The tails are cut, but the stricter mode refuses a newest file that a crash has left without a header.
            recovery_mode: RecoveryMode::TolerateTailCorruption,
            recovery_threads: 2,
            batch_compression_threshold: ReadableSize::kb(match compression {
                Compression::Usual => 8,
                Compression::OnlyLarge => 256,
                Compression::Off => 0,
            }),
            target_file_size: ReadableSize(file_bytes),
            purge_threshold: ReadableSize(purge_bytes.max(4 * file_bytes)),
            purge_rewrite_threshold: Some(ReadableSize(file_bytes)),
            ..Config::default()
        };
        let file_system = Arc::new(LogFileSystem { disk, marker: Arc::default() });
        let opened = catch_unwind(AssertUnwindSafe(|| Engine::open_with_file_system(config, file_system.clone())));
        let opened = opened.map_err(|panic| opening_error(folder, panic_message(&*panic)))?;
        let engine = opened.map_err(EngineError::failed("cannot open the log"))?;
        let marker = Marker::start(folder, sync_files(&file_system.disk, folder)?, check.mark.map_or(0, |mark| mark.sequence))?;
        file_system.marker.get_or_init(|| marker);
        let (writer, has_unsynced, is_poisoned) = Default::default();
        Ok(RaftEngineLogStore { engine, file_system, torn_writes, writer, has_unsynced, is_poisoned, large_append_bytes: None })
    }

    /// Keeps large appends apart from purges, if the node has little memory.
    pub fn within_memory(mut self, memory_bytes: u64) -> RaftEngineLogStore<F> {
        self.large_append_bytes = (memory_bytes < SMALL_MEMORY_BYTES).then_some(memory_bytes / LARGE_APPEND_DIVISOR);
        self
    }

    /// A warning for each torn write that was cut off when the log was opened.
    pub fn torn_writes(&self) -> &[String] {
        &self.torn_writes
    }

    /// Makes the mark durable. After a power loss, damage to what was written since the last call can pass for a torn write.
    pub fn sync_mark(&self) -> Result<(), EngineError> {
        self.marker().sync().map_err(EngineError::at(SYNC_MARK, self.folder()))
    }

    /// Syncs everything and puts the mark at the very end, so that nothing counts as torn at the next start. Later writes fail.
    pub fn close(&self) -> Result<(), EngineError> {
        let _no_purge = self.has_unsynced.lock().unwrap_or_else(PoisonError::into_inner);
        let _no_write = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        self.drive("cannot sync the log", |engine| engine.write(&mut batch_without_effect(), true))?;
        self.is_poisoned.store(true, Ordering::SeqCst);
        let (newest, length) = self.marker().lengths().pop_last().expect("an open log has files");
        let file = self.file_system.disk.open(newest.path(self.folder()), Permission::ReadWrite);
        let closed = file.and_then(|file| file.truncate(length).and_then(|()| file.sync())).and_then(|()| self.marker().sync_both());
        closed.map_err(EngineError::at("cannot close the log", self.folder()))
    }

    fn marker(&self) -> &Marker {
        self.file_system.marker.get().expect("it is set when the log opens")
    }

    fn folder(&self) -> &Path {
        Path::new(self.engine.path())
    }

    fn held(&self, shard: ShardId) -> Held {
        let states = LogState::ALL.into_iter().filter_map(|state| Some((state, self.state(shard, state)?)));
        Held { bounds: self.bounds(shard), states: states.collect() }
    }

    /// Lets raft-engine write. It panics where an fsync fails, and would take the next write as if nothing had been.
    fn drive<T>(
        &self,
        doing: &'static str,
        act: impl FnOnce(&Engine<LogFileSystem<F>>) -> raft_engine::Result<T>,
    ) -> Result<T, EngineError> {
        if self.is_poisoned.load(Ordering::SeqCst) {
            return Err(poisoned(doing));
        }
        match catch_unwind(AssertUnwindSafe(|| act(&self.engine))) {
            Ok(done) => done.map_err(EngineError::failed(doing)),
            Err(panic) => {
                self.is_poisoned.store(true, Ordering::SeqCst);
                Err(EngineError::Failed { doing, reason: panic_message(&*panic).to_owned() })
            }
        }
    }

    /// Writes by itself, after whoever writes now.
    fn write_alone(&self, doing: &'static str, batch: &mut EngineBatch, sync: bool) -> Result<(), EngineError> {
        let _alone = self.writer.lock().unwrap_or_else(PoisonError::into_inner);
        self.drive(doing, |engine| engine.write(batch, sync)).map(drop)
    }

    fn write_batch(&self, batch: LogBatch) -> Result<(), EngineError> {
        let sizes = batch.replicas.iter().flat_map(|replica| &replica.entries).map(|entry| entry.data.len() as u64);
        let is_large = self.large_append_bytes.is_some_and(|bytes| sizes.sum::<u64>() > bytes);
        // With this lock held, the batch is synced below.
        let _no_purge = is_large.then(|| self.has_unsynced.lock().unwrap_or_else(PoisonError::into_inner));
        let mut out = EngineBatch::default();
        // Batches of several turns are written as one, so what the log holds is followed within it.
        let mut held: BTreeMap<ShardId, Held> = BTreeMap::new();
        for replica in batch.replicas {
            let held = held.entry(replica.shard).or_insert_with(|| self.held(replica.shard));
            let bounds = replica.follow(held.bounds)?;
            add_replica(&mut out, held, replica).map_err(EngineError::failed("cannot encode a batch of the log"))?;
            held.bounds = bounds;
        }
        // While files are removed, everything is synced: they may hold what this batch replaces.
        let mut has_unsynced = if batch.sync { None } else { self.has_unsynced.try_lock().ok() };
        let sync = has_unsynced.is_none();
        self.write_alone(WRITE, &mut out, sync)?;
        if let Some(has_unsynced) = &mut has_unsynced {
            **has_unsynced = true;
        }
        Ok(())
    }
}

impl<F: FileSystem> LogStore for RaftEngineLogStore<F> {
    fn write(&self, batch: LogBatch) -> Result<(), EngineError> {
        let written = self.write_batch(batch);
        if written.is_err() {
            self.is_poisoned.store(true, Ordering::SeqCst);
        }
        written
    }

    fn entries(&self, shard: ShardId, from: u64, to: u64, max_bytes: u64) -> Result<Vec<StoredEntry>, EngineError> {
        if from >= to {
            return Ok(Vec::new());
        }
        let fetch = || {
            let mut found = Vec::new();
            self.engine.fetch_entries_to::<Codec>(shard.0, from, to, usize::try_from(max_bytes).ok(), &mut found).map(|_| found)
        };
        // raft-engine looks up where entries are, and reads them without a lock. A purge may move them in between and remove their file: once
        // when it rewrites them, and once more when it compacts the rewritten ones.
        let found = fetch().or_else(|_| fetch()).or_else(|_| fetch()).map_err(EngineError::failed("cannot read the log"))?;
        if found.is_empty() {
            return Err(missing(shard, from, to));
        }
        Ok(found.into_iter().map(|wire: WireEntry| wire.entry).collect())
    }

    fn bounds(&self, shard: ShardId) -> Option<(u64, u64)> {
        Some((self.engine.first_index(shard.0)?, self.engine.last_index(shard.0)?))
    }

    fn state(&self, shard: ShardId, state: LogState) -> Option<Bytes> {
        self.engine.get(shard.0, &[state as u8]).map(Bytes::from)
    }

    fn shards(&self) -> Vec<ShardId> {
        let mut shards: Vec<ShardId> = self.engine.raft_groups().into_iter().map(ShardId).collect();
        shards.retain(|shard| self.bounds(*shard).is_some() || LogState::ALL.iter().any(|state| self.state(*shard, *state).is_some()));
        shards.sort_unstable();
        shards
    }

    fn purge(&self) -> Result<Vec<ShardId>, EngineError> {
        let mut has_unsynced = self.has_unsynced.lock().unwrap_or_else(PoisonError::into_inner);
        if *has_unsynced {
            // Files go by what memory holds. A cut or a record that a crash takes would not bring back what it replaced.
            self.write_alone("cannot sync the log", &mut batch_without_effect(), true)?;
            *has_unsynced = false;
        }
        let purge = || self.drive("cannot purge the log", |engine| engine.purge_expired_files());
        // raft-engine keeps the last batch that a thread has read until that thread ends.
        let late = if self.large_append_bytes.is_some() { in_new_thread(&purge) } else { purge() }?;
        Ok(late.into_iter().map(ShardId).collect())
    }

    fn disk_bytes(&self) -> u64 {
        self.engine.get_used_size() as u64
    }

    fn verify(&self, pace: &mut dyn FnMut(u64)) -> Result<(), EngineError> {
        check::verify(&self.file_system.disk, self.folder(), self.marker(), pace)?;
        self.marker().sync_both().map_err(EngineError::at(SYNC_MARK, self.folder()))
    }
}

const SYNC_MARK: &str = "cannot sync the mark of the log";

/// Falls back on this thread if the system starts no other.
fn in_new_thread<T: Send>(work: &(impl Fn() -> T + Sync)) -> T {
    thread::scope(|scope| match thread::Builder::new().name("purge".to_owned()).spawn_scoped(scope, work) {
        Ok(running) => running.join().unwrap_or_else(|panic| resume_unwind(panic)),
        Err(_) => work(),
    })
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let message = panic.downcast_ref::<String>().map(String::as_str).or_else(|| panic.downcast_ref::<&str>().copied());
    message.unwrap_or("raft-engine panicked")
}

/// raft-engine asserts what it replays, and unwraps the errors of the system, such as a limit on threads. Those say nothing about the log.
fn opening_error(folder: &Path, panic: &str) -> EngineError {
    if panic.contains("Result::unwrap()") {
        EngineError::Failed { doing: "cannot open the log", reason: panic.to_owned() }
    } else {
        EngineError::damaged(folder, format!("raft-engine cannot replay it: {panic}"))
    }
}

/// raft-engine does not sync an empty batch.
fn batch_without_effect() -> EngineBatch {
    let mut batch = EngineBatch::default();
    batch.add_command(WHOLE_STORE.0, Command::Compact { index: 0 });
    batch
}

/// Makes a log durable that was just opened, since a killed process leaves writes in the page cache. Returns the lengths of its files.
fn sync_files(disk: &impl FileSystem, folder: &Path) -> Result<Lengths, EngineError> {
    let queues = [Queue::Rewrite.replayed_files(folder)?, Queue::Append.replayed_files(folder)?];
    let sync = || -> io::Result<Lengths> {
        for newest in queues.iter().filter_map(|files| files.last()) {
            disk.open(newest.path(folder), Permission::ReadWrite)?.sync()?;
        }
        [folder, &folder.join("..")].into_iter().try_for_each(|folder| File::open(folder)?.sync_all())?;
        queues.iter().flatten().map(|id| Ok((*id, disk.open(id.path(folder), Permission::ReadOnly)?.file_size()?))).collect()
    };
    sync().map_err(EngineError::at("cannot sync the log", folder))
}

/// What the log of a replica holds while a batch is put together.
struct Held {
    bounds: Option<(u64, u64)>,
    states: BTreeMap<LogState, Bytes>,
}

/// Adds what is to be written for a replica, to whose log `held` is all but the new bounds.
fn add_replica(out: &mut EngineBatch, held: &mut Held, replica: ReplicaBatch) -> raft_engine::Result<()> {
    let id = replica.shard.0;
    let is_emptied = |(_, last): (u64, u64)| replica.cut_before.is_some_and(|cut| replica.drop_after.is_some() || cut > last);
    if held.bounds.is_some_and(is_emptied) {
        // Entries that a purge put aside and later ones replaced would be back at the next opening if nothing stood in their place. Only this
        // command takes them, and it takes the records, too.
        out.add_command(id, Command::Clean);
        for (state, bytes) in &held.states {
            out.put(id, vec![*state as u8], bytes.to_vec())?;
        }
    } else if let Some(index) = replica.cut_before {
        out.add_command(id, Command::Compact { index });
    }
    let entries: Vec<WireEntry> = replica.entries.into_iter().map(WireEntry::new).collect();
    out.add_entries::<Codec>(id, &entries)?;
    for (state, bytes) in replica.states {
        out.put(id, vec![state as u8], bytes.to_vec())?;
        held.states.insert(state, bytes);
    }
    Ok(())
}

struct Codec;

impl MessageExt for Codec {
    type Entry = WireEntry;

    fn index(entry: &WireEntry) -> u64 {
        entry.entry.index
    }
}

mod check;
#[cfg(test)]
mod disk;
mod file_system;
mod reader;
mod remains;
#[cfg(test)]
mod tests;

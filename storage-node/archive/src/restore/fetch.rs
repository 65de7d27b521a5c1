//! The fetch machine: brings to a node what a plan needs of the shards that the node shall hold.
//!
//! ```text
//! files  GET parts ─► Write{file, offset} ─► all parts match the checksum ─► Finish{file} ─► FilesReady{shard}
//! log    GET object ► its runs ─► in the order of indexes ─► Apply{shard, entries} ─► Applied ─► ShardReady{shard}
//! ```
//!
//! - Finished files are not fetched twice: the host keeps them under the ids of their objects, which are never used again, and says at the
//!   start which it has. A file counts as finished when [`FetchEffect::FinishFile`] was carried out, whole and synced.
//! - Nothing is shown before all is there: a shard is ready when its last entry is applied, and what to do with it is the host's business.
//! - A damaged or missing object ends the fetch with its key ([`FetchEffect::Failed`]). A damaged one is first read again a few times; a
//!   missing one is not, since stores are strongly consistent.
//! - Every other failure of the store is repeated for ever, with fewer bytes in flight, and shown.
//! - The log is read after the files, for all shards together, so that most objects cost one request.
//! - Memory is bounded: requests, parts that are being written and runs that wait for their turn share one budget.
//!
//! Not done here, and why: no files and no tablets: the host writes, links and applies.

mod budget;
mod file;
mod log;
mod partial;

use super::{Plan, ShardPlan};
use crate::{
    Answered, Call, CallId, Entry, Place,
    format::{
        documents::{FileDocument, ParentReference},
        layout::{LifeId, Name, ObjectId},
        log_object::{self, End, RunSummary},
    },
    limits::{DAMAGED_READS_MAX, FETCH_BYTES_MAX},
    store::{ErrorClass, ObjectError, Range, Request, Response},
    task::calls::{Backoff, Calls, CongestionWindow},
};
use budget::DECODED_ENTRY_BYTES;
use bytes::Bytes;
use file::FileFetch;
use log::{LogObject, ShardLog};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_base::ShardId;

/// What happened.
#[derive(Clone, Debug)]
pub enum FetchEvent {
    /// Begin, or time passed. At least every 100 ms while a request failed.
    Tick,
    /// The store answered.
    Answered {
        /// Which call.
        id: CallId,
        /// What it said.
        answered: Answered,
    },
    /// [`FetchEffect::WriteFile`] is done.
    Written {
        /// Which file.
        object: ObjectId,
        /// From where.
        offset: u64,
    },
    /// [`FetchEffect::FinishFile`] is done.
    Finished {
        /// Which file.
        object: ObjectId,
    },
    /// [`FetchEffect::Apply`] is done.
    Applied {
        /// Which shard.
        shard: ShardId,
        /// Up to which index.
        index: u64,
    },
}

/// What the host must do.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum FetchEffect {
    /// Ask the store.
    Call(Call),
    /// Write bytes of a file that is not finished; parts come in any order.
    WriteFile {
        /// Which file.
        object: ObjectId,
        /// From where.
        offset: u64,
        /// The bytes.
        bytes: Bytes,
    },
    /// All bytes of the file are written and match its checksum: sync it and give it the name of a finished one.
    FinishFile {
        /// Which file.
        object: ObjectId,
    },
    /// All files of the shard's base are finished: make a tablet of them, under the names of the document. Comes once for each shard, for
    /// one without a base too, and before its first [`FetchEffect::Apply`].
    FilesReady {
        /// Which shard, as the parent names it.
        shard: ShardId,
        /// The files, deferred ones included; none for a shard that begins empty.
        files: Vec<FileDocument>,
    },
    /// Apply these entries in order and answer with [`FetchEvent::Applied`]. One at a time for each shard.
    Apply {
        /// Which shard, as the parent names it.
        shard: ShardId,
        /// The entries.
        entries: Vec<Entry>,
    },
    /// The shard has reached its cut. Comes once for each shard.
    ShardReady {
        /// Which shard, as the parent names it.
        shard: ShardId,
    },
    /// An object is damaged or missing. Comes once, and nothing after it; after repair, begin anew.
    Failed {
        /// Its key.
        key: String,
        /// What is wrong.
        error: ObjectError,
    },
}

/// How far a fetch is.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Progress {
    /// Bytes written or applied, those found at the start included.
    pub done_bytes: u64,
    /// All bytes.
    pub total_bytes: u64,
}

impl Progress {
    /// In percent, 100 only when all is done.
    pub fn percent(&self) -> u8 {
        if self.done_bytes >= self.total_bytes { 100 } else { (self.done_bytes as u128 * 100 / self.total_bytes as u128) as u8 }
    }
}

#[derive(Clone, Debug)]
enum Ask {
    Part {
        object: ObjectId,
        offset: u64,
        length: u64,
    },
    /// The last bytes of a log object, for these slots.
    Tail {
        object: LogObject,
        length: u64,
        slots: Vec<(ShardId, u64)>,
    },
    /// A run that lies before the tail of its object.
    Run {
        object: LogObject,
        run: RunSummary,
        shard: ShardId,
        slot: u64,
    },
}

#[derive(Debug)]
struct ShardFetch {
    plan: ShardPlan,
    /// Files that are not finished.
    unfinished: BTreeSet<ObjectId>,
    /// Files that are left in the bucket.
    deferred: Vec<FileDocument>,
    opened: bool,
    log: ShardLog,
    applying: Option<Applying>,
    ready: bool,
}

/// The entries of a [`FetchEffect::Apply`] that is not done.
#[derive(Debug)]
struct Applying {
    last_index: u64,
    entries: u64,
    run_bytes: u64,
}

/// The fetch of some shards of a plan.
#[derive(Debug)]
pub struct Fetch {
    shards: BTreeMap<ShardId, ShardFetch>,
    files: BTreeMap<ObjectId, FileFetch>,
    queue: VecDeque<Ask>,
    calls: Calls<Ask>,
    backoff: Backoff,
    window: CongestionWindow,
    /// The share of `calls` in `held_bytes`.
    in_flight_bytes: u64,
    /// Bytes asked for, being written, or waiting for their turn.
    held_bytes: u64,
    held_bytes_max: u64,
    /// How much of the end of each life's next object is read.
    tail_bytes: BTreeMap<LifeId, u64>,
    /// How often a part was read in vain, by key and offset, and a whole file.
    reads: BTreeMap<(String, Option<u64>), u32>,
    part_bytes: u64,
    progress: Progress,
    problem: Option<ObjectError>,
    failed: bool,
}

impl Fetch {
    /// A fetch of `wanted` shards of a plan; begins with the first [`FetchEvent::Tick`]. `finished` names the files the node already has. Files are
    /// read in parts of `part_bytes`: [`crate::limits::PART_BYTES`], but in a simulation.
    pub fn new(plan: &Plan, wanted: &BTreeSet<ShardId>, finished: &BTreeSet<ObjectId>, part_bytes: u64) -> Fetch {
        let mut fetch = Fetch::empty(part_bytes);
        for shard in plan.shards.iter().filter(|shard| wanted.contains(&shard.shard)) {
            fetch.add(shard, finished);
        }
        fetch
    }

    /// A fetch of log alone, such as a [tail](crate::read::tail).
    pub fn of_log<'a>(shards: impl IntoIterator<Item = &'a ShardPlan>) -> Fetch {
        let mut fetch = Fetch::empty(crate::limits::PART_BYTES);
        shards.into_iter().for_each(|shard| fetch.add(shard, &BTreeSet::new()));
        fetch
    }

    fn empty(part_bytes: u64) -> Fetch {
        Fetch {
            shards: BTreeMap::new(),
            files: BTreeMap::new(),
            queue: VecDeque::new(),
            calls: Calls::default(),
            backoff: Backoff::default(),
            window: CongestionWindow::UNBOUNDED,
            in_flight_bytes: 0,
            held_bytes: 0,
            held_bytes_max: FETCH_BYTES_MAX,
            tail_bytes: BTreeMap::new(),
            reads: BTreeMap::new(),
            part_bytes,
            progress: Progress::default(),
            problem: None,
            failed: false,
        }
    }

    /// The halves of a split may need the same file.
    fn add_file(&mut self, at: &ParentReference, file: &FileDocument) {
        if self.files.contains_key(&file.object) {
            return;
        }
        self.progress.total_bytes += file.size;
        self.queue.extend(parts(file, self.part_bytes).map(|(offset, length)| Ask::Part { object: file.object, offset, length }));
        let key = at.path.key(Name::File(at.incarnation, file.object, file.kind()));
        self.files.insert(file.object, FileFetch::new(at.place.clone(), key, file.clone()));
    }

    fn add(&mut self, plan: &ShardPlan, finished: &BTreeSet<ObjectId>) {
        let mut unfinished = BTreeSet::new();
        for (at, file) in plan.base.iter().flat_map(|(at, document)| document.files.iter().map(move |file| (at, file))) {
            if finished.contains(&file.object) {
                self.progress.total_bytes += file.size;
                self.progress.done_bytes += file.size;
                continue;
            }
            unfinished.insert(file.object);
            self.add_file(at, file);
        }
        self.progress.total_bytes += plan.steps.iter().map(|step| step.run.length).sum::<u64>();
        let shard = ShardFetch {
            plan: plan.clone(),
            unfinished,
            deferred: Vec::new(),
            opened: false,
            log: ShardLog::new(plan.steps.clone()),
            applying: None,
            ready: false,
        };
        self.shards.insert(plan.shard, shard);
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.problem.as_ref()
    }

    /// How far it is.
    pub fn progress(&self) -> Progress {
        self.progress
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back.
    pub fn step(&mut self, now_ms: u64, event: FetchEvent) -> Vec<FetchEffect> {
        let mut effects = Vec::new();
        match event {
            FetchEvent::Tick => {}
            FetchEvent::Answered { id, answered } => {
                if let Some(ask) = self.calls.end(id) {
                    self.answered(now_ms, ask, answered, &mut effects);
                }
            }
            FetchEvent::Written { object, offset } => self.written(object, offset, &mut effects),
            FetchEvent::Finished { object } => {
                if self.files.remove(&object).is_some() {
                    self.shards.values_mut().for_each(|shard| _ = shard.unfinished.remove(&object));
                }
            }
            FetchEvent::Applied { shard, index } => self.applied(shard, index),
        }
        if self.failed {
            effects.retain(|effect| matches!(effect, FetchEffect::Failed { .. }));
            return effects;
        }
        self.advance(now_ms, &mut effects);
        effects
    }

    fn advance(&mut self, now_ms: u64, effects: &mut Vec<FetchEffect>) {
        for (id, shard) in &mut self.shards {
            shard.advance(*id, effects);
        }
        while self.backoff.is_due(now_ms)
            && self.window.has_room(self.in_flight_bytes)
            && let Some(ask) = self.take_next()
        {
            self.held_bytes += ask.memory_bytes();
            self.in_flight_bytes += ask.memory_bytes();
            let (place, key, range) = self.request(&ask);
            let id = self.calls.begin(ask);
            effects.push(FetchEffect::Call(Call { id, place, request: Request::Get { key, range } }));
        }
    }

    fn request(&self, ask: &Ask) -> (Place, String, Range) {
        match ask {
            Ask::Part { object, offset, length } => {
                let file = &self.files[object];
                let range = if file.document.size == 0 { Range::All } else { Range::From { offset: *offset, length: *length } };
                (file.place.clone(), file.key.clone(), range)
            }
            Ask::Tail { object, length, .. } => (object.place.clone(), object.key.clone(), Range::Last(*length)),
            Ask::Run { object, run, .. } => {
                (object.place.clone(), object.key.clone(), Range::From { offset: run.offset, length: run.length })
            }
        }
    }

    fn answered(&mut self, now_ms: u64, ask: Ask, answered: Answered, effects: &mut Vec<FetchEffect>) {
        let (_, key, range) = self.request(&ask);
        self.held_bytes -= ask.memory_bytes();
        self.in_flight_bytes -= ask.memory_bytes();
        let result = match answered {
            Ok(Response::Bytes { bytes, size }) => {
                range.require_whole(&key, &bytes, size).and_then(|()| self.got(&ask, &key, (bytes, size), effects))
            }
            Ok(_) => Err(ObjectError::new(ErrorClass::Internal, format!("{key}: not an answer to a read"))),
            Err(error) => Err(error),
        };
        let from = if let Range::From { offset, .. } = range { offset } else { 0 };
        let Err(error) = result else {
            self.reads.remove(&(key, Some(from)));
            self.backoff.succeed();
            self.window.grow(ask.memory_bytes());
            self.problem = None;
            return;
        };
        let hopeless = match error.class {
            ErrorClass::NotFound => true,
            ErrorClass::Damaged => {
                let reads = self.reads.entry((key.clone(), Some(from))).or_default();
                *reads += 1;
                *reads >= DAMAGED_READS_MAX
            }
            _ => false,
        };
        if hopeless {
            self.fail(key, error, effects);
        } else {
            self.backoff.fail(now_ms);
            self.window.shrink(self.held_bytes_max);
            self.problem = Some(error);
            self.queue.push_front(ask);
        }
    }

    fn fail(&mut self, key: String, error: ObjectError, effects: &mut Vec<FetchEffect>) {
        if !self.failed {
            self.failed = true;
            self.problem = Some(error.clone());
            effects.push(FetchEffect::Failed { key, error });
        }
    }

    fn got(&mut self, ask: &Ask, key: &str, (bytes, size): (Bytes, u64), effects: &mut Vec<FetchEffect>) -> Result<(), ObjectError> {
        match ask {
            Ask::Part { object, offset, length } => {
                if bytes.len() as u64 != *length {
                    return Err(ObjectError::damaged(key, format_args!("{} bytes from {offset} instead of {length}", bytes.len())));
                }
                if let Some(file) = self.files.get_mut(object) {
                    file.got(*offset, &bytes);
                    self.held_bytes += length;
                    effects.push(FetchEffect::WriteFile { object: *object, offset: *offset, bytes });
                }
                Ok(())
            }
            Ask::Tail { object, slots, .. } => self.got_tail(object, slots, bytes, size).map_err(|error| ObjectError::damaged(key, error)),
            Ask::Run { run, shard, slot, .. } => {
                let entries = log_object::decode_run(run, bytes).map_err(|error| ObjectError::damaged(key, error))?;
                self.fill(*shard, *slot, entries, run.length);
                Ok(())
            }
        }
    }

    /// Takes the runs that lie within the last bytes of an object, and asks for the others. After an error nothing has changed.
    fn got_tail(&mut self, object: &LogObject, slots: &[(ShardId, u64)], tail: Bytes, size: u64) -> Result<(), log_object::LogObjectError> {
        let footer = match log_object::decode_end(tail.clone(), size, object.at)? {
            End::Footer(footer) => footer,
            End::Longer(length) => {
                self.queue.push_front(Ask::Tail { object: object.clone(), length, slots: slots.to_vec() });
                return Ok(());
            }
        };
        let tail_offset = size - tail.len() as u64;
        let (mut filled, mut asks) = (Vec::new(), Vec::new());
        let runs = Vec::from_iter(slots.iter().map(|(shard, slot)| self.shards[shard].log.run_in(*slot, &footer)));
        for (&(shard, slot), run) in slots.iter().zip(runs.iter().cloned()) {
            match run {
                None => filled.push((shard, slot, Vec::new(), 0)),
                Some(run) if run.offset < tail_offset => asks.push(Ask::Run { object: object.clone(), run, shard, slot }),
                Some(run) => {
                    // A copy, so that a small run does not keep the whole tail in memory.
                    let bytes = Bytes::copy_from_slice(&RunSummary { offset: run.offset - tail_offset, ..run.clone() }.slice(&tail));
                    filled.push((shard, slot, log_object::decode_run(&run, bytes)?, run.length));
                }
            }
        }
        self.size_tails(object.at.life, size, runs.iter().flatten());
        self.queue_runs(asks);
        for (shard, slot, entries, bytes) in filled {
            self.fill(shard, slot, entries, bytes);
        }
        Ok(())
    }

    fn fill(&mut self, shard: ShardId, slot: u64, entries: Vec<Entry>, bytes: u64) {
        let kept = self.shards.get_mut(&shard).expect("only its shards are asked for").log.fill(slot, entries, bytes);
        self.held_bytes += bytes + kept * DECODED_ENTRY_BYTES;
    }

    fn written(&mut self, object: ObjectId, offset: u64, effects: &mut Vec<FetchEffect>) {
        let Some(file) = self.files.get_mut(&object) else { return };
        let Some(length) = file.written(offset) else { return };
        self.held_bytes -= length;
        self.progress.done_bytes += length;
        if !file.is_complete() {
            return;
        }
        if file.matches() {
            effects.push(FetchEffect::FinishFile { object });
            return;
        }
        // Bytes may have flipped on the way: the whole file is read again before it is called damaged.
        let (key, document) = (file.key.clone(), file.document.clone());
        file.forget();
        self.progress.done_bytes -= document.size;
        let reads = self.reads.entry((key.clone(), None)).or_default();
        *reads += 1;
        if *reads >= DAMAGED_READS_MAX {
            let error = ObjectError::damaged(&key, "its bytes do not match the checksum in the checkpoint's document");
            self.fail(key, error, effects);
        } else {
            self.queue.extend(parts(&document, self.part_bytes).map(|(offset, length)| Ask::Part { object, offset, length }));
        }
    }

    fn applied(&mut self, id: ShardId, index: u64) {
        let applied = self.shards.get_mut(&id).and_then(|shard| shard.applying.take_if(|applying| applying.last_index <= index));
        let Some(Applying { entries, run_bytes, .. }) = applied else { return };
        self.held_bytes -= run_bytes + entries * DECODED_ENTRY_BYTES;
        self.progress.done_bytes += run_bytes;
    }
}

impl ShardFetch {
    fn advance(&mut self, id: ShardId, effects: &mut Vec<FetchEffect>) {
        if !self.opened && self.unfinished.is_empty() {
            self.opened = true;
            let files = self.plan.base.as_ref().map_or(Vec::new(), |(_, document)| document.files.clone());
            effects.push(FetchEffect::FilesReady { shard: id, files });
        }
        if !self.opened || self.applying.is_some() || self.ready {
            return;
        }
        let (entries, bytes) = self.log.take_ready();
        if let Some(last) = entries.last() {
            self.applying = Some(Applying { last_index: last.index, entries: entries.len() as u64, run_bytes: bytes });
            effects.push(FetchEffect::Apply { shard: id, entries });
        } else if self.log.is_done() {
            self.ready = true;
            effects.push(FetchEffect::ShardReady { shard: id });
        }
    }
}

/// The parts in which a file is fetched, as (offset, length); one of no bytes for an empty file.
fn parts(file: &FileDocument, part_bytes: u64) -> impl Iterator<Item = (u64, u64)> + use<> {
    let size = file.size;
    (0..size.div_ceil(part_bytes).max(1)).map(move |part| (part * part_bytes, part_bytes.min(size - part * part_bytes)))
}

#[cfg(test)]
mod tests;

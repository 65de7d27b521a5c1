//! The removal of what an agreed document does not keep.

use crate::{
    Answered, Call, Place, TaskEvent,
    format::{
        documents::{CheckpointDocument, Document, Retention},
        layout::{Layout, LifeId, Name, ObjectId, checkpoint_tag},
        log_ranges::LogRanges,
    },
    limits::{DAMAGED_READS_MAX, SWEEP_CALLS_MAX},
    store::{ErrorClass, Listed, ObjectError, Request, Response},
    task::calls::{Backoff, Calls},
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_base::{IncarnationId, ShardId};

/// How often a request is repeated before the sweep is given up: some minutes.
const TRIES_MAX: u32 = 60;

/// The files of a shard that is gone are looked for up to this checkpoint: one a minute for two years.
const GONE_CHECKPOINTS_MAX: u64 = 1 << 20;

#[derive(Clone, Debug)]
enum Ask {
    /// The first checkpoint that is kept, or one of a backup before it.
    Kept(ShardId, u64),
    /// One after the first that is kept, if there is one.
    Later(ShardId, u64),
    /// Which checkpoints of a shard there are before the first that is kept, behind a key.
    Checkpoints(ShardId, u64, Option<String>),
    /// One of these.
    Old(ShardId, u64),
    /// Which log objects there are before the first that is kept, behind a key.
    Log(LifeId, u64, Option<String>),
    /// Which files there are, behind a key.
    Files(Option<String>),
    /// What lies below a prefix of a shard that is gone, behind a key.
    Gone(String, Option<String>),
    Delete(String),
}

/// What is removed next, when all before it is.
#[derive(Clone, Debug)]
enum Step {
    Shard(ShardId, u64),
    Checkpoints(ShardId, u64),
    Files(Option<String>),
    Old(ShardId, u64),
    Document(ShardId, u64),
    Gone(String, Option<String>),
    Life(LifeId, u64, Option<String>),
}

/// Removes what is not kept. A sweep that breaks off is begun anew: what is gone is found no more.
#[derive(Debug)]
pub struct Sweep {
    place: Place,
    layout: Layout,
    incarnation: IncarnationId,
    steps: VecDeque<Step>,
    /// What backups keep.
    held_checkpoints: BTreeSet<(ShardId, u64)>,
    held_log: LogRanges,
    /// The files of the kept checkpoints that were read.
    kept: BTreeSet<ObjectId>,
    /// How many of the checkpoints that [`Ask::Kept`] asked for were not read.
    unread: usize,
    /// Ranges of tags, first and last: a file that was uploaded for one of these checkpoints is in `kept`, or is garbage.
    settled: BTreeMap<u64, u64>,
    /// The files of the shard at hand that were removed.
    removed: BTreeSet<ObjectId>,
    objects: u64,
    queue: VecDeque<(Ask, u32)>,
    calls: Calls<(Ask, u32)>,
    backoff: Backoff,
    problem: Option<ObjectError>,
    failure: Option<ObjectError>,
}

impl Sweep {
    /// By an agreed document that reads back. Begins with the first [`TaskEvent::Tick`].
    pub fn new(place: Place, layout: Layout, incarnation: IncarnationId, retention: &Retention) -> Sweep {
        let shards = retention.checkpoints.iter().map(|(shard, first)| Step::Shard(*shard, *first));
        let lives = retention.log.iter().map(|(life, first)| Step::Life(*life, *first, None));
        let prefixes = |shard: &ShardId| [layout.checkpoint_prefix(incarnation, *shard), layout.segment_prefix(incarnation, *shard)];
        let gone: Vec<Step> = retention.gone.iter().flat_map(prefixes).map(|prefix| Step::Gone(prefix, None)).collect();
        Sweep {
            place,
            layout,
            incarnation,
            steps: shards.chain(gone).chain(lives).chain([Step::Files(None)]).collect(),
            held_checkpoints: retention.backup_checkpoints(),
            held_log: retention.backup_log(),
            unread: 0,
            settled: retention.gone.iter().map(|shard| (checkpoint_tag(*shard, 0), checkpoint_tag(*shard, GONE_CHECKPOINTS_MAX))).collect(),
            kept: BTreeSet::new(),
            removed: BTreeSet::new(),
            objects: 0,
            queue: VecDeque::new(),
            calls: Calls::default(),
            backoff: Backoff::default(),
            problem: None,
            failure: None,
        }
    }

    /// Lists the log of each life only from where a sweep by `swept` ended, or from the first object that a backup has released since. That sweep must have
    /// finished without a failure. A store with versions is slow to list a range of deleted keys.
    #[must_use]
    pub fn after(mut self, swept: &Retention) -> Sweep {
        let held_then = swept.backup_log();
        self.steps.retain_mut(|step| {
            let Step::Life(life, first, after) = step else { return true };
            let end = swept.log.get(life).copied().unwrap_or(0);
            let start = held_then.first_not_in(&self.held_log, *life).map_or(end, |released| released.min(end));
            *after = start.checked_sub(1).map(|seq| self.layout.key(Name::Log(self.incarnation, *life, seq)));
            start < *first
        });
        self
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.problem.as_ref()
    }

    /// Why it was given up, if it was.
    pub fn failure(&self) -> Option<&ObjectError> {
        self.failure.as_ref()
    }

    /// How many objects were removed, once all are.
    pub fn finished(&self) -> Option<u64> {
        let is_over = self.steps.is_empty() && self.queue.is_empty() && self.calls.len() == 0;
        is_over.then_some(self.objects)
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        if let TaskEvent::Answered { id, answered } = event
            && let Some((ask, reads)) = self.calls.end(id)
        {
            match self.answered(&ask, reads, answered) {
                Ok(()) => {
                    self.backoff.succeed();
                    self.problem = None;
                }
                Err(error) => {
                    self.backoff.fail(now_ms);
                    self.problem = Some(error);
                    if reads + 1 < TRIES_MAX {
                        self.queue.push_front((ask, reads + 1));
                    } else {
                        // The store does not do it. What stays is garbage at the next sweep, too.
                        self.failure = self.problem.clone();
                        self.steps.clear();
                        self.queue.clear();
                        self.calls.retain(|_| false);
                    }
                }
            }
        }
        while self.queue.is_empty()
            && self.calls.len() == 0
            && let Some(step) = self.steps.pop_front()
        {
            self.begin(step);
        }
        let mut calls = Vec::new();
        while self.backoff.is_due(now_ms)
            && self.calls.len() < SWEEP_CALLS_MAX
            && let Some((ask, reads)) = self.queue.pop_front()
        {
            let request = self.request(&ask);
            calls.push(Call { id: self.calls.begin((ask, reads)), place: self.place.clone(), request });
        }
        calls
    }

    fn begin(&mut self, step: Step) {
        let ask = match step {
            Step::Shard(shard, first) => {
                self.removed.clear();
                self.queue
                    .extend(self.held_checkpoints.range((shard, 0)..(shard, first)).map(|(_, number)| (Ask::Kept(shard, *number), 0)));
                self.unread = self.queue.len() + 1;
                self.steps.push_front(Step::Checkpoints(shard, first));
                Ask::Kept(shard, first)
            }
            // A kept checkpoint that cannot be read might name any file of its shard.
            Step::Checkpoints(..) if self.unread > 0 => return,
            Step::Checkpoints(shard, first) => {
                self.settled.insert(checkpoint_tag(shard, 0), checkpoint_tag(shard, first));
                self.queue.push_back((Ask::Later(shard, first + 1), 0));
                Ask::Checkpoints(shard, first, None)
            }
            Step::Files(_) if self.settled.is_empty() => return,
            Step::Files(after) => Ask::Files(after),
            Step::Gone(prefix, after) => Ask::Gone(prefix, after),
            Step::Old(shard, number) => Ask::Old(shard, number),
            Step::Document(shard, number) => self.removal(Name::Checkpoint(self.incarnation, shard, number)),
            Step::Life(life, first, after) => Ask::Log(life, first, after),
        };
        self.queue.push_back((ask, 0));
    }

    fn removal(&self, name: Name) -> Ask {
        Ask::Delete(self.layout.key(name))
    }

    fn request(&self, ask: &Ask) -> Request {
        let get = |shard: ShardId, number: u64| Request::get(self.layout.key(Name::Checkpoint(self.incarnation, shard, number)));
        match ask {
            Ask::Kept(shard, number) | Ask::Later(shard, number) | Ask::Old(shard, number) => get(*shard, *number),
            Ask::Checkpoints(shard, _, after) => {
                Request::List { prefix: self.layout.checkpoint_prefix(self.incarnation, *shard), after: after.clone() }
            }
            Ask::Log(life, _, after) => Request::List { prefix: self.layout.log_prefix(self.incarnation, *life), after: after.clone() },
            Ask::Files(after) => Request::List { prefix: self.layout.file_prefix(self.incarnation), after: after.clone() },
            Ask::Gone(prefix, after) => Request::List { prefix: prefix.clone(), after: after.clone() },
            Ask::Delete(key) => Request::Delete { key: key.clone() },
        }
    }

    fn answered(&mut self, ask: &Ask, reads: u32, answered: Answered) -> Result<(), ObjectError> {
        match (ask, answered) {
            (Ask::Delete(_), Ok(Response::Done)) => self.objects += 1,
            // Keys are in the order of numbers: a page that ends before the first that is kept is followed by another one.
            (Ask::Log(life, first, _), Ok(Response::Page { objects, more })) => {
                let names = objects.iter().filter_map(|object| self.layout.parse(&object.key).ok());
                let old = names.filter_map(|name| if let Name::Log(_, _, seq) = name { Some(seq) } else { None });
                let old: Vec<u64> = old.filter(|seq| seq < first).collect();
                if more && old.len() == objects.len() {
                    self.steps.push_front(Step::Life(*life, *first, objects.last().map(|object| object.key.clone())));
                }
                for seq in old.into_iter().filter(|seq| !self.held_log.contains(*life, *seq)) {
                    self.queue.push_back((self.removal(Name::Log(self.incarnation, *life, seq)), 0));
                }
            }
            (Ask::Gone(prefix, _), Ok(Response::Page { objects, more })) => {
                if let Some(last) = objects.last().filter(|_| more) {
                    self.steps.push_front(Step::Gone(prefix.clone(), Some(last.key.clone())));
                }
                self.queue.extend(objects.into_iter().map(|object| (Ask::Delete(object.key), 0)));
            }
            (Ask::Files(_), Ok(Response::Page { objects, more })) => self.remove_abandoned(objects, more),
            (Ask::Checkpoints(shard, first, _), Ok(Response::Page { objects, more })) => {
                let names = objects.iter().filter_map(|object| self.layout.parse(&object.key).ok());
                let old = names.filter_map(|name| if let Name::Checkpoint(_, _, number) = name { Some(number) } else { None });
                let old: Vec<u64> = old.filter(|number| number < first).collect();
                if more && old.len() == objects.len() {
                    let after = objects.last().map(|object| object.key.clone());
                    self.queue.push_back((Ask::Checkpoints(*shard, *first, after), 0));
                }
                let unheld = old.into_iter().filter(|number| !self.held_checkpoints.contains(&(*shard, *number)));
                unheld.rev().for_each(|number| self.steps.push_front(Step::Old(*shard, number)));
            }
            (Ask::Kept(shard, number) | Ask::Later(shard, number) | Ask::Old(shard, number), Ok(Response::Bytes { bytes, .. })) => {
                match CheckpointDocument::decode(&bytes) {
                    Ok(document) if (document.shard, document.number) != (*shard, *number) => {}
                    Ok(document) if matches!(ask, Ask::Kept(..)) => {
                        self.kept.extend(document.files.iter().map(|file| file.object));
                        self.unread -= 1;
                    }
                    Ok(CheckpointDocument { shard, number, files, .. }) if matches!(ask, Ask::Later(..)) => {
                        self.kept.extend(files.iter().map(|file| file.object));
                        self.settled.insert(checkpoint_tag(shard, 0), checkpoint_tag(shard, number));
                        self.queue.push_back((Ask::Later(shard, number + 1), 0));
                    }
                    Ok(document) => self.remove_files(&document),
                    Err(_) if reads % DAMAGED_READS_MAX + 1 < DAMAGED_READS_MAX => self.queue.push_back((ask.clone(), reads + 1)),
                    // It stays.
                    Err(_) => {}
                }
            }
            // Another sweep was here, or a list is old.
            (_, Err(error)) if error.is_not_found() => {}
            (_, Err(error)) => return Err(error),
            (_, Ok(other)) => {
                return Err(ObjectError::new(ErrorClass::Internal, format!("not an answer to what was asked: {} bytes", other.size())));
            }
        }
        Ok(())
    }

    /// Removes listed files of attempts whose number another checkpoint took.
    fn remove_abandoned(&mut self, objects: Vec<Listed>, more: bool) {
        if let Some(last) = objects.last().filter(|_| more) {
            self.steps.push_front(Step::Files(Some(last.key.clone())));
        }
        let is_settled = |tag: u64| self.settled.range(..=tag).next_back().is_some_and(|(_, last)| tag <= *last);
        for Listed { key, .. } in objects {
            if matches!(self.layout.parse(&key), Ok(Name::File(_, object, _)) if is_settled(object.tag()) && !self.kept.contains(&object)) {
                self.queue.push_back((Ask::Delete(key), 0));
            }
        }
    }

    /// Removes the files that only old checkpoints name, and then the one that names them.
    fn remove_files(&mut self, document: &CheckpointDocument) {
        for file in document.files.iter().filter(|file| !self.kept.contains(&file.object)) {
            if self.removed.insert(file.object) {
                let ask = self.removal(Name::File(self.incarnation, file.object, file.kind()));
                self.queue.push_back((ask, 0));
            }
        }
        self.steps.push_front(Step::Document(document.shard, document.number));
    }
}

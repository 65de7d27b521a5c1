//! How far an archive may be trimmed: reads checkpoints and the ends of log objects, each once in its life.

use super::held::HeldLog;
use crate::{
    Answered, Call, Cut, Place, TaskEvent,
    format::{
        documents::{CheckpointDocument, ClusterDocument, Document, Retention},
        layout::{Layout, LifeId, Name},
        log_object::{self, End, Footer, LogPlace},
    },
    limits::{DAMAGED_READS_MAX, ENDS_OBJECTS_READ, FOOTER_GUESS_BYTES, LOG_UPLOADS_MAX, REVIEWED_AHEAD, REVIEWED_MAX, SURVEY_CALLS_MAX},
    store::{ErrorClass, ObjectError, Range, Request, Response},
    task::calls::{Backoff, Calls},
};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_base::{
    IncarnationId, ShardId,
    planted::{Mistake, planted},
};

/// Whose archive is reviewed, and for which floor.
#[derive(Clone, Debug)]
pub struct Subject {
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// The newest cluster document.
    pub document: ClusterDocument,
    /// The earliest moment that must stay restorable, in milliseconds since the Unix epoch.
    pub floor_ms: u64,
    /// The first checkpoint of each shard that a backup needs which the document does not record.
    pub pinned: BTreeMap<ShardId, u64>,
}

#[derive(Clone, Copy, Debug)]
enum Ask {
    Cluster(u64),
    Checkpoint(ShardId, u64),
    /// A checkpoint of a backup.
    Held(ShardId, u64),
    /// The end of a log object: so many of its last bytes.
    Log(LifeId, u64, u64),
    /// Whether a life has log objects behind this one: a long row of lost objects looks like its end.
    Behind(LifeId, u64),
}

/// The log of one life.
#[derive(Clone, Debug, Default)]
struct Life {
    /// The first object that is kept today.
    first: u64,
    /// No object before this one is needed.
    end: u64,
    /// The next one to read.
    next: u64,
    /// Objects behind `end` that are not needed either.
    needless: BTreeSet<u64>,
    /// How many objects were found needless or absent.
    passed: u64,
    /// Whether all of its objects are known, and none is needed.
    is_spent: bool,
}

/// What a review finds at the name of a log object.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Finding {
    Needless,
    /// Or unreadable.
    Needed,
    Absent,
}

impl Life {
    /// What to read now.
    fn take_next(&mut self) -> std::ops::Range<u64> {
        let from = self.next;
        self.next = from.max((self.end + REVIEWED_AHEAD).min(self.first + REVIEWED_MAX));
        from..self.next
    }

    fn note(&mut self, seq: u64, finding: Finding) {
        self.passed += u64::from(finding != Finding::Needed);
        if finding == Finding::Needless {
            self.needless.insert(seq);
        }
        while self.needless.remove(&self.end) {
            self.end += 1;
        }
    }

    /// Whether all is read and nothing of it is needed, and behind the end lies at most what was on its way when the life ended.
    fn seems_spent(&self) -> bool {
        self.first + self.passed == self.end + REVIEWED_AHEAD && self.needless.iter().all(|seq| *seq < self.end + LOG_UPLOADS_MAX as u64)
    }

    /// The first object to keep: the last ones tell whether volumes were rolled back, needed or not.
    fn kept(&self) -> u64 {
        self.first.max(self.end.saturating_sub(ENDS_OBJECTS_READ))
    }
}

/// What a review needs of a cluster document.
#[derive(Debug)]
struct Named {
    lives: BTreeSet<LifeId>,
    floor_ms: u64,
}

impl Named {
    fn by(document: &ClusterDocument) -> Named {
        Named { lives: document.lives.iter().map(|life| life.life).collect(), floor_ms: document.floor_ms() }
    }
}

/// Finds out what must be kept.
#[derive(Debug)]
pub struct Review {
    subject: Subject,
    checkpoints: BTreeMap<ShardId, (u64, Cut)>,
    /// The log of each life; empty until checkpoints are known.
    log: BTreeMap<LifeId, Life>,
    /// The cluster documents that count and could be read, by number.
    documents: BTreeMap<u64, Named>,
    held: HeldLog,
    queue: VecDeque<(Ask, u32)>,
    calls: Calls<(Ask, u32)>,
    backoff: Backoff,
    problem: Option<ObjectError>,
}

impl Review {
    /// Has read nothing; begins with the first [`TaskEvent::Tick`].
    pub fn new(subject: Subject) -> Review {
        let document = &subject.document;
        let known = document.retention.clone().unwrap_or_default();
        let first = |shard: ShardId| known.checkpoints.get(&shard).copied().unwrap_or(0);
        let mut queue: VecDeque<(Ask, u32)> =
            (document.first_document()..document.number).map(|number| (Ask::Cluster(number), 0)).collect();
        queue.extend(document.shards.iter().map(|shard| (Ask::Checkpoint(shard.shard, first(shard.shard)), 0)));
        queue.extend(known.backup_checkpoints().into_iter().map(|(shard, number)| (Ask::Held(shard, number), 0)));
        Review {
            held: HeldLog::default(),
            documents: BTreeMap::from([(document.number, Named::by(document))]),
            subject,
            checkpoints: BTreeMap::new(),
            log: BTreeMap::new(),
            queue,
            calls: Calls::default(),
            backoff: Backoff::default(),
            problem: None,
        }
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.problem.as_ref()
    }

    /// What must be kept, once all is read.
    pub fn finished(&self) -> Option<Retention> {
        let is_over = self.queue.is_empty() && self.calls.len() == 0 && (!self.log.is_empty() || self.lives().is_empty());
        is_over.then(|| {
            // What cannot be read today stays as it was agreed before.
            let mut kept = self.subject.document.retention.clone().unwrap_or_default();
            kept.floor_ms = self.subject.floor_ms;
            kept.checkpoints.extend(self.checkpoints.iter().map(|(shard, (number, _))| (*shard, *number)));
            kept.log.extend(self.log.iter().map(|(life, log)| (*life, log.kept())).filter(|(_, first)| *first > 0));
            kept.first_document = Some(self.first_document()).filter(|first| *first > 0);
            kept.gone.extend(self.gone());
            self.held.add_to(&mut kept, |life| self.subject.document.first_log(life));
            kept
        })
    }

    /// The shards that no moment and no backup needs any more.
    fn gone(&self) -> impl Iterator<Item = ShardId> {
        let Subject { document, floor_ms, pinned, .. } = &self.subject;
        let is_held =
            |shard: &ShardId| pinned.contains_key(shard) || document.backups().iter().any(|backup| backup.checkpoints.contains_key(shard));
        document.shards.iter().map(|shard| shard.shard).filter(move |shard| document.has_ended(*shard, *floor_ms) && !is_held(shard))
    }

    fn lives(&self) -> BTreeSet<LifeId> {
        self.documents.values().flat_map(|named| &named.lives).copied().collect()
    }

    /// Passes each cluster document whose lives are spent or named by the next one, too.
    fn first_document(&self) -> u64 {
        let newest = &self.subject.document;
        // A backup does not name the last objects of a life, which stay anyway: surveys find them only while the life counts.
        let is_spent = |life: &LifeId| self.log.get(life).is_some_and(|log| log.is_spent && !self.held.has_from(*life, log.kept()));
        let mut first = newest.first_document();
        while let (Some(named), Some(next)) = (self.documents.get(&first), self.documents.get(&(first + 1)))
            // Late gossip can replace a life that still runs, until it is heard again: only one that was replaced before the last trim has ended.
            && named.floor_ms < newest.floor_ms()
            && named.lives.difference(&next.lives).all(is_spent)
        {
            first += 1;
        }
        first
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: TaskEvent) -> Vec<Call> {
        if let TaskEvent::Answered { id, answered } = event
            && let Some((ask, reads)) = self.calls.end(id)
        {
            match self.answered(ask, reads, answered) {
                Ok(()) => {
                    self.backoff.succeed();
                    self.problem = None;
                }
                Err(error) => {
                    self.backoff.fail(now_ms);
                    self.problem = Some(error);
                    self.queue.push_front((ask, reads));
                }
            }
        }
        if self.queue.is_empty() && self.calls.len() == 0 && self.log.is_empty() {
            self.begin_log();
        }
        let mut calls = Vec::new();
        while self.backoff.is_due(now_ms)
            && self.calls.len() < SURVEY_CALLS_MAX
            && let Some((ask, reads)) = self.queue.pop_front()
        {
            let key = self.subject.layout.key(self.name(ask));
            let request = match ask {
                Ask::Cluster(_) | Ask::Checkpoint(..) | Ask::Held(..) => Request::get(key),
                Ask::Log(_, _, length) => Request::Get { key, range: Range::Last(length) },
                Ask::Behind(life, _) => {
                    Request::List { prefix: self.subject.layout.log_prefix(self.incarnation(), life), after: Some(key) }
                }
            };
            let (id, place) = (self.calls.begin((ask, reads)), self.subject.place.clone());
            calls.push(Call { id, place, request });
        }
        calls
    }

    fn incarnation(&self) -> IncarnationId {
        self.subject.document.incarnation
    }

    fn name(&self, ask: Ask) -> Name {
        match ask {
            Ask::Cluster(number) => Name::Cluster(self.incarnation(), number),
            Ask::Checkpoint(shard, number) | Ask::Held(shard, number) => Name::Checkpoint(self.incarnation(), shard, number),
            Ask::Log(life, seq, _) | Ask::Behind(life, seq) => Name::Log(self.incarnation(), life, seq),
        }
    }

    /// All checkpoints are known: goes on to the log, from where it was trimmed last.
    fn begin_log(&mut self) {
        let known = self.subject.document.retention.as_ref();
        for life in &self.lives() {
            let first = known.and_then(|known| known.log.get(life)).copied().unwrap_or(0);
            let mut log = Life { first, end: first, next: first, ..Life::default() };
            self.queue.extend(log.take_next().map(|seq| (Ask::Log(*life, seq, FOOTER_GUESS_BYTES), 0)));
            self.log.insert(*life, log);
        }
    }

    fn answered(&mut self, ask: Ask, reads: u32, answered: Answered) -> Result<(), ObjectError> {
        if let (Ask::Behind(life, _), Ok(Response::Page { objects, more })) = (ask, &answered) {
            self.log.entry(life).or_default().is_spent = objects.is_empty() && !more;
            return Ok(());
        }
        let (bytes, size) = match answered {
            Ok(Response::Bytes { bytes, size }) => (bytes, size),
            Ok(other) => {
                return Err(ObjectError::new(ErrorClass::Internal, format!("not an answer to a read: {} bytes", other.size())));
            }
            Err(error) if error.is_not_found() => {
                self.keep(ask, Finding::Absent);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        if !self.read(ask, bytes, size) {
            match reads + 1 {
                DAMAGED_READS_MAX => self.keep(ask, Finding::Needed),
                reads => self.queue.push_back((ask, reads)),
            }
        }
        Ok(())
    }

    /// An object is not there, or cannot be read: it and all behind it are kept.
    fn keep(&mut self, ask: Ask, finding: Finding) {
        if let Ask::Log(life, seq, _) = ask {
            self.note(life, seq, finding);
        }
    }

    /// Takes in what an object says; whether it is what was stored.
    fn read(&mut self, ask: Ask, bytes: Bytes, size: u64) -> bool {
        match ask {
            Ask::Behind(..) => false,
            Ask::Held(shard, number) => {
                CheckpointDocument::decode(&bytes).map(|document| self.held.indexes.insert((shard, number), document.at.index)).is_ok()
            }
            Ask::Cluster(number) => {
                ClusterDocument::decode(&bytes).map(|document| self.documents.insert(number, Named::by(&document))).is_ok()
            }
            Ask::Checkpoint(shard, number) => {
                let Ok(document) = CheckpointDocument::decode(&bytes) else { return false };
                let is_pinned = self.subject.pinned.get(&shard).is_some_and(|first| *first < number);
                let is_old = document.at.hlc.millis() <= self.subject.floor_ms || planted(Mistake::TrimmedTooFar);
                let fork_epoch = self.subject.document.shard(shard).map_or(0, |of| of.fork_epoch_of(document.at.index));
                if document.at.fork_epoch != fork_epoch {
                    // No restore begins with it: a forced recovery has left it behind, or is not published yet.
                    self.queue.push_back((Ask::Checkpoint(shard, number + 1), 0));
                } else if is_old && !is_pinned && document.at.index <= self.needed_by_children(shard) {
                    self.held.advance(&mut self.subject.document.retention.get_or_insert_default().backups, &document);
                    self.checkpoints.insert(shard, (number, document.at));
                    self.queue.push_back((Ask::Checkpoint(shard, number + 1), 0));
                }
                true
            }
            Ask::Log(life, seq, _) => {
                let at = LogPlace { incarnation: self.incarnation(), life, seq };
                match log_object::decode_end(bytes, size, at) {
                    Ok(End::Footer(footer)) if self.is_needless(&footer) => {
                        self.held.note(self.subject.document.backups(), &footer);
                        self.note(life, seq, Finding::Needless);
                    }
                    Ok(End::Footer(_)) => self.note(life, seq, Finding::Needed),
                    Ok(End::Longer(length)) => self.queue.push_front((Ask::Log(life, seq, length), 0)),
                    Err(_) => return false,
                }
                true
            }
        }
    }

    /// The index that the first kept checkpoint of a shard must not pass: a child is restored from it until it has one of its own below the floor.
    fn needed_by_children(&self, parent: ShardId) -> u64 {
        let document = &self.subject.document;
        let has_base = |child: ShardId| document.retention.as_ref().is_some_and(|kept| kept.checkpoints.contains_key(&child));
        document.children_of(parent).filter(|child| !has_base(child.shard)).map(|child| child.start.index).min().unwrap_or(u64::MAX)
    }

    /// Whether the checkpoints that are kept hold all entries of a log object, but for those of tables that ended before the floor.
    fn is_needless(&self, footer: &Footer) -> bool {
        footer.runs.iter().all(|run| {
            let base = self.checkpoints.get(&run.shard);
            let has_ended =
                self.subject.document.has_ended(run.shard, self.subject.floor_ms) && !self.subject.pinned.contains_key(&run.shard);
            has_ended || base.is_some_and(|(_, at)| (run.fork_epoch, run.last) <= (at.fork_epoch, at.index))
        })
    }

    fn note(&mut self, life: LifeId, seq: u64, finding: Finding) {
        let Some(log) = self.log.get_mut(&life) else { return };
        log.note(seq, finding);
        if log.seems_spent() {
            self.queue.push_back((Ask::Behind(life, log.next - 1), 0));
        }
        self.queue.extend(log.take_next().map(|seq| (Ask::Log(life, seq, FOOTER_GUESS_BYTES), 0)));
    }
}

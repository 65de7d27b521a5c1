//! The survey: reads what a bucket says of a cluster, without its data.
//!
//! ```text
//! OWNER ─► incarnations ─► cluster/0, …, n ───┬─► shards ─► ckpt/<shard>/0, 1, 2 …
//!            ▲   parents, elsewhere too │     └─► lives ──► log/<life>/0, 1, 2 …: footers only
//!            └──────────────────────────┘
//!     below this path, each incarnation ─► child/0, 1, 2 …
//! ```
//!
//! - Names are dense numbers: a survey asks for one after the other until the store says that there is none. A list only hints at how far to
//!   ask, so a list that lags hides nothing that counts.
//! - Checkpoints, log objects and cluster documents are read from where the newest cluster document says, so the number of requests follows the
//!   retention and not the age of the cluster.
//! - What does not decode, after a few reads, is noted as damaged; that a confirmed log object is absent is noted as missing. What this means
//!   is decided in [`super::restore`].
//! - Any other failure of the store is repeated for ever, and shown.

mod documents;
mod held;
mod life;

use super::{
    Answered, Call, CallId, Place,
    calls::{Backoff, Calls},
    documents::{CheckpointDocument, ChildDocument, ClusterDocument, Document, DocumentError, Owner, ParentReference},
    layout::{Layout, LifeId, NUMBER_MAX, Name},
    limits::{DAMAGED_READS_MAX, FOOTER_GUESS_BYTES, SURVEY_CALLS_MAX},
    log_object::{self, End, Footer, LogPlace},
};
use crate::objects::{ErrorClass, ObjectError, Range, Request, Response};
use bytes::Bytes;
use documents::DocumentWalk;
pub use held::Held;
pub use life::LifeSurvey;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_base::{IncarnationId, ShardId, UnsupportedLevel};

/// What a bucket says of a cluster.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Survey {
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// Whose path it is; none where nobody ever was.
    pub owner: Option<Owner>,
    /// Every incarnation that exists, and the parents elsewhere that a restore may still need.
    pub incarnations: BTreeMap<ParentReference, IncarnationSurvey>,
    /// What the incarnations below the path name as their children, by parent and number; whether these exist is another question.
    pub children: BTreeMap<(IncarnationId, u64), IncarnationId>,
    /// Objects that do not decode, with the reason.
    pub damaged: BTreeMap<(Place, String), String>,
    /// Set if one of them is not damaged, but a cluster document of a newer build.
    pub unsupported: Option<UnsupportedLevel>,
}

/// What a bucket says of an incarnation.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct IncarnationSurvey {
    /// The cluster documents that were read, by number: the first, all whose lives count, and a few between. One that is damaged is left out.
    pub clusters: BTreeMap<u64, ClusterDocument>,
    /// Its checkpoints, by shard and number. One that is damaged is left out.
    pub checkpoints: BTreeMap<ShardId, BTreeMap<u64, CheckpointDocument>>,
    /// Its log, by life.
    pub lives: BTreeMap<LifeId, LifeSurvey>,
    /// What only its backups keep.
    pub held: Held,
}

/// What happened.
#[derive(Clone, Debug)]
pub enum SurveyEvent {
    /// Begin, or time passed. At least every 100 ms while a request failed.
    Tick,
    /// The store answered.
    Answered {
        /// Which call.
        id: CallId,
        /// What it said.
        answered: Answered,
    },
}

#[derive(Clone, Debug)]
enum Ask {
    Owner,
    Child(ParentReference, u64),
    Cluster(ParentReference, u64),
    Checkpoint(ParentReference, ShardId, u64),
    /// The first checkpoint of a shard that is there.
    Oldest(ParentReference, ShardId),
    /// The next life that has log objects, behind a key; and whether the newest cluster document could be read.
    Lives(ParentReference, Option<String>, bool),
    List(ParentReference, LifeId, Option<String>),
    LogEnd(ParentReference, LifeId, u64, u64),
}

/// The survey of one path.
#[derive(Debug)]
pub struct Surveyor {
    survey: Survey,
    queue: VecDeque<(Ask, u32)>,
    calls: Calls<(Ask, u32)>,
    backoff: Backoff,
    problem: Option<ObjectError>,
    begun: BTreeMap<ParentReference, DocumentWalk>,
    reads_all_lives: bool,
}

impl Surveyor {
    /// A survey that has read nothing; begins with the first [`SurveyEvent::Tick`].
    pub fn new(place: Place, layout: Layout) -> Surveyor {
        Surveyor {
            survey: Survey {
                place,
                layout,
                owner: None,
                incarnations: BTreeMap::new(),
                children: BTreeMap::new(),
                damaged: BTreeMap::new(),
                unsupported: None,
            },
            queue: VecDeque::from([(Ask::Owner, 0)]),
            calls: Calls::default(),
            backoff: Backoff::default(),
            problem: None,
            begun: BTreeMap::new(),
            reads_all_lives: false,
        }
    }

    /// Likewise, and it also reads the cluster documents and lives that no restore needs any more.
    pub fn of_all_lives(place: Place, layout: Layout) -> Surveyor {
        Surveyor { reads_all_lives: true, ..Surveyor::new(place, layout) }
    }

    /// What keeps it from going on, while the store fails.
    pub fn problem(&self) -> Option<&ObjectError> {
        self.problem.as_ref()
    }

    /// The survey, once it is complete.
    pub fn finished(&self) -> Option<&Survey> {
        if self.queue.is_empty() && self.calls.len() == 0 { Some(&self.survey) } else { None }
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: SurveyEvent) -> Vec<Call> {
        if let SurveyEvent::Answered { id, answered } = event
            && let Some((ask, reads)) = self.calls.end(id)
        {
            match self.answered(ask.clone(), reads, answered) {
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
        if self.queue.is_empty() && self.calls.len() == 0 {
            self.follow_parents();
        }
        let mut calls = Vec::new();
        while self.backoff.is_due(now_ms)
            && self.calls.len() < SURVEY_CALLS_MAX
            && let Some((ask, reads)) = self.queue.pop_front()
        {
            let (place, request) = self.request(&ask);
            calls.push(Call { id: self.calls.begin((ask, reads)), place, request });
        }
        calls
    }

    fn request(&self, ask: &Ask) -> (Place, Request) {
        let place = match ask {
            Ask::Owner => self.survey.place.clone(),
            Ask::Child(at, _) | Ask::Cluster(at, _) | Ask::Lives(at, ..) => at.place.clone(),
            Ask::Checkpoint(at, ..) | Ask::Oldest(at, _) | Ask::List(at, ..) | Ask::LogEnd(at, ..) => at.place.clone(),
        };
        let request = match ask {
            Ask::Oldest(at, shard) => Request::List { prefix: at.path.checkpoint_prefix(at.incarnation, *shard), after: None },
            Ask::List(at, life, after) => Request::List { prefix: at.path.log_prefix(at.incarnation, *life), after: after.clone() },
            Ask::Lives(_, after, _) => Request::List { prefix: self.key(ask), after: after.clone() },
            Ask::LogEnd(_, _, _, length) => Request::Get { key: self.key(ask), range: Range::Last(*length) },
            _ => Request::get(self.key(ask)),
        };
        (place, request)
    }

    fn key(&self, ask: &Ask) -> String {
        match ask {
            Ask::Owner => self.survey.layout.key(Name::Owner),
            Ask::Child(at, n) => at.path.key(Name::Child(at.incarnation, *n)),
            Ask::Cluster(at, n) => at.path.key(Name::Cluster(at.incarnation, *n)),
            Ask::Checkpoint(at, shard, n) => at.path.key(Name::Checkpoint(at.incarnation, *shard, *n)),
            Ask::LogEnd(at, life, seq, _) => at.path.key(Name::Log(at.incarnation, *life, *seq)),
            Ask::Lives(at, ..) => at.path.lives_prefix(at.incarnation),
            Ask::List(at, life, _) => at.path.log_prefix(at.incarnation, *life),
            Ask::Oldest(at, shard) => at.path.checkpoint_prefix(at.incarnation, *shard),
        }
    }

    fn answered(&mut self, ask: Ask, reads: u32, answered: Answered) -> Result<(), ObjectError> {
        let response = match answered {
            Ok(response) => response,
            Err(error) if error.is_not_found() => {
                self.absent(ask);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        match (&ask, response) {
            (Ask::List(at, life, _), Response::Page { objects, more }) => {
                self.listed(at.clone(), *life, objects.into_iter().map(|object| object.key), more);
                Ok(())
            }
            (Ask::Oldest(at, shard), Response::Page { objects, .. }) => {
                let numbers = objects.iter().filter_map(|object| match at.path.parse(&object.key) {
                    Ok(Name::Checkpoint(_, _, number)) => Some(number),
                    _ => None,
                });
                // Those before the last hole are of backups.
                let first = numbers.rev().reduce(|first, number| if number + 1 == first { number } else { first });
                self.ask_checkpoints(at, *shard, first.unwrap_or(0));
                Ok(())
            }
            (Ask::Lives(at, _, is_known), Response::Page { objects, .. }) => {
                if let Some(Name::Log(_, life, _)) = objects.iter().find_map(|object| at.path.parse(&object.key).ok()) {
                    self.begin_life(at, life, *is_known);
                    let after = at.path.key(Name::Log(at.incarnation, life, NUMBER_MAX));
                    self.queue.push_back((Ask::Lives(at.clone(), Some(after), *is_known), 0));
                }
                Ok(())
            }
            (_, Response::Bytes { bytes, size }) => {
                self.read(ask, reads, bytes, size);
                Ok(())
            }
            (_, other) => {
                let message = format!("{}: an unexpected answer of {} bytes", self.key(&ask), other.size());
                Err(ObjectError::new(ErrorClass::Internal, message))
            }
        }
    }

    /// The store has no such object.
    fn absent(&mut self, ask: Ask) {
        match ask {
            _ if self.is_held(&ask) => {}
            Ask::Cluster(at, n) if self.begun.get(&at).is_some_and(DocumentWalk::is_going_back) => {
                self.damaged(Ask::Cluster(at, n), "it is missing, and later ones exist".to_owned());
            }
            Ask::Cluster(at, n) => self.next_cluster(at, n, false),
            Ask::LogEnd(at, life, seq, _) => {
                self.life(&at, life).absent(seq);
                self.probe(at, life);
            }
            Ask::Owner | Ask::Child(..) | Ask::Checkpoint(..) | Ask::Oldest(..) | Ask::Lives(..) | Ask::List(..) => {}
        }
    }

    fn read(&mut self, ask: Ask, reads: u32, bytes: Bytes, size: u64) {
        let result = match &ask {
            Ask::Owner => Owner::decode(&bytes).map_err(|error| error.to_string()).map(|owner| self.found_owner(owner)),
            Ask::Child(at, n) => {
                let is_it = |document: &ChildDocument| (document.incarnation, document.number) == (at.incarnation, *n);
                named(&bytes, is_it).map(|document| self.found_child(at.clone(), &document))
            }
            Ask::Cluster(at, n) => {
                let is_it = |document: &ClusterDocument| (document.incarnation, document.number) == (at.incarnation, *n);
                named(&bytes, is_it).map(|document| self.found_cluster(at.clone(), document)).inspect_err(|_| self.note_level(&bytes))
            }
            Ask::Checkpoint(at, shard, n) => {
                let is_it =
                    |document: &CheckpointDocument| (document.incarnation, document.shard, document.number) == (at.incarnation, *shard, *n);
                named(&bytes, is_it).map(|document| self.found_checkpoint(at.clone(), document))
            }
            Ask::LogEnd(at, life, seq, _) => {
                let place = LogPlace { incarnation: at.incarnation, life: *life, seq: *seq };
                let end = log_object::decode_end(bytes, size, place).map_err(|error| error.to_string());
                end.map(|end| match end {
                    End::Footer(footer) => self.found_log(at.clone(), *life, footer, size),
                    End::Longer(length) => self.queue.push_front((Ask::LogEnd(at.clone(), *life, *seq, length), reads)),
                })
            }
            Ask::Oldest(..) | Ask::Lives(..) | Ask::List(..) => Err("a list is no object".to_owned()),
        };
        if let Err(message) = result {
            if reads + 1 < DAMAGED_READS_MAX {
                self.queue.push_back((ask, reads + 1));
            } else {
                self.damaged(ask, message);
            }
        }
    }

    fn note_level(&mut self, bytes: &[u8]) {
        if let Err(DocumentError::Level(level)) = ClusterDocument::decode(bytes) {
            self.survey.unsupported = Some(level);
        }
    }

    fn damaged(&mut self, ask: Ask, message: String) {
        let key = self.key(&ask);
        let place = self.request(&ask).0;
        self.survey.damaged.insert((place, key), message);
        // It is there, so whatever follows it may be there, too.
        match ask {
            _ if self.is_held(&ask) => {}
            Ask::Child(at, n) => self.queue.push_back((Ask::Child(at, n + 1), 0)),
            Ask::Cluster(at, n) => self.next_cluster(at, n, true),
            Ask::Checkpoint(at, shard, n) => self.queue.push_back((Ask::Checkpoint(at, shard, n + 1), 0)),
            Ask::LogEnd(at, life, seq, _) => {
                self.life(&at, life).damaged(seq);
                self.probe(at, life);
            }
            Ask::Owner | Ask::Oldest(..) | Ask::Lives(..) | Ask::List(..) => {}
        }
    }

    fn found_owner(&mut self, owner: Owner) {
        owner.incarnations.iter().for_each(|incarnation| self.begin(self.survey.at(incarnation.id)));
        self.survey.owner = Some(owner);
    }

    fn begin(&mut self, at: ParentReference) {
        if !self.begun.contains_key(&at) {
            self.begun.insert(at.clone(), DocumentWalk::default());
            if self.survey.is_here(&at) {
                self.queue.push_back((Ask::Child(at.clone(), 0), 0));
            }
            self.queue.push_back((Ask::Cluster(at, 0), 0));
        }
    }

    /// Below this path lies another one, whether OWNER names it or not.
    fn found_child(&mut self, at: ParentReference, document: &ChildDocument) {
        self.begin(self.survey.at(document.child));
        self.survey.children.insert((at.incarnation, document.number), document.child);
        self.queue.push_back((Ask::Child(at, document.number + 1), 0));
    }

    /// Parents below this path are read, whether OWNER names them or not: the dead may have put back an OWNER that knows of none. One that lies
    /// elsewhere is read only where it is needed: as long as a shard has no checkpoint of its own. After that it may be gone, with its bucket.
    fn follow_parents(&mut self) {
        let needed = |found: &IncarnationSurvey| {
            let document = found.newest()?;
            let has_own = |shard: ShardId| found.checkpoints.get(&shard).is_some_and(|documents| !documents.is_empty());
            // A table that was dropped never gets a checkpoint.
            let mut in_use = document.shards.iter().filter(|shard| !document.has_ended(shard.shard, u64::MAX));
            let complete = in_use.all(|shard| shard.origin.is_none() || has_own(shard.shard));
            document.parent.clone().filter(|parent| !complete || self.survey.is_here(parent))
        };
        let parents: Vec<ParentReference> = self.survey.incarnations.values().filter_map(needed).collect();
        for parent in parents {
            self.begin(parent);
        }
    }

    fn found_cluster(&mut self, at: ParentReference, mut document: ClusterDocument) {
        document.parent = document.parent.map(|parent| parent.read_in(&at.place));
        let number = document.number;
        self.survey.incarnations.entry(at.clone()).or_default().clusters.insert(number, document);
        self.next_cluster(at, number, true);
    }

    /// A cluster document is there, or not: asks for the next one, or goes on to what they name.
    fn next_cluster(&mut self, at: ParentReference, number: u64, is_present: bool) {
        let nothing = IncarnationSurvey::default();
        let found = self.survey.incarnations.get(&at).unwrap_or(&nothing);
        let first = found.newest().filter(|_| !self.reads_all_lives).map_or(0, ClusterDocument::first_document);
        let walk = self.begun.entry(at.clone()).or_default();
        walk.note(number, is_present);
        match (walk.next(first, &found.clusters), walk.oldest()) {
            (Some(next), _) => self.queue.push_back((Ask::Cluster(at, next), 0)),
            (None, oldest) => self.follow(at, oldest),
        }
    }

    /// The cluster documents of an incarnation are read from `oldest` on: goes on to its shards and lives.
    fn follow(&mut self, at: ParentReference, oldest: u64) {
        let is_damaged = |number: u64| {
            let key = at.path.key(Name::Cluster(at.incarnation, number));
            self.survey.damaged.contains_key(&(at.place.clone(), key))
        };
        let last = self.survey.incarnations.get(&at).and_then(|found| found.newest()).map(|newest| newest.number);
        // Where the newest one cannot be read, nobody says what is kept. What is listed first is: a list only lags behind what is new.
        let is_known = !last.is_some_and(|last| is_damaged(last + 1));
        // A document that cannot be read may be the only one to name a life.
        if last.is_some_and(|last| (oldest..=last + 1).any(is_damaged)) {
            self.queue.push_back((Ask::Lives(at.clone(), None, is_known), 0));
        }
        let Some(found) = self.survey.incarnations.get(&at) else { return };
        let shards: BTreeSet<ShardId> = found.newest().into_iter().flat_map(|document| &document.shards).map(|shard| shard.shard).collect();
        let lives: BTreeSet<LifeId> =
            found.clusters.range(oldest..).flat_map(|(_, document)| &document.lives).map(|life| life.life).collect();
        // What the newest one does not keep may be gone, or be on its way out.
        let newest = found.clusters.values().next_back().cloned();
        for shard in shards {
            match newest.as_ref().filter(|_| is_known) {
                Some(newest) => self.ask_checkpoints(&at, shard, newest.first_checkpoint(shard)),
                None => self.queue.push_back((Ask::Oldest(at.clone(), shard), 0)),
            }
        }
        lives.into_iter().for_each(|life| self.begin_life(&at, life, is_known));
        self.ask_held_log(&at);
    }

    fn begin_life(&mut self, at: &ParentReference, life: LifeId, is_known: bool) {
        let Some(found) = self.survey.incarnations.get_mut(at).filter(|found| !found.lives.contains_key(&life)) else { return };
        let first = found.newest().map_or(0, |newest| newest.first_log(life));
        found.lives.insert(life, LifeSurvey::from(first, is_known));
        let before = first.checked_sub(1).map(|seq| at.path.key(Name::Log(at.incarnation, life, seq)));
        self.queue.push_back((Ask::List(at.clone(), life, before), 0));
    }

    fn found_checkpoint(&mut self, at: ParentReference, document: CheckpointDocument) {
        let found = self.survey.incarnations.entry(at.clone()).or_default();
        if let Some(held) = found.held.checkpoints.get_mut(&(document.shard, document.number)) {
            return *held = Some(document);
        }
        self.queue.push_back((Ask::Checkpoint(at, document.shard, document.number + 1), 0));
        found.checkpoints.entry(document.shard).or_default().insert(document.number, document);
    }

    fn listed(&mut self, at: ParentReference, life: LifeId, keys: impl Iterator<Item = String>, more: bool) {
        let mut last = None;
        for key in keys {
            if let Ok(Name::Log(_, _, seq)) = at.path.parse(&key) {
                self.life(&at, life).listed(seq);
            }
            last = Some(key);
        }
        match last {
            Some(last) if more => self.queue.push_back((Ask::List(at, life, Some(last)), 0)),
            _ => self.probe(at, life),
        }
    }

    fn found_log(&mut self, at: ParentReference, life: LifeId, footer: Footer, size: u64) {
        if let Some(held) = self.survey.incarnations.get_mut(&at).and_then(|found| found.held.log.get_mut(&(life, footer.at.seq))) {
            return *held = Some(footer);
        }
        self.life(&at, life).present(footer, size);
        self.probe(at, life);
    }

    fn life(&mut self, at: &ParentReference, life: LifeId) -> &mut LifeSurvey {
        self.survey.incarnations.entry(at.clone()).or_default().lives.entry(life).or_default()
    }

    /// Asks for the seqs that may follow.
    fn probe(&mut self, at: ParentReference, life: LifeId) {
        for seq in self.life(&at, life).take_next() {
            self.queue.push_back((Ask::LogEnd(at.clone(), life, seq, FOOTER_GUESS_BYTES), 0));
        }
    }
}

/// A document, which must be the one of its name.
fn named<D: Document>(bytes: &[u8], is_it: impl Fn(&D) -> bool) -> Result<D, String> {
    let document = D::decode(bytes).map_err(|error| error.to_string())?;
    if is_it(&document) { Ok(document) } else { Err("it is the document of another name".to_owned()) }
}

impl Survey {
    /// An incarnation below the path.
    pub fn at(&self, incarnation: IncarnationId) -> ParentReference {
        ParentReference { place: self.place.clone(), path: self.layout.clone(), incarnation }
    }

    /// Whether an incarnation lies below the path.
    pub fn is_here(&self, at: &ParentReference) -> bool {
        (&at.place, &at.path) == (&self.place, &self.layout)
    }
}

impl IncarnationSurvey {
    /// Its newest cluster document.
    pub fn newest(&self) -> Option<&ClusterDocument> {
        self.clusters.values().next_back()
    }
}

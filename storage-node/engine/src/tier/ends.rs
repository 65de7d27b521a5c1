//! Where the archive ends: the last entry of each shard, as found in the last log objects of some lives.
//!
//! ```text
//! log/<life>/   0 1 2 3 … … … … 4093 4094 4095   4096 is absent: found by doubling and halving
//!                               └── read their footers ──┘
//! ```
//!
//! Volumes that were rolled back to an older state lack what was archived last. So whoever is about to register new lives reads this first, and each
//! leader compares its log with it. It takes a few dozen requests for each life, whatever the age of the cluster.
//!
//! Not done here, and why: shards that were last written long before the others are not looked for. Where all volumes went back, something of what was
//! archived last is missing on them, and one shard is enough to tell.

use super::{
    Answered, Call, CallId, Cut, Place,
    calls::{Backoff, Calls},
    layout::{Layout, LifeId, Name},
    limits::{DAMAGED_READS_MAX, ENDS_OBJECTS_READ, FOOTER_GUESS_BYTES, SURVEY_CALLS_MAX},
    log_object::{self, End, Footer, LogPlace},
    search::EndSearch,
};
use crate::objects::{ErrorClass, ObjectError, Range, Request, Response};
use std::collections::{BTreeMap, VecDeque};
use strata_base::{IncarnationId, ShardId};

/// What happened.
#[derive(Clone, Debug)]
pub enum EndsEvent {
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

/// A footer to read: how many of its last bytes, and how often it was found damaged.
#[derive(Clone, Copy, Debug)]
struct Ask {
    life: LifeId,
    seq: u64,
    length: u64,
    damaged: u32,
}

/// The search for the end of one life.
#[derive(Clone, Copy, Debug, Default)]
struct Search {
    seqs: EndSearch,
    /// Whether the last objects are being read.
    is_found: bool,
}

/// Reads where the archive of an incarnation ends.
#[derive(Debug)]
pub struct EndsReader {
    place: Place,
    layout: Layout,
    incarnation: IncarnationId,
    searches: BTreeMap<LifeId, Search>,
    ends: BTreeMap<ShardId, Cut>,
    queue: VecDeque<Ask>,
    calls: Calls<Ask>,
    backoff: Backoff,
    problem: Option<ObjectError>,
}

impl EndsReader {
    /// Has read nothing; begins with the first [`EndsEvent::Tick`].
    /// Of each life, the first log object that is kept is known.
    pub fn new(place: Place, layout: Layout, incarnation: IncarnationId, lives: impl IntoIterator<Item = (LifeId, u64)>) -> EndsReader {
        let begin = |(life, first): (LifeId, u64)| (life, Search { seqs: EndSearch::from(first), is_found: false });
        let searches: BTreeMap<LifeId, Search> = lives.into_iter().map(begin).collect();
        let queue = searches.iter().map(|(life, search)| ask(*life, search.seqs.end())).collect();
        EndsReader {
            place,
            layout,
            incarnation,
            searches,
            ends: BTreeMap::new(),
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

    /// The last entry that was found of each shard, once all is read.
    pub fn finished(&self) -> Option<&BTreeMap<ShardId, Cut>> {
        if self.queue.is_empty() && self.calls.len() == 0 { Some(&self.ends) } else { None }
    }

    /// Takes one event at `now_ms`, in milliseconds of a clock that never falls back, and returns what to ask.
    pub fn step(&mut self, now_ms: u64, event: EndsEvent) -> Vec<Call> {
        if let EndsEvent::Answered { id, answered } = event
            && let Some(ask) = self.calls.end(id)
        {
            match self.answered(ask, answered) {
                Ok(()) => {
                    self.backoff.succeed();
                    self.problem = None;
                }
                Err(error) => {
                    self.backoff.fail(now_ms);
                    self.problem = Some(error);
                    self.queue.push_front(ask);
                }
            }
        }
        let mut calls = Vec::new();
        while self.backoff.is_due(now_ms)
            && self.calls.len() < SURVEY_CALLS_MAX
            && let Some(ask) = self.queue.pop_front()
        {
            let key = self.layout.key(Name::Log(self.incarnation, ask.life, ask.seq));
            let request = Request::Get { key, range: Range::Last(ask.length) };
            calls.push(Call { id: self.calls.begin(ask), place: self.place.clone(), request });
        }
        calls
    }

    fn answered(&mut self, asked: Ask, answered: Answered) -> Result<(), ObjectError> {
        let (bytes, size) = match answered {
            Ok(Response::Bytes { bytes, size }) => (bytes, size),
            Ok(other) => {
                let message = format!("not an answer to a read of a footer: {} bytes", other.size());
                return Err(ObjectError::new(ErrorClass::Internal, message));
            }
            Err(error) if error.is_not_found() => {
                self.found(asked, false);
                return Ok(());
            }
            Err(error) => return Err(error),
        };
        let at = LogPlace { incarnation: self.incarnation, life: asked.life, seq: asked.seq };
        match log_object::decode_end(bytes, size, at) {
            Ok(End::Longer(length)) => self.queue.push_front(Ask { length, ..asked }),
            Ok(End::Footer(footer)) => {
                self.note(&footer);
                self.found(asked, true);
            }
            Err(_) if asked.damaged + 1 < DAMAGED_READS_MAX => self.queue.push_back(Ask { damaged: asked.damaged + 1, ..asked }),
            // It is there, whatever it held.
            Err(_) => self.found(asked, true),
        }
        Ok(())
    }

    fn note(&mut self, footer: &Footer) {
        for run in &footer.runs {
            let end = Cut { fork_epoch: run.fork_epoch, index: run.last, term: run.last_term, hlc: run.last_hlc };
            let known = self.ends.entry(run.shard).or_insert(end);
            if (known.fork_epoch, known.index) < (end.fork_epoch, end.index) {
                *known = end;
            }
        }
    }

    /// An object is there, or not: goes on with the search, and then with the objects before the end.
    fn found(&mut self, asked: Ask, is_present: bool) {
        let Some(search) = self.searches.get_mut(&asked.life).filter(|search| !search.is_found) else { return };
        search.seqs.note(asked.seq, is_present);
        match search.seqs.next() {
            Some(seq) => self.queue.push_back(ask(asked.life, seq)),
            None => {
                search.is_found = true;
                let end = search.seqs.end();
                self.queue.extend((end.saturating_sub(ENDS_OBJECTS_READ)..end).map(|seq| ask(asked.life, seq)));
            }
        }
    }
}

const fn ask(life: LifeId, seq: u64) -> Ask {
    Ask { life, seq, length: FOOTER_GUESS_BYTES, damaged: 0 }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        objects::{FaultyObjects, PerMille},
        tier::testing::{INCARNATION, Simulated, World, cut, entries, layout, place},
    };

    /// What is found of lives with so many objects of one entry each, and by how many requests.
    fn ends_of(lives: &[(u64, u64)], faults: PerMille, seed: u64) -> (BTreeMap<ShardId, Cut>, usize) {
        let world = World::new(&[(1, None)]);
        for (life, objects) in lives {
            for seq in 0..*objects {
                world.put_log(1, *life, seq, &[(*life, 0, entries(seq + 1, seq + 1))]);
            }
        }
        let mut store = Simulated::new(FaultyObjects::new(world.bucket, faults, seed), seed);
        let mut reader = EndsReader::new(place(), layout(), INCARNATION, lives.iter().map(|(life, _)| (LifeId(*life), 0)));
        let mut asked = 0;
        for now_ms in (0..10_000_000).step_by(20) {
            let mut events = store.due(now_ms);
            events.push(EndsEvent::Tick);
            for event in events {
                for call in reader.step(now_ms, event) {
                    asked += 1;
                    store.submit(now_ms, call, |id, answered| EndsEvent::Answered { id, answered });
                }
            }
            if let Some(ends) = reader.finished() {
                return (ends.clone(), asked);
            }
        }
        panic!("it ends: {:?}", reader.problem())
    }

    #[test]
    fn the_last_entry_is_found_by_few_requests_however_long_the_log_is() {
        for objects in (0..40).chain([1_000, 1_023, 1_024, 1_025]) {
            let (ends, asked) = ends_of(&[(1, objects)], PerMille::default(), 1);
            let expected = (objects > 0).then(|| (ShardId(1), cut(0, objects)));
            assert_eq!(ends, expected.into_iter().collect(), "{objects} objects");
            assert!(asked <= 24 + ENDS_OBJECTS_READ as usize, "{asked} requests for {objects} objects");
        }
    }

    #[test]
    fn a_store_that_fails_hides_no_end() {
        let faults =
            PerMille { internal: 100, throttled: 50, timeout_without_effect: 100, truncated: 30, flipped: 30, ..PerMille::default() };
        for seed in 0..40 {
            let (ends, _) = ends_of(&[(1, 37), (2, 0), (3, 5)], faults, seed);
            assert_eq!(ends, BTreeMap::from([(ShardId(1), cut(0, 37)), (ShardId(3), cut(0, 5))]), "seed {seed}");
        }
    }
}

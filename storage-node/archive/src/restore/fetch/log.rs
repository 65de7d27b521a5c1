//! The log of a shard on its way to the tablet, and which log object is read next.
//!
//! Each shard asks for its objects in order, and gets a *slot* for each. Shards that wait at the same object share one request.

use crate::{
    Entry, Place,
    format::{
        layout::{LifeId, Name},
        log_object::{Footer, LogPlace, RunSummary},
    },
    limits::{FETCH_SLOTS_MAX, LOG_OBJECT_BYTES},
    restore::Step,
};
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use strata_base::IncarnationId;

/// A log object in its bucket.
#[derive(Clone, Debug)]
pub(super) struct LogObject {
    pub(super) place: Place,
    pub(super) key: String,
    pub(super) at: LogPlace,
}

#[derive(Debug)]
pub(super) struct ShardLog {
    steps: Vec<Step>,
    /// The step of the next object to ask for, and how many of its objects were asked for.
    next: (usize, u64),
    /// The steps with which the shard moves to another life.
    moves: Vec<usize>,
    slots: VecDeque<Slot>,
    /// The number of the first of `slots`.
    first_slot: u64,
}

#[derive(Debug)]
struct Slot {
    step: usize,
    /// The entries to apply, and the length of their run in bytes. An object may have none of the shard.
    run: Option<(Vec<Entry>, u64)>,
}

impl ShardLog {
    pub(super) fn new(steps: Vec<Step>) -> ShardLog {
        let moves = (1..steps.len()).filter(|step| steps[*step].place.object.life != steps[*step - 1].place.object.life).collect();
        ShardLog { steps, next: (0, 0), moves, slots: VecDeque::new(), first_slot: 0 }
    }

    pub(super) fn is_done(&self) -> bool {
        self.next_object().is_none() && self.slots.is_empty()
    }

    pub(super) fn is_next_to_apply(&self, slot: u64) -> bool {
        slot == self.first_slot
    }

    pub(super) fn next_object(&self) -> Option<LogPlace> {
        let first = self.steps.get(self.next.0)?.place.object;
        Some(LogPlace { seq: first.seq + self.next.1, ..first })
    }

    /// The objects at which the shard has yet to join a life.
    fn arrivals(&self) -> impl Iterator<Item = LogPlace> {
        self.moves.iter().filter(|step| **step > self.next.0).map(|step| self.steps[*step].place.object)
    }

    /// Opens a slot for the next object.
    pub(super) fn ask(&mut self) -> Option<(LogObject, u64)> {
        let (at, (number, asked)) = (self.next_object()?, self.next);
        let step = &self.steps[number];
        self.next = if at.seq < step.last_seq { (number, asked + 1) } else { (number + 1, 0) };
        self.slots.push_back(Slot { step: number, run: None });
        let key = step.place.at.path.key(Name::Log(at.incarnation, at.life, at.seq));
        Some((LogObject { place: step.place.at.place.clone(), key, at }, self.first_slot + self.slots.len() as u64 - 1))
    }

    /// The run that a slot needs of its object.
    pub(super) fn run_in(&self, slot: u64, footer: &Footer) -> Option<RunSummary> {
        let step = &self.steps[self.slots[(slot - self.first_slot) as usize].step];
        if !step.is_folded() {
            return Some(step.run.clone());
        }
        let is_needed = |run: &&RunSummary| {
            (run.shard, run.fork_epoch) == (step.run.shard, step.run.fork_epoch) && run.first <= step.to && step.from <= run.last
        };
        footer.runs.iter().find(is_needed).cloned()
    }

    /// Returns how many of the entries it keeps.
    pub(super) fn fill(&mut self, slot: u64, mut entries: Vec<Entry>, bytes: u64) -> u64 {
        let slot = &mut self.slots[(slot - self.first_slot) as usize];
        let step = &self.steps[slot.step];
        entries.retain(|entry| (step.from..=step.to).contains(&entry.index));
        let kept = entries.len() as u64;
        slot.run = Some((entries, bytes));
        kept
    }

    /// The entries that can be applied now, and the bytes of their runs. Many small runs make one write.
    pub(super) fn take_ready(&mut self) -> (Vec<Entry>, u64) {
        let (mut entries, mut bytes) = (Vec::new(), 0);
        while bytes < LOG_OBJECT_BYTES
            && let Some((run, length)) = self.slots.front_mut().and_then(|slot| slot.run.take())
        {
            entries.extend(run);
            (bytes, self.first_slot) = (bytes + length, self.first_slot + 1);
            self.slots.pop_front();
        }
        (entries, bytes)
    }
}

/// The object to read next. Within a life it is the first one that a shard waits for, so that shards which are behind catch up and then share
/// requests. Among lives it is the one whose shards have the fewest open slots.
///
/// A life waits where a shard has yet to join it, or it would be read again for that shard. This cannot deadlock: if all lives wait, one goes on,
/// and open slots drain without any further object.
pub(super) fn next_object<'a>(logs: impl Iterator<Item = &'a ShardLog> + Clone) -> Option<LogPlace> {
    let mut lives: BTreeMap<(IncarnationId, LifeId), (LogPlace, usize)> = BTreeMap::new();
    for (at, slots) in logs.clone().filter_map(|log| Some((log.next_object()?, log.slots.len()))) {
        let first = lives.entry((at.incarnation, at.life)).or_insert((at, slots));
        if at.seq < first.0.seq || (at.seq == first.0.seq && slots > first.1) {
            *first = (at, slots);
        }
    }
    let is_reached = |at: &LogPlace| lives.get(&(at.incarnation, at.life)).is_some_and(|(next, _)| at.seq <= next.seq);
    let waiting: BTreeSet<_> = logs.flat_map(ShardLog::arrivals).filter(is_reached).map(|at| (at.incarnation, at.life)).collect();
    let next = lives.into_values().min_by_key(|(at, slots)| (waiting.contains(&(at.incarnation, at.life)), *slots));
    next.filter(|(_, slots)| *slots < FETCH_SLOTS_MAX).map(|(at, _)| at)
}

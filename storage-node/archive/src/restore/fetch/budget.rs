//! The memory of a fetch, and which request gets it next.
//!
//! Runs arrive in any order and are applied in one. So reading ahead leaves a quarter of the budget to the runs that shards wait for. If even that
//! is too little, one request at a time exceeds the budget.

use super::{Ask, Fetch, FileFetch, log};
use crate::{
    Entry,
    format::{layout::LifeId, log_object::RunSummary},
    limits::{FETCH_BYTES_MAX, FETCH_TAIL_BYTES},
};

/// The size of a decoded entry beside its run. For tiny entries it is more than the run itself.
pub(super) const DECODED_ENTRY_BYTES: u64 = size_of::<Entry>() as u64;

impl Ask {
    /// The memory that its answer takes.
    pub(super) fn memory_bytes(&self) -> u64 {
        match self {
            Ask::Part { length, .. } | Ask::Tail { length, .. } => *length,
            Ask::Run { run, .. } => run.length + (run.last - run.first + 1) * DECODED_ENTRY_BYTES,
        }
    }
}

impl Fetch {
    /// The same fetch with a budget of at most so many bytes.
    #[must_use]
    pub fn within(mut self, memory_bytes: u64) -> Fetch {
        self.held_bytes_max = memory_bytes.clamp(2 * FETCH_TAIL_BYTES, FETCH_BYTES_MAX);
        self
    }

    /// The size of all that was asked for, and is not yet written or applied.
    pub fn memory_bytes(&self) -> u64 {
        self.held_bytes
    }

    /// Runs that have to wait do so in the order of their entries, whichever footer came first.
    pub(super) fn queue_runs(&mut self, runs: Vec<Ask>) {
        let must_wait = !self.queue.is_empty() && !runs.is_empty();
        self.queue.extend(runs);
        if must_wait {
            let order = |ask: &Ask| if let Ask::Run { run, slot, .. } = ask { Some((run.first_hlc, *slot)) } else { None };
            self.queue.make_contiguous().sort_by_key(order);
        }
    }

    /// The next request that may be sent now.
    pub(super) fn take_next(&mut self) -> Option<Ask> {
        let Some(first) = self.queue.front() else { return self.next_log_object() };
        if self.may_read_ahead(first.memory_bytes()) {
            return self.queue.pop_front();
        }
        let is_busy = self.calls.len() > 0
            || self.shards.values().any(|shard| shard.applying.is_some() && shard.opened)
            || self.files.values().any(FileFetch::is_writing);
        // The queue can be long, and awaited runs are near its front. Only the last event before a standstill searches all of it.
        let searched = if is_busy { self.shards.len() + 1 } else { self.queue.len() };
        let place = self.queue.iter().take(searched).position(|ask| self.is_awaited(ask))?;
        let fits = self.held_bytes + self.queue[place].memory_bytes() <= self.held_bytes_max;
        if fits || !is_busy { self.queue.remove(place) } else { None }
    }

    fn may_read_ahead(&self, bytes: u64) -> bool {
        self.held_bytes + bytes <= self.held_bytes_max / 4 * 3
    }

    /// Whether its answer can be used without any other.
    fn is_awaited(&self, ask: &Ask) -> bool {
        match ask {
            Ask::Part { .. } | Ask::Tail { .. } => true,
            Ask::Run { shard, slot, .. } => self.shards.get(shard).is_some_and(|shard| shard.opened && shard.log.is_next_to_apply(*slot)),
        }
    }

    /// Sizes the next reads of a life by an object of `size` bytes. One request brings all needed runs, unless it would be mostly waste.
    pub(super) fn size_tails<'a>(&mut self, life: LifeId, size: u64, needed: impl Iterator<Item = &'a RunSummary> + Clone) {
        let Some(first) = needed.clone().map(|run| run.offset).min() else {
            // A small object wastes nothing, however much is asked for.
            if size > FETCH_TAIL_BYTES {
                self.tail_bytes.remove(&life);
            }
            return;
        };
        let (span, run_bytes) = (size.saturating_sub(first), needed.clone().map(|run| run.length).sum::<u64>());
        let decoded_bytes: u64 = needed.map(|run| (run.last - run.first + 1) * DECODED_ENTRY_BYTES).sum();
        // Half as much again allows for a larger object. The length is also what the budget reserves, so it includes the decoded entries.
        let length = span + span / 2 + decoded_bytes;
        let is_worth_it = span <= 3 * run_bytes && length <= self.held_bytes_max / 4;
        self.tail_bytes.insert(life, if is_worth_it { length.max(FETCH_TAIL_BYTES) } else { FETCH_TAIL_BYTES });
    }

    fn next_log_object(&mut self) -> Option<Ask> {
        let at = log::next_object(self.shards.values().map(|shard| &shard.log))?;
        let length = self.tail_bytes.get(&at.life).copied().unwrap_or(FETCH_TAIL_BYTES);
        if !self.may_read_ahead(length) {
            return None;
        }
        let (mut object, mut slots) = (None, Vec::new());
        for (id, shard) in self.shards.iter_mut().filter(|(_, shard)| shard.log.next_object() == Some(at)) {
            let (same, slot) = shard.log.ask()?;
            object = Some(same);
            slots.push((*id, slot));
        }
        Some(Ask::Tail { object: object?, length, slots })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        limits::PART_BYTES,
        restore::{
            Options, Target,
            fetch::{FetchEffect, FetchEvent},
        },
        store::SimulatedObjects,
        testing::{World, cut, entry},
    };
    use std::collections::{BTreeMap, BTreeSet, VecDeque};

    const BUDGET: u64 = 2 << 20;
    const OBJECTS: u64 = 12;

    /// Each shard has a checkpoint of its first entry, and a run in each object.
    fn world(shards: u64, run_entries: u64, payload_bytes: usize) -> World {
        let (world, payload) = (World::new(&[(1, None)]), "x".repeat(payload_bytes));
        world.put_cluster(1, None, &[1], &Vec::from_iter((0..shards).map(|shard| (shard, None, Vec::new()))));
        for seq in 0..OBJECTS {
            let run = Vec::from_iter((seq * run_entries + 1..=(seq + 1) * run_entries).map(|index| entry(index, index * 1_000, &payload)));
            world.put_log(1, 1, seq, &Vec::from_iter((0..shards).map(|shard| (shard, 0, run.clone()))));
        }
        for shard in 0..shards {
            world.put_checkpoint(1, shard, 0, cut(0, 1));
        }
        world
    }

    /// Restores beside a store that answers the newest request first, and a disk that works only while no request is left. Returns the peak of
    /// the bytes that were read and not applied.
    fn peak_bytes(shards: u64, run_entries: u64, payload_bytes: usize) -> u64 {
        let world = world(shards, run_entries, payload_bytes);
        let plan = world.plan(Target::Latest, Options::default()).0.expect("it is whole");
        let mut applied = BTreeMap::from_iter(plan.shards.iter().map(|shard| (shard.shard, 1_u64)));
        let mut fetch = Fetch::new(&plan, &applied.keys().copied().collect(), &BTreeSet::new(), PART_BYTES).within(BUDGET);
        let (mut events, mut peak) = (VecDeque::from([(FetchEvent::Tick, 0_u64)]), 0);
        while let Some((event, _)) = events.pop_front() {
            for effect in fetch.step(0, event) {
                match effect {
                    FetchEffect::Call(call) => {
                        let response = world.bucket.answer(0, call.request).result.expect("it is there");
                        let bytes = response.size();
                        events.push_front((FetchEvent::Answered { id: call.id, answered: Ok(response) }, bytes));
                    }
                    FetchEffect::WriteFile { object, offset, .. } => events.push_back((FetchEvent::Written { object, offset }, 0)),
                    FetchEffect::FinishFile { object } => events.push_back((FetchEvent::Finished { object }, 0)),
                    FetchEffect::Apply { shard, entries } => {
                        let (count, index) = (entries.len() as u64, entries[entries.len() - 1].index);
                        assert_eq!(applied.insert(shard, index), Some(index - count));
                        events.push_back((FetchEvent::Applied { shard, index }, count * (DECODED_ENTRY_BYTES + payload_bytes as u64)));
                    }
                    FetchEffect::FilesReady { .. } | FetchEffect::ShardReady { .. } | FetchEffect::Failed { .. } => {}
                }
            }
            assert!(events.iter().map(|(_, bytes)| bytes).sum::<u64>() <= fetch.memory_bytes(), "all that is in flight is counted");
            peak = fetch.memory_bytes().max(peak);
        }
        assert!(applied.values().all(|index| *index == OBJECTS * run_entries), "{applied:?}");
        assert_eq!(fetch.memory_bytes(), 0);
        peak
    }

    /// The requests and bytes with which a fetch reads the log of its first shards, among 64. The disk keeps up.
    fn log_reads(world: &World, shards: usize) -> (u64, u64) {
        let plan = world.plan(Target::Latest, Options::default()).0.expect("it is whole");
        let mut fetch = Fetch::of_log(&plan.shards[..shards]).within(8 << 20);
        let (mut events, mut requests, mut bytes) = (VecDeque::from([FetchEvent::Tick]), 0, 0);
        while let Some(event) = events.pop_front() {
            for effect in fetch.step(0, event) {
                if let FetchEffect::Call(call) = effect {
                    let response = world.bucket.answer(0, call.request).result.expect("it is there");
                    (requests, bytes) = (requests + 1, bytes + response.size());
                    events.push_back(FetchEvent::Answered { id: call.id, answered: Ok(response) });
                } else if let FetchEffect::Apply { shard, entries } = effect {
                    events.push_front(FetchEvent::Applied { shard, index: entries[entries.len() - 1].index });
                }
            }
        }
        assert_eq!(fetch.progress().percent(), 100);
        (requests, bytes)
    }

    #[test]
    fn a_busy_log_costs_about_one_request_per_object_unless_little_of_it_is_needed() {
        let (world, objects, payload) = (World::new(&[(1, None)]), 200, "x".repeat(6_000));
        world.put_cluster(1, None, &[1], &Vec::from_iter((0..64).map(|shard| (shard, None, Vec::new()))));
        for seq in 0..objects {
            world.put_log(1, 1, seq, &Vec::from_iter((0..64).map(|shard| (shard, 0, vec![entry(seq + 1, (seq + 1) * 1_000, &payload)]))));
        }
        // A third of each object lies before the shortest tail, and the first 24 are asked for before any answer.
        let (requests, _) = log_reads(&world, 64);
        assert!(requests <= objects + 24 * 24, "{requests} requests");
        let (_, bytes) = log_reads(&world, 1);
        assert!(bytes <= objects * (FETCH_TAIL_BYTES + 7_000), "{bytes} bytes");
    }

    #[test]
    fn a_large_object_without_a_needed_run_ends_long_tails() {
        for (size, expected) in [(1_000, Some(6 << 20)), (4 << 20, None)] {
            let mut fetch = Fetch::empty(PART_BYTES);
            fetch.tail_bytes.insert(LifeId(1), 6 << 20);
            fetch.size_tails(LifeId(1), size, std::iter::empty());
            assert_eq!(fetch.tail_bytes.get(&LifeId(1)).copied(), expected);
        }
    }

    #[test]
    fn a_life_is_not_read_again_for_a_shard_that_moved_to_it() {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1, 2], &[(7, None, Vec::new()), (8, None, Vec::new())]);
        for seq in 0..20 {
            world.put_log(1, 1, seq, &[(7, 0, vec![entry(seq + 1, (seq + 1) * 1_000, "x")])]);
        }
        for seq in 0..5 {
            let run = |index: u64| vec![entry(index, (seq + 21) * 1_000, "x")];
            world.put_log(1, 2, seq, &[(7, 0, run(seq + 21)), (8, 0, run(seq + 1))]);
        }
        assert_eq!(log_reads(&world, 2).0, 25);
    }

    #[test]
    fn a_fetch_ends_and_holds_its_budget_and_one_run_at_most() {
        for (shards, run_entries, payload_bytes) in [(1, 40, 20_000), (1, 12_000, 4), (1, 1, 3 << 20), (64, 1, 20_000), (8, 1, 500_000)] {
            let peak = peak_bytes(shards, run_entries, payload_bytes);
            let run_bytes = run_entries * (payload_bytes as u64 + 2 * DECODED_ENTRY_BYTES);
            assert!(peak <= BUDGET + run_bytes, "{peak} bytes for {shards} shards with entries of {payload_bytes}");
        }
    }
}

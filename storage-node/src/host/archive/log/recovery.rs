//! Gives the survivors of a forced recovery the entries that only the bucket has. Shards that ask together share one reading of the log.

use crate::{
    descriptor::fork_of,
    host::{
        archive::{ArchiveContext, Archiver, object_calls::Requester, split::anticipate},
        mail::message::Task,
        shard::{ArchiveEnd, ReplicaStatus},
    },
};
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::{
    Answered, CallId,
    format::documents::ParentReference,
    read::tail::{Tail, TailReader, TailRequest},
    restore::fetch::{Fetch, FetchEffect, FetchEvent},
    store::ObjectError,
    write::log::Position,
};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};

/// The survivors that wait for the archiver.
#[derive(Default)]
pub(crate) struct Recovering {
    waiting: BTreeSet<ShardId>,
    round: Option<Round>,
}

struct Round {
    attempt: u64,
    /// The shards that have no answer yet, each with the last entry that it was given and has not applied.
    shards: BTreeMap<ShardId, Option<u64>>,
    reader: TailReader,
    /// Once the reader has finished.
    fetch: Option<Fetch>,
}

impl Recovering {
    pub(crate) fn ask(&mut self, shard: ShardId) {
        self.waiting.insert(shard);
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        self.round.as_ref().and_then(|round| round.fetch.as_ref()).map_or(0, Fetch::memory_bytes)
    }

    pub(crate) fn problem(&self) -> Option<&ObjectError> {
        let round = self.round.as_ref()?;
        round.fetch.as_ref().map_or(round.reader.problem(), Fetch::problem)
    }
}

impl Round {
    fn answer<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, failure: Option<&String>) {
        let end = |tail: &Tail| {
            tail.shards.get(&shard).map(|own| ArchiveEnd {
                cut: own.log.cut,
                slots: own.log.slots,
                hole: own.hole.clone(),
                checkpoint: own.checkpoint.clone(),
                cluster: tail.cluster.clone(),
            })
        };
        if self.shards.remove(&shard).is_some() {
            cx.give(shard, Task::ArchiveEnd(Box::new(failure.cloned().map_or_else(|| Ok(self.reader.finished().and_then(end)), Err))));
        }
    }

    fn fail<T>(&mut self, cx: &mut ArchiveContext<'_, T>, reason: &String) {
        self.shards.clone().into_keys().for_each(|shard| self.answer(cx, shard, Some(reason)));
    }

    /// Goes on to the entries, once it is known where they lie.
    fn begin_fetch<T>(&mut self, cx: &mut ArchiveContext<'_, T>, memory_bytes: u64) {
        let Some(mut tail) = self.reader.finished().cloned() else { return };
        if tail.cluster.is_none() && cx.node.identity.is_published {
            return self.fail(cx, &"the bucket does not hold the archive of this cluster: correct its KVObjectStore, or set spec.archive.abandon if the archive is lost".to_owned());
        }
        tail.shards.values_mut().filter(|_| planted(Mistake::RecoveryWithoutTail)).for_each(|shard| shard.log.steps.clear());
        self.fetch = Some(Fetch::of_log(tail.shards.values().map(|shard| &shard.log)).within(memory_bytes));
        self.shards.clone().into_keys().filter(|shard| !tail.shards.contains_key(shard)).for_each(|shard| self.answer(cx, shard, None));
    }
}

impl Archiver {
    /// By the tick: begins a round, or tells the one under way what the survivors have applied.
    pub(crate) fn run_recoveries<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        self.recovering.round.take_if(|round| round.shards.is_empty());
        let Some(round) = &mut self.recovering.round else { return self.begin_recoveries(cx) };
        // One that has stopped or left must not hold up the others.
        let has_applied = |shard, index| cx.shards.status(shard).is_none_or(|replica| replica.is_stopped || replica.applied.index >= index);
        let given =
            round.shards.iter_mut().filter_map(|(shard, given)| Some((*shard, given.take_if(|index| has_applied(*shard, *index))?)));
        let attempt = round.attempt;
        for (shard, index) in given.collect::<Vec<_>>() {
            self.step_tail_fetch(cx, FetchEvent::Applied { shard, index });
        }
        self.step_recoveries(cx, attempt, None);
    }

    fn begin_recoveries<T>(&mut self, cx: &ArchiveContext<'_, T>) {
        let Some(incarnation) = cx.node.incarnation().filter(|_| !self.recovering.waiting.is_empty()) else { return };
        let request = |replica: &ReplicaStatus| TailRequest {
            shard: replica.shard,
            after: Position { index: replica.applied.index, hlc: replica.applied.hlc },
            archived: replica.archive_start(&self.state),
            forks: replica.recoveries().iter().filter_map(fork_of).collect(),
        };
        let shards = std::mem::take(&mut self.recovering.waiting);
        let at = ParentReference { place: self.settings.place.clone(), path: self.settings.layout.clone(), incarnation };
        let reader =
            TailReader::amending(anticipate(cx), at, shards.iter().filter_map(|shard| cx.shards.status(*shard)).map(request).collect());
        let shards = shards.into_iter().map(|shard| (shard, None)).collect();
        self.recovering.round = Some(Round { attempt: self.next_attempt(), shards, reader, fetch: None });
    }

    pub(crate) fn step_recoveries<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, answer: Option<(CallId, Answered)>) {
        let Some(round) = self.recovering.round.as_mut().filter(|round| round.attempt == attempt) else { return };
        if round.fetch.is_some() {
            return self.step_tail_fetch(cx, answer.map_or(FetchEvent::Tick, |(id, answered)| FetchEvent::Answered { id, answered }));
        }
        let calls = round.reader.step(cx.env.now.monotonic_ms, answer);
        round.begin_fetch(cx, self.shares.load_bytes);
        calls.into_iter().for_each(|call| self.call(cx, Requester::Recovery(attempt), call));
    }

    fn step_tail_fetch<T>(&mut self, cx: &mut ArchiveContext<'_, T>, event: FetchEvent) {
        let Some(round) = &mut self.recovering.round else { return };
        let (attempt, mut calls) = (round.attempt, Vec::new());
        for effect in round.fetch.as_mut().map(|fetch| fetch.step(cx.env.now.monotonic_ms, event)).unwrap_or_default() {
            match effect {
                FetchEffect::Call(call) => calls.push(call),
                FetchEffect::Apply { shard, entries } => {
                    round.shards.insert(shard, entries.last().map(|entry| entry.index));
                    cx.give(shard, Task::ArchivedEntries(entries));
                }
                FetchEffect::ShardReady { shard } => round.answer(cx, shard, None),
                FetchEffect::Failed { key, error } => {
                    round.fail(cx, &format!("cannot read {key}: {error}; put the object back, or restore the cluster"))
                }
                FetchEffect::FilesReady { .. } | FetchEffect::WriteFile { .. } | FetchEffect::FinishFile { .. } => {}
            }
        }
        calls.into_iter().for_each(|call| self.call(cx, Requester::Recovery(attempt), call));
    }
}

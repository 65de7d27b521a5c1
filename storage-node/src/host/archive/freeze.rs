//! Tiering on the leader: walks through the keys of each shard move values that nobody used for long into the bucket.
//!
//! ```text
//! schedule ─► a turn: short looks fill a batch ─► gather from old segments ─► upload ─► stubs, in short steps ─► back to the schedule
//!                                                                                       │ the end of the shard:
//!                                          unused segments are detached, old ones removed ◄┘
//! ```
//!
//! - A walk runs in turns of one segment each, so that a long walk does not starve other shards ([`schedule`]). A few turns run at once.
//! - Looks and steps of all walks share one budget of bytes a second ([`pacer`]).
//! - When the store fails, the request is repeated, and later the batch. The walk keeps its position, and nothing else is harmed.
//! - A walk ends with its leader's term. That may leave a segment that no shard knows, which a later walk removes.
//! - A value that was written meanwhile stays where it is.
//! - A cluster that was restored from another path reads that path's segments, and copies what it needs into its own ("adopts" it).
//!
//! This file connects the walks to the host. The modules below it do no I/O and know no host.

mod census;
mod gather;
mod pacer;
mod packed;
mod removal;
mod schedule;
#[cfg(test)]
mod tests;
mod upload;
mod walk;

pub use packed::{Look, Packed, pack};

use super::log::Machine;
use crate::{
    host::{
        Host,
        event::Effect,
        files::FilesWork,
        shard::{
            replica::{Lead, Replica},
            write::maintenance::Upkeep,
        },
    },
    limits,
};
use gather::Reads;
use pacer::{Demand, Pacer};
use packed::Sizes;
use schedule::{Policy, Timetable, longest_overdue};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;
use strata_engine::{
    tablet::Access,
    tier::{Answered, CallId},
};
use strata_node_api::Frozen;
use walk::{Action, Context, Walk};

/// The walks of a node through the shards that it leads.
#[derive(Default)]
pub(in crate::host) struct Freezing {
    shards: BTreeMap<ShardId, LedShard>,
    /// The walks that run now, oldest turn first.
    turns: Vec<Turn>,
    pacer: Pacer,
    /// Set by each tick and by each walk that yields. Many short walks therefore begin one a tick, and long ones follow each other at once.
    may_begin_turn: bool,
    /// The host's turn in which the walks last advanced.
    advanced_in: u64,
}

#[derive(Clone, Copy)]
struct Turn {
    shard: ShardId,
    /// Names the looks and requests of this turn, so that late answers to an earlier one are ignored.
    attempt: u64,
}

/// What the leader of a shard remembers for one term.
struct LedShard {
    term: u64,
    timetable: Timetable,
    /// The unfinished walk, running or waiting for its next turn.
    walk: Option<Walk>,
    /// Segment numbers below this one are taken, even if their rows are not applied yet.
    number_min: u32,
    /// The size of the tablet and of the values in sparse segments, in bytes. It does not shrink during a walk, so that the pace holds.
    workload_bytes: u64,
    last: Outcome,
}

/// The results of the last complete walk.
#[derive(Default)]
struct Outcome {
    frozen: Option<Frozen>,
    /// The segments whose remaining values the next walk moves, and the size of those values in bytes.
    sparse: (BTreeSet<u32>, u64),
    /// What it had to leave undone.
    problem: Option<String>,
}

impl Freezing {
    /// Whether a walk has found that no cold value of a led shard lies under another path.
    pub(in crate::host) fn has_adopted(&self, shard: ShardId) -> bool {
        self.shards.get(&shard).is_some_and(|led| led.timetable.has_adopted())
    }

    fn walk_mut(&mut self, shard: ShardId) -> Option<&mut Walk> {
        self.shards.get_mut(&shard)?.walk.as_mut()
    }

    /// The ranged reads that all walks have under way.
    fn reads(&self) -> Reads {
        self.turns
            .iter()
            .filter_map(|turn| self.shards.get(&turn.shard)?.walk.as_ref())
            .map(Walk::reads)
            .fold(Reads::default(), Reads::plus)
    }

    /// Ends a turn. The walk waits for its next one from `resume_ms` on.
    fn suspend(&mut self, shard: ShardId, resume_ms: u64) {
        self.turns.retain(|turn| turn.shard != shard);
        self.may_begin_turn = true;
        if let Some(led) = self.shards.get_mut(&shard) {
            led.timetable.suspend(resume_ms);
        }
    }

    fn finish(&mut self, shard: ShardId, now_ms: u64) {
        self.turns.retain(|turn| turn.shard != shard);
        let Some(led) = self.shards.get_mut(&shard) else {
            return;
        };
        let Some(walk) = led.walk.take() else { return };
        led.timetable.finish(now_ms, walk.only_adopts(), walk.problem.is_some());
        led.number_min = walk.number_min;
        // This walk only had to find out that nothing is left to adopt, and has counted nothing.
        if walk.only_adopts() && led.timetable.has_adopted() {
            led.last.problem = None;
            return;
        }
        let frozen = Some(walk.census.frozen(led.timetable.age_ms()));
        led.last = Outcome { frozen, sparse: walk.census.sparse(), problem: walk.problem };
    }
}

impl<T> Host<T> {
    /// By the tick: notices new shards, sets the pace, and lets the walks advance.
    pub(in crate::host) fn run_freezing(&mut self) {
        let Some(policy) = self.freezing_policy() else {
            return;
        };
        let now_ms = self.now.monotonic_ms;
        let Some(tier) = &mut self.tier else { return };
        let is_restored = tier.open.as_ref().is_some_and(|open| open.first.parent.is_some());
        let is_added = tier.open.as_ref().is_some_and(|open| open.first.added_at().is_some());
        let (freezing, replicas) = (&mut tier.freezing, &self.replicas);
        freezing.shards.retain(|shard, led| replicas.get(shard).and_then(|replica| serving_term(replica)) == Some(led.term));
        freezing.turns.retain(|turn| freezing.shards.contains_key(&turn.shard));
        // Nothing leaves the volumes before the shard can be restored.
        let archived = replicas.values().filter(|replica| !is_added || replica.is_archived_at_all());
        for (shard, term) in archived.filter_map(|replica| Some((replica.shard, serving_term(replica)?))) {
            let timetable = Timetable::new(now_ms, policy, is_restored);
            let new = || LedShard { term, timetable, walk: None, number_min: 0, workload_bytes: 0, last: Outcome::default() };
            freezing.shards.entry(shard).or_insert_with(new);
        }
        let is_adopting = freezing.shards.values().any(|led| !led.timetable.has_adopted());
        let demand = Demand {
            policy,
            workload_bytes: freezing.shards.values().map(|led| led.workload_bytes).sum(),
            copy_bytes_per_second: is_adopting.then(|| self.copy_bytes_per_second.unwrap_or(limits::COPY_BYTES_PER_SECOND)),
        };
        freezing.pacer.set_rate(demand.bytes_per_second());
        freezing.may_begin_turn = true;
        self.advance_walks(policy);
    }

    /// At the end of each turn of the host: lets the walks advance, once.
    pub(in crate::host) fn continue_freezing(&mut self) {
        let has_work = |freezing: &Freezing| (freezing.may_begin_turn || !freezing.turns.is_empty()) && freezing.advanced_in != self.turns;
        if self.tier.as_ref().is_some_and(|tier| has_work(&tier.freezing))
            && let Some(policy) = self.freezing_policy()
        {
            self.advance_walks(policy);
        }
    }

    /// None where this node has nothing to walk for, or must not change its shards.
    fn freezing_policy(&self) -> Option<Policy> {
        let tier = self.tier.as_ref()?;
        let (is_restored, cold_after_ms) = (tier.open.as_ref()?.first.parent.is_some(), tier.settings.cold_after_ms);
        let may_walk = self.may_write_objects() && !self.is_behind() && self.knows_time();
        let is_nearly_full = self.has_less_than(self.disk.total_bytes / 100 * limits::NEARLY_FULL_PERCENT_FREE);
        (may_walk && (is_restored || cold_after_ms.is_some())).then_some(Policy { cold_after_ms, is_nearly_full })
    }

    /// Older turns use the budget first. Another turn begins only with what they leave.
    fn advance_walks(&mut self, policy: Policy) {
        let Some(freezing) = self.tier.as_mut().map(|tier| &mut tier.freezing) else {
            return;
        };
        freezing.advanced_in = self.turns;
        freezing.pacer.refill(self.now.monotonic_ms);
        freezing.turns.clone().into_iter().for_each(|turn| self.advance_walk(turn));
        if let Some(turn) = self.begin_turn(policy) {
            self.advance_walk(turn);
        }
    }

    fn begin_turn(&mut self, policy: Policy) -> Option<Turn> {
        let (now_ms, tier) = (self.now.monotonic_ms, self.tier.as_mut()?);
        let freezing = &mut tier.freezing;
        if freezing.turns.len() >= limits::FREEZE_TURNS_MAX || !freezing.pacer.has_budget() || !std::mem::take(&mut freezing.may_begin_turn)
        {
            return None;
        }
        let waiting = freezing.shards.iter().filter(|(shard, _)| freezing.turns.iter().all(|turn| turn.shard != **shard));
        let shard = longest_overdue(waiting.map(|(shard, led)| (*shard, &led.timetable)), policy, now_ms)?;
        let led = freezing.shards.get_mut(&shard)?;
        let workload_bytes = self.replicas.get(&shard)?.tablet.as_ref()?.file_bytes() + led.last.sparse.1;
        led.workload_bytes = if led.walk.is_some() { led.workload_bytes.max(workload_bytes) } else { workload_bytes };
        let walk =
            led.walk.get_or_insert_with(|| Walk::new(led.timetable.begin(policy, now_ms), led.last.sparse.0.clone(), led.number_min));
        walk.begin_turn(now_ms);
        let turn = Turn { shard, attempt: tier.next_attempt() };
        tier.freezing.turns.push(turn);
        Some(turn)
    }

    /// Does what a walk asks for, until it has to wait.
    fn advance_walk(&mut self, Turn { shard, attempt }: Turn) {
        let now_ms = self.now.monotonic_ms;
        while let Some(action) = self.poll_walk(shard) {
            let Some(freezing) = self.tier.as_mut().map(|tier| &mut tier.freezing) else {
                return;
            };
            match action {
                Action::Call(call) => self.call(Machine::Freeze(attempt), call),
                Action::Look(look) => return self.begin_look(shard, attempt, look),
                Action::Propose(step) => return self.propose_step(shard, &step),
                Action::Yield => return freezing.suspend(shard, now_ms),
                Action::GiveUp => {
                    return freezing.suspend(shard, now_ms + limits::FREEZE_RESUME_MILLIS);
                }
                Action::Finish => return freezing.finish(shard, now_ms),
            }
        }
    }

    fn poll_walk(&mut self, shard: ShardId) -> Option<Action> {
        let unix_ms = self.now_ms();
        let (tier, replica) = (self.tier.as_mut()?, self.replicas.get(&shard)?);
        let (open, reads) = (tier.open.as_ref()?, tier.freezing.reads());
        // The next tick forgets the walk of a term that has ended.
        let led = tier.freezing.shards.get_mut(&shard).filter(|led| serving_term(replica) == Some(led.term))?;
        led.walk.as_mut()?.poll(&mut Context {
            shard,
            incarnation: open.first.incarnation,
            place: &tier.settings.place,
            layout: &tier.settings.layout,
            sizes: Sizes::of(tier.settings.part_bytes),
            horizon: &open.retaining.horizon,
            archived: replica.archived.hlc,
            applied: replica.applied.index,
            now_ms: self.now.monotonic_ms,
            unix_ms,
            reads,
            pacer: &mut tier.freezing.pacer,
            rng: &mut self.draws,
        })
    }

    fn begin_look(&mut self, shard: ShardId, attempt: u64, search: Box<Look>) {
        let Some(tablet) = self.replicas.get(&shard).and_then(|replica| replica.tablet.clone()) else {
            return;
        };
        match tablet.moment(Access::Sequential) {
            Ok(moment) => self.effects.push(Effect::Files(FilesWork::Pack { shard, attempt, moment, search })),
            Err(error) => self.on_packed(shard, attempt, Err(error.to_string())),
        }
    }

    /// A look has ended.
    pub(in crate::host) fn on_packed(&mut self, shard: ShardId, attempt: u64, result: Result<Packed, String>) {
        let Some(freezing) = self.tier.as_mut().map(|tier| &mut tier.freezing) else {
            return;
        };
        let is_current = freezing.turns.iter().any(|turn| turn.attempt == attempt);
        let Some(LedShard { walk: Some(walk), timetable, .. }) = freezing.shards.get_mut(&shard).filter(|_| is_current) else {
            return;
        };
        walk.on_packed(result, &mut freezing.pacer);
        if walk.has_nothing_to_adopt() {
            timetable.set_adopted();
        }
    }

    /// The store answered a request of a walk.
    pub(in crate::host) fn on_segment(&mut self, attempt: u64, id: CallId, answered: Answered) {
        let Some(tier) = &mut self.tier else { return };
        let Some(shard) = tier.freezing.turns.iter().find(|turn| turn.attempt == attempt).map(|turn| turn.shard) else {
            return;
        };
        if let Some(walk) = tier.freezing.walk_mut(shard) {
            walk.on_answered(id, answered, (shard, &tier.settings.layout), self.now.monotonic_ms);
        }
    }

    /// Where the shard cannot take the step now, the walk asks for it again.
    fn propose_step(&mut self, shard: ShardId, step: &Upkeep) {
        let Some(mut replica) = self.replicas.remove(&shard) else {
            return;
        };
        let kept = self.keep_up(&mut replica, step);
        let index = replica.last_place.map_or(0, |place| place.index);
        self.replicas.insert(shard, replica);
        self.touch(shard);
        if let Some(kept) = kept
            && let Some(freezing) = self.tier.as_mut().map(|tier| &mut tier.freezing)
            && let Some(walk) = freezing.shards.get_mut(&shard).and_then(|led| led.walk.as_mut())
        {
            walk.on_proposed(kept, index, &mut freezing.pacer);
        }
    }

    /// After which time the values of a shard are old, in milliseconds, where they move at all.
    pub(in crate::host) fn cold_after_ms(&self, shard: ShardId) -> Option<u64> {
        let tier = self.tier.as_ref()?;
        let wished_ms = tier.settings.cold_after_ms?;
        Some(tier.freezing.shards.get(&shard).map_or(wished_ms, |led| led.timetable.age_ms()))
    }

    /// Why values of a shard that this node leads do not move into the bucket.
    pub(in crate::host) fn freezing_problem(&self) -> Option<&str> {
        let is_led = |shard: &ShardId| self.replicas.get(shard).is_some_and(|replica| serving_term(replica).is_some());
        let mut shards = self.tier.as_ref()?.freezing.shards.iter().filter(|(shard, _)| is_led(shard));
        shards.find_map(|(_, led)| led.walk.as_ref().and_then(|walk| walk.failure.as_deref()).or(led.last.problem.as_deref()))
    }

    /// What of a led shard lay in the bucket when it was last looked through.
    pub(in crate::host) fn report_frozen(&self, replica: &Replica<T>) -> Option<Frozen> {
        let frozen = self.tier.as_ref()?.freezing.shards.get(&replica.shard)?.last.frozen;
        frozen.filter(|_| replica.is_serving())
    }
}

/// In which term a replica may move values into the bucket, if it may.
fn serving_term<T>(replica: &Replica<T>) -> Option<u64> {
    match replica.lead {
        // Volumes that were rolled back freeze nothing: what the archive has is newer.
        Lead::Serving(term) if replica.stopped.is_none() && replica.compared_ends > 0 && replica.attachment().is_none() => Some(term),
        _ => None,
    }
}

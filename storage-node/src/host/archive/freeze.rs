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
//! - Without tiering, walks go on to free the segments that exist.
//! - A value that was written meanwhile stays where it is.
//! - A cluster that was restored from another path reads that path's segments, and copies what it needs into its own ("adopts" it).
//!   The child of a split does the same with its parent's segments. Values that cannot be read stay where they are ([`unreadable`]).
//!
//! This file connects the walks to the archiver. The modules below it do no I/O.

mod census;
mod gather;
mod pacer;
mod packed;
mod removal;
mod schedule;
#[cfg(test)]
mod tests;
mod unreadable;
mod upload;
mod walk;

pub use packed::{Look, Packed, pack};

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
    object_calls::Requester,
};
use crate::{
    host::{
        Effect, FilesWork,
        mail::message::Proposal,
        shard::{Kept, Maintenance, ReplicaStatus},
    },
    limits,
};
use gather::Reads;
use pacer::{Demand, Pacer};
use packed::Sizes;
use schedule::{Policy, Timetable, longest_overdue};
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::{Answered, CallId};
use strata_base::{FeatureLevel, ShardId};
use strata_engine::tablet::Access;
use strata_node_api::{Frozen, SplitWork};
use unreadable::Unreadable;
use walk::{Action, Context, Walk};

/// The walks of a node through the shards that it leads.
#[derive(Default)]
pub(crate) struct Freezing {
    shards: BTreeMap<ShardId, LedShard>,
    /// The walks that run now, oldest turn first.
    turns: Vec<Turn>,
    pacer: Pacer,
    /// Set by each tick and by each walk that yields. Many short walks therefore begin one a tick, and long ones follow each other at once.
    may_begin_turn: bool,
    /// The archiver's turn in which the walks last advanced.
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
    /// Names the last step that was given to the shard.
    step_attempt: u64,
    /// The unfinished walk, running or waiting for its next turn.
    walk: Option<Walk>,
    /// Segment numbers below this one are taken, even if their rows are not applied yet.
    number_min: u32,
    /// The size of the tablet and of the values in sparse segments, in bytes. It does not shrink during a walk, so that the pace holds.
    workload_bytes: u64,
    last: Outcome,
    /// The applied index and the monotonic time at which the shard was first seen to borrow no segment.
    adopted: Option<(u64, u64)>,
    /// Whether it is a half of a split, which does not wait for the store of a source.
    was_split: bool,
    /// How long its adoption waits for unreadable values, in milliseconds.
    patience_ms: u64,
}

/// The results of the last complete walk.
#[derive(Default)]
struct Outcome {
    frozen: Option<Frozen>,
    /// The segments whose remaining values the next walk moves, and the size of those values in bytes.
    sparse: (BTreeSet<u32>, u64),
    /// What it had to leave undone.
    problem: Option<String>,
    unreadable: Unreadable,
}

impl Freezing {
    /// Whether a walk has found that no readable cold value of a led shard lies under another path. The same walk has counted the unreadable
    /// ones in [`Frozen::elsewhere_bytes`], by which the operator goes on holding the source.
    pub(super) fn has_adopted(&self, shard: ShardId) -> bool {
        self.shards.get(&shard).is_some_and(|led| led.timetable.has_adopted())
    }

    /// Whether that is archived, too, and long enough ago.
    pub(super) fn is_independent(&self, replica: &ReplicaStatus, now_ms: u64) -> bool {
        let adopted = self.shards.get(&replica.shard).and_then(|led| led.adopted);
        adopted.is_some_and(|(index, since_ms)| index <= replica.archived.index && since_ms + limits::INDEPENDENCE_MARGIN_MILLIS <= now_ms)
    }

    fn walk_mut(&mut self, shard: ShardId) -> Option<&mut Walk> {
        self.shards.get_mut(&shard)?.walk.as_mut()
    }

    fn running(&self) -> impl Iterator<Item = &Walk> {
        self.turns.iter().filter_map(|turn| self.shards.get(&turn.shard)?.walk.as_ref())
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        self.running().map(Walk::memory_bytes).sum()
    }

    /// The ranged reads that all walks have under way.
    fn reads(&self) -> Reads {
        self.running().map(Walk::reads).fold(Reads::default(), Reads::plus)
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
            (led.last.problem, led.last.unreadable) = (None, Unreadable::default());
            return;
        }
        // A source that does not answer may well have the values, and a backup should not be made without them.
        let has_failed = !led.was_split && walk.census.unreadable.has_failed;
        led.timetable.note_stall(walk.is_stalled, has_failed, now_ms);
        if walk.has_pinned && !has_failed && led.timetable.has_waited(led.patience_ms, now_ms) {
            led.timetable.set_adopted();
        }
        let frozen = (!walk.only_removes()).then(|| walk.census.frozen(led.timetable.age_ms()));
        led.last = Outcome { frozen, sparse: walk.census.sparse(), problem: walk.problem, unreadable: walk.census.unreadable };
    }
}

impl Archiver {
    /// By the tick: notices new shards, sets the pace, and lets the walks advance.
    pub(super) fn run_freezing<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let Some(policy) = self.freezing_policy(&cx.view()) else {
            return;
        };
        let now_ms = cx.env.now.monotonic_ms;
        let is_restored = self.open.as_ref().is_some_and(|open| open.may_have_source());
        let is_added = self.open.as_ref().is_some_and(|open| open.first.added_at().is_some());
        let freezing = &mut self.freezing;
        freezing
            .shards
            .retain(|shard, led| cx.shards.status(*shard).and_then(|replica| serving_term(replica, &self.compared)) == Some(led.term));
        freezing.turns.retain(|turn| freezing.shards.contains_key(&turn.shard));
        // Nothing leaves the volumes before the shard can be restored.
        let archived = cx.shards.statuses().filter(|replica| !is_added || replica.is_archived_at_all());
        for (replica, term) in archived.filter_map(|replica| Some((replica, serving_term(replica, &self.compared)?))) {
            let timetable = Timetable::new(now_ms, policy, is_restored || replica.unfinished_birth(cx.node.routes.catalog()).is_some());
            let new = || LedShard {
                term,
                timetable,
                step_attempt: 0,
                walk: None,
                number_min: 0,
                workload_bytes: 0,
                last: Outcome::default(),
                adopted: None,
                was_split: replica.last_split().is_some(),
                patience_ms: limits::SPLIT_PATIENCE_MILLIS,
            };
            let led = freezing.shards.entry(replica.shard).or_insert_with(new);
            if led.timetable.has_adopted() {
                led.adopted.get_or_insert((replica.applied.index, now_ms));
            }
        }
        self.state.cold_ages_ms = freezing.shards.iter().map(|(shard, led)| (*shard, led.timetable.age_ms())).collect();
        let is_adopting = freezing.shards.values().any(|led| !led.timetable.has_adopted());
        let demand = Demand {
            policy,
            workload_bytes: freezing.shards.values().map(|led| led.workload_bytes).sum(),
            copy_bytes_per_second: is_adopting.then(|| cx.node.copy_bytes_per_second.unwrap_or(limits::COPY_BYTES_PER_SECOND)),
        };
        freezing.pacer.set_rate(demand.bytes_per_second());
        freezing.may_begin_turn = true;
        self.advance_walks(cx, policy);
    }

    /// At the end of each turn of the archiver: lets the walks advance, once.
    pub(super) fn continue_freezing<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let has_work =
            |freezing: &Freezing| (freezing.may_begin_turn || !freezing.turns.is_empty()) && freezing.advanced_in != cx.env.turns;
        if has_work(&self.freezing)
            && let Some(policy) = self.freezing_policy(&cx.view())
        {
            self.advance_walks(cx, policy);
        }
    }

    /// None where this node must not change its shards.
    fn freezing_policy<T>(&self, cx: &ArchiveView<'_, T>) -> Option<Policy> {
        let cold_after_ms = self.settings.cold_after_ms;
        let may_walk = self.may_write_objects() && !self.state.is_behind() && cx.node.knows_time();
        let is_nearly_full = cx.node.has_less_than(cx.node.disk.total_bytes / 100 * limits::NEARLY_FULL_PERCENT_FREE);
        may_walk.then_some(Policy { cold_after_ms, is_nearly_full })
    }

    /// Older turns use the budget first. Another turn begins only with what they leave.
    fn advance_walks<T>(&mut self, cx: &mut ArchiveContext<'_, T>, policy: Policy) {
        let freezing = &mut self.freezing;
        freezing.advanced_in = cx.env.turns;
        freezing.pacer.refill(cx.env.now.monotonic_ms);
        freezing.turns.clone().into_iter().for_each(|turn| self.advance_walk(cx, turn));
        if let Some(turn) = self.begin_turn(cx, policy) {
            self.advance_walk(cx, turn);
        }
    }

    fn begin_turn<T>(&mut self, cx: &mut ArchiveContext<'_, T>, policy: Policy) -> Option<Turn> {
        let now_ms = cx.env.now.monotonic_ms;
        let freezing = &mut self.freezing;
        let turns_max = Sizes::of(self.settings.part_bytes, self.shares.tiering_bytes).turns;
        if freezing.turns.len() >= turns_max || !freezing.pacer.has_budget() || !std::mem::take(&mut freezing.may_begin_turn) {
            return None;
        }
        let waiting = freezing.shards.iter().filter(|(shard, _)| freezing.turns.iter().all(|turn| turn.shard != **shard));
        let shard = longest_overdue(waiting.map(|(shard, led)| (*shard, &led.timetable)), policy, now_ms)?;
        let led = freezing.shards.get_mut(&shard)?;
        let workload_bytes = cx.shards.status(shard)?.tablet()?.file_bytes() + led.last.sparse.1;
        led.workload_bytes = if led.walk.is_some() { led.workload_bytes.max(workload_bytes) } else { workload_bytes };
        let walk =
            led.walk.get_or_insert_with(|| Walk::new(led.timetable.begin(policy, now_ms), led.last.sparse.0.clone(), led.number_min));
        walk.begin_turn(now_ms);
        self.state.cold_ages_ms.insert(shard, led.timetable.age_ms());
        let turn = Turn { shard, attempt: self.next_attempt() };
        self.freezing.turns.push(turn);
        Some(turn)
    }

    /// Does what a walk asks for, until it has to wait.
    fn advance_walk<T>(&mut self, cx: &mut ArchiveContext<'_, T>, Turn { shard, attempt }: Turn) {
        let now_ms = cx.env.now.monotonic_ms;
        while let Some(action) = self.poll_walk(cx, shard) {
            let freezing = &mut self.freezing;
            match action {
                Action::Call(call) => self.call(cx, Requester::Freeze(attempt), call),
                Action::Look(look) => return self.begin_look(cx, shard, attempt, look),
                Action::Propose(step) => return self.propose_step(cx, shard, step),
                Action::Yield => return freezing.suspend(shard, now_ms),
                Action::GiveUp => {
                    return freezing.suspend(shard, now_ms + limits::FREEZE_RESUME_MILLIS);
                }
                Action::Finish => return freezing.finish(shard, now_ms),
            }
        }
    }

    fn poll_walk<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId) -> Option<Action> {
        let unix_ms = cx.env.now_ms;
        let replica = cx.shards.status(shard)?;
        let (open, reads) = (self.open.as_ref()?, self.freezing.reads());
        // The next tick forgets the walk of a term that has ended.
        let led = self.freezing.shards.get_mut(&shard).filter(|led| serving_term(replica, &self.compared) == Some(led.term))?;
        led.walk.as_mut()?.poll(&mut Context {
            shard,
            incarnation: open.first.incarnation,
            place: &self.settings.place,
            layout: &self.settings.layout,
            sizes: Sizes::of(self.settings.part_bytes, self.shares.tiering_bytes),
            horizon: &open.retaining.horizon,
            archived: replica.archived.hlc,
            has_pins: cx.node.routes.catalog().feature_level >= FeatureLevel::SEGMENT_PINS,
            has_waited: led.timetable.has_waited(led.patience_ms, cx.env.now.monotonic_ms),
            now_ms: cx.env.now.monotonic_ms,
            unix_ms,
            reads,
            pacer: &mut self.freezing.pacer,
            rng: &mut cx.env.rng,
        })
    }

    fn begin_look<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, attempt: u64, search: Box<Look>) {
        let Some(tablet) = cx.shards.status(shard).and_then(ReplicaStatus::tablet) else {
            return;
        };
        match tablet.moment(Access::Sequential) {
            Ok(moment) => cx.env.effects.push(Effect::Files(FilesWork::Pack { shard, attempt, moment, search })),
            Err(error) => self.on_packed(shard, attempt, Err(error.to_string())),
        }
    }

    /// A look has ended.
    pub(super) fn on_packed(&mut self, shard: ShardId, attempt: u64, result: Result<Packed, String>) {
        let freezing = &mut self.freezing;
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
    pub(super) fn on_segment<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, id: CallId, answered: Answered) {
        let Some(shard) = self.freezing.turns.iter().find(|turn| turn.attempt == attempt).map(|turn| turn.shard) else {
            return;
        };
        if let Some(walk) = self.freezing.walk_mut(shard) {
            walk.on_answered(id, answered, &self.settings.layout, cx.env.now.monotonic_ms);
        }
    }

    fn propose_step<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, step: Maintenance) {
        let attempt = self.next_attempt();
        if let Some(led) = self.freezing.shards.get_mut(&shard) {
            led.step_attempt = attempt;
            cx.propose(shard, Proposal::Step { attempt, step });
        }
    }

    /// A step is applied.
    pub(super) fn on_stepped(&mut self, shard: ShardId, attempt: u64, kept: Kept) {
        let led = self.freezing.shards.get_mut(&shard).filter(|led| led.step_attempt == attempt);
        if let Some(walk) = led.and_then(|led| led.walk.as_mut()) {
            walk.on_stepped(kept, &mut self.freezing.pacer);
        }
    }

    /// Why values of a shard that this node leads do not move into the bucket.
    pub(crate) fn freezing_problem<T>(&self, cx: &ArchiveView<'_, T>) -> Option<&str> {
        let is_led = |shard: &ShardId| cx.shards.status(*shard).is_some_and(|replica| serving_term(replica, &self.compared).is_some());
        let mut shards = self.freezing.shards.iter().filter(|(shard, _)| is_led(shard));
        shards.find_map(|(_, led)| led.walk.as_ref().and_then(|walk| walk.failure.as_deref()).or(led.last.problem.as_deref()))
    }

    /// Names cold values that a walk could not read, of the first led shard that has any.
    pub(super) fn unreadable_problem<T>(&self, cx: &ArchiveView<'_, T>) -> Option<String> {
        self.freezing.shards.iter().find_map(|(shard, led)| {
            let id = cx.shards.status(*shard).filter(|replica| replica.is_serving())?.descriptor.as_ref()?.table;
            let table = cx.node.routes.catalog().table(id).map_or("default", |table| table.name.as_str());
            led.last.unreadable.problem(table, *shard).or_else(|| led.walk.as_ref()?.census.unreadable.problem(table, *shard))
        })
    }

    /// What of a led shard lay in the bucket when it was last looked through.
    pub(super) fn report_frozen(&self, replica: &ReplicaStatus) -> Option<Frozen> {
        let frozen = self.freezing.shards.get(&replica.shard)?.last.frozen;
        frozen.filter(|_| replica.is_serving())
    }
}

/// In which term a replica may move values into the bucket, if it may.
fn serving_term(replica: &ReplicaStatus, compared: &BTreeMap<ShardId, u64>) -> Option<u64> {
    // Volumes that were rolled back freeze nothing: what the archive has is newer.
    replica
        .serving_term()
        .filter(|_| compared.contains_key(&replica.shard) && !replica.lacks_files && replica.split_work != Some(SplitWork::Trimming))
}

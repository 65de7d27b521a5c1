//! Tiering on the leader: walks through the keys of each shard move values that nobody used for long into the bucket.
//!
//! ```text
//! a new leader ─► census ─► walk ─► census ─► a pause ─► walk ─► census …
//!
//! a turn of a walk:  short looks fill a batch ─► gather from old segments ─► make slabs ─► upload ─► stubs and summaries, in short steps
//! a census:          count one snapshot ─► unused segments are detached ─► old ones are removed
//! ```
//!
//! - A walk runs in turns of one segment each, so that a long walk does not starve other shards ([`schedule`]). A few turns run at once.
//! - Looks and steps of all walks share one budget of bytes a second ([`pacer`]).
//! - When the store fails, the request is repeated, and later the batch. The walk keeps its position, and nothing else is harmed.
//! - A job ends with its leader's term, and the next leader's walk begins at a random place. That may leave a segment that no shard knows, which
//!   a later census removes.
//! - Only a [`census`] frees segments. A node counts one shard at a time, and rests in between unless its disk or an adoption cannot wait.
//! - Without tiering, both jobs go on to free the segments that exist.
//! - A value that was written meanwhile stays where it is.
//! - A cluster that was restored from another path reads that path's segments, and copies what it needs into its own ("adopts" it).
//!   The child of a split does the same with its parent's segments. Values that cannot be read stay where they are ([`unreadable`]).
//!
//! This file connects the jobs to the archiver. The modules below it do no I/O.

mod census;
mod gather;
mod job;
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
use census::CensusJob;
use gather::Reads;
use job::{Action, Context, Job};
use pacer::{Demand, Pacer};
use packed::Sizes;
use schedule::{Policy, Timetable, longest_overdue};
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::{Answered, CallId};
use strata_base::{FeatureLevel, ShardId};
use strata_engine::tablet::{Access, TabletMoment};
use strata_kv::upkeep::tiering::{self, Census};
use strata_node_api::{Frozen, SplitWork};
use unreadable::Unreadable;
use walk::Walk;

/// The walks of a node through the shards that it leads.
#[derive(Default)]
pub(crate) struct Freezing {
    shards: BTreeMap<ShardId, LedShard>,
    /// The jobs that run now, oldest turn first.
    turns: Vec<Turn>,
    pacer: Pacer,
    /// Set by each tick and by each walk that yields. Many short walks therefore begin one a tick, and long ones follow each other at once.
    may_begin_turn: bool,
    /// The archiver's turn in which the walks last advanced.
    advanced_in: u64,
    /// The end of the rest after the last count, in monotonic milliseconds.
    rests_until_ms: u64,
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
    /// The unfinished job, running or waiting for its next turn.
    job: Option<Job>,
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

/// The results of the last census, and of the walk before it.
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
    /// Whether a walk has found that no readable cold value of a led shard lies under another path. Its census has counted the unreadable
    /// ones in [`Frozen::elsewhere_bytes`], by which the operator goes on holding the source.
    pub(super) fn has_adopted(&self, shard: ShardId) -> bool {
        self.shards.get(&shard).is_some_and(|led| led.timetable.has_adopted())
    }

    /// Whether that is archived, too.
    pub(super) fn has_archived_adoption(&self, replica: &ReplicaStatus) -> bool {
        self.shards.get(&replica.shard).and_then(|led| led.adopted).is_some_and(|(index, _)| index <= replica.archived.index)
    }

    /// Whether it was archived long enough ago.
    pub(super) fn is_independent(&self, replica: &ReplicaStatus, now_ms: u64) -> bool {
        let adopted = self.shards.get(&replica.shard).and_then(|led| led.adopted);
        self.has_archived_adoption(replica) && adopted.is_some_and(|(_, since_ms)| since_ms + limits::INDEPENDENCE_MARGIN_MILLIS <= now_ms)
    }

    /// The shard of a turn, unless that is over.
    fn of_turn(&mut self, attempt: u64) -> Option<(&mut LedShard, &mut Pacer)> {
        let turn = self.turns.iter().find(|turn| turn.attempt == attempt)?;
        Some((self.shards.get_mut(&turn.shard)?, &mut self.pacer))
    }

    fn jobs(&self) -> impl Iterator<Item = &Job> {
        self.turns.iter().filter_map(|turn| self.shards.get(&turn.shard)?.job.as_ref())
    }

    fn running(&self) -> impl Iterator<Item = &Walk> {
        self.jobs().filter_map(|job| if let Job::Walk(walk) = job { Some(&**walk) } else { None })
    }

    /// The shard whose turn is next, if any is due.
    fn next_shard(&self, policy: Policy, turns_max: usize, now_ms: u64) -> Option<ShardId> {
        let is_counting = self.jobs().any(|job| matches!(job, Job::Census(census) if census.counting_since_ms().is_some()));
        let has_rested = now_ms >= self.rests_until_ms || (policy.is_nearly_full && policy.cold_after_ms.is_some());
        // A walk keeps the rows of its steps between its turns.
        let may_fill = self.shards.values().filter(|led| led.memory_bytes() > 0).count() < turns_max;
        let is_ready = |led: &LedShard| match &led.job {
            Some(Job::Census(census)) if census.is_waiting() => !is_counting && (has_rested || !led.timetable.has_adopted()),
            Some(Job::Census(_)) => true,
            _ => may_fill || led.memory_bytes() > 0,
        };
        let waiting = self.shards.iter().filter(|(shard, led)| self.turns.iter().all(|turn| turn.shard != **shard) && is_ready(led));
        longest_overdue(waiting.map(|(shard, led)| (*shard, &led.timetable)), policy, now_ms)
    }

    pub(super) fn memory_bytes(&self) -> u64 {
        self.shards.values().map(LedShard::memory_bytes).sum()
    }

    /// The ranged reads that all walks have under way.
    fn reads(&self) -> Reads {
        self.running().map(Walk::reads).fold(Reads::default(), Reads::plus)
    }

    /// Ends a turn. The job waits for its next one from `resume_ms` on.
    fn suspend(&mut self, shard: ShardId, resume_ms: u64) {
        self.turns.retain(|turn| turn.shard != shard);
        self.may_begin_turn = true;
        if let Some(led) = self.shards.get_mut(&shard) {
            led.timetable.suspend(resume_ms);
        }
    }

    fn finish(&mut self, shard: ShardId, policy: Policy, now_ms: u64) {
        self.turns.retain(|turn| turn.shard != shard);
        let Some(led) = self.shards.get_mut(&shard) else {
            return;
        };
        match led.job.take() {
            Some(Job::Walk(walk)) => led.end_walk(*walk, now_ms),
            Some(Job::Census(census)) => led.end_census(*census, policy, now_ms),
            None => {}
        }
        self.may_begin_turn |= led.job.is_some();
    }
}

impl LedShard {
    fn memory_bytes(&self) -> u64 {
        if let Some(Job::Walk(walk)) = &self.job { walk.memory_bytes() } else { 0 }
    }

    fn end_walk(&mut self, walk: Walk, now_ms: u64) {
        self.number_min = walk.number_min;
        // This walk only had to find out that nothing is left to adopt. Now the shard begins like any other.
        if walk.walked.only_adopted && self.timetable.has_adopted() {
            (self.last.problem, self.last.unreadable) = (None, Unreadable::default());
            self.timetable.await_walk();
            self.job = Some(Job::Census(Box::default()));
        } else {
            self.timetable.suspend(now_ms);
            self.job = Some(Job::Census(Box::new(CensusJob::after(walk.walked))));
        }
    }

    fn end_census(&mut self, job: CensusJob, policy: Policy, now_ms: u64) {
        let has_figures = job.census.attached().next().is_some() || (job.walked.is_some() && policy.cold_after_ms.is_some());
        let frozen = has_figures.then(|| job.frozen(self.timetable.age_ms()));
        self.timetable.await_walk();
        if let Some(walked) = &job.walked {
            self.timetable.finish(now_ms, walked.only_adopted, job.problem.is_some());
            // A source that does not answer may well have the values, and a backup should not be made without them.
            let has_failed = !self.was_split && walked.unreadable.has_failed;
            self.timetable.note_stall(job.is_stalled, has_failed, now_ms);
            if job.has_pinned && !has_failed && self.timetable.has_waited(self.patience_ms, now_ms) {
                self.timetable.set_adopted();
            }
        }
        self.last =
            Outcome { frozen, sparse: job.census.sparse(), problem: job.problem, unreadable: job.walked.unwrap_or_default().unreadable };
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
            let may_borrow =
                is_restored || cx.node.is_seeded(replica.shard) || replica.unfinished_birth(cx.node.routes.catalog()).is_some();
            let timetable = Timetable::new(now_ms, policy, may_borrow);
            let new = || LedShard {
                term,
                timetable: timetable.with_jitter(policy, &mut cx.env.rng),
                step_attempt: 0,
                // An adoption cannot wait for a census.
                job: timetable.has_adopted().then(|| Job::Census(Box::default())),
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
        may_walk.then_some(Policy { cold_after_ms, is_nearly_full: cx.node.is_nearly_full() })
    }

    /// Older turns use the budget first. Another turn begins only with what they leave.
    fn advance_walks<T>(&mut self, cx: &mut ArchiveContext<'_, T>, policy: Policy) {
        let freezing = &mut self.freezing;
        freezing.advanced_in = cx.env.turns;
        freezing.pacer.refill(cx.env.now.monotonic_ms);
        freezing.turns.clone().into_iter().for_each(|turn| self.advance_job(cx, turn, policy));
        if let Some(turn) = self.begin_turn(cx, policy) {
            self.advance_job(cx, turn, policy);
        }
    }

    fn begin_turn<T>(&mut self, cx: &mut ArchiveContext<'_, T>, policy: Policy) -> Option<Turn> {
        let now_ms = cx.env.now.monotonic_ms;
        let freezing = &mut self.freezing;
        let turns_max = Sizes::of(self.settings.part_bytes, self.shares.tiering_bytes).turns;
        if freezing.turns.len() >= turns_max || !freezing.pacer.has_budget() || !std::mem::take(&mut freezing.may_begin_turn) {
            return None;
        }
        let shard = freezing.next_shard(policy, turns_max, now_ms)?;
        let (led, replica) = (freezing.shards.get_mut(&shard)?, cx.shards.status(shard)?);
        let file_bytes = replica.tablet()?.file_bytes();
        // A small row costs about twice its size on the disk, and any slab may be rewritten.
        let slabs = self.settings.slabs_of(cx.node.routes.catalog(), replica.descriptor.as_ref()?.table);
        let of_slabs = slabs.map_or(0, |_| file_bytes + led.last.frozen.map_or(0, |frozen| frozen.bytes));
        let workload_bytes = file_bytes + led.last.sparse.1 + of_slabs;
        led.workload_bytes = if led.job.is_some() { led.workload_bytes.max(workload_bytes) } else { workload_bytes };
        if led.job.is_none() {
            let stored = replica.tablet()?.sample_key(cx.env.rng.u64(..));
            let start = tiering::random_start(replica.descriptor.as_ref()?.slots, &replica.applied.counts, stored, || cx.env.rng.u64(..));
            let walk = Walk::new(led.timetable.begin(policy, now_ms), start, led.last.sparse.0.clone(), led.number_min);
            led.job = Some(Job::Walk(Box::new(walk)));
        }
        led.job.as_mut()?.begin_turn(now_ms);
        self.state.cold_ages_ms.insert(shard, led.timetable.age_ms());
        let turn = Turn { shard, attempt: self.next_attempt() };
        self.freezing.turns.push(turn);
        Some(turn)
    }

    /// Does what a job asks for, until it has to wait.
    fn advance_job<T>(&mut self, cx: &mut ArchiveContext<'_, T>, Turn { shard, attempt }: Turn, policy: Policy) {
        let now_ms = cx.env.now.monotonic_ms;
        while let Some(action) = self.poll_job(cx, shard, policy) {
            let freezing = &mut self.freezing;
            match action {
                Action::Call(call) => self.call(cx, Requester::Freeze(attempt), call),
                Action::Look(search) => match snapshot(cx, shard) {
                    Ok(moment) => return cx.env.effects.push(Effect::Files(FilesWork::Pack { attempt, moment, search })),
                    Err(reason) => self.on_packed(attempt, Err(reason)),
                },
                Action::Count(job) => match snapshot(cx, shard) {
                    Ok(moment) => return cx.env.effects.push(Effect::Files(FilesWork::Census { attempt, moment, job })),
                    Err(reason) => self.on_counted(attempt, Err(reason), now_ms),
                },
                Action::Propose(step) => return self.propose_step(cx, shard, step),
                Action::Yield => return freezing.suspend(shard, now_ms),
                Action::GiveUp => {
                    return freezing.suspend(shard, now_ms + limits::FREEZE_RESUME_MILLIS);
                }
                Action::Finish => return freezing.finish(shard, policy, now_ms),
            }
        }
    }

    fn poll_job<T>(&mut self, cx: &mut ArchiveContext<'_, T>, shard: ShardId, policy: Policy) -> Option<Action> {
        let unix_ms = cx.env.now_ms;
        let replica = cx.shards.status(shard)?;
        let (open, reads) = (self.open.as_ref()?, self.freezing.reads());
        // The next tick forgets the job of a term that has ended.
        let led = self.freezing.shards.get_mut(&shard).filter(|led| serving_term(replica, &self.compared) == Some(led.term))?;
        led.job.as_mut()?.poll(&mut Context {
            shard,
            incarnation: open.first.incarnation,
            place: &self.settings.place,
            layout: &self.settings.layout,
            sizes: Sizes::of(self.settings.part_bytes, self.shares.tiering_bytes),
            slabs: self.settings.slabs_of(cx.node.routes.catalog(), replica.descriptor.as_ref()?.table),
            is_nearly_full: policy.is_nearly_full,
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

    /// A look has ended.
    pub(super) fn on_packed(&mut self, attempt: u64, result: Result<Packed, String>) {
        if let Some((LedShard { job: Some(Job::Walk(walk)), timetable, .. }, pacer)) = self.freezing.of_turn(attempt) {
            walk.on_packed(result, pacer);
            if walk.has_nothing_to_adopt() {
                timetable.set_adopted();
            }
        }
    }

    /// The count of a census has ended.
    pub(super) fn on_counted(&mut self, attempt: u64, result: Result<Census, String>, now_ms: u64) {
        if let Some((LedShard { job: Some(Job::Census(census)), .. }, _)) = self.freezing.of_turn(attempt)
            && let Some(since_ms) = census.counting_since_ms()
        {
            census.on_counted(result, now_ms);
            self.freezing.rests_until_ms = now_ms + (now_ms - since_ms) * limits::CENSUS_REST_FACTOR;
        }
    }

    /// The store answered a request of a job.
    pub(super) fn on_segment<T>(&mut self, cx: &mut ArchiveContext<'_, T>, attempt: u64, id: CallId, answered: Answered) {
        let now_ms = cx.env.now.monotonic_ms;
        match self.freezing.of_turn(attempt).and_then(|(led, _)| led.job.as_mut()) {
            Some(Job::Walk(walk)) => walk.on_answered(id, answered, now_ms),
            Some(Job::Census(census)) => census.on_answered(answered, &self.settings.layout, now_ms),
            None => {}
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
        match led.and_then(|led| led.job.as_mut()) {
            Some(Job::Walk(walk)) => walk.on_stepped(kept, &mut self.freezing.pacer),
            Some(Job::Census(census)) => census.on_stepped(&mut self.freezing.pacer),
            None => {}
        }
    }

    /// Why values of a shard that this node leads do not move into the bucket.
    pub(crate) fn freezing_problem<T>(&self, cx: &ArchiveView<'_, T>) -> Option<&str> {
        let is_led = |shard: &ShardId| cx.shards.status(*shard).is_some_and(|replica| serving_term(replica, &self.compared).is_some());
        let mut shards = self.freezing.shards.iter().filter(|(shard, _)| is_led(shard));
        shards.find_map(|(_, led)| led.job.as_ref().and_then(Job::failure).or(led.last.problem.as_deref()))
    }

    /// Names cold values that a walk could not read, of the first led shard that has any.
    pub(super) fn unreadable_problem<T>(&self, cx: &ArchiveView<'_, T>) -> Option<String> {
        self.freezing.shards.iter().find_map(|(shard, led)| {
            let id = cx.shards.status(*shard).filter(|replica| replica.is_serving())?.descriptor.as_ref()?.table;
            let table = cx.node.routes.catalog().table(id).map_or("default", |table| table.name.as_str());
            led.last.unreadable.problem(table, *shard).or_else(|| led.job.as_ref()?.unreadable()?.problem(table, *shard))
        })
    }

    /// What of a led shard lay in the bucket at its last census.
    pub(super) fn report_frozen(&self, replica: &ReplicaStatus) -> Option<Frozen> {
        let frozen = self.freezing.shards.get(&replica.shard)?.last.frozen;
        frozen.filter(|_| replica.is_serving())
    }
}

fn snapshot<T>(cx: &ArchiveContext<'_, T>, shard: ShardId) -> Result<Box<dyn TabletMoment>, String> {
    let tablet = cx.shards.status(shard).and_then(ReplicaStatus::tablet).ok_or("the tablet is closed")?;
    tablet.moment(Access::Sequential).map_err(|error| error.to_string())
}

/// In which term a replica may move values into the bucket, if it may.
fn serving_term(replica: &ReplicaStatus, compared: &BTreeMap<ShardId, u64>) -> Option<u64> {
    // Volumes that were rolled back freeze nothing: what the archive has is newer.
    replica
        .serving_term()
        .filter(|_| compared.contains_key(&replica.shard) && !replica.lacks_files && replica.split_work != Some(SplitWork::Trimming))
}

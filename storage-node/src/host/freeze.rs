//! Values that nobody used for long move into the bucket, one shard after the other.
//!
//! ```text
//! a moment of the tablet ─► old values, up to a segment full ─► PUT ─► its end reads back ─► stubs, in rounds ─► on from there
//!                      └──► what is left in sparse segments ──► read ──┘                                          │ the end of the shard:
//!                                                                                 segments without a value are detached ◄┘
//! ```
//!
//! - The leader walks; what it has begun ends with its term. Then a segment is left that no shard knows, and that nothing names.
//! - A value that was written meanwhile stays where it is.
//! - Where the store fails, nothing is frozen, and nothing else is harmed.
//! - While the disk is nearly full, values count as old sooner with each walk.
//! - Segments that no restorable moment needs are removed from the bucket, and so are those that no shard knows.
//! - A cluster that was restored from another path reads that one's segments, and moves what it needs of them into its own.

mod packed;
mod removal;

pub use packed::{Packed, pack};

use super::{
    Host,
    event::Effect,
    files::FilesWork,
    replica::{Lead, Replica},
    thaw::request_of,
    tier::Machine,
    upkeep::{Kept, Upkeep},
};
use crate::limits;
use bytes::Bytes;
use packed::{Remains, rounds};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};
use strata_base::{Hlc, ShardId};
use strata_engine::tablet::Access;
use strata_engine::{
    objects::{Range, Request, Response},
    tier::{
        Answered, Call, CallId,
        layout::{Name, ObjectId},
    },
};
use strata_kv::tiering::{Live, Search, Segment, Uploaded};
use strata_node_api::Frozen;

/// How far a node is with the shards that it leads.
#[derive(Default)]
pub(super) struct Freezing {
    shards: BTreeMap<ShardId, Walked>,
    run: Option<Run>,
    /// Why the last walk through a shard broke off, or left something behind; none where it came to its end.
    problem: Option<(ShardId, String)>,
}

impl Freezing {
    /// Whether a walk has found that no cold value of a led shard lies under another path.
    pub(super) fn has_adopted(&self, shard: ShardId) -> bool {
        self.shards.get(&shard).is_some_and(|walked| walked.adopted_ms.is_none())
    }

    /// Ends the walk, and begins another one soon.
    fn break_off(&mut self, shard: ShardId, reason: String, now_ms: u64) {
        (self.run, self.problem) = (None, Some((shard, reason)));
        if let Some(walked) = self.shards.get_mut(&shard) {
            let due_ms = now_ms + limits::CHECKPOINT_RETRY_MILLIS;
            (walked.due_ms, walked.adopted_ms) = (due_ms, walked.adopted_ms.map(|_| due_ms));
        }
    }
}

/// What earlier walks through a shard came to.
struct Walked {
    /// When the next one begins, in monotonic milliseconds.
    due_ms: u64,
    /// Likewise, where segments may lie in the archive that this cluster was restored from: they may be removed there.
    adopted_ms: Option<u64>,
    /// Values that nobody used for so long are old, in milliseconds.
    age_ms: u64,
    /// The numbers of segments before this one were tried. The next walk goes on behind them, so rows are written in the order of their numbers.
    number_min: u32,
    frozen: Option<Frozen>,
    /// Segments of which the next walk moves the rest.
    sparse: Arc<BTreeSet<u32>>,
}

/// After which time values are old in the next walk, in milliseconds: as wished, or half of what it was while the disk is nearly full.
fn next_age_ms(last_ms: u64, wished_ms: u64, is_nearly_full: bool) -> u64 {
    if is_nearly_full { (last_ms / 2).max(limits::COLD_AFTER_MILLIS_MIN.min(wished_ms)) } else { wished_ms }
}

/// Values that were not used since then are old, in milliseconds since the Unix epoch. Records note the minute of a read, so that one counts for up to a minute longer.
fn unused_since_ms(now_ms: u64, age_ms: u64) -> u64 {
    const MINUTE_MILLIS: u64 = 60_000;
    now_ms.saturating_sub(if age_ms >= MINUTE_MILLIS { age_ms + MINUTE_MILLIS } else { age_ms })
}

/// A walk through a shard.
struct Run {
    shard: ShardId,
    attempt: u64,
    term: u64,
    /// The numbers of segments before this one are taken: the moment that is looked at may not show it yet.
    number_min: u32,
    /// Whether it is only for what lies elsewhere.
    only_adopts: bool,
    /// The segments that the shard had when the walk began; none before the first look, which is for them alone.
    segments: Option<BTreeMap<u32, Segment>>,
    /// Those of which it moves the rest.
    sparse: Arc<BTreeSet<u32>>,
    /// What was passed of each segment.
    live: BTreeMap<u32, Live>,
    /// What was moved out of sparse segments, and so was passed twice.
    moved: Live,
    /// What could not be moved out of one, and why.
    problem: Option<String>,
    stage: Stage,
}

impl Run {
    fn segments(&self) -> impl Iterator<Item = (u32, &Segment)> {
        let needed = self.segments.iter().flatten().filter(|(_, segment)| segment.detached == Hlc::ZERO);
        needed.map(|(number, segment)| (*number, segment))
    }

    fn live_bytes(&self, number: u32) -> u64 {
        self.live.get(&number).map_or(0, |live| live.bytes)
    }

    /// Segments that hold nothing any more.
    fn unneeded(&self) -> Vec<(u32, Segment)> {
        let unneeded = self.segments().filter(|(number, _)| !self.live.contains_key(number));
        unneeded.map(|(number, segment)| (number, segment.clone())).collect()
    }

    /// Segments of which less than half is needed.
    fn sparse(&self) -> BTreeSet<u32> {
        let is_sparse = |(number, segment): &(u32, &Segment)| (1..u64::from(segment.bytes) / 2).contains(&self.live_bytes(*number));
        self.segments().filter(is_sparse).map(|(number, _)| number).collect()
    }

    /// Segments that lie in the archive that this cluster was restored from.
    fn elsewhere(&self) -> impl Iterator<Item = u32> {
        self.segments().filter(|(_, segment)| !segment.origin.is_empty()).map(|(number, _)| number)
    }

    fn frozen(&self, age_ms: u64) -> Frozen {
        let mut all = Live::default();
        self.live.values().for_each(|live| all += *live);
        let dead = |(number, segment): (u32, &Segment)| u64::from(segment.bytes).saturating_sub(self.live_bytes(number));
        Frozen {
            keys: all.keys.saturating_sub(self.moved.keys),
            bytes: all.bytes.saturating_sub(self.moved.bytes),
            dead_bytes: self.segments().map(dead).sum::<u64>() + self.moved.bytes,
            elsewhere_bytes: self.elsewhere().map(|number| self.live_bytes(number)).sum(),
            age_millis: age_ms,
        }
    }
}

enum Stage {
    /// Somebody looks for old values.
    Looking,
    /// What is left in sparse segments is read, to go with what was found.
    Gathering { packed: Packed, left: VecDeque<Remains> },
    /// They are on their way into the bucket.
    Uploading { object: Bytes, values: Vec<Uploaded>, next: Option<Bytes>, number: u32, segment: Segment, key: String },
    /// The shard's segments in the bucket are listed, to find those without a row.
    Listing { left: VecDeque<(u32, Segment)> },
    /// Segments that nobody needs are removed from the bucket.
    Removing { left: VecDeque<(u32, Segment)>, removed: Vec<(u32, Segment)> },
    /// The shard has not agreed on all steps.
    Agreeing { left: VecDeque<Upkeep>, then: Then },
}

/// What follows when the shard has agreed.
enum Then {
    /// The walk goes on from a key, or comes to the end of the shard.
    Walk(Option<Bytes>),
    /// Segments are removed that were detached long ago.
    Remove,
    /// It is over.
    End,
}

/// How much of a segment's end is read back.
const END_BYTES: usize = 64;

fn end_of(object: &Bytes) -> &[u8] {
    &object[object.len().saturating_sub(END_BYTES)..]
}

impl<T> Host<T> {
    /// By the tick: begins with a shard whose time has come, or goes on.
    pub(super) fn run_freezing(&mut self) {
        let Some(tier) = &self.tier else { return };
        let is_restored = tier.open.as_ref().is_some_and(|open| open.first.parent.is_some());
        let (cold_after_ms, is_tiered) = match tier.settings.cold_after_ms {
            Some(cold_after_ms) => (cold_after_ms, true),
            None if is_restored => (limits::ADOPTED_IN_MILLIS, false),
            None => return,
        };
        if !self.stores.identity.is_published || self.open().is_none() || self.is_behind() || !self.knows_time() {
            return;
        }
        let is_nearly_full = self.has_less_than(self.disk.total_bytes / 100 * limits::NEARLY_FULL_PERCENT_FREE);
        let Some(tier) = &mut self.tier else { return };
        let replicas = &self.replicas;
        let term_of = |shard: ShardId| replicas.get(&shard).and_then(|replica| serving_term(replica));
        if tier.freezing.run.as_ref().is_some_and(|run| term_of(run.shard) != Some(run.term)) {
            tier.freezing.run = None;
        }
        match &tier.freezing.run {
            Some(Run { stage: Stage::Agreeing { .. }, .. }) => self.agree_on_steps(),
            Some(_) => {}
            None => {
                let now_ms = self.now.monotonic_ms;
                let led: Vec<(ShardId, u64)> =
                    replicas.values().filter_map(|replica| Some((replica.shard, serving_term(replica)?))).collect();
                let shards = &mut tier.freezing.shards;
                shards.retain(|shard, _| led.iter().any(|(led, _)| led == shard));
                // Whoever begins to lead a shard looks through it after a while.
                let due_ms = now_ms + cold_after_ms / limits::FREEZE_LOOKS;
                let adopted_ms = is_restored.then_some(now_ms);
                let new = || Walked { due_ms, adopted_ms, age_ms: cold_after_ms, number_min: 0, frozen: None, sparse: Arc::default() };
                for (shard, _) in &led {
                    shards.entry(*shard).or_insert_with(new);
                }
                let is_due = |walked: &Walked| is_tiered && walked.due_ms <= now_ms;
                let may_adopt = |walked: &Walked| walked.adopted_ms.is_some_and(|due_ms| due_ms <= now_ms);
                let next = led.into_iter().find(|(shard, _)| shards.get(shard).is_some_and(|walked| is_due(walked) || may_adopt(walked)));
                let Some((shard, term)) = next else { return };
                let Some(walked) = shards.get_mut(&shard) else { return };
                let only_adopts = !is_due(walked);
                if !only_adopts {
                    walked.age_ms = next_age_ms(walked.age_ms, cold_after_ms, is_nearly_full);
                }
                let sparse = walked.sparse.clone();
                tier.freezing.run = Some(Run {
                    shard,
                    attempt: tier.next_attempt(),
                    term,
                    number_min: 0,
                    only_adopts,
                    segments: None,
                    sparse,
                    live: BTreeMap::new(),
                    moved: Live::default(),
                    problem: None,
                    stage: Stage::Looking,
                });
                self.look_for_old(Bytes::new());
            }
        }
    }

    /// After which time the values of a shard are old, in milliseconds, where they move at all.
    pub(super) fn cold_after_ms(&self, shard: ShardId) -> Option<u64> {
        let tier = self.tier.as_ref()?;
        let wished_ms = tier.settings.cold_after_ms?;
        Some(tier.freezing.shards.get(&shard).map_or(wished_ms, |walked| walked.age_ms))
    }

    fn look_for_old(&mut self, from: Bytes) {
        let now_ms = self.now_ms();
        let Some(tier) = &mut self.tier else { return };
        let Some(run) = &mut tier.freezing.run else { return };
        let replica = self.replicas.get(&run.shard);
        let moment = replica.and_then(|replica| replica.tablet.clone()?.moment(Access::Sequential).ok());
        let (Some(moment), Some(walked)) = (moment, tier.freezing.shards.get(&run.shard)) else {
            return tier.freezing.run = None;
        };
        run.stage = Stage::Looking;
        let (shard, attempt) = (run.shard, run.attempt);
        let search = Search {
            from,
            now_ms,
            unused_since_ms: if run.only_adopts { 0 } else { unused_since_ms(now_ms, walked.age_ms) },
            bytes_max: limits::SEGMENT_BYTES,
            keys_max: if run.segments.is_some() { limits::FREEZE_KEYS_AT_ONCE } else { 0 },
            number_min: run.number_min,
            sparse: run.sparse.clone(),
        };
        self.effects.push(Effect::Files(FilesWork::Pack { shard, attempt, moment, search }));
    }

    /// Old values were found, or the end of the shard.
    pub(super) fn on_packed(&mut self, shard: ShardId, attempt: u64, result: Result<Packed, String>) {
        let Some(tier) = &mut self.tier else { return };
        let Some(run) = tier.freezing.run.as_mut().filter(|run| run.attempt == attempt) else { return };
        let mut packed = match result {
            Ok(packed) => packed,
            Err(reason) => {
                // Readers meet the same, and whoever must stop for it stops.
                return tier.freezing.break_off(shard, reason, self.now.monotonic_ms);
            }
        };
        for (number, live) in std::mem::take(&mut packed.live) {
            *run.live.entry(number).or_default() += live;
        }
        let Some(segments) = &run.segments else {
            run.segments = Some(std::mem::take(&mut packed.segments));
            return self.begin_walk();
        };
        let left = Remains::of(std::mem::take(&mut packed.sparse), segments);
        run.stage = Stage::Gathering { packed, left };
        self.gather();
    }

    /// The shard's segments are known: what lies elsewhere moves, too. Where that is all that the walk is for, it may be over.
    fn begin_walk(&mut self) {
        let Some(freezing) = self.tier.as_mut().map(|tier| &mut tier.freezing) else { return };
        let Some(run) = &mut freezing.run else { return };
        run.number_min = freezing.shards.get(&run.shard).map_or(0, |walked| walked.number_min);
        let elsewhere: Vec<u32> = run.elsewhere().collect();
        if elsewhere.is_empty() {
            if let Some(walked) = freezing.shards.get_mut(&run.shard) {
                walked.adopted_ms = None;
            }
            if run.only_adopts {
                return freezing.run = None;
            }
        }
        run.sparse = Arc::new(run.sparse.iter().copied().chain(elsewhere).collect());
        self.look_for_old(Bytes::new());
    }

    /// Asks for what is left in the next sparse segment, or uploads what was found.
    fn gather(&mut self) {
        let object = u128::from(self.draws.u64(..)) << 64 | u128::from(self.draws.u64(..));
        let Some(tier) = &mut self.tier else { return };
        let (Some(open), Some(run)) = (&tier.open, &mut tier.freezing.run) else { return };
        let (place, layout) = (&tier.settings.place, &tier.settings.layout);
        let Stage::Gathering { packed, left } = &mut run.stage else { return };
        while let Some(next) = left.front() {
            if let Some(call) = request_of(&next.span, place, layout) {
                let call = Call { id: GATHER, ..call };
                let machine = Machine::Freeze(run.attempt);
                return self.call(machine, call);
            }
            left.pop_front();
        }
        let next = packed.next.take();
        if packed.values.is_empty() {
            return self.go_on_from(next);
        }
        let (writer, values, number) = (std::mem::take(&mut packed.writer), std::mem::take(&mut packed.values), packed.number);
        let (incarnation, shard, packed) = (open.first.incarnation, run.shard, writer.finish());
        let name = Name::Segment(incarnation, shard, number.into(), ObjectId(object));
        let (place, key) = (place.clone(), layout.key(name));
        let bytes = packed.len() as u32;
        let (attached, detached) = (Hlc::ZERO, Hlc::ZERO);
        let segment = Segment { incarnation: incarnation.0, shard: shard.0, object, bytes, attached, detached, origin: String::new() };
        let call = Call { id: PUT, place, request: Request::put(key.clone(), packed.clone()) };
        let machine = Machine::Freeze(run.attempt);
        run.stage = Stage::Uploading { object: packed, values, next, number, segment, key };
        self.call(machine, call);
    }

    /// The store answered about a segment.
    pub(super) fn on_segment(&mut self, attempt: u64, id: CallId, answered: Answered) {
        let is_it = |run: &&mut Run| run.attempt == attempt;
        match self.tier.as_mut().and_then(|tier| tier.freezing.run.as_mut().filter(is_it)).map(|run| &run.stage) {
            Some(Stage::Gathering { .. }) => self.on_gathered(answered),
            Some(Stage::Uploading { .. }) => self.on_uploaded(id, answered),
            Some(Stage::Listing { .. }) => self.on_listed(answered),
            Some(Stage::Removing { .. }) => self.on_removed(answered),
            _ => {}
        }
    }

    /// What is left in a sparse segment is here. What is damaged or gone stays as it is, and is told.
    fn on_gathered(&mut self, answered: Answered) {
        let Some(tier) = &mut self.tier else { return };
        let Some(run) = &mut tier.freezing.run else { return };
        let Stage::Gathering { packed, left } = &mut run.stage else { return };
        let Some(remains) = left.pop_front() else { return };
        let (number, count) = (remains.span.stub.segment, remains.values.len());
        let damaged = match answered {
            Ok(Response::Bytes { bytes, .. }) => remains.move_into(packed, &bytes),
            Err(error) if !error.is_not_found() => {
                let (shard, reason) = (run.shard, format!("{}: {}", error.class.name(), error.message));
                return tier.freezing.break_off(shard, reason, self.now.monotonic_ms);
            }
            _ => count,
        };
        if damaged > 0 {
            run.problem =
                Some(format!("{damaged} of {count} values in segment {number} of {} are damaged or gone from the bucket", run.shard));
        }
        self.gather();
    }

    fn on_uploaded(&mut self, id: CallId, answered: Answered) {
        let Some(tier) = &mut self.tier else { return };
        let Some(run) = &mut tier.freezing.run else { return };
        let (shard, attempt) = (run.shard, run.attempt);
        let Stage::Uploading { object, values, next, number, segment, key } = &mut run.stage else { return };
        let read_back = match answered {
            Ok(_) if id == PUT => {
                let request = Request::Get { key: key.clone(), range: Range::Last(END_BYTES as u64) };
                let call = Call { id: READ_BACK, place: tier.settings.place.clone(), request };
                return self.call(Machine::Freeze(attempt), call);
            }
            Ok(Response::Bytes { bytes, .. }) if bytes[..] == *end_of(object) => Ok(()),
            Ok(_) => Err("the object store returns something else than was written".to_owned()),
            Err(error) => Err(format!("{}: {}", error.class.name(), error.message)),
        };
        match read_back {
            Ok(()) => {
                let step = |values| Upkeep::Freeze(Arc::new((*number, segment.clone(), values)));
                let (left, then) = (rounds(values).into_iter().map(step).collect(), Then::Walk(next.take()));
                run.number_min = *number + 1;
                tier.freezing.shards.entry(shard).and_modify(|walked| walked.number_min = run.number_min);
                run.stage = Stage::Agreeing { left, then };
                self.agree_on_steps();
            }
            Err(reason) => tier.freezing.break_off(shard, reason, self.now.monotonic_ms),
        }
    }

    /// Has the shard agree on the next step: stubs in the place of values that are in the bucket, or segments that it needs no more.
    fn agree_on_steps(&mut self) {
        let Some(run) = self.tier.as_mut().and_then(|tier| tier.freezing.run.as_mut()) else { return };
        let (shard, Stage::Agreeing { left, then }) = (run.shard, &mut run.stage) else { return };
        let Some(step) = left.front().cloned() else {
            return match then {
                Then::Walk(next) => {
                    let next = next.take();
                    self.go_on_from(next);
                }
                Then::Remove => self.remove_segments(),
                Then::End => self.end_walk(),
            };
        };
        let Some(mut replica) = self.replicas.remove(&shard) else { return };
        let kept = self.keep_up(&mut replica, &step);
        self.replicas.insert(shard, replica);
        self.touch(shard);
        if let Some(kept) = kept
            && let Some(run) = self.tier.as_mut().and_then(|tier| tier.freezing.run.as_mut())
            && let Stage::Agreeing { left, .. } = &mut run.stage
        {
            left.pop_front();
            if let (Kept::Frozen(keys), Upkeep::Freeze(step)) = (kept, step) {
                let bytes_of = |values: &mut dyn Iterator<Item = &Uploaded>| values.map(|value| u64::from(value.stub.bytes)).sum::<u64>();
                *run.live.entry(step.0).or_default() += Live { keys: keys as u64, bytes: bytes_of(&mut step.2.iter()) };
                let moved = || step.2.iter().filter(|value| value.was_frozen());
                run.moved += Live { keys: moved().count() as u64, bytes: bytes_of(&mut moved()) };
            }
        }
    }

    /// Looks on behind what is done, or detaches what the whole shard needs no more.
    fn go_on_from(&mut self, next: Option<Bytes>) {
        if let Some(from) = next {
            return self.look_for_old(from);
        }
        let Some(run) = self.tier.as_mut().and_then(|tier| tier.freezing.run.as_mut()) else { return };
        let steps = run.unneeded().chunks(limits::DETACHED_AT_ONCE).map(|some| Upkeep::Detach(some.into())).collect();
        run.stage = Stage::Agreeing { left: steps, then: Then::Remove };
        self.agree_on_steps();
    }

    fn end_walk(&mut self) {
        let now_ms = self.now.monotonic_ms;
        let Some(freezing) = self.tier.as_mut().map(|tier| &mut tier.freezing) else { return };
        let Some(run) = freezing.run.take() else { return };
        if let Some(walked) = freezing.shards.get_mut(&run.shard) {
            let next_ms = now_ms + walked.age_ms / limits::FREEZE_LOOKS;
            if !run.only_adopts {
                walked.due_ms = next_ms;
            }
            // Until a look finds that nothing lies elsewhere.
            walked.adopted_ms = run.elsewhere().next().map(|_| if run.problem.is_none() { now_ms } else { next_ms });
            walked.frozen = Some(run.frozen(walked.age_ms));
            walked.sparse = Arc::new(run.sparse());
        }
        freezing.problem = run.problem.map(|problem| (run.shard, problem));
    }

    /// Why values do not move into the bucket, while this node leads the shard that they belong to.
    pub(super) fn freezing_problem(&self) -> Option<&str> {
        let (shard, reason) = self.tier.as_ref()?.freezing.problem.as_ref()?;
        self.replicas.get(shard).is_some_and(|replica| serving_term(replica).is_some()).then_some(&reason[..])
    }

    /// What of a led shard lay in the bucket when it was last looked through.
    pub(super) fn report_frozen(&self, replica: &Replica<T>) -> Option<Frozen> {
        let frozen = self.tier.as_ref()?.freezing.shards.get(&replica.shard)?.frozen;
        frozen.filter(|_| replica.is_serving())
    }
}

/// The requests about a segment.
const PUT: CallId = CallId(0);
const READ_BACK: CallId = CallId(1);
const GATHER: CallId = CallId(2);
const REMOVE: CallId = CallId(3);
const LIST: CallId = CallId(4);

/// In which term a replica may move values into the bucket, if it may.
fn serving_term<T>(replica: &Replica<T>) -> Option<u64> {
    match replica.lead {
        // Volumes that were rolled back freeze nothing: what the archive has is newer.
        Lead::Serving(term) if replica.stopped.is_none() && replica.compared_ends > 0 && replica.attachment().is_none() => Some(term),
        _ => None,
    }
}

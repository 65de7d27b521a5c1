//! One walk through the keys of a shard, from a random place to the end and from the beginning to that place.
//!
//! ```text
//! Filling ◄─► Looking        Filling ─► Gathering ─► Merging slabs ─► Uploading ─► Proposing ─► Filling, in the next turn
//! ```
//!
//! The position changes only when a batch is in the bucket. A batch that is given up is therefore simply filled again.

use super::{
    gather::{Gather, Reads},
    job::{Action, Context, Steps, borrowed},
    pacer::Pacer,
    packed::{Look, Packed, Sizes, Work},
    schedule::NEVER_OLD,
    unreadable::Unreadable,
    upload::Upload,
};
use crate::{
    host::shard::{Kept, Maintenance},
    limits,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    mem::take,
    sync::Arc,
};
use strata_archive::{
    Answered, CallId,
    format::layout::{Name, ObjectId},
};
use strata_base::{
    Hlc, IncarnationId, ShardId,
    planted::{Mistake, planted},
};
use strata_kv::{
    format::cold::Segment,
    upkeep::tiering::{Position, Run, Search, Uploaded},
};

enum Stage {
    /// The batch waits for the budget of its next look.
    Filling(Box<Packed>),
    /// A thread has the batch. The pacer was paid in advance.
    Looking {
        paid_bytes: u64,
        batch_bytes: u64,
        incarnation: IncarnationId,
        shard: ShardId,
    },
    Gathering(Box<Gather>),
    /// A thread has the batch, and makes its slabs.
    Merging {
        batch_bytes: u64,
    },
    /// All frames of the batch are made.
    Merged(Box<Packed>),
    Uploading {
        upload: Upload,
        segment: Segment,
        batch: Box<Packed>,
    },
    Proposing(Steps),
    Failed,
}

/// What a walk tells the census that follows it.
#[derive(Default)]
pub(super) struct Walked {
    /// Whether it moved no value off the volumes, since it was only for the values of a parent.
    pub(super) only_adopted: bool,
    /// Whether it has copied any value of a parent.
    pub(super) has_copied: bool,
    pub(super) unreadable: Unreadable,
}

pub(super) struct Walk {
    /// Values that nobody used for this long move, in milliseconds. None where the walk only adopts.
    age_ms: Option<u64>,
    /// See [`Search::start`].
    start: Bytes,
    /// Where the current batch begins; none once all keys are passed.
    position: Option<Position>,
    /// The segments that the shard had when the walk began.
    segments: BTreeMap<u32, Segment>,
    /// Those that it has borrowed. None until the first look, which reads only the rows of segments, has ended.
    borrowed: Option<BTreeSet<u32>>,
    /// The segments whose values move into new ones.
    sparse: Arc<BTreeSet<u32>>,
    stage: Stage,
    turn_until_ms: u64,
    /// The number of the next segment.
    pub(super) number_min: u32,
    /// The last error, until a batch succeeds.
    pub(super) failure: Option<String>,
    pub(super) walked: Walked,
}

impl Walk {
    pub(super) fn new(age_ms: Option<u64>, start: Bytes, sparse: BTreeSet<u32>, number_min: u32) -> Walk {
        Walk {
            age_ms,
            position: Some(Position::at(start.clone())),
            segments: BTreeMap::new(),
            borrowed: None,
            sparse: Arc::new(sparse),
            stage: Stage::Filling(Box::new(Packed::at(Position::at(start.clone())))),
            start,
            turn_until_ms: 0,
            number_min,
            failure: None,
            walked: Walked { only_adopted: age_ms.is_none(), ..Walked::default() },
        }
    }

    pub(super) fn has_nothing_to_adopt(&self) -> bool {
        self.borrowed.as_ref().is_some_and(BTreeSet::is_empty)
    }

    pub(super) fn reads(&self) -> Reads {
        if let Stage::Gathering(gather) = &self.stage { gather.reads() } else { Reads::default() }
    }

    /// The size of the values and rows that it holds or is reading.
    pub(super) fn memory_bytes(&self) -> u64 {
        match &self.stage {
            Stage::Filling(batch) | Stage::Merged(batch) | Stage::Uploading { batch, .. } => batch.bytes as u64,
            Stage::Merging { batch_bytes } => 2 * batch_bytes,
            // A look copies what it has found into the batch.
            Stage::Looking { paid_bytes, batch_bytes, .. } => batch_bytes + 2 * paid_bytes,
            Stage::Gathering(gather) => gather.memory_bytes(),
            Stage::Proposing(steps) => steps.memory_bytes(),
            Stage::Failed => 0,
        }
    }

    pub(super) fn begin_turn(&mut self, now_ms: u64) {
        self.turn_until_ms = now_ms + limits::FREEZE_TURN_MILLIS;
    }

    /// The next action; none while the walk waits.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Option<Action> {
        loop {
            let is_turn_over = context.now_ms >= self.turn_until_ms;
            self.stage = match &mut self.stage {
                Stage::Filling(batch) if is_turn_over || batch.next.is_none() || batch.bytes >= context.sizes.segment_bytes => {
                    Stage::Gathering(Box::new(Gather::new(take(&mut **batch), &self.segments, context.sizes)))
                }
                Stage::Filling(batch) if context.pacer.has_budget() => {
                    let batch = take(&mut **batch);
                    return Some(self.look(batch, context));
                }
                Stage::Filling(_) | Stage::Looking { .. } | Stage::Merging { .. } => return None,
                Stage::Gathering(gather) if gather.is_done() && gather.batch.pieces.is_empty() => {
                    Stage::Merged(take(&mut gather.batch).into())
                }
                Stage::Gathering(gather) if gather.is_done() => {
                    let look = Look { work: Work::Merge(context.slabs.unwrap_or_default()), batch: take(&mut gather.batch) };
                    self.stage = Stage::Merging { batch_bytes: look.batch.bytes as u64 };
                    return Some(Action::Look(Box::new(look)));
                }
                Stage::Merged(batch) => {
                    let batch = take(&mut **batch);
                    self.upload(batch, context)
                }
                Stage::Gathering(gather) => {
                    return gather.next_call(context.reads, (context.place, context.layout), context.now_ms).map(Action::Call);
                }
                Stage::Uploading { upload, segment, batch }
                    if upload.is_done() || (planted(Mistake::SummaryBeforeUpload) && self.failure.is_some() && batch.values.is_empty()) =>
                {
                    let values = freeze_steps(self.number_min, segment, take(&mut batch.values), context.sizes);
                    let rows = move_steps(self.number_min, segment, take(&mut batch.runs), context.sizes);
                    let (steps, batch) = (Steps::of(values.into_iter().chain(rows)), take(&mut **batch));
                    self.number_min += 1;
                    // The steps get a time of their own, however long the batch took.
                    self.begin_turn(context.now_ms);
                    self.pass(batch, steps)
                }
                Stage::Uploading { upload, .. } => {
                    return upload.next_request(context.now_ms).map(|request| context.call(request));
                }
                Stage::Proposing(steps) if steps.is_done() => return Some(self.end_turn(Action::Yield)),
                Stage::Proposing(_) if is_turn_over => return Some(Action::Yield),
                Stage::Proposing(steps) => return steps.poll(context.pacer),
                Stage::Failed => return Some(self.end_turn(Action::GiveUp)),
            };
        }
    }

    /// The next turn begins with an empty batch, if any key is left.
    fn end_turn(&mut self, action: Action) -> Action {
        let Some(position) = self.position.clone() else { return Action::Finish };
        self.stage = Stage::Filling(Box::new(Packed::at(position)));
        action
    }

    fn look(&mut self, batch: Packed, context: &mut Context<'_>) -> Action {
        let Sizes { segment_bytes, look_keys, .. } = context.sizes;
        let paid_bytes = context.pacer.bytes_in(limits::FREEZE_LOOK_MILLIS);
        let keys_max = look_keys.min((paid_bytes / limits::FREEZE_KEY_COST_BYTES) as usize);
        let paid_bytes = paid_bytes.min((segment_bytes - batch.bytes) as u64);
        let search = Search {
            from: batch.next.clone().unwrap_or_default(),
            start: self.start.clone(),
            now_ms: context.unix_ms,
            unused_since_ms: self.age_ms.map_or(0, |age_ms| unused_since_ms(context.unix_ms, age_ms)),
            bytes_max: paid_bytes as usize,
            keys_max: if self.borrowed.is_some() { keys_max } else { 0 },
            number_min: if self.borrowed.is_some() { self.number_min } else { 0 },
            sparse: self.sparse.clone(),
            moves_rows: context.slabs.is_some(),
            is_urgent: context.is_nearly_full,
            slabs: context.slabs.unwrap_or_default(),
        };
        context.pacer.spend(paid_bytes);
        self.stage = Stage::Looking { paid_bytes, batch_bytes: batch.bytes as u64, incarnation: context.incarnation, shard: context.shard };
        Action::Look(Box::new(Look { work: Work::Find(search), batch }))
    }

    pub(super) fn on_packed(&mut self, result: Result<Packed, String>, pacer: &mut Pacer) {
        let (mut batch, paid_bytes, incarnation, shard) = match (&self.stage, result) {
            (&Stage::Looking { paid_bytes, incarnation, shard, .. }, Ok(batch)) => (batch, paid_bytes, incarnation, shard),
            (Stage::Merging { .. }, Ok(batch)) => return self.stage = Stage::Merged(Box::new(batch)),
            // Readers meet the same error, and the replica stops if it must.
            (Stage::Looking { .. } | Stage::Merging { .. }, Err(reason)) => return self.fail(reason, true),
            _ => return,
        };
        let looked = take(&mut batch.last_look);
        pacer.refund(paid_bytes);
        pacer.spend(looked.cost_bytes);
        self.number_min = self.number_min.max(looked.number.saturating_sub(planted(Mistake::SegmentNumberReused).into()));
        if self.borrowed.is_some() {
            self.stage = Stage::Filling(Box::new(batch));
            return;
        }
        let borrowed = borrowed(&looked.segments, incarnation, shard);
        Arc::make_mut(&mut self.sparse).extend(&borrowed);
        let needs_keys = match self.age_ms {
            None => !borrowed.is_empty(),
            Some(NEVER_OLD) => !self.sparse.is_empty(),
            Some(_) => true,
        };
        (self.segments, self.borrowed) = (looked.segments, Some(borrowed));
        self.stage = Stage::Filling(Box::new(if needs_keys { Packed::at(Position::at(self.start.clone())) } else { Packed::default() }));
    }

    fn upload(&mut self, mut batch: Packed, context: &mut Context<'_>) -> Stage {
        if batch.values.is_empty() && batch.runs.is_empty() {
            return self.pass(batch, Steps::default());
        }
        let (bytes, object) = (take(&mut batch.writer).finish(), context.rng.u128(..));
        let key = context.layout.key(Name::Segment(context.incarnation, context.shard, self.number_min.into(), ObjectId(object)));
        let (incarnation, shard, attached, detached) = (context.incarnation.0, context.shard.0, Hlc::ZERO, Hlc::ZERO);
        let segment = Segment { incarnation, shard, object, bytes: bytes.len() as u32, attached, detached, origin: String::new() };
        Stage::Uploading { upload: Upload::new(key, bytes), segment, batch: Box::new(batch) }
    }

    /// Moves the position behind a batch whose values are in the bucket.
    fn pass(&mut self, batch: Packed, steps: Steps) -> Stage {
        self.walked.unreadable.merge(batch.unreadable);
        (self.position, self.failure) = (batch.next, None);
        Stage::Proposing(steps)
    }

    fn fail(&mut self, reason: String, is_last_try: bool) {
        self.failure = Some(reason);
        if is_last_try {
            self.stage = Stage::Failed;
        }
    }

    pub(super) fn on_answered(&mut self, id: CallId, answered: Answered, now_ms: u64) {
        let result = match &mut self.stage {
            Stage::Gathering(gather) => gather.on_answered(id, answered, now_ms),
            Stage::Uploading { upload, .. } => upload.on_answered(answered, now_ms),
            _ => Ok(()),
        };
        if let Err((reason, is_last_try)) = result {
            self.fail(reason, is_last_try);
        }
    }

    /// The first step is applied.
    pub(super) fn on_stepped(&mut self, kept: Kept, pacer: &mut Pacer) {
        let Stage::Proposing(steps) = &mut self.stage else { return };
        let old_segments: Vec<u32> = match (steps.on_stepped(pacer), kept) {
            (Some(Maintenance::Freeze(step)), Kept::Frozen(1..)) => step.2.iter().filter_map(Uploaded::old_segment).collect(),
            (Some(Maintenance::MoveOut(step)), Kept::Frozen(1..)) => step.2.iter().flat_map(Run::old_segments).collect(),
            _ => Vec::new(),
        };
        self.walked.has_copied |=
            self.borrowed.as_ref().is_some_and(|borrowed| old_segments.iter().any(|number| borrowed.contains(number)));
    }
}

/// The steps that put stubs in the place of a segment's values. They go in the order of keys, so that each reads few blocks.
fn freeze_steps(number: u32, segment: &Segment, mut values: Vec<Uploaded>, sizes: Sizes) -> Vec<Maintenance> {
    values.sort_by(|one, other| one.meta_key.cmp(&other.meta_key));
    let (mut steps, mut step, mut key_bytes) = (Vec::new(), Vec::new(), 0);
    let freeze = |values| Maintenance::Freeze(Arc::new((number, segment.clone(), values)));
    for mut value in values {
        if step.len() >= sizes.step_values || key_bytes >= limits::FREEZE_STEP_KEY_BYTES_MAX {
            steps.push(freeze(take(&mut step)));
            key_bytes = 0;
        }
        value.stub.segment = number;
        key_bytes += value.meta_key.len();
        step.push(value);
    }
    steps.extend((!step.is_empty()).then(|| freeze(step)));
    steps
}

/// The steps that put a segment's slabs in place, in the order of the walk: the rest of a cut slab can only follow its first part.
fn move_steps(number: u32, segment: &Segment, runs: Vec<Run>, sizes: Sizes) -> Vec<Maintenance> {
    let (mut steps, mut rows, mut summaries) = (Vec::<Vec<Run>>::new(), 0, 0);
    for run in runs {
        if steps.is_empty() || rows >= sizes.step_rows || summaries >= sizes.step_values {
            (rows, summaries) = (0, 0);
            steps.push(Vec::new());
        }
        (rows, summaries) = (rows + run.local_rows(), summaries + run.summaries());
        steps.last_mut().expect("one was pushed").push(run);
    }
    steps.into_iter().map(|runs| Maintenance::MoveOut(Arc::new((number, segment.clone(), runs)))).collect()
}

/// Values that were not used since then are old, in milliseconds since the Unix epoch. Records note the minute of a read, so that one counts for up to a minute longer.
fn unused_since_ms(now_ms: u64, age_ms: u64) -> u64 {
    const MINUTE_MILLIS: u64 = 60_000;
    now_ms.saturating_sub(if age_ms >= MINUTE_MILLIS { age_ms.saturating_add(MINUTE_MILLIS) } else { age_ms })
}

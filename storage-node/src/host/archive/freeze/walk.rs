//! One walk through the keys of a shard, as a state machine: the host polls it for actions, and tells it their results.
//!
//! ```text
//! Filling ◄─► Looking        Filling ─► Gathering ─► Uploading ─► Proposing stubs ─► Filling, in the next turn
//!                                                                 └─ the end ─► Proposing detaches ─► Pinning ─► Removing ─► Proposing ─► Over
//! ```
//!
//! The position and the census change only when a batch is in the bucket. A batch that is given up is therefore simply filled again.

use super::{
    census::Census,
    gather::{Gather, Reads},
    pacer::Pacer,
    packed::{Look, Packed, Sizes},
    removal::Removal,
    schedule::NEVER_OLD,
    unreadable::pin_of,
    upload::Upload,
};
use crate::{
    host::shard::{Kept, Maintenance},
    limits,
};
use bytes::Bytes;
use std::{
    collections::{BTreeSet, VecDeque},
    mem::take,
    sync::Arc,
};
use strata_archive::{
    Answered, Call, CallId, Place,
    format::{
        layout::{Layout, Name, ObjectId},
        segment::SegmentWriter,
    },
    retention::Horizon,
    store::Request,
};
use strata_base::{
    Hlc, IncarnationId, ShardId,
    planted::{Mistake, planted},
};
use strata_kv::{
    format::cold::Segment,
    upkeep::tiering::{Search, Uploaded},
};

/// What a walk needs to know of its node and shard.
pub(super) struct Context<'a> {
    pub(super) shard: ShardId,
    pub(super) incarnation: IncarnationId,
    pub(super) place: &'a Place,
    pub(super) layout: &'a Layout,
    pub(super) sizes: Sizes,
    pub(super) horizon: &'a Horizon,
    /// How far the shard's log is archived.
    pub(super) archived: Hlc,
    /// Whether the feature level has pins.
    pub(super) has_pins: bool,
    /// Whether the shard has been stalled for long enough to go on without its unreadable values.
    pub(super) has_waited: bool,
    /// The monotonic clock.
    pub(super) now_ms: u64,
    /// The time of the cluster.
    pub(super) unix_ms: u64,
    /// The ranged reads of all walks of the node.
    pub(super) reads: Reads,
    pub(super) pacer: &'a mut Pacer,
    pub(super) rng: &'a mut fastrand::Rng,
}

impl Context<'_> {
    fn call(&self, request: Request) -> Action {
        Action::Call(Call { id: CallId(0), place: self.place.clone(), request })
    }
}

/// What a walk asks of the host.
pub(super) enum Action {
    /// Read the tablet. The result goes to [`Walk::on_packed`].
    Look(Box<Look>),
    /// Ask the store. The answer goes to [`Walk::on_answered`].
    Call(Call),
    /// Propose a step. The result goes to [`Walk::on_stepped`].
    Propose(Maintenance),
    /// End the turn.
    Yield,
    /// End the turn, and pause: the batch has failed.
    GiveUp,
    /// The walk is complete.
    Finish,
}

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
    Uploading {
        upload: Upload,
        segment: Segment,
        batch: Box<Packed>,
    },
    Proposing {
        steps: VecDeque<Maintenance>,
        then: Then,
    },
    /// The pins that are not stored yet, the next one last.
    Pinning(Vec<Upload>),
    Removing(Removal),
    Failed,
    Over,
}

/// What follows the last step.
#[derive(Clone, Copy)]
enum Then {
    NextBatch,
    Detach,
    Pin,
    Remove,
    Finish,
}

pub(super) struct Walk {
    /// Values that nobody used for this long move, in milliseconds. None where the walk only adopts.
    age_ms: Option<u64>,
    /// The first meta key of the current batch.
    position: Bytes,
    /// Whether the first look, which reads only the rows of segments, has ended.
    knows_segments: bool,
    /// Whether that look found borrowed segments.
    adopts: bool,
    /// The segments whose values move into new ones.
    sparse: Arc<BTreeSet<u32>>,
    stage: Stage,
    turn_until_ms: u64,
    /// Whether a step is not applied yet. The next one waits, so that clients' writes never queue behind more than one.
    is_stepping: bool,
    pub(super) census: Census,
    /// The number of the next segment.
    pub(super) number_min: u32,
    /// The last error, until a batch succeeds.
    pub(super) failure: Option<String>,
    /// What the walk has left undone.
    pub(super) problem: Option<String>,
    /// Whether values are left to adopt, and none of them could be read.
    pub(super) is_stalled: bool,
    /// Whether the shard has waited for those, and has pinned the ones in its own path.
    pub(super) has_pinned: bool,
}

impl Walk {
    pub(super) fn new(age_ms: Option<u64>, sparse: BTreeSet<u32>, number_min: u32) -> Walk {
        Walk {
            age_ms,
            position: Bytes::new(),
            knows_segments: false,
            adopts: false,
            sparse: Arc::new(sparse),
            stage: Stage::Filling(Box::new(Packed::at(Bytes::new()))),
            turn_until_ms: 0,
            is_stepping: false,
            census: Census::default(),
            number_min,
            failure: None,
            problem: None,
            is_stalled: false,
            has_pinned: false,
        }
    }

    pub(super) fn only_adopts(&self) -> bool {
        self.age_ms.is_none()
    }

    /// Whether no value is cold or can become so. The walk then reads no key.
    pub(super) fn only_removes(&self) -> bool {
        self.age_ms == Some(NEVER_OLD) && !self.census.has_attached()
    }

    pub(super) fn has_nothing_to_adopt(&self) -> bool {
        self.knows_segments && !self.adopts
    }

    pub(super) fn reads(&self) -> Reads {
        if let Stage::Gathering(gather) = &self.stage { gather.reads() } else { Reads::default() }
    }

    /// The size of the values that it holds or is reading.
    pub(super) fn memory_bytes(&self) -> u64 {
        match &self.stage {
            Stage::Filling(batch) | Stage::Uploading { batch, .. } => batch.bytes as u64,
            // A look copies what it has found into the batch.
            Stage::Looking { paid_bytes, batch_bytes, .. } => batch_bytes + 2 * paid_bytes,
            Stage::Gathering(gather) => gather.memory_bytes(),
            Stage::Proposing { .. } | Stage::Pinning(_) | Stage::Removing(_) | Stage::Failed | Stage::Over => 0,
        }
    }

    pub(super) fn begin_turn(&mut self, now_ms: u64) {
        self.turn_until_ms = now_ms + limits::FREEZE_TURN_MILLIS;
    }

    /// The next action; none while the walk waits.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Option<Action> {
        let is_turn_over = context.now_ms >= self.turn_until_ms;
        loop {
            self.stage = match &mut self.stage {
                Stage::Filling(batch) if is_turn_over || batch.next.is_none() || batch.bytes >= context.sizes.segment_bytes => {
                    Stage::Gathering(Box::new(Gather::new(take(&mut **batch), &self.census.segments, context.sizes)))
                }
                Stage::Filling(batch) if context.pacer.has_budget() => {
                    let batch = take(&mut **batch);
                    return Some(self.look(batch, context));
                }
                Stage::Filling(_) | Stage::Looking { .. } | Stage::Removing(Removal { is_asked: true, .. }) => return None,
                Stage::Gathering(gather) if gather.is_done() => {
                    let batch = take(&mut gather.batch);
                    self.upload(batch, context)
                }
                Stage::Gathering(gather) => {
                    return gather.next_call(context.reads, (context.place, context.layout), context.now_ms).map(Action::Call);
                }
                Stage::Uploading { upload, segment, batch } if upload.is_done() => {
                    let (steps, batch) = (steps(self.number_min, segment, take(&mut batch.values), context.sizes), take(&mut **batch));
                    self.number_min += 1;
                    // The steps get a time of their own, however long the batch took.
                    self.begin_turn(context.now_ms);
                    self.stage = self.pass(batch, steps);
                    return self.poll(context);
                }
                Stage::Uploading { upload, .. } => {
                    return upload.next_request(context.now_ms).map(|request| context.call(request));
                }
                Stage::Proposing { steps, then } if steps.is_empty() => match *then {
                    Then::NextBatch => return Some(self.end_turn(Action::Yield)),
                    Then::Detach => proposing(&self.census.unneeded(), Maintenance::Detach, Then::Pin),
                    Then::Pin => self.pin(context),
                    Then::Remove => Removal::new(&self.census.segments, context).map_or(Stage::Over, Stage::Removing),
                    Then::Finish => Stage::Over,
                },
                Stage::Proposing { .. } | Stage::Removing(_) if is_turn_over => {
                    return Some(Action::Yield);
                }
                Stage::Proposing { steps, .. } => {
                    let may_propose = context.pacer.has_budget() && !std::mem::replace(&mut self.is_stepping, true);
                    return steps.front().filter(|_| may_propose).cloned().map(Action::Propose);
                }
                Stage::Pinning(pins) => {
                    if let Some(pin) = pins.last_mut() {
                        return pin.next_request(context.now_ms).map(|request| context.call(request));
                    }
                    self.has_pinned = true;
                    before_removal()
                }
                Stage::Removing(removal) => match removal.next_request(context) {
                    Some(request) => return Some(context.call(request)),
                    None => proposing(&removal.removed, Maintenance::Forget, Then::Finish),
                },
                Stage::Failed => return Some(self.end_turn(Action::GiveUp)),
                Stage::Over => return Some(Action::Finish),
            };
        }
    }

    /// Pins the parent's segments, if the shard is to go on without their values.
    fn pin(&mut self, context: &Context<'_>) -> Stage {
        let stalled = self.census.stalled(context.incarnation, context.shard);
        self.is_stalled = !stalled.is_empty();
        let rows = stalled.iter().map(|number| (*number, &self.census.segments[number])).filter(|(_, row)| row.origin.is_empty());
        let keys = rows.map(|(number, row)| context.layout.key(pin_of(number, row, context.shard)));
        let pins: Vec<Upload> = keys.map(|key| Upload::new(key, SegmentWriter::default().finish())).collect();
        if self.is_stalled && context.has_waited && (context.has_pins || pins.is_empty()) { Stage::Pinning(pins) } else { before_removal() }
    }

    /// The next turn begins with an empty batch.
    fn end_turn(&mut self, action: Action) -> Action {
        self.stage = Stage::Filling(Box::new(Packed::at(self.position.clone())));
        action
    }

    fn look(&mut self, batch: Packed, context: &mut Context<'_>) -> Action {
        let Sizes { segment_bytes, look_keys, .. } = context.sizes;
        let paid_bytes = context.pacer.bytes_in(limits::FREEZE_LOOK_MILLIS);
        let keys_max = look_keys.min((paid_bytes / limits::FREEZE_KEY_COST_BYTES) as usize);
        let paid_bytes = paid_bytes.min((segment_bytes - batch.bytes) as u64);
        let search = Search {
            from: batch.next.clone().unwrap_or_default(),
            now_ms: context.unix_ms,
            unused_since_ms: self.age_ms.map_or(0, |age_ms| unused_since_ms(context.unix_ms, age_ms)),
            bytes_max: paid_bytes as usize,
            keys_max: if self.knows_segments { keys_max } else { 0 },
            number_min: if self.knows_segments { self.number_min } else { 0 },
            sparse: self.sparse.clone(),
        };
        context.pacer.spend(paid_bytes);
        self.stage = Stage::Looking { paid_bytes, batch_bytes: batch.bytes as u64, incarnation: context.incarnation, shard: context.shard };
        Action::Look(Box::new(Look { search, batch }))
    }

    pub(super) fn on_packed(&mut self, result: Result<Packed, String>, pacer: &mut Pacer) {
        let Stage::Looking { paid_bytes, incarnation, shard, .. } = self.stage else {
            return;
        };
        let mut batch = match result {
            Ok(batch) => batch,
            // Readers meet the same error, and the replica stops if it must.
            Err(reason) => return self.fail(reason, true),
        };
        let looked = take(&mut batch.last_look);
        pacer.refund(paid_bytes);
        pacer.spend(looked.cost_bytes);
        self.number_min = self.number_min.max(looked.number.saturating_sub(planted(Mistake::SegmentNumberReused).into()));
        if self.knows_segments {
            self.stage = Stage::Filling(Box::new(batch));
            return;
        }
        (self.census.segments, self.knows_segments) = (looked.segments, true);
        self.adopts = self.census.borrowed(incarnation, shard).next().is_some();
        Arc::make_mut(&mut self.sparse).extend(self.census.borrowed(incarnation, shard));
        self.stage = if self.only_adopts() && !self.adopts {
            Stage::Over
        } else if self.only_removes() {
            before_removal()
        } else {
            Stage::Filling(Box::new(Packed::at(Bytes::new())))
        };
    }

    fn upload(&mut self, mut batch: Packed, context: &mut Context<'_>) -> Stage {
        if batch.values.is_empty() {
            return self.pass(batch, VecDeque::new());
        }
        let (bytes, object) = (take(&mut batch.writer).finish(), context.rng.u128(..));
        let key = context.layout.key(Name::Segment(context.incarnation, context.shard, self.number_min.into(), ObjectId(object)));
        let (incarnation, shard, attached, detached) = (context.incarnation.0, context.shard.0, Hlc::ZERO, Hlc::ZERO);
        let segment = Segment { incarnation, shard, object, bytes: bytes.len() as u32, attached, detached, origin: String::new() };
        Stage::Uploading { upload: Upload::new(key, bytes), segment, batch: Box::new(batch) }
    }

    /// Moves the position behind a batch whose values are in the bucket.
    fn pass(&mut self, batch: Packed, steps: VecDeque<Maintenance>) -> Stage {
        if batch.next.is_none() || !planted(Mistake::SegmentDetachedInUse) {
            self.census.add_passed(batch.live);
        }
        self.census.unreadable.merge(batch.unreadable);
        self.failure = None;
        let then = if batch.next.is_some() { Then::NextBatch } else { Then::Detach };
        self.position = batch.next.unwrap_or_default();
        Stage::Proposing { steps, then }
    }

    fn fail(&mut self, reason: String, is_last_try: bool) {
        self.failure = Some(reason);
        if is_last_try {
            self.stage = Stage::Failed;
        }
    }

    pub(super) fn on_answered(&mut self, id: CallId, answered: Answered, layout: &Layout, now_ms: u64) {
        match &mut self.stage {
            Stage::Gathering(gather) => {
                if let Err((reason, is_last_try)) = gather.on_answered(id, answered, now_ms) {
                    self.fail(reason, is_last_try);
                }
            }
            Stage::Pinning(pins) => {
                let result = pins.last_mut().map(|pin| pin.on_answered(answered, now_ms));
                pins.pop_if(|pin| pin.is_done());
                if let Some(Err((reason, true))) = result {
                    (self.problem, self.stage) = (Some(format!("cannot pin a segment: {reason}")), Stage::Over);
                }
            }
            Stage::Uploading { upload, .. } => {
                if let Err((reason, is_last_try)) = upload.on_answered(answered, now_ms) {
                    self.fail(reason, is_last_try);
                }
            }
            Stage::Removing(removal) => {
                if let Err(problem) = removal.on_answered(answered, &self.census.segments, layout) {
                    self.problem = Some(problem);
                }
            }
            _ => {}
        }
    }

    /// The first step is applied.
    pub(super) fn on_stepped(&mut self, kept: Kept, pacer: &mut Pacer) {
        let Stage::Proposing { steps, .. } = &mut self.stage else {
            return;
        };
        self.is_stepping = false;
        let records = match steps.pop_front() {
            Some(Maintenance::Freeze(step)) => {
                if let Kept::Frozen(keys) = kept {
                    self.census.add_frozen(step.0, &step.2, keys);
                }
                step.2.len()
            }
            Some(Maintenance::Detach(rows) | Maintenance::Forget(rows)) => rows.len(),
            _ => 0,
        };
        pacer.spend(records as u64 * limits::FREEZE_RECORD_COST_BYTES);
    }
}

/// The steps that put stubs in the place of a segment's values. They go in the order of keys, so that each reads few blocks.
fn steps(number: u32, segment: &Segment, mut values: Vec<Uploaded>, sizes: Sizes) -> VecDeque<Maintenance> {
    values.sort_by(|one, other| one.meta_key.cmp(&other.meta_key));
    let (mut steps, mut step, mut key_bytes) = (VecDeque::new(), Vec::new(), 0);
    let freeze = |values| Maintenance::Freeze(Arc::new((number, segment.clone(), values)));
    for mut value in values {
        if step.len() >= sizes.step_values || key_bytes >= limits::FREEZE_STEP_KEY_BYTES_MAX {
            steps.push_back(freeze(take(&mut step)));
            key_bytes = 0;
        }
        value.stub.segment = number;
        key_bytes += value.meta_key.len();
        step.push(value);
    }
    steps.push_back(freeze(step));
    steps
}

fn before_removal() -> Stage {
    Stage::Proposing { steps: VecDeque::new(), then: Then::Remove }
}

fn proposing(rows: &[(u32, Segment)], step: impl Fn(Arc<[(u32, Segment)]>) -> Maintenance, then: Then) -> Stage {
    Stage::Proposing { steps: rows.chunks(limits::DETACHED_AT_ONCE).map(|rows| step(rows.into())).collect(), then }
}

/// Values that were not used since then are old, in milliseconds since the Unix epoch. Records note the minute of a read, so that one counts for up to a minute longer.
fn unused_since_ms(now_ms: u64, age_ms: u64) -> u64 {
    const MINUTE_MILLIS: u64 = 60_000;
    now_ms.saturating_sub(if age_ms >= MINUTE_MILLIS { age_ms.saturating_add(MINUTE_MILLIS) } else { age_ms })
}

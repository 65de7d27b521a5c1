//! The census of a shard, and what follows from it: unused segments are detached, and those that no restore needs are removed.
//!
//! ```text
//! Waiting ─► Counting ─► Detaching ─► Pinning ─► Removing ─► Forgetting ─► Over
//! ```
//!
//! The count reads one snapshot at the speed of the disk. So it ends within one leader's term although a paced walk may not.

use super::{
    job::{Action, Context, Steps, borrowed},
    pacer::Pacer,
    removal::Removal,
    unreadable::pin_of,
    upload::Upload,
    walk::Walked,
};
use crate::{host::shard::Maintenance, limits};
use std::sync::Arc;
use strata_archive::{
    Answered,
    format::{layout::Layout, segment::SegmentWriter},
};
use strata_kv::{
    format::cold::Segment,
    upkeep::tiering::{Census, Live},
};
use strata_node_api::Frozen;

#[derive(Default)]
enum Stage {
    #[default]
    Waiting,
    /// A thread counts, for as long as `_identity` lives.
    Counting {
        _identity: Arc<()>,
        since_ms: u64,
    },
    Failed,
    Detaching(Steps),
    /// The pins that are not stored yet, the next one last.
    Pinning(Vec<Upload>),
    Removing(Removal),
    Forgetting(Steps),
    Over,
}

#[derive(Default)]
pub(super) struct CensusJob {
    stage: Stage,
    turn_until_ms: u64,
    /// The walk that has just ended. None for the census before a leader's first walk.
    pub(super) walked: Option<Walked>,
    /// Empty until the count has ended.
    pub(super) census: Census,
    /// Why the last count has failed.
    pub(super) failure: Option<String>,
    /// What the job has left undone.
    pub(super) problem: Option<String>,
    /// Whether values are left to adopt, and the walk could read none of them.
    pub(super) is_stalled: bool,
    /// Whether the shard has waited for those, and has pinned the ones in its own path.
    pub(super) has_pinned: bool,
}

impl CensusJob {
    pub(super) fn after(walked: Walked) -> CensusJob {
        CensusJob { walked: Some(walked), ..CensusJob::default() }
    }

    /// Whether its next turn begins with a count.
    pub(super) fn is_waiting(&self) -> bool {
        matches!(self.stage, Stage::Waiting)
    }

    /// When its count began, while that runs.
    pub(super) fn counting_since_ms(&self) -> Option<u64> {
        if let Stage::Counting { since_ms, .. } = self.stage { Some(since_ms) } else { None }
    }

    pub(super) fn begin_turn(&mut self, now_ms: u64) {
        self.turn_until_ms = now_ms + limits::FREEZE_TURN_MILLIS;
    }

    /// The next action; none while the job waits.
    pub(super) fn poll(&mut self, context: &Context<'_>) -> Option<Action> {
        loop {
            self.stage = match &mut self.stage {
                Stage::Waiting => {
                    let identity = Arc::new(());
                    let action = Action::Count(Arc::downgrade(&identity));
                    self.stage = Stage::Counting { _identity: identity, since_ms: context.now_ms };
                    return Some(action);
                }
                Stage::Counting { .. } | Stage::Removing(Removal { is_asked: true, .. }) => return None,
                Stage::Failed => {
                    self.stage = Stage::Waiting;
                    return Some(Action::GiveUp);
                }
                Stage::Detaching(steps) if steps.is_done() => self.pin(context),
                Stage::Forgetting(steps) if steps.is_done() => Stage::Over,
                Stage::Detaching(_) | Stage::Removing(_) | Stage::Forgetting(_) if context.now_ms >= self.turn_until_ms => {
                    return Some(Action::Yield);
                }
                Stage::Detaching(steps) | Stage::Forgetting(steps) => return steps.poll(context.pacer),
                Stage::Pinning(pins) => {
                    if let Some(pin) = pins.last_mut() {
                        return pin.next_request(context.now_ms).map(|request| context.call(request));
                    }
                    self.has_pinned = true;
                    self.removal(context)
                }
                Stage::Removing(removal) => match removal.next_request(context) {
                    Some(request) => return Some(context.call(request)),
                    None => Stage::Forgetting(steps(&removal.removed, Maintenance::Forget)),
                },
                Stage::Over => return Some(Action::Finish),
            };
        }
    }

    pub(super) fn on_counted(&mut self, result: Result<Census, String>, now_ms: u64) {
        match result {
            Ok(census) => {
                self.stage = Stage::Detaching(steps(&census.unneeded(), Maintenance::Detach));
                (self.census, self.failure) = (census, None);
                self.begin_turn(now_ms);
            }
            // Readers meet the same error, and the replica stops if it must.
            Err(reason) => (self.stage, self.failure) = (Stage::Failed, Some(reason)),
        }
    }

    /// The borrowed segments that still hold values, provided that the walk has copied no value and could read none of these.
    fn stalled(&self, context: &Context<'_>) -> Vec<u32> {
        let Some(walked) = self.walked.as_ref().filter(|walked| !walked.has_copied) else { return Vec::new() };
        let Census { segments, live } = &self.census;
        let used: Vec<u32> =
            borrowed(segments, context.incarnation, context.shard).into_iter().filter(|number| live.contains_key(number)).collect();
        if used.iter().all(|number| walked.unreadable.keys.get(number) >= Some(&live[number].frames)) { used } else { Vec::new() }
    }

    /// Pins the parent's segments, if the shard is to go on without their values.
    fn pin(&mut self, context: &Context<'_>) -> Stage {
        let stalled = self.stalled(context);
        self.is_stalled = !stalled.is_empty();
        let rows = stalled.iter().map(|number| (*number, &self.census.segments[number])).filter(|(_, row)| row.origin.is_empty());
        let keys = rows.map(|(number, row)| context.layout.key(pin_of(number, row, context.shard)));
        let pins: Vec<Upload> = keys.map(|key| Upload::new(key, SegmentWriter::default().finish())).collect();
        let goes_on = self.is_stalled && context.has_waited && (context.has_pins || pins.is_empty());
        if goes_on { Stage::Pinning(pins) } else { self.removal(context) }
    }

    fn removal(&self, context: &Context<'_>) -> Stage {
        Removal::new(&self.census.segments, context).map_or(Stage::Over, Stage::Removing)
    }

    pub(super) fn on_answered(&mut self, answered: Answered, layout: &Layout, now_ms: u64) {
        match &mut self.stage {
            Stage::Pinning(pins) => {
                let result = pins.last_mut().map(|pin| pin.on_answered(answered, now_ms));
                pins.pop_if(|pin| pin.is_done());
                if let Some(Err((reason, true))) = result {
                    (self.problem, self.stage) = (Some(format!("cannot pin a segment: {reason}")), Stage::Over);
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
    pub(super) fn on_stepped(&mut self, pacer: &mut Pacer) {
        if let Stage::Detaching(steps) | Stage::Forgetting(steps) = &mut self.stage {
            steps.on_stepped(pacer);
        }
    }

    /// The count, as a node reports it.
    pub(super) fn frozen(&self, age_millis: u64) -> Frozen {
        let (census, mut all) = (&self.census, Live::default());
        census.live.values().for_each(|live| all += *live);
        let dead = census.attached().map(|(number, segment)| u64::from(segment.bytes).saturating_sub(census.live_bytes(number)));
        let elsewhere = census.attached().filter(|(_, segment)| !segment.origin.is_empty()).map(|(number, _)| census.live_bytes(number));
        Frozen { keys: all.keys, rows: all.rows, bytes: all.bytes, dead_bytes: dead.sum(), elsewhere_bytes: elsewhere.sum(), age_millis }
    }
}

fn steps(rows: &[(u32, Segment)], step: impl Fn(Arc<[(u32, Segment)]>) -> Maintenance) -> Steps {
    Steps::of(rows.chunks(limits::DETACHED_AT_ONCE).map(|rows| step(rows.into())))
}

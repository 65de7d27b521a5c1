//! What walks and censuses share. Each is a state machine: the host polls it for actions, and tells it their results.

use super::{
    census::CensusJob,
    gather::Reads,
    pacer::Pacer,
    packed::{Look, Sizes},
    unreadable::Unreadable,
    walk::Walk,
};
use crate::{host::shard::Maintenance, limits};
use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Weak,
};
use strata_archive::{Call, CallId, Place, format::layout::Layout, retention::Horizon, store::Request};
use strata_base::{Hlc, IncarnationId, ShardId};
use strata_kv::{
    format::cold::Segment,
    upkeep::tiering::{Run, SlabLayout},
};

/// The one job of a shard.
pub(super) enum Job {
    Walk(Box<Walk>),
    Census(Box<CensusJob>),
}

impl Job {
    pub(super) fn begin_turn(&mut self, now_ms: u64) {
        match self {
            Job::Walk(walk) => walk.begin_turn(now_ms),
            Job::Census(census) => census.begin_turn(now_ms),
        }
    }

    /// The next action; none while the job waits.
    pub(super) fn poll(&mut self, context: &mut Context<'_>) -> Option<Action> {
        match self {
            Job::Walk(walk) => walk.poll(context),
            Job::Census(census) => census.poll(context),
        }
    }

    /// The last error, until the job gets past it.
    pub(super) fn failure(&self) -> Option<&str> {
        match self {
            Job::Walk(walk) => walk.failure.as_deref(),
            Job::Census(census) => census.failure.as_deref(),
        }
    }

    /// The values that this walk, or the one before this census, could not read.
    pub(super) fn unreadable(&self) -> Option<&Unreadable> {
        match self {
            Job::Walk(walk) => Some(&walk.walked.unreadable),
            Job::Census(census) => census.walked.as_ref().map(|walked| &walked.unreadable),
        }
    }
}

/// What a job needs to know of its node and shard.
pub(super) struct Context<'a> {
    pub(super) shard: ShardId,
    pub(super) incarnation: IncarnationId,
    pub(super) place: &'a Place,
    pub(super) layout: &'a Layout,
    pub(super) sizes: Sizes,
    /// How rows are cut into slabs; none where only whole values move.
    pub(super) slabs: Option<SlabLayout>,
    pub(super) is_nearly_full: bool,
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
    pub(super) fn call(&self, request: Request) -> Action {
        Action::Call(Call { id: CallId(0), place: self.place.clone(), request })
    }
}

/// What a job asks of the host.
pub(super) enum Action {
    /// Read some keys of the tablet, or make slabs. The result goes to [`Walk::on_packed`].
    Look(Box<Look>),
    /// Read all keys of the tablet, unless this pointer dangles before. The result goes to [`CensusJob::on_counted`].
    Count(Weak<()>),
    /// Ask the store.
    Call(Call),
    /// Propose a step.
    Propose(Maintenance),
    /// End the turn.
    Yield,
    /// End the turn, and pause: the batch or the count has failed.
    GiveUp,
    /// The job is complete.
    Finish,
}

/// Steps that a job proposes one at a time, so that clients' writes never queue behind more than one.
#[derive(Default)]
pub(super) struct Steps {
    left: VecDeque<Maintenance>,
    /// Whether the first one is proposed and not applied yet.
    is_stepping: bool,
}

impl Steps {
    pub(super) fn of(steps: impl IntoIterator<Item = Maintenance>) -> Steps {
        Steps { left: steps.into_iter().collect(), is_stepping: false }
    }

    pub(super) fn is_done(&self) -> bool {
        self.left.is_empty()
    }

    /// The size of the rows that its steps hold.
    pub(super) fn memory_bytes(&self) -> u64 {
        let runs = self.left.iter().filter_map(|step| if let Maintenance::MoveOut(step) = step { Some(&step.2) } else { None });
        runs.flatten().map(|run| run.memory_bytes() as u64).sum()
    }

    pub(super) fn poll(&mut self, pacer: &Pacer) -> Option<Action> {
        let may_propose = pacer.has_budget() && !std::mem::replace(&mut self.is_stepping, true);
        self.left.front().filter(|_| may_propose).cloned().map(Action::Propose)
    }

    /// The first step is applied. Pays for it, and returns it.
    pub(super) fn on_stepped(&mut self, pacer: &mut Pacer) -> Option<Maintenance> {
        self.is_stepping = false;
        let step = self.left.pop_front()?;
        let (records, rows) = match &step {
            Maintenance::Freeze(step) => (step.2.len(), 0),
            Maintenance::MoveOut(step) => (step.2.iter().map(Run::summaries).sum(), step.2.iter().map(Run::local_rows).sum()),
            Maintenance::Detach(rows) | Maintenance::Forget(rows) => (rows.len(), 0),
            _ => (0, 0_usize),
        };
        pacer.spend(records as u64 * limits::FREEZE_RECORD_COST_BYTES + rows as u64 * limits::MOVE_ROW_COST_BYTES);
        Some(step)
    }
}

/// The attached segments that somebody else may delete: those that lie in the archive that this cluster was restored from, and those of the
/// shard that this one was split from.
pub(super) fn borrowed(segments: &BTreeMap<u32, Segment>, incarnation: IncarnationId, shard: ShardId) -> BTreeSet<u32> {
    let is_borrowed = |segment: &Segment| !segment.origin.is_empty() || (segment.incarnation == incarnation.0 && segment.shard != shard.0);
    segments.iter().filter(|(_, segment)| segment.detached == Hlc::ZERO && is_borrowed(segment)).map(|(number, _)| *number).collect()
}

//! What the leader of a shard does to its data by itself: it removes what is due, moves old values into the bucket, and brings them home. Each step is evaluated
//! like a command, as a round of its own, and replicated like one.

use super::{prefetch::Purpose, thaw::ReadValue};
use crate::host::shard::{context::LoopContext, lifecycle::damage, raft::memory, replica::Replica};
use bytes::Bytes;
use std::sync::Arc;
use strata_base::planted::{Mistake, planted};
use strata_kv::{
    Evaluation, Facts, Failure, ReadError, View,
    format::{
        change_stream,
        cold::{Frame, Segment, Wanted},
    },
    upkeep::{
        expiry, role,
        tiering::{self, Run, Uploaded},
        trim::{self, ForeignKeys},
    },
};

/// A step; cheap to clone.
#[derive(Clone, Debug)]
pub(crate) enum Maintenance {
    /// Remove what is due.
    Due(expiry::Work),
    /// Find the first entry of the expiry index from a key on and before a Unix time. Changes nothing.
    FindDue { from: Bytes, until_ms: u64 },
    /// Put stubs in the place of values that lie in this segment.
    Freeze(Arc<(u32, Segment, Vec<Uploaded>)>),
    /// Put summaries in the place of rows whose slabs lie in this segment.
    MoveOut(Arc<(u32, Segment, Vec<Run>)>),
    /// Need these segments no more.
    Detach(Arc<[(u32, Segment)]>),
    /// Forget these segments, whose objects are gone.
    Forget(Arc<[(u32, Segment)]>),
    /// Bring a value home, or rows of a slab.
    Thaw(Arc<(Wanted, Frame)>),
    /// Note that a value was read from the bucket, and bring it home if it was read before, since this time, in milliseconds since the Unix epoch.
    NoteRead(Arc<ReadValue>, u64),
    /// Note that these values were read from the disk.
    NoteUses(Arc<Vec<Bytes>>),
    /// Remove keys that belong to the other half of a split.
    Trim(ForeignKeys),
    /// Take the role that the catalog gives. A new stream begins `lead_ms` ahead of the clock.
    Stream { wanted: role::Wanted, lead_ms: u64 },
    /// Read the intents and commit rows. Changes nothing.
    LoadHolds,
}

/// What a step came to.
#[derive(Clone, Debug)]
pub(crate) enum Kept {
    Due(expiry::Step),
    /// So many values, or runs of slabs.
    Frozen(usize),
    Stream(Box<change_stream::State>),
    /// The step must wait until the shard has no holds.
    Held,
    Done,
}

impl Maintenance {
    pub(super) fn purpose(&self) -> Purpose {
        match self {
            Maintenance::Due(_) => Purpose::Expiry,
            Maintenance::FindDue { .. } => Purpose::FindDue,
            Maintenance::Freeze(_) | Maintenance::MoveOut(_) => Purpose::Freeze,
            Maintenance::Detach(_) | Maintenance::Forget(_) => Purpose::RemoveSegments,
            Maintenance::Thaw(_) => Purpose::Thaw,
            Maintenance::NoteRead(..) => Purpose::NoteRead,
            Maintenance::NoteUses(_) => Purpose::NoteUses,
            Maintenance::Trim(_) => Purpose::Trim,
            Maintenance::Stream { .. } => Purpose::Stream,
            Maintenance::LoadHolds => Purpose::Holds,
        }
    }

    pub(crate) fn evaluate(&self, view: &mut View<'_>) -> Result<Kept, Failure> {
        match self {
            Maintenance::Due(work) => expiry::remove_due(view, work.clone()).map(Kept::Due),
            Maintenance::FindDue { from, until_ms } => {
                let horizon_ms = until_ms.saturating_sub(view.now_ms());
                expiry::remove_due(view, expiry::Work { from: from.clone(), horizon_ms, ..expiry::Work::of(0) }).map(Kept::Due)
            }
            Maintenance::Freeze(step) => tiering::freeze(view, step.0, &step.1, &step.2).map(Kept::Frozen),
            Maintenance::MoveOut(step) => tiering::move_out(view, step.0, &step.1, &step.2).map(Kept::Frozen),
            Maintenance::Detach(unneeded) => tiering::detach(view, unneeded).map(|()| Kept::Done),
            Maintenance::Trim(foreign) => trim::remove(view, foreign).map(|()| Kept::Done),
            Maintenance::Stream { wanted, .. } => role::settle(view, wanted).map(|state| Kept::Stream(state.into())),
            Maintenance::LoadHolds => Ok(view.load_holds().map(|_| Kept::Done)?),
            Maintenance::Forget(removed) => tiering::forget(view, removed).map(|()| Kept::Done),
            Maintenance::Thaw(value) => tiering::thaw(view, &value.0, &value.1).map(|_| Kept::Done),
            Maintenance::NoteUses(meta_keys) => tiering::note_uses(view, meta_keys).map(|()| Kept::Done),
            Maintenance::NoteRead(read, since_ms) => tiering::note_read(view, &read.value.0, &read.value.1, *since_ms).map(|()| Kept::Done),
        }
    }
}

impl<T> Replica<T> {
    /// Evaluates and proposes a step. None where that is not possible now: the shard does not serve, or a record must be read from the disk first.
    pub(crate) fn run_maintenance(&mut self, cx: &mut LoopContext<'_, T>, step: &Maintenance) -> Option<Kept> {
        let tablet = self.tablet.clone().filter(|_| self.is_serving())?;
        // The child of a split reads its parent's segments. They stay attached until it has its own, so retention keeps them for both halves.
        let lends = self.unfinished_split(cx.node).is_some_and(|split| split.child != self.shard);
        if lends && matches!(step, Maintenance::Detach(_)) && !planted(Mistake::LentSegmentDetached) {
            return Some(Kept::Done);
        }
        let purpose = step.purpose();
        // This step comes with each tick and does not wait for its last entry. A later read notes the use again.
        if purpose == Purpose::NoteUses && memory::is_backlogged(self, &cx.env.settings) {
            return None;
        }
        let has_just_failed = purpose == Purpose::Stream && self.writes.unreadable_tick == Some(cx.env.tick);
        if has_just_failed || !self.may_step(cx) || !cx.may_maintain(purpose) || self.writes.prefetches.is_running(purpose) {
            return None;
        }
        let unpinned = self.without_pinned(cx, step);
        let (step, reader) = (unpinned.as_ref().unwrap_or(step), self.writes.prefetches.reader(purpose, &*tablet));
        let hlc = self.writes.hlc.next(match step {
            Maintenance::Stream { lead_ms, .. } => cx.env.now_ms + lead_ms,
            Maintenance::Due(_) => self.writes.expiry.step_ms(cx.env.now_ms),
            _ => cx.env.now_ms,
        });
        let round = self.writes.overlay.begin_round();
        let facts = Facts { notifications: cx.shared.notifications, is_nearly_full: cx.node.is_nearly_full(), ..cx.facts(self, 0) };
        let mut view = View::with_facts(&reader, &mut self.writes.overlay, hlc, facts).with_holds(self.writes.holds.table());
        let kept = step.evaluate(&mut view).inspect_err(|_| view.undo());
        let evaluation = view.finish();
        drop(reader);
        // The records of an expiry step serve the next steps, too.
        if purpose != Purpose::Expiry {
            self.writes.prefetches.release(purpose);
        }
        let kept = match kept {
            Ok(kept) => kept,
            Err(Failure::Read(ReadError::Cold)) => {
                cx.prefetch_step(self, step);
                return None;
            }
            Err(Failure::Read(ReadError::Absent)) => return None,
            Err(Failure::Read(ReadError::Held(_))) => return (purpose == Purpose::Stream).then_some(Kept::Held),
            // It is more than one entry may have, and will be: nobody tries again.
            Err(Failure::Reply(_)) => return Some(Kept::Done),
            Err(Failure::Read(error)) => {
                damage::note(self, cx, error.to_string());
                if purpose == Purpose::Stream {
                    self.writes.unreadable_tick = Some(cx.env.tick);
                }
                if matches!(step, Maintenance::Stream { wanted, .. } if wanted.role.is_some()) {
                    self.fail_queued(cx, &error.to_string());
                }
                return None;
            }
        };
        if purpose == Purpose::Expiry {
            self.writes.expiry.note_step(&evaluation.effects);
        }
        if !evaluation.effects.is_empty() {
            self.writes.hlc = evaluation.hlc;
            self.propose_maintenance(cx, round, hlc, evaluation);
        }
        if let Kept::Due(due) = &kept {
            due.wanted.iter().for_each(|wanted| _ = self.begin_thaw(cx, wanted));
        }
        // Where it could not be proposed, nothing more is evaluated until the overlay is empty.
        (!self.writes.must_drain).then_some(kept)
    }

    /// Proposes an entry with a fresh HLC and no effects, and returns its index.
    pub(crate) fn propose_stamp(&mut self, cx: &mut LoopContext<'_, T>) -> Option<u64> {
        cx.may_propose().then(|| self.force_stamp(cx))?
    }

    /// The same however full the disk is, and however far the archive lags.
    pub(crate) fn force_stamp(&mut self, cx: &mut LoopContext<'_, T>) -> Option<u64> {
        if !self.may_step(cx) {
            return None;
        }
        self.writes.hlc = self.writes.hlc.next(cx.env.now_ms);
        let round = self.writes.overlay.begin_round();
        self.propose_maintenance(cx, round, self.writes.hlc, Evaluation::default());
        (!self.writes.must_drain).then(|| self.writes.last_proposed())
    }
}

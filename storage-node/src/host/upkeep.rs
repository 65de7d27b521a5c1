//! What the leader of a shard does to its data by itself: it removes what is due, moves old values into the bucket, and brings them home. Each step is evaluated
//! like a command, as a round of its own, and replicated like one.

use super::{Host, evaluate::facts, replica::Replica};
use crate::bridge::{TabletReader, ViewReader};
use bytes::Bytes;
use std::sync::Arc;
use strata_kv::{
    Facts, Failure, Read, ReadError, View, expiry,
    tiering::{self, Frame, Segment, Uploaded, Wanted},
};

/// A step; cheap to clone.
#[derive(Clone, Debug)]
pub(super) enum Upkeep {
    /// Remove what is due.
    Due(expiry::Work),
    /// Put stubs in the place of values that lie in this segment.
    Freeze(Arc<(u32, Segment, Vec<Uploaded>)>),
    /// Need these segments no more.
    Detach(Arc<[(u32, Segment)]>),
    /// Forget these segments, whose objects are gone.
    Forget(Arc<[(u32, Segment)]>),
    /// Bring a value home.
    Thaw(Arc<(Wanted, Frame)>),
    /// Note that a value was read from the bucket, and bring it home if it was read before, since this time, in milliseconds since the Unix epoch.
    NoteRead(Arc<(Wanted, Frame)>, u64),
    /// Note that these values were read from the disk.
    NoteUses(Arc<Vec<Bytes>>),
}

/// What a step came to.
#[derive(Clone, Copy, Debug)]
pub(super) enum Kept {
    Due(expiry::Step),
    /// So many values.
    Frozen(usize),
    Done,
}

impl Upkeep {
    pub(super) fn evaluate(&self, view: &mut View<'_>) -> Result<Kept, Failure> {
        match self {
            Upkeep::Due(work) => expiry::remove_due(view, *work).map(Kept::Due),
            Upkeep::Freeze(step) => tiering::freeze(view, step.0, &step.1, &step.2).map(Kept::Frozen),
            Upkeep::Detach(unneeded) => tiering::detach(view, unneeded).map(|()| Kept::Done),
            Upkeep::Forget(removed) => tiering::forget(view, removed).map(|()| Kept::Done),
            Upkeep::Thaw(value) => tiering::thaw(view, &value.0, &value.1).map(|_| Kept::Done),
            Upkeep::NoteUses(meta_keys) => tiering::note_uses(view, meta_keys).map(|()| Kept::Done),
            Upkeep::NoteRead(value, since_ms) => tiering::note_read(view, &value.0, &value.1, *since_ms).map(|()| Kept::Done),
        }
    }
}

impl<T> Host<T> {
    /// Evaluates and proposes a step. None where that is not possible now: the shard does not serve, or a record must be read from the disk first.
    pub(super) fn keep_up(&mut self, replica: &mut Replica<T>, upkeep: &Upkeep) -> Option<Kept> {
        let tablet = replica.tablet.clone().filter(|_| replica.is_serving())?;
        if !self.may_step(replica) || !self.may_propose() || replica.upkeep_warmth.is_awaited(self.now.monotonic_ms) {
            return None;
        }
        let (in_memory, on_disk) = (ViewReader(tablet.in_memory_anyhow()), TabletReader(tablet.clone()));
        let reader: &dyn Read = if replica.upkeep_warmth.is_given_up() { &on_disk } else { &in_memory };
        let hlc = replica.hlc.next(self.now_ms());
        let round = replica.overlay.begin_round();
        let facts = Facts { notifications: self.notifications, ..facts(&replica.applied, replica.slots(), 0) };
        let mut view = View::with_facts(reader, &mut replica.overlay, hlc, facts);
        let kept = upkeep.evaluate(&mut view).inspect_err(|_| view.undo());
        let evaluation = view.finish();
        let kept = match kept {
            Ok(kept) => kept,
            Err(Failure::Read(ReadError::Cold)) => {
                self.warm_upkeep(replica, upkeep.clone());
                return None;
            }
            Err(Failure::Read(ReadError::Absent)) => {
                replica.upkeep_warmth.found();
                return None;
            }
            // It is more than one entry may have, and will be: nobody tries again.
            Err(Failure::Reply(_)) => return Some(Kept::Done),
            Err(Failure::Read(error)) => {
                self.stop(replica, format!("cannot look after its keys: {error}"));
                return None;
            }
        };
        replica.upkeep_warmth.found();
        if !evaluation.effects.is_empty() {
            replica.hlc = evaluation.hlc;
            self.propose_upkeep(replica, round, hlc, evaluation);
        }
        // Where it could not be proposed, nothing more is evaluated until the overlay is empty.
        (!replica.must_drain).then_some(kept)
    }

    /// Removes keys whose time has come, and what nothing names any more; whether more is due, or may be.
    pub(super) fn expire_due(&mut self, replica: &mut Replica<T>) -> bool {
        let work = expiry::Work { from_ms: replica.due_from_ms, records_max: crate::limits::REMOVED_PER_ROUND };
        let Some(Kept::Due(step)) = self.keep_up(replica, &Upkeep::Due(work)) else {
            return replica.is_serving() && replica.attachment().is_none();
        };
        // What comes later is due no earlier than the last time that was given out: this step's own is forgotten where nothing in the log holds it.
        replica.due_from_ms = step.done_until_ms.min(replica.hlc.millis());
        let now_ms = self.now_ms();
        step.next_due_ms.is_some_and(|due_ms| due_ms <= now_ms)
    }
}

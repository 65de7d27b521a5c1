//! Writes that are too large for one entry: their leader proposes the [staged](strata_kv::view::staging) entries a few at a time, and then the last one.
//!
//! Reads go on meanwhile, and so do commands that may [overtake](super::overtaking). Until the last entry is proposed the write has certainly
//! no effect. If it is given up, by its deadline or with the leadership, the expiry step reclaims its rows.

use super::Found;
use crate::{
    host::{
        NotDone,
        shard::{context::LoopContext, raft::memory, replica::Replica, write::queue::Queued},
    },
    limits,
};
use strata_base::planted::{Mistake, planted};
use strata_kv::Evaluation;

/// A write whose staged entries are on their way.
pub(crate) struct Staged<T> {
    queued: Queued<T>,
    /// Its parts are those that are not proposed yet, and its evaluation is what is left for the last entry.
    found: Found,
    /// The indexes of its entries that are proposed and not applied.
    in_flight: Vec<u64>,
}

impl<T> Staged<T> {
    pub(super) fn new(queued: Queued<T>, found: Found) -> Staged<T> {
        Staged { queued, found, in_flight: Vec::new() }
    }
}

impl<T> Replica<T> {
    /// Proposes what may be proposed of a staged write.
    pub(crate) fn stage(&mut self, cx: &mut LoopContext<'_, T>) {
        let Some(mut staged) = self.writes.staged.take() else { return };
        let is_wanted =
            |leader: &Replica<T>| leader.writes.offloaded.is_some() && !leader.raft.is_transferring() && !leader.writes.must_drain;
        let is_in_time = cx.env.now.monotonic_ms < staged.queued.deadline_ms && cx.may_propose();
        let in_flight_max = (memory::room_bytes(cx) / limits::ENTRY_BYTES_MAX).clamp(1, limits::STAGED_ENTRIES_IN_FLIGHT);
        staged.in_flight.retain(|index| self.writes.pending.contains_key(index));
        while is_in_time
            && is_wanted(self)
            && staged.in_flight.len() < in_flight_max
            && let Some(effects) = staged.found.parts.pop_front()
        {
            // Every entry has an HLC of its own, behind the ids of the command: no successor gives these out again.
            self.writes.hlc = self.writes.hlc.max(staged.found.evaluation.hlc).next(cx.env.now_ms);
            let (round, hlc) = (self.writes.overlay.begin_round(), self.writes.hlc);
            self.writes.expiry.note_written(&effects);
            self.propose_maintenance(cx, round, hlc, Evaluation { effects, ..Evaluation::default() });
            staged.in_flight.push(self.writes.last_proposed());
        }
        // The rows are not in the overlay, so the tablet must have them before any command may read them.
        let is_ready = staged.found.parts.is_empty() && (staged.in_flight.is_empty() || planted(Mistake::StagedUnapplied));
        if !is_in_time || !is_wanted(self) {
            self.writes.staged = Some(staged);
            return self.abandon_staged(cx, if is_in_time { NotDone::Busy } else { NotDone::Deadline });
        }
        let Some(offloaded) = self.writes.offloaded.take_if(|_| is_ready) else { return self.writes.staged = Some(staged) };
        let Staged { queued, found, .. } = *staged;
        if self.is_outdated(cx, &offloaded, &queued, &found) {
            self.writes.repeat_overtaken(cx, queued, offloaded.begun_ms);
            return cx.touch(self.shard);
        }
        let hlc = self.writes.hlc.next(cx.env.now_ms);
        self.propose_evaluated(cx, (hlc, queued, found.reply), Evaluation { hlc, ..found.evaluation });
    }

    /// Gives up a staged write, if there is one.
    pub(in crate::host::shard::write) fn abandon_staged(&mut self, cx: &mut LoopContext<'_, T>, why: NotDone) {
        let Some(staged) = self.writes.staged.take() else { return };
        // Expiry would not see the rows that are still on their way, and delete their guard.
        (self.writes.offloaded, self.writes.must_drain) = (None, true);
        self.pass_on(staged.queued.woken());
        cx.env.refuse(staged.queued.command.token, why);
        cx.touch(self.shard);
    }
}

//! Writes that are too large for one entry: their leader proposes the [staged](strata_kv::view::staging) entries a few at a time, and then the last one.
//!
//! The shard's queue waits meanwhile, as for any write that is evaluated [aside](super), and reads go on. Until the last entry is proposed the
//! write has certainly no effect. If it is given up, by its deadline or with the leadership, the expiry step reclaims its rows.

use crate::{
    host::{
        NotDone,
        command::WriteMemory,
        shard::{context::LoopContext, raft::memory, replica::Replica, write::queue::Queued},
    },
    limits,
};
use std::collections::VecDeque;
use strata_base::planted::{Mistake, planted};
use strata_kv::{Effect, Evaluation, Reply};

/// A write whose staged entries are on their way.
pub(crate) struct Staged<T> {
    pub(crate) queued: Queued<T>,
    /// The effects of the entries that are not proposed yet.
    pub(super) parts: VecDeque<Vec<Effect>>,
    pub(crate) reply: Reply,
    /// What is left for the last entry.
    pub(crate) evaluation: Evaluation,
    pub(super) _memory: WriteMemory,
}

impl<T> Replica<T> {
    /// Proposes what may be proposed of a staged write.
    pub(crate) fn stage(&mut self, cx: &mut LoopContext<'_, T>) {
        let Some(mut staged) = self.writes.staged.take() else { return };
        let is_wanted =
            |leader: &Replica<T>| leader.writes.offloaded.is_some() && !leader.raft.is_transferring() && !leader.writes.must_drain;
        let is_in_time = cx.env.now.monotonic_ms < staged.queued.deadline_ms && cx.may_propose();
        let in_flight_max = (memory::room_bytes(cx) / limits::ENTRY_BYTES_MAX).clamp(1, limits::STAGED_ENTRIES_IN_FLIGHT);
        while is_in_time
            && is_wanted(self)
            && self.writes.pending.len() < in_flight_max
            && let Some(effects) = staged.parts.pop_front()
        {
            // Every entry has an HLC of its own, behind the ids of the command: no successor gives these out again.
            self.writes.hlc = self.writes.hlc.max(staged.evaluation.hlc).next(cx.env.now_ms);
            let (round, hlc) = (self.writes.overlay.begin_round(), self.writes.hlc);
            self.propose_maintenance(cx, round, hlc, Evaluation { effects, ..Evaluation::default() });
        }
        // The rows are not in the overlay, so the tablet must have them before any command may follow.
        let is_ready = staged.parts.is_empty() && (self.writes.pending.is_empty() || planted(Mistake::StagedUnapplied));
        if !is_in_time || !is_wanted(self) {
            self.writes.staged = Some(staged);
            self.abandon_staged(cx, if is_in_time { NotDone::Busy } else { NotDone::Deadline });
        } else if is_ready {
            let Staged { queued, reply, evaluation, .. } = *staged;
            let hlc = self.writes.hlc.next(cx.env.now_ms);
            self.writes.offloaded = None;
            self.propose_evaluated(cx, (hlc, queued, reply), Evaluation { hlc, ..evaluation });
        } else {
            self.writes.staged = Some(staged);
        }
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

//! Writes that are too large for one entry: their leader proposes the [staged](strata_kv::staging) entries a few at a time, and then the last one.
//!
//! The shard's queue waits meanwhile, as for any write that is evaluated [aside](super::offload), and reads go on. Until the last entry is proposed the
//! write has certainly no effect. If it is given up, by its deadline or with the leadership, the expiry step reclaims its rows.

use crate::{
    host::{
        Host, NotDone,
        shard::replica::{Queued, Replica},
    },
    limits,
};
use std::collections::VecDeque;
use strata_base::planted::{Mistake, planted};
use strata_kv::{Effect, Evaluation, Reply};

/// A write whose staged entries are on their way.
pub(in crate::host) struct Staged<T> {
    pub(in crate::host) queued: Queued<T>,
    /// The effects of the entries that are not proposed yet.
    pub(in crate::host) parts: VecDeque<Vec<Effect>>,
    pub(in crate::host) reply: Reply,
    /// What is left for the last entry.
    pub(in crate::host) evaluation: Evaluation,
}

impl<T> Host<T> {
    /// Proposes what may be proposed of a staged write.
    pub(in crate::host) fn stage(&mut self, replica: &mut Replica<T>) {
        let Some(mut staged) = replica.staged.take() else { return };
        let is_wanted = |replica: &Replica<T>| replica.aside.is_some() && replica.transfer.is_none() && !replica.must_drain;
        let is_in_time = self.now.monotonic_ms < staged.queued.deadline_ms && self.may_propose();
        while is_in_time
            && is_wanted(replica)
            && replica.pending.len() < limits::STAGED_ENTRIES_IN_FLIGHT
            && let Some(effects) = staged.parts.pop_front()
        {
            // Every entry has an HLC of its own, behind the ids of the command: no successor gives these out again.
            replica.hlc = replica.hlc.max(staged.evaluation.hlc).next(self.now_ms());
            let (round, hlc) = (replica.overlay.begin_round(), replica.hlc);
            self.propose_upkeep(replica, round, hlc, Evaluation { effects, ..Evaluation::default() });
        }
        // The rows are not in the overlay, so the tablet must have them before any command may follow.
        let is_ready = staged.parts.is_empty() && (replica.pending.is_empty() || planted(Mistake::StagedUnapplied));
        if !is_in_time || !is_wanted(replica) {
            replica.staged = Some(staged);
            self.abandon_staged(replica, if is_in_time { NotDone::Busy } else { NotDone::Deadline });
        } else if is_ready {
            let Staged { queued, reply, evaluation, .. } = *staged;
            let hlc = replica.hlc.next(self.now_ms());
            replica.aside = None;
            self.propose_evaluated(replica, (hlc, queued, reply), Evaluation { hlc, ..evaluation });
        } else {
            replica.staged = Some(staged);
        }
    }

    /// Gives up a staged write, if there is one.
    pub(in crate::host) fn abandon_staged(&mut self, replica: &mut Replica<T>, why: NotDone) {
        let Some(staged) = replica.staged.take() else { return };
        // Expiry would not see the rows that are still on their way, and delete their guard.
        (replica.aside, replica.must_drain) = (None, true);
        Self::pass_on(replica, staged.queued.woken());
        self.refuse(staged.queued.command.token, why);
        self.touch(replica.shard);
    }
}

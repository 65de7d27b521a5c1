//! The life of a leader's commands around their evaluation: they wait in the queue, and then for the fate of their entry.

use super::{
    blocking::{WaitingPlace, lines::Position},
    durability,
    holds::parking,
    offload::overtaking::Known,
};
use crate::{
    descriptor::Applied,
    host::{
        Command, NotDone, Outcome,
        shard::{context::LoopContext, lifecycle::damage, replica::Replica},
    },
    limits,
};
use bytes::Bytes;
use std::collections::VecDeque;
use strata_base::planted::{Mistake, planted};
use strata_kv::{
    Reply, RequestId, Round,
    command::{Call, Run},
    connection::cross_shard,
    protocol::publication::Publication,
};

/// A command that waits for evaluation.
pub(crate) struct Queued<T> {
    pub(crate) command: Command<T>,
    pub(crate) deadline_ms: u64,
    /// Its place among those that wait for their keys, if it has waited.
    pub(super) waiting_place: Option<WaitingPlace>,
    /// Until when it waits, in monotonic milliseconds.
    pub(super) waiting_until_ms: Option<u64>,
    /// Its position in the line from which it was woken.
    pub(super) woken_by: Option<Box<Position>>,
    /// Its random number, drawn once so that a prefetch reads the same records as the evaluation.
    pub(crate) random: u64,
    /// How often it has lacked a record since it was last evaluated.
    pub(super) misses: u8,
    pub(super) known: Known,
    /// Its place among those that wait for held keys, if it has waited.
    pub(super) parked_place: Option<cross_shard::Place>,
}

impl<T> Queued<T> {
    pub(crate) fn new(command: Command<T>, deadline_ms: u64, random: u64) -> Queued<T> {
        Queued {
            command,
            deadline_ms,
            waiting_place: None,
            waiting_until_ms: None,
            woken_by: None,
            random,
            misses: 0,
            known: Known::Nothing,
            parked_place: None,
        }
    }

    /// Its id, if a retry would need its reply. A step's reply is short, and the mark keeps it.
    pub(super) fn request(&self) -> Option<RequestId> {
        self.command.tag.filter(|_| !matches!(self.command.call.spec.run, Run::Step(_))).map(|tag| tag.id)
    }

    pub(super) fn woken(&self) -> Option<Position> {
        self.woken_by.as_deref().cloned()
    }
}

/// A reply that waits for the fate of an entry.
pub(crate) struct Pending<T> {
    pub(crate) term: u64,
    pub(crate) round: Round,
    pub(super) replies: Vec<(T, Reply)>,
    pub(crate) told: Vec<Publication>,
    /// When the entry was proposed, in monotonic milliseconds.
    pub(super) proposed_ms: u64,
    /// Whether it is never acknowledged before its commit: it changes users or settings, which are of all tables, or other shards act on it.
    pub(super) must_commit: bool,
    pub(crate) deadline_ms: u64,
}

pub(super) fn size<T>(queued: &Queued<T>) -> usize {
    const OVERHEAD: usize = 128;
    OVERHEAD + queued.command.call.wrappers.iter().chain(&queued.command.call.arguments).map(Bytes::len).sum::<usize>()
}

/// Removes the commands whose deadline has come. They may stand behind younger ones, since those that have waited elsewhere return to the front.
pub(super) fn take_overdue<T>(commands: &mut VecDeque<Queued<T>>, now_ms: u64) -> VecDeque<Queued<T>> {
    let is_overdue = |queued: &Queued<T>| queued.deadline_ms <= now_ms;
    if !commands.iter().any(is_overdue) {
        return VecDeque::new();
    }
    let (overdue, others) = commands.drain(..).partition(is_overdue);
    *commands = others;
    overdue
}

impl<T> Replica<T> {
    /// Whether it may take another command. It takes any step that leads to the release of keys, since the others may wait for that.
    pub(crate) fn has_room_for(&self, call: &Call) -> bool {
        let (parked, parked_bytes) = self.writes.holds.parked();
        let has_room = self.writes.queue_bytes + parked_bytes <= limits::QUEUE_BYTES_MAX
            && self.writes.queue.len() + self.writes.held_back.len() + parked + self.reads.count_waiting() < limits::QUEUE_COMMANDS_MAX;
        has_room || matches!(call.spec.run, Run::Step(kind) if !kind.is_hold())
    }

    /// The entries with these indexes and terms are applied.
    pub(crate) fn answer_applied(&mut self, cx: &mut LoopContext<'_, T>, places: &[(u64, u64)]) {
        for (index, term) in places {
            self.resolve(cx, *index, *term);
        }
        for pending in self.take_overtaken() {
            cx.refuse_pending(pending);
        }
        self.writes.marks.settle(self.applied.hlc);
        let is_awaited = self.writes.staged.is_some()
            || self.writes.changes.is_asked()
            || self.writes.stream.holds_steps
            || (self.writes.durability.is_early() && self.writes.has_queued());
        if is_awaited || (self.writes.must_drain && self.writes.pending.is_empty()) || self.writes.expiry.may_step(self.applied.index) {
            cx.touch(self.shard);
        }
    }

    /// An entry is applied: the commands it carries are done, those it overwrote are not.
    fn resolve(&mut self, cx: &mut LoopContext<'_, T>, index: u64, term: u64) {
        let Some(pending) = self.writes.pending.remove(&index) else { return };
        if pending.term != term && !planted(Mistake::IndexWithoutTerm) {
            return cx.refuse_pending(pending);
        }
        if self.is_serving() {
            self.writes.overlay.applied(pending.round);
        }
        if !pending.told.is_empty() {
            cx.tell_subscribers(self.shard, pending.told);
        }
        let is_durable = durability::may_acknowledge(self, index);
        for (token, reply) in pending.replies {
            cx.env.done(token, if is_durable { Outcome::Reply(reply) } else { Outcome::Unknown("no second zone confirmed it") });
        }
    }

    /// What waits for an entry behind the one applied last, and of an older term: none of it can commit any more, since whoever leads from now on holds
    /// the applied one, and behind it nothing older. It may wait for ever, as long as nothing else is appended.
    fn take_overtaken(&mut self) -> Vec<Pending<T>> {
        let Applied { index, term, .. } = self.applied;
        self.writes.pending.extract_if(index + 1.., |_, pending| pending.term < term).map(|(_, pending)| pending).collect()
    }

    /// Nobody can tell any more whether the proposed entries up to an index are done.
    pub(crate) fn give_up_pending(&mut self, cx: &mut LoopContext<'_, T>, until: u64, reason: &'static str) {
        for (token, _) in self.writes.pending.extract_if(..=until, |_, _| true).flat_map(|(_, pending)| pending.replies) {
            cx.env.done(token, Outcome::Unknown(reason));
        }
    }

    /// Refuses the commands that are not proposed yet.
    pub(crate) fn refuse_queued(&mut self, cx: &mut LoopContext<'_, T>, why: NotDone) {
        self.abandon_staged(cx, why);
        self.refuse_questions(cx, why);
        self.writes.release_held_back();
        self.writes.queue_bytes = 0;
        let parked = parking::take_all(self);
        for queued in parked.into_iter().chain(std::mem::take(&mut self.writes.queue)).chain(self.writes.waiting.take_all()) {
            cx.env.refuse(queued.command.token, why);
        }
    }

    /// The queue waits for a row that cannot be read.
    pub(super) fn fail_queued(&mut self, cx: &mut LoopContext<'_, T>, reason: &str) {
        for queued in std::mem::take(&mut self.writes.queue) {
            self.writes.queue_bytes -= size(&queued);
            damage::fail(self, cx, queued.command, reason);
        }
    }

    /// A script must run across shards. The rest of its pipeline must not pass it.
    pub(super) fn refuse_for_other_slots(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>) {
        queued.command.room.halt();
        cx.env.refuse(queued.command.token, NotDone::OtherSlots);
    }

    /// Ends what waited too long. What may have been appended has an unknown outcome.
    pub(crate) fn end_overdue(&mut self, cx: &mut LoopContext<'_, T>) {
        self.end_waiting(cx);
        self.end_overdue_offload(cx);
        let now = cx.env.now.monotonic_ms;
        self.writes.prefetches.drop_overdue(now);
        self.writes.tickets.age(now);
        self.writes.marks.age(now);
        self.writes.slow_kinds.age(now);
        for queued in self.writes.held_back.take_overdue(now).into_iter().chain(take_overdue(&mut self.writes.queue, now)) {
            self.writes.queue_bytes -= size(&queued);
            self.pass_on(queued.woken());
            cx.env.refuse(queued.command.token, NotDone::Deadline);
        }
        self.refuse_overdue_reads(cx);
        let mut unknown = Vec::new();
        for pending in self.writes.pending.values_mut().filter(|pending| pending.deadline_ms <= now) {
            unknown.append(&mut pending.replies);
        }
        for (token, _) in unknown {
            if planted(Mistake::DeadlineAsRefusal) {
                cx.env.refuse(token, NotDone::Deadline);
                continue;
            }
            cx.env.done(token, Outcome::Unknown("no quorum confirmed it within 5 s"));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{descriptor::ReplicaRecord, host::testing::host_over};
    use strata_base::PeerId;
    use strata_engine::log::LogState;

    #[test]
    fn what_waits_behind_a_later_term_can_never_commit() {
        let (truncated_index, truncated_term, archived_index, archived_hlc) = Default::default();
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        let replica = host.first_loop_mut().replicas.get_mut(&shard).expect("it is there");
        replica.applied = Applied { index: 7, term: 5, ..Applied::default() };
        let pending = |term| Pending {
            term,
            round: Round::default(),
            replies: Vec::new(),
            told: Vec::new(),
            proposed_ms: 0,
            must_commit: false,
            deadline_ms: 0,
        };
        replica.writes.pending = [(6, 4), (8, 4), (9, 5), (10, 4)].map(|(index, term)| (index, pending(term))).into();
        assert_eq!(replica.take_overtaken().iter().map(|pending| pending.term).collect::<Vec<_>>(), [4, 4]);
        assert_eq!(replica.writes.pending.keys().collect::<Vec<_>>(), [&6, &9], "one may be done, one may commit");
    }
}

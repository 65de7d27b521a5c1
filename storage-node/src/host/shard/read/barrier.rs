//! Read barriers: reads without a lease wait for one [read index](super::read_index) together, and then until that index is applied.

use super::disk::DiskRead;
use crate::{
    bridge::ViewReader,
    host::{
        Effect, NotDone, Outcome,
        shard::{ShardTurn, context::LoopContext, replica::Replica, write::queue::Queued},
    },
    limits,
};
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};
use strata_kv::Reply;
use strata_raft_group::Place;

/// A command that waits for a read barrier.
pub(crate) enum Reading<T> {
    /// To be evaluated against the tablet once the barrier was passed.
    Beside(Queued<T>),
    /// Evaluated already, without effects; may be answered once the barrier was passed and `after` is applied.
    Evaluated { token: T, reply: Reply, after: Option<Place>, deadline_ms: u64 },
    /// To be read by others, from the moment that was kept for it, once the barrier was passed.
    Kept(Box<DiskRead<T>>),
}

impl<T> Reading<T> {
    fn deadline_ms(&self) -> u64 {
        match self {
            Reading::Beside(queued) => queued.deadline_ms,
            Reading::Evaluated { deadline_ms, .. } => *deadline_ms,
            Reading::Kept(read) => read.deadline_ms(),
        }
    }

    fn into_token(self) -> T {
        match self {
            Reading::Beside(queued) => queued.command.token,
            Reading::Evaluated { token, .. } => token,
            Reading::Kept(read) => read.into_token(),
        }
    }
}

/// Readings under one barrier.
pub(crate) struct Barrier<T> {
    /// The proof of leadership that grants it.
    pub(crate) proof: u64,
    /// The index to apply first, once it was granted.
    pub(super) granted: Option<u64>,
    pub(super) readings: Vec<Reading<T>>,
}

/// Barriers that the shards of this node asked for in one turn: their messages, and the answers to them, travel together. While they are under
/// way, the reads of all shards gather for the next round.
#[derive(Debug, Default)]
pub(crate) struct BarrierRound {
    /// Shards whose barrier is not known to be granted.
    pub(crate) members: Vec<ShardId>,
    /// Shards with reads that wait for the next round.
    pub(crate) held: Vec<ShardId>,
    /// When it began.
    pub(crate) begun_ms: u64,
    turn: u64,
}

impl BarrierRound {
    /// Whether a shard may join in this turn, or begin the next round.
    fn takes_members(&self, turn: u64) -> bool {
        self.members.is_empty() || self.turn == turn
    }

    /// A barrier of this shard is under way.
    pub(crate) fn join(&mut self, shard: ShardId, turn: u64, now_ms: u64) {
        if self.members.is_empty() {
            (self.turn, self.begun_ms) = (turn, now_ms);
        }
        self.members.push(shard);
    }
}

impl<T> ShardTurn<'_, T> {
    /// Lets shards ask for their barriers once those of the last round were granted, or have taken too long to wait for.
    pub(crate) fn release_held_reads(&mut self) {
        if self.cx.shared.barrier_round.members.is_empty() {
            return self.cx.shared.touched.append(&mut self.cx.shared.barrier_round.held);
        }
        let replicas = &self.replicas;
        self.cx.shared.barrier_round.members.retain(|shard| replicas.get(shard).is_some_and(|replica| replica.has_barrier_under_way()));
        if self.cx.env.now.monotonic_ms >= self.cx.shared.barrier_round.begun_ms + limits::BARRIER_ROUND_MILLIS_MAX {
            self.cx.shared.barrier_round.members.clear();
        }
        if self.cx.shared.barrier_round.members.is_empty() {
            self.cx.shared.touched.append(&mut self.cx.shared.barrier_round.held);
        }
    }
}

impl<T> Replica<T> {
    /// Asks for one barrier for all reads that came since the last, together with the other shards that wait for one.
    pub(crate) fn raise_barrier(&mut self, cx: &mut LoopContext<'_, T>) {
        if self.reads.readings.is_empty() || self.has_barrier_under_way() || !self.is_serving() {
            return;
        }
        if !cx.shared.barrier_round.takes_members(cx.env.turns) {
            return cx.shared.barrier_round.held.push(self.shard);
        }
        // A transfer or a term too new: the next turn tries again, the deadline ends it.
        let Ok(proof) = cx.begin_read_index(self) else { return };
        let readings = std::mem::take(&mut self.reads.readings);
        if planted(Mistake::ReadWithoutProof) {
            let granted = Some(self.applied.index);
            return self.reads.barriers.push_back(Barrier { proof, granted, readings });
        }
        self.reads.barriers.push_back(Barrier { proof, granted: None, readings });
        cx.shared.barrier_round.join(self.shard, cx.env.turns, cx.env.now.monotonic_ms);
    }

    /// Answers reads whose barrier was passed.
    pub(crate) fn answer_readings(&mut self, cx: &mut LoopContext<'_, T>) {
        let applied = self.applied.index;
        if !self.reads.barriers.iter().any(|barrier| barrier.granted.is_some_and(|index| index <= applied)) {
            return;
        }
        let Some(tablet) = self.tablet.clone() else { return };
        let in_memory = ViewReader(tablet.in_memory());
        let now_ms = cx.env.now_ms;
        let mut has_answered = false;
        for mut barrier in std::mem::take(&mut self.reads.barriers) {
            if barrier.granted.is_none_or(|index| index > applied) {
                self.reads.barriers.push_back(barrier);
                continue;
            }
            for reading in std::mem::take(&mut barrier.readings) {
                if matches!(&reading, Reading::Evaluated { after: Some(place), .. } if place.index > applied) {
                    barrier.readings.push(reading);
                    continue;
                }
                has_answered = true;
                match reading {
                    Reading::Evaluated { token, reply, .. } => cx.env.done(token, Outcome::Reply(reply)),
                    Reading::Beside(queued) => self.read_beside(cx, (&tablet, &in_memory), now_ms, queued),
                    Reading::Kept(read) => cx.env.effects.push(Effect::Read(read)),
                }
            }
            if !barrier.readings.is_empty() {
                self.reads.barriers.push_back(barrier);
            }
        }
        // Without progress another look would be the same look, for ever: a passed barrier may still wait for an entry.
        if has_answered && (!self.reads.readings.is_empty() || self.writes.has_queued()) {
            cx.touch(self.shard);
        }
    }

    /// Whether it waits for a barrier that it asked for.
    fn has_barrier_under_way(&self) -> bool {
        self.reads.barriers.iter().any(|barrier| barrier.granted.is_none())
    }

    pub(crate) fn refuse_reads(&mut self, cx: &mut LoopContext<'_, T>, why: NotDone) {
        let under_barriers = std::mem::take(&mut self.reads.barriers).into_iter().flat_map(|barrier| barrier.readings);
        for reading in std::mem::take(&mut self.reads.readings).into_iter().chain(under_barriers) {
            cx.env.refuse(reading.into_token(), why);
        }
    }

    pub(crate) fn refuse_overdue_reads(&mut self, cx: &mut LoopContext<'_, T>) {
        let now_ms = cx.env.now.monotonic_ms;
        self.refuse_reads_if(cx, NotDone::Deadline, |reading| reading.deadline_ms() <= now_ms);
    }

    pub(super) fn refuse_unevaluated_reads(&mut self, cx: &mut LoopContext<'_, T>) {
        self.refuse_reads_if(cx, NotDone::Busy, |reading| matches!(reading, Reading::Beside(_)));
    }

    fn refuse_reads_if(&mut self, cx: &mut LoopContext<'_, T>, why: NotDone, is_refused: impl Fn(&mut Reading<T>) -> bool) {
        let lists = std::iter::once(&mut self.reads.readings).chain(self.reads.barriers.iter_mut().map(|barrier| &mut barrier.readings));
        for reading in lists.flat_map(|list| list.extract_if(.., &is_refused)) {
            cx.env.refuse(reading.into_token(), why);
        }
    }
}

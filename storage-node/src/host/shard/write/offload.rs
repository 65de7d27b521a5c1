//! Writes that take long, such as scripts and transactions that look at very much: a thread of their own evaluates them over one moment of the tablet, while their shard's
//! queue waits and everything else goes on.
//!
//! ```text
//! queue ─► too long for the loop ─► all before it is applied ─► that moment of the tablet ─► evaluated aside ─► one entry, or staged ones
//! ```
//!
//! Nothing else of the shard is evaluated meanwhile, and no promise is made about its clock. So what comes back is what the host itself would have found. If the leader has
//! changed since, or the time is over, it is dropped: it had no effect.

use super::{blocking::WaitingPlace, evaluate::RoundResult, staging::Staged};
use crate::{
    host::{
        Host, NotDone,
        event::{Command, Effect},
        shard::{
            read::disk::{ColdRead, Grant, KeptMoment, Length},
            replica::{Queued, Replica},
        },
    },
    limits,
};
use bytes::Bytes;
use std::collections::VecDeque;
use strata_base::{Hlc, ShardId};
use strata_engine::tablet::Access;
use strata_kv::{Evaluation, Facts, Failure, Overlay, Read, ReadError, Reply, View, command::Call, staging};

/// What the queue of a shard waits for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::host) struct Aside {
    /// The HLC of the command, which no other has.
    hlc: Hlc,
    /// Until when it is waited for, in monotonic milliseconds.
    until_ms: u64,
    /// The fields of [`Queued`] by which a blocked command keeps its place.
    waiting_place: Option<WaitingPlace>,
    waiting_until_ms: Option<u64>,
    woken_by: Option<Bytes>,
}

/// Keeps long writes that follow each other from holding a shard for ever.
#[derive(Debug, Default)]
pub(in crate::host) struct Pause {
    /// In how many ticks in a row the shard was held.
    held_ticks: u64,
    /// The queue waits until this tick.
    until_tick: u64,
}

impl Pause {
    /// At each tick.
    fn count(&mut self, is_held: bool) {
        self.held_ticks = if is_held { self.held_ticks + 1 } else { 0 };
    }

    /// A long write is next: whether it has to wait.
    pub(in crate::host) fn begin_if_due(&mut self, tick: u64) -> bool {
        if self.held_ticks >= limits::ASIDE_TICKS_MAX {
            *self = Pause { held_ticks: 0, until_tick: tick + limits::ASIDE_PAUSE_TICKS };
        }
        self.lasts(tick)
    }

    pub(in crate::host) fn lasts(&self, tick: u64) -> bool {
        tick < self.until_tick
    }
}

/// A write that was evaluated aside.
pub struct Evaluated<T> {
    pub(in crate::host) shard: ShardId,
    pub(in crate::host) hlc: Hlc,
    pub(in crate::host) deadline_ms: u64,
    pub(in crate::host) command: Command<T>,
    pub(in crate::host) found: Result<Found, ReadError>,
}

/// What its evaluation came to.
pub(in crate::host) struct Found {
    reply: Reply,
    evaluation: Evaluation,
    /// The entries that must be applied before that of the evaluation, if it is too large for one.
    parts: VecDeque<Vec<strata_kv::Effect>>,
}

/// Evaluates a write over one moment.
pub(in crate::host) fn evaluate(reader: &dyn Read, call: &Call, (hlc, facts): (Hlc, Facts)) -> Result<Found, ReadError> {
    let mut empty = Overlay::default();
    let mut view = View::with_facts(reader, &mut empty, hlc, facts);
    let reply = match call.try_evaluate(&mut view) {
        Ok(reply) => reply,
        Err(Failure::Reply(error)) => Reply::Error(error),
        Err(Failure::Read(error)) => return Err(error),
    };
    let mut evaluation = view.finish();
    Ok(match staging::split(&mut evaluation.effects, hlc, facts.effect_bytes_max) {
        Ok(parts) => Found { reply, evaluation, parts },
        Err(error) => Found { reply: Reply::Error(error), evaluation: Evaluation::default(), parts: VecDeque::new() },
    })
}

impl<T> Host<T> {
    /// Has a write evaluated aside. Everything before it is applied.
    pub(in crate::host) fn evaluate_aside(&mut self, replica: &mut Replica<T>, queued: Queued<T>, (hlc, facts): (Hlc, Facts)) {
        let Some(tablet) = replica.tablet.clone() else { return self.refuse(queued.command.token, NotDone::Stopped) };
        let Ok(moment) = tablet.clone().moment(Access::Random) else { return self.refuse(queued.command.token, NotDone::Busy) };
        let moment = Some(KeptMoment::new(moment, self.moments.clone()));
        let (Queued { waiting_place, waiting_until_ms, .. }, woken_by) = (&queued, queued.woken_by.clone());
        let until_ms = queued.deadline_ms + limits::ASIDE_GRACE_MILLIS;
        replica.aside = Some(Aside { hlc, until_ms, waiting_place: *waiting_place, waiting_until_ms: *waiting_until_ms, woken_by });
        let grant = Grant { tablet, generation: replica.generation, hlc, facts, length: Length::Short, moment, uses: None };
        self.effects.push(Effect::Read(Box::new(ColdRead::of_moment(grant, queued))));
    }

    /// A write that was evaluated aside for too long is waited for no more: what comes back later finds nobody, and had no effect.
    pub(in crate::host) fn end_aside(&mut self, replica: &mut Replica<T>) {
        replica.pause.count(replica.aside.is_some() || replica.must_drain);
        if replica.aside.take_if(|aside| aside.until_ms <= self.now.monotonic_ms).is_some() {
            self.touch(replica.shard);
        }
    }

    /// A write was evaluated aside: it is proposed, unless somebody else may have led meanwhile.
    pub(in crate::host) fn on_evaluated(&mut self, evaluated: Evaluated<T>) {
        let Evaluated { shard, hlc, deadline_ms, command, found } = evaluated;
        let now_ms = self.now.monotonic_ms;
        // Once the queue has gone on, others have written what this one has not seen.
        let is_awaited =
            |replica: &mut Box<Replica<T>>| replica.aside.as_ref().is_some_and(|aside| aside.hlc == hlc && now_ms < aside.until_ms);
        let Some(mut replica) =
            self.replicas.extract_if(.., |of, replica| *of == shard && is_awaited(replica)).next().map(|(_, replica)| replica)
        else {
            return self.refuse(command.token, NotDone::NotLeader(None));
        };
        let aside = replica.aside.take().expect("the replica was chosen for having one");
        let Aside { waiting_place, waiting_until_ms, woken_by, .. } = aside.clone();
        let queued = Queued { waiting_place, waiting_until_ms, woken_by, ..Queued::new(command, deadline_ms, self.draws.u64(..)) };
        match found {
            _ if !replica.is_serving() => self.refuse(queued.command.token, NotDone::NotLeader(None)),
            Ok(Found { reply, evaluation, parts }) if parts.is_empty() => {
                self.propose_evaluated(&mut replica, (hlc, queued, reply), evaluation)
            }
            Ok(Found { reply, evaluation, parts }) => {
                (replica.aside, replica.staged) = (Some(aside), Some(Box::new(Staged { queued, parts, reply, evaluation })));
            }
            Err(error @ (ReadError::Frozen(_) | ReadError::Absent)) => self.refuse_until_fetched(&mut replica, queued, error),
            Err(ReadError::Cold | ReadError::Long) => self.refuse(queued.command.token, NotDone::Deadline),
            Err(error) => {
                self.stop(&mut replica, format!("cannot evaluate: {error}"));
                self.refuse(queued.command.token, NotDone::Stopped);
            }
        }
        self.replicas.insert(shard, replica);
        self.touch(shard);
    }

    /// Proposes a write that was evaluated over another overlay, as a round of its own.
    pub(in crate::host) fn propose_evaluated(&mut self, replica: &mut Replica<T>, done: (Hlc, Queued<T>, Reply), evaluation: Evaluation) {
        let round = replica.overlay.begin_round();
        replica.overlay.mark();
        evaluation.effects.iter().for_each(|effect| replica.overlay.record(effect));
        replica.overlay.commit();
        let mut result = RoundResult::new();
        self.conclude(replica, &mut result, done, evaluation);
        self.end_round(replica, round, result);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_shard_that_is_held_without_a_break_pauses() {
        let (mut pause, mut paused) = (Pause::default(), Vec::new());
        for tick in 0..30 {
            pause.count(tick != 5 && !pause.lasts(tick));
            paused.extend(pause.begin_if_due(tick).then_some(tick));
        }
        assert_eq!(paused, [15, 16, 17, 27, 28, 29]);
    }
}

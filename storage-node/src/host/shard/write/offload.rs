//! Writes that take long, such as scripts and transactions that look at very much: a thread of their own evaluates them over one moment of the tablet.
//!
//! ```text
//! queue ─► too long for the loop ─► all before it is applied ─► that moment of the tablet ─► evaluated aside ─► one entry, or staged ones
//! ```
//!
//! Meanwhile the leader takes no step of its own in the shard, and makes no promise about its clock. Only commands for other keys [overtake](overtaking) the write.
//! So what comes back is what the host itself would have found. If the leader has changed since, or the time is over, it is dropped: it had no effect.

mod conflicts;
pub(super) mod overtaking;
pub(super) mod staging;

use super::{
    blocking::{WaitingPlace, lines::Position},
    evaluate::RoundResult,
    holds::parking,
    marks::Verdict,
    queue::Queued,
};
use crate::{
    host::{
        Command, Effect, NotDone, ReplyRoom,
        command::{LoadCounter, Meter, Metering, Thread, WriteMemory, WritePool},
        shard::{
            ShardTurn,
            context::LoopContext,
            lifecycle::damage,
            read::disk::{DiskRead, Grant, KeptMoment, Length},
            replica::Replica,
        },
    },
    limits,
};
use conflicts::{KeyRecorder, ReadKeys};
use overtaking::{Known, Overtaking};
use staging::Staged;
use std::{cell::RefCell, collections::VecDeque, sync::Arc};
use strata_base::{
    Hlc, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::tablet::Access;
use strata_kv::{
    Evaluation, Facts, Failure, Overlay, Read, ReadError, Reply,
    command::Call,
    view::{holds::Holds, staging::split},
};

/// The write of a shard that is evaluated aside.
#[derive(Debug)]
pub(crate) struct Offloaded {
    /// The HLC of the command, which no other has.
    hlc: Hlc,
    /// Since when and until when it is waited for, in monotonic milliseconds.
    begun_ms: u64,
    until_ms: u64,
    /// The seed of its random choices.
    random: u64,
    /// The fields of [`Queued`] by which a blocked command keeps its place.
    waiting_place: Option<WaitingPlace>,
    waiting_until_ms: Option<u64>,
    woken_by: Option<Box<Position>>,
    /// None if the whole queue waits for it.
    overtaking: Option<Overtaking>,
}

/// Keeps long writes that follow each other from holding a shard for ever.
#[derive(Debug, Default)]
pub(crate) struct Pause {
    /// In how many ticks in a row the shard was held.
    held_ticks: u64,
    /// Long writes wait until this tick.
    until_tick: u64,
}

impl Pause {
    /// At each tick.
    fn count(&mut self, is_held: bool) {
        self.held_ticks = if is_held { self.held_ticks + 1 } else { 0 };
    }

    /// A long write is next: whether it has to wait.
    pub(super) fn begin_if_due(&mut self, tick: u64) -> bool {
        if self.held_ticks >= limits::ASIDE_TICKS_MAX {
            *self = Pause { held_ticks: 0, until_tick: tick + limits::ASIDE_PAUSE_TICKS };
        }
        self.lasts(tick)
    }

    pub(super) fn lasts(&self, tick: u64) -> bool {
        tick < self.until_tick
    }
}

/// A write that was evaluated aside.
pub struct Evaluated<T> {
    pub(in crate::host::shard) shard: ShardId,
    pub(in crate::host::shard) hlc: Hlc,
    pub(in crate::host::shard) deadline_ms: u64,
    pub(in crate::host::shard) command: Command<T>,
    pub(in crate::host::shard) found: Result<Found, ReadError>,
}

/// What its evaluation came to.
pub(crate) struct Found {
    reply: Reply,
    evaluation: Evaluation,
    /// The entries that must be applied before that of the evaluation, if it is too large for one.
    parts: VecDeque<Vec<strata_kv::Effect>>,
    _memory: WriteMemory,
    read: ReadKeys,
}

/// Evaluates a write over one moment.
pub(crate) fn evaluate(
    (reader, room, load): (&dyn Read, &ReplyRoom, Option<&LoadCounter>),
    (pool, holds): (Arc<WritePool>, &Holds),
    call: &Call,
    (hlc, facts): (Hlc, Facts),
) -> Result<Found, ReadError> {
    let (mut empty, recorder) = (Overlay::default(), KeyRecorder::new(reader));
    let memory = RefCell::new(WriteMemory::new(pool, call.arguments.iter().map(|argument| argument.len()).sum()));
    let meter = Meter::new(&recorder, room, Metering::Write).counting(load, Thread::Other).with_effects(&memory);
    let mut view = meter.view(&mut empty, hlc, facts).with_holds(holds);
    let reply = match meter.evaluate(call, &mut view) {
        Ok(reply) => reply,
        Err(Failure::Reply(error)) => Reply::Error(error),
        Err(Failure::Read(error)) => return Err(error),
    };
    let (entry_bytes_max, mut evaluation) = (view.effect_bytes_max(), view.finish());
    drop((meter, empty));
    let (mut memory, read) = (memory.into_inner(), recorder.finish());
    // The split makes a second list of the effects.
    memory.shrink_to(evaluation.effects.iter().map(|effect| 2 * size_of_val(effect) + effect.size()).sum());
    Ok(match split(&mut evaluation.effects, hlc, entry_bytes_max) {
        Ok(parts) => Found { reply, evaluation, parts, _memory: memory, read },
        Err(error) => {
            Found { reply: Reply::Error(error), evaluation: Evaluation::default(), parts: VecDeque::new(), _memory: memory, read }
        }
    })
}

impl<T> ShardTurn<'_, T> {
    /// A write was evaluated aside: it is proposed, unless somebody else may have led meanwhile.
    pub(in crate::host::shard) fn on_evaluated(&mut self, evaluated: Evaluated<T>) {
        let Evaluated { shard, hlc, deadline_ms, command, found } = evaluated;
        let now_ms = self.cx.env.now.monotonic_ms;
        // Once the queue has gone on, others have written what this one has not seen.
        let is_awaited = |replica: &&mut Box<Replica<T>>| {
            replica.writes.offloaded.as_ref().is_some_and(|offloaded| offloaded.hlc == hlc && now_ms < offloaded.until_ms)
        };
        let Some(replica) = self.replicas.get_mut(&shard).filter(is_awaited) else {
            return self.cx.env.refuse(command.token, NotDone::NotLeader(None));
        };
        let mut offloaded = replica.writes.offloaded.take().expect("the replica was chosen for having one");
        let (waiting_place, waiting_until_ms, woken_by) = (offloaded.waiting_place, offloaded.waiting_until_ms, offloaded.woken_by.take());
        let queued = Queued { waiting_place, waiting_until_ms, woken_by, ..Queued::new(command, deadline_ms, offloaded.random) };
        match found {
            _ if !replica.is_serving() => self.cx.env.refuse(queued.command.token, NotDone::NotLeader(None)),
            Ok(found) if replica.is_outdated(&self.cx, &offloaded, &queued, &found) => {
                replica.writes.repeat_overtaken(&mut self.cx, queued, offloaded.begun_ms);
            }
            Ok(Found { reply, evaluation, parts, .. }) if parts.is_empty() => {
                let is_overtaken = offloaded.overtaking.is_some_and(|overtaking| overtaking.has_begun());
                let hlc = if is_overtaken { replica.writes.hlc.next(self.cx.env.now_ms) } else { hlc };
                replica.propose_evaluated(&mut self.cx, (hlc, queued, reply), evaluation)
            }
            Ok(found) => {
                offloaded.overtaking.take_if(|overtaking| !overtaking.covers(&found.evaluation));
                (replica.writes.offloaded, replica.writes.staged) = (Some(offloaded), Some(Box::new(Staged::new(queued, found))));
            }
            Err(error @ (ReadError::Frozen(_) | ReadError::Absent)) => replica.refuse_until_fetched(&mut self.cx, queued, error),
            Err(ReadError::Held(key)) => parking::park(replica, &mut self.cx, queued, key),
            Err(ReadError::OtherSlots) => replica.refuse_for_other_slots(&mut self.cx, queued),
            Err(ReadError::Cold | ReadError::Long) => {
                let why = queued.command.room.why_stopped();
                replica.refuse_for_now(&mut self.cx, queued, why);
            }
            Err(error) => damage::on_failed_read(replica, &mut self.cx, queued.command, &error.to_string()),
        }
        self.cx.touch(shard);
    }
}

impl<T> Replica<T> {
    /// Has a write evaluated aside. Everything before it is applied.
    pub(super) fn offload(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>, (hlc, facts): (Hlc, Facts)) {
        let Some(tablet) = self.tablet.clone() else { return cx.env.refuse(queued.command.token, NotDone::Stopped) };
        let Ok(moment) = tablet.clone().moment(Access::Random) else { return cx.env.refuse(queued.command.token, NotDone::Busy) };
        let moment = Some(KeptMoment::new(moment, &cx.node.common, self.writes.holds.table()));
        let (Queued { waiting_place, waiting_until_ms, .. }, woken_by) = (&queued, queued.woken_by.clone());
        let until_ms = queued.deadline_ms + limits::ASIDE_GRACE_MILLIS;
        let is_open = queued.known != Known::WasOutdated
            && !self.writes.slow_kinds.contains(&queued.command.call)
            && !planted(Mistake::AsideOvertaken);
        self.writes.held_back.hold_pipeline(&queued.command.room);
        self.writes.offloaded = Some(Offloaded {
            hlc,
            begun_ms: cx.env.now.monotonic_ms,
            until_ms,
            random: queued.random,
            waiting_place: *waiting_place,
            waiting_until_ms: *waiting_until_ms,
            woken_by,
            overtaking: Overtaking::of(&queued.command.call, hlc, &facts).filter(|_| is_open),
        });
        let grant = Grant {
            tablet,
            generation: self.generation,
            hlc,
            facts,
            length: Length::Short,
            moment,
            uses: None,
            load: self.load.clone(),
            stripes: None,
            was_split: self.reads.was_split(),
        };
        cx.env.effects.push(Effect::Read(Box::new(DiskRead::of_moment(grant, queued))));
    }

    /// Whether commands have overtaken a write, after which it would come to something else, or would not be evaluated at all.
    fn is_outdated(&self, cx: &LoopContext<'_, T>, offloaded: &Offloaded, queued: &Queued<T>, found: &Found) -> bool {
        let Some(overtaking) = offloaded.overtaking.as_ref().filter(|overtaking| overtaking.has_begun()) else { return false };
        let hlc = self.writes.hlc.next(cx.env.now_ms);
        !overtaking.allows(&found.evaluation, &found.read, hlc) || !matches!(self.screen(queued, hlc, false), Verdict::Evaluate)
    }

    /// A write that was evaluated aside for too long is waited for no more: what comes back later finds nobody, and had no effect.
    pub(super) fn end_overdue_offload(&mut self, cx: &mut LoopContext<'_, T>) {
        self.writes.pause.count(self.writes.offloaded.is_some() || self.writes.must_drain);
        if self.writes.offloaded.take_if(|offloaded| offloaded.until_ms <= cx.env.now.monotonic_ms).is_some() {
            cx.touch(self.shard);
        }
    }

    /// Proposes a write that was evaluated over another overlay, as a round of its own.
    pub(super) fn propose_evaluated(&mut self, cx: &mut LoopContext<'_, T>, done: (Hlc, Queued<T>, Reply), evaluation: Evaluation) {
        let round = self.writes.overlay.begin_round();
        self.writes.overlay.mark();
        evaluation.effects.iter().for_each(|effect| self.writes.overlay.record(effect));
        self.writes.overlay.commit();
        let mut result = RoundResult::new();
        self.conclude(cx, &mut result, done, evaluation);
        self.end_round(cx, round, result);
    }
}

#[cfg(test)]
mod tests;

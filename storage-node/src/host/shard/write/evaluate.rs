//! The leader evaluates its queue of commands in rounds, and proposes one entry for each round.

use super::{
    access_times::Uses,
    admission::{Refusals, begins_write},
    holds::{self, parking},
    marks::Verdict,
    offload::overtaking::Known,
    prefetch::Purpose,
    queue::{Pending, Queued, size},
};
use crate::{
    bridge::ViewReader,
    host::{
        NotDone, Outcome,
        command::{Meter, Metering, Thread, TimeSlice},
        shard::{
            context::LoopContext,
            lifecycle::damage,
            raft::memory::{self, RoundBounds},
            read::{barrier::Reading, budget::ReadBudget},
            replica::Replica,
        },
    },
    limits,
};
use bytes::Bytes;
use std::{ops::ControlFlow, sync::atomic::Ordering};
use strata_base::{
    Hlc, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::tablet::Tablet;
use strata_kv::{
    Effect, ErrorReply, Evaluation, Facts, Failure, ReadError, Reply,
    command::Run,
    connection::cross_shard::{self, StepKind},
    format::entry::Entry,
    protocol::{publication::Publication, reply_codec},
};

/// What one round came to.
pub(crate) struct RoundResult<T> {
    effects: Vec<Effect>,
    /// Replies that wait for the round's entry.
    replies: Vec<(T, Reply)>,
    /// Replies of commands that changed nothing.
    idle: Vec<(T, Reply, u64)>,
    /// Replies to steps of transactions across shards. They wait like those of idle commands, and name the round's last HLC.
    answers: Vec<(T, Reply, u64)>,
    /// The marks of its tagged writes. Those of idle ones are no reason for an entry.
    marks: Vec<Effect>,
    /// See [`Pending::must_commit`].
    must_commit: bool,
    /// What to tell of keys once the entry is applied.
    told: Vec<Publication>,
    /// About as many as the entry will have.
    bytes: usize,
    deadline_ms: u64,
}

impl<T> RoundResult<T> {
    pub(crate) fn new() -> RoundResult<T> {
        RoundResult {
            effects: Vec::new(),
            replies: Vec::new(),
            idle: Vec::new(),
            answers: Vec::new(),
            marks: Vec::new(),
            must_commit: false,
            told: Vec::new(),
            bytes: 0,
            deadline_ms: u64::MAX,
        }
    }

    /// Adds a command whose reply waits for the round's entry.
    fn add(&mut self, hlc: Hlc, effects: Vec<Effect>, queued: Queued<T>, reply: Reply) {
        self.add_effects(hlc, effects);
        self.deadline_ms = self.deadline_ms.min(queued.deadline_ms);
        self.must_commit |= queued.command.call.spec.name == "shared|change";
        self.replies.push((queued.command.token, reply));
    }

    fn add_effects(&mut self, hlc: Hlc, effects: Vec<Effect>) {
        let all = std::iter::once(Effect::Command { hlc }).chain(effects);
        self.effects.extend(all.inspect(|effect| self.bytes += effect.size()));
    }

    fn needs_entry(&self) -> bool {
        !self.effects.is_empty()
    }
}

impl<T> LoopContext<'_, T> {
    fn preempt_if_late(&mut self, shard: ShardId, slice: &mut TimeSlice) -> bool {
        let is_late = !slice.admit();
        self.shared.preempted.extend(is_late.then_some(shard));
        is_late
    }

    fn refuse_round(&mut self, result: RoundResult<T>) {
        let idle = result.idle.into_iter().map(|(token, reply, _)| (token, reply));
        for (token, _) in result.replies.into_iter().chain(idle) {
            self.env.refuse(token, NotDone::Busy);
        }
    }

    pub(super) fn refuse_pending(&mut self, pending: Pending<T>) {
        for (token, _) in pending.replies {
            self.env.refuse(token, NotDone::NotLeader(None));
        }
    }
}

impl<T> Replica<T> {
    /// Evaluates what is queued, one entry per round.
    pub(crate) fn evaluate_queue(&mut self, cx: &mut LoopContext<'_, T>) {
        if self.writes.must_drain && self.writes.pending.is_empty() {
            self.writes.overlay.clear();
            self.writes.must_drain = false;
            holds::load(self, cx);
        }
        if self.writes.pending.is_empty() {
            self.writes.marks.settle(Hlc::MAX);
        }
        if self.writes.offloaded.is_none() && !self.writes.pause.lasts(cx.env.tick) {
            self.writes.release_held_back();
        }
        self.ring_alarms(cx.env.now_ms);
        parking::wake(self);
        if self.writes.queue.is_empty() {
            return self.writes.prefetches.release(Purpose::Commands);
        }
        if !self.may_evaluate(cx) || cx.shared.preempted.contains(&self.shard) {
            return;
        }
        let Some(bounds) = memory::admit_round(self, cx, self.writes.queue.front().map_or(0, size)) else { return };
        let round = self.writes.overlay.begin_round();
        let Some(result) = self.evaluate_round(cx, bounds) else { return };
        self.end_round(cx, round, result);
        parking::wake(self);
        if self.writes.queue.is_empty() {
            self.writes.prefetches.release(Purpose::Commands);
        } else {
            cx.touch(self.shard);
        }
    }

    /// Proposes what was evaluated; replies to what changed nothing wait for a read barrier.
    pub(super) fn end_round(&mut self, cx: &mut LoopContext<'_, T>, round: u64, mut result: RoundResult<T>) {
        result.must_commit |= !result.answers.is_empty();
        let last = if planted(Mistake::StepUnstamped) { Hlc::ZERO } else { self.writes.hlc };
        result
            .idle
            .extend(result.answers.drain(..).map(|(token, reply, deadline_ms)| (token, cross_shard::stamped(reply, last), deadline_ms)));
        if result.needs_entry() {
            self.writes.expiry.note_written(&result.effects);
            return self.propose_round(cx, round, result);
        }
        let after = self.writes.last_place.filter(|place| self.writes.pending.contains_key(&place.index));
        for (mut token, reply, deadline_ms) in result.idle {
            (cx.env.on_stage)(&mut token, "read_index");
            if planted(Mistake::IdleAtOnce) {
                cx.env.done(token, Outcome::Reply(reply));
                continue;
            }
            self.reads.push(Reading::Evaluated { token, reply, after, deadline_ms });
        }
    }

    /// Whether a round of commands may begin now.
    fn may_evaluate(&self, cx: &LoopContext<'_, T>) -> bool {
        let awaits_prefetch = self.writes.prefetches.is_running(Purpose::Commands) || self.writes.prefetches.is_journal_full();
        let is_its_turn = if self.writes.durability.is_early() {
            self.writes.last_proposed() < self.writes.durability.acknowledged(self.applied.index) + limits::UNRECEIVED_ENTRIES_MAX
        } else {
            cx.shared.group_commit.may_begin()
        };
        self.is_ready(cx) && is_its_turn && !awaits_prefetch && (self.writes.may_overtake() || planted(Mistake::AsideOvertaken))
    }

    /// Whether the leader may take a step of its own now. What the leader does by itself does not wait for others to share its append: they may never leave it room.
    pub(crate) fn may_step(&self, cx: &LoopContext<'_, T>) -> bool {
        self.is_ready(cx) && self.writes.offloaded.is_none()
    }

    /// Whether anything may be evaluated now, leaving a long write aside.
    fn is_ready(&self, cx: &LoopContext<'_, T>) -> bool {
        let is_held = self.raft.is_transferring()
            || self.split.is_paused()
            || self.writes.stream.holds_steps
            || self.writes.must_drain
            || !self.writes.holds.is_loaded();
        self.is_serving() && cx.node.knows_time() && !is_held && !self.is_closed()
    }

    /// Proposes the effects of a step that the leader takes by itself.
    pub(super) fn propose_maintenance(&mut self, cx: &mut LoopContext<'_, T>, round: u64, hlc: Hlc, evaluation: Evaluation) {
        let mut result = RoundResult::new();
        result.add_effects(hlc, evaluation.effects);
        result.told = evaluation.told;
        self.propose_round(cx, round, result);
    }

    fn evaluate_round(&mut self, cx: &mut LoopContext<'_, T>, bounds: RoundBounds) -> Option<RoundResult<T>> {
        let tablet = self.tablet.clone()?;
        let (refusals, mut result) = (cx.refusals(self.table(cx.node)), RoundResult::new());
        let mut slice = TimeSlice::new(cx.env.settings.script_clock, cx.shared.preempted.len());
        while result.bytes < bounds.entry_bytes
            && (self.writes.may_overtake() || planted(Mistake::AsideOvertaken))
            && !cx.preempt_if_late(self.shard, &mut slice)
            && let Some(mut queued) = self.writes.queue.pop_front_if(|next| size(next) <= bounds.command_bytes)
        {
            (cx.env.on_stage)(&mut queued.command.token, "evaluate");
            self.writes.queue_bytes -= size(&queued);
            if let Some(queued) = parking::admit(self, cx, queued)
                && let Some(queued) = self.writes.admit_beside_long_write(queued)
                && self.evaluate_next(cx, &*tablet, &refusals, &mut result, queued).is_break()
            {
                break;
            }
            parking::wake(self);
        }
        Some(result)
    }

    /// Evaluates one command. Breaks if the round ends with it.
    fn evaluate_next(
        &mut self,
        cx: &mut LoopContext<'_, T>,
        tablet: &dyn Tablet,
        refusals: &Refusals,
        result: &mut RoundResult<T>,
        queued: Queued<T>,
    ) -> ControlFlow<()> {
        holds::follow_hlc(self, &queued.command.call, cx.env.now_ms);
        let shares_hlc = planted(Mistake::OneHlcForRound) && result.needs_entry();
        let hlc = if shares_hlc { self.writes.hlc } else { self.writes.hlc.next(cx.env.now_ms) };
        let refusal = refusals.of(queued.command.call.spec);
        match (self.screen(&queued, hlc, refusal.is_some()), &refusal) {
            (Verdict::Evaluate, Some(error)) if !planted(Mistake::RefusedAndDone) => {
                cx.env.done(queued.command.token, Outcome::Reply(Reply::Error(error.clone())));
            }
            (Verdict::Evaluate, _) => {
                let mut facts = cx.facts_on_loop(self, queued.random);
                (facts.shortage, facts.request) =
                    (refusals.shortage_of(queued.command.call.spec), queued.request().filter(|_| refusals.has_room_for_replies()));
                facts.is_overtaking = self.writes.offloaded.is_some();
                Uses::tell(self.uses.as_ref(), hlc, &mut facts);
                match self.evaluate_in_memory(cx, tablet, &queued, (hlc, facts)) {
                    Ok((reply, evaluation)) => self.conclude(cx, result, (hlc, queued, refusal.map_or(reply, Reply::Error)), evaluation),
                    Err(error) => return self.on_unevaluated(cx, queued, (hlc, facts), error),
                }
            }
            // A drain would end a staged write.
            (Verdict::Wait, _) if self.writes.offloaded.is_some() => self.writes.hold_back(queued),
            (Verdict::Wait, _) => {
                self.writes.push_front(queued);
                self.writes.must_drain = true;
                return ControlFlow::Break(());
            }
            (Verdict::Replay(reply), _) => self.replay(cx, result, (hlc, queued, reply)),
            (Verdict::Refuse(NotDone::Frozen), _) if cx.thaws_ahead_for(&queued.command, refusal.is_some()) => {
                return self.refuse_and_thaw_ahead(cx, tablet, queued, hlc);
            }
            (Verdict::Refuse(why), _) => {
                self.pass_on(queued.woken());
                cx.env.refuse(queued.command.token, why);
            }
        }
        ControlFlow::Continue(())
    }

    /// A command could not be evaluated here and now. Breaks if the round ends with it.
    fn on_unevaluated(
        &mut self,
        cx: &mut LoopContext<'_, T>,
        queued: Queued<T>,
        (hlc, facts): (Hlc, Facts),
        error: ReadError,
    ) -> ControlFlow<()> {
        match error {
            ReadError::Cold | ReadError::Long | ReadError::Tombstones(_) => {
                let is_long = error == ReadError::Long || (queued.misses >= limits::PREFETCH_ATTEMPTS_MAX && cx.may_keep_moment());
                return self.postpone(cx, queued, (hlc, cx.facts_offloaded(facts)), is_long);
            }
            ReadError::Frozen(_) | ReadError::Absent => self.refuse_until_fetched(cx, queued, error),
            ReadError::Held(key) => parking::park(self, cx, queued, key),
            ReadError::OtherSlots => self.refuse_for_other_slots(cx, queued),
            ReadError::Storage(_) | ReadError::Corrupt { .. } => {
                self.pass_on(queued.woken());
                damage::on_failed_read(self, cx, queued.command, &error.to_string());
            }
        }
        ControlFlow::Continue(())
    }

    /// Whether the next command is evaluated at all. `is_refused` says that the node admits no such write now.
    pub(super) fn screen(&self, Queued { command, .. }: &Queued<T>, hlc: Hlc, is_refused: bool) -> Verdict {
        if self.writes.durability.refuses_writes() && begins_write(command.call.spec) {
            // It is tried again, so no read of its pipeline may pass it.
            command.room.halt();
            return Verdict::Refuse(NotDone::OneZone);
        }
        if let Some(why) = command.room.refusal() {
            return Verdict::Refuse(why);
        }
        let Some(tag) = command.tag else { return Verdict::Evaluate };
        match self.writes.marks.judge(tag.id, hlc) {
            // An error would leave no mark, and the original might still succeed.
            Verdict::Evaluate if is_refused && tag.is_retry => Verdict::Refuse(NotDone::Busy),
            untracked @ Verdict::Refuse(NotDone::Untracked) => {
                // It comes again without a tag, and nothing of its pipeline may pass it.
                command.room.halt();
                untracked
            }
            verdict => verdict,
        }
    }

    /// Repeats the reply to a write that is applied.
    fn replay(&mut self, cx: &mut LoopContext<'_, T>, result: &mut RoundResult<T>, (hlc, queued, reply): (Hlc, Queued<T>, Reply)) {
        self.pass_on(queued.woken());
        let is_step = matches!(queued.command.call.spec.run, Run::Step(_));
        let reply = if is_step { cross_shard::stamped(reply, self.writes.hlc) } else { reply };
        if self.writes.durability.needs_entry() {
            self.writes.hlc = hlc;
            result.add(hlc, Vec::new(), queued, reply);
        } else {
            cx.env.done(queued.command.token, Outcome::Reply(reply));
        }
    }

    /// Evaluates a command over overlay, prefetched records and memory. A command that visits too many records fails with [`ReadError::Long`].
    fn evaluate_in_memory(
        &mut self,
        cx: &LoopContext<'_, T>,
        tablet: &dyn Tablet,
        queued: &Queued<T>,
        (hlc, facts): (Hlc, Facts),
    ) -> Result<(Reply, Evaluation), ReadError> {
        let call = &queued.command.call;
        if !self.writes.tickets.hold_for(call, facts.slots) {
            return Ok((Reply::NullArray, Evaluation::default()));
        }
        // What has waited for its keys is short, and keeps its place among others that wait.
        let records_max = match call.spec.is_write() || matches!(call.spec.run, Run::Watch(_)) {
            true if queued.waiting_place.is_some() => usize::MAX,
            true => cx.env.settings.write_records_at_once,
            false => cx.env.settings.records_at_once,
        };
        let reader = ViewReader(Box::new(self.writes.counters.over(self.writes.prefetches.reader(Purpose::Commands, tablet).0)));
        let budget = ReadBudget::new(&reader, records_max);
        let metering = if call.spec.is_write() { Metering::Write } else { Metering::Read };
        let meter = Meter::new(&budget, &queued.command.room, metering).counting(self.load.as_deref(), Thread::ShardLoop);
        let mut view = meter.view(&mut self.writes.overlay, hlc, facts).with_holds(self.writes.holds.table());
        let reply = match meter.evaluate(call, &mut view) {
            Ok(reply) => reply,
            Err(Failure::Reply(error))
                if error == ErrorReply::WRONG_TYPE && queued.waiting_place.is_some() && call.outwaits_wrong_type(&mut view) =>
            {
                view.wait();
                Reply::Error(error)
            }
            Err(Failure::Reply(error)) => Reply::Error(error),
            Err(Failure::Read(ReadError::Cold)) if budget.lacked_records() => return Err(ReadError::Long),
            Err(Failure::Read(error)) => return Err(error),
        };
        Ok((reply, view.finish()))
    }

    /// What becomes of a command that was evaluated: it waits for its keys, or for the round's entry, or is done.
    pub(super) fn conclude(
        &mut self,
        cx: &mut LoopContext<'_, T>,
        result: &mut RoundResult<T>,
        done: (Hlc, Queued<T>, Reply),
        mut evaluation: Evaluation,
    ) {
        let ((hlc, mut queued, mut reply), is_idle) = (done, evaluation.effects.is_empty());
        cx.count_lookups(&evaluation);
        self.writes.note_overtaking(&evaluation.effects);
        self.writes.pins.on_evaluated(&queued.command.call);
        // A write of one key counts as its use.
        if let Some(uses) = self.uses.as_ref().filter(|_| is_idle || queued.command.call.key_positions().nth(1).is_some()) {
            uses.note(std::mem::take(&mut evaluation.used));
        }
        self.writes.tickets.note(&evaluation.effects);
        self.writes.tickets.hand_out(&queued.command.call, self.slots(), &mut reply, || cx.env.rng.u64(..));
        let mut woken = queued.woken();
        // A retry leaves a mark whatever it finds, or its delayed original could take effect after the reply. So it does not wait, either.
        let tag = queued.command.tag.filter(|_| queued.command.call.spec.is_write());
        let is_retry = tag.is_some_and(|tag| tag.is_retry) && !planted(Mistake::IdleRetryUnmarked);
        if evaluation.waits && queued.command.call.patience().is_some() && !is_retry {
            if !is_idle {
                self.writes.hlc = evaluation.hlc;
                result.told.extend(evaluation.told);
                result.add_effects(hlc, evaluation.effects);
            }
            (cx.env.on_stage)(&mut queued.command.token, "blocked");
            self.let_wait(cx, queued, evaluation.locked_until_ms);
            // There is nothing for the rest of its line either, unless a wrong type stopped it: that may be of another of its keys.
            return self.pass_on(woken.filter(|_| matches!(reply, Reply::Error(_))));
        }
        queued.command.room.take(&reply);
        if cross_shard::pops::is_await(&queued.command.call) {
            self.keep_turn(cx, woken.take());
        } else if is_idle {
            self.pass_on(woken.take());
        }
        if is_idle && !evaluation.told.is_empty() {
            cx.tell_subscribers(self.shard, std::mem::take(&mut evaluation.told));
        }
        // The long reply of a script that only reads is not worth its place in the log.
        if let Some(tag) = tag.filter(|_| !is_idle || is_retry || reply.size() <= limits::IDLE_MARK_BYTES_MAX) {
            let mark =
                Effect::Mark { id: tag.id, reply: if evaluation.has_stored_reply { Bytes::new() } else { reply_codec::keep(&reply) } };
            result.bytes += mark.size();
            result.marks.push(mark);
            self.writes.marks.propose(tag.id, hlc);
        }
        if let Run::Step(kind) = queued.command.call.spec.run {
            evaluation.needs_tick |= is_retry || (self.writes.durability.needs_entry() && kind.promises_write());
            return self.conclude_step(cx, result, kind, (hlc, queued, reply), evaluation);
        }
        let needs_entry =
            evaluation.needs_tick || is_retry || (self.writes.durability.needs_entry() && queued.command.call.spec.is_write());
        if is_idle && !needs_entry {
            return result.idle.push((queued.command.token, reply, queued.deadline_ms));
        }
        self.writes.hlc = evaluation.hlc.max(hlc);
        result.told.extend(evaluation.told);
        self.wake(&queued.command.call, &evaluation.effects, woken);
        result.add(hlc, evaluation.effects, queued, reply);
    }

    /// The end of [`Replica::conclude`] for a step of a transaction across shards.
    fn conclude_step(
        &mut self,
        cx: &mut LoopContext<'_, T>,
        result: &mut RoundResult<T>,
        kind: StepKind,
        (hlc, Queued { command, deadline_ms, .. }, reply): (Hlc, Queued<T>, Reply),
        Evaluation { effects, told, needs_tick, holds: change, hlc: last_hlc, .. }: Evaluation,
    ) {
        // A hold takes ids for its payloads, though it has no effects yet.
        self.writes.raise_hlc(last_hlc.max(hlc));
        change.into_iter().for_each(|change| holds::apply(self, *change, &effects, cx.env.now.monotonic_ms));
        let needs_entry = needs_tick || !effects.is_empty();
        if needs_entry {
            self.wake(&command.call, &effects, None);
            result.add_effects(hlc, effects);
            result.told.extend(told);
            result.deadline_ms = result.deadline_ms.min(deadline_ms);
        }
        let is_unproven = (kind == StepKind::Inquire && planted(Mistake::InquiryUnproven))
            || (kind == StepKind::Prepare && planted(Mistake::PrepareUncommitted));
        if (needs_entry || cross_shard::needs_quorum(&reply)) && !is_unproven {
            result.answers.push((command.token, reply, deadline_ms));
        } else {
            cx.env.done(command.token, Outcome::Reply(reply));
        }
    }

    /// A command needs more than memory holds, or than the host may look at; whether the round goes on without it.
    fn postpone(&mut self, cx: &mut LoopContext<'_, T>, queued: Queued<T>, (hlc, facts): (Hlc, Facts), is_long: bool) -> ControlFlow<()> {
        let queued = if is_long && queued.known == Known::Nothing { Queued { known: Known::IsLong, ..queued } } else { queued };
        if is_long && self.writes.offloaded.is_some() {
            self.writes.hold_back(queued);
            return ControlFlow::Continue(());
        }
        let (room, is_read) = (&queued.command.room, !queued.command.call.spec.is_write());
        if is_long && is_read {
            room.admit_long_read();
        }
        if let Some(why) = room.shortage() {
            self.refuse_for_now(cx, queued, why);
            return ControlFlow::Continue(());
        }
        if is_long && !cx.may_keep_moment() {
            // As many long reads as there may be are under way: this one is tried again until its deadline.
            self.refuse_for_now(cx, queued, NotDone::Busy);
            return ControlFlow::Continue(());
        }
        if is_long && queued.command.call.spec.is_write() && self.writes.pause.begin_if_due(cx.env.tick) {
            self.writes.hold_back(queued);
            return ControlFlow::Continue(());
        }
        if is_long && self.writes.overlay.is_empty() && queued.command.call.spec.is_write() {
            self.offload(cx, queued, (hlc, facts));
            return ControlFlow::Break(());
        }
        if is_long && self.writes.overlay.is_empty() {
            if let Some(queued) = parking::admit_long_read(self, cx, queued) {
                self.pass_on(queued.woken());
                self.read_this_moment(cx, queued, facts);
            }
            return ControlFlow::Continue(());
        }
        self.writes.push_front(Queued { misses: queued.misses.saturating_add(u8::from(!is_long)), ..queued });
        if is_long {
            self.writes.must_drain = true;
        } else {
            cx.prefetch_queue(self);
        }
        ControlFlow::Break(())
    }

    fn propose_round(&mut self, cx: &mut LoopContext<'_, T>, round: u64, mut result: RoundResult<T>) {
        result.effects.append(&mut result.marks);
        let entry = Entry { origin: 0, hlc: self.writes.hlc, effects: std::mem::take(&mut result.effects) }.encode();
        let is_large = entry.len() > memory::proposed_bytes_max(&cx.env.settings);
        cx.node.common.proposed_bytes.fetch_add(entry.len() as u64, Ordering::Relaxed);
        match self.group.propose(entry) {
            Ok(place) => {
                // Commands wait until a large entry is applied, so no small reply can keep it alive.
                if is_large && let Some(entry) = self.group.proposed_data() {
                    self.writes.overlay.share(entry);
                }
                // The entry was proposed after these commands came: its commit is a read barrier for them, too.
                let idle = std::mem::take(&mut result.idle).into_iter().map(|(token, reply, _)| (token, reply));
                let mut replies: Vec<_> = std::mem::take(&mut result.replies).into_iter().chain(idle).collect();
                replies.iter_mut().for_each(|(token, _)| (cx.env.on_stage)(token, "replicate"));
                // Rounds that do not wait for the log would never leave it to those that do.
                if !self.writes.durability.is_early() {
                    cx.shared.group_commit.gather(replies.len(), self.group.configuration().voters.len());
                }
                if planted(Mistake::AnswerBeforeCommit) {
                    replies.drain(..).for_each(|(token, reply)| cx.env.done(token, Outcome::Reply(reply)));
                }
                self.writes.note_proposed(place);
                let told = std::mem::take(&mut result.told);
                let pending = Pending {
                    term: place.term,
                    round,
                    replies,
                    told,
                    must_commit: result.must_commit,
                    proposed_ms: cx.env.now.monotonic_ms,
                    deadline_ms: result.deadline_ms,
                };
                // An entry of an earlier term at this index was overwritten by the one just proposed.
                if let Some(overwritten) = self.writes.pending.insert(place.index, pending) {
                    cx.refuse_pending(overwritten);
                }
            }
            Err(_) => {
                // Nothing was appended. The overlay shows effects that will never be: evaluate no more until it can be cleared.
                self.writes.must_drain = true;
                self.writes.expiry.rewind();
                self.writes.holds.unload();
                cx.refuse_round(result);
            }
        }
    }
}

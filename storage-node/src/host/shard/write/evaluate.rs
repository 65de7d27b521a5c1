//! Commands: the queue and its rounds, reads beside the queue, and leadership as far as it decides who may evaluate.

use super::{
    access_times::Uses,
    prefetch::{Prefetches, Purpose},
};
use crate::{
    bridge::ViewReader,
    host::{
        Host, NotDone, Outcome,
        event::{self, Command},
        shard::{
            read::budget::Brief,
            replica::{Barrier, Lead, Pending, Queued, Reading, Replica},
        },
    },
    limits,
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_base::{
    Hlc, ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_engine::tablet::Tablet;
use strata_kv::{
    Effect, ErrorReply, Evaluation, Facts, Failure, ReadError, Reply, View, changes, command::Run, entry::Entry, pubsub::Publication,
    watches::Tickets,
};
use strata_raft_group::Role;

/// What one round came to.
pub(in crate::host) struct RoundResult<T> {
    effects: Vec<Effect>,
    /// Replies that wait for the round's entry.
    replies: Vec<(T, Reply)>,
    /// Replies of commands that changed nothing.
    idle: Vec<(T, Reply, u64)>,
    /// What to tell of keys once the entry is applied.
    told: Vec<Publication>,
    /// About as many as the entry will have.
    bytes: usize,
    deadline_ms: u64,
}

impl<T> RoundResult<T> {
    pub(in crate::host) fn new() -> RoundResult<T> {
        RoundResult { effects: Vec::new(), replies: Vec::new(), idle: Vec::new(), told: Vec::new(), bytes: 0, deadline_ms: u64::MAX }
    }

    /// Adds a command whose reply waits for the round's entry.
    fn add(&mut self, hlc: Hlc, effects: Vec<Effect>, queued: Queued<T>, reply: Reply) {
        self.add_effects(hlc, effects);
        self.deadline_ms = self.deadline_ms.min(queued.deadline_ms);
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

impl<T> Host<T> {
    pub(in crate::host) fn on_command(&mut self, command: Command<T>) {
        let shard = command.shard;
        let deadline_ms = self.now.monotonic_ms + limits::COMMAND_DEADLINE_MILLIS;
        let Some(replica) = self.replicas.get_mut(&shard).filter(|replica| replica.stopped.is_some() || replica.group.is_leader()) else {
            let hint = self.hint(shard);
            return self.refuse(command.token, NotDone::NotLeader(hint));
        };
        if replica.stopped.is_some() {
            return self.refuse(command.token, NotDone::Stopped);
        }
        if replica.queue_bytes > limits::QUEUE_BYTES_MAX || replica.queue.len() + replica.readings.len() >= limits::QUEUE_COMMANDS_MAX {
            return self.refuse(command.token, NotDone::Busy);
        }
        // Only the queue hands out the tickets of WATCH.
        let is_plain_read =
            !command.call.spec.is_write() && command.call.patience().is_none() && !matches!(command.call.spec.run, Run::Watch(_));
        let is_beside = command.is_beside_queue && is_plain_read;
        let queued = Queued::new(command, deadline_ms, self.draws.u64(..));
        if changes::is_read(&queued.command.call) {
            replica.changes.ask(queued, self.now.monotonic_ms);
        } else if is_beside {
            replica.readings.push(Reading::Beside(queued));
        } else {
            replica.queue_bytes += size(&queued);
            replica.queue.push_back(queued);
        }
        self.touch(shard);
    }

    /// Notices that leadership came or went.
    pub(in crate::host) fn watch_lead(&mut self, replica: &mut Replica<T>) {
        let term = replica.group.is_leader().then(|| replica.group.term());
        match (replica.lead, term) {
            (Lead::Not, None) => {}
            (Lead::Elect(of) | Lead::Serving(of), Some(term)) if of == term => {}
            (Lead::Not, Some(term)) => replica.lead = Lead::Elect(term),
            (_, term) => {
                self.lose_lead(replica);
                replica.lead = term.map_or(Lead::Not, Lead::Elect);
            }
        }
        if let Lead::Elect(term) = replica.lead
            && (replica.applied.term == term || planted(Mistake::ServeBeforeOwnTerm))
            && !self.awaits_publication()
        {
            // Everything that an earlier leader wrote is applied now, and with it the highest HLC of the log.
            replica.lead = Lead::Serving(term);
            if !planted(Mistake::HlcOfOwn) {
                replica.hlc = replica.hlc.max(replica.applied.hlc);
            }
            self.tell_lead(replica);
            self.open_lease(replica);
        }
        self.refuse_if_closed(replica);
        self.learn_own_route(replica);
    }

    fn lose_lead(&mut self, replica: &mut Replica<T>) {
        self.close_lease(replica);
        if !planted(Mistake::OverlayKept) {
            replica.overlay.clear();
        }
        replica.tickets = Tickets::default();
        replica.prefetches = Prefetches::default();
        replica.expiry.rewind();
        replica.transfer = None;
        replica.last_place = None;
        replica.thaws.clear();
        (replica.closing, replica.closed, replica.compared_ends) = (None, Hlc::ZERO, 0);
        self.tell_follow(replica.shard);
        let hint = self.leader_store(replica);
        self.refuse_waiting(replica, NotDone::NotLeader(hint));
        (replica.must_drain, replica.aside) = (false, None);
    }

    /// Refuses everything that waits and certainly had no effect.
    pub(in crate::host) fn refuse_waiting(&mut self, replica: &mut Replica<T>, why: NotDone) {
        self.abandon_staged(replica, why);
        self.refuse_questions(replica, why);
        replica.queue_bytes = 0;
        for queued in std::mem::take(&mut replica.queue).into_iter().chain(replica.waiting.take_all()) {
            self.refuse(queued.command.token, why);
        }
        let under_barriers = std::mem::take(&mut replica.barriers).into_iter().flat_map(|barrier| barrier.readings);
        for reading in std::mem::take(&mut replica.readings).into_iter().chain(under_barriers) {
            self.refuse(reading.into_token(), why);
        }
    }

    /// Evaluates what is queued, one entry per round.
    pub(in crate::host) fn evaluate_queue(&mut self, replica: &mut Replica<T>) {
        if replica.must_drain && replica.pending.is_empty() {
            replica.overlay.clear();
            replica.must_drain = false;
        }
        if replica.queue.is_empty() {
            return replica.prefetches.release(Purpose::Commands);
        }
        if !self.may_evaluate(replica) {
            return;
        }
        let round = replica.overlay.begin_round();
        let Some(result) = self.evaluate_round(replica) else { return };
        self.end_round(replica, round, result);
        if replica.queue.is_empty() {
            replica.prefetches.release(Purpose::Commands);
        } else {
            self.touch(replica.shard);
        }
    }

    /// Proposes what was evaluated; replies to what changed nothing wait for a read barrier.
    pub(in crate::host) fn end_round(&mut self, replica: &mut Replica<T>, round: u64, result: RoundResult<T>) {
        if result.needs_entry() {
            return self.propose_round(replica, round, result);
        }
        let after = replica.last_place.filter(|place| replica.pending.contains_key(&place.index));
        for (mut token, reply, deadline_ms) in result.idle {
            (self.on_stage)(&mut token, "read_index");
            if planted(Mistake::IdleAtOnce) {
                self.done(token, Outcome::Reply(reply));
                continue;
            }
            replica.readings.push(Reading::Evaluated { token, reply, after, deadline_ms });
        }
    }

    /// Whether a time of this node may be given to anything that stays: its own wall clock alone may be hours off.
    pub(in crate::host) fn knows_time(&self) -> bool {
        self.is_time_known || planted(Mistake::TimeUnheard)
    }

    /// Whether a round of commands may begin now.
    fn may_evaluate(&self, replica: &Replica<T>) -> bool {
        let awaits_prefetch = replica.prefetches.is_running(Purpose::Commands) || replica.prefetches.is_journal_full();
        self.may_step(replica) && self.wants().writes && !awaits_prefetch && !replica.pause.lasts(self.tick)
    }

    /// Whether anything may be evaluated now. What the leader does by itself does not wait for others to share its append: they may never leave it room.
    pub(in crate::host) fn may_step(&self, replica: &Replica<T>) -> bool {
        let is_held = replica.transfer.is_some()
            || (replica.aside.is_some() && !planted(Mistake::AsideOvertaken))
            || replica.must_drain
            || replica.overlay.bytes() > limits::OVERLAY_BYTES_MAX;
        replica.is_serving() && self.knows_time() && !is_held && !replica.is_closed()
    }

    /// Proposes the effects of a step that the leader takes by itself.
    pub(in crate::host) fn propose_upkeep(&mut self, replica: &mut Replica<T>, round: u64, hlc: Hlc, evaluation: Evaluation) {
        let mut result = RoundResult::new();
        result.add_effects(hlc, evaluation.effects);
        result.told = evaluation.told;
        self.propose_round(replica, round, result);
    }

    /// Proposes a *stamp*: an entry with a fresh HLC and no effects. Returns its index.
    pub(in crate::host) fn stamp(&mut self, shard: ShardId) -> Option<u64> {
        let mut replica = self.replicas.remove(&shard)?;
        let may_stamp = self.may_step(&replica) && self.may_propose();
        if may_stamp {
            replica.hlc = replica.hlc.next(self.now_ms());
            let (round, mut result) = (replica.overlay.begin_round(), RoundResult::new());
            result.add_effects(replica.hlc, Vec::new());
            self.propose_round(&mut replica, round, result);
        }
        let index = replica.last_place.filter(|_| may_stamp && !replica.must_drain).map(|place| place.index);
        self.replicas.insert(shard, replica);
        self.touch(shard);
        index
    }

    fn evaluate_round(&mut self, replica: &mut Replica<T>) -> Option<RoundResult<T>> {
        let tablet = replica.tablet.clone()?;
        let now_ms = self.now_ms();
        let refusals = self.refusals();
        let mut result = RoundResult::new();
        while result.bytes < limits::ENTRY_BYTES_MAX
            && let Some(mut queued) = replica.queue.pop_front()
        {
            (self.on_stage)(&mut queued.command.token, "evaluate");
            replica.queue_bytes -= size(&queued);
            if let Some(why) = queued.command.room.refusal() {
                Self::pass_on(replica, queued.woken());
                self.refuse(queued.command.token, why);
                continue;
            }
            let shares_hlc = planted(Mistake::OneHlcForRound) && result.needs_entry();
            let hlc = if shares_hlc { replica.hlc } else { replica.hlc.next(now_ms) };
            let refusal = refusals.of(queued.command.call.spec);
            if let Some(error) = refusal.clone().filter(|_| !planted(Mistake::RefusedAndDone)) {
                self.done(queued.command.token, Outcome::Reply(Reply::Error(error)));
                continue;
            }
            let mut facts = self.facts_on_loop(replica, queued.random);
            let uses = replica.uses.clone().filter(|_| !queued.command.call.spec.is_write());
            facts.unused_before_ms = Uses::unused_before_ms(uses.as_ref(), hlc);
            let (reply, mut evaluation) = match self.evaluate_in_memory(replica, &*tablet, &queued, (hlc, facts)) {
                Ok(evaluated) => evaluated,
                Err(error @ (ReadError::Cold | ReadError::Long)) => {
                    let is_long = error == ReadError::Long || (queued.misses >= limits::PREFETCH_ATTEMPTS_MAX && self.may_keep_moment());
                    match self.postpone(replica, queued, (hlc, self.facts_aside(facts)), is_long) {
                        ControlFlow::Continue(()) => continue,
                        ControlFlow::Break(()) => break,
                    }
                }
                Err(error @ (ReadError::Frozen(_) | ReadError::Absent)) => {
                    self.refuse_until_fetched(replica, queued, error);
                    continue;
                }
                Err(error) => {
                    self.stop(replica, format!("cannot evaluate: {error}"));
                    self.refuse(queued.command.token, NotDone::Stopped);
                    self.refuse_round(result);
                    return None;
                }
            };
            let reply = refusal.map_or(reply, Reply::Error);
            uses.into_iter().for_each(|uses| uses.note(std::mem::take(&mut evaluation.used)));
            self.conclude(replica, &mut result, (hlc, queued, reply), evaluation);
        }
        Some(result)
    }

    /// Evaluates a command over overlay, prefetched records and memory. A command that visits too many records fails with [`ReadError::Long`].
    fn evaluate_in_memory(
        &self,
        replica: &mut Replica<T>,
        tablet: &dyn Tablet,
        queued: &Queued<T>,
        (hlc, facts): (Hlc, Facts),
    ) -> Result<(Reply, Evaluation), ReadError> {
        let call = &queued.command.call;
        if !replica.tickets.hold_for(call, facts.slots) {
            return Ok((Reply::NullArray, Evaluation::default()));
        }
        // What has waited for its keys is short, and keeps its place among others that wait.
        let records_max = match call.spec.is_write() || matches!(call.spec.run, Run::Watch(_)) {
            true if queued.waiting_place.is_some() => usize::MAX,
            true => self.settings.write_records_at_once,
            false => self.settings.records_at_once,
        };
        let reader = replica.prefetches.reader(Purpose::Commands, tablet);
        let brief = Brief::new(&reader, records_max);
        let mut view = View::with_facts(&brief, &mut replica.overlay, hlc, facts);
        let reply = match call.try_evaluate(&mut view) {
            Ok(reply) => reply,
            Err(Failure::Reply(error))
                if error == ErrorReply::WRONG_TYPE && queued.waiting_place.is_some() && call.outwaits_wrong_type(&mut view) =>
            {
                view.wait();
                Reply::NullArray
            }
            Err(Failure::Reply(error)) => Reply::Error(error),
            Err(Failure::Read(ReadError::Cold)) if brief.lacked_records() => return Err(ReadError::Long),
            Err(Failure::Read(error)) => return Err(error),
        };
        Ok((reply, view.finish()))
    }

    /// What becomes of a command that was evaluated: it waits for its keys, or for the round's entry, or is done.
    pub(in crate::host) fn conclude(
        &mut self,
        replica: &mut Replica<T>,
        result: &mut RoundResult<T>,
        done: (Hlc, Queued<T>, Reply),
        mut evaluation: Evaluation,
    ) {
        let ((hlc, mut queued, mut reply), is_idle) = (done, evaluation.effects.is_empty());
        self.count_lookups(&evaluation);
        replica.tickets.note(&evaluation.effects);
        replica.tickets.hand_out(&queued.command.call, replica.slots(), &mut reply, || self.draws.u64(..));
        let woken = queued.woken();
        if evaluation.waits && queued.command.call.patience().is_some() {
            if !is_idle {
                replica.hlc = evaluation.hlc;
                result.told.extend(evaluation.told);
                result.add_effects(hlc, evaluation.effects);
            }
            (self.on_stage)(&mut queued.command.token, "blocked");
            self.let_wait(replica, queued);
            return Self::pass_on(replica, woken);
        }
        queued.command.room.take(&reply);
        if is_idle {
            Self::pass_on(replica, woken);
        }
        if is_idle && !evaluation.told.is_empty() {
            self.tell_subscribers(replica.shard, std::mem::take(&mut evaluation.told));
        }
        if is_idle && !evaluation.needs_tick {
            return result.idle.push((queued.command.token, reply, queued.deadline_ms));
        }
        replica.hlc = evaluation.hlc;
        result.told.extend(evaluation.told);
        Self::wake(replica, &evaluation.effects);
        result.add(hlc, evaluation.effects, queued, reply);
    }

    /// A command needs more than memory holds, or than the host may look at; whether the round goes on without it.
    fn postpone(&mut self, replica: &mut Replica<T>, queued: Queued<T>, (hlc, facts): (Hlc, Facts), is_long: bool) -> ControlFlow<()> {
        if is_long && !self.may_keep_moment() {
            // As many long reads as there may be are under way: this one is tried again until its deadline.
            self.refuse(queued.command.token, NotDone::Busy);
            return ControlFlow::Continue(());
        }
        if is_long && queued.command.call.spec.is_write() && replica.pause.begin_if_due(self.tick) {
            replica.queue_bytes += size(&queued);
            replica.queue.push_front(queued);
            return ControlFlow::Break(());
        }
        if is_long && replica.overlay.is_empty() && queued.command.call.spec.is_write() {
            self.evaluate_aside(replica, queued, (hlc, facts));
            return ControlFlow::Break(());
        }
        if is_long && replica.overlay.is_empty() {
            Self::pass_on(replica, queued.woken());
            self.read_this_moment(replica, queued, facts);
            return ControlFlow::Continue(());
        }
        replica.queue_bytes += size(&queued);
        replica.queue.push_front(Queued { misses: queued.misses.saturating_add(u8::from(!is_long)), ..queued });
        if is_long {
            replica.must_drain = true;
        } else {
            self.prefetch_queue(replica);
        }
        ControlFlow::Break(())
    }

    fn propose_round(&mut self, replica: &mut Replica<T>, round: u64, mut result: RoundResult<T>) {
        let entry = Entry { origin: 0, hlc: replica.hlc, effects: std::mem::take(&mut result.effects) };
        match replica.group.propose(entry.encode()) {
            Ok(place) => {
                // The entry was proposed after these commands came: its commit is a read barrier for them, too.
                let idle = std::mem::take(&mut result.idle).into_iter().map(|(token, reply, _)| (token, reply));
                let mut replies: Vec<_> = std::mem::take(&mut result.replies).into_iter().chain(idle).collect();
                replies.iter_mut().for_each(|(token, _)| (self.on_stage)(token, "replicate"));
                self.rounds.gather(replies.len(), replica.group.configuration().voters.len());
                if planted(Mistake::AnswerBeforeCommit) {
                    replies.drain(..).for_each(|(token, reply)| self.done(token, Outcome::Reply(reply)));
                }
                replica.last_place = Some(place);
                replica.proposed_hlc = replica.hlc;
                let told = std::mem::take(&mut result.told);
                let pending = Pending { term: place.term, round, replies, told, deadline_ms: result.deadline_ms };
                // An entry of an earlier term at this index was overwritten by the one just proposed.
                if let Some(overwritten) = replica.pending.insert(place.index, pending) {
                    self.refuse_pending(overwritten);
                }
            }
            Err(_) => {
                // Nothing was appended. The overlay shows effects that will never be: evaluate no more until it can be cleared.
                replica.must_drain = true;
                replica.expiry.rewind();
                self.refuse_round(result);
            }
        }
    }

    fn refuse_round(&mut self, result: RoundResult<T>) {
        let idle = result.idle.into_iter().map(|(token, reply, _)| (token, reply));
        for (token, _) in result.replies.into_iter().chain(idle) {
            self.refuse(token, NotDone::Busy);
        }
    }

    pub(in crate::host) fn refuse_pending(&mut self, pending: Pending<T>) {
        for (token, _) in pending.replies {
            self.refuse(token, NotDone::NotLeader(None));
        }
    }

    /// Asks for one barrier for all reads that came since the last, together with the other shards that wait for one.
    pub(in crate::host) fn raise_barrier(&mut self, replica: &mut Replica<T>) {
        if replica.readings.is_empty() || replica.has_barrier_under_way() || !replica.is_serving() {
            return;
        }
        if !self.barrier_round.takes_members(self.turns) {
            return self.barrier_round.held.push(replica.shard);
        }
        // A transfer or a term too new: the next turn tries again, the deadline ends it.
        let Ok(proof) = self.begin_proof(replica) else { return };
        let readings = std::mem::take(&mut replica.readings);
        if planted(Mistake::ReadWithoutProof) {
            let granted = Some(replica.applied.index);
            return replica.barriers.push_back(Barrier { proof, granted, readings });
        }
        replica.barriers.push_back(Barrier { proof, granted: None, readings });
        self.barrier_round.join(replica.shard, self.turns, self.now.monotonic_ms);
    }

    /// Lets shards ask for their barriers once those of the last round were granted, or have taken too long to wait for.
    pub(in crate::host) fn release_held_reads(&mut self) {
        if self.barrier_round.members.is_empty() {
            return self.touched.append(&mut self.barrier_round.held);
        }
        let replicas = &self.replicas;
        self.barrier_round.members.retain(|shard| replicas.get(shard).is_some_and(|replica| replica.has_barrier_under_way()));
        if self.now.monotonic_ms >= self.barrier_round.begun_ms + limits::BARRIER_ROUND_MILLIS_MAX {
            self.barrier_round.members.clear();
        }
        if self.barrier_round.members.is_empty() {
            self.touched.append(&mut self.barrier_round.held);
        }
    }

    /// Answers reads whose barrier was passed.
    pub(in crate::host) fn answer_readings(&mut self, replica: &mut Replica<T>) {
        let applied = replica.applied.index;
        if !replica.barriers.iter().any(|barrier| barrier.granted.is_some_and(|index| index <= applied)) {
            return;
        }
        let Some(tablet) = replica.tablet.clone() else { return };
        let in_memory = ViewReader(tablet.in_memory());
        let now_ms = self.now_ms();
        let mut has_answered = false;
        for mut barrier in std::mem::take(&mut replica.barriers) {
            if barrier.granted.is_none_or(|index| index > applied) {
                replica.barriers.push_back(barrier);
                continue;
            }
            for reading in std::mem::take(&mut barrier.readings) {
                if matches!(&reading, Reading::Evaluated { after: Some(place), .. } if place.index > applied) {
                    barrier.readings.push(reading);
                    continue;
                }
                has_answered = true;
                match reading {
                    Reading::Evaluated { token, reply, .. } => self.done(token, Outcome::Reply(reply)),
                    Reading::Beside(queued) => self.read_beside(replica, (&tablet, &in_memory), now_ms, queued),
                    Reading::Kept(read) => self.effects.push(event::Effect::Read(read)),
                }
            }
            if !barrier.readings.is_empty() {
                replica.barriers.push_back(barrier);
            }
        }
        // Without progress another look would be the same look, for ever: a passed barrier may still wait for an entry.
        if has_answered && (!replica.readings.is_empty() || !replica.queue.is_empty()) {
            self.touch(replica.shard);
        }
    }

    /// Ends what waited too long. What may have been appended has an unknown outcome.
    pub(in crate::host) fn end_overdue(&mut self, replica: &mut Replica<T>) {
        self.end_waiting(replica);
        self.end_aside(replica);
        let now = self.now.monotonic_ms;
        replica.prefetches.drop_overdue(now);
        replica.tickets.age(now);
        while let Some(queued) = replica.queue.pop_front_if(|front| front.deadline_ms <= now) {
            replica.queue_bytes -= size(&queued);
            self.refuse(queued.command.token, NotDone::Deadline);
        }
        let lists = std::iter::once(&mut replica.readings).chain(replica.barriers.iter_mut().map(|barrier| &mut barrier.readings));
        let mut overdue = Vec::new();
        for list in lists {
            overdue.extend(list.extract_if(.., |reading| reading.deadline_ms() <= now));
        }
        overdue.into_iter().for_each(|reading| self.refuse(reading.into_token(), NotDone::Deadline));
        let mut unknown = Vec::new();
        for pending in replica.pending.values_mut().filter(|pending| pending.deadline_ms <= now) {
            unknown.append(&mut pending.replies);
        }
        for (token, _) in unknown {
            if planted(Mistake::DeadlineAsRefusal) {
                self.refuse(token, NotDone::Deadline);
                continue;
            }
            self.done(token, Outcome::Unknown("no quorum confirmed it within 5 s"));
        }
    }

    pub(in crate::host) fn done(&mut self, token: T, outcome: Outcome) {
        self.effects.push(event::Effect::Done { token, outcome });
    }

    pub(in crate::host) fn refuse(&mut self, token: T, why: NotDone) {
        self.done(token, Outcome::NotDone(why));
    }

    fn hint(&self, shard: strata_base::ShardId) -> Option<StoreId> {
        match self.replicas.get(&shard) {
            Some(replica) => self.leader_store(replica),
            None => self.routes.by_shard(shard).and_then(|route| route.leader),
        }
    }

    /// Where the leader of a replica's shard lies, as far as the replica knows.
    pub(in crate::host) fn leader_store(&self, replica: &Replica<T>) -> Option<StoreId> {
        match replica.group.role() {
            Role::Leader => Some(self.stores.identity.store),
            Role::Follower(Some(peer)) => replica.descriptor.as_ref()?.store_of(peer),
            Role::Follower(None) | Role::Candidate => None,
        }
    }
}

pub(in crate::host) fn size<T>(queued: &Queued<T>) -> usize {
    const OVERHEAD: usize = 128;
    OVERHEAD + queued.command.call.arguments.iter().map(Bytes::len).sum::<usize>()
}

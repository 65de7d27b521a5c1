//! The thread of one machine: it waits for events, mail or the next tick, and runs a turn.

use super::{
    Token,
    effects::Performer,
    inboxes::{Input, Look, Port},
};
use crate::{
    host::{Effect, Event, Machine, Outcome, Wants},
    limits,
};
use std::{
    collections::VecDeque,
    sync::{Arc, atomic::Ordering::Relaxed},
    time::Duration,
};
use tokio::task::JoinSet;

/// Maximum number of events of one turn, so that ticks are never late by much.
const EVENTS_PER_TURN: usize = 1_024;

/// From so many commands on that end in one turn, their clients are woken together.
const TOLD_TOGETHER: usize = 4;

/// The longest wait for what the machine wants while something else may be in its inbox.
const PATIENCE: Duration = Duration::from_millis(5);

pub(super) struct Runner {
    machine: Machine<Token>,
    tick: Duration,
    performer: Arc<Performer>,
    /// Out of the inbox, and for the next turns.
    taken: VecDeque<Input>,
    /// The tasks that wake clients.
    telling: JoinSet<()>,
}

impl Runner {
    pub(super) fn new(machine: Machine<Token>, tick: Duration, performer: Arc<Performer>) -> Runner {
        Runner { machine, tick, performer, taken: VecDeque::new(), telling: JoinSet::new() }
    }

    /// Runs turns until one cannot be performed, which ends the process.
    pub(super) fn run(mut self) {
        let (inboxes, clock) = (self.performer.handle.inboxes.clone(), self.performer.handle.clock);
        let (port, mut next_tick) = (&inboxes.ports[&self.machine.id()], clock.micros());
        let reason = loop {
            if self.taken.is_empty() {
                let (wants, until_tick) = (self.machine.wants(), Duration::from_micros(next_tick.saturating_sub(clock.micros())));
                let patience = if wants == Wants::ALL { until_tick } else { until_tick.min(PATIENCE) };
                self.taken = port.inbox.take(wants, if self.machine.has_work() { Duration::ZERO } else { patience }).into();
            }
            let begun = clock.micros();
            let is_tick = begun >= next_tick;
            if is_tick {
                // After a pause of the process one tick is due, not all that were missed: elections must not follow from sleep.
                next_tick = begun + self.tick.as_micros() as u64;
            }
            if let Err(reason) = self.turn(port, is_tick) {
                break reason;
            }
            let ended = clock.micros();
            port.slowest_turn.note(begun, ended);
            port.busy_micros.fetch_add(ended - begun, Relaxed);
        };
        // The first reason counts, and a closed inbox makes others fail.
        self.performer.around.fatal.raise(reason);
        port.inbox.close();
    }

    fn turn(&mut self, port: &Port, is_tick: bool) -> Result<(), String> {
        let (mut events, mut looks, mut commands) = (Vec::from_iter(is_tick.then_some(Event::Tick)), Vec::<Look>::new(), 0);
        while events.len() < EVENTS_PER_TURN
            && commands < limits::COMMANDS_PER_TURN
            && let Some(input) = self.taken.pop_front()
        {
            commands += if let Input::Event(Event::Commands(more)) = &input { more.len() } else { 0 };
            match input {
                Input::Event(event) => events.push(event),
                Input::Look(look) => looks.push(look),
            }
        }
        let _turn = tracing::trace_span!("turn", events = events.len(), commands).entered();
        // After the events, so that none of them is newer than the mail; and before the clock, so that no mail is from the future.
        let mailbox = port.inbox.take_mail();
        let (mut done, mut answers) = (Vec::new(), Vec::new());
        for effect in self.machine.turn(self.performer.handle.clock.now(), mailbox, events) {
            match effect {
                Effect::Done { token, outcome } => done.push((token, outcome)),
                // Whoever has the answer to an order finds its mail delivered.
                Effect::Answer { .. } => answers.push(effect),
                effect => self.performer.perform(self.machine.id(), effect)?,
            }
        }
        self.tell(done);
        looks.into_iter().for_each(|look| look(&self.machine));
        answers.into_iter().try_for_each(|answer| self.performer.perform(self.machine.id(), answer))
    }

    /// Wakes the clients whose commands ended in this turn. Many of them are woken by one task among theirs, which costs less than waking each
    /// from here: the runtime's workers would be called through a lock for every one.
    fn tell(&mut self, done: Vec<(Token, Outcome)>) {
        // A client that went away takes no reply.
        let tell = |done: Vec<(Token, Outcome)>| done.into_iter().for_each(|(token, outcome)| drop(token.send(outcome)));
        if done.len() < TOLD_TOGETHER {
            return tell(done);
        }
        while self.telling.try_join_next().is_some() {}
        self.telling.spawn_on(async move { tell(done) }, self.performer.around.peers.runtime());
    }
}

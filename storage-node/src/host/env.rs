//! The environment of a turn: settings, time and random numbers go in, effects and messages come out.

use super::{Effect, HostSettings, NotDone, Outcome, PeerMessage, event_log::EventLog};
use crate::{clock::Moment, limits};
use std::{collections::BTreeMap, sync::Arc};
use strata_base::StoreId;
use strata_engine::log::LogStore;

/// What every machine has during a turn.
pub(crate) struct Env<T> {
    pub(super) settings: HostSettings,
    /// Only for reading: appends are effects.
    pub(super) log: Arc<dyn LogStore>,
    pub(super) now: Moment,
    pub(super) started: Moment,
    /// The number of ticks so far.
    pub(super) tick: u64,
    /// The number of turns so far.
    pub(super) turns: u64,
    pub(super) rng: fastrand::Rng,
    /// Told when a command enters a stage, for traces. No decision depends on it.
    pub(super) on_stage: fn(&mut T, &'static str),
    pub(super) event_log: EventLog,
    pub(super) effects: Vec<Effect<T>>,
    outbox: BTreeMap<StoreId, Vec<PeerMessage>>,
}

impl<T> Env<T> {
    pub(super) fn new(settings: HostSettings, log: Arc<dyn LogStore>, now: Moment) -> Env<T> {
        let (rng, (event_log, effects, outbox)) = (fastrand::Rng::with_seed(settings.seed), Default::default());
        Env { settings, log, now, started: now, tick: 0, turns: 0, rng, on_stage: |_, _| {}, event_log, effects, outbox }
    }

    /// The time since the process started, in milliseconds.
    pub(super) fn uptime_ms(&self) -> u64 {
        self.now.monotonic_ms - self.started.monotonic_ms
    }

    pub(super) fn done(&mut self, token: T, outcome: Outcome) {
        self.effects.push(Effect::Done { token, outcome });
    }

    pub(super) fn refuse(&mut self, token: T, why: NotDone) {
        self.done(token, Outcome::NotDone(why));
    }

    pub(super) fn queue_message(&mut self, to: StoreId, message: PeerMessage) {
        let messages = self.outbox.entry(to).or_default();
        if messages.len() < limits::PEER_MESSAGES_MAX {
            messages.push(message);
        }
    }

    /// Sends the queued messages, in one effect for each node.
    pub(super) fn send_queued(&mut self) {
        self.effects.extend(std::mem::take(&mut self.outbox).into_iter().map(|(to, messages)| Effect::Send { to, messages }));
    }
}

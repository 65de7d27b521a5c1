//! The environment of a turn: settings, time and random numbers go in, effects and messages come out.

use super::{Effect, HostSettings, NotDone, Outcome, PeerMessage, event_log::EventLog, mail::Post};
use crate::{bridge::LogReader, clock::Moment, limits};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{ShardId, StoreId};
use strata_engine::{
    EngineError,
    log::{LogState, LogStore, StoredEntry, sync_history},
};
use strata_node_api::Answer;

/// What every machine has during a turn.
pub(crate) struct Env<T> {
    pub(super) settings: HostSettings,
    pub(super) log: ReadOnlyLog,
    pub(super) now: Moment,
    /// The cluster's time in this turn, in milliseconds since the Unix epoch.
    pub(super) now_ms: u64,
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
    pub(super) post: Post,
    outbox: BTreeMap<StoreId, Vec<PeerMessage>>,
}

impl<T> Env<T> {
    pub(super) fn new(settings: HostSettings, log: ReadOnlyLog, now: Moment) -> Env<T> {
        let (rng, (event_log, effects, post, outbox)) = (fastrand::Rng::with_seed(settings.seed), Default::default());
        Env {
            settings,
            log,
            now,
            now_ms: now.wall_ms,
            started: now,
            tick: 0,
            turns: 0,
            rng,
            on_stage: |_, _| {},
            event_log,
            effects,
            post,
            outbox,
        }
    }

    /// The time since the process started, in milliseconds.
    pub(super) fn uptime_ms(&self) -> u64 {
        self.now.monotonic_ms - self.started.monotonic_ms
    }

    /// What every machine does at a tick.
    pub(super) fn begin_tick(&mut self) {
        self.tick += 1;
        self.post.publish_state();
    }

    pub(super) fn answer(&mut self, ticket: u64, answer: Answer) {
        self.effects.push(Effect::Answer { ticket, answer });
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

/// The Raft log without its `write` and `purge`. Only the log writer appends, so that it alone learns of a failed fsync and nobody is told of
/// success after it.
#[derive(Clone)]
pub(crate) struct ReadOnlyLog(Arc<dyn LogStore>);

impl ReadOnlyLog {
    pub(super) fn new(log: Arc<dyn LogStore>) -> ReadOnlyLog {
        ReadOnlyLog(log)
    }

    pub(super) fn entries(&self, shard: ShardId, from: u64, to: u64, max_bytes: u64) -> Result<Vec<StoredEntry>, EngineError> {
        self.0.entries(shard, from, to, max_bytes)
    }

    pub(super) fn bounds(&self, shard: ShardId) -> Option<(u64, u64)> {
        self.0.bounds(shard)
    }

    pub(super) fn state(&self, shard: ShardId, state: LogState) -> Option<Bytes> {
        self.0.state(shard, state)
    }

    pub(super) fn shards(&self) -> Vec<ShardId> {
        self.0.shards()
    }

    pub(super) fn syncs(&self) -> u64 {
        sync_history::syncs(&*self.0)
    }

    pub(super) fn reader(&self, shard: ShardId) -> LogReader {
        LogReader { log: self.0.clone(), shard }
    }

    #[cfg(test)]
    pub(super) fn writable(&self) -> &dyn LogStore {
        &*self.0
    }
}

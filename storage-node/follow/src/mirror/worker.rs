//! One mirror of a table: it serves a share of the standby's shards, on a thread and with connections of its own.
//!
//! ```text
//! plan ─► a pass: read one page, apply it ─► one read serves all shards ─► rounds: slide the window, fill it, apply it
//!   ▲                                                                               │
//!   └────────────────── the source fails, a shard leaves the window, or the source is demoted ──┘
//! ```

use super::{
    CHANGES_LOST, Condition, FOLLOWING, Outcome, PRIMARY, cluster::Cluster, condition, read_ahead::ReadAhead, report::Step,
    statuses::Statuses,
};
use crate::limits::{
    MIRROR_REST, MIRROR_ROUND, MIRROR_ROUND_PER_SHARD, MIRROR_WINDOW_BYTES, MIRROR_WRITERS, MIRRORS_MAX, POLL, SHARDS_PER_MIRROR,
};
use std::{
    sync::{
        atomic::{AtomicU32, Ordering},
        mpsc::{RecvTimeoutError, SyncSender},
    },
    thread::{self, Builder},
    time::Duration,
};
use strata_client::{
    clock::{Timer, pause},
    wire::{Reply, Request},
};
use strata_kv::{
    format::{
        change_stream::{Position, end_of},
        mirror::{Batch, Page, ShardStatus},
    },
    upkeep::mirror::{Pass, Plan, Window, plan, share, span},
};

/// The reasons that only a seed, a clone or another address ends.
const LASTING: [&str; 4] = [CHANGES_LOST, "Diverged", "NeedsClone", "SourceReplaced"];

pub struct Worker<'a> {
    nth: usize,
    statuses: &'a Statuses<'a>,
    /// One bit for each worker that cannot follow. The others then pause, so that their shards do not run hours ahead of its own.
    stopped: &'a AtomicU32,
    source: Cluster<'a>,
    /// A node applies the batches of one connection in turn, so several share the shards.
    writers: [Cluster<'a>; MIRROR_WRITERS],
    ahead: Option<(Window, ReadAhead)>,
    /// Where the source's stream begins, if this step has asked.
    beginning: Option<Position>,
    /// The least time between two rounds.
    round: Duration,
    since_round: Timer,
    since_write: Timer,
}

impl<'a> Worker<'a> {
    pub fn new(
        nth: usize,
        (statuses, stopped): (&'a Statuses<'a>, &'a AtomicU32),
        source: Cluster<'a>,
        writers: [Cluster<'a>; MIRROR_WRITERS],
    ) -> Worker<'a> {
        let (since_round, since_write) = (Timer::start(), Timer::start());
        Worker { nth, statuses, stopped, source, writers, ahead: None, beginning: None, round: MIRROR_ROUND, since_round, since_write }
    }

    /// Steps for as long as somebody takes its reports.
    pub fn run(mut self, reports: &SyncSender<(usize, Option<Step>)>) {
        let mut last = None;
        loop {
            self.beginning = None;
            let step = match self.step() {
                Ok(step) => {
                    self.stopped.fetch_and(!(1 << self.nth), Ordering::Relaxed);
                    step
                }
                Err(condition) => Some(self.failed(condition)),
            };
            let before = std::mem::replace(&mut last, step.as_ref().map(|step| step.condition.clone()));
            if reports.send((self.nth, step)).is_err() {
                return;
            }
            if last.as_ref().is_none_or(|Condition(reason, _)| reason != FOLLOWING) {
                // A firewall may forget them while they are idle.
                self.writers.iter_mut().for_each(Cluster::disconnect);
                pause(if last == before { MIRROR_REST } else { POLL });
            }
        }
    }

    fn failed(&mut self, condition: Condition) -> Step {
        if LASTING.contains(&&condition.0[..]) {
            self.stopped.fetch_or(1 << self.nth, Ordering::Relaxed);
            // Without a window the next step asks the source, and can name it.
            self.ahead = None;
        }
        Step { condition, reached: None, source: self.beginning }
    }

    /// None if the table needs fewer workers, or another one has stopped.
    fn step(&mut self) -> Outcome<Option<Step>> {
        let stopped = self.stopped.load(Ordering::Relaxed);
        if stopped != 0 && stopped & (1 << self.nth) == 0 {
            self.ahead = None;
            return Ok(None);
        }
        let all = self.statuses.read(self.since_write.elapsed().min(self.round))?;
        let own = share(&all, self.nth, (all.len() / SHARDS_PER_MIRROR).clamp(1, MIRRORS_MAX));
        self.ahead.take_if(|(window, _)| !window.slide(own));
        let Some(slots) = span(own) else {
            self.source.disconnect();
            self.round = MIRROR_REST;
            return Ok(None);
        };
        self.round = MIRROR_ROUND.max(MIRROR_ROUND_PER_SHARD * all.len() as u32);
        let reached = self.ahead.as_ref().and_then(|(window, _)| Some((slots, window.position()?)));
        self.follow(own).map(|condition| Some(Step { condition, reached, source: None }))
    }

    /// A round of the window, or else a pass.
    fn follow(&mut self, own: &[ShardStatus]) -> Outcome<Condition> {
        let following = condition(FOLLOWING, "the standby follows its source");
        if !Window::needs_plan(own)
            && let Some(batches) = self.fill_window(false)
        {
            return self.apply(&batches).map(|()| following);
        }
        let sources = self.source.connect_for_pages().and_then(|()| self.source.status());
        // A forced promotion may follow, so the standby gets all that has arrived.
        if sources.is_err()
            && let Some(batches) = self.fill_window(true)
        {
            self.apply(&batches)?;
        }
        let sources = sources?;
        let beginnings = sources.iter().map(|shard| Position { stream: shard.state.stream, id: end_of(shard.state.since) });
        self.beginning = beginnings.min_by_key(|beginning| beginning.id);
        let pass = match plan(own, &sources).map_err(|trouble| condition(&format!("{trouble:?}"), trouble))? {
            Plan::Idle => return Ok(condition(PRIMARY, "this table takes writes, and the other cluster is its standby")),
            Plan::AwaitPromotion => {
                return Ok(condition("AwaitingPromotion", "this table is demoted, and the other one is a standby: promote one of them"));
            }
            Plan::Pass(pass) => pass,
        };
        if let Some(batches) = self.fill_window(pass.is_draining()) {
            return self.apply(&batches).map(|()| following);
        }
        match pass.for_all(own).map(|all| self.pass(&all, own)) {
            Some(Err(Condition(reason, _))) if reason == CHANGES_LOST => self.pass(&pass, own),
            done => done.unwrap_or_else(|| self.pass(&pass, own)),
        }
        .map(|()| following)
    }

    /// Reads and applies one page, and reads ahead from there if it can.
    fn pass(&mut self, pass: &Pass, own: &[ShardStatus]) -> Outcome<()> {
        self.source.connect_for_pages()?;
        let read = self.source.call(&[Request::new("MIRROR READ").bytes(&pass.read.encode())])?;
        let page = read.first().and_then(Reply::bytes).and_then(Page::decode).ok_or_else(|| self.source.unreadable())?;
        self.apply(&pass.batches(&page))?;
        self.ahead =
            Window::new(pass, own, page).and_then(|window| Some((window, ReadAhead::start(self.source.take_for_reading_ahead()?).ok()?)));
        Ok(())
    }

    /// Takes the pages that arrive until the next round is due, and cuts the window. The window ends once it is empty, and its source is demoted or
    /// fails. None if there is no window, or it has just ended with nothing to apply.
    fn fill_window(&mut self, is_draining: bool) -> Option<Vec<Batch>> {
        let (window, pages) = self.ahead.as_mut()?;
        let round = if is_draining { Duration::ZERO } else { self.round };
        let (mut is_idle, mut is_ending) = (window.bytes() == 0 && !is_draining, is_draining);
        while window.bytes() < MIRROR_WINDOW_BYTES {
            match pages.next(if std::mem::take(&mut is_idle) { MIRROR_REST } else { round.saturating_sub(self.since_round.elapsed()) }) {
                Ok(page) => window.push(page),
                Err(error) => {
                    is_ending |= error == RecvTimeoutError::Disconnected;
                    break;
                }
            }
        }
        self.since_round = Timer::start();
        let batches = if is_ending { window.last_batches() } else { window.batches() };
        let has_ended = self.ahead.take_if(|(window, _)| is_ending && window.bytes() == 0).is_some();
        (!has_ended || !batches.is_empty()).then_some(batches)
    }

    /// The batches of a shard follow each other, and go by one connection.
    fn apply(&mut self, batches: &[Batch]) -> Outcome<()> {
        let mut shares: [Vec<&Batch>; MIRROR_WRITERS] = Default::default();
        for (nth, of_shard) in batches.chunk_by(|one, other| one.slots == other.slots).enumerate() {
            shares[nth % MIRROR_WRITERS].extend(of_shard);
        }
        let write = |standby: &mut Cluster<'_>, share: &[&Batch]| {
            standby.call(&Vec::from_iter(share.iter().map(|batch| Request { database: 0, arguments: batch.words() })))
        };
        let written = thread::scope(|scope| {
            let busy = self.writers.iter_mut().zip(&shares).filter(|(_, share)| !share.is_empty());
            let writers =
                busy.map(|(standby, share)| Builder::new().name("writer".to_owned()).spawn_scoped(scope, || write(standby, share)));
            writers.collect::<Vec<_>>().into_iter().try_for_each(|writer| {
                let writer =
                    writer.map_err(|error| condition("StandbyUnavailable", format!("the mirror cannot start a thread ({error})")))?;
                writer.join().unwrap_or_else(|panic| std::panic::resume_unwind(panic)).map(drop)
            })
        });
        if !batches.is_empty() {
            self.since_write = Timer::start();
        }
        written
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_client::Error;

    #[test]
    fn the_others_pause_while_one_worker_cannot_follow_for_good() {
        let nowhere = || Err(Error::Failed("it has no address".to_owned()));
        let cluster = || Cluster::new(&nowhere, "Standby");
        let (statuses, stopped) = (Statuses::new(cluster()), AtomicU32::new(0));
        let [mut first, mut second] = [0, 1].map(|nth| Worker::new(nth, (&statuses, &stopped), cluster(), [(); _].map(|()| cluster())));
        let asks_standby = |worker: &mut Worker<'_>| worker.step().is_err();

        first.failed(condition("SourceUnavailable", "it restarts"));
        assert_eq!((asks_standby(&mut first), asks_standby(&mut second)), (true, true));
        first.failed(condition("Diverged", "it lacks a value"));
        assert_eq!((asks_standby(&mut first), asks_standby(&mut second)), (true, false));
    }
}

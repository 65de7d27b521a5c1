//! Change streams and mirrors amid all faults.
//!
//! ```text
//! writers ─► east ◄── a mirror for each direction ──► west          default table ◄─ the other clients
//!              └──────────────────┬─────────────────────┴─────────────────┘
//!                     consumers ══╧══ the committed log, as the simulation has recorded it
//! ```
//!
//! Cursors, readers of history and the mirror's plan are the real code; the router around them is imitated. Where operators run the cluster, there is
//! no mirror, and consumers read across a forced recovery.

mod consumer;
mod mirror;
mod pair;
pub(crate) mod phase;
mod reader;
mod retrier;
pub(super) mod router;
mod seed;
mod writer;

pub(super) use router::TOKENS;

use super::clients::Clients;
use crate::{
    checkers::committed::CommittedLog,
    control::admin::Admin,
    models::cluster::Cluster,
    runtime::{
        Context,
        action::{Action, Token},
    },
    time::MILLI,
};
use consumer::Consumer;
use mirror::Mirrors;
use pair::Pair;
use phase::Phase;
use retrier::Retrier;
use router::Router;
use strata_node::host::Outcome;
use writer::Writers;

/// Consumers, mirrors and their writers.
#[derive(Default)]
pub(crate) struct Streams {
    router: Router,
    consumers: [Consumer; 3],
    pub(crate) mirrors: Mirrors,
    writers: Writers,
    retrier: Retrier,
    pair: Pair,
    pub(crate) phase: Phase,
}

impl Streams {
    pub(super) fn hear(&mut self, token: Token, outcome: &Outcome) {
        self.router.hear(token, outcome);
    }

    fn is_paused(&self, cluster: &Cluster, clients: &Clients) -> bool {
        cluster.shards.is_empty() || (self.phase == Phase::Working && clients.is_closing())
    }

    /// Each consumer, mirror and writer looks at its requests.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &Cluster, committed: &mut CommittedLog, clients: &Clients) {
        if self.phase == Phase::Over {
            return;
        }
        if self.is_paused(cluster, clients) {
            return cx.queue.after(50 * MILLI, Action::Streams);
        }
        cx.queue.after(5 * MILLI, Action::Streams);
        let may_read = self.phase != Phase::Working || !reader::is_resting(cx);
        let mut stepped = self
            .consumers
            .iter_mut()
            .filter(|_| may_read)
            .enumerate()
            .try_for_each(|(nth, consumer)| consumer.step(cx, cluster, committed, &mut self.router, self.phase, nth == 0));
        if cx.options.has_pair() {
            stepped = stepped
                .and_then(|()| if may_read { self.mirrors.step(cx, cluster, committed, &mut self.router, self.phase) } else { Ok(()) })
                .and_then(|()| self.writers.step(cx, cluster, &mut self.router, &self.pair, self.phase))
                .and_then(|()| self.retrier.step(cx, cluster, &mut self.router, self.phase));
        }
        if let Err(violation) = stepped {
            cx.fail(violation);
        }
    }

    /// Has the admin create, split or switch the mirrored tables.
    pub(crate) fn administer(
        &mut self,
        cx: &mut Context,
        cluster: &Cluster,
        admin: &mut Admin,
        committed: &CommittedLog,
        clients: &Clients,
    ) {
        let may_switch = self.mirrors.is_mirroring(cx) && !self.is_paused(cluster, clients) && self.phase != Phase::Draining;
        self.pair.step(cx, cluster, admin, committed, may_switch);
    }

    /// Whether every consumer has reached the end, and the mirrored tables are equal.
    pub(crate) fn is_drained(&self, cx: &Context, cluster: &Cluster, committed: &CommittedLog) -> Result<(), String> {
        self.consumers.iter().try_for_each(|consumer| consumer.is_done(cx, committed))?;
        pair::is_equal(cx, cluster, committed, &self.mirrors)
    }
}

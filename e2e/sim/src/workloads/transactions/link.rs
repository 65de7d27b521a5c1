//! One call on its way from a node to a leader, over links that break: replies are lost, and originals arrive late.

use crate::{
    models::cluster::Cluster,
    runtime::{Context, action::Token},
    time::{MILLI, SECOND},
};
use std::{ops::ControlFlow, sync::Arc};
use strata_base::TableId;
use strata_kv::{RequestId, command::Call};
use strata_node::{
    host::{Command, Event, NotDone, Outcome, ReplyRoom},
    pipeline::retry::Attempts,
    routes::Route,
};

/// The tokens of these calls have this bit.
pub(crate) const TOKENS: Token = 1 << 59;

/// How long a call is repeated, in microseconds.
pub(super) const PATIENCE: u64 = 5 * SECOND;

/// The connection that sends.
#[derive(Clone, Copy)]
pub(super) struct Origin {
    pub(super) node: usize,
    life: u64,
    table: TableId,
    client: usize,
    /// Whether its calls reach all nodes. So a leader that is cut off takes part in transactions with the others.
    passes_cuts: bool,
}

impl Origin {
    pub(super) fn new(cx: &mut Context, cluster: &Cluster, node: usize, table: TableId, client: usize) -> Origin {
        Origin { node, life: cluster.nodes[node].life, table, client, passes_cuts: cx.rng.transactions.u8(..4) > 0 }
    }

    pub(super) fn lives(self, cluster: &Cluster) -> bool {
        cluster.nodes[self.node].lives(self.life)
    }

    pub(super) fn route(self, cluster: &Cluster, slot: u16) -> Option<&Route> {
        let routes = &cluster.nodes[self.node].routes;
        routes.table(routes.catalog().name_of(self.table)?.as_bytes())?.by_slot(slot)
    }

    /// The ids of other workloads have lower numbers of clients.
    pub(super) fn request_id(self, cx: &mut Context, cluster: &Cluster) -> Option<RequestId> {
        let (at, client) = (&cluster.nodes[self.node], cx.rng.transactions.u64(1 << 32..1 << 48) + self.client as u64);
        at.routes.request_id(client, 0, at.moment(cx.now()).monotonic_ms)
    }
}

/// A call, until it has its outcome.
pub(super) struct Sent {
    slot: u16,
    call: Arc<Call>,
    attempts: Attempts,
    deadline: u64,
    state: State,
}

enum State {
    /// The next attempt begins then.
    Due(u64),
    /// An attempt is under way. It counts as lost at that time.
    Asked(Token, u64),
    Heard(Outcome),
    Done(Outcome),
}

impl Sent {
    /// Makes the first attempt. Further ones follow for `patience` microseconds.
    pub(super) fn new(
        cx: &mut Context,
        cluster: &Cluster,
        from: Origin,
        (slot, call): (u16, Call),
        attempts: Attempts,
        patience: u64,
    ) -> Sent {
        let mut sent = Sent { slot, call: call.into(), attempts, deadline: cx.now() + patience, state: State::Due(0) };
        sent.advance(cx, cluster, from);
        sent
    }

    pub(super) fn hear(&mut self, token: Token, outcome: &Outcome) {
        if matches!(self.state, State::Asked(asked, _) if asked == token) {
            self.state = State::Heard(outcome.clone());
        }
    }

    pub(super) fn advance(&mut self, cx: &mut Context, cluster: &Cluster, from: Origin) -> Option<Outcome> {
        let now = cx.now();
        let outcome = match &self.state {
            State::Done(outcome) => return Some(outcome.clone()),
            State::Due(at) | State::Asked(_, at) if now < *at => return None,
            State::Due(_) => {
                self.state = self.attempt(cx, cluster, from).unwrap_or_else(|| self.after_refusal(now, NotDone::NotLeader(None)));
                return None;
            }
            State::Asked(..) => Outcome::Unknown("the link broke"),
            State::Heard(outcome) => outcome.clone(),
        };
        self.state = match self.attempts.end(outcome) {
            ControlFlow::Break(outcome) => State::Done(outcome),
            ControlFlow::Continue(why) => self.after_refusal(now, why),
        };
        if let State::Done(outcome) = &self.state { Some(outcome.clone()) } else { None }
    }

    fn after_refusal(&self, now: u64, why: NotDone) -> State {
        if now >= self.deadline { State::Done(self.attempts.give_up(why)) } else { State::Due(now + 20 * MILLI) }
    }

    /// None if its node knows of no leader.
    fn attempt(&mut self, cx: &mut Context, cluster: &Cluster, from: Origin) -> Option<State> {
        let route = from.route(cluster, self.slot)?;
        let to = cluster.node_of(route.leader?).filter(|to| cluster.nodes[*to].host.is_some())?;
        let (now, is_forwarded, rng) = (cx.now(), to != from.node, &mut cx.rng.transactions);
        let breaks = is_forwarded && now < cx.options.trouble_micros && rng.u8(..60) == 0;
        let arrives = !is_forwarded || ((from.passes_cuts || cluster.network.carries(from.node, to)) && !(breaks && rng.bool()));
        let is_answered = !is_forwarded || (arrives && !breaks && (from.passes_cuts || cluster.network.carries(to, from.node)));
        let delay = if breaks && rng.bool() { rng.u64(..1_500 * MILLI) } else { rng.u64(50..2 * MILLI) };
        let (tag, token, lost_after) = (self.attempts.begin(is_forwarded), TOKENS | rng.u64(1..TOKENS), rng.u64(..100 * MILLI));
        let (call, is_beside_queue, room) = (self.call.clone(), !self.call.spec.is_write(), ReplyRoom::default());
        let command = Command { shard: route.shard, slots: Some(route.slots), call, tag, is_beside_queue, grant: None, room, token };
        if arrives {
            cluster.nodes[to].arrive_after(cx, delay, Event::Commands(vec![command]));
        }
        Some(if is_answered { State::Asked(token, now + 2_500 * MILLI) } else { State::Asked(TOKENS, now + lost_after) })
    }
}

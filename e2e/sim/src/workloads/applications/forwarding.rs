//! Connections whose node forwards and retries their commands, over links that break: replies are lost, and originals arrive late.

use crate::{
    models::cluster::Cluster,
    runtime::{Context, action::Token},
    time::{MILLI, SECOND},
};
use std::{collections::VecDeque, ops::ControlFlow, sync::Arc};
use strata_base::ShardId;
use strata_kv::{RequestId, command::Call};
use strata_node::{
    host::{Command, Event, NotDone, Outcome, ReplyRoom},
    memory::{Account, Pool, ReplyBudget},
    pipeline::retry::Attempts,
};

/// The tokens of these commands have this bit.
pub(crate) const TOKENS: Token = 1 << 61;

/// Commands for the shard of one key.
pub(crate) struct Request {
    pub(crate) key: String,
    pub(crate) calls: Vec<Call>,
    /// Without tags nothing is retried, as for a client of the leader's own node.
    pub(crate) is_forwarded: bool,
}

/// A request under way.
pub(crate) struct Pipeline {
    key: String,
    is_forwarded: bool,
    open: VecDeque<Step>,
    done: Vec<Outcome>,
    /// When the attempts under way count as lost, and when no further ones are made.
    lost_at: u64,
    deadline: u64,
    /// Where the last attempt went: node, its life, and shard.
    pub(crate) asked: (usize, u64, ShardId),
}

struct Step {
    call: Arc<Call>,
    attempts: Attempts,
    /// Whether its write is done, and the call reads the stored reply.
    reads_reply: bool,
    /// None if its reply will be lost.
    token: Option<Token>,
    outcome: Option<Outcome>,
}

/// Sends all commands of a request together.
pub(super) fn send(cx: &mut Context, cluster: &Cluster, id: RequestId, Request { key, calls, is_forwarded }: Request) -> Pipeline {
    let step = |(number, call): (u16, Call)| Step {
        attempts: Attempts::new(Some(RequestId { number, ..id }), call.spec.is_write()),
        call: call.into(),
        reads_reply: false,
        token: None,
        outcome: None,
    };
    let deadline = cx.now() + if cx.rng.applications.u8(..8) == 0 { 30 * MILLI } else { 5 * SECOND };
    let (count, open) = (calls.len(), (0..).zip(calls).map(step).collect());
    let mut pipeline = Pipeline { key, is_forwarded, open, done: Vec::new(), lost_at: 0, deadline, asked: (0, 0, ShardId(0)) };
    pipeline.attempt(cx, cluster, count);
    pipeline
}

impl Pipeline {
    pub(crate) fn hear(&mut self, token: Token, outcome: &Outcome) {
        self.open.iter_mut().filter(|step| step.token == Some(token)).for_each(|step| step.outcome = Some(outcome.clone()));
    }

    /// Sends the first open commands to whom some node takes for the leader.
    fn attempt(&mut self, cx: &mut Context, cluster: &Cluster, count: usize) {
        let any = cx.rng.applications.usize(..cluster.nodes.len());
        let (shard, slots) = cluster.route_of(cx, any, &self.key);
        let leader = cluster.nodes[any].routes.by_shard(shard).and_then(|route| route.leader);
        let rng = &mut cx.rng.applications;
        let node = cluster.nodes.iter().position(|node| Some(node.store()) == leader).filter(|_| rng.u8(..10) > 0).unwrap_or(any);
        let (breaks, mut commands) = (rng.u8(..5) == 0 || cluster.nodes[node].host.is_none(), Vec::new());
        let room = match cx.options.lacks_memory && rng.bool() {
            true => ReplyRoom::new(Arc::new(ReplyBudget::new(&Account::default(), Pool::ForwardedReplies)), Some(0)),
            false => ReplyRoom::default(),
        };
        for step in self.open.iter_mut().take(count) {
            let (tag, token) = (step.attempts.begin(self.is_forwarded), TOKENS | rng.u64(..TOKENS));
            step.token = (!breaks).then_some(token);
            // The others meet a full queue, and that refusal is lost too.
            if !breaks || rng.u8(..4) > 0 {
                commands.push(Command {
                    shard,
                    slots,
                    call: step.call.clone(),
                    tag,
                    is_beside_queue: false,
                    grant: None,
                    room: room.clone(),
                    token,
                });
            }
        }
        let delay = if breaks && rng.bool() { rng.u64(..200 * MILLI) } else { rng.u64(50..2 * MILLI) };
        let life = cluster.nodes[node].life;
        self.lost_at = cx.queue.now() + if breaks && rng.u8(..30) > 0 { 0 } else { 2_500 * MILLI };
        self.asked = (node, life, shard);
        cluster.nodes[node].arrive_after(cx, delay, Event::Commands(commands));
    }

    /// Repeats the commands one by one, as a router does. Returns their outcomes once all have one.
    pub(super) fn advance(&mut self, cx: &mut Context, cluster: &Cluster) -> Option<Vec<Outcome>> {
        for step in self.open.iter_mut().filter(|step| step.outcome.is_none()) {
            (step.outcome, step.token) = (Some((cx.now() >= self.lost_at).then_some(Outcome::Unknown("the link broke"))?), None);
        }
        while let Some(mut step) = self.open.pop_front() {
            let outcome = step.outcome.take().expect("each has one");
            cx.counts.memory_refusals +=
                u64::from(step.call.spec.is_write() && matches!(outcome, Outcome::NotDone(NotDone::Memory { .. })));
            if self.open.iter().any(|later| matches!(later.outcome, Some(Outcome::Unknown(_)))) {
                step.attempts.note_uncertain_successor();
            }
            let is_passed = self.open.iter().any(|later| matches!(later.outcome, Some(Outcome::Reply(_))));
            match step.attempts.end(outcome) {
                ControlFlow::Break(outcome) => {
                    let slot = step.call.slot().ok().flatten().unwrap_or_default();
                    let Some(read) = step.attempts.stored_reply_call(&outcome, slot) else {
                        self.done.push(outcome);
                        continue;
                    };
                    self.open.push_front(Step { call: read.into(), attempts: Attempts::new(None, false), reads_reply: true, ..step });
                    self.attempt(cx, cluster, 1);
                    return None;
                }
                ControlFlow::Continue(_) if step.reads_reply && cx.now() >= self.deadline => {
                    self.done.push(Outcome::Unknown("its stored reply was not read in time"));
                }
                ControlFlow::Continue(why)
                    if cx.now() >= self.deadline || (is_passed && !step.attempts.is_uncertain() && !step.reads_reply) =>
                {
                    self.done.push(step.attempts.give_up(why));
                }
                ControlFlow::Continue(_) => {
                    self.open.push_front(step);
                    self.attempt(cx, cluster, 1);
                    return None;
                }
            }
        }
        Some(std::mem::take(&mut self.done))
    }
}

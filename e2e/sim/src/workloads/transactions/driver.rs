//! Drives the real coordinator as a node's router does. It may die or stall at any step. A script runs anew over the replies so far.

use super::{
    bank::Operation,
    link::{Origin, PATIENCE, Sent},
};
use crate::{
    models::cluster::Cluster,
    runtime::{Context, action::Token},
    time::{EPOCH_MILLIS, MILLI},
};
use strata_base::{FeatureLevel, Hlc, SLOT_COUNT, SlotRange};
use strata_kv::{
    Facts, Reply,
    command::{Call, Run},
    connection::cross_shard::{self, CLOCK_BEHIND, Coordinator, Ended, Manner, Next, Plan, Request, Step, Transaction, Verdict},
    format::intent::TransactionId,
    limits::HOLD_RENEWAL_MILLIS,
    protocol::slot::slot_of,
    view::holds::Orphan,
};
use strata_node::{
    host::{Outcome, Recovery},
    pipeline::retry::Attempts,
};

/// A coordinator dies before one of so many requests, and stalls in two of so many rounds.
const MISHAPS: u32 = 150;

/// A client's call, or a recovery.
pub(super) struct Driver {
    origin: Origin,
    /// None for a recovery, and for a call outside any transaction.
    transaction: Option<Transaction>,
    /// None between two attempts, and for a call outside any transaction.
    coordinator: Option<Box<Coordinator>>,
    round: Vec<Sent>,
    /// The parts that this attempt has asked for after its first, and the replies to all of them.
    parts: Vec<Call>,
    replies: Vec<Vec<Reply>>,
    may_fail: bool,
    /// When it next does anything, when it renews its holds, and when it gives up.
    asleep_until: u64,
    renewal: u64,
    deadline: u64,
    verdict: Option<Verdict>,
    /// The Holds that the driver has sent since the transaction last began. The network delivers them once more after a stall.
    holds: Vec<Request>,
    has_stalled: bool,
    /// A node that is to recover an intent while its Decide is under way, which must be safe at any time.
    pub(super) early_recovery: Option<(usize, Recovery)>,
}

impl Driver {
    fn idle(cx: &Context, origin: Origin, may_fail: bool) -> Driver {
        let (transaction, coordinator, round, parts, replies, verdict, holds, has_stalled, early_recovery) = Default::default();
        let deadline = cx.now() + PATIENCE;
        Driver {
            origin,
            transaction,
            coordinator,
            round,
            parts,
            replies,
            may_fail,
            asleep_until: 0,
            renewal: 0,
            deadline,
            verdict,
            holds,
            has_stalled,
            early_recovery,
        }
    }

    pub(super) fn new(cx: &mut Context, cluster: &Cluster, origin: Origin, operation: &Operation, may_fail: bool) -> Driver {
        let (mut driver, call) = (Driver::idle(cx, origin, may_fail), operation.call.clone());
        if let Some(key) = &operation.plain_key {
            let attempts = Attempts::new(origin.request_id(cx, cluster), call.spec.is_write());
            driver.round.push(Sent::new(cx, cluster, origin, (slot_of(key.as_bytes()), call), attempts, 200 * MILLI));
        } else {
            driver.transaction = Some(Transaction::new(call, EPOCH_MILLIS + cx.now() / MILLI).expect("it may span shards"));
        }
        driver
    }

    pub(super) fn recovering(cx: &mut Context, cluster: &Cluster, origin: Origin, orphan: Orphan, slots: SlotRange) -> Driver {
        let mut driver = Driver::idle(cx, origin, cx.now() < cx.options.trouble_micros);
        driver.verdict = driver.follow(cx, cluster, Coordinator::recover(orphan, slots));
        driver
    }

    pub(super) fn hear(&mut self, token: Token, outcome: &Outcome) {
        self.round.iter_mut().for_each(|sent| sent.hear(token, outcome));
    }

    /// Returns the verdict once there is one. It is [`Verdict::Retry`] at the deadline.
    pub(super) fn advance(&mut self, cx: &mut Context, cluster: &Cluster) -> Option<Verdict> {
        if self.verdict.is_some() || !self.origin.lives(cluster) {
            return self.verdict.take().or(Some(Verdict::Unknown));
        }
        if cx.now() < self.asleep_until.max(cluster.nodes[self.origin.node].stalled_until) {
            return None;
        }
        if std::mem::take(&mut self.has_stalled) {
            self.holds.iter().for_each(|request| drop(self.send(cx, cluster, request)));
            self.asleep_until = cx.now() + 10 * MILLI;
            return None;
        }
        if let Some(coordinator) = self.coordinator.as_ref().filter(|_| cx.now() >= self.renewal) {
            self.renewal = cx.now() + HOLD_RENEWAL_MILLIS * MILLI;
            coordinator.renewals().iter().for_each(|request| drop(self.send(cx, cluster, request)));
        }
        let outcomes: Vec<Option<Outcome>> = self.round.iter_mut().map(|sent| sent.advance(cx, cluster, self.origin)).collect();
        let mut outcomes: Vec<Outcome> = outcomes.into_iter().collect::<Option<_>>()?;
        self.round.clear();
        let next = match (self.coordinator.take(), outcomes.pop()) {
            (Some(coordinator), last) => coordinator.hear(outcomes.into_iter().chain(last).map(Outcome::of_step).collect()),
            (None, Some(Outcome::Reply(reply))) => return Some(Verdict::Committed(reply)),
            (None, Some(Outcome::NotDone(_))) => return Some(Verdict::Retry(Manner::AtOnce)),
            (None, Some(Outcome::Unknown(_))) => return Some(Verdict::Unknown),
            (None, None) => self.begin_attempt(cx, cluster),
        };
        self.follow(cx, cluster, next)
    }

    fn begin_attempt(&mut self, cx: &mut Context, cluster: &Cluster) -> Next {
        let transaction = self.transaction.as_ref().expect("only transactions make attempts");
        (self.parts, self.replies, self.holds) = Default::default();
        self.renewal = cx.now() + HOLD_RENEWAL_MILLIS * MILLI;
        match self.plan(cluster, &transaction.first_part()) {
            Some(plan) => Coordinator::begin(TransactionId(cx.rng.transactions.u128(..)), plan, transaction.manner),
            None => Next::End(Verdict::Retry(transaction.manner), Vec::new()),
        }
    }

    /// None if its node lacks a route.
    fn plan(&self, cluster: &Cluster, part: &Call) -> Option<Plan> {
        let slots_of = |slot: u16| self.origin.route(cluster, slot).map(|route| route.slots);
        let mut slot = 0;
        while slot < SLOT_COUNT {
            slot = slots_of(slot)?.last() + 1;
        }
        Some(Plan::of(part, |slot| slots_of(slot).expect("each slot has a route")).expect("it may span shards"))
    }

    /// Goes on up to the next round.
    fn follow(&mut self, cx: &mut Context, cluster: &Cluster, mut next: Next) -> Option<Verdict> {
        let (coordinator, requests, verdict) = loop {
            match next {
                Next::Held(coordinator, replies) => next = self.go_on(cluster, *coordinator, replies),
                Next::Ask(coordinator, requests) => break (Some(coordinator), requests, None),
                Next::End(verdict, requests) => break (None, requests, Some(verdict)),
            }
        };
        let may_fail = self.may_fail;
        let fails = |cx: &mut Context| may_fail && cx.rng.transactions.u32(..MISHAPS) == 0;
        // Of the requests that were to go out together, any may have left.
        if requests.iter().any(|_| fails(cx)) {
            let left: Vec<&Request> = requests.iter().filter(|_| cx.rng.transactions.bool()).collect();
            left.into_iter().for_each(|request| drop(self.send(cx, cluster, request)));
            return verdict.or(Some(Verdict::Unknown));
        }
        let round: Vec<Sent> = requests.iter().map(|request| self.send(cx, cluster, request)).collect();
        let Some(verdict) = verdict else {
            self.has_stalled = fails(cx) || fails(cx);
            self.asleep_until = if self.has_stalled { cx.now() + cx.rng.transactions.u64(..2_000 * MILLI) } else { 0 };
            requests.into_iter().for_each(|request| self.note(cx, cluster, request));
            (self.coordinator, self.round) = (coordinator, round);
            return None;
        };
        let Some(transaction) = &mut self.transaction else { return Some(verdict) };
        match verdict {
            Verdict::Retry(manner) => transaction.manner = manner,
            Verdict::Aborted(Reply::Error(error)) if error == CLOCK_BEHIND => {}
            verdict => return Some(verdict),
        }
        self.parts.last().into_iter().for_each(|part| _ = transaction.declare(part));
        self.asleep_until = cx.now() + cx.rng.transactions.u64(..20 * MILLI);
        (cx.now() >= self.deadline).then_some(Verdict::Retry(transaction.manner))
    }

    /// Remembers what may follow from a request that was sent.
    fn note(&mut self, cx: &mut Context, cluster: &Cluster, request: Request) {
        match &request.step {
            Step::Hold { .. } => self.holds.push(request),
            Step::Decide { slots, .. } if self.may_fail && cx.rng.transactions.bool() => {
                let (node, orphan) = (self.origin.node, Orphan::Intent(request.id, request.slot));
                let route = slots.first().and_then(|slot| self.origin.route(cluster, *slot));
                self.early_recovery = route.map(|route| (node, Recovery { table: route.table, slots: route.slots, orphan }));
            }
            _ => {}
        }
    }

    /// What follows once a part is held.
    fn go_on(&mut self, cluster: &Cluster, coordinator: Coordinator, replies: Vec<Reply>) -> Next {
        let transaction = self.transaction.as_ref().expect("a recovery holds nothing");
        if !transaction.is_call_by_call() {
            return coordinator.commit(transaction.reply_of(replies));
        }
        self.replies.push(replies);
        let (mut known, mut asked) = (self.replies[1..].iter().cloned(), None);
        let (hlc, facts) = (Hlc::from_millis(EPOCH_MILLIS), Facts { level: FeatureLevel::NEWEST, ..Facts::default() });
        let ended = cross_shard::run(transaction, hlc, facts, &|_| Ok(()), &mut |part| {
            asked = Some(part);
            known.next()
        });
        match (ended, asked) {
            (Ended::Ready(reply, _), _) => coordinator.commit(reply),
            (Ended::Failed(error), _) => coordinator.fail(error),
            (Ended::Stopped, Some(part)) if let Some(plan) = self.plan(cluster, &part) => {
                self.parts.push(part);
                coordinator.go_on(plan)
            }
            (Ended::Stopped | Ended::NeedsMemory, _) => coordinator.abort(Verdict::Retry(transaction.manner)),
        }
    }

    /// Whoever drops the result waits for no answer.
    fn send(&self, cx: &mut Context, cluster: &Cluster, request: &Request) -> Sent {
        let call = request.to_call();
        let Run::Step(kind) = call.spec.run else { unreachable!("a request is a step") };
        let attempts = Attempts::of_step(kind, || self.origin.request_id(cx, cluster));
        Sent::new(cx, cluster, self.origin, (request.slot, call), attempts, if kind.is_hold() { 0 } else { PATIENCE })
    }
}

//! Drives the [coordinator](strata_kv::connection::cross_shard) of a transaction across shards: it sends each round's requests to the leaders,
//! renews the holds meanwhile, and begins further attempts until the deadline.

mod recovery;
mod thread;

use super::{
    REPLACED, Router, command_deadline, hold,
    replies::{to_reply, unknown},
};
use crate::{
    host::{Command, NotDone, Outcome, ReplyRoom},
    memory::Reservation,
    pipeline::retry::Attempts,
    shell::runtime::{deadline, threads::Token},
};
use futures_util::future::join_all;
use std::{
    pin::pin,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    time::Duration,
};
use strata_kv::{
    Reply,
    command::{Call, Run},
    connection::{
        cross_shard::{self, Answer, CLOCK_BEHIND, Coordinator, Ended, Next, Plan, Request, Transaction, Verdict},
        session::Port,
    },
    format::intent::TransactionId,
    limits::{HOLD_MILLIS, HOLD_RENEWAL_MILLIS},
    protocol::publication::Publication,
};
pub(super) use thread::Threads;
use tokio::time::{Instant, timeout_at};
use tracing::Span;

const RENEWAL: Duration = Duration::from_millis(HOLD_RENEWAL_MILLIS);

/// How long an attempt that holds keys waits for a thread, or for the memory of a reply.
pub(super) const PATIENCE: Duration = Duration::from_millis(HOLD_MILLIS);

/// The transactions across shards that a node has coordinated.
#[derive(Debug, Default)]
pub struct TransactionCounts {
    /// Those that have committed, with or without writes.
    pub committed: AtomicU64,
    /// Those that have ended without effect: by WATCH, an error or their deadline.
    pub aborted: AtomicU64,
    /// Those whose client was told that the outcome is unknown.
    pub unknown: AtomicU64,
    /// Attempts beyond the first.
    pub retries: AtomicU64,
    /// Recoveries that it has begun for other coordinators.
    pub recoveries: AtomicU64,
}

/// One attempt, or one recovery.
struct Attempt<'a> {
    router: &'a Router,
    /// When the holds are renewed next.
    renewal: Instant,
    /// Why a request was last refused.
    refusal: Option<NotDone>,
    /// Whether others have held a key. The next attempt waits for it in line, so it needs no pause.
    has_conflict: bool,
    /// What its scripts publish if it commits.
    told: Vec<Publication>,
    /// That of its reply, if a thread has made it.
    _memory: Option<Reservation>,
}

impl Router {
    /// Runs a call as a transaction across shards.
    pub(super) async fn route_across(&self, call: Call) -> Reply {
        let counts = &self.node.counters.transactions;
        let (reply, count) = match self.transact(call).await {
            Verdict::Committed(reply) => (reply, &counts.committed),
            Verdict::Aborted(reply) => (reply, &counts.aborted),
            Verdict::Unknown | Verdict::Retry(_) if self.table(&self.routes()).is_none() => (REPLACED, &counts.aborted),
            Verdict::Unknown | Verdict::Retry(_) => {
                (unknown("a shard did not confirm the transaction in time; it takes effect in all shards or in none"), &counts.unknown)
            }
        };
        count.fetch_add(1, Relaxed);
        reply
    }

    /// Makes attempts until one has a verdict for the client.
    async fn transact(&self, call: Call) -> Verdict {
        let mut transaction = match Transaction::new(call, self.node.now_ms()) {
            Ok(transaction) => transaction,
            Err(error) => return Verdict::Aborted(Reply::Error(error)),
        };
        let (deadline, mut routes) = (command_deadline(), self.host.routes.clone());
        loop {
            routes.mark_unchanged();
            let mut attempt = Attempt::new(self);
            let overdue = match attempt.run(&mut transaction, deadline).await {
                Verdict::Retry(manner) => {
                    transaction.manner = manner;
                    let why = attempt.refusal.unwrap_or(if attempt.has_conflict { NotDone::Held } else { NotDone::Busy });
                    to_reply(Port::Plain, Outcome::NotDone(why))
                }
                Verdict::Aborted(Reply::Error(error)) if error == CLOCK_BEHIND => Reply::Error(error),
                Verdict::Committed(reply) => {
                    attempt.told.into_iter().for_each(|told| _ = self.node.clients.publish(self.table_name(), told));
                    return Verdict::Committed(reply);
                }
                verdict => return verdict,
            };
            if deadline::has_come(deadline) {
                return Verdict::Aborted(overdue);
            }
            if attempt.refusal.is_some() || !attempt.has_conflict {
                hold(&mut routes, deadline).await;
            }
            self.release_replies();
            self.node.counters.transactions.retries.fetch_add(1, Relaxed);
        }
    }

    /// Cuts a part of a transaction by the shards of now. The error is the client's reply.
    async fn plan(&self, part: &Call, deadline: Instant) -> Result<Plan, Reply> {
        let planned = self.await_table(Port::Plain, deadline, |table| {
            table.covering(strata_base::SlotRange::ALL)?;
            Some(Plan::of(part, |slot| table.by_slot(slot).expect("the routes cover all slots").slots))
        });
        planned.await?.map_err(Reply::Error)
    }

    /// Sends a request until it has an outcome. A Hold is sent once, since its attempt should not keep other keys while it looks for a leader.
    async fn ask(&self, request: &Request) -> Outcome {
        let call = request.to_call();
        let Run::Step(kind) = call.spec.run else { unreachable!("a request is a step") };
        let deadline = if kind.is_hold() { deadline::after(Duration::ZERO) } else { command_deadline() };
        let mut attempts = Attempts::of_step(kind, || self.next_batch(&self.routes()));
        self.try_slot(Port::Plain, (&call, &mut attempts), request.slot, deadline).await.1
    }

    /// Sends requests once, and waits for no answer.
    fn tell(&self, requests: Vec<Request>) {
        let routes = self.routes();
        for request in requests {
            let Some(route) = self.table(&routes).and_then(|table| table.by_slot(request.slot)) else { continue };
            let (shard, slots, call, room) = (route.shard, Some(route.slots), request.to_call().into(), ReplyRoom::default());
            let (token, _) = Token::channel(&Span::none());
            let commands = vec![Command { shard, slots, call, tag: None, is_beside_queue: false, grant: None, room, token }];
            match route.leader {
                Some(leader) if leader == self.host.store => self.host.submit(commands),
                Some(leader) => self.peers.forward(self.client_id, leader, commands),
                None => {}
            }
        }
    }
}

impl<'a> Attempt<'a> {
    fn new(router: &'a Router) -> Attempt<'a> {
        Attempt { router, renewal: deadline::after(RENEWAL), refusal: None, has_conflict: false, told: Vec::new(), _memory: None }
    }

    async fn run(&mut self, transaction: &mut Transaction, deadline: Instant) -> Verdict {
        let plan = match self.router.plan(&transaction.first_part(), deadline).await {
            Ok(plan) => plan,
            Err(refusal) => return Verdict::Aborted(refusal),
        };
        let begun = Coordinator::begin(TransactionId(self.router.threads.draw()), plan, transaction.manner);
        let next = match self.follow(begun).await {
            Err(verdict) => return verdict,
            Ok((coordinator, _)) if transaction.is_call_by_call() => self.call_by_call(coordinator, transaction).await,
            Ok((coordinator, replies)) => coordinator.commit(transaction.reply_of(replies)),
        };
        self.finish(next).await
    }

    /// Has the shards evaluate what the transaction's thread asks for. Returns how the attempt goes on after its last call.
    async fn call_by_call(&mut self, mut coordinator: Box<Coordinator>, transaction: &mut Transaction) -> Next {
        // Only now, or those who wait for one busy key would have all threads. Whoever has one waits for no key.
        let router = self.router;
        let Some(turn) = self.renewing(&coordinator, router.threads.turn(deadline::after(PATIENCE))).await else {
            return coordinator.abort(Verdict::Retry(transaction.manner));
        };
        let (mut running, deadline) = (turn.run(router, transaction.clone(), coordinator.hlc()), command_deadline());
        loop {
            let part = match self.renewing(&coordinator, running.next()).await {
                Ok(part) => part,
                Err((Ended::Ready(reply, told), memory)) => {
                    (self.told, self._memory) = (told, memory);
                    return coordinator.commit(reply);
                }
                Err((Ended::Failed(error), _)) => return coordinator.fail(error),
                Err((Ended::NeedsMemory | Ended::Stopped, _)) => {
                    transaction.needs_large_memory = true;
                    return coordinator.abort(Verdict::Retry(transaction.manner));
                }
            };
            let plan = match self.router.plan(&part, deadline).await {
                _ if deadline::has_come(deadline) => return coordinator.abort(Verdict::Aborted(Reply::Error(thread::TOO_SLOW))),
                Ok(plan) => plan,
                Err(refusal) => return coordinator.abort(Verdict::Aborted(refusal)),
            };
            match self.follow(coordinator.go_on(plan)).await {
                Ok((going_on, replies)) => {
                    coordinator = going_on;
                    running.answer(replies);
                    self.router.release_replies();
                }
                Err(verdict) => {
                    // With no new key, the next attempt would not wait for what has stopped this one.
                    self.has_conflict &= transaction.declare(&part);
                    return Next::End(verdict, Vec::new());
                }
            }
        }
    }

    /// Goes through rounds until the keys are held, or the attempt has ended.
    async fn follow(&mut self, mut next: Next) -> Result<(Box<Coordinator>, Vec<Reply>), Verdict> {
        let router = self.router;
        loop {
            next = match next {
                Next::Ask(coordinator, requests) => {
                    let outcomes = self.renewing(&coordinator, join_all(requests.iter().map(|request| router.ask(request)))).await;
                    coordinator.hear(outcomes.into_iter().map(|outcome| self.note(outcome)).collect())
                }
                Next::Held(coordinator, replies) => return Ok((coordinator, replies)),
                Next::End(verdict, requests) => {
                    router.tell(requests);
                    return Err(verdict);
                }
            };
        }
    }

    /// Goes through the rounds behind the last Hold.
    async fn finish(&mut self, next: Next) -> Verdict {
        self.follow(next).await.expect_err("only a Hold leaves an attempt open")
    }

    fn note(&mut self, outcome: Outcome) -> cross_shard::Outcome {
        if let Outcome::NotDone(why) = outcome {
            self.refusal = Some(why);
        }
        let outcome = outcome.of_step();
        self.has_conflict |= outcome == cross_shard::Outcome::Answer(Answer::Conflict);
        outcome
    }

    /// Awaits something, and keeps the holds alive meanwhile.
    async fn renewing<R>(&mut self, coordinator: &Coordinator, awaited: impl Future<Output = R>) -> R {
        let mut awaited = pin!(awaited);
        loop {
            // Rounds that are over at once must not keep the renewals from their turn.
            if deadline::has_come(self.renewal) {
                self.router.tell(coordinator.renewals());
                self.renewal = deadline::after(RENEWAL);
            }
            if let Ok(result) = timeout_at(self.renewal, &mut awaited).await {
                return result;
            }
        }
    }
}

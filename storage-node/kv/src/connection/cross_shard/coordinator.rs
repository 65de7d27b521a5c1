//! The coordinator of one attempt, as a pure machine. It goes in rounds: it names requests, and hears all their outcomes together.

use super::{Answer, Plan, Request, Step};
use crate::{
    ErrorReply, Reply,
    command::Call,
    format::intent::{Commit, TransactionId},
    view::holds::{Orphan, Permit},
};
use std::{collections::BTreeSet, sync::Arc};
use strata_base::{
    Hlc, SlotRange,
    planted::{Mistake, planted},
};

/// How an attempt takes its first keys. Later attempts of a transaction never go back to an earlier manner.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Manner {
    /// From all shards in parallel, without waiting.
    AtOnce,
    /// Shard by shard, waiting in line.
    InOrder,
    /// Likewise, and even a transaction that only reads lets no reader pass. So keys that expire cannot make it begin again.
    Exclusive,
}

/// What became of a request, after all retries.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// The leader has answered.
    Answer(Answer),
    /// The leader has refused it, and it had no effect.
    Error(ErrorReply),
    /// It certainly had no effect, and never will.
    NotDone,
    /// It may have had an effect, or may have one later.
    Unknown,
}

/// How an attempt has ended.
#[derive(Clone, Debug, PartialEq)]
pub enum Verdict {
    /// It has committed in all shards, with this reply.
    Committed(Reply),
    /// Nothing was changed, and the client gets this reply.
    Aborted(Reply),
    /// Nothing was changed. The next attempt needs a new id, and a plan by the routes of that time.
    Retry(Manner),
    /// It may have committed. Either way it does so in all shards or in none.
    Unknown,
}

/// What the driver of a coordinator does next.
#[derive(Debug)]
pub enum Next {
    /// Sends the requests, and lets the coordinator [hear](Coordinator::hear) their outcomes.
    Ask(Box<Coordinator>, Vec<Request>),
    /// The calls of the last plan have these replies. The coordinator may [go on](Coordinator::go_on), [commit](Coordinator::commit) or
    /// [abort](Coordinator::abort).
    Held(Box<Coordinator>, Vec<Reply>),
    /// Sends the requests, and need not wait for them: recovery makes up for lost ones.
    End(Verdict, Vec<Request>),
}

/// One attempt of a transaction, or the rest of one that its coordinator has left.
#[derive(Debug)]
pub struct Coordinator {
    id: TransactionId,
    manner: Manner,
    /// Whether readers may pass its holds.
    is_shared: bool,
    /// The shards that have granted a hold.
    held: Vec<Held>,
    /// The highest HLC of all answers so far.
    hlc: Hlc,
    phase: Phase,
}

#[derive(Debug)]
struct Held {
    slot: u16,
    permit: Permit,
    has_effects: bool,
    is_standby: bool,
}

/// The round that is under way. From Prepare on it carries the reply.
#[derive(Debug)]
enum Phase {
    /// With the replies of the plan's first parts.
    Hold {
        plan: Plan,
        replies: Vec<Vec<Reply>>,
        waits: bool,
    },
    /// The driver has its turn.
    Open,
    Fail(ErrorReply),
    Prepare(Reply),
    Decide(Reply),
    /// With the slot of the commit row, if this coordinator knows that no other intent is left.
    Resolve(Reply, Option<u16>),
    /// With a slot of the orphan's own shard.
    Inquire(Orphan, u16),
}

impl Coordinator {
    /// Begins an attempt.
    pub fn begin(id: TransactionId, plan: Plan, manner: Manner) -> Next {
        let is_shared = plan.is_read_only && manner < Manner::Exclusive;
        let coordinator = Coordinator { id, manner, is_shared, held: Vec::new(), hlc: Hlc::ZERO, phase: Phase::Open };
        coordinator.hold(plan, Vec::new(), manner > Manner::AtOnce)
    }

    /// Finishes the transaction of a row in the shard with these slots. Its verdict is for nobody.
    ///
    /// A commit row is asked for like any other, since its entry may not be committed yet.
    pub fn recover(orphan: Orphan, slots: SlotRange) -> Next {
        let (id, anchor) = match orphan {
            Orphan::Intent(id, anchor) => (id, anchor),
            Orphan::Commit(Commit { id, .. }) => (id, slots.first()),
        };
        let phase = Phase::Inquire(orphan, slots.first());
        let coordinator = Coordinator { id, manner: Manner::AtOnce, is_shared: false, held: Vec::new(), hlc: Hlc::ZERO, phase };
        let inquiry = coordinator.ordered(anchor, Step::Inquire);
        Next::Ask(Box::new(coordinator), vec![inquiry])
    }

    /// The requests that keep its holds alive. The driver sends them every [`limits::HOLD_RENEWAL_MILLIS`](crate::limits::HOLD_RENEWAL_MILLIS).
    pub fn renewals(&self) -> Vec<Request> {
        let asked = match &self.phase {
            // The answer to a Hold may wait for a slow log, and the round for its last answer.
            Phase::Hold { plan, replies, waits } => next_parts(plan, replies.len(), *waits),
            Phase::Resolve(..) | Phase::Inquire(..) => return Vec::new(),
            _ => &[],
        };
        let slots: BTreeSet<u16> = self.held.iter().map(|held| held.slot).chain(asked.iter().map(|(slot, _)| *slot)).collect();
        slots.into_iter().map(|slot| self.unordered(slot, Step::Renew)).collect()
    }

    /// The highest HLC that any shard has answered with.
    pub fn hlc(&self) -> Hlc {
        self.hlc
    }

    /// Has further calls evaluated behind the earlier ones. It holds keys out of order now, so it waits for nobody.
    pub fn go_on(self, plan: Plan) -> Next {
        self.hold(plan, Vec::new(), false)
    }

    /// Commits all calls so far. A shard that would have to move its HLC too far refuses to prepare, while it still may.
    pub fn commit(self, reply: Reply) -> Next {
        let anchor = self.anchor().map(|held| held.slot);
        // Amid a switchover, some shards take writes while others refuse them, or still lack those of the old primary.
        if anchor.is_some() && self.held.iter().any(|held| held.is_standby) {
            return self.abort(Verdict::Aborted(Reply::Error(ErrorReply::STANDBY)));
        }
        let request = |&Held { slot, permit, has_effects, .. }: &Held| match anchor {
            Some(anchor) if has_effects => self.ordered(slot, Step::Prepare { permit, anchor }),
            _ => self.unordered(slot, Step::Release { permit }),
        };
        let requests = self.held.iter().filter(|held| Some(held.slot) != anchor).map(request).collect();
        self.ask(Phase::Prepare(reply), requests)
    }

    /// Ends the attempt without effect.
    pub fn abort(&self, verdict: Verdict) -> Next {
        self.abort_with(verdict, Vec::new())
    }

    /// Gives up all effects, and replies with an error that follows from what was read. Those reads count only if no hold was lost.
    pub fn fail(self, error: ErrorReply) -> Next {
        let requests = self.held.iter().map(|held| self.unordered(held.slot, Step::Release { permit: held.permit })).collect();
        self.ask(Phase::Fail(error), requests)
    }

    /// Takes the outcomes of the last round, in the order of its requests.
    pub fn hear(mut self, outcomes: Vec<Outcome>) -> Next {
        for outcome in &outcomes {
            if let Outcome::Answer(Answer::Done(hlc) | Answer::Held { hlc, .. }) = outcome {
                self.hlc = self.hlc.max(*hlc);
            }
        }
        let is_done = outcomes.iter().all(|outcome| matches!(outcome, Outcome::Answer(Answer::Done(_))));
        match std::mem::replace(&mut self.phase, Phase::Open) {
            Phase::Hold { plan, replies, waits } => self.on_held(plan, replies, waits, outcomes),
            Phase::Open => unreachable!("outcomes follow only requests"),
            Phase::Fail(error) if is_done => Next::End(Verdict::Aborted(Reply::Error(error)), Vec::new()),
            Phase::Prepare(reply) if is_done => self.decide(reply),
            // The decision may still arrive, so only the anchor can tell.
            Phase::Decide(_) if outcomes == [Outcome::Unknown] => Next::End(Verdict::Unknown, Vec::new()),
            Phase::Decide(reply) if is_done => {
                let (slots, anchor) = (self.intents(), self.anchor().map(|held| held.slot));
                match self.resolve(reply, &slots, anchor) {
                    Next::Ask(next, requests) if planted(Mistake::ReplyBeforeResolve) => next.reply_early(requests),
                    next => next,
                }
            }
            Phase::Fail(_) | Phase::Prepare(_) | Phase::Decide(_) => self.abort(self.verdict_after(&outcomes)),
            Phase::Resolve(reply, anchor) if is_done => {
                Next::End(Verdict::Committed(reply), anchor.map(|slot| self.ordered(slot, Step::Forget)).into_iter().collect())
            }
            // It has committed. But a reply would promise that every shard's own log has the write.
            Phase::Resolve(..) => Next::End(Verdict::Unknown, Vec::new()),
            Phase::Inquire(Orphan::Intent(..), own) if is_done => self.resolve(Reply::OK, &[own], None),
            Phase::Inquire(Orphan::Commit(commit), own) if is_done => self.resolve(Reply::OK, &commit.slots, Some(own)),
            Phase::Inquire(Orphan::Intent(..), own) if outcomes == [Outcome::Answer(Answer::Aborted)] => {
                self.abort_with(Verdict::Unknown, vec![own])
            }
            Phase::Inquire(..) => Next::End(Verdict::Unknown, Vec::new()),
        }
    }

    fn on_held(mut self, plan: Plan, mut replies: Vec<Vec<Reply>>, waits: bool, outcomes: Vec<Outcome>) -> Next {
        let (mut failures, mut uncertain) = (Vec::new(), Vec::new());
        for (&(slot, _), outcome) in plan.parts[replies.len()..].iter().zip(outcomes) {
            self.held.retain(|held| held.slot != slot);
            match outcome {
                Outcome::Answer(Answer::Held { permit, has_effects, is_standby, replies: of_part, .. }) => {
                    self.held.push(Held { slot, permit, has_effects, is_standby });
                    replies.push(of_part);
                }
                failure => {
                    // Whatever it says, another copy of the request may have got the hold.
                    uncertain.push(slot);
                    failures.push(failure);
                }
            }
        }
        if failures.is_empty() { self.hold(plan, replies, waits) } else { self.abort_with(self.verdict_after(&failures), uncertain) }
    }

    /// Asks the parts of a plan that have no replies yet.
    fn hold(self, plan: Plan, replies: Vec<Vec<Reply>>, waits: bool) -> Next {
        if replies.len() == plan.parts.len() {
            return match plan.merge(replies) {
                Ok(replies) => Next::Held(Box::new(self), replies),
                Err(error) => self.fail(error),
            };
        }
        let next = next_parts(&plan, replies.len(), waits).iter();
        let permit = |slot: u16| self.held.iter().find(|held| held.slot == slot).map(|held| held.permit);
        let step = |slot: u16, call: &Arc<Call>| Step::Hold { call: call.clone(), is_shared: self.is_shared, waits, permit: permit(slot) };
        let requests = next.map(|(slot, call)| self.unordered(*slot, step(*slot, call))).collect();
        self.ask(Phase::Hold { plan, replies, waits }, requests)
    }

    fn decide(self, reply: Reply) -> Next {
        let Some(anchor) = self.anchor() else { return Next::End(Verdict::Committed(reply), Vec::new()) };
        let request = self.ordered(anchor.slot, Step::Decide { permit: anchor.permit, slots: self.intents() });
        self.ask(Phase::Decide(reply), vec![request])
    }

    fn resolve(self, reply: Reply, slots: &[u16], anchor: Option<u16>) -> Next {
        let mut requests: Vec<Request> = slots.iter().map(|slot| self.ordered(*slot, Step::Resolve)).collect();
        requests.extend(anchor.filter(|_| planted(Mistake::EarlyForget)).map(|slot| self.ordered(slot, Step::Forget)));
        self.ask(Phase::Resolve(reply, anchor.filter(|_| !slots.is_empty())), requests)
    }

    /// See [`Mistake::ReplyBeforeResolve`].
    fn reply_early(self, requests: Vec<Request>) -> Next {
        Next::End(if let Phase::Resolve(reply, _) = self.phase { Verdict::Committed(reply) } else { Verdict::Unknown }, requests)
    }

    /// Releases what is held, and what may be held in these other shards.
    fn abort_with(&self, verdict: Verdict, others: Vec<u16>) -> Next {
        Next::End(verdict, self.held.iter().map(|held| held.slot).chain(others).map(|slot| self.unordered(slot, Step::Abort)).collect())
    }

    /// The verdict of an attempt that was not decided.
    fn verdict_after(&self, outcomes: &[Outcome]) -> Verdict {
        let has = |answer: Answer| outcomes.contains(&Outcome::Answer(answer));
        match outcomes.iter().find_map(|outcome| if let Outcome::Error(error) = outcome { Some(error) } else { None }) {
            Some(error) => Verdict::Aborted(Reply::Error(error.clone())),
            None if has(Answer::WatchFailed) => Verdict::Aborted(Reply::NullArray),
            None if has(Answer::Lost) => Verdict::Retry(Manner::Exclusive),
            None => Verdict::Retry(self.manner.max(Manner::InOrder)),
        }
    }

    fn anchor(&self) -> Option<&Held> {
        self.held.iter().find(|held| held.has_effects)
    }

    fn intents(&self) -> Vec<u16> {
        self.held.iter().filter(|held| held.has_effects).skip(1).map(|held| held.slot).collect()
    }

    /// A round without requests is over at once.
    fn ask(mut self, phase: Phase, requests: Vec<Request>) -> Next {
        self.phase = phase;
        if requests.is_empty() { self.hear(Vec::new()) } else { Next::Ask(Box::new(self), requests) }
    }

    /// A request whose entry must follow all that this coordinator has heard of.
    fn ordered(&self, slot: u16, step: Step) -> Request {
        Request { id: self.id, slot, after: self.hlc, step }
    }

    /// A request that may take any HLC.
    fn unordered(&self, slot: u16, step: Step) -> Request {
        Request { id: self.id, slot, after: Hlc::ZERO, step }
    }
}

/// The parts that one round asks for, once so many have their replies.
fn next_parts(plan: &Plan, answered: usize, waits: bool) -> &[(u16, Arc<Call>)] {
    &plan.parts[answered..if waits { answered + 1 } else { plan.parts.len() }]
}

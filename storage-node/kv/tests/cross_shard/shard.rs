//! A shard of the model: a committed log with its tablet, and a leader that evaluates ahead of it.

use bytes::Bytes;
use fastrand::Rng;
use std::{collections::VecDeque, sync::Arc};
use strata_base::{FeatureLevel, Hlc, SlotRange};
use strata_kv::{
    Effect, Facts, Failure, Overlay, ReadError, Reply, RequestId, Round, View,
    command::Call,
    connection::cross_shard::{self, Answer, Claim, Outcome, Place, Request, Step, Waiters},
    format::{entry::Entry, record},
    testing::MapStore,
    view::holds::{Holds, Orphan},
};

pub const COUNT: usize = 3;

/// A rule that the leaders break.
#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Mutant {
    ServesBeforeIntentsLoad,
    ReadsIgnoreHolds,
    HoldWithoutTick,
    InquiryWithoutBarrier,
    ReleaseWithoutBarrier,
    PrepareAnsweredOnReceipt,
    DecideAnsweredOnReceipt,
    RefusalWithoutBarrier,
    DecideWithoutMark,
    ResolveAnsweredOnReceipt,
    CommandHlcForEntryHlc,
}

impl Mutant {
    pub const ALL: [Mutant; 11] = [
        Mutant::ServesBeforeIntentsLoad,
        Mutant::ReadsIgnoreHolds,
        Mutant::HoldWithoutTick,
        Mutant::InquiryWithoutBarrier,
        Mutant::ReleaseWithoutBarrier,
        Mutant::PrepareAnsweredOnReceipt,
        Mutant::DecideAnsweredOnReceipt,
        Mutant::RefusalWithoutBarrier,
        Mutant::DecideWithoutMark,
        Mutant::ResolveAnsweredOnReceipt,
        Mutant::CommandHlcForEntryHlc,
    ];
}

#[derive(Clone, Debug)]
pub enum Body {
    Request(Request),
    Plain(Arc<Call>),
}

/// A round of a driver, and a request's place in it.
pub type Address = (u64, usize);

#[derive(Clone, Debug)]
pub struct Message {
    pub body: Body,
    pub sender: Option<Address>,
}

#[derive(Clone, Debug)]
pub enum Heard {
    Outcome(Outcome),
    Plain(Reply),
}

type Replies = Vec<(Option<Address>, Heard)>;

/// Evaluated commands whose replies wait for the log. Without effects it stands for a read barrier.
#[derive(Default)]
struct Proposal {
    round: Round,
    entry: Entry,
    replies: Replies,
    /// The keys of the holds whose effects it has.
    released: Vec<Bytes>,
}

pub struct Shard {
    pub slots: SlotRange,
    pub tablet: MapStore,
    pub log: Vec<Entry>,
    pub holds: Holds,
    pub outbox: Replies,
    /// How far the leader's clock is ahead.
    skew_ms: u64,
    mutant: Option<Mutant>,
    hlc: Hlc,
    overlay: Overlay,
    waiters: Waiters<Message>,
    open: Proposal,
    proposed: VecDeque<Proposal>,
}

impl Shard {
    /// A new leader of a log.
    pub fn new(slots: SlotRange, log: Vec<Entry>, skew_ms: u64, mutant: Option<Mutant>) -> Shard {
        let (mut tablet, mut overlay) = (MapStore::default(), Overlay::default());
        log.iter().flat_map(|entry| &entry.effects).for_each(|effect| tablet.apply(effect));
        let holds = if mutant == Some(Mutant::ServesBeforeIntentsLoad) { Holds::default() } else { Holds::load(&tablet).expect("a map") };
        let (hlc, open) =
            (log.last().map_or(Hlc::ZERO, |entry| entry.hlc), Proposal { round: overlay.begin_round(), ..Proposal::default() });
        let (outbox, waiters, proposed) = Default::default();
        Shard { slots, tablet, log, holds, outbox, skew_ms, mutant, hlc, overlay, waiters, open, proposed }
    }

    /// Another leader takes over, with so many of the proposed entries. Returns the old one, which may not know.
    pub fn depose(&mut self, surviving: usize, skew_ms: u64) -> Shard {
        let survivors = self.proposed.iter().take(surviving).map(|proposal| proposal.entry.clone());
        let log = self.log.iter().cloned().chain(survivors.filter(|entry| !entry.effects.is_empty())).collect();
        std::mem::replace(self, Shard::new(self.slots, log, skew_ms, self.mutant))
    }

    pub fn receive(&mut self, message: Message, now_ms: u64, rng: &mut Rng) {
        let place = call_of(&message.body).map(|(call, _)| self.waiters.place_of(call)).unwrap_or_default();
        self.evaluate(message, place, now_ms, rng);
        self.wake(now_ms, rng);
    }

    /// A leader that knows that it leads answers a read of one key from its tablet, unless a transaction keeps the key from readers.
    pub fn read_by_lease(&self, message: &Message) -> Option<Reply> {
        let Body::Plain(call) = &message.body else { return None };
        let key = record::meta_key(&call.arguments[1]);
        let is_held =
            self.holds.blocks(&key, true) || self.proposed.iter().chain([&self.open]).any(|proposal| proposal.released.contains(&key));
        let is_clear = !is_held || self.mutant == Some(Mutant::ReadsIgnoreHolds);
        (is_clear && !call.spec.is_write()).then(|| call.evaluate(&mut View::new(&self.tablet, &mut Overlay::default(), self.hlc)))
    }

    /// Ends what has waited too long, and returns the rows that need a recovery.
    pub fn tick(&mut self, now_ms: u64, rng: &mut Rng) -> Vec<Orphan> {
        self.holds.lapse(now_ms).iter().for_each(|held| self.waiters.note_released(&held.keys));
        let overdue = self.waiters.take_overdue(now_ms);
        self.outbox.extend(overdue.into_iter().map(|message| (message.sender, Heard::Outcome(Outcome::NotDone))));
        self.wake(now_ms, rng);
        self.holds.orphans(now_ms)
    }

    /// Ends the round. Returns whether there was one.
    pub fn propose(&mut self) -> bool {
        if self.open.replies.is_empty() && self.open.entry.effects.is_empty() {
            return false;
        }
        self.open.entry.hlc = self.hlc;
        let next = Proposal { round: self.overlay.begin_round(), ..Proposal::default() };
        self.proposed.push_back(std::mem::replace(&mut self.open, next));
        true
    }

    /// A quorum has the oldest proposal. Returns whether there was one.
    pub fn commit(&mut self) -> bool {
        let Some(Proposal { round, entry, replies, .. }) = self.proposed.pop_front() else { return false };
        entry.effects.iter().for_each(|effect| self.tablet.apply(effect));
        self.overlay.applied(round);
        self.log.extend((!entry.effects.is_empty()).then_some(entry));
        let applied = self.log.last().filter(|_| self.mutant != Some(Mutant::CommandHlcForEntryHlc)).map_or(Hlc::ZERO, |entry| entry.hlc);
        self.outbox.extend(replies.into_iter().map(|(sender, heard)| match heard {
            Heard::Outcome(Outcome::Answer(answer)) => {
                (sender, Heard::Outcome(Outcome::of(cross_shard::stamped(answer.into_reply(), applied))))
            }
            heard => (sender, heard),
        }));
        true
    }

    pub fn has_proposals(&self) -> bool {
        !self.proposed.is_empty() || !self.open.entry.effects.is_empty()
    }

    fn wake(&mut self, now_ms: u64, rng: &mut Rng) {
        while let Some((message, place)) = self.waiters.wake(&self.holds) {
            self.evaluate(message, place, now_ms, rng);
        }
    }

    fn evaluate(&mut self, message: Message, place: Place, now_ms: u64, rng: &mut Rng) {
        let claim = call_of(&message.body).map(|(call, is_shared)| Claim::of(call, is_shared));
        if let Body::Request(Request { step: Step::Hold { waits, .. }, .. }) = message.body
            && let Some(claim) = claim.clone().filter(|claim| self.waiters.is_behind(claim, place))
        {
            return match waits {
                true => self.waiters.park(message, claim, place, now_ms),
                false => self.outbox.push((message.sender, Heard::Outcome(Outcome::Answer(Answer::Conflict)))),
            };
        }
        let effects_before = self.open.entry.effects.len();
        match self.run(&message.body, now_ms, rng) {
            Ok(heard) if self.waits_for_log(&message.body, &heard, self.open.entry.effects.len() > effects_before) => {
                self.open.replies.push((message.sender, heard));
            }
            Ok(heard) => self.outbox.push((message.sender, heard)),
            Err(Failure::Read(ReadError::Held(key))) => self.waiters.park(message, claim.expect("only calls wait").and(key), place, now_ms),
            Err(failure) => panic!("{message:?} has failed: {failure}"),
        }
    }

    fn run(&mut self, body: &Body, now_ms: u64, rng: &mut Rng) -> Result<Heard, Failure> {
        let after = if let Body::Request(request) = body { request.after } else { Hlc::ZERO };
        let hlc = self.hlc.max(after).next(now_ms + self.skew_ms);
        let mark = mark_of(body).filter(|_| self.mutant != Some(Mutant::DecideWithoutMark));
        if mark.as_ref().is_some_and(|mark| self.has_effect(mark)) {
            return Ok(Heard::Outcome(Outcome::Answer(Answer::Done(Hlc::ZERO))));
        }
        let facts = Facts { slots: self.slots, random: rng.u64(..), level: FeatureLevel::NEWEST, ..Facts::default() };
        let view = View::with_facts(&self.tablet, &mut self.overlay, hlc, facts);
        let ignores_holds = self.mutant == Some(Mutant::ReadsIgnoreHolds) && matches!(body, Body::Plain(call) if !call.spec.is_write());
        let mut view = if ignores_holds { view } else { view.with_holds(&self.holds) };
        let heard = match body {
            Body::Request(request) => Heard::Outcome(Outcome::Answer(cross_shard::evaluate(request, &mut view)?)),
            Body::Plain(call) => Heard::Plain(call.try_evaluate(&mut view)?),
        };
        let evaluation = view.finish();
        self.hlc = evaluation.hlc;
        let has_effects = !evaluation.effects.is_empty();
        if has_effects || (evaluation.needs_tick && self.mutant != Some(Mutant::HoldWithoutTick)) {
            self.open.entry.effects.extend([Effect::Command { hlc }].into_iter().chain(evaluation.effects).chain(mark));
        }
        let released = evaluation.holds.and_then(|change| self.holds.apply(*change, now_ms).released);
        released.iter().for_each(|held| self.waiters.note_released(&held.keys));
        self.open.released.extend(released.iter().filter(|_| has_effects).flat_map(|held| held.keys.iter().cloned()));
        Ok(heard)
    }

    fn has_effect(&self, effect: &Effect) -> bool {
        let proposed = self.proposed.iter().chain([&self.open]).map(|proposal| &proposal.entry);
        self.log.iter().chain(proposed).any(|entry| entry.effects.contains(effect))
    }

    fn waits_for_log(&self, body: &Body, heard: &Heard, has_effects: bool) -> bool {
        let (Body::Request(request), Heard::Outcome(Outcome::Answer(answer))) = (body, heard) else { return true };
        let needs_quorum = cross_shard::needs_quorum(&answer.clone().into_reply());
        let skipping_mutant = match request.step {
            Step::Inquire => Mutant::InquiryWithoutBarrier,
            Step::Prepare { .. } if has_effects => Mutant::PrepareAnsweredOnReceipt,
            Step::Release { .. } => Mutant::ReleaseWithoutBarrier,
            Step::Decide { .. } if has_effects => Mutant::DecideAnsweredOnReceipt,
            Step::Decide { .. } if *answer == Answer::Aborted => Mutant::RefusalWithoutBarrier,
            Step::Resolve => Mutant::ResolveAnsweredOnReceipt,
            _ => return needs_quorum || has_effects,
        };
        needs_quorum && self.mutant != Some(skipping_mutant)
    }
}

/// The retry mark that a Decide leaves if it commits.
fn mark_of(body: &Body) -> Option<Effect> {
    let Body::Request(Request { id, step: Step::Decide { .. }, .. }) = body else { return None };
    Some(Effect::Mark { id: RequestId { connection: id.0 as u64, ..RequestId::default() }, reply: Default::default() })
}

/// The call of a message that may have to wait, and whether it only reads.
fn call_of(body: &Body) -> Option<(&Call, bool)> {
    match body {
        Body::Plain(call) => Some((call, !call.spec.is_write())),
        Body::Request(Request { step: Step::Hold { call, is_shared, .. }, .. }) => Some((call, *is_shared)),
        Body::Request(_) => None,
    }
}

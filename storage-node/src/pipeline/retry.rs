//! Exactly-once retries, as the client's node sees them. The leader's side is `host/shard/write/marks.rs`.
//!
//! A forwarded write carries a [`Tag`], and its entry a mark with the reply. So a write of unknown outcome can be sent again: a leader that has
//! its mark repeats the reply, and one that has none executes it.

use crate::host::{NotDone, Outcome};
use std::ops::ControlFlow;
use strata_base::planted::{Mistake, planted};
use strata_kv::{
    Reply, RequestId,
    command::Call,
    connection::{cross_shard::StepKind, long_replies},
    protocol::reply_codec,
};

/// What an attempt tells the leader of itself.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Tag {
    /// The same in all attempts.
    pub id: RequestId,
    /// Whether an earlier attempt may have been executed, or may still arrive.
    pub is_retry: bool,
}

/// The attempts of one command, one after the other.
#[derive(Clone, Copy, Debug)]
pub struct Attempts {
    id: Option<RequestId>,
    is_write: bool,
    /// Whether it may be executed twice.
    is_idempotent: bool,
    /// Whether the last one had a tag.
    is_tagged: bool,
    /// Whether one of them may have been executed. Only a reply, or the proof that it never will be, takes that back.
    is_uncertain: bool,
    /// Whether a later write of its pipeline may have been executed. Only the leader can then keep their order.
    may_be_overtaken: bool,
}

impl Attempts {
    /// Without an id, a write of unknown outcome is not repeated.
    pub fn new(id: Option<RequestId>, is_write: bool) -> Attempts {
        Attempts { id, is_write, is_idempotent: false, is_tagged: false, is_uncertain: false, may_be_overtaken: false }
    }

    /// For a step of a transaction across shards. Only a Decide needs an id. A Hold of unknown outcome ends its attempt.
    pub fn of_step(kind: StepKind, id: impl FnOnce() -> Option<RequestId>) -> Attempts {
        match kind {
            StepKind::Decide => Attempts::new(id(), true),
            _ => Attempts { is_idempotent: !kind.is_hold(), ..Attempts::new(None, false) },
        }
    }

    /// Begins the next attempt, and returns its tag. A write to the node's own shard needs none, since that replica learns the fate of its entry.
    pub fn begin(&mut self, is_forwarded: bool) -> Option<Tag> {
        let id = self.id.filter(|_| (is_forwarded && self.is_write) || self.is_uncertain || self.may_be_overtaken);
        self.is_tagged = id.is_some();
        id.map(|id| Tag { id, is_retry: self.is_uncertain })
    }

    /// Whether the last attempt may be given up for another one.
    pub fn is_repeatable(&self) -> bool {
        self.is_tagged || !self.is_write
    }

    /// Whether the command may have been executed.
    pub fn is_uncertain(&self) -> bool {
        self.is_uncertain
    }

    /// A later write of the pipeline, which has a tag, has an unknown outcome.
    pub fn note_uncertain_successor(&mut self) {
        self.may_be_overtaken = true;
    }

    /// Takes the outcome of an attempt. Breaks with that of the command, or continues with the reason for another attempt.
    pub fn end(&mut self, outcome: Outcome) -> ControlFlow<Outcome, NotDone> {
        match outcome {
            Outcome::Unknown(_) if self.is_tagged || self.is_idempotent => {
                self.is_uncertain = self.is_write || self.is_idempotent;
                ControlFlow::Continue(NotDone::NotLeader(None))
            }
            Outcome::NotDone(NotDone::Untracked) if self.is_uncertain || self.may_be_overtaken => {
                ControlFlow::Break(self.give_up(NotDone::Untracked))
            }
            Outcome::NotDone(NotDone::Untracked) => {
                self.id = None;
                ControlFlow::Continue(NotDone::Untracked)
            }
            Outcome::NotDone(NotDone::OtherSlots) => ControlFlow::Break(self.give_up(NotDone::OtherSlots)),
            Outcome::NotDone(why) if why != NotDone::Overtaken => ControlFlow::Continue(why),
            last => ControlFlow::Break(last),
        }
    }

    /// The call that reads the command's reply, if its mark has not kept it. `slot` is the one that the command went to.
    pub fn stored_reply_call(&self, outcome: &Outcome, slot: u16) -> Option<Call> {
        let is_lost = self.is_uncertain && matches!(outcome, Outcome::Reply(Reply::Error(error)) if *error == reply_codec::LOST);
        self.id.filter(|_| is_lost).map(|id| long_replies::read_call(id, slot))
    }

    /// The outcome of a command whose last attempt was refused.
    pub fn give_up(&self, why: NotDone) -> Outcome {
        match why {
            _ if !self.is_uncertain || planted(Mistake::UncertaintyForgotten) => Outcome::NotDone(why),
            NotDone::Untracked => Outcome::Unknown("its leader was lost, and the next one does not remember that far back"),
            _ => Outcome::Unknown("no leader confirmed it in time"),
        }
    }
}

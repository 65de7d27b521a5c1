//! Requests as calls that clients cannot name, and answers as their replies. So they are routed, forwarded and retried like commands.
//!
//! ```text
//! call    name [the words of a transaction, for a Hold] head
//! head    id(16) slot(2) after(8), and then
//!           Hold       is_shared(1) waits(1) [permit(8)]
//!           Release    permit(8)
//!           Prepare    permit(8) anchor(2)
//!           Decide     permit(8) slot(2)*
//! ```

use super::{Answer, Outcome, Request, Step, participant};
use crate::{
    ErrorReply, Failure, Reply, View,
    command::{Call, Further, Keys, Run, Spec},
    connection::transaction,
    format::intent::TransactionId,
    view::holds::{HoldChange, Permit, Transition},
};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use std::sync::Arc;
use strata_base::{Hlc, SLOT_COUNT};

/// What a host needs to know of a [`Step`] without decoding it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum StepKind {
    /// A Hold of calls that only read.
    ReadingHold,
    /// Any other Hold.
    WritingHold,
    /// See [`Step::Renew`].
    Renew,
    /// See [`Step::Release`].
    Release,
    /// See [`Step::Prepare`].
    Prepare,
    /// See [`Step::Decide`].
    Decide,
    /// See [`Step::Resolve`].
    Resolve,
    /// See [`Step::Abort`].
    Abort,
    /// See [`Step::Inquire`].
    Inquire,
    /// See [`Step::Forget`].
    Forget,
}

impl StepKind {
    /// Whether it takes keys. Every other step leads to their release, so a leader admits it even if it is short of room.
    pub fn is_hold(self) -> bool {
        matches!(self, StepKind::ReadingHold | StepKind::WritingHold)
    }

    /// Whether it never leads to an entry with effects.
    pub fn only_reads(self) -> bool {
        matches!(self, StepKind::ReadingHold | StepKind::Renew | StepKind::Release | StepKind::Inquire)
    }

    /// Whether its answer promises that a client's write is as durable as the table demands.
    pub fn promises_write(self) -> bool {
        matches!(self, StepKind::Prepare | StepKind::Decide | StepKind::Resolve)
    }

    /// Whether the transaction has committed, so that no leader may refuse the HLC of the request.
    pub fn is_decided(self) -> bool {
        matches!(self, StepKind::Resolve | StepKind::Forget)
    }
}

/// All are flagged as writes, since they must go through the leader's queue.
const fn row(name: &'static str, kind: StepKind, flags: &'static [&'static str], keys: Keys) -> Spec {
    let summary = "Takes a step of a transaction across shards.";
    Spec { name, arity: -2, flags, keys, run: Run::Step(kind), group: "transactions", since: "1.2.0", summary, subcommands: &[] }
}

/// The name of a Hold that adds data as a script may: after a removal, or by its flags. RENAME and its like count as such.
pub const HOLD_OF_SCRIPT: &str = "hold|script";

const IN_CALLS: Keys = Keys::NONE.and(Further::InCalls);

static HOLD_TO_READ: Spec = row("hold|read", StepKind::ReadingHold, &["write"], IN_CALLS);
static HOLD_TO_WRITE: Spec = row("hold|write", StepKind::WritingHold, &["write"], IN_CALLS);
static HOLD_TO_GROW: Spec = row("hold|grow", StepKind::WritingHold, &["write", "denyoom"], IN_CALLS);
static HOLD_TO_MOVE: Spec = row(HOLD_OF_SCRIPT, StepKind::WritingHold, &["write", "denyoom"], IN_CALLS);
static RENEW: Spec = row("step|renew", StepKind::Renew, &["write"], Keys::NONE);
static RELEASE: Spec = row("step|release", StepKind::Release, &["write"], Keys::NONE);
static PREPARE: Spec = row("step|prepare", StepKind::Prepare, &["write"], Keys::NONE);
static DECIDE: Spec = row("step|decide", StepKind::Decide, &["write"], Keys::NONE);
static RESOLVE: Spec = row("step|resolve", StepKind::Resolve, &["write"], Keys::NONE);
static ABORT: Spec = row("step|abort", StepKind::Abort, &["write"], Keys::NONE);
static INQUIRE: Spec = row("step|inquire", StepKind::Inquire, &["write"], Keys::NONE);
static FORGET: Spec = row("step|forget", StepKind::Forget, &["write"], Keys::NONE);

pub(super) static ROWS: [&Spec; 12] =
    [&HOLD_TO_READ, &HOLD_TO_WRITE, &HOLD_TO_GROW, &HOLD_TO_MOVE, &RENEW, &RELEASE, &PREPARE, &DECIDE, &RESOLVE, &ABORT, &INQUIRE, &FORGET];

const MALFORMED: ErrorReply = ErrorReply::fixed("ERR a step of a transaction from another node is malformed");

/// The words of a Hold without its head; those of any other call as they are.
pub(crate) fn without_head(arguments: &[Bytes]) -> &[Bytes] {
    match arguments {
        [name, .., _] if name.starts_with(b"hold|") => &arguments[..arguments.len() - 1],
        _ => arguments,
    }
}

/// The fields that all requests have, and the rest of the head.
fn split_head(arguments: &[Bytes]) -> Option<(TransactionId, u16, Hlc, &[u8])> {
    let mut head = &arguments.get(1..)?.last()?[..];
    let (id, slot) = (TransactionId(head.try_get_u128().ok()?), take_slot(&mut head)?);
    Some((id, slot, Hlc::from_u64(head.try_get_u64().ok()?), head))
}

fn take_slot(from: &mut &[u8]) -> Option<u16> {
    from.try_get_u16().ok().filter(|slot| *slot < SLOT_COUNT)
}

fn take_permit(from: &mut &[u8]) -> Option<Permit> {
    from.try_get_u64().ok().map(Permit)
}

/// The slot of a call of [`Run::Step`].
pub(crate) fn slot_of(arguments: &[Bytes]) -> Result<u16, ErrorReply> {
    split_head(arguments).map(|(_, slot, ..)| slot).ok_or(MALFORMED)
}

/// The [`Request::after`] of a call of [`Run::Step`].
pub fn after_of(call: &Call) -> Hlc {
    split_head(&call.arguments).map_or(Hlc::ZERO, |(_, _, after, _)| after)
}

/// What a call does to the holds, if it is a [`Step::Renew`]. A leader may apply it at once, or a long queue would let holds lapse.
pub fn renewal_of(call: &Call) -> Option<HoldChange> {
    let (id, ..) = matches!(call.spec.run, Run::Step(StepKind::Renew)).then(|| split_head(&call.arguments))??;
    Some(HoldChange(id, Transition::Renew))
}

/// The terms of a Hold by which a transaction asks a shard for the first time.
#[derive(Clone, Copy, Debug)]
pub struct FirstHold {
    /// See [`Step::Hold`].
    pub is_shared: bool,
    /// See [`Step::Hold`].
    pub waits: bool,
}

impl FirstHold {
    /// None for any other call.
    pub fn of(call: &Call) -> Option<FirstHold> {
        let Run::Step(StepKind::ReadingHold | StepKind::WritingHold) = call.spec.run else { return None };
        let &[is_shared, waits] = split_head(&call.arguments)?.3 else { return None };
        Some(FirstHold { is_shared: is_shared == 1, waits: waits == 1 })
    }
}

impl Request {
    /// The call that a leader gets.
    pub fn to_call(&self) -> Call {
        let mut head = BytesMut::new();
        head.put_u128(self.id.0);
        head.put_u16(self.slot);
        head.put_u64(self.after.as_u64());
        let bare = |spec: &'static Spec| Call::new(spec, vec![Bytes::new()]);
        let mut call = match &self.step {
            Step::Hold { call, is_shared, waits, permit } => {
                head.put_slice(&[u8::from(*is_shared), u8::from(*waits)]);
                permit.iter().for_each(|permit| head.put_u64(permit.0));
                let spec = match () {
                    () if call.spec.denies_oom() => &HOLD_TO_GROW,
                    () if transaction::calls_of(call).any(|call| call.spec.denies_oom()) => &HOLD_TO_MOVE,
                    () if call.spec.is_write() => &HOLD_TO_WRITE,
                    () => &HOLD_TO_READ,
                };
                Call { spec, ..Call::clone(call) }
            }
            Step::Release { permit } => {
                head.put_u64(permit.0);
                bare(&RELEASE)
            }
            Step::Prepare { permit, anchor } => {
                head.put_u64(permit.0);
                head.put_u16(*anchor);
                bare(&PREPARE)
            }
            Step::Decide { permit, slots } => {
                head.put_u64(permit.0);
                slots.iter().for_each(|slot| head.put_u16(*slot));
                bare(&DECIDE)
            }
            Step::Renew => bare(&RENEW),
            Step::Resolve => bare(&RESOLVE),
            Step::Abort => bare(&ABORT),
            Step::Inquire => bare(&INQUIRE),
            Step::Forget => bare(&FORGET),
        };
        call.arguments[0] = Bytes::from_static(call.spec.name.as_bytes());
        call.arguments.push(head.freeze());
        call
    }

    /// Reads what [`Request::to_call`] has made.
    fn of(kind: StepKind, arguments: &[Bytes]) -> Option<Request> {
        let (id, slot, after, mut rest) = split_head(arguments)?;
        let step = match kind {
            StepKind::ReadingHold | StepKind::WritingHold => {
                let (is_shared, waits) = (rest.try_get_u8().ok()? == 1, rest.try_get_u8().ok()? == 1);
                let permit = if rest.is_empty() { None } else { Some(take_permit(&mut rest)?) };
                Step::Hold { call: Arc::new(transaction::of_words(without_head(arguments))), is_shared, waits, permit }
            }
            StepKind::Release => Step::Release { permit: take_permit(&mut rest)? },
            StepKind::Prepare => Step::Prepare { permit: take_permit(&mut rest)?, anchor: take_slot(&mut rest)? },
            StepKind::Decide => {
                let permit = take_permit(&mut rest)?;
                let slots = std::iter::from_fn(|| (!rest.is_empty()).then(|| take_slot(&mut rest))).collect::<Option<_>>()?;
                Step::Decide { permit, slots }
            }
            StepKind::Renew => Step::Renew,
            StepKind::Resolve => Step::Resolve,
            StepKind::Abort => Step::Abort,
            StepKind::Inquire => Step::Inquire,
            StepKind::Forget => Step::Forget,
        };
        rest.is_empty().then_some(Request { id, slot, after, step })
    }
}

/// Evaluates a call of [`Run::Step`].
pub(crate) fn evaluate(kind: StepKind, arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    participant::evaluate(&Request::of(kind, arguments).ok_or(MALFORMED)?, view).map(Answer::into_reply)
}

/// The answers without fields, and the words that stand for them.
const WORDS: [(Answer, &str); 5] = [
    (Answer::Conflict, "conflict"),
    (Answer::Lost, "lost"),
    (Answer::Aborted, "aborted"),
    (Answer::Undecided, "undecided"),
    (Answer::Noted, "noted"),
];

impl Answer {
    /// The reply that stands for it.
    pub fn into_reply(self) -> Reply {
        let number = |number: u64| Reply::Integer(number.cast_signed());
        match self {
            Answer::Held { permit, hlc, has_effects, is_standby, replies } => {
                let [has_effects, is_standby] = [has_effects, is_standby].map(Reply::Boolean);
                Reply::Array(vec![number(permit.0), number(hlc.as_u64()), has_effects, is_standby, Reply::Array(replies)])
            }
            // The reply of any transaction whose watch has failed.
            Answer::WatchFailed => Reply::NullArray,
            Answer::Done(hlc) => number(hlc.as_u64()),
            plain => WORDS.into_iter().find(|(answer, _)| *answer == plain).map_or(Reply::Null, |(_, word)| Reply::bulk(word)),
        }
    }
}

impl Outcome {
    /// What a leader's reply says. One that makes no sense proves nothing.
    pub fn of(reply: Reply) -> Outcome {
        let hlc = |number: i64| Hlc::from_u64(number.cast_unsigned());
        let answer = match reply {
            Reply::Error(error) => return Outcome::Error(error),
            Reply::NullArray => Some(Answer::WatchFailed),
            Reply::Integer(number) => Some(Answer::Done(hlc(number))),
            Reply::Bulk(text) => WORDS.into_iter().find(|(_, word)| text == word).map(|(answer, _)| answer),
            Reply::Array(parts) => match <[Reply; 5]>::try_from(parts) {
                Ok(
                    [
                        Reply::Integer(permit),
                        Reply::Integer(number),
                        Reply::Boolean(has_effects),
                        Reply::Boolean(is_standby),
                        Reply::Array(replies),
                    ],
                ) => Some(Answer::Held { permit: Permit(permit.cast_unsigned()), hlc: hlc(number), has_effects, is_standby, replies }),
                _ => None,
            },
            _ => None,
        };
        answer.map_or(Outcome::Unknown, Outcome::Answer)
    }
}

/// Whether only a leader whose log is committed so far may give this reply to a step. A deposed leader does no harm with the others.
pub fn needs_quorum(reply: &Reply) -> bool {
    match reply {
        Reply::Array(_) => false,
        Reply::Bulk(word) => word == "aborted",
        _ => true,
    }
}

/// The reply to a step as it is sent, given an HLC that no entry so far exceeds. An entry may have a later HLC than its commands.
pub fn stamped(reply: Reply, last: Hlc) -> Reply {
    match reply {
        Reply::Integer(hlc) => Answer::Done(last.max(Hlc::from_u64(hlc.cast_unsigned()))).into_reply(),
        reply => reply,
    }
}

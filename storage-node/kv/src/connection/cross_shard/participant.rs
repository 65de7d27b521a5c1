//! A shard's side of the protocol: each request is evaluated like a command, to an answer, effects and a change of the holds.

use super::{Answer, Request, Step};
use crate::{
    Effect, ErrorReply, Failure, Family, Read, ReadError, Reply, View,
    command::Call,
    format::intent::{Commit, Intent, RowKind, TransactionId},
    view::holds::{Draft, Hold, HoldChange, Permit, Stage, Transition},
};
use bytes::Bytes;
use strata_base::planted::{Mistake, planted};

/// The refusal of a request whose leader has not raised its HLC. It may do so a moment later.
pub const CLOCK_BEHIND: ErrorReply = ErrorReply::fixed(
    "TRYAGAIN the clock of one shard is too far ahead of another; the transaction was not executed, check the clocks of the nodes",
);

/// Evaluates a request. One that fails has no effect. A Hold that waits fails with [`ReadError::Held`], like any command.
pub fn evaluate(request: &Request, view: &mut View<'_>) -> Result<Answer, Failure> {
    let &Request { id, after, .. } = request;
    if view.hlc() <= after {
        return Err(CLOCK_BEHIND.into());
    }
    let (answer, transition) = match &request.step {
        Step::Hold { call, is_shared, waits, permit } => match hold((id, *permit), call, *is_shared, view) {
            Err(Failure::Read(ReadError::Held(key))) if !waits => {
                view.count_conflict(key.as_deref());
                (Answer::Conflict, None)
            }
            held => held?,
        },
        Step::Renew => (Answer::Noted, Some(Transition::Renew)),
        Step::Release { permit } => release(id, *permit, view),
        Step::Prepare { permit, anchor } => prepare(id, *permit, *anchor, view),
        Step::Decide { permit, slots } => decide(id, *permit, slots, view),
        Step::Resolve => resolve(id, view)?,
        Step::Abort => abort(id, view),
        Step::Inquire => (inquire(id, view), None),
        Step::Forget => forget(id, view),
    };
    transition.into_iter().for_each(|transition| view.change_holds(HoldChange(id, transition)));
    Ok(answer)
}

type Evaluated = (Answer, Option<Transition>);

const LOST: Evaluated = (Answer::Lost, None);

fn hold((id, permit): (TransactionId, Option<Permit>), call: &Call, is_shared: bool, view: &mut View<'_>) -> Result<Evaluated, Failure> {
    let earlier = match permit.map(|permit| open_hold(id, permit, view)) {
        Some(Some(earlier)) => Some(earlier),
        None if view.holds().get(id).is_none() => None,
        Some(None) | None => return Ok(LOST),
    };
    let (reply, hold) = view.reserve_keys(is_shared, earlier, |view| call.evaluate_part(view))?;
    let Stage::Open(draft) = &hold.stage else { unreachable!("a new hold is open") };
    let (permit, has_effects) = (draft.permit, draft.has_effects());
    // The shard has split since the plan was made, or a call that only reads has written all the same.
    if hold.keys.iter().any(|key| view.is_foreign_client_key(key)) || (is_shared && has_effects) {
        return Ok(LOST);
    }
    let (hlc, is_standby) = (view.last_hlc(), view.is_standby()?);
    let held = |replies: Vec<Reply>| Answer::Held { permit, hlc, has_effects, is_standby, replies };
    Ok(match reply {
        // It waits in line for all holds, or small ones could keep a large one out for ever.
        Reply::Array(_) if !view.holds().has_room_for(id, hold.bytes) => return Err(ReadError::Held(None).into()),
        Reply::Array(replies) if is_shared && planted(Mistake::ReaderReleasedEarly) => {
            (held(replies), Some(Transition::Grant(Hold { keys: [].into(), ..hold })))
        }
        Reply::Array(replies) => (held(replies), Some(Transition::Grant(hold))),
        _ => (Answer::WatchFailed, None),
    })
}

/// The open hold with a permit, unless its reads are out of date.
fn open_hold<'a>(id: TransactionId, permit: Permit, view: &View<'a>) -> Option<(&'a Hold, &'a Draft)> {
    let hold = view.holds().get(id)?;
    let Stage::Open(draft) = &hold.stage else { return None };
    ((draft.permit == permit || planted(Mistake::PermitUnchecked)) && view.now_ms() <= draft.valid_until_ms).then_some((hold, draft))
}

fn release(id: TransactionId, permit: Permit, view: &View<'_>) -> Evaluated {
    open_hold(id, permit, view).map_or(LOST, |_| (Answer::Done(view.hlc()), Some(Transition::Release)))
}

fn prepare(id: TransactionId, permit: Permit, anchor: u16, view: &mut View<'_>) -> Evaluated {
    let done = Answer::Done(view.hlc());
    if intent_number(id, view).is_some() {
        return (done, None);
    }
    let Some((hold, draft)) = open_hold(id, permit, view) else { return LOST };
    let Some(number) = view.holds().free_number(RowKind::Intent) else { return LOST };
    let intent = Intent { id, anchor, keys: hold.keys.to_vec(), told: draft.told.clone(), effects: draft.effects.clone() };
    put_row(RowKind::Intent.key(number), intent.encode(), view);
    (done, Some(Transition::Prepare { number, anchor }))
}

fn decide(id: TransactionId, permit: Permit, slots: &[u16], view: &mut View<'_>) -> Evaluated {
    // The hold goes with a refusal, so no late copy of the request can succeed.
    const REFUSED: Evaluated = (Answer::Aborted, Some(Transition::Release));
    let Some((_, draft)) = open_hold(id, permit, view) else { return REFUSED };
    let transition = if slots.is_empty() {
        Transition::Release
    } else {
        let Some(number) = view.holds().free_number(RowKind::Commit) else { return REFUSED };
        put_row(RowKind::Commit.key(number), Commit { id, slots: slots.to_vec() }.encode(), view);
        Transition::Commit { number, slots: slots.to_vec() }
    };
    view.write_reserved(draft.effects.iter().cloned(), draft.told.iter().cloned());
    (Answer::Done(view.hlc()), Some(transition))
}

/// Without an intent, the transaction was resolved before.
fn resolve(id: TransactionId, view: &mut View<'_>) -> Result<Evaluated, Failure> {
    if let Some(number) = intent_number(id, view) {
        let key = RowKind::Intent.key(number);
        let intent = view.layered().get(Family::Meta, &key)?.and_then(Intent::decode).filter(|intent| intent.id == id);
        let intent = intent.ok_or_else(|| ReadError::Corrupt { key: key.to_vec(), reason: "it is not the intent that was prepared" })?;
        view.write_reserved(intent.effects, intent.told);
        delete_row(key, view);
    }
    Ok((Answer::Done(view.hlc()), Some(Transition::Release)))
}

fn abort(id: TransactionId, view: &mut View<'_>) -> Evaluated {
    intent_number(id, view).into_iter().for_each(|number| delete_row(RowKind::Intent.key(number), view));
    (Answer::Noted, Some(Transition::Release))
}

fn inquire(id: TransactionId, view: &View<'_>) -> Answer {
    match (view.holds().commit_row(id), view.holds().get(id)) {
        (Some(_), _) => Answer::Done(view.hlc()),
        (None, Some(_)) => Answer::Undecided,
        (None, None) => Answer::Aborted,
    }
}

fn forget(id: TransactionId, view: &mut View<'_>) -> Evaluated {
    view.holds().commit_row(id).into_iter().for_each(|number| delete_row(RowKind::Commit.key(number), view));
    (Answer::Noted, Some(Transition::Forget))
}

fn intent_number(id: TransactionId, view: &View<'_>) -> Option<u16> {
    if let Stage::Prepared { number, .. } = view.holds().get(id)?.stage { Some(number) } else { None }
}

fn put_row(key: Bytes, value: Bytes, view: &mut View<'_>) {
    view.write_reserved([Effect::Put { family: Family::Meta, key, value }], []);
}

fn delete_row(key: Bytes, view: &mut View<'_>) {
    view.write_reserved([Effect::Delete { family: Family::Meta, key }], []);
}

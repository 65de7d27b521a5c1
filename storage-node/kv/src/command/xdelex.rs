//! `XDELEX key [KEEPREF | DELREF | ACKED] IDS count id [id …]`: deletes entries of a stream, with a [`Policy`] for the groups that still need them.
//!
//! The reply has an [`Outcome`] for each id.

use super::{Keys, Run, Spec, Split, xrange::parse_ids};
use crate::{ErrorReply, Failure, Members, Reply, StreamId, View, protocol::number};
use bytes::Bytes;

/// The row of XDELEX.
pub static SPEC: Spec = Spec {
    name: "xdelex",
    arity: -5,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "stream",
    since: "8.2.0",
    summary: "Deletes entries of a stream, with a choice about pending ones.",
    subcommands: &[],
};

/// How to treat an entry that a group has not acknowledged.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Policy {
    /// KEEPREF, the default: the entry is deleted, and its id stays pending.
    KeepPending,
    /// DELREF: the entry is deleted, and its id is no longer pending in any group.
    DeletePending,
    /// ACKED: the entry stays until every group has read and acknowledged it.
    OnlyAcknowledged,
}

/// What became of an id, with its number in the reply.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Outcome {
    Missing = -1,
    Deleted = 1,
    StillNeeded = 2,
}

impl Outcome {
    /// The reply to a call whose ids had these outcomes.
    pub(super) fn reply(outcomes: impl IntoIterator<Item = Outcome>) -> Reply {
        Reply::Array(outcomes.into_iter().map(|outcome| Reply::Integer(outcome as i64)).collect())
    }
}

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let key = &arguments[1];
    let stream = view.load_stream(key)?;
    let (policy, ids) = parse_options(&arguments[2..])?;
    if stream.is_none() {
        return Ok(Outcome::reply(ids.iter().map(|_| Outcome::Missing)));
    }
    Ok(Outcome::reply(delete(key, &parse_ids(ids)?, policy, view)?))
}

/// Reads the policy and the ids, in either order.
pub(super) fn parse_options(mut rest: &[Bytes]) -> Result<(Policy, &[Bytes]), ErrorReply> {
    const NO_COUNT: ErrorReply = ErrorReply::fixed("ERR Number of IDs must be a positive integer");
    const TOO_FEW: ErrorReply = ErrorReply::fixed("ERR The `numids` parameter must match the number of arguments");
    let (mut policy, mut ids) = (None, None);
    while let [word, after @ ..] = rest {
        rest = after;
        match (word.to_ascii_uppercase().as_slice(), after) {
            (b"KEEPREF", _) if policy.is_none() => policy = Some(Policy::KeepPending),
            (b"DELREF", _) if policy.is_none() => policy = Some(Policy::DeletePending),
            (b"ACKED", _) if policy.is_none() => policy = Some(Policy::OnlyAcknowledged),
            (b"IDS", [count, after @ ..]) => {
                let count = number::parse_integer(count).filter(|count| *count > 0).ok_or(NO_COUNT)?;
                let (given, after) = after.split_at_checked(count as usize).ok_or(TOO_FEW)?;
                (ids, rest) = (Some(given), after);
            }
            _ => return Err(ErrorReply::SYNTAX),
        }
    }
    Ok((policy.unwrap_or(Policy::KeepPending), ids.ok_or(ErrorReply::SYNTAX)?))
}

/// Deletes entries of the stream at a key, and writes its record. Listeners hear of it only if an entry was deleted.
pub(super) fn delete(key: &[u8], ids: &[StreamId], policy: Policy, view: &mut View<'_>) -> Result<Vec<Outcome>, Failure> {
    if policy == Policy::DeletePending {
        forget_in_all_groups(key, ids, view)?;
    }
    let mut stream = reload(key, view)?;
    let groups = if policy == Policy::OnlyAcknowledged { view.groups(&stream)? } else { Vec::new() };
    let mut outcomes = Vec::with_capacity(ids.len());
    for id in ids {
        let mut is_needed = false;
        for group in &groups {
            is_needed = is_needed || *id > group.state.last || view.pending(&stream, group, *id)?.is_some();
        }
        outcomes.push(if is_needed {
            Outcome::StillNeeded
        } else if view.delete_entries(&mut stream, &[*id])? > 0 {
            Outcome::Deleted
        } else {
            Outcome::Missing
        });
    }
    if outcomes.contains(&Outcome::Deleted) {
        view.put_members(key, &stream)?;
    } else {
        view.notice_as(&[]);
    }
    Ok(outcomes)
}

fn forget_in_all_groups(key: &[u8], ids: &[StreamId], view: &mut View<'_>) -> Result<(), Failure> {
    let stream = reload(key, view)?;
    for mut group in view.groups(&stream)? {
        // Writing a group also writes the stream's record, so each group starts from the latest one.
        let mut stream = reload(key, view)?;
        for id in ids {
            if let Some(pending) = view.pending(&stream, &group, *id)? {
                view.forget_pending(&mut stream, &mut group, *id, pending)?;
            }
        }
        view.put_group(key, stream, group)?;
    }
    Ok(())
}

/// The stream of a key that is known to hold one.
fn reload(key: &[u8], view: &mut View<'_>) -> Result<Members, Failure> {
    Ok(view.load_stream(key)?.ok_or(ErrorReply::NO_SUCH_KEY)?)
}

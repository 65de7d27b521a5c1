//! `SPOP key [count]`: removes members of a set, drawn at random as SRANDMEMBER draws different ones, and replies with them.
//!
//! Who asks for as many as there are gets them all and pays for one record. Where they are more than one command may remove, the others are written anew. If
//! those are too many as well, the client gets a part, and asks again.

use super::{Keys, Run, Spec, Split, hgetall::gather, hrandfield::draw};
use crate::{ErrorReply, Failure, Members, Reply, View, protocol::number};
use bytes::Bytes;
use std::{collections::BTreeSet, ops::ControlFlow};

/// The row of SPOP.
pub static SPEC: Spec = Spec {
    name: "spop",
    arity: -2,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "set",
    since: "1.0.0",
    summary: "Removes and returns random members of a set.",
    subcommands: &[],
};

/// What the removal of a member takes in an entry, beside its name.
const REMOVAL_BYTES: usize = 30;

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    const OUT_OF_RANGE: ErrorReply = ErrorReply::fixed("ERR value is out of range, must be positive");
    let count = match &arguments[2..] {
        [] => None,
        [count] => Some(number::parse_integer(count).and_then(|count| u64::try_from(count).ok()).ok_or(OUT_OF_RANGE)?),
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    let set = view.load_set(&arguments[1])?;
    let mut popped = pop(&arguments[1], set, count.unwrap_or(1), view)?.into_iter().map(Reply::Bulk);
    Ok(if count.is_some() { Reply::Set(popped.collect()) } else { popped.next().unwrap_or(Reply::Null) })
}

fn pop(key: &[u8], mut set: Members, count: u64, view: &mut View<'_>) -> Result<Vec<Bytes>, Failure> {
    if set.is_empty() || count == 0 {
        return Ok(Vec::new());
    }
    if count >= set.len() {
        let all = gather(&set, view, |member| Bytes::copy_from_slice(member.name))?;
        view.delete(key)?;
        return Ok(all);
    }
    let mut popped: Vec<Bytes> = draw(&set, count as i64, view)?.into_iter().map(|(member, _)| member).collect();
    let mut bytes = 0;
    let removable = popped.iter().take_while(|member| {
        bytes += member.len() + REMOVAL_BYTES;
        bytes <= view.effect_bytes_max() / 2
    });
    let removable = removable.count().max(1);
    if removable < popped.len()
        && let Some(others) = others(&set, &popped, view)?
    {
        view.put_set(key, &others, set.expire_ms)?;
        return Ok(popped);
    }
    popped.truncate(removable);
    popped.iter().try_for_each(|member| view.remove_from_set(&mut set, member).map(drop))?;
    view.put_members(key, &set)?;
    Ok(popped)
}

/// The members of a set but for some; none if they are more than a command may write.
fn others(set: &Members, popped: &[Bytes], view: &View<'_>) -> Result<Option<Vec<Bytes>>, Failure> {
    let (popped, bytes_max) = (BTreeSet::from_iter(popped.iter().map(|member| &member[..])), view.result_bytes_max() / 2);
    let (mut others, mut bytes) = (Vec::new(), 0);
    view.scan_set(set, &mut |member| {
        if !popped.contains(member) {
            bytes += member.len() + REMOVAL_BYTES;
            others.push(Bytes::copy_from_slice(member));
        }
        Ok(if bytes > bytes_max || !view.may_write(others.len(), bytes) { ControlFlow::Break(()) } else { ControlFlow::Continue(()) })
    })?;
    if bytes > bytes_max && view.may_stage_elsewhere() {
        return Err(ErrorReply::TOO_MUCH_AT_ONCE.into());
    }
    Ok((bytes <= bytes_max).then_some(others))
}

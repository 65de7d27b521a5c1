//! `ZPOPMIN key [count]`: removes the members of a sorted set with the lowest scores, one if no count is given, and replies with them and their scores. ZPOPMAX takes those with
//! the highest.

use super::{
    Keys, Run, Spec, Split,
    zrange::{Bounds, Room, Scored, show},
};
use crate::{ErrorReply, Failure, Members, Reply, View, protocol::number};
use bytes::Bytes;
use strata_base::FeatureLevel;

/// The row of ZPOPMIN.
pub static SPEC: Spec = Spec {
    name: "zpopmin",
    arity: -2,
    flags: &["write", "fast"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate: |arguments, view| answer(arguments, false, view), split: Split::Refuse },
    group: "sorted-set",
    since: "5.0.0",
    summary: "Removes and returns the members of a sorted set with the lowest scores.",
    subcommands: &[],
};

/// What each of the two removals of a member takes in an entry, beside its name.
const REMOVAL_BYTES: usize = 64;

/// The reply of ZPOPMIN or ZPOPMAX.
pub(super) fn answer(arguments: &[Bytes], is_highest: bool, view: &mut View<'_>) -> Result<Reply, Failure> {
    const OUT_OF_RANGE: ErrorReply = ErrorReply::fixed("ERR value is out of range, must be positive");
    let key = &arguments[1];
    let count = match &arguments[2..] {
        [] => None,
        [count] => Some(number::parse_integer(count).and_then(|count| u64::try_from(count).ok()).ok_or(OUT_OF_RANGE)?),
        _ => return Err(ErrorReply::SYNTAX.into()),
    };
    let set = view.load_sorted_set(key)?;
    let popped = pop(key, set, count.unwrap_or(1), is_highest, view)?;
    // Without a count the one pair is the reply itself.
    Ok(match count {
        Some(_) => show(popped, true),
        None => Reply::Array(popped.into_iter().flat_map(|(member, score)| [Reply::Bulk(member), Reply::Double(score)]).collect()),
    })
}

/// Removes the members with the lowest scores, or with the highest.
pub(super) fn pop(key: &[u8], mut set: Members, count: u64, is_highest: bool, view: &mut View<'_>) -> Result<Scored, Failure> {
    let wanted = count.min(set.len());
    if wanted == 0 {
        return Ok(Scored::new());
    }
    let mut popped = Bounds::Places(0, wanted as i64 - 1).find(&set, is_highest, (0, u64::MAX), Room::to_reply(view), view)?;
    let mut bytes = 0;
    let removable = popped.iter().take_while(|(member, _)| {
        bytes += 2 * (member.len() + REMOVAL_BYTES);
        bytes <= view.effect_bytes_max() / 2
    });
    let removable = removable.count().max(1);
    if (removable < popped.len() || wanted > view.removed_by_key_max()) && view.level() >= FeatureLevel::STALE_ROWS {
        let span = view.span_of_places(&set, if is_highest { set.len() - wanted } else { 0 }, wanted)?;
        view.remove_span(key, set, &span)?;
        return Ok(popped);
    }
    // Without stale rows the client gets as many as one command may remove, and asks again.
    popped.truncate(removable);
    popped.iter().try_for_each(|(member, score)| view.remove_scored(&mut set, member, *score))?;
    view.put_members(key, &set)?;
    Ok(popped)
}

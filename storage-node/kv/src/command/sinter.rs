//! `SINTER key [key …]`: the members that all of the sets have.
//!
//! It walks over the smallest of them and looks each member up in the others. SINTERCARD counts the same members, and SINTERSTORE keeps them.

use super::{Keys, Run, Spec, Split, hgetall::in_order};
use crate::{ErrorReply, Failure, Members, Reply, SetVisitor, View, limits, protocol::number};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of SINTER.
pub static SPEC: Spec = Spec {
    name: "sinter",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::ALL,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "set",
    since: "1.0.0",
    summary: "Returns the intersection of several sets.",
    subcommands: &[],
};

/// What a command makes of several sets: members, each named once, as many as there is room for.
pub(super) type Combine = fn(&[Members], Room, &View<'_>) -> Result<Vec<Bytes>, Failure>;

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    combine_to_reply(&arguments[1..], intersect, view)
}

/// The sets of some keys. All of them are looked at before anything else, so that one of another type is always an error.
pub(super) fn load_sets(keys: &[Bytes], view: &mut View<'_>) -> Result<Vec<Members>, Failure> {
    keys.iter().map(|key| view.load_set(key)).collect()
}

/// Replies with what `combine` makes of the sets of some keys.
pub(super) fn combine_to_reply(keys: &[Bytes], combine: Combine, view: &mut View<'_>) -> Result<Reply, Failure> {
    let sets = load_sets(keys, view)?;
    let room = Room { taken: 0, bytes: view.reply_bytes_max(), refusal: ErrorReply::REPLY_TOO_LARGE };
    let members = combine(&sets, room, view)?;
    // Redis keeps few integers in their order.
    let is_small = members.len() as u64 <= limits::SMALL_HASH_FIELDS_MAX;
    let ranks = is_small.then(|| members.iter().map(|member| number::parse_integer(member)).collect()).flatten();
    Ok(Reply::Set(in_order(members, ranks).into_iter().map(Reply::Bulk).collect()))
}

/// How many bytes of members may be gathered, and what is said when they are more.
pub(super) struct Room {
    pub(super) taken: usize,
    pub(super) bytes: usize,
    pub(super) refusal: ErrorReply,
}

impl Room {
    /// A member to keep, which a scan only lends.
    pub(super) fn take(&mut self, member: &[u8], view: &View<'_>) -> Result<Bytes, ErrorReply> {
        self.taken += member.len() + size_of::<Reply>();
        if self.taken > self.bytes {
            return Err(self.refusal.clone());
        }
        view.reserve(self.taken)?;
        Ok(Bytes::copy_from_slice(member))
    }
}

/// The members that all of the sets have.
pub(super) fn intersect(sets: &[Members], mut room: Room, view: &View<'_>) -> Result<Vec<Bytes>, Failure> {
    let mut found = Vec::new();
    scan_intersection(sets, view, &mut |member| {
        found.push(room.take(member, view)?);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}

/// Visits the members that all of the sets have.
pub(super) fn scan_intersection(sets: &[Members], view: &View<'_>, visit: &mut SetVisitor<'_>) -> Result<(), Failure> {
    let mut by_size: Vec<&Members> = sets.iter().collect();
    by_size.sort_by_key(|set| set.len());
    let [smallest, others @ ..] = &by_size[..] else { return Ok(()) };
    view.scan_set(smallest, &mut |member| {
        for other in others {
            if !view.set_has(other, member)? {
                return Ok(ControlFlow::Continue(()));
            }
        }
        visit(member)
    })
}

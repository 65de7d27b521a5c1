//! `HGETALL key`: every field of a hash with its value. A hash too large for one reply is refused: HSCAN walks over it.
//!
//! HKEYS and HVALS show one half of the same.

use super::{Keys, Run, Spec, Split};
use crate::{ErrorReply, Failure, Field, Members, Reply, View, format::record::Kind, limits, protocol::number};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of HGETALL.
pub static SPEC: Spec = Spec {
    name: "hgetall",
    arity: 2,
    flags: &["readonly"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate, split: Split::Refuse },
    group: "hash",
    since: "2.0.0",
    summary: "Returns all fields and values of a hash.",
    subcommands: &[],
};

fn evaluate(arguments: &[Bytes], view: &mut View<'_>) -> Result<Reply, Failure> {
    let hash = view.load_hash(&arguments[1])?;
    gather(&hash, view, |field| (bulk(field.name), bulk(field.value))).map(Reply::Map)
}

/// A bulk string of bytes that a scan only lends.
pub(super) fn bulk(bytes: &[u8]) -> Reply {
    Reply::Bulk(Bytes::copy_from_slice(bytes))
}

/// What `show` makes of every field of a hash, or of every member of a set, in Redis's order where that has one.
pub(super) fn gather<T>(members: &Members, view: &View<'_>, show: impl Fn(Field<'_>) -> T) -> Result<Vec<T>, Failure> {
    gather_up_to(members, view.reply_bytes_max(), view, show)?.ok_or(ErrorReply::REPLY_TOO_LARGE.into())
}

/// The same; none if they have more bytes than this. A small hash has the order in which its fields came, and a small set of integers theirs.
pub(super) fn gather_up_to<T>(
    members: &Members,
    bytes_max: usize,
    view: &View<'_>,
    show: impl Fn(Field<'_>) -> T,
) -> Result<Option<Vec<T>>, Failure> {
    // If memory is short, a large collection stops before its scan.
    view.reserve((members.len() as usize).saturating_mul(size_of::<T>()).min(bytes_max))?;
    let (mut shown, mut bytes) = (Vec::new(), 0);
    let mut ranks = (members.len() <= limits::SMALL_HASH_FIELDS_MAX).then(Vec::new);
    view.scan_hashes(members, 0..=u64::MAX, &mut |field| {
        bytes += field.name.len() + field.value.len() + size_of::<T>();
        if bytes > bytes_max || view.reserve(bytes).is_err() {
            return ControlFlow::Break(());
        }
        let rank = || if members.kind() == Kind::Hash { Some(field.number.into()) } else { number::parse_integer(field.name) };
        match ranks.as_mut().and_then(|ranks| Some((ranks, rank()?))) {
            Some((ranks, rank)) => ranks.push(rank),
            None => ranks = None,
        }
        shown.push(show(field));
        ControlFlow::Continue(())
    })?;
    if bytes > bytes_max {
        return Ok(None);
    }
    view.reserve(bytes)?;
    Ok(Some(in_order(shown, ranks)))
}

/// Items in the order of their ranks, if they have some.
pub(super) fn in_order<T>(items: Vec<T>, ranks: Option<Vec<i64>>) -> Vec<T> {
    let Some(ranks) = ranks.filter(|ranks| !ranks.is_sorted()) else { return items };
    let mut ranked: Vec<(i64, T)> = ranks.into_iter().zip(items).collect();
    ranked.sort_by_key(|(rank, _)| *rank);
    ranked.into_iter().map(|(_, item)| item).collect()
}

//! `ZREMRANGEBYSCORE key min max`: removes the members of a sorted set with such a score; how many they were. ZREMRANGEBYRANK and ZREMRANGEBYLEX do the same with places
//! and names. All members go at once, however many they are.

use super::{
    Keys, Run, Spec, Split,
    zrange::{Bounds, By},
};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of ZREMRANGEBYSCORE.
pub static SPEC: Spec = Spec {
    name: "zremrangebyscore",
    arity: 4,
    flags: &["write"],
    keys: Keys::ONE,
    run: Run::Keyed { evaluate: |arguments, view| remove(arguments, By::Score, view), split: Split::Refuse },
    group: "sorted-set",
    since: "1.2.0",
    summary: "Removes the members of a sorted set within a range of scores.",
    subcommands: &[],
};

/// Removes the members within a range.
pub(super) fn remove(arguments: &[Bytes], by: By, view: &mut View<'_>) -> Result<Reply, Failure> {
    let key = &arguments[1];
    let bounds = Bounds::parse(by, &arguments[2], &arguments[3])?;
    let set = view.load_sorted_set(key)?;
    if bounds.hold_all(&set, view)? {
        view.delete(key)?;
        return Ok(Reply::Integer(set.len() as i64));
    }
    let Some(span) = bounds.span(&set, view)? else { return Ok(Reply::Integer(0)) };
    Ok(Reply::Integer(view.remove_span(key, set, &span)? as i64))
}

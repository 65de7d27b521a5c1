//! `BZPOPMIN key [key …] seconds`: removes the member with the lowest score of the first sorted set that has any, and replies with key, member and score; where all are
//! empty it waits. BZPOPMAX takes the one with the highest score.

use super::{
    Keys, Run, Spec, Split,
    waiting::{Timeout, check_seconds},
    zpopmin::pop,
};
use crate::{Failure, Reply, View};
use bytes::Bytes;

/// The row of BZPOPMIN.
pub static SPEC: Spec = Spec {
    name: "bzpopmin",
    arity: -3,
    flags: &["write", "fast", "blocking"],
    keys: Keys::from(1, -2, 1),
    run: Run::Keyed { evaluate: |arguments, view| pop_any(arguments, false, view), split: Split::Waits(Timeout::Last) },
    group: "sorted-set",
    since: "5.0.0",
    summary: "Removes and returns the member with the lowest score; waits for one.",
    subcommands: &[],
};

/// Removes the member at an end of the first sorted set that has any.
pub(super) fn pop_any(arguments: &[Bytes], is_highest: bool, view: &mut View<'_>) -> Result<Reply, Failure> {
    let [_, keys @ .., seconds] = arguments else { unreachable!("arity demands a key and a time") };
    check_seconds(seconds)?;
    for key in keys {
        let set = view.load_sorted_set(key)?;
        if !set.is_empty() {
            let popped = pop(key, set, 1, is_highest, view)?;
            let parts = popped.into_iter().flat_map(|(member, score)| [Reply::Bulk(member), Reply::Double(score)]);
            return Ok(Reply::Array([Reply::Bulk(key.clone())].into_iter().chain(parts).collect()));
        }
    }
    view.wait();
    Ok(Reply::NullArray)
}

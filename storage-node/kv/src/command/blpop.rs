//! `BLPOP key [key …] seconds`: removes the first element of the first list that has any, and replies with its key and the element; where all are empty it waits.
//!
//! Whoever waits longest is served first. BRPOP takes the last element.

use super::{
    Keys, Run, Spec, Split,
    lpop::take,
    waiting::{Timeout, check_seconds},
};
use crate::{Failure, Reply, Side, View};
use bytes::Bytes;

/// The row of BLPOP.
pub static SPEC: Spec = Spec {
    name: "blpop",
    arity: -3,
    flags: &["write", "blocking"],
    keys: Keys::from(1, -2, 1),
    run: Run::Keyed { evaluate: |arguments, view| pop_any(arguments, Side::Left, view), split: Split::Waits(Timeout::Last) },
    group: "list",
    since: "2.0.0",
    summary: "Removes and returns the first element of a list; waits for one.",
    subcommands: &[],
};

/// Removes an element from an end of the first list that has any.
pub(super) fn pop_any(arguments: &[Bytes], side: Side, view: &mut View<'_>) -> Result<Reply, Failure> {
    let [_, keys @ .., seconds] = arguments else { unreachable!("arity demands a key and a time") };
    check_seconds(seconds)?;
    for key in keys {
        let mut list = view.load_list(key)?;
        if !list.is_empty() {
            let taken = take(key, &mut list, side, 1, view)?;
            return Ok(Reply::Array([Reply::Bulk(key.clone())].into_iter().chain(taken).collect()));
        }
    }
    view.wait();
    Ok(Reply::NullArray)
}

//! `SINTERSTORE destination key [key …]`: makes a key hold the members that all of the sets have; their number.
//!
//! The destination loses whatever it held before, its time to live included, and is gone where there is no such member. It may be one of the sets: they are read
//! before it is written. SUNIONSTORE and SDIFFSTORE differ in what they make of the sets.

use super::{
    Keys, Run, Spec, Split,
    sinter::{Combine, Room, intersect, load_sets},
};
use crate::{ErrorReply, Failure, Reply, View};
use bytes::Bytes;

/// The row of SINTERSTORE.
pub static SPEC: Spec = Spec {
    name: "sinterstore",
    arity: -3,
    flags: &["write", "denyoom"],
    keys: Keys::ALL,
    run: Run::Keyed { evaluate: |arguments, view| store(arguments, intersect, view), split: Split::Refuse },
    group: "set",
    since: "1.0.0",
    summary: "Stores the intersection of several sets in a key.",
    subcommands: &[],
};

/// Makes the first key hold what `combine` makes of the sets of the others.
pub(super) fn store(arguments: &[Bytes], combine: Combine, view: &mut View<'_>) -> Result<Reply, Failure> {
    let (destination, sources) = (&arguments[1], &arguments[2..]);
    let sets = load_sets(sources, view)?;
    // What cannot be written need not be gathered.
    let room = Room { taken: 0, bytes: view.result_bytes_max(), refusal: ErrorReply::TOO_MUCH_AT_ONCE };
    let members = combine(&sets, room, view)?;
    view.put_set(destination, &members, None)?;
    Ok(Reply::Integer(members.len() as i64))
}

//! `SUNION key [key …]`: the members that any of the sets has. SUNIONSTORE keeps them.

use super::{
    Keys, Run, Spec, Split,
    sinter::{Room, combine_to_reply},
};
use crate::{Failure, Members, View};
use bytes::Bytes;
use std::{collections::BTreeSet, ops::ControlFlow};

/// The row of SUNION.
pub static SPEC: Spec = Spec {
    name: "sunion",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::ALL,
    run: Run::Keyed { evaluate: |arguments, view| combine_to_reply(&arguments[1..], unite, view), split: Split::Refuse },
    group: "set",
    since: "1.0.0",
    summary: "Returns the union of several sets.",
    subcommands: &[],
};

/// The members that any of the sets has.
pub(super) fn unite(sets: &[Members], mut room: Room, view: &View<'_>) -> Result<Vec<Bytes>, Failure> {
    let mut found = BTreeSet::new();
    for set in sets {
        view.scan_set(set, &mut |member| {
            if !found.contains(member) {
                found.insert(room.take(member, view)?);
            }
            Ok(ControlFlow::Continue(()))
        })?;
    }
    Ok(found.into_iter().collect())
}

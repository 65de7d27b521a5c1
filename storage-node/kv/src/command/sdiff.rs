//! `SDIFF key [key …]`: the members of the first set that none of the others has. SDIFFSTORE keeps them.

use super::{
    Keys, Run, Spec, Split,
    sinter::{Room, combine_to_reply},
};
use crate::{Failure, Members, View};
use bytes::Bytes;
use std::ops::ControlFlow;

/// The row of SDIFF.
pub static SPEC: Spec = Spec {
    name: "sdiff",
    arity: -2,
    flags: &["readonly"],
    keys: Keys::ALL,
    run: Run::Keyed { evaluate: |arguments, view| combine_to_reply(&arguments[1..], subtract, view), split: Split::Refuse },
    group: "set",
    since: "1.0.0",
    summary: "Returns the difference of several sets.",
    subcommands: &[],
};

/// The members of the first set that none of the others has.
pub(super) fn subtract(sets: &[Members], mut room: Room, view: &View<'_>) -> Result<Vec<Bytes>, Failure> {
    let mut found = Vec::new();
    let [first, others @ ..] = sets else { return Ok(found) };
    view.scan_set(first, &mut |member| {
        for other in others {
            if view.set_has(other, member)? {
                return Ok(ControlFlow::Continue(()));
            }
        }
        found.push(room.take(member, view)?);
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}

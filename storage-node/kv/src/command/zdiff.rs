//! `ZDIFF numkeys key [key …] [WITHSCORES]`: the members of the first sorted set that none of the others has, with their scores there.

use super::{
    Keys, Run, Spec, Split,
    zrange::{Room, Scored},
    zunion::{Inputs, combine_to_reply},
};
use crate::{Failure, View};
use std::ops::ControlFlow;

/// The row of ZDIFF.
pub static SPEC: Spec = Spec {
    name: "zdiff",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::COUNTED,
    run: Run::Keyed { evaluate: |arguments, view| combine_to_reply(arguments, false, subtract, view), split: Split::Refuse },
    group: "sorted-set",
    since: "6.2.0",
    summary: "Returns the difference between several sorted sets.",
    subcommands: &[],
};

/// The members of the first set that none of the others has.
pub(super) fn subtract(inputs: &Inputs, mut room: Room, view: &View<'_>) -> Result<Scored, Failure> {
    let mut found = Scored::new();
    let [(first, _), others @ ..] = &inputs.sets[..] else { return Ok(found) };
    view.scan_scored(first, &mut |member, score| {
        for (other, _) in others {
            if view.score(other, member)?.is_some() {
                return Ok(ControlFlow::Continue(()));
            }
        }
        found.push((room.take(member, view)?, score));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}

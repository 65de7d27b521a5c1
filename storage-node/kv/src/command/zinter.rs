//! `ZINTER numkeys key [key …] [WEIGHTS weight …] [AGGREGATE SUM | MIN | MAX] [WITHSCORES]`: the members that all of the sorted sets have, with scores as ZUNION makes them.
//!
//! It walks over the smallest of them and looks each member up in the others.

use super::{
    Keys, Run, Spec, Split,
    zrange::{Room, Scored},
    zunion::{Inputs, combine_to_reply, weigh},
};
use crate::{Failure, View, view::FallibleVisitor};
use std::ops::ControlFlow;

/// The row of ZINTER.
pub static SPEC: Spec = Spec {
    name: "zinter",
    arity: -3,
    flags: &["readonly"],
    keys: Keys::COUNTED,
    run: Run::Keyed { evaluate: |arguments, view| combine_to_reply(arguments, true, intersect, view), split: Split::Refuse },
    group: "sorted-set",
    since: "6.2.0",
    summary: "Returns the intersection of several sorted sets.",
    subcommands: &[],
};

/// The members that all of the sets have.
pub(super) fn intersect(inputs: &Inputs, mut room: Room, view: &View<'_>) -> Result<Scored, Failure> {
    let mut found = Scored::new();
    scan_intersection(inputs, view, &mut |member, score| {
        found.push((room.take(member, view)?, score));
        Ok(ControlFlow::Continue(()))
    })?;
    Ok(found)
}

/// Visits the members that all of the sets have.
pub(super) fn scan_intersection(inputs: &Inputs, view: &View<'_>, visit: &mut FallibleVisitor<'_>) -> Result<(), Failure> {
    let sets = inputs.by_size();
    let [(smallest, weight), others @ ..] = &sets[..] else { return Ok(()) };
    view.scan_scored(smallest, &mut |member, score| {
        let mut total = weigh(score, *weight);
        for (other, weight) in others {
            let Some(score) = view.score(other, member)? else { return Ok(ControlFlow::Continue(())) };
            total = inputs.aggregate(total, score * weight + 0.0);
        }
        visit(member, total)
    })
}

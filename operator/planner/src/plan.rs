//! The list that decides in which order things are done.

use crate::{leader_balance, load_balance, moves, placement, policy::Policy, step::Plan, view::View};

/// What is to be done about a cluster that is initialised. Same view, same plan.
///
/// A report goes into the plan as a whole. Creation precedes repair, repair precedes balance, and load precedes counts: what comes later waits
/// for steps that come earlier, but not for what they only wait for, since a learner may catch up for hours.
pub fn plan(view: &View, policy: &Policy) -> Plan {
    let mut plan = Plan::default();
    plan.absorb(placement::join(view, policy));
    plan.absorb(placement::create(view, policy));
    if plan.steps.is_empty() {
        plan.absorb(moves::moves(view, policy));
    }
    if plan.steps.is_empty() {
        plan.absorb(load_balance::leaders(view, policy));
    }
    if plan.steps.is_empty() {
        plan.absorb(leader_balance::leaders(view, policy));
    }
    plan
}

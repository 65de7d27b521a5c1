//! A plan is persisted before orders follow from it, each time under a higher epoch. Nodes refuse an order with an older one.

use crate::{
    decision::{Act, Decision},
    limits::EPOCHS_FORGOTTEN_MAX,
    observation::Observation,
    state::{OperatorState, PersistedPlan},
};
use std::time::Duration;
use strata_base::planted::{Mistake, planted};

/// Why nothing can follow yet from the persisted plan.
pub(super) enum NotYet {
    /// This must be persisted first.
    Persist(Box<PersistedPlan>),
    /// It is not what the operator wrote.
    Wrong(String),
}

/// Takes an epoch above all that anybody knows, and persists the state with it.
pub(super) fn hold_epoch(seen: &Observation, state: OperatorState, decision: &mut Decision) {
    let has_begun = seen.cluster.status.as_ref().is_some_and(|status| status.incarnation.is_some());
    let is_forgotten = seen.state().map_or(has_begun, |state| state.epoch < seen.highest_epoch());
    // The state may be lost again before a node has heard of the jump. Each holder of the Lease jumps further than those before it.
    let jump = EPOCHS_FORGOTTEN_MAX * (seen.lease_transitions + 1);
    let raised = if is_forgotten { jump } else { u64::from(!planted(Mistake::EpochShared)) };
    let (epoch, epoch_holder) = (seen.highest_epoch() + raised, seen.identity.clone());
    decision.acts.push(Act::Persist(Box::new(OperatorState { epoch, epoch_holder, ..state })));
    decision.look_again = Duration::ZERO;
}

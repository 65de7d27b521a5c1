//! KVCluster: the whole pass. Observe, decide, act, report.

use crate::{
    act,
    context::{Context, within_deadline},
    decide,
    decision::Decision,
    error::Error,
    observe::{self, Seen},
};
use kube::{
    ResourceExt,
    runtime::{controller::Action, events::EventType},
};
use std::sync::Arc;
use strata_crds::{Condition, KVCluster};
use strata_telemetry::{child_span, spans};
use tracing::Instrument;

/// One pass over one cluster.
pub async fn reconcile(cluster: Arc<KVCluster>, context: Arc<Context>) -> Result<Action, Error> {
    let pass = async {
        let span = spans::current();
        let observed = observe::observe(&context, &cluster.name_any()).instrument(child_span!(&span, "observe")).await;
        if let Err(error) = &observed {
            act::tell_unread(&context, &cluster, error).await;
        }
        let Some(seen) = observed? else {
            return Ok(Action::await_change());
        };
        context.metrics.note_pods(&seen.observation);
        let mut decision = child_span!(&span, "decide").in_scope(|| decide::decide(&seen.observation));
        let acting = child_span!(&span, "act", acts = decision.acts.len());
        let failed = act::act(&context, &seen, &mut decision).instrument(acting).await?;
        // Only what was written is told: the next pass would see, and tell, the same change again.
        report(&context, &seen, &decision).instrument(child_span!(&span, "report")).await?;
        failed.map_or_else(|| Ok(Action::requeue(decision.look_again)), Err)
    };
    within_deadline(&*cluster, &context, pass).await
}

/// Tells once of each change of `Ready`, and of `ClientAccessReady`, which follows rotations.
async fn report(context: &Context, seen: &Seen, decision: &Decision) -> Result<(), Error> {
    let before = seen.observation.cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    let is_old =
        |now: &Condition| before.iter().any(|old| (&old.type_, &old.status, &old.reason) == (&now.type_, &now.status, &now.reason));
    let told = decision.status.conditions.iter().filter(|now| ["Ready", "ClientAccessReady"].contains(&now.type_.as_str()));
    let mut changed: Vec<&Condition> = told.filter(|now| !is_old(now)).collect();
    // Both may name the same problem.
    changed.dedup_by(|one, other| one.message == other.message);
    for now in changed {
        let Condition { type_: condition, status, reason, message, .. } = now;
        tracing::info!(cluster = decide::subject(&seen.observation), condition, status, reason, message, "condition changed");
        let kind = if decision.status.problems.is_empty() { EventType::Normal } else { EventType::Warning };
        act::tell(context, seen, kind, reason.clone(), message.clone()).await?;
    }
    Ok(())
}

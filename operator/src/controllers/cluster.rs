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

/// Tells of a change of the condition `Ready`, once.
async fn report(context: &Context, seen: &Seen, decision: &Decision) -> Result<(), Error> {
    let ready = |conditions: &[Condition]| conditions.iter().find(|condition| condition.type_ == "Ready").cloned();
    let before = seen.observation.cluster.status.as_ref().and_then(|status| ready(&status.conditions));
    let Some(now) = ready(&decision.status.conditions) else { return Ok(()) };
    let is_same = before.is_some_and(|before| (before.status, before.reason) == (now.status.clone(), now.reason.clone()));
    if is_same {
        return Ok(());
    }
    tracing::info!(
        cluster = decide::subject(&seen.observation),
        ready = now.status,
        reason = now.reason,
        message = now.message,
        "condition changed"
    );
    let is_bad = !decision.status.problems.is_empty();
    let kind = if is_bad { EventType::Warning } else { EventType::Normal };
    act::tell(context, seen, kind, now.reason, now.message).await
}

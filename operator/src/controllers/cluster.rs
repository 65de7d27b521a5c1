//! KVCluster: the whole pass. Observe, decide, act, report.

use crate::{
    act,
    context::{Context, within_deadline},
    decide,
    decision::Decision,
    error::Error,
    observe::{self, Seen},
    status,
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

/// The changes that are worth an event: those of `Ready`, of `ClientAccessReady`, which follows rotations, and of `LimitsFit`.
fn changes<'a>(before: &[Condition], now: &'a [Condition]) -> Vec<&'a Condition> {
    let told = now.iter().filter(|now| ["Ready", "ClientAccessReady", decide::LIMITS_FIT].contains(&now.type_.as_str()));
    let mut changed: Vec<&Condition> = told.filter(|now| status::is_new(before, now)).collect();
    // Both may name the same problem.
    changed.dedup_by(|one, other| one.message == other.message);
    changed
}

/// Tells once of each change.
async fn report(context: &Context, seen: &Seen, decision: &Decision) -> Result<(), Error> {
    let before = seen.observation.cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    for now in changes(before, &decision.status.conditions) {
        let Condition { type_: condition, status, reason, message, .. } = now;
        tracing::info!(cluster = decide::subject(&seen.observation), condition, status, reason, message, "condition changed");
        let is_bad = !decision.status.problems.is_empty() || condition == decide::LIMITS_FIT;
        let kind = if is_bad { EventType::Warning } else { EventType::Normal };
        act::tell(context, seen, kind, reason.clone(), message.clone()).await?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};

    /// `Ready`, `Degraded` and `ClientAccessReady`, with these reasons.
    fn conditions(reasons: [&str; 3]) -> Vec<Condition> {
        let condition = |(kind, reason): (&str, &str)| Condition {
            type_: kind.to_owned(),
            status: "True".to_owned(),
            reason: reason.to_owned(),
            message: reason.to_lowercase(),
            last_transition_time: Time(Timestamp::UNIX_EPOCH),
            observed_generation: None,
        };
        ["Ready", "Degraded", "ClientAccessReady"].into_iter().zip(reasons).map(condition).collect()
    }

    #[test]
    fn each_change_is_one_event() {
        let before = conditions(["Serving", "Serving", "Loaded"]);
        for (reasons, expected) in [
            (["Serving", "Serving", "Loaded"], &[][..]),
            (["Serving", "Serving", "Loading"], &["Loading"]),
            (["NodesSilent", "NodesSilent", "Loading"], &["NodesSilent", "Loading"]),
            (["InvalidUsers"; 3], &["InvalidUsers"]),
        ] {
            let now = conditions(reasons);
            assert_eq!(Vec::from_iter(changes(&before, &now).iter().map(|told| told.reason.as_str())), expected);
        }
    }
}

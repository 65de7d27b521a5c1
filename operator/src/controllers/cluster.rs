//! KVCluster: the whole pass. Observe, decide, act, report.
//!
//! A pass reads the watch caches first. If more than routine follows from them, it reads everything live and decides again.

use crate::{
    act,
    context::{Context, within_deadline},
    decide,
    decision::Decision,
    error::Error,
    limits::{CLUSTER_RETRY_LAST, OBSERVE_DEADLINE},
    observation::Observation,
    observe,
    seen::Seen,
    status,
};
use k8s_openapi::jiff::Timestamp;
use kube::{
    ResourceExt,
    runtime::{controller::Action, events::EventType},
};
use std::{sync::Arc, time::Duration};
use strata_crds::{Condition, ErrorClass, KVCluster, KVClusterStatus, Problem, SplitStatus, StreamStatus};
use strata_telemetry::{child_span, spans};
use tracing::Instrument;

/// The conditions that are present only while they are false.
const WARNINGS: [&str; 6] = [
    decide::WITHIN_QUOTAS,
    decide::DISKS_FAST,
    decide::LIMITS_FIT,
    decide::LOAD_SPREAD,
    decide::REPLICAS_SPREAD,
    decide::SCRIPT_RIGHTS_STATED,
];

/// One pass over one cluster.
pub async fn reconcile(cluster: Arc<KVCluster>, context: Arc<Context>) -> Result<Action, Error> {
    let (name, context) = (cluster.name_any(), &*context);
    let (started, mut is_written) = (Timestamp::now(), false);
    let ended = within_deadline(&*cluster, context, Box::pin(pass(context, &cluster, &mut is_written))).await;
    if !is_written && let Err(error) = tell_unobserved(context, &name, started, ended.as_ref().err()).await {
        tracing::warn!(%error, "cannot update status");
    }
    ended
}

/// Sets `is_written` once the status says what this pass has seen.
async fn pass(context: &Context, cluster: &KVCluster, is_written: &mut bool) -> Result<Action, Error> {
    let name = cluster.name_any();
    let is_settled = !context.unsettled().remove(&name) && !decide::needs_live_objects(cluster);
    if is_settled && let Ok(Some((seen, decision))) = within(OBSERVE_DEADLINE, decide_cached(context, &name)).await? {
        match carry_out(context, &seen, decision, is_written).await {
            // The cache did not have the last status yet.
            Err(error) if error.is_conflict() => {}
            ended => return ended,
        }
    }
    // A finalizer may keep a deleted cluster, whose `Ready` must expire too.
    let Some((seen, decision)) = within(OBSERVE_DEADLINE, Box::pin(decide_live(context, &name))).await?? else {
        return Ok(Action::requeue(CLUSTER_RETRY_LAST));
    };
    if !decide::is_routine(&seen.observation, &decision) {
        context.unsettled().insert(name);
    }
    carry_out(context, &seen, decision, is_written).await
}

/// The decision from the watch caches, if it is routine.
async fn decide_cached(context: &Context, name: &str) -> Result<Option<(Seen, Decision)>, Error> {
    let span = spans::current();
    let observed = Box::pin(observe::observe(context, context.sources.cached(), name)).instrument(child_span!(&span, "observe")).await?;
    let Some(seen) = observed.filter(|seen| decide::question(&seen.observation).is_none()) else { return Ok(None) };
    let decision = child_span!(&span, "decide").in_scope(|| decide::decide(&seen.observation));
    Ok(decide::is_routine(&seen.observation, &decision).then_some((seen, decision)))
}

/// The decision from what the API server and the buckets say now; none for a cluster that is gone.
async fn decide_live(context: &Context, name: &str) -> Result<Option<(Seen, Decision)>, Error> {
    let (span, reader) = (spans::current(), context.sources.live());
    let observing = async {
        let Some(mut seen) = Box::pin(observe::observe(context, reader, name)).await? else { return Ok(None) };
        let unclaimed = decide::unclaimed(&seen.observation);
        observe::owners(reader, &mut seen, unclaimed).await?;
        observe::ask(context, &mut seen, decide::question).await?;
        Ok::<_, Error>(Some(seen))
    };
    let Some(seen) = observing.instrument(child_span!(&span, "observe")).await? else { return Ok(None) };
    let decision = child_span!(&span, "decide").in_scope(|| decide::decide(&seen.observation));
    Ok(Some((seen, decision)))
}

/// Does the acts, writes the status, and tells of its changes. A failed act fails the pass, but only after all that.
async fn carry_out(context: &Context, seen: &Seen, mut decision: Decision, is_written: &mut bool) -> Result<Action, Error> {
    let span = spans::current();
    context.metrics.note_cluster(&seen.observation, &decision.status);
    let outcome = act::act(context, seen, &decision.acts).instrument(child_span!(&span, "act", acts = decision.acts.len())).await?;
    tell_load_moves(context, seen, &decision, &outcome).await;
    tell_rejected(&seen.observation, &mut decision.status, &outcome.rejected);
    if decide::is_news(&seen.observation, &decision.status) {
        act::write_status(context, &seen.observation.cluster, &decision.status).await?;
    }
    *is_written = true;
    // Only what was written is told: the next pass would see, and tell, the same change again.
    report(context, seen, &decision).instrument(child_span!(&span, "report")).await?;
    outcome.failed.map_or_else(|| Ok(Action::requeue(decision.look_again)), Err)
}

/// Tells of each move by load that a node accepted. No later pass knows of it, so it does not wait for the status, whose write may fail.
async fn tell_load_moves(context: &Context, seen: &Seen, decision: &Decision, outcome: &act::Outcome) {
    const REASON: &str = "LeaderMovedByLoad";
    let tell = async |message: &String| {
        tracing::info!(cluster = decide::subject(&seen.observation), reason = REASON, message);
        let told = act::tell(context, seen, EventType::Normal, REASON.to_owned(), message.clone()).await;
        told.unwrap_or_else(|error| tracing::warn!(%error, "cannot publish an event"));
    };
    let mut told = Vec::new();
    for message in outcome.transferred.iter().filter_map(|shard| decision.load_moves.get(shard)) {
        told.push(tell(message));
    }
    futures_util::future::join_all(told).await;
}

/// Adds to the status what the API server rejected. It is tried again at every pass, and logged once.
fn tell_rejected(seen: &Observation, status: &mut KVClusterStatus, rejected: &[String]) {
    decide::reject(seen, status, rejected);
    let said = |status: &KVClusterStatus| {
        status.problems.iter().find(|problem| problem.class == ErrorClass::ObjectRejected).map(|problem| problem.message.clone())
    };
    let (before, now) = (seen.cluster.status.as_ref().and_then(said), said(status));
    if let Some(message) = now.filter(|now| before.as_ref() != Some(now)) {
        tracing::warn!(message, "rejected by the API server");
    }
}

/// Lets the evidence for `Ready` age after a pass that wrote no status, and names what the API server rejected.
async fn tell_unobserved(context: &Context, name: &str, started: Timestamp, error: Option<&Error>) -> Result<(), Error> {
    let rejected = error.and_then(Error::rejection);
    if rejected.is_some() {
        context.unsettled().insert(name.to_owned());
    }
    let tell = async {
        let Some(cluster) = context.sources.live().get::<KVCluster>(name).await? else { return Ok(()) };
        let seen = Observation::of(cluster, Timestamp::now());
        act::write_status(context, &seen.cluster, &decide::unobserved(&seen, started, rejected)).await
    };
    within(CLUSTER_RETRY_LAST, Box::pin(tell)).await?
}

async fn within<T>(deadline: Duration, work: impl Future<Output = T>) -> Result<T, Error> {
    tokio::time::timeout(deadline, work).await.map_err(|_| Error::Deadline { seconds: deadline.as_secs() })
}

/// The new findings of damage and loss. Each is an event, since a repair may take it out of the status within a second.
fn losses<'a>(before: &[Problem], now: &'a [Problem]) -> Vec<&'a Problem> {
    use ErrorClass::{MachineGone, ReplicaDamaged, ShardsLost, StoreQuarantined};
    let losses = now.iter().filter(|now| matches!(now.class, MachineGone | ReplicaDamaged | ShardsLost | StoreQuarantined));
    losses.filter(|now| before.iter().all(|old| old.message != now.message)).collect()
}

/// The changes of conditions that are worth an event.
fn changes<'a>(before: &[Condition], now: &'a [Condition]) -> Vec<&'a Condition> {
    let told =
        now.iter().filter(|now| ["Ready", "ClientAccessReady", decide::MIRRORING].iter().chain(&WARNINGS).any(|kind| now.type_ == *kind));
    // It has an event for each table.
    let told = told.filter(|now| now.reason != StreamStatus::FORCED_PROMOTION);
    let mut changed: Vec<&Condition> = told.filter(|now| status::is_new(before, now)).collect();
    // Both may name the same problem.
    changed.dedup_by(|one, other| one.message == other.message);
    changed
}

/// The reason and the message of an event for each split that has begun or finished, and for forced recoveries.
fn shard_events(before: &KVClusterStatus, now: &KVClusterStatus) -> Vec<(&'static str, String)> {
    let only_in = |one: &KVClusterStatus, other: &KVClusterStatus, reason, verb| -> Vec<_> {
        let splits = one.splits.iter().filter(|split| other.splits.iter().all(|known| known.child != split.child));
        splits
            .map(|SplitStatus { table, shard, child, slots, .. }| {
                (reason, format!("slots {slots} of table {table} {verb} shards {shard} and {child}"))
            })
            .collect()
    };
    let mut events = only_in(now, before, "SplitStarted", "are being split into");
    let recovered = now.recovered.iter().filter(|shard| !before.recovered.contains(shard)).count();
    events.extend(
        (recovered > 0).then(|| ("ShardsRecovered", format!("{recovered} shards go on from one survivor each: see status.recovered"))),
    );
    events.extend(only_in(before, now, "SplitFinished", "are split into"));
    events
}

/// Tells once of each change.
async fn report(context: &Context, seen: &Seen, decision: &Decision) -> Result<(), Error> {
    for (reason, message) in seen.observation.cluster.status.iter().flat_map(|before| shard_events(before, &decision.status)) {
        tracing::info!(cluster = decide::subject(&seen.observation), reason, message);
        act::tell(context, seen, EventType::Normal, reason.to_owned(), message).await?;
    }
    for loss in seen.observation.cluster.status.iter().flat_map(|before| decide::forced_promotions(before, &decision.status)) {
        tracing::warn!(cluster = decide::subject(&seen.observation), loss, "forced promotion");
        act::tell(context, seen, EventType::Warning, StreamStatus::FORCED_PROMOTION.to_owned(), loss).await?;
    }
    let losses = losses(seen.observation.cluster.status.as_ref().map_or(&[], |status| &status.problems), &decision.status.problems);
    for Problem { class, message, .. } in &losses {
        tracing::warn!(cluster = decide::subject(&seen.observation), reason = class.name(), message);
        act::tell(context, seen, EventType::Warning, class.name(), message.clone()).await?;
    }
    let before = seen.observation.cluster.status.as_ref().map_or(&[][..], |status| &status.conditions);
    for now in changes(before, &decision.status.conditions).into_iter().filter(|now| losses.iter().all(|told| told.message != now.message))
    {
        let Condition { type_: condition, status, reason, message, .. } = now;
        tracing::info!(cluster = decide::subject(&seen.observation), condition, status, reason, message, "condition changed");
        let is_bad = !decision.status.problems.is_empty()
            || WARNINGS.contains(&condition.as_str())
            || (condition == decide::MIRRORING && status == "False" && reason != StreamStatus::SEEDING);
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

//! KVRestore: what a bucket brings back, planned; and how far the cluster is that is filled from it.
//!
//! The KVCluster whose `spec.bootstrap.restoreRef` names it does the work ([`crate::decide`]); here is said what it takes, before any data
//! moves, and what became of it. A target beyond the end is decided here as there, from the same plan.

mod hold;

pub use hold::{tell_trimmed, trim_question};

use crate::{
    act,
    bucket::{self, Inquiry, PlannedRestore, Question},
    context::{Context, within_deadline},
    decide::{gaps, needs_its_source},
    error::Error,
    observation::{RestoreFact, StoreFact},
    observe,
    origin::{self, Source},
    reader::Reader,
    status::{self, Change},
};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::{ResourceExt, runtime::controller::Action};
use std::{sync::Arc, time::Duration};
use strata_archive::{read::lineage::LineageError, restore::PlanError};
use strata_crds::{
    ClusterPhase, ErrorClass, Hold, JobPhase, KVCluster, KVClusterStatus, KVRestore, KVRestoreStatus, RestoreMode, RestorePlan,
    SourceDependency, time_of_millis,
};

/// While one is under way, or its cluster needs the source.
const SOON: Duration = Duration::from_secs(2);

/// For a day after that.
const AFTERWARDS: Duration = Duration::from_secs(60);

/// One pass over one KVRestore.
pub async fn reconcile(object: Arc<KVRestore>, context: Arc<Context>) -> Result<Action, Error> {
    within_deadline(&*object, &context, Box::pin(pass(&object.name_any(), &context))).await
}

async fn pass(name: &str, context: &Context) -> Result<Action, Error> {
    // The status says how long the source is kept, so the phase and the end of that need are decided from live objects.
    let milestones = |status: &KVRestoreStatus| (status.phase, status.source_unused_since.is_some());
    let mut decided = look(context, context.sources.cached(), name).await?;
    if decided.as_ref().is_some_and(|(restore, next)| restore.status.as_ref().map(milestones) != Some(milestones(next))) {
        decided = look(context, context.sources.live(), name).await?;
    }
    let Some((restore, next)) = decided else { return Ok(Action::await_change()) };
    let pause = if next.phase.is_terminal() && next.source_unused_since.is_some() { AFTERWARDS } else { SOON };
    act::replace_status(context, &restore, &KVRestore { status: Some(next), ..restore.clone() }).await?;
    Ok(Action::requeue(pause))
}

/// A restore and its next status; none where it is gone, or nothing changes any more.
async fn look(context: &Context, reader: Reader<'_>, name: &str) -> Result<Option<(KVRestore, KVRestoreStatus)>, Error> {
    let (fact, now) = (observe::restore_fact(reader, name).await?, Timestamp::now());
    let has_ended = |restore: &KVRestore| restore.status.as_ref().is_some_and(|status| status.phase.is_terminal());
    let is_open =
        |restore: &KVRestore| restore.metadata.deletion_timestamp.is_none() && (!has_ended(restore) || needs_its_source(restore, now));
    let Some(restore) = fact.found.clone().filter(is_open) else { return Ok(None) };
    let refers = |cluster: &KVCluster| cluster.spec.bootstrap.restore_ref.as_ref().is_some_and(|reference| reference.name == name);
    let cluster = reader.list(refers).await?.into_iter().next();
    let mut next = match restore.status.as_ref().filter(|status| status.phase.is_terminal()) {
        Some(ended) => watch_source(now, ended, cluster.as_ref()),
        None => {
            let question = origin::source(&fact).ok().filter(|_| is_unplanned(&restore)).map(|source| source.question);
            let (store, answer) = ask(context, reader, &restore, question).await?;
            decide(now, &fact, &store, answer.as_ref(), cluster.as_ref())
        }
    };
    let (_, answer) = ask(context, reader, &restore, trim_question(&fact, &next, cluster.as_ref())).await?;
    tell_trimmed(now, &fact, answer.as_ref(), cluster.as_ref(), &mut next);
    Ok(Some((restore, next)))
}

async fn ask(
    context: &Context,
    reader: Reader<'_>,
    restore: &KVRestore,
    question: Option<Question>,
) -> Result<(StoreFact, Option<Inquiry>), Error> {
    let Some(question) = question else { return Ok((StoreFact::default(), None)) };
    let (store, access) = observe::stores::store(context, reader, &question.store).await?;
    let asker = restore.uid().unwrap_or_default();
    Ok((store, access.map(|access| context.inquiries.ask(Timestamp::now(), &asker, &question, &access))))
}

/// The status of a restore that has ended: whether its cluster still needs the source, and how much it has fetched since.
pub fn watch_source(now: Timestamp, old: &KVRestoreStatus, cluster: Option<&KVCluster>) -> KVRestoreStatus {
    let cluster = cluster.and_then(|cluster| cluster.status.as_ref()).filter(|_| old.phase != JobPhase::Failed);
    let need = cluster.and_then(need_of_source);
    let source_unused_since = need.is_none().then(|| old.source_unused_since.clone().unwrap_or(Time(now)));
    let mut status = KVRestoreStatus { source_unused_since, ..old.clone() };
    if need.is_some() {
        status.hold = old.hold.as_ref().map(|old| Hold { expires: hold::expiry(now, Some(old)), ..old.clone() });
    }
    if let Some(cluster) = cluster {
        status.percent = percent_fetched(cluster);
        let (reason, message) = need.map_or(("Independent", "the cluster needs nothing from the source"), |need| ("NeedsSource", need));
        let change = Change { now, generation: Some(old.observed_generation), reason: reason.to_owned(), message: message.to_owned() };
        status.conditions.retain(|condition| condition.type_ != "Independent");
        status.conditions.push(status::condition(&old.conditions, &change, "Independent", need.is_none()));
    }
    status
}

/// Why a restored cluster needs its source, or may.
fn need_of_source(cluster: &KVClusterStatus) -> Option<&str> {
    let is_ready = cluster.conditions.iter().any(|condition| condition.type_ == "Ready" && condition.status == "True");
    match &cluster.depends_on_source {
        Some(dependency) => Some(&dependency.reason),
        None if !is_ready => Some("the cluster is not ready, so it cannot tell"),
        None => cluster.tiering.as_ref().filter(|tiering| tiering.parent_bytes > 0).map(|_| "cold values are being copied"),
    }
}

/// Of a cluster that serves.
fn percent_fetched(cluster: &KVClusterStatus) -> i32 {
    cluster.depends_on_source.as_ref().map_or(100, SourceDependency::percent)
}

fn is_unplanned(restore: &KVRestore) -> bool {
    restore.status.as_ref().is_none_or(|status| status.plan.is_none())
}

fn has_obeyed(cluster: &KVCluster, fact: &RestoreFact) -> bool {
    cluster.status.as_ref().is_some_and(|status| status.restored_by.as_ref() == Some(&fact.name))
}

/// A cluster that depends on a source may only have forgotten its KVRestore, with the operator's ConfigMap.
fn serves_other_data(cluster: &KVCluster, fact: &RestoreFact) -> bool {
    let is_independent = |status: &KVClusterStatus| status.phase == ClusterPhase::Running && status.depends_on_source.is_none();
    !has_obeyed(cluster, fact) && cluster.status.as_ref().is_some_and(is_independent)
}

/// What is said of a restore: a phase, and a class where something is wrong.
type Said = (JobPhase, Option<ErrorClass>, String);

/// What is said of a restore.
pub fn decide(
    now: Timestamp,
    fact: &RestoreFact,
    store: &StoreFact,
    answer: Option<&Inquiry>,
    cluster: Option<&KVCluster>,
) -> KVRestoreStatus {
    let Some(restore) = &fact.found else { return KVRestoreStatus::default() };
    let old = restore.status.clone().unwrap_or_default();
    let mut status = KVRestoreStatus { observed_generation: restore.metadata.generation.unwrap_or_default(), ..old.clone() };
    status.started_at.get_or_insert(Time(now));
    let user = cluster.filter(|cluster| restore.spec.mode == RestoreMode::NewCluster && !serves_other_data(cluster, fact));
    // The archive has moved on while nobody used the plan. Once a cluster has begun, a new plan could only fail it for nothing.
    if let Some(user) = user.filter(|user| old.plan.is_some() && old.source_unused_since.is_some() && !has_obeyed(user, fact)) {
        (status.plan, status.cluster) = (None, user.metadata.name.clone());
    }
    status.source_unused_since = user.is_none().then(|| old.source_unused_since.clone().unwrap_or(Time(now)));
    let planned = match (status.plan.is_some(), origin::source(fact)) {
        (true, _) => Ok(()),
        (false, Err((class, message))) => Err((JobPhase::Waiting, Some(class), message)),
        (false, Ok(source)) => read(fact, &source, store, answer).map(|plan| status.plan = Some(plan)),
    };
    let (phase, class, message) = match (planned, restore.spec.mode) {
        (Err(said), _) => said,
        (Ok(()), RestoreMode::Plan) => (JobPhase::Complete, None, "the plan is in status.plan; nothing was restored".to_owned()),
        (Ok(()), RestoreMode::NewCluster) => follow(fact, cluster, &mut status),
    };
    status.phase = phase;
    status.hold = hold::suggest(now, restore, &status);
    status.problem = class.map(|class| status::problem(now, old.problem.as_ref(), class, message.clone(), phase != JobPhase::Failed));
    status.ended_at = phase.is_terminal().then(|| old.ended_at.unwrap_or(Time(now)));
    let reason = class.map_or_else(|| format!("{phase:?}"), ErrorClass::name);
    let change = Change { now, generation: restore.metadata.generation, reason, message };
    status.conditions = [("Complete", JobPhase::Complete), ("Failed", JobPhase::Failed)]
        .map(|(kind, wanted)| status::condition(&old.conditions, &change, kind, phase == wanted))
        .into();
    status
}

/// The plan, or why there is none yet, or none at all.
fn read(fact: &RestoreFact, source: &Source, store: &StoreFact, answer: Option<&Inquiry>) -> Result<RestorePlan, Said> {
    if let Some((class, message)) = &store.problem {
        return Err((JobPhase::Waiting, Some(*class), message.clone()));
    }
    let finding = match answer {
        Some(Inquiry::Found(finding)) => finding,
        Some(Inquiry::Reading(Some(error))) => {
            return Err((JobPhase::Waiting, Some(bucket::class_of(error)), error.message.clone()));
        }
        _ => return Err((JobPhase::Running, None, "the bucket is being read".to_owned())),
    };
    match &finding.plan {
        Some(Ok(plan)) => match origin::out_of_range(source, plan) {
            Some((class, message)) => Err((JobPhase::Failed, Some(class), message)),
            None => Ok(shown(plan)),
        },
        // What is damaged or missing may be repaired, and a cluster may yet come to be: the bucket is asked again.
        Some(Err(error)) => {
            let is_final = matches!(error, PlanError::TooEarly { .. } | PlanError::Lineage(LineageError::NoSuchIncarnation { .. }));
            let phase = if is_final { JobPhase::Failed } else { JobPhase::Waiting };
            let made_at = fact.backup.as_ref().and_then(|backup| backup.status.as_ref()?.path.as_ref());
            let message = match made_at.filter(|path| **path != source.question.path) {
                Some(path) => format!("{error}; the KVBackup of that name has status.path {path}: create a KVRestore with that path"),
                None => error.to_string(),
            };
            Err((phase, Some(origin::class_of(error)), message))
        }
        None => Err((JobPhase::Running, None, "the bucket is being read".to_owned())),
    }
}

fn shown(plan: &PlannedRestore) -> RestorePlan {
    let number = |bytes: u64| i64::try_from(bytes).unwrap_or(i64::MAX);
    RestorePlan {
        parent: plan.parent.incarnation.to_string(),
        reachable: (plan.last_write.millis() > 0).then(|| time_of_millis(plan.last_write.millis())),
        shards: i32::try_from(plan.shards.len()).unwrap_or(i32::MAX),
        checkpoint_bytes: number(plan.file_bytes),
        log_bytes: number(plan.log_bytes),
        gaps: gaps(&plan.shards),
        torn: origin::torn(plan),
    }
}

/// What became of the cluster that is filled.
fn follow(fact: &RestoreFact, cluster: Option<&KVCluster>, status: &mut KVRestoreStatus) -> Said {
    let Some(cluster) = cluster else {
        let message = format!(
            "no KVCluster refers to it: create one with spec.bootstrap.restoreRef.name {}; if the source is in another namespace or \
             Kubernetes cluster, first add status.hold to its spec.archive.holds",
            fact.name
        );
        return (JobPhase::Pending, None, message);
    };
    status.cluster = cluster.metadata.name.clone();
    let of_cluster = cluster.status.clone().unwrap_or_default();
    let obeyed = has_obeyed(cluster, fact);
    // The cluster has made a plan of its own, and a living source has gone on in between.
    if let Some(plan) = status.plan.as_mut().filter(|_| obeyed) {
        plan.torn.clone_from(&of_cluster.torn);
    }
    if let Some(restore) = of_cluster.restore.as_ref().filter(|_| obeyed) {
        status.bytes_done = restore.bytes_done;
        status.percent = restore.percent;
        status.expected_end.clone_from(&restore.expected_end);
    }
    let worst = of_cluster.problems.first();
    match (obeyed, of_cluster.phase, worst) {
        (true, ClusterPhase::Running, _) => {
            status.percent = percent_fetched(&of_cluster);
            status.expected_end = None;
            (JobPhase::Complete, None, format!("the KVCluster {} serves the restored data", cluster.name_any()))
        }
        (_, _, Some(problem)) => (JobPhase::Waiting, Some(problem.class), problem.message.clone()),
        (true, ..) => (JobPhase::Running, None, format!("{}% fetched", status.percent)),
        (false, ClusterPhase::Running, _) => {
            let message = "the KVCluster serves other data, since its own volumes and archive come first: create it without the old \
                           volume claims, and with a new spec.archive.path";
            (JobPhase::Pending, None, message.to_owned())
        }
        (false, ..) => (JobPhase::Running, None, "the cluster has not started".to_owned()),
    }
}

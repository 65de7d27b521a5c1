//! Rehearsals: which backup gets one, and what its Job found.
//!
//! ```text
//! a new backup is annotated ─► it takes digests ─► Complete ─► Job ─► status.rehearsal.last
//! ```
//!
//! The newest annotated backup is pending until the status has its result. Names of backups sort by their scheduled times.
//! Jobs are not watched, and are read only while a backup is pending. No failure here ends the pass, so backups go on without any right to Jobs.

use super::{backup_for, is_of, summary};
use crate::{
    act,
    context::Context,
    error::Error,
    names::{ANNOTATION_DIGEST_TIMEOUT, ANNOTATION_FINGERPRINT, LABEL_REHEARSAL},
    observe,
    resources::rehearsal::{job, job_name, timeout},
    status::{self, Change},
};
use k8s_openapi::{
    api::{batch::v1::Job, core::v1::Pod},
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::Timestamp,
};
use kube::ResourceExt;
use std::time::Duration;
use strata_crds::{
    ErrorClass, JobPhase, KVBackup, KVCluster, KVScheduledBackup, KVScheduledBackupStatus, Period, Rehearsal, RehearsalResult,
};

/// The default of `spec.rehearsal.every`.
const EVERY: Duration = Duration::from_secs(168 * 3_600);

/// The default of `spec.rehearsal.digestTimeout`.
const DIGEST_TIMEOUT: &str = "15m";

/// Maximum length of a verdict, in bytes. With the backup's name, it must fit into an event.
const MESSAGE_BYTES_MAX: usize = 900;

/// How long a pod may wait before the status reports it. Every pod waits briefly for its volume and its image.
const START_GRACE: Duration = Duration::from_secs(60);

/// How far the pending rehearsal is.
#[derive(Clone, Debug, PartialEq)]
pub enum Progress {
    /// No Job is due, or the schedule is suspended.
    Idle,
    /// The Job cannot be read, created or replaced. The next pass tries again.
    Blocked(ErrorClass, String),
    /// The Job of this name exists.
    Running(String),
    /// The Job of this name exists, but its pod does not start, for this reason.
    NotStarted(String, String),
    /// The Job has ended.
    Ended(RehearsalResult),
}

fn last(schedule: &KVScheduledBackup) -> Option<&RehearsalResult> {
    schedule.status.as_ref()?.rehearsal.as_ref()?.last.as_ref()
}

fn duration(period: &Period) -> Duration {
    period.millis().map_or(Duration::MAX, Duration::from_millis)
}

fn every(spec: &Rehearsal) -> Duration {
    spec.every.as_ref().map_or(EVERY, duration)
}

/// The backup that is being rehearsed, or will be once it is complete.
pub fn pending<'a>(schedule: &KVScheduledBackup, backups: &'a [KVBackup]) -> Option<&'a KVBackup> {
    let annotated = backups.iter().filter(|backup| is_of(schedule, backup) && backup.annotations().contains_key(ANNOTATION_DIGEST_TIMEOUT));
    let newest = annotated.max_by_key(|backup| backup.name_any())?;
    let has_failed = newest.status.as_ref().is_some_and(|status| status.phase == JobPhase::Failed);
    let is_new = last(schedule).is_none_or(|last| last.backup < newest.name_any());
    (schedule.spec.rehearsal.is_some() && is_new && !has_failed).then_some(newest)
}

/// Annotates the new backup of the scheduled time `run`, if a rehearsal is due.
pub(super) fn annotate(schedule: &KVScheduledBackup, backups: &[KVBackup], run: Timestamp, mut backup: KVBackup) -> KVBackup {
    let Some(spec) = &schedule.spec.rehearsal else { return backup };
    let earlier = run.checked_sub(every(spec)).ok().map(|earlier| backup_for(schedule, earlier).name_any());
    let is_due = last(schedule).is_none_or(|last| !last.passed || earlier.is_some_and(|earlier| last.backup <= earlier));
    if is_due && pending(schedule, backups).is_none() {
        let timeout = spec.digest_timeout.as_ref().map_or(DIGEST_TIMEOUT, |period| period.0.as_str());
        backup.annotations_mut().insert(ANNOTATION_DIGEST_TIMEOUT.to_owned(), timeout.to_owned());
    }
    backup
}

/// Reads the Job of the pending backup, or creates it. A Job that waits for its pod is replaced if its settings have changed.
pub(super) async fn advance(context: &Context, now: Timestamp, schedule: &KVScheduledBackup, backups: &[KVBackup]) -> Progress {
    let Some(backup) = pending(schedule, backups).filter(|backup| summary(backup).is_some()) else { return Progress::Idle };
    Box::pin(read_or_create(context, now, schedule, backup)).await.unwrap_or_else(|error| match error.rejection() {
        Some(words) => Progress::Blocked(ErrorClass::ObjectRejected, shortened(&format!("cannot run the Job: {words}"))),
        None => Progress::Blocked(ErrorClass::Unreachable, shortened(&error.to_string())),
    })
}

async fn read_or_create(context: &Context, now: Timestamp, schedule: &KVScheduledBackup, backup: &KVBackup) -> Result<Progress, Error> {
    let (reader, name) = (context.sources.live(), job_name(schedule, backup));
    let mut waiting: Option<(Job, Vec<Pod>)> = None;
    if let Some(found) = reader.get::<Job>(&name).await? {
        // The pods of a replaced Job have the same label.
        let is_own = |pod: &Pod| pod.owner_references().iter().any(|owner| Some(&owner.uid) == found.metadata.uid.as_ref());
        let pods: Vec<Pod> = reader.list_by_label(LABEL_REHEARSAL, &name, is_own).await?;
        if let Some(ended) = result(now, backup, &found, &pods) {
            return Ok(Progress::Ended(ended));
        }
        if schedule.spec.suspend || !awaits_pod(&pods) {
            return Ok(unfinished(now, &found, &pods));
        }
        waiting = Some((found, pods));
    }
    if schedule.spec.suspend {
        return Ok(Progress::Idle);
    }
    let missing = |kind: &str, name: &str| Progress::Blocked(ErrorClass::ReferenceMissing, format!("the {kind} {name} does not exist"));
    let cluster_name = &schedule.spec.cluster_ref.name;
    let Some(cluster) = reader.get_living::<KVCluster>(cluster_name).await? else { return Ok(missing("KVCluster", cluster_name)) };
    let store_name = backup.status.as_ref().and_then(|status| status.object_store.as_deref()).unwrap_or_default();
    let (fact, _) = observe::stores::store(context, reader, store_name).await?;
    // Like the nodes, the Job keeps the settings that worked until new ones do.
    let Some(store) = fact.verified.or(fact.spec) else { return Ok(missing("KVObjectStore", store_name)) };
    let wanted = job(schedule, backup, &cluster, &store, &context.defaults);
    if let Some((found, pods)) = waiting {
        if !is_outdated(&found, &wanted) {
            return Ok(unfinished(now, &found, &pods));
        }
        act::delete_job(context, &found).await?;
    }
    act::create_job(context, &wanted).await?;
    Ok(Progress::Running(name))
}

fn is_pending(pod: &Pod) -> bool {
    pod.status.as_ref().and_then(|status| status.phase.as_deref()) == Some("Pending")
}

/// Whether an unfinished Job with these pods waits for one to start. Replacing it then loses no work.
pub fn awaits_pod(pods: &[Pod]) -> bool {
    pods.is_empty() || pods.iter().any(is_pending)
}

/// Whether a Job was made from other settings. The specs cannot be compared, since the API server adds defaults.
pub fn is_outdated(found: &Job, wanted: &Job) -> bool {
    found.annotations().get(ANNOTATION_FINGERPRINT) != wanted.annotations().get(ANNOTATION_FINGERPRINT)
}

/// The progress of a Job that has not ended.
pub fn unfinished(now: Timestamp, job: &Job, pods: &[Pod]) -> Progress {
    let (name, pod) = (job.name_any(), pods.iter().find(|pod| is_pending(pod)));
    let since = pod.map_or(&job.metadata, |pod| &pod.metadata).creation_timestamp.as_ref();
    let is_late = since.is_some_and(|since| since.0.checked_add(START_GRACE).is_ok_and(|end| end <= now));
    if !is_late || !awaits_pod(pods) {
        return Progress::Running(name);
    }
    let message = match pod {
        Some(pod) => format!("the pod {} is Pending: {}", pod.name_any(), obstacle(pod).as_deref().unwrap_or("see its events")),
        None => format!("the Job {name} has no pod: see its events for a quota or a policy that refuses one"),
    };
    Progress::NotStarted(name, shortened(&message))
}

/// Why a pod is pending, in the words of the scheduler or the kubelet.
fn obstacle(pod: &Pod) -> Option<String> {
    let status = pod.status.as_ref()?;
    if let Some(refusal) = status.conditions.iter().flatten().find(|one| one.type_ == "PodScheduled" && one.status == "False") {
        return Some(format!(
            "check scratchSize and scratchClassName of spec.rehearsal; the scheduler says: {}",
            refusal.message.as_ref()?
        ));
    }
    status.container_statuses.iter().flatten().find_map(|container| container.state.as_ref()?.waiting.as_ref()?.reason.clone())
}

/// The result of a Job that has ended. The verdict is the termination message of its last pod.
pub fn result(now: Timestamp, backup: &KVBackup, job: &Job, pods: &[Pod]) -> Option<RehearsalResult> {
    let status = job.status.as_ref()?;
    let end = status.conditions.iter().flatten().find(|one| one.status == "True" && matches!(one.type_.as_str(), "Complete" | "Failed"))?;
    let containers = pods.iter().filter_map(|pod| pod.status.as_ref()?.container_statuses.as_ref()).flatten();
    let exits =
        containers.filter(|container| container.name == "rehearse").filter_map(|container| container.state.as_ref()?.terminated.as_ref());
    let exit = exits.max_by_key(|exit| exit.finished_at.as_ref().map(|time| time.0));
    let digested = backup.status.as_ref().map_or((0, 0), |status| (status.digests.len(), status.checkpoints.len()));
    // The Job cannot use a digest that is older than its checkpoint. So its count decides, unless its pod is gone.
    let (compared, shards) = exit.and_then(|exit| compared_shards(exit.message.as_deref()?)).unwrap_or(digested);
    let (passed, reason) = match end.type_.as_str() {
        "Complete" if compared >= shards => (true, "Passed".to_owned()),
        "Complete" if compared > 0 => (true, "PartlyCompared".to_owned()),
        "Complete" => (false, "NotCompared".to_owned()),
        _ if exit.is_some_and(|exit| exit.exit_code == 1) => (false, ErrorClass::Damaged.name()),
        _ => (false, "NoVerdict".to_owned()),
    };
    let message = match exit {
        // A process that was killed gave no verdict.
        Some(exit) if exit.exit_code > 2 => Some(format!("exit code {}: {}", exit.exit_code, exit.reason.as_deref().unwrap_or("Error"))),
        _ => exit.and_then(|exit| exit.message.clone()).or_else(|| end.message.clone()),
    };
    let ended_at = end.last_transition_time.clone().unwrap_or(Time(now));
    let duration_seconds = status.start_time.as_ref().map_or(0, |start| ended_at.0.duration_since(start.0).as_secs());
    Some(RehearsalResult {
        backup: backup.name_any(),
        passed,
        reason,
        message: shortened(&message.unwrap_or_default()),
        ended_at,
        duration_seconds,
    })
}

/// The numbers of a verdict that ends like "compared 3 of 4 shards".
fn compared_shards(verdict: &str) -> Option<(usize, usize)> {
    let (compared, shards) = verdict.rsplit_once("compared ")?.1.strip_suffix(" shards")?.split_once(" of ")?;
    Some((compared.parse().ok()?, shards.parse().ok()?))
}

fn shortened(message: &str) -> String {
    message.trim().char_indices().take_while(|(at, _)| *at < MESSAGE_BYTES_MAX).map(|(_, letter)| letter).collect()
}

/// Adds `status.rehearsal` and the condition `Rehearsed` to the status that [`super::decide`] made.
pub fn report(now: Timestamp, schedule: &KVScheduledBackup, progress: Progress, status: &mut KVScheduledBackupStatus) {
    let Some(spec) = &schedule.spec.rehearsal else {
        status.rehearsal = None;
        return;
    };
    let runs = super::runs_around(now, &schedule.spec, Duration::ZERO);
    let interval = runs.map_or(Duration::ZERO, |(due, next)| next.duration_since(due).unsigned_abs()).max(every(spec));
    let max_age = spec.max_age.as_ref().map_or(interval.saturating_mul(2).saturating_add(timeout(spec)), duration);
    let state = status.rehearsal.get_or_insert_default();
    state.enabled_at.get_or_insert(Time(now));
    state.max_age_seconds = i32::try_from(max_age.as_secs()).unwrap_or(i32::MAX).into();
    state.job = if let Progress::Running(name) | Progress::NotStarted(name, _) = &progress { Some(name.clone()) } else { None };
    if let Progress::Ended(ended) = &progress {
        state.last = Some(ended.clone());
        state.last_passed = ended.passed.then(|| ended.clone()).or(state.last_passed.take());
    }
    let (holds, reason, message) = match (progress, &state.last) {
        (Progress::Blocked(class, message), _) => (false, class.name(), message),
        (Progress::NotStarted(_, message), _) => (false, "NotStarted".to_owned(), message),
        (_, Some(last)) => (last.passed, last.reason.clone(), format!("KVBackup {}: {}", last.backup, last.message)),
        (_, None) => (false, "Pending".to_owned(), "no rehearsal has ended yet".to_owned()),
    };
    let before = schedule.status.as_ref().map(|before| before.conditions.as_slice()).unwrap_or_default();
    let change = Change { now, generation: schedule.metadata.generation, reason, message };
    status.conditions.push(status::condition(before, &change, "Rehearsed", holds));
}

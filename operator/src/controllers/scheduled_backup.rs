//! KVScheduledBackup: creates a KVBackup for the last time of its schedule, and deletes old ones.
//!
//! - A backup is named after its time in the schedule, so a pass that is repeated, or a second operator, creates no second one.
//! - One backup at a time: while one is held up, later runs wait, and are then made up for by one.
//! - The newest complete backup stays however old it is: a month of failures must not leave a cluster without any.
//!
//! Not done here, and why: nothing is deleted in the bucket. Nodes do that once a KVBackup is gone (`decide/retention.rs`).

pub mod rehearsal;

use crate::{
    act,
    context::{Context, within_deadline},
    decide::needs_its_source,
    error::Error,
    limits::{KEEP_BACKUPS_FOR, SCHEDULE_PASS, SCHEDULED_BACKUPS_MAX},
    names::LABEL_SCHEDULE,
    reader::Reader,
    status::{self, Change},
};
use chrono::{DateTime, Utc};
use croner::parser::{CronParser, Seconds, Year};
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::{ResourceExt, runtime::controller::Action};
use std::{sync::Arc, time::Duration};
use strata_crds::{
    BackupSummary, ErrorClass, JobPhase, KVBackup, KVBackupSpec, KVRestore, KVScheduledBackup, KVScheduledBackupSpec,
    KVScheduledBackupStatus,
};

/// One pass over one KVScheduledBackup.
pub async fn reconcile(object: Arc<KVScheduledBackup>, context: Arc<Context>) -> Result<Action, Error> {
    within_deadline(&*object, &context, Box::pin(pass(&object.name_any(), &context))).await
}

async fn pass(name: &str, context: &Context) -> Result<Action, Error> {
    let now = Timestamp::now();
    let has_work = |(schedule, backups, restores): &Objects| {
        let decision = decide(now, schedule, backups, restores);
        decision.create.is_some() || !decision.delete.is_empty()
    };
    let mut objects = read(context.sources.cached(), name).await?;
    if objects.as_ref().is_some_and(has_work) {
        objects = read(context.sources.live(), name).await?;
    }
    let Some((schedule, backups, restores)) = objects else { return Ok(Action::await_change()) };
    let Decision { create, delete, mut status } = decide(now, &schedule, &backups, &restores);
    for backup in delete {
        act::delete_backup(context, backup).await?;
    }
    if let Some(backup) = create {
        act::create_backup(context, &backup).await?;
    }
    rehearsal::report(now, &schedule, rehearsal::advance(context, now, &schedule, &backups).await, &mut status);
    act::replace_status(context, &schedule, &KVScheduledBackup { status: Some(status), ..schedule.clone() }).await?;
    Ok(Action::requeue(SCHEDULE_PASS))
}

/// A schedule, its backups, and the restores that may need them.
type Objects = (KVScheduledBackup, Vec<KVBackup>, Vec<KVRestore>);

async fn read(reader: Reader<'_>, name: &str) -> Result<Option<Objects>, Error> {
    let Some(schedule) = reader.get_living::<KVScheduledBackup>(name).await? else { return Ok(None) };
    let backups = reader.list_by_label(LABEL_SCHEDULE, name, |_| true).await?;
    Ok(Some((schedule, backups, reader.list(|restore: &KVRestore| restore.spec.target.backup.is_some()).await?)))
}

/// What to do, and what to say afterwards.
#[derive(Debug)]
pub struct Decision<'a> {
    /// The backup that is due.
    pub create: Option<KVBackup>,
    /// Backups whose time is over.
    pub delete: Vec<&'a KVBackup>,
    /// The status once both are done.
    pub status: KVScheduledBackupStatus,
}

/// What to do about a schedule, given all backups and restores of its namespace.
pub fn decide<'a>(now: Timestamp, schedule: &KVScheduledBackup, backups: &'a [KVBackup], restores: &[KVRestore]) -> Decision<'a> {
    let own: Vec<&KVBackup> = backups.iter().filter(|backup| is_of(schedule, backup)).collect();
    let mut status = schedule.status.clone().unwrap_or_default();
    status.observed_generation = schedule.metadata.generation.unwrap_or_default();
    status.newest = own.iter().copied().filter_map(summary).max_by_key(|summary| summary.time.0);
    status.next_run = None;
    // A line that is lost from a manifest must not delete backups.
    status.keep_for = schedule.spec.keep_for.clone().or(status.keep_for);
    let keep_for = keep_for(&status);
    let (mut create, mut delete) = (None, Vec::new());
    let trouble = match runs_around(now, &schedule.spec, keep_for) {
        Err(message) => Some((ErrorClass::InvalidSchedule.name(), message)),
        Ok(_) if schedule.spec.suspend => Some(("Suspended".to_owned(), "spec.suspend is true".to_owned())),
        Ok((due, next)) => {
            let unfinished = own.iter().find(|backup| ended_at(backup).is_none());
            // After an edit, the last time may lie before the schedule existed. That is no missed run.
            let existed = schedule.metadata.creation_timestamp.as_ref().is_none_or(|created| created.0 <= due);
            if unfinished.is_none() && status.last_run.as_ref().is_none_or(|last| existed && last.0 < due) {
                (create, status.last_run) = (Some(rehearsal::annotate(schedule, backups, due, backup_for(schedule, due))), Some(Time(due)));
            }
            status.next_run = Some(Time(next));
            let in_use = restores.iter().filter(|restore| needs_its_source(restore, now)).flat_map(|restore| &restore.spec.target.backup);
            let rehearsed = rehearsal::pending(schedule, backups).and_then(|backup| backup.metadata.name.as_ref());
            let spared: Vec<&String> = in_use.chain(rehearsed).chain(status.newest.as_ref().map(|newest| &newest.name)).collect();
            let is_old = |ended: Timestamp| ended.checked_add(keep_for).is_ok_and(|end| end <= now);
            delete.extend(own.iter().filter(|backup| ended_at(backup).is_some_and(is_old) && !spared.contains(&&backup.name_any())));
            let is_overdue = existed && status.last_run.as_ref().is_some_and(|last| last.0 < due);
            unfinished.or_else(|| own.iter().max_by_key(|backup| ended_at(backup))).and_then(|last| trouble_of(last, is_overdue))
        }
    };
    status.backups = own.iter().filter(|backup| summary(backup).is_some() && !delete.contains(*backup)).count() as i64;
    let is_ready = trouble.is_none();
    let (reason, message) = trouble.unwrap_or_else(|| ("Scheduled".to_owned(), "backups are made as scheduled".to_owned()));
    let change = Change { now, generation: schedule.metadata.generation, reason, message };
    status.conditions = vec![status::condition(&status.conditions, &change, "Ready", is_ready)];
    Decision { create, delete, status }
}

/// The last time of the schedule and the next one, or what is wrong with it.
fn runs_around(now: Timestamp, spec: &KVScheduledBackupSpec, keep_for: Duration) -> Result<(Timestamp, Timestamp), String> {
    const REMEDY: &str = "write minute, hour, day, month and weekday, such as \"0 3 * * *\"";
    let parser = CronParser::builder().seconds(Seconds::Disallowed).year(Year::Disallowed).build();
    let cron = parser.parse(&spec.schedule).map_err(|error| format!("spec.schedule is not valid ({error}): {REMEDY}"))?;
    let start = DateTime::<Utc>::from_timestamp(now.as_second(), 0).unwrap_or_default();
    let to_timestamp = |time: DateTime<Utc>| Timestamp::from_second(time.timestamp()).ok();
    let coming = || cron.iter_after(start).map_while(to_timestamp);
    let last = cron.find_previous_occurrence(&start, true).ok().and_then(to_timestamp);
    let runs = last.zip(coming().next()).ok_or_else(|| format!("spec.schedule names a day that never comes: {REMEDY}"))?;
    let horizon = now.checked_add(keep_for).unwrap_or(Timestamp::MAX);
    if coming().take_while(|run| *run <= horizon).nth(SCHEDULED_BACKUPS_MAX).is_some() {
        return Err(format!(
            "spec.schedule and spec.keepFor would keep more than {SCHEDULED_BACKUPS_MAX} backups: run less often, or lower keepFor"
        ));
    }
    Ok(runs)
}

/// A number too large to count in milliseconds means for ever.
fn keep_for(status: &KVScheduledBackupStatus) -> Duration {
    status.keep_for.as_ref().map_or(KEEP_BACKUPS_FOR, |period| period.millis().map_or(Duration::MAX, Duration::from_millis))
}

/// An earlier schedule of this name may have been for another cluster.
fn is_of(schedule: &KVScheduledBackup, backup: &KVBackup) -> bool {
    let is_labelled = backup.labels().get(LABEL_SCHEDULE) == Some(&schedule.name_any());
    is_labelled && backup.spec.cluster_ref == schedule.spec.cluster_ref && backup.metadata.deletion_timestamp.is_none()
}

/// It has no owner reference: a schedule that is deleted by mistake must not take the backups with it.
fn backup_for(schedule: &KVScheduledBackup, run: Timestamp) -> KVBackup {
    let name = format!("{}-{}", schedule.name_any(), run.strftime("%Y%m%d-%H%M"));
    let mut backup = KVBackup::new(&name, KVBackupSpec { cluster_ref: schedule.spec.cluster_ref.clone() });
    backup.labels_mut().insert(LABEL_SCHEDULE.to_owned(), schedule.name_any());
    backup
}

fn ended_at(backup: &KVBackup) -> Option<Timestamp> {
    backup.status.as_ref().filter(|status| status.phase.is_terminal())?.ended_at.as_ref().map(|time| time.0)
}

fn summary(backup: &KVBackup) -> Option<BackupSummary> {
    let status = backup.status.as_ref().filter(|status| status.phase == JobPhase::Complete)?;
    Some(BackupSummary { name: backup.name_any(), time: status.time.clone()?, bytes: status.bytes_total })
}

/// The reason and the message of a backup that has a problem, or that keeps the next one waiting.
fn trouble_of(backup: &KVBackup, is_overdue: bool) -> Option<(String, String)> {
    let (class, message) = match backup.status.as_ref().and_then(|status| status.problem.as_ref()) {
        Some(problem) => (problem.class, problem.message.as_str()),
        None if is_overdue => (ErrorClass::Timeout, "it is still running, and the next one is due: check the KVCluster"),
        None => return None,
    };
    Some((class.name(), format!("KVBackup {}: {message}", backup.name_any())))
}

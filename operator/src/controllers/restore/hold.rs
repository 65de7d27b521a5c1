//! What a restore asks of a source that cannot see it, and whether that source's cleanup has passed it.
//!
//! The source's bucket is only read, and only while the restored cluster misses something.

use crate::{
    bucket::{Ask, Inquiry, Moment, Question},
    observation::RestoreFact,
    origin,
    status::{self, Change},
};
use k8s_openapi::{
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::{SignedDuration, Timestamp},
};
use kube::ResourceExt;
use strata_archive::restore::PlanError;
use strata_crds::{Condition, ErrorClass, Hold, KVCluster, KVRestore, KVRestoreStatus, TargetKind, time_of_millis};

/// How long a suggested hold lasts.
const LASTS: SignedDuration = SignedDuration::from_hours(7 * 24);

/// A suggestion with less time left gets a later end.
const LEFT_MIN: SignedDuration = SignedDuration::from_hours(3 * 24);

const SOURCE_TRIMMED: &str = "SourceTrimmed";

/// The entry for the source's `spec.archive.holds`, once there is a plan.
pub(super) fn suggest(now: Timestamp, restore: &KVRestore, status: &KVRestoreStatus) -> Option<Hold> {
    let (plan, old, target) = (status.plan.as_ref()?, status.hold.as_ref(), &restore.spec.target);
    // The plan's last write would not do: that of an idle source may be older than its floor.
    let latest = old.and_then(|old| old.time.as_ref()).map_or(now, |time| time.0);
    let time = match target.kind {
        TargetKind::Backup => None,
        TargetKind::Time => target.time.as_ref().map(|time| Time(time.0.min(latest))),
        TargetKind::Consistent => old.and_then(|old| old.time.clone()).or_else(|| plan.reachable.clone()),
        // The latest state is chosen when a cluster begins.
        TargetKind::Latest => status.source_unused_since.is_none().then_some(Time(latest)),
    };
    let name = format!("{}/{}", restore.namespace().unwrap_or_default(), restore.name_any());
    Some(Hold { name, expires: expiry(now, old), backup: target.backup.clone(), time, incarnation: Some(plan.parent.clone()) })
}

/// An end that is days away, and seldom changes.
pub(super) fn expiry(now: Timestamp, old: Option<&Hold>) -> Time {
    let kept = old.map(|old| old.expires.0).filter(|expires| expires.duration_since(now) >= LEFT_MIN);
    Time(kept.unwrap_or_else(|| now.checked_add(LASTS).unwrap_or(now)))
}

/// Whether the cluster has a problem that deleted objects would explain. A failing copy of cold values is `ArchiveFailing`.
fn misses_objects(status: &KVRestoreStatus, cluster: Option<&KVCluster>) -> bool {
    use ErrorClass::{ArchiveFailing, Damaged, Internal, NotFound, TargetTooEarly};
    let Some(cluster) = cluster.and_then(|cluster| cluster.status.as_ref()) else { return false };
    let is_reading = !status.phase.is_terminal() || cluster.depends_on_source.is_some();
    let is_failing =
        cluster.problems.iter().any(|problem| matches!(problem.class, ArchiveFailing | Internal | Damaged | NotFound | TargetTooEarly));
    status.source_unused_since.is_none() && is_reading && is_failing
}

/// The condition of an earlier pass. A floor never goes back, so one answer is enough.
fn known(fact: &RestoreFact) -> Option<&Condition> {
    fact.found.as_ref()?.status.as_ref()?.conditions.iter().find(|condition| condition.type_ == SOURCE_TRIMMED)
}

/// What to ask the source's bucket for [`tell_trimmed`], given the restore's next status.
pub fn trim_question(fact: &RestoreFact, status: &KVRestoreStatus, cluster: Option<&KVCluster>) -> Option<Question> {
    let hold = status.hold.as_ref().filter(|_| misses_objects(status, cluster) && known(fact).is_none())?;
    let question = origin::source(fact).ok()?.question;
    if hold.backup.is_some() {
        return Some(question);
    }
    // The refusal of this plan names the floor.
    let incarnation = hold.incarnation.as_ref().and_then(|text| text.parse().ok());
    Some(Question { ask: Ask::Plan { moment: Moment::Time(0), incarnation }, ..question })
}

/// Sets the condition `SourceTrimmed` while the cluster misses objects of a state that the source no longer keeps.
pub fn tell_trimmed(
    now: Timestamp,
    fact: &RestoreFact,
    answer: Option<&Inquiry>,
    cluster: Option<&KVCluster>,
    status: &mut KVRestoreStatus,
) {
    status.conditions.retain(|condition| condition.type_ != SOURCE_TRIMMED);
    if !misses_objects(status, cluster) {
        return;
    }
    let Some(condition) = known(fact).cloned().or_else(|| found(now, status, answer?)) else { return };
    if let Some(problem) = &mut status.problem {
        problem.message.clone_from(&condition.message);
    }
    status.conditions.push(condition);
}

fn found(now: Timestamp, status: &KVRestoreStatus, answer: &Inquiry) -> Option<Condition> {
    let Inquiry::Found(finding) = answer else { return None };
    let cause = match (finding.plan.as_ref()?.as_ref().err()?, &status.hold.as_ref()?.time) {
        (PlanError::NoSuchBackup { name, .. }, _) => format!("it no longer keeps the backup {name}"),
        (PlanError::TooEarly { earliest_ms, .. }, Some(time)) if time.0 < time_of_millis(*earliest_ms).0 => {
            format!("it begins at {}, and the state of {} is needed", time_of_millis(*earliest_ms).0, time.0)
        }
        _ => return None,
    };
    let message = format!(
        "the source's archive was trimmed past this restore: {cause}; put the deleted objects back, or declare a hold in the source's \
         spec.archive.holds and restore a later state into a new KVCluster"
    );
    let change = Change { now, generation: Some(status.observed_generation), reason: ErrorClass::TargetTooEarly.name(), message };
    Some(status::condition(&[], &change, SOURCE_TRIMMED, true))
}

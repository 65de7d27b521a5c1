//! Rehearsals: the digests of a backup, the Job, and the schedule's status.

use crate::jobs::{serving, yaml};
use k8s_openapi::{
    api::{batch::v1::Job, core::v1::Pod},
    apimachinery::pkg::apis::meta::v1::Time,
    jiff::Timestamp,
};
use kube::{
    ResourceExt,
    runtime::{reflector, watcher::Event},
};
use std::time::Duration;
use strata_base::Hlc;
use strata_crds::{ErrorClass, JobPhase, KVBackup, KVBackupStatus, KVScheduledBackup, RecoveryStatus, time_of_millis};
use strata_node_api::{CheckpointReport, ComparisonReport, ComparisonState, OrderKind, RecordedBackup, ShardArchive, ShardOrigin};
use strata_operator::{
    controllers::{
        backup,
        scheduled_backup::{
            Decision, decide,
            rehearsal::{self, Progress},
        },
    },
    decision::Act,
    metrics::Metrics,
    observation::Observation,
    resources::rehearsal::job,
};

/// One pass over a backup. Returns the number of digests that it orders.
fn pass(millis: u64, object: &mut KVBackup, seen: &Observation) -> usize {
    let decision = backup::decide(time_of_millis(millis).0, object, Some(seen));
    object.status = Some(decision.status);
    decision.orders.iter().filter(|act| matches!(act, Act::Order { order, .. } if matches!(order.order, OrderKind::Compare { .. }))).count()
}

/// A backup of two shards at `millis`, whose replicas have answered the orders for digests with `state`.
fn backup_after(state: &ComparisonState, millis: u64) -> (JobPhase, usize, Option<Time>) {
    backup_archived_to(12, state, millis)
}

/// Likewise, where the bucket has each log up to `archived`. The digests are of entry 12.
fn backup_archived_to(archived: u64, state: &ComparisonState, millis: u64) -> (JobPhase, usize, Option<Time>) {
    let status = backup_with_timeout("1m", archived, state, millis);
    (status.phase, status.digests.len(), status.time)
}

fn backup_with_timeout(timeout: &str, archived: u64, state: &ComparisonState, millis: u64) -> KVBackupStatus {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().recovery =
        Some(RecoveryStatus { latest: Some(time_of_millis(9_000)), ..RecoveryStatus::default() });
    let mut object: KVBackup = yaml("{metadata: {name: one}, spec: {clusterRef: {name: orders}}}");
    object.annotations_mut().insert("strata.dev/digest-timeout".to_owned(), timeout.to_owned());
    assert_eq!([5_000, 5_500].map(|millis| pass(millis, &mut object, &seen)), [0, 0], "checkpoints come first");
    for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
        let at = ShardOrigin { shard: held.shard, fork_epoch: 0, index: 9, term: 6, hlc: Hlc::from_millis(6_000) };
        held.checkpoint = Some(CheckpointReport { number: 1, at, covers_millis: 6_000, bytes: 100 });
    }
    assert_eq!([7_000, 7_500].map(|millis| pass(millis, &mut object, &seen)), [0, 2]);
    for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
        let (hlc, state) = (Hlc::from_millis(7_600), state.clone());
        held.comparison = Some(ComparisonReport { comparison: 7, index: 12, term: 6, hlc, keys: 1, expires: 0, state });
        held.archive = Some(ShardArchive { archived, recovery_latest_millis: 9_000, lag_millis: 0, bytes_at_risk: 0, gaps: Vec::new() });
    }
    assert_eq!(pass(millis, &mut object, &seen), 0);
    if let Some(time) = object.status.as_ref().and_then(|status| status.time.clone()) {
        let record = RecordedBackup { name: object.name_any(), time_millis: time.0.as_millisecond() as u64, namespace_uid: String::new() };
        seen.reports.values_mut().filter_map(|report| report.archive.as_mut()).for_each(|archive| archive.backups.push(record.clone()));
        pass(millis, &mut object, &seen);
    }
    object.status.unwrap_or_default()
}

#[test]
fn a_malformed_digest_timeout_is_reported_and_costs_no_digest() {
    let done = ComparisonState::Done { records: 1, digest: "ab".to_owned() };
    for (timeout, is_malformed) in [("90s", false), ("soon", true), ("15", true), ("", true)] {
        let status = backup_with_timeout(timeout, 12, &done, 9_000);
        let warns = status.conditions[0].message.contains("strata.dev/digest-timeout is not valid");
        assert_eq!((status.phase, status.digests.len(), warns), (JobPhase::Complete, 2, is_malformed), "{timeout}");
    }
}

#[test]
fn a_backup_reaches_past_its_digests() {
    let done = ComparisonState::Done { records: 1, digest: "ab".to_owned() };
    assert_eq!(backup_after(&done, 9_000), (JobPhase::Complete, 2, Some(time_of_millis(8_000))));
    assert_eq!(backup_archived_to(11, &done, 9_000), (JobPhase::Running, 0, None));
}

#[test]
fn digests_that_fail_or_hang_do_not_block_a_backup() {
    let complete = (JobPhase::Complete, 0, Some(time_of_millis(6_000)));
    assert_eq!(backup_after(&ComparisonState::Failed { message: String::new() }, 9_000), complete);
    assert_eq!(backup_after(&ComparisonState::Digesting, 66_000), (JobPhase::Running, 0, None));
    assert_eq!(backup_after(&ComparisonState::Digesting, 67_000), complete);
}

fn nightly() -> KVScheduledBackup {
    yaml(
        "{metadata: {name: n, namespace: shop, uid: u}, spec: {clusterRef: {name: orders}, schedule: '0 3 * * *', keepFor: 48h, rehearsal: {}}}",
    )
}

fn exited(now: Timestamp, backup: &KVBackup, code: i32) -> Progress {
    exited_with(now, backup, code, "verdict")
}

fn exited_with(now: Timestamp, backup: &KVBackup, code: i32, verdict: &str) -> Progress {
    let (kind, start) = (if code == 0 { "Complete" } else { "Failed" }, now - Duration::from_secs(90));
    let job = yaml(&format!("status: {{startTime: '{start}', conditions: [{{type: {kind}, status: 'True'}}]}}"));
    let pod = yaml(&format!(
        "status: {{containerStatuses: [{{name: rehearse, state: {{terminated: {{exitCode: {code}, message: '{verdict}'}}}}}}]}}"
    ));
    Progress::Ended(rehearsal::result(now, backup, &job, &[pod]).expect("it has ended"))
}

struct Outcome {
    rehearsed: Vec<String>,
    kept: Vec<String>,
    condition: String,
    metrics: String,
}

/// A pass every hour from the first of March at noon.
fn after_days(days: u32, progress: impl Fn(Timestamp, &KVBackup) -> Progress) -> Outcome {
    let mut now: Timestamp = "2026-03-01T12:00:00Z".parse().expect("a time");
    let (mut schedule, mut backups, mut rehearsed) = (nightly(), Vec::<KVBackup>::new(), Vec::<String>::new());
    for _ in 0..days * 24 {
        let Decision { create, delete, mut status } = decide(now, &schedule, &backups, &[]);
        let pending = rehearsal::pending(&schedule, &backups);
        rehearsed.extend(pending.map(ResourceExt::name_any));
        rehearsal::report(now, &schedule, pending.map_or(Progress::Idle, |backup| progress(now, backup)), &mut status);
        let complete =
            KVBackupStatus { phase: JobPhase::Complete, ended_at: Some(Time(now)), time: Some(Time(now)), ..KVBackupStatus::default() };
        let created = create.map(|backup| KVBackup { status: Some(complete), ..backup });
        backups = backups.iter().filter(|backup| !delete.contains(backup)).cloned().chain(created).collect();
        schedule.status = Some(status);
        now += Duration::from_secs(3_600);
    }
    rehearsed.dedup();
    let (metrics, (cache, mut watch)) = (Metrics::new(now), reflector::store::<KVScheduledBackup>());
    metrics.read_from(cache);
    watch.apply_watcher_event(&Event::Apply(schedule.clone()));
    let said = schedule.status.unwrap_or_default().conditions.remove(1);
    let condition = format!("{} {}: {}", said.status, said.reason, said.message);
    Outcome { rehearsed, kept: backups.iter().map(ResourceExt::name_any).collect(), condition, metrics: metrics.render(now, true) }
}

impl Outcome {
    fn seconds(&self, metric: &str) -> Option<u64> {
        let series = format!("strata_rehearsal_{metric}_seconds{{namespace=\"shop\",name=\"n\"}} ");
        self.metrics.lines().find_map(|line| line.strip_prefix(&series)?.parse().ok())
    }
}

#[test]
fn one_backup_a_week_is_rehearsed() {
    let outcome = after_days(15, |now, backup| exited(now, backup, 0));
    assert_eq!(outcome.rehearsed, ["n-20260301-0300", "n-20260308-0300", "n-20260315-0300"]);
    assert_eq!(outcome.condition, "True Passed: KVBackup n-20260315-0300: verdict");
    assert_eq!(["age", "max_age", "duration"].map(|metric| outcome.seconds(metric)), [Some(32 * 3_600), Some(348 * 3_600), Some(90)]);
}

#[test]
fn after_a_failure_the_next_backup_is_rehearsed_and_the_age_keeps_growing() {
    for (code, reason) in [(1, "Damaged"), (2, "NoVerdict")] {
        let outcome = after_days(2, |now, backup| exited(now, backup, code));
        assert_eq!(outcome.condition, format!("False {reason}: KVBackup n-20260303-0300: verdict"));
        assert_eq!((outcome.rehearsed.len(), outcome.seconds("age"), outcome.seconds("duration")), (3, Some(48 * 3_600), None));
    }
}

#[test]
fn only_a_rehearsal_that_compared_a_shard_resets_the_age() {
    for (compared, condition, age_hours) in [(4, "True Passed", 47), (3, "True PartlyCompared", 47), (0, "False NotCompared", 48)] {
        let verdict = format!("passed: restored 9 keys from 99 bytes, read 0 segments, compared {compared} of 4 shards");
        let outcome = after_days(2, |now, backup| exited_with(now, backup, 0, &verdict));
        assert!(outcome.condition.starts_with(condition), "{}", outcome.condition);
        assert_eq!(outcome.seconds("age"), Some(age_hours * 3_600));
    }
}

#[test]
fn a_rehearsal_that_runs_or_is_forbidden_keeps_its_backup_and_holds_up_no_other() {
    for progress in [Progress::Running("job".to_owned()), Progress::Blocked(ErrorClass::ObjectRejected, "forbidden".to_owned())] {
        let outcome = after_days(10, |_, _| progress.clone());
        assert_eq!(outcome.rehearsed, ["n-20260301-0300"]);
        assert_eq!(outcome.kept, ["n-20260301-0300", "n-20260310-0300", "n-20260311-0300"]);
    }
}

#[test]
fn the_job_has_the_identity_of_the_nodes_and_none_of_their_labels() {
    let mut seen = serving();
    seen.cluster.spec.pod_template = yaml("{labels: {app: orders}, securityContext: {runAsUser: 7}}");
    let store = yaml("{bucket: strata, pathStyle: false, webIdentity: {roleARN: role, serviceAccountName: bucket}}");
    let object = yaml("{metadata: {name: one}, spec: {clusterRef: {name: orders}}, status: {digests: [{shard: a, index: 9, sha256: b}]}}");
    let template = job(&nightly(), &object, &seen.cluster, &store, &seen.defaults).spec.unwrap_or_default().template;
    let labels = template.metadata.and_then(|metadata| metadata.labels).unwrap_or_default();
    assert_eq!(Vec::from_iter(labels.into_keys()), ["app.kubernetes.io/name", "strata.dev/rehearsal"]);
    let pod = template.spec.unwrap_or_default();
    assert_eq!((pod.service_account_name.as_deref(), pod.automount_service_account_token), (Some("bucket"), Some(false)));
    assert_eq!(pod.security_context, seen.cluster.spec.pod_template.security_context);
    assert_eq!(Vec::from_iter(pod.volumes.iter().flatten().map(|volume| volume.name.as_str())), ["data", "object-store"]);
    let arguments = pod.containers[0].args.clone().unwrap_or_default().join(" ");
    let end = "--role-arn=role --web-identity-token-file=/etc/strata/object-store/token --virtual-host --digest=a:9:b";
    assert!(arguments.ends_with(end), "{arguments}");
}

#[test]
fn pod_labels_make_the_job_neither_a_mirror_nor_an_endpoint() {
    let (seen, mut schedule) = (serving(), nightly());
    schedule.spec.rehearsal = Some(yaml("{podLabels: {app: web, strata.dev/cluster: orders, strata.dev/mirror-of: orders}}"));
    let (object, store) = (yaml("{metadata: {name: one}, spec: {clusterRef: {name: orders}}}"), yaml("{bucket: strata, pathStyle: false}"));
    let template = job(&schedule, &object, &seen.cluster, &store, &seen.defaults).spec.unwrap_or_default().template;
    let labels = template.metadata.and_then(|metadata| metadata.labels).unwrap_or_default();
    assert_eq!(Vec::from_iter(labels.into_keys()), ["app", "app.kubernetes.io/name", "strata.dev/rehearsal"]);
    assert_eq!(template.spec.and_then(|pod| pod.readiness_gates).map(|gates| gates.len()), Some(1));
}

fn pod_with(status: &str) -> Pod {
    yaml(&format!("{{metadata: {{name: p, creationTimestamp: '1970-01-01T00:00:00Z'}}, status: {status}}}"))
}

#[test]
fn the_status_says_why_a_pod_does_not_start() {
    let found: Job = yaml("metadata: {name: j, creationTimestamp: '1970-01-01T00:00:00Z'}");
    let unplaced = pod_with("{phase: Pending, conditions: [{type: PodScheduled, status: 'False', message: no room}]}");
    let unpulled = pod_with("{phase: Pending, containerStatuses: [{name: rehearse, state: {waiting: {reason: ErrImagePull}}}]}");
    for (pods, reason, words) in [
        (vec![unplaced], "NotStarted", "the scheduler says: no room"),
        (vec![pod_with("{phase: Failed}"), unpulled], "NotStarted", "the pod p is Pending: ErrImagePull"),
        (Vec::new(), "NotStarted", "the Job j has no pod"),
        (vec![pod_with("{phase: Running}")], "Pending", "no rehearsal has ended"),
    ] {
        assert_eq!(rehearsal::unfinished(time_of_millis(59_000).0, &found, &pods), Progress::Running("j".to_owned()));
        let (now, mut status) = (time_of_millis(60_000).0, strata_crds::KVScheduledBackupStatus::default());
        rehearsal::report(now, &nightly(), rehearsal::unfinished(now, &found, &pods), &mut status);
        let said = status.conditions.remove(0);
        assert!(said.reason == reason && said.message.contains(words), "{said:?}");
        assert_eq!(status.rehearsal.and_then(|state| state.job).as_deref(), Some("j"));
    }
}

#[test]
fn only_a_waiting_job_with_other_settings_is_replaced() {
    let seen = serving();
    let object: KVBackup = yaml("{metadata: {name: one}, spec: {clusterRef: {name: orders}}}");
    let made = |settings: &str| {
        let mut schedule = nightly();
        schedule.spec.rehearsal = Some(yaml(settings));
        job(&schedule, &object, &seen.cluster, &yaml("{bucket: strata, pathStyle: false}"), &seen.defaults)
    };
    let edits = ["{}", "{every: 1h}", "{scratchSize: 5Gi}", "{scratchClassName: fast}"];
    assert_eq!(edits.map(|edit| rehearsal::is_outdated(&made("{}"), &made(edit))), [false, false, true, true]);
    let phases = ["{phase: Pending}", "{phase: Running}", "{phase: Succeeded}", "{phase: Failed}"];
    assert_eq!(phases.map(|phase| rehearsal::awaits_pod(&[pod_with(phase)])), [true, false, false, false]);
}

#[test]
fn from_level_10_on_a_backup_waits_for_its_ends_and_keeps_them() {
    for (level, expected) in [(9, vec![]), (10, vec![(0, 12); 2])] {
        let mut seen = serving();
        seen.cluster.status.get_or_insert_default().recovery =
            Some(RecoveryStatus { latest: Some(time_of_millis(9_000)), ..RecoveryStatus::default() });
        for report in seen.reports.values_mut() {
            report.tables.get_or_insert_default().catalog.feature_level = strata_base::FeatureLevel(level);
            report.archive.iter_mut().for_each(|archive| archive.claim = strata_node_api::ClaimState::Taken);
        }
        let mut object: KVBackup = yaml("{metadata: {name: one}, spec: {clusterRef: {name: orders}}}");
        pass(5_000, &mut object, &seen);
        for (archived, recovery_latest_millis) in [(10, 5_999), (12, 6_000), (20, 9_000)] {
            for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
                let at = ShardOrigin { shard: held.shard, fork_epoch: 0, index: 9, term: 6, hlc: Hlc::from_millis(6_000) };
                held.checkpoint = Some(CheckpointReport { number: 1, at, covers_millis: 6_000, bytes: 100 });
                held.archive = Some(ShardArchive { archived, recovery_latest_millis, lag_millis: 0, bytes_at_risk: 0, gaps: Vec::new() });
            }
            pass(9_000, &mut object, &seen);
        }
        let orders = backup::decide(time_of_millis(9_000).0, &object, Some(&seen)).orders;
        let [Act::Order { order, .. }] = orders.as_slice() else { panic!("one order is given: {orders:?}") };
        let OrderKind::RecordBackup { ends, .. } = &order.order else { panic!("the record is ordered: {order:?}") };
        assert_eq!(Vec::from_iter(ends.values().copied()), expected, "level {level}");
    }
}

//! Object stores, backups and restores: what is ordered, and what is said.

use crate::{bucket::put_cluster, decide::seen_after};
use k8s_openapi::jiff::Timestamp;
use std::sync::Arc;
use strata_archive::{
    format::documents::BackupRefusal,
    store::{self, MemoryObjects, ObjectError},
};
use strata_base::{Hlc, ShardId};
use strata_crds::{
    BackupCheckpoint, ErrorClass, JobPhase, KVBackup, KVBackupStatus, KVObjectStore, KVRestore, KVRestoreStatus, Period, RecoveryStatus,
    time_of_millis,
};
use strata_node_api::{ArchiveReport, CheckpointReport, ClaimState, ObjectProblem, OrderKind, RecordedBackup, ShardOrigin, ShardRole};
use strata_operator::{
    bucket::Inquiry,
    bucket_access::unverified_change,
    controllers::{backup, object_store, restore},
    decide::decide,
    decision::Act,
    observation::{Observation, RestoreFact, StoreFact},
    origin,
};

pub fn yaml<T: serde::de::DeserializeOwned>(text: &str) -> T {
    serde_yaml_ng::from_str(text).expect("the fixture is what the type says")
}

fn at(millis: u64) -> Timestamp {
    time_of_millis(millis).0
}

fn block_on<T>(future: impl Future<Output = T>) -> T {
    tokio::runtime::Builder::new_current_thread().enable_time().build().expect("a runtime").block_on(future)
}

fn store() -> KVObjectStore {
    yaml(
        "{apiVersion: strata.dev/v1alpha1, kind: KVObjectStore, metadata: {name: s3, generation: 2},
          spec: {bucket: strata, credentialsSecretRef: {name: s3-credentials}}}",
    )
}

#[test]
fn a_probe_leaves_nothing_behind() {
    let bucket = MemoryObjects::default();
    block_on(object_store::probe(&bucket, "strata-probe/uid", object_store::Depth::Multipart)).expect("memory answers");
    assert_eq!(bucket.keys(), Vec::<String>::new());
}

#[test]
fn a_store_that_fails_says_its_class_since_when_and_heals() {
    let denied = || Err((ErrorClass::AccessDenied, "the key is unknown".to_owned()));
    let mut object = store();
    object.status = Some(object_store::decide(at(1_000), &object, denied(), Some("1".to_owned())));
    object.status = Some(object_store::decide(at(11_000), &object, denied(), Some("1".to_owned())));
    let status = object.status.clone().expect("it was just set");
    let problem = status.problem.expect("it fails");
    assert_eq!((problem.since.0, problem.attempts), (at(1_000), 2));
    assert_eq!((status.conditions[0].status.as_str(), status.conditions[0].reason.as_str()), ("False", "AccessDenied"));
    let healed = object_store::decide(at(21_000), &object, Ok(object_store::Found::default()), Some("2".to_owned()));
    assert_eq!((healed.problem, healed.conditions[0].status.as_str()), (None, "True"));
}

#[test]
fn a_change_of_a_store_that_fails_holds_back_nothing_else() {
    let mut object = store();
    object.status = Some(object_store::decide(at(1_000), &object, Ok(object_store::Found::default()), None));
    object.spec.region = "mistyped".to_owned();
    object.status = Some(object_store::decide(at(2_000), &object, Err((ErrorClass::Dns, String::new())), None));
    let mut seen = serving();
    let fact = seen.stores.entry("s3".to_owned()).or_default();
    (fact.spec, fact.verified) = (Some(object.spec.clone()), unverified_change(&object).0);
    seen.cluster.spec.auth = Some(yaml("passwordSecretRef: {name: secret}"));
    let acts = format!("{:?}", strata_operator::decide::decide(&seen).acts);
    assert!(acts.contains("password_file") && !acts.contains("mistyped"), "{acts}");
    object.spec = store().spec;
    assert_eq!(unverified_change(&object), (None, None), "undoing it needs no answer of the bucket");
}

#[test]
fn a_store_is_probed_when_its_time_is_over_or_its_credentials_are_others() {
    let mut object = store();
    assert_eq!(object_store::not_due(at(0), &object, Some("1")), None);
    object.status = Some(object_store::decide(at(1_000), &object, Ok(object_store::Found::default()), Some("1".to_owned())));
    assert!(object_store::not_due(at(2_000), &object, Some("1")).is_some());
    assert_eq!(object_store::not_due(at(2_000), &object, Some("2")), None, "rotated credentials are probed at once");
    assert_eq!(object_store::not_due(at(40_000), &object, Some("1")), None);
}

#[test]
fn multipart_uploads_are_probed_once_for_a_spec_and_a_versioned_bucket_is_written_once_an_hour() {
    use object_store::{Depth, Found, decide, depth};
    let mut object = store();
    assert_eq!(depth(at(0), &object, "1"), Depth::Multipart);
    object.status = Some(decide(at(0), &object, Ok(Found::default()), Some("1".to_owned())));
    assert_eq!(depth(at(0), &object, "1"), Depth::Write);
    object.status = Some(decide(at(0), &object, Ok(Found { is_versioned: true }), Some("1".to_owned())));
    assert_eq!(
        [depth(at(0), &object, "1"), depth(at(0), &object, "2"), depth(at(3_600_000), &object, "1")],
        [Depth::List, Depth::Write, Depth::Write]
    );
    object.spec.omit_multipart_checksums = true;
    assert_eq!(depth(at(0), &object, "1"), Depth::Multipart);
}

/// A cluster that archives and serves.
pub fn serving() -> Observation {
    seen_after(
        "archive
         pod orders-a-0 holds a1
         pod orders-b-0 holds b1
         pod orders-c-0 holds c1
         > pass
         > pass
         > pass
         > pass",
    )
}

fn backup_of(status: Option<KVBackupStatus>) -> KVBackup {
    let mut backup: KVBackup = yaml(
        "{apiVersion: strata.dev/v1alpha1, kind: KVBackup, metadata: {name: nightly, generation: 1}, spec: {clusterRef: {name: orders}}}",
    );
    backup.status = status;
    backup
}

fn checkpointed(seen: &mut Observation, number: u64, covers_millis: u64) {
    for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
        let at = ShardOrigin { shard: held.shard, fork_epoch: 0, index: 9, term: 6, hlc: Hlc::from_millis(covers_millis) };
        held.checkpoint = Some(CheckpointReport { number, at, covers_millis, bytes: 100 });
    }
}

#[test]
fn a_backup_begins_before_it_orders_and_is_complete_when_the_bucket_records_it() {
    let mut seen = serving();
    let begun = backup::decide(at(5_000), &backup_of(None), Some(&seen));
    assert_eq!((begun.orders.len(), begun.status.started_at.clone()), (0, Some(time_of_millis(5_000))));
    checkpointed(&mut seen, 3, 4_999);
    let ordered = backup::decide(at(6_000), &backup_of(Some(begun.status)), Some(&seen));
    assert_eq!(ordered.orders.len(), 2, "older checkpoints do not count: the leader of each shard is ordered a new one");
    for act in &ordered.orders {
        let Act::Order { pod, order, .. } = act else { panic!("only orders are given") };
        let OrderKind::Checkpoint { shard, not_before_millis: 5_000 } = order.order else { panic!("a checkpoint of the start is ordered") };
        let leads = seen.reports[pod].shards.iter().any(|held| held.shard == shard && held.role == ShardRole::Leader);
        assert!(leads, "{pod} leads {shard}");
    }
    checkpointed(&mut seen, 4, 7_000);
    let waits = backup::decide(at(7_000), &backup_of(Some(ordered.status)), Some(&seen)).status;
    assert_eq!((waits.phase, waits.shards.as_deref(), waits.bytes_total), (JobPhase::Running, Some("2/2"), 200));
    checkpointed(&mut seen, 9, 9_000);
    let status = seen.cluster.status.as_mut().expect("the cluster has a status");
    status.recovery = Some(RecoveryStatus { latest: Some(time_of_millis(7_000)), ..RecoveryStatus::default() });
    let fixed = backup_of(Some(backup::decide(at(9_000), &backup_of(Some(waits)), Some(&seen)).status));
    seen.reports.values_mut().filter_map(|report| report.archive.as_mut()).for_each(|archive| archive.claim = ClaimState::Taken);
    let recording = backup::decide(at(9_000), &fixed, Some(&seen));
    assert_eq!((recording.status.phase, recording.orders.len()), (JobPhase::Running, 1));
    let messages = [BackupRefusal::Full.to_string(), BackupRefusal::Trimmed.to_string(), "timed out".to_owned()];
    let phases = messages.map(|message| backup::refused(at(9_000), &fixed, &message).map(|status| status.phase));
    assert_eq!(phases, [Some(JobPhase::Waiting), Some(JobPhase::Failed), None]);
    let record = RecordedBackup { name: "nightly".to_owned(), time_millis: 7_000, namespace_uid: String::new() };
    seen.reports.values_mut().filter_map(|report| report.archive.as_mut()).for_each(|archive| archive.backups.push(record.clone()));
    let done = backup::decide(at(9_000), &fixed, Some(&seen)).status;
    assert_eq!((done.phase, done.time), (JobPhase::Complete, Some(time_of_millis(7_000))));
    assert!(done.checkpoints.iter().all(|kept| kept.number == 4), "later checkpoints do not replace those of the backup");
}

#[test]
fn a_backup_takes_the_checkpoint_behind_a_gap() {
    let mut seen = serving();
    let begun = backup::decide(at(5_000), &backup_of(None), Some(&seen)).status;
    checkpointed(&mut seen, 4, 7_000);
    let waits = backup::decide(at(7_000), &backup_of(Some(begun)), Some(&seen)).status;
    checkpointed(&mut seen, 5, 9_000);
    for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
        held.archive = Some(yaml("{archived: 9, recoveryLatestMillis: 0, lagMillis: 0, bytesAtRisk: 0, gaps: [[5, 8]]}"));
    }
    let retaken = backup::decide(at(9_000), &backup_of(Some(waits)), Some(&seen)).status;
    assert_eq!(retaken.checkpoints.iter().map(|kept| kept.number).collect::<Vec<_>>(), [5, 5]);
}

#[test]
fn a_backup_of_a_clone_waits_for_its_independence() {
    let mut seen = seen_after(
        "archive
         bucket holds 7 of other-uid until 9000 at shop/production
         restoreRef Latest from shop/production
         pod orders-a-0 holds a1
         pod orders-b-0 holds b1
         pod orders-c-0 holds c1
         > pass
         > pass",
    );
    for depends in [true, false] {
        seen.cluster.status.get_or_insert_default().depends_on_source = depends.then(|| yaml("{absentBytes: 0, deferredBytes: 4}"));
        assert_eq!(backup::decide(at(5_000), &backup_of(None), Some(&seen)).status.started_at.is_none(), depends);
    }
    // Values that cannot be read may never arrive.
    let mut stalled = serving();
    stalled.cluster.status.get_or_insert_default().depends_on_source = Some(yaml("{}"));
    for held in stalled.reports.values_mut().flat_map(|report| &mut report.shards) {
        held.frozen = Some(yaml("{keys: 1, bytes: 9, elsewhereBytes: 9}"));
    }
    let dependency = decide(&stalled).status.depends_on_source.expect("the source stays held");
    seen.cluster.status.get_or_insert_default().depends_on_source = Some(dependency);
    let pass = |seen: &Observation, status: Option<KVBackupStatus>| backup::decide(at(5_000), &backup_of(status), Some(seen)).status;
    let begun = pass(&seen, Some(pass(&seen, None)));
    assert!(begun.started_at.is_some());
    seen.cluster.status.get_or_insert_default().depends_on_source = None;
    assert_eq!(pass(&seen, Some(begun)).conditions[2].type_, "LacksColdValues", "a later copy does not change the backup");
}

#[test]
fn a_backup_waits_for_the_cold_values_of_an_ancestor_that_the_document_does_not_name() {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().depends_on_source = Some(yaml("{absentBytes: 0, deferredBytes: 0}"));
    for needs in [true, false] {
        for held in seen.reports.values_mut().flat_map(|report| &mut report.shards) {
            held.needs_source = needs.then_some(strata_node_api::SourceNeed::ColdValues);
        }
        assert_eq!(backup::decide(at(5_000), &backup_of(None), Some(&seen)).status.started_at.is_none(), needs);
    }
}

#[test]
fn a_backup_waits_with_the_class_of_the_store_and_goes_on() {
    let mut seen = serving();
    let begun = backup::decide(at(5_000), &backup_of(None), Some(&seen)).status;
    let problem = ObjectProblem { class: "AccessDenied".to_owned(), message: "the key is unknown".to_owned(), millis: 1, attempts: 4 };
    let failing = ArchiveReport {
        epoch: Default::default(),
        is_published: true,
        unpublished: None,
        is_registered: true,
        is_unchecked: false,
        claim: ClaimState::Taken,
        refuses_writes: false,
        objects: 0,
        restore_millis: None,
        backups: Vec::new(),
        floor_millis: 0,
        obstacles: None,
        removed: 0,
        cold_requests: None,
        problem: Some(problem),
    };
    seen.reports.values_mut().for_each(|report| report.archive = Some(failing.clone()));
    let waits = backup::decide(at(6_000), &backup_of(Some(begun)), Some(&seen)).status;
    assert_eq!((waits.phase, waits.problem.as_ref().map(|problem| problem.class)), (JobPhase::Waiting, Some(ErrorClass::AccessDenied)));
    seen.reports.values_mut().for_each(|report| report.archive = Some(ArchiveReport { problem: None, ..failing.clone() }));
    let heals = backup::decide(at(7_000), &backup_of(Some(waits)), Some(&seen)).status;
    assert_eq!((heals.phase, heals.problem), (JobPhase::Running, None));
}

#[test]
fn a_backup_of_another_life_is_given_up() {
    let seen = serving();
    let other = KVBackupStatus { incarnation: Some("0000000000000077".to_owned()), ..KVBackupStatus::default() };
    assert_eq!(backup::decide(at(1), &backup_of(Some(other)), Some(&seen)).status.phase, JobPhase::Failed);
}

/// A KVRestore, and what the bucket answers to it.
fn asked(mode: &str, target: &str, more: &str) -> (RestoreFact, Inquiry) {
    let bucket = Arc::new(MemoryObjects::default());
    put_cluster(&bucket, "shop/carts", 7, "other-uid", 9_000);
    let found: KVRestore = yaml(&format!(
        "{{apiVersion: strata.dev/v1alpha1, kind: KVRestore, metadata: {{name: back, generation: 1}},
          spec: {{mode: {mode}, source: {{objectStoreRef: {{name: s3}}, path: shop/carts}}, target: {target}{more}}}}}"
    ));
    let fact = RestoreFact { name: "back".to_owned(), found: Some(found), backup: None };
    let question = origin::source(&fact).expect("it names a source").question;
    let answer = Inquiry::Found(Arc::new(crate::bucket::answer(&bucket, &question)));
    (fact, answer)
}

#[test]
fn a_plan_says_what_it_takes_and_moves_nothing() {
    let (fact, answer) = asked("Plan", "{type: Latest}", "");
    let status = restore::decide(at(1), &fact, &StoreFact::default(), Some(&answer), None);
    let plan = status.plan.expect("the bucket was read");
    assert_eq!((status.phase, plan.shards, plan.reachable), (JobPhase::Complete, 2, Some(time_of_millis(9_000))));
    assert!(plan.log_bytes > 0 && plan.checkpoint_bytes == 0);
}

#[test]
fn the_plan_of_a_cluster_that_was_never_written_has_no_time() {
    let (fact, Inquiry::Found(written)) = asked("Plan", "{type: Latest}", "") else { panic!("the bucket answers") };
    let mut empty = (*written).clone();
    empty.plan.iter_mut().flatten().for_each(|plan| plan.last_write = Hlc::ZERO);
    let status = restore::decide(at(1), &fact, &StoreFact::default(), Some(&Inquiry::Found(Arc::new(empty))), None);
    assert_eq!(status.plan.map(|plan| plan.reachable), Some(None));
}

#[test]
fn a_plan_names_where_transactions_may_be_torn() {
    let planned = |target: &str, change: &dyn Fn(&mut strata_founding::PlannedRestore)| {
        let (fact, Inquiry::Found(found)) = asked("Plan", target, "") else { panic!("the bucket answers") };
        let mut found = (*found).clone();
        found.plan.iter_mut().flatten().for_each(change);
        restore::decide(at(1), &fact, &StoreFact::default(), Some(&Inquiry::Found(Arc::new(found))), None)
    };
    let torn = |status: strata_crds::KVRestoreStatus| status.plan.expect("the bucket was read").torn.map(|torn| (torn.from, torn.to));
    assert_eq!(torn(planned("{type: Consistent}", &|_| {})), None);
    let interval = torn(planned("{type: Latest}", &|plan| plan.common_end = Hlc::from_millis(4_500)));
    assert_eq!(interval, Some((time_of_millis(4_000), time_of_millis(10_000))));
    let problem = planned("{type: Consistent}", &|plan| plan.last_write = Hlc::ZERO).problem.expect("it would be empty");
    assert!(problem.class == ErrorClass::TargetTooEarly && problem.message.ends_with("choose the target Latest"), "{problem:?}");
    let in_gap = planned("{type: Consistent}", &|plan| (plan.common_end, plan.shards[1].gap) = (Hlc::from_millis(4_500), Some((8, 12))));
    let problem = in_gap.problem.expect("it would tear transactions");
    assert!(problem.class == ErrorClass::TargetBeyondEnd && problem.message.contains("Time with 1970-01-01T00:00:04Z"), "{problem:?}");
}

#[test]
fn a_restore_names_the_interval_that_its_cluster_may_have_torn() {
    let (fact, answer) = asked("NewCluster", "{type: Latest}", "");
    let torn = Some(strata_crds::TornInterval { from: time_of_millis(20_000), to: time_of_millis(30_000) });
    let mut seen = serving();
    let plan = &mut seen.state.iter_mut().flatten().next().expect("it is founded").plan;
    (plan.restore, plan.torn) = (Some(fact.name.clone()), torn.clone());
    seen.cluster.status = Some(decide(&seen).status);
    let status = restore::decide(at(1), &fact, &StoreFact::default(), Some(&answer), Some(&seen.cluster));
    assert_eq!(status.plan.and_then(|plan| plan.torn), torn);
}

#[test]
fn a_target_before_the_first_write_is_no_empty_cluster() {
    let (fact, answer) = asked("NewCluster", "{type: Time, time: '1970-01-01T00:00:02Z'}", "");
    let failed = restore::decide(at(1), &fact, &StoreFact::default(), Some(&answer), None);
    assert_eq!((failed.phase, failed.problem.map(|problem| problem.class)), (JobPhase::Failed, Some(ErrorClass::TargetTooEarly)));
}

#[test]
fn a_target_beyond_the_end_is_decided_before_data_moves() {
    let target = "{type: Time, time: '1970-01-01T00:00:12Z'}";
    let (fact, answer) = asked("NewCluster", target, "");
    let failed = restore::decide(at(1), &fact, &StoreFact::default(), Some(&answer), None);
    assert_eq!((failed.phase, failed.problem.map(|problem| problem.class)), (JobPhase::Failed, Some(ErrorClass::TargetBeyondEnd)));
    let (fact, answer) = asked("NewCluster", target, ", onTargetBeyondEnd: RestoreToLatest");
    let waits = restore::decide(at(1), &fact, &StoreFact::default(), Some(&answer), None);
    assert_eq!((waits.phase, waits.plan.and_then(|plan| plan.reachable)), (JobPhase::Pending, Some(time_of_millis(9_000))));
}

#[test]
fn a_backup_with_a_gap_in_its_log_is_restored_only_on_request() {
    let (_, Inquiry::Found(whole)) = asked("NewCluster", "{type: Latest}", "") else { panic!("the bucket answers") };
    let mut torn = (*whole).clone();
    torn.plan.iter_mut().flatten().for_each(|plan| plan.shards[1].gap = Some((8, 12)));
    let (whole, torn) = (Inquiry::Found(whole), Inquiry::Found(Arc::new(torn)));
    let problem = |answer, more| {
        let (fact, _) = asked("NewCluster", "{type: Backup, backup: nightly}", more);
        restore::decide(at(1), &fact, &StoreFact::default(), Some(answer), None).problem.map(|problem| problem.class)
    };
    assert_eq!(problem(&whole, ""), None);
    assert_eq!(problem(&torn, ""), Some(ErrorClass::TargetBeyondEnd));
    assert_eq!(problem(&torn, ", onTargetBeyondEnd: RestoreToLatest"), None);
}

#[test]
fn a_restore_waits_for_a_bucket_that_fails_and_says_the_class() {
    let (fact, _) = asked("Plan", "{type: Latest}", "");
    let error = ObjectError::new(store::ErrorClass::Dns, "no such host");
    let status = restore::decide(at(1), &fact, &StoreFact::default(), Some(&Inquiry::Reading(Some(error))), None);
    assert_eq!((status.phase, status.problem.map(|problem| problem.class)), (JobPhase::Waiting, Some(ErrorClass::Dns)));
}

#[test]
fn a_backup_that_is_not_complete_is_no_target() {
    let found: KVRestore = yaml(
        "{apiVersion: strata.dev/v1alpha1, kind: KVRestore, metadata: {name: back},
          spec: {mode: Plan, source: {objectStoreRef: {name: s3}, path: shop/carts}, target: {type: Backup, backup: nightly}}}",
    );
    let source = |path: Option<&str>| {
        let backup = backup_of(Some(KVBackupStatus { path: path.map(str::to_owned), ..KVBackupStatus::default() }));
        origin::source(&RestoreFact { name: "back".to_owned(), found: Some(found.clone()), backup: Some(backup) })
    };
    assert!(source(None).is_ok() && source(Some("staging/carts")).is_ok(), "a namesake leaves the answer to the bucket");
    let (class, message) = source(Some("shop/carts")).expect_err("it is refused");
    assert_eq!(class, ErrorClass::ReferenceMissing);
    assert!(message.contains("nightly"), "{message}");
}

#[test]
fn the_archive_keeps_its_retention_and_what_backups_and_restores_need() {
    const DAY_MILLIS: u64 = 86_400_000;
    let mut seen = serving();
    seen.now = at(100 * DAY_MILLIS);
    for archive in seen.reports.values_mut().filter_map(|report| report.archive.as_mut()) {
        archive.claim = ClaimState::Taken;
    }
    let trimmed = |seen: &Observation| {
        let orders =
            decide(seen).acts.into_iter().filter_map(|act| if let Act::Order { order, .. } = act { Some(order.order) } else { None });
        let mut trims = orders.filter_map(|order| match order {
            OrderKind::TrimArchive { before_millis, keep, .. } => {
                Some((before_millis / DAY_MILLIS, keep.into_values().collect::<Vec<_>>()))
            }
            _ => None,
        });
        trims.next()
    };
    assert_eq!(trimmed(&seen), None, "nobody wished for an end");
    let archive = seen.cluster.spec.archive.as_mut().expect("it archives");
    archive.retention = Some(Period("168h".to_owned()));
    assert_eq!(trimmed(&seen), Some((93, vec![])));

    let mut restore: KVRestore = yaml(
        "{apiVersion: strata.dev/v1alpha1, kind: KVRestore, metadata: {name: staging},
          spec: {mode: NewCluster, source: {objectStoreRef: {name: other}, path: shop/orders}}}",
    );
    restore.metadata.creation_timestamp = Some(time_of_millis(92 * DAY_MILLIS));
    seen.restores = vec![restore];
    assert_eq!(trimmed(&seen), Some((92, vec![])), "a restore is under way");
    let (fact, answer) = asked("NewCluster", "{type: Latest}", "");
    let starting = yaml("{metadata: {name: staging}, spec: {version: 0.1.0, nodes: 3, storage: {size: 1Gi}}}");
    seen.restores[0].status = Some(restore::decide(at(1), &fact, &StoreFact::default(), Some(&answer), Some(&starting)));
    assert_eq!(trimmed(&seen), Some((0, vec![])), "its plan names checkpoints of any age");
    for (ready, parent_bytes, lacks_files, day) in
        [("True", 7, false, 92), ("False", 0, false, 92), ("True", 0, true, 92), ("True", 0, false, 93)]
    {
        let mut restored = seen.cluster.clone();
        let ready = format!("{{type: Ready, status: '{ready}', reason: r, message: m, lastTransitionTime: '1970-01-01T00:00:00Z'}}");
        let status = restored.status.get_or_insert_default();
        (status.conditions, status.tiering.get_or_insert_default().parent_bytes) = (vec![yaml(&ready)], parent_bytes);
        status.depends_on_source = lacks_files.then(|| yaml("{absentBytes: 3, deferredBytes: 4}"));
        let complete = KVRestoreStatus { phase: JobPhase::Complete, ..KVRestoreStatus::default() };
        let watched = seen.restores[0].status.insert(restore::watch_source(at(98 * DAY_MILLIS), &complete, Some(&restored)));
        let is_independent = watched.conditions.iter().any(|condition| condition.type_ == "Independent" && condition.status == "True");
        assert_eq!((is_independent, watched.percent), (day == 93, if lacks_files { 25 } else { 100 }));
        assert_eq!(trimmed(&seen), Some((day, vec![])), "two days ago its cluster had {parent_bytes} bytes here, and was {ready}");
    }

    let checkpoint = |shard: u64, number| BackupCheckpoint {
        shard: ShardId(shard).to_string(),
        number,
        bytes: 1,
        last_write_millis: 1,
        ..Default::default()
    };
    let backup = |started: u64, numbers: [i64; 2]| {
        let checkpoints = vec![checkpoint(1, numbers[0]), checkpoint(2, numbers[1])];
        backup_of(Some(KVBackupStatus { started_at: Some(time_of_millis(started * DAY_MILLIS)), checkpoints, ..KVBackupStatus::default() }))
    };
    seen.backups = vec![backup(80, [4, 7]), backup(70, [3, 7])];
    assert_eq!(trimmed(&seen), Some((70, vec![3, 7])), "the first backup needs its checkpoints, and all that was written since");
    seen.backups[0].spec.cluster_ref.name = "another".to_owned();
    seen.backups.pop();
    assert_eq!(trimmed(&seen), Some((93, vec![])), "those of others do not count");
}

#[test]
fn a_backup_without_a_kvbackup_is_looked_for_in_the_bucket() {
    let (fact, answer) = asked("Plan", "{type: Backup, backup: nightly}", "");
    let problem = restore::decide(at(1), &fact, &StoreFact::default(), Some(&answer), None).problem.expect("the bucket has none");
    assert_eq!(problem.class, ErrorClass::ReferenceMissing);
    assert!(problem.message.starts_with("there is no backup nightly below shop/carts"), "{}", problem.message);
}

/// The orders about backups and the floor, where the bucket records the backup `nightly` for a namespace, or nothing.
fn retention_orders(seen: &Observation, recorded_for: Option<&str>) -> Vec<String> {
    let mut seen = seen.clone();
    let record = recorded_for.map(|uid| RecordedBackup { name: "nightly".to_owned(), time_millis: 7_400, namespace_uid: uid.to_owned() });
    for archive in seen.reports.values_mut().filter_map(|report| report.archive.as_mut()) {
        (archive.claim, archive.backups) = (ClaimState::Taken, record.iter().cloned().collect());
    }
    let orders = decide(&seen).acts.into_iter().filter_map(|act| if let Act::Order { order, .. } = act { Some(order.order) } else { None });
    let shown = |order| match order {
        OrderKind::RecordBackup { backup, .. } => Some(format!("record {}", backup.time_millis)),
        OrderKind::ReleaseBackup { backup, .. } => Some(format!("release {}", backup.time_millis)),
        OrderKind::TrimArchive { before_millis, .. } => Some(format!("trim {before_millis}")),
        _ => None,
    };
    orders.filter_map(shown).collect()
}

#[test]
fn a_backup_holds_the_floor_until_it_is_recorded_and_is_released_only_if_it_was_deleted() {
    let mut seen = serving();
    let uid = seen.namespace_uid.clone();
    seen.now = at(86_400_000 + 90_000);
    seen.cluster.spec.archive.as_mut().expect("it archives").retention = Some(Period("24h".to_owned()));
    let checkpoints =
        vec![BackupCheckpoint { shard: ShardId(1).to_string(), number: 3, bytes: 1, last_write_millis: 7_400, ..Default::default() }];
    let (started_at, time) = (Some(time_of_millis(5_000)), Some(time_of_millis(7_000)));
    let complete = KVBackupStatus { phase: JobPhase::Complete, started_at, time, checkpoints, ..KVBackupStatus::default() };
    seen.backups = vec![backup_of(Some(complete.clone()))];
    assert_eq!(retention_orders(&seen, None), ["record 7400", "trim 5000"], "status.time has lost its milliseconds");
    assert_eq!(retention_orders(&seen, Some(&uid)), ["trim 90000"]);
    for (epoch, expected) in [(4, vec!["record 7400", "trim 5000"]), (5, vec!["trim 90000"])] {
        assert_eq!(retention_orders(&crate::abandon::in_epoch(&seen, epoch), None), expected, "an abandoned archive keeps its backups");
    }
    seen.backups = vec![backup_of(Some(KVBackupStatus { phase: JobPhase::Failed, ..complete }))];
    assert_eq!(retention_orders(&seen, None), ["trim 90000"], "one that failed holds nothing");

    seen.backups.clear();
    assert_eq!(retention_orders(&seen, Some(&uid)), ["release 7400", "trim 90000"]);
    assert_eq!(retention_orders(&seen, Some("lost")), ["trim 90000"]);
    for (before, orders) in [("1970-01-01T00:00:07Z", 1), ("yesterday", 1), ("1970-01-01T00:00:08Z", 2)] {
        seen.cluster.metadata.annotations = Some([("strata.dev/release-backups-before".to_owned(), before.to_owned())].into());
        assert_eq!(retention_orders(&seen, Some("lost")).len(), orders, "{before}");
    }
    seen.restores.extend(asked("NewCluster", "{type: Backup, backup: nightly}", "").0.found);
    seen.restores[0].spec.source.path = "shop/orders".to_owned();
    assert_eq!(retention_orders(&seen, Some(&uid)), ["trim 7400"], "a restore reads it");
}

#[test]
fn earlier_incarnations_are_trimmed_on_request_at_level_8_once_nothing_is_fetched() {
    for case in ["trimmed", "not asked", "level 7", "fetching", "named by a restore"] {
        let (is_asked, level, is_fetching) = (case != "not asked", if case == "level 7" { 7 } else { 8 }, case == "fetching");
        let mut seen = serving();
        seen.now = at(2 * 86_400_000);
        let spec = seen.cluster.spec.archive.as_mut().expect("it archives");
        (spec.retention, spec.trim_earlier_incarnations) = (Some(Period("24h".to_owned())), is_asked);
        let status = seen.cluster.status.get_or_insert_default();
        (status.phase, status.depends_on_source) = (yaml("Running"), is_fetching.then(|| yaml("{absentBytes: 3, deferredBytes: 4}")));
        for report in seen.reports.values_mut() {
            report.tables.get_or_insert_default().catalog.feature_level = strata_base::FeatureLevel(level);
            report.archive.iter_mut().for_each(|archive| archive.claim = ClaimState::Taken);
        }
        let incarnation = Some("00000000000abcde".to_owned());
        seen.restores.extend(asked("NewCluster", "{type: Latest}", "").0.found);
        seen.restores[0].metadata.creation_timestamp = Some(time_of_millis(2 * 86_400_000));
        seen.restores[0].spec.source.path = "shop/orders".to_owned();
        seen.restores[0].spec.source.incarnation = incarnation.clone().filter(|_| case == "named by a restore");
        seen.backups = vec![backup_of(Some(KVBackupStatus { phase: JobPhase::Complete, incarnation, ..KVBackupStatus::default() }))];
        let ordered = decide(&seen).acts.into_iter().find_map(|act| {
            let Act::Order { order, .. } = act else { return None };
            if let OrderKind::TrimArchive { earlier_except, .. } = order.order { Some(earlier_except.map(|ids| ids.len())) } else { None }
        });
        assert_eq!(ordered, Some((case == "trimmed").then_some(1)), "{case}");
    }
}

#[test]
fn a_probe_writes_nothing_to_a_bucket_that_does_not_exist() {
    use strata_archive::store::{ErrorClass, ObjectError, Objects, Pending, Request};
    /// As SeaweedFS, which creates a bucket at its first PUT.
    struct CreatedByPut(MemoryObjects);
    impl Objects for CreatedByPut {
        fn call(&self, request: Request) -> Pending<'_> {
            if request.is_write() || !self.0.undeleted().keys().is_empty() {
                return self.0.call(request);
            }
            Box::pin(std::future::ready(Err(ObjectError::new(ErrorClass::NoSuchBucket, "there is none"))))
        }
    }
    let bucket = CreatedByPut(MemoryObjects::default());
    let probed = block_on(object_store::probe(&bucket, "strata-probe/uid", object_store::Depth::Multipart));
    assert_eq!(probed.map_err(|error| error.class), Err(ErrorClass::NoSuchBucket));
    assert_eq!(bucket.0.undeleted().keys(), Vec::<String>::new());
}

#[test]
fn a_restore_says_that_its_cluster_began_from_something_else() {
    let (fact, answer) = asked("NewCluster", "{type: Latest}", "");
    let cluster = yaml("{metadata: {name: orders}, spec: {version: 0.1.0, nodes: 3, storage: {size: 1Gi}}, status: {phase: Running}}");
    let status = restore::decide(at(1), &fact, &StoreFact::default(), Some(&answer), Some(&cluster));
    assert!(status.phase == JobPhase::Pending && status.conditions[0].message.contains("a new spec.archive.path"), "{status:?}");
}

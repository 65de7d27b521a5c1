//! Holds, unused restores, and what the status says of the cleanup.

use crate::{
    bucket::{answer, put_cluster},
    jobs::{serving, yaml},
};
use k8s_openapi::jiff::Timestamp;
use std::sync::Arc;
use strata_archive::{
    format::{
        documents::{ClusterDocument, Document, Retention},
        layout::{Layout, Name},
    },
    restore::PlanError,
    store::MemoryObjects,
};
use strata_base::IncarnationId;
use strata_crds::{CleanupStatus, ErrorClass, Hold, HoldState, JobPhase, KVCluster, KVRestoreStatus, Period, time_of_millis};
use strata_node_api::{ArchiveReport, ClaimState, OrderKind, RecordedBackup};
use strata_operator::{
    bucket::{Ask, Finding, Inquiry, Question},
    controllers::restore,
    decide::{decide, question},
    decision::Act,
    observation::{Observation, RestoreFact, StoreFact},
    origin,
};

const DAY_MILLIS: u64 = 86_400_000;

fn day(number: u64) -> Timestamp {
    time_of_millis(number * DAY_MILLIS).0
}

fn reports(seen: &mut Observation) -> impl Iterator<Item = &mut ArchiveReport> {
    seen.reports.values_mut().filter_map(|report| report.archive.as_mut())
}

/// On day 100, with a retention of ten days and the floor at day 89.
fn source(holds: Vec<Hold>) -> Observation {
    let mut seen = serving();
    seen.now = day(100);
    reports(&mut seen).for_each(|archive| (archive.claim, archive.floor_millis) = (ClaimState::Taken, 89 * DAY_MILLIS));
    let archive = seen.cluster.spec.archive.as_mut().expect("it archives");
    (archive.retention, archive.holds) = (Some(Period("240h".to_owned())), holds);
    seen
}

fn hold(expires: u64, more: &str) -> Hold {
    yaml(&format!("{{name: west, expires: '{}', {more}}}", day(expires)))
}

/// Checks the orders, and a part of each sentence of the status.
#[track_caller]
fn check(seen: &Observation, orders: &[&str], held_by: &[&str]) -> CleanupStatus {
    let decision = decide(seen);
    let given = decision.acts.into_iter().filter_map(|act| if let Act::Order { order, .. } = act { Some(order.order) } else { None });
    let shown = given.filter_map(|order| match order {
        OrderKind::ReleaseBackup { backup, .. } => Some(format!("release {}", backup.name)),
        OrderKind::TrimArchive { before_millis, .. } => Some(format!("trim {}", before_millis / DAY_MILLIS)),
        _ => None,
    });
    assert_eq!(shown.collect::<Vec<_>>(), orders);
    let status = decision.status.cleanup.unwrap_or_default();
    assert_eq!(status.held_by.len(), held_by.len(), "{status:?}");
    assert!(status.held_by.iter().zip(held_by).all(|(sentence, part)| sentence.contains(*part)), "{status:?}");
    status
}

#[test]
fn a_hold_pauses_the_cleanup_until_it_expires_and_says_if_it_is_late() {
    let state = |expires: u64, time: u64, order: &str, held_by: &[&str]| {
        check(&source(vec![hold(expires, &format!("time: '{}'", day(time)))]), &[order], held_by).holds[0].state
    };
    assert_eq!(state(101, 99, "trim 89", &["hold west pauses"]), HoldState::Active);
    assert_eq!(state(101, 89, "trim 89", &["hold west pauses"]), HoldState::Active);
    assert_eq!(state(101, 88, "trim 89", &["came too late"]), HoldState::TooLate);
    assert_eq!(state(100, 99, "trim 90", &[]), HoldState::Expired);
}

#[test]
fn a_hold_keeps_its_backup_after_the_kvbackup_was_deleted() {
    let mut seen = source(vec![hold(101, "backup: monday")]);
    check(&seen, &["trim 89"], &["no such backup"]);
    let record = |name: &str| RecordedBackup { name: name.to_owned(), time_millis: 7, namespace_uid: seen.namespace_uid.clone() };
    let records = vec![record("monday"), record("tuesday")];
    reports(&mut seen).for_each(|archive| archive.backups.clone_from(&records));
    check(&seen, &["release tuesday", "trim 89"], &["remove it once"]);
    seen.now = day(101);
    check(&seen, &["release monday", "release tuesday", "trim 91"], &["overdue"]);
}

#[test]
fn the_status_names_what_holds_the_cleanup_and_since_when() {
    let mut seen = source(Vec::new());
    let backup = |began: u64| {
        format!("{{metadata: {{name: b{began}, creationTimestamp: '{}'}}, spec: {{clusterRef: {{name: orders}}}}}}", day(began))
    };
    seen.backups.push(yaml(&backup(99)));
    assert_eq!(check(&seen, &["trim 90"], &[]), CleanupStatus::default());
    seen.backups.extend((80..87).rev().map(|began| yaml::<strata_crds::KVBackup>(&backup(began))));
    reports(&mut seen).for_each(|archive| archive.obstacles = Some(vec!["an object is damaged".to_owned()]));
    let status = check(&seen, &[], &["KVBackup b80", "b81", "b82", "b83", "b84", "2 more KVBackups", "an object is damaged"]);
    seen.cluster.status.get_or_insert_default().cleanup = Some(status);
    seen.now = day(101);
    reports(&mut seen).for_each(|archive| archive.claim = ClaimState::Elsewhere);
    assert_eq!(check(&seen, &[], &["no node reports", "an object is damaged"]).held_since.map(|since| since.0), Some(day(100)));
}

#[test]
fn the_findings_of_a_cleanup_outlast_its_leader_until_the_next_review() {
    let mut seen = source(Vec::new());
    reports(&mut seen).for_each(|archive| archive.obstacles = Some(vec!["damaged".to_owned(), ArchiveReport::SLOW_CLEANUP.to_owned()]));
    let status = check(&seen, &["trim 90"], &["damaged", "over an hour"]);
    seen.cluster.status.get_or_insert_default().cleanup = Some(status);
    seen.now = time_of_millis(100 * DAY_MILLIS + 60_000).0;
    reports(&mut seen).for_each(|archive| archive.obstacles = None);
    assert_eq!(check(&seen, &["trim 90"], &["damaged"]).held_since.map(|since| since.0), Some(day(100)));
    reports(&mut seen).for_each(|archive| archive.obstacles = Some(Vec::new()));
    check(&seen, &["trim 90"], &[]);
}

#[test]
fn a_leader_that_reports_no_records_yet_has_no_complete_backup_blamed() {
    let mut seen = source(Vec::new());
    seen.backups.push(yaml("{metadata: {name: old}, spec: {clusterRef: {name: orders}}}"));
    let status = seen.backups[0].status.get_or_insert_default();
    (status.phase, status.started_at) = (JobPhase::Complete, Some(time_of_millis(DAY_MILLIS)));
    check(&seen, &[], &[]);
}

/// A KVRestore, and the bucket of its source.
struct Restoring {
    fact: RestoreFact,
    bucket: Arc<MemoryObjects>,
}

impl Restoring {
    fn to(target: &str) -> Restoring {
        let bucket = Arc::new(MemoryObjects::default());
        put_cluster(&bucket, "shop/orders", 7, "other-uid", 9_000);
        let found = Some(yaml(&format!(
            "{{metadata: {{name: back, namespace: west, creationTimestamp: '{}'}},
              spec: {{mode: NewCluster, source: {{objectStoreRef: {{name: s3}}, path: shop/orders}}, target: {target}}}}}",
            day(80)
        )));
        Restoring { fact: RestoreFact { name: "back".to_owned(), found, backup: None }, bucket }
    }

    /// Publishes the source's cluster document `number`, with a floor.
    fn trim(&self, number: u64, floor_day: u64) {
        let incarnation = IncarnationId(7);
        let question = Question { store: "s3".to_owned(), path: "shop/orders".to_owned(), ask: Ask::Document { incarnation } };
        let first = answer(&self.bucket, &question).document.expect("it was put");
        let retention = Some(Retention { floor_ms: floor_day * DAY_MILLIS, ..Retention::default() });
        let next = ClusterDocument { number, retention, ..ClusterDocument::decode(first.as_bytes()).expect("it is whole") };
        let key = Layout::new("shop/orders").expect("it is a path").key(Name::Cluster(incarnation, number));
        self.bucket.tamper(&key, |_| Some(next.encode()));
    }

    /// As the controller does it.
    fn pass(&mut self, today: u64, cluster: Option<&KVCluster>) -> KVRestoreStatus {
        let ask = |question: Question| Inquiry::Found(Arc::new(answer(&self.bucket, &question)));
        let old = self.fact.found.as_ref().and_then(|found| found.status.clone()).unwrap_or_default();
        let plan = old.plan.is_none().then(|| ask(origin::source(&self.fact).expect("it has a source").question));
        let mut next = if old.phase.is_terminal() {
            restore::watch_source(day(today), &old, cluster)
        } else {
            restore::decide(day(today), &self.fact, &StoreFact::default(), plan.as_ref(), cluster)
        };
        let floor = restore::trim_question(&self.fact, &next, cluster).map(ask);
        restore::tell_trimmed(day(today), &self.fact, floor.as_ref(), cluster, &mut next);
        self.fact.found.as_mut().expect("it exists").status = Some(next.clone());
        next
    }

    fn beside_its_source(&self) -> Observation {
        let mut seen = source(Vec::new());
        seen.restores.extend(self.fact.found.clone());
        seen
    }
}

fn cluster(status: &str) -> KVCluster {
    yaml(&format!("{{metadata: {{name: copy}}, spec: {{version: 0.1.0, nodes: 3, storage: {{size: 1Gi}}}}, status: {{{status}}}}}"))
}

#[test]
fn an_unused_restore_keeps_its_target_for_a_day() {
    let serves_other_data = cluster("phase: Running");
    for (target, user) in [("{type: Latest}", None), ("{type: Latest}", Some(&serves_other_data)), ("{type: Backup, backup: typo}", None)] {
        let (mut young, mut old) = (Restoring::to(target), Restoring::to(target));
        young.pass(99, user);
        check(&young.beside_its_source(), &[], &["KVRestore back keeps its target until"]);
        old.pass(98, user);
        old.pass(100, user);
        check(&old.beside_its_source(), &["trim 90"], &[]);
    }
}

#[test]
fn a_restore_keeps_the_time_that_it_names_while_it_waits_for_a_cluster() {
    let mut waiting = Restoring::to("{type: Time, time: '1970-01-01T00:00:09Z'}");
    waiting.pass(80, None);
    assert_eq!(waiting.pass(100, None).phase, JobPhase::Pending);
    check(&waiting.beside_its_source(), &[], &["KVRestore back keeps its target for a cluster"]);
}

#[test]
fn a_restore_that_finds_no_plan_keeps_its_time_only_for_a_day() {
    let mut lost = Restoring { bucket: Arc::default(), ..Restoring::to("{type: Time, time: '1970-01-01T00:00:09Z'}") };
    lost.pass(80, None);
    assert_eq!(lost.pass(100, None).phase, JobPhase::Waiting);
    check(&lost.beside_its_source(), &["trim 90"], &[]);
}

#[test]
fn a_restore_keeps_the_backup_that_it_names_while_it_waits_for_a_cluster() {
    let mut waiting = Restoring::to("{type: Latest}");
    waiting.pass(80, None);
    let mut seen = waiting.beside_its_source();
    seen.restores[0].spec.target = yaml("{type: Backup, backup: monday}");
    let record = RecordedBackup { name: "monday".to_owned(), time_millis: 7, namespace_uid: seen.namespace_uid.clone() };
    reports(&mut seen).for_each(|archive| archive.backups = vec![record.clone()]);
    check(&seen, &[], &["KVRestore back keeps its target for a cluster"]);
    seen.restores[0].status.get_or_insert_default().phase = JobPhase::Complete;
    check(&seen, &["release monday", "trim 90"], &[]);
}

#[test]
fn a_restore_that_is_used_later_plans_again() {
    let (mut latest, starting) = (Restoring::to("{type: Latest}"), cluster(""));
    assert!(latest.pass(80, None).plan.is_some());
    assert_eq!(latest.pass(100, Some(&starting)).plan, None);
    check(&latest.beside_its_source(), &["trim 89"], &["KVRestore back needs the archive"]);
    let planned = latest.pass(100, Some(&starting));
    assert!(planned.plan.is_some());
    assert_eq!(latest.pass(101, Some(&starting)), planned);

    let mut earlier = Restoring::to("{type: Time, time: '1970-01-01T00:00:09Z'}");
    assert_eq!(earlier.pass(80, None).phase, JobPhase::Pending);
    earlier.trim(1, 90);
    earlier.pass(100, Some(&starting));
    let failed = earlier.pass(100, Some(&starting));
    assert_eq!((failed.phase, failed.problem.map(|problem| problem.class)), (JobPhase::Failed, Some(ErrorClass::TargetTooEarly)));
}

#[test]
fn a_restore_shows_a_hold_that_its_source_accepts() {
    let mut remote = Restoring::to("{type: Latest}");
    remote.pass(80, None);
    let hold = remote.pass(100, None).hold.expect("it has a plan");
    assert_eq!((hold.expires.0, hold.time.is_none()), (day(107), true));
    check(&source(vec![hold]), &["trim 89"], &["hold west/back pauses"]);
}

#[test]
fn a_restore_that_misses_objects_says_whether_its_source_was_trimmed_past_it() {
    let is_trimmed = |status: &KVRestoreStatus| status.conditions.iter().any(|condition| condition.type_ == "SourceTrimmed");
    let missing = format!("problems: [{{class: NotFound, message: m, retryable: true, since: '{}', attempts: 1}}]", day(85));
    for phase in ["Restoring", "Running, dependsOnSource: {absentBytes: 3}"] {
        let well = format!("restoredBy: back, phase: {phase}");
        let (failing, well) = (cluster(&format!("{well}, {missing}")), cluster(&well));
        let mut remote = Restoring::to("{type: Latest}");
        let begun = remote.pass(80, Some(&well));
        assert_eq!(restore::trim_question(&remote.fact, &begun, Some(&well)), None);
        remote.trim(1, 80);
        assert!(!is_trimmed(&remote.pass(90, Some(&failing))), "the object was lost in another way");
        remote.trim(2, 81);
        let told = remote.pass(91, Some(&failing));
        assert!(is_trimmed(&told) && told.problem.iter().all(|problem| problem.message.contains("trimmed past")), "{told:?}");
        assert_eq!(restore::trim_question(&remote.fact, &told, Some(&failing)), None);
        assert_eq!(remote.pass(91, Some(&failing)), told);
        assert!(!is_trimmed(&remote.pass(92, Some(&well))), "the object was put back");
    }
}

#[test]
fn a_hold_on_an_earlier_incarnation_is_checked_in_the_bucket_once_for_each_edit() {
    let earlier = Restoring::to("{type: Latest}");
    earlier.trim(1, 50);
    let mut seen = source(Vec::new());
    for (incarnation, target, expected) in [
        (7, format!("time: '{}'", day(60)), HoldState::Active),
        (7, format!("time: '{}'", day(40)), HoldState::TooLate),
        (7, String::new(), HoldState::Active),
        (7, "backup: released".to_owned(), HoldState::TooLate),
        (6, String::new(), HoldState::TooLate),
    ] {
        let declared = Hold { incarnation: Some(IncarnationId(incarnation).to_string()), ..hold(101, &target) };
        seen.cluster.spec.archive.as_mut().expect("it archives").holds = vec![declared];
        *seen.cluster.metadata.generation.get_or_insert(0) += 1;
        for wanted in [(0, HoldState::Pending), (1, expected), (0, expected)] {
            seen.answers.clear();
            while let Some(asked) = question(&seen) {
                let found = Inquiry::Found(Arc::new(answer(&earlier.bucket, &asked)));
                seen.answers.insert(asked, found);
            }
            let status = decide(&seen).status;
            let state = status.cleanup.as_ref().expect("a hold is declared").holds[0].state;
            assert_eq!((seen.answers.len(), state), wanted, "{incarnation} {target}: {:?}", seen.answers);
            seen.cluster.status = Some(status);
        }
    }
}

#[test]
fn damage_in_the_bucket_does_not_make_a_hold_late() {
    let mut seen = source(vec![Hold { incarnation: Some(IncarnationId(7).to_string()), ..hold(101, "") }]);
    seen.cluster.status = Some(decide(&seen).status);
    let asked = question(&seen).expect("the hold is pending");
    for error in [PlanError::Damaged { key: String::new(), what: String::new() }, PlanError::Missing { key: String::new() }] {
        let found = Finding { read_at: seen.now, owner: None, plan: Some(Err(error)), document: None, keys: Vec::new() };
        seen.answers.insert(asked.clone(), Inquiry::Found(Arc::new(found)));
        assert_eq!(decide(&seen).status.cleanup.expect("a hold is declared").holds[0].state, HoldState::Active);
    }
}

#[test]
fn an_old_annotation_does_not_give_up_a_lost_index_of_backups() {
    let mut seen = source(Vec::new());
    let placeholder = RecordedBackup { name: "(unknown)".to_owned(), time_millis: 0, namespace_uid: "(unknown)".to_owned() };
    reports(&mut seen).for_each(|archive| archive.backups = vec![placeholder.clone()]);
    let is_release = |act: &Act| matches!(act, Act::Order { order, .. } if matches!(order.order, OrderKind::ReleaseBackup { .. }));
    for (before, is_released) in [("1970-03-01T00:00:00Z", false), ("1970-01-02T00:00:00Z", true)] {
        seen.cluster.metadata.annotations = Some([("strata.dev/release-backups-before".to_owned(), before.to_owned())].into());
        assert_eq!(decide(&seen).acts.iter().any(is_release), is_released, "{before}");
    }
}

#[test]
fn the_annotation_for_one_lost_index_does_not_give_up_the_next() {
    let mut seen = source(Vec::new());
    let annotations = [("strata.dev/give-up-backup-index", "a1"), ("strata.dev/release-backups-before", "1970-01-02T00:00:00Z")];
    seen.cluster.metadata.annotations = Some(annotations.map(|(key, value)| (key.to_owned(), value.to_owned())).into());
    let is_release = |act: &Act| matches!(act, Act::Order { order, .. } if matches!(order.order, OrderKind::ReleaseBackup { .. }));
    for (name, is_released) in [("(index a1)", true), ("(index b2)", false)] {
        let placeholder = RecordedBackup { name: name.to_owned(), time_millis: 0, namespace_uid: "(unknown)".to_owned() };
        reports(&mut seen).for_each(|archive| archive.backups = vec![placeholder.clone()]);
        assert_eq!(decide(&seen).acts.iter().any(is_release), is_released, "{name}");
    }
}

/// A complete backup of an earlier incarnation.
fn monday(path: &str) -> strata_crds::KVBackup {
    let mut backup: strata_crds::KVBackup = yaml("{metadata: {name: monday}, spec: {clusterRef: {name: orders}}}");
    let status = backup.status.get_or_insert_default();
    (status.phase, status.path, status.incarnation) = (JobPhase::Complete, Some(path.to_owned()), Some(IncarnationId(7).to_string()));
    backup
}

#[test]
fn a_hold_and_a_restore_say_that_their_backup_is_at_an_abandoned_path() {
    let mut seen = source(vec![hold(101, "backup: monday")]);
    seen.backups.push(monday("shop/old"));
    assert_eq!(check(&seen, &["trim 89"], &["in another archive"]).holds[0].state, HoldState::TooLate);
    let mut restoring = Restoring::to("{type: Backup, backup: monday}");
    restoring.fact.backup = Some(monday("shop/old"));
    assert!(restoring.pass(100, None).problem.expect("it has no plan").message.contains("status.path shop/old"));
}

#[test]
fn only_a_backup_of_this_archive_spares_its_incarnation_and_is_named() {
    for (path, expected) in [("shop/orders", 1), ("shop/old", 0)] {
        let mut seen = source(Vec::new());
        seen.backups.push(monday(path));
        seen.cluster.spec.archive.as_mut().expect("it archives").trim_earlier_incarnations = true;
        seen.cluster.status.get_or_insert_default().phase = yaml("Running");
        for report in seen.reports.values_mut() {
            report.tables.get_or_insert_default().catalog.feature_level = strata_base::FeatureLevel::EARLIER_INCARNATIONS;
        }
        reports(&mut seen).for_each(|archive| archive.obstacles = Some(vec![format!("incarnation {} is not trimmed", IncarnationId(7))]));
        let decision = decide(&seen);
        let spared = decision.acts.into_iter().find_map(|act| {
            let Act::Order { order, .. } = act else { return None };
            if let OrderKind::TrimArchive { earlier_except, .. } = order.order { earlier_except } else { None }
        });
        assert_eq!(spared.map(|ids| ids.len()), Some(expected));
        let held_by = decision.status.cleanup.unwrap_or_default().held_by;
        assert_eq!(held_by.iter().filter(|text| text.contains("KVBackup monday")).count(), expected);
    }
}

#[test]
fn the_status_names_the_setting_that_trimming_earlier_incarnations_lacks() {
    let mut seen = source(Vec::new());
    seen.cluster.spec.archive.as_mut().expect("it archives").trim_earlier_incarnations = true;
    seen.cluster.status.get_or_insert_default().feature_level = Some(yaml("{current: 7}"));
    check(&seen, &["trim 90"], &["without spec.featureLevel 8"]);
    seen.cluster.status.get_or_insert_default().feature_level = Some(yaml("{current: 8}"));
    check(&seen, &["trim 90"], &[]);
    seen.cluster.spec.archive.as_mut().expect("it archives").retention = None;
    check(&seen, &[], &["without spec.archive.retention"]);
}

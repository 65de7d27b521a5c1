//! Scheduled backups, hour by hour.

use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::Timestamp};
use kube::ResourceExt;
use std::time::Duration;
use strata_crds::{JobPhase, KVBackup, KVBackupStatus, KVRestore, KVScheduledBackup};
use strata_operator::controllers::scheduled_backup::{Decision, decide};

const HOUR: Duration = Duration::from_secs(3_600);

struct Namespace {
    now: Timestamp,
    schedule: KVScheduledBackup,
    backups: Vec<KVBackup>,
    restores: Vec<KVRestore>,
}

impl Namespace {
    /// At noon on the first of March.
    fn with(cron: &str) -> Namespace {
        let schedule = format!("{{metadata: {{name: nightly}}, spec: {{clusterRef: {{name: orders}}, schedule: '{cron}'}}}}");
        let schedule = serde_yaml_ng::from_str(&schedule).expect("a schedule");
        Namespace { now: "2026-03-01T12:00:00Z".parse().expect("a time"), schedule, backups: Vec::new(), restores: Vec::new() }
    }

    /// A pass every hour, after which unfinished backups come to `phase`.
    fn days(&mut self, days: u32, phase: JobPhase) {
        for _ in 0..days * 24 {
            let Decision { create, delete, status } = decide(self.now, &self.schedule, &self.backups, &self.restores);
            self.backups = self.backups.iter().filter(|backup| !delete.contains(backup)).cloned().chain(create).collect();
            self.schedule.status = Some(status);
            for backup in self.backups.iter_mut().filter(|backup| backup.status.as_ref().is_none_or(|status| !status.phase.is_terminal())) {
                let time = phase.is_terminal().then_some(Time(self.now));
                backup.status = Some(KVBackupStatus { phase, ended_at: time.clone(), time, ..KVBackupStatus::default() });
            }
            self.now += HOUR;
        }
    }

    fn names(&self) -> Vec<String> {
        self.backups.iter().map(ResourceExt::name_any).collect()
    }

    fn ready(&self) -> String {
        let condition = &self.schedule.status.as_ref().expect("a pass was made").conditions[0];
        format!("{} {}: {}", condition.status, condition.reason, condition.message)
    }
}

#[test]
fn after_forty_nights_the_last_thirty_are_kept() {
    let mut shop = Namespace::with("0 3 * * *");
    shop.days(40, JobPhase::Complete);
    let (names, status) = (shop.names(), shop.schedule.status.expect("passes were made"));
    assert_eq!((names.len(), &*names[0], &*names[29]), (30, "nightly-20260312-0300", "nightly-20260410-0300"));
    assert_eq!((status.backups, status.newest.map(|newest| newest.name).as_ref()), (30, names.last()));
    assert_eq!(status.next_run.map(|next| next.0.to_string()).as_deref(), Some("2026-04-11T03:00:00Z"));
}

#[test]
fn runs_wait_for_a_backup_that_is_held_up_and_are_made_up_for_once() {
    let mut shop = Namespace::with("0 3 * * *");
    shop.days(5, JobPhase::Running);
    assert!(shop.ready().starts_with("False Timeout: KVBackup nightly-20260301-0300"), "{}", shop.ready());
    shop.days(1, JobPhase::Complete);
    assert_eq!(shop.names(), ["nightly-20260301-0300", "nightly-20260306-0300", "nightly-20260307-0300"]);
    assert!(shop.ready().starts_with("True"), "{}", shop.ready());
}

#[test]
fn what_somebody_may_need_is_not_deleted() {
    let mut shop = Namespace::with("0 3 * * *");
    shop.days(4, JobPhase::Complete);
    let [unlabelled, of_another, restored, _, newest] = <[String; 5]>::try_from(shop.names()).expect("one at once, and four nights");
    shop.backups[0].labels_mut().clear();
    shop.backups[1].spec.cluster_ref.name = "carts".to_owned();
    let source = "{objectStoreRef: {name: s3}, path: shop/orders}";
    let restore = format!("{{metadata: {{}}, spec: {{mode: NewCluster, source: {source}, target: {{type: Backup, backup: {restored}}}}}}}");
    shop.restores.push(serde_yaml_ng::from_str(&restore).expect("a restore"));
    shop.days(40, JobPhase::Failed);
    assert_eq!(shop.names()[..4], [unlabelled, of_another, restored, newest]);
}

#[test]
fn a_schedule_that_is_suspended_or_invalid_changes_nothing_and_says_why() {
    for (cron, suspend, said) in [
        ("0 3 * * *", true, "False Suspended"),
        ("nightly", false, "False InvalidSchedule: spec.schedule is not valid"),
        ("0 0 3 * * *", false, "False InvalidSchedule: spec.schedule is not valid"),
        ("0 3 30 2 *", false, "False InvalidSchedule: spec.schedule names a day that never comes"),
        ("* 3 * * *", false, "False InvalidSchedule: spec.schedule and spec.keepFor would keep more than 1000"),
    ] {
        let mut shop = Namespace::with("@daily");
        shop.days(1, JobPhase::Complete);
        (shop.schedule.spec.schedule, shop.schedule.spec.suspend) = (cron.to_owned(), suspend);
        shop.now += HOUR * 1_000;
        shop.days(1, JobPhase::Complete);
        assert!(shop.ready().starts_with(said), "{cron}: {}", shop.ready());
        assert_eq!(shop.names(), ["nightly-20260301-0000", "nightly-20260302-0000"]);
    }
}

#[test]
fn a_schedule_that_loses_keep_for_deletes_nothing_sooner() {
    let mut shop = Namespace::with("0 3 * * *");
    shop.schedule.spec.keep_for = Some(strata_crds::Period("8760h".to_owned()));
    shop.days(40, JobPhase::Complete);
    shop.schedule.spec.keep_for = None;
    shop.days(1, JobPhase::Complete);
    assert_eq!(shop.names().len(), 42);
}

#[test]
fn an_edit_makes_up_for_no_time_before_the_schedule_existed() {
    for phase in [JobPhase::Complete, JobPhase::Running] {
        let mut shop = Namespace::with("0 3 1 * *");
        shop.schedule.metadata.creation_timestamp = Some(Time(shop.now));
        shop.days(1, phase);
        shop.schedule.spec.schedule = "0 9 1,4 * *".to_owned();
        shop.days(1, phase);
        assert!(shop.ready().starts_with("True"), "{}", shop.ready());
        shop.days(1, JobPhase::Complete);
        assert_eq!(shop.names(), ["nightly-20260301-0300", "nightly-20260304-0900"]);
    }
}

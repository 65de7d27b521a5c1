//! Volumes, machines and the operator's state are lost before a cluster has run.

use super::{A, B, C, deleted, irreversible, node, quarantine, said, strand};
use crate::{
    bucket,
    decide::seen_after,
    readiness::{Change, RUNNING, damage, ready_after},
};
use std::{sync::Arc, time::Duration};
use strata_archive::{read::lineage::LineageError, restore::PlanError, store::MemoryObjects};
use strata_base::{FeatureLevel, Hlc, IncarnationId, StoreId};
use strata_crds::{ClusterPhase, ErrorClass};
use strata_node_api::{Heard, NodeState, OrderKind, Survivor};
use strata_operator::{
    bucket::{Finding, Inquiry},
    decide::{decide, question},
    decision::Act,
    observation::Observation,
    state::{OperatorState, PersistedPlan},
};

const ARCHIVE: &str = "archive\nbucket holds 7 of old-uid until 9000\n";
const CLONE: &str = "archive\nbucket holds 7 of other-uid until 9000 at shop/production\nrestoreRef Latest from shop/production\n";
const EMPTY: &str = "pod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n";
const FETCHED: &str = "pod orders-a-0 restores ready\npod orders-b-0 restores ready\npod orders-c-0 restores ready\n";
const TWO_LOST: &str = "pod orders-b-0 holds b2\npod orders-c-0 holds c2\nshard 0 leaderless 9000\nshard 1 leaderless 9000\n";
const CONFIRMED: &str = "> pass\nclock 10\n> look\n";

/// The scripts of a restore that is planned, joined, fetching, and created.
fn phases() -> [String; 4] {
    let after = |passes: usize| format!("{ARCHIVE}{EMPTY}{}", "> pass\n".repeat(passes));
    [after(1), after(2), after(3), format!("{}{FETCHED}> pass\n", after(3))]
}

fn change_findings(seen: &mut Observation, change: impl Fn(&mut Finding)) {
    for answer in seen.answers.values_mut() {
        if let Inquiry::Found(finding) = answer {
            change(Arc::make_mut(finding));
        }
    }
}

#[test]
fn a_restore_goes_on_without_a_minority() {
    let [_, _, fetching, _] = phases();
    for (loss, created) in [("holds c2", 2), ("silent\n> pass\nclock 59", 0), ("silent\n> pass\nclock 60", 2)] {
        let mut seen = seen_after(&format!("{fetching}{FETCHED}pod orders-c-0 {loss}\n> pass"));
        assert_eq!((node(&mut seen, A).shards.len(), irreversible(&seen)), (created, String::new()), "{loss}");
    }
}

#[test]
fn a_cluster_that_loses_a_majority_before_it_serves_begins_again() {
    let founded = (1..=3).map(|passes| format!("{EMPTY}{}", "> pass\n".repeat(passes)));
    for before in phases().into_iter().chain(founded) {
        let after = |more: &str| irreversible(&seen_after(&format!("{before}{TWO_LOST}{more}")));
        assert_eq!(after("> pass\nclock 9\n> look"), "", "{before}");
        assert_eq!(after(CONFIRMED), "delete data-orders-a-0", "{before}");
        assert_eq!(after("> pass\npod orders-a-0 holds a2\n> look"), "begin anew", "{before}");
        let slowly = "> pass\npod orders-a-0 silent\n> pass\nclock 60\n> pass\n> restart operator\n> pass\npod orders-a-0 holds a2\n> look";
        assert_eq!(after(slowly), "begin anew", "{before}");
        let unwitnessed = if before.starts_with(ARCHIVE) { "begin anew" } else { "" };
        assert_eq!(after("pod orders-a-0 holds a2\n> look"), unwitnessed, "{before}");
    }
}

#[test]
fn a_volume_that_may_hold_a_write_or_the_last_copy_is_kept() {
    let [.., restored] = phases();
    let founded = format!("{EMPTY}> pass\n> pass\n> pass\n");
    let cases: [(&str, Change, ClusterPhase); 8] = [
        (&founded, |seen| damage(seen, A), ClusterPhase::Running),
        (&restored, |seen| node(seen, A).archive.iter_mut().for_each(|archive| archive.is_published = true), ClusterPhase::Running),
        (&restored, |seen| change_findings(seen, |found| found.document = Some(String::new())), ClusterPhase::Running),
        (&restored, |seen| change_findings(seen, |found| found.plan = None), ClusterPhase::Restoring),
        (&restored, |seen| seen.answers.clear(), ClusterPhase::Restoring),
        (&restored, |seen| strand(seen, B, None), ClusterPhase::Restoring),
        (&founded, |seen| node(seen, A).shards[0].hlc = Hlc::from_millis(1), ClusterPhase::Running),
        (&founded, |seen| node(seen, A).shards[0].last_index += 1, ClusterPhase::Running),
    ];
    for (nth, (before, change, phase)) in cases.into_iter().enumerate() {
        let mut seen = seen_after(&format!("{before}{TWO_LOST}{CONFIRMED}"));
        change(&mut seen);
        assert_eq!((irreversible(&seen), decide(&seen).status.phase), (String::new(), phase), "case {nth}");
    }
}

#[test]
fn deleted_machines_hold_up_no_restore() {
    let [_, _, fetching, _] = phases();
    let mut seen = seen_after(&fetching);
    seen.answers = seen_after(&format!("{fetching}{TWO_LOST}> look")).answers;
    [B, C].into_iter().for_each(|pod| strand(&mut seen, pod, deleted()));
    (0..3).for_each(|_| drop(ready_after(&mut seen, 10)));
    assert_eq!(irreversible(&seen).matches("delete").count(), 3);

    for (unseen, expected) in [("", "delete data-orders-c-0"), ("pod orders-c-0 silent\n", "")] {
        let mut seen = seen_after(&format!("{ARCHIVE}bucket Dns\n{EMPTY}{unseen}> pass"));
        strand(&mut seen, C, deleted());
        (0..3).for_each(|_| drop(ready_after(&mut seen, 10)));
        assert_eq!(irreversible(&seen), expected);
    }
}

#[test]
fn a_lost_plan_is_rebuilt_from_the_nodes() {
    let [_, joined, fetching, created] = phases();
    for before in [fetching, created] {
        let state = |more: &str| seen_after(&format!("{before}{more}")).state().cloned().expect("it has begun");
        let (old, new) = (state(""), state("state deleted\npod orders-c-0 silent\n> pass"));
        assert_eq!((new.incarnation, new.plan), (old.incarnation, PersistedPlan { outline: None, ..old.plan }));
    }
    assert_eq!(irreversible(&seen_after(&format!("{joined}state deleted\n{CONFIRMED}"))).matches("delete").count(), 3);
}

#[test]
fn a_lost_state_waits_for_no_minority() {
    let mut seen = seen_after(&format!("{RUNNING}state deleted\npod orders-c-0 silent"));
    assert_eq!(irreversible(&seen), "adopt");
    seen.cluster.status = None;
    assert_eq!(irreversible(&seen), "", "the silent volume may be of a later incarnation");
}

#[test]
fn a_restore_begins_although_the_operator_died_before_it_wrote_the_status() {
    let mut seen = seen_after(&format!("{RUNNING}{TWO_LOST}pod orders-a-0 holds a2\n> pass"));
    seen.cluster.status = seen_after(RUNNING).cluster.status;
    assert_eq!(decide(&seen).status.phase, ClusterPhase::Restoring);
}

#[test]
fn a_claim_without_a_document_is_void_only_for_its_own_cluster_that_never_ran() {
    for (uid, phase, expected) in
        [("the-uid", ClusterPhase::Creating, "begin anew"), ("the-uid", ClusterPhase::Running, ""), ("old-uid", ClusterPhase::Creating, "")]
    {
        let mut seen =
            seen_after(&format!("archive\n{EMPTY}> pass\nbucket holds 7 of {uid} until 9000\n{TWO_LOST}pod orders-a-0 holds a2\n> look"));
        change_findings(&mut seen, |found| found.plan = Some(Err(PlanError::Lineage(LineageError::NoCluster { path: String::new() }))));
        seen.cluster.status.iter_mut().for_each(|status| status.phase = phase);
        assert_eq!(irreversible(&seen), expected, "{uid}, {phase:?}");
    }
}

#[test]
fn the_bucket_is_read_after_the_lost_stores_fell_silent() {
    let [.., restored] = phases();
    for (age_seconds, heard_millis, expected) in [(0, 20_000, "delete data-orders-a-0"), (12, 20_000, ""), (0, 100, "")] {
        let mut seen = seen_after(&format!("{restored}{TWO_LOST}{CONFIRMED}"));
        let read_at = seen.now - Duration::from_secs(age_seconds);
        change_findings(&mut seen, |found| found.read_at = read_at);
        node(&mut seen, A).heard = vec![Heard { store: StoreId(0xb1), millis_ago: heard_millis }];
        assert_eq!(irreversible(&seen), expected, "read {age_seconds} s ago, heard {heard_millis} ms ago");
    }
}

#[test]
fn an_old_status_deletes_no_volume_that_was_used_since() {
    let [_, _, fetching, restored] = phases();
    let mut abandoned = seen_after(&format!("{restored}{TWO_LOST}{CONFIRMED}"));
    node(&mut abandoned, A).archive.iter_mut().for_each(|archive| archive.epoch.0 = 1);

    let mut superseded = seen_after(&fetching);
    superseded.answers = seen_after(&format!("{fetching}{TWO_LOST}> look")).answers;
    change_findings(&mut superseded, |found| found.plan.iter_mut().flatten().for_each(|plan| plan.parent.incarnation = IncarnationId(8)));
    [A, B, C].into_iter().for_each(|pod| strand(&mut superseded, pod, deleted()));

    let mut founded = seen_after(&format!("{ARCHIVE}bucket Dns\n{EMPTY}> pass\npod orders-a-0 belongs a1 7"));
    [B, C].into_iter().for_each(|pod| strand(&mut founded, pod, deleted()));

    for (nth, mut seen) in [abandoned, superseded, founded].into_iter().enumerate() {
        (0..3).for_each(|_| drop(ready_after(&mut seen, 10)));
        assert!(!irreversible(&seen).contains("delete"), "case {nth}");
    }
}

#[test]
fn a_restore_never_begins_again_as_an_empty_cluster() {
    let [_, _, fetching, _] = phases();
    let mut seen = seen_after(&format!("{fetching}{TWO_LOST}pod orders-a-0 holds a2"));
    seen.answers = seen_after(&format!("archive\n{EMPTY}> look")).answers;
    ready_after(&mut seen, 1);
    assert_eq!(irreversible(&seen), "");
    assert!(said(&seen, ErrorClass::NothingToRestore).contains("being restored is gone"));
}

#[test]
fn a_cluster_that_is_recreated_during_the_fetch_begins_again() {
    let [_, _, fetching, created] = phases();
    for (before, deletions) in [(format!("{fetching}{FETCHED}"), 3), (format!("{created}{TWO_LOST}"), 0)] {
        let mut seen = seen_after(&before);
        seen.answers = seen_after(&format!("{before}{TWO_LOST}> look")).answers;
        (seen.state, seen.cluster.status) = (Ok(None), None);
        (0..2).for_each(|_| drop(ready_after(&mut seen, 10)));
        assert_eq!(irreversible(&seen).matches("delete").count(), deletions, "{before}");
    }
}

#[test]
fn a_founding_that_loses_its_state_between_two_shards_goes_on() {
    let mut seen = seen_after(&format!("{EMPTY}> pass\n> pass\n> pass"));
    let old = seen.state().map(|state| (state.incarnation, state.plan.clone()));
    let persisted = |seen: &Observation| {
        decide(seen)
            .acts
            .into_iter()
            .find_map(|act| if let Act::Persist(state) = act { Some((state.incarnation, state.plan)) } else { None })
    };
    seen.state = Ok(None);
    seen.reports.values_mut().for_each(|report| report.shards.truncate(1));
    assert_eq!(persisted(&seen), old);
    node(&mut seen, C).store = StoreId(0xc2);
    assert_eq!(persisted(&seen), None, "other stores give another plan");
}

#[test]
fn a_later_shard_without_a_majority_is_recovered_only_before_publication() {
    let [.., restored] = phases();
    let mut seen = seen_after(&format!("{restored}shard 1 leaderless 9000"));
    seen.answers = seen_after(&format!("{restored}{TWO_LOST}> look")).answers;
    [B, C].into_iter().for_each(|pod| node(&mut seen, pod).shards.truncate(1));
    let survivor = node(&mut seen, A);
    survivor.shards[1].members.iter_mut().filter(|member| member.store != StoreId(0xa1)).for_each(|member| member.store.0 += 8);
    let catalog = &mut survivor.tables.get_or_insert_default().catalog;
    (catalog.version, catalog.feature_level) = (1, FeatureLevel::FORCED_RECOVERY);
    // The plan still names B and C, which must not create the shard again.
    [B, C].into_iter().for_each(|pod| node(&mut seen, pod).restore = None);
    assert_eq!(irreversible(&seen), "ban on orders-a-0, ban on orders-b-0, ban on orders-c-0");
    change_findings(&mut seen, |found| found.document = Some(String::new()));
    assert_eq!((irreversible(&seen), decide(&seen).status.phase), (String::new(), ClusterPhase::Running));
}

#[test]
fn the_empty_path_of_a_clone_does_not_show_that_volumes_are_unused() {
    let [.., cloned] = phases().map(|script| script.replace(ARCHIVE, CLONE));
    let mut written = seen_after(&format!("{cloned}{TWO_LOST}{CONFIRMED}"));
    node(&mut written, A).shards[0].hlc = Hlc::from_millis(1);
    assert_eq!(irreversible(&written), "delete data-orders-a-0", "the source has that write");
    node(&mut written, A).shards[0].hlc = Hlc::from_millis(60_000);
    assert_eq!((irreversible(&written), decide(&written).status.phase), (String::new(), ClusterPhase::Running));

    let mut unseen = seen_after(&cloned);
    unseen.answers = written.answers;
    [A, B, C].into_iter().for_each(|pod| strand(&mut unseen, pod, deleted()));
    (0..3).for_each(|_| drop(ready_after(&mut unseen, 10)));
    assert_eq!(irreversible(&unseen), "");
    assert!(decide(&unseen).status.waiting.iter().any(|why| why.contains("nothing shows")));
}

#[test]
fn a_missed_report_does_not_restart_the_confirmation() {
    for before in phases() {
        let missed = format!("{before}{TWO_LOST}> pass\nclock 10\npod orders-b-0 silent\n> pass\n");
        let seen = seen_after(&missed);
        assert_eq!((irreversible(&seen), seen.answers.len()), (String::new(), 2), "{before}");
        for (seconds, expected) in [(9, "delete data-orders-a-0"), (10, "")] {
            let seen = seen_after(&format!("{missed}clock {seconds}\n> pass\npod orders-b-0 holds b2\n> look"));
            assert_eq!(irreversible(&seen), expected, "silent for {seconds} s after {before}");
        }
    }
}

#[test]
fn a_founding_that_may_have_served_does_not_begin_again_in_silence() {
    for state in ["", "state deleted\n"] {
        let mut seen = seen_after(&format!("{EMPTY}> pass\n> pass\n> pass\n{state}{TWO_LOST}pod orders-a-0 holds a2\n> look"));
        for _ in 0..3 {
            assert_eq!(irreversible(&seen), "", "{state}");
            assert!(said(&seen, ErrorClass::NothingToRestore).contains("apply it again"), "{state}");
            ready_after(&mut seen, 10);
        }
    }
}

#[test]
fn a_cluster_that_is_recreated_between_two_shards_goes_on() {
    let [.., restored] = phases();
    let founded = format!("{EMPTY}> pass\n> pass\n> pass\n");
    let answers = seen_after(&format!("{restored}{TWO_LOST}> look")).answers;
    let essence =
        |state: &OperatorState| (state.cluster.clone(), state.incarnation, state.plan.members.clone(), state.plan.document.clone());
    let persisted = |seen: &Observation| {
        decide(seen).acts.iter().find_map(|act| if let Act::Persist(state) = act { Some(essence(state)) } else { None })
    };
    for (before, phase) in
        [(format!("archive\n{founded}"), ClusterPhase::Creating), (founded, ClusterPhase::Creating), (restored, ClusterPhase::Restoring)]
    {
        let mut seen = seen_after(&format!("{before}> look"));
        let old = seen.state().map(essence);
        (seen.state, seen.cluster.status, seen.cluster.metadata.uid) = (Ok(None), None, Some("new-uid".to_owned()));
        seen.answers.clone_from(&answers);
        seen.reports.values_mut().for_each(|report| report.shards.truncate(1));
        assert_eq!((persisted(&seen), decide(&seen).status.phase), (old, phase), "{before}");
        node(&mut seen, A).shards[0].hlc = Hlc::from_millis(1);
        assert_eq!(persisted(&seen).is_some(), phase == ClusterPhase::Restoring, "no shard is created empty beside written ones");
        node(&mut seen, A).shards[0].shard_epoch.0 += 1;
        assert_eq!(persisted(&seen), None, "replicas have moved, so the missing shard may have existed");
    }
}

#[test]
fn a_founding_that_loses_its_first_shard_after_a_write_can_be_recovered() {
    let mut seen = seen_after(&format!("{EMPTY}> pass\n> pass\n> pass\n{TWO_LOST}> look"));
    node(&mut seen, A).shards[0].hlc = Hlc::from_millis(1);
    ready_after(&mut seen, 10);
    let lost = [StoreId(0xb1), StoreId(0xc1)];
    seen.cluster.spec.repair.lost_stores = lost.iter().map(StoreId::to_string).collect();
    assert!(said(&seen, ErrorClass::RecoveryRefused).contains("feature level 1"), "the manifest declares that level");
    seen.cluster.spec.feature_level = None;
    seen.state.iter_mut().flatten().for_each(|state| state.plan.feature_level = Some(FeatureLevel::NEWEST));
    assert_eq!(irreversible(&seen), "ban on orders-a-0");

    node(&mut seen, A).banned.extend(lost);
    node(&mut seen, A).shards[0].survivor = Some(Survivor { last_term: 1, is_chosen: false, failure: None, hole: None });
    let is_forced = |act: &Act| matches!(act, Act::Order { order, .. } if matches!(order.order, OrderKind::ForceMembers { .. }));
    assert!(decide(&seen).acts.iter().any(is_forced));
}

#[test]
fn a_recreated_cluster_does_not_go_on_without_a_planned_store() {
    let [.., restored] = phases();
    let mut seen = seen_after(&format!("{restored}> look"));
    (seen.state, seen.cluster.status) = (Ok(None), None);
    seen.answers = seen_after(&format!("{restored}{TWO_LOST}> look")).answers;
    // Only the first document still names c1.
    node(&mut seen, C).store = StoreId(0xc2);
    for report in seen.reports.values_mut() {
        report.heard.clear();
        report.shards.truncate(1);
        report.shards[0].members.retain(|member| member.store != StoreId(0xc1));
    }
    assert_eq!((irreversible(&seen), decide(&seen).status.phase), (String::new(), ClusterPhase::Refused));
}

#[test]
fn a_clone_keeps_a_volume_whose_report_may_not_show_its_writes() {
    let [.., cloned] = phases().map(|script| script.replace(ARCHIVE, CLONE));
    let cases: [(Change, ClusterPhase); 2] =
        [(|seen| node(seen, A).shards[1].last_index += 2, ClusterPhase::Running), (|seen| damage(seen, A), ClusterPhase::Restoring)];
    for (change, phase) in cases {
        let mut seen = seen_after(&format!("{cloned}{TWO_LOST}{CONFIRMED}"));
        assert_eq!(irreversible(&seen), "delete data-orders-a-0");
        change(&mut seen);
        assert_eq!((irreversible(&seen), decide(&seen).status.phase), (String::new(), phase));
    }
}

/// A KVCluster that was recreated 20 s ago, after its stores had joined.
fn recreated_after_joining(archive: &str) -> Observation {
    let (mut seen, objects) = (seen_after(&format!("{archive}{EMPTY}> pass\n> pass")), Arc::new(MemoryObjects::default()));
    (seen.state, seen.cluster.status, seen.cluster.metadata.uid) = (Ok(None), None, Some("new-uid".to_owned()));
    if archive == ARCHIVE {
        bucket::put_cluster(&objects, "shop/orders", 7, "old-uid", 9_000);
    }
    while let Some(asked) = question(&seen) {
        let finding = bucket::answer(&objects, &asked);
        seen.answers.insert(asked, Inquiry::Found(Arc::new(finding)));
    }
    (0..2).for_each(|_| drop(ready_after(&mut seen, 10)));
    seen
}

#[test]
fn a_cluster_that_is_recreated_on_stores_that_had_only_joined_begins_again() {
    for (archive, phase) in [("", ClusterPhase::Creating), ("archive\n", ClusterPhase::Creating), (ARCHIVE, ClusterPhase::Restoring)] {
        let mut seen = recreated_after_joining(archive);
        for (pod, left) in [(A, 3), (B, 2), (C, 1)] {
            assert_eq!(irreversible(&seen).matches("delete").count(), left, "{archive}");
            let replaced = node(&mut seen, pod);
            replaced.state = NodeState::Empty;
            replaced.store.0 += 1;
        }
        assert_eq!((irreversible(&seen), decide(&seen).status.phase), ("begin anew".to_owned(), phase), "{archive}");
    }
}

#[test]
fn a_recreated_cluster_keeps_stores_that_may_have_done_more_than_join() {
    let cases: [(&str, Change); 7] = [
        ("", |seen| node(seen, A).tables.get_or_insert_default().catalog.version = 1),
        ("", |seen| node(seen, A).may_add_archive = false),
        ("", |seen| node(seen, A).heard = vec![Heard { store: StoreId(0xd1), millis_ago: 50 }]),
        ("", |seen| strand(seen, C, deleted())),
        ("", |seen| _ = quarantine(seen, C)),
        ("archive\n", |seen| seen.answers.clear()),
        (ARCHIVE, |seen| change_findings(seen, |found| found.document = Some(String::new()))),
    ];
    for (nth, (archive, change)) in cases.into_iter().enumerate() {
        let mut seen = recreated_after_joining(archive);
        change(&mut seen);
        assert_eq!(irreversible(&seen), "", "case {nth}");
    }
}

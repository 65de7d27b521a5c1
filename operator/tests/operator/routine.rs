//! Which decisions may follow from cached objects, and which statuses are written.

use crate::decide::seen_after;
use k8s_openapi::{apimachinery::pkg::apis::meta::v1::Time, jiff::SignedDuration};
use strata_crds::{KVBackup, Period};
use strata_node_api::{ClaimState, OrderKind};
use strata_operator::{
    decide::{decide, is_news, is_routine, needs_live_objects},
    decision::Act,
    observation::Observation,
};

/// An archived cluster at rest, whose status has just been written.
fn at_rest() -> Observation {
    let script = "archive\npod orders-a-0 holds a1\npod orders-b-0 holds b1\npod orders-c-0 holds c1\n".to_owned()
        + &"> pass\n".repeat(6)
        + "pod orders-a-0 archives published\nshard 0 archived until 1767225600000 risk 0\nshard 1 archived until 1767225600000 risk 0\n"
        + &"> pass\n".repeat(6);
    seen_after(&script)
}

/// Time passes, and the archive keeps up.
fn later(mut seen: Observation, seconds: u64, bytes_at_risk: u64) -> Observation {
    seen.now += SignedDuration::from_secs(seconds as i64);
    for archive in seen.reports.values_mut().flat_map(|report| &mut report.shards).filter_map(|shard| shard.archive.as_mut()) {
        archive.recovery_latest_millis += seconds * 1_000;
        archive.bytes_at_risk = bytes_at_risk;
    }
    seen
}

fn writes(seen: &Observation) -> bool {
    is_news(seen, &decide(seen).status)
}

#[test]
fn a_cluster_at_rest_is_routine_and_whatever_begins_or_destroys_is_not() {
    let seen = at_rest();
    assert!(is_routine(&seen, &decide(&seen)) && !needs_live_objects(&seen.cluster), "{:?}", decide(&seen).acts);
    type Change = fn(&mut Observation);
    let changes: [(&str, Change); 5] = [
        ("an object is missing", |seen| drop(seen.applied.pop_last())),
        ("a Secret is missing", |seen| seen.secrets.authority = None),
        ("a pod is outdated", |seen| seen.pods.values_mut().for_each(|pod| pod.is_outdated = true)),
        ("the epoch is another's", |seen| seen.identity = "operator/2".to_owned()),
        ("the status is of another incarnation", |seen| seen.cluster.status.iter_mut().for_each(|status| status.incarnation = None)),
    ];
    for (what, change) in changes {
        let mut seen = seen.clone();
        change(&mut seen);
        assert!(!is_routine(&seen, &decide(&seen)), "{what}");
    }
    let mut edited = seen.cluster;
    edited.metadata.generation = Some(2);
    assert!(needs_live_objects(&edited));
}

#[test]
fn an_order_to_trim_is_routine_until_a_node_would_act_on_it() {
    let mut seen = at_rest();
    seen.cluster.spec.archive.iter_mut().for_each(|archive| archive.retention = Some(Period("8h".to_owned())));
    let floor_millis = (seen.now - SignedDuration::from_hours(8)).as_millisecond() as u64;
    let holder = seen.reports.values_mut().find_map(|report| report.archive.as_mut()).expect("a node archives");
    (holder.claim, holder.floor_millis) = (ClaimState::Taken, floor_millis);
    for (seconds, expected) in [(3_600, true), (3_601, false)] {
        let seen = later(seen.clone(), seconds, 0);
        let decision = decide(&seen);
        assert!(
            decision.acts.iter().any(|act| matches!(act, Act::Order { order, .. } if matches!(order.order, OrderKind::TrimArchive { .. })))
        );
        assert_eq!(is_routine(&seen, &decision), expected, "after {seconds} s");
    }
}

#[test]
fn the_recovery_time_alone_is_written_seldom_and_never_twice_in_a_row() {
    let seen = at_rest();
    for (seconds, bytes_at_risk, expected) in [(0, 0, false), (14, 0, false), (15, 0, true), (4, 900, false), (5, 900, true)] {
        let mut seen = later(seen.clone(), seconds, bytes_at_risk);
        assert_eq!(writes(&seen), expected, "after {seconds} s with {bytes_at_risk} bytes at risk");
        seen.cluster.status = Some(decide(&seen).status);
        assert!(!writes(&later(seen, 0, bytes_at_risk * 2)));
    }
}

#[test]
fn an_archive_that_stands_still_and_a_backup_under_way_are_told_at_once() {
    let mut stalled = later(at_rest(), 0, 900);
    stalled.now += SignedDuration::from_secs(5);
    assert!(writes(&stalled));
    let mut seen = later(at_rest(), 1, 0);
    let backup = "{apiVersion: strata.dev/v1alpha1, kind: KVBackup, metadata: {name: nightly}, spec: {clusterRef: {name: orders}}}";
    let mut backup: KVBackup = serde_yaml_ng::from_str(backup).expect("a backup");
    let status = backup.status.get_or_insert_default();
    (status.phase, status.started_at) = (strata_crds::JobPhase::Running, Some(Time(seen.now)));
    seen.backups.push(backup);
    assert!(writes(&seen));
    assert_eq!(decide(&seen).look_again.as_secs(), 1);
}

//! `Ready` follows recent evidence, on every path through a pass.

use crate::{decide::seen_after, tables::pass};
use std::time::Duration;
use strata_node_api::{DamagedReplica, MemberRole, Problem, ProblemClass, ShardReport, ShardRole};
use strata_operator::{decide::unobserved, observation::Observation};

/// A cluster that serves, and whose bucket could restore it.
pub const RUNNING: &str = "archive\nbucket holds 7 of old-uid until 9000
    pod orders-a-0 belongs a1 7\npod orders-b-0 belongs b1 7\npod orders-c-0 belongs c1 7\n> pass\n> pass\n> pass\n> pass\n";

pub type Change = fn(&mut Observation);

pub fn replicas(seen: &mut Observation) -> impl Iterator<Item = &mut ShardReport> {
    seen.reports.values_mut().flat_map(|report| &mut report.shards)
}

pub fn damage(seen: &mut Observation, pod: &str) {
    let report = seen.reports.get_mut(pod).expect("it reports");
    report.integrity.damaged = report.shards.iter().map(|held| DamagedReplica { shard: held.shard, reason: "7.sst".to_owned() }).collect();
}

/// `Ready` after a pass that comes so many seconds later.
pub fn ready_after(seen: &mut Observation, seconds: u64) -> String {
    seen.now += Duration::from_secs(seconds);
    pass(seen);
    let ready = &seen.cluster.status.as_ref().expect("there was a pass").conditions[0];
    format!("{} {}", ready.status, ready.reason)
}

/// The ordinary pass, and those that end early.
const PATHS: [Change; 4] = [
    |_| {},
    |seen| seen.state = Err("it was edited".to_owned()),
    |seen| seen.identity = "another operator".to_owned(),
    |seen| seen.foreign = [("ConfigMap".to_owned(), "orders-operator-state".to_owned())].into(),
];

#[test]
fn ready_outlasts_its_evidence_by_ten_seconds_and_returns_with_it() {
    let faults: [(Change, &str); 5] = [
        (|seen| seen.reports.values_mut().for_each(|report| report.shards.truncate(1)), "False"),
        (|seen| replicas(seen).filter(|held| held.role == ShardRole::Leader).for_each(|held| held.role = ShardRole::LeaderElect), "False"),
        (|seen| replicas(seen).for_each(|held| (held.role, held.leader) = (ShardRole::Candidate, None)), "False"),
        (|seen| damage(seen, "orders-a-0"), "False"),
        (|seen| seen.reports.clear(), "Unknown"),
    ];
    for (nth, (fault, expected)) in faults.into_iter().enumerate() {
        for path in PATHS {
            let mut seen = seen_after(RUNNING);
            let reports = seen.reports.clone();
            path(&mut seen);
            fault(&mut seen);
            for (seconds, expected) in [(600, "True"), (9, "True"), (1, expected), (1, expected)] {
                let ready = ready_after(&mut seen, seconds);
                assert!(ready.starts_with(expected), "fault {nth} after {seconds} s: {ready}");
            }
            seen.reports = reports;
            assert!(ready_after(&mut seen, 1).starts_with("True"), "fault {nth}");
        }
    }
}

#[test]
fn a_voter_vouches_for_a_silent_leader_and_a_learner_does_not() {
    for (role, expected) in [(MemberRole::Voter, "True NodesSilent"), (MemberRole::Learner, "Unknown NodesSilent")] {
        let mut seen = seen_after(RUNNING);
        seen.reports.retain(|pod, _| pod == "orders-c-0");
        replicas(&mut seen).for_each(|held| held.members[2].role = role);
        pass(&mut seen);
        assert_eq!(ready_after(&mut seen, 10), expected);
    }
}

#[test]
fn a_leader_that_refuses_all_writes_is_not_ready() {
    for path in PATHS {
        for (class, expected) in [("ForeignOwner", "False ForeignOwner"), ("VolumesBehind", "False VolumesBehind"), ("Timeout", "True")] {
            let mut seen = seen_after(&format!("{RUNNING}pod orders-a-0 archives failing {class}"));
            path(&mut seen);
            assert!(ready_after(&mut seen, 0).starts_with(expected), "{class}");
        }
    }
    let mut seen = seen_after(RUNNING);
    seen.reports.values_mut().for_each(|report| report.disk.reserve_bytes = 200);
    assert_eq!(ready_after(&mut seen, 0), "False DiskFull");
}

#[test]
fn passes_that_fail_confirm_nothing() {
    for rejected in [None, Some("pods is forbidden")] {
        let mut seen = seen_after(RUNNING);
        for expected in ["True", "True", "Unknown"] {
            seen.now += Duration::from_secs(5);
            let status = unobserved(&Observation::of(seen.cluster.clone(), seen.now), seen.now, rejected);
            assert_eq!(seen.cluster.status.insert(status).conditions[0].status, expected);
        }
        assert_eq!(ready_after(&mut seen, 1), "True Serving");
    }
}

#[test]
fn one_pass_that_hangs_ends_ready() {
    let seen = seen_after(RUNNING);
    let later = Observation::of(seen.cluster, seen.now + Duration::from_secs(20));
    assert_eq!(unobserved(&later, seen.now, None).conditions[0].status, "Unknown");
}

#[test]
fn a_leader_whose_log_is_at_its_bound_is_not_ready() {
    let bounds: [Change; 2] = [
        |seen| seen.reports.values_mut().for_each(|report| report.is_log_full = true),
        |seen| seen.reports.values_mut().flat_map(|report| &mut report.archive).for_each(|archive| archive.refuses_writes = true),
    ];
    for (state, expected) in [("failing Timeout", "False Timeout"), ("published", "False Internal")] {
        for (path, fill) in PATHS.into_iter().flat_map(|path| bounds.map(|fill| (path, fill))) {
            let mut seen = seen_after(&format!("{RUNNING}pod orders-a-0 archives {state}"));
            let reports = seen.reports.clone();
            path(&mut seen);
            fill(&mut seen);
            assert_eq!(ready_after(&mut seen, 0), expected);
            seen.reports = reports;
            assert!(ready_after(&mut seen, 1).starts_with("True"), "{state}");
        }
    }
}

#[test]
fn an_unreadable_cold_value_keeps_its_class_and_leaves_the_cluster_ready() {
    let mut seen = seen_after(&format!("{RUNNING}pod orders-a-0 archives published"));
    let problem = Problem { class: ProblemClass::ArchiveFailing, message: "cannot read 1 of the cold values".to_owned() };
    seen.reports.get_mut("orders-a-0").expect("it reports").problems.push(problem);
    assert!(ready_after(&mut seen, 1).starts_with("True"));
    let problems = seen.cluster.status.unwrap_or_default().problems;
    assert!(problems.iter().any(|problem| problem.class.name() == "ArchiveFailing"), "{problems:?}");
}

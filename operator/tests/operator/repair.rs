//! When a store is given up, and when it is kept: quarantine, deleted machines, and disks that are lost in turn.

mod lost_shards;
mod unfinished;

use crate::{
    decide::seen_after,
    readiness::{Change, RUNNING, damage, ready_after, replicas},
    tables::pass,
};
use strata_base::{Hlc, IncarnationId, PeerId, StoreId};
use strata_crds::{BootstrapPolicy, ErrorClass, KVClusterStatus};
use strata_node_api::{Heard, Member, NodeState, OrderKind, Report, ScrubReport, ShardRole};
use strata_operator::{
    decide::{DISKS_FAST, REPLICAS_SPREAD, decide, is_news, question, unobserved},
    decision::Act,
    observation::{Observation, Stranded},
};

const A: &str = "orders-a-0";
const B: &str = "orders-b-0";
const C: &str = "orders-c-0";

/// Ways in which the stores of A and B are no sound majority of some shard.
const UNSAFE: [Change; 7] = [
    |seen| damage(seen, B),
    |seen| node(seen, B).shards[1].stopped = Some("its disk failed".to_owned()),
    |seen| node(seen, B).shards[1].applied = 0,
    |seen| drop(seen.reports.remove(B)),
    |seen| replicas(seen).for_each(|held| held.role = ShardRole::Follower),
    |seen| replicas(seen).for_each(|held| held.is_joint = true),
    |seen| seen.reports.values_mut().for_each(|report| report.shards.truncate(1)),
];

fn node<'a>(seen: &'a mut Observation, pod: &str) -> &'a mut Report {
    seen.reports.get_mut(pod).expect("it reports")
}

fn quarantine<'a>(seen: &'a mut Observation, pod: &str) -> &'a mut Report {
    let report = node(seen, pod);
    (report.integrity.quarantine, report.shards) = (Some("the log is missing".to_owned()), Vec::new());
    report
}

fn strand(seen: &mut Observation, pod: &str, stranded: Option<Stranded>) {
    seen.reports.remove(pod);
    seen.pods.get_mut(pod).expect("it exists").stranded = stranded;
}

fn deleted() -> Option<Stranded> {
    Some(Stranded::MachineDeleted("m3".to_owned()))
}

/// What the next pass does that cannot be undone.
fn irreversible(seen: &Observation) -> String {
    let told = |act| match act {
        Act::Release { claim } => Some(format!("delete {claim}")),
        Act::Persist(state) => Some(if state.incarnation == IncarnationId(7) { "adopt" } else { "begin anew" }.to_owned()),
        Act::Order { pod, order, .. } => match order.order {
            OrderKind::DiscardStore { .. } => Some(format!("discard {pod}")),
            OrderKind::AcceptLoss { .. } => Some(format!("accept {pod}")),
            OrderKind::Ban { .. } => Some(format!("ban on {pod}")),
            _ => None,
        },
        _ => None,
    };
    decide(seen).acts.into_iter().filter_map(told).collect::<Vec<_>>().join(", ")
}

fn said(seen: &Observation, class: ErrorClass) -> String {
    decide(seen).status.problems.into_iter().filter(|problem| problem.class == class).map(|problem| problem.message).collect()
}

#[test]
fn a_quarantined_store_is_discarded_only_behind_a_sound_majority_of_every_shard() {
    let mut seen = seen_after(RUNNING);
    quarantine(&mut seen, C);
    assert_eq!(ready_after(&mut seen, 0), "True StoreQuarantined");
    assert_eq!(irreversible(&seen), "discard orders-c-0", "the order is repeated");
    let foreign: Change = |seen| node(seen, C).state = NodeState::Member { cluster: "shop".to_owned(), incarnation: IncarnationId(8) };
    for (nth, change) in UNSAFE.into_iter().chain([foreign]).enumerate() {
        let mut seen = seen.clone();
        change(&mut seen);
        assert_eq!(irreversible(&seen), "", "case {nth}");
        assert!(said(&seen, ErrorClass::StoreQuarantined).contains("the log is missing; it is kept"));
    }
}

#[test]
fn the_status_names_shards_without_a_sound_replica() {
    let mut seen = seen_after(RUNNING);
    for pod in [A, B, C] {
        damage(&mut seen, pod);
        assert_eq!(said(&seen, ErrorClass::ReplicaDamaged).contains("2 shards have no sound replica"), pod == C);
        assert_eq!(irreversible(&seen), "");
    }
}

#[test]
fn a_store_without_its_identity_is_not_empty() {
    let empty = "pod orders-a-0 holds a2\npod orders-b-0 holds b2\npod orders-c-0 holds c2\n> look";
    for before in ["", "archive\nbucket holds 7 of old-uid until 9000\n", RUNNING] {
        let mut seen = seen_after(&format!("{before}{empty}"));
        seen.cluster.spec.bootstrap.lost_volumes = vec![C.to_owned()];
        assert_eq!(irreversible(&seen), "begin anew");
        quarantine(&mut seen, C);
        for _ in 0..4 {
            assert_eq!(irreversible(&seen), "");
            ready_after(&mut seen, 600);
        }
    }
}

#[test]
fn a_token_accepts_the_loss_of_one_quarantine_also_before_an_adoption() {
    for is_recreated in [false, true] {
        let mut seen = seen_after(RUNNING);
        quarantine(&mut seen, C);
        if is_recreated {
            (seen.state, seen.cluster.status) = (Ok(None), None);
            assert_eq!(irreversible(&seen), "adopt");
        }
        quarantine(&mut seen, B);
        assert_eq!(irreversible(&seen), "");
        let token = decide(&seen).status.members.remove(1).quarantine.expect("the status names it").token;
        assert!(said(&seen, ErrorClass::StoreQuarantined).contains(&token));
        seen.cluster.spec.repair.accept_data_loss = vec![token];
        assert_eq!(irreversible(&seen), "accept orders-b-0");
        node(&mut seen, B).life += 1;
        assert_eq!(irreversible(&seen), "");
    }
}

#[test]
fn quarantined_stores_can_be_declared_lost() {
    let mut seen = seen_after(&format!("{RUNNING}shard 0 leaderless 60000\nshard 1 leaderless 60000"));
    quarantine(&mut seen, B);
    let nameless = quarantine(&mut seen, C);
    (nameless.store, nameless.state) = (StoreId(0xc9), NodeState::Empty);
    node(&mut seen, A).uptime_millis = 60_000;
    node(&mut seen, A).tables.get_or_insert_default().catalog.feature_level = strata_base::FeatureLevel::FORCED_RECOVERY;
    seen.cluster.spec.repair.lost_stores = decide(&seen).status.quorum_lost.remove(0).missing_stores;
    assert_eq!(seen.cluster.spec.repair.lost_stores, ["00000000000000b1", "00000000000000c1"]);
    assert_eq!(irreversible(&seen), "ban on orders-a-0");
}

#[test]
fn the_volume_of_a_deleted_machine_is_replaced_behind_a_sound_majority() {
    let heard: Change = |seen| node(seen, A).heard = vec![Heard { store: StoreId(0xc1), millis_ago: 50 }];
    let only_down: Change = |seen| strand(seen, C, None);
    for (stranded, seconds) in
        [(deleted(), 10), (Some(Stranded::MachineReplaced("m3".to_owned())), 10), (Some(Stranded::Unschedulable), 60)]
    {
        let mut seen = seen_after(RUNNING);
        strand(&mut seen, C, stranded);
        for (seconds, expected) in [(0, ""), (seconds - 1, ""), (1, "delete data-orders-c-0")] {
            assert_eq!(ready_after(&mut seen, seconds), "True MachineGone");
            assert_eq!(irreversible(&seen), expected);
        }
        for (nth, change) in UNSAFE.into_iter().chain([heard, only_down]).enumerate() {
            let mut seen = seen.clone();
            change(&mut seen);
            assert_eq!(irreversible(&seen), "", "case {nth}");
        }
    }
}

#[test]
fn an_unclear_verdict_of_the_scheduler_is_renewed_until_the_repair_is_due() {
    let mut seen = seen_after(RUNNING);
    let pod_created = seen.now;
    strand(&mut seen, C, Some(Stranded::Unclear { pod_created }));
    for (seconds, is_renewed, expected) in
        [(0, false, ""), (30, true, ""), (569, true, ""), (1, false, ""), (60, false, "delete data-orders-c-0")]
    {
        ready_after(&mut seen, seconds);
        assert_eq!(decide(&seen).acts.contains(&Act::Restart { pod: C.to_owned() }), is_renewed, "after {seconds} s more");
        assert_eq!(irreversible(&seen), expected);
    }
    damage(&mut seen, B);
    assert_eq!(irreversible(&seen), "");
}

#[test]
fn taints_delay_no_replacement_once_the_cordon_of_a_drained_machine_has_gone() {
    let (tainted, cordoned) = ("3 node(s) had untolerated taint(s)", "3 node(s) had untolerated taint(s), 1 node(s) were unschedulable");
    for (verdicts, expected) in [
        ([(cordoned, ""), ("", ""), (tainted, "")], "delete data-orders-c-0"),
        ([(cordoned, ""), ("", ""), (cordoned, "")], ""),
        ([(tainted, ""), ("", ""), (tainted, "")], ""),
        ([(cordoned, ""), ("", "m3"), (tainted, "")], ""),
    ] {
        let mut seen = seen_after(RUNNING);
        for (verdict, machine) in verdicts {
            let pod_created = seen.now;
            strand(&mut seen, C, (!verdict.is_empty()).then_some(Stranded::Unclear { pod_created }));
            let pod = seen.pods.get_mut(C).expect("it exists");
            (pod.waits, pod.machine) = (Some(verdict.to_owned()), machine.to_owned());
            ready_after(&mut seen, 30);
            assert_eq!(irreversible(&seen), "");
        }
        ready_after(&mut seen, 60);
        assert_eq!(irreversible(&seen), expected, "{verdicts:?}");
        damage(&mut seen, B);
        assert_eq!(irreversible(&seen), "");
    }
}

/// Every disk was lost, and the first two of the new stores had joined by then.
fn lost_in_turn(more: &str) -> Observation {
    let stores = "pod orders-a-0 holds a2\npod orders-a-0 joined\npod orders-b-0 holds b2\npod orders-b-0 joined\npod orders-c-0 holds c2";
    seen_after(&format!("{RUNNING}{stores}\n{more}\n> pass\nclock 10\n> pass\nclock 10\n> look"))
}

/// Gives A a copy of the first shard, with its last write at this time, and a change of members that is not committed.
fn copy(seen: &mut Observation, millis: u64) {
    let mut held = node(&mut seen_after(RUNNING), B).shards.remove(0);
    (held.applied, held.committed, held.last_index, held.hlc) = (900, 900, 901, Hlc::from_millis(millis));
    (held.role, held.leader) = (ShardRole::Candidate, None);
    node(seen, A).shards.push(held);
}

#[test]
fn stores_that_hold_no_more_than_the_bucket_make_way_for_its_restore() {
    let mut seen = lost_in_turn("");
    assert_eq!(ready_after(&mut seen, 0), "False ShardsLost");
    for change in [(|_| {}) as Change, |seen| copy(seen, 1_000)] {
        change(&mut seen);
        assert_eq!(irreversible(&seen), "delete data-orders-a-0, delete data-orders-b-0");
    }
    let kept: [(Change, &str); 8] = [
        (|seen| node(seen, A).shards[0].role = ShardRole::Leader, "would stop the other shards"),
        (|seen| copy(seen, 9_500), "writes that the bucket lacks"),
        (|seen| node(seen, A).shards[0].committed += 1, "writes that the bucket lacks"),
        (|seen| seen.cluster.spec.bootstrap.policy = BootstrapPolicy::InitOnly, "InitOnly"),
        (|seen| seen.answers.clear(), "no volume holds"),
        (|seen| strand(seen, C, deleted()), ""),
        (|seen| _ = quarantine(seen, C), ""),
        (|seen| damage(seen, A), ""),
    ];
    for (nth, (change, why)) in kept.into_iter().enumerate() {
        let mut seen = seen.clone();
        change(&mut seen);
        assert_eq!(irreversible(&seen), "", "case {nth}");
        assert!(said(&seen, ErrorClass::ShardsLost).contains(why), "case {nth}");
    }
    assert_eq!(irreversible(&lost_in_turn("bucket AccessDenied")), "");
}

#[test]
fn the_last_copies_outlast_the_deletion_of_their_machines() {
    for pods in [&[A, B, C][..], &[C]] {
        let mut seen = lost_in_turn("");
        pods.iter().for_each(|pod| strand(&mut seen, pod, deleted()));
        (0..4).for_each(|_| drop(ready_after(&mut seen, 3_600)));
        assert_eq!(irreversible(&seen), "");
        assert!(said(&seen, ErrorClass::MachineGone).contains("or delete the claim data-orders-c-0"));
    }
}

#[test]
fn a_confirmation_begins_anew_after_an_obstacle_a_failed_pass_or_a_change_of_operators() {
    let interruptions: [fn(Observation) -> KVClusterStatus; 3] = [
        |mut seen| {
            copy(&mut seen, 9_500);
            decide(&seen).status
        },
        |seen| unobserved(&seen, seen.now, None),
        |seen| decide(&Observation { identity: "another operator".to_owned(), ..seen }).status,
    ];
    for (nth, interrupt) in interruptions.into_iter().enumerate() {
        let mut seen = lost_in_turn("");
        seen.cluster.status = Some(interrupt(seen.clone()));
        for (seconds, expected) in [(0, 0), (9, 0), (1, 2)] {
            ready_after(&mut seen, seconds);
            assert_eq!(irreversible(&seen).matches("delete").count(), expected, "case {nth}");
        }
    }
}

/// C misses its reports for so many seconds, and is back for the next pass.
fn miss_reports(seen: &mut Observation, seconds: u64) {
    let report = seen.reports.remove(C).expect("it reports");
    ready_after(seen, 0);
    let unread = Observation { answers: Default::default(), ..seen.clone() };
    assert!(question(&unread).is_some(), "a pass that asks nothing drops the reads of the bucket");
    ready_after(seen, seconds);
    assert_eq!(irreversible(seen), "");
    seen.reports.insert(C.to_owned(), Report { uptime_millis: 60_000, ..report });
}

#[test]
fn a_flapping_node_delays_no_restore() {
    let mut seen = lost_in_turn("");
    seen.cluster.status = Some(unobserved(&seen, seen.now, None));
    for expected in [0, 0, 2] {
        miss_reports(&mut seen, 3);
        ready_after(&mut seen, 1);
        assert_eq!(irreversible(&seen).matches("delete").count(), expected);
    }
}

#[test]
fn a_confirmation_begins_anew_after_a_gap_that_may_hide_something() {
    let overlap: Change = |seen| {
        let report = seen.reports.remove(B).expect("it reports");
        pass(seen);
        seen.reports.insert(B.to_owned(), Report { uptime_millis: 60_000, ..report });
    };
    let cases: [(u64, Change, usize); 5] = [
        (9, |_| {}, 2),
        (10, |_| {}, 0),
        (1, |seen| node(seen, C).store = StoreId(0xc3), 0),
        (1, |seen| node(seen, C).uptime_millis = 500, 0),
        (1, overlap, 0),
    ];
    for (nth, (seconds, change, expected)) in cases.into_iter().enumerate() {
        let mut seen = lost_in_turn("");
        miss_reports(&mut seen, seconds);
        change(&mut seen);
        for _ in 0..2 {
            assert_eq!(irreversible(&seen).matches("delete").count(), expected, "case {nth}");
            pass(&mut seen);
        }
    }
}

#[test]
fn no_full_restore_stops_a_shard_that_has_a_quorum_whatever_factor_is_declared() {
    let serving: Change = |_| {};
    let electing: Change = |seen| replicas(seen).for_each(|held| held.role = ShardRole::Candidate);
    let joint: Change = |seen| {
        for held in replicas(seen) {
            (held.role, held.is_joint, held.members[2].store) = (ShardRole::Candidate, true, StoreId(0xd1));
            held.members.push(Member { peer: PeerId(9), store: StoreId(0xe1), ..held.members[2] });
        }
    };
    for (factor, change) in [(1, serving), (3, serving), (3, electing), (3, joint)] {
        let mut seen = seen_after(RUNNING);
        (seen.cluster.spec.replication_factor, seen.answers) = (factor, lost_in_turn("").answers);
        seen.reports.values_mut().for_each(|report| report.shards.truncate(1));
        change(&mut seen);
        (0..3).for_each(|_| drop(ready_after(&mut seen, 10)));
        assert_eq!(irreversible(&seen), "");
        assert!(said(&seen, ErrorClass::ShardsLost).contains("would stop the other shards"));
    }
}

#[test]
fn a_slow_volume_is_named_and_its_node_gets_no_leaders() {
    let mut seen = seen_after(RUNNING);
    for (is_slow, sheds_leaders) in [(true, true), (true, false), (false, false)] {
        let report = seen.reports.get_mut("orders-b-0").expect("it reports");
        (report.disk.is_slow, report.disk.sheds_leaders) = (is_slow, sheds_leaders);
        let store = report.store;
        assert_eq!(ready_after(&mut seen, 0), "True Serving");
        let named = decide(&seen).status.conditions.into_iter().find(|one| one.type_ == DISKS_FAST);
        assert_eq!(named.map(|one| one.message.starts_with("the volume data-orders-b-0 is slow")), is_slow.then_some(true));
        let life = strata_operator::life::Life::last_known(&seen).expect("it runs");
        let view = strata_operator::view::view(&seen, &life, Default::default(), Vec::new());
        assert_eq!(view.may_lead(store, &Default::default()), !sheds_leaders);
    }
}

#[test]
fn a_quorum_on_one_machine_is_a_condition() {
    let mut seen = seen_after(RUNNING);
    for (machines, expected) in [(["m1", "m2", "m1"], true), (["m1", "m2", "m3"], false), (["", "", "m3"], false)] {
        seen.pods.values_mut().zip(machines).for_each(|(pod, machine)| pod.machine = machine.to_owned());
        assert_eq!(ready_after(&mut seen, 0), "True Serving");
        assert_eq!(decide(&seen).status.conditions.iter().any(|one| one.type_ == REPLICAS_SPREAD), expected);
    }
}

#[test]
fn damage_and_a_complete_scrub_are_news_and_its_progress_is_not() {
    let mut seen = seen_after(RUNNING);
    for (completed_millis, done_bytes, expected) in [(None, 5, false), (Some(1_500), 0, true), (Some(1_500), 7, false)] {
        node(&mut seen, B).integrity.scrub = Some(ScrubReport { completed_millis, done_bytes, ..ScrubReport::default() });
        assert_eq!(is_news(&seen, &decide(&seen).status), expected);
        pass(&mut seen);
    }
    damage(&mut seen, B);
    assert_eq!(ready_after(&mut seen, 0), "True ReplicaDamaged");
}

//! When `spec.repair.lostStores` bans stores, which nothing takes back.

use crate::{jobs::serving, tables::pass};
use strata_base::{FeatureLevel, Hlc, ShardId};
use strata_crds::{ClusterPhase, ErrorClass};
use strata_node_api::{MemberRole, OrderKind, Recovery, Report, ShardReport, ShardRole, Split, SplitPoint, Survivor, TableShard};
use strata_operator::{decide::decide, decision::Act, observation::Observation};

/// The last pods are silent, and the stores of the last pods are named.
fn after_loss(silent: usize, named: usize, change: fn(&mut Report)) -> Observation {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    pass(&mut seen);
    seen.cluster.spec.repair.lost_stores = seen.reports.values().rev().take(named).map(|report| report.store.to_string()).collect();
    (0..silent).for_each(|_| drop(seen.reports.pop_last()));
    for report in seen.reports.values_mut() {
        (report.uptime_millis, report.heard) = (60_000, Vec::new());
        let catalog = &mut report.tables.get_or_insert_default().catalog;
        (catalog.version, catalog.feature_level) = (9, FeatureLevel::FORCED_RECOVERY);
        report.shards.iter_mut().for_each(|held| (held.role, held.leader) = (ShardRole::Follower, None));
        change(report);
    }
    seen
}

fn outcome(silent: usize, named: usize, change: fn(&mut Report)) -> (usize, String) {
    decided(&after_loss(silent, named, change))
}

/// The number of bans ordered, and the refusal.
fn decided(seen: &Observation) -> (usize, String) {
    let decision = decide(seen);
    let bans = decision.acts.iter().filter(|act| matches!(act, Act::Order { order, .. } if matches!(order.order, OrderKind::Ban { .. })));
    let refusals = decision.status.problems.into_iter().filter(|problem| problem.class == ErrorClass::RecoveryRefused);
    (bans.count(), refusals.map(|problem| problem.message).collect())
}

#[test]
fn stores_are_banned_only_where_that_is_needed_and_helps() {
    assert_eq!(outcome(2, 2, |_| {}), (1, String::new()));
    for ((bans, refusal), reason) in [
        (outcome(1, 2, |_| {}), "is alive"),
        (outcome(1, 1, |_| {}), "no shard loses its quorum"),
        (outcome(2, 1, |_| {}), "no shard loses its quorum"),
        (outcome(2, 2, |report| report.shards[1].stopped = Some("its disk failed".to_owned())), "no usable survivor"),
        (outcome(2, 2, |report| report.tables.get_or_insert_default().catalog.feature_level = FeatureLevel(3)), "feature level 3"),
    ] {
        assert!(bans == 0 && refusal.contains(reason), "{reason}: {bans} bans, {refusal}");
    }
}

#[test]
fn a_banned_claim_goes_though_shards_name_it_and_the_next_one_is_left_alone() {
    let mut seen = serving();
    pass(&mut seen);
    let (pod, lost) = seen.reports.pop_last().expect("there are three");
    for report in seen.reports.values_mut() {
        report.banned.insert(lost.store);
    }
    pass(&mut seen);
    for (created, is_released) in [(seen.now - std::time::Duration::from_secs(1), true), (seen.now, false)] {
        seen.claims.get_mut(&format!("data-{pod}")).expect("it has one").created = Some(created);
        assert_eq!(decide(&seen).acts.iter().any(|act| matches!(act, Act::Release { .. })), is_released);
    }
}

/// Orders a split of the second shard, which the survivor may have applied.
fn split(report: &mut Report, level: u32, is_applied: bool) {
    let (parent, child) = (report.shards[1].clone(), ShardId(99));
    let catalog = &mut report.tables.get_or_insert_default().catalog;
    catalog.feature_level = FeatureLevel(level);
    catalog.default_shards = report.shards.iter().map(|held| TableShard::serving(held.shard, held.slots)).collect();
    catalog.splits = vec![Split { table: parent.table, parent: parent.shard, child, slots: parent.slots, point: None }];
    if let Some((lower, upper)) = parent.slots.halves().filter(|_| is_applied) {
        report.shards[1].slots = lower;
        report.shards.push(ShardReport { shard: child, slots: upper, ..parent });
    }
}

#[test]
fn both_halves_of_an_unpublished_split_can_be_recovered() {
    assert_eq!(outcome(2, 2, |report| split(report, 8, true)), (1, String::new()));
    assert_eq!(outcome(2, 2, |report| split(report, 7, true)).0, 0, "an older node would not fork the child's archive");
}

#[test]
fn a_survivor_that_has_passed_an_unpublished_split_needs_a_replica_of_the_child() {
    for (has_child, expected) in [(true, (2, false)), (false, (0, true))] {
        let mut seen = after_loss(1, 1, |_| {});
        // A learner from before the split still reports the upper slots.
        let learner = seen.reports["orders-b-0"].store;
        for report in seen.reports.values_mut() {
            let (has_split, parent) = (report.store != learner, &mut report.shards[1]);
            parent.members.iter_mut().filter(|member| member.store == learner).for_each(|member| member.role = MemberRole::Learner);
            parent.last_index += u64::from(has_split);
            split(report, 8, has_split);
            report.shards.retain(|held| has_child || held.shard != ShardId(99));
        }
        let (bans, refusal) = decided(&seen);
        assert_eq!((bans, refusal.contains("middle of a split")), expected, "{refusal}");
    }
}

/// Publishes a split that the survivor has not applied.
fn publish(report: &mut Report, level: u32) {
    split(report, level, false);
    let catalog = &mut report.tables.get_or_insert_default().catalog;
    *catalog = catalog.with_split_published(ShardId(99), SplitPoint { index: 90, term: 6, hlc: Hlc::ZERO }).expect("it is ordered");
}

#[test]
fn a_survivor_that_has_missed_a_split_can_be_recovered() {
    assert_eq!(outcome(2, 2, |report| split(report, 8, false)), (1, String::new()));
    assert_eq!(outcome(2, 2, |report| publish(report, 8)), (1, String::new()));
    assert!(outcome(2, 2, |report| split(report, 7, false)).1.contains("middle of a split"));
    assert!(outcome(2, 2, |report| publish(report, 7)).1.contains("no usable survivor"));
}

#[test]
fn a_missed_split_is_not_replayed_into_an_empty_replica() {
    let (bans, refusal) = outcome(2, 2, |report| {
        publish(report, 8);
        report.shards.push(ShardReport { shard: ShardId(99), members: Vec::new(), ..report.shards[1].clone() });
    });
    assert!(bans == 0 && refusal.contains("unusable replica"), "{refusal}");
}

#[test]
fn a_parent_that_was_recovered_from_before_its_split_gets_another_child() {
    for is_applied in [false, true] {
        let mut seen = serving();
        seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
        pass(&mut seen);
        for report in seen.reports.values_mut() {
            split(report, 8, is_applied);
            report.tables.get_or_insert_default().catalog.version = 9;
            let parent = &mut report.shards[1];
            parent.recoveries.push(Recovery { shard: parent.shard, shard_epoch: parent.shard_epoch, last_write: Hlc::ZERO, fork: None });
        }
        pass(&mut seen);
        let catalog = strata_operator::tables::catalog(&seen);
        assert_eq!((catalog.recoveries.len(), catalog.splits[0].child == ShardId(99)), (1, is_applied));
    }
}

#[test]
fn a_hole_in_the_archived_log_is_accepted_only_by_its_token() {
    let mut seen = after_loss(2, 2, |report| {
        report.banned = report.shards[1].members.iter().map(|member| member.store).filter(|store| *store != report.store).collect();
        report.shards[1].survivor = Some(Survivor { last_term: 1, is_chosen: true, failure: Some("a hole".to_owned()), hole: Some(40) });
    });
    let refusal = decided(&seen).1;
    let token = refusal.split('"').nth(1).expect("the refusal has a token");
    for (given, is_accepted) in [("0000000000000001", false), (token, true)] {
        seen.cluster.spec.repair.accept_data_loss = vec![given.to_owned()];
        let accepts = |kind: &OrderKind| matches!(kind, OrderKind::ForceMembers { accepted_hole: Some(40), .. });
        assert_eq!(decide(&seen).acts.iter().any(|act| matches!(act, Act::Order { order, .. } if accepts(&order.order))), is_accepted);
        assert_eq!(decided(&seen).1.is_empty(), is_accepted);
    }
}

#[test]
fn an_unknown_store_is_reported_while_a_shard_waits_for_the_right_one() {
    for (silent, named, expected) in [(2, 0, (0, true)), (2, 1, (0, true)), (2, 2, (1, false)), (0, 0, (0, false))] {
        let mut seen = after_loss(silent, named, |_| {});
        seen.cluster.spec.repair.lost_stores.push("0123456789abcdef".to_owned());
        let (bans, refusal) = decided(&seen);
        assert_eq!((bans, refusal.contains("unknown store 0123456789abcdef")), expected, "{silent} silent, {named} named");
    }
}

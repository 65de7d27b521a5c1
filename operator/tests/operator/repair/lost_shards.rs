//! One shard has no copy left, and the other one has a quorum, one copy, or none.

use super::{A, B, C, copy, deleted, irreversible, lost_in_turn, node, quarantine, said, strand};
use crate::{
    bucket,
    decide::seen_after,
    readiness::{Change, RUNNING, damage, ready_after, replicas},
};
use std::sync::Arc;
use strata_archive::{restore::PlanError, store::MemoryObjects};
use strata_base::{FeatureLevel, ShardId, SlotRange, StoreId, TableId};
use strata_crds::{BootstrapPolicy, ErrorClass};
use strata_node_api::{Heard, OrderKind, RestoreReport, RestoreState, ShardReport, ShardRole, Split, Survivor, TableShard};
use strata_operator::{
    bucket::{Ask, Inquiry, Moment, ShardCut},
    decide::{decide, question},
    decision::Act,
    observation::Observation,
};

fn shard(ordinal: u32) -> ShardId {
    ShardId::derive(7, 0, ordinal)
}

/// The first shard has one copy, with writes that the bucket lacks.
fn lone(seen: &mut Observation) {
    copy(seen, 9_500);
    node(seen, A).shards[0].members[1].store = StoreId(0xa2);
}

/// It was rebuilt on the first two new stores.
fn rebuilt(seen: &mut Observation) {
    lone(seen);
    let held = &mut node(seen, A).shards[0];
    (held.members[0].store, held.role, held.leader) = (StoreId(0xb2), ShardRole::Leader, Some(held.peer));
    let follower = ShardReport { peer: held.members[0].peer, role: ShardRole::Follower, ..held.clone() };
    node(seen, B).shards.push(follower);
}

/// The loss is about to be confirmed.
fn lost_beside(survivors: Change) -> Observation {
    let (mut seen, archive) = (lost_in_turn("pod orders-c-0 joined"), node(&mut seen_after(RUNNING), A).archive.clone());
    for report in seen.reports.values_mut() {
        (report.newest_level, report.archive, report.heard) = (FeatureLevel::NEWEST, archive.clone(), Vec::new());
        report.tables.get_or_insert_default().catalog.feature_level = FeatureLevel::NEWEST;
    }
    survivors(&mut seen);
    if let Some(asked) = question(&seen) {
        let objects = Arc::new(MemoryObjects::default());
        bucket::put_cluster(&objects, &asked.path, 7, "old-uid", 9_000);
        let finding = bucket::answer(&objects, &asked);
        seen.answers.insert(asked, Inquiry::Found(Arc::new(finding)));
    }
    ready_after(&mut seen, 0);
    seen
}

/// Has the nodes obey one pass, and returns its steps.
fn step(seen: &mut Observation) -> String {
    assert!(!irreversible(seen).contains("delete"));
    let (template, mut steps) = (node(seen, A).shards[0].clone(), Vec::new());
    for act in decide(seen).acts {
        let Act::Order { pod, order, .. } = act else { continue };
        let report = node(seen, &pod);
        match order.order {
            OrderKind::Ban { stores } => {
                report.banned.extend(stores);
                steps.push("ban".to_owned());
            }
            OrderKind::Restore { restore } => {
                let fetched = restore.shards.iter().filter(|of| of.stores == [report.store]).map(|of| (of.shard, of.origin.index));
                assert_eq!(Vec::from_iter(fetched), [(shard(1), 8)]);
                report.restore =
                    Some(RestoreReport { state: RestoreState::Ready, done_bytes: 1, total_bytes: 1, millis: 1, problem: None });
                steps.push("fetch".to_owned());
            }
            OrderKind::CreateShard { shard, slots, members, .. } => {
                let (peer, role) = (members[1].peer, ShardRole::Candidate);
                report.shards.push(ShardReport { shard, slots, members, peer, role, leader: None, ..template.clone() });
                steps.push("create".to_owned());
            }
            OrderKind::ForceMembers { shard: forced, .. } => steps.push(format!("recover {}", u8::from(forced == shard(1)))),
            _ => {}
        }
    }
    let banned = seen.banned();
    assert!(seen.reports.values().all(|report| !banned.contains(&report.store)));
    for held in replicas(seen) {
        let lacks_quorum = 2 * held.members.iter().filter(|member| banned.contains(&member.store)).count() >= held.members.len();
        held.survivor = lacks_quorum.then_some(Survivor { last_term: 1, is_chosen: false, failure: None, hole: None });
    }
    steps.dedup();
    steps.join(", ")
}

#[test]
fn only_the_lost_shard_is_fetched_and_every_survivor_keeps_its_volume() {
    let archived: Change = |seen| {
        lone(seen);
        node(seen, A).shards[0].hlc = strata_base::Hlc::ZERO;
    };
    let with_survivor = ["ban", "fetch, recover 0", "fetch, create, recover 0", "recover 0, recover 1"];
    let mixes: [(Change, [&str; 4]); 3] =
        [(rebuilt, ["ban", "fetch", "fetch, create", "recover 1"]), (lone, with_survivor), (archived, with_survivor)];
    for (survivors, expected) in mixes {
        let mut seen = lost_beside(survivors);
        assert_eq!(step(&mut seen), "", "the loss is not confirmed yet");
        assert_eq!(ready_after(&mut seen, 10), "False ShardsLost");
        assert_eq!(expected.map(|_| step(&mut seen)), expected);
    }
    let mut seen = lost_beside(|_| {});
    ready_after(&mut seen, 10);
    assert_eq!(irreversible(&seen).matches("delete").count(), 3, "without any copy, the whole cluster is restored");
}

#[test]
fn a_node_that_awaits_a_snapshot_of_the_lost_shard_does_not_fetch_it() {
    for free in [A, B, C] {
        let mut seen = lost_beside(lone);
        let learner =
            ShardReport { shard: shard(1), members: Vec::new(), role: ShardRole::Learner, ..node(&mut seen, A).shards[0].clone() };
        [A, B, C].into_iter().filter(|pod| *pod != free).for_each(|pod| node(&mut seen, pod).shards.push(learner.clone()));
        ready_after(&mut seen, 10);
        (0..2).for_each(|_| drop(step(&mut seen)));
        assert!(seen.reports.iter().all(|(pod, report)| report.restore.is_some() == (pod == free)));
    }
}

#[test]
fn no_store_is_banned_while_the_shard_may_exist_or_cannot_come_back() {
    let splitting: Change = |seen| {
        let split = Split { table: TableId::DEFAULT, parent: shard(1), child: shard(2), slots: SlotRange::ALL, point: None };
        seen.reports.values_mut().for_each(|report| report.tables.get_or_insert_default().catalog.splits = vec![split]);
    };
    let missed_split: Change = |seen| {
        let listed: Vec<_> =
            node(&mut seen_after(RUNNING), A).shards.iter().map(|held| TableShard::serving(held.shard, held.slots)).collect();
        seen.reports.values_mut().for_each(|report| report.tables.get_or_insert_default().catalog.default_shards = listed.clone());
        node(seen, A).shards[0].slots = SlotRange::ALL;
    };
    let obstacles: [(Change, &str); 9] = [
        (missed_split, "on orders-a-0 has missed a split"),
        (|seen| damage(seen, A), "on orders-a-0 is damaged"),
        (|seen| node(seen, A).heard = vec![Heard { store: StoreId(0xc1), millis_ago: 50 }], "no node hears store"),
        (|seen| node(seen, C).newest_level = FeatureLevel::CHANGE_STREAMS, ""),
        (|seen| seen.cluster.spec.bootstrap.policy = BootstrapPolicy::InitOnly, "InitOnly"),
        (splitting, "middle of a split"),
        (|seen| seen.answers.clear(), "no volume holds"),
        (|seen| strand(seen, C, deleted()), ""),
        (|seen| _ = quarantine(seen, C), ""),
    ];
    for (nth, (obstacle, why)) in obstacles.into_iter().enumerate() {
        let mut seen = lost_beside(lone);
        obstacle(&mut seen);
        (0..3).for_each(|_| drop(ready_after(&mut seen, 10)));
        assert_eq!(irreversible(&seen), "", "case {nth}");
        assert!(said(&seen, ErrorClass::ShardsLost).contains(why), "case {nth}");
    }
}

fn change_plan(seen: &mut Observation, change: fn(&mut ShardCut)) {
    for answer in seen.answers.values_mut() {
        let Inquiry::Found(finding) = answer else { continue };
        Arc::make_mut(finding).plan.iter_mut().flatten().flat_map(|plan| &mut plan.shards).for_each(change);
    }
}

#[test]
fn a_lost_shard_is_restored_although_the_whole_cluster_could_not_be() {
    let mut seen = lost_beside(rebuilt);
    let whole = seen.answers.iter_mut().find(|(asked, _)| matches!(asked.ask, Ask::Plan { moment: Moment::Latest, .. }));
    let Some((_, Inquiry::Found(finding))) = whole else { panic!("the whole cluster was planned while no shard had a copy") };
    Arc::make_mut(finding).plan = Some(Err(PlanError::Missing { key: "a checkpoint of the first shard".to_owned() }));
    ready_after(&mut seen, 10);
    assert_eq!([step(&mut seen), step(&mut seen)], ["ban", "fetch"]);
}

#[test]
fn only_a_person_gives_up_the_writes_behind_a_gap() {
    let (mut seen, token) = (lost_beside(rebuilt), format!("{:016x}", shard(1).0 ^ 8));
    change_plan(&mut seen, |planned| planned.gap = Some((8, 20)));
    assert!(said(&seen, ErrorClass::ShardsLost).contains(&token));
    for (accepted, expected) in [(format!("{:016x}", shard(1).0 ^ 7), ""), (token, "ban")] {
        seen.cluster.spec.repair.accept_data_loss = vec![accepted];
        (0..2).for_each(|_| drop(ready_after(&mut seen, 10)));
        assert_eq!(step(&mut seen), expected);
    }
}

#[test]
fn only_a_node_with_room_fetches_a_lost_shard() {
    for roomy in [A, B, C, "none"] {
        let mut seen = lost_beside(lone);
        change_plan(&mut seen, |planned| planned.file_bytes = 1 << 30);
        seen.reports.get_mut(roomy).into_iter().for_each(|report| report.disk.total_bytes = 1 << 40);
        ready_after(&mut seen, 10);
        (0..2).for_each(|_| drop(step(&mut seen)));
        assert!(seen.reports.iter().all(|(pod, report)| report.restore.is_some() == (pod == roomy)));
        assert_eq!(decide(&seen).status.waiting.iter().any(|line| line.contains("with room for it")), roomy == "none");
    }
}

#[test]
fn damage_in_a_shard_with_a_leader_delays_no_restore() {
    let mut seen = lost_beside(rebuilt);
    damage(&mut seen, B);
    ready_after(&mut seen, 10);
    assert_eq!(step(&mut seen), "ban");
}

//! Copies are limited for each node, and take different times.

use crate::{
    property::{held, rest, sound_plan},
    world::{COMMITTED, World, node, shard, voter},
};
use proptest::prelude::*;
use std::collections::BTreeSet;
use strata_base::{PeerId, StoreId};
use strata_planner::{Action, Cause, NodeState, Plan, Reason, Rule, check, plan};

/// A cluster at rest, whose stores are numbered from 0.
fn placed(nodes: u64, zones: u64, shards: u16) -> World {
    let mut world = World::new();
    add_nodes(&mut world, nodes, zones);
    world.place(shards).expect("there are enough nodes");
    rest(&mut world);
    world
}

fn add_nodes(world: &mut World, nodes: u64, zones: u64) {
    for store in (world.view.nodes.len() as u64..).take(nodes as usize) {
        world.view.nodes.insert(StoreId(store), node(&format!("zone-{}", store % zones), NodeState::Member));
    }
}

fn receivers(made: &Plan) -> Vec<StoreId> {
    made.steps.iter().filter_map(|step| if let Action::AddLearner { store, .. } = step.action { Some(store) } else { None }).collect()
}

/// Plans and obeys until no step is left, while the copies to some stores never end. Returns the number of copies begun.
fn run_with_stuck(world: &mut World, is_stuck: impl Fn(StoreId) -> bool) -> usize {
    let mut copies = 0;
    for _ in 0..200 {
        let made = sound_plan(world);
        if made.steps.is_empty() {
            return copies;
        }
        copies += receivers(&made).len();
        made.steps.iter().for_each(|step| world.execute(step));
        let members = world.view.shards.iter_mut().flat_map(|shard| &mut shard.members);
        members.filter(|member| !is_stuck(member.store)).for_each(|member| member.matched = Some(COMMITTED));
    }
    panic!("the steps do not end");
}

#[test]
fn a_new_node_that_is_stuck_holds_up_no_other_and_nothing_is_copied_twice() {
    let mut world = placed(12, 1, 120);
    add_nodes(&mut world, 6, 1);
    let mut copies = run_with_stuck(&mut world, |store| store == StoreId(12));
    assert_eq!(Vec::from_iter(held(&world).into_values().skip(12)), [2, 20, 20, 20, 20, 20]);
    world.settle();
    copies += run_with_stuck(&mut world, |_| false);
    assert_eq!(copies, held(&world).into_values().skip(12).sum::<usize>());
}

#[test]
fn while_shards_split_a_new_node_gets_about_half_of_what_others_hold() {
    let mut world = placed(4, 1, 40);
    add_nodes(&mut world, 1, 1);
    world.view.shards[0].is_splitting = true;
    assert_eq!(run_with_stuck(&mut world, |_| false), 12);
    world.view.shards[0].is_splitting = false;
    assert!(run_with_stuck(&mut world, |_| false) >= 10);
}

#[test]
fn the_shared_files_of_splits_move_no_replica_unless_the_disk_is_short_of_space() {
    let mut world = placed(12, 1, 48);
    let crowded = Vec::from_iter(world.view.shards[0].members.iter().map(|member| member.store));
    let held = world.view.shards.iter_mut().filter(|shard| shard.members.iter().all(|member| crowded.contains(&member.store)));
    held.enumerate().for_each(|(nth, shard)| (shard.file_bytes, shard.is_splitting) = (6 << 30, nth < 6));
    let copies_at = |world: &mut World, used_gib: u64| {
        for (store, node) in &mut world.view.nodes {
            (node.disk_bytes, node.disk_used_bytes) = (100 << 30, if crowded.contains(store) { used_gib << 30 } else { 0 });
        }
        sound_plan(world).steps.iter().filter(|step| matches!(step.reason, Reason::Needed(Cause::DiskFuller { .. }))).count()
    };
    assert_eq!((copies_at(&mut world, 54), copies_at(&mut world, 85)), (0, 1));
}

#[test]
fn every_leader_repairs_at_once_although_one_node_is_empty() {
    let mut world = placed(100, 3, 512);
    let (lost, mut senders) = (StoreId(0), BTreeSet::new());
    for shard in world.view.shards.iter_mut().filter(|shard| shard.members.iter().any(|member| member.store == lost)) {
        let heir = shard.members.iter().find(|member| member.store != lost).expect("two are left");
        senders.insert(heir.store);
        shard.leader = Some(heir.peer);
    }
    world.view.nodes.insert(lost, node("zone-0", NodeState::Lost));
    world.view.nodes.insert(StoreId(100), node("zone-0", NodeState::Member));
    let made = sound_plan(&world);
    assert!(senders.len() > 4, "{senders:?}");
    assert_eq!(BTreeSet::from_iter(made.steps.iter().map(|step| step.action.addressee())), senders);
    assert_eq!(receivers(&made).iter().filter(|store| **store == StoreId(100)).count(), 4);
}

#[test]
fn the_checker_refuses_too_many_copies_from_one_node_or_to_one() {
    for (leaders, spares, verb) in [(1, 7, "send"), (7, 1, "receive")] {
        let mut world = World::new();
        add_nodes(&mut world, leaders + spares + 2, 1);
        let (follower, lost) = (StoreId(leaders + spares), StoreId(leaders + spares + 1));
        world.view.nodes.insert(lost, node("zone-0", NodeState::Lost));
        for ordinal in 0..7 {
            let members = vec![voter(1, StoreId(u64::from(ordinal) % leaders)), voter(2, follower), voter(3, lost)];
            world.add_shard(shard(ordinal, 7, members, Some(PeerId(1))));
        }
        let mut made = plan(&world.view, &strata_planner::Policy { moves_max: 4, ..world.policy });
        for (step, nth) in made.steps.iter_mut().zip(0..) {
            let Action::AddLearner { store, .. } = &mut step.action else { panic!("{step} is no copy") };
            *store = StoreId(leaders + nth % spares);
        }
        let broken = check(&world.view, &world.policy, &made);
        assert!(matches!(&broken[..], [only] if only.rule == Rule::MovesBounded && only.at.contains(verb)), "{broken:?}");
        made.steps.pop();
        assert_eq!(check(&world.view, &world.policy, &made), []);
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 60, failure_persistence: None, ..ProptestConfig::default() })]

    /// Nodes are added, removed and lost together. Each plan finds some copies finished, and others under way.
    #[test]
    fn copies_that_end_in_any_order_keep_every_rule_and_come_to_rest(
        (nodes, zones, added) in (12u64..30, 1u64..5, 0u64..15),
        (lost, leaving) in (0u64..12, prop::collection::vec(0u64..12, 0..3)),
        sizes in prop::collection::vec(0u64..4, 64),
        ends in prop::collection::vec(prop::bool::weighted(0.3), 101),
    ) {
        let mut world = placed(nodes, zones, 64);
        world.view.shards.iter_mut().zip(sizes).for_each(|(shard, gib)| shard.file_bytes = gib << 30);
        add_nodes(&mut world, added, zones);
        world.view.nodes.iter_mut().for_each(|(store, node)| node.is_leaving = leaving.contains(&store.0));
        world.view.nodes.entry(StoreId(lost)).and_modify(|node| node.state = NodeState::Lost);
        for shard in world.view.shards.iter_mut().filter(|shard| shard.leading().is_some_and(|leader| leader.store.0 == lost)) {
            shard.leader = shard.members.iter().find(|member| member.store.0 != lost).map(|member| member.peer);
        }
        let mut ends = ends.into_iter().cycle();
        for _ in 0..40 {
            world.weigh();
            sound_plan(&world).steps.iter().for_each(|step| world.execute(step));
            let learners = world.view.shards.iter_mut().flat_map(|shard| &mut shard.members).filter(|member| !member.is_voter);
            learners.filter(|_| ends.next() == Some(true)).for_each(|learner| learner.matched = Some(COMMITTED));
        }
        rest(&mut world);
        prop_assert!(leaving.iter().chain([&lost]).all(|store| held(&world)[&StoreId(*store)] == 0));
    }
}

//! Random clusters: whatever the view, the plan breaks no rule; carried out again and again it comes to rest, balanced; and then it rests.

use crate::world::{COMMITTED, World, node, shard, voter};
use proptest::{prelude::*, sample::Index};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{PeerId, StoreId};
use strata_planner::{Action, MemberView, NodeState, NodeView, Plan, Policy, ShardView, check, check_placement, plan};

/// More passes than any cluster of these sizes needs.
const PASSES_MAX: usize = 200;

/// What a random node may be, and how often.
fn node_kind() -> impl Strategy<Value = u8> {
    prop_oneof![12 => Just(0u8), 1 => Just(1), 1 => Just(2), 1 => Just(3), 1 => Just(4), 1 => Just(5)]
}

#[derive(Clone, Debug)]
pub struct Seeds {
    factor: u8,
    tolerance: u32,
    moves: usize,
    transfers: usize,
    nodes: Vec<(u8, u8)>,
    shards: Vec<Vec<(Index, u64, bool)>>,
    leaders: Vec<Index>,
    oddities: Vec<u8>,
}

pub fn seeds() -> impl Strategy<Value = Seeds> {
    (
        prop_oneof![Just(1u8), Just(3), Just(3), Just(3), Just(5)],
        1u32..4,
        1usize..4,
        1usize..10,
        prop::collection::vec((0u8..4, node_kind()), 1..12),
        prop::collection::vec(
            prop::collection::vec((any::<Index>(), prop_oneof![4 => Just(0u64), 1 => 0u64..5_000], any::<bool>()), 5),
            1..24,
        ),
        prop::collection::vec(any::<Index>(), 24),
        prop::collection::vec(0u8..20, 24),
    )
        .prop_map(|(factor, tolerance, moves, transfers, nodes, shards, leaders, oddities)| Seeds {
            factor,
            tolerance,
            moves,
            transfers,
            nodes,
            shards,
            leaders,
            oddities,
        })
}

/// The sizes of shards, in GiB: most are small, and some as large as `large`.
fn sizes(large: std::ops::Range<u64>) -> impl Strategy<Value = Vec<u64>> {
    prop::collection::vec(prop_oneof![1 => Just(0u64), 6 => 1u64..4, 2 => 4..large.end, 1 => large], 24)
}

/// Gives shards and disks their sizes, in GiB. What a disk holds fits on it.
fn fill_disks(world: &mut World, sizes: &[u64], disks: &[u64]) {
    world.view.shards.iter_mut().zip(sizes).for_each(|(shard, size)| shard.file_bytes = size << 30);
    world.weigh();
    for (node, size) in world.view.nodes.values_mut().zip(disks) {
        node.disk_bytes = (size << 30).max(node.disk_used_bytes / 9 * 10);
    }
}

/// Two machines in each zone but the last, whose machines are not known.
fn machine(zone: u8, store: StoreId) -> String {
    if zone == 3 { String::new() } else { format!("{zone}-{}", store.0 % 2) }
}

/// Any cluster at all: lags, silence, lost disks, joint changes, learners, shards without leaders.
pub fn any_world(seeds: &Seeds) -> World {
    let mut world = World::new();
    world.policy = Policy {
        replication_factor: seeds.factor,
        leader_tolerance: seeds.tolerance,
        moves_max: seeds.moves,
        transfers_max: seeds.transfers,
        ..Policy::default()
    };
    let stores: Vec<StoreId> = (1..=seeds.nodes.len() as u64).map(StoreId).collect();
    for (store, (zone, kind)) in stores.iter().zip(&seeds.nodes) {
        let mut made = node(["a", "b", "c", "d"][usize::from(*zone)], NodeState::Member);
        made.location.machine = machine(*zone, *store);
        match kind {
            1 => made.state = NodeState::Empty,
            2 => made.state = NodeState::Lost,
            3 => made.report_age_millis = u64::MAX,
            4 => made.is_evicted = true,
            5 => made.is_clock_off = true,
            _ => {}
        }
        world.view.nodes.insert(*store, made);
    }
    for (ordinal, members) in seeds.shards.iter().enumerate() {
        let mut homes = stores.clone();
        let mut made = Vec::new();
        for ((index, lag, active), peer) in members.iter().zip(1..=u64::from(seeds.factor)) {
            if homes.is_empty() {
                break;
            }
            let store = homes.remove(index.index(homes.len()));
            let mut member = voter(peer, store);
            member.matched = Some(COMMITTED - lag);
            member.is_active = *active || *lag == 0;
            member.is_stopped = !*active && *lag % 3 == 1;
            made.push(member);
        }
        let leader = seeds.leaders[ordinal].get(&made).peer;
        let oddity = seeds.oddities[ordinal];
        let mut made = shard(ordinal as u16, 24, made, (oddity != 0).then_some(leader));
        made.is_joint = oddity == 1;
        if let (2, [.., last]) = (oddity, made.members.as_mut_slice()) {
            last.is_voter = Some(last.peer) == made.leader;
        }
        world.add_shard(made);
    }
    world
}

/// A cluster whose nodes are well but for lost disks, with shards placed by the planner and leaders anywhere.
fn well_world(seeds: &Seeds) -> Option<World> {
    let mut world = World::new();
    world.policy = Policy {
        replication_factor: seeds.factor,
        leader_tolerance: seeds.tolerance,
        moves_max: seeds.moves,
        transfers_max: seeds.transfers,
        ..Policy::default()
    };
    for (store, (zone, _)) in (1..).map(StoreId).zip(&seeds.nodes) {
        let mut made = node(["a", "b", "c", "d"][usize::from(*zone)], NodeState::Empty);
        made.location.machine = machine(*zone, store);
        world.view.nodes.insert(store, made);
    }
    let count = seeds.shards.len() as u16;
    let stores = world.stores();
    let policy = world.policy;
    let broken = check_placement(world.place(count).ok()?, &stores, &policy);
    assert_eq!(broken, [], "a placement keeps the rules");
    rest(&mut world);
    assert_eq!(world.view.shards.len(), usize::from(count), "every planned shard is created");
    for (found, leader) in world.view.shards.iter_mut().zip(&seeds.leaders) {
        found.leader = Some(leader.get(&found.members).peer);
    }
    Some(world)
}

/// Plans and obeys until nothing is left to do. Returns all steps.
pub fn rest(world: &mut World) -> Vec<Action> {
    let mut steps = Vec::new();
    for _ in 0..PASSES_MAX {
        let made = sound_plan(world);
        if made.steps.is_empty() && made.waiting.is_empty() {
            return steps;
        }
        made.steps.iter().for_each(|step| world.execute(step));
        steps.extend(made.steps.into_iter().map(|step| step.action));
        world.settle();
        world.weigh();
    }
    let last: Vec<String> = steps.iter().rev().take(12).map(ToString::to_string).collect();
    panic!("no rest after {PASSES_MAX} passes, the last steps first: {last:#?}");
}

pub fn sound_plan(world: &World) -> Plan {
    let made = plan(&world.view, &world.policy);
    assert_eq!(check(&world.view, &world.policy, &made), [], "{made:#?}");
    assert_eq!(made, plan(&world.view, &world.policy), "same view, same plan");
    made
}

/// Leaders per node against replicas ÷ factor, computed from first principles.
pub fn assert_balanced(world: &World) {
    let mut leaders: BTreeMap<StoreId, i64> = BTreeMap::new();
    let mut replicas: BTreeMap<StoreId, i64> = BTreeMap::new();
    for found in &world.view.shards {
        let leader = found.leading().expect("a shard at rest has a leader");
        *leaders.entry(leader.store).or_default() += 1;
        found.voters().for_each(|member| *replicas.entry(member.store).or_default() += 1);
    }
    for (store, replicas) in replicas {
        let expected = replicas / i64::from(world.policy.replication_factor);
        let leads = leaders.get(&store).copied().unwrap_or_default();
        let tolerance = i64::from(world.policy.leader_tolerance);
        assert!((leads - expected).abs() <= tolerance, "{store} leads {leads}, expected {expected} ± {tolerance}");
    }
}

/// How many replicas each store holds.
pub fn held(world: &World) -> BTreeMap<StoreId, usize> {
    let mut held: BTreeMap<StoreId, usize> = world.view.nodes.keys().map(|store| (*store, 0)).collect();
    let members = world.view.shards.iter().flat_map(|shard| &shard.members);
    members.for_each(|member| *held.entry(member.store).or_default() += 1);
    held
}

/// No replica was copied twice: as many were added as stores hold more than before.
fn assert_fewest_moves(before: &BTreeMap<StoreId, usize>, after: &BTreeMap<StoreId, usize>, steps: &[Action]) {
    let copied = steps.iter().filter(|action| matches!(action, Action::AddLearner { .. })).count();
    let gained: usize = after.iter().map(|(store, held)| held.saturating_sub(before.get(store).copied().unwrap_or_default())).sum();
    assert_eq!(copied, gained, "{before:?} became {after:?}");
}

/// A large cluster, with every fifth shard damaged: a disk lost, a replica stopped, a node silent for long, or all on one machine.
fn large_world(nodes: u64, zones: u64, shards: u16) -> World {
    let mut world = World::new();
    let zone = |store: u64| format!("zone-{}", store % zones);
    for store in 1..=nodes {
        let mut made = node(&zone(store), NodeState::Member);
        made.location.machine = format!("machine-{store}");
        made.state = if store.is_multiple_of(40) { NodeState::Lost } else { NodeState::Member };
        if store.is_multiple_of(41) {
            (made.report_age_millis, made.heard_age_millis, made.silent_millis) = (u64::MAX, u64::MAX, u64::MAX);
        }
        world.view.nodes.insert(StoreId(store), made);
    }
    for ordinal in 0..shards {
        let first = 1 + u64::from(ordinal) * 7 % nodes;
        let works = |store: &StoreId| {
            let node = &world.view.nodes[store];
            node.state == NodeState::Member && node.is_fresh(&world.policy)
        };
        // One voter of three may be damaged: with two there is no quorum, and nothing to plan.
        let mut homes = (0..).map(|nth| StoreId(1 + (first + nth * 31) % nodes));
        let any = homes.next().expect("there are nodes");
        let members = [any].into_iter().chain(homes.filter(works).take(2)).zip(1..).map(|(store, peer)| voter(peer, store));
        let mut members: Vec<_> = members.collect();
        members[0].is_stopped = ordinal.is_multiple_of(5);
        let leader = Some(members[1].peer);
        world.add_shard(shard(ordinal, shards, members, leader));
    }
    world.settle();
    world
}

/// How long one plan takes is for people to read, and for no test to judge: machines differ.
#[expect(
    clippy::disallowed_methods,
    clippy::disallowed_types,
    clippy::print_stdout,
    reason = "a test that measures reads a clock, and says what it read"
)]
fn print_first_plan(world: &World) {
    let before = std::time::Instant::now();
    let made = plan(&world.view, &world.policy);
    println!("the first plan took {} ms for {} steps", before.elapsed().as_millis(), made.steps.len());
}

#[test]
fn a_node_that_restarts_makes_no_copy_useless() {
    let mut world = World::new();
    for store in 1..=4 {
        world.view.nodes.insert(StoreId(store), node("d", NodeState::Member));
    }
    // Of the disks 72, 52, 52 and 40 percent are taken.
    let shards = [(0, 20, [1, 2, 3]), (1, 12, [1, 2, 3]), (2, 20, [1, 2, 4]), (3, 20, [1, 3, 4])];
    for (ordinal, size, homes) in shards {
        let members = homes.into_iter().zip(1..).map(|(store, peer)| voter(peer, StoreId(store))).collect();
        let mut made = shard(ordinal, 4, members, Some(PeerId(2)));
        made.file_bytes = size << 30;
        world.add_shard(made);
    }
    world.weigh();
    let begun = sound_plan(&world);
    assert!(begun.steps.iter().any(|step| matches!(step.action, Action::AddLearner { .. })), "{begun:#?}");
    begun.steps.iter().for_each(|step| world.execute(step));
    for away in [2, 3] {
        let before = world.view.nodes[&StoreId(away)].clone();
        let silent = NodeView { report_age_millis: u64::MAX, disk_bytes: 0, disk_used_bytes: 0, ..before.clone() };
        world.view.nodes.insert(StoreId(away), silent);
        let made = sound_plan(&world);
        assert!(made.steps.iter().all(|step| matches!(step.action, Action::Transfer { .. })), "{made:#?}");
        world.view.nodes.insert(StoreId(away), before);
    }
}

#[test]
fn a_large_damaged_cluster_comes_to_rest() {
    let mut world = large_world(256, 9, 4_096);
    print_first_plan(&world);
    rest(&mut world);
    for found in &world.view.shards {
        let is_well =
            |store: StoreId| world.view.nodes[&store].state == NodeState::Member && world.view.nodes[&store].is_fresh(&world.policy);
        assert!(found.members.len() == 3 && found.members.iter().all(|member| is_well(member.store) && !member.is_stopped), "{found:?}");
    }
    let held = held(&world);
    let working = held.values().filter(|held| **held > 0);
    let (most, least) = (working.clone().max().expect("there are nodes"), working.min().expect("there are nodes"));
    assert!(most - least <= 6, "replicas are spread: {held:?}");
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn whatever_the_view_a_plan_keeps_every_rule(seeds in seeds()) {
        let mut world = any_world(&seeds);
        for _ in 0..4 {
            let made = sound_plan(&world);
            made.steps.iter().for_each(|step| world.execute(step));
        }
    }

    #[test]
    fn leaders_come_to_rest_in_balance_and_stay(seeds in seeds()) {
        let Some(mut world) = well_world(&seeds) else { return Ok(()) };
        let moves = rest(&mut world);
        assert_balanced(&world);
        prop_assert!(moves.iter().all(|action| matches!(action, Action::Transfer { .. })), "only leaders move: {moves:?}");
        let shards: BTreeSet<_> = moves.iter().filter_map(Action::shard).collect();
        prop_assert!(moves.len() <= 2 * shards.len().max(1), "no shard goes to and fro: {moves:?}");
        prop_assert_eq!(sound_plan(&world), Plan::default());
    }

    #[test]
    fn new_nodes_take_their_share(seeds in seeds(), zones in prop::collection::vec(0u8..4, 1..6)) {
        let Some(mut world) = well_world(&seeds) else { return Ok(()) };
        rest(&mut world);
        let before = held(&world);
        for (store, zone) in (0xa0..).map(StoreId).zip(&zones) {
            let mut made = node(["a", "b", "c", "d"][usize::from(*zone)], NodeState::Member);
            made.location.machine = machine(*zone, store);
            world.view.nodes.insert(store, made);
        }
        let steps = rest(&mut world);
        assert_balanced(&world);
        let after = held(&world);
        if world.view.nodes.values().all(|node| node.location.zone == "d") {
            let (most, least) = (after.values().max().copied(), after.values().min().copied());
            prop_assert!(most.unwrap_or_default() - least.unwrap_or_default() <= 1 + seeds.shards.len() / 10, "{after:?}");
            assert_fewest_moves(&before, &after, &steps);
        }
        prop_assert_eq!(sound_plan(&world), Plan::default());
    }

    #[test]
    fn unequal_disks_and_shards_come_to_rest(seeds in seeds(), sizes in sizes(20..40), disks in prop::collection::vec(50u64..200, 12)) {
        let Some(mut world) = well_world(&seeds) else { return Ok(()) };
        rest(&mut world);
        fill_disks(&mut world, &sizes, &disks);
        rest(&mut world);
        assert_balanced(&world);
        prop_assert_eq!(sound_plan(&world), Plan::default());
    }

    /// Where nothing but disks and numbers counts, and no shard takes more than about a tenth of a disk.
    #[test]
    fn no_disk_stays_too_full_and_nothing_is_copied_in_vain(
        seeds in seeds(),
        nodes in 4usize..9,
        sizes in sizes(4..12),
        disks in prop::collection::vec(100u64..160, 12),
    ) {
        let seeds = Seeds { factor: 3, nodes: vec![(3, 0); nodes], shards: vec![vec![]; 24], ..seeds };
        let Some(mut world) = well_world(&seeds) else { return Ok(()) };
        rest(&mut world);
        fill_disks(&mut world, &sizes, &disks);
        let before = world.view.shards.clone();
        let steps = rest(&mut world);
        let is_new = |(before, after): (&ShardView, &ShardView)| {
            let is_new = |member: &&MemberView| before.members.iter().all(|other| other.store != member.store);
            after.members.iter().filter(is_new).count()
        };
        let needed: usize = before.iter().zip(&world.view.shards).map(is_new).sum();
        let copies = steps.iter().filter(|step| matches!(step, Action::AddLearner { .. })).count();
        // One choice after the other is not always the best of all: in one cluster of some ten thousand a replica moves on once.
        prop_assert!(copies <= needed + 1, "{copies} copies, where {needed} would do");
        let sum = |of: fn(&NodeView) -> u64| world.view.nodes.values().map(of).sum::<u64>() as f64;
        let most = (sum(|node| node.disk_used_bytes) / sum(|node| node.disk_bytes) + 0.1).max(0.3);
        for node in world.view.nodes.values() {
            let used = node.disk_used_bytes as f64 / node.disk_bytes as f64;
            prop_assert!(used <= most + 0.001, "{used} of a disk is used, at most {most} is to be");
        }
        prop_assert_eq!(sound_plan(&world), Plan::default());
    }

    #[test]
    fn nodes_that_leave_are_emptied(seeds in seeds(), leaving in prop::collection::vec(any::<Index>(), 1..4)) {
        let Some(mut world) = well_world(&seeds) else { return Ok(()) };
        rest(&mut world);
        let stores: Vec<StoreId> = world.view.nodes.keys().copied().collect();
        let leaving: BTreeSet<StoreId> = leaving.iter().map(|index| *index.get(&stores)).collect();
        if stores.len() - leaving.len() < usize::from(seeds.factor) {
            return Ok(());
        }
        leaving.iter().for_each(|store| world.view.nodes.get_mut(store).expect("it is there").is_leaving = true);
        rest(&mut world);
        assert_balanced(&world);
        for found in &world.view.shards {
            prop_assert_eq!(found.voters().count(), usize::from(seeds.factor));
            prop_assert!(found.members.iter().all(|member| !leaving.contains(&member.store)), "{:?}", found);
        }
    }

    #[test]
    fn tables_reach_replication_factors_of_their_own(seeds in seeds(), factor in prop_oneof![Just(1u8), Just(3), Just(5)]) {
        let Some(mut world) = well_world(&seeds).filter(|world| world.view.nodes.len() >= usize::from(factor)) else { return Ok(()) };
        rest(&mut world);
        for own in [Some(factor), None] {
            world.view.shards.iter_mut().step_by(2).for_each(|shard| shard.replication_factor = own);
            rest(&mut world);
            for (nth, found) in world.view.shards.iter().enumerate() {
                let wanted = usize::from(own.filter(|_| nth % 2 == 0).unwrap_or(seeds.factor));
                prop_assert_eq!((found.members.len(), found.voters().count()), (wanted, wanted));
            }
        }
    }

    #[test]
    fn another_replication_factor_is_reached(seeds in seeds(), factor in prop_oneof![Just(1u8), Just(3), Just(5)]) {
        let Some(mut world) = well_world(&seeds) else { return Ok(()) };
        rest(&mut world);
        if world.view.nodes.len() < usize::from(factor) {
            return Ok(());
        }
        world.policy.replication_factor = factor;
        rest(&mut world);
        assert_balanced(&world);
        prop_assert!(world.view.shards.iter().all(|found| found.members.len() == usize::from(factor) && found.voters().count() == usize::from(factor)));
    }

    #[test]
    fn a_lost_disk_is_replaced_where_a_store_is_left(seeds in seeds(), lost in any::<Index>()) {
        let Some(mut world) = well_world(&seeds) else { return Ok(()) };
        if seeds.factor == 1 {
            return Ok(());
        }
        let stores: Vec<StoreId> = world.view.nodes.keys().copied().collect();
        let gone = *lost.get(&stores);
        let zone = world.view.nodes[&gone].location.zone.clone();
        world.view.nodes.get_mut(&gone).expect("it is there").state = NodeState::Lost;
        world.view.nodes.insert(StoreId(0xff), node(&zone, NodeState::Empty));
        for found in &mut world.view.shards {
            found.members.iter_mut().filter(|member| member.store == gone).for_each(|member| member.is_active = false);
            if found.leading().is_some_and(|leader| leader.store == gone) {
                found.leader = found.members.iter().find(|member| member.store != gone).map(|member| member.peer);
            }
        }
        rest(&mut world);
        assert_balanced(&world);
        for found in &world.view.shards {
            prop_assert_eq!(found.voters().count(), usize::from(seeds.factor));
            prop_assert!(found.members.iter().all(|member| member.store != gone && member.is_voter));
            let peers: BTreeSet<PeerId> = found.members.iter().map(|member| member.peer).collect();
            prop_assert_eq!(peers.len(), usize::from(seeds.factor), "ids differ");
        }
    }
}

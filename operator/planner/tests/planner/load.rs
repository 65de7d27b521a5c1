//! Moves by load, in a closed loop: clients ask for work, nodes average what they do, and the planner's transfers change who does it.

use crate::{
    property::{any_world, assert_balanced, seeds, sound_plan},
    world::{World, node, shard, voter},
};
use proptest::prelude::*;
use strata_base::{PeerId, StoreId};
use strata_planner::{Averages, MemberView, NodeLoad, NodeState, Plan, Policy, Reason, Rule, ShardLoad, View, check, plan};

/// The work that saturates a node, in units per second.
const CAPACITY: f64 = 50_000.0;

/// The time between two passes, in seconds.
const PASS_SECONDS: u64 = 10;

/// Exponential averages that leave out the time before counting began, as those of nodes do.
#[derive(Clone, Copy, Default)]
struct Meter {
    sums: [f64; 2],
    weights: [f64; 2],
    seconds: u64,
}

impl Meter {
    fn add(&mut self, rate: f64) {
        for (nth, period) in [60.0, 600.0].into_iter().enumerate() {
            let kept = (-(PASS_SECONDS as f64) / period).exp();
            self.sums[nth] = self.sums[nth] * kept + rate * (1.0 - kept);
            self.weights[nth] = self.weights[nth] * kept + 1.0 - kept;
        }
        self.seconds += PASS_SECONDS;
    }

    fn averages(&self) -> Averages {
        Averages { one_minute: (self.sums[0] / self.weights[0]) as u32, ten_minutes: (self.sums[1] / self.weights[1]) as u32 }
    }
}

/// A cluster with clients.
struct Loaded {
    world: World,
    /// The work that clients ask of each shard, in nodes' capacities.
    demand: Vec<f64>,
    /// Each shard's demand is off by up to 20%, drawn anew every minute.
    noise: Vec<f64>,
    rng: u64,
    shards: Vec<Meter>,
    nodes: Vec<Meter>,
    seconds: u64,
    /// The work that all nodes did last, in nodes' capacities.
    served: f64,
}

impl Loaded {
    /// Shard `n` is led by node `n % nodes`, and has its other replicas on the next two. All have been idle for half an hour.
    fn new(nodes: usize, shards: usize, seed: u64) -> Loaded {
        let mut world = World::new();
        world.policy = Policy { moves_by_load: true, moves_max: 0, ..Policy::default() };
        world.view.nodes.extend((0..nodes as u64).map(|store| (StoreId(store), node("", NodeState::Member))));
        for ordinal in 0..shards {
            let members = (0..3).map(|nth| voter(nth as u64 + 1, StoreId(((ordinal + nth) % nodes) as u64))).collect();
            world.add_shard(shard(ordinal as u16, shards as u16, members, Some(PeerId(1))));
        }
        let mut idle = Meter::default();
        (0..1_800 / PASS_SECONDS).for_each(|_| idle.add(0.0));
        let (demand, noise) = (vec![0.0; shards], vec![1.0; shards]);
        Loaded { world, demand, noise, rng: seed, shards: vec![idle; shards], nodes: vec![idle; nodes], seconds: 0, served: 0.0 }
    }

    fn leader(&self, shard: usize) -> usize {
        self.world.view.shards[shard].leading().expect("every shard has a leader").store.0 as usize
    }

    fn led_by(&self, node: usize) -> Vec<usize> {
        (0..self.shards.len()).filter(|shard| self.leader(*shard) == node).collect()
    }

    /// Time passes. A saturated node serves the same part of each shard's demand.
    fn work(&mut self) {
        if self.seconds.is_multiple_of(60) {
            for noise in &mut self.noise {
                self.rng = self.rng.wrapping_mul(6_364_136_223_846_793_005).wrapping_add(1_442_695_040_888_963_407);
                *noise = 0.8 + 0.4 * (self.rng >> 40) as f64 / f64::from(1 << 24);
            }
        }
        self.seconds += PASS_SECONDS;
        let mut asked = vec![0.0; self.nodes.len()];
        (0..self.shards.len()).for_each(|nth| asked[self.leader(nth)] += self.demand[nth] * self.noise[nth]);
        self.served = asked.iter().map(|asked| asked.min(1.0)).sum();
        for nth in 0..self.shards.len() {
            let done = CAPACITY * self.demand[nth] * self.noise[nth] / asked[self.leader(nth)].max(1.0);
            let meter = &mut self.shards[nth];
            meter.add(done);
            let load = ShardLoad { led_millis: meter.seconds * 1_000, work: meter.averages(), loop_work: Averages::default() };
            self.world.view.shards[nth].load = Some(load);
        }
        for ((meter, node), asked) in self.nodes.iter_mut().zip(self.world.view.nodes.values_mut()).zip(asked) {
            meter.add(50.0 + 950.0 * asked.min(1.0));
            node.load = Some(NodeLoad { uptime_millis: meter.seconds * 1_000, cpu_permille: meter.averages(), loops_permille: Vec::new() });
        }
    }

    /// Works, plans and obeys. Returns the second and the text of each step.
    fn run(&mut self, minutes: u64) -> Vec<(u64, String)> {
        let mut steps = Vec::new();
        for _ in 0..minutes * 60 / PASS_SECONDS {
            self.work();
            let made = plan(&self.world.view, &self.world.policy);
            assert_eq!(check(&self.world.view, &self.world.policy, &made), [], "{made:#?}");
            assert_eq!(made.waiting, [], "the status stays as it is");
            for step in &made.steps {
                self.world.execute(step);
                let moved = self.world.view.shards.iter().position(|shard| Some(shard.shard) == step.action.shard());
                self.shards[moved.expect("only leaders move")] = Meter::default();
                steps.push((self.seconds, step.to_string()));
            }
        }
        steps
    }

    /// The other replicas take a node's leaders, and its process begins anew.
    fn restart(&mut self, node: usize) {
        for nth in self.led_by(node) {
            let found = &mut self.world.view.shards[nth];
            found.leader = found.members.iter().filter(|member| member.store.0 != node as u64).nth(nth % 2).map(|member| member.peer);
            self.shards[nth] = Meter::default();
        }
        self.work();
        self.nodes[node] = Meter::default();
    }
}

#[test]
fn hot_leaders_on_one_node_spread_and_then_rest() {
    for (shards, hot, seed) in [(6, 2), (12, 3), (12, 4), (16, 5), (16, 6), (48, 16), (128, 43)]
        .into_iter()
        .flat_map(|(a, b)| (0..4).map(move |seed| (a, b, seed)))
    {
        let mut cluster = Loaded::new(3, shards, seed);
        cluster.led_by(0).into_iter().take(hot).for_each(|nth| cluster.demand[nth] = 3.0 / hot as f64);
        assert_eq!(cluster.run(2), [], "a burst moves nothing");
        assert!(cluster.served <= 1.0);
        let moves = cluster.run(13);
        assert!(cluster.served >= 1.9, "{hot} of {shards}, seed {seed}: {} after {moves:#?}", cluster.served);
        assert_balanced(&cluster.world);
        assert_eq!(cluster.run(30), [], "{hot} of {shards}, seed {seed}: after {moves:#?}");
    }
}

#[test]
fn even_load_with_noise_moves_nothing() {
    for (nodes, shards) in [(3, 3), (3, 4), (3, 10), (3, 16), (5, 16), (7, 64)] {
        for seed in 0..10 {
            let mut cluster = Loaded::new(nodes, shards, seed);
            cluster.demand.fill(0.7 * nodes as f64 / shards as f64);
            assert_eq!(cluster.run(60), [], "{shards} shards on {nodes} nodes, seed {seed}");
        }
    }
}

#[test]
fn a_restarted_node_has_its_share_of_leaders_within_a_minute() {
    for demand in [0.0, 0.005, 0.03] {
        let mut cluster = Loaded::new(3, 60, 1);
        cluster.demand.fill(demand);
        assert_eq!(cluster.run(20), []);
        // One after the other, so that all leaders are young when the last node returns.
        for node in 0..3 {
            cluster.restart(node);
            cluster.run(1);
            assert!(cluster.led_by(node).len() >= 19, "node {node} leads {:?} at {demand}", cluster.led_by(node));
        }
    }
}

#[test]
fn numbers_are_balanced_again_when_the_load_has_gone() {
    let mut cluster = Loaded::new(3, 12, 1);
    cluster.demand.fill(0.03);
    cluster.demand[0] = 0.7;
    cluster.run(30);
    assert_eq!(cluster.led_by(0), [0], "the dominant shard is alone");
    cluster.demand.fill(0.0);
    cluster.run(15);
    assert_balanced(&cluster.world);
}

#[test]
fn a_hundred_nodes_relieve_their_busy_ones() {
    let mut cluster = Loaded::new(100, 512, 1);
    (0..512).for_each(|nth| cluster.demand[nth] = if nth % 100 % 10 == 0 { 0.4 } else { 0.02 });
    cluster.run(2);
    let before = cluster.served;
    cluster.run(6);
    assert!(cluster.served >= before + 7.0, "{before} became {}", cluster.served);
}

/// Node 0 is saturated by its four shards, and the plan that relieves it.
fn overloaded() -> (World, Plan) {
    let mut cluster = Loaded::new(3, 12, 1);
    cluster.led_by(0).into_iter().for_each(|nth| cluster.demand[nth] = 0.5);
    (0..200).for_each(|_| cluster.work());
    let made = sound_plan(&cluster.world);
    (cluster.world, made)
}

fn set_loads(view: &mut View, change: impl Fn(&mut ShardLoad)) {
    view.shards.iter_mut().filter_map(|shard| shard.load.as_mut()).for_each(change);
}

fn set_cpus(view: &mut View, permille: u32) {
    let loads = view.nodes.values_mut().filter_map(|node| node.load.as_mut());
    loads.for_each(|load| load.cpu_permille = Averages { one_minute: permille, ten_minutes: permille });
}

#[test]
fn the_checker_refuses_each_bad_move() {
    const EVEN: Averages = Averages { one_minute: 1_000, ten_minutes: 1_000 };
    type Spoil = fn(&mut World, &mut Plan);
    let cases: [(Rule, Spoil); 10] = [
        (Rule::LoadIsAskedFor, |world, _| world.policy.moves_by_load = false),
        (Rule::LoadIsAskedFor, |world, _| world.view.is_rolling_out = true),
        (Rule::TransfersBounded, |world, _| world.policy.load.transfers_max = 1),
        (Rule::ShardsRest, |world, _| set_loads(&mut world.view, |load| load.led_millis = 599_999)),
        (Rule::LoadIsKnown, |world, _| world.view.shards[1].load = None),
        (Rule::LoadIsKnown, |world, _| world.view.nodes.values_mut().skip(1).for_each(|node| node.load = None)),
        (Rule::LoadMoveNeeded, |world, _| set_cpus(&mut world.view, 500)),
        (Rule::LoadMoveNeeded, |world, _| set_loads(&mut world.view, |load| load.work = EVEN)),
        (Rule::LoadMoveLowers, |world, _| set_loads(&mut world.view, |load| load.work = EVEN)),
        (Rule::CountsSpareLoad, |world, made| {
            set_loads(&mut world.view, |load| load.work = EVEN);
            set_cpus(&mut world.view, 600);
            made.steps.iter_mut().for_each(|step| step.reason = Reason::LeadsTooMuch { store: StoreId(0), leaders: 4, expected: 1 });
        }),
    ];
    for (rule, spoil) in cases {
        let (mut world, mut made) = overloaded();
        spoil(&mut world, &mut made);
        let broken = check(&world.view, &world.policy, &made);
        assert!(broken.iter().any(|violation| violation.rule == rule), "{rule:?} is not among {broken:?}");
    }
}

fn any_averages(most: u32) -> impl Strategy<Value = Averages> {
    (0..most, 70u32..130)
        .prop_map(|(figure, percent)| Averages { one_minute: figure, ten_minutes: (u64::from(figure) * u64::from(percent) / 130) as u32 })
}

fn any_node_load() -> impl Strategy<Value = Option<NodeLoad>> {
    let parts =
        (prop_oneof![4 => Just(3_600_000u64), 1 => 0u64..900_000], any_averages(1_000), prop::collection::vec(any_averages(1_000), 0..3));
    prop::option::weighted(
        0.95,
        parts.prop_map(|(uptime_millis, cpu_permille, loops_permille)| NodeLoad { uptime_millis, cpu_permille, loops_permille }),
    )
}

fn any_shard_load() -> impl Strategy<Value = Option<ShardLoad>> {
    let work = || prop_oneof![4 => any_averages(20), 20 => any_averages(20_000), 1 => any_averages(u32::MAX)];
    let parts = (prop_oneof![6 => Just(3_600_000u64), 1 => 0u64..900_000], work(), work());
    prop::option::weighted(0.98, parts.prop_map(|(led_millis, work, loop_work)| ShardLoad { led_millis, work, loop_work }))
}

fn with_loads(mut world: World, nodes: &[Option<NodeLoad>], shards: &[Option<ShardLoad>]) -> World {
    world.view.nodes.values_mut().zip(nodes).for_each(|(node, load)| node.load.clone_from(load));
    for (nth, (found, load)) in world.view.shards.iter_mut().zip(shards).enumerate() {
        found.load = load.filter(|_| found.leader.is_some());
        let place = |member: &mut MemberView| member.shard_loop = [Some(0), Some(1), Some(0), None][(nth + member.store.0 as usize) % 4];
        found.members.iter_mut().for_each(place);
    }
    // Repairs would come before most transfers.
    world.policy.moves_max = 0;
    world
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 400, failure_persistence: None, ..ProptestConfig::default() })]

    #[test]
    fn whatever_the_figures_a_plan_keeps_every_rule(
        seeds in seeds(),
        nodes in prop::collection::vec(any_node_load(), 12),
        shards in prop::collection::vec(any_shard_load(), 24),
    ) {
        let mut world = with_loads(any_world(&seeds), &nodes, &shards);
        world.policy.moves_by_load = true;
        for _ in 0..4 {
            let made = sound_plan(&world);
            made.steps.iter().for_each(|step| world.execute(step));
            world.settle();
        }
    }

    #[test]
    fn without_the_policy_or_the_figures_load_changes_no_plan(
        seeds in seeds(),
        nodes in prop::collection::vec(any_node_load(), 12),
        shards in prop::collection::vec(any_shard_load(), 24),
    ) {
        let plain = sound_plan(&with_loads(any_world(&seeds), &[], &[]));
        prop_assert_eq!(&sound_plan(&with_loads(any_world(&seeds), &nodes, &shards)), &plain);
        for shards in [&[][..], &shards[..]] {
            let mut world = with_loads(any_world(&seeds), &[], shards);
            world.policy.moves_by_load = true;
            prop_assert_eq!(&sound_plan(&world), &plain);
        }
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 40, failure_persistence: None, ..ProptestConfig::default() })]

    /// Noise may tip a move that is just worth making at any time, so a late move is no fault. A shard that keeps moving is.
    #[test]
    fn steady_load_with_noise_comes_to_rest(
        nodes in 3usize..7,
        weights in prop::collection::vec(prop_oneof![2 => Just(0u32), 4 => 1u32..10, 1 => 10u32..60], 4..24),
        percent in 30u32..130,
        seed in any::<u64>(),
    ) {
        let mut cluster = Loaded::new(nodes, weights.len(), seed);
        let unit = f64::from(percent) / 100.0 * nodes as f64 / f64::from(weights.iter().sum::<u32>().max(1));
        cluster.demand = weights.iter().map(|weight| f64::from(*weight) * unit).collect();
        let early = cluster.run(60);
        let late = cluster.run(120);
        prop_assert!(early.len() <= 2 * weights.len() && late.len() <= 2 + weights.len() / 4, "{early:#?} and then {late:#?}");
    }
}

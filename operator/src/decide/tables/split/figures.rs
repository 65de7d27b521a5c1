//! Whether a shard is too busy for its shard loop or its node, and whether a split would help.
//!
//! Nodes measure how busy loops and CPUs are, and leaders count work. A shard takes the part of its loop's time that it has of that loop's work.

use super::Pass;
use crate::{
    life,
    limits::{
        BUSY_LOOP_PERMILLE, BUSY_MARGIN_PERCENT, BUSY_NODE_PERMILLE, BUSY_WORK_MIN, FIGURES_SETTLED_MILLIS, SATURATED_NODE_PERMILLE,
        STILL_BUSY_PERCENT,
    },
    tables,
};
use std::collections::BTreeMap;
use strata_base::{ShardId, StoreId};
use strata_node_api::{Averages, NodeLoad, ShardLoad, ShardReport};

/// Chooses one of the two averages. Products of its results cannot overflow.
type Average = fn(Averages) -> u128;

const ONE_MINUTE: Average = |averages| averages.one_minute.into();
const TEN_MINUTES: Average = |averages| averages.ten_minutes.into();

/// The load of a whole cluster.
pub(super) struct Figures<'a> {
    nodes: BTreeMap<StoreId, Node<'a>>,
    leaders: BTreeMap<ShardId, Leader<'a>>,
}

struct Node<'a> {
    load: &'a NodeLoad,
    replicas: &'a [ShardReport],
}

struct Leader<'a> {
    store: StoreId,
    replica: &'a ShardReport,
    load: ShardLoad,
}

/// How busy a shard is.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Level {
    /// Well below the thresholds.
    Calm,
    /// Its ten-minute average is near a threshold, or above it while the one-minute average is not.
    Borderline,
    /// Both averages are above a threshold.
    Busy,
}

/// What the figures say of one shard.
pub(super) struct Verdict {
    pub level: Level,
    /// Whether another loop or node could take a half of it.
    pub would_split_help: bool,
    pub load: ShardLoad,
}

impl<'a> Figures<'a> {
    /// None unless all figures are there and have settled. Work that is missing would be blamed on the shards that do report.
    pub(super) fn of(pass: &Pass<'a>) -> Option<Figures<'a>> {
        let mut figures = Figures { nodes: BTreeMap::new(), leaders: BTreeMap::new() };
        for (_, report) in life::ours(pass.seen, pass.life) {
            figures.nodes.insert(report.store, Node { load: report.load.as_ref()?, replicas: &report.shards });
        }
        for shard in pass.view.shards.iter().filter(|shard| !shard.members.is_empty()) {
            let (_, store, replica) = pass.leader(shard.shard)?;
            let load = replica.load.filter(|load| load.led_millis >= FIGURES_SETTLED_MILLIS)?;
            if shard.members.iter().any(|member| !figures.nodes.contains_key(&member.store)) {
                return None;
            }
            figures.leaders.insert(shard.shard, Leader { store, replica, load });
        }
        tables::are_all_slots_reported(pass.seen, pass.life).then_some(figures)
    }

    /// The number of shard loops of all nodes together.
    pub(super) fn loops(&self) -> usize {
        self.nodes.values().map(|node| node.load.loops_permille.len()).sum()
    }

    pub(super) fn judge(&self, shard: ShardId) -> Option<Verdict> {
        let leader = self.leaders.get(&shard)?;
        let fills_loop = |average, percent| self.fills_loop(leader, average, percent);
        let fills_node = |average, percent| self.fills_node(leader, average, percent);
        // The long average ignores a burst, and the short one a load that has ended.
        let of_loop = fills_loop(TEN_MINUTES, 100) && fills_loop(ONE_MINUTE, 100);
        let of_node = fills_node(TEN_MINUTES, 100) && fills_node(ONE_MINUTE, 100);
        let (level, of_loop, of_node) = match (fills_loop(TEN_MINUTES, STILL_BUSY_PERCENT), fills_node(TEN_MINUTES, STILL_BUSY_PERCENT)) {
            _ if of_loop || of_node => (Level::Busy, of_loop, of_node),
            (false, false) => (Level::Calm, false, false),
            (of_loop, of_node) => (Level::Borderline, of_loop, of_node),
        };
        let would_split_help = (of_loop && self.has_spare_loop(leader)) || (of_node && self.has_spare_node(leader));
        Some(Verdict { level, would_split_help, load: leader.load })
    }

    /// Whether a shard takes too much of its loop's time, with the thresholds at `percent` of their values.
    fn fills_loop(&self, leader: &Leader, average: Average, percent: u128) -> bool {
        let own = average(leader.load.loop_work);
        let Some(busy) = self.loop_of(leader).filter(|_| own * 100 >= BUSY_WORK_MIN * percent) else { return false };
        // A follower reports no work, but applies its leader's writes. Counting all of that leader's work errs against a split.
        let is_beside = |replica: &&ShardReport| replica.shard_loop.is_none() || replica.shard_loop == leader.replica.shard_loop;
        let beside = self.nodes[&leader.store].replicas.iter().filter(is_beside).filter_map(|replica| self.leaders.get(&replica.shard));
        let all: u128 = beside.map(|other| average(other.load.loop_work)).sum();
        average(busy).min(1_000) * own * 100 > BUSY_LOOP_PERMILLE * all * percent
    }

    /// Whether a shard's node is busy, and no placement of leaders could even that out: the shard alone is more than a node's fair share.
    fn fills_node(&self, leader: &Leader, average: Average, percent: u128) -> bool {
        let own = average(leader.load.work);
        let all = || self.leaders.values().map(|other| average(other.load.work)).sum::<u128>();
        average(self.nodes[&leader.store].load.cpu_permille) * 100 > BUSY_NODE_PERMILLE * percent
            && own * 100 >= BUSY_WORK_MIN * percent
            && is_well_above(own * self.nodes.len() as u128 * 100, all() * percent)
    }

    /// Splits end here: each one lowers a shard's share of the work, and a shard with a loop's fair share gains nothing from another.
    fn has_spare_loop(&self, leader: &Leader) -> bool {
        let all = self.leaders.values().map(|other| TEN_MINUTES(other.load.loop_work)).sum();
        let Some(own) = self.loop_of(leader) else { return false };
        let able = self.holders(leader).filter(|node| higher(node.cpu_permille) < SATURATED_NODE_PERMILLE);
        is_well_above(TEN_MINUTES(leader.load.loop_work) * self.loops() as u128, all)
            && able.flat_map(|node| &node.loops_permille).any(|other| is_well_above(TEN_MINUTES(own), higher(*other)))
    }

    fn has_spare_node(&self, leader: &Leader) -> bool {
        let own = TEN_MINUTES(self.nodes[&leader.store].load.cpu_permille);
        self.holders(leader).any(|other| is_well_above(own, higher(other.cpu_permille)))
    }

    /// The nodes that could lead a half: both halves have the replicas of the whole, and replicas do not move by load.
    fn holders(&self, leader: &Leader) -> impl Iterator<Item = &NodeLoad> {
        leader.replica.members.iter().filter_map(|member| Some(self.nodes.get(&member.store)?.load))
    }

    fn loop_of(&self, leader: &Leader) -> Option<Averages> {
        self.nodes[&leader.store].load.loops_permille.get(usize::from(leader.replica.shard_loop?)).copied()
    }
}

/// Whether a figure exceeds another by more than noise does.
fn is_well_above(figure: u128, other: u128) -> bool {
    figure * 100 > other * (100 + BUSY_MARGIN_PERCENT)
}

fn higher(averages: Averages) -> u128 {
    ONE_MINUTE(averages).max(TEN_MINUTES(averages))
}

//! Clusters of up to 100 nodes and 512 shards: copies and splits run on all nodes at once, and within the limits of each.
//!
//! With `--nocapture`, the tests print the time of their slowest pass and the peak memory of the process.

use super::{World, yaml};
use std::{
    collections::{BTreeMap, BTreeSet},
    time::Duration,
};
use strata_base::{Epoch, FeatureLevel, Hlc, ShardId, StoreId};
use strata_crds::{ClusterPhase, KVClusterStatus};
use strata_node_api::{
    Catalog, DiskReport, Heard, MemberRole, OrderKind, Report, ShardReport, ShardRole, SplitPoint, SplitWork, TableShard,
};
use strata_operator::{
    decide::decide,
    decision::Act,
    limits::SPLITS_PER_NODE_MAX,
    names,
    tables::{catalog, is_first},
};

const GIB: u64 = 1 << 30;

/// More passes than anything here needs.
const PASSES_MAX: usize = 1_000;

/// A cluster in which copies and splits take as long as the test says.
struct Large {
    world: World,
    /// The stores that have not been heard for an hour.
    lost: BTreeSet<StoreId>,
    slowest: Duration,
}

impl Large {
    /// Shards of 8 GiB in three zones, at rest.
    fn serving(nodes: usize, shards: usize) -> Large {
        let mut large = Large { world: World::new(), lost: BTreeSet::new(), slowest: Duration::ZERO };
        let spec = &mut large.world.seen.cluster.spec;
        (spec.shards, spec.feature_level) = (shards as i32, Some(FeatureLevel::SPLITS.0.cast_signed()));
        large.scale_to(nodes);
        large.until("it serves", |large, orders| large.status().phase == ClusterPhase::Running && orders == 0);
        large.replicas().for_each(|held| (held.file_bytes, held.half_bytes) = (8 * GIB, Some([4 * GIB; 2])));
        large
    }

    /// The catalog lists all shards, as it does after the first split. Every report then has that list.
    fn with_listed_shards(self) -> Large {
        let mut large = self;
        let mut listed = Vec::from_iter(large.leaders().iter().map(|(_, led)| TableShard::serving(led.shard, led.slots)));
        listed.sort_by_key(|shard| shard.slots);
        large.world.nodes.values_mut().flat_map(|node| &mut node.tables).for_each(|tables| tables.catalog.default_shards = listed.clone());
        assert_eq!(large.catalog().default_shards, listed);
        large
    }

    fn scale_to(&mut self, nodes: usize) {
        self.world.seen.cluster.spec.nodes = nodes as i32;
        for (pod, _) in names::pods(&self.world.seen.cluster) {
            if !self.world.nodes.contains_key(&pod) {
                self.world.sentence(&["pod", &pod, "holds", &format!("{:x}", 0x100 + self.world.nodes.len())]);
                self.world.node(&pod).disk = DiskReport { total_bytes: 10_000 * GIB, free_bytes: 8_000 * GIB, ..DiskReport::default() };
            }
        }
    }

    fn lose_zone(&mut self, zone: &str) {
        for (pod, _) in names::pods(&self.world.seen.cluster).into_iter().filter(|(_, of)| of == zone) {
            self.lost.insert(self.world.node(&pod).store);
            self.world.sentence(&["pod", &pod, "silent"]);
        }
        for led in self.leaders().into_iter().filter(|(store, _)| self.lost.contains(store)).map(|(_, led)| led).collect::<Vec<_>>() {
            let survivors = Vec::from_iter(led.members.iter().map(|member| member.store).filter(|store| !self.lost.contains(store)));
            self.world.elect(led.shard, survivors[led.shard.0 as usize % survivors.len()]);
        }
    }

    fn status(&self) -> &KVClusterStatus {
        self.world.seen.cluster.status.as_ref().expect("a pass has written it")
    }

    fn replicas(&mut self) -> impl Iterator<Item = &mut ShardReport> {
        self.world.nodes.values_mut().flat_map(|node| &mut node.shards)
    }

    fn leaders(&self) -> Vec<(StoreId, ShardReport)> {
        let held = self.world.nodes.values().flat_map(|node| node.shards.iter().map(|held| (node.store, held)));
        held.filter(|(_, held)| held.role == ShardRole::Leader).map(|(store, held)| (store, held.clone())).collect()
    }

    /// The shard, the sender and the receiver of each copy.
    fn copies(&self) -> Vec<(ShardId, StoreId, StoreId)> {
        let copy = |(from, led): (StoreId, ShardReport)| {
            Some((led.shard, from, led.members.iter().find(|member| member.role == MemberRole::Learner)?.store))
        };
        self.leaders().into_iter().filter_map(copy).collect()
    }

    /// The reports as they travel. Learners have caught up only if `are_copied`.
    fn reports(&self, are_copied: bool) -> Vec<(String, Vec<u8>)> {
        let heard = |node: &Report| Heard { store: node.store, millis_ago: if self.lost.contains(&node.store) { 3_600_000 } else { 50 } };
        let heard = Vec::from_iter(self.world.nodes.values().map(heard));
        let newest = self.world.nodes.values().filter_map(|node| node.tables.as_ref()).max_by_key(|tables| tables.catalog.version);
        let encode = |pod: &String| {
            let mut report =
                Report { uptime_millis: 7_200_000, heard: heard.clone(), tables: newest.cloned(), ..self.world.nodes[pod].clone() };
            for ShardReport { members, progress, .. } in &mut report.shards {
                for progress in progress {
                    let member = members.iter().find(|member| member.peer == progress.peer).expect("progress is of a member");
                    progress.in_snapshot = member.role == MemberRole::Learner && !are_copied;
                    progress.is_active = !self.lost.contains(&member.store);
                }
            }
            (pod.clone(), serde_json::to_vec(&report).expect("a report is plain data"))
        };
        self.world.seen.reports.keys().map(encode).collect()
    }

    /// One pass, which the nodes obey. Returns the number of orders, without the directories that every pass sends.
    #[expect(clippy::disallowed_methods, reason = "the time of a pass is printed, and never judged")]
    fn pass(&mut self, are_copied: bool) -> usize {
        let (reports, seen) = (self.reports(are_copied), &mut self.world.seen);
        seen.pods.iter_mut().for_each(|(pod, fact)| fact.is_ready = seen.reports.contains_key(pod));
        let begun = std::time::Instant::now();
        seen.reports = reports.iter().map(|(pod, json)| (pod.clone(), serde_json::from_slice(json).expect("it is a report"))).collect();
        let decision = decide(seen);
        let orders = decision.acts.iter().filter_map(|act| if let Act::Order { order, .. } = act { Some(order) } else { None });
        let encoded = Vec::from_iter(orders.clone().map(|order| serde_json::to_vec(order).expect("an order is plain data")));
        self.slowest = self.slowest.max(begun.elapsed());

        assert!(decision.status.problems.iter().all(|problem| !problem.message.contains("bug")), "{:?}", decision.status.problems);
        for order in orders.clone() {
            if let OrderKind::ChangeCatalog { catalog: next } = &order.order {
                assert_eq!(catalog(seen).check_next(next), Ok(()));
            }
        }
        let count = encoded.len() - orders.filter(|order| matches!(order.order, OrderKind::Directory { .. })).count();
        self.world.carry_out(decision);
        count
    }

    /// Passes in which every copy ends at once, until something holds for the cluster and the number of orders. Returns how many.
    fn until(&mut self, what: &str, holds: impl Fn(&Large, usize) -> bool) -> usize {
        let is_reached = |_: &usize| {
            let orders = self.pass(true);
            holds(self, orders)
        };
        (1..=PASSES_MAX).find(is_reached).unwrap_or_else(|| panic!("never: {what}; it waits for {:?}", self.status().waiting))
    }

    fn catalog(&self) -> Catalog {
        let tables = self.world.nodes.values().filter_map(|node| node.tables.as_ref());
        tables.map(|tables| &tables.catalog).max_by_key(|catalog| catalog.version).cloned().unwrap_or_default()
    }

    /// Nodes make and publish the ordered split, if there is one. Its halves have all their work ahead.
    fn publish_split(&mut self) {
        let catalog = self.catalog();
        let Some(split) = catalog.ordered_split() else { return };
        let (lower, upper) = split.slots.halves().expect("the shard has several slots");
        let point = SplitPoint { index: 5, term: 1, hlc: Hlc::ZERO };
        let published = catalog.with_split_published(split.child, point).expect("it is ordered");
        for node in self.world.nodes.values_mut() {
            if node.shards.iter().any(is_first) {
                node.tables.get_or_insert_default().catalog = published.clone();
            }
            let Some(parent) = node.shards.iter_mut().find(|held| held.shard == split.parent) else { continue };
            let work = if parent.role == ShardRole::Leader { SplitWork::Trimming } else { SplitWork::Compacting };
            (parent.slots, parent.split_work, parent.shard_epoch) = (lower, Some(work), Epoch(parent.shard_epoch.0 + 1));
            let child = ShardReport { shard: split.child, slots: upper, ..parent.clone() };
            node.shards.push(child);
        }
    }

    /// Passes until no further split begins, while none ends. Returns the number of unfinished splits.
    fn begin_splits(&mut self) -> usize {
        while self.pass(true) > 0 {
            self.publish_split();
        }
        self.catalog().splits.len()
    }

    /// The halves that do one kind of work go on to another.
    fn advance_splits(&mut self, from: SplitWork, to: Option<SplitWork>) {
        self.replicas().filter(|held| held.split_work == Some(from)).for_each(|held| held.split_work = to);
    }

    /// The number of halves that do some work, for each node that has any.
    fn halves(&self, is_counted: impl Fn(SplitWork) -> bool) -> Vec<usize> {
        let count = |node: &Report| node.shards.iter().filter(|held| held.split_work.is_some_and(&is_counted)).count();
        self.world.nodes.values().map(count).filter(|halves| *halves > 0).collect()
    }

    #[expect(clippy::print_stdout, reason = "a test that measures says what it read")]
    fn print(&mut self, what: &str) {
        let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
        let peak = status.lines().find_map(|line| line.strip_prefix("VmHWM:")).unwrap_or("unknown").trim();
        let millis = std::mem::take(&mut self.slowest).as_millis();
        println!("{} nodes: {what}; slowest pass {millis} ms, peak memory {peak}", self.world.nodes.len());
    }
}

/// How often each store occurs.
fn tally(stores: impl Iterator<Item = StoreId>) -> Vec<usize> {
    let mut counts: BTreeMap<StoreId, usize> = BTreeMap::new();
    stores.for_each(|store| *counts.entry(store).or_default() += 1);
    counts.into_values().collect()
}

#[test]
fn a_lost_zone_is_repaired_by_all_other_nodes_at_once() {
    for (nodes, file_bytes, at_once) in [(10, GIB, 4), (30, 8 * GIB, 1), (100, GIB, 4)] {
        let mut large = Large::serving(nodes, 512).with_listed_shards();
        large.replicas().for_each(|held| held.file_bytes = file_bytes);
        large.lose_zone("c");
        large.pass(false);
        let (copies, left) = (large.copies(), nodes - large.lost.len());
        let (sent, received) = (tally(copies.iter().map(|(_, from, _)| *from)), tally(copies.iter().map(|(.., to)| *to)));
        assert_eq!((sent.len(), sent.iter().max()), (left, Some(&at_once)), "{sent:?}");
        assert!(at_once == 1 || received.len() == left, "{received:?}");
        assert!(received.iter().all(|copies| *copies <= 4), "{received:?}");
        large.pass(false);
        assert_eq!(large.copies(), copies, "no further copy begins before one ends");
        let is_whole = |large: &Large, _| {
            large.leaders().iter().all(|(_, led)| led.members.len() == 3 && led.members.iter().all(|of| !large.lost.contains(&of.store)))
        };
        // A copy takes one pass to begin, and one to end.
        let rounds = large.until("all shards are whole", is_whole).div_ceil(2);
        assert!(rounds <= 2 * 512_usize.div_ceil(at_once * left), "{rounds} rounds with {left} nodes");
        large.until("it rests", |_, orders| orders == 0);
        large.print(&format!("a lost zone takes {rounds} rounds of copies, the first of {}", copies.len()));

        large.lost.clear();
        large.world.seen.reports = large.world.nodes.clone();
        large.pass(false);
        assert_eq!(tally(large.copies().iter().map(|(.., to)| *to)), vec![2; nodes - left], "all nodes of the zone are filled again");
        large.print("the zone returns");
    }
}

#[test]
fn all_new_nodes_are_filled_at_once() {
    let mut large = Large::serving(50, 512).with_listed_shards();
    large.scale_to(100);
    large.until("copies begin", |large, _| !large.copies().is_empty());
    let copies = large.copies();
    assert_eq!(tally(copies.iter().map(|(.., to)| *to)).len(), 50);
    assert_eq!(tally(copies.iter().flat_map(|(_, from, to)| [*from, *to])).iter().max(), Some(&2));
    let passes = large.until("it rests", |_, orders| orders == 0);
    let held = Vec::from_iter(large.world.nodes.values().map(|node| node.shards.len()));
    assert!(held.iter().all(|replicas| (13..=17).contains(replicas)), "{held:?}");
    large.print(&format!("growing from 50 begins with {} copies, and rests after {passes} passes", copies.len()));
}

#[test]
fn three_nodes_all_split_at_once() {
    let mut large = Large::serving(3, 16);
    large.world.seen.cluster.spec.split = yaml("{minShards: 32}");
    assert_eq!(large.begin_splits(), 3);
    assert_eq!(large.halves(|work| work == SplitWork::Trimming), [2, 2, 2], "each node leads the halves of one");
    large.advance_splits(SplitWork::Trimming, Some(SplitWork::Compacting));
    assert_eq!(large.begin_splits(), 3, "the nodes still compact");
    large.advance_splits(SplitWork::Compacting, Some(SplitWork::CopyingColdValues));
    assert_eq!(large.begin_splits(), 6, "cold values hold back no other shard");
    for _ in 0..16 {
        large.replicas().for_each(|held| held.split_work = None);
        large.begin_splits();
    }
    let catalog = large.catalog();
    assert_eq!(Vec::from_iter(catalog.default_shards.iter().map(|shard| shard.slots)), strata_base::SlotRange::split_evenly(32));
    assert_eq!(catalog.splits, []);
}

#[test]
fn splits_under_way_keep_the_disk_space_that_they_need() {
    let mut large = Large::serving(3, 16);
    large.world.seen.cluster.spec.split = yaml("{minShards: 32}");
    // Two shards of 8 GiB fit below 90%.
    large.world.node("orders-b-0").disk = DiskReport { total_bytes: 1_000 * GIB, free_bytes: 120 * GIB, ..DiskReport::default() };
    assert_eq!(large.begin_splits(), 2);
    large.advance_splits(SplitWork::Trimming, Some(SplitWork::Compacting));
    let others = large.world.nodes.iter_mut().filter(|(pod, _)| *pod != "orders-b-0").flat_map(|(_, node)| &mut node.shards);
    others.filter(|held| held.split_work.is_some()).for_each(|held| (held.split_work, held.file_bytes) = (None, 4 * GIB));
    assert_eq!(large.begin_splits(), 2, "the small disk has not compacted yet");
    assert!(large.status().waiting.iter().all(|waiting| !waiting.contains("spec.storage.size")), "{:?}", large.status().waiting);
}

#[test]
fn a_hundred_nodes_split_within_the_limits_of_each() {
    let mut large = Large::serving(100, 256);
    large.world.seen.cluster.spec.split = yaml("{minShards: 512}");
    let splits = large.begin_splits();
    assert!(large.replicas().all(|held| held.shard_epoch <= Epoch(2)), "no replica moves for numbers that splits will even out");
    assert!(splits > 75, "{splits} splits");
    assert_eq!(large.status().splits.len(), splits, "events need all of them in the status");
    assert_eq!(large.halves(|_| true).len(), 100);
    assert_eq!(large.halves(|_| true).into_iter().max(), Some(2 * SPLITS_PER_NODE_MAX));
    assert_eq!(large.halves(|work| work == SplitWork::Trimming).into_iter().max(), Some(2));
    large.print(&format!("{splits} of 256 shards split at once"));
}

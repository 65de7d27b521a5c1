//! Which busy shards split, and what is said of the others.

use crate::{
    jobs::{serving, yaml},
    tables::pass,
};
use k8s_openapi::jiff::SignedDuration;
use strata_base::{Hlc, ShardId, SlotRange, TableId};
use strata_crds::{ClusterPhase, Condition};
use strata_node_api::{
    Averages, HotSlot, NodeLoad, Report, ShardArchive, ShardLoad, ShardReport, ShardRole, Split, SplitPoint, SplitWork, TableShard,
};
use strata_operator::{
    decide::{LOAD_SPREAD, decide, is_news},
    observation::Observation,
    tables::catalog,
};

const MINUTE: u64 = 60_000;

/// What three nodes report. One shard is in question; all others have the same work.
#[derive(Clone)]
struct Load {
    shard: ShardLoad,
    others: ShardLoad,
    /// The node that leads the shard, on its loop 0.
    leader: NodeLoad,
    followers: NodeLoad,
    /// The loop of the other shards.
    others_loop: u16,
}

fn steady(value: u64) -> Averages {
    Averages { one_minute: value, ten_minutes: value }
}

fn writes(work: u64) -> ShardLoad {
    let hottest_slot = Some(HotSlot { slot: 7, percent: 1 });
    ShardLoad { led_millis: 60 * MINUTE, work: steady(work), loop_work: steady(work), lower_half_percent: 50, hottest_slot }
}

fn node(cpu: u64, loops: &[u64]) -> NodeLoad {
    NodeLoad { cpu_permille: steady(cpu), loops_permille: loops.iter().copied().map(steady).collect() }
}

/// Writes fill the shard's loop, on a node that has CPUs to spare.
fn busy_loop() -> Load {
    Load { shard: writes(900_000), others: writes(100), leader: node(300, &[900, 10]), followers: node(150, &[400, 10]), others_loop: 1 }
}

/// Reads, which bypass the loops, fill the shard's node.
fn busy_node() -> Load {
    let shard = ShardLoad { loop_work: steady(0), ..writes(900_000) };
    Load { shard, leader: node(900, &[10, 10]), followers: node(100, &[10, 10]), ..busy_loop() }
}

fn hot_slot(slot: u16) -> Load {
    with(busy_loop(), |load| (load.shard.lower_half_percent, load.shard.hottest_slot) = (95, Some(HotSlot { slot, percent: 45 })))
}

fn with(mut load: Load, change: impl FnOnce(&mut Load)) -> Load {
    change(&mut load);
    load
}

/// A cluster whose default table has two shards, with this `spec.split` and `spec.tables`.
fn cluster(split: &str, tables: &str) -> Observation {
    at_level(4, split, tables)
}

fn at_level(level: i32, split: &str, tables: &str) -> Observation {
    let mut seen = serving();
    seen.cluster.status.get_or_insert_default().phase = ClusterPhase::Running;
    (seen.cluster.spec.feature_level, seen.cluster.spec.split, seen.cluster.spec.tables) = (Some(level), yaml(split), yaml(tables));
    (0..5).for_each(|_| pass(&mut seen));
    seen
}

fn by_load() -> Observation {
    cluster("{byLoad: true}", "[]")
}

/// The shard in question: the last one of the last table.
fn shard(seen: &Observation) -> ShardId {
    seen.reports.values().find_map(|report| report.shards.last()).expect("it has shards").shard
}

fn report(seen: &mut Observation, load: &Load) {
    let shard = shard(seen);
    for report in seen.reports.values_mut() {
        let leads = report.shards.iter().any(|held| held.shard == shard && held.role == ShardRole::Leader);
        report.load = Some(if leads { &load.leader } else { &load.followers }.clone());
        for held in &mut report.shards {
            let (figures, shard_loop) = if held.shard == shard { (load.shard, 0) } else { (load.others, load.others_loop) };
            (held.load, held.shard_loop) = (Some(figures).filter(|_| held.role == ShardRole::Leader), Some(shard_loop));
        }
    }
}

fn warning(seen: &Observation) -> Option<&Condition> {
    seen.cluster.status.iter().flat_map(|status| &status.conditions).find(|condition| condition.type_ == LOAD_SPREAD)
}

/// What one pass makes of the reports: `split`, the reason of the warning, or `nothing`.
fn outcome(seen: &mut Observation) -> String {
    let shard = shard(seen);
    pass(seen);
    match (&catalog(seen).splits[..], warning(seen)) {
        ([], None) => "nothing".to_owned(),
        ([], Some(warning)) => warning.reason.clone(),
        ([split], None) if split.parent == shard => "split".to_owned(),
        other => format!("{other:?}"),
    }
}

fn check(seen: &mut Observation, load: &Load) -> String {
    report(seen, load);
    outcome(seen)
}

#[test]
fn a_shard_splits_if_it_is_too_busy_and_a_split_helps() {
    let cases = [
        ("it fills a loop", busy_loop(), "split"),
        ("it fills a node", busy_node(), "split"),
        ("it takes 59% of a loop", with(busy_loop(), |load| load.leader = node(300, &[590, 10])), "nothing"),
        ("its node is half idle", with(busy_node(), |load| load.leader = node(490, &[10, 10])), "nothing"),
        ("a follower fills its loop", with(busy_loop(), |load| (load.others, load.others_loop) = (writes(800_000), 0)), "nothing"),
        ("that follower has another loop", with(busy_loop(), |load| load.others = writes(800_000)), "split"),
        ("it has about a node's fair share", with(busy_node(), |load| load.others = writes(1_400_000)), "nothing"),
        ("something else fills its node", with(busy_node(), |load| load.shard = writes(4_000)), "nothing"),
        ("something else fills its loop", with(busy_loop(), |load| load.shard = writes(4_000)), "nothing"),
        ("its load has ended", with(busy_loop(), |load| load.leader.loops_permille[0].one_minute = 100), "nothing"),
        ("its reads have ended", with(busy_node(), |load| load.leader.cpu_permille.one_minute = 100), "nothing"),
        ("its leader is young", with(busy_loop(), |load| load.shard.led_millis = 10 * MINUTE - 1), "nothing"),
        ("another leader has just moved", with(busy_loop(), |load| load.others.led_millis = MINUTE), "nothing"),
        ("another leader has settled", with(busy_loop(), |load| load.others.led_millis = 2 * MINUTE), "split"),
        ("its work has no keys", with(busy_loop(), |load| load.shard.hottest_slot = None), "nothing"),
        ("the lower half gets a quarter", with(busy_loop(), |load| load.shard.lower_half_percent = 25), "split"),
        ("the upper half gets a quarter", with(busy_loop(), |load| load.shard.lower_half_percent = 75), "split"),
        ("the lower half gets less", with(busy_loop(), |load| load.shard.lower_half_percent = 24), "HotSlot"),
        ("the upper half gets less", with(busy_node(), |load| load.shard.lower_half_percent = 76), "HotSlot"),
        ("a hot slot does no harm", with(hot_slot(7), |load| load.leader = node(300, &[590, 10])), "nothing"),
        ("all nodes are as busy", with(busy_node(), |load| load.followers = node(800, &[10, 10])), "Saturated"),
        ("they have just become so", with(busy_node(), |load| load.followers.cpu_permille.one_minute = 800), "Saturated"),
        ("all loops are as busy", Load { leader: node(300, &[900, 800]), followers: node(300, &[800, 800]), ..busy_loop() }, "Saturated"),
        ("idle loops lack CPUs", Load { leader: node(950, &[900, 10]), followers: node(950, &[400, 10]), ..busy_loop() }, "Saturated"),
        ("it has a loop's fair share", with(busy_loop(), |load| load.others = writes(4_000_000)), "Saturated"),
    ];
    let seen = by_load();
    for (case, load, expected) in cases {
        assert_eq!(check(&mut seen.clone(), &load), expected, "{case}");
    }
}

#[test]
fn each_table_has_its_own_policy_and_bound() {
    // Three nodes have six loops.
    for (split, table, expected, words) in [
        ("{byLoad: true}", "shards: 2", "nothing", ""),
        ("{}", "shards: 2, split: {byLoad: true}", "split", ""),
        ("{}", "shards: 23, split: {byLoad: true}", "split", ""),
        ("{}", "shards: 24, split: {byLoad: true}", "ShardLimit", "of table jobs is too busy, but splits by load end at 24 shards"),
        ("{}", "shards: 1, slots: One, split: {byLoad: true}", "HotSlot", "use a table with slots: All"),
        ("{}", "shards: 251}, {name: more, shards: 2, split: {byLoad: true}", "split", ""),
        ("{}", "shards: 252}, {name: more, shards: 2, split: {byLoad: true}", "ShardLimit", "end at 256 shards in a cluster"),
    ] {
        let mut seen = cluster(split, &format!("[{{name: jobs, {table}}}]"));
        assert_eq!(check(&mut seen, &busy_loop()), expected, "{table}");
        assert!(warning(&seen).map_or("", |warning| &warning.message).contains(words), "{:?}", warning(&seen));
    }
    assert_eq!(check(&mut cluster("{minShards: 2}", "[]"), &busy_loop()), "nothing");
    assert_eq!(check(&mut at_level(3, "{byLoad: true}", "[]"), &busy_loop()), "FeatureLevelTooLow");
}

#[test]
fn missing_figures_split_nothing_and_end_no_warning() {
    let gaps: [fn(&mut Report); 2] = [|report| report.load = None, |report| report.shards.iter_mut().for_each(|held| held.load = None)];
    let mut warned = by_load();
    assert_eq!(check(&mut warned, &hot_slot(7)), "HotSlot");
    for (mut seen, expected) in [(by_load(), "nothing"), (warned, "HotSlot")] {
        report(&mut seen, &busy_loop());
        let is_other_leader = |held: &ShardReport| held.role == ShardRole::Leader && held.shard != shard(&seen);
        let (pod, _) = seen.reports.iter().find(|(_, report)| report.shards.iter().any(is_other_leader)).expect("it has a leader");
        for gap in gaps {
            let mut seen = seen.clone();
            gap(seen.reports.get_mut(pod).expect("it reports"));
            assert_eq!(outcome(&mut seen), expected);
        }
        let mut silent = seen.clone();
        silent.reports.retain(|_, report| report.shards.iter().any(|held| held.role == ShardRole::Leader));
        assert_eq!((silent.reports.len(), outcome(&mut silent).as_str()), (2, expected));
        assert_eq!(outcome(&mut seen), "split");
    }
}

/// The minute in which the shard splits, if its loop goes from a fifth to fully busy for so many minutes.
fn minute_of_split(burst_minutes: u32) -> Option<u32> {
    let (mut seen, mut averages) = (by_load(), [200.0, 200.0]);
    (1..=30).find(|minute| {
        let level = if *minute <= burst_minutes { 1_000.0 } else { 200.0 };
        averages = [(averages[0], 1.0), (averages[1], 10.0)].map(|(old, minutes)| level + (old - level) * f64::exp(-1.0 / minutes));
        let scaled = |factor: f64| Averages { one_minute: (averages[0] * factor) as u64, ten_minutes: (averages[1] * factor) as u64 };
        let shard = ShardLoad { work: scaled(1_000.0), loop_work: scaled(1_000.0), ..writes(0) };
        let leader = NodeLoad { cpu_permille: scaled(0.8), loops_permille: vec![scaled(1.0), steady(10)] };
        check(&mut seen, &Load { shard, leader, ..busy_loop() }) == "split"
    })
}

#[test]
fn a_burst_does_not_split_and_a_lasting_load_does() {
    assert_eq!([1, 5, 30].map(minute_of_split), [None, None, Some(7)]);
}

#[test]
fn an_even_load_that_fills_every_loop_it_gets_stops_splitting() {
    // However many shards there are, this one has a loop of its own and fills it, and another loop looks idle.
    let outcomes = [1, 2, 4, 5, 8].map(|shards| {
        let mut seen = cluster("{}", &format!("[{{name: jobs, shards: {shards}, split: {{byLoad: true}}}}]"));
        report(&mut seen, &Load { others: writes(900_000), ..busy_loop() });
        let default_shards = seen.reports.values_mut().flat_map(|report| &mut report.shards[..2]);
        default_shards.for_each(|held| held.load = held.load.map(|_| writes(0)));
        pass(&mut seen);
        catalog(&seen).splits.len()
    });
    assert_eq!(outcomes, [1, 1, 1, 0, 0]);
}

#[test]
fn no_shard_splits_by_load_while_another_one_is_rewritten() {
    for (work, splits) in [(SplitWork::Compacting, 1), (SplitWork::CopyingColdValues, 2)] {
        let mut seen = cluster("{}", "[{name: jobs, shards: 1, split: {byLoad: true}}]");
        report(&mut seen, &busy_loop());
        for report in seen.reports.values_mut() {
            let (parent, child, point) = (report.shards[0].shard, report.shards[1].shard, SplitPoint { index: 5, term: 1, hlc: Hlc::ZERO });
            let split = Split { table: TableId::DEFAULT, parent, child, slots: SlotRange::ALL, point: Some(point) };
            report.tables.get_or_insert_default().catalog.splits = vec![split];
            report.shards[..2].iter_mut().for_each(|half| half.split_work = Some(work));
            let archive = ShardArchive { archived: 5, recovery_latest_millis: 0, lag_millis: 0, bytes_at_risk: 0, gaps: Vec::new() };
            report.shards.iter_mut().for_each(|held| held.archive = Some(archive.clone()));
            let listed = report.shards[..2].iter().map(|half| TableShard::serving(half.shard, half.slots)).collect();
            report.tables.get_or_insert_default().catalog.default_shards = listed;
        }
        pass(&mut seen);
        assert_eq!(catalog(&seen).splits.len(), splits, "{work:?}");
    }
}

#[test]
fn a_hot_slot_is_named_and_degrades_nothing() {
    let mut seen = by_load();
    let before = seen.cluster.status.clone().unwrap_or_default();
    assert_eq!(check(&mut seen, &hot_slot(9_000)), "HotSlot");
    let Condition { status, message, .. } = warning(&seen).expect("it warns");
    assert_eq!(status, "False");
    for words in [&format!("shard {} of table default", shard(&seen)), "slot 9000", "top --keys", "hash tags"] {
        assert!(message.contains(words), "{message}");
    }
    let mut rest = seen.cluster.status.clone().unwrap_or_default();
    rest.conditions.retain(|condition| condition.type_ != LOAD_SPREAD);
    assert_eq!(rest, before, "all else stays as it was");
}

#[test]
fn the_warning_stays_as_it_is_while_figures_move() {
    let mut seen = by_load();
    assert_eq!(check(&mut seen, &hot_slot(9_000)), "HotSlot");
    for (case, load) in [
        ("more work", with(hot_slot(9_000), |load| load.shard.work = steady(990_000))),
        ("just below the threshold", with(hot_slot(9_000), |load| load.leader = node(300, &[550, 10]))),
        ("a pause", with(hot_slot(9_000), |load| load.leader.loops_permille[0].one_minute = 0)),
        ("an election", with(hot_slot(9_000), |load| (load.shard.led_millis, load.leader) = (3 * MINUTE, node(100, &[200, 10])))),
        ("another slot is a little hotter", hot_slot(9_001)),
    ] {
        report(&mut seen, &load);
        assert!(!is_news(&seen, &decide(&seen).status), "{case}");
    }
    let names = |seen: &mut Observation, slot, words| {
        check(seen, &hot_slot(slot));
        warning(seen).is_some_and(|warning| warning.message.contains(words))
    };
    seen.now += SignedDuration::from_mins(10);
    assert!(names(&mut seen, 9_001, "slot 9001"), "an old warning follows the load");
    assert!(names(&mut seen, 9_000, "slot 9001"), "and then stays again");
}

#[test]
fn the_warning_ends_with_its_cause() {
    let mut seen = by_load();
    assert_eq!(check(&mut seen, &hot_slot(7)), "HotSlot");
    assert_eq!(check(&mut seen.clone(), &with(hot_slot(7), |load| load.leader = node(300, &[500, 10]))), "nothing");
    let spread = with(busy_loop(), |load| load.leader = node(300, &[550, 10]));
    assert_eq!(check(&mut seen.clone(), &spread), "nothing", "the lower threshold of the warning splits nothing");
    let mut older = seen.clone();
    older.reports.values_mut().for_each(|report| report.load = None);
    assert_eq!(outcome(&mut older), "nothing");
    seen.cluster.spec.split = None;
    assert_eq!(outcome(&mut seen), "nothing");
}

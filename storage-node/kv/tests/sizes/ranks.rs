//! The rank tree: what a rank costs, how a set of an older release gets its parents, and that none is left behind.

use super::shard::{Shard, words};
use strata_base::FeatureLevel;
use strata_golden::{fixture, unhex};
use strata_kv::{
    Family, Read, Reply,
    format::{
        entry::Entry,
        record::{self, Body, Record},
    },
    limits,
};

const MEMBERS: usize = 40_000;

/// A set of [`MEMBERS`], in runs of up to 8 and parents of up to 512. Each member has its rank as its score.
fn filled(level: FeatureLevel) -> Shard {
    let mut shard = Shard::new();
    (shard.facts.level, shard.facts.layout.run_members_max, shard.facts.layout.parent_members_max) = (level, 8, 512);
    shard.fill("ZADD set", MEMBERS, |number| format!("{0} m{0}", number * 7_919 % MEMBERS));
    shard
}

fn parents(shard: &Shard) -> u32 {
    let key = record::meta_key(b"set");
    let value = shard.tablet.store.get(Family::Meta, &key).expect("a map is always readable").expect("the set exists");
    let Ok(Record { body: Body::Collection(set), .. }) = Record::decode(&key, &value) else { panic!("it is a collection") };
    set.parents
}

/// The highest cost of some reads deep inside the set.
fn cost_of_ranks(shard: &mut Shard) -> usize {
    let reads = [
        ("ZRANK set m30001", "30001"),
        ("ZREVRANK set m9999", "30000"),
        ("ZCOUNT set 5003 (35003", "30000"),
        ("ZRANGE set 19001 19002", "m19001 m19002"),
        ("ZREVRANGE set 19001 19002", "m20998 m20997"),
    ];
    reads.map(|(line, reply)| shard.cost(|shard| assert_eq!(words(&shard.ask(line)), reply, "{line}"))).into_iter().max().unwrap_or(0)
}

#[test]
fn a_rank_passes_parents_and_few_runs() {
    let mut shard = filled(FeatureLevel::NEWEST);
    shard.check();
    // All parents, the runs of two of them, and the members of two runs.
    let cost = cost_of_ranks(&mut shard);
    assert!(cost <= MEMBERS / 256 + 2 * 512 / 4 + 2 * 8, "it passes {cost} rows");
}

#[test]
fn an_old_set_gets_its_parents_by_short_writes_once_the_level_allows() {
    let mut shard = filled(FeatureLevel(FeatureLevel::RANK_TREE.0 - 1));
    assert_eq!(parents(&shard), 0);
    assert!(cost_of_ranks(&mut shard) > limits::CUT_RUNS_MAX);
    shard.facts.level = FeatureLevel::RANK_TREE;
    let mut counts = Vec::new();
    for nth in 0..4 {
        let cost = shard.cost(|shard| drop(shard.ask(&format!("ZADD set {}.{nth}1 m{0}", MEMBERS - 1))));
        assert!(cost < limits::CUT_RUNS_MAX + 100, "a write passes {cost} rows");
        shard.check();
        counts.push(parents(&shard));
    }
    assert!(0 < counts[0] && counts[0] < counts[1] && counts[2] == counts[3], "{counts:?}");
    assert!(cost_of_ranks(&mut shard) < 500);
}

#[test]
fn parents_are_kept_by_a_leader_that_has_not_heard_of_their_level() {
    let mut shard = filled(FeatureLevel::NEWEST);
    shard.facts.level = FeatureLevel::STALE_ROWS;
    shard.fill("ZADD set", 2_000, |number| format!("0.5 new{number}"));
    assert_eq!(shard.ask("ZRANK set m30001"), Reply::Integer(32_001));
    shard.check();
}

#[test]
fn a_set_that_shrinks_loses_its_parents_and_leaves_no_row() {
    let mut shard = filled(FeatureLevel::NEWEST);
    assert_eq!(shard.ask("ZREMRANGEBYRANK set 1003 37002"), Reply::Integer(36_000));
    assert_eq!(shard.ask("ZRANK set m38000"), Reply::Integer(2_000));
    shard.settle();
    assert!((8..=20).contains(&parents(&shard)));
    for _ in 0..39 {
        shard.ask("ZPOPMIN set 100");
    }
    assert_eq!(parents(&shard), 0);
    shard.ask("ZPOPMAX set 100");
    shard.settle();
    assert_eq!(shard.rows(), 0);
}

#[test]
fn a_stored_tree_gives_its_ranks_and_takes_writes() {
    let mut shard = Shard::new();
    for (encoded, _) in fixture(include_str!("../../testdata/format/v2/rank_tree.txt")) {
        shard.tablet.apply(&Entry::decode(unhex(encoded).into()).expect("an old entry decodes").effects);
    }
    shard.check();
    assert!(parents(&shard) > 2);
    assert!((0..40).all(|rank| shard.ask(&format!("ZRANK set m{rank}")) == Reply::Integer(rank)));
    assert_eq!([shard.ask("ZADD set 39.5 m0"), shard.ask("ZRANK set m30")], [Reply::Integer(0), Reply::Integer(29)]);
    shard.check();
}

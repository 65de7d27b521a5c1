//! Removals of very many members.

use super::shard::{Shard, words};
use strata_base::FeatureLevel;
use strata_kv::{Family, Reply};

const MEMBERS: usize = 20_000;

fn ranked() -> Shard {
    let mut shard = Shard::new();
    shard.fill("ZADD z", MEMBERS, |number| format!("{number} m{number}"));
    shard
}

#[test]
fn a_span_of_any_size_goes_by_one_small_entry_and_its_names_are_swept() {
    let whole = ranked();
    for (line, removed, ends) in [
        ("ZREMRANGEBYSCORE z -inf (15000", 15_000, "m15000 m19999"),
        ("ZREMRANGEBYRANK z 2000 16999", 15_000, "m0 m19999"),
        ("ZREMRANGEBYRANK z 3000 -1", 17_000, "m0 m2999"),
        ("ZREMRANGEBYSCORE z 5 19994", 19_990, "m0 m19999"),
    ] {
        let mut shard = whole.clone();
        assert_eq!(shard.ask(line), Reply::Integer(removed as i64));
        assert!(shard.written < 2_000, "{line}: {} bytes", shard.written);
        assert_eq!([shard.ask("ZRANGE z 0 0"), shard.ask("ZRANGE z -1 -1")].map(|end| words(&end)).join(" "), ends);
        assert_eq!((shard.ask("ZSCORE z m10000"), shard.ask("ZRANK z m10000")), (Reply::Null, Reply::Null));
        assert_eq!(words(&shard.ask("ZSCAN z 0 COUNT 10000 MATCH m10000")).trim(), "0");
        assert_eq!(shard.ask("ZADD z 10000 m10000"), Reply::Integer(1), "a stale name is new");
        shard.settle();
        let left = MEMBERS - removed + 1;
        assert_eq!(shard.ask("ZCOUNT z -inf +inf"), Reply::Integer(left as i64));
        assert!((..=2 * left + 20).contains(&shard.rows()), "{line}: {} rows", shard.rows());
    }
}

#[test]
fn a_sweep_is_no_write_follows_a_rename_and_lets_keys_expire() {
    let mut shard = ranked();
    shard.ask("ZPOPMIN z 15000");
    shard.step();
    shard.ask("RENAME z {z}new");
    shard.ask("SET brief v PX 1");
    let watched = shard.ask("WATCH {z}new");
    (0..3).for_each(|_| assert!(shard.step()));
    assert_eq!(shard.tablet.store.len(Family::Meta), 1, "the key has expired amid the sweep");
    shard.settle();
    assert_eq!(shard.ask("WATCH {z}new"), watched);
    assert!(shard.rows() < 10_020, "{} rows", shard.rows());
}

#[test]
fn a_set_that_is_emptied_before_its_sweep_leaves_nothing() {
    let mut shard = ranked();
    shard.ask("ZREMRANGEBYRANK z 2000 -1");
    (0..2).for_each(|_| drop(shard.ask("ZPOPMAX z 1000")));
    shard.settle();
    assert_eq!((shard.ask("EXISTS z"), shard.rows()), (Reply::Integer(0), 0));
}

#[test]
fn below_level_3_a_removal_leaves_nothing_stale() {
    let mut shard = ranked();
    shard.facts.level = FeatureLevel(2);
    assert_eq!(shard.ask("ZREMRANGEBYRANK z 0 14999"), Reply::Integer(15_000));
    assert!(shard.rows() < 10_020 && !shard.step(), "{} rows", shard.rows());
}

#[test]
fn a_consumer_with_very_many_pending_entries_goes_by_one_small_entry() {
    let mut shard = Shard::new();
    shard.ask("XGROUP CREATE s g 0 MKSTREAM");
    (1..=5_002).for_each(|id| drop(shard.ask(&format!("XADD s {id} f v"))));
    for (consumer, count) in [("slow", 5_000), ("other", 2)] {
        shard.ask(&format!("XREADGROUP GROUP g {consumer} COUNT {count} STREAMS s >"));
    }
    assert!(shard.cost(|shard| assert_eq!(shard.ask("XGROUP DELCONSUMER s g slow"), Reply::Integer(5_000))) < 50);
    assert!(shard.written < 1_000, "{} bytes", shard.written);
    assert_eq!(words(&shard.ask("XPENDING s g")), "2 5001-0 5002-0 other 2");
    assert_eq!(words(&shard.ask("XCLAIM s g other 0 7 FORCE JUSTID")), "7-0");
    assert_eq!(shard.ask("XACK s g 8 9"), Reply::Integer(0));
    assert_eq!(words(&shard.ask("XAUTOCLAIM s g other 0 0 JUSTID")).trim(), "0-0 7-0 5001-0 5002-0");
    let mut destroyed = shard.clone();
    destroyed.ask("XGROUP DESTROY s g");
    destroyed.settle();
    shard.settle();
    assert_eq!((destroyed.rows(), shard.rows()), (5_002, 5_002 + 3 + 2 * 3));
}

#[test]
fn more_than_one_entry_can_remove_is_removed_by_writing_the_rest_anew() {
    let mut shard = Shard::new();
    shard.fill("SADD s", 3_000, |number| format!("m{number}"));
    shard.fill("RPUSH l", 3_000, |number| if number % 1_000 == 0 { format!("kept{number}") } else { "gone".to_owned() });
    shard.facts.effect_bytes_max = 10_000;
    assert_eq!(words(&shard.ask("SPOP s 2500")).split(' ').count(), 2_500);
    assert_eq!((shard.ask("SCARD s"), shard.ask("LREM l -2996 gone")), (Reply::Integer(500), Reply::Integer(2_996)));
    assert_eq!(words(&shard.ask("LRANGE l 0 -1")), "kept0 gone kept1000 kept2000");
    shard.settle();
}

#[test]
fn sweeps_of_long_members_that_are_due_together_fit_their_entries() {
    let (mut shard, long) = (Shard::new(), "x".repeat(1_000_000));
    for key in 0..30 {
        (1..=5).for_each(|score| drop(shard.ask(&format!("ZADD z{key} {score} {score}{long}"))));
    }
    (0..30).for_each(|key| assert_eq!(shard.ask(&format!("ZREMRANGEBYSCORE z{key} 1 3")), Reply::Integer(3)));
    shard.settle();
    assert_eq!(shard.tablet.store.len(Family::Due), 0);
}

#[test]
fn a_trim_by_id_counts_little_more_than_its_smaller_side() {
    let mut full = Shard::new();
    (1..30_000).for_each(|id| drop(full.ask(&format!("XADD s {id} f v"))));
    // By their ids, all other entries are near the beginning.
    full.ask("XADD s 1800000000000 f v");
    full.ask("XDEL s 2 29990");
    for (id, removed, rows_max) in [(29_980, 29_978, 10_100), (10, 8, 50), (12_000, 11_998, 35_000), (18_000, 17_998, 41_000)] {
        let mut shard = full.clone();
        let rows = shard.cost(|shard| assert_eq!(shard.ask(&format!("XTRIM s MINID {id}")), Reply::Integer(removed)));
        assert!(rows <= rows_max, "{rows} rows for MINID {id}");
        assert_eq!(shard.ask("XLEN s"), Reply::Integer(29_998 - removed));
        shard.check();
    }
}

//! Commands after much churn, and the order and chances that Redis gives members.

use super::shard::{Shard, parse, words};
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::SlotRange;
use strata_kv::{Reply, command::scan::Tickets, connection::watches};

/// A number that looks random.
fn scattered(number: usize) -> usize {
    number.wrapping_add(1).wrapping_mul(0x9e37_79b9_7f4a_7c15) >> 40
}

/// Requires that the last rounds of many pass at most three times as many rows as the first ones.
fn stays_flat(mut shard: Shard, what: &str, round: impl Fn(usize) -> Vec<String>) {
    let mut cost = |rounds: std::ops::Range<usize>| shard.cost(|shard| rounds.flat_map(&round).for_each(|line| drop(shard.ask(&line))));
    let [fresh, _, worn] = [0..200, 200..3_000, 3_000..3_200].map(&mut cost);
    assert!(worn <= 3 * fresh, "{what}: {fresh} rows when fresh, {worn} when worn");
    shard.check();
}

#[test]
fn sorted_sets_that_lose_members_at_an_end_stay_flat() {
    let filled = |count: usize, score: fn(usize) -> usize| {
        let mut shard = Shard::new();
        shard.fill("ZADD z", count, |number| format!("{} first{number:05}", score(number)));
        shard
    };
    let add = |round: usize| format!("ZADD z {} later{round}", scattered(round + 1_000_000));
    stays_flat(filled(500, scattered), "a capped leaderboard", |round| vec![add(round), "ZREMRANGEBYRANK z 0 -501".to_owned()]);
    stays_flat(filled(5_000, scattered), "a queue by priority", |round| vec![add(round), "ZPOPMAX z".to_owned()]);
    stays_flat(filled(6_000, |_| 0), "one score", |_| vec!["ZPOPMIN z".to_owned()]);
}

#[test]
fn small_collections_leave_their_tombstones_behind() {
    for (add, remove, read) in [("HSET k {} v", "HDEL k {}", "HGETALL k"), ("SADD k {}", "SREM k {}", "SMEMBERS k")] {
        let line = |pattern: &str, number: usize| pattern.replace("{}", &format!("member{number}"));
        let mut shard = Shard::new();
        (0..50).for_each(|number| drop(shard.ask(&line(add, number))));
        stays_flat(shard.clone(), read, |round| vec![line(add, round + 50), line(remove, round), read.to_owned()]);
    }
}

#[test]
fn edits_near_an_end_keep_a_list_indexed() {
    let mut shard = Shard::new();
    shard.fill("RPUSH l", 10_000, |number| number.to_string());
    for line in ["LREM l 1 5", "LINSERT l BEFORE 900 new", "LINSERT l AFTER 9990 new", "LREM l 0 new", "LREM l -1 9500"] {
        shard.ask(line);
    }
    assert!(shard.cost(|shard| assert_eq!(words(&shard.ask("LRANGE l 5000 5001")), "5001 5002")) < 10);
    shard.check();
}

#[test]
fn every_member_is_drawn_with_the_same_chance_after_removals() {
    let mut shard = Shard::new();
    shard.fill("SADD s", 1_000, |number| format!("m{number}"));
    shard.ask("SPOP s 400");
    // One by one, a few different ones, and many in one pass.
    for (line, calls) in [("SRANDMEMBER s", 12_000), ("SRANDMEMBER s 4", 3_000), ("SRANDMEMBER s 300", 40), ("SRANDMEMBER s -12000", 1)] {
        let mut drawn = BTreeMap::<String, f64>::new();
        (0..calls).for_each(|_| words(&shard.ask(line)).split(' ').for_each(|member| *drawn.entry(member.to_owned()).or_default() += 1.0));
        let chi_squared: f64 = drawn.values().map(|count| (count - 20.0).powi(2) / 20.0).sum();
        // With 599 degrees of freedom it is 599, give or take 35.
        assert!(drawn.len() == 600 && chi_squared < 740.0, "{line}: {} members, {chi_squared}", drawn.len());
    }
}

#[test]
fn small_collections_have_the_order_of_redis() {
    let mut shard = Shard::new();
    for line in [
        "HSET h c 1 a 2 d 3 b 4",
        "HSET h a 5",
        "HDEL h d",
        "HEXPIRE h 99 FIELDS 1 c",
        "HSET h d 6",
        "SADD s 10 -3 7 200",
        "ZADD z 3 a 1 b 2 c",
    ] {
        shard.ask(line);
    }
    let Reply::Bulk(dumped) = shard.ask("DUMP h") else { panic!("it exists") };
    let mut restore = parse("RESTORE copy 0 payload");
    restore.arguments[3] = dumped;
    shard.call(&restore);
    for (line, order) in [
        ("HKEYS h", "c a b d"),
        ("HKEYS copy", "c a b d"),
        ("HSCAN h 0 NOVALUES", "0 c a b d"),
        ("SMEMBERS s", "-3 7 10 200"),
        ("SUNION s", "-3 7 10 200"),
        ("ZSCAN z 0", "0 b 1 c 2 a 3"),
    ] {
        assert_eq!(words(&shard.ask(line)), order, "{line}");
    }
}

/// Walks with SCAN, each call through the next of some nodes. Returns the keys and the highest cost of a call.
fn walk(shard: &mut Shard, nodes: &mut [Tickets]) -> (Vec<String>, usize) {
    let (mut cursor, mut keys, mut highest) = ("0".to_owned(), Vec::new(), 0);
    for number in 0..10_000 {
        let (tickets, scan, mut reply) = (&mut nodes[number % nodes.len()], parse(&format!("SCAN {cursor} COUNT 10")), Reply::Null);
        highest = highest.max(shard.cost(|shard| reply = shard.call(&tickets.resume(&Bytes::new(), &scan))));
        let reply = words(&tickets.issue(&Bytes::new(), &scan, reply, scattered(number) as u32));
        let mut words = reply.split_whitespace().map(str::to_owned);
        cursor = words.next().expect("a cursor");
        keys.extend(words);
        if cursor == "0" {
            return (keys, highest);
        }
    }
    panic!("the walk does not end")
}

#[test]
fn scan_pages_within_one_tag_and_misses_nothing_where_its_ticket_is_unknown() {
    let mut shard = Shard::new();
    shard.facts.slots = SlotRange::ONE;
    shard.fill("MSET", 3_000, |number| if number % 10 == 0 { format!("other{number} v") } else { format!("{{tag}}{number} v") });
    let (keys, highest) = walk(&mut shard, &mut [Tickets::default()]);
    assert!(keys.len() == 3_000 && BTreeSet::from_iter(&keys).len() == 3_000 && highest < 150, "{} keys, {highest} rows", keys.len());
    let (keys, _) = walk(&mut shard, &mut [Tickets::default(), Tickets::default()]);
    assert_eq!(BTreeSet::from_iter(keys).len(), 3_000);
}

#[test]
fn a_watched_absent_key_that_comes_and_goes_stops_exec() {
    use strata_kv::testing::{FixedNode, answer};
    for (between, executes) in
        [(&["SET other v", "FLUSHALL", "DEL k"][..], true), (&["SET k v", "DEL k"], false), (&["SET k v", "FLUSHALL"], false)]
    {
        let (mut shard, mut tickets, node, mut drawn) = (Shard::new(), watches::Tickets::default(), FixedNode::default(), 0..);
        let mut session = strata_kv::connection::session::Session::new(1, Default::default(), &node);
        let replies = [&["WATCH k"], between, &["MULTI", "SET k mine", "EXEC"]].concat().into_iter().map(|line| {
            answer(parse(line).arguments, (&mut session, &node), |call| {
                if !tickets.hold_for(call, SlotRange::ALL) {
                    return Ok(Reply::NullArray);
                }
                let (mut reply, entries) = shard.evaluate(|view| call.evaluate(view));
                entries.iter().for_each(|entry| (tickets.note(entry), shard.tablet.apply(entry)).1);
                tickets.hand_out(call, SlotRange::ALL, &mut reply, || drawn.next().unwrap_or_default());
                Ok(reply)
            })
        });
        let last = replies.collect::<Vec<_>>().pop();
        assert_eq!(last, Some(Ok(if executes { Reply::Array(vec![Reply::OK]) } else { Reply::NullArray })), "{between:?}");
    }
}

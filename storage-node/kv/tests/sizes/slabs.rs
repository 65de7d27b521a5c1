//! Slabs of the real size: what stays on the volume, what a move uploads, and how many requests a command takes.

use crate::shard::{parse, words};
use std::ops::ControlFlow;
use strata_base::{FeatureLevel, Hlc, SlotRange};
use strata_kv::{
    Facts, Family, Read, Reply,
    command::Call,
    format::record::Keyspace,
    limits,
    testing::TieredShard,
    upkeep::{
        tiering::{Search, SlabLayout},
        trim,
    },
};

const START_MS: u64 = 1_700_000_000_000;

/// All its keys lie in one slot, as so many do in each slot of a large table.
pub fn shard() -> TieredShard {
    let facts = Facts { level: FeatureLevel::NEWEST, slots: SlotRange::ONE, ..Facts::default() };
    TieredShard { facts, hlc: Hlc::from_millis(START_MS), ..TieredShard::default() }
}

pub fn ask(shard: &mut TieredShard, line: &str) -> String {
    let call = Call { keyspace: Keyspace::of(shard.facts.slots), ..parse(line) };
    words(&shard.answer(&call, call.spec.is_write()))
}

pub fn fill(shard: &mut TieredShard, head: &str, numbers: std::ops::Range<usize>, item: impl Fn(usize) -> String) {
    for batch in numbers.collect::<Vec<_>>().chunks(1_000) {
        let reply = ask(shard, &batch.iter().fold(head.to_owned(), |line, number| line + " " + &item(*number)));
        assert!(!reply.starts_with("Error"), "{head}: {reply}");
    }
}

/// A key of 16 bytes, and a value of 24 that does not compress well.
pub fn mapping(number: usize) -> String {
    let hash = (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15);
    format!("id:{number:013} {hash:016x}{:08x}", hash.swap_bytes() as u32)
}

/// Everything is old, and a look passes as much as on a node at its slowest pace.
pub fn all_old() -> Search {
    Search { moves_rows: true, bytes_max: 256 << 10, keys_max: 16_000, ..Search::default() }
}

/// No payload is small enough for a frame.
pub fn without_frames() -> Search {
    Search { slabs: SlabLayout { frame_bytes_max: 0, ..SlabLayout::default() }, ..all_old() }
}

fn local_bytes(shard: &TieredShard) -> usize {
    let mut bytes = 0;
    for family in Family::ALL {
        let scanned = shard.tablet.scan(family, &[], &[0xff; 8], &mut |key, value| {
            bytes += key.len() + value.len();
            ControlFlow::Continue(())
        });
        scanned.expect("a map is always readable");
    }
    bytes
}

fn with_cold_mappings(count: usize) -> TieredShard {
    let mut shard = shard();
    fill(&mut shard, "MSET", 0..count, mapping);
    shard.tier(&all_old());
    shard
}

/// 20,000 entries of 200 bytes, one every millisecond. The first 19,000 are old.
fn with_cold_history() -> TieredShard {
    let mut shard = shard();
    for number in 0..20_000 {
        ask(&mut shard, &format!("XADD chat {}-0 text {number:0200}", START_MS - 20_000 + number));
    }
    shard.tier(&Search { unused_since_ms: START_MS - 1_000, ..all_old() });
    shard
}

fn entry_id(number: u64) -> String {
    format!("{}-0", START_MS - 20_000 + number)
}

#[test]
fn a_cold_mapping_leaves_under_four_bytes_and_takes_one_request() {
    let mut shard = with_cold_mappings(20_000);
    assert!(local_bytes(&shard) < 4 * 20_000, "{} bytes stay", local_bytes(&shard));
    assert_eq!((ask(&mut shard, "DBSIZE").as_str(), shard.check()), ("20000", Ok(())));
    let (key, value) = mapping(77).split_once(' ').map(|(key, value)| (key.to_owned(), value.to_owned())).expect("it has two words");
    assert_eq!((ask(&mut shard, &format!("GET {key}")), &shard.round_trips[..]), (value, &[1][..]));
    assert_eq!((ask(&mut shard, "CLUSTER COUNTKEYSINSLOT 0").as_str(), shard.round_trips.len()), ("20000", 0));
}

#[test]
fn absent_keys_take_next_to_no_request() {
    let mut shard = with_cold_mappings(5_000);
    let requests: usize = (0..50_000).map(|number| (ask(&mut shard, &format!("GET absent:{number}")), shard.round_trips.len()).1).sum();
    assert!(requests < 5, "{requests} requests");
}

#[test]
fn the_slabs_of_many_keys_or_fields_are_fetched_together() {
    let mut shard = with_cold_mappings(20_000);
    fill(&mut shard, "HSET hash", 0..20_000, mapping);
    fill(&mut shard, "ZADD ranks", 0..20_000, |number| format!("{number} id:{number:013}"));
    shard.tier(&without_frames());
    let listed = |item: &dyn Fn(usize) -> String| (0..32).map(|number| item(number * 601)).collect::<Vec<_>>().join(" ");
    let (names, pairs) = (listed(&|number| format!("id:{number:013}")), listed(&mapping));
    // The second round trip of a sorted set is for the rows at the old scores.
    let lines = [("MGET", &names, 1), ("HMGET hash", &names, 1), ("MSET", &pairs, 1), ("HSET hash", &pairs, 1), ("ZREM ranks", &names, 2)];
    for (head, items, round_trips) in lines {
        ask(&mut shard, &format!("{head} {items}"));
        assert_eq!(shard.round_trips.len(), round_trips, "{head}: {:?}", shard.round_trips);
    }
    assert_eq!(shard.check(), Ok(()));
}

/// Asks each line of a copy of the shard, and fails if it takes more round trips than it names.
fn check_round_trips(cold: &TieredShard, lines: &[(String, usize)]) {
    let mut slow = Vec::new();
    for (line, round_trips_max) in lines {
        let mut shard = cold.clone();
        let reply = ask(&mut shard, line);
        assert!(!reply.starts_with("Error") && !shard.round_trips.is_empty(), "{line}: {reply}");
        assert_eq!(shard.check(), Ok(()), "{line}");
        if shard.round_trips.len() > *round_trips_max {
            slow.push(format!("{line:.60}: {:?}", shard.round_trips));
        }
    }
    assert!(slow.is_empty(), "{slow:#?}");
}

#[test]
fn the_slabs_of_members_that_a_command_finds_are_fetched_together() {
    let mut shard = shard();
    fill(&mut shard, "ZADD ranks", 0..12_000, |number| format!("{number} member-{number}"));
    fill(&mut shard, "SADD set", 0..12_000, |number| format!("member-{number}"));
    fill(&mut shard, "MSET", 0..12_000, |number| format!("weight-member-{number} {number}"));
    shard.tier(&without_frames());
    fill(&mut shard, "SADD few", 0..40, |number| format!("member-{number}"));
    let lines = [
        ("ZPOPMIN ranks 40", 3),
        ("ZMPOP 1 ranks MAX COUNT 40", 3),
        ("ZREMRANGEBYRANK ranks 5000 5039", 4),
        ("ZREMRANGEBYSCORE ranks 5000 5039", 3),
        ("SPOP set 40", 8),
        ("SINTER few set", 1),
        ("SDIFFSTORE rest few set", 1),
        ("ZINTER 2 few ranks", 1),
        ("ZDIFF 2 few ranks", 1),
        ("SORT few BY weight-*", 1),
        ("EVAL return(redis.call('ZPOPMIN',KEYS[1],40)) 1 ranks", 3),
    ];
    check_round_trips(&shard, &lines.map(|(line, round_trips)| (line.to_owned(), round_trips)));
}

#[test]
fn the_slabs_of_scattered_entries_are_fetched_together() {
    let mut shard = with_cold_history();
    let ids = (0..40).map(|number| entry_id(number * 450)).collect::<Vec<_>>().join(" ");
    ask(&mut shard, "XGROUP CREATE chat readers $");
    ask(&mut shard, &format!("XCLAIM chat readers first 0 {ids} FORCE JUSTID"));
    shard.tier(&without_frames());
    let lines = [
        (format!("XDEL chat {ids}"), 3),
        (format!("XACKDEL chat readers IDS 40 {ids}"), 3),
        (format!("XCLAIM chat readers second 0 {ids}"), 2),
        ("XAUTOCLAIM chat readers second 0 0".to_owned(), 2),
        ("XREADGROUP GROUP readers first STREAMS chat 0".to_owned(), 2),
    ];
    check_round_trips(&shard, &lines);
}

#[test]
fn a_long_scan_doubles_what_it_fetches() {
    let mut shard = with_cold_mappings(20_000);
    let before = local_bytes(&shard);
    assert_eq!(ask(&mut shard, "KEYS *").split(' ').count(), 20_000);
    assert!(shard.round_trips.len() <= 9 && shard.round_trips.iter().sum::<usize>() < 90, "{:?}", shard.round_trips);
    assert_eq!(local_bytes(&shard), before);
}

#[test]
fn a_growing_table_uploads_each_row_about_a_dozen_times_and_keeps_a_tenth_local() {
    let (mut shard, mut local_max) = (with_cold_mappings(20_000), 0);
    let (once, uploaded) = (shard.bucket.uploaded_bytes as f64 / 20_000.0, shard.bucket.uploaded_bytes);
    for first in (20_000..30_000).step_by(250) {
        fill(&mut shard, "MSET", first..first + 250, mapping);
        shard.tier(&all_old());
        local_max = local_max.max(shard.tablet.len(Family::Meta) * 100 / first);
    }
    let times = (shard.bucket.uploaded_bytes - uploaded) as f64 / 10_000.0 / once;
    assert!((3.0..13.0).contains(&times) && local_max <= 10, "each was uploaded {times} times, and {local_max}% were local");
    assert!(shard.tablet.len(Family::Data) < 30_000 / 150, "{} slabs", shard.tablet.len(Family::Data));
    assert_eq!(shard.check(), Ok(()));
}

#[test]
fn one_walk_moves_any_number_of_rows_that_lie_within_one_slab() {
    let mut shard = with_cold_mappings(20);
    fill(&mut shard, "MSET", 20..20_000, mapping);
    let batch = shard.bucket.upload(&shard.tablet, &all_old());
    assert!(batch.runs.iter().all(|run| run.local_rows() <= 2_048));
    shard.step(|view| batch.propose(view));
    assert!(shard.tablet.len(Family::Meta) < 20, "{} records stay", shard.tablet.len(Family::Meta));
    assert_eq!((ask(&mut shard, "DBSIZE").as_str(), shard.check()), ("20000", Ok(())));
}

#[test]
fn a_stream_in_use_keeps_its_young_entries_and_appends_without_a_request() {
    let mut shard = with_cold_history();
    assert!(local_bytes(&shard) < 1_000 * 250 + 19_000 * 200 * 3 / 100, "{} bytes stay", local_bytes(&shard));
    for first in (0..18_000).step_by(977) {
        let reply = ask(&mut shard, &format!("XRANGE chat {} + COUNT 100", entry_id(first)));
        assert!(
            reply.ends_with(&format!("{:0200}", first + 99)) && shard.round_trips.iter().sum::<usize>() <= 2,
            "{:?}",
            shard.round_trips
        );
    }
    for line in ["XADD chat * text new", "XLEN chat", "XREVRANGE chat + - COUNT 1000"] {
        ask(&mut shard, line);
        assert_eq!(shard.round_trips, [], "{line}");
    }
    // Only what has aged is uploaded, and at most the last slab with it.
    let uploaded = shard.bucket.uploaded_bytes;
    shard.tier(&all_old());
    assert!(shard.bucket.uploaded_bytes - uploaded < uploaded / 15);
    assert_eq!((ask(&mut shard, "XREVRANGE chat + - COUNT 256").is_empty(), shard.round_trips.len(), shard.check()), (false, 0, Ok(())));
}

#[test]
fn a_trim_removes_whole_slabs_by_their_summaries() {
    for trim in ["MAXLEN 5000".to_owned(), format!("MINID {}", entry_id(15_000))] {
        let mut shard = with_cold_history();
        assert_eq!(ask(&mut shard, &format!("XTRIM chat {trim}")), "15000");
        assert!(shard.round_trips.iter().sum::<usize>() <= 2, "{trim}: {:?}", shard.round_trips);
        assert!(ask(&mut shard, "XRANGE chat - + COUNT 1").starts_with(&entry_id(15_000)));
        assert_eq!(shard.check(), Ok(()));
    }
}

#[test]
fn a_string_beyond_the_largest_frame_moves_and_is_read_and_patched_in_parts() {
    let mut shard = shard();
    (0..14).for_each(|part| drop(ask(&mut shard, &format!("SETRANGE film {} {}", part << 20, part.to_string().repeat(1 << 19)))));
    (7..14).for_each(|part| drop(ask(&mut shard, &format!("SETRANGE film {} {}", (part - 7) << 20 | 1 << 19, "x".repeat(1 << 19)))));
    shard.tier(&all_old());
    assert!(local_bytes(&shard) < 100_000, "{} bytes stay", local_bytes(&shard));
    assert_eq!(
        (ask(&mut shard, &format!("GETRANGE film {} {}", 3 << 20, (3 << 20) + 2)).as_str(), &shard.round_trips[..]),
        ("333", &[1][..])
    );
    assert_eq!((ask(&mut shard, "SETRANGE film 1 y").as_str(), &shard.round_trips[..]), ("14680064", &[1][..]));
    assert_eq!((ask(&mut shard, "GETRANGE film 0 2").as_str(), shard.check()), ("0y0", Ok(())));
}

#[test]
fn a_deleted_or_flushed_collection_leaves_no_summary_and_needs_no_request() {
    for line in ["DEL set", "SET set short", "PEXPIRE set 1", "FLUSHALL"] {
        let mut shard = shard();
        fill(&mut shard, "SADD set", 0..30_000, |number| format!("member-{number}"));
        shard.tier(&without_frames());
        assert!(shard.tablet.len(Family::Data) < 200);
        ask(&mut shard, line);
        assert_eq!(shard.round_trips, [], "{line}");
        for _ in 0..2 {
            shard.hlc = Hlc::from_millis(shard.hlc.millis() + 5);
            shard.remove_due(1_000);
        }
        assert_eq!((shard.tablet.len(Family::Data), shard.check()), (0, Ok(())), "{line}");
    }
}

#[test]
fn a_sweep_waits_for_its_slabs_while_other_keys_expire() {
    let mut shard = shard();
    fill(&mut shard, "ZADD ranks", 0..9_000, |number| format!("{number} member-{number}"));
    shard.tier(&without_frames());
    assert_eq!(ask(&mut shard, "ZREMRANGEBYSCORE ranks 0 3999"), "4000");
    ask(&mut shard, "SET lease v PX 1");
    shard.hlc = Hlc::from_millis(shard.hlc.millis() + 5);
    let step = shard.remove_due(500);
    assert_eq!((step.removed, step.wanted.is_empty(), shard.check()), (1, false, Ok(())));
    let mut full = TieredShard { facts: Facts { is_nearly_full: true, ..shard.facts }, ..shard.clone() };
    for _ in 0..20 {
        full.hlc = Hlc::from_millis(full.hlc.millis() + limits::SWEEP_PAUSE_MILLIS + 1);
        assert_eq!(full.remove_due(500).wanted, []);
    }
    assert!(full.remove_due(500).next_due_ms > Some(full.hlc.millis() + 60_000), "it waits for room");
    let mut take_step = || {
        shard.hlc = Hlc::from_millis(shard.hlc.millis() + limits::SWEEP_PAUSE_MILLIS + 1);
        shard.remove_due(500).next_due_ms.is_none()
    };
    assert!((0..200).any(|_| take_step()), "the sweep does not end");
    assert_eq!((ask(&mut shard, "ZCARD ranks").as_str(), ask(&mut shard, "ZSCORE ranks member-4000").as_str()), ("5000", "Double(4000.0)"));
    assert_eq!(shard.check(), Ok(()));
}

#[test]
fn a_sweep_of_a_large_set_fetches_only_its_names_and_they_move_out_again() {
    let mut shard = shard();
    fill(&mut shard, "ZADD ranks", 0..9_000, |number| format!("{number} member-{number}"));
    shard.tier(&without_frames());
    ask(&mut shard, "ZREMRANGEBYSCORE ranks 0 3999");
    let mut fetched = 0;
    for _ in 0..400 {
        shard.hlc = Hlc::from_millis(shard.hlc.millis() + limits::SWEEP_PAUSE_MILLIS + 1);
        fetched += shard.remove_due(500).wanted.len();
        if shard.tablet.len(Family::Data) > 2_000 {
            shard.tier(&without_frames());
            assert!(shard.tablet.len(Family::Data) < 500, "{} rows stay", shard.tablet.len(Family::Data));
        }
    }
    assert!((9_000 / 256..2 * 9_000 / 256).contains(&fetched), "{fetched} slabs were fetched");
    assert_eq!((shard.remove_due(500).next_due_ms, shard.check()), (None, Ok(())));
}

#[test]
fn the_slabs_of_drawn_members_are_fetched_together() {
    let mut shard = shard();
    fill(&mut shard, "SADD set", 0..50_000, |number| format!("member-{number}"));
    shard.tier(&without_frames());
    assert_eq!(ask(&mut shard, "SRANDMEMBER set 40").split(' ').count(), 40);
    assert!(shard.round_trips.len() <= 8, "{:?}", shard.round_trips);
}

#[test]
fn after_a_split_foreign_slabs_are_counted_and_neither_move_nor_come_home() {
    let mut shard = TieredShard { facts: Facts { slots: SlotRange::ALL, ..shard().facts }, ..shard() };
    // The tag `b` stays. `a` and `d` are foreign.
    ["a", "b"].iter().for_each(|tag| fill(&mut shard, "MSET", 0..1_000, |number| format!("{{{tag}}}{number} value")));
    shard.tier(&all_old());
    fill(&mut shard, "MSET", 0..500, |number| format!("{{d}}{number} value"));
    let (late, get) = (shard.bucket.upload(&shard.tablet, &all_old()), parse("GET {a}7"));
    let wanted = shard.step(|view| Ok(strata_kv::upkeep::tiering::needed_by(&get, view).0));
    shard.facts.slots = SlotRange::split_evenly(2)[0];
    while let Some(foreign) = trim::count(&shard.tablet, shard.facts.slots, 1).expect("a map is always readable") {
        let frame = shard.bucket.fetch(&wanted[0]);
        assert_eq!(shard.step(|view| Ok((late.propose(view)?, strata_kv::upkeep::tiering::thaw(view, &wanted[0], &frame)?))), (0, false));
        (0..2).for_each(|_| shard.step(|view| trim::remove(view, &foreign)));
    }
    assert_eq!((shard.answer(&parse("DBSIZE"), false), shard.check()), (Reply::Integer(1_000), Ok(())));
}

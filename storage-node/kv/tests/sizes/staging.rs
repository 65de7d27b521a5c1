//! Large members, strings and results.

use super::shard::{Shard, parse, words};
use strata_base::FeatureLevel;
use strata_kv::{ErrorReply, Failure, ReadError, Reply, limits, view::staging::Staging};

/// A shard whose entries take 6 kB, with a value of each kind under the tag `{t}`.
fn with_small_entries() -> Shard {
    let mut shard = Shard::new();
    shard.fill("ZADD {t}z", 200, |number| format!("{number} member{number}"));
    shard.fill("RPUSH {t}l", 400, |number| format!("item{number}"));
    shard.fill("SADD {t}old", 100, |number| format!("member{number}"));
    (shard.facts.effect_bytes_max, shard.facts.layout.chunk_bits, shard.facts.layout.edited_chunk_bits) = (6_000, 8, 8);
    shard
}

#[test]
fn a_staged_write_that_ends_after_any_entry_is_absent_and_its_space_comes_back() {
    let script = "for\ti=1,9\tdo\tredis.call('SET','{t}'..i,ARGV[1])\tend\treturn\tredis.call('DEL','{t}1')";
    let (long, short) = ("v".repeat(20_000), "v".repeat(5_000));
    for line in [
        "ZUNIONSTORE {t}old 1 {t}z",
        "COPY {t}l {t}copy",
        "MOVE {t}z 1",
        &format!("SET {{t}}old {long}"),
        &format!("EVAL {script} 1 {{t}} {short}"),
    ] {
        let before = with_small_entries();
        let mut shard = before.clone();
        let (reply, entries) = shard.evaluate(|view| parse(line).evaluate(view));
        assert!(entries.len() > 10 && !matches!(reply, Reply::Error(_)), "{} entries and {reply:?}", entries.len());
        for entry in &entries {
            let mut ended = shard.clone();
            ended.settle();
            assert_eq!(ended.tablet.store, before.tablet.store);
            assert!(entry.iter().map(strata_kv::Effect::size).sum::<usize>() <= 6_000);
            shard.tablet.apply(entry);
        }
        let mut unstaged = before;
        unstaged.facts.effect_bytes_max = limits::EFFECT_BYTES_MAX;
        assert_eq!(unstaged.ask(line), reply);
        shard.settle();
        unstaged.settle();
        assert_eq!(shard.tablet.store, unstaged.tablet.store);
    }
}

/// A script that runs some commands for each number up to `count`. In them, `K` is a key of that number and `V` has `bytes` bytes.
fn for_each(count: usize, bytes: usize, commands: &[&str]) -> String {
    let calls = commands.iter().map(|command| format!("redis.call({command})")).collect::<Vec<_>>().join("\t");
    format!("EVAL for\ti=1,{count}\tdo\tlocal\tK,V=KEYS[1]..i,ARGV[1]\t{calls}\tend 1 {{t}} {}", "v".repeat(bytes))
}

#[test]
fn many_small_values_of_any_type_are_written_whole_or_not_at_all() {
    for (bytes, commands, read) in [
        (1_000, vec!["'SET',K,V,'EX',1000"], "GET #"),
        (1_000, vec!["'SET',K,V", "'DEL',K"], "GET #"),
        (1_000, vec!["'SET',K,V", "'APPEND',K,V"], "GET #"),
        (100, vec!["'HSET',K,'c',V", "'HSET',K,'a',V", "'HSET',K,'b',V"], "HGETALL #"),
        (200, vec!["'RPUSH',K,V,i,V"], "LRANGE # 0 -1"),
        (400, vec!["'SADD',K,V"], "SMEMBERS #"),
        (200, vec!["'ZADD',K,i,V"], "ZRANGE # 0 -1 WITHSCORES"),
        (400, vec!["'XADD',K,'1-1','f',V"], "XRANGE # - +"),
    ] {
        let (before, line) = (with_small_entries(), for_each(30, bytes, &commands));
        let mut shard = before.clone();
        let (reply, entries) = shard.evaluate(|view| parse(&line).evaluate(view));
        assert!(entries.len() > 1, "{commands:?}: {reply:?}");
        for entry in &entries {
            let mut ended = shard.clone();
            ended.settle();
            assert_eq!(ended.tablet.store, before.tablet.store, "{commands:?}");
            assert!(entry.iter().map(strata_kv::Effect::size).sum::<usize>() <= 6_000);
            shard.tablet.apply(entry);
        }
        shard.settle();
        let mut unstaged = before;
        unstaged.facts.effect_bytes_max = limits::EFFECT_BYTES_MAX;
        assert_eq!(unstaged.ask(&line), reply);
        for line in (1..=30).flat_map(|number| [read, "PEXPIRETIME #"].map(|line| line.replace('#', &format!("{{t}}{number}")))) {
            assert_eq!(shard.ask(&line), unstaged.ask(&line), "{commands:?}: {line}");
        }
    }
}

#[test]
fn only_as_many_values_leave_their_records_as_must() {
    let (mut shard, value) = (Shard::new(), "v".repeat(1_000));
    let line = (10_000..23_000).fold("MSET".to_owned(), |line, number| line + &format!(" {{t}}{number} {value}"));
    assert_eq!(shard.ask(&line), Reply::OK);
    // Each record takes 1,036 bytes, and a move saves 953.
    assert_eq!(shard.rows(), (13_000 * 1_036 - limits::EFFECT_BYTES_MAX).div_ceil(953));
    shard.check();
}

#[test]
fn what_cannot_be_staged_is_refused_and_leaves_nothing() {
    let long = "v".repeat(4_000);
    let mut shard = with_small_entries();
    let before = shard.tablet.store.clone();
    assert_eq!(shard.ask(&format!("RPUSH {{t}}l {long} {long}")), Reply::Error(ErrorReply::TOO_MUCH_AT_ONCE), "the list exists");
    assert_eq!(shard.ask(&format!("RPUSH {{t}}new {long}{long}")), Reply::Error(ErrorReply::TOO_MUCH_AT_ONCE), "one element is one entry");
    assert_eq!(shard.ask(&for_each(100, 100, &["'SET',K,V"])), Reply::Error(ErrorReply::TOO_MUCH_AT_ONCE), "the keys alone are too many");
    let (flushed, _) =
        shard.evaluate(|view| [parse("FLUSHALL"), parse(&format!("SET k {long}{long}"))].map(|call| call.evaluate(view))[1].clone());
    assert!(matches!(&flushed, Reply::Error(error) if error.text().contains("flush first")), "{flushed:?}");
    shard.facts.staging = Staging::Here { bytes_max: 10_000 };
    assert_eq!(shard.ask("COPY {t}z {t}copy"), Reply::Error(ErrorReply::TOO_MUCH_AT_ONCE));
    shard.facts.staging = Staging::Elsewhere;
    shard.evaluate(|view| {
        assert_eq!(parse("COPY {t}z {t}copy").try_evaluate(view), Err(Failure::Read(ReadError::Long)));
        Reply::OK
    });
    assert_eq!((shard.written, shard.tablet.store), (0, before));
}

#[test]
fn a_result_of_200_000_members_is_stored_copied_and_moved() {
    let mut shard = Shard::new();
    shard.fill("ZADD {t}low", 100_000, |number| format!("{number} low{number}"));
    shard.fill("ZADD {t}high", 100_000, |number| format!("{} high{number}", number + 100_000));
    for (line, wanted) in [("ZUNIONSTORE {t}all 2 {t}low {t}high", 200_000), ("COPY {t}all {t}copy", 1), ("MOVE {t}all 1", 1)] {
        assert_eq!(shard.ask(line), Reply::Integer(wanted), "{line}");
    }
    assert_eq!(shard.ask("ZRANK {t}copy high23456"), Reply::Integer(123_456));
    assert_eq!(shard.ask("EXISTS {t}all"), Reply::Integer(0));
}

#[test]
fn an_element_or_the_value_of_a_field_fills_up_to_one_entry() {
    let mut shard = Shard::new();
    let (fits, too_long) = ("v".repeat(limits::EFFECT_BYTES_MAX - 1_000), "v".repeat(limits::EFFECT_BYTES_MAX));
    for head in ["RPUSH l", "HSET h f"] {
        assert_eq!(shard.ask(&format!("{head} {too_long}")), Reply::Error(ErrorReply::ELEMENT_TOO_LONG), "{head}");
        assert_eq!(shard.ask(&format!("{head} {fits}")), Reply::Integer(1), "{head}");
    }
}

#[test]
fn members_and_fields_have_up_to_a_mebibyte() {
    let (mut shard, longest) = (Shard::new(), "m".repeat(limits::FIELD_BYTES_MAX));
    for (head, tail) in [("SADD s", ""), ("ZADD z 1", ""), ("HSET h", " v")] {
        assert_eq!(shard.ask(&format!("{head} {longest}{tail}")), Reply::Integer(1));
        assert_eq!(shard.ask(&format!("{head} {longest}m{tail}")), Reply::Error(ErrorReply::FIELD_TOO_LONG));
    }
    assert_eq!(shard.ask(&format!("ZINCRBY z 1 {longest}")), Reply::Double(2.0));
    assert_eq!(words(&shard.ask(&format!("HPEXPIRE h 1 FIELDS 1 {longest}"))), "1");
    shard.settle();
    assert_eq!(shard.ask("EXISTS h"), Reply::Integer(0), "a long field does not stop expiry");
}

#[test]
fn a_long_member_that_begins_a_run_is_not_rewritten_by_its_neighbours() {
    let mut shard = Shard::new();
    shard.facts.layout.run_members_max = 8;
    (0..40).for_each(|score| drop(shard.ask(&format!("ZADD z {score} {}{score}", "m".repeat(50_000)))));
    shard.ask("ZADD z 20.5 short");
    assert!(shard.written < 1_000, "{} bytes", shard.written);
}

#[test]
fn a_bitmap_of_half_a_gibibyte_costs_only_its_bits() {
    let mut shard = Shard::new();
    for (line, reply) in [
        ("SETBIT {t}a 4294967295 1", 0),
        ("SETBIT {t}a 100000000 1", 0),
        ("SETBIT {t}b 100000000 1", 0),
        ("STRLEN {t}a", 512 << 20),
        ("BITCOUNT {t}a", 2),
        ("BITPOS {t}a 1", 100_000_000),
        ("BITPOS {t}a 0 100000000 -1 BIT", 100_000_001),
        ("BITOP XOR {t}c {t}a {t}b", 512 << 20),
        ("COPY {t}c {t}d", 1),
        ("BITPOS {t}d 1", 4_294_967_295),
    ] {
        assert!(shard.cost(|shard| assert_eq!(shard.ask(line), Reply::Integer(reply), "{line}")) < 20 && shard.written < 40_000, "{line}");
    }
    assert_eq!(shard.ask("APPEND {t}a x"), Reply::Error(ErrorReply::STRING_TOO_LONG));
    assert_eq!(shard.ask("GET {t}a"), Reply::Error(ErrorReply::REPLY_TOO_LARGE));
    assert_eq!(shard.ask("BITOP NOT {t}c {t}a"), Reply::Error(ErrorReply::TOO_MUCH_AT_ONCE));
    shard.facts.level = FeatureLevel(2);
    assert_eq!(shard.ask("SETBIT e 100000000 1"), Reply::Error(ErrorReply::STRING_NEEDS_LEVEL));
    shard.settle();
}

#[test]
fn a_long_value_that_is_named_many_times_is_refused_at_the_limit_of_replies() {
    let mut shard = Shard::new();
    shard.ask(&format!("HSET h f {}", "x".repeat(1 << 20)));
    for head in ["HMGET h", "HGETEX h FIELDS 300"] {
        let reply = shard.ask(&format!("{head}{}", " f".repeat(300)));
        assert!(reply == Reply::Error(ErrorReply::REPLY_TOO_LARGE), "{head}");
    }
}

use super::Expiry;
use crate::{
    clock::Moment,
    host::{
        Effect, Event, Outcome,
        testing::{Leader, command},
    },
};
use bytes::Bytes;
use std::ops::ControlFlow;
use strata_engine::tablet::{TabletChange, TabletFamily};
use strata_kv::{Family, Reply};

const RECORDS: usize = 2_000;

/// Counts the entries that the leader proposes by itself in two seconds, beside a client that writes in every tick.
fn steps_beside_client(leader: &mut Leader) -> usize {
    const TICKS: usize = 40;
    let applied = |leader: &Leader| leader.host.first_loop().replicas.values().map(|replica| replica.applied.index).sum::<u64>();
    let before = applied(leader);
    for _ in 0..TICKS {
        leader.run("INCR counter");
        leader.tick();
    }
    (applied(leader) - before) as usize - TICKS
}

#[test]
fn keys_expire_in_short_steps_while_clients_write() {
    let mut leader = Leader::new();
    let sets = (0..RECORDS).map(|number| command(&format!("SET key{number} value PX 100"), 0));
    assert_eq!(leader.take(Event::Commands(sets.collect())).len(), RECORDS);
    assert_eq!(steps_beside_client(&mut leader), RECORDS / 25);
    assert_eq!(leader.run("DBSIZE"), [Reply::Integer(1)]);
}

#[test]
fn the_rows_of_a_collection_go_in_longer_steps() {
    let mut leader = Leader::new();
    leader.run(&(0..RECORDS).fold("HSET hash".to_owned(), |line, number| format!("{line} field{number} value")));
    assert_eq!(leader.run("DEL hash"), [Reply::Integer(1)]);
    // The first step is a short one.
    assert_eq!(steps_beside_client(&mut leader), 1 + RECORDS / 100);
}

#[test]
fn a_few_rows_among_many_keys_make_no_step_longer() {
    let mut leader = Leader::new();
    for number in 0..RECORDS / 20 {
        let due_ms = leader.now_ms as usize + 100 + number;
        let sets = (0..19).map(|nth| format!("SET key{number}-{nth} value PXAT {due_ms}"));
        let lines = sets.chain([format!("HSET hash{number} a 1 b 2"), format!("HPEXPIREAT hash{number} {due_ms} FIELDS 1 a")]);
        leader.take(Event::Commands(lines.map(|line| command(&line, 0)).collect()));
    }
    assert!(steps_beside_client(&mut leader) >= RECORDS / 30);
}

/// What a leader whose disk reads at once, and takes a tick for a write, has come to after a tick.
#[derive(Debug)]
struct Commit {
    keys: usize,
    index: u64,
    replies: usize,
    prefetches: usize,
}

/// Sends some commands in each of 40 ticks.
fn with_slow_commits(leader: &mut Leader, mut lines: impl FnMut(usize) -> Vec<String>) -> Vec<Commit> {
    let mut written = Vec::new();
    let tick = |number| {
        leader.now_ms += 50;
        let (now, mut replies, mut prefetches) = (Moment { monotonic_ms: leader.now_ms, wall_ms: leader.now_ms }, 0, 0);
        let commands = Event::Commands(lines(number).iter().map(|line| command(line, 0)).collect());
        let mut events: Vec<_> = written.drain(..).chain([Event::Tick, commands]).collect();
        while !events.is_empty() || leader.host.first_loop().has_work() {
            for effect in leader.host.turn(now, std::mem::take(&mut events)) {
                match effect {
                    Effect::Prefetch(job) => {
                        prefetches += 1;
                        events.push(Event::Prefetched(Box::new(job.perform(|| now.monotonic_ms))));
                    }
                    Effect::WriteLog { batch, id } => {
                        leader.host.env().log.writable().write(batch).expect("memory takes it");
                        written.push(Event::LogWritten(id));
                    }
                    Effect::Done { outcome: Outcome::Reply(_), .. } => replies += 1,
                    _ => {}
                }
            }
        }
        let applied = &leader.host.first_loop().replicas.values().next().expect("it has a shard").applied;
        Commit { keys: applied.counts.total().keys as usize, index: applied.index, replies, prefetches }
    };
    (0..40).map(tick).collect()
}

#[test]
fn the_backlog_stays_bounded_while_clients_add_several_steps_for_each_commit() {
    const KEYS: usize = 5_000;
    let commits = with_slow_commits(&mut Leader::new(), |tick| (0..KEYS).map(|number| format!("SET {tick}-{number} v PX 10")).collect());
    let largest = |commits: &[Commit]| commits.iter().map(|commit| commit.keys).max();
    assert!(largest(&commits[25..]) <= largest(&commits[..25]), "{commits:?}");
    assert!(commits[1..].iter().all(|commit| commit.replies == KEYS), "{commits:?}");
}

#[test]
fn rows_on_the_disk_go_as_fast_as_clients_write_and_delete_them() {
    let (mut leader, mut rows) = (Leader::new(), Vec::new());
    let tablet = leader.host.first_loop().replicas.values().find_map(|replica| replica.tablet.clone()).expect("it has a shard");
    let commits = with_slow_commits(&mut leader, |tick| {
        tablet.flush().expect("it flushes");
        let mut count = 0;
        let mut visit = |_: &[u8], _: &[u8]| {
            count += 1;
            ControlFlow::Continue(())
        };
        tablet.scan(TabletFamily::Data, &[], &[0xff], &mut visit).expect("it is readable");
        rows.push(count);
        let add = |part| (0..100).fold(format!("SADD set{tick}"), |line, member| format!("{line} {part}-{member}"));
        (0..50).map(add).chain(tick.checked_sub(3).map(|old| format!("DEL set{old}"))).collect()
    });
    assert!(rows[25..].iter().max() <= rows[..25].iter().max() && rows[39] >= 10_000, "{rows:?}");
    assert!(commits.iter().all(|commit| commit.prefetches <= 40), "{commits:?}");
}

#[test]
fn a_step_that_misses_twice_awaits_the_commit_though_clients_go_on() {
    let mut expiry = Expiry { is_active: true, owed_records: 1_000_000, last_index: 2, ..Expiry::default() };
    let turns_after_misses = [(); 2].map(|()| {
        expiry.note_prefetch();
        expiry.note_written(&[strata_kv::Effect::Put { family: Family::Meta, key: "key".into(), value: "value".into() }]);
        expiry.may_step(1)
    });
    assert_eq!((turns_after_misses, expiry.may_step(2)), ([true, false], true));
}

#[test]
fn a_long_value_lets_no_steps_go_ahead_of_each_other() {
    let mut expiry = Expiry { is_active: true, owed_records: 1_000_000, ..Expiry::default() };
    expiry.note_written(&[strata_kv::Effect::Put { family: Family::Meta, key: "key".into(), value: vec![0; 1 << 20].into() }]);
    assert!(expiry.may_go_ahead());
    expiry.note_step(&vec![strata_kv::Effect::Delete { family: Family::Data, key: "row".into() }; 100]);
    assert!(!expiry.may_go_ahead());
}

#[test]
fn collections_that_expire_together_take_no_turn_from_clients() {
    let mut leader = Leader::new();
    // Such a hash does not fit its record. Its rows become due when it expires.
    let long = "x".repeat(1_100);
    let lines = (0..4 * RECORDS).flat_map(|number| [format!("HSET {number} a 1 b 2 c 3 d {long}"), format!("PEXPIRE {number} 100")]);
    leader.take(Event::Commands(lines.map(|line| command(&line, 0)).collect()));
    let commits = with_slow_commits(&mut leader, |_| vec!["INCR counter".to_owned()]);
    assert!(commits.windows(2).all(|pair| pair[1].replies == 1 && pair[1].index <= pair[0].index + 2), "{commits:?}");
    assert_eq!(commits.last().map(|last| last.keys), Some(1), "{commits:?}");
}

#[test]
fn many_deletions_at_once_pay_for_all_their_rows() {
    let mut expiry = Expiry { is_active: true, ..Expiry::default() };
    let payload = TabletChange::Put(TabletFamily::Due, Bytes::new(), Bytes::copy_from_slice(&10_000_u64.to_be_bytes()));
    expiry.apply(&vec![payload; 100]);
    assert!(expiry.owed_records > 1_000_000 && !expiry.may_go_ahead(), "{expiry:?}");
}

/// The sizes of the steps in some ticks, each of which has time for so many, and in which clients add so many records.
fn sizes(expiry: &mut Expiry, steps_max: usize, added: usize) -> [usize; 5] {
    std::array::from_fn(|_| {
        expiry.refill(800);
        let size = expiry.step_records();
        for _ in 0..steps_max {
            expiry.owed_records += added / steps_max;
            if expiry.may_step(0) {
                expiry.charge(expiry.step_records(), expiry.step_records());
            }
        }
        size
    })
}

#[test]
fn steps_grow_while_commits_are_slow_or_clients_add_more_than_they_remove() {
    let mut expiry = Expiry { is_active: true, yielding_ticks: 1, ..Expiry::default() };
    assert_eq!(sizes(&mut expiry, 40, 0), [25; 5]);
    assert_eq!(sizes(&mut expiry, 3, 0), [25, 50, 75, 100, 100]);
    assert_eq!(sizes(&mut expiry, 40, 0), [100, 75, 50, 25, 25]);
    assert_eq!(sizes(&mut expiry, 16, 480)[..2], [25, 50]);
}

#[test]
fn steps_stay_short_while_they_reach_the_base_rate_beside_new_expiring_keys() {
    let mut expiry = Expiry { is_active: true, yielding_ticks: 1, ..Expiry::default() };
    assert_eq!(sizes(&mut expiry, 40, 160), [25; 5]);
}

use crate::{
    host::{
        Command, Event, ReplyRoom,
        testing::{Leader, command},
    },
    memory::{Account, Pool, ReplyBudget},
};
use std::sync::Arc;
use strata_base::ShardId;
use strata_kv::Reply;

const SHARD: ShardId = ShardId(1);
const WAITERS: usize = 100;

/// A command from a node that has no memory for its reply.
fn without_memory(line: &str, waits_since_ms: u64) -> Command<()> {
    let room = ReplyRoom::new(Arc::new(ReplyBudget::new(&Account::default(), Pool::ForwardedReplies)), Some(0));
    Command { room, ..command(line, waits_since_ms) }
}

impl Leader {
    /// It has the empty stream `s`, with the group `g`.
    fn with_group() -> Leader {
        let mut leader = Leader::new();
        assert_eq!(leader.run("XGROUP CREATE s g $ MKSTREAM"), [Reply::OK]);
        leader
    }

    /// Runs a line once for each waiter, with its number for `#`.
    fn run_many(&mut self, line: &str) -> Vec<Reply> {
        (0..WAITERS).flat_map(|number| self.run(&line.replace('#', &number.to_string()))).collect()
    }

    /// The number of evaluations that found nothing.
    fn in_vain(&self) -> u64 {
        self.host.first_loop().replicas[&SHARD].writes.waiting.arrivals
    }

    /// Checks how many waiters a write serves, and how many more it has evaluated.
    fn check(&mut self, write: &str, served: usize, in_vain: u64) {
        let before = self.in_vain();
        assert_eq!((self.run(write).len(), self.in_vain() - before), (1 + served, in_vain), "{write}");
    }
}

#[test]
fn a_write_evaluates_at_most_one_waiter_of_a_line_in_vain() {
    for (waiter, write, served, in_vain) in [
        ("BLPOP q 0", "RPUSH q a b c", 3, 1),
        ("BLMPOP 0 2 {q}# q LEFT", "RPUSH q a", 1, 1),
        ("BRPOPLPUSH q {q}done 0", "RPUSH q a", 1, 1),
        ("BLMOVE q {q}done LEFT LEFT 0", "RPUSH {q}done a", 0, 0),
        ("BLPOP q# 0", "RPUSH q7 a b", 1, 0),
        ("BZPOPMIN q 0", "ZADD q 1 a 2 b", 2, 1),
        ("XREAD BLOCK 0 STREAMS s #", "XADD s 2-1 f v", 3, 1),
        ("XREAD BLOCK 0 STREAMS s +", "XADD s * f v", WAITERS, 0),
        ("XREADGROUP GROUP g c# BLOCK 0 STREAMS s >", "XADD s * f v", 1, 1),
    ] {
        let mut leader = Leader::with_group();
        assert!(leader.run_many(waiter).is_empty(), "{waiter}");
        assert_eq!(leader.in_vain(), WAITERS as u64, "a command that blocks wakes no other: {waiter}");
        leader.check(write, served, in_vain);
    }
}

#[test]
fn every_group_gets_an_entry_and_no_group_wakes_another() {
    let mut leader = Leader::with_group();
    leader.run_many("XGROUP CREATE s g# $");
    for consumer in ["group", "streams", "third"] {
        leader.run_many(&format!("XREADGROUP COUNT 1 GROUP g# {consumer} BLOCK 0 STREAMS s >"));
    }
    leader.check("XADD s 1-1 f v", WAITERS, WAITERS as u64);
    leader.check("XACK s g7 1-1", 0, 0);
    leader.check("XGROUP SETID s g7 0", 1, WAITERS as u64);
}

#[test]
fn a_waiter_that_gets_nothing_holds_up_nobody_who_would() {
    for (first, second, write) in [
        ("XREAD BLOCK 0 STREAMS s 9", "XREAD BLOCK 0 STREAMS s 1", "XADD s 5 f v"),
        ("BZPOPMIN q 0", "BLPOP q 0", "RPUSH q a"),
        ("BLMOVE {q}empty q LEFT LEFT 0", "BLPOP q 0", "RPUSH q a"),
        ("BLPOP {q}text q 0", "BLPOP q 0", "RPUSH q a"),
    ] {
        let mut leader = Leader::with_group();
        for line in [first, second, "SET {q}text x"] {
            leader.run(line);
        }
        assert_eq!(leader.run(write).len(), 2, "{first}");
    }
}

#[test]
fn all_consumers_hear_at_once_that_their_group_is_gone() {
    for (write, code) in [
        ("DEL s", "NOGROUP"),
        ("RENAME s {s}new", "NOGROUP"),
        ("FLUSHALL", "NOGROUP"),
        ("XGROUP DESTROY s g", "NOGROUP"),
        ("SET s x", "WRONGTYPE"),
    ] {
        let mut leader = Leader::with_group();
        for line in ["XREAD", "XREADGROUP GROUP g a", "XREADGROUP GROUP g b", "XREADGROUP GROUP g c"] {
            leader.run(&format!("{line} BLOCK 0 STREAMS s {}", if line == "XREAD" { "0" } else { ">" }));
        }
        let replies = leader.run(write);
        let errors = replies.iter().filter(|reply| matches!(reply, Reply::Error(error) if error.text().starts_with(code)));
        assert_eq!((replies.len(), errors.count()), (4, 3), "{write}: {replies:?}");
    }
}

#[test]
fn a_command_that_is_asked_again_keeps_its_place() {
    let mut leader = Leader::with_group();
    for (name, waits_since_ms) in [("second", 2_000), ("third", 2_000), ("first", 1_000)] {
        leader.take(Event::Commands(vec![command(&format!("BLMOVE q {{q}}{name} LEFT LEFT 0"), waits_since_ms)]));
    }
    for name in ["first", "second", "third"] {
        leader.run("RPUSH q job");
        assert_eq!(leader.run(&format!("DEL {{q}}{name}")), [Reply::Integer(1)], "{name}");
    }
}

#[test]
fn a_withdrawn_command_takes_nothing_and_ends_at_the_next_tick() {
    let mut leader = Leader::with_group();
    for line in ["BLPOP q 2", "BLPOP other 2"] {
        let blocked = command(line, 0);
        let room = blocked.room.clone();
        leader.take(Event::Commands(vec![blocked]));
        room.halt();
    }
    leader.run("BLMOVE q {q}done LEFT LEFT 2");
    assert_eq!(leader.run("RPUSH q job"), [Reply::Integer(1), Reply::bulk("job")]);
    assert_eq!(leader.tick(), [Reply::NullArray]);
}

#[test]
fn a_line_goes_on_if_a_waiter_without_memory_stays_away() {
    let (mut leader, job) = (Leader::with_group(), "x".repeat(300));
    leader.take(Event::Commands(vec![without_memory("BLPOP q 2", 1), command("BLPOP q 2", 2)]));
    assert_eq!(leader.run(&format!("RPUSH q {job}")), [Reply::Integer(1)]);
    let replies: Vec<Reply> = (0..10).flat_map(|_| leader.tick()).collect();
    assert_eq!(replies, [Reply::Array(vec![Reply::bulk("q"), Reply::bulk(job)])]);
}

#[test]
fn a_consumer_that_comes_back_with_memory_wakes_the_next() {
    let (mut leader, add) = (Leader::with_group(), format!("XADD s * f {}", "x".repeat(300)));
    for line in [add.as_str(), add.as_str(), "XGROUP SETID s g $"] {
        leader.run(line);
    }
    let read = "XREADGROUP GROUP g c COUNT 1 BLOCK 2000 STREAMS s >";
    leader.take(Event::Commands(vec![without_memory(read, 1), command(read, 2)]));
    assert_eq!(leader.run("XGROUP SETID s g 0"), [Reply::OK]);
    assert_eq!(leader.take(Event::Commands(vec![command(read, 1)])).len(), 2);
}

#[test]
fn a_woken_command_that_is_overdue_wakes_the_next() {
    let mut leader = Leader::new();
    assert!(leader.run_many("BLPOP q 2").is_empty());
    let replica = leader.host.first_loop_mut().replicas.get_mut(&SHARD).expect("it is there");
    replica.wake_at(replica.writes.waiting.lines.first().cloned().expect("they wait"));
    replica.writes.queue[0].deadline_ms = 0;
    assert!(leader.tick().is_empty());
    assert_eq!(
        (leader.host.first_loop().replicas[&SHARD].writes.waiting.commands.len(), leader.in_vain()),
        (WAITERS - 1, WAITERS as u64 + 1)
    );
}

//! Who overtakes a long write, and what becomes of that write.

use super::Queued;
use crate::{
    host::{
        Command, DiskRead, DiskReadDone, Effect, Event, Outcome, ReplyRoom,
        testing::{Leader, command, drive_together},
    },
    limits,
    pipeline::retry::Tag,
};
use bytes::Bytes;
use strata_base::SlotRange;
use strata_kv::{Reply, RequestId, command::Call, connection::transaction, format::record::Keyspace};

const LONG: &str = "LREM list 0 20";

/// A command of a client of its own.
fn alone(call: Call) -> Command<()> {
    Command { call: Call { keyspace: Keyspace::of(SlotRange::ONE), ..call }.into(), ..command("DBSIZE", 0) }
}

fn call(line: &str) -> Call {
    Call::clone(&command(line, 0).call)
}

/// A leader with a list of 100 numbers, whose long writes end when the test says so.
struct Shard {
    leader: Leader,
    long: Option<Box<DiskRead<()>>>,
    evaluations: usize,
}

impl Shard {
    fn new() -> Shard {
        let mut shard = Shard { leader: Leader::new(), long: None, evaluations: 0 };
        // With one slot, scripts may count and flush keys.
        let replicas = shard.leader.host.first_loop_mut().replicas.values_mut();
        replicas.flat_map(|replica| &mut replica.descriptor).for_each(|descriptor| descriptor.slots = SlotRange::ONE);
        (0..100).for_each(|number| drop(shard.send(&[&format!("RPUSH list {number}")])));
        shard.leader.host.env().settings.write_records_at_once = 50;
        shard
    }

    /// Returns the replies that follow from the events of one turn, in one line.
    fn take(&mut self, events: Vec<Event<()>>) -> String {
        let (mut replies, now_ms) = (Vec::new(), self.leader.now_ms);
        drive_together(&mut self.leader.host, now_ms, events, |effect, events| match effect {
            Effect::Prefetch(job) => events.push(Event::Prefetched(Box::new(job.perform(|| now_ms)))),
            Effect::Read(read) => assert!(self.long.replace(read).is_none(), "a shard has one long write at a time"),
            Effect::Done { outcome, .. } => replies.push(match outcome {
                Outcome::Reply(Reply::Integer(number)) => number.to_string(),
                Outcome::Reply(Reply::Bulk(text)) => String::from_utf8_lossy(&text).into_owned(),
                Outcome::Reply(Reply::Status(text)) => text.to_owned(),
                Outcome::Reply(reply) => format!("{reply:?}"),
                other => format!("{other:?}"),
            }),
            _ => {}
        });
        replies.join(" ")
    }

    /// One client's pipeline.
    fn send(&mut self, lines: &[&str]) -> String {
        let room = ReplyRoom::default();
        let in_pipeline = |line: &&str| Command { room: room.clone(), ..alone(call(line)) };
        self.take(vec![Event::Commands(lines.iter().map(in_pipeline).collect())])
    }

    /// Returns the result of the long write, which the leader has yet to hear.
    fn evaluate_long(&mut self) -> Event<()> {
        let (long, now_ms) = (self.long.take().expect("a long write runs"), self.leader.now_ms);
        let DiskReadDone::Returned(returned) = long.perform(move || now_ms) else { panic!("it is a write") };
        self.evaluations += 1;
        Event::DiskReadReturned(returned)
    }

    fn finish_long(&mut self) -> String {
        let result = self.evaluate_long();
        self.take(vec![result])
    }

    fn tick(&mut self) -> String {
        self.leader.now_ms += 50;
        self.take(vec![Event::Tick])
    }
}

#[test]
fn other_keys_overtake_a_long_write_but_not_its_own_or_its_pipeline() {
    let mut shard = Shard::new();
    assert_eq!(shard.send(&[LONG, "INCR counter"]), "");
    assert_eq!(shard.send(&["INCRBY counter 10"]), "10");
    assert_eq!(shard.send(&["RPUSH list last", "INCRBY counter 100"]), "");
    assert_eq!(shard.send(&["DBSIZE"]), "", "it names no key");
    assert_eq!(shard.finish_long(), "1 11 100 111 2");
    assert_eq!(shard.evaluations, 1);
}

#[test]
fn a_second_long_write_waits_for_the_first_and_holds_nobody_else() {
    let mut shard = Shard::new();
    (0..100).for_each(|number| drop(shard.send(&[&format!("RPUSH other {}", number % 50)])));
    assert_eq!([LONG, "LREM other 0 20", "INCR counter"].map(|line| shard.send(&[line])), ["", "", "1"]);
    assert_eq!([shard.finish_long(), shard.finish_long()], ["1", "2"]);
}

#[test]
fn a_write_that_was_too_long_for_the_loop_is_not_tried_there_beside_each_of_its_predecessors() {
    let mut shard = Shard::new();
    (0..100).for_each(|number| drop(shard.send(&[&format!("RPUSH second {number}"), &format!("RPUSH third {number}")])));
    // With the flag it is short, so any further try would end it.
    let script = "EVAL return(redis.call('get','flag')or(redis.call('lrem',KEYS[1],0,20))) 1 third";
    assert_eq!([LONG, "LREM second 0 20", script, "SET flag short"].map(|line| shard.send(&[line])), ["", "", "", "OK"]);
    assert_eq!([shard.finish_long(), shard.finish_long()], ["1", "1 short"]);
}

#[test]
fn a_transaction_overtakes_unless_it_has_too_many_words_to_look_for_its_keys() {
    let mut shard = Shard::new();
    shard.send(&[LONG]);
    let mut send_words = |count: usize| {
        // No watched key, and one call. Each number follows the byte of a database.
        let number = |number: usize| Bytes::from([&[0][..], &(number as u64).to_be_bytes()].concat());
        let mut words = vec!["exec|write".into(), number(0), number(count - 3)];
        words.extend(["EVAL", "return(redis.call('incr',KEYS[1]))", "1", "counter"].map(Bytes::from));
        words.resize(count, "unused".into());
        shard.take(vec![Event::Commands(vec![alone(transaction::call_of(&words).expect("a transaction"))])])
    };
    assert_eq!(send_words(limits::OVERTAKING_TRANSACTION_WORDS_MAX), "Array([Integer(1)])");
    assert_eq!(send_words(limits::OVERTAKING_TRANSACTION_WORDS_MAX + 1), "");
    assert_eq!(shard.finish_long(), "1 Array([Integer(2)])");
}

#[test]
fn a_retry_that_waits_for_its_original_does_not_end_a_staged_write() {
    let mut shard = Shard::new();
    shard.leader.now_ms += limits::MARK_CLOCK_ERROR_MILLIS;
    shard.leader.host.env().settings.effect_bytes_max = 1_000;
    assert_eq!(shard.send(&["COPY list copy"]), "");
    let id = RequestId { connection: 1, batch: 1, number: 0, sent_ms: shard.leader.now_ms };
    let attempts = [false, true].map(|is_retry| Command { tag: Some(Tag { id, is_retry }), ..alone(call("INCRBY counter 7")) });
    let result = shard.evaluate_long();
    assert_eq!(shard.take(vec![result, Event::Commands(attempts.into())]), "7 7 1");
    assert_eq!(shard.send(&["LLEN copy", "GET counter"]), "100 7");
}

#[test]
fn a_script_whose_unnamed_key_was_written_runs_again_while_all_wait() {
    let mut shard = Shard::new();
    let script = "EVAL redis.call('lrem',KEYS[1],0,20);return(redis.call('incr','unnamed')) 1 list";
    assert_eq!([script, "INCRBY unnamed 10"].map(|line| shard.send(&[line])), ["", "10"]);
    assert_eq!(shard.finish_long(), "");
    assert_eq!(shard.send(&["INCRBY unnamed 100"]), "");
    assert_eq!(shard.finish_long(), "11 111");
    assert_eq!([script, "INCR counter"].map(|line| shard.send(&[line])), ["", "1"], "its next call is overtaken again");
}

#[test]
fn a_slow_script_that_was_outdated_goes_back_with_its_pipeline_and_is_not_overtaken_for_a_while() {
    let mut shard = Shard::new();
    let script = "EVAL redis.call('lrem',KEYS[1],0,20);return(redis.call('incr','unnamed')) 1 list";
    assert_eq!(shard.send(&[script, "INCR counter"]), "");
    assert_eq!(["INCRBY unnamed 10", "RPUSH list last"].map(|line| shard.send(&[line])), ["10", ""]);
    shard.leader.now_ms += limits::COMMAND_DEADLINE_MILLIS * 3 / 5;
    assert_eq!(shard.finish_long(), "NotDone(Busy) NotDone(Busy) 101");
    assert_eq!([script, "INCR counter"].map(|line| shard.send(&[line])), ["", ""]);
    shard.leader.now_ms += limits::COMMAND_DEADLINE_MILLIS * 3 / 5;
    assert_eq!(shard.finish_long(), "11 1");
    assert_eq!([LONG, "INCR counter"].map(|line| shard.send(&[line])), ["", "2"], "other writes are");
    shard.finish_long();
    shard.leader.now_ms += limits::SLOW_KIND_MILLIS;
    shard.tick();
    assert_eq!([script, "INCR counter"].map(|line| shard.send(&[line])), ["", "3"]);
}

#[test]
fn a_quick_script_that_was_outdated_after_a_long_wait_runs_again_at_once() {
    let mut shard = Shard::new();
    let script = "EVAL redis.call('lrem',KEYS[1],0,21);return(redis.call('incr','unnamed')) 1 list";
    assert_eq!([LONG, script].map(|line| shard.send(&[line])), ["", ""]);
    shard.leader.now_ms += limits::COMMAND_DEADLINE_MILLIS * 3 / 5;
    assert_eq!([shard.finish_long(), shard.send(&["INCRBY unnamed 10"])], ["1", "10"]);
    shard.leader.now_ms += 50;
    assert_eq!([shard.finish_long(), shard.finish_long()], ["", "11"]);
    assert_eq!([script, "INCR counter"].map(|line| shard.send(&[line])), ["", "1"], "its next call is overtaken again");
}

#[test]
fn a_blocked_client_gets_its_element_before_commands_that_were_held_back() {
    let mut shard = Shard::new();
    assert_eq!(["BRPOPLPUSH copy taken 0", "COPY list copy", "DEL copy"].map(|line| shard.send(&[line])), ["", "", ""]);
    assert_eq!(shard.finish_long(), "1 99 1");
}

#[test]
fn a_flush_waits_for_a_long_write_whatever_keys_it_names() {
    let mut shard = Shard::new();
    assert_eq!([LONG, "EVAL return(redis.call('flushall')) 1 other"].map(|line| shard.send(&[line])), ["", ""]);
    assert_eq!(shard.finish_long(), "1 OK");
}

#[test]
fn a_long_write_does_not_revive_a_key_whose_expiry_others_have_passed() {
    let mut shard = Shard::new();
    shard.send(&["PEXPIRE list 70"]);
    shard.send(&["EVAL redis.call('lrem',KEYS[1],0,20);return(redis.call('persist',KEYS[1])) 1 list"]);
    assert_eq!([shard.tick(), shard.tick(), shard.send(&["INCR counter"])], ["", "", "1"]);
    assert_eq!(shard.finish_long(), "0");
    assert_eq!(shard.send(&["LLEN list"]), "0");
}

#[test]
fn a_script_that_counts_keys_sees_those_that_overtook_it() {
    let mut shard = Shard::new();
    shard.send(&["EVAL redis.call('lrem',KEYS[1],0,20);return(redis.call('dbsize')) 1 list"]);
    assert_eq!(shard.send(&["SET new value"]), "OK");
    assert_eq!([shard.finish_long(), shard.finish_long()], ["", "2"]);
}

#[test]
fn values_that_are_created_side_by_side_have_ids_of_their_own() {
    let mut shard = Shard::new();
    let value = "v".repeat(2_000);
    shard.send(&["COPY list copy"]);
    assert_eq!(shard.send(&[&format!("RPUSH new {value}")]), "1");
    assert_eq!(shard.finish_long(), "1");
    assert_eq!(shard.send(&["LINDEX copy 0", "LINDEX new 0"]), format!("0 {value}"));
}

#[test]
fn commands_that_are_held_back_keep_their_deadline() {
    let mut shard = Shard::new();
    assert_eq!([LONG, "RPUSH list last"].map(|line| shard.send(&[line])), ["", ""]);
    let replies: String = (0..limits::COMMAND_DEADLINE_MILLIS / 50).map(|_| shard.tick()).collect();
    assert_eq!(replies, "NotDone(Deadline)");
}

#[test]
fn a_command_keeps_its_deadline_behind_a_younger_one() {
    // The second one names no key, so that the others stay in the queue.
    for long in [LONG, "EVAL return(redis.call('lrem','list',0,20)) 0"] {
        let mut shard = Shard::new();
        assert_eq!([long, "RPUSH list young"].map(|line| shard.send(&[line])), ["", ""]);
        let old = Queued::new(alone(call("RPUSH list old")), shard.leader.now_ms + 100, 0);
        shard.leader.host.first_loop_mut().replicas.values_mut().next().expect("it has a shard").writes.push(old);
        assert_eq!(shard.send(&["RPUSH list last"]), "");
        assert_eq!([shard.tick(), shard.tick()], ["", "NotDone(Deadline)"]);
        assert_eq!(shard.finish_long(), "1 100 101");
    }
}

#[test]
fn long_writes_in_a_row_pause_while_others_go_on() {
    let mut shard = Shard::new();
    shard.send(&[LONG, "LREM list 0 21"]);
    (0..limits::ASIDE_TICKS_MAX).for_each(|_| drop(shard.tick()));
    assert_eq!(shard.finish_long(), "1");
    assert_eq!((shard.long.is_some(), shard.send(&["INCR counter"])), (false, "1".to_owned()));
    (0..limits::ASIDE_PAUSE_TICKS).for_each(|_| drop(shard.tick()));
    assert_eq!(shard.finish_long(), "1");
}

#[test]
fn only_a_shard_that_is_held_without_a_break_pauses() {
    let (mut pause, mut paused) = (super::Pause::default(), Vec::new());
    for tick in 0..30 {
        pause.count(tick != 5 && !pause.lasts(tick));
        paused.extend(pause.begin_if_due(tick).then_some(tick));
    }
    assert_eq!(paused, [15, 16, 17, 27, 28, 29]);
}

//! A shard that has lost the upper half of its slots.

use crate::shard::{Shard, words};
use strata_base::SlotRange;
use strata_kv::{
    Reply,
    upkeep::trim::{self, ForeignKeys},
};

/// The tag `b` stays. `a` and `d` are foreign, and so are their elements and a key that is due.
fn after_split() -> Shard {
    let mut shard = Shard::new();
    shard.fill("SADD {d}set", 2_000, |number| format!("member-{number}"));
    ["SET {b}own 1", "SET {a}one 1", "SET {a}due 1 PX 1"].iter().for_each(|line| assert_eq!(shard.ask(line), Reply::OK));
    shard.facts.slots = SlotRange::split_evenly(2)[0];
    shard
}

fn count(shard: &Shard) -> Option<ForeignKeys> {
    trim::count(&shard.tablet, shard.facts.slots, 1).expect("a map is always readable")
}

fn remove(shard: &mut Shard, foreign: &ForeignKeys) {
    let (_, entries) = shard.evaluate(|view| trim::remove(view, foreign).map(|()| Reply::OK).expect("a map is always readable"));
    entries.iter().for_each(|entry| shard.tablet.apply(entry));
}

#[test]
fn counts_stay_exact_when_keys_fall_due_or_a_step_is_repeated() {
    let (mut shard, mut sizes) = (after_split(), Vec::new());
    while let Some(foreign) = count(&shard) {
        while shard.step() {}
        (0..2).for_each(|_| remove(&mut shard, &foreign));
        sizes.push(words(&shard.ask("DBSIZE")));
    }
    assert_eq!((sizes.join(" ").as_str(), shard.rows()), ("3 1", 0));
    shard.check();
}

#[test]
fn a_flush_between_count_and_removal_takes_the_foreign_keys_once() {
    let mut shard = after_split();
    let foreign = count(&shard).expect("there are some");
    shard.ask("FLUSHDB");
    shard.ask("SET {b}new 1");
    remove(&mut shard, &foreign);
    assert_eq!((words(&shard.ask("DBSIZE")).as_str(), count(&shard)), ("1", None));
}

//! Commands of one connection that need many cold values. The bucket answers a tick later, so the reads of a tick are one round trip.

use super::{
    KIB, has_frozen,
    node::{Node, ranged_bytes},
};
use crate::{
    host::{Command, Event, ReplyRoom, testing::command},
    limits,
    memory::Account,
};
use strata_kv::{
    connection::session::{Port, Session},
    testing,
};

fn with_cold_values(keys: u64, value_bytes: usize) -> Node {
    let mut node = Node::new(1, Some(80_000));
    node.has_workers = true;
    node.fill(1, keys, value_bytes);
    node.run_until("all is tiered", |node| has_frozen(node, 1, keys));
    // A quarter of the records now needs a prefetch.
    node.tablet(1).flush().expect("memory takes it");
    node
}

pub(super) fn send(node: &mut Node, commands: impl IntoIterator<Item = Command<()>>) {
    let room = ReplyRoom::default();
    node.settle(vec![Event::Commands(commands.into_iter().map(|command| Command { room: room.clone(), ..command }).collect())]);
}

fn transaction<'a>(lines: impl Iterator<Item = &'a str>) -> Command<()> {
    let facts = testing::FixedNode::default();
    let mut session = Session { transaction: Some(Default::default()), ..Session::new(1, Port::Plain, &facts) };
    lines.for_each(|line| assert!(matches!(session.take((*command(line, 0).call).clone()), Ok(None))));
    let call = session.execute(&facts).ok().and_then(|execution| execution.for_shard()).expect("it has calls");
    Command { call: call.into(), ..command("PING", 0) }
}

/// The number of values that each round trip fetches, until there is none.
pub(super) fn round_trips(node: &mut Node) -> Vec<usize> {
    let reads_of_tick = || {
        node.requests.clear();
        node.pass_ticks(1);
        Some(node.requests.iter().filter_map(|(request, _)| ranged_bytes(request)).count()).filter(|reads| *reads > 0)
    };
    std::iter::from_fn(reads_of_tick).collect()
}

/// 32 commands that need a cold value each, among others that need none or the same.
fn mixed_lines() -> Vec<String> {
    let lines = |key| {
        [format!("APPEND key:{key} x"), format!("GET key:{key}"), format!("SET key:{} x", 32 + key), format!("STRLEN key:{}", 64 + key)]
    };
    (0..32).flat_map(lines).collect()
}

#[test]
fn a_pipeline_fetches_just_the_values_that_it_needs_in_one_round_trip() {
    let mut node = with_cold_values(96, 2 * KIB);
    send(&mut node, mixed_lines().iter().map(|line| command(line, 0)));
    assert_eq!(round_trips(&mut node), [32]);
    assert_eq!(node.contents(1).sparse.len(), 64, "no command had an effect, and the values are on the disk");
}

#[test]
fn so_does_a_transaction() {
    let mut node = with_cold_values(96, 2 * KIB);
    send(&mut node, [transaction(mixed_lines().iter().map(String::as_str))]);
    assert_eq!(round_trips(&mut node), [32]);
    assert_eq!(node.contents(1).sparse.len(), 64);
}

#[test]
fn a_long_pipeline_leaves_room_for_the_value_of_another_client() {
    let (mut node, ahead) = (with_cold_values(201, 2 * KIB), limits::THAW_REQUESTS_MAX / 4 * 3);
    send(&mut node, (0..200).map(|key| command(&format!("APPEND key:{key} x"), 0)));
    send(&mut node, [command("APPEND key:200 x", 0)]);
    assert_eq!(round_trips(&mut node), [ahead + 1, ahead, ahead, ahead, 200 - 4 * ahead]);
}

#[test]
fn large_values_of_a_pipeline_leave_memory_for_that_of_another_client() {
    let mut node = with_cold_values(21, 256 * KIB);
    // Thaws get 2 MiB of it.
    node.host.env().settings.memory = Account::new(32 << 20);
    send(&mut node, (0..20).map(|key| command(&format!("APPEND key:{key} x"), 0)));
    send(&mut node, [command("APPEND key:20 x", 0)]);
    assert_eq!(round_trips(&mut node), [5, 4, 4, 4, 4]);
}

#[test]
fn reads_bring_nothing_back_to_a_disk_that_is_nearly_full() {
    let mut node = with_cold_values(3, 2 * KIB);
    let disk = &mut node.host.state_mut().disk;
    (disk.total_bytes, disk.reserve_bytes, disk.free_bytes) = (100 << 30, 2 << 30, 3 << 30);
    node.pass_ticks(1);
    send(&mut node, ["APPEND key:0 x", "GET key:1", "APPEND key:2 x"].map(|line| command(line, 0)));
    assert_eq!(round_trips(&mut node), [2]);
}

#[test]
fn the_dry_run_of_a_long_transaction_ends_early() {
    let mut node = with_cold_values(2, 2 * KIB);
    let between = std::iter::repeat_n("SET hot x", strata_kv::limits::DRY_RUN_CALLS_MAX);
    send(&mut node, [transaction(["APPEND key:0 x"].into_iter().chain(between).chain(["APPEND key:1 x"]))]);
    assert_eq!(round_trips(&mut node), [1]);
}

#[test]
fn a_client_that_went_away_fetches_nothing() {
    let (mut node, gone) = (with_cold_values(1, 2 * KIB), command("APPEND key:0 x", 0));
    gone.room.halt();
    node.settle(vec![Event::Commands(vec![gone])]);
    assert_eq!(round_trips(&mut node), [0; 0]);
}

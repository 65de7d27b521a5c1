//! Walks of a whole host: their order, their pace, and their requests.

mod census;
mod damage;
mod node;
mod pipelines;
mod slabs;
mod splits;

use node::{Node, TICK_MILLIS, ranged_bytes};
use strata_archive::store::Request;

const KIB: usize = 1 << 10;
const MIB: u64 = 1 << 20;
const DAY_MILLIS: u64 = 86_400_000;

/// So many values of 64 KiB fill two and a half segments.
const LONG_WALK: u64 = 320;

fn has_frozen(node: &Node, shard: u64, keys: u64) -> bool {
    node.frozen(shard).is_some_and(|frozen| frozen.keys == keys)
}

fn set_free_percent(node: &mut Node, percent: u64) {
    (node.host.state_mut().disk.total_bytes, node.host.state_mut().disk.free_bytes) = (100 << 30, percent << 30);
}

#[test]
fn long_walks_do_not_starve_a_short_one() {
    // More long walks than may run at once.
    let mut node = Node::new(6, Some(8_000));
    (1..=5).for_each(|shard| node.fill(shard, LONG_WALK, 64 * KIB));
    node.fill(6, 3, 64 * KIB);
    node.run_until("the last shard is tiered", |node| has_frozen(node, 6, 3));
    let uploads = node.uploads();
    let before: Vec<u64> = uploads.iter().copied().take_while(|shard| *shard != 6).collect();
    assert!(before.len() <= 5, "each shard has one turn before any has two: {uploads:?}");
    node.run_until("all are tiered", |node| (1..=5).all(|shard| has_frozen(node, shard, LONG_WALK)));
    assert_eq!(node.values_in_own_segments(3), LONG_WALK as usize);
}

#[test]
fn shards_that_are_always_due_take_turns() {
    let mut node = Node::new(3, Some(80));
    (1..=3).for_each(|shard| node.fill(shard, 3, 4 * KIB));
    node.run_until("all are tiered", |node| (1..=3).all(|shard| has_frozen(node, shard, 3)));
    // Their order is that of their elections.
    let mut uploads = node.uploads();
    uploads.sort_unstable();
    assert_eq!(uploads, [1, 2, 3]);
}

#[test]
fn a_walk_keeps_its_position_when_the_store_fails() {
    // One failure is repeated at once. After ten the walk has given up its batch twice.
    for failures in [1, 10] {
        let (mut node, mut puts) = (Node::new(1, Some(8_000)), 0);
        node.fill(1, LONG_WALK, 64 * KIB);
        node.fails = Box::new(move |request| {
            puts += u32::from(matches!(request, Request::Put { .. }));
            matches!(request, Request::Put { .. }) && (2..2 + failures).contains(&puts)
        });
        node.run_until("the failure is reported", |node| node.problem().is_some());
        node.run_until("the walk ends", |node| node.frozen(1).is_some());
        let refilled = failures as usize / 4 * 128;
        assert_eq!((node.keys_passed(), node.uploads().len()), (LONG_WALK as usize + refilled, 3), "after {failures} failures");
        assert!(has_frozen(&node, 1, LONG_WALK), "each value is counted once: {:?}", node.frozen(1));
        assert_eq!((node.values_in_own_segments(1), node.problem()), (LONG_WALK as usize, None));
    }
}

#[test]
fn values_move_slowly_unless_the_disk_is_nearly_full() {
    let bytes_per_second = |free_percent| {
        let mut node = Node::new(1, Some(800));
        set_free_percent(&mut node, free_percent);
        node.fill(1, LONG_WALK, 64 * KIB);
        node.run_until("the walk begins", |node| node.keys_passed() > 0);
        let first_tick = node.ticks;
        node.run_until("all is tiered", |node| has_frozen(node, 1, LONG_WALK));
        20 * MIB * 1_000 / ((node.ticks - first_tick) * TICK_MILLIS)
    };
    let (usual, urgent) = (bytes_per_second(50), bytes_per_second(20));
    assert!((MIB / 4..=MIB * 6 / 10).contains(&usual), "{usual} bytes in a simulated second");
    assert!(urgent >= 16 * MIB, "{urgent} bytes in a simulated second");
}

#[test]
fn a_disk_that_fills_up_does_not_wait_for_the_next_regular_walk() {
    let mut node = Node::new(1, Some(7 * DAY_MILLIS));
    node.fill(1, 3, 4 * KIB);
    set_free_percent(&mut node, 20);
    node.run_until("the values have moved", |node| has_frozen(node, 1, 3));
}

#[test]
fn stubs_are_written_by_short_entries() {
    let mut node = Node::new(1, Some(800));
    node.fill(1, 2_000, 2 * KIB);
    node.run_until("all is tiered", |node| has_frozen(node, 1, 2_000));
    assert_eq!(node.uploads().len(), 1, "many short looks fill one segment");
    assert!(node.entry_bytes_max <= 16 * KIB, "an entry has {} bytes", node.entry_bytes_max);
}

/// Copies a clone's values into its own path. Returns the length of each ranged read that succeeded.
fn copy_from_parent(node: &mut Node, shards: u64, keys: u64) -> Vec<u64> {
    let has_copied = |node: &Node| (1..=shards).all(|shard| node.frozen(shard).is_some_and(|frozen| frozen.elsewhere_bytes == 0));
    node.run_until("nothing is left in the parent's path", has_copied);
    (1..=shards).for_each(|shard| assert_eq!(node.values_in_own_segments(shard), keys as usize));
    node.requests.iter().filter(|(_, succeeded)| *succeeded).filter_map(|(request, _)| ranged_bytes(request)).collect()
}

#[test]
fn a_clone_reads_many_segments_of_its_parent_at_once() {
    let mut node = Node::new(2, None);
    for shard in 1..=2 {
        node.fill(shard, 1_000, 2 * KIB);
        node.freeze_in_parent(shard, 0, |place| place as u32 % 200);
    }
    let reads = copy_from_parent(&mut node, 2, 1_000);
    assert_eq!((node.reads_at_once.0, reads.len()), (32, 400), "one request for the five values of each segment");
}

#[test]
fn a_clone_repeats_only_the_reads_that_failed() {
    let (mut node, mut gets) = (Node::new(1, None), 0_u32);
    node.fill(1, 1_000, 2 * KIB);
    node.freeze_in_parent(1, 0, |place| place as u32 % 200);
    node.fails = Box::new(move |request| {
        gets += u32::from(ranged_bytes(request).is_some());
        ranged_bytes(request).is_some() && gets.is_multiple_of(50)
    });
    assert_eq!(copy_from_parent(&mut node, 1, 1_000).len(), 200);
}

#[test]
fn a_clone_reads_across_short_gaps_in_bounded_memory() {
    let mut node = Node::new(1, None);
    node.fill(1, 60, 2 * KIB);
    node.freeze_in_parent(1, 900 * KIB, |place| place as u32 % 12);
    assert_eq!(copy_from_parent(&mut node, 1, 60).len(), 12, "one request for each segment");
    assert!((16 * MIB..=32 * MIB).contains(&node.reads_at_once.1), "{} bytes were asked for at once", node.reads_at_once.1);
}

#[test]
fn walks_keep_within_their_share_of_the_memory() {
    let mut node = Node::new(3, Some(8_000));
    node.host.archiver_mut().0.shares.tiering_bytes = 2 * MIB;
    (1..=3).for_each(|shard| node.fill(shard, 60, 64 * KIB));
    node.run_until("all are tiered", |node| (1..=3).all(|shard| has_frozen(node, shard, 60)));
    assert!(node.requests.iter().all(|(request, _)| request.size() < MIB * 9 / 8));
    assert!((MIB..MIB * 17 / 8).contains(&node.reserved_bytes_max), "{} bytes were reserved", node.reserved_bytes_max);
}

#[test]
fn a_clone_reads_within_its_share_of_the_memory() {
    let mut node = Node::new(1, None);
    node.host.archiver_mut().0.shares.tiering_bytes = 2 * MIB;
    node.fill(1, 60, 2 * KIB);
    node.freeze_in_parent(1, 300 * KIB, |place| place as u32 % 12);
    copy_from_parent(&mut node, 1, 60);
    assert!(node.reads_at_once.1 <= MIB, "{} bytes were asked for at once", node.reads_at_once.1);
}

#[test]
fn a_clone_does_not_read_long_gaps() {
    let mut node = Node::new(1, None);
    node.fill(1, 4, 2 * KIB);
    node.freeze_in_parent(1, 1_500 * KIB, |_| 0);
    let reads = copy_from_parent(&mut node, 1, 4);
    assert!(reads.len() == 4 && reads.iter().all(|bytes| *bytes < 3 << 10), "{reads:?}");
}

#[test]
fn dead_segments_are_given_up_after_tiering_is_turned_off() {
    let mut node = Node::new(1, Some(800));
    node.fill(1, 3, 4 * KIB);
    node.run_until("all is tiered", |node| has_frozen(node, 1, 3));
    node.host.archiver_mut().0.settings.cold_after_ms = None;
    node.fill(1, 3, 1);
    node.run_until("a walk finds no segment in use", |node| node.frozen(1).is_none());
    assert!(node.contents(1).segments.values().all(|segment| segment.detached.millis() > 0));
}

//! The census beside the walks: under leaders that change, and among many shards.

use super::{KIB, has_frozen, node::Node, set_free_percent};
use strata_archive::limits::PART_BYTES;

const SMALL_KEYS: u64 = 30_000;
const LARGE_KEYS: u64 = 20;

/// Lets leaders follow each other until something holds. None lasts for long enough to pass half of the keys.
fn change_leaders_until(node: &mut Node, what: &str, holds: impl Fn(&Node) -> bool) {
    for _ in 0..200 {
        let before = node.keys_passed();
        node.change_leaders();
        node.pass_ticks(8);
        assert!(node.keys_passed() - before < SMALL_KEYS as usize / 2);
        if holds(node) {
            return;
        }
    }
    panic!("under 200 leaders it did not happen that {what}");
}

#[test]
fn leaders_that_finish_no_walk_move_all_values_and_free_their_segments() {
    let mut node = Node::new(1, Some(800));
    // Each value fills a segment.
    node.host.archiver_mut().0.settings.part_bytes = PART_BYTES / 4_096;
    node.fill(1, SMALL_KEYS, 1);
    node.fill(1, LARGE_KEYS, 2 * KIB);
    change_leaders_until(&mut node, "all values are counted as cold", |node| has_frozen(node, 1, LARGE_KEYS));
    assert_eq!(node.values_in_own_segments(1), LARGE_KEYS as usize);
    node.fill(1, LARGE_KEYS, 1);
    change_leaders_until(&mut node, "all segments are detached", |node| {
        node.contents(1).segments.values().all(|row| row.detached.millis() > 0)
    });
}

#[test]
fn leaders_that_finish_no_walk_reach_the_last_keys_of_a_hash_tag() {
    let mut node = Node::new(1, Some(800));
    node.host.archiver_mut().0.settings.part_bytes = PART_BYTES / 4_096;
    node.has_workers = true;
    node.fill_below("{tag}:early", 1, SMALL_KEYS, 1);
    node.fill_below("{tag}:late", 1, 1, 2 * KIB);
    node.tablet(1).flush().expect("memory takes it");
    change_leaders_until(&mut node, "the last value is cold", |node| has_frozen(node, 1, 1));
}

#[test]
fn a_node_counts_one_shard_at_a_time_and_rests_unless_its_disk_is_nearly_full() {
    for (free_percent, apart) in [(50, 50..60), (20, 10..20)] {
        let mut node = Node::new(3, Some(800));
        node.count_ticks = 10;
        set_free_percent(&mut node, free_percent);
        (1..=3).for_each(|shard| node.fill(shard, 3, 4 * KIB));
        node.run_until("all are tiered", |node| (1..=3).all(|shard| has_frozen(node, shard, 3)));
        assert!(node.counts.len() >= 6 && node.counts.windows(2).all(|pair| apart.contains(&(pair[1] - pair[0]))), "{:?}", node.counts);
    }
}

#[test]
fn without_tiering_no_walk_reads_keys_unless_a_segment_is_sparse() {
    let mut node = Node::new(1, Some(800));
    node.fill(1, 10, 4 * KIB);
    node.run_until("all is tiered", |node| has_frozen(node, 1, 10));
    node.host.archiver_mut().0.settings.cold_after_ms = None;
    let (passed, counts) = (node.keys_passed(), node.counts.len());
    node.run_until("three more counts have begun", |node| node.counts.len() >= counts + 3);
    assert_eq!(node.keys_passed(), passed);
    node.fill(1, 8, 1);
    node.run_until("the two values that are left have moved", |node| node.uploads().len() == 2 && has_frozen(node, 1, 2));
}

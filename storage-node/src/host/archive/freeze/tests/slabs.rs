//! Small rows in a whole host: they move, come home, and go on moving beside a bucket that fails.

use super::{
    has_frozen,
    node::Node,
    pipelines::{round_trips, send},
};
use crate::host::testing::command;
use std::ops::ControlFlow;
use strata_archive::store::Request;
use strata_engine::tablet::TabletFamily;
use strata_kv::{format::record::DATABASES, upkeep::tiering::SlabLayout};

/// Each key is alone in its slot, so a slab must be worth it for one row.
fn with_small_values(keys: u64) -> Node {
    let mut node = Node::with_slabs(1, Some(80_000), Some(SlabLayout { bytes_min: 0, ..SlabLayout::default() }));
    node.has_workers = true;
    node.fill(1, keys, 24);
    node
}

fn local_keys(node: &Node) -> usize {
    let mut keys = 0;
    let scanned = node.tablet(1).scan(TabletFamily::Meta, &[0], &[DATABASES], &mut |_, _| {
        keys += 1;
        ControlFlow::Continue(())
    });
    scanned.map(|()| keys).expect("memory can be read")
}

#[test]
fn small_values_move_in_short_entries_and_one_segment() {
    let mut node = with_small_values(3_000);
    node.run_until("all is tiered", |node| has_frozen(node, 1, 3_000));
    assert_eq!((local_keys(&node), node.uploads().len()), (0, 1));
    assert!(node.entry_bytes_max < 32 << 10, "an entry has {} bytes", node.entry_bytes_max);
}

#[test]
fn a_pipeline_of_overwrites_takes_one_round_trip_and_new_keys_take_none() {
    let mut node = with_small_values(96);
    node.run_until("all is tiered", |node| has_frozen(node, 1, 96));
    node.tablet(1).flush().expect("memory takes it");
    send(&mut node, (0..32).map(|key| command(&format!("SET key:{key} x"), 0)));
    assert_eq!((round_trips(&mut node), local_keys(&node)), (vec![32], 32));
    send(&mut node, (0..32).map(|key| command(&format!("SET new:{key} x"), 0)));
    assert_eq!((round_trips(&mut node), local_keys(&node)), (vec![], 64));
}

#[test]
fn no_row_leaves_the_volume_before_its_segment_is_read_back() {
    let mut node = with_small_values(100);
    node.fails = Box::new(|request| matches!(request, Request::Get { .. }));
    node.run_until("the walk has failed", |node| node.problem().is_some());
    node.pass_ticks(400);
    assert_eq!(local_keys(&node), 100);
    node.fails = Box::new(|_| false);
    node.run_until("all is tiered", |node| has_frozen(node, 1, 100));
    assert_eq!(local_keys(&node), 0);
}

#[test]
fn a_scan_in_the_queue_brings_no_slab_to_a_disk_that_is_nearly_full() {
    for (free_gib, fetches) in [(3, false), (50, true)] {
        let mut node = with_small_values(50);
        node.run_until("all is tiered", |node| has_frozen(node, 1, 50));
        let disk = &mut node.host.state_mut().disk;
        (disk.total_bytes, disk.reserve_bytes, disk.free_bytes) = (100 << 30, 2 << 30, free_gib << 30);
        node.pass_ticks(1);
        send(&mut node, [command("SCAN 0", 0)]);
        assert_eq!(!round_trips(&mut node).is_empty(), fetches, "with {free_gib} GiB free");
    }
}

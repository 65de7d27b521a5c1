//! A host during an unpublished split. Its bucket takes no cluster document, so only the test publishes the split.

use super::{
    KIB,
    node::{Node, TICK_MILLIS, ranged_bytes},
};
use crate::{
    host::{Event, shard::ReplicaStatus, testing::command},
    limits::EXPIRY_STEP_RECORDS,
};
use std::ops::ControlFlow;
use strata_archive::write::log::ArchiveEvent;
use strata_base::{FeatureLevel, ShardId, SlotRange, StreamRole, TableId};
use strata_engine::tablet::TabletFamily;
use strata_kv::protocol::slot::slot_of;
use strata_node_api::{Catalog, SourceNeed, Split, SplitPoint, TableShard};

const PARENT: ShardId = ShardId(1);
const CHILD: ShardId = ShardId(2);

fn splittable() -> Node {
    let mut node = Node::new(1, None);
    node.has_workers = true;
    node
}

fn serves(node: &Node, shard: ShardId) -> bool {
    node.host.archiver().1.shards.status(shard).is_some_and(ReplicaStatus::is_serving)
}

fn pass_ten_seconds(node: &mut Node) {
    let end = node.ticks + 10_000 / TICK_MILLIS;
    node.run_until("the time is over", |node| node.ticks >= end);
}

/// Splits the only shard of a table with this role.
fn split(node: &mut Node, role: Option<StreamRole>) -> SplitPoint {
    let catalog = Catalog {
        version: 1,
        feature_level: FeatureLevel::NEWEST,
        default_shards: vec![TableShard::serving(PARENT, SlotRange::ALL)],
        splits: vec![Split { table: TableId::DEFAULT, parent: PARENT, child: CHILD, slots: SlotRange::ALL, point: None }],
        streams: role.into_iter().map(|role| (String::new(), role)).collect(),
        ..Catalog::default()
    };
    node.host.state_mut().routes.set_catalog(catalog.into());
    node.run_until("the shard has split", |node| serves(node, CHILD) && node.status(PARENT.0).last_split().is_some());
    node.status(PARENT.0).last_split().expect("it has split").point
}

fn publish(node: &mut Node, point: SplitPoint) {
    let routes = &mut node.host.state_mut().routes;
    let published = routes.catalog().with_split_published(CHILD, point).expect("the split is unpublished");
    routes.set_catalog(published.into());
}

#[test]
fn a_parent_with_a_stream_archives_nothing_behind_its_unpublished_split() {
    let archived = |node: &Node| node.status(PARENT.0).archived.index;
    for role in [None, Some(StreamRole::Primary)] {
        let mut node = splittable();
        let point = split(&mut node, role);
        // The slot of this key is in the lower half.
        node.settle(vec![Event::Commands(vec![command("SET b 1", 0)])]);
        node.run_until("the write is applied", |node| node.status(PARENT.0).applied.counts.of(0).keys == 1);
        let written = node.status(PARENT.0).applied.index;
        node.host.archiver_mut().0.tell(ArchiveEvent::Compared { shard: PARENT });
        node.run_until("the split is archived", |node| archived(node) >= point.index);
        if role.is_some() {
            pass_ten_seconds(&mut node);
            assert_eq!(archived(&node), point.index, "a clone with a later position would skip the child's writes");
            publish(&mut node, point);
        }
        node.run_until("the write is archived", |node| archived(node) >= written);
    }
}

/// The size of the parent's expiry index.
fn expiry_entries(node: &Node) -> usize {
    let mut entries = 0;
    let scanned = node.tablet(PARENT.0).scan(TabletFamily::Due, &[], &[0xff], &mut |_, _| {
        entries += 1;
        ControlFlow::Continue(())
    });
    scanned.expect("memory can be read");
    entries
}

#[test]
fn a_parent_expires_its_own_keys_while_its_split_is_unpublished() {
    let keys: Vec<String> = (0..5 * EXPIRY_STEP_RECORDS).map(|number| format!("key:{number}")).collect();
    let (_, upper) = SlotRange::ALL.halves().expect("it has many slots");
    let foreign = keys.iter().filter(|key| upper.contains(slot_of(key.as_bytes()))).count();
    assert!(foreign > 2 * EXPIRY_STEP_RECORDS, "steps that begin at the front must get stuck in the child's keys");
    let mut node = splittable();
    node.run_until("the shard serves", |node| serves(node, PARENT));
    pass_ten_seconds(&mut node);
    node.settle(vec![Event::Commands(keys.iter().map(|key| command(&format!("SET {key} 1 EX 30"), 0)).collect())]);
    node.run_until("the keys are written", |node| expiry_entries(node) == keys.len());
    let point = split(&mut node, None);
    assert_eq!(expiry_entries(&node), keys.len(), "nothing expires before the split");
    node.run_until("its own keys expire", |node| expiry_entries(node) <= foreign);
    pass_ten_seconds(&mut node);
    assert_eq!(expiry_entries(&node), foreign, "a restore of the undivided shard must expire the child's keys");
    publish(&mut node, point);
    node.run_until("the entries that it passed are removed", |node| expiry_entries(node) == 0);
}

fn source_needs(node: &Node) -> [Option<SourceNeed>; 2] {
    let (archiver, view) = node.host.archiver();
    [PARENT, CHILD].map(|shard| archiver.report_source_need(&view, node.status(shard.0)))
}

#[test]
fn both_halves_of_a_clone_need_its_source_for_the_cold_values_there() {
    let mut node = splittable();
    node.fill(PARENT.0, 20, 2 * KIB);
    node.freeze_in_parent(PARENT.0, 0, |_| 0);
    node.fails = Box::new(|request| ranged_bytes(request).is_some());
    let point = split(&mut node, None);
    publish(&mut node, point);
    pass_ten_seconds(&mut node);
    assert_eq!(source_needs(&node), [Some(SourceNeed::ColdValues), Some(SourceNeed::ColdValues)]);
}

#[test]
fn neither_half_of_a_clone_needs_its_source_for_a_checkpoint() {
    let mut node = splittable();
    let point = split(&mut node, None);
    publish(&mut node, point);
    node.run_until("the source is not needed", |node| source_needs(node) == [None, None]);
}

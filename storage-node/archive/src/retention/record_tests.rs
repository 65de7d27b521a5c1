//! Backups with objects of their own, at real counts.

use super::*;
use crate::{
    Call, TaskEvent,
    format::{
        documents::{Backup, ClusterDocument, Document, Retention},
        layout::Name,
    },
    restore::{Options, Target},
    store::{Request, SimulatedObjects},
    testing::{INCARNATION, World, cut, entries, layout, place},
};
use std::collections::BTreeMap;
use strata_base::ShardId;

const BACKUPS: u64 = 1_000;

/// Answers calls until none follows, and returns how many there were. Checkpoint `n` is at entry `10 n`, and is made when it is first read.
fn serve(world: &World, mut step: impl FnMut(TaskEvent) -> Vec<Call>) -> u64 {
    let (mut calls, mut count) = (step(TaskEvent::Tick), 0);
    while let Some(Call { id, request, .. }) = calls.pop() {
        if let (Request::Get { .. }, Ok(Name::Checkpoint(_, shard, number @ ..=BACKUPS))) = (&request, layout().parse(request.key())) {
            world.put_checkpoint(1, shard.0, number, cut(0, 10 * number));
        }
        calls.extend(step(TaskEvent::Answered { id, answered: world.bucket.answer(0, request).result }));
        count += 1;
    }
    count
}

fn agree(world: &World, document: &mut ClusterDocument, mut review: Review) -> u64 {
    let requests = serve(world, |event| review.step(0, event));
    document.retention = document.retention.take().and_then(|kept| kept.after_review(&review.finished()?));
    requests
}

fn check_a_thousand_backups(shards: u64) {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1], &Vec::from_iter((1..=shards).map(|shard| (shard, None, Vec::new()))));
    let empty = world.bucket.peek(&layout().key(Name::Cluster(INCARNATION, 0))).expect("it was put");
    let mut document = ClusterDocument::decode(&empty).expect("it is whole");
    let all = |number| BTreeMap::from_iter((1..=shards).map(|shard| (ShardId(shard), number)));
    let name = |number: u64| format!("orders-nightly-20260301-{number:04}");
    for number in 0..BACKUPS {
        let (time_ms, namespace_uid) = (number * 10_000 + 1_000, "u".repeat(36));
        let backup =
            Backup { name: name(number), time_ms, recorded_ms: time_ms, namespace_uid, checkpoints: all(number), ..Backup::default() };
        document.retention.get_or_insert_default().record(&backup).expect("there is room");
        if number % 10 == 9 {
            let review = Review::moving_backups(place(), layout(), &document);
            assert_eq!(agree(&world, &mut document, review), if number % 70 == 69 { 22 } else { 20 });
        }
    }
    let stored =
        |document: &ClusterDocument| ClusterDocument { retention: document.retention.clone().map(Retention::stored), ..document.clone() };
    assert!(stored(&document).encode().len() - empty.len() < 3_000);

    // The floor passes the last two backups, and one of them is released.
    document.retention.get_or_insert_default().checkpoints = all(BACKUPS - 2);
    for (seq, index) in (0..).zip(9_981..=10_000) {
        world.put_log(1, 1, seq, &Vec::from_iter((1..=shards).map(|shard| (shard, 0, entries(index, index)))));
    }
    let subject = Subject { place: place(), layout: layout(), document: document.clone(), floor_ms: 10_000_000, pinned: BTreeMap::new() };
    let requests = agree(&world, &mut document, Review::new(subject));
    assert!(requests < BACKUPS + 6 * shards, "{requests} requests of the review");
    let kept = document.retention.get_or_insert_default();
    kept.backups.pop();
    let mut sweep = Sweep::new(place(), layout(), INCARNATION, kept);
    let requests = serve(&world, |event| sweep.step(0, event));
    assert!(requests < BACKUPS + 16 * shards, "{requests} requests of the sweep");
    assert_eq!(sweep.finished(), Some(2 * shards + 3 + 2 + 13), "a document and a file of each shard, log objects, records, indexes");

    world.put(Name::Cluster(INCARNATION, 1), ClusterDocument { number: 1, ..stored(&document) }.encode());
    let (plan, requests) = world.plan(Target::Named(name(BACKUPS - 2)), Options::default());
    assert_eq!(Vec::from_iter(plan.expect("it is kept").shards.iter().map(|shard| shard.cut.index)), vec![9_981; shards as usize]);
    assert!((requests as u64) < shards + 100, "{requests} requests of the plan");
}

#[test]
fn a_thousand_backups_of_256_shards_are_recorded_and_cost_one_read_each() {
    check_a_thousand_backups(256);
}

#[test]
fn a_thousand_backups_of_512_shards_are_recorded_and_cost_one_read_each() {
    check_a_thousand_backups(512);
}

#[test]
fn a_moved_record_matches_the_fixtures_and_is_garbage_only_under_a_later_floor() {
    let world = World::new(&[]);
    let mut document = ClusterDocument::decode(include_bytes!("../../testdata/format/v1/cluster_trimmed.json")).expect("it opens");
    assert!(!document.has_backups_to_move(), "older builds read it");
    let review = Review::moving_backups(place(), layout(), &document);
    agree(&world, &mut document, review);
    assert_eq!(ClusterDocument::decode(include_bytes!("../../testdata/format/v1/cluster_backup_line.json")).as_ref(), Ok(&document));
    let key = format!("default/shop/{}/backup/68683ae87ce47c9d0000000000002328.json", document.incarnation);
    assert_eq!(world.bucket.peek(&key).as_deref(), Some(include_bytes!("../../testdata/format/v1/backup.json").as_slice()));
    for (floor_ms, removed) in [(9_000, 0), (9_001, 1)] {
        let mut sweep = Sweep::new(place(), layout(), document.incarnation, &Retention { floor_ms, ..Retention::default() });
        serve(&world, |event| sweep.step(0, event));
        assert_eq!(sweep.finished(), Some(removed));
    }
}

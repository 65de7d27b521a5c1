use super::*;
use crate::{
    Answered, Call, CallId, Entry,
    format::documents::{Document, LifeDocument, ShardDocument, SplitFrom},
    limits::{ENDS_OBJECTS_READ, SEALS_MAX},
    read::history::{Found, History, Query},
    restore::{Options, Target},
    store::{FaultyObjects, PerMille, SimulatedObjects},
    task::Task,
    testing::{INCARNATION, Simulated, World, at, cut, entries, entry, layout, owner, place},
    write::log::{Archive, ArchiveEffect, ArchiveEvent, ArchiveSettings, Position, WhenFull},
};
use strata_base::{Hlc, ShardId, StoreId};

mod twins;

const SHARD: ShardId = ShardId(7);

/// An archive of process 1 with so many log objects of one entry each, and its only cluster document.
fn archive(objects: u64) -> (World, ClusterDocument) {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1], &[(SHARD.0, None, Vec::new())]);
    (0..objects).for_each(|seq| world.put_log(1, 1, seq, &[(SHARD.0, 0, entries(seq + 1, seq + 1))]));
    let first = ClusterDocument::decode(&world.bucket.peek(&key(0)).expect("it was put")).expect("it is whole");
    (world, first)
}

fn key(number: u64) -> String {
    layout().key(Name::Cluster(INCARNATION, number))
}

/// The next document, by which a process registers itself for the only store.
fn registering(last: &ClusterDocument, life: u64, seals: &[Seal]) -> ClusterDocument {
    let mut next = ClusterDocument { number: last.number + 1, ..last.clone() };
    next.register([LifeDocument { life: LifeId(life), store: StoreId(1) }], |_| true);
    next.seal(seals);
    next
}

fn publish(world: &World, document: ClusterDocument) -> ClusterDocument {
    world.put(Name::Cluster(INCARNATION, document.number), document.encode());
    document
}

fn subject(agreed: &ClusterDocument) -> Subject {
    Subject { at: at(1), agreed: Arc::new(agreed.clone()), is_published: true, last_object: None, ends: None, abandoned: None }
}

fn audit_task(subject: Subject) -> Task<Verdict> {
    Task::new(|client| async move { audit(&client, &subject).await })
}

/// The verdict, and the number of requests.
fn run(world: &World, subject: Subject, faults: PerMille, seed: u64) -> (Verdict, u64) {
    let (mut store, mut audit) = (Simulated::new(FaultyObjects::new(world.bucket.fork(), faults, seed), seed), audit_task(subject));
    for now_ms in (0..10_000_000).step_by(20) {
        for answer in store.due(now_ms).into_iter().chain([None]) {
            audit.step(now_ms, answer.into()).into_iter().for_each(|call| store.submit(now_ms, call, |id, answered| Some((id, answered))));
        }
        if let Some(verdict) = audit.finished() {
            return (verdict.clone(), audit.answers());
        }
    }
    panic!("it ends: {:?}", audit.problem())
}

fn verdict(world: &World, subject: Subject) -> Verdict {
    run(world, subject, PerMille::default(), 1).0
}

fn finding(verdict: Verdict) -> Finding {
    if let Verdict::Current(finding) = verdict { finding } else { panic!("the audit passes: {verdict:?}") }
}

/// The process that a restore of the latest state takes each entry from.
fn restored(world: &World) -> Result<Vec<u64>, String> {
    let plan = world.plan(Target::Latest, Options { compares_entries: true, ..Options::default() }).0.map_err(|error| error.to_string())?;
    assert_eq!(plan.shards[0].gap, None);
    Ok(plan.shards[0].steps.iter().flat_map(|step| (step.from..=step.to).map(|_| step.place.object.life.0)).collect())
}

#[test]
fn the_last_entry_is_found_by_few_requests_however_long_the_log_is() {
    for objects in (0..40).chain([1_000, 1_023, 1_024, 1_025]) {
        let (world, first) = archive(objects);
        let (verdict, asked) = run(&world, subject(&first), PerMille::default(), 1);
        assert_eq!(finding(verdict).ends.entries.get(&SHARD).copied(), (objects > 0).then(|| cut(0, objects)));
        assert!(asked <= 26 + ENDS_OBJECTS_READ, "{asked} requests for {objects} objects");
    }
}

#[test]
fn a_store_that_fails_hides_no_end() {
    let faults = PerMille { internal: 100, throttled: 50, timeout_without_effect: 100, truncated: 30, flipped: 30, ..PerMille::default() };
    let (world, first) = archive(37);
    for seed in 0..40 {
        assert_eq!(finding(run(&world, subject(&first), faults, seed).0).ends.entries[&SHARD], cut(0, 37), "seed {seed}");
    }
}

#[test]
fn a_log_is_sealed_before_an_upload_that_was_overtaken() {
    let (world, first) = archive(1);
    world.put_log_after(1, 1, 2, 1, &[(SHARD.0, 0, entries(3, 3))]);
    let found = finding(verdict(&world, subject(&publish(&world, registering(&first, 2, &[])))));
    assert_eq!((found.seals, found.ends.entries[&SHARD]), (vec![Seal { life: LifeId(1), objects: 1 }], cut(0, 1)));
}

#[test]
fn a_late_upload_gives_way_to_the_successor_and_counts_where_it_fills_a_hole() {
    for (first_of_successor, expected) in [(None, vec![1; 6]), (Some(3), vec![1, 1, 2]), (Some(7), vec![1, 1, 1, 1, 1, 1, 2])] {
        let (world, first) = archive(2);
        let second = publish(&world, registering(&first, 2, &[]));
        let third = publish(&world, registering(&second, 2, &finding(verdict(&world, subject(&second))).seals));
        world.put_log_after(1, 1, 2, 2, &[(SHARD.0, 0, entries(3, 4))]);
        world.put_log_after(1, 1, 3, 2, &[(SHARD.0, 0, entries(5, 6))]);
        assert_eq!(finding(verdict(&world, subject(&third))).ends.entries[&SHARD], cut(0, 2), "a restart compares up to the seal");
        first_of_successor.into_iter().for_each(|index| world.put_log(1, 2, 0, &[(SHARD.0, 0, vec![entry(index, 9_000, "another")])]));
        assert_eq!(restored(&world), Ok(expected));
    }
}

#[test]
fn a_restore_names_the_lost_end_of_a_sealed_log_until_a_successor_covers_it() {
    for left in [0, 1, 19] {
        let (world, first) = archive(left);
        publish(&world, registering(&first, 2, &[Seal { life: LifeId(1), objects: 20 }]));
        let missing = Err(format!("{} is missing", layout().key(Name::Log(INCARNATION, LifeId(1), left))));
        assert_eq!(restored(&world), missing);
        world.put_log(1, 2, 0, &[(SHARD.0, 0, entries(21, 22))]);
        assert_eq!(restored(&world), missing);
        world.put_checkpoint(1, SHARD.0, 0, cut(0, 21));
        assert_eq!(restored(&world), Ok(vec![2]));
    }
}

#[test]
fn of_two_late_uploads_that_of_the_later_process_counts() {
    let (world, first) = archive(2);
    let second = publish(&world, registering(&first, 2, &[Seal { life: LifeId(1), objects: 1 }]));
    publish(&world, registering(&second, 3, &[Seal { life: LifeId(2), objects: 0 }]));
    world.put_log(1, 2, 0, &[(SHARD.0, 0, vec![entry(2, 9_000, "another")])]);
    assert_eq!(restored(&world), Ok(vec![1, 2]));
}

#[test]
fn the_heartbeat_names_a_process_whose_documents_were_both_overwritten() {
    let (world, first) = archive(1);
    world.put(Name::Beat(INCARNATION), Beat { incarnation: INCARNATION, life: LifeId(2), count: 1 }.encode());
    world.put_log(1, 2, 0, &[(SHARD.0, 0, entries(2, 2))]);
    let of_rival = (0..2).fold(first, |last, _| publish(&world, registering(&last, 3, &[])));
    let found = finding(verdict(&world, subject(&of_rival)));
    assert_eq!((found.is_settled, found.ends.entries[&SHARD], restored(&world)), (false, cut(0, 2), Ok(vec![1, 2])));
}

#[test]
fn only_a_document_that_has_admitted_nobody_can_be_abandoned() {
    for sign in ["none", "second document", "seal", "heartbeat", "log", "same process"] {
        let (world, first) = archive(1);
        let seals = Vec::from_iter((sign == "seal").then_some(Seal { life: LifeId(1), objects: 1 }));
        let rival = Arc::new(publish(&world, registering(&first, if sign == "same process" { 1 } else { 2 }, &seals)));
        match sign {
            "second document" => drop(publish(&world, registering(&rival, 2, &[]))),
            "heartbeat" => world.put(Name::Beat(INCARNATION), Beat { incarnation: INCARNATION, life: LifeId(2), count: 1 }.encode()),
            "log" => world.put_log(1, 2, 0, &[(SHARD.0, 0, entries(2, 2))]),
            _ => {}
        }
        let later = verdict(&world, Subject { abandoned: Some(rival.clone()), ..subject(&first) });
        if sign == "none" {
            assert_eq!((verdict(&world, subject(&first)), finding(later).is_settled), (Verdict::Contested(rival), false));
        } else {
            assert_eq!(later, Verdict::Superseded, "{sign}");
        }
    }
}

#[test]
fn a_copy_of_the_bucket_without_the_last_log_object_is_refused() {
    let (world, first) = archive(3);
    let after = |seq| Subject { last_object: Some(LogPlace { incarnation: INCARNATION, life: LifeId(1), seq }), ..subject(&first) };
    assert!(finding(verdict(&world, after(2))).is_uploaded);
    assert!(matches!(verdict(&world, after(3)), Verdict::Unusable(error) if error.message.contains("0003 is missing")));
}

#[test]
fn a_document_keeps_the_latest_seals_of_processes_that_it_does_not_name() {
    let seal = |life| Seal { life: LifeId(life), objects: 5 };
    let one = registering(&archive(0).1, 2, &[seal(1)]);
    assert_eq!(one.settings["seals"].to_string(), r#"[{"life":"0000000000000001","objects":5}]"#, "this is a stored format");
    assert!(registering(&one, 1, &[]).settings.is_empty());
    let many = (2..300).fold(one, |last, life| registering(&last, life + 1, &[seal(life)])).seals();
    assert_eq!((many.len(), many.last()), (SEALS_MAX, Some(&seal(299))));
}

#[test]
fn a_sealed_end_is_compared_when_its_log_is_no_longer_read() {
    let (world, mut first) = archive(2);
    first.seal_ends(&[(SHARD, cut(0, 2))]);
    let stored = serde_json::json!([["0000000000000007", {"forkEpoch": 0, "index": 2, "term": 1, "hlc": 131_072_000}]]);
    assert_eq!(first.settings["sealedEnds"], stored, "this is a stored format");
    let last = (2..5).fold(first, |last, life| publish(&world, registering(&last, life, &[])));
    assert_eq!(finding(verdict(&world, subject(&last))).ends.entries.get(&SHARD), Some(&cut(0, 2)));
}

/// What a change stream reads behind entry 2.
fn streamed(world: &World, last: u64) -> Option<Vec<Found>> {
    let after = Hlc::from_millis(2_000);
    round(world, after, vec![Query { shard: SHARD, fork_epoch: 0, after, index: Some(2), last, bytes: u64::MAX }])
}

fn round(world: &World, position: Hlc, queries: Vec<Query>) -> Option<Vec<Found>> {
    let mut history = History::new(at(1));
    history.ask(position, queries);
    let mut calls = history.step(0, None);
    while let Some(Call { id, request, .. }) = calls.pop() {
        calls.extend(history.step(0, Some((id, world.bucket.answer(0, request).result))));
    }
    history.take_found()
}

#[test]
fn a_change_stream_reads_a_late_upload_only_where_it_fills_a_hole() {
    for (last, mut expected) in [(3, Vec::new()), (5, entries(3, 4))] {
        let (world, first) = archive(4);
        publish(&world, registering(&first, 2, &[Seal { life: LifeId(1), objects: 2 }]));
        let of_successor = entry(last, 9_000, "another");
        world.put_log(1, 2, 0, &[(SHARD.0, 0, vec![of_successor.clone()])]);
        expected.push(of_successor);
        assert_eq!(streamed(&world, last), Some(vec![Found::Entries(last, expected)]));
    }
}

#[test]
fn a_change_stream_finds_its_position_behind_a_hole_among_runs_that_overlap() {
    let (world, first) = archive(2);
    publish(&world, registering(&first, 2, &[]));
    world.put_log(1, 1, 2, &[(SHARD.0, 0, entries(5, 5))]);
    world.put_log(1, 2, 0, &[(SHARD.0, 0, entries(4, 7))]);
    let behind = |after| round(&world, after, vec![Query { shard: SHARD, fork_epoch: 0, after, index: None, last: 7, bytes: u64::MAX }]);
    assert_eq!(behind(cut(0, 4).hlc), Some(vec![Found::Entries(4, Vec::new())]));
    assert_eq!(behind(cut(0, 2).hlc), Some(vec![Found::Lost(cut(0, 5).hlc)]));
}

#[test]
fn a_change_stream_skips_the_log_of_a_parent_only_if_its_position_is_past_the_split() {
    let ((world, first), child, next) = (archive(4), ShardId(8), entry(6, 20_000, "next"));
    let split_from = Some(SplitFrom { shard: SHARD, is_finished: true });
    let mut second = ClusterDocument { number: 1, ..first.clone() };
    second.shards.push(ShardDocument { shard: child, start: cut(0, 4), split_from, ..first.shards[0].clone() });
    publish(&world, second);
    world.put_log(1, 1, 4, &[(child.0, 0, entries(5, 5))]);
    world.put_log(1, 1, 5, &[(child.0, 0, vec![next.clone()])]);
    for (after_ms, last, expected) in [(3_000, 4, entries(4, 4)), (19_000, 6, vec![next])] {
        let after = Hlc::from_millis(after_ms);
        let query = Query { shard: child, fork_epoch: 0, after, index: Some(3), last, bytes: u64::MAX };
        assert_eq!(round(&world, after, vec![query]), Some(vec![Found::Entries(last, expected)]), "after {after_ms} ms");
    }
}

#[test]
fn a_change_stream_fetches_only_the_large_run_of_the_shard_that_is_furthest_behind() {
    let (world, large) = (World::new(&[(1, None)]), Entry { payload: vec![7; 3 << 20].into(), ..entry(1, 1_000, "") });
    world.put_cluster(1, None, &[1], &[1, 2, 3].map(|shard| (shard, None, Vec::new())));
    (0..3).for_each(|seq| world.put_log(1, 1, seq, &[(seq + 1, 0, vec![large.clone()])]));
    let query =
        |shard, millis| Query { shard: ShardId(shard), fork_epoch: 0, after: Hlc::from_millis(millis), index: Some(0), last: 1, bytes: 1 };
    let found = round(&world, Hlc::from_millis(100), vec![query(1, 200), query(2, 100), query(3, 300)]);
    assert!(found == Some(vec![Found::Postponed, Found::Entries(1, vec![large]), Found::Postponed]));
}

#[test]
fn the_last_object_may_be_absent_only_if_its_life_is_forgotten() {
    let (world, mut first) = archive(0);
    first.retention.get_or_insert_default().has_forgotten_lives = true;
    let left = publish(&world, registering(&first, 2, &[]));
    let sealed = registering(&left, 2, &[Seal { life: LifeId(1), objects: 1 }]);
    for (agreed, life, is_forgotten) in [(&left, 1, false), (&sealed, 1, false), (&sealed, 2, false), (&sealed, 9, true)] {
        let last_object = Some(LogPlace { incarnation: INCARNATION, life: LifeId(life), seq: 0 });
        let found = verdict(&world, Subject { last_object, ..subject(agreed) });
        assert_eq!(matches!(found, Verdict::Current(_)), is_forgotten, "life {life}: {found:?}");
    }
}

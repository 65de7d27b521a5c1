use super::*;
use crate::{
    format::{
        documents::{Backup, ClusterDocument, Document, Retention, Seal},
        layout::{FileKind, LifeId, Name, ObjectId},
    },
    store::{FaultyObjects, PerMille, SimulatedObjects},
    testing::{Simulated, World, at, cut, entries, entry, layout, place},
};
use bytes::Bytes;

/// Rows as text: the number of a segment, and the millisecond at which it was detached.
const DECODER: RowDecoder = RowDecoder { hlc_of: |_| None, of_entry: |payload| row(payload).into_iter().collect(), of_frame: row };

fn row(text: &[u8]) -> Option<SegmentRow> {
    let (number, detached_ms) = std::str::from_utf8(text).ok()?.split_once(' ')?;
    Some(SegmentRow {
        name: segment_name(number.parse().ok()?),
        size: 1,
        detached: strata_base::Hlc::from_millis(detached_ms.parse().ok()?),
    })
}

fn segment_name(number: u64) -> Name {
    Name::Segment(IncarnationId(1), ShardId(7), number, ObjectId(1))
}

fn world() -> World {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1, 2], &[(7, None, Vec::new())]);
    world.put_log(1, 1, 0, &[(7, 0, entries(1, 20))]);
    world.put_log(1, 2, 0, &[(7, 0, entries(21, 30))]);
    world.put_log(1, 2, 1, &[(7, 0, entries(31, 40))]);
    world.put_checkpoint(1, 7, 0, cut(0, 10));
    world
}

fn verify(world: &World, depth: Depth, faults: PerMille) -> Report {
    run(world, Verifier::new(place(), layout(), depth, DECODER), faults)
}

fn run(world: &World, mut verifier: Verifier, faults: PerMille) -> Report {
    let mut store = Simulated::new(FaultyObjects::new(world.bucket.fork(), faults, 4), 4);
    for now_ms in (0..10_000_000).step_by(20) {
        let mut events = store.due(now_ms);
        events.push(TaskEvent::Tick);
        for event in events {
            for call in verifier.step(now_ms, event) {
                store.submit(now_ms, call, |id, answered| TaskEvent::Answered { id, answered });
            }
        }
        if let Some(report) = verifier.finished() {
            return report;
        }
    }
    panic!("a verification ends: {:?}", verifier.problem())
}

fn log_key(life: u64, seq: u64) -> String {
    layout().key(Name::Log(IncarnationId(1), LifeId(life), seq))
}

#[test]
fn a_sound_bucket_says_to_which_moment_it_can_be_restored() {
    for depth in [Depth::Sizes, Depth::Bytes] {
        let report = verify(&world(), depth, PerMille::default());
        assert!(report.is_sound(), "{report:?}");
        assert_eq!(report.choice, Ok(IncarnationId(1)));
        let shards = report.incarnations[0].shards.clone().expect("it can be restored");
        assert_eq!(shards, [ShardRestorable { shard: ShardId(7), index: 40, last_write_ms: 40_000, gap: None }]);
        assert_eq!((report.objects, report.unreferenced), (7, BTreeSet::new()));
    }
}

#[test]
fn a_lost_checkpoint_is_missing_and_the_later_ones_are_still_named() {
    for lost in 0..3 {
        let world = world();
        for number in 1..4 {
            world.put_checkpoint(1, 7, number, cut(0, 10 + number));
        }
        let key = layout().key(Name::Checkpoint(IncarnationId(1), ShardId(7), lost));
        world.bucket.tamper(&key, |_| None);
        let report = verify(&world, Depth::Sizes, PerMille::default());
        assert_eq!(report.missing, BTreeSet::from([key]));
        assert!(report.unreferenced.iter().all(|key| matches!(layout().parse(key), Ok(Name::File(..)))), "{report:?}");
    }
}

#[test]
fn what_is_damaged_missing_or_named_by_nobody_is_listed_by_key() {
    let world = world();
    let orphan = layout().key(Name::File(IncarnationId(1), ObjectId(99), FileKind::Sst));
    let of_nobody = log_key(77, 0);
    for key in [orphan.as_str(), of_nobody.as_str(), "default/shop/notes.txt", "default/shopping/notes.txt"] {
        world.bucket.tamper(key, |_| Some("x".into()));
    }
    world.bucket.tamper(&log_key(2, 0), |_| None);
    world.bucket.tamper(&log_key(1, 0), |bytes| {
        let mut bytes = bytes?.to_vec();
        bytes[20] ^= 1;
        Some(bytes.into())
    });
    let report = verify(&world, Depth::Sizes, PerMille::default());
    assert_eq!(report.unreferenced, BTreeSet::from([orphan, of_nobody, "default/shop/notes.txt".to_owned()]));
    assert_eq!(report.missing, BTreeSet::from([log_key(2, 0)]));
    assert_eq!(report.damaged.keys().collect::<Vec<_>>(), [&log_key(1, 0)]);
    assert!(!report.is_sound());
    assert!(report.incarnations[0].shards.is_err());
}

#[test]
fn a_flipped_byte_in_a_file_is_found_by_reading_all_bytes() {
    let world = world();
    let key = world.bucket.keys().into_iter().find(|key| key.contains("/file/")).expect("there is a file");
    world.bucket.tamper(&key, |bytes| {
        let mut bytes = bytes?.to_vec();
        bytes[0] ^= 1;
        Some(bytes.into())
    });
    assert!(verify(&world, Depth::Sizes, PerMille::default()).is_sound());
    let report = verify(&world, Depth::Bytes, PerMille::default());
    assert_eq!(report.damaged.keys().collect::<Vec<_>>(), [&key]);
    assert!(report.incarnations[0].shards.as_ref().expect_err("it cannot be restored").contains(&key));
}

#[test]
fn the_lost_end_of_a_sealed_log_is_missing_until_retention_passes_it() {
    let check = |objects: u64, retention: Option<Retention>, missing: &[u64]| {
        let world = world();
        world.put_checkpoint(1, 7, 1, cut(0, 30));
        let first = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
        let mut next = ClusterDocument { number: 1, retention, ..first };
        next.lives.retain(|named| named.life != LifeId(1));
        next.seal(&[Seal { life: LifeId(1), objects }]);
        world.put(Name::Cluster(IncarnationId(1), 1), next.encode());
        let keys: BTreeSet<String> = missing.iter().map(|seq| log_key(1, *seq)).collect();
        assert_eq!(verify(&world, Depth::Sizes, PerMille::default()).missing, keys);
    };
    check(1, None, &[]);
    check(3, None, &[1, 2]);
    check(3, Some(Retention { log: [(LifeId(1), 3)].into(), ..Retention::default() }), &[]);
    check(3, Some(Retention { first_document: Some(1), ..Retention::default() }), &[]);
}

#[test]
fn an_empty_path_holds_nothing() {
    let world = World { bucket: crate::store::MemoryObjects::default() };
    let report = verify(&world, Depth::Sizes, PerMille::default());
    assert!(report.choice.expect_err("nothing").contains("there is no cluster"));
    assert_eq!((report.objects, report.incarnations.len()), (0, 0));
}

#[test]
fn a_store_that_fails_only_delays() {
    let faults = PerMille { internal: 200, throttled: 50, timeout_without_effect: 100, timeout_with_effect: 100, ..PerMille::default() };
    assert_eq!(verify(&world(), Depth::Bytes, faults), verify(&world(), Depth::Bytes, PerMille::default()));
}

#[test]
fn a_segment_is_missed_only_if_a_moment_that_can_be_restored_needs_it() {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1], &[(7, None, Vec::new())]);
    let rows = ["0 0", "1 0", "2 0", "3 0", "1 5000", "2 6000"];
    world.put_log(1, 1, 0, &[(7, 0, (1..).zip(rows).map(|(index, row)| entry(index, index * 1_000, row)).collect())]);
    world.put_checkpoint(1, 7, 0, cut(0, 1));
    let check = |missing: &[u64]| {
        let keys: BTreeSet<String> = missing.iter().map(|number| layout().key(segment_name(*number))).collect();
        assert_eq!(verify(&world, Depth::Sizes, PerMille::default()).missing, keys);
    };
    check(&[0, 1, 2, 3]);

    // The checkpoint that is kept does not name 0, and 1 was detached before the floor.
    let retention = Some(Retention { floor_ms: 6_000, checkpoints: [(ShardId(7), 0)].into(), ..Retention::default() });
    let first = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
    world.put(Name::Cluster(IncarnationId(1), 1), ClusterDocument { number: 1, retention, ..first }.encode());
    check(&[2, 3]);
}

#[test]
fn what_retention_removes_during_a_verification_is_not_missing_and_a_loss_still_is() {
    for trimmed_before in 0.. {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1], &[(7, None, Vec::new())]);
        world.put_log(1, 1, 0, &[(7, 0, vec![entry(1, 1_000, "0 0")])]);
        world.put_log(1, 1, 1, &[(7, 0, vec![entry(2, 2_000, "1 0")])]);
        world.put(segment_name(0), "x".into());
        // Two absent numbers in a row end the search for checkpoints.
        let old = [0, 1].map(|number| world.put_checkpoint(1, 7, number, cut(0, 1)));
        world.put_checkpoint(1, 7, 2, cut(0, 1));
        let first = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
        let trim = || {
            world.put_log(1, 1, 2, &[(7, 0, vec![entry(3, 3_000, "0 3000")])]);
            let (checkpoints, log) = ([(ShardId(7), 2)].into(), [(LifeId(1), 1)].into());
            let retention = Some(Retention { floor_ms: 4_000, checkpoints, log, ..Retention::default() });
            world.put(Name::Cluster(IncarnationId(1), 1), ClusterDocument { number: 1, retention, ..first.clone() }.encode());
            let of_checkpoints = old.iter().flat_map(|old| {
                [Name::File(old.incarnation, old.files[0].object, FileKind::Sst), Name::Checkpoint(old.incarnation, old.shard, old.number)]
            });
            for name in of_checkpoints.chain([Name::Log(IncarnationId(1), LifeId(1), 0), segment_name(0)]) {
                world.bucket.tamper(&layout().key(name), |_| None);
            }
        };

        let mut verifier = Verifier::new(place(), layout(), Depth::Sizes, DECODER);
        let (mut calls, mut requests) = (verifier.step(0, TaskEvent::Tick), 0);
        while let Some(Call { id, request, .. }) = calls.pop() {
            if requests == trimmed_before {
                trim();
            }
            calls.extend(verifier.step(0, TaskEvent::Answered { id, answered: world.bucket.answer(0, request).result }));
            requests += 1;
        }
        let report = verifier.finished().expect("all is answered");
        assert_eq!(report.missing, BTreeSet::from([layout().key(segment_name(1))]), "trimmed before request {trimmed_before}");
        assert!(report.incarnations[0].shards.is_ok(), "trimmed before request {trimmed_before}: {report:?}");
        if trimmed_before >= requests {
            break;
        }
    }
}

fn record_backups(world: &World, times_ms: &[u64]) {
    let backup = |time_ms: u64| Backup {
        name: format!("at-{time_ms}"),
        time_ms,
        recorded_ms: 60_000,
        namespace_uid: String::new(),
        checkpoints: [(ShardId(7), 0)].into(),
        log: BTreeMap::new(),
        ends: Default::default(),
        may_be_short: false,
        object: None,
    };
    let retention = Some(Retention { backups: times_ms.iter().copied().map(backup).collect(), ..Retention::default() });
    let first = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
    world.put(Name::Cluster(IncarnationId(1), 1), ClusterDocument { number: 1, retention, ..first }.encode());
}

#[test]
fn a_lost_segment_marks_only_the_backups_that_have_it_attached() {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1], &[(7, None, Vec::new())]);
    let rows = ["none", "1 0", "0 0", "0 4000"];
    world.put_log(1, 1, 0, &[(7, 0, (1..).zip(rows).map(|(index, row)| entry(index, index * 1_000, row)).collect())]);
    world.put_checkpoint(1, 7, 0, cut(0, 1));
    world.put(segment_name(1), "x".into());
    record_backups(&world, &[2_000, 3_000, 4_000]);
    let key = layout().key(segment_name(0));
    for (stored, is_lost) in [(Some("x"), false), (Some("too long"), true), (None, true)] {
        world.bucket.tamper(&key, |_| stored.map(Bytes::from));
        let report = verify(&world, Depth::Sizes, PerMille::default());
        let marks = Vec::from_iter(report.backups.iter().map(|backup| backup.lost_segment.as_ref()));
        assert_eq!(marks, [None, is_lost.then_some(&key), None], "{report:?}");
        assert!(report.backups.iter().all(|backup| backup.bytes.is_ok()) && report.is_sound() != is_lost, "{report:?}");
    }
}

#[test]
fn a_backup_with_a_gap_in_its_log_is_not_sound() {
    let world = world();
    world.put_log(1, 2, 2, &[(7, 0, entries(46, 50))]);
    record_backups(&world, &[30_000, 48_000]);
    let report = verify(&world, Depth::Bytes, PerMille::default());
    assert!(report.backups[0].bytes.is_ok() && !report.is_sound(), "{report:?}");
    assert!(
        report.backups[1].bytes.as_ref().is_err_and(|why| why.contains("gap after entry 40") && why.contains("--restore-to-latest")),
        "{report:?}"
    );
}

#[test]
fn a_quick_check_misses_only_what_no_restore_of_the_latest_state_needs() {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1], &[(7, None, Vec::new())]);
    (0..60).for_each(|seq| world.put_log(1, 1, seq, &[(7, 0, entries(seq + 1, seq + 1))]));
    let file = &world.put_checkpoint(1, 7, 0, cut(0, 50)).files[0];
    let file = layout().key(Name::File(IncarnationId(1), file.object, file.kind()));
    let quick = || run(&world, Verifier::quick(place(), layout(), Depth::Sizes), PerMille::default());
    world.bucket.tamper(&log_key(1, 20), |_| None);
    assert!(quick().is_sound() && !verify(&world, Depth::Sizes, PerMille::default()).is_sound());
    for key in [log_key(1, 55), file] {
        let bytes: Option<Bytes> = world.bucket.peek(&key);
        world.bucket.tamper(&key, |_| None);
        let report = quick();
        assert!(report.missing.contains(&key) && report.incarnations[0].shards.is_err(), "{report:?}");
        world.bucket.tamper(&key, |_| bytes);
    }
}

#[test]
fn a_deep_check_names_entries_that_are_dated_later_than_their_payloads() {
    fn hlc_of(payload: &Bytes) -> Option<strata_base::Hlc> {
        Some(cut(0, std::str::from_utf8(payload).ok()?.strip_prefix("entry ")?.parse().ok()?).hlc)
    }
    let world = world();
    world.put_log(1, 2, 2, &[(7, 0, (41..=45).map(|index| entry(index, 45_000, &format!("entry {index}"))).collect())]);
    let report = run(&world, Verifier::new(place(), layout(), Depth::Bytes, RowDecoder { hlc_of, ..DECODER }), PerMille::default());
    let [from, until] = [41_000, 45_000].map(strata_base::rfc3339);
    assert_eq!(
        report.misdated,
        BTreeMap::from([(log_key(2, 2), format!("a restore to a time from {from} until {until} may lack writes"))])
    );
    assert!(report.is_sound(), "{report:?}");
}

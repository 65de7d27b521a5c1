use super::*;
use crate::{
    Call, Cut, TaskEvent,
    format::{
        documents::{Backup, CheckpointDocument, ClusterDocument, Document, FileDocument, Retention, SplitFrom},
        layout::{LifeId, Name, ObjectId},
    },
    limits::ENDS_OBJECTS_READ,
    read::survey::Survey,
    restore::{Heads, Options, PlanError, Planned, Target, plan},
    store::{ErrorClass, FaultyObjects, MemoryObjects, ObjectError, PerMille, Request, SimulatedObjects},
    testing::{INCARNATION, Simulated, World, cut, entries, entry, layout, place},
};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;

fn faults() -> PerMille {
    let none = PerMille::default();
    PerMille {
        internal: 60,
        throttled: 30,
        timeout_without_effect: 30,
        timeout_with_effect: 30,
        late: 30,
        flipped: 20,
        lagging: 100,
        ..none
    }
}

/// Two shards and two lives, with an entry a second in each shard and one log object for each; and so many checkpoints of each shard, at these seconds. A checkpoint
/// shares all but its newest file and its oldest one with the one before.
fn world(seconds: u64, checkpoints: &[Vec<u64>; 2]) -> World {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1, 2], &[(1, None, Vec::new()), (2, None, Vec::new())]);
    for second in 1..=seconds {
        for shard in [1, 2] {
            world.put_log(1, shard, second - 1, &[(shard, 0, entries(second, second))]);
        }
    }
    for (shard, at) in [1, 2].into_iter().zip(checkpoints) {
        for (number, second) in (0..).zip(at) {
            put_checkpoint(&world, shard, number, cut(0, *second));
        }
    }
    world
}

fn put_checkpoint(world: &World, shard: u64, number: u64, at: Cut) {
    let file = |nth: u64| {
        let object = ObjectId((u128::from(shard) << 64) + u128::from(nth));
        let name = format!("{nth:06}.sst");
        let bytes = format!("file {nth} of {shard}");
        FileDocument { name, object, size: bytes.len() as u64, crc32: crc32fast::hash(bytes.as_bytes()) }
    };
    let files: Vec<FileDocument> = (number.saturating_sub(2)..=number).map(file).collect();
    for file in &files {
        let bytes = format!("file {} of {shard}", file.object.0 as u64);
        world.put(Name::File(INCARNATION, file.object, file.kind()), bytes.into());
    }
    let shard = ShardId(shard);
    let document = CheckpointDocument { incarnation: INCARNATION, shard, number, at, source: "source".into(), files, manifest: None };
    world.put(Name::Checkpoint(INCARNATION, shard, number), document.encode());
}

/// Runs a machine against a store that fails, until `finished` says something.
pub(super) fn run<M, R>(
    bucket: MemoryObjects,
    seed: u64,
    machine: &mut M,
    step: fn(&mut M, u64, TaskEvent) -> Vec<Call>,
    finished: fn(&M) -> Option<R>,
) -> (R, MemoryObjects) {
    let mut store = Simulated::new(FaultyObjects::new(bucket, faults(), seed), seed);
    for now_ms in (0..100_000_000).step_by(20) {
        let mut events = store.due(now_ms);
        events.push(TaskEvent::Tick);
        for event in events {
            for call in step(machine, now_ms, event) {
                store.submit(now_ms, call, |id, answered| TaskEvent::Answered { id, answered });
            }
        }
        if let Some(result) = finished(machine) {
            return (result, store.bucket().fork());
        }
    }
    panic!("it ends")
}

fn newest(world: &World) -> ClusterDocument {
    let survey = world.survey(PerMille::default(), 0);
    survey.incarnations.values().next().and_then(|found| found.newest()).cloned().expect("there is one")
}

fn review(world: &World, floor_ms: u64, seed: u64) -> Retention {
    review_with(world, floor_ms, BTreeMap::new(), seed)
}

fn review_with(world: &World, floor_ms: u64, pinned: BTreeMap<ShardId, u64>, seed: u64) -> Retention {
    let mut review = Review::new(Subject { place: place(), layout: layout(), document: newest(world), floor_ms, pinned });
    run(world.bucket.fork(), seed, &mut review, Review::step, Review::finished).0
}

/// Publishes what is kept, and removes the rest.
fn trim(world: &mut World, floor_ms: u64, seed: u64) -> Retention {
    let (kept, last) = (review(world, floor_ms, seed), newest(world));
    let document = ClusterDocument { number: last.number + 1, retention: Some(kept.clone()), ..last };
    world.put(Name::Cluster(INCARNATION, document.number), document.encode());
    let mut sweep = Sweep::new(place(), layout(), INCARNATION, &kept);
    world.bucket = run(world.bucket.fork(), seed, &mut sweep, Sweep::step, Sweep::finished).1;
    kept
}

/// What a restore to a moment comes to: where each shard ends, and what its files hold.
fn restored(survey: &Survey, bucket: &MemoryObjects, target_ms: u64) -> Result<Vec<Cut>, PlanError> {
    let Planned::Plan(plan) = plan(survey, &Target::Time(target_ms), &Options::default(), &Heads::new())? else {
        panic!("each object is of one second")
    };
    for (_, checkpoint) in plan.shards.iter().filter_map(|shard| shard.base.as_ref()) {
        for file in &checkpoint.files {
            let key = layout().key(Name::File(INCARNATION, file.object, file.kind()));
            assert!(bucket.peek(&key).is_some(), "{key} is needed for {target_ms}");
        }
    }
    Ok(plan.shards.iter().map(|shard| shard.cut).collect())
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(48))]

    #[test]
    fn every_moment_from_the_floor_on_stays_restorable(
        seed: u64,
        seconds in 1..70_u64,
        one in proptest::collection::btree_set(1..70_u64, 0..9),
        other in proptest::collection::btree_set(1..70_u64, 0..9),
        floors in proptest::collection::btree_set(1..80_u64, 1..3),
    ) {
        let within = |at: BTreeSet<u64>| at.into_iter().filter(|second| *second <= seconds).collect::<Vec<_>>();
        let mut world = world(seconds, &[within(one), within(other)]);
        let (before, whole) = (world.survey(PerMille::default(), 0), world.bucket.fork());
        for floor in floors {
            trim(&mut world, floor * 1_000, seed);
            let after = world.survey(PerMille::default(), 0);
            for target in floor..=seconds + 1 {
                let expected = restored(&before, &whole, target * 1_000).expect("nothing was removed");
                prop_assert_eq!(restored(&after, &world.bucket, target * 1_000), Ok(expected), "to second {}", target);
            }
            let earlier = restored(&after, &world.bucket, floor * 1_000 - 1);
            prop_assert!(matches!(earlier, Err(PlanError::TooEarly { .. })), "{:?}", earlier);
        }
    }
}

#[test]
fn what_no_moment_needs_is_removed_and_the_last_objects_of_a_life_stay() {
    let mut world = world(100, &[vec![10, 20, 30, 40, 50, 60, 90], vec![70]]);
    let kept = trim(&mut world, 80_000, 3);
    assert_eq!(kept.checkpoints.into_iter().collect::<Vec<_>>(), [(ShardId(1), 5), (ShardId(2), 0)]);
    assert_eq!(kept.log.into_iter().collect::<Vec<_>>(), [(LifeId(1), 60 - ENDS_OBJECTS_READ), (LifeId(2), 70 - ENDS_OBJECTS_READ)]);
    let count = |part: &str| world.bucket.keys().iter().filter(|key| key.contains(part)).count() as u64;
    assert_eq!(count("/ckpt/"), 3, "two of the first shard, and the only one of the second");
    assert_eq!(count("/file/"), 5, "files 3, 4 and 5 of the first, 6 of its newest, and the one of the second");
    assert_eq!(count("/log/"), 200 - (60 - ENDS_OBJECTS_READ) - (70 - ENDS_OBJECTS_READ));
}

#[test]
fn what_a_backup_needs_stays() {
    let world = world(100, &[vec![10, 20, 30, 40], vec![10, 20, 30]]);
    let kept = review_with(&world, 90_000, BTreeMap::from([(ShardId(1), 1)]), 1);
    assert_eq!(kept.checkpoints.into_iter().collect::<Vec<_>>(), [(ShardId(1), 1), (ShardId(2), 2)]);
    assert_eq!(kept.log.get(&LifeId(1)), Some(&(20 - ENDS_OBJECTS_READ)));
}

#[test]
fn what_cannot_be_read_keeps_what_it_might_name() {
    let mut world = world(100, &[vec![10, 20, 70], vec![30]]);
    let damage = |name| world.bucket.tamper(&layout().key(name), |_| Some("no such thing".into()));
    damage(Name::Checkpoint(INCARNATION, ShardId(1), 1));
    damage(Name::Log(INCARNATION, LifeId(2), 20));
    let kept = review(&world, 50_000, 1);
    assert_eq!(kept.checkpoints.get(&ShardId(1)), Some(&0), "no later one is below the floor");
    assert_eq!(kept.log.get(&LifeId(2)), Some(&(20 - ENDS_OBJECTS_READ)));
    // Nor does a later review forget what an earlier one knew.
    trim(&mut world, 50_000, 1);
    world.bucket.tamper(&layout().key(Name::Checkpoint(INCARNATION, ShardId(2), 0)), |_| Some("no such thing".into()));
    assert_eq!(review(&world, 60_000, 1).checkpoints, kept.checkpoints);
}

#[test]
fn without_the_checkpoint_that_was_kept_nothing_is_restored_as_if_it_were_empty() {
    for change in [None, Some("no such thing")] {
        let mut world = world(100, &[vec![10, 40], vec![10]]);
        trim(&mut world, 60_000, 1);
        world.bucket.tamper(&layout().key(Name::Checkpoint(INCARNATION, ShardId(2), 0)), |_| change.map(Into::into));
        let planned = plan(&world.survey(PerMille::default(), 0), &Target::Latest, &Options::default(), &Heads::new());
        assert!(matches!(planned, Err(PlanError::Damaged { .. } | PlanError::Missing { .. })), "{planned:?}");
    }
}

#[test]
fn a_survey_without_the_newest_cluster_document_finds_what_was_kept() {
    let mut world = world(100, &[vec![10, 40, 70], vec![20, 50]]);
    trim(&mut world, 60_000, 1);
    let whole = restored(&world.survey(PerMille::default(), 0), &world.bucket, 90_000).expect("it can be restored");
    world.bucket.tamper(&layout().key(Name::Cluster(INCARNATION, 1)), |_| Some("no such thing".into()));
    assert_eq!(restored(&world.survey(PerMille::default(), 0), &world.bucket, 90_000), Ok(whole));
}

#[test]
fn a_sweep_without_the_right_to_delete_ends_and_says_why() {
    let world = world(60, &[vec![10, 20], vec![10, 20]]);
    let (kept, before) = (review(&world, 50_000, 1), world.bucket.keys());
    let mut sweep = Sweep::new(place(), layout(), INCARNATION, &kept);
    for now_ms in (0..10_000_000).step_by(100) {
        let mut calls = sweep.step(now_ms, TaskEvent::Tick);
        while let Some(Call { id, request, .. }) = calls.pop() {
            let answered = match request {
                Request::Delete { .. } => Err(ObjectError::new(ErrorClass::AccessDenied, "the key may not delete".to_owned())),
                request => world.bucket.answer(now_ms, request).result,
            };
            calls.extend(sweep.step(now_ms, TaskEvent::Answered { id, answered }));
        }
        if sweep.finished().is_some() {
            break;
        }
    }
    assert_eq!(sweep.finished(), Some(0));
    assert_eq!(sweep.failure().map(|error| error.class), Some(ErrorClass::AccessDenied));
    assert_eq!(world.bucket.keys(), before);
}

/// Sweeps a store that never fails; the key behind which each list of log objects began.
fn log_lists(world: &World, mut sweep: Sweep) -> Vec<Option<String>> {
    let (mut calls, mut starts) = (sweep.step(0, TaskEvent::Tick), Vec::new());
    while let Some(Call { id, request, .. }) = calls.pop() {
        match &request {
            Request::List { prefix, after } if prefix.contains("/log/") => starts.push(after.clone()),
            _ => {}
        }
        calls.extend(sweep.step(0, TaskEvent::Answered { id, answered: world.bucket.answer(0, request).result }));
    }
    assert!(sweep.finished().is_some());
    starts
}

#[test]
fn only_the_first_sweep_by_a_trim_reads_all_kept_checkpoints() {
    let requests = |checkpoints: u64, swept_ms: u64| {
        let world = world(1, &[Vec::from_iter(1..=checkpoints), Vec::new()]);
        let kept = Retention { floor_ms: 2_000, checkpoints: [(ShardId(1), 0)].into(), ..Retention::default() };
        let mut sweep = Sweep::new(place(), layout(), INCARNATION, &kept).after(&Retention { floor_ms: swept_ms, ..kept.clone() });
        let (mut calls, mut requests) = (sweep.step(0, TaskEvent::Tick), 0);
        while let Some(Call { id, request, .. }) = calls.pop() {
            requests += u64::from(!matches!(request, Request::List { .. }));
            calls.extend(sweep.step(0, TaskEvent::Answered { id, answered: world.bucket.answer(0, request).result }));
        }
        assert_eq!(sweep.finished(), Some(0));
        requests
    };
    assert_eq!(requests(100, 1_000), requests(10, 1_000) + 90);
    assert_eq!(requests(100, 2_000), requests(10, 2_000));
}

#[test]
fn a_sweep_starts_where_the_last_one_ended_or_a_backup_let_go() {
    let (world, life) = (world(60, &[Vec::new(), Vec::new()]), LifeId(1));
    let key = |seq| layout().key(Name::Log(INCARNATION, life, seq));
    let mut swept = Retention::default();
    for (first, held, start) in [(20, vec![(3, 4), (8, 9)], None), (30, vec![(3, 4), (8, 9)], Some(19)), (30, vec![(3, 4)], Some(7))] {
        let backups = vec![Backup { log: [(life, held.clone())].into(), ..Backup::default() }];
        let kept = Retention { log: [(life, first), (LifeId(2), 10)].into(), backups, ..Retention::default() };
        let starts = log_lists(&world, Sweep::new(place(), layout(), INCARNATION, &kept).after(&swept));
        // The log of the other life has not moved since the first sweep.
        assert_eq!(starts, if start.is_none() { vec![None, None] } else { vec![start.map(key)] });
        let left = (0..60).filter(|seq| world.bucket.peek(&key(*seq)).is_some());
        assert!(left.eq(held.into_iter().flat_map(|(first, last)| first..=last).chain(first..60)));
        swept = kept;
    }
}

#[test]
fn a_review_names_what_it_cannot_pass_yet() {
    let (checkpoint, log) = (Name::Checkpoint(INCARNATION, ShardId(1), 1), Name::Log(INCARNATION, LifeId(2), 25));
    for (name, bytes) in [(checkpoint, None), (checkpoint, Some("damaged")), (log, None), (log, Some("damaged"))] {
        let (world, key) = (world(100, &[vec![10, 20, 70], vec![45]]), layout().key(name));
        let whole = review(&world, 80_000, 1);
        world.bucket.tamper(&key, |_| bytes.map(Into::into));
        for (floor_ms, is_passed) in [(50_000, false), (80_000, true)] {
            let mut review =
                Review::new(Subject { place: place(), layout: layout(), document: newest(&world), floor_ms, pinned: BTreeMap::new() });
            let (kept, _) = run(world.bucket.fork(), 1, &mut review, Review::step, Review::finished);
            let obstacles = review.obstacles();
            assert_eq!((kept == whole, obstacles.is_empty()), (is_passed, is_passed), "{key}: {obstacles:?}");
            assert!(obstacles.iter().all(|sentence| sentence.starts_with(&key)), "{obstacles:?}");
        }
    }
}

#[test]
fn a_sweep_names_the_backup_whose_checkpoint_it_cannot_read() {
    let (world, shard) = (world(1, &[(1..=9).collect(), Vec::new()]), ShardId(1));
    world.put(Name::Checkpoint(INCARNATION, shard, 1), "damaged".into());
    let backup = |number| Backup { name: format!("at-{number}"), checkpoints: [(shard, number)].into(), ..Backup::default() };
    let kept = Retention { checkpoints: [(shard, 8)].into(), backups: vec![backup(1), backup(4)], ..Retention::default() };
    let mut sweep = Sweep::new(place(), layout(), INCARNATION, &kept);
    let (removed, _) = run(world.bucket.fork(), 1, &mut sweep, Sweep::step, Sweep::finished);
    assert_eq!(removed, 4, "documents 5 to 7, and file 5");
    assert!(matches!(&sweep.obstacles()[..], [only] if only.ends_with("delete the backup at-1")), "{:?}", sweep.obstacles());
}

#[test]
fn a_lost_log_object_that_is_passed_stays_in_the_backups_that_may_need_it() {
    let (world, life) = (world(100, &[vec![10, 20, 40, 90], vec![90]]), LifeId(1));
    world.bucket.tamper(&layout().key(Name::Log(INCARNATION, life, 24)), |_| None);
    let backup =
        |(number, time_ms)| Backup { time_ms, recorded_ms: time_ms, checkpoints: [(ShardId(1), number)].into(), ..Backup::default() };
    let retention = Some(Retention { backups: [(0, 12_000), (1, 25_000), (2, 42_000)].map(backup).into(), ..Retention::default() });
    world.put(Name::Cluster(INCARNATION, 0), ClusterDocument { retention, ..newest(&world) }.encode());
    let held: Vec<_> = review(&world, 95_000, 1).backups.iter().map(|backup| backup.log[&life].clone()).collect();
    assert_eq!(held, [[(10, 11)], [(20, 25)], [(40, 41)]]);
}

/// Loses an object of the first shard near a backup of second 25, and trims to each floor.
fn check_loss_near_backup(world: World, lost: u64, floors_ms: &[u64], is_spared: bool) {
    world.bucket.tamper(&layout().key(Name::Log(INCARNATION, LifeId(1), lost)), |_| None);
    check_trims_change_no_plan(world, lost, floors_ms, is_spared);
}

fn check_trims_change_no_plan(mut world: World, lost: u64, floors_ms: &[u64], is_spared: bool) {
    let checkpoints = [(ShardId(1), 0), (ShardId(2), 0)].into();
    let backup = Backup { name: "nightly".into(), time_ms: 25_000, recorded_ms: 35_000, checkpoints, ..Backup::default() };
    let retention = Some(Retention { backups: vec![backup], ..Retention::default() });
    world.put(Name::Cluster(INCARNATION, 0), ClusterDocument { retention, ..newest(&world) }.encode());
    let origins = |world: &World| world.plan(Target::Named("nightly".into()), Options::default()).0.map(|plan| plan.origins());
    let before = origins(&world);
    assert_eq!(before.is_ok(), is_spared, "without object {lost}");
    for floor_ms in floors_ms {
        trim(&mut world, *floor_ms, 1);
        assert_eq!(origins(&world), before, "without object {lost}, at floor {floor_ms}");
    }
}

#[test]
fn a_backup_that_a_lost_log_object_has_spared_outlasts_the_cleanup() {
    for (lost, is_spared) in [(23, false), (25, false), (26, true), (30, true)] {
        for floors_ms in [&[95_000][..], &[46_000, 95_000]] {
            check_loss_near_backup(world(100, &[vec![20, 45, 90], vec![20, 45, 90]]), lost, floors_ms, is_spared);
        }
    }
}

#[test]
fn a_spared_backup_outlasts_the_cleanup_though_a_shard_was_idle_until_it_was_recorded() {
    let world = world(100, &[vec![20, 90], vec![20, 90]]);
    for index in 26..40 {
        world.put_log(1, 2, index - 1, &[(2, 0, vec![entry(index, 39_000 + index, "late")])]);
    }
    check_loss_near_backup(world, 30, &[95_000], true);
}

#[test]
fn a_spared_backup_outlasts_cleanups_that_pass_its_loss_and_its_next_entry_apart() {
    for checkpoints in [[vec![20, 90], vec![20, 60, 90]], [vec![20, 60, 90], vec![20, 40, 90]]] {
        let world = world(100, &checkpoints);
        (26..40).for_each(|index| world.put_log(1, 2, index - 1, &[(2, 0, vec![entry(index, 39_000 + index, "late")])]));
        check_loss_near_backup(world, 30, &[65_000, 95_000], true);
    }
}

#[test]
fn a_spared_backup_outlasts_the_cleanup_though_a_shard_was_idle_for_over_a_minute() {
    let world = world(200, &[vec![20, 190], vec![20, 190]]);
    (26..100).for_each(|index| world.put_log(1, 2, index - 1, &[(2, 0, vec![entry(index, 99_000 + index, "late")])]));
    check_loss_near_backup(world, 30, &[195_000], true);
}

#[test]
fn a_spared_backup_outlasts_the_cleanup_if_its_idle_shard_has_a_checkpoint_after_the_loss() {
    for lost in [4, 24 - ENDS_OBJECTS_READ] {
        let world = world(100, &[vec![25], vec![2, 90]]);
        for seq in 25..100 {
            world.bucket.tamper(&layout().key(Name::Log(INCARNATION, LifeId(1), seq)), |_| None);
        }
        check_loss_near_backup(world, lost, &[95_000], true);
    }
}

#[test]
fn a_backup_whose_last_write_has_a_stand_in_is_refused_after_the_cleanup_too() {
    for (lost, is_spared) in [(24, false), (30, true)] {
        let world = world(100, &[vec![20, 90], vec![20, 90]]);
        world.put_log_made(1, lost, (lost + 1) * 1_000, &[]);
        check_trims_change_no_plan(world, lost, &[95_000], is_spared);
    }
}

#[test]
fn the_log_of_an_unnamed_child_stays_only_until_a_later_split_is_published() {
    let world = world(40, &[vec![30], vec![30]]);
    let unnamed = ShardId::derive(INCARNATION.0, 0, 2);
    world.put_log(1, 1, 9, &[(1, 0, entries(10, 10)), (unnamed.0, 0, entries(10, 10))]);
    let first_kept = |split_second: u64| {
        let mut document = newest(&world);
        (document.shards[1].start, document.shards[1].split_from) =
            (cut(0, split_second), Some(SplitFrom { shard: ShardId(3), is_finished: true }));
        let mut review = Review::new(Subject { place: place(), layout: layout(), document, floor_ms: 35_000, pinned: BTreeMap::new() });
        run(world.bucket.fork(), 0, &mut review, Review::step, Review::finished).0.log.get(&LifeId(1)).copied().unwrap_or(0)
    };
    assert!(first_kept(5) <= 9, "its own split may yet be published");
    assert!(first_kept(20) > 9);
}

//! Tombstones in place of old cluster documents, and what each reader makes of them.

use super::{Archive, DAY, OBJECTS};
use crate::{
    TaskEvent,
    format::{
        documents::{Backup, ClusterDocument, Document, Retention},
        layout::Name,
    },
    limits::ENDS_OBJECTS_READ,
    restore::Target,
    retention::Sweep,
    store::{ErrorClass, FaultyObjects, MemoryObjects, PerMille, Request, SimulatedObjects},
    testing::{INCARNATION, at, cut, entries, layout, place},
    verify::{Depth, Report, RowDecoder, Verifier},
    write::{
        audit::{Subject, Verdict},
        publish::{Operation, Outcome},
    },
};
use std::sync::Arc;
use strata_base::{FeatureLevel, ShardId};

mod lives;

const DECODER: RowDecoder = RowDecoder { hlc_of: |_| None, of_entry: |_| Vec::new(), of_frame: |_| None };

fn key(number: u64) -> String {
    layout().key(Name::Cluster(INCARNATION, number))
}

fn upgraded(days: u64) -> Archive {
    let mut archive = Archive::of_days(days);
    archive.newest.raise_level(FeatureLevel::DOCUMENT_TOMBSTONES);
    archive.publish();
    archive
}

/// A sweep of only cluster documents, after a sweep with this first document.
fn sweep_after(archive: &Archive, first_document: Option<u64>) -> Sweep {
    let sweep = Sweep::new(place(), layout(), INCARNATION, &Retention::default()).with_documents(&archive.newest);
    sweep.after(&Retention { first_document, ..Retention::default() })
}

/// Runs such a sweep. Returns the number of requests.
fn free(archive: &Archive, first_document: Option<u64>) -> usize {
    let mut sweep = sweep_after(archive, first_document);
    archive.serve(sweep.step(0, TaskEvent::Tick), |id, answered| sweep.step(0, TaskEvent::Answered { id, answered }))
}

/// Runs a sweep against a store that denies access from the request `denied_from` on. Returns why the sweep was given up, if it was.
fn run_failing(mut sweep: Sweep, store: &FaultyObjects<MemoryObjects>, denied_from: Option<u64>) -> Option<ErrorClass> {
    let mut requests = 0;
    for now_ms in (0..100_000_000).step_by(1_000) {
        let mut calls = sweep.step(now_ms, TaskEvent::Tick);
        while let Some(call) = calls.pop() {
            store.set_outage(denied_from.is_some_and(|from| from <= requests).then_some(ErrorClass::AccessDenied));
            requests += 1;
            calls.extend(sweep.step(now_ms, TaskEvent::Answered { id: call.id, answered: store.answer(now_ms, call.request).result }));
        }
        if sweep.finished().is_some() {
            return sweep.failure().map(|error| error.class);
        }
    }
    panic!("a sweep ends: {:?}", sweep.problem())
}

/// The numbers of the tombstones in a copy of the bucket. All other documents must be unchanged.
fn tombstones(archive: &Archive, copy: &MemoryObjects) -> Vec<u64> {
    let changed =
        Vec::from_iter((0..=archive.newest.number).filter(|number| copy.peek(&key(*number)) != archive.world.bucket.peek(&key(*number))));
    assert!(changed.iter().all(|number| copy.peek(&key(*number)).as_deref() == Some(ClusterDocument::TOMBSTONE)));
    changed
}

fn whole(archive: &Archive) -> Vec<ClusterDocument> {
    let all = (0..=archive.newest.number).map(|number| archive.world.bucket.peek(&key(number)).expect("every key stays"));
    all.filter_map(|bytes| ClusterDocument::decode(&bytes).ok()).collect()
}

/// Verifies, and runs `meanwhile` after so many answers.
fn verify(archive: &Archive, answers: u64, meanwhile: impl Fn()) -> Report {
    let mut verifier = Verifier::new(place(), layout(), Depth::Sizes, DECODER);
    archive.serve(verifier.step(0, TaskEvent::Tick), |id, answered| {
        if verifier.progress() == answers {
            meanwhile();
        }
        verifier.step(0, TaskEvent::Answered { id, answered })
    });
    verifier.finished().expect("all is answered")
}

#[test]
fn as_many_documents_stay_after_months_as_after_days_and_plans_cost_the_same() {
    let [days, months] = [8, 120].map(|days| {
        let archive = upgraded(days);
        let requests = archive.check();
        free(&archive, None);
        assert_eq!(archive.check(), requests);
        assert_eq!(free(&archive, Some(archive.newest.first_document())), 2, "the next sweep takes a probe and a list");
        whole(&archive).len()
    });
    assert_eq!(days, months);
}

#[test]
fn documents_are_freed_only_from_their_level_on_and_then_from_the_start() {
    let mut archive = Archive::of_days(8);
    archive.newest.raise_level(FeatureLevel(8));
    assert_eq!(free(&archive, None), 0);
    archive.newest.raise_level(FeatureLevel::DOCUMENT_TOMBSTONES);
    free(&archive, Some(archive.newest.first_document()));
    let left = whole(&archive);
    assert_eq!([left[0].number, left[1].number], [0, archive.newest.first_document() - ClusterDocument::SPARED]);
}

#[test]
fn a_failing_store_gets_the_same_tombstones() {
    let archive = upgraded(8);
    let faults =
        PerMille { internal: 100, throttled: 100, timeout_without_effect: 100, timeout_with_effect: 100, late: 100, ..PerMille::default() };
    for seed in 0..20 {
        // The list of the first sweep ends early, which the second one must notice.
        let store = FaultyObjects::new(archive.world.bucket.fork(), PerMille { lagging: 500, ..faults }, seed);
        assert_eq!(run_failing(sweep_after(&archive, None), &store, None), None);
        store.set_faults(faults);
        assert_eq!(run_failing(sweep_after(&archive, Some(archive.newest.first_document())), &store, None), None);
        // Late writes land before this request.
        let _answer = store.answer(u64::MAX, Request::Head { key: key(0) });
        assert!(store.injected() > 0);
        assert_eq!(tombstones(&archive, store.inner()), Vec::from_iter(archive.newest.obsolete_documents()), "seed {seed}");
    }
}

#[test]
fn a_sweep_reports_denied_tombstones_and_the_next_one_writes_them() {
    let archive = upgraded(8);
    let obsolete = Vec::from_iter(archive.newest.obsolete_documents());
    let store = FaultyObjects::new(archive.world.bucket.fork(), PerMille::default(), 0);
    assert_eq!(run_failing(sweep_after(&archive, None), &store, Some(10)), Some(ErrorClass::AccessDenied));
    assert!((1..obsolete.len()).contains(&tombstones(&archive, store.inner()).len()));
    assert_eq!(run_failing(sweep_after(&archive, None), &store, None), None);
    assert_eq!(tombstones(&archive, store.inner()), obsolete);
}

/// Records a backup of all entries but the last, and restarts. Returns the last index of the backup.
fn back_up_and_restart(archive: &mut Archive) -> u64 {
    let (last, checkpoints) = (archive.index - 1, [(ShardId(1), archive.index / OBJECTS - 2)].into());
    let backup = Backup { name: "night".to_owned(), time_ms: last * 1_000, recorded_ms: last * 1_000, checkpoints, ..Backup::default() };
    archive.newest.retention.get_or_insert_default().record(&backup).expect("all that it needs is kept");
    archive.publish();
    archive.restart();
    last
}

fn trim_and_sweep(archive: &mut Archive) {
    archive.run(1);
    let kept = archive.newest.retention.as_ref().expect("it was trimmed");
    let mut sweep = Sweep::new(place(), layout(), INCARNATION, kept).with_documents(&archive.newest);
    archive.serve(sweep.step(0, TaskEvent::Tick), |id, answered| sweep.step(0, TaskEvent::Answered { id, answered }));
}

/// Plans the backup by name, as the operator does, and by its cuts, as nodes and clones do.
#[track_caller]
fn check_backup(archive: &Archive, last: u64) {
    let plan = archive.plan(Target::Named("night".to_owned())).0.expect("it is kept");
    assert_eq!((plan.shards[0].cut, plan.shards[0].gap), (cut(0, last), None));
    assert_eq!(archive.plan(plan.cuts()).0.map(|again| again.origins()), Ok(plan.origins()));
}

#[test]
fn documents_are_freed_while_a_backup_needs_the_last_log_objects_of_an_ended_process() {
    let mut archive = upgraded(2);
    let log_prefix = layout().log_prefix(INCARNATION, archive.newest.lives[0].life);
    let last = back_up_and_restart(&mut archive);
    let restarted_in = archive.newest.number;
    check_backup(&archive, last);
    for _ in 0..8 * DAY {
        trim_and_sweep(&mut archive);
        check_backup(&archive, last);
    }
    assert!(archive.newest.obsolete_documents().contains(&restarted_in));
    let report = verify(&archive, 0, || {});
    assert!(report.is_sound() && report.backups.len() == 1, "{report:?}");

    archive.newest.retention.get_or_insert_default().backups.clear();
    trim_and_sweep(&mut archive);
    assert!(!archive.world.bucket.keys().iter().any(|key| key.starts_with(&log_prefix)));
}

#[test]
fn one_trim_frees_the_documents_that_an_older_build_kept_for_a_backup() {
    let mut archive = upgraded(2);
    let (life, objects) = (archive.newest.lives[0].life, archive.seq);
    let last = back_up_and_restart(&mut archive);
    let restarted_in = archive.newest.number;
    archive.run(8 * DAY);
    // Such a build lets the life count, and leaves its last objects out of the record.
    let kept = archive.newest.retention.get_or_insert_default();
    kept.first_document = Some(restarted_in - 1);
    kept.log.insert(life, objects - ENDS_OBJECTS_READ);
    kept.backups[0].log = [(life, vec![(objects - OBJECTS, objects - ENDS_OBJECTS_READ - 1)])].into();
    archive.publish();
    check_backup(&archive, last);

    trim_and_sweep(&mut archive);
    assert!(archive.newest.obsolete_documents().contains(&restarted_in));
    check_backup(&archive, last);
}

#[test]
fn the_documents_of_ended_tables_stay() {
    let mut archive = upgraded(8);
    archive.newest.settings.insert("endedTables".to_owned(), serde_json::json!({ "document": 5, "untilMs": 1 }));
    free(&archive, None);
    let left = whole(&archive);
    assert!(left[5].number == 5 && left[6].number > 6);
}

#[test]
fn tombstones_fence_volumes_of_every_age() {
    let archive = upgraded(8);
    let documents = whole(&archive);
    free(&archive, None);
    for agreed in documents.into_iter().filter(|document| document.number < archive.newest.number).map(Arc::new) {
        let subject = Subject { at: at(1), agreed: agreed.clone(), is_published: true, last_object: None, ends: None, abandoned: None };
        let mut audit = Operation::audit(subject);
        archive.serve(audit.step(0, TaskEvent::Tick), |id, answered| audit.step(0, TaskEvent::Answered { id, answered }));
        assert_eq!(audit.finished(), Some(&Outcome::Audited(agreed, Box::new(Verdict::Superseded))));
    }
}

#[test]
fn a_verification_accepts_only_the_tombstones_of_obsolete_documents() {
    let archive = upgraded(8);
    let before = verify(&archive, 0, || {});
    free(&archive, None);
    let after = verify(&archive, 0, || {});
    assert!(after.damaged.is_empty() && after.missing.is_empty(), "{after:?}");
    assert_eq!(after.unreferenced, before.unreferenced);

    let needed = archive.newest.first_document();
    archive.replace(Name::Cluster(INCARNATION, 5), None);
    archive.world.put(Name::Cluster(INCARNATION, needed), ClusterDocument::TOMBSTONE.into());
    assert_eq!(Vec::from_iter(verify(&archive, 0, || {}).damaged.into_keys()), [key(5), key(needed)]);
    archive.check();
}

#[test]
fn tombstones_add_no_requests_to_a_verification() {
    let archive = upgraded(8);
    let requests = || {
        let mut verifier = Verifier::new(place(), layout(), Depth::Sizes, DECODER);
        archive.serve(verifier.step(0, TaskEvent::Tick), |id, answered| verifier.step(0, TaskEvent::Answered { id, answered }))
    };
    let before = requests();
    free(&archive, None);
    assert_eq!(requests(), before);
}

#[test]
fn a_verification_accepts_documents_that_are_freed_while_it_runs() {
    let mut archive = upgraded(8);
    let known = archive.newest.number;
    archive.run(DAY);
    let later = Vec::from_iter(whole(&archive).into_iter().filter(|document| document.number > known));
    later.iter().for_each(|document| archive.replace(Name::Cluster(INCARNATION, document.number), None));
    let report = verify(&archive, 40, || {
        later.iter().for_each(|document| archive.world.put(Name::Cluster(INCARNATION, document.number), document.encode()));
        free(&archive, None);
    });
    assert!(report.damaged.is_empty() && whole(&archive)[1].number > 1, "{report:?}");
}

#[test]
fn a_backup_is_known_to_precede_a_process_that_began_behind_the_tombstones() {
    let mut archive = upgraded(8);
    let (last, time_ms) = (archive.index, archive.index * 1_000);
    let backup = Backup { name: "night".to_owned(), time_ms, checkpoints: [(ShardId(1), 8 * DAY - 1)].into(), ..Backup::default() };
    archive.newest.retention.get_or_insert_default().record(&backup).expect("all that it needs is kept");
    archive.publish();
    archive.restart();
    let life = archive.newest.lives[0].life;
    archive.replace(Name::Log(INCARNATION, life, 0), Some("damaged"));
    archive.world.put_log(1, life.0, 1, &[(1, 0, entries(last + 1, last + 1))]);
    free(&archive, None);
    let survey = archive.world.survey(PerMille::default(), 0);
    assert_eq!(survey.incarnations[&at(1)].unharmed_until_ms.get(&life), Some(&time_ms));
}

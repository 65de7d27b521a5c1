use super::*;
use crate::host::archive::catalog_document::follow;
use strata_archive::{
    Place,
    format::{
        documents::{Backup, Document},
        layout::{Layout, ObjectId},
    },
    store::{Request, Response},
};
use strata_node_api::{Table, TableShard, TableState};

fn archive() -> (ParentReference, ClusterDocument) {
    let document = ClusterDocument::decode(include_bytes!("../../../../archive/testdata/format/v1/cluster.json")).expect("it opens");
    let path = Layout::new("shop/orders").expect("it is a path");
    (ParentReference { place: Place::default(), path, incarnation: document.incarnation }, document)
}

#[test]
fn a_backup_that_is_recorded_again_does_not_name_its_deleted_record() {
    let with = |backup| Retention { floor_ms: 5, backups: vec![backup], ..Retention::default() };
    let moved = with(Backup { time_ms: 7, object: Some(ObjectId(1)), ..Backup::default() });
    let again = with(Backup { time_ms: 7, checkpoints: [(ShardId(1), 0)].into(), ..Backup::default() });
    let mut retaining = Retaining { found: Some(moved.clone()), reviewed_ms: 5, ..Retaining::default() };
    let (at, mut document) = archive();
    document.retention = Some(Retention { backups: Vec::new(), ..moved });
    assert!(matches!(retaining.begin(at, &document, false, 0), Some(Work::Sweep(..))));
    assert_eq!(retaining.next(Some(&again)).as_ref(), Some(&again));
}

#[test]
fn a_shard_that_serves_is_never_gone() {
    let default_shards = vec![TableShard::serving(ShardId(1), strata_base::SlotRange::ALL)];
    let mut found = Retention { gone: [ShardId(1), ShardId(2)].into(), ..Retention::default() };
    spare_serving(&mut found, &Catalog { default_shards, ..Catalog::default() });
    assert_eq!(found.gone, BTreeSet::from([ShardId(2)]));
}

#[test]
fn only_a_review_for_a_later_floor_tells_the_obstacles() {
    let mut retaining = Retaining { reviewed_ms: 5, ..Retaining::default() };
    for (floor_ms, count, reported) in [(5, 0, None), (6, 1, Some(1)), (5, 0, Some(1)), (6, 0, Some(0))] {
        retaining.finish_review(Retention { floor_ms, ..Retention::default() }, vec!["damaged".to_owned(); count]);
        assert_eq!(retaining.obstacles(0).as_ref().map(Vec::len), reported);
    }
}

#[test]
fn a_leader_decides_only_with_the_backups_of_the_index_and_stores_none_of_them() {
    let index = include_bytes!("../../../../archive/testdata/format/v1/backup_index.json");
    let stored =
        ClusterDocument::decode(include_bytes!("../../../../archive/testdata/format/v1/cluster_backup_index.json")).expect("it opens");
    let (mut retaining, (at, _)) = (Retaining::default(), archive());
    retaining.note_published(Arc::new(stored.clone()));
    assert!(retaining.published.is_none() && retaining.next_stored(stored.retention.as_ref()) == stored.retention);

    let Some(Work::Index(mut read)) = retaining.read_or_begin(at.clone(), &stored, false, 0) else { panic!("the index comes first") };
    let call = read.step(0, TaskEvent::Tick).pop().expect("it asks for the index");
    let answered = Ok(Response::Bytes { bytes: index.to_vec().into(), size: index.len() as u64 });
    assert!(read.step(0, TaskEvent::Answered { id: call.id, answered }).is_empty());
    retaining.note_published(Arc::new(read.finished().expect("it is read")));
    assert!(retaining.recorded().len() == 2 && retaining.horizon.backups_ms.contains(&200));
    assert_eq!(retaining.next_stored(stored.retention.as_ref()), stored.retention);
    assert!(matches!(retaining.read_or_begin(at, &stored, false, 0), Some(Work::Sweep(_, kept)) if kept.backups.len() == 2));
}

/// A leader whose review is due, under a document with an index. Returns the stored document that follows.
fn with_index() -> (Retaining, ClusterDocument) {
    let index = include_bytes!("../../../../archive/testdata/format/v1/backup_index.json");
    let stored =
        ClusterDocument::decode(include_bytes!("../../../../archive/testdata/format/v1/cluster_backup_index.json")).expect("it opens");
    let mut read = IndexRead::new(archive().0, stored.clone());
    let call = read.step(0, TaskEvent::Tick).pop().expect("it asks for the index");
    let answered = Ok(Response::Bytes { bytes: index.to_vec().into(), size: index.len() as u64 });
    read.step(0, TaskEvent::Answered { id: call.id, answered });
    let retaining = Retaining { wanted_ms: 20_000, published: read.finished().map(Arc::new), ..Retaining::default() };
    (retaining, ClusterDocument { number: 1, ..stored })
}

fn retention_of(document: &mut ClusterDocument) -> &mut Retention {
    document.retention.as_mut().expect("it has one")
}

#[test]
fn work_outlasts_a_document_only_under_the_same_floor_tables_and_shards() {
    #[track_caller]
    fn check(goes_on: bool, change: fn(&mut ClusterDocument)) {
        for is_swept in [false, true] {
            let (mut retaining, mut next) = with_index();
            let known = retaining.published.clone().expect("it is read");
            retaining.swept = known.retention.clone().filter(|_| is_swept);
            retaining.work = Some((1, retaining.begin(archive().0, &known, false, 0).expect("work is due")));
            change(&mut next);
            retaining.note_published(Arc::new(next));
            assert_eq!(retaining.work.is_some(), goes_on);
            assert_eq!(retaining.published.is_some_and(|published| published.number == 1), goes_on);
        }
    }
    check(true, |next| retention_of(next).backups.push(Backup { time_ms: 30_000, ..Backup::default() }));
    check(true, |next| retention_of(next).backups.clear());
    check(true, |next| next.lives.clear());
    check(true, |next| next.shards[0].members.clear());
    check(false, |next| retention_of(next).floor_ms += 1);
    check(false, |next| next.shards[0].forks.clear());
    check(false, |next| next.shards.extend_from_within(..));
    check(false, |next| next.tables[0].lifetime.until_ms = Some(1));
}

#[test]
fn a_due_review_waits_for_another_sweep_only_after_the_release_of_an_old_backup() {
    let (mut retaining, _) = with_index();
    let mut document = retaining.published.as_deref().cloned().expect("it is read");
    retaining.swept.clone_from(&document.retention);
    retention_of(&mut document).backups.push(Backup { time_ms: 30_000, ..Backup::default() });
    assert!(matches!(retaining.begin(archive().0, &document, false, 0), Some(Work::Review(_))));
    retention_of(&mut document).backups.remove(0);
    assert!(matches!(retaining.begin(archive().0, &document, false, 0), Some(Work::Sweep(..))));
}

#[test]
fn a_review_that_has_passed_a_later_pin_is_void() {
    for (pin, counts) in [(2, false), (3, true)] {
        let mut retaining = Retaining { pinned: [(ShardId(7), pin)].into(), reviewed: Some(archive().1), ..Retaining::default() };
        retaining.finish_review(Retention { floor_ms: 5, checkpoints: [(ShardId(7), 3)].into(), ..Retention::default() }, Vec::new());
        assert_eq!(retaining.next(None).is_some(), counts);
    }
}

#[test]
fn a_review_that_never_ends_does_not_keep_backups_from_being_recorded() {
    let (at, mut document) = archive();
    document.raise_level(strata_base::FeatureLevel::BACKUP_OBJECTS);
    document.retention = None;
    let mut retaining = Retaining { wanted_ms: 5, published: Some(Arc::new(document.clone())), ..Retaining::default() };
    retaining.work = Some((1, retaining.begin(at, &document, false, 0).expect("a review is due")));
    while retaining.work.is_some() {
        document.number += 1;
        let checkpoints = (0..512).map(|shard| (ShardId(shard), 0)).collect();
        let backup = Backup { time_ms: 5 + document.number, checkpoints, ..Backup::default() };
        assert!(document.retention.get_or_insert_default().record(&backup).is_ok());
        retaining.note_published(Arc::new(document.clone()));
    }
    assert_eq!(document.backups().len(), 19, "the review goes on while there is room");
}

#[test]
fn no_sweep_deletes_a_record_that_the_result_of_a_review_names() {
    let released = Backup { time_ms: 7, object: Some(ObjectId(1)), ..Backup::default() };
    let found = Retention { floor_ms: 6, backups: vec![released], ..Retention::default() };
    let mut retaining = Retaining { found: Some(found), reviewed_ms: 5, ..Retaining::default() };
    let (at, mut document) = archive();
    document.retention = Some(Retention { floor_ms: 5, ..Retention::default() });
    assert!(retaining.begin(at.clone(), &document, false, 0).is_none());
    document.retention = retaining.next(document.retention.as_ref());
    assert!(matches!(retaining.begin(at, &document, false, 0), Some(Work::Sweep(..))));
}

#[test]
fn work_outlasts_each_step_of_a_load() {
    for is_swept in [false, true] {
        let (mut retaining, mut next) = with_index();
        let known = retaining.published.clone().expect("it is read");
        retaining.swept = known.retention.clone().filter(|_| is_swept);
        retaining.work = Some((1, retaining.begin(archive().0, &known, false, 0).expect("work is due")));
        let mut outlasts = |tables: &[(u8, TableState)]| {
            let table = |&(id, state): &(u8, TableState)| {
                let shards = vec![TableShard::serving(ShardId(id.into()), strata_base::SlotRange::ALL)];
                Table { id: strata_base::TableId(id.into()), name: "features".into(), state, shards, load: None }
            };
            follow(&mut next, &Catalog { tables: tables.iter().map(table).collect(), ..Catalog::default() }, 30_000);
            next.number += 1;
            retaining.note_published(Arc::new(next.clone()));
            retaining.work.is_some()
        };
        assert!(outlasts(&[(2, TableState::Staged)]));
        assert!(outlasts(&[(2, TableState::Serving)]));
        assert!(outlasts(&[(2, TableState::Serving), (3, TableState::Staged)]));
        assert!(outlasts(&[(2, TableState::Closing), (3, TableState::Serving)]));
        assert!(!outlasts(&[(1, TableState::Serving)]), "a review takes a skipped id for an ended table");
    }
}

#[test]
fn a_due_review_waits_for_one_sweep_although_a_backup_expires_during_each() {
    let (mut retaining, _) = with_index();
    let mut document = retaining.published.as_deref().cloned().expect("it is read");
    retaining.swept.clone_from(&document.retention);
    retention_of(&mut document).backups.remove(0);
    assert!(matches!(retaining.begin(archive().0, &document, false, 0), Some(Work::Sweep(..))));
    let Some(Work::Sweep(_, kept)) = retaining.begin(archive().0, &document, false, 0) else { panic!("a discarded sweep does not count") };
    let record = retention_of(&mut document).backups.remove(0).object.expect("it has a record").to_string();
    retaining.swept = Some(kept);

    let Some(Work::Review(mut review)) = retaining.begin(archive().0, &document, false, 0) else { panic!("the review has its turn") };
    let call = review.step(0, TaskEvent::Tick).pop().expect("it reads records first");
    assert!(matches!(call.request, Request::Get { key, .. } if key.contains(&record)), "a record that it did not keep would pin all log");
}

use super::*;
use strata_archive::{
    Place,
    format::{
        documents::{Backup, Document},
        layout::{Layout, ObjectId},
    },
    store::Response,
};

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
    let default_shards = vec![strata_node_api::TableShard::serving(ShardId(1), strata_base::SlotRange::ALL)];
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

use super::*;
use std::cell::Cell;
use strata_archive::{
    Place,
    format::{
        documents::{OwnedIncarnation, ParentReference},
        layout::{LifeId, ObjectId},
    },
    store::{MemoryObjects, SimulatedObjects},
};

const PATH: &str = "shop/orders";
const ID: IncarnationId = IncarnationId(1);

fn layout(path: &str) -> Layout {
    Layout::new(path).expect("a path")
}

fn put(bucket: &MemoryObjects, path: &str, name: Name, bytes: impl Into<Bytes>) {
    bucket.tamper(&layout(path).key(name), |_| Some(bytes.into()));
}

/// Adds a cluster with more than a page of objects.
fn with_cluster(bucket: MemoryObjects, path: &str, parent: Option<&str>) -> MemoryObjects {
    let parent = parent.map(|parent| ParentReference { place: Place::default(), path: layout(parent), incarnation: ID });
    let (cluster, namespace_uid, kv_cluster_uid) = Default::default();
    let incarnations = vec![OwnedIncarnation { id: ID, parent, retired: false }];
    put(&bucket, path, Name::Owner, Owner { cluster, namespace_uid, kv_cluster_uid, incarnation: ID, incarnations }.encode());
    let log = (0..1_100).map(|seq| Name::Log(ID, LifeId(1), seq));
    log.chain([Name::Beat(ID), Name::Cluster(ID, 0)]).for_each(|name| put(&bucket, path, name, "1"));
    bucket
}

/// The last line of a removal through a store that fails after `deletes` DELETEs.
async fn check(bucket: &MemoryObjects, options: Options, deletes: usize, meanwhile: impl FnOnce()) -> String {
    let sent = Cell::new(0);
    let ask = async |request| {
        sent.set(sent.get() + usize::from(matches!(request, Request::Delete { .. })));
        if sent.get() > deletes { Err(ObjectError::new(ErrorClass::AccessDenied, "no more")) } else { bucket.answer(0, request).result }
    };
    let removal = Removal { layout: layout(PATH), options: &options, ask, tell: |_| {} };
    removal.run(async { meanwhile() }).await.unwrap_or_else(|why| why.to_string())
}

fn delete() -> Options {
    Options { delete: true, ..Options::default() }
}

#[tokio::test]
async fn a_removal_resumes_and_leaves_all_that_is_not_its_own() {
    let others = with_cluster(with_cluster(MemoryObjects::default(), "shop/orders/nested", None), "shop/orders-2", None);
    others.tamper(&format!("{PATH}/{ID}/notes.txt"), |_| Some("mine".into()));
    for deletes in [1, 500, 1_104] {
        let bucket = with_cluster(others.fork(), PATH, None);
        put(&bucket, PATH, Name::Backup(ID, ObjectId(1)), "1");
        bucket.answer(0, Request::BeginUpload { key: layout(PATH).key(Name::Cluster(ID, 1)) }).result.expect("memory takes it");
        assert!(check(&bucket, delete(), deletes, || {}).await.starts_with("the bucket failed"));
        let has = |name| bucket.peek(&layout(PATH).key(name)).is_some();
        assert!(has(Name::Owner) && !has(Name::Cluster(ID, 0)), "what is left can be neither restored nor reused");
        assert!(check(&bucket, delete(), usize::MAX, || {}).await.starts_with("removed shop/orders"));
        assert_eq!(bucket.keys(), others.keys());
        let uploads = bucket.answer(0, Request::ListUploads { prefix: String::new(), after: None }).result;
        assert_eq!(uploads, Ok(Response::Uploads { uploads: Vec::new(), next: None }));
    }
    assert_eq!(check(&others, delete(), 0, || {}).await, "there is no archive at shop/orders");
}

#[tokio::test]
async fn a_path_that_is_written_to_is_refused() {
    for name in [Name::Beat(ID), Name::Owner, Name::Log(IncarnationId(2), LifeId(1), 0)] {
        let bucket = with_cluster(MemoryObjects::default(), PATH, None);
        let line = check(&bucket, delete(), 0, || put(&bucket, PATH, name, "2")).await;
        assert!(line.starts_with("shop/orders is still being written to"), "{name:?}: {line}");
    }
}

#[tokio::test]
async fn a_clone_must_be_named_and_a_dry_run_deletes_nothing() {
    let bucket = with_cluster(with_cluster(MemoryObjects::default(), PATH, None), "staging/orders", Some(PATH));
    assert!(check(&bucket, delete(), 0, || {}).await.starts_with("staging/orders was restored from this path"));
    put(&bucket, "staging/orders", Name::Owner, "damaged");
    assert!(check(&bucket, delete(), 0, || {}).await.starts_with("staging/orders/OWNER cannot be decoded"));
    let options = Options { ignore_clone: vec!["staging/orders".to_owned()], ..Options::default() };
    assert!(check(&bucket, options, 0, || {}).await.starts_with("would remove shop/orders: objects=1103 "));
}

//! The tail of a split's child that no cluster document names.

use super::{TailReader, TailRequest};
use crate::{
    Cut, Place,
    format::{
        documents::{CheckpointDocument, ClusterDocument, Document, Owner, ParentReference, ShardDocument, SplitFrom},
        layout::{Layout, Name},
    },
    store::{MemoryObjects, SimulatedObjects},
    write::log::Position,
};
use strata_base::{Hlc, ShardId};

#[test]
fn the_archive_of_an_unpublished_child_has_an_end() {
    let fixture = ClusterDocument::decode(include_bytes!("../../../testdata/format/v1/cluster.json")).expect("it is a fixture");
    let first = ClusterDocument { number: 0, parent: None, ..fixture };
    let (shard, incarnation, parent) = (ShardId(99), first.incarnation, first.shards[0].clone());
    let cut = |index| Cut { fork_epoch: 0, index, term: 6, hlc: Hlc::from_millis(index) };
    let fixture = CheckpointDocument::decode(include_bytes!("../../../testdata/format/v1/checkpoint.json")).expect("it is a fixture");
    let checkpoint = CheckpointDocument { incarnation, shard, number: 0, at: cut(30), ..fixture };
    let (bucket, path) = (MemoryObjects::default(), Layout::new("shop").expect("it is a path"));
    let mut owner = Owner::decode(include_bytes!("../../../testdata/format/v1/owner.json")).expect("it is a fixture");
    owner.incarnations[0].id = incarnation;
    bucket.tamper(&path.key(Name::Owner), |_| Some(owner.encode()));
    bucket.tamper(&path.key(Name::Cluster(incarnation, 0)), |_| Some(first.encode()));
    bucket.tamper(&path.key(Name::Checkpoint(incarnation, shard, 0)), |_| Some(checkpoint.encode()));

    let split_from = Some(SplitFrom { shard: parent.shard, is_finished: false });
    let child = ShardDocument { shard, forks: Vec::new(), origin: None, start: cut(20), split_from, ..parent };
    let at = ParentReference { place: Place { store: "store".to_owned(), bucket: "bucket".to_owned() }, path, incarnation };
    let position = |index| Position { index, hlc: Hlc::from_millis(index) };
    let request = TailRequest { shard, after: position(40), archived: position(20), forks: Vec::new() };
    let mut reader = TailReader::amending(Box::new(|document| document.shards.push(child)), at, vec![request]);
    let mut calls = reader.step(0, None);
    while let Some(call) = calls.pop() {
        calls.extend(reader.step(0, Some((call.id, bucket.answer(0, call.request).result))));
    }
    let tail = reader.finished().expect("every call was answered");
    assert_eq!((tail.shards[&shard].log.cut, tail.shards[&shard].checkpoint.clone()), (cut(30), Some((0, checkpoint.encode()))));
    assert_eq!(tail.cluster, Some((0, first.encode())));
}

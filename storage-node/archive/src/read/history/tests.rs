use super::{Found, History, Query};
use crate::{
    Call, Cut,
    format::{
        documents::{ClusterDocument, Document, Fork, SplitFrom},
        layout::Name,
    },
    store::SimulatedObjects,
    testing::{INCARNATION, World, at, cut, entries, entry, layout},
};
use strata_base::{Hlc, ShardId};

fn read(world: &World, query: Query) -> Option<Vec<Found>> {
    let mut history = History::new(at(1));
    history.ask(query.after, vec![query]);
    let mut calls = history.step(0, None);
    while let Some(Call { id, request, .. }) = calls.pop() {
        calls.extend(history.step(0, Some((id, world.bucket.answer(0, request).result))));
    }
    history.take_found()
}

#[test]
fn a_recent_entry_of_a_grandparent_does_not_hold_the_reader_in_an_old_log() {
    // Shard 2 splits from shard 1 at entry 2, and shard 3 from shard 2 at entry 4. Long after, shard 2 goes on in another history, or is idle.
    for forks in [vec![Fork { epoch: 1, after: 4 }], Vec::new()] {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1], &[(1, None, Vec::new()), (2, None, forks.clone()), (3, None, Vec::new())]);
        let name = Name::Cluster(INCARNATION, 0);
        let mut document = ClusterDocument::decode(&world.bucket.peek(&layout().key(name)).expect("it was put")).expect("it is whole");
        let splits: [(u64, Cut); 2] = [(1, cut(0, 2)), (2, cut(0, 4))];
        for (child, (parent, start)) in document.shards[1..].iter_mut().zip(splits) {
            (child.start, child.split_from) = (start, Some(SplitFrom { shard: ShardId(parent), is_finished: true }));
        }
        world.put(name, document.encode());
        let mut runs = vec![(1, 0, entries(1, 2)), (2, 0, entries(3, 4)), (3, 0, entries(5, 5))];
        runs.extend((3..40).map(|index| (1, 0, vec![entry(index, 960_500 + index * 1_000, "busy")])));
        runs.extend(forks.iter().map(|fork| (2, fork.epoch, vec![entry(5, 1_000_500, "recovered")])));
        let next = entry(6, 1_001_000, "next");
        runs.push((3, 0, vec![next.clone()]));
        (0..).zip(runs).for_each(|(seq, run)| world.put_log(1, 1, seq, &[run]));

        let query = Query { shard: ShardId(3), fork_epoch: 0, after: Hlc::from_millis(1_000_000), index: None, last: 6, bytes: u64::MAX };
        assert_eq!(read(&world, query), Some(vec![Found::Entries(6, vec![next])]), "{forks:?}");
    }
}

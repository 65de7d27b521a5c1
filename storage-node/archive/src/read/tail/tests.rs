use super::*;
use crate::{
    format::layout::LifeId,
    store::SimulatedObjects,
    testing::{INCARNATION, World, at, cut, entries, layout},
};

fn hole(world: &World, shard: u64, index: u64) -> Option<Hole> {
    let (shard, after) = (ShardId(shard), Position { index, hlc: cut(0, index).hlc });
    let mut reader = TailReader::new(at(1), vec![TailRequest { shard, after, archived: Position::default(), forks: Vec::new() }]);
    let mut calls = reader.step(0, None);
    while let Some(call) = calls.pop() {
        calls.extend(reader.step(0, Some((call.id, world.bucket.answer(0, call.request).result))));
    }
    reader.finished().expect("every call was answered").shards[&shard].hole.clone()
}

#[test]
fn a_tail_names_the_hole_that_ends_it() {
    let world = World::new(&[(1, None)]);
    world.put_cluster(1, None, &[1], &[(7, None, Vec::new()), (8, None, Vec::new())]);
    world.put_log(1, 1, 0, &[(7, 0, entries(1, 10)), (8, 0, entries(1, 10))]);
    world.put_log(1, 1, 1, &[(7, 0, entries(11, 20)), (8, 0, entries(11, 20))]);
    world.put_log(1, 1, 2, &[(7, 0, entries(21, 30))]);
    assert_eq!([hole(&world, 7, 5), hole(&world, 8, 5)], [None, None]);

    let key = layout().key(Name::Log(INCARNATION, LifeId(1), 1));
    world.bucket.tamper(&key, |_| None);
    assert_eq!(hole(&world, 7, 5), Some(Hole { after: 10, end: Some(cut(0, 30)), key: Some(key.clone()) }));
    assert_eq!(hole(&world, 8, 5), Some(Hole { after: 10, end: None, key: Some(key) }), "it held the last entries");
    assert_eq!(hole(&world, 7, 20), None, "the survivor has what was lost");
}

//! The objects of the owner's shards that no cluster document names.

use super::{Model, RETENTION_DAYS};
use crate::format::{
    documents::{Fork, Lifetime, TableDocument},
    layout::{FileKind, Name, ObjectId, checkpoint_tag},
};
use strata_base::{ShardId, TableId};

fn count_left(model: &Model, names: &[Name]) -> usize {
    let left = model.data_of(1);
    names.iter().filter(|name| left.contains(*name)).count()
}

#[test]
fn a_child_that_was_given_up_goes_and_one_that_may_be_published_stays() {
    let mut model = Model::new();
    model.run(1, true);
    let id = model.id();
    let [whole, unfinished, next] = [(2, 3), (999, 1), (1_001, 3)].map(|(ordinal, count): (u32, usize)| {
        let shard = ShardId::derive(id.0, 0, ordinal);
        let file = Name::File(id, ObjectId(u128::from(checkpoint_tag(shard, 0))), FileKind::Sst);
        [file, Name::Checkpoint(id, shard, 0), Name::Segment(id, shard, 0, ObjectId(1))][..count].to_vec()
    });
    whole.iter().chain(&unfinished).chain(&next).for_each(|name| model.damage(*name));
    // The published child has ordinal 1,000. The model writes only fork epoch 0, so the fork lies behind all its entries.
    model.split();
    model.now.document.shards[0].forks.push(Fork { epoch: 1, after: 1_000_000 });
    for (days, expected) in [(RETENTION_DAYS - 1, [3, 1, 3]), (4, [0, 0, 3])] {
        model.run(days, true);
        assert_eq!([&whole, &unfinished, &next].map(|names| count_left(&model, names)), expected);
    }
    assert!(model.needed().is_subset(&model.data_of(1)));
    assert_eq!(model.now.document.retention.map(|kept| kept.gone.len()), Some(0), "each id is swept once");
}

#[test]
fn copied_segments_of_dropped_tables_go_and_those_of_a_newer_table_stay() {
    let mut model = Model::new();
    model.run(1, true);
    let (id, lifetime) = (model.id(), Lifetime { since_ms: None, until_ms: Some(model.now.ms) });
    model.now.document.tables.push(TableDocument { table: TableId(2), lifetime, ..TableDocument::default() });
    model.abandon();
    let segments =
        [1, 2, 3].map(|table| Vec::from_iter((0..1_500).map(|nth| Name::Segment(id, ShardId::derive(id.0, table, 0), nth, ObjectId(1)))));
    segments.iter().flatten().for_each(|name| model.damage(*name));
    for (days, expected) in [(RETENTION_DAYS - 1, [1_500; 3]), (3, [0, 0, 1_500])] {
        model.run(days, true);
        assert_eq!(segments.each_ref().map(|names| count_left(&model, names)), expected);
    }
    assert!(model.needed().is_subset(&model.data_of(1)));
}

//! A new archive, into which the segments of an earlier incarnation were copied.

use super::{Model, RETENTION_DAYS, restored_from_a_backup};
use crate::format::layout::{Name, ObjectId};
use std::collections::BTreeSet;
use strata_base::{IncarnationId, ShardId};

fn segment(id: u64, number: u64) -> Name {
    Name::Segment(IncarnationId(id), ShardId(7), number, ObjectId(1))
}

fn inherited(model: &Model) -> BTreeSet<Name> {
    model.needed().into_iter().filter(|name| matches!(name, Name::Segment(IncarnationId(1), ..))).collect()
}

#[test]
fn copied_segments_go_once_no_kept_state_reads_them() {
    for is_restored in [false, true] {
        let mut model = restored_from_a_backup();
        model.abandon();
        let copied = model.data_of(1);
        model.run(2, true);
        model.back_up("first");
        if is_restored {
            model.restore(&model.now.clone());
        }
        model.run(RETENTION_DAYS - 2, true);
        assert_eq!(model.data_of(1), copied, "no checkpoint is at the floor yet");
        for days in [2, 24] {
            model.run(days, true);
            assert_eq!((model.data_of(1), inherited(&model).len()), (inherited(&model), 6));
        }
        model.check();
        model.release("first");
        model.run(1, true);
        assert_eq!((model.data_of(1), model.obstacles), Default::default());
    }
}

#[test]
fn only_a_folder_of_nothing_but_segments_in_a_new_archive_is_a_copy() {
    for is_new in [false, true] {
        let mut model = Model::new();
        if is_new {
            model.abandon();
        }
        model.run(10, true);
        (7..10).for_each(|id| (0..1_500).for_each(|number| model.damage(segment(id, number))));
        // An incarnation that OWNER does not know, and one that has lost its first document.
        model.damage(Name::Cluster(IncarnationId(7), 0));
        model.damage(Name::Cluster(IncarnationId(8), 1));
        model.run(1, true);
        assert_eq!([7, 8, 9].map(|id| model.data_of(id).len()), [1_500, 1_500, if is_new { 0 } else { 1_500 }]);
    }
}

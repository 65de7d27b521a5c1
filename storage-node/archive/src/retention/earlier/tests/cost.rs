//! The requests of a pass over an incarnation that keeps many objects.

use super::Model;
use crate::{
    format::layout::{LifeId, Name, ObjectId},
    store::Request,
    testing::layout,
};
use strata_base::IncarnationId;

const EARLIER: IncarnationId = IncarnationId(1);

/// The lists, the reads of data and the deletions of the last pass in the earlier incarnation.
fn counts(model: &Model) -> [usize; 3] {
    let (prefix, mut counts) = (layout().incarnation_prefix(EARLIER), [0; 3]);
    for request in model.requests.iter().filter(|request| request.key().starts_with(&prefix)) {
        match request {
            Request::List { .. } => counts[0] += 1,
            Request::Delete { .. } => counts[2] += 1,
            _ => counts[1] += usize::from(!matches!(layout().parse(request.key()), Ok(Name::Cluster(..) | Name::Child(..)))),
        }
    }
    counts
}

fn restored() -> Model {
    let mut model = Model::new();
    for day in 0..3 {
        model.run(1, true);
        model.back_up(&format!("day-{day}"));
    }
    model.run(8, true);
    model.restore(&model.now.clone());
    model
}

#[test]
fn a_pass_does_not_list_the_log_that_stays() {
    // One object a second for a week.
    let [small, large] = [0, 604_800].map(|objects| {
        let mut model = restored();
        model.run(1, true);
        (0..objects).for_each(|seq| model.damage(Name::Log(EARLIER, LifeId(9), seq)));
        model.run(1, true);
        counts(&model)
    });
    assert!(small == large && large[0] <= 10 && large[2] > 0, "{small:?} against {large:?}");
}

#[test]
fn an_unchanged_incarnation_costs_one_list_until_a_backup_is_released() {
    let mut model = restored();
    model.run(32, true);
    let shard = model.backups["day-0"].document.shards[0].shard;
    (0..20_000).for_each(|number| model.damage(Name::Segment(EARLIER, shard, number, ObjectId(2))));
    model.run(1, true);
    assert_eq!(counts(&model), [1, 0, 0]);

    model.release("day-1");
    model.trim_earlier();
    assert!(counts(&model)[0] <= 20 + 10, "{:?}", counts(&model));
    assert_eq!(model.data_of(1), model.backups.values().flat_map(super::State::needs).collect());
    model.check();
}

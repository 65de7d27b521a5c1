//! An earlier incarnation with so many backups that an index lists them.

use super::{DECODER, EarlierSwept, EarlierTrim, Model, State};
use crate::{
    format::{
        documents::{Backup, Retention},
        layout::{Name, ObjectId},
    },
    testing::at,
};
use strata_base::IncarnationId;

/// Also returns the index.
fn restored() -> (Model, ObjectId) {
    let mut model = Model::new();
    for number in 0..64 {
        model.run(u64::from(number % 32 == 0), true);
        model.now.ms += 1;
        model.back_up(&number.to_string());
    }
    model.run(1, true);
    let index = model.now.document.retention.as_ref().and_then(Retention::index_object).expect("it has one");
    model.restore(&model.now.clone());
    (model, index)
}

#[test]
fn passes_that_are_dropped_early_plan_all_backups_between_them() {
    let (model, _) = restored();
    let pass = |swept: &EarlierSwept, requests_max: usize| {
        let mut trim = EarlierTrim::new(at(2), model.now.document.clone(), model.orders.clone(), swept.clone(), model.now.ms, DECODER);
        let mut requests = 0;
        model.serve(|event| {
            requests += 1;
            if requests < requests_max { trim.step(0, event) } else { Vec::new() }
        });
        (trim.finished().and_then(|outcome| outcome.proposal), requests)
    };
    let ((whole, requests), swept) = (pass(&EarlierSwept::default(), usize::MAX), EarlierSwept::default());
    assert!(whole.is_some());
    assert_eq!((0..8).find_map(|_| pass(&swept, requests / 3).0), whole);
}

#[test]
fn a_lost_index_keeps_all_of_its_incarnation_until_it_is_given_up() {
    for is_lost in [false, true] {
        let (mut model, index) = restored();
        if is_lost {
            let before = model.data_of(1);
            model.damage(Name::Backup(IncarnationId(1), index));
            model.run(12, true);
            assert!(
                model.data_of(1) == before && model.obstacles.concat().contains(&format!("give-up-backup-index={index}")),
                "{:?}",
                model.obstacles
            );
            model.orders.released.insert((Backup::UNKNOWN_MS, format!("(index {index})")));
        }
        (0..32).for_each(|number| model.release(&number.to_string()));
        model.run(32, true);
        assert_eq!(model.data_of(1), model.backups.values().flat_map(State::needs).collect());
    }
}

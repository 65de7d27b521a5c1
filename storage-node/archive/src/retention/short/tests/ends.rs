//! Backups with ends need neither signs nor marks.

use super::*;
use crate::format::documents::Fork;

const SECOND_HARMED: [Outcome; 2] = [Outcome::Whole, Outcome::RefusalOrGap];

/// The leader had archived `ahead` entries beyond each backup.
fn with_ends(loss: Loss, seconds: u64, ahead: u64) -> Archive {
    let mut archive = Archive::new(FeatureLevel::BACKUP_ENDS, loss, seconds);
    let mut backups = archive.newest.backups().to_vec();
    for (backup, second) in backups.iter_mut().zip(BACKUPS) {
        backup.ends.insert(ShardId(1), (0, seconds.min(second + ahead)));
    }
    archive.publish(Retention { backups, ..Retention::default() });
    archive
}

#[test]
fn a_backup_is_whole_exactly_if_its_log_reaches_its_end() {
    for loss in [Loss::Missing, Loss::Damaged, Loss::StandIn, Loss::SealedEnd, Loss::UnsealedEnd] {
        for (seq, seconds) in (1..OBJECTS).flat_map(|seq| [(seq, OBJECTS), (seq, 2 * OBJECTS)]) {
            let mut archive = with_ends(loss, seconds, 0);
            archive.lose(seq);
            let expected = BACKUPS.map(|second| if seq < second { Outcome::RefusalOrGap } else { Outcome::Whole });
            assert_eq!(archive.outcomes(), expected, "{loss:?} at {seq} of {seconds}");
            for floor in [OBJECTS, 2 * OBJECTS, 2 * OBJECTS + 1] {
                archive.trim(floor);
                // A later checkpoint may heal a backup.
                for (was, is) in expected.into_iter().zip(archive.outcomes()) {
                    assert!(is == was || is == Outcome::Whole, "{loss:?} at {seq} of {seconds}, at floor {floor}: {is:?}");
                }
            }
            assert!(archive.newest.backups().iter().all(|backup| !backup.may_be_short));
        }
    }
}

#[test]
fn a_backup_whose_end_lies_behind_later_writes_stays_whole() {
    let mut archive = with_ends(Loss::SealedEnd, 2 * OBJECTS, 5);
    for floor in 2 * OBJECTS..2 * OBJECTS + 4 {
        assert_eq!(archive.outcomes(), [Outcome::Whole; 2], "before floor {floor}");
        archive.trim(floor);
    }
}

#[test]
fn a_backup_that_the_retention_passed_while_it_was_damaged_is_whole_after_a_repair() {
    let mut archive = with_ends(Loss::UnsealedEnd, BACKUPS[1], 0);
    let name = Name::Log(INCARNATION, LifeId(1), BACKUPS[1] - 1);
    let bytes = archive.world.bucket.peek(&layout().key(name)).expect("it was put");
    archive.lose(BACKUPS[1] - 1);
    archive.trim(OBJECTS);
    assert_eq!(archive.outcomes(), SECOND_HARMED);
    archive.world.put(name, bytes);
    for floor in OBJECTS + 1..OBJECTS + 4 {
        assert_eq!(archive.outcomes(), [Outcome::Whole; 2], "before floor {floor}");
        archive.trim(floor);
    }
}

#[test]
fn the_entries_of_a_later_fork_do_not_stand_in_for_lost_ones() {
    let mut archive = with_ends(Loss::UnsealedEnd, BACKUPS[1], 0);
    archive.lose(10);
    let mut later = entries(11, 2 * OBJECTS);
    later.iter_mut().for_each(|entry| entry.hlc = Hlc::from_millis((OBJECTS + entry.index) * 1_000));
    archive.world.put_log(1, 2, 0, &[(1, 7, later)]);
    archive.newest.shards[0].forks.push(Fork { epoch: 7, after: 10 });
    archive.publish(archive.newest.retention.clone().unwrap_or_default());
    assert_eq!(archive.outcomes(), SECOND_HARMED);
}

#[test]
fn a_target_tells_the_ends_of_a_lost_record() {
    let mut archive = with_ends(Loss::UnsealedEnd, BACKUPS[1], 0);
    let target = Target::from(&archive.newest.backups()[1]);
    let mut moving = Review::moving_backups(place(), layout(), &archive.newest);
    archive.serve(|event| moving.step(0, event));
    archive.publish(moving.finished().expect("all is answered"));
    let record = archive.newest.backups()[1].object.expect("it was moved");
    archive.world.bucket.tamper(&layout().key(Name::Backup(INCARNATION, record)), |_| None);
    let gap = || archive.world.plan(target.clone(), Options::default()).0.expect("it is planned").shards[0].gap;
    assert_eq!(gap(), None);
    archive.lose(BACKUPS[1] - 1);
    assert_eq!(gap(), Some((BACKUPS[1] - 1, BACKUPS[1] + 1)));
}

#[test]
fn a_review_plans_no_backup_that_has_ends() {
    let archive = with_ends(Loss::UnsealedEnd, BACKUPS[1], 0);
    let (mut review, owner) = (archive.review(OBJECTS), layout().key(Name::Owner));
    archive.serve(|event| {
        let calls = review.step(0, event);
        assert!(calls.iter().all(|call| call.request.key() != owner), "only a plan reads the owner");
        calls
    });
    assert!(review.finished().is_some());
}

#[test]
fn ends_are_stored_only_where_there_are_some() {
    let text = |backup: &Backup| String::from_utf8_lossy(&backup.encode()).split_whitespace().collect::<String>();
    assert!(!text(&Backup::default()).contains("ends"), "older builds refuse the field");
    let backup = Backup { ends: [(ShardId(1), (7, 9))].into(), ..Backup::default() };
    assert!(text(&backup).contains(r#""ends":{"0000000000000001":[7,9]}"#), "this is a stored format");
}

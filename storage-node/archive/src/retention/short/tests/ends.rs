//! Backups with ends need neither signs nor marks.

use super::*;
use crate::{format::documents::Fork, testing::entry};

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

#[test]
fn ends_take_no_room_from_the_records_of_a_document() {
    let mut document = with_ends(Loss::UnsealedEnd, OBJECTS, 0).newest;
    let checkpoints: BTreeMap<ShardId, u64> = (0..512).map(|shard| (ShardId(shard), u64::MAX)).collect();
    let ends = checkpoints.keys().map(|shard| (*shard, (u64::MAX, u64::MAX))).collect();
    let (backup, mut kept) = (Backup { checkpoints, ends, ..Backup::default() }, Retention::default());
    let refused = (0..100).find(|time_ms| kept.record(&Backup { time_ms: *time_ms, ..backup.clone() }).is_err());
    assert_eq!(refused, Some(19), "a full document restarts the review");
    document.retention = Some(kept);
    assert!(document.encode().len() < 2 << 20);
}

fn gap_of(archive: &Archive, name: &str) -> Option<(u64, u64)> {
    archive.world.plan(Target::Named(name.to_owned()), Options::default()).0.expect("it is planned").shards[0].gap
}

#[test]
fn a_backup_stays_whole_beside_a_twin_without_ends() {
    let mut archive = Archive::new(FeatureLevel::BACKUP_ENDS, Loss::SealedEnd, 2 * OBJECTS);
    let first = archive.newest.backups()[0].clone();
    let twin = Backup { name: "twin".to_owned(), recorded_ms: 8_000, ends: [(ShardId(1), (0, 8))].into(), ..first.clone() };
    archive.publish(Retention { backups: vec![first, twin], ..Retention::default() });
    for floor in 2 * OBJECTS..2 * OBJECTS + 3 {
        archive.trim(floor);
        assert_eq!(gap_of(&archive, "twin"), None, "at floor {floor}");
    }
}

/// The retention has passed the backup `old`, but none of its log. The entries from [`OBJECTS`] up to `end` are yet to be put.
fn passed_with_end(end: u64) -> Archive {
    let mut archive = Archive::new(FeatureLevel::BACKUP_ENDS, Loss::UnsealedEnd, BACKUPS[1]);
    let (checkpoints, ends) = ([(ShardId(1), 1)].into(), [(ShardId(1), (0, end))].into());
    let backups = vec![Backup { name: "old".to_owned(), checkpoints, ends, ..archive.newest.backups()[1].clone() }];
    archive.world.put_checkpoint(1, 1, 2, cut(0, 300));
    archive.publish(Retention { floor_ms: 300_000, checkpoints: [(ShardId(1), 2)].into(), backups, ..Retention::default() });
    archive
}

#[test]
fn a_passed_backup_finds_its_end_in_the_log_of_a_slow_clock() {
    let archive = passed_with_end(OBJECTS);
    archive.world.put_log(1, 2, 0, &[(1, 0, vec![entry(OBJECTS, 1_000, "")])]);
    (1..=8).for_each(|seq| archive.world.put_log(1, 2, seq, &[(2, 0, entries(seq, seq))]));
    assert_eq!(gap_of(&archive, "old"), None);
}

#[test]
fn a_passed_backup_finds_its_next_entry_in_the_log_of_a_fast_clock() {
    let archive = passed_with_end(OBJECTS + 1);
    archive.world.put_log(1, 2, 0, &[(1, 0, vec![entry(OBJECTS, 200_000, "next")])]);
    archive.world.put_log(1, 1, BACKUPS[1], &[(1, 0, vec![entry(OBJECTS + 1, 200_000, "")])]);
    assert_eq!(gap_of(&archive, "old"), None);
}

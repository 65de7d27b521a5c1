mod ends;

use super::*;
use crate::{
    Call, TaskEvent,
    format::{
        documents::{ClusterDocument, Document, Retention, Seal},
        layout::Name,
    },
    limits::ENDS_OBJECTS_READ,
    retention::{Review, Sweep},
    store::SimulatedObjects,
    testing::{INCARNATION, World, cut, entries, layout, place},
};
use strata_base::ShardId;

/// The number of log objects of a life. Each has one entry, whose index is its second.
const OBJECTS: u64 = ENDS_OBJECTS_READ + 4;

/// The seconds of the backups. After a trim to `OBJECTS - 2`, the first kept object holds the last write of the first.
const BACKUPS: [u64; 2] = [3, OBJECTS - 1];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Loss {
    Missing,
    Damaged,
    StandIn,
    SealedEnd,
    UnsealedEnd,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Outcome {
    Whole,
    RefusalOrGap,
    SilentlyShort,
}

/// One shard, and a life that a second one has replaced. The first will suffer the loss.
struct Archive {
    world: World,
    newest: ClusterDocument,
    loss: Loss,
}

impl Archive {
    fn new(level: FeatureLevel, loss: Loss, seconds: u64) -> Archive {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1], &[(1, None, Vec::new())]);
        (0..seconds).for_each(|nth| world.put_log(1, 1 + nth / OBJECTS, nth % OBJECTS, &[(1, 0, entries(nth + 1, nth + 1))]));
        for (number, second) in (0..).zip([1, OBJECTS - 2, OBJECTS, 2 * OBJECTS]).filter(|(_, second)| *second <= seconds) {
            world.put_checkpoint(1, 1, number, cut(0, second));
        }
        let first = world.bucket.peek(&layout().key(Name::Cluster(INCARNATION, 0))).expect("it was put");
        let mut newest = ClusterDocument::decode(&first).expect("it is whole");
        newest.raise_level(level);
        newest.lives[0].life = LifeId(2);
        if loss != Loss::UnsealedEnd {
            newest.seal(&[Seal { life: LifeId(1), objects: OBJECTS }]);
        }
        let backup = |second: u64| {
            let (time_ms, checkpoints) = (second * 1_000, [(ShardId(1), 0)].into());
            Backup { name: second.to_string(), time_ms, recorded_ms: time_ms, checkpoints, ..Backup::default() }
        };
        let mut archive = Archive { world, newest, loss };
        archive.publish(Retention { backups: BACKUPS.map(backup).into(), ..Retention::default() });
        archive
    }

    fn publish(&mut self, kept: Retention) {
        self.newest.number += 1;
        self.newest.retention = Some(kept);
        self.world.put(Name::Cluster(INCARNATION, self.newest.number), self.newest.encode());
    }

    fn lose(&self, seq: u64) {
        let name = |seq: u64| Name::Log(INCARNATION, LifeId(1), seq);
        let remove = |seq: u64| self.world.bucket.tamper(&layout().key(name(seq)), |_| None);
        match self.loss {
            Loss::Missing => remove(seq),
            Loss::Damaged => self.world.put(name(seq), "damaged".into()),
            Loss::StandIn => self.world.put_log_made(1, seq, (seq + 1) * 1_000, &[]),
            Loss::SealedEnd | Loss::UnsealedEnd => (seq..OBJECTS).for_each(remove),
        }
    }

    fn serve(&self, mut step: impl FnMut(TaskEvent) -> Vec<Call>) {
        let mut calls = step(TaskEvent::Tick);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(step(TaskEvent::Answered { id, answered: self.world.bucket.answer(0, request).result }));
        }
    }

    /// Starts the next life, and seals an earlier one.
    fn restart(&mut self, sealed: u64, objects: u64) {
        self.newest.lives[0].life.0 += 1;
        self.newest.seal(&[Seal { life: LifeId(sealed), objects }]);
        self.publish(self.newest.retention.clone().unwrap_or_default());
    }

    fn review(&self, second: u64) -> Review {
        let (document, floor_ms) = (self.newest.clone(), second * 1_000);
        Review::new(Subject { place: place(), layout: layout(), document, floor_ms, pinned: BTreeMap::new() })
    }

    /// Trims while an object is missing, and then puts it back.
    fn trim_without(&mut self, name: Name, second: u64) {
        let bytes = self.world.bucket.peek(&layout().key(name)).expect("it was put");
        self.world.bucket.tamper(&layout().key(name), |_| None);
        self.trim(second);
        self.world.put(name, bytes);
    }

    /// Checks that only the second backup is known to be harmed, now and after each further trim.
    #[track_caller]
    fn check_stays_noticed(&mut self) {
        for floor in 2 * OBJECTS..2 * OBJECTS + 4 {
            assert_eq!(self.outcomes(), [Outcome::Whole, Outcome::RefusalOrGap], "{:?} before floor {floor}", self.loss);
            self.trim(floor);
        }
    }

    fn trim(&mut self, second: u64) {
        let mut review = self.review(second);
        self.serve(|event| review.step(0, event));
        let kept = review.finished().expect("all is answered");
        let mut sweep = Sweep::new(place(), layout(), INCARNATION, &kept);
        self.publish(kept);
        self.serve(|event| sweep.step(0, event));
    }

    fn outcomes(&self) -> [Outcome; 2] {
        BACKUPS.map(|second| {
            let (planned, _) = self.world.plan(Target::Named(second.to_string()), Options::default());
            match planned.ok().filter(|plan| plan.shards[0].gap.is_none()) {
                Some(plan) if plan.shards[0].cut.index == second => Outcome::Whole,
                Some(_) => Outcome::SilentlyShort,
                None => Outcome::RefusalOrGap,
            }
        })
    }
}

/// Returns how often a backup was refused or had a gap before a trim.
fn check(loss: Loss, seq: u64, seconds: u64) -> usize {
    let (early, late, mut noticed) = (OBJECTS - 2, OBJECTS, 0);
    for (floor_before, floors_after) in [(None, vec![]), (None, vec![early, late]), (Some(early), vec![]), (Some(late), vec![])] {
        let mut archive = Archive::new(FeatureLevel::SHORT_BACKUPS, loss, seconds);
        if let Some(floor) = floor_before {
            archive.trim(floor);
        }
        archive.lose(seq);
        let mut before = archive.outcomes();
        // It takes two trims until a life counts no more.
        for floor in floors_after.iter().copied().chain([2 * OBJECTS, 2 * OBJECTS + 1]) {
            archive.trim(floor);
            let after = archive.outcomes();
            let case = format!("{loss:?} at {seq} of {seconds}, between {floor_before:?} and {floors_after:?}, at floor {floor}");
            for (was, is) in before.into_iter().zip(after) {
                assert!(is != Outcome::SilentlyShort || was == is, "{case}: {before:?} became {after:?}");
                noticed += usize::from(was == Outcome::RefusalOrGap);
            }
            assert!(seq <= BACKUPS[0] + 1 || after[0] == Outcome::Whole, "{case}: the loss is later than the first backup");
            before = after;
        }
    }
    noticed
}

#[test]
fn no_trim_makes_a_backup_restore_short_in_silence() {
    for loss in [Loss::Missing, Loss::Damaged, Loss::StandIn, Loss::SealedEnd, Loss::UnsealedEnd] {
        // The second life is idle, or continues the shard.
        let noticed: usize = (0..OBJECTS).map(|seq| check(loss, seq, OBJECTS) + check(loss, seq, 2 * OBJECTS)).sum();
        assert!(noticed > 0, "{loss:?}");
    }
}

#[test]
fn only_a_harmed_backup_is_marked_and_only_where_all_builds_can_read_that() {
    for (level, marks) in [(FeatureLevel::BACKUP_OBJECTS, 0), (FeatureLevel::SHORT_BACKUPS, 1)] {
        let mut archive = Archive::new(level, Loss::SealedEnd, OBJECTS);
        archive.lose(10);
        archive.trim(OBJECTS);
        assert_eq!(String::from_utf8_lossy(&archive.newest.encode()).matches("\"mayBeShort\"").count(), marks, "this is a stored format");
    }
}

#[test]
fn a_shard_whose_only_writes_were_in_a_lost_sealed_end_has_a_gap() {
    let mut archive = Archive::new(FeatureLevel::SHORT_BACKUPS, Loss::SealedEnd, OBJECTS);
    archive.trim(OBJECTS - 2);
    archive.lose(OBJECTS - 2);
    archive.check_stays_noticed();
}

#[test]
fn a_lost_log_is_no_gap_if_its_process_began_after_the_backup() {
    for (lost, outcome) in [(2, Outcome::RefusalOrGap), (3, Outcome::Whole)] {
        let mut archive = Archive::new(FeatureLevel::SHORT_BACKUPS, Loss::UnsealedEnd, BACKUPS[1]);
        archive.restart(1, BACKUPS[1]);
        archive.restart(lost, 1);
        assert_eq!(archive.outcomes(), [Outcome::Whole, outcome]);
    }
}

#[test]
fn the_lost_end_of_another_process_is_a_gap_if_it_ran_after_the_last_upload_of_the_shard() {
    for (made_ms, outcome) in [(BACKUPS[1] * 1_000, Outcome::RefusalOrGap), (10_000, Outcome::Whole)] {
        let mut archive = Archive::new(FeatureLevel::SHORT_BACKUPS, Loss::UnsealedEnd, BACKUPS[1]);
        archive.world.put_log_made(2, 0, made_ms, &[(9, 0, entries(1, 1))]);
        archive.restart(2, 2);
        assert_eq!(archive.outcomes(), [Outcome::Whole, outcome]);
    }
}

#[test]
fn a_loss_stays_noticed_if_the_record_is_unreadable_when_the_floor_passes() {
    let mut archive = Archive::new(FeatureLevel::SHORT_BACKUPS, Loss::UnsealedEnd, 2 * OBJECTS);
    let mut moving = Review::moving_backups(place(), layout(), &archive.newest);
    archive.serve(|event| moving.step(0, event));
    archive.publish(moving.finished().expect("all is answered"));
    archive.lose(10);
    let record = archive.newest.backups()[1].object.expect("it was moved");
    archive.trim_without(Name::Backup(INCARNATION, record), OBJECTS);
    archive.check_stays_noticed();
}

#[test]
fn a_loss_from_before_the_seal_stays_noticed() {
    let mut archive = Archive::new(FeatureLevel::SHORT_BACKUPS, Loss::UnsealedEnd, 2 * OBJECTS);
    archive.lose(10);
    archive.newest.seal(&[Seal { life: LifeId(1), objects: 10 }]);
    archive.check_stays_noticed();
}

#[test]
fn an_unsealed_loss_stays_noticed_if_its_life_is_dropped_before_the_floor_passes() {
    for level in [FeatureLevel::BACKUP_OBJECTS, FeatureLevel::SHORT_BACKUPS] {
        let mut archive = Archive::new(level, Loss::UnsealedEnd, 2 * OBJECTS);
        archive.lose(OBJECTS - 2);
        archive.trim(OBJECTS - 2);
        archive.trim(BACKUPS[1]);
        assert!(archive.newest.first_document() > 0, "the first life counts no more");
        archive.check_stays_noticed();
    }
}

#[test]
fn a_backup_that_cannot_be_marked_holds_back_the_cleanup_until_the_level_is_raised() {
    for (loss, seconds) in [(Loss::UnsealedEnd, 2 * OBJECTS), (Loss::SealedEnd, OBJECTS)] {
        let mut archive = Archive::new(FeatureLevel::BACKUP_OBJECTS, loss, seconds);
        let backups = archive.newest.backups()[1..].to_vec();
        archive.publish(Retention { backups, ..Retention::default() });
        archive.lose(10);
        for floor in 2 * OBJECTS..2 * OBJECTS + 3 {
            archive.trim(floor);
            assert_eq!(archive.outcomes()[1], Outcome::RefusalOrGap, "{loss:?} at floor {floor}");
        }
        let mut review = archive.review(3 * OBJECTS);
        archive.serve(|event| review.step(0, event));
        assert!(review.obstacles().concat().contains(&format!("the backup {} may lack writes", BACKUPS[1])), "{loss:?}");

        archive.newest.raise_level(FeatureLevel::SHORT_BACKUPS);
        archive.trim(3 * OBJECTS);
        assert!(archive.newest.first_document() > 0 && archive.outcomes()[1] == Outcome::RefusalOrGap, "{loss:?}");
    }
}

#[test]
fn a_lost_owner_marks_no_backup() {
    let mut archive = Archive::new(FeatureLevel::SHORT_BACKUPS, Loss::UnsealedEnd, BACKUPS[1]);
    archive.trim_without(Name::Owner, OBJECTS);
    archive.trim(OBJECTS + 1);
    assert_eq!((archive.outcomes(), archive.newest.first_checkpoint(ShardId(1))), ([Outcome::Whole; 2], 1));
}

#[test]
fn an_object_that_only_one_plan_misses_marks_no_backup() {
    let archive = Archive::new(FeatureLevel::SHORT_BACKUPS, Loss::UnsealedEnd, BACKUPS[1]);
    let [owner, key] = [Name::Owner, Name::Checkpoint(INCARNATION, ShardId(1), 0)].map(|name| layout().key(name));
    let (mut review, bytes, mut surveys) = (archive.review(OBJECTS), archive.world.bucket.peek(&key), 0);
    archive.serve(|event| {
        let calls = review.step(0, event);
        surveys += calls.iter().filter(|call| call.request.key() == owner).count();
        archive.world.bucket.tamper(&key, |_| if surveys == 1 { None } else { bytes.clone() });
        calls
    });
    assert!(review.finished().expect("all is answered").backups.iter().all(|backup| !backup.may_be_short));
}

//! Archives that grow old: a node that restarts, and a trim every three hours that keeps a day.

use super::*;
use crate::{
    Answered, Call, CallId, TaskEvent,
    format::{
        documents::{Backup, ClusterDocument, Document, LifeDocument, Lifetime, ShardDocument, TableDocument},
        layout::{LifeId, Name},
    },
    restore::{Options, Plan, PlanError, Planner, Target},
    store::{PerMille, SimulatedObjects},
    testing::{INCARNATION, World, at, cut, entries, layout, place},
    verify::{Depth, RowDecoder, Verifier},
};
use std::collections::{BTreeMap, VecDeque};
use strata_base::{FeatureLevel, ShardId, StoreId, TableId};

mod documents;

/// Trims in a day, which is the retention.
const DAY: u64 = 8;

/// Log objects between two trims, of one entry each. A busy node writes 10,000, beside which all other requests vanish.
const OBJECTS: u64 = 60;

struct Archive {
    world: World,
    newest: ClusterDocument,
    /// The last entry.
    index: u64,
    /// The next log object of the current life.
    seq: u64,
}

impl Archive {
    fn new() -> Archive {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1], &[(1, None, Vec::new())]);
        let newest = world.survey(PerMille::default(), 0).incarnations[&at(1)].clusters[&0].clone();
        Archive { world, newest, index: 0, seq: 0 }
    }

    /// With a restart every day.
    fn of_days(days: u64) -> Archive {
        let mut archive = Archive::new();
        for _ in 0..days {
            archive.restart();
            archive.run(DAY);
        }
        archive
    }

    fn publish(&mut self) {
        self.newest.number += 1;
        self.world.put(Name::Cluster(INCARNATION, self.newest.number), self.newest.encode());
    }

    fn restart(&mut self) {
        self.newest.lives[0].life.0 += 1;
        self.seq = 0;
        self.publish();
    }

    /// Writes, checkpoints and trims, so many times. Nothing is swept: surveys must not depend on that.
    fn run(&mut self, trims: u64) {
        for _ in 0..trims {
            for _ in 0..OBJECTS {
                self.index += 1;
                self.world.put_log(1, self.newest.lives[0].life.0, self.seq, &[(1, 0, entries(self.index, self.index))]);
                self.seq += 1;
            }
            self.world.put_checkpoint(1, 1, self.index / OBJECTS - 1, cut(0, self.index));
            let (document, floor_ms) = (self.newest.clone(), self.floor() * 1_000);
            let mut review =
                Review::forgetting(Subject { place: place(), layout: layout(), document, floor_ms, pinned: BTreeMap::new() }, true);
            self.serve(review.step(0, TaskEvent::Tick), |id, answered| review.step(0, TaskEvent::Answered { id, answered }));
            self.newest.retention = Some(review.finished().expect("all is answered"));
            self.publish();
        }
    }

    /// The oldest entry that can be restored to.
    fn floor(&self) -> u64 {
        self.index.saturating_sub(DAY * OBJECTS)
    }

    /// Answers calls until none follows; how many there were.
    fn serve(&self, first: Vec<Call>, mut step: impl FnMut(CallId, Answered) -> Vec<Call>) -> usize {
        let (mut calls, mut count) = (VecDeque::from(first), 0);
        while let Some(Call { id, request, .. }) = calls.pop_front() {
            calls.extend(step(id, self.world.bucket.answer(0, request).result));
            count += 1;
        }
        count
    }

    /// With the number of requests.
    fn plan(&self, target: Target) -> (Result<Plan, PlanError>, usize) {
        let mut planner = Planner::new(place(), layout(), target, Options::default());
        let count = self.serve(planner.step(0, TaskEvent::Tick), |id, answered| planner.step(0, TaskEvent::Answered { id, answered }));
        (planner.finished().expect("all is answered").clone(), count)
    }

    /// Plans a restore to the last entry before each checkpoint that is kept, which needs all of the log; the most requests of one plan.
    #[track_caller]
    fn check(&self) -> usize {
        let mut most = 0;
        for index in (self.floor()..self.index).rev().step_by(OBJECTS as usize) {
            let (planned, requests) = self.plan(Target::Time(index * 1_000));
            assert!(matches!(&planned, Ok(plan) if plan.shards[0].cut == cut(0, index)), "to {index}: {planned:?}");
            most = most.max(requests);
        }
        most
    }

    fn replace(&self, name: Name, bytes: Option<&'static str>) {
        self.world.bucket.tamper(&layout().key(name), |_| bytes.map(Into::into));
    }
}

#[test]
fn a_plan_in_a_trimmed_archive_takes_about_as_many_requests_after_a_year_as_after_days() {
    let (days, year) = (Archive::of_days(3).check(), Archive::of_days(365).check());
    assert!(year * 10 <= days * 12, "{year} requests after a year, {days} after three days");
}

#[test]
fn every_moment_stays_restorable_while_lives_end() {
    let mut archive = Archive::new();
    for trims in [3, 0, 0, 1, 12, 1, 1, 0, 9, 2, 20] {
        archive.restart();
        for _ in 0..trims {
            archive.run(1);
            archive.check();
        }
    }
    assert_eq!(archive.newest.first_document(), archive.newest.number - 1, "only the last life is left");
}

#[test]
fn no_single_damaged_document_hides_a_life() {
    for number in 0..=Archive::of_days(3).newest.number + 4 {
        let mut archive = Archive::of_days(3);
        archive.restart();
        archive.run(3);
        archive.replace(Name::Cluster(INCARNATION, number), Some("no such thing"));
        let survey = archive.world.survey(PerMille::default(), 0);
        let lives: Vec<u64> = survey.incarnations[&at(1)].lives.keys().map(|life| life.0).collect();
        assert!(lives.ends_with(&[4, 5]), "without document {number}: {lives:?}");
    }
}

#[test]
fn a_life_that_only_an_unreadable_document_names_is_restored() {
    for (bytes, later_documents) in [(None, 1), (Some("no such thing"), 1), (Some("no such thing"), 0)] {
        let mut archive = Archive::new();
        archive.restart();
        archive.world.put_log(1, 2, 0, &[(1, 0, entries(1, 5))]);
        (0..later_documents).for_each(|_| archive.restart());
        archive.replace(Name::Cluster(INCARNATION, 1), bytes);
        let (planned, _) = archive.plan(Target::Latest);
        assert!(matches!(&planned, Ok(plan) if plan.shards[0].cut == cut(0, 5)), "{planned:?}");
    }
}

#[test]
fn a_lost_document_hides_no_later_one_and_is_named() {
    for number in 1..Archive::of_days(2).newest.number {
        let archive = Archive::of_days(2);
        archive.replace(Name::Cluster(INCARNATION, number), None);
        archive.check();
        let mut verifier =
            Verifier::new(place(), layout(), Depth::Sizes, RowDecoder { hlc_of: |_| None, of_entry: |_| Vec::new(), of_frame: |_| None });
        archive.serve(verifier.step(0, TaskEvent::Tick), |id, answered| verifier.step(0, TaskEvent::Answered { id, answered }));
        let damaged = verifier.finished().expect("all is answered").damaged;
        assert_eq!(damaged.into_keys().collect::<Vec<_>>(), [layout().key(Name::Cluster(INCARNATION, number))]);
    }
}

#[test]
fn lost_log_objects_are_not_taken_for_the_end_of_a_life() {
    for lost in [1, 40] {
        let mut archive = Archive::new();
        archive.run(DAY);
        (5..5 + lost).for_each(|seq| archive.replace(Name::Log(INCARNATION, LifeId(1), seq), None));
        archive.restart();
        archive.run(3);
        archive.check();
    }
}

/// The only life that stays has run for hours, when another one uploads entries 10,001 to 10,005 and its store leaves.
fn archive_with_a_lost_store() -> Archive {
    let (mut archive, lost) = (Archive::new(), LifeDocument { life: LifeId(100), store: StoreId(100) });
    archive.newest.register([lost], |_| false);
    archive.publish();
    archive.world.put_log(1, 1, 0, &[(1, 0, entries(1, 1))]);
    archive.world.put_checkpoint(1, 1, 0, cut(0, 10_000));
    archive.world.put_log(1, lost.life.0, 0, &[(1, 0, entries(10_001, 10_005))]);
    archive
}

/// Publishes more documents than a restore reads at once.
fn go_on_alone(archive: &mut Archive, life: u64) {
    for _ in 0..3 * crate::limits::DOCUMENTS_READ_AT_ONCE {
        archive.newest.register([LifeDocument { life: LifeId(life), store: StoreId(1) }], |store| store != StoreId(1));
        archive.publish();
    }
}

#[test]
fn the_log_of_a_lost_store_is_restored_before_and_after_its_life_is_dropped() {
    let mut archive = archive_with_a_lost_store();
    for (life, named) in [(1, 2), (2, 1)] {
        go_on_alone(&mut archive, life);
        let (planned, _) = archive.plan(Target::Latest);
        assert!(matches!(&planned, Ok(plan) if plan.shards[0].cut == cut(0, 10_005)), "{planned:?}");
        assert_eq!(archive.newest.lives.len(), named);
    }
    let mut verifier =
        Verifier::new(place(), layout(), Depth::Sizes, RowDecoder { hlc_of: |_| None, of_entry: |_| Vec::new(), of_frame: |_| None });
    archive.serve(verifier.step(0, TaskEvent::Tick), |id, answered| verifier.step(0, TaskEvent::Answered { id, answered }));
    let report = verifier.finished().expect("all is answered");
    assert!(report.missing.is_empty() && report.unreferenced.is_empty(), "{report:?}");
}

#[test]
fn the_log_of_a_dropped_life_is_kept_and_trimmed_like_any_other() {
    let mut archive = Archive::new();
    archive.run(3);
    archive.newest.register([LifeDocument { life: LifeId(2), store: StoreId(2) }], |store| store == StoreId(1));
    archive.seq = 0;
    archive.publish();
    let dropped_in = archive.newest.number;
    for _ in 0..DAY + 3 {
        archive.run(1);
        archive.check();
    }
    assert_eq!(archive.newest.first_log(LifeId(1)), 3 * OBJECTS - crate::limits::ENDS_OBJECTS_READ);
    assert!(archive.newest.first_document() >= dropped_in, "no restore reads it any more");
}

#[test]
fn the_cuts_of_a_backup_are_reached_from_the_last_checkpoint_of_an_ended_table() {
    let (mut archive, table) = (Archive::new(), TableId(1));
    let (shard, lifetime) = (ShardId::derive(INCARNATION.0, table.0, 0), Lifetime { since_ms: Some(0), until_ms: Some(50_000) });
    archive.newest.raise_level(FeatureLevel::BACKUP_OBJECTS);
    archive.newest.tables.push(TableDocument { table, name: "nightly".into(), lifetime, ..TableDocument::default() });
    archive.newest.shards.push(ShardDocument { shard, table, ..archive.newest.shards[0].clone() });
    archive.world.put_checkpoint(1, 1, 0, cut(0, 1));
    archive.world.put_checkpoint(1, shard.0, 0, cut(0, 1));
    (0..40).for_each(|seq| archive.world.put_log(1, 1, seq, &[(shard.0, 0, entries(seq + 1, seq + 1))]));
    let checkpoints = [(ShardId(1), 0), (shard, 0)].into();
    let backup = Backup { name: "night".to_owned(), time_ms: 10_000, recorded_ms: 10_000, checkpoints, ..Backup::default() };
    archive.newest.retention.get_or_insert_default().backups.push(backup);
    archive.publish();

    let check = |archive: &mut Archive, mut review: Review| {
        archive.serve(review.step(0, TaskEvent::Tick), |id, answered| review.step(0, TaskEvent::Answered { id, answered }));
        archive.newest.retention = review.finished();
        archive.publish();
        assert!(archive.newest.first_log(LifeId(1)) > 10, "only the record names the log of the backup");
        let cuts = Target::Cuts([(ShardId(1), cut(0, 1)), (shard, cut(0, 10))].into());
        for target in [Target::Named("night".to_owned()), cuts.clone()] {
            assert_eq!(archive.plan(target).0.expect("it is kept").cuts(), cuts);
        }
    };
    let subject = Subject { place: place(), layout: layout(), document: archive.newest.clone(), floor_ms: 60_000, pinned: BTreeMap::new() };
    check(&mut archive, Review::new(subject));
    let moving = Review::moving_backups(place(), layout(), &archive.newest);
    check(&mut archive, moving);
}

#[test]
fn lost_cluster_documents_and_log_objects_are_passed() {
    let run = |lost: &[Name], bytes| {
        let mut archive = Archive::new();
        archive.restart();
        archive.run(2);
        archive.restart();
        lost.iter().for_each(|name| archive.replace(*name, bytes));
        archive.run(DAY + 3);
        archive.newest.retention
    };
    // These are all the documents that name the second life.
    let documents = (1..=3).map(|number| Name::Cluster(INCARNATION, number));
    let lost = Vec::from_iter(documents.chain((0..40).map(|seq| Name::Log(INCARNATION, LifeId(2), seq))));
    for bytes in [None, Some("damaged")] {
        assert_eq!(run(&lost, bytes), run(&[], None));
    }
}

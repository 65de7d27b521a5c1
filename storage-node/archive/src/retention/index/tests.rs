use super::*;
use crate::{
    format::{documents::Document, layout::Name},
    restore::{Options, Target},
    retention::{Horizon, Review, Subject, Sweep},
    store::SimulatedObjects,
    testing::{INCARNATION, World, at, cut, entries, layout, place},
    verify::{Depth, RowDecoder, Verifier},
};
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, Hlc, ShardId};

/// Acts as the leader does, and remembers nothing but the stored document. Backup `n` has checkpoint `n` and one more entry.
struct Leader {
    world: World,
    stored: ClusterDocument,
}

impl Leader {
    fn with_backups(count: u64) -> Leader {
        let world = World::new(&[(1, None)]);
        world.put_cluster(1, None, &[1], &[(1, None, Vec::new())]);
        let first = world.bucket.peek(&layout().key(Name::Cluster(INCARNATION, 0))).expect("it was put");
        let mut leader = Leader { world, stored: ClusterDocument::decode(&first).expect("it is whole") };
        leader.stored.raise_level(FeatureLevel::BACKUP_OBJECTS);
        leader.record(0..count);
        leader
    }

    fn serve(&self, mut step: impl FnMut(TaskEvent) -> Vec<Call>) {
        let mut calls = step(TaskEvent::Tick);
        while let Some(Call { id, request, .. }) = calls.pop() {
            calls.extend(step(TaskEvent::Answered { id, answered: self.world.bucket.answer(0, request).result }));
        }
    }

    fn expanded(&self) -> ClusterDocument {
        let mut read = IndexRead::new(at(1), self.stored.clone());
        self.serve(|event| read.step(0, event));
        read.finished().expect("all is answered")
    }

    fn change(&mut self, change: impl FnOnce(&mut Retention)) {
        let mut kept = self.expanded().retention.unwrap_or_default();
        change(&mut kept);
        let backups = kept.backups.clone();
        let bytes = ClusterDocument { number: self.stored.number + 1, retention: Some(kept.stored()), ..self.stored.clone() }.encode();
        self.stored = ClusterDocument::decode(&bytes).expect("it is whole");
        self.world.put(Name::Cluster(INCARNATION, self.stored.number), bytes);
        let expanded = self.expanded();
        assert_eq!(expanded.backups(), backups);
        if expanded.has_backups_to_move() {
            self.agree(Review::moving_backups(place(), layout(), &expanded));
        }
    }

    fn agree(&mut self, mut review: Review) {
        self.serve(|event| review.step(0, event));
        self.change(|kept| *kept = kept.after_review(&review.finished().expect("all is answered")).expect("nothing came between"));
        assert!(self.stored.encode().len() < 8_000);
    }

    fn record(&mut self, numbers: std::ops::Range<u64>) {
        let backups = Vec::from_iter(numbers.map(|number| {
            self.world.put_checkpoint(1, 1, number, cut(0, 3 * number + 1));
            self.world.put_log(1, 1, number, &[(1, 0, entries(3 * number + 1, 3 * number + 3))]);
            let (time_ms, checkpoints) = (3_000 * number + 2_000, [(ShardId(1), number)].into());
            Backup {
                name: number.to_string(),
                time_ms,
                recorded_ms: time_ms,
                namespace_uid: "u".repeat(36),
                checkpoints,
                ..Backup::default()
            }
        }));
        self.change(|kept| backups.iter().for_each(|backup| kept.record(backup).expect("there is room")));
    }

    fn raise_floor(&mut self, floor_ms: u64) -> Sweep {
        self.agree(Review::new(Subject {
            place: place(),
            layout: layout(),
            document: self.stored.clone(),
            floor_ms,
            pinned: BTreeMap::new(),
        }));
        self.sweep()
    }

    fn sweep(&self) -> Sweep {
        Sweep::new(place(), layout(), INCARNATION, self.stored.retention.as_ref().expect("it has a floor"))
    }

    /// Returns the number of deleted objects.
    fn trim(&mut self, floor_ms: u64) -> u64 {
        let mut sweep = self.raise_floor(floor_ms);
        self.serve(|event| sweep.step(0, event));
        sweep.finished().expect("all is answered")
    }

    fn restores(&self, number: u64) -> bool {
        let (plan, _) = self.world.plan(Target::Named(number.to_string()), Options::default());
        plan.map(|plan| assert_eq!((plan.shards[0].cut.index, plan.shards[0].gap), (3 * number + 2, None))).is_ok()
    }

    fn index_key(&self) -> String {
        layout().key(Name::Backup(INCARNATION, self.stored.retention.as_ref().and_then(Retention::index_object).expect("it has one")))
    }
}

#[test]
fn five_thousand_backups_leave_the_cluster_document_small() {
    let mut leader = Leader::with_backups(0);
    (0..10).for_each(|batch| leader.record(500 * batch..500 * (batch + 1)));
    assert!(leader.stored.encode().len() < 1_500 && leader.restores(0) && leader.restores(4_999));
}

#[test]
fn indexed_backups_are_released_and_reviewed_and_old_indexes_go() {
    let mut leader = Leader::with_backups(100);
    for round in 1..=8 {
        leader.record(90 + 10 * round..100 + 10 * round);
        leader.change(|kept| drop(kept.backups.drain(..10)));
        let mut sweep = leader.sweep();
        leader.serve(|event| sweep.step(0, event));
        leader.trim(200_000 + 30_000 * round);
        assert!(!leader.restores(10 * round - 1) && [0, 45, 99].iter().all(|nth| leader.restores(10 * round + nth)), "round {round}");
        assert_eq!(leader.world.bucket.keys().iter().filter(|key| key.contains("/backup/")).count(), 101);
    }
}

#[test]
fn a_lost_index_hides_no_backup_and_stops_the_cleanup_until_it_is_put_back_or_given_up() {
    for is_put_back in [true, false] {
        let mut leader = Leader::with_backups(100);
        leader.trim(200_000);
        let keeps_segments = |document: &ClusterDocument| Horizon::of(document).needs(Hlc::from_millis(10), Hlc::from_millis(20));
        let (key, bytes) = (leader.index_key(), leader.world.bucket.peek(&leader.index_key()));
        leader.world.bucket.tamper(&key, |_| None);
        leader.record(100..101);
        leader.change(|kept| kept.backups.retain(|backup| backup.name != "7"));
        assert_eq!(leader.trim(250_000), 0);
        assert!(leader.restores(3) && keeps_segments(&leader.expanded()) && keeps_segments(&leader.stored));

        if is_put_back {
            leader.world.bucket.tamper(&key, |_| bytes);
        } else {
            leader.change(|kept| kept.backups.retain(|backup| !backup.is_placeholder()));
            assert_ne!(leader.index_key(), key);
        }
        assert!(leader.trim(260_000) > 0 && !keeps_segments(&leader.expanded()));
        assert_eq!(Vec::from_iter((0..=100).filter(|number| !leader.restores(*number))), [7]);
    }
}

#[test]
fn a_sweep_that_breaks_off_leaves_no_deleted_backup_for_readers_without_the_index() {
    let mut leader = Leader::with_backups(100);
    leader.change(|kept| kept.backups.retain(|backup| backup.name != "70"));
    let mut sweep = leader.raise_floor(290_000);
    leader.serve(|event| sweep.step(0, event).into_iter().filter(|call| !call.request.key().contains("/ckpt/")).collect());
    leader.world.bucket.tamper(&leader.index_key(), |_| None);
    assert!(sweep.finished().is_none());
    assert_eq!([69, 70, 71].map(|number| leader.restores(number)), [true, false, true]);
}

#[test]
fn a_deleted_backup_that_a_lost_index_brings_back_is_whole() {
    let mut leader = Leader::with_backups(100);
    leader.change(|kept| kept.backups.retain(|backup| backup.name != "70"));
    // The next index forgets the release.
    leader.record(100..164);
    leader.raise_floor(400_000);
    leader.world.bucket.tamper(&leader.index_key(), |_| None);
    assert!(leader.restores(70));
    leader.change(|kept| kept.backups.retain(|backup| !backup.is_placeholder()));
    assert!(leader.trim(410_000) > 0 && leader.restores(70));
}

#[test]
fn the_record_of_a_deleted_backup_holds_back_one_cleanup() {
    let mut leader = Leader::with_backups(100);
    leader.change(|kept| kept.backups.retain(|backup| backup.name != "70"));
    for (floor_ms, first) in [(290_000, 70), (290_001, 96)] {
        leader.trim(floor_ms);
        assert_eq!(leader.stored.first_checkpoint(ShardId(1)), first);
    }
}

#[test]
fn an_outdated_record_that_a_list_has_missed_is_planned_with_a_gap() {
    let mut leader = Leader::with_backups(100);
    let key = layout().key(Name::Backup(INCARNATION, leader.expanded().backups()[70].object.expect("it was moved")));
    let bytes = leader.world.bucket.peek(&key);
    leader.change(|kept| kept.backups.retain(|backup| backup.name != "70"));
    leader.world.bucket.tamper(&key, |_| None);
    leader.raise_floor(290_000);
    leader.world.bucket.tamper(&key, |_| bytes);
    leader.world.bucket.tamper(&leader.index_key(), |_| None);
    let check = |leader: &Leader| {
        let (plan, _) = leader.world.plan(Target::Named("70".to_owned()), Options::default());
        assert_eq!(plan.expect("its checkpoint is there").shards[0].gap, Some((211, 213)));
        assert!(leader.restores(69) && leader.restores(71));
    };
    check(&leader);
    leader.change(|kept| kept.backups.retain(|backup| !backup.is_placeholder()));
    check(&leader);

    // The next index keeps the doubts of the backups that stay, and has none about those that no trim had passed.
    leader.change(|kept| drop(kept.backups.drain(..64)));
    leader.trim(299_000);
    check(&leader);
    let kept = leader.expanded().retention.expect("it has backups");
    assert!(kept.doubts().map(|doubt| doubt.name.clone()).eq((64..96_u64).map(|number| number.to_string())));
}

#[test]
fn doubts_outlast_the_loss_of_a_second_index() {
    let mut leader = Leader::with_backups(100);
    leader.trim(290_000);
    leader.world.bucket.tamper(&leader.index_key(), |_| None);
    leader.change(|kept| kept.backups.retain(|backup| !backup.is_placeholder()));
    // This gives a few of the doubted backups new records.
    leader.record(100..105);
    leader.trim(310_000);
    let doubts = |leader: &Leader| -> BTreeSet<u64> {
        let kept = leader.expanded().retention.expect("it has backups");
        kept.doubts().map(|doubt| doubt.time_ms).collect()
    };
    let before = doubts(&leader);
    leader.world.bucket.tamper(&leader.index_key(), |_| None);
    assert!(!before.is_empty() && before.is_subset(&doubts(&leader)));
}

#[test]
fn the_verifier_names_a_lost_index_and_lists_its_backups() {
    let leader = Leader::with_backups(64);
    for lost in [None, Some(leader.index_key())] {
        lost.iter().for_each(|key| leader.world.bucket.tamper(key, |_| None));
        let decoder = RowDecoder { hlc_of: |_| None, of_entry: |_| Vec::new(), of_frame: |_| None };
        let mut verifier = Verifier::new(place(), layout(), Depth::Bytes, decoder);
        leader.serve(|event| verifier.step(0, event));
        let report = verifier.finished().expect("all is answered");
        assert_eq!((report.is_sound(), report.backups.iter().filter(|backup| backup.bytes.is_ok()).count()), (lost.is_none(), 64));
        assert!(report.unreferenced.is_empty() && report.missing.iter().eq(&lost), "{report:?}");
    }
}

#[test]
fn an_index_is_adopted_only_under_the_floor_of_its_writing() {
    let found = Leader::with_backups(64).expanded().retention.expect("it has backups");
    for (floor_ms, is_adopted) in [(0, true), (1, false)] {
        let next = Retention { floor_ms, backup_index: None, ..found.clone() }.after_review(&found).expect("it knows all backups");
        assert_eq!(next.stored().backups.is_empty(), is_adopted);
    }
}

#[test]
fn the_fixtures_of_an_index_open() {
    let index = include_bytes!("../../../testdata/format/v1/backup_index.json").as_slice();
    let cluster = include_bytes!("../../../testdata/format/v1/cluster_backup_index.json").as_slice();
    let (read, document) = (BackupIndex::decode(index).expect("it opens"), ClusterDocument::decode(cluster).expect("it opens"));
    assert!(read.encode() == index && document.encode() == cluster);
    let mut kept = document.retention.clone().unwrap_or_default();
    kept.expand(read.backups.into());
    assert_eq!((kept.backups.len(), kept.backups[0].name.as_str()), (2, "kept"));
    assert_eq!(Some(kept.stored()), document.retention);
}

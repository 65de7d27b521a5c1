//! Retention forgets the processes that ended long ago.

use super::*;
use crate::{
    format::{documents::Seal, layout::LifeId},
    retention::{self, Review},
};
use std::collections::BTreeMap;

/// An archive at a level, and its current life.
fn at_level(level: FeatureLevel) -> (Archive, LifeId) {
    let mut archive = upgraded(2);
    archive.newest.raise_level(level);
    archive.publish();
    let life = archive.newest.lives[0].life;
    (archive, life)
}

/// Restarts together with 15 idle nodes, so a seal lasts for 16 restarts.
fn restart_and_seal(archive: &mut Archive) {
    let own = Seal { life: archive.newest.lives[0].life, objects: archive.seq };
    let idle = (1..16).map(|node| Seal { life: LifeId(node * 1_000_000 + own.life.0), objects: 0 });
    archive.restart();
    archive.newest.seal(&Vec::from_iter(idle.chain([own])));
    archive.publish();
}

fn age(archive: &mut Archive, restarts: u64) {
    for _ in 0..restarts {
        restart_and_seal(archive);
        trim_and_sweep(archive);
    }
}

/// Whether a life has an entry, and the number of its log objects.
fn traces(archive: &Archive, life: LifeId) -> (bool, u64) {
    let prefix = layout().log_prefix(INCARNATION, life);
    let objects = archive.world.bucket.keys().iter().filter(|key| key.starts_with(&prefix)).count();
    (archive.newest.retention.as_ref().is_some_and(|kept| kept.log.contains_key(&life)), objects as u64)
}

#[track_caller]
fn check_sound(archive: &Archive) {
    archive.check();
    let report = verify(archive, 0, || {});
    assert!(report.is_sound(), "{report:?}");
}

#[test]
fn neither_the_newest_document_nor_the_log_grows_with_restarts() {
    let (mut archive, held) = at_level(FeatureLevel::FORGOTTEN_LIVES);
    let last = back_up_and_restart(&mut archive);
    trim_and_sweep(&mut archive);
    let [young, old] = [30, 60].map(|restarts| {
        age(&mut archive, restarts);
        check_sound(&archive);
        check_backup(&archive, last);
        (archive.newest.encode().len(), archive.world.bucket.keys().iter().filter(|key| key.contains("/log/")).count())
    });
    // Some numbers gain a digit.
    assert!(old.0 <= young.0 + 8 && old.1 == young.1, "bytes and log objects: {young:?}, then {old:?}");

    // Readers now list the log, and meet the life that only the backup keeps.
    let damaged = archive.newest.number - 3;
    let bytes = archive.world.bucket.peek(&key(damaged));
    archive.replace(Name::Cluster(INCARNATION, damaged), Some("damaged"));
    archive.check();
    check_backup(&archive, last);
    archive.world.bucket.tamper(&key(damaged), |_| bytes);

    archive.newest.retention.get_or_insert_default().backups.clear();
    age(&mut archive, 2);
    assert_eq!(traces(&archive, held), (false, 0));
    check_sound(&archive);
}

#[test]
fn a_life_is_forgotten_only_from_its_level_on_and_after_a_sweep() {
    let (mut archive, life) = at_level(FeatureLevel::DOCUMENT_TOMBSTONES);
    age(&mut archive, 20);
    assert_eq!(traces(&archive, life), (true, ENDS_OBJECTS_READ));
    archive.newest.raise_level(FeatureLevel::FORGOTTEN_LIVES);
    archive.run(1);
    // A sweep breaks off.
    archive.replace(Name::Log(INCARNATION, life, DAY * OBJECTS - 1), None);
    archive.run(2);
    assert_eq!(traces(&archive, life), (true, ENDS_OBJECTS_READ - 1));
    check_sound(&archive);
    age(&mut archive, 2);
    assert_eq!(traces(&archive, life), (false, 0));
}

#[test]
fn a_short_life_and_its_late_uploads_go_after_its_seal() {
    let (mut archive, _) = at_level(FeatureLevel::FORGOTTEN_LIVES);
    restart_and_seal(&mut archive);
    let (life, index) = (archive.newest.lives[0].life, archive.index);
    let upload = |archive: &Archive, seq| archive.world.put_log(1, life.0, seq, &[(1, 0, entries(index, index))]);
    upload(&archive, 0);
    archive.seq = 1;
    age(&mut archive, 16);
    assert_eq!(traces(&archive, life), (true, 1));
    upload(&archive, 2);
    age(&mut archive, 2);
    assert_eq!(traces(&archive, life), (false, 0));
    upload(&archive, 3);
    check_sound(&archive);
}

#[test]
fn only_a_later_review_removes_an_entry() {
    let before = Retention { floor_ms: 1, log: [(LifeId(1), 5)].into(), has_forgotten_lives: true, ..Retention::default() };
    let after = Retention { floor_ms: 2, log: [(LifeId(2), 7)].into(), ..before.clone() };
    assert_eq!(before.after_review(&after).as_ref(), Some(&after));
    assert!(after.after_review(&before).is_some_and(|kept| kept.log.contains_key(&LifeId(2))));
}

#[test]
fn nothing_is_forgotten_while_any_node_is_unregistered() {
    let (mut archive, life) = at_level(FeatureLevel::DOCUMENT_TOMBSTONES);
    age(&mut archive, 20);
    archive.newest.raise_level(FeatureLevel::FORGOTTEN_LIVES);
    let entry = |archive: &Archive, are_all_registered: bool| {
        let (document, floor_ms) = (archive.newest.clone(), archive.newest.floor_ms() + 1);
        let subject = retention::Subject { place: place(), layout: layout(), document, floor_ms, pinned: BTreeMap::new() };
        let mut review = Review::forgetting(subject, are_all_registered);
        archive.serve(review.step(0, TaskEvent::Tick), |id, answered| review.step(0, TaskEvent::Answered { id, answered }));
        review.finished().expect("all is answered").log.get(&life).copied()
    };
    let end = DAY * OBJECTS;
    assert_eq!((entry(&archive, false), entry(&archive, true)), (Some(end - ENDS_OBJECTS_READ), Some(end)));
    trim_and_sweep(&mut archive);
    assert_eq!((entry(&archive, false), entry(&archive, true)), (Some(end), None));
}

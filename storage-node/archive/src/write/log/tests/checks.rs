//! The guard's checks: what they notice, and what they cost.

use super::*;

#[test]
fn an_older_copy_behind_the_same_endpoint_confirms_nothing_until_it_is_complete() {
    let mut bench = Bench::healthy();
    bench.commit(SHARD, vec![entry(1, 0, "a")]);
    bench.run(1_500);
    let key = layout().key(crate::format::layout::Name::Log(INCARNATION, LifeId(1), 0));
    let lost = bench.store.bucket().peek(&key);
    bench.store.bucket().tamper(&key, |_| None);
    bench.commit(SHARD, vec![entry(2, bench.now_ms, "b")]);
    bench.run(20_000);
    assert!(bench.archive.problem().is_some_and(|problem| problem.error.message.contains(&key)));
    assert_eq!((bench.shard().archived.index, bench.archive.may_write(), bench.archive.fence()), (1, false, None));
    bench.store.bucket().tamper(&key, |_| lost);
    bench.run(6_000);
    assert_eq!((bench.shard().archived.index, bench.archive.problem()), (2, None));
}

#[test]
fn a_process_that_was_frozen_finds_its_successor_at_once() {
    let mut bench = Bench::healthy();
    let key = layout().key(crate::format::layout::Name::Owner);
    bench.store.bucket().tamper(&key, |_| World::new(&[(1, None), (2, Some(1))]).bucket.peek(&key));
    bench.give(ArchiveEvent::LeadsBeat(true));
    bench.commit(SHARD, vec![entry(1, 0, "a")]);
    bench.now_ms += 90_000;
    bench.run(150);
    assert_eq!((bench.archive.fence(), bench.puts()), (Some(Fence::TakenOver), 0));
}

#[test]
fn a_check_takes_four_reads_for_each_upload_or_every_five_seconds() {
    let calls = |bench: &mut Bench| bench.seen.drain(..).filter(|effect| matches!(effect, ArchiveEffect::Call(_))).count();
    let mut bench = Bench::healthy();
    bench.run(60_000);
    assert_eq!(calls(&mut bench), 12 * 4);
    for index in 1..=20 {
        bench.commit(SHARD, vec![entry(index, bench.now_ms, "a")]);
        bench.run(1_200);
    }
    assert_eq!(calls(&mut bench), 20 * (2 + 4));
}

fn log_key(life: u64, seq: u64) -> String {
    layout().key(crate::format::layout::Name::Log(INCARNATION, LifeId(life), seq))
}

/// Sets the size of a log object of the earlier leader, or deletes it.
fn set_object(bench: &Bench, seq: u64, size: Option<usize>) {
    bench.store.bucket().tamper(&log_key(9, seq), |_| size.map(|size| vec![0; size].into()));
}

fn misses(bench: &Bench, seq: u64) -> bool {
    bench.archive.is_incomplete() && bench.archive.problem().is_some_and(|problem| problem.error.message.contains(&log_key(9, seq)))
}

/// A new leader. Process 9 has archived entry 5 by its object 2.
fn former_follower() -> Bench {
    let (mut bench, archived) = (Bench::healthy(), Position { index: 5, hlc: Hlc::ZERO });
    bench.give(ArchiveEvent::Lead { shard: SHARD, fork_epoch: 0, archived, committed: 5, bytes: 0 });
    bench.give(ArchiveEvent::Anchor { shard: SHARD, object: LogPlace { incarnation: INCARNATION, life: LifeId(9), seq: 2 } });
    bench
}

#[test]
fn a_new_leader_confirms_nothing_while_the_bucket_lacks_its_anchor() {
    for was_there in [false, true] {
        let mut bench = former_follower();
        set_object(&bench, 2, was_there.then_some(500));
        bench.run(5_500);
        set_object(&bench, 2, None);
        bench.commit(SHARD, vec![entry(6, bench.now_ms, "a")]);
        bench.run(20_000);
        assert_eq!((bench.shard().archived.index, misses(&bench, 2), bench.puts() > 0), (5, true, was_there));
        set_object(&bench, 2, Some(500));
        bench.run(20_000);
        assert_eq!((bench.shard().archived.index, bench.archive.is_incomplete()), (6, false));
    }
}

/// The lane has asked for a checkpoint at this index, and confirms the next entry only with it.
fn assert_starts_anew(bench: &mut Bench, index: u64) {
    assert!(bench.seen.contains(&ArchiveEffect::NeedCheckpoint { shard: SHARD, above: index }));
    assert_eq!((bench.shard().archived.index, bench.archive.is_incomplete(), bench.archive.problem()), (0, true, None));
    bench.give(ArchiveEvent::Checkpointed { shard: SHARD, at: Cut { index, ..Cut::default() } });
    assert!(bench.archive.is_incomplete() && bench.archive.needs_stamp(bench.now_ms, SHARD), "that checkpoint is older than the loss");
    let hlc = Hlc::from_millis(bench.now_ms);
    bench.give(ArchiveEvent::Checkpointed { shard: SHARD, at: Cut { index, hlc, ..Cut::default() } });
    bench.run(10_000);
    assert_eq!((bench.shard().archived.index, bench.archive.is_incomplete()), (index + 1, false));
}

#[test]
fn stand_ins_for_all_lost_objects_let_a_new_leader_start_from_a_checkpoint() {
    let mut bench = former_follower();
    bench.commit(SHARD, vec![entry(6, 0, "a")]);
    set_object(&bench, 0, Some(500));
    set_object(&bench, 2, Some(0));
    bench.run(20_000);
    assert!(misses(&bench, 1));
    set_object(&bench, 1, Some(0));
    bench.run(20_000);
    assert_starts_anew(&mut bench, 5);
}

#[test]
fn a_stand_in_for_the_own_last_object_becomes_readable_and_takes_a_checkpoint() {
    let mut bench = Bench::healthy();
    bench.commit(SHARD, vec![entry(1, 0, "a")]);
    bench.run(1_500);
    bench.store.bucket().tamper(&log_key(1, 0), |_| Some("lost".into()));
    bench.commit(SHARD, vec![entry(2, bench.now_ms, "b")]);
    bench.run(20_000);
    let at = LogPlace { incarnation: INCARNATION, life: LifeId(1), seq: 0 };
    assert!(log_object::decode(&bench.store.bucket().peek(&log_key(1, 0)).expect("it is there"), at).is_ok());
    assert_starts_anew(&mut bench, 1);
}

#[test]
fn a_stand_in_drops_no_backlog_at_the_bound() {
    let mut bench = former_follower();
    bench.give(ArchiveEvent::LogBound(1));
    bench.commit(SHARD, vec![entry(6, 0, "a")]);
    set_object(&bench, 1, Some(500));
    set_object(&bench, 2, Some(0));
    bench.run(20_000);
    assert_eq!(bench.archived(SHARD), bench.log[&SHARD]);
    assert_starts_anew(&mut bench, 5);
}

#[test]
fn a_stand_in_is_not_dated_before_the_log_when_the_clock_is_behind() {
    let (mut bench, written) = (Bench::healthy(), Hlc::from_millis(3_600_000));
    bench.commit(SHARD, vec![entry(1, written.millis(), "a")]);
    bench.archive.note_log_hlc(written);
    bench.run(1_500);
    bench.store.bucket().tamper(&log_key(1, 0), |_| Some("".into()));
    bench.run(20_000);
    let at = LogPlace { incarnation: INCARNATION, life: LifeId(1), seq: 0 };
    let (footer, _) = log_object::decode(&bench.store.bucket().peek(&log_key(1, 0)).expect("it is there"), at).expect("it is dated");
    assert_eq!((footer.made, bench.archive.needs_stamp(bench.now_ms, SHARD)), (written, true));
}

#[test]
fn a_checkpoint_counts_only_from_the_date_that_a_faster_clock_gave_the_stand_in() {
    let (mut bench, date) = (former_follower(), Hlc::from_millis(60_000));
    let at = LogPlace { incarnation: INCARNATION, life: LifeId(9), seq: 2 };
    set_object(&bench, 1, Some(500));
    bench.store.bucket().tamper(&log_key(9, 2), |_| Some(log_object::encode(at, 0, date, &[])));
    bench.run(20_000);
    for (hlc, is_incomplete) in [(Hlc::from_millis(bench.now_ms), true), (date, false)] {
        bench.give(ArchiveEvent::Checkpointed { shard: SHARD, at: Cut { index: 5, hlc, ..Cut::default() } });
        assert_eq!(bench.archive.is_incomplete(), is_incomplete);
    }
}

#[test]
fn held_entries_stay_in_the_log_until_they_are_released() {
    for is_read_from_log in [false, true] {
        let (mut bench, entries) = (Bench::healthy(), Vec::from_iter((1..=5).map(|index| entry(index, index, "write"))));
        bench.archive.hold_after(SHARD, Some(3));
        if is_read_from_log {
            bench.log.insert(SHARD, entries);
            bench.give(ArchiveEvent::Skipped { shard: SHARD, last: Position { index: 5, hlc: Hlc::from_millis(5) }, bytes: 500 });
        } else {
            bench.commit(SHARD, entries);
        }
        bench.run(5_000);
        bench.close();
        assert_eq!((bench.shard().archived.index, bench.shard().recovery_latest_ms, bench.archive.memory_bytes()), (3, 0, 0));
        bench.archive.hold_after(SHARD, None);
        bench.run(5_000);
        assert_eq!((bench.shard().archived.index, bench.shard().gaps), (5, Vec::new()));
    }
}

/// The next document says that retention has forgotten a life.
fn publish_forgetting(bench: &Bench) {
    let mut next = bench.archive.guard.registration.newest().expect("it is registered").document.clone();
    next.number += 1;
    next.retention.get_or_insert_default().has_forgotten_lives = true;
    bench.store.bucket().tamper(&registration::key(&settings(), next.number), |_| Some(next.encode()));
}

#[test]
fn the_objects_of_a_forgotten_life_may_be_absent_unless_the_document_is_older_than_a_peer() {
    for (peers, archived) in [(Vec::new(), 6), (vec![LifeId(9)], 5), (vec![LifeId(10)], 5)] {
        let mut bench = former_follower();
        bench.archive.note_peers(peers);
        bench.archive.guard.last_object = Some(LogPlace { incarnation: INCARNATION, life: LifeId(8), seq: 3 });
        publish_forgetting(&bench);
        bench.commit(SHARD, vec![entry(6, bench.now_ms, "a")]);
        bench.run(30_000);
        assert_eq!((bench.shard().archived.index, misses(&bench, 2)), (archived, archived == 5));
    }
}

#[test]
fn a_lost_anchor_is_noticed_after_a_crash_loop_has_displaced_the_seal_of_its_life() {
    let mut bench = former_follower();
    (0..2).for_each(|seq| set_object(&bench, seq, Some(500)));
    publish_forgetting(&bench);
    bench.commit(SHARD, vec![entry(6, 0, "a")]);
    bench.run(30_000);
    assert_eq!((bench.shard().archived.index, misses(&bench, 2)), (5, true));
    set_object(&bench, 2, Some(500));
    bench.run(20_000);
    assert_eq!((bench.shard().archived.index, bench.archive.is_incomplete()), (6, false));
}

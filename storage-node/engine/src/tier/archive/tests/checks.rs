//! The guard's checks: what they notice, and what they cost.

use super::*;

#[test]
fn an_older_copy_behind_the_same_endpoint_confirms_nothing_until_it_is_complete() {
    let mut bench = Bench::healthy();
    bench.commit(SHARD, vec![entry(1, 0, "a")]);
    bench.run(1_500);
    let key = layout().key(crate::tier::layout::Name::Log(INCARNATION, LifeId(1), 0));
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
    let key = layout().key(crate::tier::layout::Name::Owner);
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

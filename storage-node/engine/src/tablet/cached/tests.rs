use super::{interleavings::explore, table::ROW_BYTES_MAX, *};
use crate::tablet::{
    MemoryTablet,
    TabletFamily::{Data, Meta},
};
use std::ops::ControlFlow;

#[derive(Clone, Copy, Debug)]
enum Query {
    Get(TabletFamily, &'static str),
    Scan(TabletFamily, &'static str, &'static str),
    ScanBack(TabletFamily, &'static str, &'static str),
}

use Query::{Get, Scan, ScanBack};

/// The values that queries see until one fails. Each that succeeds adds a `;`.
fn answers(queries: &[Query], reader: &dyn TabletRead) -> String {
    let mut seen = String::new();
    for query in queries {
        let mut visit = |_: &[u8], value: &[u8]| {
            seen += &format!("[{}]", value.escape_ascii());
            ControlFlow::Continue(())
        };
        let read = match *query {
            Get(family, key) => reader.get(family, key.as_bytes()).map(|value| value.map(|value| visit(b"", &value))).map(drop),
            Scan(family, from, to) => reader.scan(family, from.as_bytes(), to.as_bytes(), &mut visit),
            ScanBack(family, from, to) => reader.scan_back(family, from.as_bytes(), to.as_bytes(), &mut visit),
        };
        if read.is_err() {
            break;
        }
        seen.push(';');
    }
    seen
}

fn put(family: TabletFamily, key: &'static str, value: &str) -> TabletChange {
    TabletChange::Put(family, key.into(), value.to_owned().into())
}

/// A record `k`, and an element under each of the prefixes `a` and `b`.
fn filled(budget_bytes: u64) -> CachedTablet {
    let cached = CachedTablet::new(ShardId(1), Arc::new(MemoryTablet::default()), Arc::new(RecordCache::new(budget_bytes, 1)), 1);
    cached.write(vec![put(Meta, "k", "old"), put(Data, "a1", "old"), put(Data, "b1", "old")]).expect("memory takes it");
    cached
}

/// Plays a reader beside a writer in every order, with an empty cache and with a warm one. The reader must see the state after a whole batch, even
/// in an attempt that it gives up. That state must be no older than its start and no newer than its end. Afterwards the cache must equal the tablet.
fn check(batches: &[&[TabletChange]], queries: &[Query]) {
    let model = filled(0).tablet;
    let after = |batch: &&[TabletChange]| model.write(batch.to_vec()).map(|()| answers(queries, &*model.snapshot()));
    let states: Vec<String> = [&[][..]].iter().chain(batches).map(after).collect::<Result<_, _>>().expect("memory takes it");
    for (warmed, reach) in [(&[][..], Reach::Disk), (queries, Reach::Memory)] {
        let schedules = explore(|scheduler| {
            let cached = CachedTablet { scheduler: Some(scheduler.clone()), ..filled(1 << 20) };
            answers(warmed, &*cached.in_memory());
            let now = || states.iter().position(|state| *state == answers(queries, &*cached.snapshot())).expect("batches are atomic");
            let (mut attempts, mut allowed) = (Vec::new(), 0..=0);
            let read = || {
                let start = now();
                cached.read_atomically(reach, &mut |reader| attempts.push(answers(queries, reader)));
                allowed = start..=now();
            };
            scheduler.run(read, || batches.iter().for_each(|batch| cached.write(batch.to_vec()).expect("memory takes it")));
            let (schedule, allowed) = (scheduler.schedule(), &states[allowed]);
            assert!(attempts.last().is_some_and(|seen| allowed.contains(seen)), "{attempts:?} under {schedule:?}");
            assert!(attempts.iter().all(|seen| allowed.iter().any(|state| state.starts_with(seen))), "{attempts:?} under {schedule:?}");
            assert_eq!(Some(&answers(queries, &*cached.in_memory())), states.last(), "the cache after {schedule:?}");
        });
        assert!(schedules > 10, "only {schedules} schedules were played");
    }
}

#[test]
fn a_record_and_its_element_change_together_in_every_interleaving() {
    check(&[&[put(Data, "a1", "new"), put(Meta, "k", "longer")]], &[Get(Meta, "k"), Get(Data, "a1")]);
}

#[test]
fn a_key_that_comes_or_goes_is_never_stale_in_any_interleaving() {
    check(&[&[put(Meta, "absent", "")], &[put(Meta, "absent", "new")]], &[Get(Meta, "absent")]);
    check(&[&[TabletChange::Delete(Meta, "k".into())], &[put(Meta, "k", "new")]], &[Get(Meta, "k")]);
    check(&[&[put(Meta, "k", "mid"), put(Meta, "k", "new")]], &[Get(Meta, "k")]);
}

#[test]
fn a_range_delete_reaches_the_cache_in_every_interleaving() {
    let range = || TabletChange::DeleteRange(Data, "a".into(), "c".into());
    check(&[&[range()]], &[Get(Data, "a1"), Get(Data, "b1")]);
    check(&[&[range()]], &[Scan(Data, "a0", "a9"), Scan(Data, "b", "c")]);
    check(&[&[range(), put(Data, "a1", "new")]], &[Get(Data, "a1")]);
    check(&[&[put(Data, "a1", "new"), range()]], &[Get(Data, "a1")]);
}

#[test]
fn scans_agree_with_gets_in_every_interleaving() {
    check(&[&[put(Data, "a2", "new"), put(Meta, "k", "new")]], &[Get(Meta, "k"), ScanBack(Data, "a0", "a9")]);
    check(&[&[TabletChange::Delete(Data, "a1".into())]], &[Get(Data, "a1"), Scan(Data, "a0", "a9")]);
    check(&[&[put(Data, "b1", "new")]], &[Get(Data, "b1"), Scan(Data, "a0", "b9")]);
    check(&[&[put(Meta, "k2", "new")]], &[Get(Meta, "k2"), Scan(Meta, "k0", "k9")]);
}

#[test]
fn a_write_to_other_keys_costs_no_snapshot() {
    let (cached, mut attempts) = (filled(1 << 20), Vec::new());
    cached.read_atomically(Reach::Memory, &mut |reader| {
        cached.write(vec![put(Meta, "other", "new"), put(Data, "b1", "new")]).expect("memory takes it");
        attempts.push(answers(&[Get(Meta, "k"), Scan(Data, "a0", "a9")], reader));
    });
    assert_eq!(attempts, ["[old];[old];"]);
}

#[test]
fn cached_rows_are_read_without_the_tablet_and_only_for_their_own() {
    let (cached, queries) = (filled(1 << 20), [Get(Meta, "k"), Get(Data, "k")]);
    cached.read_atomically(Reach::Disk, &mut |reader| drop(answers(&queries, reader)));
    cached.write(vec![put(Meta, "k", "updated")]).expect("memory takes it");
    cached.tablet.write(vec![put(Meta, "k", "behind"), put(Data, "k", "behind")]).expect("memory takes it");
    assert_eq!(answers(&queries, &*cached.in_memory()), "[updated];;");
    let next_generation = CachedTablet::new(ShardId(1), cached.tablet.clone(), cached.cache.clone(), 1);
    assert_eq!(answers(&queries, &*next_generation.in_memory()), "[behind];[behind];");
}

#[test]
fn a_row_that_outgrows_its_limit_or_the_budget_leaves_the_cache() {
    for (budget_bytes, value_bytes) in [(1 << 20, ROW_BYTES_MAX), (1_000, 1_000), (0, 1)] {
        let (cached, value) = (filled(budget_bytes), "v".repeat(value_bytes));
        answers(&[Get(Meta, "k")], &*cached.in_memory());
        cached.write(vec![put(Meta, "k", &value)]).expect("memory takes it");
        assert_eq!(cached.in_memory().get(Meta, b"k"), Ok(Some(value.into())));
        assert_eq!(cached.row_key(Meta, b"k").and_then(|key| cached.cache.get(key)), None);
    }
}

fn listed(budget_bytes: u64) -> CachedTablet {
    filled(budget_bytes).with_listings(Listed { tag: b'x', prefix_bytes: 2 })
}

#[test]
fn a_listed_range_is_scanned_without_the_tablet() {
    let (cached, queries) = (listed(1 << 20), [Scan(Data, "xa2", "xb")]);
    cached.write(vec![put(Data, "xa1", "1"), put(Data, "xa3", "3"), put(Data, "xb", "other")]).expect("memory takes it");
    assert_eq!(answers(&queries, &*cached.in_memory()), "[3];");
    cached.tablet.write(vec![put(Data, "xa2", "behind")]).expect("memory takes it");
    cached.write(vec![put(Data, "xa4", "4")]).expect("memory takes it");
    assert_eq!(answers(&queries, &*cached.in_memory()), "[3][4];");
    let delete = |from: &'static str, to: &'static str| TabletChange::DeleteRange(Data, from.into(), to.into());
    cached.write(vec![delete("a", "b"), delete("y", "z")]).expect("memory takes it");
    assert_eq!(answers(&queries, &*cached.in_memory()), "[3][4];");
    cached.write(vec![delete("w", "xa2")]).expect("memory takes it");
    assert_eq!(answers(&queries, &*cached.in_memory()), "[behind][3][4];");
}

#[test]
fn listed_scans_see_what_the_tablet_holds_while_listings_grow_and_shrink() {
    let mut rng = fastrand::Rng::with_seed(1);
    let key = |rng: &mut fastrand::Rng| {
        let (prefix, length) = (["x", "xa", "xa", "xb", "y"][rng.usize(..5)], [0, 1, 1, 1, 1, 200, 200, 300][rng.usize(..8)]);
        Bytes::from(prefix.to_owned() + &rng.char('a'..='h').to_string().repeat(length))
    };
    let rows = |reader: &dyn TabletRead, from: &[u8], to: &[u8], count: usize| {
        let mut rows = Vec::new();
        let mut visit = |key: &[u8], value: &[u8]| {
            rows.push((key.to_vec(), value.to_vec()));
            if rows.len() < count { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
        };
        reader.scan(Data, from, to, &mut visit).map(|()| rows)
    };
    for round in 0..300 {
        let cached = listed([1 << 20, 3_000][round % 2]);
        for step in 0..100 {
            let mut range = [key(&mut rng), key(&mut rng)];
            range.sort();
            let ([from, to], count) = (range, rng.usize(1..6));
            assert_eq!(rows(&*cached.in_memory(), &from, &to, count), rows(&*cached.snapshot(), &from, &to, count), "{round}, {step}");
            let change = match rng.u8(..20) {
                0 => TabletChange::DeleteRange(Data, from, to),
                1..10 => TabletChange::Delete(Data, key(&mut rng)),
                _ => TabletChange::Put(Data, key(&mut rng), step.to_string().into()),
            };
            cached.write(vec![change]).expect("memory takes it");
        }
    }
}

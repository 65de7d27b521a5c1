use super::*;
use crate::tablet::{MemoryTablet, Tablet};
use fastrand::Rng;

const FAMILY: TabletFamily = TabletFamily::Data;

/// A cache that keeps nothing.
struct NothingCached;

impl TabletRead for NothingCached {
    fn get(&self, _: TabletFamily, _: &[u8]) -> Result<Option<Bytes>, EngineError> {
        Err(EngineError::NotInMemory)
    }

    fn scan(&self, _: TabletFamily, _: &[u8], _: &[u8], _: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        Err(EngineError::NotInMemory)
    }

    fn scan_back(&self, _: TabletFamily, _: &[u8], _: &[u8], _: &mut TabletVisitor<'_>) -> Result<(), EngineError> {
        Err(EngineError::NotInMemory)
    }
}

#[derive(Clone, Debug)]
enum Query {
    Get(Bytes),
    Scan { from: Bytes, to: Bytes, is_ascending: bool, records_max: usize },
}

impl Query {
    fn random(rng: &mut Rng) -> Query {
        match rng.bool() {
            true => Query::Get(key(rng)),
            false => Query::Scan { from: key(rng), to: key(rng), is_ascending: rng.bool(), records_max: rng.usize(1..8) },
        }
    }

    fn run(&self, read: &dyn TabletRead) -> Result<Vec<[Vec<u8>; 2]>, EngineError> {
        let mut found = Vec::new();
        match self {
            Query::Get(key) => found.extend(read.get(FAMILY, key)?.map(|value| [key.to_vec(), value.to_vec()])),
            Query::Scan { from, to, is_ascending, records_max } => {
                let mut visit = |key: &[u8], value: &[u8]| {
                    found.push([key.to_vec(), value.to_vec()]);
                    if found.len() < *records_max { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
                };
                if *is_ascending { read.scan(FAMILY, from, to, &mut visit)? } else { read.scan_back(FAMILY, from, to, &mut visit)? }
            }
        }
        Ok(found)
    }
}

/// Few keys, among them direct successors of each other, so that ranges often meet.
fn key(rng: &mut Rng) -> Bytes {
    Bytes::from([rng.u8(..12), rng.u8(..2)][..rng.usize(1..=2)].to_vec())
}

fn write_randomly(tablet: &MemoryTablet, count: usize, rng: &mut Rng) -> Vec<TabletChange> {
    let change = |_| match rng.u8(..16) {
        0 => TabletChange::DeleteRange(FAMILY, key(rng), key(rng)),
        1..5 => TabletChange::Delete(FAMILY, key(rng)),
        _ => TabletChange::Put(FAMILY, key(rng), Bytes::from(vec![rng.u8(..)])),
    };
    let changes: Vec<TabletChange> = (0..count).map(change).collect();
    tablet.write(changes.clone()).expect("memory takes it");
    changes
}

fn record(tablet: &MemoryTablet, queries: &[Query], bytes_max: usize) -> ReadSet {
    let snapshot = tablet.snapshot();
    let recorder = Recorder::new(&*snapshot, bytes_max);
    queries.iter().for_each(|query| drop(query.run(&recorder)));
    recorder.finish()
}

#[test]
fn recorded_reads_can_be_repeated_without_any_cache() {
    for seed in 0..500 {
        let (mut rng, tablet) = (Rng::with_seed(seed), MemoryTablet::default());
        write_randomly(&tablet, 30, &mut rng);
        let queries: Vec<Query> = (0..6).map(|_| Query::random(&mut rng)).collect();
        let read_set = record(&tablet, &queries, usize::MAX);
        for query in &queries {
            assert_eq!(query.run(&read_set.over(Box::new(NothingCached))), query.run(&*tablet.snapshot()), "seed {seed}: {query:?}");
        }
    }
}

#[test]
fn parts_read_at_different_times_equal_the_tablet_after_the_writes_are_applied() {
    for seed in 0..500 {
        let (mut rng, tablet) = (Rng::with_seed(seed), MemoryTablet::default());
        write_randomly(&tablet, 30, &mut rng);
        let (mut read_set, mut journal) = (ReadSet::default(), Vec::new());
        for _ in 0..3 {
            let queries: Vec<Query> = (0..3).map(|_| Query::random(&mut rng)).collect();
            read_set.merge(record(&tablet, &queries, rng.usize(..1_500)));
            journal.extend(write_randomly(&tablet, 4, &mut rng));
        }
        journal.iter().for_each(|change| read_set.apply(change));
        for query in (0..60).map(|_| Query::random(&mut rng)) {
            assert_eq!(query.run(&read_set.over(tablet.snapshot())), query.run(&*tablet.snapshot()), "seed {seed}: {query:?}");
        }
    }
}

#[test]
fn a_recorder_stops_at_its_limit_and_keeps_what_it_has() {
    let tablet = MemoryTablet::default();
    let put = |number: u8| TabletChange::Put(FAMILY, Bytes::from(vec![number]), Bytes::from(vec![0; 1_000]));
    tablet.write((0..10).map(put).collect()).expect("memory takes it");
    let first = |records_max| Query::Scan { from: Bytes::new(), to: Bytes::from_static(&[0xff]), is_ascending: true, records_max };
    let read_set = record(&tablet, &[first(10)], 2_500);
    let over = read_set.over(Box::new(NothingCached));
    assert_eq!(first(3).run(&over).map(|found| found.len()), Ok(3));
    assert_eq!(first(4).run(&over), Err(EngineError::NotInMemory));
}

#[test]
fn an_error_of_the_disk_reaches_whoever_repeats_the_read() {
    let tablet = MemoryTablet::default();
    tablet.write(vec![TabletChange::Put(FAMILY, "key".into(), "value".into())]).and_then(|()| tablet.flush()).expect("memory takes it");
    assert!(tablet.rot(1));
    let queries = [Query::Get("key".into()), Query::Scan { from: "a".into(), to: "z".into(), is_ascending: false, records_max: 1 }];
    let read_set = record(&tablet, &queries, usize::MAX);
    for query in queries {
        let error = query.run(&read_set.over(tablet.in_memory())).expect_err("the record is damaged");
        assert!(error.to_string().contains("Corruption"), "{error}");
    }
}

#[test]
fn a_batched_lookup_copies_records_and_absences() {
    let tablet = MemoryTablet::default();
    tablet.write(vec![TabletChange::Put(TabletFamily::Meta, "b".into(), "value".into())]).expect("memory takes it");
    let snapshot = tablet.snapshot();
    let recorder = Recorder::new(&*snapshot, 1);
    recorder.copy_records(["c", "b", "c"].map(Bytes::from).to_vec());
    recorder.copy_records(vec!["beyond the limit".into()]);
    let read_set = recorder.finish();
    let found = ["b", "c", "beyond the limit"].map(|key| read_set.over(Box::new(NothingCached)).get(TabletFamily::Meta, key.as_bytes()));
    assert_eq!(found, [Ok(Some("value".into())), Ok(None), Err(EngineError::NotInMemory)]);
}

fn is_cached(first: &[u8], last: &[u8]) -> bool {
    [first, last].iter().all(|key| (2..10).contains(&key[0]))
}

#[test]
fn a_scan_cache_equals_the_tablet_and_keeps_to_its_limit() {
    for seed in 0..300 {
        let (mut rng, tablet) = (Rng::with_seed(seed), MemoryTablet::default());
        let bytes_max = rng.usize(..6_000);
        let mut cache = ScanCache::new(is_cached, bytes_max);
        for _ in 0..40 {
            cache.apply(&write_randomly(&tablet, rng.usize(..6), &mut rng));
            let query = Query::random(&mut rng);
            assert_eq!(query.run(&cache.over(tablet.snapshot())), query.run(&*tablet.snapshot()), "seed {seed}: {query:?}");
            assert!(cache.bytes() <= bytes_max);
        }
    }
}

#[test]
fn a_cached_scan_is_repeated_without_the_tablet_after_writes() {
    let (tablet, mut cache) = (MemoryTablet::default(), ScanCache::new(is_cached, usize::MAX));
    let put = |key: u8, value: &'static str| TabletChange::Put(FAMILY, vec![key].into(), value.into());
    let last_before = |to: u8| Query::Scan { from: vec![2].into(), to: vec![to].into(), is_ascending: false, records_max: 1 };
    tablet.write(vec![put(3, "old"), put(11, "old")]).expect("memory takes it");
    for to in [8, 12] {
        last_before(to).run(&cache.over(tablet.snapshot())).expect("memory is readable");
    }
    cache.apply(&[put(3, "new"), put(6, "added")]);
    let found = [5, 8, 9, 12].map(|to| last_before(to).run(&cache.over(&NothingCached)).map(|found| found[0][1].clone()).ok());
    assert_eq!(found, [Some(b"new".to_vec()), Some(b"added".to_vec()), None, None]);
}

//! With any of its files absent, a tablet answers like the whole one or names an absent file.

use super::*;
use crate::tablet::{MemoryTablet, RocksSettings, RocksTabletStore, TabletChange, TabletDigest, TabletRead, TabletStore, is_immutable};
use bytes::Bytes;
use fastrand::Rng;
use proptest::prelude::*;
use std::{ops::ControlFlow, path::PathBuf, sync::Arc};
use strata_archive::{
    Place,
    format::{
        documents::{FileDocument, ParentReference},
        layout::{Layout, ObjectId},
    },
};
use strata_base::{IncarnationId, ShardId};

const SETTINGS: RocksSettings =
    RocksSettings { block_cache_bytes: 8 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
const SHARD: ShardId = ShardId(1);
const FAMILIES: [TabletFamily; 2] = [TabletFamily::Meta, TabletFamily::Data];
const KEYS: u32 = 400;

fn key(number: u32) -> Bytes {
    format!("{number:04}").into()
}

/// Writes the same changes of neighbouring keys to both tablets: values in table files and in blob files, deletions of keys and of ranges.
fn write(rng: &mut Rng, tablets: [&dyn Tablet; 2], count: usize) {
    let first = rng.u32(..KEYS);
    let mut change = || {
        let (family, number) = (FAMILIES[rng.usize(..2)], first + rng.u32(..KEYS / 5));
        match rng.u8(..20) {
            0 => TabletChange::DeleteRange(family, key(number), key(number + rng.u32(..20))),
            1..5 => TabletChange::Delete(family, key(number)),
            _ => TabletChange::Put(family, key(number), rng.u64(..).to_be_bytes().repeat(rng.usize(1..250)).into()),
        }
    };
    let changes: Vec<TabletChange> = (0..count).map(|_| change()).collect();
    tablets.iter().for_each(|tablet| tablet.write(changes.clone()).expect("it takes changes"));
}

/// A checkpoint with files on several levels, and a tablet in memory with the same content.
struct Original {
    folder: tempfile::TempDir,
    model: MemoryTablet,
}

impl Original {
    fn new(rng: &mut Rng) -> Original {
        let original = Original { folder: tempfile::tempdir().expect("a folder"), model: MemoryTablet::default() };
        let mut store = original.store();
        store.options.set_disable_auto_compactions(true);
        store.options.set_target_file_size_base(1);
        drop(store.create(ShardId(2), 1).expect("a tablet"));
        let tablet = store.open_files(&store.path(ShardId(2), 1), false).expect("it opens");
        for round in 0..8 {
            write(rng, [&*tablet, &original.model], 150);
            tablet.flush().expect("it flushes");
            if round == 4 {
                FAMILIES.iter().for_each(|family| tablet.db.compact_range_cf(tablet.family(*family), None::<&[u8]>, None::<&[u8]>));
            }
        }
        tablet.checkpoint(&original.files()).expect("a checkpoint");
        original
    }

    /// Each has an empty cache.
    fn store(&self) -> RocksTabletStore {
        RocksTabletStore::new(self.folder.path(), SETTINGS).expect("a store")
    }

    fn files(&self) -> PathBuf {
        self.folder.path().join("checkpoint")
    }

    fn attach(&self, mut is_absent: impl FnMut() -> bool) -> Arc<dyn Tablet> {
        let mut names = super::super::names_in(&self.files()).expect("its files");
        names.sort();
        let (absent, present): (Vec<_>, Vec<_>) = names.into_iter().partition(|name| is_immutable(name) && is_absent());
        let source = ParentReference { place: Place::default(), path: Layout::new("path").expect("a path"), incarnation: IncarnationId(1) };
        let files = absent.into_iter().map(|name| FileDocument { name, object: ObjectId(1), size: 1, crc32: 0 }).collect();
        let present: Vec<_> = present.into_iter().map(|name| (self.files().join(&name), name)).collect();
        self.store().build(SHARD, 1, &present, Some(&AttachmentDocument { source, files })).expect("it opens without them")
    }

    fn supply(&self, tablet: &dyn Tablet, name: &str) {
        let mut head = Bytes::from(fs::read(self.files().join(name)).expect("the checkpoint has it"));
        let tail = head.split_off(head.len() / 2);
        for step in [Supply::Part(head.len() as u64, tail), Supply::Part(0, head), Supply::Finish] {
            tablet.supply(name, step).expect("it takes the file");
        }
    }
}

/// The get or scan that follows from a seed. Scans often stop early, which must hide no error.
fn read(seed: u64, tablet: &dyn TabletRead) -> Result<Vec<Vec<u8>>, EngineError> {
    let mut rng = Rng::with_seed(seed);
    let (family, first, limit, mut seen) = (FAMILIES[rng.usize(..2)], rng.u32(..KEYS), rng.usize(1..12), Vec::new());
    let (from, to) = (key(first), key(first + rng.u32(..40)));
    let mut visit = |key: &[u8], value: &[u8]| {
        seen.push([key, value].concat());
        if seen.len() < limit { ControlFlow::Continue(()) } else { ControlFlow::Break(()) }
    };
    match rng.u8(..4) {
        0 => tablet.scan(family, &from, &to, &mut visit)?,
        1 => tablet.scan_back(family, &from, &to, &mut visit)?,
        _ => seen.extend(tablet.get(family, &from)?.map(Vec::from)),
    }
    Ok(seen)
}

/// Compares a read with the model, in memory and on disk. The absent file that it met.
fn check(seed: u64, tablet: &dyn Tablet, model: &MemoryTablet) -> Option<String> {
    let expected = read(seed, &*model.snapshot());
    let in_memory = read(seed, &*tablet.in_memory());
    assert!(in_memory == expected || in_memory == Err(EngineError::NotInMemory), "in memory: {in_memory:?}");
    let found = read(seed, &*tablet.snapshot());
    let Err(EngineError::Absent { file }) = found else {
        assert!(found == expected, "on disk: {found:?}");
        return None;
    };
    assert!(tablet.attachment().is_some_and(|lacks| lacks.next_wanted(|wanted| wanted.name == file).is_some()), "{file} is wanted");
    Some(file)
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 12, max_shrink_iters: 0, ..ProptestConfig::default() })]

    #[test]
    fn a_tablet_answers_like_the_whole_one_or_names_an_absent_file(seed: u64, percent_absent in 20..=100u8) {
        let rng = &mut Rng::with_seed(seed);
        let original = Original::new(rng);
        let mut tablet = original.attach(|| rng.u8(..100) < percent_absent);
        while let Some(next) = tablet.attachment().and_then(|lacks| lacks.next_absent(|_| true)).map(|file| file.name.clone()) {
            assert!(matches!(tablet.checkpoint(&original.folder.path().join("early")), Err(EngineError::Absent { .. })));
            write(rng, [&*tablet, &original.model], 5);
            if rng.u8(..6) == 0 {
                tablet.supply(&next, Supply::Part(0, "interrupted".into())).and_then(|()| tablet.flush()).expect("it flushes");
                drop(tablet);
                tablet = original.store().open(SHARD, 1).expect("it opens again");
            }
            let mut met: Vec<String> = (0..100).filter_map(|_| check(rng.u64(..), &*tablet, &original.model)).collect();
            original.supply(&*tablet, &met.pop().unwrap_or(next));
        }
        tablet.verify().expect("every file is what was written");
        assert_eq!(TabletDigest::of(&*tablet.snapshot()), TabletDigest::of(&*original.model.snapshot()));
    }
}

#[test]
fn with_its_last_file_a_tablet_compacts_again_and_reopens_as_an_ordinary_one() {
    let rng = &mut Rng::with_seed(1);
    let original = Original::new(rng);
    drop(original.attach(|| true));
    let store = original.store();
    let tablet = store.open_files(&store.path(SHARD, 1), false).expect("it opens");
    assert_eq!(tablet.attachment().map(|lacks| lacks.wanted().len()), Some(3), "level 0 is wanted before any read");
    for _ in 0..37 {
        write(rng, [&*tablet, &original.model], 20);
        tablet.flush().expect("it flushes");
    }
    let level_0 = |tablet: &RocksTablet| {
        tablet.db.wait_for_compact(&rocksdb::WaitForCompactOptions::default()).expect("compactions end");
        tablet.db.property_int_value_cf(tablet.family(TabletFamily::Meta), "rocksdb.num-files-at-level0").expect("it counts them")
    };
    assert_eq!(level_0(&tablet), Some(40));
    while let Some(file) = tablet.attachment().and_then(|lacks| lacks.next_absent(|_| true)) {
        original.supply(&*tablet, &file.name);
    }
    assert!(level_0(&tablet) < Some(5));
    let log = fs::read_to_string(tablet.path.join("LOG")).expect("RocksDB has a log");
    assert!(!log.contains("Stopping writes") && !log.contains("Stalling writes"), "{log}");
    drop(tablet);
    assert!(store.open(SHARD, 1).expect("it opens").attachment().is_none(), "files that were compacted away are not absent");
}

#[test]
fn the_first_version_of_the_list_is_read() {
    let document =
        AttachmentDocument::decode(include_bytes!("../../../../../archive/testdata/format/v1/attachment.json")).expect("it decodes");
    assert_eq!((document.source.path.path(), &document.files[0].name[..]), ("shop/orders", "000012.sst"));
}

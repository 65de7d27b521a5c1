//! Damage in the files of an open tablet.

use super::*;
use crate::tablet::{RocksSettings, TabletStore};

const SHARD: ShardId = ShardId(1);

const FAULTS: [fn(&Path); 4] = [
    |path| edit(path, |bytes| bytes[10] ^= 1),
    |path| edit(path, |bytes| bytes.fill(0)),
    |path| edit(path, |bytes| bytes.truncate(bytes.len() - 1)),
    |path| fs::remove_file(path).expect("it is removed"),
];

fn edit(path: &Path, change: fn(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).expect("a file");
    change(&mut bytes);
    fs::write(path, bytes).expect("it is written");
}

fn read(path: &Path, take: &mut dyn FnMut(&[u8])) -> io::Result<()> {
    fs::read(path).map(|bytes| take(&bytes))
}

fn store(folder: &Path) -> RocksTabletStore {
    let settings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
    RocksTabletStore::new(folder, settings).expect("a store")
}

/// Adds a table file and a blob file. With a single key, a compaction would move such files without reading them.
fn write(tablet: &dyn Tablet) {
    let changes = ["key", "other"].map(|key| TabletChange::Put(TabletFamily::Data, key.into(), vec![7; 5_000].into()));
    tablet.write(changes.to_vec()).and_then(|()| tablet.flush()).expect("it takes a record");
}

/// A tablet with files, of which nothing is cached.
fn written(folder: &Path) -> (RocksTabletStore, Arc<RocksTablet>) {
    write(&*store(folder).create(SHARD, 1).expect("a tablet"));
    let store = store(folder);
    let tablet = store.open_files(&store.path(SHARD, 1), false).expect("it opens");
    (store, tablet)
}

fn path_of(tablet: &RocksTablet, kind: &str) -> PathBuf {
    tablet.list_files().expect("a list").into_iter().find(|file| file.name.contains(kind)).expect("a file of the kind").path
}

fn scrub(tablet: &LiveTablet<'_>) -> Result<(), EngineError> {
    tablet.files(&mut read)?.iter().try_for_each(|file| tablet.verify(file, &mut read))
}

fn compact(tablet: &RocksTablet) {
    write(tablet);
    tablet.db.compact_range_cf(tablet.family(TabletFamily::Data), None::<&[u8]>, None::<&[u8]>);
}

#[test]
fn every_fault_is_found_in_every_kind_of_file_and_metadata_is_rewritten() {
    for (kind, fault) in [".sst", ".blob", "MANIFEST", "CURRENT"].into_iter().flat_map(|kind| FAULTS.map(|fault| (kind, fault))) {
        let folder = tempfile::tempdir().expect("a folder");
        let (store, tablet) = written(folder.path());
        let (live, path) = (&store.live_tablets()[0], path_of(&tablet, kind));
        assert_eq!(scrub(live), Ok(()));
        fault(&path);
        let found = scrub(live).expect_err("it is damaged").to_string();
        assert!(found.starts_with(&format!("{} is damaged", path.display())), "{found}");
        assert!(tablet.verify().is_err(), "{found}");
        if !is_immutable(kind) {
            assert_eq!(live.rewrite_metadata().and_then(|()| scrub(live)), Ok(()));
            drop(tablet);
            assert!(store.open(SHARD, 1).and_then(|tablet| tablet.get(TabletFamily::Data, b"key")).expect("it opens").is_some());
        }
    }
}

#[test]
fn files_that_a_compaction_or_a_snapshot_has_removed_are_not_damaged() {
    let folder = tempfile::tempdir().expect("a folder");
    let (store, tablet) = written(folder.path());
    let live = &store.live_tablets()[0];
    let removals: [&dyn Fn(); 2] = [&|| compact(&tablet), &|| store.retain(SHARD, Some(2)).expect("it is removed")];
    for remove in removals {
        let files = live.files(&mut read).expect("it is sound");
        remove();
        let mut missing = |_: &Path, _: &mut dyn FnMut(&[u8])| Err(io::ErrorKind::NotFound.into());
        let table = files.iter().find(|file| file.name.ends_with(".sst")).expect("a table file");
        assert_eq!(live.verify(table, &mut missing).and_then(|()| scrub(live)), Ok(()));
    }
}

#[test]
fn a_failed_compaction_leaves_the_tablet_writable_and_is_remembered_until_it_is_withdrawn() {
    let folder = tempfile::tempdir().expect("a folder");
    let (store, tablet) = written(folder.path());
    let path = path_of(&tablet, ".sst");
    FAULTS[0](&path);
    compact(&tablet);
    let reason = tablet.damage().reason().expect("the compaction has met the damage");
    assert!(reason.contains(&*path.to_string_lossy()), "{reason}");
    store.record_damage().expect("it is recorded");
    (0..40).for_each(|_| write(&*tablet));
    assert!(!tablet.is_stalled());
    drop(tablet);
    FAULTS[0](&path);
    for remembered in [Some(reason), None] {
        let tablet = store.open(SHARD, 1).expect("it opens");
        assert_eq!(tablet.damage().reason(), remembered);
        assert!(remembered.is_none() || !tablet.is_stalled(), "the files of the pause stall no write");
        tablet.damage().set(None);
        store.record_damage().expect("it is recorded");
    }
}

#[test]
fn a_bad_block_is_found_without_the_checksum_of_its_file() {
    let folder = tempfile::tempdir().expect("a folder");
    let (store, tablet) = written(folder.path());
    let (live, path) = (&store.live_tablets()[0], path_of(&tablet, ".sst"));
    assert_eq!(live.verify_blocks(), Ok(()));
    FAULTS[0](&path);
    let found = live.verify_blocks().expect_err("it is damaged").to_string();
    assert!(found.contains(&*path.to_string_lossy()), "{found}");
}

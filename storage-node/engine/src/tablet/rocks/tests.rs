use super::{
    super::{MemoryTablet, TabletDigest, TabletStore},
    *,
};
use std::{ops::ControlFlow, sync::mpsc::sync_channel};

const SETTINGS: RocksSettings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 1 << 20, open_files: 512, direct_io: true };
const SHARD: ShardId = ShardId(1);

fn put(key: &'static str, value: &'static str) -> TabletChange {
    TabletChange::Put(TabletFamily::Meta, Bytes::from_static(key.as_bytes()), Bytes::from_static(value.as_bytes()))
}

/// A new tablet in which a key is old; and a store over its folder, whose cache has nothing in it.
fn written(folder: &Path) -> (Arc<dyn Tablet>, RocksTabletStore) {
    let store = || RocksTabletStore::new(folder, SETTINGS).expect("a store");
    let tablet = store().create(SHARD, 1).expect("a tablet");
    tablet.write(vec![put("key", "old")]).expect("it takes a record");
    (tablet, store())
}

#[test]
fn one_bit_of_a_file_is_noticed_when_a_tablet_is_verified_and_when_it_is_read() {
    use std::os::unix::fs::FileExt;
    let value = vec![b'v'; 2 * BLOB_BYTES_MIN as usize];
    for (family, extension) in [(TabletFamily::Meta, "sst"), (TabletFamily::Data, "blob")] {
        let folder = tempfile::tempdir().expect("a folder");
        let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
        let tablet = store.create(SHARD, 1).expect("a tablet");
        tablet.write(vec![TabletChange::Put(family, "key".into(), value.clone().into())]).expect("it takes a record");
        tablet.flush().expect("it is flushed");
        tablet.verify().expect("it is whole");
        drop(tablet);
        let files = fs::read_dir(store.path(SHARD, 1)).expect("its folder").filter_map(|entry| Some(entry.ok()?.path()));
        let file = files.filter(|path| path.extension().is_some_and(|found| found == extension)).min().expect("a file of the kind");
        let file = fs::OpenOptions::new().read(true).write(true).open(file).expect("it opens");
        // In the first block of a table file, and in the record of a blob file, whose head has 30 bytes and that of its record 32.
        let (mut byte, place) = ([0], if extension == "sst" { 1 } else { 70 });
        file.read_exact_at(&mut byte, place).expect("it has so many bytes");
        file.write_all_at(&[byte[0] ^ 1], place).and_then(|()| file.sync_all()).expect("it is written");
        let tablet = RocksTabletStore::new(folder.path(), SETTINGS).and_then(|store| store.open(SHARD, 1)).expect("it opens");
        let found = tablet.verify().expect_err("a file has another checksum");
        assert!(found.to_string().contains("Corruption"), "{found}");
        let read = tablet.get(family, b"key").expect_err("a record in it cannot be read");
        assert!(read.to_string().contains("Corruption"), "{read}");
    }
}

#[test]
fn what_was_just_flushed_is_in_memory() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
    let tablet = store.create(SHARD, 1).expect("a tablet");
    let values = [10, 2 * BLOB_BYTES_MIN as usize].map(|length| Bytes::from(vec![b'v'; length]));
    let change = |value: &Bytes| TabletChange::Put(TabletFamily::Data, value.len().to_string().into(), value.clone());
    tablet.write(values.iter().map(change).collect()).and_then(|()| tablet.flush()).expect("it takes records");
    for value in values {
        assert_eq!(tablet.in_memory().get(TabletFamily::Data, value.len().to_string().as_bytes()), Ok(Some(value)));
    }
}

fn first(read: &dyn TabletRead) -> Result<Option<Vec<u8>>, EngineError> {
    let mut found = None;
    read.scan(TabletFamily::Meta, b"a", b"z", &mut |_, value| {
        found = Some(value.to_vec());
        ControlFlow::Break(())
    })?;
    Ok(found)
}

#[test]
fn what_is_not_in_memory_is_said_to_be_and_a_snapshot_reads_it() {
    let folder = tempfile::tempdir().expect("a folder");
    let (written, store) = written(folder.path());
    assert_eq!(written.in_memory().get(TabletFamily::Meta, b"key"), Ok(Some(Bytes::from_static(b"old"))), "a memtable is memory");
    written.flush().expect("it flushes");
    drop(written);

    let tablet = store.open(SHARD, 1).expect("it opens");
    assert_eq!(tablet.in_memory().get(TabletFamily::Meta, b"key"), Err(EngineError::NotInMemory));
    assert_eq!(first(&*tablet.in_memory()), Err(EngineError::NotInMemory));
    let snapshot = tablet.snapshot();
    tablet.write(vec![put("key", "new")]).expect("it takes a record");
    assert_eq!(snapshot.get(TabletFamily::Meta, b"key"), Ok(Some(Bytes::from_static(b"old"))));
    assert_eq!(first(&*snapshot), Ok(Some(b"old".to_vec())));
    assert_eq!(tablet.in_memory().get(TabletFamily::Meta, b"key"), Ok(Some(Bytes::from_static(b"new"))));
    assert_eq!(
        store.open_read_only(&store.path(SHARD, 1)).map(|tablet| tablet.get(TabletFamily::Meta, b"key")).expect("it opens beside"),
        Ok(Some(Bytes::from_static(b"old"))),
        "only what is in files"
    );
}

#[test]
fn all_tablets_share_more_than_one_thread_for_compactions_and_flushes() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
    let _tablets = [1, 2, 3].map(|shard| store.create(ShardId(shard), 1).expect("a tablet"));
    let process = rocksdb::Env::new().expect("it is there");
    assert_eq!(process.get_low_priority_background_threads(), options::compaction_threads());
    assert_eq!(process.get_high_priority_background_threads(), options::FLUSH_THREADS);
}

#[test]
fn a_read_in_memory_does_not_pass_removed_records_without_end() {
    let folder = tempfile::tempdir().expect("a folder");
    let (tablet, _) = written(folder.path());
    let keys: Vec<Bytes> = (0..=SKIPPED_RECORDS_MAX).map(|number| Bytes::from(format!("b{number:06}"))).collect();
    tablet
        .write(keys.iter().map(|key| TabletChange::Put(TabletFamily::Meta, key.clone(), Bytes::new())).collect())
        .expect("it takes records");
    tablet.write(keys.iter().map(|key| TabletChange::Delete(TabletFamily::Meta, key.clone())).collect()).expect("and forgets them");
    assert_eq!(first(&*tablet.in_memory()), Err(EngineError::NotInMemory));
    assert_eq!(first(&*tablet.snapshot_in_memory()), Err(EngineError::NotInMemory));
    assert_eq!(first(&*tablet.snapshot()), Ok(Some(b"old".to_vec())));
}

/// What a moment of a tablet holds.
fn digest(tablet: &Arc<dyn Tablet>) -> TabletDigest {
    let (told, tells) = sync_channel(1);
    let moment = tablet.clone().moment(Access::Sequential).expect("a moment is held");
    moment.read(Box::new(move |read| told.send(TabletDigest::of(read)).expect("somebody waits")));
    tells.recv().expect("the moment is read").expect("it can be")
}

#[test]
fn a_moment_is_read_later_and_elsewhere() {
    let folder = tempfile::tempdir().expect("a folder");
    let (tablet, _) = written(folder.path());
    let before = digest(&tablet);
    let (told, tells) = sync_channel(1);
    let moment = tablet.clone().moment(Access::Sequential).expect("a moment is held");
    tablet.write(vec![put("key", "new"), put("other", "new")]).expect("it takes records");
    tablet.flush().expect("it flushes");
    let after = digest(&tablet);
    drop(tablet);
    moment.read(Box::new(move |read| told.send(TabletDigest::of(read)).expect("somebody waits")));
    assert_eq!(tells.recv().expect("the moment is read"), Ok(before));
    assert_eq!((before.records, after.records), (1, 2));
    assert_ne!(before, after);
}

#[test]
fn a_digest_is_of_what_a_tablet_holds_and_not_of_how_it_lies() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
    let keys: Vec<String> = (0..300).map(|number| format!("key-{number:03}")).collect();
    let record = |key: &str| TabletChange::Put(TabletFamily::Meta, Bytes::from(key.to_owned()), Bytes::from(format!("of {key}")));
    let memory: Arc<dyn Tablet> = Arc::new(MemoryTablet::default());
    memory.write(keys.iter().map(|key| record(key)).collect()).expect("it takes records");
    let expected = digest(&memory);
    assert_eq!(expected.records, 300);

    // Backwards, each overwritten once, others removed by themselves and by ranges meanwhile, in memtables and many files.
    drop(store.create(SHARD, 1).expect("a tablet"));
    let files = store.open_files(&store.path(SHARD, 1), false).expect("it opens");
    let tablet: Arc<dyn Tablet> = files.clone();
    let write = |changes: Vec<TabletChange>| tablet.write(changes).expect("it takes changes");
    for (nth, key) in keys.iter().rev().enumerate() {
        let key_bytes = || Bytes::from(key.clone());
        let passing = || TabletChange::Put(TabletFamily::Data, key_bytes(), Bytes::new());
        write(vec![TabletChange::Put(TabletFamily::Meta, key_bytes(), Bytes::from_static(b"other")), passing()]);
        write(vec![record(key), TabletChange::Delete(TabletFamily::Data, key_bytes())]);
        write(vec![passing(), TabletChange::Put(TabletFamily::System, "own".into(), Bytes::from(nth.to_string()))]);
        if nth % 50 == 0 {
            tablet.flush().expect("it flushes");
        }
    }
    write(vec![TabletChange::DeleteRange(TabletFamily::Data, "key".into(), "kez".into())]);
    assert_eq!(digest(&tablet), expected, "partly in memtables");
    tablet.flush().expect("it flushes");
    assert_eq!(digest(&tablet), expected, "in files");
    TabletFamily::ALL.iter().for_each(|family| files.db.compact_range_cf(files.family(*family), None::<&[u8]>, None::<&[u8]>));
    assert_eq!(digest(&tablet), expected, "compacted");
    write(vec![TabletChange::Put(TabletFamily::Meta, "key-150".into(), "of key-151".into())]);
    assert_ne!(digest(&tablet), expected, "one bit differs");
}

#[test]
fn a_snapshot_of_memory_is_of_one_moment_and_asks_no_disk() {
    let folder = tempfile::tempdir().expect("a folder");
    let (written, store) = written(folder.path());
    let snapshot = written.snapshot_in_memory();
    written.write(vec![put("key", "new")]).expect("it takes a record");
    assert_eq!(snapshot.get(TabletFamily::Meta, b"key"), Ok(Some(Bytes::from_static(b"old"))));
    assert_eq!(first(&*snapshot), Ok(Some(b"old".to_vec())));
    drop(snapshot);
    written.flush().expect("it flushes");
    drop(written);

    let tablet = store.open(SHARD, 1).expect("it opens");
    assert_eq!(tablet.snapshot_in_memory().get(TabletFamily::Meta, b"key"), Err(EngineError::NotInMemory));
    assert_eq!(first(&*tablet.snapshot_in_memory()), Err(EngineError::NotInMemory));
}

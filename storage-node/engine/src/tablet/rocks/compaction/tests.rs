use super::*;
use crate::tablet::{RocksSettings, TabletChange, TabletDigest, TabletStore};
use bytes::Bytes;
use rocksdb::{
    BlockBasedOptions, PerfContext, PerfMetric, PerfStatsLevel, WaitForCompactOptions,
    event_listener::{CompactionJobInfo, EventListener},
    perf::set_perf_stats,
};
use std::{ops::Range, sync::Mutex};
use strata_base::ShardId;

/// The cache is a tenth of the filters of [`ROWS`] rows.
const SETTINGS: RocksSettings =
    RocksSettings { block_cache_bytes: 32 << 10, write_buffer_bytes: 256 << 20, open_files: 512, direct_io: false };
const SHARD: ShardId = ShardId(1);
const ROWS: u64 = 250_000;

fn key(number: u64) -> Bytes {
    Bytes::copy_from_slice(&number.wrapping_mul(0x9e37_79b9_7f4a_7c15).to_be_bytes())
}

fn put(tablet: &dyn Tablet, numbers: Range<u64>) {
    let changes = numbers.map(|number| TabletChange::Put(TabletFamily::Meta, key(number), key(!number).repeat(4).into()));
    tablet.write(changes.collect()).and_then(|()| tablet.flush()).expect("it takes records");
}

fn delete(tablet: &dyn Tablet, numbers: Range<u64>) {
    let changes = numbers.map(|number| TabletChange::Delete(TabletFamily::Meta, key(number)));
    tablet.write(changes.collect()).and_then(|()| tablet.flush()).expect("it takes deletions");
}

fn only_tablet(store: &RocksTabletStore) -> Arc<RocksTablet> {
    store.compactable().next().expect("a tablet is open")
}

fn move_to_bottom(store: &RocksTabletStore) {
    let tablet = only_tablet(store);
    tablet.db.compact_range_cf(tablet.family(TabletFamily::Meta), None::<&[u8]>, None::<&[u8]>);
}

/// As many passes as there are levels, each with the compactions that it starts.
fn compact_tombstones(store: &RocksTabletStore) {
    for _ in 0..=BOTTOM_LEVEL {
        store.compact_tombstones().expect("it compacts");
        only_tablet(store).db.wait_for_compact(&WaitForCompactOptions::default()).expect("compactions end");
    }
}

/// Bytes read from table files for each lookup of a key that does not exist, as before the write of a new key.
fn bytes_per_lookup(tablet: &dyn Tablet) -> u64 {
    const LOOKUPS: u64 = 200;
    set_perf_stats(PerfStatsLevel::EnableCount);
    let mut context = PerfContext::default();
    context.reset();
    (ROWS..ROWS + LOOKUPS).for_each(|number| assert_eq!(tablet.get(TabletFamily::Meta, &key(number)), Ok(None)));
    context.metric(PerfMetric::BlockReadByte) / LOOKUPS
}

#[test]
fn files_with_whole_filters_are_rewritten_so_that_a_lookup_reads_little() {
    let folder = tempfile::tempdir().expect("a folder");
    let mut old_store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
    let mut old_table = BlockBasedOptions::default();
    old_table.set_bloom_filter(10.0, false);
    old_table.set_format_version(6);
    old_store.options.set_block_based_table_factory(&old_table);
    let old = old_store.create(SHARD, 1).expect("a tablet");
    put(&*old, 0..ROWS);
    move_to_bottom(&old_store);
    let content = TabletDigest::of(&*old.snapshot());
    drop(old);

    let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
    let tablet = store.open(SHARD, 1).expect("it opens");
    assert!(bytes_per_lookup(&*tablet) > ROWS, "each lookup reads the whole filter");
    assert_eq!([(); 2].map(|()| store.rewrite_whole_filter_file()), [Ok(1), Ok(0)]);
    let bytes = bytes_per_lookup(&*tablet);
    assert!(bytes < 16 << 10, "{bytes} bytes for each lookup");
    assert_eq!(TabletDigest::of(&*tablet.snapshot()), content);
    tablet.verify().expect("the new file has its checksum");

    drop(tablet);
    let _tablet = store.open(SHARD, 1).expect("it opens again");
    assert_eq!(store.rewrite_whole_filter_file(), Ok(0), "a file is rewritten once");
}

#[test]
fn a_lookup_in_a_bulk_loaded_tablet_reads_little() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
    let mut keys: Vec<Bytes> = (0..ROWS).map(key).collect();
    keys.sort_unstable();
    let loaded = store.create_sorted(SHARD, 1, |writer| {
        keys.iter().try_for_each(|key| writer.put(TabletFamily::Meta, key, b"value")).map(|()| Vec::new())
    });
    let bytes = bytes_per_lookup(&*loaded.expect("it is written"));
    assert!((1..16 << 10).contains(&bytes), "{bytes} bytes for each lookup");
}

#[test]
fn the_space_of_deleted_keys_comes_back_without_further_writes() {
    for is_at_bottom in [true, false] {
        let folder = tempfile::tempdir().expect("a folder");
        let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
        let tablet = store.create(SHARD, 1).expect("a tablet");
        put(&*tablet, 0..40_000);
        if is_at_bottom {
            move_to_bottom(&store);
        }
        let full_bytes = tablet.file_bytes();
        delete(&*tablet, 0..20_000);
        only_tablet(&store).db.wait_for_compact(&WaitForCompactOptions::default()).expect("compactions end");
        assert!(tablet.file_bytes() > full_bytes, "RocksDB alone frees nothing");
        compact_tombstones(&store);
        assert!(tablet.file_bytes() < full_bytes * 6 / 10, "{} of {full_bytes} bytes are left", tablet.file_bytes());
        assert_eq!(TabletDigest::of(&*tablet.snapshot()).map(|digest| digest.records), Ok(20_000));
    }
}

#[test]
fn scattered_tombstones_are_gone_after_a_scan_and_a_write_or_after_a_pause() {
    for (family, is_written) in [(TabletFamily::Meta, true), (TabletFamily::Data, true), (TabletFamily::Meta, false)] {
        let folder = tempfile::tempdir().expect("a folder");
        let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
        let tablet = store.create(SHARD, 1).expect("a tablet");
        let write = |changes: Vec<TabletChange>| tablet.write(changes).expect("it takes changes");
        let skipped_by_scan = || {
            set_perf_stats(PerfStatsLevel::EnableCount);
            let mut context = PerfContext::default();
            context.reset();
            tablet.scan(family, &[], &[0xff; 9], &mut |_, _| std::ops::ControlFlow::Continue(())).expect("it scans");
            context.metric(PerfMetric::InternalDeleteSkippedCount)
        };
        write((0..30_000).map(|number| TabletChange::Put(family, key(number), Bytes::new())).collect());
        write((300..30_000).map(|number| TabletChange::Delete(family, key(number))).collect());
        store.flush_tombstones().expect("it counts them");
        assert_eq!(skipped_by_scan(), 29_700, "deletions may still go on");
        if is_written {
            write(vec![TabletChange::Put(family, key(0), Bytes::new())]);
            write(vec![TabletChange::Put(family, key(1), Bytes::new())]);
            only_tablet(&store).db.wait_for_compact(&WaitForCompactOptions::default()).expect("the flush ends");
            compact_tombstones(&store);
        } else {
            store.flush_tombstones().expect("it flushes");
            only_tablet(&store).db.wait_for_compact(&WaitForCompactOptions::default()).expect("compactions end");
        }
        assert_eq!(skipped_by_scan(), 0, "{family:?}");
    }
}

#[test]
fn a_few_deletions_rewrite_nothing() {
    let folder = tempfile::tempdir().expect("a folder");
    let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
    let tablet = store.create(SHARD, 1).expect("a tablet");
    put(&*tablet, 0..40_000);
    move_to_bottom(&store);
    delete(&*tablet, 0..2_000);
    let names = || only_tablet(&store).live_files().expect("it lists them").into_iter().map(|file| file.name).collect::<Vec<_>>();
    let before = names();
    compact_tombstones(&store);
    assert_eq!(names(), before);
}

#[test]
fn a_restored_tablet_compacts_only_once_its_replay_has_ended() {
    let folder = tempfile::tempdir().expect("a folder");
    let [source, target] = ["source", "target"].map(|name| RocksTabletStore::new(&folder.path().join(name), SETTINGS).expect("a store"));
    let busy = source.create(SHARD, 1).expect("a tablet");
    busy.defer_compactions(true).expect("it defers");
    (0..6).for_each(|file| put(busy.as_ref(), file * 50_000..(file + 1) * 50_000));
    let checkpoint = folder.path().join("checkpoint");
    busy.checkpoint(&checkpoint).expect("a checkpoint");
    let entries = std::fs::read_dir(&checkpoint).expect("it exists").flatten();
    let files = Vec::from_iter(entries.map(|entry| (entry.path(), entry.file_name().to_string_lossy().into_owned())));

    let restored = target.build(SHARD, 1, &files, None).expect("it opens");
    let level_zero_files = || {
        let tablet = only_tablet(&target);
        tablet.db.wait_for_compact(&WaitForCompactOptions::default()).expect("compactions end");
        tablet
            .db
            .live_files()
            .expect("its files")
            .iter()
            .filter(|file| file.level == 0 && file.column_family_name == TabletFamily::Meta.name())
            .count()
    };
    (0..34).for_each(|row| put(restored.as_ref(), row..row + 1));
    assert_eq!(level_zero_files(), 40);
    restored.defer_compactions(false).expect("it compacts");
    assert!(!restored.is_stalled(), "writers do not wait for the files of the replay");
    assert_eq!(level_zero_files(), 0);
    restored.flush().expect("it flushes");
    assert_eq!(*only_tablet(&target).deferral.lock().expect("nobody has panicked"), deferral::Deferral::None);
}

/// Compactions wait while this is locked, as they do behind those of other tablets.
struct CompactionGate(Arc<Mutex<()>>);

impl EventListener for CompactionGate {
    fn on_compaction_begin(&self, _: &CompactionJobInfo) {
        drop(self.0.lock());
    }
}

#[test]
fn the_files_of_a_replay_stall_no_write_after_a_restart_or_a_split() {
    for is_restart in [true, false] {
        let (folder, gate) = (tempfile::tempdir().expect("a folder"), Arc::new(Mutex::new(())));
        let [before, mut after] = [(); 2].map(|()| RocksTabletStore::new(folder.path(), SETTINGS).expect("a store"));
        after.options.add_event_listener(CompactionGate(gate.clone()));
        let restored = before.create(SHARD, 1).expect("a tablet");
        restored.defer_compactions(true).expect("it defers");
        (0..40).for_each(|_| put(restored.as_ref(), 0..10));

        let closed = gate.lock().expect("nobody has panicked");
        let opened = if is_restart {
            drop(restored);
            after.open(SHARD, 1)
        } else {
            after.adopt(ShardId(2), 1, &restored)
        };
        let opened = opened.expect("it opens");
        let is_stalled = opened.is_stalled();
        // A tablet cannot close while its compaction waits, so a failed assertion would hang.
        drop(closed);
        assert!(!is_stalled, "restart: {is_restart}");

        let tablet = only_tablet(&after);
        tablet.db.wait_for_compact(&WaitForCompactOptions::default()).expect("compactions end");
        put(opened.as_ref(), 0..10);
        assert_eq!(*tablet.deferral.lock().expect("nobody has panicked"), deferral::Deferral::None);
    }
}

use super::*;
use crate::tablet::{RocksSettings, TabletChange, TabletStore};
use bytes::Bytes;
use std::{collections::BTreeMap, ops::ControlFlow};

const SHARD: ShardId = ShardId(1);
const ROWS: u32 = 600;

fn store(folder: &Path) -> RocksTabletStore {
    let settings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 64 << 20, open_files: 512, direct_io: false };
    RocksTabletStore::new(folder, settings).expect("a store")
}

/// Three flushes, with a reopening before the last. Each writes a third of the rows, of which those of the data family are blobs, and its number.
fn fill(folder: &Path) -> PathBuf {
    let mut rng = fastrand::Rng::with_seed(1);
    drop(store(folder).create(SHARD, 1).expect("a tablet"));
    for rounds in [0..2, 2..3] {
        let tablet = store(folder).open(SHARD, 1).expect("it opens");
        for round in rounds {
            let mut changes = vec![TabletChange::Put(TabletFamily::System, "rounds".into(), vec![round as u8 + 1].into())];
            for (family, bytes) in [(TabletFamily::Meta, 200), (TabletFamily::Data, 1_500)] {
                let row = |key: u32| TabletChange::Put(family, key.to_be_bytes().to_vec().into(), (0..bytes).map(|_| rng.u8(..)).collect());
                changes.extend((round..ROWS).step_by(3).map(row));
            }
            tablet.write(changes).and_then(|()| tablet.flush()).expect("it takes rows");
        }
    }
    store(folder).path(SHARD, 1)
}

fn files(folder: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let paths = names_in(folder).expect("a folder").into_iter().map(|name| folder.join(name));
    paths.map(|path| (path.clone(), fs::read(path).expect("a file"))).collect()
}

fn rows(tablet: &dyn Tablet, family: TabletFamily) -> BTreeMap<Bytes, Bytes> {
    let mut rows = BTreeMap::new();
    let scanned = tablet.scan(family, b"", b"z", &mut |key, value| {
        rows.insert(Bytes::copy_from_slice(key), Bytes::copy_from_slice(value));
        ControlFlow::Continue(())
    });
    scanned.map(|()| rows).expect("it can be read")
}

#[test]
fn a_cut_manifest_is_refused_or_shows_one_whole_flush_and_nothing_is_deleted() {
    let folder = tempfile::tempdir().expect("a folder");
    let (path, store) = (fill(folder.path()), store(folder.path()));
    let (before, manifest) = (files(&path), manifest::locate(&path).expect("it is sound"));
    let mut seen = Vec::new();
    for length in (0..before[&manifest].len()).step_by(5).chain([before[&manifest].len()]) {
        fs::write(&manifest, &before[&manifest][..length]).expect("it is written");
        match store.inspect(SHARD, 1) {
            Ok((tablet, _)) => {
                let rounds = rows(&*tablet, TabletFamily::System).pop_first().map_or(0, |(_, rounds)| usize::from(rounds[0]));
                assert_eq!(
                    [TabletFamily::Meta, TabletFamily::Data].map(|family| rows(&*tablet, family).len()),
                    [200 * rounds; 2],
                    "{length}"
                );
                seen.push(rounds);
            }
            Err(error) => assert!(matches!(&error, EngineError::Damaged { what, .. } if what.contains("MANIFEST")), "{error}"),
        }
    }
    seen.dedup();
    assert_eq!(seen, [2, 3]);
    assert!(files(&path) == before);
}

#[test]
fn a_missing_or_cut_file_is_named_unless_rocksdb_needs_none() {
    let folder = tempfile::tempdir().expect("a folder");
    for (path, bytes) in files(&fill(folder.path())) {
        let name = path.file_name().expect("a file").to_string_lossy();
        let is_needed = is_immutable(&name) || name == "CURRENT" || name.starts_with("MANIFEST");
        for is_missing in [false, true] {
            if is_missing { fs::remove_file(&path) } else { fs::write(&path, &bytes[..bytes.len() / 20]) }.expect("it is damaged");
            let error = store(folder.path()).inspect(SHARD, 1).err();
            let is_named = error.as_ref().map(|error| matches!(error, EngineError::Damaged { what, .. } if what.ends_with(&*name)));
            assert_eq!(is_named, is_needed.then_some(true), "{name}: {error:?}");
        }
        fs::write(&path, bytes).expect("it is put back");
    }
}

#[test]
fn a_table_file_that_does_not_open_is_named() {
    let folder = tempfile::tempdir().expect("a folder");
    let (path, store) = (fill(folder.path()), store(folder.path()));
    let tables = files(&path).into_iter().filter(|(path, _)| path.extension().is_some_and(|found| found == "sst"));
    let (table, bytes) = tables.min_by_key(|(_, bytes)| bytes.len()).expect("there is one");
    let mut refusals = 0;
    for at in (0..bytes.len()).step_by(3) {
        let mut flipped = bytes.clone();
        flipped[at] ^= 1 << (at % 8);
        fs::write(&table, flipped).expect("it is written");
        if let Err(error) = store.inspect(SHARD, 1) {
            assert!(error.to_string().contains(&*table.to_string_lossy()), "byte {at}: {error}");
            refusals += 1;
        }
    }
    assert!(refusals > 0);
}

fn remaining(folder: &Path, family: TabletFamily) -> BTreeMap<Bytes, Bytes> {
    let (store, mut rows) = (store(folder), BTreeMap::new());
    let original = store.inspect(SHARD, 1).ok().map(|(tablet, _)| tablet);
    let remains = store.remains(SHARD, 1, original, &folder.join("scratch")).expect("they are collected");
    assert!(!remains.read(family, b"", b"z", &mut |key, value| rows.extend([(key.to_vec().into(), value.to_vec().into())])));
    rows
}

#[test]
fn a_lost_manifest_loses_no_row_and_a_flipped_bit_only_its_block() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = fill(folder.path());
    let (tablet, manifest) = store(folder.path()).inspect(SHARD, 1).expect("it is sound");
    for (family, extension, lost_max) in [(TabletFamily::Meta, "sst", 25), (TabletFamily::Data, "blob", 1)] {
        let (all, before) = (rows(&*tablet, family), files(&path));
        fs::remove_file(&manifest).expect("it is removed");
        assert!(remaining(folder.path(), family) == all);
        fs::write(&manifest, &before[&manifest]).expect("it is put back");

        let of_kind = before.into_iter().filter(|(path, _)| path.extension().is_some_and(|found| found == extension));
        let (file, mut bytes) = of_kind.max_by_key(|(_, bytes)| bytes.len()).expect("there is one");
        bytes[20_000] ^= 1;
        fs::write(file, bytes).expect("it is written");
        let left = remaining(folder.path(), family);
        assert!(left.iter().all(|(key, value)| all[key] == value));
        assert!((1..=lost_max).contains(&(all.len() - left.len())), "{} rows are left", left.len());
    }
}

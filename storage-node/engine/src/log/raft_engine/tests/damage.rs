//! Damage to real files, and what must not count as such.

use super::*;
use crate::log::raft_engine::{mark::Mark, reader::FileReader};
use std::{fs, path::PathBuf};

const BUSY: ShardId = ShardId(2);

fn open(folder: &Folder) -> RaftEngineLogStore {
    folder.open(DefaultFileSystem, FILE_BYTES).expect("the log opens")
}

/// Writes and purges until files are rewritten and reused. Some batches are compressed.
fn age(log: &dyn LogStore, rounds: u64) {
    for round in 0..rounds {
        let index = log.bounds(BUSY).map_or(1, |(_, last)| last + 1);
        let data = if index.is_multiple_of(5) { vec![7; 9_000].into() } else { noise(index, 500 + index as usize) };
        let entries = vec![StoredEntry { index, term: 1, data, ..StoredEntry::default() }];
        write(log, vec![ReplicaBatch { shard: BUSY, entries, cut_before: index.checked_sub(3), ..ReplicaBatch::default() }]);
        if round % 20 == 0 {
            write(log, vec![Part::Append { back: 0, count: 1, bytes: 100 }.batch(SHARD, log.bounds(SHARD), 1)]);
        }
        in_own_thread(|| log.purge()).expect("the log is purged");
    }
}

/// An aged log as a process leaves it, which never drops it.
fn aged(is_closed: bool) -> (Folder, Lengths) {
    let running = Folder::new();
    let log = open(&running);
    age(&log, 70);
    if is_closed {
        log.close().expect("it closes");
    }
    let left = running.after_power_loss(true);
    for file in fs::read_dir(running.path()).expect("a folder").flatten() {
        fs::copy(file.path(), left.path().join(file.file_name())).expect("it is copied");
    }
    let lengths = log.marker().lengths();
    assert!(lengths.len() > 4 && lengths.values().all(|bytes| *bytes > 100) && !left.path().join("0000000000000001.raftlog").exists());
    (left, lengths)
}

/// The file that the check calls damaged.
fn blamed(folder: &Folder) -> Option<String> {
    LogCheck::read(folder.path(), FeatureLevel::FIRST, &mut |_, _| {}).expect("it can be read").damage.map(|damage| damage.to_string())
}

fn assert_blames(folder: &Folder, path: &Path, fault: &str) {
    let damage = blamed(folder);
    assert!(damage.as_ref().is_some_and(|damage| damage.contains(&*path.to_string_lossy())), "{fault} of {path:?}: {damage:?}");
}

fn batch_offsets(folder: &Folder, id: format::FileId) -> Vec<usize> {
    let (mut offsets, pace) = (vec![format::FILE_HEADER_BYTES], &mut |_| {});
    let mut file = FileReader::open(&DefaultFileSystem, folder.path(), id, usize::MAX, pace).expect("it opens");
    let walked = file.walk(offsets[0], |batch| {
        offsets.push(offsets[offsets.len() - 1] + batch.length);
        Ok(())
    });
    assert_eq!(walked.ok(), offsets.pop());
    offsets
}

fn flip(path: &Path, byte: usize, bit: usize) {
    use std::os::unix::fs::FileExt;
    let flipped = fs::read(path).expect("a file")[byte] ^ (1 << bit);
    File::options().write(true).open(path).and_then(|file| file.write_all_at(&[flipped], byte as u64)).expect("it is written");
}

fn newest(folder: &Folder, lengths: &Lengths) -> (PathBuf, usize) {
    lengths.last_key_value().map(|(id, length)| (id.path(folder.path()), *length)).expect("there are files")
}

#[test]
fn every_fault_before_the_mark_names_its_file() {
    for is_closed in [true, false] {
        let (folder, lengths) = aged(is_closed);
        for (id, length) in lengths {
            let (path, batches) = (id.path(folder.path()), batch_offsets(&folder, id));
            let bytes = fs::read(&path).expect("a file");
            let headers = (0..format::FILE_HEADER_BYTES).chain(batches.iter().flat_map(|batch| *batch..batch + format::BATCH_HEADER_BYTES));
            for (byte, bit) in headers.map(|byte| (byte, 0)).chain((0..length).rev().step_by(7).map(|byte| (byte, byte % 8))) {
                flip(&path, byte, bit);
                assert_blames(&folder, &path, &format!("bit {bit} of byte {byte}"));
                flip(&path, byte, bit);
            }
            for cut in batches.into_iter().chain([0, 30, length - 4]) {
                for rest in [0, bytes.len() - cut] {
                    fs::write(&path, [&bytes[..cut], &vec![0; rest]].concat()).expect("it is written");
                    assert_blames(&folder, &path, &format!("{rest} zeros from byte {cut}"));
                }
            }
            fs::remove_file(&path).expect("it is removed");
            assert_blames(&folder, &path, "the loss");
            fs::write(&path, bytes).expect("it is put back");
        }
        assert_eq!(open(&folder).torn_writes(), [""; 0]);
        fs::remove_dir_all(folder.path()).expect("it is removed");
        assert_blames(&folder, folder.path(), "the loss");
    }
}

#[test]
fn a_damaged_mark_hides_no_loss_and_refuses_nothing_sound() {
    let (folder, lengths) = aged(true);
    let (path, length) = newest(&folder, &lengths);
    for copy in Mark::paths(folder.path()) {
        for byte in 0..fs::read(&copy).expect("a file").len() {
            flip(&copy, byte, byte % 8);
            assert_eq!(blamed(&folder), None);
            flip(&path, length - 1, 0);
            assert_blames(&folder, &path, "the last byte");
            flip(&path, length - 1, 0);
            flip(&copy, byte, byte % 8);
        }
    }
    Mark::paths(folder.path()).iter().for_each(|copy| fs::remove_file(copy).expect("it is removed"));
    assert_eq!(blamed(&folder), None);
    for byte in [3, 75, 100] {
        flip(&path, byte, 0);
        assert_blames(&folder, &path, "a bit before a sound batch");
        flip(&path, byte, 0);
    }
}

#[test]
fn the_last_few_torn_writes_are_kept() {
    let (folder, lengths) = aged(true);
    let (path, expected) = (newest(&folder, &lengths).0, content(&open(&folder)));
    for round in 1..=6 {
        fs::write(&path, [&fs::read(&path).expect("a file")[..], b"half a write", &[0; 100]].concat()).expect("it is written");
        let (log, kept) = (open(&folder), folder.path().with_extension("torn"));
        assert_eq!((log.torn_writes().len(), content(&log)), (1, expected.clone()));
        assert_eq!(fs::read(kept.join(round.to_string())).expect("it is kept"), b"half a write");
        assert_eq!(fs::read_dir(kept).expect("a folder").count(), round.min(4));
    }
}

#[test]
fn what_an_older_build_appends_and_purges_is_no_damage() {
    for rounds in [1, 10, 100] {
        let (folder, _) = aged(true);
        let (dir, target_file_size) = (folder.path().display().to_string(), ReadableSize(FILE_BYTES));
        let older = Engine::open(Config { dir, target_file_size, purge_threshold: ReadableSize(PURGE_BYTES), ..Config::default() })
            .expect("it opens");
        for round in 0..rounds {
            let mut batch = EngineBatch::default();
            batch.put(SHARD.0, vec![LogState::Replica as u8], noise(round, 900).to_vec()).expect("a record");
            older.write(&mut batch, true).and_then(|_| in_own_thread(|| older.purge_expired_files())).expect("it is written");
        }
        drop(older);
        let log = RaftEngineLogStore::open(folder.path(), PURGE_BYTES).expect("it opens");
        assert_eq!(log.state(SHARD, LogState::Replica), Some(noise(rounds - 1, 900)));
    }
}

#[test]
fn a_power_loss_at_any_sync_of_rotations_and_purges_is_no_damage() {
    for syncs in 0..80 {
        let mut real = Real::empty();
        let (log, mut acknowledged) = (real.log(), None);
        real.disk.lose_power_after(syncs);
        for number in 0.. {
            let append = Part::Append { back: 0, count: 1, bytes: 3_000 }.batch(SHARD, acknowledged, number);
            if log.write(LogBatch { replicas: vec![append], sync: true }).is_err() {
                break;
            }
            acknowledged = log.bounds(SHARD);
            let _fails_without_power = in_own_thread(|| log.purge());
        }
        real.disk.restore_power();
        real.crash([Tear::All, Tear::Tail, Tear::Sectors][syncs as usize % 3], &mut Rng::with_seed(syncs));
        assert!(real.log().bounds(SHARD) >= acknowledged, "after {syncs} syncs");
    }
}

#[test]
fn verifying_finds_damage_and_takes_no_reused_file_for_it() {
    let (folder, _) = aged(false);
    let log = open(&folder);
    assert_eq!(log.verify(&mut |_| age(&log, 10)), Ok(()));
    let [copy, _] = Mark::paths(folder.path());
    fs::remove_file(&copy).expect("it is removed");
    let mut paced = 0;
    assert_eq!(log.verify(&mut |bytes| paced += bytes as usize), Ok(()));
    assert_eq!((paced, Mark::read(&copy).is_some()), (log.marker().lengths().values().sum(), true));
    for (id, length) in log.marker().lengths() {
        let path = id.path(folder.path());
        flip(&path, length - 1, 0);
        assert!(matches!(log.verify(&mut |_| {}), Err(EngineError::Damaged { what, .. }) if what == path.to_string_lossy()));
        flip(&path, length - 1, 0);
    }
}

fn remains_of(folder: &Folder) -> LogRemains {
    LogCheck::read(folder.path(), FeatureLevel::FIRST, &mut |_, _| {}).and_then(|check| LogRemains::read(&check)).expect("it can be read")
}

#[test]
fn a_file_that_a_purge_has_left_before_a_gap_is_neither_damage_nor_remains() {
    let (young, (folder, lengths), name) = (Folder::new(), aged(true), "0000000000000001.raftlog");
    write(&open(&young), vec![Part::Remove.batch(ShardId(9), None, 1)]);
    fs::copy(young.path().join(name), folder.path().join(name)).expect("it is copied");
    for is_damaged in [false, true] {
        assert_eq!(blamed(&folder).is_some(), is_damaged);
        assert!(!remains_of(&folder).shards.contains_key(&ShardId(9)));
        flip(&newest(&folder, &lengths).0, 3, 0);
    }
    Mark::paths(folder.path()).iter().for_each(|copy| fs::remove_file(copy).expect("it is removed"));
    flip(&newest(&folder, &lengths).0, 3, 0);
    assert!(blamed(&folder).is_some() && !remains_of(&folder).shards.contains_key(&ShardId(9)));
    flip(&newest(&folder, &lengths).0, 3, 0);
    for is_marked in [false, true] {
        drop(open(&folder));
        assert_eq!(folder.path().join(name).exists(), !is_marked);
    }
}

#[test]
fn remains_end_at_a_lost_entry_or_replacement_and_only_for_its_shard() {
    let folder = Folder::new();
    let log = open(&folder);
    for (shard, range, term) in [(SHARD, 1..=4, 1), (BUSY, 1..=2, 1), (SHARD, 3..=4, 2), (SHARD, 5..=6, 2), (BUSY, 3..=9, 1)] {
        let entries = entries(range, term).into_iter().map(|entry| StoredEntry { data: vec![7; 3_000].into(), ..entry }).collect();
        write(&log, vec![ReplicaBatch { shard, entries, ..ReplicaBatch::default() }]);
    }
    let expected = content(&log);
    drop(log);
    let row = |remains: &LogRemains, shard| remains.shards[&shard].row_through((2, 1), false);
    assert_eq!(row(&remains_of(&folder), SHARD), 1..7);
    flip(&folder.path().join("0000000000000002.raftlog"), 100, 0);
    let (remains, copy) = (remains_of(&folder), MemoryLogStore::default());
    assert_eq!([SHARD, BUSY].map(|shard| row(&remains, shard)), [1..5, 1..10]);
    remains.copy([(BUSY, 1..10)].into(), &copy).expect("they are copied");
    assert_eq!(content(&copy)[&BUSY], expected[&BUSY]);
}

#[test]
fn a_file_that_a_full_disk_has_left_without_a_header_does_not_close_the_one_before() {
    for queue in Queue::ALL {
        let (folder, lengths) = aged(true);
        let (id, length) = lengths.into_iter().rfind(|(id, _)| id.queue == queue).expect("it has files");
        let (path, expected) = (id.path(folder.path()), content(&open(&folder)));
        File::options().write(true).open(&path).and_then(|file| file.set_len(length as u64 + 1_000)).expect("space is allocated");
        fs::write(format::FileId { queue, number: id.number + 1 }.path(folder.path()), "").expect("it is created");
        flip(&path, length - 1, 0);
        assert_blames(&folder, &path, "the last byte");
        flip(&path, length - 1, 0);
        for _ in 0..2 {
            assert_eq!(content(&open(&folder)), expected);
        }
    }
}

#[test]
fn without_a_mark_a_skipped_entry_is_damage_even_behind_a_later_cut() {
    let folder = Folder::new();
    let log = open(&folder);
    (0..4).for_each(|_| write(&log, vec![Part::Append { back: 0, count: 1, bytes: 3_000 }.batch(SHARD, log.bounds(SHARD), 0)]));
    write(&log, vec![ReplicaBatch { shard: SHARD, cut_before: Some(4), ..ReplicaBatch::default() }]);
    drop(log);
    Mark::paths(folder.path()).iter().for_each(|copy| fs::remove_file(copy).expect("it is removed"));
    let id = format::FileId { queue: Queue::Append, number: 1 };
    let cut = batch_offsets(&folder, id)[1] as u64;
    File::options().write(true).open(id.path(folder.path())).and_then(|file| file.set_len(cut)).expect("it is cut");
    assert!(blamed(&folder).is_some_and(|damage| damage.contains("it lacks entry 2")));
}

#[test]
fn an_error_of_the_system_that_raft_engine_unwraps_is_no_damage() {
    let is_damage = |panic: &str| matches!(opening_error(Path::new("log"), panic), EngineError::Damaged { .. });
    assert!(!is_damage("called `Result::unwrap()` on an `Err` value: ThreadPoolBuildError { kind: IOError(..) }"));
    assert!(is_damage("memtable 1 has a hole"));
}

#[test]
fn syncing_the_mark_opens_no_file() {
    let folder = Folder::new();
    let (log, [first, second], moved) = (open(&folder), Mark::paths(folder.path()), folder.path().with_extension("moved"));
    fs::rename(second, &moved).expect("it is moved");
    age(&log, 1);
    log.sync_mark().expect("it is synced");
    assert_eq!(Mark::read(&moved), Mark::read(&first));
}

#[test]
fn the_check_reports_its_progress_after_each_file() {
    let ((folder, lengths), mut steps) = (aged(true), Vec::new());
    LogCheck::read(folder.path(), FeatureLevel::FIRST, &mut |done, total| steps.push((done, total))).expect("it can be read");
    let total: u64 = lengths.keys().map(|id| id.length(folder.path())).sum();
    assert_eq!((steps[0], &steps[lengths.len()..]), ((0, total), &[(total, total)][..]));
    assert!(steps.is_sorted_by(|one, next| one < next), "{steps:?}");
}

#[test]
fn no_fault_lets_an_earlier_entry_pass_for_the_last() {
    for is_closed in [true, false] {
        let (folder, lengths) = aged(is_closed);
        let proven = || {
            let remains = remains_of(&folder);
            [SHARD, BUSY].map(|shard| remains.shards.get(&shard).and_then(|found| found.proven_last))
        };
        let truth = proven();
        assert!(truth[0].is_some() && truth[1] == Some(70), "{truth:?}");
        let mut proofs = 0;
        for id in lengths.into_keys() {
            let path = id.path(folder.path());
            let bytes = fs::read(&path).expect("a file");
            for offset in batch_offsets(&folder, id) {
                let mut flipped = bytes.clone();
                flipped[offset + format::BATCH_HEADER_BYTES] ^= 1;
                for damaged in [Some(&flipped[..]), Some(&bytes[..offset]), None] {
                    damaged.map_or_else(|| fs::remove_file(&path), |damaged| fs::write(&path, damaged)).expect("it is damaged");
                    let found = proven();
                    assert!((0..2).all(|at| found[at].is_none() || found[at] == truth[at]), "byte {offset} of {path:?}: {found:?}");
                    proofs += usize::from(found == truth);
                }
            }
            fs::write(&path, bytes).expect("it is put back");
        }
        assert!(proofs > 0, "damage before the last entries hides nothing");
    }
}

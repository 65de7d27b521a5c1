//! Reads and power losses in the middle of a purge.

use super::*;

/// Files that take several of raft-engine's batches of rewritten entries, which end at 128 KiB.
const LARGE_FILE_BYTES: u64 = 512 << 10;

const BUSY: ShardId = ShardId(2);
const QUIET: ShardId = ShardId(3);

fn open(disk: &ForgetfulDisk, folder: &Folder, file_bytes: u64) -> RaftEngineLogStore<ForgetfulDisk> {
    folder.open(disk.clone(), file_bytes).expect("the log opens")
}

/// Gives `SHARD` three entries and `QUIET` ten, in batches of their own, and then fills so many files that the next purge rewrites them.
fn fill(log: &dyn LogStore, file_bytes: u64) {
    let append = |shard, number, bytes: u64| {
        write(log, vec![Part::Append { back: 0, count: 1, bytes: bytes as usize }.batch(shard, log.bounds(shard), number)]);
    };
    (0..3).for_each(|number| append(SHARD, number, file_bytes / 5));
    (0..10).for_each(|number| append(QUIET, number, file_bytes / 8));
    (0..6).for_each(|number| append(BUSY, number, file_bytes));
    write(log, vec![ReplicaBatch { shard: BUSY, cut_before: Some(7), ..ReplicaBatch::default() }]);
}

#[test]
fn a_read_finds_entries_that_a_purge_moves_meanwhile() {
    let (disk, folder) = (ForgetfulDisk::default(), Folder::new());
    let log = Arc::new(open(&disk, &folder, FILE_BYTES));
    fill(&*log, FILE_BYTES);
    let (expected, bytes_before, purging) = (content(&*log), log.disk_bytes(), Arc::clone(&log));
    disk.before_next_read(move || assert_eq!(in_own_thread(|| purging.purge()), Ok(Vec::new())));
    assert_eq!(content(&*log), expected);
    assert!(log.disk_bytes() < bytes_before, "the purge removed files");
}

#[test]
fn a_power_loss_during_a_purge_tears_no_entry() {
    for syncs in 0.. {
        let (disk, folder) = (ForgetfulDisk::default(), Folder::new());
        let log = open(&disk, &folder, LARGE_FILE_BYTES);
        fill(&log, LARGE_FILE_BYTES);
        assert_eq!(in_own_thread(|| log.purge()), Ok(Vec::new()));
        // Most rewritten entries are garbage now, so the next purge copies the others again. Recovery prefers these copies.
        write(&log, vec![ReplicaBatch { shard: QUIET, cut_before: Some(11), ..ReplicaBatch::default() }]);
        let expected = content(&log);
        disk.lose_power_after(syncs);
        let purged = in_own_thread(|| log.purge());
        let folder = folder.after_power_loss(true);
        let left = open(&disk.crash(folder.path(), Tear::Hole, &mut Rng::with_seed(1)), &folder, LARGE_FILE_BYTES);
        assert!(content(&left) == expected, "the power was lost after {syncs} syncs");
        // raft-engine syncs when it is dropped.
        disk.restore_power();
        if purged.is_ok() {
            assert!(syncs >= 2, "the purge rewrote entries");
            break;
        }
        assert!(log.purge().is_err(), "nothing succeeds after a failed sync");
        assert!(syncs < 20, "the purge fails although the power stays: {purged:?}");
    }
}

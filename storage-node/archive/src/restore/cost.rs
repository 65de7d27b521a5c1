//! How long a node would take to restore its shards, and which checkpoints keep that bounded.
//!
//! A restore downloads the files of each shard's last checkpoint, and replays its *backlog*: the log behind that checkpoint. Shards share the
//! node's network and cores, and the log of one shard is replayed by one thread.

use crate::read::survey::position_in;
use bytes::Bytes;
use std::{cmp::Reverse, collections::BTreeSet};
use strata_base::ShardId;

/// The time to download a byte and write it to disk: 1 Gbit/s.
const DOWNLOAD_NS_PER_BYTE: u64 = 8;

/// The time of a thread to replay a put or a delete, apart from its bytes. Most of it is spent waiting for requests and compactions.
const REPLAY_NS_PER_ROW: u64 = 8_000;

/// The time of a thread to check, copy and flush a byte of log.
const REPLAY_NS_PER_BYTE: u64 = 4;

/// The time to plan a restore, open the tablets and elect leaders.
const START_MS: u64 = 5_000;

/// Maximum estimated replay time of a node. One that is half as fast as these constants say takes two minutes.
const REPLAY_MS_MAX: u64 = 60_000;

const NS_PER_MS: u64 = 1_000_000;

/// The size of a shard's log behind its last checkpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Backlog {
    /// The counted entries have `after < index <= last`.
    after: u64,
    last: u64,
    rows: u64,
    bytes: u64,
}

impl Backlog {
    /// Counts an entry with so many puts and deletes.
    pub fn add(&mut self, index: u64, rows: u64, bytes: u64) {
        if self.bytes == 0 {
            self.after = index.saturating_sub(1);
        }
        (self.last, self.rows, self.bytes) = (index, self.rows.saturating_add(rows), self.bytes.saturating_add(bytes));
    }

    /// The size of its entries.
    pub fn bytes(&self) -> u64 {
        self.bytes
    }

    /// Subtracts what a checkpoint holds. It reads only the beginning of the document, which may have megabytes.
    pub fn note_checkpoint(&mut self, document: &[u8]) {
        if let Some(at) = position_in(document) {
            self.cut(at.index);
        }
    }

    /// The entries that were applied during the upload remain, at the average size.
    fn cut(&mut self, index: u64) {
        let after = self.after.max(index);
        let (left, all) = (self.last.saturating_sub(after), self.last.saturating_sub(self.after).max(1));
        let scale = |count: u64| (u128::from(count) * u128::from(left) / u128::from(all)) as u64;
        *self = Backlog { after, last: self.last, rows: scale(self.rows), bytes: scale(self.bytes) };
    }

    /// Whether it has passed a multiple of 4,096 rows or of 1 MiB. Only then is it worth a write; a restart forgets milliseconds of replay.
    pub fn has_moved_from(&self, before: &Backlog) -> bool {
        (self.rows >> 12, self.bytes >> 20) != (before.rows >> 12, before.bytes >> 20)
    }

    /// `shard(8) after(8) last(8) rows(8) bytes(8)`. Another format needs another key.
    pub fn encode(&self, shard: ShardId) -> Bytes {
        [shard.0, self.after, self.last, self.rows, self.bytes].into_iter().flat_map(u64::to_be_bytes).collect()
    }

    /// None for the record of another shard, which a split or a restore has copied.
    pub fn decode(shard: ShardId, record: &[u8]) -> Option<Backlog> {
        let (words, []) = record.as_chunks::<8>() else { return None };
        let [owner, after, last, rows, bytes] = <[[u8; 8]; 5]>::try_from(words).ok()?.map(u64::from_be_bytes);
        (owner == shard.0).then_some(Backlog { after, last, rows, bytes })
    }

    fn replay_ms(&self, speedup: u64) -> u64 {
        let thread_ns = self.rows.saturating_mul(REPLAY_NS_PER_ROW).saturating_add(self.bytes.saturating_mul(REPLAY_NS_PER_BYTE));
        download_ms(self.bytes) + thread_ns / speedup / NS_PER_MS
    }
}

/// The work of restoring one replica.
#[derive(Clone, Copy, Debug)]
pub struct ShardCost {
    /// Its shard.
    pub shard: ShardId,
    /// The size of the last checkpoint.
    pub file_bytes: u64,
    /// The log behind it.
    pub backlog: Backlog,
}

/// The time that a node with so many replay threads takes to restore these replicas.
pub fn restore_ms(shards: &[ShardCost], threads: usize) -> u64 {
    let files_ms: u64 = shards.iter().map(|cost| download_ms(cost.file_bytes)).sum();
    let shared_ms: u64 = shards.iter().map(|cost| cost.backlog.replay_ms(speedup(threads))).sum();
    let longest_ms = shards.iter().map(|cost| cost.backlog.replay_ms(1)).max().unwrap_or(0);
    START_MS + files_ms + shared_ms.max(longest_ms)
}

/// The fewest shards whose checkpoints bring the node's replay within its bound. A shard whose log takes less time than its files is left
/// alone, since a checkpoint may upload all those files again.
pub fn due_checkpoints(shards: &[ShardCost], threads: usize) -> BTreeSet<ShardId> {
    let mut shortest_first = shards.to_vec();
    shortest_first.sort_by_key(|cost| (cost.backlog.replay_ms(speedup(threads)), Reverse(cost.shard)));
    let (mut due, mut total_ms) = (BTreeSet::new(), 0);
    for ShardCost { shard, file_bytes, backlog } in shortest_first {
        let (files_ms, shared_ms) = (download_ms(file_bytes), backlog.replay_ms(speedup(threads)));
        if backlog.replay_ms(1) > files_ms.max(REPLAY_MS_MAX) {
            // Further cores do not help a single shard.
            due.insert(shard);
        } else if shared_ms > files_ms {
            total_ms += shared_ms;
            due.extend((total_ms > REPLAY_MS_MAX).then_some(shard));
        }
    }
    due
}

/// Flushes, compactions and downloads take about half of the cores.
fn speedup(threads: usize) -> u64 {
    (threads as u64 / 2).max(1)
}

fn download_ms(bytes: u64) -> u64 {
    bytes.saturating_mul(DOWNLOAD_NS_PER_BYTE) / NS_PER_MS
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A shard whose log takes one thread so long.
    fn shard(id: u64, file_bytes: u64, replay_ms: u64) -> ShardCost {
        let backlog = Backlog { rows: replay_ms * NS_PER_MS / REPLAY_NS_PER_ROW, ..Backlog::default() };
        ShardCost { shard: ShardId(id), file_bytes, backlog }
    }

    #[test]
    fn an_hour_of_small_writes_keeps_the_restore_and_the_uploads_bounded() {
        // The sizes of the benchmark `worst_day`.
        const FILE_BYTES: u64 = 1_200_000_000;
        const ROW_BYTES: u64 = 87;
        for (count, threads, rows_per_second) in
            [(1, 2, 100_000), (16, 2, 100_000), (256, 2, 100_000), (1, 16, 300_000), (64, 16, 2_000_000)]
        {
            let mut shards = Vec::from_iter((0..count).map(|id| shard(id, FILE_BYTES / count, 0)));
            let (fresh_ms, rows, mut uploaded) = (restore_ms(&shards, threads), 10 * rows_per_second / count, 0);
            for index in 1..=360 {
                shards.iter_mut().for_each(|cost| cost.backlog.add(index, rows, rows * ROW_BYTES));
                for due in due_checkpoints(&shards, threads) {
                    shards[due.0 as usize].backlog.cut(index);
                    uploaded += FILE_BYTES / count;
                }
                assert!(restore_ms(&shards, threads) <= 2 * fresh_ms + REPLAY_MS_MAX, "{count} shards, {threads} threads");
            }
            assert!(uploaded <= 3 * 3_600 * rows_per_second * ROW_BYTES, "{uploaded} bytes of {count} shards");
        }
    }

    #[test]
    fn the_longest_backlogs_are_due_unless_their_files_take_longer() {
        let due = |shards: &[ShardCost], threads| Vec::from_iter(due_checkpoints(shards, threads).into_iter().map(|shard| shard.0));
        let third = REPLAY_MS_MAX / 3;
        let busy = [shard(1, 0, third), shard(2, 0, 2 * third), shard(3, 0, third)];
        assert_eq!(due(&busy, 2), [2]);
        assert!(due(&busy, 8).is_empty());
        assert_eq!(due(&[shard(1, 0, 4 * third), shard(2, 1 << 40, 9 * third), shard(3, 0, 0)], 16), [1]);
    }

    #[test]
    fn a_checkpoint_leaves_the_entries_that_came_during_its_upload() {
        let at_1234 = include_bytes!("../../testdata/format/v1/checkpoint.json");
        for (indexes, left) in [(1_001..=1_244, 10), (1_001..=1_200, 0), (2_001..=2_005, 5)] {
            let mut backlog = Backlog::default();
            indexes.for_each(|index| backlog.add(index, 3, 100));
            backlog.note_checkpoint(at_1234);
            assert_eq!((backlog.rows, backlog.bytes), (3 * left, 100 * left));
        }
    }

    #[test]
    fn backlogs_of_version_1_mean_what_they_meant() {
        strata_golden::check_fixture("testdata/format/v1/backlogs.txt", |encoding| {
            format!("{:?}", Backlog::decode(ShardId(7), &strata_golden::unhex(encoding)))
        });
    }
}

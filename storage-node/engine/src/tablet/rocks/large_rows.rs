//! Bounds the memory of threads that read large rows from the disk.
//!
//! RocksDB tells a row's size only after it has allocated the row twice. So each tablet remembers its largest row, and each read is assumed to meet
//! that one. The size is stored in the tablet, so it outlasts restarts, snapshots and splits. Where it is missing, reads learn it.

use super::{RocksTablet, TabletFamily};
use rocksdb::{ReadOptions, WriteBatch};
use std::{
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering::Relaxed},
    },
    thread::{self, ThreadId},
    time::Duration,
};

/// The key of the size, in the system family. Builds that do not know it ignore it.
const LARGEST_ROW_KEY: &[u8] = b"largest-row";

/// Rows of up to this many bytes are not tracked.
const SMALL_ROW_BYTES_MAX: usize = 128 << 10;

/// Reads take no turns if this many fit the budget.
const UNQUEUED_READS: usize = 96;

/// If no read ends for this long, the oldest loses its place. It may be a long scan, or wait for something else.
const STALL: Duration = Duration::from_secs(1);

/// Admits the reads of all tablets in order, while they fit a budget. The oldest always fits.
pub(super) struct ReadGate {
    budget_bytes: usize,
    queue: Mutex<Queue>,
}

#[derive(Default)]
struct Queue {
    /// Oldest first, including those that are admitted.
    reads: Vec<QueuedRead>,
    ended: u64,
}

struct QueuedRead {
    thread: ThreadId,
    bytes: usize,
    admitted: Arc<Condvar>,
}

impl Queue {
    fn position(&self, thread: ThreadId) -> Option<usize> {
        self.reads.iter().position(|read| read.thread == thread)
    }

    fn admitted(&self, budget_bytes: usize) -> usize {
        let totals = self.reads.iter().scan(0_usize, |total, read| {
            *total = total.saturating_add(read.bytes);
            Some(*total)
        });
        totals.take_while(|total| *total <= budget_bytes).count().max(1)
    }

    fn remove(&mut self, position: usize, budget_bytes: usize) {
        let running = self.admitted(budget_bytes) - 1;
        self.reads.remove(position);
        self.ended += 1;
        self.reads.iter().take(self.admitted(budget_bytes)).skip(running).for_each(|read| read.admitted.notify_one());
    }
}

impl ReadGate {
    pub(super) fn new(budget_bytes: usize) -> ReadGate {
        ReadGate { budget_bytes, queue: Mutex::default() }
    }

    /// Waits for a turn. None is needed for a small read, or for one within a scan that has a turn.
    fn enter(&self, bytes: usize) -> Option<Turn<'_>> {
        if bytes <= self.budget_bytes / UNQUEUED_READS {
            return None;
        }
        let (thread, admitted) = (thread::current().id(), Arc::new(Condvar::new()));
        let mut queue = self.lock();
        if queue.position(thread).is_some() {
            return None;
        }
        queue.reads.push(QueuedRead { thread, bytes, admitted: admitted.clone() });
        while queue.position(thread).is_some_and(|position| position >= queue.admitted(self.budget_bytes)) {
            let ended = queue.ended;
            let (woken, wait) = admitted.wait_timeout(queue, STALL).unwrap_or_else(PoisonError::into_inner);
            queue = woken;
            if wait.timed_out() && queue.ended == ended {
                queue.remove(0, self.budget_bytes);
            }
        }
        Some(Turn { gate: self, thread })
    }

    fn lock(&self) -> MutexGuard<'_, Queue> {
        self.queue.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// The right to read, until it is dropped.
pub(super) struct Turn<'a> {
    gate: &'a ReadGate,
    thread: ThreadId,
}

impl Drop for Turn<'_> {
    fn drop(&mut self) {
        let mut queue = self.gate.lock();
        if let Some(position) = queue.position(self.thread) {
            queue.remove(position, self.gate.budget_bytes);
        }
    }
}

/// What a tablet knows of its large rows. Only the data family has any.
#[derive(Default)]
pub(super) struct LargeRows {
    largest_bytes: AtomicUsize,
    gate: Option<Arc<ReadGate>>,
}

impl LargeRows {
    /// Reads the stored size. Absent or damaged files are left for other reads to report.
    pub(super) fn load(tablet: &RocksTablet, gate: Option<Arc<ReadGate>>) -> LargeRows {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let stored = tablet.db.get_pinned_cf_opt(tablet.family(TabletFamily::System), LARGEST_ROW_KEY, &options).ok().flatten();
        let bytes = stored.and_then(|value| <[u8; 8]>::try_from(&value[..]).ok()).map_or(0, u64::from_be_bytes);
        LargeRows { largest_bytes: AtomicUsize::new(bytes as usize), gate }
    }

    /// Takes note of a row. If it is large, returns the size of the largest.
    pub(super) fn note(&self, family: TabletFamily, bytes: usize) -> Option<usize> {
        (bytes > SMALL_ROW_BYTES_MAX && family == TabletFamily::Data).then(|| self.largest_bytes.fetch_max(bytes, Relaxed).max(bytes))
    }

    /// Waits until the disk may be read.
    pub(super) fn turn(&self, family: TabletFamily) -> Option<Turn<'_>> {
        self.gate.as_ref().filter(|_| family == TabletFamily::Data)?.enter(self.largest_bytes.load(Relaxed).saturating_mul(2))
    }
}

impl RocksTablet {
    /// Adds a row to a batch. The size goes first, since a batch that grows after a large row would copy that row.
    pub(super) fn put_row(&self, batch: &mut WriteBatch, family: TabletFamily, key: &[u8], value: &[u8]) {
        if let Some(largest) = self.large_rows.note(family, value.len()) {
            batch.put_cf(self.family(TabletFamily::System), LARGEST_ROW_KEY, (largest as u64).to_be_bytes());
        }
        batch.put_cf(self.family(family), key, value);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tablet::{RocksSettings, RocksTabletStore, TabletChange, TabletStore};
    use strata_base::ShardId;

    #[test]
    fn reads_are_admitted_in_order_while_they_fit() {
        for (sizes, wanted) in [([4, 4, 2], 3), ([4, 4, 4], 2), ([4, 7, 1], 1), ([20, 1, 1], 1)] {
            let reads = sizes.map(|bytes| QueuedRead { thread: thread::current().id(), bytes, admitted: Arc::default() });
            assert_eq!(Queue { reads: reads.into(), ended: 0 }.admitted(10), wanted, "{sizes:?}");
        }
    }

    #[test]
    fn a_stalled_read_blocks_neither_itself_nor_others() {
        let gate = ReadGate::new(10);
        let _stalled = gate.enter(10);
        assert!(gate.enter(10).is_none());
        thread::scope(|scope| {
            scope.spawn(|| assert!(gate.enter(10).is_some()));
        });
        assert!(gate.lock().reads.is_empty());
    }

    #[test]
    fn after_a_restart_only_large_rows_in_little_memory_take_turns() {
        for (row_bytes, memory_mib, takes_turns) in [(1 << 20, 128_u64, true), (64 << 10, 128, false), (1 << 20, 8_192, false)] {
            let folder = tempfile::tempdir().expect("a folder");
            let settings = RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 16 << 20, open_files: 512, direct_io: false };
            let store = RocksTabletStore::new(folder.path(), settings).expect("a store").within_memory(memory_mib << 20);
            let tablet = store.create(ShardId(1), 1).expect("a tablet");
            let row = TabletChange::Put(TabletFamily::Data, "key".into(), vec![0_u8; row_bytes].into());
            tablet.write(vec![row]).and_then(|()| tablet.flush()).expect("it takes a row");
            drop(tablet);
            let tablet = store.open_files(&store.path(ShardId(1), 1), false).expect("it opens");
            assert_eq!(tablet.large_rows.turn(TabletFamily::Data).is_some(), takes_turns);
        }
    }
}

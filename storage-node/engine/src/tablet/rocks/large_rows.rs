//! Bounds the memory of threads that read large rows from the disk.
//!
//! RocksDB tells a row's size only after it has allocated the row twice. So each tablet remembers its largest row, and each read is assumed to meet
//! that one. The size is stored in the tablet, so it outlasts restarts, snapshots and splits.
//!
//! A tablet of an older build lacks it. One scan in the background finds the size. Until then, its first reads assume the largest possible row,
//! and later ones the largest that was seen.

use super::{RocksTablet, RocksTabletStore, TabletFamily};
use rocksdb::{ReadOptions, WriteBatch};
use std::{
    sync::{
        Arc, Condvar, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst},
    },
    thread::{self, ThreadId},
    time::Duration,
};

/// The key of the size, in the system family. Builds that do not know it ignore it.
const LARGEST_ROW_KEY: &[u8] = b"largest-row";

/// Rows of up to this many bytes are not tracked.
const SMALL_ROW_BYTES_MAX: usize = 128 << 10;

/// Maximum size of a row, in bytes: it must fit one log entry.
const ROW_BYTES_MAX: usize = 12 << 20;

/// Maximum number of a tablet's reads that assume that size. They run almost one by one, and a scan can take hours.
const CAUTIOUS_READS_MAX: usize = 1_024;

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

    fn needs_turn(&self, bytes: usize) -> bool {
        bytes > self.budget_bytes / UNQUEUED_READS
    }

    /// Waits for a turn. None is needed for a small read, or for one within a scan that has a turn.
    fn enter(&self, bytes: usize) -> Option<Turn<'_>> {
        if !self.needs_turn(bytes) {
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
    /// Whether `largest_bytes` covers all rows. Only then is it stored.
    is_known: AtomicBool,
    /// Until then, the key at which the scan goes on.
    next_key: Mutex<Vec<u8>>,
    cautious_reads: AtomicUsize,
    gate: Option<Arc<ReadGate>>,
}

fn encode(bytes: usize) -> [u8; 8] {
    (bytes as u64).to_be_bytes()
}

impl LargeRows {
    /// Reads the stored size, or stores that of a new tablet. Absent or damaged files are left for other reads to report.
    pub(super) fn load(tablet: &RocksTablet, gate: Option<Arc<ReadGate>>) -> LargeRows {
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let stored = tablet.db.get_pinned_cf_opt(tablet.family(TabletFamily::System), LARGEST_ROW_KEY, &options).ok().flatten();
        let bytes = stored.and_then(|value| <[u8; 8]>::try_from(&value[..]).ok()).map(u64::from_be_bytes);
        let largest_bytes = AtomicUsize::new(bytes.unwrap_or(0) as usize);
        let rows = LargeRows { largest_bytes, is_known: AtomicBool::new(bytes.is_some()), gate, ..LargeRows::default() };
        if rows.gate.is_some() && tablet.db.latest_sequence_number() == 0 {
            rows.complete(tablet);
        }
        rows
    }

    /// Takes note of a row, and returns whether it is large.
    pub(super) fn note(&self, family: TabletFamily, bytes: usize) -> bool {
        let is_large = bytes > SMALL_ROW_BYTES_MAX && family == TabletFamily::Data;
        if is_large {
            self.largest_bytes.fetch_max(bytes, SeqCst);
        }
        is_large
    }

    /// Stores the size, once all rows are noted. If that fails, the next process scans the tablet.
    pub(super) fn complete(&self, tablet: &RocksTablet) {
        self.is_known.store(true, SeqCst);
        loop {
            let bytes = self.largest_bytes.load(SeqCst);
            let stored = tablet.db.put_cf_opt(tablet.family(TabletFamily::System), LARGEST_ROW_KEY, encode(bytes), &tablet.write_options);
            // This may have overwritten the larger size of a concurrent write.
            if stored.is_err() || self.largest_bytes.load(SeqCst) == bytes {
                return;
            }
        }
    }

    fn is_cautious(&self) -> bool {
        !self.is_known.load(SeqCst) && self.cautious_reads.load(SeqCst) < CAUTIOUS_READS_MAX
    }

    /// The memory that one read may take.
    fn read_bytes(&self) -> usize {
        if self.is_cautious() { 2 * ROW_BYTES_MAX } else { self.largest_bytes.load(SeqCst).saturating_mul(2) }
    }

    /// Whether the size is unknown, and could make reads take turns.
    fn needs_scan(&self) -> bool {
        !self.is_known.load(SeqCst) && self.gate.as_ref().is_some_and(|gate| gate.needs_turn(2 * ROW_BYTES_MAX))
    }

    /// Waits until the disk may be read.
    pub(super) fn turn(&self, family: TabletFamily) -> Option<Turn<'_>> {
        let turn = self.gate.as_ref().filter(|_| family == TabletFamily::Data)?.enter(self.read_bytes());
        if turn.is_some() && self.is_cautious() {
            self.cautious_reads.fetch_add(1, SeqCst);
        }
        turn
    }
}

impl RocksTabletStore {
    /// Scans about so many further bytes of the tablets that do not know their largest row. Waits for the disk.
    pub fn find_largest_rows(&self, mut budget_bytes: usize) {
        for tablet in self.compactable().filter(|tablet| tablet.large_rows.needs_scan()) {
            tablet.find_largest_row(&mut budget_bytes);
            if budget_bytes == 0 {
                break;
            }
        }
    }
}

impl RocksTablet {
    /// Adds a row to a batch. The size goes first, since a batch that grows after a large row would copy that row.
    pub(super) fn put_row(&self, batch: &mut WriteBatch, family: TabletFamily, key: &[u8], value: &[u8]) {
        if self.large_rows.note(family, value.len()) && self.large_rows.is_known.load(SeqCst) {
            batch.put_cf(self.family(TabletFamily::System), LARGEST_ROW_KEY, encode(self.large_rows.largest_bytes.load(SeqCst)));
        }
        batch.put_cf(self.family(family), key, value);
    }

    /// One step of the scan. After an error, the next step tries the same place again.
    fn find_largest_row(&self, budget_bytes: &mut usize) {
        /// What a row costs beside its bytes, so that a step over tiny rows is short too.
        const ROW_COST_BYTES: usize = 256;
        let mut next_key = self.large_rows.next_key.lock().unwrap_or_else(PoisonError::into_inner);
        let mut options = ReadOptions::default();
        options.fill_cache(false);
        let mut rows = self.db.raw_iterator_cf_opt(self.family(TabletFamily::Data), options);
        rows.seek(next_key.as_slice());
        while let Some((key, value)) = rows.item() {
            self.large_rows.note(TabletFamily::Data, value.len());
            next_key.clear();
            next_key.extend_from_slice(key);
            next_key.push(0);
            *budget_bytes = budget_bytes.saturating_sub(ROW_COST_BYTES + key.len() + value.len());
            if *budget_bytes == 0 {
                return;
            }
            rows.next();
        }
        if rows.status().is_ok() {
            *next_key = Vec::new();
            self.large_rows.complete(self);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::tablet::{RocksSettings, Tablet, TabletChange, TabletStore};
    use strata_base::ShardId;
    use strata_golden::{check_fixture, hex, unhex};

    const SETTINGS: RocksSettings =
        RocksSettings { block_cache_bytes: 1 << 20, write_buffer_bytes: 16 << 20, open_files: 512, direct_io: false };

    fn reopen(store: &RocksTabletStore) -> Arc<RocksTablet> {
        store.open_files(&store.path(ShardId(1), 1), false).expect("it opens")
    }

    fn row(key: &'static str, bytes: usize) -> TabletChange {
        TabletChange::Put(TabletFamily::Data, key.into(), vec![0_u8; bytes].into())
    }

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
            let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store").within_memory(memory_mib << 20);
            let tablet = store.create(ShardId(1), 1).expect("a tablet");
            tablet.write(vec![row("key", row_bytes)]).and_then(|()| tablet.flush()).expect("it takes a row");
            drop(tablet);
            let tablet = reopen(&store);
            assert_eq!(tablet.large_rows.turn(TabletFamily::Data).is_some(), takes_turns);
        }
    }

    #[test]
    fn a_tablet_of_an_older_build_assumes_the_worst_until_it_is_scanned() {
        for (row_bytes, read_bytes) in [(1 << 20, 2 << 20), (10, 0)] {
            let folder = tempfile::tempdir().expect("a folder");
            let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store").within_memory(128 << 20);
            let tablet = store.create(ShardId(1), 1).expect("a tablet");
            tablet.write(vec![row("b", row_bytes)]).expect("it takes a row");
            let forget = TabletChange::Delete(TabletFamily::System, LARGEST_ROW_KEY.into());
            tablet.write(vec![forget]).and_then(|()| tablet.flush()).expect("it forgets the size");
            drop(tablet);
            let tablet = reopen(&store);
            tablet.write(vec![row("a", row_bytes / 2)]).expect("it takes a smaller row");
            // One step for each row, and one for the end.
            for _ in 0..3 {
                assert_eq!(tablet.large_rows.read_bytes(), 2 * ROW_BYTES_MAX);
                assert_eq!(tablet.get(TabletFamily::System, LARGEST_ROW_KEY), Ok(None));
                store.find_largest_rows(1);
            }
            tablet.flush().expect("it flushes");
            drop(tablet);
            assert_eq!(reopen(&store).large_rows.read_bytes(), read_bytes);
        }
    }

    #[test]
    fn reads_of_small_rows_do_not_take_turns_throughout_a_long_scan() {
        let rows = LargeRows { gate: Some(Arc::new(ReadGate::new(64 << 20))), ..LargeRows::default() };
        let turns = (0..2 * CAUTIOUS_READS_MAX).filter(|_| rows.turn(TabletFamily::Data).is_some()).count();
        assert_eq!((turns, rows.needs_scan()), (CAUTIOUS_READS_MAX, true));
        rows.note(TabletFamily::Data, 1 << 20);
        assert!(rows.turn(TabletFamily::Data).is_some());
    }

    #[test]
    fn stored_sizes_mean_what_they_meant_and_a_bulk_load_writes_them() {
        check_fixture("testdata/format/v1/largest_rows.txt", |encoding| {
            let folder = tempfile::tempdir().expect("a folder");
            let store = RocksTabletStore::new(folder.path(), SETTINGS).expect("a store");
            let tablet = store.create(ShardId(1), 1).expect("a tablet");
            let size = TabletChange::Put(TabletFamily::System, "largest-row".into(), unhex(encoding).into());
            tablet.write(vec![size]).and_then(|()| tablet.flush()).expect("it takes the size");
            drop(tablet);
            let value = vec![0_u8; reopen(&store).large_rows.read_bytes() / 2];
            let loaded = store.create_sorted(ShardId(2), 1, |writer| writer.put(TabletFamily::Data, b"key", &value).map(|()| Vec::new()));
            let stored = loaded.expect("it is loaded").get(TabletFamily::System, b"largest-row").expect("it reads");
            assert_eq!(hex(&stored.expect("it has the size")), encoding);
            format!("{} bytes", value.len())
        });
    }
}

//! Replays archived entries no faster than the disk flushes them, and frees what they delete.
//!
//! RocksDB stalls a tablet only when that tablet has several full memtables, whatever all tablets hold together. So replay goes in rounds. The
//! tablets of one round are flushed during the next, and the third waits for that.
//!
//! A log may be longer than the volume, since its later entries delete rows or move them to the bucket. So replay also goes in steps of a part of
//! the free space. After each, the tablets are flushed and compact as usual. A full disk is given time to reclaim.

use crate::{
    descriptor::Applied,
    host::{ReplayError, replay, seal},
    memory::{Account, Purpose},
};
use std::{
    collections::BTreeMap,
    sync::{
        Arc, Mutex, PoisonError, Weak,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread::{Builder, JoinHandle, park_timeout},
    time::Duration,
};
use strata_archive::{Entry, shares::Shares};
use strata_base::ShardId;
use strata_engine::tablet::Tablet;

/// A write takes no further entry once it has this many bytes. Small effects take several times their size once they are decoded.
const WRITE_BYTES: u64 = 512 << 10;

/// A tablet's compactions are deferred once it has replayed this many bytes. Changing its options takes several syncs.
const LONG_REPLAY_BYTES: u64 = 4 << 20;

/// Maximum number of pauses of one wait for a full disk. A restore whose data does not fit must still come to its error.
const FULL_DISK_PAUSES: u32 = 300;
const FULL_DISK_PAUSE: Duration = Duration::from_millis(100);

/// The disk of the tablets.
pub struct ReplayDisk {
    /// Measures the space that is left.
    pub free_bytes: Box<dyn Fn() -> u64 + Send + Sync>,
    /// The free space below which it counts as full.
    pub reserve_bytes: u64,
}

impl ReplayDisk {
    /// The bytes of a step, with so many free.
    fn step_bytes(&self, free_bytes: u64) -> u64 {
        (free_bytes.saturating_sub(self.reserve_bytes) / 4).max(self.reserve_bytes / 8)
    }
}

/// Several threads may use it at once, each for another shard.
pub(super) struct Replayer {
    account: Account,
    round_bytes: u64,
    disk: ReplayDisk,
    pause: Duration,
    /// Replay waits below so many free bytes: the reserve, or a step less than were free when a wait ended in vain.
    full_below_bytes: AtomicU64,
    /// Whether the jobs are those of an abandoned restore, which wait for no room.
    is_draining: AtomicBool,
    /// A thread that waits for flushes holds this lock, which stops the others after their current write.
    rounds: Mutex<Rounds>,
}

#[derive(Default)]
struct Rounds {
    /// The tablets that were written in this round. Those of an abandoned restore must close.
    written: BTreeMap<ShardId, Weak<dyn Tablet>>,
    written_bytes: u64,
    /// The bytes of this step, which may have several rounds.
    step_bytes: u64,
    /// The tablet of each shard, and its bytes in all rounds.
    replayed: BTreeMap<ShardId, (Weak<dyn Tablet>, u64)>,
    /// Flushes the tablets of the round before.
    flusher: Option<JoinHandle<()>>,
}

impl Replayer {
    pub(super) fn new(account: Account, disk: ReplayDisk) -> Replayer {
        let round_bytes = Shares::of(account.capacity_bytes()).unflushed_bytes / 2;
        let (full_below_bytes, is_draining) = (disk.reserve_bytes.into(), false.into());
        Replayer { account, round_bytes, disk, pause: FULL_DISK_PAUSE, full_below_bytes, is_draining, rounds: Mutex::default() }
    }

    pub(super) fn set_draining(&self, is_draining: bool) {
        self.is_draining.store(is_draining, Relaxed);
    }

    /// Does [`replay`] in short writes. Waits for the disk.
    pub(super) fn replay(
        &self,
        shard: ShardId,
        tablet: &Arc<dyn Tablet>,
        mut applied: Applied,
        entries: Vec<Entry>,
    ) -> Result<Applied, ReplayError> {
        let (mut entries, mut reserved) = (entries.into_iter(), self.account.reserve(Purpose::Transfers));
        while let Some((batch, bytes)) = next_batch(&mut entries) {
            // For RocksDB's copy. The fetch counts the entries themselves.
            reserved.resize(bytes as usize);
            applied = replay(tablet, applied, batch)?;
            let free_bytes = (self.disk.free_bytes)();
            let is_full = self.is_full(free_bytes);
            let step_bytes = if is_full { 0 } else { self.disk.step_bytes(free_bytes) };
            self.count_write(shard, tablet, bytes, step_bytes).map_err(ReplayError::DiskFailed)?;
            if is_full {
                self.await_room();
            }
        }
        Ok(applied)
    }

    /// Does [`seal`], and lets the tablet compact as usual.
    pub(super) fn seal(&self, shard: ShardId, tablet: &Arc<dyn Tablet>) -> Result<(), String> {
        self.release(shard);
        seal(tablet)?;
        defer_compactions(tablet.as_ref(), false)
    }

    /// Lets go of a shard's tablet, which is about to be sealed or replaced.
    pub(super) fn release(&self, shard: ShardId) {
        let mut rounds = self.rounds.lock().unwrap_or_else(PoisonError::into_inner);
        rounds.written.remove(&shard);
        rounds.await_flushes();
        rounds.replayed.remove(&shard);
    }

    /// Waits while flushes are behind, and ends a step that has `step_bytes`.
    fn count_write(&self, shard: ShardId, tablet: &Arc<dyn Tablet>, bytes: u64, step_bytes: u64) -> Result<(), String> {
        let mut rounds = self.rounds.lock().unwrap_or_else(PoisonError::into_inner);
        rounds.written.insert(shard, Arc::downgrade(tablet));
        rounds.written_bytes += bytes;
        rounds.step_bytes += bytes;
        let (_, total_bytes) = rounds.replayed.entry(shard).or_insert_with(|| (Arc::downgrade(tablet), 0));
        let has_become_long = (*total_bytes + 1..=*total_bytes + bytes).contains(&LONG_REPLAY_BYTES);
        *total_bytes += bytes;
        if rounds.step_bytes >= step_bytes {
            return rounds.end_step();
        }
        if rounds.written_bytes >= self.round_bytes {
            rounds.end_round()?;
        }
        // Such an entry is too long to be in memory beside the next one.
        if bytes >= self.round_bytes {
            rounds.await_flushes();
        }
        drop(rounds);
        if has_become_long { defer_compactions(tablet.as_ref(), true) } else { Ok(()) }
    }

    fn is_full(&self, free_bytes: u64) -> bool {
        if free_bytes >= self.disk.reserve_bytes {
            self.full_below_bytes.store(self.disk.reserve_bytes, Relaxed);
        }
        free_bytes < self.full_below_bytes.load(Relaxed) && !self.is_draining.load(Relaxed)
    }

    /// Holds no lock: the thread of files may have to remove some before there is room.
    fn await_room(&self) {
        let mut free_bytes = 0;
        for _ in 0..FULL_DISK_PAUSES {
            free_bytes = (self.disk.free_bytes)();
            if !self.is_full(free_bytes) {
                return;
            }
            park_timeout(self.pause);
        }
        tracing::warn!(free_bytes, "the disk stays below its reserve during a replay, which goes on: grow the volume if the restore fails");
        self.full_below_bytes.store(free_bytes.saturating_sub(self.disk.step_bytes(free_bytes)), Relaxed);
    }
}

/// A tablet with absent files does not compact at all.
fn defer_compactions(tablet: &dyn Tablet, is_deferred: bool) -> Result<(), String> {
    if tablet.attachment().is_some() { Ok(()) } else { tablet.defer_compactions(is_deferred).map_err(|error| error.to_string()) }
}

impl Rounds {
    fn end_step(&mut self) -> Result<(), String> {
        self.step_bytes = 0;
        let tablets = self.replayed.values().filter_map(|(tablet, _)| tablet.upgrade());
        // As with a flush, a failure belongs to the restore of that tablet.
        tablets.for_each(|tablet| drop(defer_compactions(tablet.as_ref(), false)));
        self.end_round().map(|()| self.await_flushes())
    }

    fn end_round(&mut self) -> Result<(), String> {
        self.await_flushes();
        self.written_bytes = 0;
        let written = std::mem::take(&mut self.written);
        // A failure belongs to the restore of that tablet, which meets it at its next write or at its seal.
        let flush = move || written.values().filter_map(Weak::upgrade).for_each(|tablet| drop(tablet.flush()));
        let flusher = Builder::new().name("replay-flush".to_owned()).spawn(flush);
        self.flusher = Some(flusher.map_err(|error| format!("cannot start a thread: {error}"))?);
        Ok(())
    }

    fn await_flushes(&mut self) {
        if let Some(flusher) = self.flusher.take() {
            flusher.join().expect("a flush does not panic");
        }
    }
}

/// The entries of the next write, and their size.
fn next_batch(entries: &mut impl Iterator<Item = Entry>) -> Option<(Vec<Entry>, u64)> {
    let (mut batch, mut bytes) = (Vec::new(), 0);
    while bytes < WRITE_BYTES
        && let Some(entry) = entries.next()
    {
        bytes += entry.size();
        batch.push(entry);
    }
    (!batch.is_empty()).then_some((batch, bytes))
}

#[cfg(test)]
mod tests {
    use super::*;
    use bytes::Bytes;
    use std::ops::RangeInclusive;
    use strata_archive::limits::ENTRY_OVERHEAD_BYTES;
    use strata_base::Hlc;
    use strata_engine::tablet::MemoryTablet;

    fn entries(indexes: RangeInclusive<u64>) -> Vec<Entry> {
        indexes.map(|index| Entry { index, term: 1, hlc: Hlc::ZERO, payload: Bytes::new() }).collect()
    }

    fn endless() -> ReplayDisk {
        ReplayDisk { free_bytes: Box::new(|| u64::MAX), reserve_bytes: 0 }
    }

    #[test]
    fn a_full_disk_gets_the_tablets_flushed_and_holds_replay_until_it_has_room() {
        let (tablet, looks) = (Arc::new(MemoryTablet::default()), Arc::new(AtomicU64::new(0)));
        let (seen, counted) = (tablet.clone(), looks.clone());
        // It has room again at the third look after a flush.
        let disk = move || {
            let is_freed = seen.unflushed() == 0 && counted.fetch_add(1, Relaxed) >= 2;
            if is_freed { 1 << 30 } else { 0 }
        };
        let shared: Arc<dyn Tablet> = tablet.clone();
        Replayer::new(Account::default(), ReplayDisk { free_bytes: Box::new(disk), reserve_bytes: 16 })
            .replay(ShardId(1), &shared, Applied::default(), entries(1..=1))
            .expect("it follows");
        assert_eq!((tablet.unflushed(), looks.load(Relaxed)), (0, 3));
    }

    #[test]
    fn a_disk_that_stays_full_is_waited_for_again_only_when_it_has_lost_a_step() {
        let (free, looks) = (Arc::new(AtomicU64::new(0)), Arc::new(AtomicU64::new(0)));
        let (measured, counted) = (free.clone(), looks.clone());
        let free_bytes = Box::new(move || {
            counted.fetch_add(1, Relaxed);
            measured.load(Relaxed)
        });
        let replayer =
            Replayer { pause: Duration::ZERO, ..Replayer::new(Account::default(), ReplayDisk { free_bytes, reserve_bytes: 800 }) };
        let tablet: Arc<dyn Tablet> = Arc::new(MemoryTablet::default());
        let cases = [(700, false, true), (700, false, false), (600, false, false), (599, false, true), (800, false, false)];
        for (index, (free_bytes, is_draining, waits)) in (0..).zip(cases.into_iter().chain([(700, true, false), (700, false, true)])) {
            free.store(free_bytes, Relaxed);
            replayer.set_draining(is_draining);
            replayer
                .replay(ShardId(1), &tablet, Applied { index, ..Applied::default() }, entries(index + 1..=index + 1))
                .expect("it follows");
            assert_eq!(looks.swap(0, Relaxed) > 1, waits, "write {index}, with {free_bytes} bytes free");
        }
    }

    #[test]
    fn all_tablets_together_hold_two_rounds_at_most() {
        for shards in [1_usize, 64] {
            let replayer = Replayer { round_bytes: 5 * ENTRY_OVERHEAD_BYTES, ..Replayer::new(Account::default(), endless()) };
            let tablets: Vec<Arc<MemoryTablet>> = (0..shards).map(|_| Arc::default()).collect();
            for (index, shard) in (0..256_usize).map(|write| ((write / shards) as u64, write % shards)) {
                let (tablet, before) = (tablets[shard].clone() as Arc<dyn Tablet>, Applied { index, ..Applied::default() });
                replayer.replay(ShardId(shard as u64), &tablet, before, entries(index + 1..=index + 1)).expect("it follows");
                assert!(tablets.iter().map(|tablet| tablet.unflushed()).sum::<usize>() <= 10);
            }
            replayer.release(ShardId(0));
            assert!(tablets.iter().all(|tablet| Arc::strong_count(tablet) == 1), "it keeps no tablet open");
        }
    }

    #[test]
    fn many_tiny_entries_take_several_writes() {
        let (tablet, last) = (Arc::new(MemoryTablet::default()), 3 * WRITE_BYTES / ENTRY_OVERHEAD_BYTES);
        let shared: Arc<dyn Tablet> = tablet.clone();
        let applied = Replayer::new(Account::default(), endless()).replay(ShardId(1), &shared, Applied::default(), entries(1..=last));
        assert_eq!((applied.map(|applied| applied.index), tablet.unflushed()), (Ok(last), 3));
    }
}

//! Replays archived entries no faster than the disk flushes them.
//!
//! RocksDB stalls a tablet only when that tablet has several full memtables, whatever all tablets hold together. So replay goes in rounds. The
//! tablets of one round are flushed during the next, and the third waits for that.

use crate::{
    descriptor::Applied,
    host::{ReplayError, replay, seal},
    memory::{Account, Purpose},
};
use std::{
    collections::BTreeMap,
    sync::{Arc, Mutex, PoisonError, Weak},
    thread::{Builder, JoinHandle},
};
use strata_archive::{Entry, shares::Shares};
use strata_base::ShardId;
use strata_engine::tablet::Tablet;

/// A write takes no further entry once it has this many bytes. Small effects take several times their size once they are decoded.
const WRITE_BYTES: u64 = 512 << 10;

/// A tablet's compactions are deferred once it has replayed this many bytes. Changing its options takes several syncs.
const LONG_REPLAY_BYTES: u64 = 4 << 20;

/// Several threads may use it at once, each for another shard.
pub(super) struct Replayer {
    account: Account,
    round_bytes: u64,
    /// A thread that waits for flushes holds this lock, which stops the others after their current write.
    rounds: Mutex<Rounds>,
}

#[derive(Default)]
struct Rounds {
    /// The tablets that were written in this round. Those of an abandoned restore must close.
    written: BTreeMap<ShardId, Weak<dyn Tablet>>,
    written_bytes: u64,
    /// The bytes of each shard in all rounds.
    replayed_bytes: BTreeMap<ShardId, u64>,
    /// Flushes the tablets of the round before.
    flusher: Option<JoinHandle<()>>,
}

impl Replayer {
    pub(super) fn new(account: Account) -> Replayer {
        let round_bytes = Shares::of(account.capacity_bytes()).unflushed_bytes / 2;
        Replayer { account, round_bytes, rounds: Mutex::default() }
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
            let total_bytes = self.count_write(shard, tablet, bytes).map_err(ReplayError::DiskFailed)?;
            if total_bytes >= LONG_REPLAY_BYTES && total_bytes - bytes < LONG_REPLAY_BYTES {
                defer_compactions(tablet.as_ref(), true).map_err(ReplayError::DiskFailed)?;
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
        rounds.replayed_bytes.remove(&shard);
    }

    /// Waits while flushes are behind. Returns the bytes that the shard has replayed.
    fn count_write(&self, shard: ShardId, tablet: &Arc<dyn Tablet>, bytes: u64) -> Result<u64, String> {
        let mut rounds = self.rounds.lock().unwrap_or_else(PoisonError::into_inner);
        rounds.written.insert(shard, Arc::downgrade(tablet));
        rounds.written_bytes += bytes;
        if rounds.written_bytes >= self.round_bytes {
            rounds.end_round()?;
        }
        // Such an entry is too long to be in memory beside the next one.
        if bytes >= self.round_bytes {
            rounds.await_flushes();
        }
        let total_bytes = rounds.replayed_bytes.entry(shard).or_default();
        *total_bytes += bytes;
        Ok(*total_bytes)
    }
}

/// A tablet with absent files does not compact at all.
fn defer_compactions(tablet: &dyn Tablet, is_deferred: bool) -> Result<(), String> {
    if tablet.attachment().is_some() { Ok(()) } else { tablet.defer_compactions(is_deferred).map_err(|error| error.to_string()) }
}

impl Rounds {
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

    #[test]
    fn all_tablets_together_hold_two_rounds_at_most() {
        for shards in [1_usize, 64] {
            let replayer = Replayer { round_bytes: 5 * ENTRY_OVERHEAD_BYTES, ..Replayer::new(Account::default()) };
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
        let applied = Replayer::new(Account::default()).replay(ShardId(1), &shared, Applied::default(), entries(1..=last));
        assert_eq!((applied.map(|applied| applied.index), tablet.unflushed()), (Ok(last), 3));
    }
}

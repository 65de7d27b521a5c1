//! Which process made which syncs of a log, and how far the logs of other stores were seen to be.
//!
//! A volume that was rolled back to a snapshot is consistent in itself, so only others can tell. Every vote and every acknowledged entry follows a
//! sync. So a store numbers its syncs, and its peers remember the latest one: a store that lacks it has forgotten something.
//!
//! The records lie in the log, and so share its checksums and its fate in a crash. Older builds keep them and do not read them.

use super::{LogBatch, LogState, LogStore, ReplicaBatch, WHOLE_STORE};
use crate::EngineError;
use bytes::Bytes;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use strata_archive::write::log::ArchiveMemory;
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};

/// Maximum number of boots that a store remembers. A sync of an earlier one cannot be checked.
const BOOTS_MAX: usize = 32;

/// More syncs than any disk makes in a millisecond.
const SYNCS_PER_MILLI_MAX: u64 = 1_000;

/// One sync of a store's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct SyncPoint {
    /// The boot id of the process that made it. A store that was rolled back uses the same numbers again, under another boot id.
    pub boot: u64,
    /// Counts the syncs of the store, from 1 on.
    pub number: u64,
}

/// What a store remembers of its own syncs, and of those of its peers.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub struct SyncHistory {
    /// The first sync of each boot, oldest first. The last boot may have yet to make it.
    boots: Vec<SyncPoint>,
    /// The latest sync that each peer has told of.
    pub peers: BTreeMap<StoreId, SyncPoint>,
    /// How far the bucket was seen to be.
    #[serde(default)]
    pub archive: ArchiveMemory,
}

impl SyncHistory {
    /// Reads the history of a log, and records a new boot in it.
    pub fn begin_boot(log: &dyn LogStore, boot: u64) -> Result<SyncHistory, EngineError> {
        let (mut history, number) = (SyncHistory::read(log)?, syncs(log) + 1);
        // Boots without a sync have promised nothing, and a crash loop must not displace the others.
        history.boots.retain(|first| first.number < number);
        history.boots.push(SyncPoint { boot, number });
        history.boots.drain(..history.boots.len().saturating_sub(BOOTS_MAX));
        history.store(log)?;
        Ok(history)
    }

    /// The stored history, or an empty one.
    pub fn read(log: &dyn LogStore) -> Result<SyncHistory, EngineError> {
        let stored = log.state(WHOLE_STORE, LogState::SyncHistory).map_or(Ok(SyncHistory::default()), |bytes| SyncHistory::decode(&bytes));
        stored.map_err(|reason| EngineError::Damaged { what: "the sync history in the Raft log".to_owned(), reason })
    }

    /// Forgets the boots of a store whose loss a person has accepted. Its syncs go on after every one that a peer can remember.
    pub fn reset(log: &dyn LogStore, wall_ms: u64) -> Result<(), EngineError> {
        let number = syncs(log).max(wall_ms.saturating_mul(SYNCS_PER_MILLI_MAX));
        let history = SyncHistory { boots: Vec::new(), ..SyncHistory::read(log)? };
        let replicas = vec![record(LogState::SyncHistory, history.encode()), count_record(number)];
        log.write(LogBatch { replicas, sync: true })
    }

    /// Whether this is the first boot after a [reset](SyncHistory::reset).
    pub fn follows_reset(&self) -> bool {
        matches!(self.boots[..], [first] if first.number > 1)
    }

    /// Writes it to the log. It becomes durable with the next sync, and makes none, since idle peers would then keep each other busy.
    pub fn store(&self, log: &dyn LogStore) -> Result<(), EngineError> {
        log.write(LogBatch { replicas: vec![record(LogState::SyncHistory, self.encode())], sync: false })
    }

    /// The latest sync of a log with so many, if this boot has made it. What a killed process left may be in the page cache only.
    pub fn latest(&self, syncs: u64) -> Option<SyncPoint> {
        self.boots.last().filter(|first| first.number <= syncs).map(|first| SyncPoint { boot: first.boot, number: syncs })
    }

    /// Whether a log with so many syncs lacks one that a peer remembers.
    pub fn lacks(&self, syncs: u64, remembered: SyncPoint) -> bool {
        let maker = self.boots.iter().rfind(|first| first.number <= remembered.number);
        remembered.number > syncs || maker.is_some_and(|first| first.boot != remembered.boot && !planted(Mistake::BootIgnored))
    }

    /// The bytes of the record.
    pub fn encode(&self) -> Bytes {
        serde_json::to_vec(self).expect("store ids are text, so it is JSON").into()
    }

    /// Reads what [`SyncHistory::encode`] wrote.
    pub fn decode(bytes: &[u8]) -> Result<SyncHistory, String> {
        serde_json::from_slice(bytes).map_err(|error| error.to_string())
    }
}

/// The number of counted syncs that a log holds.
pub fn syncs(log: &dyn LogStore) -> u64 {
    log.state(WHOLE_STORE, LogState::Syncs).and_then(|bytes| bytes[..].try_into().ok()).map_or(0, u64::from_be_bytes)
}

/// Writes a batch, with its number if it is synced. Only one thread may call this.
pub fn write_counted(log: &dyn LogStore, mut batch: LogBatch) -> Result<(), EngineError> {
    if batch.sync && !batch.replicas.is_empty() {
        batch.replicas.push(count_record(syncs(log) + 1));
    }
    log.write(batch)
}

/// Changes nothing, but has its batch synced and counted: for a promise that is stored outside the log.
pub fn placeholder() -> ReplicaBatch {
    ReplicaBatch { shard: WHOLE_STORE, ..ReplicaBatch::default() }
}

fn count_record(number: u64) -> ReplicaBatch {
    record(LogState::Syncs, Bytes::copy_from_slice(&number.to_be_bytes()))
}

fn record(state: LogState, bytes: Bytes) -> ReplicaBatch {
    ReplicaBatch { shard: WHOLE_STORE, states: vec![(state, bytes)], ..ReplicaBatch::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::log::MemoryLogStore;

    fn vote(log: &MemoryLogStore, history: &SyncHistory) -> SyncPoint {
        let vote = ReplicaBatch { states: vec![(LogState::HardState, "vote".into())], ..ReplicaBatch::default() };
        write_counted(log, LogBatch { replicas: vec![vote], sync: true }).expect("memory takes it");
        history.latest(syncs(log)).expect("this boot has synced")
    }

    fn boot(log: &MemoryLogStore, id: u64) -> SyncHistory {
        SyncHistory::begin_boot(log, id).expect("memory takes it")
    }

    #[test]
    fn a_store_that_only_crashes_lacks_nothing() {
        let (log, mut told) = (MemoryLogStore::default(), Vec::new());
        for id in 0..4 * BOOTS_MAX {
            let history = boot(&log, id as u64);
            assert_eq!(history.latest(syncs(&log)), None);
            told.extend((0..id % 3).map(|_| vote(&log, &history)));
            assert!(history.boots.len() <= BOOTS_MAX);
            assert!(told.iter().all(|point| !history.lacks(syncs(&log), *point)));
            log.crash(id % 2);
        }
    }

    #[test]
    fn a_snapshot_lacks_a_later_sync_whatever_it_writes_until_its_loss_is_accepted() {
        let log = MemoryLogStore::default();
        let history = boot(&log, 1);
        let (before, snapshot, after) = (vote(&log, &history), log.fork(), vote(&log, &history));
        for id in 2..10 {
            let history = boot(&snapshot, id);
            assert_eq!([before, after].map(|point| history.lacks(syncs(&snapshot), point)), [false, true]);
            vote(&snapshot, &history);
        }
        SyncHistory::reset(&snapshot, 1_000).expect("memory takes it");
        assert!(!boot(&snapshot, 10).lacks(syncs(&snapshot), after));
    }

    #[test]
    fn histories_of_version_1_mean_what_they_meant() {
        strata_golden::check_fixture("testdata/format/v1/sync_histories.txt", |encoding| {
            format!("{:?}", SyncHistory::decode(encoding.as_bytes()).expect("an old history decodes"))
        });
    }
}

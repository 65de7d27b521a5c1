//! What a host is started with.

use crate::memory::Account;
use std::sync::Arc;
use strata_archive::{Place, format::layout::Layout, write::log::WhenFull};
use strata_base::TableId;
use strata_engine::{
    identity::Identity,
    log::{LogStore, MemoryLogStore},
    tablet::{MemoryTabletStore, TabletStore},
};
use strata_kv::upkeep::tiering::SlabLayout;
use strata_node_api::Catalog;

/// What a host needs to begin.
#[derive(Clone)]
pub struct HostSettings {
    /// The number of shard loops; at least 1.
    pub loops: usize,
    /// The account of the node's memory.
    pub memory: Account,
    /// Maximum size of the entries of one loop that wait in the archiver's mailbox, in bytes.
    pub feed_bytes_max: usize,
    /// Where its random numbers come from.
    pub seed: u64,
    /// The length of a tick, in milliseconds.
    pub tick_millis: u64,
    /// What the log may hold on disk, in bytes.
    pub log_bytes: u64,
    /// The budget of the record cache, in bytes.
    pub record_cache_bytes: u64,
    /// Maximum number of log entries that are kept only for the archive. The log's index holds each of them in memory.
    pub unarchived_entries_max: u64,
    /// Below this much free disk, writes that grow data are refused, in bytes.
    pub disk_reserve_bytes: u64,
    /// How long it takes to judge the disk: the default, or less, so that small runs reach it.
    pub slow_disk: SlowDiskTimes,
    /// Whether this node, where it leads and was just confirmed, answers reads by itself.
    pub leases: bool,
    /// How long whoever confirms a leader helps nobody else to lead, in milliseconds; the same on all nodes.
    pub pledge_millis: u64,
    /// How old what a follower answers may be, in milliseconds; 0 where only leaders answer.
    pub staleness_millis: u64,
    /// The most bytes of effects of one command: [`strata_kv::limits::EFFECT_BYTES_MAX`], or less, so that small runs reach it.
    pub effect_bytes_max: usize,
    /// The same of a staged write: [`strata_kv::limits::STAGED_BYTES_MAX`], or less, likewise.
    pub staged_bytes_max: usize,
    /// Which values lie in their records, and how larger ones are cut: the default, or smaller, likewise.
    pub layout: strata_kv::Layout,
    /// How many records a read may visit where others wait: [`limits::RECORDS_AT_ONCE`], or less, likewise.
    pub records_at_once: usize,
    /// Likewise for a write.
    pub write_records_at_once: usize,
    /// Ends scripts whose instructions are few and slow, and long rounds of evaluation; none in simulations.
    pub script_clock: Option<strata_kv::command::scripting::CpuClock>,
    /// Answers INFO for scripts, and counts for it; none in simulations.
    pub node: Option<&'static dyn strata_kv::LocalNode>,
    /// Its failure domain.
    pub zone: String,
    /// Its bucket; none where nothing is archived.
    pub tier: Option<TierSettings>,
}

impl HostSettings {
    /// How long a confirmed leader reads by a pledge, in milliseconds: shorter by a quarter, for clocks of different rates.
    pub(super) fn lease_millis(&self) -> u64 {
        self.pledge_millis * 3 / 4
    }

    /// The bucket that the node archives to. A scratch copy has a bucket, and no archive.
    pub(crate) fn archive(&self) -> Option<&TierSettings> {
        self.tier.as_ref().filter(|tier| !tier.read_only)
    }
}

/// When a disk counts as slow, and when no more.
#[derive(Clone, Copy, Debug)]
pub struct SlowDiskTimes {
    /// How long its syncs must take far more time than those of the peers, in milliseconds.
    pub suspect_millis: u64,
    /// How long it stays slow after the last sign of that, in milliseconds.
    pub recovery_millis: u64,
}

impl Default for SlowDiskTimes {
    fn default() -> SlowDiskTimes {
        SlowDiskTimes { suspect_millis: 30_000, recovery_millis: 600_000 }
    }
}

/// What survives the process.
pub struct Stores {
    /// The log of all replicas.
    pub log: Arc<dyn LogStore>,
    /// Their tablets.
    pub tablets: Arc<dyn TabletStore>,
    /// Which disk this is, and whose.
    pub identity: Identity,
    /// Why the store must take no part in Raft.
    pub quarantine: Option<String>,
}

impl Stores {
    /// Empty stores in memory, in the place of a disk that must stay as it is.
    pub fn quarantined(identity: Identity, reason: String) -> Stores {
        Stores {
            log: Arc::new(MemoryLogStore::default()),
            tablets: Arc::new(MemoryTabletStore::default()),
            identity,
            quarantine: Some(reason),
        }
    }
}

/// What the configuration says of the object tier.
#[derive(Clone, Debug)]
pub struct TierSettings {
    /// The bucket.
    pub place: Place,
    /// The path within.
    pub layout: Layout,
    /// The endpoint of a second store, from which a clone reads.
    pub source_store: Option<String>,
    /// How long an entry waits for others before it is archived, in milliseconds.
    pub flush_interval_ms: u64,
    /// How many bytes of unarchived entries the node keeps before `when_full` counts.
    pub local_log_bound_bytes: u64,
    /// What happens above the bound.
    pub when_full: WhenFull,
    /// How often a shard that changed is checkpointed, in milliseconds; none: by order only.
    pub checkpoint_interval_ms: Option<u64>,
    /// After how many log objects of a node every shard is checkpointed: [`limits::CHECKPOINT_LOG_OBJECTS`], but in a simulation.
    pub checkpoint_log_objects: u64,
    /// The pause between a restart and the first search for holes, in milliseconds; none: as between two searches.
    pub restart_search_ms: Option<u64>,
    /// The number of threads that replay the log in a restore; at least 1.
    pub replay_threads: usize,
    /// The size of a part of an upload or of a ranged read, in bytes: [`PART_BYTES`](strata_archive::limits::PART_BYTES), but in a simulation.
    pub part_bytes: u64,
    /// After how long without use values move into the bucket, in milliseconds; none: never.
    pub cold_after_ms: Option<u64>,
    /// For a simulation: the rows of every table move, into slabs of this layout. Otherwise the catalog says whose rows move.
    pub slabs: Option<SlabLayout>,
    /// Whether the node only restores from the bucket and reads cold values there. It opens no archive, and keeps no log for one.
    pub read_only: bool,
}

impl TierSettings {
    /// How the rows of a table are cut into slabs; none where only whole values move.
    pub(crate) fn slabs_of(&self, catalog: &Catalog, table: TableId) -> Option<SlabLayout> {
        self.slabs.or_else(|| catalog.tiers_rows(table).then(SlabLayout::default))
    }
}

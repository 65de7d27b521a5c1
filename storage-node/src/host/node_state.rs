//! What control knows of the node and its cluster. Control alone changes it; the shard loops and the archiver have copies.

use super::{HostSettings, Placement, command::WritePool, shard::Usage};
use crate::{
    clock::{ClusterClock, Moment},
    limits,
    routes::RouteTable,
};
use bytes::Bytes;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering},
    },
};
use strata_base::{
    IncarnationId, ShardId, StoreId, TableId,
    planted::{Mistake, planted},
};
use strata_engine::{identity::Identity, tablet::RecordCache};
use strata_node_api::{DiskReport, NodeAddress};
use strata_raft_group::peek;

/// The state that control publishes.
#[derive(Clone)]
pub(crate) struct NodeState {
    /// Grows with each mail of control, from 1 on.
    pub(super) version: u64,
    /// The number of control's ticks so far.
    pub(super) tick: u64,
    /// Which disk this is, and whose.
    pub(super) identity: Arc<Identity>,
    /// Why the store takes no part in Raft.
    pub(super) quarantine: Option<Arc<str>>,
    /// Damage in the Raft log. This process has forgotten nothing, but the next one would be quarantined.
    pub(super) log_damage: Option<Arc<str>>,
    /// Whether this process has ended a quarantine, and goes on with what was left.
    pub(super) has_accepted_loss: bool,
    /// The peers that remember nothing which this store lacks. An empty store is checked too: it may be a snapshot from before its Join.
    pub(super) checked_peers: BTreeSet<StoreId>,
    /// The boot id of this process.
    pub(super) life: u64,
    /// The directory, as the operator last told it.
    pub(super) nodes: Vec<NodeAddress>,
    /// When each other node was last heard, in control's ticks.
    pub(super) heard: BTreeMap<StoreId, u64>,
    /// Who leads what, with the catalog in effect. It has no leases, which would keep tablets open.
    pub(super) routes: RouteTable,
    pub(super) clock: ClusterClock,
    /// Whether control is about to step the clock. Meanwhile no replica begins to serve.
    pub(super) is_stepping: bool,
    /// Whether the clocks of a majority were heard since the start. Until then the time is one node's guess, and nothing is evaluated by it.
    pub(super) is_time_known: bool,
    /// Whether the process shuts down.
    pub(super) is_leaving: bool,
    /// Until when the node is ordered to lead nothing, in monotonic milliseconds.
    pub(super) evicted_until_ms: u64,
    pub(super) placement: Arc<Placement>,
    /// The children that a replica of this node is about to split off. They need no snapshot.
    pub(super) coming_children: Vec<ShardId>,
    /// What each loop takes of the node's budgets.
    pub(super) usage: Vec<Usage>,
    /// How many bytes a second may be copied to other nodes and to the bucket; none before an order says so.
    pub(super) copy_bytes_per_second: Option<u64>,
    pub(super) disk: DiskReport,
    /// The peers whose disks are slow, or hardly faster than this node's slow one.
    pub(super) slow_peers: BTreeSet<StoreId>,
    /// The tables that have reached their quota of storage.
    pub(super) tables_at_quota: BTreeSet<TableId>,
    /// [`Common::written_bytes`] when the disk was measured.
    pub(super) written_at_look: u64,
    /// [`Common::proposed_bytes`] when the disk was measured.
    pub(super) proposed_at_look: u64,
    /// The bound of the unarchived log, if it was raised since the start; otherwise 0.
    pub(super) raised_log_bound_bytes: u64,
    pub(super) common: Arc<Common>,
}

/// The only memory that the loops of a node change in common.
pub(crate) struct Common {
    pub(super) record_cache: Arc<RecordCache>,
    /// The size of all entries that were appended.
    pub(super) written_bytes: AtomicU64,
    /// The size of all rounds that this node has proposed as a leader.
    pub(super) proposed_bytes: AtomicU64,
    /// The number of tablets that are being digested.
    pub(super) digests: AtomicUsize,
    /// Counts the snapshots of tablets that are kept for long commands.
    pub(super) moments: Arc<()>,
    pub(super) write_pool: Arc<WritePool>,
    /// The size of the cold values that are being fetched for writes.
    pub(super) thawing_bytes: Arc<AtomicU64>,
    /// The number of requests for cold data that readers have sent.
    pub(super) cold_reads: Arc<AtomicU64>,
    /// The number of times that a tablet has begun to keep committed entries waiting.
    pub(super) write_stalls: Arc<AtomicU64>,
}

impl NodeState {
    /// The state of a process that has just started on a disk.
    pub(super) fn new(settings: &HostSettings, identity: Identity, life: u64, now: Moment) -> NodeState {
        let nodes: Vec<NodeAddress> = serde_json::from_value(identity.directory.clone()).unwrap_or_default();
        let mut routes = RouteTable::default();
        routes.set_nodes(&nodes);
        (routes.boot_id, routes.ahead_ms) = (life, now.wall_ms.wrapping_sub(now.monotonic_ms));
        routes.banned.clone_from(&identity.banned);
        routes.set_catalog(Arc::new(serde_json::from_value(identity.catalog.clone()).unwrap_or_default()));
        let record_cache = Arc::new(RecordCache::new(settings.record_cache_bytes, settings.seed));
        let write_pool = WritePool::new(&settings.memory);
        let (written_bytes, proposed_bytes, digests, moments, thawing_bytes, cold_reads, write_stalls) = Default::default();
        NodeState {
            version: 0,
            tick: 0,
            quarantine: None,
            has_accepted_loss: false,
            log_damage: None,
            checked_peers: BTreeSet::new(),
            identity: Arc::new(identity),
            life,
            nodes,
            heard: BTreeMap::new(),
            routes,
            clock: ClusterClock::new(now),
            is_stepping: false,
            is_time_known: false,
            is_leaving: false,
            evicted_until_ms: 0,
            coming_children: Vec::new(),
            placement: Arc::new(Placement::new(settings, Vec::new())),
            usage: vec![Usage::default(); settings.loops],
            copy_bytes_per_second: None,
            disk: DiskReport { reserve_bytes: settings.disk_reserve_bytes, ..DiskReport::default() },
            slow_peers: BTreeSet::new(),
            tables_at_quota: BTreeSet::new(),
            written_at_look: 0,
            proposed_at_look: 0,
            raised_log_bound_bytes: 0,
            common: Arc::new(Common {
                record_cache,
                written_bytes,
                proposed_bytes,
                digests,
                moments,
                write_pool,
                thawing_bytes,
                cold_reads,
                write_stalls,
            }),
        }
    }

    /// The other nodes in the directory.
    pub(super) fn others(&self) -> impl Iterator<Item = StoreId> {
        self.nodes.iter().map(|node| node.store).filter(|store| *store != self.identity.store)
    }

    /// Whether a store was declared lost.
    pub(super) fn is_banned(&self, store: StoreId) -> bool {
        self.identity.banned.contains(&store)
    }

    /// Whether the shard loops listen to a peer.
    pub(super) fn may_replicate_with(&self, peer: StoreId) -> bool {
        self.quarantine.is_none() && !self.is_banned(peer) && (self.checked_peers.contains(&peer) || planted(Mistake::PeersUnchecked))
    }

    /// Whether a node was heard of late.
    pub(super) fn is_heard(&self, store: StoreId) -> bool {
        self.heard.get(&store).is_some_and(|tick| self.tick - tick <= limits::UNHEARD_TICKS)
    }

    /// Whether a time of this node may be given to anything that stays: its own wall clock alone may be hours off.
    pub(super) fn knows_time(&self) -> bool {
        self.is_time_known || planted(Mistake::TimeUnheard)
    }

    pub(super) fn is_evicted(&self, now: Moment) -> bool {
        self.is_leaving || self.evicted_until_ms > now.monotonic_ms
    }

    pub(super) fn incarnation(&self) -> Option<IncarnationId> {
        self.identity.membership.as_ref().map(|membership| membership.incarnation)
    }

    /// The table of a shard, also where its replica has no descriptor.
    pub(super) fn table_of(&self, shard: ShardId) -> TableId {
        self.incarnation().and_then(|incarnation| shard.table_in(incarnation)).unwrap_or(TableId::DEFAULT)
    }

    /// Whether a shard's table began as the copy of another cluster's, in whose bucket its cold values may still lie.
    pub(super) fn is_seeded(&self, shard: ShardId) -> bool {
        self.routes.catalog().table(self.table_of(shard)).is_some_and(strata_node_api::Table::is_seeded)
    }

    /// Whether a Raft message is reason to create an empty member. The child of a split may need such a member's vote for its first leader.
    /// Any other shard may need it once it has served without that member; before that, the order to create it is on its way.
    pub(super) fn may_create_member(&self, shard: ShardId, message: &Bytes) -> bool {
        peek::is_from_leader(message)
            || (peek::is_reelection(message) && !planted(Mistake::AbsentMemberSilent))
            || (peek::is_vote_request(message) && self.routes.catalog().split_into(shard).is_some())
    }

    /// Whether a shard's table is gone for good.
    pub(super) fn is_dropped(&self, shard: ShardId) -> bool {
        self.routes.catalog().has_dropped(self.table_of(shard))
    }

    /// Whether what grows data is refused. The disk is looked at about once a second, and later while it is busy: what was written since then counts
    /// as gone three times, for the log, for the tablets' files, and for their compaction.
    pub(super) fn is_disk_full(&self) -> bool {
        self.has_less_than(self.disk.reserve_bytes)
    }

    /// Whether only a ration of deletes is written: the rest of the reserve is for the shards that other nodes lead, and for compactions.
    pub(super) fn is_reserve_spent(&self) -> bool {
        self.has_less_than(self.disk.reserve_bytes / 2)
    }

    /// Whether nothing at all is written.
    pub(super) fn is_disk_exhausted(&self) -> bool {
        /// Room for the largest entry in the log, and for its flush.
        const LAST_BYTES: u64 = 32 << 20;
        self.has_less_than(LAST_BYTES.min(self.disk.reserve_bytes / 2))
    }

    /// Whether writes that add no data are admitted. Without a ration, they could take the room of the compactions that they need.
    pub(super) fn has_room_to_delete(&self) -> bool {
        /// For each measurement of the disk: a few thousand keys.
        const RATION_BYTES: u64 = 256 << 10;
        // Entries of other leaders do not count: nothing rations them, so they would leave nothing for deletes.
        let proposed_bytes = || self.common.proposed_bytes.load(Ordering::Relaxed).saturating_sub(self.proposed_at_look);
        !self.is_reserve_spent() || (!self.is_disk_exhausted() && proposed_bytes() < RATION_BYTES)
    }

    /// Maximum size of the unflushed writes of all tablets. They take their space only later, and must not take the reserve.
    pub(super) fn unflushed_bytes_max(&self) -> u64 {
        const BYTES_MIN: u64 = 4 << 20;
        // Far below the reserve, an early flush might fail, which stops the replica.
        if self.disk.total_bytes == 0 || self.disk.free_bytes < self.disk.reserve_bytes / 2 {
            return u64::MAX;
        }
        self.free_bytes().saturating_sub(self.disk.reserve_bytes) / 4 + BYTES_MIN
    }

    pub(super) fn has_less_than(&self, bytes: u64) -> bool {
        self.disk.total_bytes > 0 && self.free_bytes() < bytes
    }

    /// Whether cold data must leave the volume in a hurry.
    pub(super) fn is_nearly_full(&self) -> bool {
        self.has_less_than(self.disk.total_bytes / 100 * limits::NEARLY_FULL_PERCENT_FREE)
    }

    fn free_bytes(&self) -> u64 {
        const TIMES_WRITTEN: u64 = 3;
        self.disk.free_bytes.saturating_sub(TIMES_WRITTEN * self.written_since_look())
    }

    fn written_since_look(&self) -> u64 {
        self.common.written_bytes.load(Ordering::Relaxed).saturating_sub(self.written_at_look)
    }

    /// How much unarchived log this node may keep, in bytes.
    pub(super) fn log_bound(&self, settings: &HostSettings) -> Option<u64> {
        let declared = settings.archive()?.local_log_bound_bytes.max(self.raised_log_bound_bytes);
        let half = if self.disk.total_bytes > 0 { self.disk.total_bytes / 2 } else { u64::MAX };
        Some(declared.min(half))
    }
}

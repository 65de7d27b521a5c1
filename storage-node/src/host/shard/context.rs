//! What a replica may use besides itself. It cannot reach another replica.

use super::{
    lifecycle::{shutdown::Shutdown, split_child::Children},
    raft::{
        append::Appends,
        group_commit::GroupCommit,
        memory::{LoopMemory, loop_share},
        promise::Floors,
    },
    read::{barrier::BarrierRound, follower::FollowerReads, read_index::ReadIndexes},
    status::Usage,
};
use crate::{
    bridge::LogReader,
    host::{Effect, archive_state::ArchiveState, env::Env, mail::message::Feed, node_state::NodeState},
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{ArchiveEpoch, ShardId, StoreId, TableId};
use strata_engine::tablet::{CachedTablet, Listed, Tablet};
use strata_kv::{
    format::{record::Prefix, slab},
    protocol::publication::Publication,
    view::notifications::Notifications,
};
use strata_node_api::TableState;
use strata_raft_group::Settings;

/// The surroundings of a replica during a turn.
pub(super) struct LoopContext<'a, T> {
    pub(super) env: &'a mut Env<T>,
    pub(super) node: &'a NodeState,
    pub(super) archive: &'a ArchiveState,
    pub(super) shared: &'a mut Shared<T>,
    /// The number of replicas among which the node's budgets are divided.
    pub(super) replica_count: usize,
}

/// The state that all replicas of a loop share.
pub(super) struct Shared<T> {
    /// Which loop it is.
    pub(super) number: usize,
    /// Replicas that may have something to do in this turn.
    pub(super) touched: Vec<ShardId>,
    /// Replicas that have used up their time for evaluation in this turn, or have another step of expiry to take. They go on in the next.
    pub(super) preempted: Vec<ShardId>,
    pub(super) appends: Appends<T>,
    pub(super) group_commit: GroupCommit,
    pub(super) memory: LoopMemory,
    pub(super) read_indexes: ReadIndexes,
    pub(super) floors: Floors,
    pub(super) barrier_round: BarrierRound,
    pub(super) follower_reads: FollowerReads,
    /// Whether the log that waits for the archive had reached its bound at the last tick.
    pub(super) is_log_at_bound: bool,
    /// The archive that the positions of its replicas are about.
    pub(super) archive_epoch: ArchiveEpoch,
    /// The last generation of tablets that this process has removed, and whose files may still be there.
    pub(super) generations_gone: BTreeMap<ShardId, u64>,
    /// What clients want to hear of changes to keys.
    pub(super) notifications: Notifications,
    /// What the other loops take of the node's budgets.
    pub(super) others: Usage,
    /// When each other node was last heard, in monotonic milliseconds.
    pub(super) heard: BTreeMap<StoreId, u64>,
    /// The term in which the last entry of each shard of a closing table was proposed.
    pub(super) closing: BTreeMap<ShardId, u64>,
    pub(super) shutdown: Shutdown,
    pub(super) children: Children,
}

impl<T> Shared<T> {
    pub(super) fn new(number: usize, loops: usize, life: u64) -> Shared<T> {
        Shared {
            number,
            touched: Vec::new(),
            preempted: Vec::new(),
            appends: Appends::new(),
            group_commit: GroupCommit::new(loops),
            memory: LoopMemory::default(),
            read_indexes: ReadIndexes::default(),
            floors: Floors::default(),
            barrier_round: BarrierRound::default(),
            follower_reads: FollowerReads::of_life(life),
            is_log_at_bound: false,
            archive_epoch: ArchiveEpoch::default(),
            generations_gone: BTreeMap::new(),
            notifications: Notifications::NONE,
            others: Usage::default(),
            heard: BTreeMap::new(),
            closing: BTreeMap::new(),
            shutdown: Shutdown::default(),
            children: Children::default(),
        }
    }
}

impl<T> LoopContext<'_, T> {
    pub(super) fn touch(&mut self, shard: ShardId) {
        self.shared.touched.push(shard);
    }

    /// Tells the archiver, if the node has one.
    pub(super) fn feed(&mut self, feed: Feed) {
        if self.env.settings.tier.is_some() {
            self.env.post.feed(feed, loop_share(&self.env.settings) / 2);
        }
    }

    /// Puts a tablet behind the record cache, as it becomes a replica's. From then on only that replica writes to it.
    pub(super) fn cached(&self, shard: ShardId, tablet: Arc<dyn Tablet>) -> Arc<dyn Tablet> {
        // Each write of a new key searches the summaries of its slot.
        let summaries = Listed { tag: slab::INDEX_BEGIN[0], prefix_bytes: slab::SLOT_INDEX_BYTES };
        Arc::new(CachedTablet::new(shard, tablet, self.node.common.record_cache.clone(), Prefix::BYTES).with_listings(summaries))
    }

    pub(super) fn log_reader(&self, shard: ShardId) -> LogReader {
        self.env.log.reader(shard)
    }

    pub(super) fn raft_settings(&mut self) -> Settings {
        Settings { seed: self.env.rng.u64(..), ..Settings::default() }
    }

    /// Tells the subscribers of a shard's table.
    pub(super) fn tell_subscribers(&mut self, shard: ShardId, publications: Vec<Publication>) {
        let table = match self.node.table_of(shard) {
            TableId::DEFAULT => Bytes::new(),
            id => match self.node.routes.catalog().table(id).filter(|table| table.state != TableState::Staged) {
                Some(table) => Bytes::from(table.name.clone()),
                None => return,
            },
        };
        self.env.effects.push(Effect::Tell { table, publications });
    }

    /// Whether a shard must not serve yet: it continues a parent, and `cluster/0`, which says up to where, was not seen in the bucket.
    pub(super) fn awaits_publication(&self) -> bool {
        self.archive.has_parent() && !self.node.identity.is_published && self.node.identity.archive_epoch.is_first()
    }

    /// After which time the values of a shard are old, in milliseconds, where they move at all.
    pub(super) fn cold_after_ms(&self, shard: ShardId) -> Option<u64> {
        let wished_ms = self.env.settings.tier.as_ref()?.cold_after_ms?;
        Some(self.archive.cold_ages_ms.get(&shard).copied().unwrap_or(wished_ms))
    }
}

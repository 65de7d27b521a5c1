//! What a replica may use besides itself. It cannot reach another replica.

use super::{
    archive_feed::Feed,
    raft::{append::Appends, group_commit::GroupCommit},
    read::{barrier::BarrierRound, follower::FollowerReads, lease::ReadLease, read_index::ReadIndexes},
};
use crate::{
    bridge::LogReader,
    host::{Effect, HostSettings, archive_state::ArchiveState, env::Env, node_state::NodeState},
    routes::Route,
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{ShardId, TableId};
use strata_engine::tablet::{CachedTablet, RecordCache, Tablet};
use strata_kv::{pubsub::Publication, record::Prefix};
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
    /// Replicas that may have something to do in this turn.
    pub(super) touched: Vec<ShardId>,
    pub(super) appends: Appends<T>,
    pub(super) group_commit: GroupCommit,
    pub(super) read_indexes: ReadIndexes,
    pub(super) barrier_round: BarrierRound,
    pub(super) follower_reads: FollowerReads,
    /// Whether the log that waits for the archive had reached its bound at the last tick or purge.
    pub(super) is_log_at_bound: bool,
    /// The last generation of tablets that this process has removed, and whose files may still be there.
    pub(super) generations_gone: BTreeMap<ShardId, u64>,
    /// The number of tablets that are being digested.
    pub(super) digests: usize,
    /// Counts the snapshots of tablets that are kept for long commands.
    pub(super) moments: Arc<()>,
    pub(super) feed: Vec<Feed>,
    pub(super) route_changes: Vec<RouteChange>,
    record_cache: Arc<RecordCache>,
}

/// What the loop tells control, for the routes that connections read.
pub(crate) enum RouteChange {
    /// A replica knows of another leader, term or epoch.
    Learned(Route),
    /// The lease of a leader began or ended.
    Lease(ShardId, Option<Arc<ReadLease>>),
    /// The lease of a follower began or ended.
    FollowerLease(ShardId, Option<Arc<ReadLease>>),
}

impl<T> Shared<T> {
    pub(super) fn new(settings: &HostSettings, life: u64) -> Shared<T> {
        Shared {
            touched: Vec::new(),
            appends: Appends::new(),
            group_commit: GroupCommit::default(),
            read_indexes: ReadIndexes::default(),
            barrier_round: BarrierRound::default(),
            follower_reads: FollowerReads::of_life(life),
            is_log_at_bound: false,
            generations_gone: BTreeMap::new(),
            digests: 0,
            moments: Arc::default(),
            feed: Vec::new(),
            route_changes: Vec::new(),
            record_cache: Arc::new(RecordCache::new(settings.record_cache_bytes, settings.seed)),
        }
    }
}

impl<T> LoopContext<'_, T> {
    pub(super) fn touch(&mut self, shard: ShardId) {
        self.shared.touched.push(shard);
    }

    /// Puts a tablet behind the record cache, as it becomes a replica's. From then on only that replica writes to it.
    pub(super) fn cached(&self, shard: ShardId, tablet: Arc<dyn Tablet>) -> Arc<dyn Tablet> {
        Arc::new(CachedTablet::new(shard, tablet, self.shared.record_cache.clone(), Prefix::BYTES))
    }

    pub(super) fn log_reader(&self, shard: ShardId) -> LogReader {
        LogReader { log: self.env.log.clone(), shard }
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
        let is_child = self.archive.first.as_ref().is_some_and(|first| first.parent.is_some());
        is_child && !self.node.identity.is_published
    }

    /// After which time the values of a shard are old, in milliseconds, where they move at all.
    pub(super) fn cold_after_ms(&self, shard: ShardId) -> Option<u64> {
        let wished_ms = self.env.settings.tier.as_ref()?.cold_after_ms?;
        Some(self.archive.cold_ages_ms.get(&shard).copied().unwrap_or(wished_ms))
    }
}

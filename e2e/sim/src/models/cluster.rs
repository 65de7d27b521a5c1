//! The cluster under test, and what an all-seeing observer can say of it.

use super::{bucket::Bucket, network::Network, node::Node};
use crate::{runtime::Context, schedule::run::Run};
use fastrand::Rng;
use strata_base::{IncarnationId, ShardId, SlotRange, StoreId, TableId};
use strata_engine::log::{LogState, LogStore};
use strata_kv::protocol::slot::slot_of;
use strata_node_api::{Catalog, Report, ShardReport};
use strata_raft_group::HardState;

/// The name of a cluster that the admin founds.
pub(crate) const CLUSTER: &str = "simulated";

/// Nodes, network and bucket. Whoever holds only `&Cluster` reaches a host only through the event queue.
pub(crate) struct Cluster {
    pub(crate) id: ClusterId,
    pub(crate) nodes: Vec<Node>,
    pub(crate) network: Network,
    pub(crate) bucket: Option<Bucket>,
    pub(crate) archive: ArchiveExtent,
    /// The shards of the default table; empty until an incarnation is founded.
    pub(crate) shards: Vec<(ShardId, SlotRange)>,
    /// Whether members may come or go, so that logs may begin late.
    pub(crate) changes_members: bool,
    /// Whether the archive may be ahead of all volumes: they went back to an older state, or another cluster writes to it.
    pub(crate) are_volumes_old: bool,
    /// Whether a majority has lost its memory beside a wrong clock. Nobody corrects a lone survivor, whose time runs on by its monotonic clock.
    pub(crate) has_lost_time: bool,
}

/// The cluster and the incarnation that the nodes belong to.
#[derive(Clone)]
pub(crate) struct ClusterId {
    pub(crate) name: String,
    pub(crate) incarnation: IncarnationId,
}

impl Default for ClusterId {
    fn default() -> ClusterId {
        ClusterId { name: CLUSTER.to_owned(), incarnation: IncarnationId::default() }
    }
}

/// The span that the archive has to cover. Times are milliseconds since the Unix epoch.
pub(crate) struct ArchiveExtent {
    /// When it was added to the running cluster.
    pub(crate) added_ms: Option<u64>,
    /// False while an archive that is added later cannot be restored yet.
    pub(crate) is_whole: bool,
    /// The earliest moment that must stay restorable.
    pub(crate) floor_ms: u64,
}

impl Cluster {
    /// Nodes with empty disks that have not started yet.
    pub(crate) fn new(run: &Run, rng: &mut Rng) -> Cluster {
        let options = &run.options;
        let node = |nth: usize| Node::new(nth, StoreId(nth as u64 + 1), rng.u64(..1 << 32), options.rate_percent(nth));
        Cluster {
            id: ClusterId::default(),
            nodes: (0..options.nodes).map(node).collect(),
            network: Network::default(),
            bucket: None,
            archive: ArchiveExtent { added_ms: None, is_whole: options.adds_archive_micros.is_none(), floor_ms: 0 },
            shards: Vec::new(),
            // Operators move replicas to wherever there is room.
            changes_members: run.faults.iter().any(|timed| timed.fault.changes_members()) || options.has_room_to_move(),
            are_volumes_old: false,
            has_lost_time: false,
        }
    }

    pub(crate) fn node_of(&self, store: StoreId) -> Option<usize> {
        self.nodes.iter().position(|node| node.store() == store)
    }

    pub(crate) fn reports(&self) -> Vec<Report> {
        self.nodes.iter().filter_map(|node| node.host.as_ref()).map(|host| host.report()).collect()
    }

    /// The newest leader of a shard that serves, and what it says of itself.
    pub(crate) fn leader(&self, shard: ShardId) -> Option<(usize, ShardReport)> {
        let reports = self.nodes.iter().enumerate().filter_map(|(node, at)| Some((node, at.led(shard)?)));
        reports.max_by_key(|(_, replica)| replica.term)
    }

    /// Whether the leader of a shard believes that a node has more entries than it has.
    pub(crate) fn counts_on_lost_entries(&self, node: usize, shard: ShardId) -> bool {
        let own = self.nodes[node].host.iter().flat_map(|host| host.report().shards).find(|replica| replica.shard == shard);
        let Some((own, (_, leader))) = own.zip(self.leader(shard)) else { return false };
        leader.progress.iter().any(|member| member.peer == own.peer && member.matched > own.last_index)
    }

    /// The highest term of a shard on any disk.
    pub(crate) fn newest_term(&self, shard: ShardId) -> u64 {
        let states = self.nodes.iter().filter_map(|node| HardState::decode(&node.disk.log.state(shard, LogState::HardState)?));
        states.map(|state| state.term).max().unwrap_or_default()
    }

    /// The leader of the shard at a place, and what it says of itself.
    pub(crate) fn nth_leader(&self, nth: usize) -> Option<(ShardId, usize, ShardReport)> {
        let (shard, _) = *self.shards.get(nth)?;
        self.leader(shard).map(|(node, report)| (shard, node, report))
    }

    /// Whether a replica says that it stopped.
    pub(crate) fn has_stopped(&self, store: StoreId, shard: ShardId) -> bool {
        let host = self.nodes.iter().find(|node| node.store() == store).and_then(|node| node.host.as_ref());
        host.is_some_and(|host| host.report().shards.iter().any(|replica| replica.shard == shard && replica.stopped.is_some()))
    }

    /// A node on whose disk something cannot be read, or is lost.
    pub(crate) fn damaged(&self) -> Option<usize> {
        self.nodes.iter().position(|node| !node.disk.damaged.is_empty() || node.disk.forgot_after.is_some())
    }

    /// Whether a peer must know of a sync that the log of a node has lost.
    pub(crate) fn is_witness(&self, peer: usize, node: usize) -> bool {
        let (peer, node) = (&self.nodes[peer], &self.nodes[node]);
        node.disk.forgot_after.is_some_and(|left| peer.witness.latest(node.store(), &peer.disk.peer_syncs) > left)
    }

    /// The newest catalog of this incarnation that is in effect on any node.
    pub(crate) fn catalog(&self) -> Catalog {
        let incarnation = self.id.incarnation;
        let members =
            self.nodes.iter().filter(|node| node.disk.identity.membership.as_ref().is_some_and(|of| of.incarnation == incarnation));
        members.map(|node| &**node.routes.catalog()).max_by_key(|catalog| catalog.version).cloned().unwrap_or_default()
    }

    /// The shard of a key.
    pub(crate) fn shard_of(&self, key: &str) -> ShardId {
        let slot = slot_of(key.as_bytes());
        let found = self.shards.iter().find(|(_, slots)| slots.contains(slot));
        found.map(|(shard, _)| *shard).expect("every slot has a shard")
    }

    /// The shard of a key and its slots, as a node's connections know them; at times as another node does that has not heard of a split.
    pub(crate) fn route_of(&self, cx: &Context, node: usize, key: &str) -> (ShardId, Option<SlotRange>) {
        let slot = slot_of(key.as_bytes());
        let mut splits = self.nodes[node].routes.catalog().splits.iter().filter(|split| split.table == TableId::DEFAULT);
        if let Some(split) = splits.find(|split| split.slots.contains(slot) && cx.now().is_multiple_of(7)) {
            return (split.parent, Some(split.slots));
        }
        let route =
            cx.options.splits.and_then(|_| self.nodes[node].routes.table(b"")?.by_slot(slot)).map(|route| (route.shard, route.slots));
        let (shard, slots) =
            route.or_else(|| self.shards.iter().copied().find(|(_, slots)| slots.contains(slot))).expect("every slot has a shard");
        (shard, Some(slots))
    }

    /// What nodes say of a restore, for a failure's sentence.
    pub(crate) fn describe_archives(&self) -> String {
        let reports = self.nodes.iter().filter_map(|node| node.host.as_ref()).map(|host| host.report());
        format!("{:?}", reports.map(|report| (report.restore, report.archive)).collect::<Vec<_>>())
    }

    /// What replicas think of leadership, for a failure's sentence.
    pub(crate) fn describe_replicas(&self) -> String {
        let reports = self.nodes.iter().filter_map(|node| node.host.as_ref()).map(|host| host.report());
        let told = reports.flat_map(|report| report.shards).map(|replica| {
            let members: Vec<_> = replica.members.iter().map(|member| (member.peer, member.store, member.role)).collect();
            let (shard, peer, role, term, leader) = (replica.shard, replica.peer, replica.role, replica.term, replica.leader);
            let (epoch, applied, last) = (replica.shard_epoch, replica.applied, replica.last_index);
            format!("{shard}/{peer} {role:?} in {term} of {leader:?}, epoch {epoch}, at {applied} of {last}, {members:?}")
        });
        told.collect::<Vec<_>>().join("; ")
    }
}

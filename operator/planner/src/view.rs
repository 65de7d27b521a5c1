//! Facts, all as of one moment. The operator fills a view from what nodes report and from the cluster's status; the planner only reads it.

use crate::policy::Policy;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{Epoch, PeerId, ShardId, SlotRange, StoreId, TableId};

/// The ids of members that join later begin here, above those of every shard's first members.
///
/// A new member's id is this plus the epoch of the descriptor that it was decided on. A change is made only on the epoch it names, and raises
/// it, so no id is given twice, even where the member that had it has left and nobody remembers it.
pub const LATER_PEERS_FROM: u64 = 1_024;

/// What is known of a cluster.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct View {
    /// The epoch that every step of a plan made from this view carries.
    pub epoch: Epoch,
    /// Every store that reports, or that a shard names as a member.
    pub nodes: BTreeMap<StoreId, NodeView>,
    /// Every shard that a node reports, in the order of slots.
    pub shards: Vec<ShardView>,
    /// What was planned when the cluster was initialised, as persisted; empty before that.
    pub planned: Vec<PlannedShard>,
    /// Whether what was planned continues something that not all nodes have fetched yet, so that nothing may be created.
    pub awaits_restore: bool,
    /// Whether all that was planned was there before, so that a shard which nobody reports is not created again.
    pub is_created: bool,
    /// Whether Kubernetes may evict a pod, as far as is known: the budget was not seen closed.
    pub allows_evictions: bool,
    /// Whether the log archive is within its declared bound. True where there is no archive.
    pub is_archive_within_bound: bool,
    /// Whether pods are still to be restarted for a change.
    pub is_rolling_out: bool,
}

/// A node: the store on its disk and what is known of the process above it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct NodeView {
    /// What may fail together with it.
    pub location: Location,
    /// What the store is to this cluster.
    pub state: NodeState,
    /// How long ago the node itself reported, in milliseconds; `u64::MAX` for never.
    pub report_age_millis: u64,
    /// How long ago any peer heard it, in milliseconds; `u64::MAX` for never.
    pub heard_age_millis: u64,
    /// Whether it was ordered to lead nothing for a while.
    pub is_evicted: bool,
    /// Whether its clock is off, so that it gives away whatever it leads.
    pub is_clock_off: bool,
    /// Whether it does so because its disk is slow, and most others are not.
    pub is_disk_slow: bool,
    /// Whether it gets no leaders yet, because clients may still resolve its name to an old address.
    pub awaits_dns: bool,
    /// Whether it is to leave the cluster: it gets no replicas, and those that it has go elsewhere.
    pub is_leaving: bool,
    /// For how long a majority of the nodes has not heard it, in milliseconds; 0 while it reports.
    pub silent_millis: u64,
    /// The size of its disk, in bytes; 0 while that is unknown.
    pub disk_bytes: u64,
    /// How much of its disk is in use, by whatever is on it, in bytes.
    pub disk_used_bytes: u64,
    /// The shards it reports a replica of.
    pub replicas: BTreeSet<ShardId>,
    /// How busy it is; `None` while it does not say.
    pub load: Option<NodeLoad>,
}

/// Two moving averages of one figure.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Averages {
    /// Over about the last minute.
    pub one_minute: u32,
    /// Over about the last ten minutes.
    pub ten_minutes: u32,
}

/// How busy a node is.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct NodeLoad {
    /// For how long its process has run, in milliseconds.
    pub uptime_millis: u64,
    /// Its CPU time, in thousandths of what it may use.
    pub cpu_permille: Averages,
    /// The time that each shard loop is at work, in thousandths, by the loops' numbers.
    pub loops_permille: Vec<Averages>,
}

/// What commands ask of a shard's leader. Work is counted at fixed weights, so it is the same on any node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ShardLoad {
    /// For how long the leader has led and counted, in milliseconds.
    pub led_millis: u64,
    /// Units of work per second.
    pub work: Averages,
    /// The part of `work` that its shard loop does.
    pub loop_work: Averages,
}

/// What may fail together with a store.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Location {
    /// The zone; empty where none are declared.
    pub zone: String,
    /// The machine that runs the store's pod; empty where that is unknown.
    pub machine: String,
}

/// What a store is to the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum NodeState {
    /// New, and waiting for orders.
    Empty,
    /// It belongs to the cluster's incarnation.
    Member,
    /// Gone for good: its pod reports another store, or the user named it lost. Silence alone never makes a store lost.
    Lost,
}

/// A shard as it shall be created.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct PlannedShard {
    /// Follows from (incarnation, table, ordinal).
    pub shard: ShardId,
    /// The table it is a part of.
    pub table: TableId,
    /// Its slots.
    pub slots: SlotRange,
    /// All its first members, the expected leader first; all vote.
    pub members: Vec<(PeerId, StoreId)>,
}

/// A shard, as its leader reports it; as its newest follower does where none leads.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShardView {
    /// Which shard.
    pub shard: ShardId,
    /// Its slots.
    pub slots: SlotRange,
    /// The epoch of its descriptor; every change of members raises it.
    pub epoch: Epoch,
    /// Its members. While a change is joint, the old and the new ones.
    pub members: Vec<MemberView>,
    /// Whether a joint change is under way.
    pub is_joint: bool,
    /// The member that reports itself as the leader with the highest term.
    pub leader: Option<PeerId>,
    /// The last entry known to be committed.
    pub committed: u64,
    /// The size of its files on the store that tells of it, in bytes. Its other replicas take about as much.
    pub file_bytes: u64,
    /// Whether its split is ordered, or it still trims or compacts after one. Both halves then count the files that they share.
    pub is_splitting: bool,
    /// The replication factor of its table, where that has one of its own.
    pub replication_factor: Option<u8>,
    /// The load of its leader; `None` while nobody leads, or the leader does not say.
    pub load: Option<ShardLoad>,
}

/// A member of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemberView {
    /// Its id in the shard's Raft group.
    pub peer: PeerId,
    /// The store it lies on.
    pub store: StoreId,
    /// Whether it votes.
    pub is_voter: bool,
    /// The last entry that the leader knows to be on its disk; `None` while nobody leads.
    pub matched: Option<u64>,
    /// The last entry that it reports as applied; `None` while it does not report.
    pub applied: Option<u64>,
    /// Whether the leader heard it within the last election timeout.
    pub is_active: bool,
    /// Whether its replica stopped for ever, though its store goes on.
    pub is_stopped: bool,
    /// Whether its node has found damage in its files, and has not repaired it yet.
    pub is_damaged: bool,
    /// The number of the shard loop that has its replica; `None` while its node does not say.
    pub shard_loop: Option<u16>,
}

impl View {
    /// Whether a node may be given work: a member of the cluster whose report is fresh.
    pub fn is_able(&self, store: StoreId, policy: &Policy) -> bool {
        self.nodes.get(&store).is_some_and(|node| node.state == NodeState::Member && node.is_fresh(policy))
    }

    /// Whether a node may be given leaders: able, known to DNS, here to stay, not ordered to lead nothing, and with a clock and a disk that let it keep them.
    pub fn may_lead(&self, store: StoreId, policy: &Policy) -> bool {
        let may = |node: &NodeView| !node.is_evicted && !node.is_clock_off && !node.is_disk_slow && !node.awaits_dns && !node.is_leaving;
        self.is_able(store, policy) && self.nodes.get(&store).is_some_and(may)
    }

    /// Whether a shard has a leader, and a majority of its voters report sound copies that have caught up.
    pub fn has_sound_majority(&self, shard: &ShardView, policy: &Policy) -> bool {
        let counts =
            |voter: &&MemberView| self.is_able(voter.store, policy) && voter.applied > Some(0) && shard.is_caught_up(voter, policy);
        // Reports do not tell the two sides of a joint change apart.
        shard.leader.is_some() && !shard.is_joint && shard.voters().filter(counts).count() >= Policy::quorum(shard.voters().count())
    }

    /// The state of a store; a store that only a member list names is as good as silent, not lost.
    pub fn is_lost(&self, store: StoreId) -> bool {
        self.nodes.get(&store).is_some_and(|node| node.state == NodeState::Lost)
    }
}

impl Location {
    /// Whether both are known to be on one machine.
    pub fn shares_machine(&self, other: &Location) -> bool {
        !self.machine.is_empty() && self.machine == other.machine
    }
}

impl NodeView {
    /// Whether its report is young enough to act on.
    pub fn is_fresh(&self, policy: &Policy) -> bool {
        self.report_age_millis <= policy.report_age_max_millis
    }

    /// Whether it has been silent for so long that its replicas are made anew elsewhere.
    pub fn is_missing(&self, policy: &Policy) -> bool {
        !self.is_fresh(policy) && self.silent_millis >= policy.repair_after_millis
    }

    /// How much of its disk is in use.
    pub fn disk_used_percent(&self) -> u64 {
        u128::from(self.disk_used_bytes).saturating_mul(100).checked_div(u128::from(self.disk_bytes)).map_or(0, |percent| percent as u64)
    }

    /// Whether it is down: neither the operator nor any peer hears it.
    pub fn is_down(&self, policy: &Policy) -> bool {
        self.report_age_millis.min(self.heard_age_millis) > policy.silence_max_millis
    }
}

impl MemberView {
    /// Whether it is neither stopped nor damaged, as far as its node has said.
    pub fn is_sound(&self) -> bool {
        !self.is_stopped && !self.is_damaged
    }

    /// Whether it is none of the shard's first members.
    pub fn came_later(&self) -> bool {
        self.peer.0 >= LATER_PEERS_FROM
    }
}

impl ShardView {
    /// The member with this id.
    pub fn member(&self, peer: PeerId) -> Option<&MemberView> {
        self.members.iter().find(|member| member.peer == peer)
    }

    /// The member that leads.
    pub fn leading(&self) -> Option<&MemberView> {
        self.leader.and_then(|peer| self.member(peer))
    }

    /// The members that vote.
    pub fn voters(&self) -> impl Iterator<Item = &MemberView> {
        self.members.iter().filter(|member| member.is_voter)
    }

    /// Whether its leader may move for balance. A copy to a learner would begin again from another leader.
    pub(crate) fn may_change_leader(&self) -> bool {
        !self.is_joint && self.members.iter().all(|member| member.is_voter)
    }

    /// How many entries the leader has committed that it does not know to be on this member's disk; `None` while nobody leads.
    pub fn lag_entries(&self, member: &MemberView) -> Option<u64> {
        member.matched.map(|matched| self.committed.saturating_sub(matched))
    }

    /// Whether a member is sound, heard and no more than the policy's bound behind, so that it may lead or become a voter.
    pub fn is_caught_up(&self, member: &MemberView, policy: &Policy) -> bool {
        member.is_sound() && member.is_active && self.lag_entries(member).is_some_and(|lag| lag <= policy.lag_entries_max)
    }
}

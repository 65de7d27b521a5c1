//! A cluster that obeys: takes steps, and becomes what they say.

use std::collections::BTreeMap;
use strata_base::{Epoch, IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};
use strata_planner::{
    Action, Location, MemberView, NodeState, NodeView, PlacementError, PlannedShard, Policy, ShardLoad, ShardView, Step, View, place,
};

/// The incarnation of every cluster in these tests.
pub const INCARNATION: IncarnationId = IncarnationId(7);

/// What every shard of these tests has committed, in entries.
pub const COMMITTED: u64 = 10_000;

/// How large disks are where nothing else is said, in bytes.
pub const DISK_BYTES: u64 = 100 << 30;

/// A cluster, as a view of it and a policy for it.
pub struct World {
    pub view: View,
    pub policy: Policy,
}

/// A node that reports.
pub fn node(zone: &str, state: NodeState) -> NodeView {
    let (report_age_millis, heard_age_millis) = (100, 50);
    NodeView {
        location: Location { zone: zone.to_owned(), machine: String::new() },
        state,
        report_age_millis,
        heard_age_millis,
        is_evicted: false,
        is_clock_off: false,
        is_disk_slow: false,
        awaits_dns: false,
        is_leaving: false,
        silent_millis: 0,
        disk_bytes: DISK_BYTES,
        disk_used_bytes: 0,
        replicas: Default::default(),
        load: None,
    }
}

/// A member that has everything.
pub fn voter(peer: u64, store: StoreId) -> MemberView {
    let (matched, applied) = (Some(COMMITTED), Some(COMMITTED));
    MemberView {
        peer: PeerId(peer),
        store,
        is_voter: true,
        matched,
        applied,
        is_active: true,
        is_stopped: false,
        is_damaged: false,
        shard_loop: None,
    }
}

/// A shard of the default table, the `ordinal`-th of `count`.
pub fn shard(ordinal: u16, count: u16, members: Vec<MemberView>, leader: Option<PeerId>) -> ShardView {
    ShardView {
        replication_factor: None,
        shard: ShardId::derive(INCARNATION.0, 0, u32::from(ordinal)),
        slots: SlotRange::split_evenly(count)[usize::from(ordinal)],
        epoch: Epoch(1),
        members,
        is_joint: false,
        leader,
        committed: COMMITTED,
        file_bytes: 0,
        is_splitting: false,
        load: None,
    }
}

impl World {
    pub fn new() -> World {
        let view = View { epoch: Epoch(3), is_archive_within_bound: true, ..View::default() };
        World { view, policy: Policy::default() }
    }

    /// Adds a shard, and tells its nodes that they hold it.
    pub fn add_shard(&mut self, shard: ShardView) {
        for member in &shard.members {
            if let Some(node) = self.view.nodes.get_mut(&member.store).filter(|node| node.state == NodeState::Member) {
                node.replicas.insert(shard.shard);
            }
        }
        self.view.shards.push(shard);
        self.view.shards.sort_by_key(|shard| shard.slots);
    }

    /// Every store that may take replicas, and where it is.
    pub fn stores(&self) -> BTreeMap<StoreId, Location> {
        let well = self.view.nodes.iter().filter(|(_, node)| node.state != NodeState::Lost);
        well.map(|(store, node)| (*store, node.location.clone())).collect()
    }

    /// Plans `shards` shards, and persists the plan.
    pub fn place(&mut self, shards: u16) -> Result<&[PlannedShard], PlacementError> {
        self.view.planned = place(INCARNATION, TableId(0), SlotRange::split_evenly(shards), &self.stores(), &self.policy)?;
        Ok(&self.view.planned)
    }

    /// Does what a step says.
    pub fn execute(&mut self, step: &Step) {
        match &step.action {
            Action::Join { store } => self.node(*store).state = NodeState::Member,
            Action::Create { on, shard, slots, members, .. } => self.create(*on, *shard, *slots, members),
            Action::Transfer { shard, to, .. } => {
                let found = self.shard(*shard);
                (found.leader, found.load) = (Some(*to), found.load.and(Some(ShardLoad::default())));
            }
            Action::AddLearner { shard, peer, store, .. } => {
                self.node(*store).replicas.insert(*shard);
                let found = self.shard(*shard);
                found.members.push(MemberView { is_voter: false, matched: Some(0), applied: None, ..voter(peer.0, *store) });
                found.epoch.0 += 1;
            }
            Action::Swap { shard, peer, leaves, .. } => {
                let found = self.shard(*shard);
                found.members.retain(|member| member.peer != *leaves);
                found.members.iter_mut().filter(|member| member.peer == *peer).for_each(|member| member.is_voter = true);
                found.epoch.0 += 1;
            }
            Action::ReplaceInPlace { shard, peer, store, leaves, .. } => {
                let found = self.shard(*shard);
                found.members.retain(|member| member.peer != *leaves);
                found.members.push(MemberView { is_voter: false, matched: Some(0), applied: None, ..voter(peer.0, *store) });
                found.epoch.0 += 1;
            }
            Action::Promote { shard, peer, .. } => {
                let found = self.shard(*shard);
                found.members.iter_mut().filter(|member| member.peer == *peer).for_each(|member| member.is_voter = true);
                found.epoch.0 += 1;
            }
            Action::RemoveLearner { shard, peer, .. } | Action::RemoveVoter { shard, peer, .. } => {
                let found = self.shard(*shard);
                found.members.retain(|member| member.peer != *peer);
                found.epoch.0 += 1;
            }
        }
    }

    /// Time passes: who is heard catches up.
    pub fn settle(&mut self) {
        let (nodes, policy) = (&self.view.nodes, &self.policy);
        let hears = |store: StoreId| nodes.get(&store).is_some_and(|node| node.state == NodeState::Member && node.is_fresh(policy));
        for shard in &mut self.view.shards {
            for member in &mut shard.members {
                member.is_active = hears(member.store) && !member.is_stopped;
                if member.is_active {
                    (member.matched, member.applied) = (Some(COMMITTED), Some(COMMITTED));
                }
            }
        }
    }

    /// Disks hold the files of their shards, and nothing else.
    pub fn weigh(&mut self) {
        self.view.nodes.values_mut().for_each(|node| node.disk_used_bytes = 0);
        for shard in &self.view.shards {
            for member in &shard.members {
                self.view.nodes.entry(member.store).and_modify(|node| node.disk_used_bytes += shard.file_bytes);
            }
        }
    }

    fn create(&mut self, on: StoreId, id: ShardId, slots: SlotRange, members: &[(PeerId, StoreId)]) {
        self.node(on).replicas.insert(id);
        if !self.view.shards.iter().any(|shard| shard.shard == id) {
            let members = members.iter().map(|(peer, store)| voter(peer.0, *store)).collect();
            self.view.shards.push(ShardView { shard: id, slots, ..shard(0, 1, members, None) });
            self.view.shards.sort_by_key(|shard| shard.slots);
        }
        let holders = members.iter().filter(|(_, store)| self.view.nodes[store].replicas.contains(&id)).count();
        if holders > members.len() / 2 {
            self.shard(id).leader = members.iter().find(|(_, store)| self.view.nodes[store].replicas.contains(&id)).map(|(peer, _)| *peer);
        }
    }

    fn node(&mut self, store: StoreId) -> &mut NodeView {
        self.view.nodes.get_mut(&store).expect("a step names only known nodes")
    }

    fn shard(&mut self, id: ShardId) -> &mut ShardView {
        self.view.shards.iter_mut().find(|shard| shard.shard == id).expect("a step names only known shards")
    }
}

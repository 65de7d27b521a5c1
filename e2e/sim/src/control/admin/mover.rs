//! Moves replicas from one store to another: a learner is added, catches up, and takes the old voter's place by joint consensus.

use super::{
    orders::{Orders, nth_of},
    provisioner::Provisioner,
};
use crate::{
    models::{cluster::Cluster, node::Node},
    runtime::Context,
};
use std::collections::BTreeMap;
use strata_base::{PeerId, ShardId, StoreId};
use strata_node_api::{Member, MemberChange, MemberRole, OrderKind, ShardReport};

/// A store that takes the place of another one: in every shard where a disk was lost, in one where a member is moved.
struct Replacement {
    new: StoreId,
    old: StoreId,
    only: Option<ShardId>,
}

/// Makes one replacement at a time.
#[derive(Default)]
pub(crate) struct ReplicaMover {
    /// The highest member id ever used.
    pub(super) taken: BTreeMap<ShardId, u64>,
    /// The last one is under way, and has interrupted the others.
    replacements: Vec<Replacement>,
    /// The shard that moved last, and the store that it left.
    left: Option<(ShardId, StoreId)>,
}

impl ReplicaMover {
    pub(super) fn is_idle(&self) -> bool {
        self.replacements.is_empty()
    }

    /// Begins to replace a store in all of its shards. An unfinished move is given up; the replacement of a lost store resumes afterwards.
    pub(super) fn replace(&mut self, old: StoreId, new: StoreId) {
        self.replacements.retain(|earlier| earlier.only.is_none());
        self.replacements.iter_mut().filter(|earlier| earlier.new == old).for_each(|earlier| earlier.new = new);
        self.replacements.push(Replacement { new, old, only: None });
    }

    /// A member of one shard moves to a node that has none of it, or the last one back where it came from. Whether one does.
    pub(crate) fn move_member(&mut self, cluster: &Cluster, shard: usize, member: usize, other: usize, goes_back: bool) -> bool {
        let Some((any, _)) = cluster.shards.get(shard).copied() else { return false };
        let back = self.left.filter(|_| goes_back);
        let shard = back.map_or(any, |(shard, _)| shard);
        let Some((_, report)) = cluster.leader(shard) else { return false };
        let is_member = |store: StoreId| report.members.iter().any(|member| member.store == store);
        let others: Vec<StoreId> = cluster.nodes.iter().map(Node::store).filter(|store| !is_member(*store)).collect();
        let back = back.map(|(_, store)| store).filter(|store| others.contains(store));
        let (Some(any), Some(leaving)) = (nth_of(&others, other), nth_of(&report.members, member)) else { return false };
        let (new, old) = (back.unwrap_or(*any), leaving.store);
        self.left = Some((shard, old));
        self.replacements.push(Replacement { new, old, only: Some(shard) });
        true
    }

    /// Brings every shard one step nearer to having the new store in the place of the old one.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &Cluster, orders: &mut Orders, provisioner: &Provisioner) {
        let Some(&Replacement { new, old, only }) = self.replacements.last() else { return };
        let mut is_done = provisioner.is_idle() && cluster.catalog().ordered_split().is_none();
        let mut shards: Vec<ShardId> = cluster.shards.iter().map(|(shard, _)| *shard).collect();
        shards.extend(cluster.catalog().tables.iter().flat_map(|table| table.shard_ids()));
        for shard in shards.into_iter().filter(|shard| only.is_none_or(|only| only == *shard)) {
            let Some((leader, report)) = cluster.leader(shard) else {
                is_done = false;
                continue;
            };
            let leaving = report.members.iter().find(|member| report.is_joint && member.store == old).map(|member| member.peer);
            if let Some(to) = leaving.filter(|_| cx.rng.admin.bool()) {
                // Somebody else moves leaders at a bad moment.
                orders.give(cx, cluster, leader, OrderKind::TransferLeader { shard, to });
            }
            let Some(changes) = self.next_change(cluster, shard, &report, old, new) else { continue };
            is_done = false;
            if cluster.nodes[leader].store() == old {
                // It cannot leave while it leads.
                let mut voters = report.members.iter().filter(|member| member.store != old && member.role == MemberRole::Voter);
                let successor = voters.find(|member| !cluster.has_stopped(member.store, shard));
                let Some(to) = successor.map(|member| member.peer) else { continue };
                orders.give(cx, cluster, leader, OrderKind::TransferLeader { shard, to });
            } else if !changes.is_empty() {
                orders.give(cx, cluster, leader, OrderKind::ChangeMembers { shard, shard_epoch: report.shard_epoch, changes });
            }
        }
        if is_done {
            self.replacements.pop();
        }
    }

    /// The next change of a shard's members; empty while the last one is under way, `None` when there is nothing to do.
    fn next_change(
        &mut self,
        cluster: &Cluster,
        shard: ShardId,
        report: &ShardReport,
        old: StoreId,
        new: StoreId,
    ) -> Option<Vec<MemberChange>> {
        let leaving = report.members.iter().find(|member| member.store == old);
        let coming = report.members.iter().find(|member| member.store == new);
        match (leaving, coming) {
            _ if report.is_joint => Some(Vec::new()),
            (None, _) => None,
            // The child of a split may have inherited a learner, which needs no successor.
            (Some(leaving), None) if leaving.role == MemberRole::Learner => Some(vec![MemberChange::Remove { peer: leaving.peer }]),
            // Planned by the word of a leader of the past: nobody comes for the one that would go.
            (_, Some(coming)) if coming.role == MemberRole::Voter => None,
            // What stopped catches up no more: it goes, and comes anew.
            (_, Some(coming)) if cluster.has_stopped(new, shard) => Some(vec![MemberChange::Remove { peer: coming.peer }]),
            (Some(_), None) => {
                // The child of a split has its parent's members.
                let highest = self.taken.values().copied().max().unwrap_or_default();
                let taken = self.taken.entry(shard).or_insert(highest);
                *taken += 1;
                let member = Member { peer: PeerId(*taken), store: new, role: MemberRole::Learner };
                Some(vec![MemberChange::Put { member }])
            }
            (Some(leaving), Some(coming)) => {
                let progress = report.progress.iter().find(|progress| progress.peer == coming.peer);
                let has_caught_up = progress.is_some_and(|progress| progress.matched >= report.committed && !progress.in_snapshot);
                let changes = || vec![MemberChange::Put { member: voter(coming.peer, new) }, MemberChange::Remove { peer: leaving.peer }];
                Some(if has_caught_up { changes() } else { Vec::new() })
            }
        }
    }
}

pub(crate) fn voter(peer: PeerId, store: StoreId) -> Member {
    Member { peer, store, role: MemberRole::Voter }
}

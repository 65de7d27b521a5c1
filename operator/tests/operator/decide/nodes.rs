//! Nodes, as far as decisions see them: they obey at once, and elections turn out as ordered.

use super::{World, archiving};
use strata_base::{Epoch, Hlc, ShardId, StoreId};
use strata_node_api::{
    CheckpointReport, Member, MemberChange, NodeState, Order, OrderKind, Progress, RestoreReport, RestoreState, ShardOrigin, ShardReport,
    ShardRole,
};

pub(super) fn restoring(words: &[&str]) -> RestoreReport {
    let (state, done_bytes, total_bytes) = match words {
        ["planning"] => (RestoreState::Planning, 0, 0),
        ["ready"] => (RestoreState::Ready, 100, 100),
        ["failed", class, message @ ..] => (RestoreState::Failed { class: (*class).to_owned(), message: message.join(" ") }, 0, 0),
        [part] => {
            let (done, total) = part.split_once('/').expect("done/total");
            (RestoreState::Fetching, done.parse().expect("bytes"), total.parse().expect("bytes"))
        }
        _ => panic!("no state {words:?}: see the head of decide.rs"),
    };
    RestoreReport { state, done_bytes, total_bytes, millis: 1_000, problem: None }
}

impl World {
    /// A node does what it is ordered to.
    pub(super) fn obey(&mut self, pod: &str, order: &Order) {
        // A pod may have been deleted earlier in the same pass.
        let Some(node) = self.nodes.get_mut(pod) else { return };
        node.epoch = node.epoch.max(order.epoch);
        match &order.order {
            OrderKind::Join => node.state = NodeState::Member { cluster: order.cluster.clone(), incarnation: order.incarnation },
            OrderKind::DiscardStore { .. } | OrderKind::AcceptLoss { .. } => node.integrity.quarantine = None,
            OrderKind::Ban { stores } => node.banned.extend(stores),
            OrderKind::ChangeCatalog { catalog } => node.tables.get_or_insert_default().catalog = catalog.clone(),
            OrderKind::ChangeMembers { shard, changes, .. } => self.change_members(*shard, order.store, changes),
            OrderKind::RecordBackup { .. } | OrderKind::ReleaseBackup { .. } | OrderKind::ForceMembers { .. } => {}
            OrderKind::Checkpoint { .. } | OrderKind::TrimArchive { .. } | OrderKind::Compare { .. } | OrderKind::Directory { .. } => {}
            OrderKind::OpenArchive { claim } => {
                let archive = node.archive.get_or_insert_with(|| archiving(&["claiming"]));
                archive.unpublished = (node.restore.is_some() && !archive.is_published).then(|| Box::new(claim.clone()));
            }
            OrderKind::Restore { restore } => {
                assert!(restore.shards.iter().all(|shard| shard.origin.index > 0), "a shard is restored up to its cut");
                assert_eq!(restore.attach_first, self.seen.cluster.spec.bootstrap.attach_first);
                assert_eq!(restore.outline.is_some(), node.restore.is_none(), "only a first attempt follows the operator's plan");
                node.restore = Some(restoring(&["planning"]));
            }
            OrderKind::EvictLeaders { for_millis } => node.evicted_millis = *for_millis,
            OrderKind::TransferLeader { shard, to } => {
                let members = node.shards.iter().find(|held| held.shard == *shard).map(|held| held.members.clone()).unwrap_or_default();
                let heir = members.iter().find(|member| member.peer == *to).expect("the heir is a member").store;
                self.elect(*shard, heir);
            }
            OrderKind::CreateShard { shard, table, slots, members, origin } => {
                assert_eq!(origin.is_some(), node.restore.is_some(), "what was restored is continued");
                let own = members.iter().find(|member| member.store == order.store).expect("a node creates its own replica");
                let held = ShardReport {
                    stream: None,
                    shard: *shard,
                    table: *table,
                    slots: *slots,
                    shard_epoch: Epoch(1),
                    peer: own.peer,
                    role: ShardRole::Follower,
                    term: 1,
                    leader: None,
                    leaderless_millis: Some(0),
                    members: members.clone(),
                    is_joint: false,
                    last_index: 5,
                    committed: 5,
                    applied: 5,
                    flushed: 5,
                    first_index: 6,
                    hlc: Hlc::ZERO,
                    keys: 0,
                    expires: 0,
                    file_bytes: 0,
                    progress: Vec::new(),
                    archive: None,
                    checkpoint: None,
                    checkpointing: None,
                    comparison: None,
                    stopped: None,
                    frozen: None,
                    needs_source: None,
                    half_bytes: None,
                    shard_loop: None,
                    load: None,
                    split_work: None,
                    recoveries: Vec::new(),
                    survivor: None,
                };
                node.shards.push(held);
                self.elect_first(*shard, members);
            }
        }
    }

    /// The first member leads once a majority has the shard.
    fn elect_first(&mut self, shard: ShardId, members: &[Member]) {
        let first = members[0].store;
        let holders = self.nodes.values().filter(|node| node.shards.iter().any(|held| held.shard == shard)).count();
        if holders > members.len() / 2 {
            self.elect(shard, first);
        }
    }

    pub(super) fn leader(&mut self, ordinal: &str) -> &mut ShardReport {
        let shard = self.shard(ordinal.parse().expect("an ordinal"));
        let mut held = self.nodes.values_mut().flat_map(|node| &mut node.shards);
        held.find(|held| held.shard == shard && held.role == ShardRole::Leader).expect("the shard has a leader")
    }

    pub(super) fn checkpoint(&mut self, ordinal: &str, millis: u64) {
        let leader = self.leader(ordinal);
        let at = ShardOrigin { shard: leader.shard, fork_epoch: 0, index: 9, term: 6, hlc: Hlc::from_millis(millis) };
        leader.checkpoint = Some(CheckpointReport { number: 0, at, covers_millis: millis, bytes: 1 });
    }

    /// Members come and go at once, and whoever comes has caught up.
    fn change_members(&mut self, shard: ShardId, leader: StoreId, changes: &[MemberChange]) {
        let of_shard = |held: &&ShardReport| held.shard == shard;
        let holder = self.nodes.values().find(|node| node.store == leader).expect("the leader reports");
        let mut told = holder.shards.iter().find(of_shard).expect("it leads the shard").clone();
        for change in changes {
            let peer = match change {
                MemberChange::Put { member } => member.peer,
                MemberChange::Remove { peer } => *peer,
            };
            told.members.retain(|member| member.peer != peer);
            told.members.extend(if let MemberChange::Put { member } = change { Some(*member) } else { None });
        }
        told.shard_epoch.0 += 1;
        for node in self.nodes.values_mut() {
            node.shards.retain(|held| held.shard != shard);
            let own = told.members.iter().find(|member| member.store == node.store);
            node.shards.extend(own.map(|own| ShardReport { peer: own.peer, ..told.clone() }));
        }
        self.elect(shard, leader);
    }

    /// Makes the replica on this store the leader, and all others followers that keep up.
    pub(super) fn elect(&mut self, shard: ShardId, leader: StoreId) {
        for node in self.nodes.values_mut() {
            let store = node.store;
            for held in node.shards.iter_mut().filter(|held| held.shard == shard) {
                held.leader = held.members.iter().find(|member| member.store == leader).map(|member| member.peer);
                held.leaderless_millis = None;
                held.role = if store == leader { ShardRole::Leader } else { ShardRole::Follower };
                let progress = |member: &Member| Progress {
                    peer: member.peer,
                    matched: 5,
                    in_snapshot: false,
                    is_active: true,
                    behind_millis: None,
                    copied: None,
                };
                let others = held.members.iter().filter(|member| member.store != leader).map(progress).collect();
                held.progress = if store == leader { others } else { Vec::new() };
            }
        }
    }
}

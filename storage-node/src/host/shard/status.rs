//! What control and the archiver see of replicas.

mod first_checkpoint;

use super::{
    ShardLoop,
    consistency_check::Compared,
    replica::{Lead, Replica},
};
use crate::{
    agreement::{Agreed, AgreementKind},
    descriptor::{Applied, Descriptor},
    host::{Led, env::Env, node_state::NodeState},
    routes::Route,
};
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{Epoch, Hlc, ShardId, StoreId, TableId};
use strata_engine::{
    tablet::{Attachment, Tablet},
    tier::{
        archive::Position,
        documents::{CheckpointDocument, Document},
    },
};
use strata_node_api::{Catalog, Progress, ShardReport, ShardRole};
use strata_raft_group::{Role, Start};

/// A replica from outside its loop.
#[derive(Clone, Copy)]
pub(crate) struct ReplicaStatus<'a> {
    pub(crate) shard: ShardId,
    /// None until its first snapshot has arrived.
    pub(crate) descriptor: Option<&'a Descriptor>,
    pub(crate) tablet: Option<&'a Arc<dyn Tablet>>,
    pub(crate) generation: u64,
    /// Why it stopped for ever, if it did.
    pub(crate) stopped: Option<&'a str>,
    pub(crate) term: u64,
    pub(crate) has_lease: bool,
    /// The log begins behind this index.
    pub(crate) truncated: u64,
    /// The last index on this node's disk.
    pub(crate) persisted: u64,
    pub(crate) last_index: u64,
    /// The last entry of commands that it has proposed as the leader, or 0.
    pub(crate) proposed: u64,
    pub(crate) applied: &'a Applied,
    /// The last applied entry that holds commands; too late rather than too early.
    pub(crate) last_write: u64,
    /// The documents that the shard agreed on last.
    pub(crate) agreed: &'a BTreeMap<AgreementKind, Agreed>,
    pub(crate) archived: Position,
    /// The last promise to the archive that was confirmed in this term.
    pub(crate) closed: Hlc,
    /// With which version of the archive's end its log was compared while it leads; 0: with none.
    pub(crate) compared_ends: u64,
    pub(super) lead: Lead,
}

impl<'a> ReplicaStatus<'a> {
    /// Whether it leads and has applied an entry of its own term, even if it serves nobody yet.
    fn leads(&self) -> bool {
        self.stopped.is_none() && matches!(self.lead, Lead::Elect(term) | Lead::Serving(term) if term == self.applied.term)
    }

    /// The term in which it leads and serves, if it does.
    pub(crate) fn serving_term(&self) -> Option<u64> {
        if let (Lead::Serving(term), None) = (self.lead, self.stopped) { Some(term) } else { None }
    }

    pub(crate) fn is_serving(&self) -> bool {
        self.serving_term().is_some()
    }

    /// Whether it has applied the entry that closes its shard.
    pub(crate) fn is_closed(&self) -> bool {
        self.agreed.contains_key(&AgreementKind::Closed)
    }

    /// Whether the bucket is known to hold more of the shard than its empty beginning.
    pub(crate) fn is_archived_at_all(&self) -> bool {
        self.archived.index > Start::ORIGIN
    }

    /// The files that its tablet lacks; none if it is complete.
    pub(crate) fn attachment(&self) -> Option<&'a Attachment> {
        self.tablet?.attachment()
    }

    /// The number of the checkpoint that the shard agreed on last.
    pub(crate) fn checkpoint_number(&self) -> Option<u64> {
        Some(self.agreed.get(&AgreementKind::Checkpoint)?.number)
    }

    /// Decodes that checkpoint's document, which may be long.
    pub(crate) fn checkpoint_document(&self) -> Option<CheckpointDocument> {
        CheckpointDocument::decode(&self.agreed.get(&AgreementKind::Checkpoint)?.document).ok()
    }
}

/// The catalog that the first shard agreed on last, decoded once, with the number of that agreement.
#[derive(Default)]
pub(crate) struct AgreedCatalog(Option<(u64, Arc<Catalog>)>);

impl AgreedCatalog {
    /// The agreed version, which may not be in effect yet. Without an agreement it is the one in effect.
    pub(crate) fn read(&mut self, first: Option<ReplicaStatus<'_>>, node: &NodeState) -> Arc<Catalog> {
        let agreed = first.and_then(|replica| replica.agreed.get(&AgreementKind::Catalog));
        if agreed.map(|agreed| agreed.number) != self.number() {
            self.0 = agreed.and_then(|agreed| Some((agreed.number, Arc::new(serde_json::from_slice(&agreed.document).ok()?))));
        }
        self.0.as_ref().map_or(node.routes.catalog(), |(_, catalog)| catalog).clone()
    }

    pub(crate) fn number(&self) -> Option<u64> {
        self.0.as_ref().map(|(number, _)| *number)
    }
}

impl<T> ShardLoop<T> {
    pub(crate) fn status(&self, shard: ShardId) -> Option<ReplicaStatus<'_>> {
        self.replicas.get(&shard).map(|replica| replica.status())
    }

    /// All replicas, in the order of their shards.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = ReplicaStatus<'_>> {
        self.replicas.values().map(|replica| replica.status())
    }

    /// This node's replica of the first shard: the one with slot 0 of the default table.
    pub(crate) fn first_replica(&self) -> Option<ReplicaStatus<'_>> {
        self.statuses().find(|replica| replica.descriptor.is_some_and(|known| known.table == TableId::DEFAULT && known.slots.contains(0)))
    }

    /// The first shard, if this node leads it.
    pub(crate) fn first_shard_led(&self) -> Option<ShardId> {
        self.first_replica().filter(ReplicaStatus::leads).map(|first| first.shard)
    }

    /// Whether a replica is here, or is being created.
    pub(crate) fn has_begun(&self, shard: ShardId) -> bool {
        self.replicas.contains_key(&shard) || self.creations.contains_key(&shard)
    }

    pub(crate) fn was_removed(&self, shard: ShardId) -> bool {
        self.gone.contains_key(&shard)
    }

    pub(crate) fn leads_any(&self) -> bool {
        self.replicas.values().any(|replica| replica.group.is_leader())
    }

    /// The number of led shards that another member could lead.
    pub(crate) fn count_transferable(&self) -> usize {
        self.replicas.values().filter(|replica| replica.has_other_voters()).count()
    }

    pub(crate) fn count_flushing(&self) -> usize {
        self.replicas.values().filter(|replica| replica.raft.is_flushing()).count()
    }

    /// The routes and commit indexes of the led shards. One that was just elected, or has changed its members, first has an entry committed.
    pub(crate) fn settled_leaders(&self, own: StoreId) -> (Vec<Route>, Vec<Led>) {
        let settled = || self.replicas.values().filter(|replica| replica.group.is_settled());
        let led = settled().map(|at| Led { shard: at.shard, term: at.group.term(), committed: at.group.committed() });
        (settled().filter_map(|replica| replica.route(own)).collect(), led.collect())
    }

    /// The reports of all replicas, without what only the archiver knows.
    pub(crate) fn reports(&self, env: &Env<T>, node: &NodeState) -> Vec<ShardReport> {
        self.replicas.values().map(|replica| report(replica, env, node)).collect()
    }
}

fn report<T>(replica: &Replica<T>, env: &Env<T>, node: &NodeState) -> ShardReport {
    let descriptor = replica.descriptor.as_ref();
    let own = replica.group.peer();
    let raft_role = match replica.group.role() {
        // Whoever stopped leads nobody, whatever its group still says.
        Role::Leader | Role::Candidate if replica.stopped.is_some() => Role::Follower(None),
        role => role,
    };
    let role = match (replica.lead, raft_role) {
        (Lead::Serving(_), Role::Leader) => ShardRole::Leader,
        (_, Role::Leader) => ShardRole::LeaderElect,
        (_, Role::Candidate) => ShardRole::Candidate,
        (_, Role::Follower(_)) if replica.group.configuration().is_voter(own) => ShardRole::Follower,
        (_, Role::Follower(_)) => ShardRole::Learner,
    };
    let leader = match raft_role {
        Role::Leader => Some(own),
        Role::Follower(leader) => leader,
        Role::Candidate => None,
    };
    let millis = |ticks: u64| ticks * env.settings.tick_millis;
    let progress = replica.group.progress().into_iter().map(|member| Progress {
        peer: member.peer,
        matched: member.matched,
        in_snapshot: member.in_snapshot,
        is_active: member.is_active,
        behind_millis: replica.raft.lags().behind(env.tick, member.peer).map(millis),
        copied: replica.raft.copies().copied(member.peer, env.now.monotonic_ms).filter(|_| member.in_snapshot),
    });
    let counts = replica.applied.counts.total();
    ShardReport {
        shard: replica.shard,
        table: descriptor.map_or(node.table_of(replica.shard), |descriptor| descriptor.table),
        slots: replica.slots(),
        shard_epoch: descriptor.map_or(Epoch(0), |descriptor| descriptor.epoch),
        peer: own,
        role,
        term: replica.group.term(),
        leader,
        leaderless_millis: replica.raft.leaderless_since().map(|since| millis(env.tick - since)),
        members: descriptor.map(|descriptor| descriptor.members()).unwrap_or_default(),
        is_joint: replica.group.configuration().is_joint(),
        last_index: replica.group.last_index(),
        committed: replica.group.committed(),
        applied: replica.applied.index,
        flushed: replica.raft.flushed(),
        first_index: replica.group.truncated().0 + 1,
        hlc: replica.applied.hlc,
        keys: counts.keys,
        expires: counts.expires,
        file_bytes: replica.tablet.as_ref().map_or(0, |tablet| tablet.file_bytes()),
        progress: progress.collect(),
        archive: None,
        checkpoint: None,
        checkpointing: None,
        comparison: replica.compared.as_ref().map(Compared::report),
        stopped: replica.stopped.clone(),
        frozen: None,
        needs_source: None,
    }
}

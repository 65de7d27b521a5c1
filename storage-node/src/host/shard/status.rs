//! What control and the archiver see of a shard loop. It is true of one moment, which may be long ago.

pub(super) mod first_checkpoint;
mod load;
pub(super) mod loops;
pub(super) mod quota;
mod report;

use super::replica::Lead;
use crate::{
    agreement::{Agreed, AgreementKind},
    descriptor::{Applied, Descriptor, LastSplit, fork_of},
    host::{Led, ShardSize, node_state::NodeState},
};
use first_checkpoint::is_archived_at_all;
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{
    format::{
        documents::{CheckpointDocument, Document},
        log_object::LogPlace,
    },
    restore::cost::Backlog,
    write::log::Position,
};
use strata_base::{ArchiveEpoch, Hlc, PeerId, ShardId, StoreId};
use strata_engine::tablet::Tablet;
use strata_node_api::{Catalog, Recovery, SplitWork};

/// The state that a shard loop publishes.
#[derive(Default)]
pub(crate) struct LoopStatus {
    pub(crate) number: usize,
    pub(crate) replicas: BTreeMap<ShardId, ReplicaStatus>,
    /// The shards whose replicas are being created.
    pub(super) creating: BTreeSet<ShardId>,
    pub(super) gone: Arc<BTreeMap<ShardId, PeerId>>,
    /// The versions of the states of control and the archiver that it acts on.
    pub(crate) node_version: u64,
    pub(crate) archive_version: u64,
    /// The archive that the positions and documents of its replicas belong to.
    pub(crate) archive_epoch: ArchiveEpoch,
    /// When it last heard each other node, in monotonic milliseconds.
    pub(crate) heard: BTreeMap<StoreId, u64>,
    pub(crate) usage: Usage,
}

/// What replicas take of the budgets that hold for a whole node.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Usage {
    pub(super) replicas: usize,
    /// Those with absent or damaged files.
    pub(super) incomplete: usize,
    /// Flushed entries that the log holds because they are not archived.
    pub(super) unarchived_entries: u64,
    /// The log that is kept for snapshot transfers, and the longest for one replica.
    pub(super) copy_log_bytes: u64,
    pub(super) copy_log_entries: usize,
    pub(super) longest_copy_log_bytes: u64,
    /// For how long a loop has waited for the log without progress.
    pub(crate) unsynced_ticks: u64,
}

impl Usage {
    pub(super) fn plus(self, other: Usage) -> Usage {
        Usage {
            replicas: self.replicas + other.replicas,
            incomplete: self.incomplete + other.incomplete,
            unarchived_entries: self.unarchived_entries + other.unarchived_entries,
            copy_log_bytes: self.copy_log_bytes + other.copy_log_bytes,
            copy_log_entries: self.copy_log_entries + other.copy_log_entries,
            longest_copy_log_bytes: self.longest_copy_log_bytes.max(other.longest_copy_log_bytes),
            unsynced_ticks: self.unsynced_ticks.max(other.unsynced_ticks),
        }
    }
}

/// A replica from outside its loop.
pub(crate) struct ReplicaStatus {
    pub(crate) shard: ShardId,
    /// When this was true, by the cluster's time.
    pub(crate) as_of_ms: u64,
    /// None until its first snapshot has arrived.
    pub(crate) descriptor: Option<Descriptor>,
    /// A status keeps no tablet open.
    pub(super) tablet: Option<std::sync::Weak<dyn Tablet>>,
    pub(crate) generation: u64,
    /// Whether its tablet lacks files of an attach-first restore.
    pub(crate) lacks_files: bool,
    pub(crate) is_stopped: bool,
    pub(crate) is_damaged: bool,
    /// Whether its leader has just said that a majority is sound without it.
    pub(crate) is_dispensable: bool,
    /// Whether it has committed entries that the other members have lost.
    pub(crate) is_diverged: bool,
    /// Whether it keeps the node from being ready.
    pub(crate) is_behind: bool,
    /// Whether Raft has it for the leader.
    pub(crate) is_leader: bool,
    /// How far the shard is, if it leads and has committed an entry since its election and the last change of members.
    pub(crate) settled: Option<Led>,
    pub(crate) term: u64,
    pub(crate) has_lease: bool,
    /// The log begins behind this index.
    pub(crate) truncated: u64,
    /// The last index on this node's disk.
    pub(crate) persisted: u64,
    pub(crate) last_index: u64,
    /// The last entry of commands that it has proposed as the leader, or 0.
    pub(crate) proposed: u64,
    pub(crate) applied: Applied,
    /// The last applied entry that holds commands; too late rather than too early.
    pub(crate) last_write: u64,
    /// The log that a restore would replay.
    pub(crate) backlog: Backlog,
    /// The documents that the shard agreed on last.
    pub(crate) agreed: BTreeMap<AgreementKind, Agreed>,
    pub(crate) archived: Position,
    /// The log object by which the shard reached that position.
    pub(crate) anchor: Option<LogPlace>,
    /// The last promise to the archive that was confirmed in this term.
    pub(crate) closed: Hlc,
    pub(super) lead: Lead,
    /// Whether a restore would overlook what it uploads, until the next cluster document.
    pub(crate) is_unknown_to_archive: bool,
    /// What its loop has left to do after a split.
    pub(crate) split_work: Option<SplitWork>,
    /// Set if it leads, and its table has a quota of storage.
    pub(crate) size: Option<ShardSize>,
}

impl ReplicaStatus {
    /// Whether it leads and has applied an entry of its own term, even if it serves nobody yet.
    fn leads(&self) -> bool {
        !self.is_stopped && matches!(self.lead, Lead::Elect(term) | Lead::Serving(term) if term == self.applied.term)
    }

    /// The term in which it leads and serves, if it does.
    pub(crate) fn serving_term(&self) -> Option<u64> {
        if let (Lead::Serving(term), false) = (self.lead, self.is_stopped) { Some(term) } else { None }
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
        is_archived_at_all(self.archived)
    }

    pub(crate) fn recoveries(&self) -> &[Recovery] {
        self.descriptor.as_ref().map_or(&[], |descriptor| &descriptor.recoveries)
    }

    /// The history that an entry belongs to.
    pub(crate) fn fork_epoch_of(&self, index: u64) -> u64 {
        self.recoveries().iter().filter_map(fork_of).rfind(|fork| fork.after < index).map_or(0, |fork| fork.epoch)
    }

    /// The history that its new entries belong to.
    pub(crate) fn fork_epoch(&self) -> u64 {
        self.fork_epoch_of(u64::MAX)
    }

    pub(crate) fn last_split(&self) -> Option<LastSplit> {
        self.descriptor.as_ref()?.split
    }

    /// The split that made this shard, while that is not finished.
    pub(crate) fn unfinished_birth(&self, catalog: &Catalog) -> Option<LastSplit> {
        self.last_split().filter(|split| split.child == self.shard && !split.is_finished(catalog))
    }

    /// None without a tablet, and where that was closed since.
    pub(crate) fn tablet(&self) -> Option<Arc<dyn Tablet>> {
        self.tablet.as_ref()?.upgrade()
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
    pub(crate) fn read(&mut self, first: Option<&ReplicaStatus>, node: &NodeState) -> Arc<Catalog> {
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

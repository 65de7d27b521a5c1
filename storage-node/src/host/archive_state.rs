//! What the shard loops and control must know of the archive. The archiver alone changes it.

use super::{HeardSighting, PeerMessage};
use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};
use strata_archive::{
    format::{documents::ClusterDocument, layout::LifeId},
    retention::Horizon,
    write::log::ArchiveMemory,
};
use strata_base::ShardId;

/// The state that the archiver publishes.
#[derive(Clone, Default)]
pub(crate) struct ArchiveState {
    /// Grows with each mail of the archiver, from 1 on.
    pub(super) version: u64,
    /// When it was sent, in monotonic milliseconds.
    pub(super) sent_ms: u64,
    /// The version of what this node was told of the archive's end; 0 where it was told nothing.
    pub(super) ends_version: u64,
    /// The last agreed catalog that a restore would find: its version, and when its tables changed by the cluster document.
    pub(super) catalog_in_bucket: Option<(u64, u64)>,
    pub(super) gossip: ArchiveGossip,
    /// What other nodes are told of the archive's end.
    pub(super) news: Option<PeerMessage>,
    /// `cluster/0`, once the archive is open.
    pub(super) first: Option<Arc<ClusterDocument>>,
    /// Whether this process has learned that a cluster document is in the bucket.
    pub(super) is_published: bool,
    /// Whether the led shards have so much unarchived log that writes are refused.
    pub(super) refuses_writes: bool,
    /// If the volumes lack what the archive holds: when the last of that was written, in milliseconds since the Unix epoch.
    pub(super) behind_until_ms: Option<u64>,
    /// Whether writes are refused because of another writer, and the last upload. Control stores it.
    pub(super) memory: ArchiveMemory,
    /// Whether a restore would miss something below the archived positions.
    pub(super) is_incomplete: bool,
    /// While the bucket may be a copy with holes: the led shards that it restores, each with the term in which that was found.
    pub(super) restorable: BTreeMap<ShardId, u64>,
    /// The age at which the values of each led shard move into the bucket, in milliseconds. It shrinks while the disk is nearly full.
    pub(super) cold_ages_ms: BTreeMap<ShardId, u64>,
    /// The shards that are being restored on this node, and have no replica yet.
    pub(super) restoring: BTreeSet<ShardId>,
    /// The child of the ordered split, if this node leads it and it has a checkpoint of its own.
    pub(super) checkpointed_child: Option<ShardId>,
}

/// The archiver's part of [`PeerMessage::Gossip`], which describes the fields.
#[derive(Clone, Default)]
pub(crate) struct ArchiveGossip {
    pub(crate) registered: Option<Vec<LifeId>>,
    pub(crate) sighting: Option<HeardSighting>,
    pub(crate) horizon: Horizon,
    pub(crate) log_objects: u64,
}

impl ArchiveState {
    /// Whether the cluster was restored from another incarnation.
    pub(super) fn has_parent(&self) -> bool {
        self.first.as_ref().is_some_and(|first| first.parent.is_some())
    }

    /// Whether WAITARCHIVED may confirm anything.
    pub(super) fn may_confirm(&self) -> bool {
        self.memory.fence.is_none() && !self.is_incomplete
    }

    /// Whether the bucket may lack something that the leaders before this term have archived of a shard.
    pub(super) fn may_have_hole(&self, shard: ShardId, term: u64) -> bool {
        self.memory.is_copy && self.restorable.get(&shard) != Some(&term)
    }

    /// Whether these volumes are known to lack what the archive holds.
    pub(super) fn is_behind(&self) -> bool {
        self.behind_until_ms.is_some()
    }
}

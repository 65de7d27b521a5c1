//! What the shard loop must know of the archive. The archiver alone changes it.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::{Arc, LazyLock},
};
use strata_base::ShardId;
use strata_engine::tier::documents::ClusterDocument;

/// The state that the archiver publishes.
#[derive(Default)]
pub(crate) struct ArchiveState {
    /// `cluster/0`, once the archive is open.
    pub(super) first: Option<Arc<ClusterDocument>>,
    /// Whether this process has learned that a cluster document is in the bucket.
    pub(super) is_published: bool,
    /// Whether the led shards have so much unarchived log that writes are refused.
    pub(super) refuses_writes: bool,
    /// If the volumes lack what the archive holds: when the last of that was written, in milliseconds since the Unix epoch.
    pub(super) behind_until_ms: Option<u64>,
    /// The age at which the values of each led shard move into the bucket, in milliseconds. It shrinks while the disk is nearly full.
    pub(super) cold_ages_ms: BTreeMap<ShardId, u64>,
    /// The shards that are being restored on this node, and have no replica yet.
    pub(super) restoring: BTreeSet<ShardId>,
}

/// The state of a node without a bucket.
pub(super) static NO_ARCHIVE: LazyLock<ArchiveState> = LazyLock::new(ArchiveState::default);

impl ArchiveState {
    /// Whether these volumes are known to lack what the archive holds.
    pub(super) fn is_behind(&self) -> bool {
        self.behind_until_ms.is_some()
    }
}

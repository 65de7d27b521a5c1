//! Applies the [cost model](strata_archive::restore::cost) to all replicas of this node. Followers count too, since each restores for itself.

use crate::host::shard::ReplicaStatus;
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::restore::cost::{ShardCost, due_checkpoints, restore_ms};
use strata_base::ShardId;

/// The result of the last look.
#[derive(Default)]
pub(super) struct RestoreTime {
    /// The size of each shard's last checkpoint, by its number. Documents are long, so each is decoded once.
    file_bytes: BTreeMap<(ShardId, u64), u64>,
    /// The shards that need a checkpoint.
    pub(super) due: BTreeSet<ShardId>,
    pub(super) estimate_ms: Option<u64>,
}

impl RestoreTime {
    pub(super) fn look<'a>(&mut self, replicas: impl Iterator<Item = &'a ReplicaStatus>, threads: usize) {
        let (known, mut costs) = (std::mem::take(&mut self.file_bytes), Vec::new());
        for replica in replicas {
            let file_bytes = match replica.checkpoint_number().map(|number| (replica.shard, number)) {
                Some(key) => {
                    let bytes = known.get(&key).copied().or_else(|| replica.checkpoint_document().map(|document| document.size()));
                    *self.file_bytes.entry(key).or_insert(bytes.unwrap_or(0))
                }
                // Its files are those of a parent, or have come from the backlog.
                None => replica.tablet().map_or(0, |tablet| tablet.file_bytes()).saturating_sub(replica.backlog.bytes()),
            };
            costs.push(ShardCost { shard: replica.shard, file_bytes, backlog: replica.backlog });
        }
        self.due = due_checkpoints(&costs, threads);
        self.estimate_ms = Some(restore_ms(&costs, threads));
    }
}

//! The last status of every shard loop, as control or the archiver has it.

use super::{LoopStatus, ReplicaStatus};
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{ShardId, TableId};

/// All replicas of a node.
pub(crate) struct Loops {
    loops: Vec<Arc<LoopStatus>>,
    /// The loop of each replica.
    index: BTreeMap<ShardId, usize>,
}

impl Loops {
    pub(crate) fn new(loops: usize) -> Loops {
        Loops { loops: (0..loops).map(|number| Arc::new(LoopStatus { number, ..LoopStatus::default() })).collect(), index: BTreeMap::new() }
    }

    pub(crate) fn update(&mut self, status: Arc<LoopStatus>) {
        let number = status.number;
        if !status.replicas.keys().eq(self.loops[number].replicas.keys()) {
            self.index.retain(|_, of| *of != number);
            self.index.extend(status.replicas.keys().map(|shard| (*shard, number)));
        }
        self.loops[number] = status;
    }

    /// By their numbers.
    pub(crate) fn all(&self) -> &[Arc<LoopStatus>] {
        &self.loops
    }

    /// The loop that has told of a replica.
    pub(crate) fn loop_of(&self, shard: ShardId) -> Option<usize> {
        self.index.get(&shard).copied()
    }

    pub(crate) fn status(&self, shard: ShardId) -> Option<&ReplicaStatus> {
        self.loops[self.loop_of(shard)?].replicas.get(&shard)
    }

    /// All replicas, in the order of their shards.
    pub(crate) fn statuses(&self) -> impl Iterator<Item = &ReplicaStatus> {
        self.index.iter().map(|(shard, number)| &self.loops[*number].replicas[shard])
    }

    /// This node's replica of the first shard: the one with slot 0 of the default table.
    pub(crate) fn first_replica(&self) -> Option<&ReplicaStatus> {
        let mut replicas = self.loops.iter().flat_map(|status| status.replicas.values());
        replicas.find(|replica| replica.descriptor.as_ref().is_some_and(|known| known.table == TableId::DEFAULT && known.slots.contains(0)))
    }

    /// The first shard, if this node leads it.
    pub(crate) fn first_shard_led(&self) -> Option<ShardId> {
        self.first_replica().filter(|first| first.leads()).map(|first| first.shard)
    }

    /// Whether a replica is here, or is being created.
    pub(crate) fn has_begun(&self, shard: ShardId) -> bool {
        self.index.contains_key(&shard) || self.loops.iter().any(|status| status.creating.contains(&shard))
    }

    pub(crate) fn was_removed(&self, shard: ShardId) -> bool {
        self.loops.iter().any(|status| status.gone.contains_key(&shard))
    }
}

//! How many log objects the cluster has written since each shard's last checkpoint. A restore reads all objects since the oldest checkpoint, so
//! this count, and not only the time, decides when the next one is due.

use std::collections::BTreeMap;
use strata_base::{ShardId, StoreId};

#[derive(Debug, Default)]
pub(crate) struct LogGrowth {
    /// The count that each node told last. It begins at zero with each process.
    told: BTreeMap<StoreId, u64>,
    /// The objects of each node since the last look.
    recent: BTreeMap<StoreId, u64>,
    /// The sum, over all looks, of the busiest node's objects.
    objects: u64,
    /// For each replica: the number of its last checkpoint, and `objects` when that was first seen.
    since: BTreeMap<ShardId, (Option<u64>, u64)>,
}

impl LogGrowth {
    /// A node has uploaded so many objects since it started.
    pub(super) fn hear(&mut self, store: StoreId, objects: u64) {
        // A lower count is a new process, or an old message. Either way the next difference counts.
        let before = self.told.insert(store, objects).unwrap_or(objects);
        *self.recent.entry(store).or_default() += objects.saturating_sub(before);
    }

    /// Takes the last checkpoint of every replica. Followers count, too, so that a change of leaders does not restart the count.
    pub(super) fn look(&mut self, checkpoints: impl Iterator<Item = (ShardId, Option<u64>)>) {
        self.objects += std::mem::take(&mut self.recent).into_values().max().unwrap_or(0);
        let known = |shard, number| self.since.get(&shard).copied().filter(|(known, _)| *known == number);
        self.since = checkpoints.map(|(shard, number)| (shard, known(shard, number).unwrap_or((number, self.objects)))).collect();
    }

    pub(super) fn objects_since_checkpoint(&self, shard: ShardId) -> u64 {
        self.since.get(&shard).map_or(0, |(_, objects)| self.objects - objects)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_busiest_node_counts_across_its_restarts_until_the_next_checkpoint() {
        let (mut growth, shard) = (LogGrowth::default(), ShardId(1));
        let mut after = |told: [u64; 2], checkpoint| {
            (1..).zip(told).for_each(|(store, objects)| growth.hear(StoreId(store), objects));
            growth.look([(shard, checkpoint)].into_iter());
            growth.objects_since_checkpoint(shard)
        };
        assert_eq!(after([0, 9_000], None), 0, "what a node wrote before it was first heard is unknown");
        assert_eq!(after([10, 9_100], None), 100);
        assert_eq!(after([10, 0], None), 100, "the second node has restarted");
        assert_eq!(after([10, 50], None), 150);
        assert_eq!(after([10, 60], Some(0)), 0);
        assert_eq!(after([15, 60], Some(0)), 5);
    }
}

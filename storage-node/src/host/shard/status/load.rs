//! What a shard loop tells of its load outside reports: hot keys, and the compactions that its tablets owe.

use crate::host::shard::ShardLoop;
use strata_kv::{limits::HOT_KEYS_SHOWN_MAX, view::load::HotKeys};
use strata_node_api::HotKey;

impl<T> ShardLoop<T> {
    /// The hottest keys of each shard that it leads.
    pub(crate) fn hot_keys(&self) -> Vec<HotKey> {
        let led =
            self.replicas.values().filter_map(|replica| Some((replica.descriptor.as_ref()?.table, replica.shard, replica.load.as_ref()?)));
        let mut keys = Vec::new();
        for (table, shard, load) in led {
            keys.extend(load.hottest(HOT_KEYS_SHOWN_MAX).into_iter().map(|key| HotKey {
                table,
                shard,
                slot: key.slot,
                key: key.name.escape_ascii().to_string(),
                work: key.work,
                commands: key.commands,
            }));
        }
        keys
    }

    pub(crate) fn compaction_debt_bytes(&self) -> u64 {
        self.replicas.values().filter_map(|replica| replica.tablet.as_ref()).map(|tablet| tablet.compaction_debt_bytes()).sum()
    }
}

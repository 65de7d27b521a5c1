//! A replica's part in its table's quota of storage. Control adds the sizes up (`host/control/quota.rs`).

use crate::{
    host::{
        ShardSize,
        node_state::NodeState,
        shard::{lifecycle::split, replica::Replica},
    },
    limits,
};
use strata_base::{SlotRange, StreamRole};

/// Keeps its size current. Followers measure, flush and compact like the leader, since any of them may lead next.
pub(in crate::host::shard) fn measure<T>(replica: &mut Replica<T>, node: &NodeState) {
    let (table, slots) = (replica.table(node), replica.slots());
    let quota_bytes = node.routes.catalog().quota_of(table).and_then(|quota| quota.storage_bytes);
    let unflushed_bytes_max = quota_bytes.map_or(u64::MAX, |bytes| {
        let part = bytes / u64::from(SlotRange::ALL.served_count()) * u64::from(slots.served_count());
        (part / 100 * limits::QUOTA_UNFLUSHED_PERCENT).max(limits::QUOTA_UNFLUSHED_BYTES_MIN)
    });
    // A standby's writes go on at its quota, so it would compact without end.
    let is_reached = node.tables_at_quota.contains(&table) && node.routes.catalog().role_of(table) != Some(StreamRole::Standby);
    replica.tablet.iter().for_each(|tablet| tablet.set_quota(unflushed_bytes_max, is_reached));
    // The estimate is by slots, so the files that the halves of a split share count once.
    let halves = quota_bytes.and_then(|_| split::half_bytes(replica));
    replica.size = halves.map(|[lower, upper]| ShardSize { shard: replica.shard, last_slot: slots.last(), bytes: lower + upper });
}

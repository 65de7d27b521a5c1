//! Quotas of storage. Leaders gossip the sizes of their shards, and each node adds them up for each table.
//!
//! A table stops growing at its quota, and goes on below [`limits::QUOTA_RESUME_PERCENT`] of it. Without that gap, each compaction would let
//! some writes in.

use super::{Control, context::ControlContext};
use crate::{host::ShardSize, limits, routes::RouteTable};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::{ShardId, TableId};

/// The last size that was told of each shard. It outlasts an election, since a new leader needs some seconds for its first estimate.
#[derive(Debug, Default)]
pub(super) struct Sizes(BTreeMap<ShardId, ShardSize>);

impl Sizes {
    pub(super) fn hear(&mut self, sizes: &[ShardSize]) {
        self.0.extend(sizes.iter().map(|size| (size.shard, *size)));
    }

    /// The size of each table, in bytes.
    pub(super) fn of_tables(&self, routes: &RouteTable) -> BTreeMap<TableId, u64> {
        let mut sums = BTreeMap::<TableId, u64>::new();
        for (table, size) in self.0.values().filter_map(|size| Some((table_of(routes, size)?, size))) {
            let sum = sums.entry(table).or_default();
            *sum = sum.saturating_add(size.bytes);
        }
        sums
    }

    /// The tables that may not grow, given those that could not so far.
    fn tables_at_quota(&mut self, routes: &RouteTable, before: &BTreeSet<TableId>) -> BTreeSet<TableId> {
        self.0.retain(|_, size| table_of(routes, size).is_some());
        let is_reached = |(table, sum): &(TableId, u64)| {
            let percent = if before.contains(table) { limits::QUOTA_RESUME_PERCENT } else { 100 };
            let quota = routes.catalog().quota_of(*table).and_then(|quota| quota.storage_bytes);
            quota.is_some_and(|bytes| u128::from(*sum) * 100 >= u128::from(bytes) * u128::from(percent))
        };
        self.of_tables(routes).into_iter().filter(is_reached).map(|(table, _)| table).collect()
    }
}

/// The table with a quota for which a size counts. One from before a split would count the child's half twice.
fn table_of(routes: &RouteTable, size: &ShardSize) -> Option<TableId> {
    let route = routes.by_shard(size.shard).filter(|route| route.slots.last() == size.last_slot)?;
    routes.catalog().quota_of(route.table).map(|_| route.table)
}

impl Control {
    /// Judges the tables. Returns the sizes to gossip.
    pub(super) fn watch_quotas<T>(&mut self, cx: &ControlContext<'_, T>) -> Vec<ShardSize> {
        let own: Vec<ShardSize> = cx.shards.statuses().filter_map(|replica| replica.size).collect();
        self.sizes.hear(&own);
        self.state.tables_at_quota = self.sizes.tables_at_quota(&self.state.routes, &self.state.tables_at_quota);
        own
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::routes::Route;
    use std::sync::Arc;
    use strata_base::{Epoch, SlotRange};
    use strata_node_api::{Catalog, Quota};

    fn set_quota(routes: &mut RouteTable, storage_bytes: Option<u64>) {
        let quotas = [(String::new(), Quota { storage_bytes, ..Quota::default() })].into();
        routes.set_catalog(Arc::new(Catalog { version: routes.catalog().version + 1, quotas, ..Catalog::default() }));
    }

    #[test]
    fn a_table_stops_at_its_quota_and_goes_on_a_twentieth_below_it() {
        let (mut routes, mut sizes, mut at_quota) = (RouteTable::default(), Sizes::default(), BTreeSet::new());
        for (shard, slots) in (0..).map(ShardId).zip(SlotRange::split_evenly(2)) {
            routes.learn(&Route { shard, table: TableId::DEFAULT, slots, epoch: Epoch(1), term: 1, leader: None, stores: Vec::new() });
        }
        let mut judge = |quota, (shard, last_slot, bytes)| {
            set_quota(&mut routes, quota);
            sizes.hear(&[ShardSize { shard: ShardId(shard), last_slot, bytes }]);
            at_quota = sizes.tables_at_quota(&routes, &at_quota);
            at_quota.contains(&TableId::DEFAULT)
        };
        assert!(!judge(Some(100), (1, 16_383, 50)));
        assert!(!judge(Some(100), (0, 16_383, 99)), "that was its size before the split");
        assert_eq!([49, 50, 45, 44, 49, 50].map(|bytes| judge(Some(100), (0, 8_191, bytes))), [false, true, true, false, false, true]);
        assert_eq!([Some(200), Some(100), None].map(|quota| judge(quota, (0, 8_191, 50))), [false, true, false]);
    }
}

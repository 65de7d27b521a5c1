//! Staged tables: each first member creates its own replicas, empty or from a load, which it fetches as it would a restore.
//!
//! Nobody waits for anybody: a member that misses the stage gets a snapshot from its leader. A fetch that failed stays failed, and is reported, until the
//! operator drops the table.

use crate::{descriptor::Descriptor, host::Host};
use strata_node_api::{Answer, RestoreOrder, RestoreShard, RestoreState, Table, TableShard, TableState};

impl<T> Host<T> {
    /// Goes on with the replicas of staged tables that are not here yet.
    pub(super) fn create_staged(&mut self) {
        let catalog = self.routes.catalog().clone();
        for table in catalog.in_state(TableState::Staged) {
            let missing: Vec<&TableShard> = table.shards.iter().filter(|shard| self.lacks(shard)).collect();
            if missing.is_empty() || !self.fetch_load(table) {
                continue;
            }
            for TableShard { shard, slots, members, origin } in missing {
                // What is refused is tried again.
                let _ = self.create_shard(None, Descriptor::create(*shard, table.id, *slots, members), *origin);
            }
        }
    }

    /// Whether this node is a first member, and never had its replica.
    fn lacks(&self, TableShard { shard, members, .. }: &TableShard) -> bool {
        let had_it = self.replicas.contains_key(shard) || self.creations.contains_key(shard) || self.gone.contains_key(shard);
        !had_it && members.iter().any(|member| member.store == self.stores.identity.store)
    }

    /// Begins to fetch what fills a table; whether all of it is here.
    fn fetch_load(&mut self, table: &Table) -> bool {
        let Some(order) = order_of(table) else { return true };
        if self.restore_order() == Some(&order) {
            return self.report_restore().is_some_and(|report| report.state == RestoreState::Ready);
        }
        self.abandon_restore();
        self.order_restore(order) == Answer::Done
    }

    /// Whether the restore of this node is the staged load.
    pub(in crate::host) fn is_loading(&self) -> bool {
        self.routes.catalog().loading().and_then(order_of).is_some_and(|order| self.restore_order() == Some(&order))
    }

    /// A load is staged no longer: what was fetched and not used goes.
    pub(super) fn end_load(&mut self, table: &Table) {
        if self.restore_order().is_none_or(|order| Some(order) == order_of(table).as_ref()) {
            self.abandon_restore();
            self.clear_fetched();
        }
    }
}

fn order_of(table: &Table) -> Option<RestoreOrder> {
    let load = table.load.as_ref()?;
    let shard = |shard: &TableShard| {
        Some(RestoreShard { shard: shard.shard, stores: shard.members.iter().map(|member| member.store).collect(), origin: shard.origin? })
    };
    let shards = table.shards.iter().filter_map(shard).collect();
    Some(RestoreOrder {
        source: load.source.clone(),
        incarnation: load.build,
        accept_damage: false,
        attach_first: false,
        shards,
        outline: None,
    })
}

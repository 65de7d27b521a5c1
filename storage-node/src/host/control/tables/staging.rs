//! Staged tables: each first member creates its own replicas, empty or from a load, which it fetches as it would a restore.
//!
//! Nobody waits for anybody: a member that misses the stage gets a snapshot from its leader. A fetch that failed stays failed, and is reported, until the
//! operator drops the table.

use crate::{
    descriptor::Descriptor,
    host::{
        Effect, FilesWork,
        archive::Archiver,
        control::{
            Control,
            context::{ControlContext, ControlView},
        },
    },
};
use strata_node_api::{Answer, RestoreOrder, RestoreShard, RestoreState, Table, TableShard, TableState};

impl Control {
    /// Goes on with the replicas of staged tables that are not here yet.
    pub(super) fn create_staged<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let catalog = self.state.routes.catalog().clone();
        for table in catalog.in_state(TableState::Staged) {
            let missing: Vec<&TableShard> = table.shards.iter().filter(|shard| self.lacks(&cx.view(), shard)).collect();
            if missing.is_empty() || !self.fetch_load(cx, table) {
                continue;
            }
            for TableShard { shard, slots, members, origin } in missing {
                // What is refused is tried again.
                let _ = self.create_replica(cx, None, Descriptor::create(*shard, table.id, *slots, members), *origin);
            }
        }
    }

    /// Whether this node is a first member, and never had its replica.
    fn lacks<T>(&self, cx: &ControlView<'_, T>, TableShard { shard, members, .. }: &TableShard) -> bool {
        let had_it = cx.shards.has_begun(*shard) || cx.shards.was_removed(*shard);
        !had_it && members.iter().any(|member| member.store == self.state.identity.store)
    }

    /// Begins to fetch what fills a table; whether all of it is here.
    fn fetch_load<T>(&mut self, cx: &mut ControlContext<'_, T>, table: &Table) -> bool {
        let Some(order) = order_of(table) else { return true };
        let is_here = cx.with_archiver(&self.state, |archiver, cx| {
            if archiver.restore_order() == Some(&order) {
                return archiver.report_restore(&cx.view()).is_some_and(|report| report.state == RestoreState::Ready);
            }
            archiver.abandon_restore(cx);
            archiver.order_restore(cx, order) == Answer::Done
        });
        is_here.unwrap_or(false)
    }

    /// Whether the restore of this node is the staged load.
    pub(in crate::host::control) fn is_loading<T>(&self, cx: &ControlView<'_, T>) -> bool {
        self.state
            .routes
            .catalog()
            .loading()
            .and_then(order_of)
            .is_some_and(|order| cx.archiver.and_then(Archiver::restore_order) == Some(&order))
    }

    /// A load is staged no longer: what was fetched and not used goes.
    pub(super) fn end_load<T>(&mut self, cx: &mut ControlContext<'_, T>, table: &Table) {
        if cx.archiver.as_deref().and_then(Archiver::restore_order).is_none_or(|order| Some(order) == order_of(table).as_ref()) {
            cx.with_archiver(&self.state, Archiver::abandon_restore);
            cx.env.effects.push(Effect::Files(FilesWork::ClearFetched));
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

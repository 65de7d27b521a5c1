//! The load or the seed of a staged table, which is fetched like a restore.

use super::{
    Archiver,
    context::{ArchiveContext, ArchiveView},
};
use crate::{
    descriptor::Descriptor,
    host::{Effect, FilesWork},
};
use strata_base::TableId;
use strata_node_api::{Answer, RestoreOrder, RestoreShard, RestoreState, Table, TableShard};

impl Archiver {
    /// Goes on with the fetch. Once all of it is here, has the missing replicas created.
    pub(super) fn load<T>(&mut self, cx: &mut ArchiveContext<'_, T>, table: &Table, missing: Vec<TableShard>) {
        if !self.restores_lost_shards() && order_of(table).is_some_and(|order| self.fetch_load(cx, order)) {
            for TableShard { shard, slots, members, origin } in missing {
                self.create_restored(cx, None, Descriptor::create(shard, table.id, slots, &members), origin);
            }
        }
    }

    /// A load is staged no longer: what was fetched and not used goes.
    pub(super) fn end_load<T>(&mut self, cx: &mut ArchiveContext<'_, T>, table: &Table) {
        if self.restore_order().is_none_or(|order| Some(order) == order_of(table).as_ref()) {
            self.abandon_restore(cx);
            cx.env.effects.push(Effect::Files(FilesWork::ClearFetched));
        }
    }

    /// The staged table, if the restore of this node is its load.
    pub(super) fn loading<T>(&self, cx: &ArchiveView<'_, T>) -> Option<TableId> {
        let table = cx.node.routes.catalog().loading()?;
        (self.restore_order() == Some(&order_of(table)?)).then_some(table.id)
    }

    /// Whether all of a load is here.
    fn fetch_load<T>(&mut self, cx: &mut ArchiveContext<'_, T>, order: RestoreOrder) -> bool {
        if self.restore_order() == Some(&order) {
            return self.report_restore(&cx.view()).is_some_and(|report| report.state == RestoreState::Ready);
        }
        self.abandon_restore(cx);
        self.begin_restore(cx, order, true) == Answer::Done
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

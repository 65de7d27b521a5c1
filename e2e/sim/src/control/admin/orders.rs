//! The admin's orders to nodes. Some arrive a second time, late.

use crate::{
    models::cluster::{Cluster, ClusterId},
    runtime::Context,
    time::{EPOCH_MILLIS, MILLI, SECOND},
};
use std::collections::BTreeMap;
use strata_base::Epoch;
use strata_node::host::Event;
use strata_node_api::{Catalog, Order, OrderKind};

/// Sends orders, each under a new ticket.
#[derive(Default)]
pub(crate) struct Orders {
    next_ticket: u64,
}

impl Orders {
    /// Gives an order once; the answer comes back under the ticket.
    pub(super) fn give(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, order: OrderKind) -> u64 {
        self.next_ticket += 1;
        let ticket = self.next_ticket;
        let ClusterId { name, incarnation } = cluster.id.clone();
        let order = Order { epoch: epoch_for(cx, cluster, node), cluster: name, incarnation, store: cluster.nodes[node].store(), order };
        let arrival = |order| Event::Order { order: Box::new(order), ticket };
        let may_be_late = !matches!(order.order, OrderKind::Directory { .. });
        if may_be_late && cx.rng.admin.u8(..8) == 0 {
            // A request that was given up arrives all the same, late. The operator gives the directory again in every pass; the admin gives it once.
            let delay = cx.rng.admin.u64(..4 * SECOND);
            cluster.nodes[node].arrive_after(cx, delay, arrival(order.clone()));
        }
        let delay = cx.rng.admin.u64(MILLI..20 * MILLI);
        cluster.nodes[node].arrive_after(cx, delay, arrival(order));
        ticket
    }

    /// A shard is to be checkpointed. Whether somebody led it.
    pub(crate) fn checkpoint(&mut self, cx: &mut Context, cluster: &Cluster, shard: usize) -> bool {
        let Some((shard, leader, _)) = cluster.nth_leader(shard) else { return false };
        let not_before_millis = EPOCH_MILLIS + cx.now() / MILLI;
        self.give(cx, cluster, leader, OrderKind::Checkpoint { shard, not_before_millis });
        true
    }

    /// No earlier moment need stay restorable.
    pub(crate) fn trim_to_now(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        let Some((_, leader, _)) = cluster.nth_leader(0) else { return };
        let before_millis = EPOCH_MILLIS + cx.now() / MILLI;
        cluster.archive.floor_ms = before_millis;
        let order = OrderKind::TrimArchive { before_millis, keep: BTreeMap::new(), retention_millis: 0, earlier_except: None };
        self.give(cx, cluster, leader, order);
    }

    /// A node shall give its leaders away for a while.
    pub(crate) fn evict_leaders(&mut self, cx: &mut Context, cluster: &Cluster, node: usize, for_millis: u64) {
        self.give(cx, cluster, node, OrderKind::EvictLeaders { for_millis });
    }

    /// The leader of a shard shall make way for a member. Whether somebody led it.
    pub(crate) fn transfer_leader(&mut self, cx: &mut Context, cluster: &Cluster, shard: usize, member: usize) -> bool {
        let Some((shard, leader, report)) = cluster.nth_leader(shard) else { return false };
        let Some(to) = nth_of(&report.members, member) else { return false };
        self.give(cx, cluster, leader, OrderKind::TransferLeader { shard, to: to.peer });
        true
    }

    /// Has the replicas of a shard compared.
    pub(crate) fn compare_replicas(&mut self, cx: &mut Context, cluster: &Cluster) {
        if let Some((shard, _)) = cx.rng.admin.choice(cluster.shards.clone())
            && let Some((leader, _)) = cluster.leader(shard)
        {
            let comparison = cx.rng.admin.u64(..);
            self.give(cx, cluster, leader, OrderKind::Compare { shard, comparison });
        }
    }

    /// Orders the next version of the catalog, if that differs from the current one.
    pub(crate) fn change_catalog(&mut self, cx: &mut Context, cluster: &Cluster, catalog: &Catalog, next: Catalog) {
        if next != *catalog
            && let Some((_, leader, _)) = cluster.nth_leader(0)
        {
            self.give(cx, cluster, leader, OrderKind::ChangeCatalog { catalog: Catalog { version: catalog.version + 1, ..next } });
        }
    }
}

/// The epoch of the admin's orders: beside operators, whatever the node has obeyed.
fn epoch_for(cx: &Context, cluster: &Cluster, node: usize) -> Epoch {
    let obeyed = cluster.nodes[node].host.as_ref().map_or(Epoch(1), |host| host.report().epoch);
    if cx.options.operator.is_some() { obeyed } else { Epoch(1) }
}

/// The one at a place, counted around.
pub(crate) fn nth_of<T>(all: &[T], nth: usize) -> Option<&T> {
    all.get(nth.checked_rem(all.len())?)
}

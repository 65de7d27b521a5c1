//! Who leads what, as far as a node knows.

pub mod coverage;

use crate::{descriptor::Descriptor, host::ReadLease};
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
    sync::Arc,
};
use strata_base::{
    Epoch, FeatureLevel, ShardId, SlotRange, StoreId, TableId,
    planted::{Mistake, planted},
};
use strata_kv::RequestId;
use strata_node_api::{Catalog, NodeAddress, Table, TableState};

/// What one node says of a shard.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Route {
    /// The shard.
    pub shard: ShardId,
    /// The table it is a part of.
    pub table: TableId,
    /// Its slots.
    pub slots: SlotRange,
    /// The epoch of its descriptor.
    pub epoch: Epoch,
    /// The Raft term of this knowledge.
    pub term: u64,
    /// Who leads; `None` where nobody is known to.
    pub leader: Option<StoreId>,
    /// Where all its members lie.
    pub stores: Vec<StoreId>,
}

impl Route {
    /// The route of a shard in a term.
    pub fn of(descriptor: &Descriptor, term: u64, leader: Option<StoreId>) -> Route {
        let Descriptor { shard, table, slots, epoch, .. } = *descriptor;
        Route { shard, table, slots, epoch, term, leader, stores: descriptor.stores.iter().map(|(_, store)| *store).collect() }
    }
}

/// The leases by which a node reads, by shard.
pub type Leases = BTreeMap<ShardId, Arc<ReadLease>>;

/// Everything a node knows of who leads what. Read by connections, replaced as a whole.
#[derive(Clone, Debug, Default)]
pub struct RouteTable {
    routes: BTreeMap<ShardId, Route>,
    /// The shards by their table and their last slot, sorted: every command searches it.
    by_last_slot: Vec<(TableId, u16, ShardId)>,
    nodes: BTreeMap<StoreId, NodeAddress>,
    /// The IP addresses of the last directory order. They are not stored, since they may be stale after a restart.
    pub peer_ips: BTreeMap<StoreId, IpAddr>,
    /// The stores that were declared lost.
    pub banned: BTreeSet<StoreId>,
    /// The peers that this node has not heard of late.
    pub silent: BTreeSet<StoreId>,
    /// The peers that may run a build from before feature level 7.
    older_builds: BTreeSet<StoreId>,
    /// The boot id of this process, a random number.
    pub boot_id: u64,
    /// What turns this node's monotonic time into about that of the cluster, in milliseconds.
    pub ahead_ms: u64,
    leases: Leases,
    follower_leases: Leases,
    catalog: Arc<Catalog>,
    /// Shards of closing tables whose leaders have said that they are closed.
    closed: BTreeSet<ShardId>,
}

/// The shards of one table.
#[derive(Clone, Copy, Debug)]
pub struct TableRoutes<'a> {
    /// Which table.
    pub id: TableId,
    all: &'a RouteTable,
}

impl RouteTable {
    /// Takes over what is newer than what is known; whether anything was.
    pub fn learn(&mut self, route: &Route) -> bool {
        if self.catalog.has_dropped(route.table) {
            return false;
        }
        let is_newer = self.routes.get(&route.shard).is_none_or(|known| {
            let leader_is_news = route.leader.is_some() && route.leader != known.leader;
            (route.epoch, route.term) > (known.epoch, known.term)
                || ((route.epoch, route.term) == (known.epoch, known.term) && leader_is_news)
        });
        if is_newer {
            let mut route = route.clone();
            if let Some(known) = self.routes.get(&route.shard)
                && route.leader.is_none()
                && known.term == route.term
            {
                route.leader = known.leader;
            }
            let place = (route.table, route.slots);
            if self.routes.insert(route.shard, route).is_none_or(|known| (known.table, known.slots) != place) {
                self.index_slots();
            }
        }
        is_newer
    }

    fn index_slots(&mut self) {
        self.add_unheard_children();
        // A shard only ever loses its upper slots, so the route of a child corrects an older one of its parent.
        let firsts: BTreeSet<(TableId, u16)> = self.routes.values().map(|route| (route.table, route.slots.first())).collect();
        for route in self.routes.values_mut() {
            let next = firsts.range((route.table, route.slots.first())..=(route.table, route.slots.last())).nth(1);
            route.slots = next.map_or(route.slots, |(_, first)| route.slots.until(*first));
        }
        self.by_last_slot = self.routes.values().map(|route| (route.table, route.slots.served().last(), route.shard)).collect();
        self.by_last_slot.sort_unstable();
    }

    /// Once a parent has split, its child lies on the same stores and is about to have the same leader. Cluster clients must never see a gap.
    fn add_unheard_children(&mut self) {
        for split in &self.catalog.splits {
            if let (Some(parent), Some((_, slots))) = (self.routes.get(&split.parent), split.slots.halves())
                && (parent.slots != split.slots || split.point.is_some())
            {
                let guess = Route { shard: split.child, slots, epoch: Epoch(0), term: 0, ..parent.clone() };
                self.routes.entry(split.child).or_insert(guess);
            }
        }
    }

    /// The same routes, with the leases of the shards that this node leads and follows.
    #[must_use]
    pub fn with_leases(self, leases: Leases, follower_leases: Leases) -> RouteTable {
        RouteTable { leases, follower_leases, ..self }
    }

    /// By what this node may read a shard that it follows; what it reads may be older than what the leader has.
    pub fn follower_lease(&self, shard: ShardId) -> Option<&Arc<ReadLease>> {
        self.follower_leases.get(&shard)
    }

    /// By what this node may read a shard that it leads.
    pub fn lease(&self, shard: ShardId) -> Option<&Arc<ReadLease>> {
        self.leases.get(&shard)
    }

    /// Replaces the nodes.
    pub fn set_nodes(&mut self, nodes: &[NodeAddress]) {
        self.nodes = nodes.iter().map(|node| (node.store, node.clone())).collect();
        self.older_builds.retain(|store| self.nodes.contains_key(store));
    }

    /// Notes whether a peer may run a build from before feature level 7. Returns whether that is news.
    pub fn learn_build(&mut self, peer: StoreId, is_older: bool) -> bool {
        if is_older { self.older_builds.insert(peer) } else { self.older_builds.remove(&peer) }
    }

    /// A node's addresses.
    pub fn node(&self, store: StoreId) -> Option<&NodeAddress> {
        self.nodes.get(&store)
    }

    /// The shards of serving tables that still have their first members, one of them on this store.
    pub fn founded_with(&self, store: StoreId) -> impl Iterator<Item = &ShardId> {
        let founded = self.serving().filter(|route| route.epoch == Epoch(1));
        founded.filter(move |route| route.stores.contains(&store)).map(|route| &route.shard)
    }

    /// The shards of all tables that clients can reach.
    pub fn serving(&self) -> impl Iterator<Item = &Route> {
        let is_serving = |id| id == TableId::DEFAULT || self.catalog.table(id).is_some_and(|table| table.state == TableState::Serving);
        self.routes.values().filter(move |route| is_serving(route.table))
    }

    /// Every node.
    pub fn nodes(&self) -> impl Iterator<Item = &NodeAddress> {
        self.nodes.values()
    }

    /// What is known of a shard.
    pub fn by_shard(&self, shard: ShardId) -> Option<&Route> {
        self.routes.get(&shard)
    }

    /// The id of the first command in a batch of a client of this node. None below the feature level of retries.
    pub fn request_id(&self, client_id: u64, batch: u64, monotonic_ms: u64) -> Option<RequestId> {
        let (connection, sent_ms) = (self.boot_id.wrapping_add(client_id), monotonic_ms.wrapping_add(self.ahead_ms));
        (self.catalog.feature_level >= FeatureLevel::RETRY_MARKS).then_some(RequestId { connection, batch, number: 0, sent_ms })
    }

    /// The catalog in effect.
    pub fn catalog(&self) -> &Arc<Catalog> {
        &self.catalog
    }

    /// Replaces the catalog. Every shard in it has a route from now on, so that no call passes over one whose leader was not heard yet.
    pub fn set_catalog(&mut self, catalog: Arc<Catalog>) {
        self.routes.retain(|_, route| !catalog.has_dropped(route.table));
        // A forced recovery of its parent has given that child up.
        if let Some(split) = self.catalog.ordered_split().filter(|split| catalog.lacks_child(split.table, split.child)) {
            self.routes.remove(&split.child);
        }
        self.catalog = catalog;
        self.add_unheard_children();
        let named = self.catalog.tables.iter().flat_map(|table| table.shards.iter().map(|shard| (table.id, shard)));
        for (table, shard) in named.chain(self.catalog.default_shards.iter().map(|shard| (TableId::DEFAULT, shard))) {
            let unheard =
                Route { shard: shard.shard, table, slots: shard.slots, epoch: Epoch(0), term: 0, leader: None, stores: Vec::new() };
            self.routes.entry(shard.shard).or_insert(unheard);
        }
        self.closed.retain(|shard| self.routes.contains_key(shard));
        self.index_slots();
    }

    /// The shards that are known to be closed.
    pub fn closed(&self) -> &BTreeSet<ShardId> {
        &self.closed
    }

    /// Takes note that a shard is closed; whether that is news.
    pub fn learn_closed(&mut self, shard: ShardId) -> bool {
        self.routes.contains_key(&shard) && self.closed.insert(shard)
    }

    /// The table that clients reach by a name, the default table by the empty one. None where there is no such table, and during a switch.
    pub fn table(&self, name: &[u8]) -> Option<TableRoutes<'_>> {
        if name.is_empty() {
            return Some(TableRoutes { id: TableId::DEFAULT, all: self });
        }
        let table = self.named(name, TableState::Serving).next()?;
        (!self.is_switching(name) || planted(Mistake::SwitchUnfenced)).then_some(TableRoutes { id: table.id, all: self })
    }

    /// The shards that clients are told of for a name, in the order of their slots: during a switch those that are about to serve.
    pub fn announced(&self, name: &[u8]) -> Vec<&Route> {
        let id = if name.is_empty() { Some(TableId::DEFAULT) } else { self.named(name, TableState::Serving).next().map(|table| table.id) };
        id.map(|id| TableRoutes { id, all: self }.in_slot_order()).unwrap_or_default()
    }

    /// Whether clients are told of the followers of one of a table's `shards`.
    ///
    /// Clients leave replicas out of their scans. redis-py 4 never changes a node's role, so none is named if every node could soon lead. It and
    /// later versions take a MOVED to a replica for the failover of a whole node, so none is named for a leader of several shards.
    pub fn announces_replicas(&self, shards: &[&Route], route: &Route) -> bool {
        shards.len() < self.nodes().count() && shards.iter().filter(|other| other.leader == route.leader).count() == 1
    }

    /// Whether an earlier table of a name may still answer somebody.
    pub fn is_switching(&self, name: &[u8]) -> bool {
        self.named(name, TableState::Closing).flat_map(Table::shard_ids).any(|shard| !self.closed.contains(&shard))
    }

    fn named(&self, name: &[u8], state: TableState) -> impl Iterator<Item = &Table> {
        self.catalog.in_state(state).filter(move |table| table.name.as_bytes() == name)
    }
}

impl<'a> TableRoutes<'a> {
    /// The shard of a slot.
    pub fn by_slot(self, slot: u16) -> Option<&'a Route> {
        let index = &self.all.by_last_slot;
        let (.., shard) = index.get(index.partition_point(|(table, last, _)| (*table, *last) < (self.id, slot)))?;
        self.all.routes.get(shard).filter(|route| route.table == self.id && route.slots.served().contains(slot))
    }

    /// The shards that have these slots, in their order; none while one of them is not known.
    pub fn covering(self, slots: SlotRange) -> Option<Vec<&'a Route>> {
        let (mut routes, mut next) = (Vec::new(), slots.first());
        while next <= slots.last() {
            let route = self.by_slot(next)?;
            next = route.slots.served().last() + 1;
            routes.push(route);
        }
        Some(routes)
    }

    /// Whether all keys lie in one slot, so that any of them may meet in one call.
    pub fn is_one_slot(self) -> bool {
        self.by_slot(0).is_some_and(|route| route.slots == SlotRange::ONE)
    }

    /// Every shard, in the order of its slots.
    pub fn in_slot_order(self) -> Vec<&'a Route> {
        let mut routes: Vec<&Route> = self.all.routes.values().filter(|route| route.table == self.id).collect();
        routes.sort_by_key(|route| route.slots);
        routes
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_node_api::Split;

    #[test]
    fn the_route_of_a_child_goes_when_its_split_gets_another() {
        let (table, parent, mut routes) = (TableId::DEFAULT, ShardId(1), RouteTable::default());
        routes.learn(&Route::of(&Descriptor::create(parent, table, SlotRange::split_evenly(2)[0], &[]), 6, None));
        for child in [ShardId(2), ShardId(3)] {
            let splits = vec![Split { table, parent, child, slots: SlotRange::ALL, point: None }];
            routes.set_catalog(Arc::new(Catalog { splits, ..Catalog::default() }));
            assert_eq!(Vec::from_iter(routes.serving().map(|route| route.shard)), [parent, child]);
        }
    }
}

//! Readiness: whether clients shall be sent to this node, and whether it counts as whole where another one is to be taken away.
//!
//! A node is ready once each of its replicas has caught up with its leader after the start, and stays ready until it leaves: a shard without a leader
//! is no reason to send clients of all others away, on all nodes at once. While it is not ready Kubernetes evicts no other node, so an empty store,
//! which may be what a machine's replacement came with, is not.

use super::{Control, context::ControlContext, quarantine};
use crate::{host::shard::Loops, limits};
use strata_base::{ShardId, SlotRange, StoreId};

impl Control {
    /// Why the node is not ready, if it is not.
    pub(crate) fn unready(&self, shards: &Loops) -> Option<String> {
        if let Some(reason) = &self.state.quarantine {
            return Some(quarantine::describe(reason));
        }
        if self.state.is_banned(self.state.identity.store) {
            return Some("the store was declared lost".to_owned());
        }
        if self.state.is_leaving {
            return Some("the node is shutting down".to_owned());
        }
        if self.state.identity.membership.is_none() {
            return Some("the store is empty and waits for the operator".to_owned());
        }
        let behind = shards.statuses().filter(|replica| replica.is_behind).count();
        (!self.was_ready).then(|| match behind {
            0 => "the node waits for its replicas".to_owned(),
            _ => format!("{behind} replicas have not caught up with their leaders since the node started"),
        })
    }

    /// By the tick: notes who has caught up, until all have.
    pub(crate) fn watch_readiness<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if self.was_ready {
            return;
        }
        let has_caught_up = cx.shards.statuses().all(|replica| !replica.is_behind);
        self.was_ready = self.state.identity.membership.is_some() && has_caught_up && !self.may_lack_replica(cx);
    }

    /// Whether a shard may count on a voter here that was never created, because the node was down while the cluster began, or
    /// on one that was lost with the previous disk. Only the gossip of
    /// leaders tells. The wait is long enough for the operator to close the disruption budget.
    fn may_lack_replica<T>(&self, cx: &ControlContext<'_, T>) -> bool {
        let has_data = |shard: &ShardId| cx.shards.status(*shard).is_some_and(|replica| replica.descriptor.is_some());
        let (uptime_ms, routes) = (cx.env.uptime_ms(), &self.state.routes);
        let knows_shards = || routes.table(b"").is_some_and(|table| (0..=SlotRange::ALL.last()).all(|slot| table.by_slot(slot).is_some()));
        // The operator may still take this pod for the home of the silent store, and so leave the budget open.
        let is_silent = |store: &StoreId| *store != self.state.identity.store && !self.state.is_heard(*store);
        let may_replace_member = || routes.serving().any(|route| route.stores.is_empty() || route.stores.iter().any(is_silent));
        let awaits_gossip = cx.shards.statuses().all(|replica| replica.descriptor.is_none()) && (!knows_shards() || may_replace_member());
        uptime_ms < limits::LEADERLESS_MILLIS && (awaits_gossip || !routes.founded_with(self.state.identity.store).all(has_data))
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        host::{
            Event,
            testing::{host_over, host_with_voters, tick},
        },
        routes::Route,
    };
    use strata_base::{Epoch, IncarnationId, ShardId, SlotRange, StoreId, TableId};
    use strata_engine::identity::Membership;
    use strata_node_api::{Catalog, Table, TableState};

    #[test]
    fn a_first_member_that_never_got_its_replica_is_not_ready() {
        [TableId::DEFAULT, TableId(1)].into_iter().for_each(waits_for_a_replica_of);
    }

    fn waits_for_a_replica_of(table: TableId) {
        let mut host = host_with_voters(1);
        let named = Table { id: TableId(1), name: "named".to_owned(), state: TableState::Serving, shards: Vec::new(), load: None };
        host.state_mut().routes.set_catalog(Catalog { tables: vec![named], ..Catalog::default() }.into());
        let (shard, stores) = (ShardId(2), vec![StoreId(1), StoreId(2)]);
        host.state_mut().routes.learn(&Route { shard, table, slots: SlotRange::ALL, epoch: Epoch(1), term: 6, leader: None, stores });
        (1..=60).for_each(|nth| drop(tick(&mut host, 50 * nth)));
        assert_eq!(host.unready().as_deref(), Some("the node waits for its replicas"));
        tick(&mut host, 30_000);
        assert_eq!(host.unready(), None);
    }

    #[test]
    fn a_node_without_replicas_waits_while_a_member_is_silent() {
        let (mut host, _) = host_over(Vec::new());
        host.join(Membership { cluster: "shop".to_owned(), incarnation: IncarnationId(1) });
        let (shard, table, stores) = (ShardId(2), TableId::DEFAULT, vec![StoreId(2), StoreId(3)]);
        host.state_mut().routes.learn(&Route { shard, table, slots: SlotRange::ALL, epoch: Epoch(1), term: 6, leader: None, stores });
        for (heard, is_ready) in [(2, false), (3, true)] {
            host.state_mut().heard.insert(StoreId(heard), 0);
            tick(&mut host, 50 * heard);
            assert_eq!(host.unready().is_none(), is_ready);
        }
    }

    #[test]
    fn a_shard_without_a_leader_delays_readiness_and_never_takes_it_away() {
        let mut host = host_with_voters(3);
        for millis in [50, 29_950] {
            tick(&mut host, millis);
            assert_eq!(host.unready().as_deref(), Some("1 replicas have not caught up with their leaders since the node started"));
        }
        for millis in [30_000, 90_000] {
            tick(&mut host, millis);
            assert_eq!(host.unready(), None);
        }
        let now = host.env().now;
        host.turn(now, [Event::Leave]);
        assert_eq!(host.unready().as_deref(), Some("the node is shutting down"));
    }

    #[test]
    fn who_leads_is_ready_and_an_empty_store_is_not() {
        let mut host = host_with_voters(1);
        (1..=40).for_each(|nth| drop(tick(&mut host, 50 * nth)));
        assert_eq!(host.unready(), None);
        let (mut host, _) = host_over(Vec::new());
        tick(&mut host, 90_000);
        assert_eq!(host.unready().as_deref(), Some("the store is empty and waits for the operator"));
    }
}

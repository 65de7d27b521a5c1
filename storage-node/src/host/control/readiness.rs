//! Readiness: whether clients shall be sent to this node, and whether it counts as whole where another one is to be taken away.
//!
//! A node is ready once each of its replicas has caught up with its leader after the start, and stays ready until it leaves: a shard without a leader
//! is no reason to send clients of all others away, on all nodes at once. While it is not ready Kubernetes evicts no other node, so an empty store,
//! which may be what a machine's replacement came with, is not.

use crate::{
    host::{Host, event::Led, shard::replica::Replica},
    limits,
};
use strata_base::ShardId;
use strata_raft_group::Role;

impl<T> Host<T> {
    /// Why the node is not ready, if it is not.
    pub fn unready(&self) -> Option<String> {
        if self.leaving.is_some() {
            return Some("the node is shutting down".to_owned());
        }
        if self.stores.identity.membership.is_none() {
            return Some("the store is empty and waits for the operator".to_owned());
        }
        let behind = self.replicas.values().filter(|replica| self.is_awaited(replica)).count();
        (!self.was_ready).then(|| match behind {
            0 => "the node waits for its replicas".to_owned(),
            _ => format!("{behind} replicas have not caught up with their leaders since the node started"),
        })
    }

    /// The leaders of shards say how far these are: who has applied that much has caught up.
    pub(in crate::host) fn hear_led(&mut self, led: &[Led]) {
        for Led { shard, term, committed } in led {
            let Some(replica) = self.replicas.get_mut(shard) else { continue };
            let follows = matches!(replica.group.role(), Role::Follower(Some(_))) && replica.group.term() == *term;
            if follows && !replica.has_caught_up {
                replica.awaited_index.get_or_insert(*committed);
            }
        }
    }

    /// By the tick: notes who has caught up, until all have.
    pub(in crate::host) fn watch_readiness(&mut self) {
        if self.was_ready {
            return;
        }
        for replica in self.replicas.values_mut() {
            let reaches_it = replica.awaited_index.is_some_and(|awaited| awaited <= replica.applied.index);
            replica.has_caught_up |= replica.is_serving() || reaches_it;
        }
        let has_caught_up = !self.replicas.values().any(|replica| self.is_awaited(replica));
        self.was_ready = self.stores.identity.membership.is_some() && has_caught_up && !self.may_lack_replica();
    }

    /// Whether a shard may count on a voter here that was never created, because the node was down while the cluster began. Only the gossip of
    /// leaders tells. The wait is long enough for the operator to close the disruption budget.
    fn may_lack_replica(&self) -> bool {
        let has_data = |shard: &ShardId| self.replicas.get(shard).is_some_and(|replica| replica.tablet.is_some());
        let uptime_ms = self.now.monotonic_ms - self.started.monotonic_ms;
        let awaits_gossip = uptime_ms < limits::FIRST_GOSSIP_MILLIS && !self.replicas.keys().any(has_data);
        awaits_gossip || (uptime_ms < limits::LEADERLESS_MILLIS && !self.routes.founded_with(self.stores.identity.store).all(has_data))
    }

    /// Whether the node is not ready before this replica has caught up. One that stopped never will, a learner counts for nothing, and a shard that has had
    /// no leader for long may have lost its quorum.
    fn is_awaited(&self, replica: &Replica<T>) -> bool {
        let is_voter = replica.group.configuration().is_voter(replica.group.peer());
        let is_leaderless = matches!(replica.group.role(), Role::Follower(None) | Role::Candidate);
        let is_given_up = is_leaderless && self.now.monotonic_ms >= self.started.monotonic_ms + limits::LEADERLESS_MILLIS;
        replica.stopped.is_none() && is_voter && !replica.has_caught_up && !is_given_up
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        host::{
            Event,
            shard::start::tests::{host_over, host_with_voters, tick},
        },
        routes::Route,
    };
    use strata_base::{Epoch, ShardId, SlotRange, StoreId, TableId};

    #[test]
    fn a_first_member_that_never_got_its_replica_is_not_ready() {
        let mut host = host_with_voters(1);
        let (shard, stores) = (ShardId(2), vec![StoreId(1), StoreId(2)]);
        host.routes.learn(&Route { shard, table: TableId::DEFAULT, slots: SlotRange::ALL, epoch: Epoch(1), term: 6, leader: None, stores });
        (1..=60).for_each(|nth| drop(tick(&mut host, 50 * nth)));
        assert_eq!(host.unready().as_deref(), Some("the node waits for its replicas"));
        tick(&mut host, 30_000);
        assert_eq!(host.unready(), None);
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
        host.turn(host.now, [Event::Leave]);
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

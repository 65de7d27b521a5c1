//! Quarantine: a store that may have forgotten a vote or an acknowledged entry takes no part in Raft.
//!
//! ```text
//! the log is damaged or lost ───────────────┐                  ┌─ DiscardStore ─► restart ─► an empty store, with a new id
//! a peer remembers a later sync ─► restart ─┴─► quarantined ───┤
//!                                                              └─ AcceptLoss ───► restart ─► the same store, with what is left
//! ```
//!
//! A process is quarantined from its start or not at all, so no machine has to undo anything. It runs over empty stores in memory, listens to
//! gossip, and forwards the commands of its clients.
//!
//! Nodes gossip their latest sync, and the one that they remember of the receiver. After a start, the shard loops ignore each peer until control has
//! checked that peer's memory.

use super::{Control, context::ControlContext};
use crate::host::{Effect, Restart, SyncGossip, event::refused, mail::message::Task};
use strata_base::{
    StoreId,
    planted::{Mistake, planted},
};
use strata_engine::identity::Identity;
use strata_node_api::{Answer, OrderKind, RefusalClass};

impl Control {
    /// What a peer is told. It hears of new syncs only after its memory was checked, because they replace that memory.
    pub(super) fn sync_gossip<T>(&self, cx: &ControlContext<'_, T>, peer: StoreId) -> SyncGossip {
        let sender =
            self.history.latest(cx.env.log.syncs()).filter(|_| self.state.may_replicate_with(peer) || planted(Mistake::SyncsToldEarly));
        SyncGossip { sender, receiver: self.history.peers.get(&peer).copied() }
    }

    pub(super) fn on_sync_gossip<T>(&mut self, cx: &mut ControlContext<'_, T>, peer: StoreId, gossip: SyncGossip) {
        if self.state.quarantine.is_some() {
            return;
        }
        if let Some(lost) = gossip.receiver.filter(|remembered| self.history.lacks(cx.env.log.syncs(), *remembered)) {
            let reason = format!("the volume was rolled back: its Raft log lacks write {}, which store {peer} has seen", lost.number);
            return cx.env.effects.push(Effect::Restart(Restart::Quarantine(reason)));
        }
        if self.state.checked_peers.insert(peer) {
            cx.env.post.announce_state();
        }
        let known = self.history.peers.get(&peer).map_or(0, |known| known.number);
        if let Some(latest) = gossip.sender.filter(|latest| latest.number > known) {
            self.history.peers.insert(peer, latest);
            self.history_changed |= !planted(Mistake::PeerSyncsUnstored);
        }
    }

    /// A damaged log is flushed and cut as far as possible, so that little depends on it.
    pub(super) fn on_log_verified<T>(&mut self, cx: &mut ControlContext<'_, T>, damage: Option<String>, is_overdue: bool) {
        if damage.is_some() {
            let shards: Vec<_> = cx.shards.statuses().map(|replica| replica.shard).collect();
            shards.into_iter().for_each(|shard| self.give(cx, shard, Task::FreeLog));
        }
        self.state.log_damage = damage.map(Into::into);
        self.is_log_overdue = is_overdue;
    }

    /// By the tick: a store whose log stays damaged has itself replaced, once that costs no shard its quorum.
    pub(super) fn watch_log_damage<T>(&self, cx: &mut ControlContext<'_, T>) {
        if let Some(reason) = &self.state.log_damage
            && self.is_log_overdue
            && self.state.others().next().is_some()
            && cx.shards.statuses().all(|replica| replica.is_stopped || replica.is_dispensable)
        {
            cx.env.effects.push(Effect::Restart(Restart::Quarantine(reason.to_string())));
        }
    }

    /// By the tick: names the diverged replicas in the identity, which outlasts a damaged log.
    pub(super) fn store_divergence<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let mut diverged = self.state.identity.diverged.clone();
        for replica in cx.shards.statuses() {
            if replica.is_diverged {
                diverged.insert(replica.shard);
            } else {
                diverged.remove(&replica.shard);
            }
        }
        diverged.retain(|shard| !self.state.is_dropped(*shard));
        if diverged != self.state.identity.diverged {
            self.store_identity(cx, |identity| identity.diverged = diverged);
        }
    }

    /// Stores what is remembered of the peers that the directory or a shard still names.
    pub(super) fn store_history<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if !std::mem::take(&mut self.history_changed) {
            return;
        }
        let members = || cx.shards.statuses().filter_map(|replica| replica.descriptor.as_ref()).flat_map(|shard| &shard.stores);
        self.history.peers.retain(|peer, _| self.state.routes.node(*peer).is_some() || members().any(|(_, store)| store == peer));
        cx.env.effects.push(Effect::StoreSyncHistory(self.history.clone()));
    }
}

/// Answers an order to a store that is quarantined for `reason`. An order names the reason, so that a late one cannot end another quarantine.
pub(super) fn obey<T>(cx: &mut ControlContext<'_, T>, identity: &Identity, reason: &str, order: &OrderKind, ticket: u64) {
    if let (OrderKind::DiscardStore { .. }, Some(shard)) = (order, identity.diverged.first()) {
        let message = format!("the store may have the only copy of writes to shard {shard}: delete its volume to give them up");
        return cx.env.answer(ticket, refused(RefusalClass::NotReady, message));
    }
    let restart = match order {
        OrderKind::DiscardStore { quarantine } if quarantine == reason => Restart::Discard,
        OrderKind::AcceptLoss { quarantine } if quarantine == reason => Restart::AcceptLoss,
        _ => return cx.env.answer(ticket, refused(RefusalClass::NotReady, describe(reason))),
    };
    cx.env.answer(ticket, Answer::Done);
    cx.env.effects.push(Effect::Restart(restart));
}

pub(super) fn describe(reason: &str) -> String {
    format!("the store is quarantined: {reason}")
}

#[cfg(test)]
mod tests {
    use crate::{
        clock::Moment,
        host::{
            Effect, Event, Host, PeerMessage, SyncGossip,
            testing::{host_over_log, host_with_voters},
        },
    };
    use std::sync::Arc;
    use strata_base::{Epoch, IncarnationId, ShardId, StoreId};
    use strata_node_api::{NodeAddress, Order, OrderKind};

    const PEER: StoreId = StoreId(2);

    fn hear(host: &mut Host<()>, message: PeerMessage) -> Vec<Effect<()>> {
        host.turn(Moment::default(), [Event::Messages { from: PEER, messages: vec![message] }])
    }

    fn order(host: &mut Host<()>, epoch: u64, order: OrderKind) -> Vec<Effect<()>> {
        let order = Order { epoch: Epoch(epoch), cluster: "shop".to_owned(), incarnation: IncarnationId(1), store: StoreId(1), order };
        host.turn(Moment::default(), [Event::Order { order: Box::new(order), ticket: 1 }])
    }

    #[test]
    fn a_store_that_started_empty_waits_for_the_memory_of_a_peer() {
        let mut host = host_over_log(Arc::default());
        order(&mut host, 1, OrderKind::Join);
        assert!(!host.state_mut().may_replicate_with(PEER));
        hear(
            &mut host,
            PeerMessage::Standing {
                time_ms: None,
                led: Vec::new(),
                syncs: SyncGossip::default(),
                disk: Default::default(),
                sizes: Vec::new(),
            },
        );
        assert!(host.state_mut().may_replicate_with(PEER));
    }

    #[test]
    fn a_new_epoch_or_ban_is_followed_by_a_sync() {
        let (mut host, (zone, peer, client_host)) = (host_over_log(Arc::default()), Default::default());
        let nodes = vec![NodeAddress { store: PEER, zone, peer, client_host, plain_port: 1, cluster_port: 2 }];
        order(&mut host, 1, OrderKind::Join);
        order(&mut host, 1, OrderKind::Directory { nodes, copy_bytes_per_second: None, peer_ips: Default::default() });
        let ban = OrderKind::Ban { stores: [StoreId(3)].into() };
        let syncs = [(1, OrderKind::Join), (2, OrderKind::Join), (2, ban.clone()), (2, ban)].map(|(epoch, kind)| {
            order(&mut host, epoch, kind).iter().any(|effect| matches!(effect, Effect::WriteLog { batch, .. } if batch.sync))
        });
        assert_eq!(syncs, [false, true, true, false]);
    }

    #[test]
    fn a_quarantined_store_does_not_answer_gossip_about_tables() {
        for is_quarantined in [false, true] {
            let mut host = host_with_voters(3);
            host.state_mut().quarantine = is_quarantined.then(|| "the log is missing".into());
            let effects = hear(&mut host, PeerMessage::Tables { version: 1, closed: Vec::new() });
            assert_eq!(effects.iter().any(|effect| matches!(effect, Effect::Send { .. })), !is_quarantined);
        }
    }

    #[test]
    fn a_store_with_a_diverged_replica_is_not_discarded() {
        for is_diverged in [false, true] {
            let mut host = host_over_log(Arc::default());
            order(&mut host, 1, OrderKind::Join);
            host.state_mut().quarantine = Some("rot".into());
            Arc::make_mut(&mut host.state_mut().identity).diverged.extend(is_diverged.then_some(ShardId(1)));
            let effects = order(&mut host, 1, OrderKind::DiscardStore { quarantine: "rot".to_owned() });
            assert_eq!(effects.iter().any(|effect| matches!(effect, Effect::Restart(_))), !is_diverged);
        }
    }
}

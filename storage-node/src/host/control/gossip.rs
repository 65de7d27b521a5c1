//! Gossip: every node tells all others what it leads, what its clocks show, and what it knows of the archive.

use super::{Control, context::ControlContext};
use crate::{
    host::{Led, MachineId, PeerMessage, archive_state::ArchiveGossip, mail::message::Task, shard::Loops},
    limits,
    routes::Route,
};
use std::collections::BTreeSet;
use strata_archive::format::layout::LifeId;
use strata_base::StoreId;

impl Control {
    pub(crate) fn gossip<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let ((routes, led), sizes) = (self.settled_leaders(cx.shards), self.watch_quotas(cx));
        let (time_ms, wall_ms, life) = (self.state.clock.told_ms(cx.env.now), cx.env.now.wall_ms, LifeId(self.state.life));
        let (mut news, mut archive) = (cx.archive.news.as_ref(), cx.archive.gossip.clone());
        archive.sighting.iter_mut().for_each(|sighting| sighting.age_ms += cx.env.now.monotonic_ms - cx.archive.sent_ms);
        if self.silent_ticks(MachineId::Archiver) > limits::STALE_STATE_TICKS {
            // It may no longer speak for the leader of the first shard.
            (news, archive.registered, archive.sighting) = (None, None, None);
        }
        for store in self.state.others() {
            if let Some(news) = news {
                cx.env.queue_message(store, news.clone().of_archive(cx.archive.memory.epoch));
            }
            let (routes, ArchiveGossip { registered, sighting, horizon, log_objects }) = (routes.clone(), archive.clone());
            let gossip = PeerMessage::Gossip { wall_ms, routes, life, registered, sighting, horizon, log_objects };
            cx.env.queue_message(store, gossip.of_archive(cx.archive.memory.epoch));
            let syncs = self.sync_gossip(cx, store);
            cx.env.queue_message(
                store,
                PeerMessage::Standing { time_ms, led: led.clone(), syncs, disk: self.disks.gossip(), sizes: sizes.clone() },
            );
        }
    }

    /// The routes and commit indexes of the led shards, but for those of loops that hang.
    fn settled_leaders(&self, loops: &Loops) -> (Vec<Route>, Vec<Led>) {
        let own = Some(self.state.identity.store);
        let working = loops.all().iter().filter(|status| self.silent_ticks(MachineId::Loop(status.number)) <= limits::STALE_STATE_TICKS);
        let settled =
            working.flat_map(|status| status.replicas.values()).filter_map(|replica| replica.descriptor.as_ref().zip(replica.settled));
        settled.map(|(descriptor, led)| (Route::of(descriptor, led.term, own), led)).unzip()
    }

    /// A node has sent anything at all.
    pub(crate) fn note_heard(&mut self, from: StoreId, tick: u64) {
        let heard = self.state.heard.entry(from).or_default();
        *heard = tick.max(*heard);
    }

    /// By the tick: tells connections which peers are silent. A node that has just started has had no time to hear them.
    pub(super) fn watch_silence(&mut self) {
        let has_listened = self.state.tick > limits::UNHEARD_TICKS;
        let silent: BTreeSet<StoreId> = self.state.others().filter(|store| has_listened && !self.state.is_heard(*store)).collect();
        self.routes_changed |= silent != self.state.routes.silent;
        self.state.routes.silent = silent;
    }

    pub(crate) fn on_gossip<T>(&mut self, cx: &mut ControlContext<'_, T>, from: StoreId, wall_ms: u64, routes: &[Route]) {
        self.state.clock.hear(cx.env.now, from, wall_ms);
        // The directory lists every pod's store, also an empty one that will join a restored cluster. Old routes would hide its new ones.
        let Some(incarnation) = self.state.incarnation() else { return };
        for route in routes.iter().filter(|route| route.shard.table_in(incarnation).is_some()) {
            self.routes_changed |= self.state.routes.learn(route);
            if !route.stores.contains(&self.state.identity.store) && cx.shards.status(route.shard).is_some() {
                self.give(cx, route.shard, Task::Removed(route.epoch, route.term));
            }
        }
    }

    pub(crate) fn on_standing<T>(&mut self, cx: &mut ControlContext<'_, T>, from: StoreId, time_ms: Option<u64>, led: &[Led]) {
        self.state.clock.hear_time(cx.env.now, from, time_ms);
        for led in led.iter().filter(|led| !self.was_ready && self.state.placement.has(led.shard)) {
            self.give(cx, led.shard, Task::Led(*led));
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        clock::Moment,
        host::{Event, Host, testing::host_over_log},
    };
    use strata_base::{Epoch, IncarnationId, ShardId, SlotRange, TableId};
    use strata_engine::identity::Membership;

    fn learns_route_of(host: &mut Host<()>, incarnation: u64) -> bool {
        let (shard, from, table) = (ShardId::derive(incarnation, 0, 0), StoreId(2), TableId::DEFAULT);
        let routes = vec![Route { shard, table, slots: SlotRange::ALL, epoch: Epoch(1), term: 7, leader: Some(from), stores: vec![from] }];
        let ArchiveGossip { registered, sighting, horizon, log_objects } = ArchiveGossip::default();
        let gossip = PeerMessage::Gossip { wall_ms: 0, routes, life: LifeId(1), registered, sighting, horizon, log_objects };
        host.turn(Moment::default(), [Event::Messages { from, messages: vec![gossip] }]);
        host.state_mut().routes.by_shard(shard).is_some()
    }

    #[test]
    fn a_store_learns_only_the_routes_of_the_incarnation_that_it_has_joined() {
        let mut host = host_over_log(Default::default());
        assert!(!learns_route_of(&mut host, 1));
        host.join(Membership { cluster: "shop".to_owned(), incarnation: IncarnationId(2) });
        assert!(!learns_route_of(&mut host, 1));
        assert!(learns_route_of(&mut host, 2));
    }
}

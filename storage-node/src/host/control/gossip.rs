//! Gossip: every node tells all others what it leads, what its clocks show, and what it knows of the archive.

use super::{Control, context::ControlContext};
use crate::{
    host::{
        Led, PeerMessage,
        archive::{ArchiveGossip, Archiver},
    },
    routes::Route,
};
use strata_base::StoreId;
use strata_engine::tier::layout::LifeId;

impl Control {
    pub(crate) fn gossip<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let (routes, led) = cx.shards.settled_leaders(self.state.identity.store);
        let (time_ms, wall_ms, life) = (self.state.clock.told_ms(cx.env.now), cx.env.now.wall_ms, LifeId(self.state.life));
        let news = cx.archiver.as_deref().and_then(Archiver::archive_news);
        let archive = cx.with_archiver(&self.state, Archiver::tell_gossip).unwrap_or_default();
        for store in self.state.others() {
            if let Some(news) = &news {
                cx.env.queue_message(store, news.clone());
            }
            let (routes, ArchiveGossip { registered, sighting, horizon, log_objects }) = (routes.clone(), archive.clone());
            cx.env.queue_message(store, PeerMessage::Gossip { wall_ms, routes, life, registered, sighting, horizon, log_objects });
            cx.env.queue_message(store, PeerMessage::Standing { time_ms, led: led.clone() });
        }
    }

    /// A node has sent anything at all.
    pub(crate) fn note_heard(&mut self, from: StoreId, tick: u64) {
        self.state.heard.insert(from, tick);
    }

    pub(crate) fn on_gossip<T>(&mut self, cx: &mut ControlContext<'_, T>, from: StoreId, wall_ms: u64, routes: &[Route]) {
        self.state.clock.hear(cx.env.now, from, wall_ms);
        for route in routes {
            self.routes_changed |= self.state.routes.learn(route);
            cx.tasks(&self.state).notice_removal(route);
        }
    }

    pub(crate) fn on_standing<T>(&mut self, cx: &mut ControlContext<'_, T>, from: StoreId, time_ms: Option<u64>, led: &[Led]) {
        self.state.clock.hear_time(cx.env.now, from, time_ms);
        cx.shards.hear_led(led);
    }
}

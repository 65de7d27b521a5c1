//! A turn of control: events, the states of the other machines, and what is due at a tick.

use super::{Control, context::ControlContext};
use crate::{
    host::{Effect, Event, MachineId, PeerMessage, mail::message::Task},
    limits,
};
use std::sync::atomic::Ordering;
use strata_base::StoreId;

impl Control {
    pub(crate) fn run<T>(&mut self, cx: &mut ControlContext<'_, T>, events: impl Iterator<Item = Event<T>>) {
        events.for_each(|event| self.on_event(cx, event));
        self.run_tables(cx);
        self.watch_splits(cx);
    }

    /// Another machine has sent its state.
    pub(crate) fn on_state<T>(&mut self, cx: &mut ControlContext<'_, T>, from: MachineId) {
        self.mail_ticks.insert(from, cx.env.tick);
        if from == MachineId::Archiver && self.history.archive != cx.archive.memory {
            (self.history.archive, self.history_changed) = (cx.archive.memory, true);
            self.store_history(cx);
        }
        if let MachineId::Loop(number) = from {
            let status = &cx.shards.all()[number];
            self.state.usage[number] = status.usage;
            for (store, heard_ms) in &status.heard {
                let ticks_ago = cx.env.now.monotonic_ms.saturating_sub(*heard_ms) / cx.env.settings.tick_millis;
                self.note_heard(*store, cx.env.tick.saturating_sub(ticks_ago));
            }
        } else if cx.archive.is_published
            && !self.state.identity.is_published
            && cx.archive.memory.epoch == self.state.identity.archive_epoch
        {
            self.store_identity(cx, |identity| identity.is_published = true);
        }
    }

    fn on_event<T>(&mut self, cx: &mut ControlContext<'_, T>, event: Event<T>) {
        let disk = &mut self.state.disk;
        match event {
            Event::Tick => self.on_tick(cx),
            Event::Order { order, ticket } => self.on_order(cx, *order, ticket),
            Event::Leave => self.state.is_leaving = true,
            Event::Banned => drop(self.ban(cx, [self.state.identity.store].into())),
            Event::Disk { total_bytes, free_bytes } => {
                (disk.total_bytes, disk.free_bytes) = (total_bytes, free_bytes);
                self.state.written_at_look = self.state.common.written_bytes.load(Ordering::Relaxed);
                self.state.proposed_at_look = self.state.common.proposed_bytes.load(Ordering::Relaxed);
            }
            Event::LogBoundRaised { bytes } => self.state.raised_log_bound_bytes = bytes,
            Event::LogVerified { damage, is_overdue } => self.on_log_verified(cx, damage, is_overdue),
            Event::Purged { late, disk_bytes } => {
                disk.log_bytes = disk_bytes;
                late.into_iter().for_each(|shard| self.give(cx, shard, Task::FreeLog));
            }
            Event::Messages { from, .. } if self.state.identity.banned.contains(&from) => return,
            // These two are frequent, and what they change can wait for the next tick.
            Event::Messages { from, messages } => {
                self.note_heard(from, cx.env.tick);
                return messages.into_iter().for_each(|message| self.on_message(cx, from, message));
            }
            Event::Synced { micros } => {
                // An exponential mean over about sixteen appends is steady enough for a report.
                (disk.fsyncs, disk.fsync_micros) = (disk.fsyncs + 1, (disk.fsync_micros * 15 + micros) / 16);
                self.disks.note_sync(disk.fsync_micros, cx.env.now.monotonic_ms, cx.env.settings.slow_disk);
                return cx.env.note_sync(micros);
            }
            _ => unreachable!("the placement gives control no other event"),
        }
        cx.env.post.publish_state();
    }

    fn on_message<T>(&mut self, cx: &mut ControlContext<'_, T>, store: StoreId, message: PeerMessage) {
        match message {
            PeerMessage::Gossip { wall_ms, routes, .. } => self.on_gossip(cx, store, wall_ms, &routes),
            PeerMessage::Standing { time_ms, led, syncs, disk, sizes } => {
                self.sizes.hear(&sizes);
                self.disks.hear(store, disk);
                // Older builds gossip no syncs.
                self.routes_changed |= self.state.routes.learn_build(store, syncs.sender.is_none());
                self.on_sync_gossip(cx, store, syncs);
                self.on_standing(cx, store, time_ms, &led);
            }
            PeerMessage::Tables { version, closed } => self.on_tables(cx, store, version, &closed),
            PeerMessage::Catalog { incarnation, catalog } => self.on_catalog(cx, incarnation, catalog),
            PeerMessage::SplitMade { child, point } => self.publish_split(cx, child, point),
            // A leader speaks to a member that it has added.
            PeerMessage::Raft { shard, from, to, bytes }
                if self.state.may_replicate_with(store) && self.state.may_create_member(shard, &bytes) && !self.state.is_dropped(shard) =>
            {
                self.relay(cx, shard, Task::Raft { store, from, to, bytes });
            }
            PeerMessage::Raft { .. } => {}
            _ => unreachable!("the placement gives control no other message"),
        }
    }

    fn on_tick<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        cx.env.begin_tick();
        self.state.tick = cx.env.tick;
        self.tick_time(cx);
        self.watch_silence();
        self.watch_disks(cx);
        self.watch_readiness(cx);
        self.store_divergence(cx);
        self.watch_log_damage(cx);
        if cx.env.tick.is_multiple_of(limits::GOSSIP_TICKS) && self.state.quarantine.is_none() {
            self.repeat_tables(cx);
            self.tell_split_made(cx);
            self.gossip(cx);
        }
        // The loops have cut their logs at about the tick before.
        if cx.env.tick % limits::MAINTENANCE_TICKS == 1 && cx.env.tick > 1 {
            self.store_history(cx);
            cx.env.effects.push(Effect::PurgeLog);
        }
        cx.env.write_event_log();
    }
}

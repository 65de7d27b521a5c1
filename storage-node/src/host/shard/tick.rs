//! What happens by the tick: time for the groups, deadlines, flushing and cutting, giving leadership away, expiring keys.

use super::replica::{Replica, Transfer};
use crate::{
    descriptor::ReplicaRecord,
    host::{Host, NotDone, event::Effect, event_log::HostEvent},
    limits,
};
use std::{collections::BTreeSet, sync::Arc};
use strata_base::{
    PeerId, ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_engine::log::{LogState, ReplicaBatch};

impl<T> Host<T> {
    pub(in crate::host) fn on_tick(&mut self) {
        self.tick += 1;
        if !self.is_time_known || !self.replicas.values().any(|replica| replica.group.is_leader()) {
            self.clock.step(self.now);
        }
        // Where nobody is heard for long, a wrong time is better than none.
        let is_agreed = self.clock.is_agreed(self.now, &self.known_stores());
        self.is_time_known = self.is_time_known || is_agreed || self.tick > limits::UNHEARD_TICKS;
        let may_campaign = self.clock.may_lead(self.now) && self.leaving.is_none();
        let gives_way = !may_campaign || self.is_evicted() || !self.clock.is_wall_right(self.now);
        self.measure_log();
        let expiry_steps = self.expiry_steps_per_shard();
        let shards: Vec<ShardId> = self.replicas.keys().copied().collect();
        for shard in shards {
            let Some(mut replica) = self.replicas.remove(&shard) else { continue };
            self.end_overdue(&mut replica);
            // A member whose time is off does not campaign; as a leader it goes on until another one can take over.
            replica.watch_pledge(self.now.monotonic_ms);
            if replica.stopped.is_none() {
                if may_campaign {
                    replica.group.tick()
                } else {
                    replica.group.tick_without_campaign()
                }
                if self.tick.is_multiple_of(limits::HEARTBEAT_TICKS) {
                    replica.group.beat();
                }
                replica.look_around(self.tick);
                self.watch_copies(&mut replica);
                self.apply_held(&mut replica);
                self.settle_thaws(&mut replica);
                self.note_uses(&mut replica);
            }
            if replica.stopped.is_none() && (gives_way || replica.held_ticks > limits::HELD_TICKS_MAX) {
                self.give_way(&mut replica);
            }
            self.tick_expiry(&mut replica, expiry_steps);
            let is_removed = replica.is_removed;
            self.replicas.insert(shard, replica);
            if is_removed {
                self.remove_replica(shard);
            }
            self.touch(shard);
        }
        self.run_backfill();
        self.run_tables();
        self.keep_leases();
        self.keep_follower_reads();
        self.repeat_proofs();
        self.watch_departure();
        self.watch_readiness();
        self.tell_news();
        if self.tick.is_multiple_of(limits::TIER_TICKS)
            && let Some(tier) = &mut self.tier
        {
            tier.tick();
        }
        if self.tier.is_some() && self.tick.is_multiple_of(limits::ARCHIVED_TICKS) {
            self.repeat_archived();
        }
        if self.tick.is_multiple_of(limits::GOSSIP_TICKS) {
            self.gossip();
        }
        if self.tick.is_multiple_of(limits::MAINTENANCE_TICKS) {
            self.look_at_sizes();
        }
    }

    /// Every node that this one knows of. The directory alone does not do: a node that was down when it was told has none, and leads shards.
    fn known_stores(&self) -> BTreeSet<StoreId> {
        let members = self.replicas.values().filter_map(|replica| replica.descriptor.as_ref()).flat_map(|descriptor| &descriptor.stores);
        self.nodes.iter().map(|node| node.store).chain(members.map(|(_, store)| *store)).collect()
    }

    pub(in crate::host) fn is_evicted(&self) -> bool {
        self.leaving.is_some() || self.evicted_until_ms > self.now.monotonic_ms
    }

    /// Gives leadership away where this node shall not lead, and where its clock is off and that of another member is not: where none of them is right,
    /// leaders would only change places.
    fn give_way(&mut self, replica: &mut Replica<T>) {
        let may_take = |store| self.is_evicted() || self.clock.is_right_at(self.now, store);
        if replica.group.is_leader()
            && replica.transfer.is_none()
            && let Some(to) = self.best_successor(replica, may_take)
        {
            replica.transfer = Some(Transfer { to, until_tick: self.tick + limits::TRANSFER_TICKS, is_begun: false });
        }
    }

    /// The voter that is furthest among those that are heard, and on stores that may be chosen.
    pub(in crate::host) fn best_successor(&self, replica: &Replica<T>, may_be_chosen: impl Fn(StoreId) -> bool) -> Option<PeerId> {
        let descriptor = replica.descriptor.as_ref()?;
        let progress = replica.group.progress().into_iter();
        let able = progress.filter(|member| {
            let is_heard = descriptor.store_of(member.peer).is_some_and(|store| self.is_heard(store) && may_be_chosen(store));
            member.is_active && !member.in_snapshot && is_heard && descriptor.voters.contains(&member.peer)
        });
        able.max_by_key(|member| (member.matched, member.peer)).map(|member| member.peer)
    }

    /// A planned transfer stops evaluating, applies what is appended, then transfers: nobody's outcome is unknown because of it.
    pub(in crate::host) fn step_transfer(&mut self, replica: &mut Replica<T>) {
        let Some(transfer) = &mut replica.transfer else { return };
        if !replica.group.is_leader() || self.tick > transfer.until_tick {
            replica.transfer = None;
            if !replica.queue.is_empty() {
                self.touch(replica.shard);
            }
        } else if !transfer.is_begun && (replica.pending.is_empty() || replica.held_ticks > limits::HELD_TICKS_MAX) {
            transfer.is_begun = true;
            let to = transfer.to;
            // Its successor is bound by no pledge.
            if !planted(Mistake::LeaseInTransfer) {
                self.close_lease(replica);
            }
            // A refusal means that leadership is lost already; the next look notices.
            let _ = replica.group.transfer_leader(to);
            self.touch(replica.shard);
        }
    }

    /// Flushes tablets whose entries keep the log long, and cuts the log behind flushed tablets.
    fn look_at_sizes(&mut self) {
        let count = self.replicas.len().max(1) as u64;
        let share = (self.settings.log_bytes / (2 * count)).min(limits::UNFLUSHED_BYTES_MAX);
        let is_over_budget = self.disk.log_bytes > self.settings.log_bytes + self.bound_copies();
        let shards: Vec<ShardId> = self.replicas.keys().copied().collect();
        for shard in shards {
            let Some(mut replica) = self.replicas.remove(&shard) else { continue };
            let bound = self.cut_bound(&replica, is_over_budget);
            // What was deleted takes its room until the deletion itself is flushed.
            let ticks_max =
                if self.tick < replica.shrinks_until_tick { limits::SHRINKING_FLUSH_TICKS_MAX } else { limits::FLUSH_TICKS_MAX };
            let is_late = replica.unflushed_bytes > 0 && self.tick - replica.flush_tick >= ticks_max;
            // Another shard may hold the log over its budget for hours, and then these flushes free little.
            let frees_log = is_over_budget && replica.flushed < bound && self.tick - replica.flush_tick >= limits::OVER_BUDGET_FLUSH_TICKS;
            if replica.unflushed_bytes > share || is_late || frees_log {
                self.begin_flush(&mut replica);
            }
            self.cut_log(&mut replica, bound);
            self.replicas.insert(shard, replica);
        }
        self.write_log();
        self.effects.push(Effect::PurgeLog);
    }

    pub(in crate::host) fn begin_flush(&mut self, replica: &mut Replica<T>) {
        if let Some(tablet) = &replica.tablet
            && !replica.is_flushing
            && replica.stopped.is_none()
        {
            replica.is_flushing = true;
            replica.flush_tick = self.tick;
            replica.unflushed_bytes = 0;
            let (shard, generation, applied) = (replica.shard, replica.generation, replica.applied.index);
            self.effects.push(Effect::Flush { shard, generation, applied, tablet: Arc::clone(tablet) });
        }
    }

    pub(in crate::host) fn on_flushed(&mut self, shard: ShardId, generation: u64, applied: Option<u64>) {
        let Some(mut replica) = self.replicas.remove(&shard) else { return };
        if replica.generation == generation {
            replica.is_flushing = false;
            match applied {
                Some(_) if planted(Mistake::FlushCountsLater) => replica.flushed = replica.applied.index,
                Some(applied) => replica.flushed = replica.flushed.max(applied),
                None => self.stop(&mut replica, "its tablet could not be flushed".to_owned()),
            }
        }
        self.replicas.insert(shard, replica);
        self.touch(shard);
    }

    pub(in crate::host) fn on_purged(&mut self, late: &[ShardId], disk_bytes: u64) {
        self.disk.log_bytes = disk_bytes;
        self.measure_log();
        for shard in late {
            let Some(mut replica) = self.replicas.remove(shard) else { continue };
            let bound = self.cut_bound(&replica, true);
            // What others need of the log is not freed by a flush.
            if replica.flushed < bound {
                self.begin_flush(&mut replica);
            }
            self.cut_log(&mut replica, bound);
            self.replicas.insert(*shard, replica);
        }
        self.write_log();
    }

    /// Up to where the log may be cut once the tablet has flushed so much: nobody else needs it. Members that lag a little are waited for, unless the log is
    /// over its budget, or nears it while this shard holds its oldest files: then they get a snapshot. Those that are sent one are waited for in any case.
    fn cut_bound(&self, replica: &Replica<T>, is_over_budget: bool) -> u64 {
        if self.keeps_log_while_fetching(replica) {
            return 0;
        }
        let mut bound = replica.applied.index.min(replica.group.persisted_index()).min(replica.copies.keeps_after());
        if !is_over_budget {
            let slowest = replica.group.progress().iter().filter(|member| member.is_active).map(|member| member.matched).min();
            bound = bound.min(replica.applied.index.saturating_sub(limits::LOG_ENTRIES_KEPT)).min(slowest.unwrap_or(u64::MAX));
        }
        if !planted(Mistake::CutBeforeArchive) {
            bound = bound.min(self.archive_bound(replica));
        }
        bound
    }

    /// Cuts what is flushed, up to a bound.
    fn cut_log(&mut self, replica: &mut Replica<T>, bound: u64) {
        let cut_to = replica.flushed.min(bound);
        if replica.tablet.is_none() || cut_to <= replica.group.truncated().0 {
            return;
        }
        assert!(cut_to <= replica.flushed, "the log is never cut past what the tablet has flushed");
        if !replica.group.truncate(cut_to) {
            return self.watch_log(replica);
        }
        let states = vec![(LogState::Replica, replica.record().encode())];
        self.append(ReplicaBatch { shard: replica.shard, cut_before: Some(cut_to + 1), states, ..ReplicaBatch::default() }, false);
    }

    /// Removes a replica that its shard removed: its id is remembered, its data is not.
    pub(in crate::host) fn remove_replica(&mut self, shard: ShardId) {
        let Some(mut replica) = self.replicas.remove(&shard) else { return };
        self.close_lease(&mut replica);
        self.routes.set_follower_lease(shard, None);
        self.routes_changed = true;
        self.refuse_waiting(&mut replica, NotDone::NotLeader(None));
        for pending in std::mem::take(&mut replica.pending).into_values() {
            for (token, _) in pending.replies {
                self.done(token, crate::host::Outcome::Unknown("this replica was removed from its shard"));
            }
        }
        let peer = replica.group.peer();
        self.note(HostEvent::ReplicaRemoved { shard, peer });
        self.gone.insert(shard, peer);
        let states = vec![(LogState::Replica, ReplicaRecord::Gone { peer }.encode())];
        // The group of a replica that stopped when it was opened knows nothing of its log. What stayed of that would be taken for the log of the next member
        // on this store.
        let written = self.stores.log.bounds(shard).map_or(0, |(_, last)| last);
        let cut_before = Some(replica.group.last_index().max(written) + 1);
        self.append(ReplicaBatch { shard, cut_before, states, ..ReplicaBatch::default() }, true);
        let write = self.next_write();
        // A member with a new id may be installed here before the old files are gone: its generations are later ones.
        self.generations_gone.insert(shard, replica.last_generation());
        let keep = (!planted(Mistake::RemovalWithoutBound)).then_some(replica.last_generation() + 1);
        self.after_write.push((write, Effect::RetainTablet { shard, keep, closes: replica.tablet.take() }));
        self.write_log();
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        clock::Moment,
        host::{Effect, Event, Host, shard::start::tests::host_with_voters},
    };

    /// Runs one tick and all that follows from it, and returns the number of flushes. The log stays far over its budget.
    fn tick_over_budget(host: &mut Host<()>, tick: u64) -> usize {
        let (mut events, mut flushes) = (vec![Event::Tick], 0);
        host.disk.log_bytes = 10 * host.settings.log_bytes;
        while !events.is_empty() {
            for effect in host.turn(Moment { monotonic_ms: tick * 50, wall_ms: tick * 50 }, std::mem::take(&mut events)) {
                match effect {
                    Effect::WriteLog { batch, number } => {
                        host.stores.log.write(batch).expect("memory takes it");
                        events.push(Event::LogWritten { number, micros: 1 });
                    }
                    Effect::Make(making) => events.push(Event::Made(Box::new(making.perform(&*host.stores.tablets)))),
                    // The flush covers no entry, as if each were followed by new writes.
                    Effect::Flush { shard, generation, .. } => {
                        flushes += 1;
                        host.on_flushed(shard, generation, Some(0));
                    }
                    _ => {}
                }
            }
        }
        flushes
    }

    #[test]
    fn a_log_that_stays_over_its_budget_flushes_a_tablet_every_ten_seconds() {
        let mut host = host_with_voters(1);
        let flushes_in_a_minute: usize = (1..=1_200).map(|tick| tick_over_budget(&mut host, tick)).sum();
        assert_eq!(flushes_in_a_minute, 6);
    }
}

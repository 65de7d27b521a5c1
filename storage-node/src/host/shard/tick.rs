//! What each replica does at a tick: time for its Raft group, deadlines, and giving leadership away.

use super::{
    ShardTurn,
    catch_up::note_caught_up,
    lifecycle::{damage, divergence, recovery, repair, split},
    raft::memory,
    status::quota,
    write::{expiry::ExpiryLoad, holds, trim},
};
use crate::limits;
use strata_base::ShardId;

impl<T> ShardTurn<'_, T> {
    pub(super) fn on_tick(&mut self) {
        self.cx.env.begin_tick();
        let (tick, has_bucket) = (self.cx.env.tick, self.cx.env.settings.tier.is_some());
        self.cx.shared.appends.tick();
        self.tick_replicas();
        memory::tick(self.replicas, &mut self.cx);
        repair::send_next(self);
        self.close_shards();
        self.keep_leases();
        self.keep_follower_reads();
        self.repeat_read_indexes();
        if self.cx.node.is_leaving {
            let has_successor = self.has_successor();
            self.cx.shared.shutdown.tick(tick, has_successor);
        }
        if tick.is_multiple_of(limits::TIER_TICKS) && has_bucket && self.cx.node.knows_time() {
            self.close_lanes();
        }
        if tick.is_multiple_of(limits::ARCHIVED_TICKS) && has_bucket {
            self.repeat_archived();
        }
        if tick.is_multiple_of(limits::GOSSIP_TICKS) && self.cx.node.routes.catalog().version > 0 {
            self.remove_dropped();
        }
        if tick.is_multiple_of(limits::MAINTENANCE_TICKS) {
            self.truncate_logs();
            self.replicas.values_mut().for_each(|replica| quota::measure(replica, self.cx.node));
            self.replicas.values().flat_map(|replica| &replica.load).for_each(|load| load.advance(self.cx.env.now.monotonic_ms));
        }
        self.cx.env.write_event_log();
    }

    fn tick_replicas(&mut self) {
        let may_campaign = self.cx.node.clock.may_lead(self.cx.env.now) && !self.cx.node.is_leaving;
        let gives_way = !may_campaign || self.cx.node.is_evicted(self.cx.env.now) || !self.cx.node.clock.is_wall_right(self.cx.env.now);
        self.measure_log();
        let expiry_load = ExpiryLoad::of(self.replicas.values().map(Box::as_ref));
        let shards: Vec<ShardId> = self.replicas.keys().copied().collect();
        for shard in shards {
            let Some(replica) = self.replicas.get_mut(&shard) else { continue };
            if self.cx.node.is_banned(self.cx.node.identity.store) {
                replica.stop(&mut self.cx, "its store was declared lost: delete this volume".to_owned());
            }
            replica.end_overdue(&mut self.cx);
            // A member whose time is off does not campaign; as a leader it goes on until another one can take over.
            replica.watch_pledge(self.cx.env.now.monotonic_ms);
            if replica.stopped.is_none() {
                if may_campaign && !replica.recovery.is_silent() && damage::may_campaign(replica, self.cx.env.tick) {
                    replica.group.tick()
                } else {
                    replica.group.tick_without_campaign()
                }
                if self.cx.env.tick.is_multiple_of(limits::HEARTBEAT_TICKS) {
                    replica.group.beat();
                }
                replica.look_around(self.cx.env.tick);
                self.cx.watch_copies(replica);
                replica.apply_held(&mut self.cx);
                holds::tick(replica, &mut self.cx);
                replica.settle_thaws(&mut self.cx);
                self.cx.note_uses(replica);
                damage::tick(replica, &mut self.cx);
                repair::tick(replica, &self.cx);
                divergence::tick(replica, &mut self.cx);
                recovery::tick(replica, &mut self.cx);
                split::tick(replica, &mut self.cx);
                trim::begin_count(replica, &mut self.cx);
            }
            if replica.stopped.is_none() && (gives_way || replica.raft.is_stuck()) {
                replica.give_way(&self.cx);
            } else if replica.stopped.is_none() && self.cx.node.disk.sheds_leaders {
                replica.shed(&self.cx);
            } else {
                replica.raft.forget_handovers();
            }
            damage::reopen_if_room(replica, &mut self.cx);
            note_caught_up(replica);
            replica.tick_expiry(&self.cx, expiry_load);
            if replica.raft.is_removed() && !replica.recovery.is_diverged {
                self.remove_replica(shard);
            }
            self.cx.touch(shard);
        }
    }

    /// Whether any led shard is being handed over, or has a member that could take it.
    pub(crate) fn has_successor(&self) -> bool {
        let mut led = self.replicas.values().filter(|replica| replica.has_other_voters());
        led.any(|replica| replica.raft.is_transferring() || replica.best_successor(&self.cx, |_| true).is_some())
    }
}

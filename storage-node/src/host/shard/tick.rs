//! What each replica does at a tick: time for its Raft group, deadlines, and giving leadership away.

use super::{ShardTurn, write::expiry::expiry_steps_per_shard};
use crate::limits;
use strata_base::ShardId;

impl<T> ShardTurn<'_, T> {
    pub(crate) fn tick_replicas(&mut self) {
        let may_campaign = self.cx.node.clock.may_lead(self.cx.env.now) && !self.cx.node.is_leaving;
        let gives_way = !may_campaign || self.cx.node.is_evicted(self.cx.env.now) || !self.cx.node.clock.is_wall_right(self.cx.env.now);
        self.measure_log();
        let expiry_steps = expiry_steps_per_shard(self.replicas.values().map(Box::as_ref));
        let shards: Vec<ShardId> = self.replicas.keys().copied().collect();
        for shard in shards {
            let Some(replica) = self.replicas.get_mut(&shard) else { continue };
            replica.end_overdue(&mut self.cx);
            // A member whose time is off does not campaign; as a leader it goes on until another one can take over.
            replica.watch_pledge(self.cx.env.now.monotonic_ms);
            if replica.stopped.is_none() {
                if may_campaign {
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
                replica.settle_thaws(&mut self.cx);
                self.cx.note_uses(replica);
            }
            if replica.stopped.is_none() && (gives_way || replica.raft.is_stuck()) {
                replica.give_way(&mut self.cx);
            }
            replica.tick_expiry(&self.cx, expiry_steps);
            if replica.raft.is_removed() {
                self.remove_replica(shard);
            }
            self.cx.touch(shard);
        }
    }

    /// Renews leases, and asks again for the read indexes that are late.
    pub(crate) fn tick_reads(&mut self) {
        self.keep_leases();
        self.keep_follower_reads();
        self.repeat_read_indexes();
    }
}

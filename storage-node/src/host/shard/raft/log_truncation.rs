//! Keeps the Raft log short: flushes tablets, and cuts the log behind what is flushed and what nobody else needs.

use super::memory;
use crate::{
    host::{
        Effect,
        shard::{
            ShardTurn,
            context::LoopContext,
            lifecycle::{damage, recovery},
            replica::Replica,
        },
    },
    limits,
};
use std::sync::Arc;
use strata_base::{
    ShardId,
    planted::{Mistake, planted},
};
use strata_engine::log::ReplicaBatch;

impl<T> ShardTurn<'_, T> {
    /// Flushes tablets whose entries keep the log long, and cuts the log behind flushed tablets.
    pub(crate) fn truncate_logs(&mut self) {
        let count = self.cx.replica_count.max(1) as u64;
        let unflushed_max = (self.cx.env.settings.log_bytes / 2).min(self.cx.node.unflushed_bytes_max());
        let share = (unflushed_max / count).min(limits::UNFLUSHED_BYTES_MAX);
        let is_over_budget = self.cx.node.disk.log_bytes > self.cx.env.settings.log_bytes + self.bound_copies();
        let kept_max = self.kept_entries_max();
        for replica in self.replicas.values_mut() {
            let bound = replica.cut_bound(&self.cx, is_over_budget, kept_max);
            // What was deleted takes its room until the deletion itself is flushed.
            let ticks_max = if self.cx.env.tick < replica.raft.shrinks_until_tick {
                limits::SHRINKING_FLUSH_TICKS_MAX
            } else {
                limits::FLUSH_TICKS_MAX
            };
            let is_late = replica.raft.unflushed_bytes > 0 && self.cx.env.tick - replica.raft.flush_tick >= ticks_max;
            // Another shard may hold the log over its budget for hours, and then these flushes free little.
            let frees_log = is_over_budget
                && replica.raft.flushed < bound
                && self.cx.env.tick - replica.raft.flush_tick >= limits::OVER_BUDGET_FLUSH_TICKS;
            let frees_index = replica.applied.index.saturating_sub(replica.raft.flushed) > memory::unflushed_entries_max(&self.cx);
            if replica.raft.unflushed_bytes > share || frees_index || is_late || frees_log {
                replica.begin_flush(&mut self.cx);
            }
            replica.cut_log(&mut self.cx, bound);
        }
        self.cx.write_log();
    }

    /// Maximum number of entries that one replica with absent or damaged files keeps.
    fn kept_entries_max(&self) -> u64 {
        (memory::copy_entries_max(&self.cx.env.settings) / self.usage().plus(self.cx.shared.others).incomplete.max(1)) as u64
    }

    pub(crate) fn on_flushed(&mut self, shard: ShardId, generation: u64, applied: Result<u64, String>) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if replica.generation == generation {
            replica.raft.is_flushing = false;
            match applied {
                Ok(_) if planted(Mistake::FlushCountsLater) => replica.raft.flushed = replica.applied.index,
                Ok(applied) => replica.raft.flushed = replica.raft.flushed.max(applied),
                Err(cause) => damage::on_failed_write(replica, &mut self.cx, format!("its tablet could not be flushed: {cause}")),
            }
        }
        self.cx.touch(shard);
    }

    /// The old entries of a replica keep files of the log alive.
    pub(crate) fn free_log(&mut self, shard: ShardId) {
        let kept_max = self.kept_entries_max();
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        let bound = replica.cut_bound(&self.cx, true, kept_max);
        // What others need of the log is not freed by a flush.
        if replica.raft.flushed < bound {
            replica.begin_flush(&mut self.cx);
        }
        replica.cut_log(&mut self.cx, bound);
        self.cx.write_log();
    }

    /// Flushes what is in memory only, so that the next process has less to replay.
    pub(crate) fn flush_tablets(&mut self) {
        self.cx.shared.shutdown.has_begun_last_flush = true;
        for replica in self.replicas.values_mut() {
            if replica.raft.flushed < replica.applied.index {
                replica.begin_flush(&mut self.cx);
            }
        }
    }
}

impl<T> Replica<T> {
    pub(crate) fn begin_flush(&mut self, cx: &mut LoopContext<'_, T>) {
        if let Some(tablet) = &self.tablet
            && !self.raft.is_flushing
            && self.failure().is_none()
        {
            self.raft.is_flushing = true;
            self.raft.flush_tick = cx.env.tick;
            self.raft.unflushed_bytes = 0;
            let (shard, generation, applied) = (self.shard, self.generation, self.applied.index);
            cx.env.effects.push(Effect::Flush { shard, generation, applied, tablet: Arc::clone(tablet) });
        }
    }

    /// Up to where the log may be cut once the tablet has flushed so much: nobody else needs it. Members that lag a little are waited for, unless the log is
    /// over its budget, or nears it while this shard holds its oldest files: then they get a snapshot. Those that are sent one are waited for in any case.
    fn cut_bound(&self, cx: &LoopContext<'_, T>, is_over_budget: bool, kept_max: u64) -> u64 {
        if self.keeps_whole_log(cx, kept_max) || self.repair.next_generation().is_some() {
            return 0;
        }
        let mut bound = self.applied.index.min(self.group.persisted_index()).min(self.raft.copies.keeps_after());
        if !is_over_budget {
            let slowest = self.group.progress().iter().filter(|member| member.is_active).map(|member| member.matched).min();
            bound = bound.min(self.applied.index.saturating_sub(limits::LOG_ENTRIES_KEPT)).min(slowest.unwrap_or(u64::MAX));
        }
        if !planted(Mistake::CutBeforeArchive) {
            bound = bound.min(cx.archive_bound(self));
        }
        bound
    }

    /// Cuts what is flushed, up to a bound.
    fn cut_log(&mut self, cx: &mut LoopContext<'_, T>, bound: u64) {
        let cut_to = self.raft.flushed.min(bound);
        if self.tablet.is_none() || cut_to <= self.group.truncated().0 || recovery::needs_log(self, cx, cut_to) {
            return;
        }
        assert!(cut_to <= self.raft.flushed, "the log is never cut past what the tablet has flushed");
        if !self.group.truncate(cut_to) {
            return self.watch_log(cx);
        }
        let states = self.records(cx.shared.archive_epoch);
        cx.append(ReplicaBatch { shard: self.shard, cut_before: Some(cut_to + 1), states, ..ReplicaBatch::default() }, false);
    }

    /// A replica with absent or damaged files can send no snapshot, so it keeps its log for members that are away, within the bounds that copies have.
    /// A repair also replays the log behind its snapshot.
    fn keeps_whole_log(&self, cx: &LoopContext<'_, T>, kept_max: u64) -> bool {
        let entries = self.applied.index.saturating_sub(self.group.truncated().0);
        let has_peers = self.descriptor.as_ref().is_some_and(|descriptor| descriptor.stores.len() > 1);
        let awaits_repair = self.damage.is_damaged() && has_peers;
        (self.attachment().is_some() || awaits_repair)
            && cx.node.disk.log_bytes <= cx.node.disk.free_bytes / limits::COPY_LOG_DISK_SHARE
            // At this bound the node would refuse writes.
            && cx.node.log_bound(&cx.env.settings).map_or(awaits_repair, |bound| cx.node.disk.log_bytes < bound / 2)
            && entries <= kept_max
    }
}

#[cfg(test)]
mod tests {
    use crate::{
        clock::Moment,
        host::{Effect, Event, Host, testing::host_with_voters},
    };
    use strata_engine::tablet::MemoryTabletStore;

    /// Runs one tick and all that follows from it, and returns the number of flushes. The log stays far over its budget.
    fn tick_over_budget(host: &mut Host<()>, tick: u64) -> usize {
        let (mut events, mut flushes) = (vec![Event::Tick], 0);
        host.state_mut().disk.log_bytes = 10 * host.env().settings.log_bytes;
        while !events.is_empty() {
            for effect in host.turn(Moment { monotonic_ms: tick * 50, wall_ms: tick * 50 }, std::mem::take(&mut events)) {
                match effect {
                    Effect::WriteLog { batch, id } => {
                        host.env().log.writable().write(batch).expect("memory takes it");
                        events.push(Event::LogWritten(id));
                    }
                    Effect::Make(making) => events.push(Event::Made(Box::new(making.perform(&MemoryTabletStore::default())))),
                    // The flush covers no entry, as if each were followed by new writes.
                    Effect::Flush { shard, generation, .. } => {
                        flushes += 1;
                        host.shards().on_flushed(shard, generation, Ok(0));
                    }
                    _ => {}
                }
            }
        }
        flushes
    }

    #[test]
    fn a_tablet_is_flushed_before_its_memtables_outgrow_the_space_above_the_reserve() {
        for (free_mib, is_flushed) in [(1_000, false), (300, true), (200, true), (10, false)] {
            let mut host = host_with_voters(1);
            host.env().settings.log_bytes = 1 << 30;
            let disk = &mut host.state_mut().disk;
            (disk.total_bytes, disk.reserve_bytes, disk.free_bytes) = (10 << 30, 256 << 20, free_mib << 20);
            host.first_loop_mut().replicas.values_mut().for_each(|replica| replica.raft.unflushed_bytes = 50 << 20);
            host.shards().truncate_logs();
            assert_eq!(host.env().effects.iter().any(|effect| matches!(effect, Effect::Flush { .. })), is_flushed, "{free_mib} MiB");
        }
    }

    #[test]
    fn a_log_that_stays_over_its_budget_flushes_a_tablet_every_ten_seconds() {
        let mut host = host_with_voters(1);
        let flushes_in_a_minute: usize = (1..=1_200).map(|tick| tick_over_budget(&mut host, tick)).sum();
        assert_eq!(flushes_in_a_minute, 6);
    }
}

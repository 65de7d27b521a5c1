//! How much log a node keeps for the archive's sake, while the store is away.
//!
//! The declared bound may be larger than the volume, and the log of a node holds what it follows beside what it leads. So each node compares what is on its
//! own disk with at most half of its volume: tablets need the rest, and nobody else knows how full that disk is. What happens at the bound is declared:
//! writes are refused, or the log is cut as if it were archived, and whoever leads next finds a gap that a checkpoint closes.
//!
//! The number of entries is bounded too, since the log's index holds each in memory: small writes reach that bound long before the one on disk.

use crate::host::{
    HostSettings,
    archive_state::ArchiveState,
    shard::{
        ShardLoop, ShardTurn,
        context::{LoopContext, Shared},
        replica::Replica,
        status::{Usage, first_checkpoint::awaits_first_checkpoint},
    },
};
use strata_archive::write::log::WhenFull;

impl<T> Shared<T> {
    /// Whether writes that grow data are refused because the local log is full.
    pub(crate) fn is_archive_full(&self, settings: &HostSettings, archive: &ArchiveState) -> bool {
        archive.refuses_writes || (self.is_log_at_bound && settings.archive().is_some_and(|tier| tier.when_full == WhenFull::RefuseWrites))
    }
}

impl<T> ShardLoop<T> {
    pub(crate) fn is_archive_full(&self, settings: &HostSettings, archive: &ArchiveState) -> bool {
        self.shared.is_archive_full(settings, archive)
    }
}

impl<T> ShardTurn<'_, T> {
    /// What the replicas of this loop take of the node's budgets.
    pub(crate) fn usage(&self) -> Usage {
        let of_loop = Usage { unsynced_ticks: self.cx.shared.appends.unsynced_ticks(), ..Usage::default() };
        self.replicas.values().fold(of_loop, |sum, replica| {
            let (copy_log_bytes, copy_log_entries) = (replica.raft.copies.log_bytes(), replica.raft.copies.log_entries());
            let unarchived_entries = self.cx.unarchived_entries(replica);
            let incomplete = usize::from(replica.attachment().is_some() || replica.damage.is_damaged());
            sum.plus(Usage {
                replicas: 1,
                incomplete,
                unarchived_entries,
                copy_log_bytes,
                copy_log_entries,
                longest_copy_log_bytes: copy_log_bytes,
                unsynced_ticks: 0,
            })
        })
    }

    /// Notes whether the log on disk has reached the bound, and the archive is why it cannot be cut. Within twice its budget a log is that long in health, too, and
    /// what is kept for copies on their way has a bound of its own.
    pub(in crate::host::shard) fn measure_log(&mut self) {
        let Usage { unarchived_entries: entries, copy_log_bytes, .. } = self.usage().plus(self.cx.shared.others);
        let is_long = self.cx.node.log_bound(&self.cx.env.settings).is_some_and(|bound| {
            self.cx.node.disk.log_bytes.saturating_sub(copy_log_bytes) >= bound.max(2 * self.cx.env.settings.log_bytes)
        });
        self.cx.shared.is_log_at_bound = entries > 0 && (is_long || entries >= self.cx.env.settings.unarchived_entries_max);
    }
}

impl<T> LoopContext<'_, T> {
    /// Up to where the log may be cut as far as the archive is concerned.
    pub(super) fn archive_bound(&self, replica: &Replica<T>) -> u64 {
        match &self.env.settings.tier {
            _ if !self.keeps_log_for_archive(replica) => u64::MAX,
            Some(tier) if tier.when_full == WhenFull::DropAndRecordGap && self.shared.is_log_at_bound => u64::MAX,
            _ => replica.archive.needed_after(),
        }
    }

    /// How many flushed entries of a replica the log holds because they are not archived.
    fn unarchived_entries(&self, replica: &Replica<T>) -> u64 {
        let released = replica.archive.needed_after().max(replica.group.truncated().0);
        if self.keeps_log_for_archive(replica) { replica.raft.flushed.saturating_sub(released) } else { 0 }
    }

    /// Whether the node keeps the log of this replica until it is archived.
    fn keeps_log_for_archive(&self, replica: &Replica<T>) -> bool {
        self.env.settings.archive().is_some() && !awaits_first_checkpoint(replica.shard, replica.archive.archived(), self.archive)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        descriptor::ReplicaRecord,
        host::{
            Host, TierSettings,
            shard::archive_feed::ArchiveProgress,
            testing::{add_bucket, host_over},
        },
    };
    use strata_archive::{Place, format::layout::Layout, limits::PART_BYTES, write::log::Position};
    use strata_base::{Hlc, PeerId, ShardId};
    use strata_engine::log::LogState;
    use strata_raft_group::Start;

    const GIB: u64 = 1 << 30;

    /// A node with a volume of 10 GiB whose declared bound is larger, with a shard that is flushed up to entry 100 and archived up to 10.
    fn host(when_full: WhenFull, log_bytes: u64) -> (Host<()>, ShardId) {
        let (truncated_index, truncated_term) = Default::default();
        let (archived_index, archived_hlc) = (10, Hlc::ZERO);
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        add_bucket(
            &mut host,
            TierSettings {
                place: Place::default(),
                layout: Layout::new("shop/orders").expect("a path"),
                flush_interval_ms: 1_000,
                local_log_bound_bytes: 20 * GIB,
                when_full,
                checkpoint_interval_ms: None,
                checkpoint_log_objects: u64::MAX,
                restart_search_ms: None,
                source_store: None,
                replay_threads: 1,
                part_bytes: PART_BYTES,
                cold_after_ms: None,
                slabs: None,
                read_only: false,
            },
        );
        (host.state_mut().disk.total_bytes, host.state_mut().disk.log_bytes) = (10 * GIB, log_bytes);
        host.first_loop_mut().replicas.get_mut(&shard).expect("it is here").raft.flushed = 100;
        host.shards().measure_log();
        (host, shard)
    }

    fn archive_bound(host: &mut Host<()>, shard: ShardId) -> u64 {
        let turn = host.shards();
        turn.cx.archive_bound(&turn.replicas[&shard])
    }

    #[test]
    fn a_log_that_takes_half_of_the_volume_is_no_longer_kept_for_the_archive() {
        for (log_bytes, bound) in [(5 * GIB - 1, 10), (5 * GIB, u64::MAX)] {
            let (mut host, shard) = host(WhenFull::DropAndRecordGap, log_bytes);
            assert_eq!(archive_bound(&mut host, shard), bound);
            assert!(!host.is_archive_full(), "writes go on");
        }
    }

    #[test]
    fn writes_are_refused_when_the_log_takes_half_of_the_volume() {
        for (log_bytes, is_full) in [(5 * GIB - 1, false), (5 * GIB, true)] {
            let (mut host, shard) = host(WhenFull::RefuseWrites, log_bytes);
            assert_eq!((host.is_archive_full(), archive_bound(&mut host, shard)), (is_full, 10));
            host.first_loop_mut().replicas.get_mut(&shard).expect("it is here").archive =
                ArchiveProgress::at(Position { index: 100, hlc: Hlc::ZERO });
            host.shards().measure_log();
            assert!(!host.is_archive_full(), "the store is back: the log is about to be cut");
        }
    }

    #[test]
    fn a_bound_that_grows_with_the_volume_ends_the_refusals() {
        let (mut host, _) = host(WhenFull::RefuseWrites, 20 * GIB);
        host.state_mut().disk.total_bytes = 160 * GIB;
        for (raised_bytes, is_full) in [(0, true), (40 * GIB, false)] {
            host.state_mut().raised_log_bound_bytes = raised_bytes;
            host.shards().measure_log();
            assert_eq!(host.is_archive_full(), is_full);
        }
    }

    #[test]
    fn many_small_entries_reach_the_bound_of_a_short_log() {
        for (entries_max, is_full) in [(91, false), (90, true)] {
            let (mut host, _) = host(WhenFull::RefuseWrites, 0);
            host.env().settings.unarchived_entries_max = entries_max;
            host.shards().measure_log();
            assert_eq!(host.is_archive_full(), is_full);
        }
    }

    #[test]
    fn a_node_that_has_only_just_got_a_bucket_keeps_no_log_for_it_and_refuses_no_write() {
        let (mut host, shard) = host(WhenFull::RefuseWrites, 5 * GIB);
        host.first_loop_mut().replicas.get_mut(&shard).expect("it is here").archive =
            ArchiveProgress::at(Position { index: Start::ORIGIN, hlc: Hlc::ZERO });
        host.shards().measure_log();
        assert_eq!((host.is_archive_full(), archive_bound(&mut host, shard)), (false, u64::MAX));
    }

    #[test]
    fn a_scratch_copy_keeps_no_log_for_an_archive() {
        let (mut host, shard) = host(WhenFull::RefuseWrites, 5 * GIB);
        host.env().settings.tier.as_mut().expect("it has a bucket").read_only = true;
        host.shards().measure_log();
        assert_eq!((host.is_archive_full(), archive_bound(&mut host, shard)), (false, u64::MAX));
    }

    #[test]
    fn below_half_of_the_reserve_no_document_is_proposed() {
        let (mut host, _) = host(WhenFull::RefuseWrites, 0);
        host.state_mut().disk.reserve_bytes = GIB;
        for (free_bytes, may_propose) in [(GIB, true), (GIB / 2, true), (GIB / 2 - 1, false)] {
            host.state_mut().disk.free_bytes = free_bytes;
            assert_eq!(host.shards().cx.may_propose(), may_propose, "{free_bytes} bytes are free");
        }
    }

    #[test]
    fn what_is_kept_for_copies_is_not_kept_for_the_archive() {
        let (mut host, shard) = host(WhenFull::RefuseWrites, 5 * GIB);
        assert!(host.is_archive_full());
        let copies = &mut host.first_loop_mut().replicas.get_mut(&shard).expect("it is here").raft.copies;
        copies.begin(PeerId(9), 5, 0);
        copies.appended(1_000, || 4 * GIB);
        host.shards().measure_log();
        assert!(!host.is_archive_full());
    }
}

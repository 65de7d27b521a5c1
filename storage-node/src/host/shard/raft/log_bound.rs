//! How much log a node keeps for the archive's sake, while the store is away.
//!
//! The declared bound may be larger than the volume, and the log of a node holds what it follows beside what it leads. So each node compares what is on its
//! own disk with at most half of its volume: tablets need the rest, and nobody else knows how full that disk is. What happens at the bound is declared:
//! writes are refused, or the log is cut as if it were archived, and whoever leads next finds a gap that a checkpoint closes.
//!
//! The number of entries is bounded too, since the log's index holds each in memory: small writes reach that bound long before the one on disk.

use crate::host::{Host, shard::replica::Replica};
use strata_engine::tier::archive::{ArchiveEvent, WhenFull};

impl<T> Host<T> {
    /// Whether writes that grow data are refused because the local log is full.
    pub fn is_archive_full(&self) -> bool {
        let Some(tier) = &self.tier else { return false };
        let is_pressed = tier.open.as_ref().is_some_and(|open| open.refuses_writes);
        is_pressed || (tier.settings.when_full == WhenFull::RefuseWrites && self.is_log_at_bound)
    }

    /// Up to where the log may be cut as far as the archive is concerned.
    pub(in crate::host) fn archive_bound(&self, replica: &Replica<T>) -> u64 {
        match &self.tier {
            _ if !self.keeps_log_for_archive(replica) => u64::MAX,
            Some(tier) if tier.settings.when_full == WhenFull::DropAndRecordGap && self.is_log_at_bound => u64::MAX,
            _ => replica.archived.index.max(replica.released),
        }
    }

    /// The volume was looked at: tells the archive how much log may wait for it.
    pub(in crate::host) fn tell_log_bound(&mut self) {
        let bound = self.log_bound();
        if let (Some(tier), Some(bytes)) = (&mut self.tier, bound) {
            tier.tell(ArchiveEvent::LogBound(bytes));
        }
    }

    /// How much unarchived log this node may keep, in bytes.
    pub(in crate::host) fn log_bound(&self) -> Option<u64> {
        let declared = self.tier.as_ref().filter(|_| self.archives())?.settings.local_log_bound_bytes;
        let half = if self.disk.total_bytes > 0 { self.disk.total_bytes / 2 } else { u64::MAX };
        Some(declared.min(half))
    }

    /// Notes whether the log on disk has reached the bound, and the archive is why it cannot be cut. Within twice its budget a log is that long in health, too, and
    /// what is kept for copies on their way has a bound of its own.
    pub(in crate::host) fn measure_log(&mut self) {
        let is_long = self
            .log_bound()
            .is_some_and(|bound| self.disk.log_bytes.saturating_sub(self.copies_log_bytes()) >= bound.max(2 * self.settings.log_bytes));
        let entries: u64 = self.replicas.values().map(|replica| self.unarchived_entries(replica)).sum();
        self.is_log_at_bound = entries > 0 && (is_long || entries >= self.settings.unarchived_entries_max);
    }

    /// How many flushed entries of a replica the log holds because they are not archived.
    fn unarchived_entries(&self, replica: &Replica<T>) -> u64 {
        let released = replica.archived.index.max(replica.released).max(replica.group.truncated().0);
        if self.keeps_log_for_archive(replica) { replica.flushed.saturating_sub(released) } else { 0 }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        descriptor::ReplicaRecord,
        host::{TierSettings, archive::log::Tier, shard::start::tests::host_over},
    };
    use strata_base::{Hlc, PeerId, ShardId};
    use strata_engine::{
        log::LogState,
        tier::{Place, layout::Layout, limits::PART_BYTES},
    };

    const GIB: u64 = 1 << 30;

    /// A node with a volume of 10 GiB whose declared bound is larger, with a shard that is flushed up to entry 100 and archived up to 10.
    fn host(when_full: WhenFull, log_bytes: u64) -> (Host<()>, ShardId) {
        let (truncated_index, truncated_term) = Default::default();
        let (archived_index, archived_hlc) = (10, Hlc::ZERO);
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        host.tier = Some(Tier::new(TierSettings {
            place: Place::default(),
            layout: Layout::new("shop/orders").expect("a path"),
            flush_interval_ms: 1_000,
            local_log_bound_bytes: 20 * GIB,
            when_full,
            checkpoint_interval_ms: None,
            checkpoint_log_objects: u64::MAX,
            part_bytes: PART_BYTES,
            cold_after_ms: None,
            read_only: false,
        }));
        (host.disk.total_bytes, host.disk.log_bytes) = (10 * GIB, log_bytes);
        host.replicas.get_mut(&shard).expect("it is here").flushed = 100;
        host.measure_log();
        (host, shard)
    }

    #[test]
    fn a_log_that_takes_half_of_the_volume_is_no_longer_kept_for_the_archive() {
        for (log_bytes, bound) in [(5 * GIB - 1, 10), (5 * GIB, u64::MAX)] {
            let (host, shard) = host(WhenFull::DropAndRecordGap, log_bytes);
            assert_eq!(host.archive_bound(&host.replicas[&shard]), bound);
            assert!(!host.is_archive_full(), "writes go on");
        }
    }

    #[test]
    fn writes_are_refused_when_the_log_takes_half_of_the_volume() {
        for (log_bytes, is_full) in [(5 * GIB - 1, false), (5 * GIB, true)] {
            let (mut host, shard) = host(WhenFull::RefuseWrites, log_bytes);
            assert_eq!((host.is_archive_full(), host.archive_bound(&host.replicas[&shard])), (is_full, 10));
            host.replicas.get_mut(&shard).expect("it is here").archived.index = 100;
            host.measure_log();
            assert!(!host.is_archive_full(), "the store is back: the log is about to be cut");
        }
    }

    #[test]
    fn many_small_entries_reach_the_bound_of_a_short_log() {
        for (entries_max, is_full) in [(91, false), (90, true)] {
            let (mut host, _) = host(WhenFull::RefuseWrites, 0);
            host.settings.unarchived_entries_max = entries_max;
            host.measure_log();
            assert_eq!(host.is_archive_full(), is_full);
        }
    }

    #[test]
    fn a_node_that_has_only_just_got_a_bucket_keeps_no_log_for_it_and_refuses_no_write() {
        let (mut host, shard) = host(WhenFull::RefuseWrites, 5 * GIB);
        host.replicas.get_mut(&shard).expect("it is here").archived.index = strata_raft_group::Start::ORIGIN;
        host.measure_log();
        assert_eq!((host.is_archive_full(), host.archive_bound(&host.replicas[&shard])), (false, u64::MAX));
    }

    #[test]
    fn a_scratch_copy_keeps_no_log_for_an_archive() {
        let (mut host, shard) = host(WhenFull::RefuseWrites, 5 * GIB);
        host.tier.as_mut().expect("it has a bucket").settings.read_only = true;
        host.measure_log();
        assert_eq!((host.is_archive_full(), host.archive_bound(&host.replicas[&shard])), (false, u64::MAX));
    }

    #[test]
    fn below_half_of_the_reserve_nothing_is_proposed() {
        let (mut host, _) = host(WhenFull::RefuseWrites, 0);
        host.disk.reserve_bytes = GIB;
        for (free_bytes, may_propose) in [(GIB, true), (GIB / 2, true), (GIB / 2 - 1, false)] {
            host.disk.free_bytes = free_bytes;
            assert_eq!(host.may_propose(), may_propose, "{free_bytes} bytes are free");
        }
    }

    #[test]
    fn what_is_kept_for_copies_is_not_kept_for_the_archive() {
        let (mut host, shard) = host(WhenFull::RefuseWrites, 5 * GIB);
        assert!(host.is_archive_full());
        let copies = &mut host.replicas.get_mut(&shard).expect("it is here").copies;
        copies.begin(PeerId(9), 5, 0);
        copies.appended(1_000, || 4 * GIB);
        host.measure_log();
        assert!(!host.is_archive_full());
    }
}

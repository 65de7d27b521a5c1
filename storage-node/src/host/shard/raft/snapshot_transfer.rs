//! Copies of replicas on their way to other nodes, as the leader that sends them knows them: how much log is kept for them, and how far they are.
//!
//! ```text
//! the tablet's files    hold what was applied up to entry 700, and take minutes to arrive
//! the log               701 ──────────────► 950     kept meanwhile, also beyond its budget
//! the new replica       opens the files, takes 701 to 950 from the log, and keeps up from then on
//! ```
//!
//! Were the log cut to its budget, a copy that takes longer than the budget lasts would lack entries when it arrives, and would be sent again, for ever. So
//! the log may take a quarter of the free disk beside its budget, and so many entries as there is memory for. Where writes fill even that, the log behind the
//! copy with the longest one is given up: a second copy follows with the files that are new, and the node says which rate would suffice.

use super::RaftState;
use crate::{
    host::{
        HostEvent,
        event_log::outrun,
        shard::{ShardLoop, ShardTurn, context::LoopContext, replica::Replica, status::Usage},
    },
    limits,
};
use std::collections::BTreeMap;
use strata_base::{
    PeerId,
    planted::{Mistake, planted},
};
use strata_node_api::Copied;
use strata_raft_group::MemberProgress;

/// The copies that a leader sends. Whoever begins to lead knows of none.
#[derive(Debug, Default)]
pub(crate) struct SnapshotTransfers {
    members: BTreeMap<PeerId, Copy>,
}

/// One copy.
#[derive(Clone, Copy, Debug)]
struct Copy {
    /// The last entry that its files hold for sure.
    holds: u64,
    /// When it was begun, in monotonic milliseconds.
    begun_ms: u64,
    /// Entries appended since, and their bytes.
    log_entries: usize,
    log_bytes: u64,
    /// Bytes of its files that the receiver has, and all of them; 0 while nobody has counted.
    sent: (u64, u64),
    fate: Fate,
}

/// Whether entries are kept for a copy.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Fate {
    /// They are.
    Kept,
    /// The log was too long to be kept. So many bytes a second would have sufficed, where that is known.
    Outrun { sufficient: Option<u64> },
}

impl SnapshotTransfers {
    /// A copy is begun, of files that hold this entry at least.
    pub(super) fn begin(&mut self, peer: PeerId, holds: u64, now_ms: u64) {
        self.members.insert(peer, Copy { holds, begun_ms: now_ms, log_entries: 0, log_bytes: 0, sent: (0, 0), fate: Fate::Kept });
    }

    /// Whether no copy for this member was begun after this moment.
    pub(super) fn is_newest(&self, peer: PeerId, begun_ms: u64) -> bool {
        self.members.get(&peer).is_none_or(|copy| copy.begun_ms <= begun_ms)
    }

    /// Entries were appended, of so many bytes.
    pub(super) fn appended(&mut self, entries: usize, bytes: impl FnOnce() -> u64) {
        if !self.members.is_empty() {
            let bytes = bytes();
            self.members.values_mut().for_each(|copy| {
                copy.log_entries += entries;
                copy.log_bytes += bytes;
            });
        }
    }

    /// Of the files of a copy so many bytes are there.
    pub(super) fn sent(&mut self, peer: PeerId, done: u64, total: u64) {
        if let Some(copy) = self.members.get_mut(&peer) {
            copy.sent = (done, total);
        }
    }

    /// How far a copy is.
    pub(crate) fn copied(&self, peer: PeerId, now_ms: u64) -> Option<Copied> {
        let copy = self.members.get(&peer).filter(|copy| copy.sent.1 > 0)?;
        let (done_bytes, total_bytes) = copy.sent;
        Some(Copied { done_bytes, total_bytes, millis: now_ms.saturating_sub(copy.begun_ms) })
    }

    /// The entry behind which all are kept for copies.
    pub(super) fn keeps_after(&self) -> u64 {
        if planted(Mistake::CopyOutrun) {
            return u64::MAX;
        }
        self.kept().map(|copy| copy.holds).min().unwrap_or(u64::MAX)
    }

    /// How much log is kept for copies, in bytes.
    pub(super) fn log_bytes(&self) -> u64 {
        self.kept().map(|copy| copy.log_bytes).max().unwrap_or(0)
    }

    pub(super) fn log_entries(&self) -> usize {
        self.kept().map(|copy| copy.log_entries).max().unwrap_or(0)
    }

    fn kept(&self) -> impl Iterator<Item = &Copy> {
        self.members.values().filter(|copy| copy.fate == Fate::Kept)
    }

    /// Nothing is kept any more for what was begun here. Whose copies these are.
    fn outrun(&mut self, now_ms: u64) -> Vec<(PeerId, Option<u64>)> {
        let kept = self.members.iter_mut().filter(|(_, copy)| copy.fate == Fate::Kept);
        let outrun = kept.map(|(peer, copy)| {
            let (total, millis) = (copy.sent.1, now_ms.saturating_sub(copy.begun_ms).max(1));
            let sufficient = Some(total.saturating_mul(1_000) / millis).filter(|rate| *rate > 0);
            copy.fate = Fate::Outrun { sufficient };
            (*peer, sufficient)
        });
        outrun.collect()
    }

    /// Copies that the receiver does not need any more are forgotten: it keeps up, or it is gone, and gets other files when it comes back.
    fn retain(&mut self, progress: &[MemberProgress], is_needed: impl Fn(PeerId) -> bool) {
        self.members.retain(|peer, copy| {
            let member = progress.iter().find(|member| member.peer == *peer);
            member.is_some_and(|member| member.in_snapshot || (is_needed(*peer) || member.matched < copy.holds))
        });
    }
}

impl<T> ShardLoop<T> {
    /// The copies that were outrun and have not arrived since, each in a sentence with its remedy.
    pub(crate) fn outrun_copies(&self) -> impl Iterator<Item = String> {
        let copies =
            self.replicas.values().flat_map(|replica| replica.raft.copies.members.iter().map(|(peer, copy)| (replica.shard, peer, copy)));
        copies.filter_map(|(shard, peer, copy)| match copy.fate {
            Fate::Kept => None,
            Fate::Outrun { sufficient } => Some(outrun(shard, *peer, sufficient)),
        })
    }
}

impl<T> ShardTurn<'_, T> {
    /// Gives copies up while the log that is kept for them takes more of the disk than it may. How much is kept then, in bytes.
    pub(super) fn bound_copies(&mut self) -> u64 {
        let is_known = self.cx.node.disk.total_bytes > 0;
        let room = if is_known { self.cx.node.disk.free_bytes / limits::COPY_LOG_DISK_SHARE } else { u64::MAX };
        loop {
            let Usage { copy_log_bytes: kept, copy_log_entries: entries, longest_copy_log_bytes, .. } =
                self.usage().plus(self.cx.shared.others);
            let longest =
                self.replicas.values_mut().max_by_key(|replica| (replica.raft.copies.log_bytes(), replica.raft.copies.log_entries()));
            let is_long = kept > room || entries > super::memory::copy_entries_max(&self.cx.env.settings);
            // The longest may be that of another loop, which then gives it up.
            let is_longest = |copies: &SnapshotTransfers| copies.log_entries() > 0 && copies.log_bytes() == longest_copy_log_bytes;
            let Some(replica) = longest.filter(|replica| is_long && is_longest(&replica.raft.copies)) else { return kept };
            let shard = replica.shard;
            let outrun = replica.raft.copies.outrun(self.cx.env.now.monotonic_ms);
            for (peer, sufficient) in outrun {
                self.cx.env.note(HostEvent::CopyOutrun { shard, peer, sufficient });
            }
        }
    }
}

impl<T> LoopContext<'_, T> {
    /// By the tick: forgets the copies of a replica that are of no use any more.
    pub(crate) fn watch_copies(&self, replica: &mut Replica<T>) {
        if replica.raft.copies.members.is_empty() {
            return;
        }
        let Replica { raft: RaftState { copies, lags, .. }, descriptor, group, .. } = replica;
        let mut progress = group.progress();
        let is_heard = |peer| descriptor.as_ref().and_then(|known| known.store_of(peer)).is_some_and(|store| self.node.is_heard(store));
        progress.retain(|member| member.in_snapshot || is_heard(member.peer));
        copies.retain(&progress, |peer| lags.behind(self.env.tick, peer).is_some());
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::host::testing::host_with_voters;

    const COPY: PeerId = PeerId(9);

    fn member(matched: u64, in_snapshot: bool) -> MemberProgress {
        MemberProgress { peer: COPY, matched, in_snapshot, is_active: true }
    }

    #[test]
    fn entries_are_kept_until_the_copy_has_arrived_and_keeps_up() {
        let mut copies = SnapshotTransfers::default();
        assert_eq!(copies.keeps_after(), u64::MAX);
        copies.begin(COPY, 700, 0);
        for (progress, keeps_up) in [(member(0, true), true), (member(0, false), true), (member(700, false), false)] {
            copies.retain(&[progress], |_| !keeps_up);
            assert_eq!(copies.keeps_after(), 700, "{progress:?}");
        }
        copies.retain(&[member(950, false)], |_| false);
        assert_eq!(copies.keeps_after(), u64::MAX, "it keeps up");
    }

    #[test]
    fn a_copy_whose_log_fills_the_disk_is_given_up_with_a_rate_that_would_do() {
        let mut host = host_with_voters(1);
        (host.state_mut().disk.total_bytes, host.state_mut().disk.free_bytes, host.env().now.monotonic_ms) = (100 << 30, 40 << 30, 100_000);
        let replica = host.first_loop_mut().replicas.values_mut().next().expect("it is there");
        replica.raft.copies.begin(COPY, 700, 0);
        replica.raft.copies.sent(COPY, 1 << 30, 50 << 30);
        replica.raft.copies.appended(1_000, || 10 << 30);
        assert_eq!(host.shards().bound_copies(), 10 << 30, "a quarter of what is free");
        host.state_mut().disk.free_bytes -= 1 << 20;
        assert_eq!(host.shards().bound_copies(), 0);
        let problems: Vec<String> = host.first_loop().outrun_copies().collect();
        assert!(matches!(&problems[..], [problem] if problem.contains("spec.balance.rate to at least 513Mi")), "{problems:?}");
        let replica = host.first_loop_mut().replicas.values_mut().next().expect("it is there");
        replica.raft.copies.begin(COPY, 900, 100_000);
        assert_eq!((replica.raft.copies.keeps_after(), host.first_loop().outrun_copies().count()), (900, 0), "the next one is another one");
        let replica = host.first_loop_mut().replicas.values_mut().next().expect("it is there");
        assert!(
            !replica.raft.copies.is_newest(COPY, 0) && replica.raft.copies.is_newest(COPY, 100_000),
            "the end of the first says nothing of it"
        );
        replica.raft.copies.appended(limits::COPY_LOG_ENTRIES_MAX + 1, || 1);
        assert_eq!(
            (host.shards().bound_copies(), host.first_loop().outrun_copies().count()),
            (0, 1),
            "entries take memory, however small they are"
        );
    }
}

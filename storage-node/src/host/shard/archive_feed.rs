//! Between replicas and the archiver: committed entries go one way, and archived positions come back.
//!
//! - No replica waits for the bucket. What it has to tell is queued, in order.
//! - A leader promises that it has given all writes up to an HLC only after a quorum has confirmed that it still led at that HLC. Neither a clock
//!   nor recent messages would tell a leader that slept.

use super::{
    ShardTurn,
    context::LoopContext,
    replica::Replica,
    status::first_checkpoint::is_archived_at_all,
    write::maintenance::{Kept, Maintenance},
};
use crate::{
    host::{PeerMessage, mail::message::Feed},
    limits,
};
use bytes::Bytes;
use strata_archive::{Entry, format::log_object::LogPlace, write::log::Position};
use strata_base::{
    ArchiveEpoch, Hlc, ShardId,
    planted::{Mistake, planted},
};
use strata_raft_group::{Committed, Payload};

/// A promise to the archive that waits for its confirmation.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Closing {
    /// The proof of leadership that confirms it.
    pub(super) proof: u64,
    /// What is promised: every command up to here was given.
    pub(super) hlc: Hlc,
    /// The last entry proposed before, which must be applied first.
    pub(super) after: u64,
    /// When it is given up.
    pub(super) until_tick: u64,
    pub(super) is_confirmed: bool,
    /// What was known of the archive's end when the proof was asked for.
    ends_version: u64,
}

/// How far a replica's shard is archived.
#[derive(Default)]
pub(super) struct ArchiveProgress {
    /// Up to where the shard is known to be archived.
    archived: Position,
    /// The log object by which it got there. The next leader looks for it in its own bucket.
    pub(super) anchor: Option<LogPlace>,
    /// Up to where the log need not be kept for the archive, by policy.
    released: u64,
    closing: Option<Closing>,
    /// The step that the archiver has asked for, with its attempt.
    step: Option<(u64, WalkStep)>,
    /// The last promise that was confirmed in this term.
    closed: Hlc,
}

enum WalkStep {
    Waiting(Maintenance),
    /// Its entry, if it has one, is at or before `index`.
    Proposed {
        kept: Kept,
        index: u64,
    },
}

impl ArchiveProgress {
    pub(super) fn at(archived: Position) -> ArchiveProgress {
        ArchiveProgress { archived, ..ArchiveProgress::default() }
    }

    /// The archived index (8 bytes), its anchor (24) if it has one, and the epoch (4) unless it is the first.
    pub(super) fn anchor_record(&self, epoch: ArchiveEpoch) -> Option<Bytes> {
        let (anchor, epoch) = (self.anchor.map(LogPlace::to_bytes), (!epoch.is_first()).then_some(epoch.0.to_be_bytes()));
        let rest: Vec<u8> = anchor.into_iter().flatten().chain(epoch.into_iter().flatten()).collect();
        (!rest.is_empty()).then(|| self.archived.index.to_be_bytes().into_iter().chain(rest).collect())
    }

    /// Forgets a position in another archive than that of `epoch`. Ignores the anchor of an earlier position: older builds move the position,
    /// and leave this record.
    pub(super) fn load_anchor(&mut self, record: &[u8], epoch: ArchiveEpoch) {
        let (record, stored) = record.split_at(record.len() / 8 * 8);
        if <[u8; 4]>::try_from(stored).map_or(0, u32::from_be_bytes) != epoch.0 {
            *self = ArchiveProgress::default();
            return;
        }
        let current = record.split_first_chunk::<8>().filter(|(index, _)| u64::from_be_bytes(**index) >= self.archived.index);
        self.anchor = current.and_then(|(_, anchor)| LogPlace::from_bytes(Bytes::copy_from_slice(anchor)));
    }

    /// Forgets what holds only within one term as the leader.
    pub(super) fn lose_lead(&mut self) {
        (self.closing, self.closed, self.step) = (None, Hlc::ZERO, None);
    }

    /// The promise that waits for this round of read indexes.
    pub(super) fn awaiting(&mut self, proof: u64) -> Option<&mut Closing> {
        self.closing.as_mut().filter(|closing| closing.proof == proof && !closing.is_confirmed)
    }

    /// The archive needs the log behind this index.
    pub(super) fn needed_after(&self) -> u64 {
        self.archived.index.max(self.released)
    }

    /// The archive has given up the log up to an index, by policy.
    pub(super) fn release(&mut self, index: u64) {
        self.released = self.released.max(index);
    }

    pub(super) fn begin_step(&mut self, attempt: u64, step: Maintenance) {
        self.step = Some((attempt, WalkStep::Waiting(step)));
    }

    pub(super) fn archived(&self) -> Position {
        self.archived
    }

    pub(super) fn closed(&self) -> Hlc {
        self.closed
    }
}

/// Takes the archiver's step as far as it goes now, and tells when it is applied.
pub(super) fn advance_step<T>(replica: &mut Replica<T>, cx: &mut LoopContext<'_, T>) {
    let Some((attempt, mut step)) = replica.archive.step.take() else { return };
    if let WalkStep::Waiting(maintenance) = &step
        && let Some(kept) = replica.run_maintenance(cx, maintenance)
    {
        step = WalkStep::Proposed { kept, index: replica.writes.last_proposed() };
        cx.touch(replica.shard);
    }
    match step {
        WalkStep::Proposed { kept, index } if index <= replica.applied.index => {
            cx.feed(Feed::Stepped { shard: replica.shard, attempt, kept })
        }
        step => replica.archive.step = Some((attempt, step)),
    }
}

impl<T> ShardTurn<'_, T> {
    /// Forgets all positions once the archiver has abandoned their archive. It runs after the mail, which may hold tasks of that archive.
    pub(super) fn follow_archive_epoch(&mut self) {
        if self.cx.archive.memory.epoch > self.cx.shared.archive_epoch {
            self.cx.shared.archive_epoch = self.cx.archive.memory.epoch;
            if !planted(Mistake::AbandonedPositionsKept) {
                self.replicas.values_mut().for_each(|replica| replica.archive = ArchiveProgress::default());
            }
            self.cx.env.post.announce_state();
        }
    }

    /// The shard is archived this far: its log may be cut, and the other members shall know.
    pub(crate) fn note_archived(&mut self, shard: ShardId, position: Position, anchor: Option<LogPlace>) {
        let Some(replica) = self.replicas.get_mut(&shard).filter(|replica| replica.archive.archived.index <= position.index) else {
            return;
        };
        if !is_archived_at_all(replica.archive.archived) && position.index != replica.archive.archived.index {
            replica.raft.outdate_record();
        }
        let anchor = anchor.or(replica.archive.anchor);
        (replica.archive.archived, replica.archive.anchor) = (position, anchor);
        let own = self.cx.node.identity.store;
        let members = replica.descriptor.iter().flat_map(|descriptor| &descriptor.stores).map(|(_, store)| *store);
        let others: Vec<_> = members.filter(|store| *store != own).collect();
        for store in others {
            let message = PeerMessage::Archived { shard, index: position.index, hlc: position.hlc, anchor };
            self.cx.env.queue_message(store, message.of_archive(self.cx.shared.archive_epoch));
        }
    }

    /// Repeats to the other members how far the led shards are archived: what was said once may be lost.
    pub(crate) fn repeat_archived(&mut self) {
        let led = self.replicas.values().filter(|replica| replica.is_serving() && replica.archive.archived.index > 0);
        let known: Vec<(ShardId, Position)> = led.map(|replica| (replica.shard, replica.archive.archived)).collect();
        known.into_iter().for_each(|(shard, position)| self.note_archived(shard, position, None));
    }

    /// The leader says how far its shard is archived.
    pub(crate) fn on_archived(&mut self, shard: ShardId, position: Position, anchor: Option<LogPlace>) {
        let Some(replica) = self.replicas.get_mut(&shard).filter(|replica| replica.archive.archived.index < position.index) else { return };
        // A log that a snapshot began: while its record says less than where it begins, a leader that starts from there finds a gap that is none. The
        // next batch writes it anew.
        if replica.archive.archived.index < replica.group.truncated().0 || !is_archived_at_all(replica.archive.archived) {
            replica.raft.outdate_record();
        }
        (replica.archive.archived, replica.archive.anchor) = (position, anchor);
        if replica.is_serving() {
            self.cx.feed(Feed::Hint { shard, archived: position, anchor });
        }
    }

    /// Gives the archive the promises that were confirmed, and asks for the next ones. What is promised is a time, and no later write is before it.
    pub(super) fn close_lanes(&mut self) {
        // An offloaded write will have an earlier HLC than now.
        for replica in self.replicas.values_mut().filter(|replica| replica.is_serving() && !replica.writes.has_offloaded()) {
            match replica.archive.closing {
                Some(Closing { is_confirmed: true, after, hlc, ends_version, .. }) if after <= replica.applied.index => {
                    (replica.archive.closing, replica.archive.closed) = (None, replica.archive.closed.max(hlc));
                    let (term, pending_bytes) = (replica.applied.term, replica.writes.pending_bytes() as u64);
                    self.cx.feed(Feed::Closed { shard: replica.shard, term, hlc, pending_bytes, ends_version });
                }
                Some(closing) if self.cx.env.tick < closing.until_tick => {}
                _ => self.cx.begin_closing(replica),
            }
        }
    }
}

impl<T> LoopContext<'_, T> {
    /// What the archive shall know of entries that a leader applied.
    pub(super) fn tell_committed(&mut self, replica: &Replica<T>, entries: Vec<Entry>) {
        if replica.is_serving() && !entries.is_empty() {
            self.feed(Feed::Committed { shard: replica.shard, entries });
        }
    }

    /// Asks the shard's quorum whether this node still leads it. If it does, whatever has an HLC up to now was evaluated here, before now.
    fn begin_closing(&mut self, replica: &mut Replica<T>) {
        let (until_tick, now_ms, ends_version) = (self.env.tick + limits::CLOSE_TICKS, self.env.now_ms, self.archive.ends_version);
        if let Ok(proof) = self.begin_read_index(replica) {
            let hlc = replica.writes.raise_hlc(Hlc::from_millis(now_ms));
            let after = replica.writes.last_proposed();
            let is_confirmed = planted(Mistake::PromiseWithoutProof);
            replica.archive.closing = Some(Closing { proof, hlc, after, until_tick, is_confirmed, ends_version });
        }
        self.touch(replica.shard);
    }
}

/// A committed entry as the archive sees it; `hlc` is that of the entry before.
pub(crate) fn archived_entry(committed: &Committed, hlc: Hlc) -> Entry {
    let payload = match &committed.payload {
        Payload::Normal(bytes) => bytes.clone(),
        Payload::Empty | Payload::Change { .. } => Bytes::new(),
    };
    Entry { index: committed.index, term: committed.term, hlc, payload }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{descriptor::ReplicaRecord, host::testing::host_over};
    use strata_archive::format::layout::LifeId;
    use strata_base::{IncarnationId, PeerId};
    use strata_engine::log::LogState;

    #[test]
    fn the_stored_anchor_keeps_its_format() {
        const RECORD: &[u8] = b"\0\0\0\0\0\0\0\x28\0\0\0\0\0\0\0\x02\0\0\0\0\0\0\0\x09\0\0\0\0\0\0\0\x03";
        let mut progress = ArchiveProgress::at(Position { index: 40, hlc: Hlc::ZERO });
        progress.load_anchor(RECORD, ArchiveEpoch(0));
        assert_eq!(progress.anchor, Some(LogPlace { incarnation: IncarnationId(2), life: LifeId(9), seq: 3 }));
        assert_eq!((LogState::Anchor as u8, progress.anchor_record(ArchiveEpoch(0)).as_deref()), (6, Some(RECORD)));
    }

    #[test]
    fn a_stored_position_counts_only_in_its_own_archive() {
        let position = Position { index: 40, hlc: Hlc::ZERO };
        assert_eq!(ArchiveProgress::at(position).anchor_record(ArchiveEpoch(7)).as_deref(), Some(&b"\0\0\0\0\0\0\0\x28\0\0\0\x07"[..]));
        for anchor in [None, Some(LogPlace { incarnation: IncarnationId(2), life: LifeId(9), seq: 3 })] {
            for (stored, expected) in [(0, (0, None)), (6, (0, None)), (7, (40, anchor))] {
                let record = ArchiveProgress { anchor, ..ArchiveProgress::at(position) }.anchor_record(ArchiveEpoch(stored));
                let mut progress = ArchiveProgress::at(position);
                progress.load_anchor(&record.unwrap_or_default(), ArchiveEpoch(7));
                assert_eq!((progress.archived.index, progress.anchor), expected);
            }
        }
    }

    #[test]
    fn a_follower_keeps_the_anchor_of_its_archived_position_across_a_restart() {
        let (truncated_index, truncated_term, archived_index, archived_hlc) = Default::default();
        let here = ReplicaRecord::Here { peer: PeerId(1), generation: 0, truncated_index, truncated_term, archived_index, archived_hlc };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        let anchor = Some(LogPlace { incarnation: IncarnationId(2), life: LifeId(9), seq: 3 });
        host.shards().on_archived(shard, Position { index: 40, hlc: Hlc::ZERO }, anchor);
        let (restarted, _) = host_over(host.first_loop().replicas[&shard].records(ArchiveEpoch(0)));
        assert_eq!(restarted.first_loop().replicas[&shard].archive.anchor, anchor);

        // A leader of an older build moves the position.
        let stale = host.first_loop().replicas[&shard].archive.anchor_record(ArchiveEpoch(0)).expect("it has an anchor");
        host.shards().on_archived(shard, Position { index: 41, hlc: Hlc::ZERO }, None);
        assert_eq!(host.first_loop().replicas[&shard].archive.anchor, None);
        let record = host.first_loop().replicas[&shard].record().encode();
        let (restarted, _) = host_over(vec![(LogState::Replica, record), (LogState::Anchor, stale)]);
        assert_eq!(restarted.first_loop().replicas[&shard].archive.anchor, None);
    }
}

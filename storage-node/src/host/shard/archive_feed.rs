//! Between replicas and the archiver: committed entries go one way, and archived positions come back.
//!
//! - No replica waits for the bucket. What it has to tell is queued, in order.
//! - A leader promises that it has given all writes up to an HLC only after a quorum has confirmed that it still led at that HLC. Neither a clock
//!   nor recent messages would tell a leader that slept.

use super::{ShardLoop, ShardTurn, context::LoopContext, replica::Replica};
use crate::{host::PeerMessage, limits};
use strata_base::{
    Hlc, ShardId,
    planted::{Mistake, planted},
};
use strata_engine::tier::{
    Call, Entry,
    archive::{ArchiveEvent, Position},
};
use strata_kv::record::Stub;
use strata_raft_group::{Committed, Payload};

/// What replicas tell the archiver, in order.
pub(crate) enum Feed {
    /// News for the log archive.
    Log(ArchiveEvent),
    /// The replica leads no more.
    Follow(ShardId),
    /// An ordered replica exists now.
    Created(ShardId),
    /// A command needs a cold value.
    FetchFrame { shard: ShardId, stub: Stub, call: Call },
}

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

impl<T> ShardLoop<T> {
    /// The archive has given up the log up to an index, by policy.
    pub(crate) fn release_log(&mut self, shard: ShardId, index: u64) {
        if let Some(replica) = self.replicas.get_mut(&shard) {
            replica.released = replica.released.max(index);
        }
    }

    /// The log of a led shard holds what this version of the archive's end names.
    pub(crate) fn note_compared(&mut self, shard: ShardId, version: u64) {
        if let Some(replica) = self.replicas.get_mut(&shard) {
            replica.compared_ends = version;
        }
    }
}

impl<T> ShardTurn<'_, T> {
    /// The shard is archived this far: its log may be cut, and the other members shall know.
    pub(crate) fn note_archived(&mut self, shard: ShardId, position: Position) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        replica.is_recorded &= replica.status().is_archived_at_all() || position.index == replica.archived.index;
        replica.archived = position;
        let own = self.cx.node.identity.store;
        let members = replica.descriptor.iter().flat_map(|descriptor| &descriptor.stores).map(|(_, store)| *store);
        let others: Vec<_> = members.filter(|store| *store != own).collect();
        for store in others {
            self.cx.env.queue_message(store, PeerMessage::Archived { shard, index: position.index, hlc: position.hlc });
        }
    }

    /// Repeats to the other members how far the led shards are archived: what was said once may be lost.
    pub(crate) fn repeat_archived(&mut self) {
        let led = self.replicas.values().filter(|replica| replica.is_serving() && replica.archived.index > 0);
        let known: Vec<(ShardId, Position)> = led.map(|replica| (replica.shard, replica.archived)).collect();
        known.into_iter().for_each(|(shard, position)| self.note_archived(shard, position));
    }

    /// The leader says how far its shard is archived.
    pub(crate) fn on_archived(&mut self, shard: ShardId, position: Position) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if position.index > replica.archived.index {
            // A log that a snapshot began: while its record says less than where it begins, a leader that starts from there finds a gap that is none. The
            // next batch writes it anew.
            replica.is_recorded &= replica.archived.index >= replica.group.truncated().0 && replica.status().is_archived_at_all();
            replica.archived = position;
        }
        self.cx.shared.feed.push(Feed::Log(ArchiveEvent::Hint { shard, fork_epoch: 0, archived: position }));
    }

    /// Returns a promise that was confirmed, with the version of the archive's end that was known when it began. Without one, asks for the next.
    pub(crate) fn take_promise(&mut self, shard: ShardId, ends_version: u64) -> Option<(ArchiveEvent, u64)> {
        // An offloaded write will have an earlier HLC than now.
        let replica = self.replicas.get_mut(&shard).filter(|replica| replica.aside.is_none())?;
        match replica.closing {
            Some(closing) if closing.is_confirmed && closing.after <= replica.applied.index => {
                (replica.closing, replica.closed) = (None, replica.closed.max(closing.hlc));
                let pending_bytes = replica.overlay.bytes() as u64;
                return Some((ArchiveEvent::Closed { shard, hlc: closing.hlc, pending_bytes }, closing.ends_version));
            }
            Some(closing) if self.cx.env.tick < closing.until_tick => {}
            _ => self.cx.begin_closing(replica, ends_version),
        }
        None
    }
}

impl<T> LoopContext<'_, T> {
    /// What the archive shall know of entries that a leader applied.
    pub(super) fn tell_committed(&mut self, replica: &Replica<T>, entries: Vec<Entry>) {
        if replica.is_serving() && !entries.is_empty() {
            self.shared.feed.push(Feed::Log(ArchiveEvent::Committed { shard: replica.shard, entries }));
        }
    }

    /// Asks the shard's quorum whether this node still leads it. If it does, whatever has an HLC up to now was evaluated here, before now.
    fn begin_closing(&mut self, replica: &mut Replica<T>, ends_version: u64) {
        let (until_tick, now_ms) = (self.env.tick + limits::CLOSE_TICKS, self.node.now_ms);
        if let Ok(proof) = self.begin_proof(replica) {
            replica.hlc = replica.hlc.max(Hlc::from_millis(now_ms));
            let after = replica.last_place.map_or(0, |place| place.index);
            let is_confirmed = planted(Mistake::PromiseWithoutProof);
            replica.closing = Some(Closing { proof, hlc: replica.hlc, after, until_tick, is_confirmed, ends_version });
        }
        self.touch(replica.shard);
    }
}

/// A committed entry as the archive sees it; `hlc` is that of the entry before.
pub(crate) fn archived_entry(committed: &Committed, hlc: Hlc) -> Entry {
    let payload = match &committed.payload {
        Payload::Normal(bytes) => bytes.clone(),
        Payload::Empty | Payload::Change { .. } => bytes::Bytes::new(),
    };
    Entry { index: committed.index, term: committed.term, hlc, payload }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{descriptor::ReplicaRecord, host::testing::host_over};
    use strata_base::PeerId;
    use strata_engine::log::LogState;

    #[test]
    fn a_log_that_a_snapshot_began_writes_down_how_far_it_is_archived() {
        let here = ReplicaRecord::Here {
            peer: PeerId(1),
            generation: 0,
            truncated_index: 100,
            truncated_term: 1,
            archived_index: 0,
            archived_hlc: Hlc::ZERO,
        };
        let (mut host, shard) = host_over(vec![(LogState::Replica, here.encode())]);
        for (archived, is_written_anew) in [(50, true), (150, true), (200, false)] {
            host.shards.replicas.get_mut(&shard).expect("it is here").is_recorded = true;
            host.shards().on_archived(shard, Position { index: archived, hlc: Hlc::from_millis(1) });
            assert_eq!(host.shards.replicas[&shard].is_recorded, !is_written_anew, "archived up to {archived}, and it begins behind 100");
        }
    }
}

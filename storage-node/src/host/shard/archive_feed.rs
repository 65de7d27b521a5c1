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

/// How far a replica's shard is archived.
#[derive(Default)]
pub(super) struct ArchiveProgress {
    /// Up to where the shard is known to be archived.
    archived: Position,
    /// Up to where the log need not be kept for the archive, by policy.
    released: u64,
    closing: Option<Closing>,
    /// With which version of the archive's end its log was compared while it leads; 0: with none.
    compared_ends: u64,
    /// The last promise that was confirmed in this term.
    closed: Hlc,
}

impl ArchiveProgress {
    pub(super) fn at(archived: Position) -> ArchiveProgress {
        ArchiveProgress { archived, ..ArchiveProgress::default() }
    }

    /// Forgets what holds only within one term as the leader.
    pub(super) fn lose_lead(&mut self) {
        (self.closing, self.closed, self.compared_ends) = (None, Hlc::ZERO, 0);
    }

    /// The promise that waits for this round of read indexes.
    pub(super) fn awaiting(&mut self, proof: u64) -> Option<&mut Closing> {
        self.closing.as_mut().filter(|closing| closing.proof == proof && !closing.is_confirmed)
    }

    /// The archive needs the log behind this index.
    pub(super) fn needed_after(&self) -> u64 {
        self.archived.index.max(self.released)
    }

    pub(super) fn archived(&self) -> Position {
        self.archived
    }

    pub(super) fn closed(&self) -> Hlc {
        self.closed
    }

    pub(super) fn compared_ends(&self) -> u64 {
        self.compared_ends
    }
}

impl<T> ShardLoop<T> {
    /// The archive has given up the log up to an index, by policy.
    pub(crate) fn release_log(&mut self, shard: ShardId, index: u64) {
        if let Some(replica) = self.replicas.get_mut(&shard) {
            replica.archive.released = replica.archive.released.max(index);
        }
    }

    /// The log of a led shard holds what this version of the archive's end names.
    pub(crate) fn note_compared(&mut self, shard: ShardId, version: u64) {
        if let Some(replica) = self.replicas.get_mut(&shard) {
            replica.archive.compared_ends = version;
        }
    }
}

impl<T> ShardTurn<'_, T> {
    /// The shard is archived this far: its log may be cut, and the other members shall know.
    pub(crate) fn note_archived(&mut self, shard: ShardId, position: Position) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if !replica.status().is_archived_at_all() && position.index != replica.archive.archived.index {
            replica.raft.outdate_record();
        }
        replica.archive.archived = position;
        let own = self.cx.node.identity.store;
        let members = replica.descriptor.iter().flat_map(|descriptor| &descriptor.stores).map(|(_, store)| *store);
        let others: Vec<_> = members.filter(|store| *store != own).collect();
        for store in others {
            self.cx.env.queue_message(store, PeerMessage::Archived { shard, index: position.index, hlc: position.hlc });
        }
    }

    /// Repeats to the other members how far the led shards are archived: what was said once may be lost.
    pub(crate) fn repeat_archived(&mut self) {
        let led = self.replicas.values().filter(|replica| replica.is_serving() && replica.archive.archived.index > 0);
        let known: Vec<(ShardId, Position)> = led.map(|replica| (replica.shard, replica.archive.archived)).collect();
        known.into_iter().for_each(|(shard, position)| self.note_archived(shard, position));
    }

    /// The leader says how far its shard is archived.
    pub(crate) fn on_archived(&mut self, shard: ShardId, position: Position) {
        let Some(replica) = self.replicas.get_mut(&shard) else { return };
        if position.index > replica.archive.archived.index {
            // A log that a snapshot began: while its record says less than where it begins, a leader that starts from there finds a gap that is none. The
            // next batch writes it anew.
            if replica.archive.archived.index < replica.group.truncated().0 || !replica.status().is_archived_at_all() {
                replica.raft.outdate_record();
            }
            replica.archive.archived = position;
        }
        self.cx.shared.feed.push(Feed::Log(ArchiveEvent::Hint { shard, fork_epoch: 0, archived: position }));
    }

    /// Returns a promise that was confirmed, with the version of the archive's end that was known when it began. Without one, asks for the next.
    pub(crate) fn take_promise(&mut self, shard: ShardId, ends_version: u64) -> Option<(ArchiveEvent, u64)> {
        // An offloaded write will have an earlier HLC than now.
        let replica = self.replicas.get_mut(&shard).filter(|replica| !replica.writes.has_offloaded())?;
        match replica.archive.closing {
            Some(closing) if closing.is_confirmed && closing.after <= replica.applied.index => {
                (replica.archive.closing, replica.archive.closed) = (None, replica.archive.closed.max(closing.hlc));
                let pending_bytes = replica.writes.pending_bytes() as u64;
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
        Payload::Empty | Payload::Change { .. } => bytes::Bytes::new(),
    };
    Entry { index: committed.index, term: committed.term, hlc, payload }
}

//! A client's command on its way to a shard, and its outcome.

use super::shard::Grant;
use crate::{limits, pipeline::retry::Tag};
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};
use strata_base::{
    ShardId, SlotRange, StoreId,
    planted::{Mistake, planted},
};
use strata_kv::{Reply, command::Call};

/// A command for a shard that this node is believed to lead. `token` is whatever names the waiting client.
#[derive(Debug)]
pub struct Command<T> {
    /// The shard of its keys.
    pub shard: ShardId,
    /// The slots by which it was routed. A shard with others refuses it, so no key reaches the wrong half of a split, and a pipeline is refused as
    /// a whole. None from a build before splits.
    pub slots: Option<SlotRange>,
    /// The call. Its connection keeps it too, for a retry and for statistics.
    pub call: Arc<Call>,
    /// Lets the shard tell a retry from a new command. A command with a tag goes through the queue.
    pub tag: Option<Tag>,
    /// Whether it may be read beside the queue: the connection has no unanswered earlier command on this shard.
    pub is_beside_queue: bool,
    /// The right to read it from the disk, where a lease found that memory, or a short look into it, does not suffice.
    pub grant: Option<Box<Grant>>,
    /// What its reply may take.
    pub room: ReplyRoom,
    /// Comes back with the outcome.
    pub token: T,
}

/// What the replies to commands that a connection has begun together take until they are sent. Once they take too much the rest of these commands
/// is refused without effect: a reply is large before anybody knows, and a client need not take it.
#[derive(Clone, Debug, Default)]
pub struct ReplyRoom {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    taken: AtomicUsize,
    is_halted: AtomicBool,
}

impl ReplyRoom {
    /// Whether there is no room for another reply. It stays so: what comes later in a pipeline is refused, too.
    pub fn is_spent(&self) -> bool {
        self.shared.taken.load(Relaxed) > limits::REPLY_BUFFER_BYTES_MAX
    }

    /// A reply takes its part.
    pub fn take(&self, reply: &Reply) {
        self.shared.taken.fetch_add(reply.size(), Relaxed);
    }

    /// A reply is discarded. A room that is spent stays so.
    pub fn give_back(&self, reply: &Reply) {
        let less = |taken: usize| (taken <= limits::REPLY_BUFFER_BYTES_MAX).then(|| taken.saturating_sub(reply.size()));
        let _ = self.shared.taken.fetch_update(Relaxed, Relaxed, less);
    }

    /// One of the commands must wait for the bucket, or their client went away: the rest is refused without effect.
    pub fn halt(&self) {
        self.shared.is_halted.store(true, Relaxed);
    }

    /// Why a command of the queue is not to be done now.
    pub(super) fn refusal(&self) -> Option<NotDone> {
        let why_halted = self.shared.is_halted.load(Relaxed).then_some(NotDone::Frozen);
        if self.is_spent() { Some(NotDone::Busy) } else { why_halted }
    }
}

/// What became of a command.
#[derive(Clone, Debug, PartialEq)]
pub enum Outcome {
    /// It was done, or refused for the client's mistake.
    Reply(Reply),
    /// It certainly had no effect, and may be sent to whoever leads.
    NotDone(NotDone),
    /// It may have been applied; the text says why nobody knows.
    Unknown(&'static str),
}

/// Why a command had no effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NotDone {
    /// This node does not lead the shard; perhaps the named one does.
    NotLeader(Option<StoreId>),
    /// A queue is full.
    Busy,
    /// It waited until its deadline.
    Deadline,
    /// The replica stopped.
    Stopped,
    /// It needs a value from the bucket, which is on its way; or it was sent behind such a command.
    Frozen,
    /// It needs a file that an attach-first restore has not fetched yet.
    Loading,
    /// A later write of its pipeline was executed, so no attempt of this one ever will be.
    Overtaken,
    /// The shard's marks do not cover the time of its tag. That says nothing of other attempts.
    Untracked,
    /// Its table acknowledges from two zones, and no replica in another zone keeps up.
    OneZone,
}

/// Whether a shard with the slots `own` may evaluate a command with these [`Command::slots`].
pub(super) fn is_routed_to(routed: Option<SlotRange>, own: SlotRange) -> bool {
    routed.is_none_or(|routed| routed == own) || planted(Mistake::SlotsUnchecked)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn replies_beyond_the_room_spend_it_for_all_that_share_it() {
        let room = ReplyRoom::default();
        let reply = Reply::Array(vec![Reply::bulk(vec![0; limits::REPLY_BUFFER_BYTES_MAX / 2]); 2]);
        room.take(&Reply::OK);
        assert!(!room.is_spent(), "a small reply leaves room");
        room.clone().take(&reply);
        assert!(room.is_spent(), "it is shared by all that was begun with it");
        room.take(&Reply::Null);
        assert!(room.is_spent() && !ReplyRoom::default().is_spent(), "and nobody else");
    }

    #[test]
    fn a_discarded_reply_frees_its_part_unless_the_room_is_spent() {
        let (room, reply) = (ReplyRoom::default(), Reply::bulk(vec![0; limits::REPLY_BUFFER_BYTES_MAX / 3 * 2]));
        room.take(&reply);
        room.give_back(&reply);
        room.take(&reply);
        assert!(!room.is_spent());
        room.take(&reply);
        room.give_back(&reply);
        assert!(room.is_spent());
    }
}

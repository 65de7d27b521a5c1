//! A client's command on its way to a shard, and its outcome.

mod load;
mod meter;
mod room;
mod time_slice;
mod write_memory;

use super::shard::Grant;
use crate::pipeline::retry::Tag;
pub use load::MovingAverages;
pub(crate) use load::{LoadCounter, Thread};
pub(crate) use meter::{Meter, Metering};
pub use room::ReplyRoom;
use std::sync::Arc;
use strata_base::{
    ShardId, SlotRange, StoreId,
    planted::{Mistake, planted},
};
use strata_kv::{Reply, command::Call, connection::cross_shard};
pub(crate) use time_slice::TimeSlice;
pub(crate) use write_memory::{WriteMemory, WritePool};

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

impl Outcome {
    /// What it says to a coordinator, as the outcome of a step.
    pub fn of_step(self) -> cross_shard::Outcome {
        match self {
            Outcome::Reply(reply) => cross_shard::Outcome::of(reply),
            Outcome::NotDone(_) => cross_shard::Outcome::NotDone,
            Outcome::Unknown(_) => cross_shard::Outcome::Unknown,
        }
    }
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
    /// A transaction across shards has held one of its keys for too long.
    Held,
    /// Its script needs keys of other slots, so it must run as a transaction across shards.
    OtherSlots,
    /// There was no memory for it, or for a command that was begun with it.
    Memory {
        /// What the reply needs at least; 0 if the leader had no room for the request.
        needed_bytes: usize,
    },
}

/// Whether a shard with the slots `own` may evaluate a command with these [`Command::slots`].
pub(super) fn is_routed_to(routed: Option<SlotRange>, own: SlotRange) -> bool {
    routed.is_none_or(|routed| routed == own) || planted(Mistake::SlotsUnchecked)
}

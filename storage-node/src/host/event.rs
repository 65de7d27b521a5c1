//! What a host is told, and what it asks for.

use super::{
    archive::checkpoint::KeeperAnswer,
    event_log::HostEvent,
    files::{FilesDone, FilesWork},
    shard::{
        open_tablet::{Made, Making},
        read::{
            disk::{ColdRead, ColdReturn, Grant},
            read_index::LeadTerm,
        },
        write::prefetch::{PrefetchJob, Prefetched},
    },
};
use crate::{
    limits,
    routes::{Route, RouteTable},
};
use bytes::Bytes;
use std::sync::{
    Arc,
    atomic::{AtomicBool, AtomicUsize, Ordering::Relaxed},
};
use strata_base::{Epoch, Hlc, IncarnationId, PeerId, ShardId, StoreId};
use strata_engine::{
    identity::Identity,
    log::LogBatch,
    tablet::Tablet,
    tier::{self, Answered, CallId, Cut, layout::LifeId, ownership::Sighting, retention::Horizon},
};
use strata_kv::{
    Reply,
    command::Call,
    notifications::Notifications,
    pubsub::Publication,
    tiering::{Frame, Wanted},
};
use strata_node_api::{Answer, Catalog, Order};

/// A command for a shard that this node is believed to lead. `token` is whatever names the waiting client.
#[derive(Debug)]
pub struct Command<T> {
    /// The shard of its keys.
    pub shard: ShardId,
    /// The call. Its connection keeps it too, for a retry and for statistics.
    pub call: Arc<Call>,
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

/// What is worth waking the host for, beside what is urgent.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Wants {
    /// Whether reads beside the queue would be begun at once.
    pub reads: bool,
    /// Whether queued commands would be evaluated at once.
    pub writes: bool,
}

impl Wants {
    /// Everything wakes the host.
    pub const ALL: Wants = Wants { reads: true, writes: true };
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
}

/// A message between two nodes about one shard, or about all.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum PeerMessage {
    /// A message of Raft.
    Raft {
        /// The shard.
        shard: ShardId,
        /// The sending member.
        from: PeerId,
        /// The receiving member.
        to: PeerId,
        /// For the receiving group.
        bytes: Bytes,
    },
    /// The receiving member was removed from the shard, as of this epoch of its descriptor.
    Gone {
        /// The shard.
        shard: ShardId,
        /// The receiving member.
        peer: PeerId,
        /// The epoch of the sender's descriptor.
        epoch: Epoch,
    },
    /// What the sender leads, and what its wall clock shows.
    Gossip {
        /// Milliseconds since the Unix epoch.
        wall_ms: u64,
        /// What it leads.
        routes: Vec<Route>,
        /// The life of its process.
        life: LifeId,
        /// From the leader of the first shard: the lives that the cluster document names which was last seen in the bucket.
        registered: Option<Vec<LifeId>>,
        /// From the leader of the first shard, while it watches whether the owner of the path lives: what it saw, for whoever leads next.
        sighting: Option<HeardSighting>,
        /// Which moments can still be restored from the archive.
        horizon: Horizon,
        /// How many log objects its process has uploaded.
        log_objects: u64,
    },
    /// The time that the sender's shards live in, and how far the shards are that it leads. Sent beside the gossip.
    Standing {
        /// Milliseconds since the Unix epoch; none while the sender only guesses it by its own wall clock.
        time_ms: Option<u64>,
        /// What it leads.
        led: Vec<Led>,
    },
    /// The sender leads these shards in these terms, as far as it knows: are the named voters still there?
    Confirm {
        /// The sender's number for this round.
        round: u64,
        /// Shards, each with the voter that is asked.
        leads: Vec<LeadTerm>,
    },
    /// These voters are.
    Confirmed {
        /// The asking node's number.
        round: u64,
        /// Those of the round that are in just that term.
        leads: Vec<LeadTerm>,
    },
    /// The sender follows these shards, which clients read there: how far are they committed?
    AskCommitted {
        /// The sender's number for this question.
        round: u64,
        /// The shards.
        shards: Vec<ShardId>,
    },
    /// So far, says their leader, which surely led when it was asked.
    Committed {
        /// The asking node's number.
        round: u64,
        /// Those of the question that the sender leads.
        led: Vec<Led>,
    },
    /// A shard is archived this far, says its leader.
    Archived {
        /// The shard.
        shard: ShardId,
        /// The last index of the contiguous prefix.
        index: u64,
        /// Its HLC.
        hlc: Hlc,
    },
    /// The archive ended like this before new lives were registered, says the leader of the first shard.
    ArchiveEnds {
        /// Of shards, the last archived entry that was found.
        ends: Vec<(ShardId, Cut)>,
    },
    /// The volumes were rolled back: they lack what the archive holds.
    VolumesBehind {
        /// When the last archived entry was written, in milliseconds since the Unix epoch.
        archived_until_ms: u64,
    },
    /// The leader of a shard wants a checkpoint of the receiver's tablet.
    CheckpointAsk {
        /// The shard.
        shard: ShardId,
        /// The number of its document.
        number: u64,
        /// It shall hold all entries up to this one.
        min_index: u64,
    },
    /// How far that checkpoint is.
    CheckpointAnswer {
        /// The shard.
        shard: ShardId,
        /// The number of its document.
        number: u64,
        /// What the keeper says.
        answer: KeeperAnswer,
    },
    /// Somebody published something: it is for the connections of the receiver, and no matter of its host.
    Published(Publication),
    /// Likewise, for the connections of a named table.
    PublishedIn {
        /// The table's name.
        table: Bytes,
        /// What was published.
        publication: Publication,
    },
    /// What the sender knows of tables.
    Tables {
        /// The version of its catalog.
        version: u64,
        /// Shards of closing tables that are closed.
        closed: Vec<ShardId>,
    },
    /// A catalog that is in effect, for a node that has an older one.
    Catalog {
        /// The sender's incarnation.
        incarnation: IncarnationId,
        /// All of it.
        catalog: Arc<Catalog>,
    },
}

/// How far a shard is, as its leader tells the other nodes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Led {
    /// The shard.
    pub shard: ShardId,
    /// The leader's term.
    pub term: u64,
    /// The last entry known to be committed.
    pub committed: u64,
}

/// A beat that another node saw to stand, by durations, since clocks differ.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct HeardSighting {
    /// Whose beat.
    pub incarnation: IncarnationId,
    /// What it says; `None` where there is none.
    pub beat: Option<Bytes>,
    /// For how long it was seen to stand, in milliseconds.
    pub stood_ms: u64,
    /// How long ago it was last seen, in milliseconds, when this was sent.
    pub age_ms: u64,
}

impl HeardSighting {
    /// What is told of a sighting at `now_ms`, in milliseconds of the clock that it was made by.
    pub fn told(sighting: &Sighting, now_ms: u64) -> HeardSighting {
        let Sighting { incarnation, beat, first_ms, last_ms } = sighting.clone();
        HeardSighting { incarnation, beat, stood_ms: last_ms.saturating_sub(first_ms), age_ms: now_ms.saturating_sub(last_ms) }
    }

    /// The sighting by the clock of whoever hears of it at `now_ms`.
    pub fn heard(self, now_ms: u64) -> Sighting {
        let HeardSighting { incarnation, beat, stood_ms, age_ms } = self;
        let last_ms = now_ms.saturating_sub(age_ms);
        Sighting { incarnation, beat, first_ms: last_ms.saturating_sub(stood_ms), last_ms }
    }
}

/// Something happened.
pub enum Event<T> {
    /// One tick went by.
    Tick,
    /// Commands arrived.
    Commands(Vec<Command<T>>),
    /// Messages arrived from another node.
    Messages {
        /// The sender.
        from: StoreId,
        /// In the order they were sent; some may be missing.
        messages: Vec<PeerMessage>,
    },
    /// Messages could not be sent.
    Unreachable(StoreId),
    /// An append is durable.
    LogWritten {
        /// Its number.
        number: u64,
        /// How long the disk took, in microseconds.
        micros: u64,
    },
    /// A tablet was flushed.
    Flushed {
        /// Whose.
        shard: ShardId,
        /// Which generation.
        generation: u64,
        /// Every entry up to this one is in files now; `None` where the flush failed.
        applied: Option<u64>,
    },
    /// The log was purged.
    Purged {
        /// Replicas whose old entries keep files alive.
        late: Vec<ShardId>,
        /// What the log holds on disk, in bytes.
        disk_bytes: u64,
    },
    /// A snapshot was received whole.
    SnapshotArrived {
        /// The shard.
        shard: ShardId,
        /// The sending member.
        from: PeerId,
        /// The receiving member.
        to: PeerId,
        /// The message that announced it.
        bytes: Bytes,
        /// Its content.
        tablet: Arc<dyn Tablet>,
    },
    /// Of the files of a snapshot some have arrived.
    SnapshotOnItsWay {
        /// The shard.
        shard: ShardId,
        /// The receiving member.
        to: PeerId,
        /// Bytes that the receiver has, those of an earlier attempt included.
        done_bytes: u64,
        /// All bytes.
        total_bytes: u64,
    },
    /// A snapshot was sent whole, or not.
    SnapshotSent {
        /// The shard.
        shard: ShardId,
        /// The receiving member.
        to: PeerId,
        /// When it was begun, as [`Effect::SendSnapshot`] said: an earlier one may end later.
        begun_ms: u64,
        /// Whether the receiver has it.
        succeeded: bool,
    },
    /// The operator asks for something.
    Order {
        /// What.
        order: Box<Order>,
        /// Comes back with the answer.
        ticket: u64,
    },
    /// A store of objects answered.
    Answered {
        /// Which call.
        id: CallId,
        /// What it said.
        answered: Answered,
    },
    /// Work with files is done.
    Files(Box<FilesDone>),
    /// A tablet was made, as [`Effect::Make`] asked.
    Made(Box<Made>),
    /// Records were read, as [`Effect::Prefetch`] asked.
    Prefetched(Box<Prefetched>),
    /// A read from the disk has no reply.
    ColdReturned(ColdReturn<T>),
    /// A client has read a value from the bucket.
    FrozenRead {
        /// Whose.
        shard: ShardId,
        /// The value.
        value: Arc<(Wanted, Frame)>,
    },
    /// The files of a tablet were read for a snapshot or for a checkpoint, which is not made of what cannot be read.
    TabletDamaged {
        /// Whose.
        shard: ShardId,
        /// Which tablet.
        tablet: Arc<dyn Tablet>,
        /// What the disk said.
        reason: String,
    },
    /// From now on clients want to hear this of changes to keys.
    Notifications(Notifications),
    /// The process shall end: lead nothing any more. [`super::Host::departure`] says how far that is.
    Leave,
    /// The process ends soon: flush what is in memory only, so that its successor has little to replay.
    FlushTablets,
    /// The disk's free space was looked at.
    Disk {
        /// The file system's size, in bytes.
        total_bytes: u64,
        /// What is left of it, in bytes.
        free_bytes: u64,
    },
}

/// Something to do. Effects are done in order; those that take long come back as events.
pub enum Effect<T> {
    /// Write to the log; comes back as [`Event::LogWritten`].
    WriteLog {
        /// What.
        batch: LogBatch,
        /// Grows by one.
        number: u64,
    },
    /// Send messages; they may be lost.
    Send {
        /// The receiver.
        to: StoreId,
        /// In order.
        messages: Vec<PeerMessage>,
    },
    /// Send a tablet's files of some moment from now on, then the message; comes back as [`Event::SnapshotSent`], after [`Event::TabletDamaged`]
    /// where they cannot be read. Nobody gets damaged files.
    SendSnapshot {
        /// The receiving node.
        to: StoreId,
        /// The shard.
        shard: ShardId,
        /// The sending member.
        from_peer: PeerId,
        /// The receiving member.
        to_peer: PeerId,
        /// For the receiving group.
        bytes: Bytes,
        /// What to send.
        tablet: Arc<dyn Tablet>,
        /// Which tablet of that member it is: what arrived of its files stays of use when a transfer breaks off.
        generation: u64,
        /// When it was begun, in monotonic milliseconds.
        begun_ms: u64,
    },
    /// From now on copies to other nodes and to the bucket may take so many bytes a second, all together.
    PaceCopies(u64),
    /// Flush a tablet; comes back as [`Event::Flushed`] with `applied`.
    Flush {
        /// Whose.
        shard: ShardId,
        /// Which generation.
        generation: u64,
        /// The last entry applied now.
        applied: u64,
        /// Which tablet.
        tablet: Arc<dyn Tablet>,
    },
    /// Remove log files that are not needed; comes back as [`Event::Purged`].
    PurgeLog,
    /// Make a tablet; comes back as [`Event::Made`].
    Make(Box<Making>),
    /// Remove old generations of a shard's tablet.
    RetainTablet {
        /// The shard.
        shard: ShardId,
        /// Generations before this one go; all, where there is none.
        keep: Option<u64>,
        /// The one that this node used until now. Whoever closes a tablet waits for the disk.
        closes: Option<Arc<dyn Tablet>>,
    },
    /// Write the identity, durably, before any effect that follows.
    StoreIdentity(Identity),
    /// Tell a client what became of its command.
    Done {
        /// Whose.
        token: T,
        /// What.
        outcome: Outcome,
    },
    /// Read from the disk, and answer the client; what has no reply comes back as [`Event::ColdReturned`].
    Read(Box<ColdRead<T>>),
    /// Read records from the disk for the host; comes back as [`Event::Prefetched`].
    Prefetch(Box<PrefetchJob>),
    /// Tell clients that listen, on all nodes, what became of keys.
    Tell {
        /// The name of their table; empty for the default table.
        table: Bytes,
        /// What they hear.
        publications: Vec<Publication>,
    },
    /// Answer an order.
    Answer {
        /// Whose.
        ticket: u64,
        /// What.
        answer: Answer,
    },
    /// Connections shall use this from now on.
    Publish(Arc<RouteTable>),
    /// Ask a store of objects; comes back as [`Event::Answered`].
    Call(tier::Call),
    /// Work with files, in the order given; comes back as [`Event::Files`].
    Files(FilesWork),
    /// Write a line into the node's log.
    Log(HostEvent),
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
}

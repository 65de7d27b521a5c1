//! What a host is told, and what it asks for.

use super::{
    Command, FilesDone, FilesWork, HostEvent, LogRead, MachineId, Mail, Outcome, PeerMessage, Placement,
    shard::{DiskRead, DiskReadReturn, Made, Making, PrefetchJob, Prefetched, ReadValue, Recovery},
};
use crate::routes::RouteTable;
use bytes::Bytes;
use std::sync::Arc;
use strata_archive::{Answered, CallId};
use strata_base::{PeerId, ShardId, StoreId};
use strata_engine::{
    identity::Identity,
    log::{LogBatch, sync_history::SyncHistory},
    tablet::Tablet,
};
use strata_kv::{format::cold::Segment, upkeep::tiering::Run};
use strata_kv::{protocol::publication::Publication, view::notifications::Notifications};
use strata_node_api::{Answer, Order, RefusalClass};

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

/// Names an append to the Raft log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct AppendId {
    /// The number of the loop that made it.
    pub shard_loop: usize,
    /// Grows by one with each append of that loop.
    pub number: u64,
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
    /// This append of a shard loop is durable, and so are its earlier ones.
    LogWritten(AppendId),
    /// The log was written once, for any number of loops.
    Synced {
        /// How long the disk took, in microseconds.
        micros: u64,
    },
    /// A tablet was flushed.
    Flushed {
        /// Whose.
        shard: ShardId,
        /// Which generation.
        generation: u64,
        /// Every entry up to this one is in files now, or why the flush failed.
        applied: Result<u64, String>,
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
        /// Whether the receiver has refused it for a reason that waiting may not cure.
        is_rejected: bool,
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
    DiskReadReturned(DiskReadReturn<T>),
    /// A client has read a value from the bucket.
    FrozenRead {
        /// Whose.
        shard: ShardId,
        /// The value.
        value: Arc<ReadValue>,
    },
    /// For tests that cannot wait for a walk: these slabs lie in the segment of this number, and take the place of their rows. Only for a shard that no
    /// walk works on.
    SlabsUploaded {
        /// Whose.
        shard: ShardId,
        /// The number, the segment and its slabs.
        step: Arc<(u32, Segment, Vec<Run>)>,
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
    /// The scrub has read a Raft log again in which it had found damage.
    LogVerified {
        /// What is still wrong, and in which file.
        damage: Option<String>,
        /// Whether the log has had its time to delete that file by itself.
        is_overdue: bool,
    },
    /// From now on clients want to hear this of changes to keys.
    Notifications(Notifications),
    /// The process shall end: lead nothing any more. [`super::Host::departure`] says how far that is.
    Leave,
    /// Another node says that this store was declared lost.
    Banned,
    /// The process ends soon: flush what is in memory only, so that its successor has little to replay.
    FlushTablets,
    /// The configuration allows more unarchived log than at the start.
    LogBoundRaised {
        /// The new bound.
        bytes: u64,
    },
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
        /// Which append it is.
        id: AppendId,
    },
    /// Put mail into the mailbox of another machine.
    Post {
        /// The receiver.
        to: MachineId,
        /// What it is told.
        mail: Mail,
    },
    /// Events shall be dispatched by this from now on.
    Place(Arc<Placement>),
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
    /// Write the sync history to the log, in the order given. Nobody waits for it.
    StoreSyncHistory(SyncHistory),
    /// Leave this for the next process, durably, and end this one. No effect that follows is done.
    Restart(Restart),
    /// Tell a client what became of its command.
    Done {
        /// Whose.
        token: T,
        /// What.
        outcome: Outcome,
    },
    /// Read from the disk, and answer the client; what has no reply comes back as [`Event::DiskReadReturned`].
    Read(Box<DiskRead<T>>),
    /// Read the Raft log for a change stream, and answer who asked.
    ReadLog(Box<LogRead<T>>),
    /// Read records from the disk for the host; comes back as [`Event::Prefetched`].
    Prefetch(Box<PrefetchJob>),
    /// Tell clients that listen, on all nodes, what became of keys.
    Tell {
        /// The name of their table; empty for the default table.
        table: Bytes,
        /// What they hear.
        publications: Vec<Publication>,
    },
    /// Finish a transaction across shards, as far as that is possible now. The shard asks again while its row stays.
    Recover(Box<Recovery>),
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
    Call(strata_archive::Call),
    /// Work with files, in the order given; comes back as [`Event::Files`].
    Files(FilesWork),
    /// Write a line into the node's log.
    Log(HostEvent),
}

/// What the next process does with the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Restart {
    /// It leaves the files alone, for this reason. So do later processes.
    Quarantine(String),
    /// It deletes them, and is a new store.
    Discard,
    /// It opens what is left of them.
    AcceptLoss,
    /// It opens them as usual, and replays what a full disk has kept from the tablets.
    Reopen,
}

pub(crate) fn refused(class: RefusalClass, message: impl Into<String>) -> Answer {
    Answer::Refused { class, message: message.into() }
}

pub(crate) fn no_such_shard(shard: ShardId) -> Answer {
    refused(RefusalClass::NoSuchShard, format!("this node has no replica of shard {shard}"))
}

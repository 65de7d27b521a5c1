//! Everything that the machines of a node say to each other, beside their states.

use crate::{
    agreement::AgreementKind,
    descriptor::Descriptor,
    host::{
        Led,
        shard::{ArchiveEnd, Child, Kept, Maintenance, ReadLease, ReplicaStatus, Restored},
    },
    routes::Route,
};
use bytes::Bytes;
use std::sync::Arc;
use strata_archive::{
    Answered, Call, Entry,
    format::{documents::ClusterDocument, log_object::LogPlace},
    write::log::Position,
};
use strata_base::{Epoch, Hlc, PeerId, ShardId, StoreId};
use strata_engine::tablet::Tablet;
use strata_kv::format::record::Stub;
use strata_node_api::{Answer, ArchiveClaim, MemberChange, OrderKind, ShardOrigin, Table, TableShard};

/// A message, by the kind of its receiver.
pub(crate) enum Message {
    Task(ShardId, Task),
    /// From a loop to control, which gives it to the loop of another shard.
    Relay(ShardId, Task),
    Archive(Box<ArchiveTask>),
    Feed(Feed),
    Route(RouteChange),
}

/// From control or the archiver, to the loop of a shard. A `ticket` is that of an order, which the loop answers.
pub(crate) enum Task {
    /// Create the replica. `restored` is what the archiver has for a shard that continues another one.
    Create {
        ticket: Option<u64>,
        descriptor: Box<Descriptor>,
        restored: Option<Result<Box<Restored>, Answer>>,
    },
    /// From the parent of a split: create the replica from its tablet.
    CreateChild(Box<Child>),
    /// The answer, once the child is durable.
    ChildCreated {
        child: ShardId,
        failure: Option<String>,
    },
    /// Remove a restored tablet, unless it has become a replica.
    Discard(Option<Arc<dyn Tablet>>),
    Transfer {
        ticket: u64,
        to: PeerId,
    },
    ChangeMembers {
        ticket: u64,
        shard_epoch: Epoch,
        changes: Vec<MemberChange>,
    },
    /// Go on without the shard's quorum.
    ForceMembers {
        ticket: u64,
        shard_epoch: Epoch,
        accepted_hole: Option<u64>,
    },
    /// The answers to [`Feed::Recover`]: any number of these, each once the one before is applied.
    ArchivedEntries(Vec<Entry>),
    /// And then this one; none if the archive does not know the shard.
    ArchiveEnd(Box<Result<Option<ArchiveEnd>, String>>),
    Compare {
        ticket: u64,
        comparison: u64,
    },
    /// Propose an entry that was decided on in this term. In any other term it is refused: another leader may have acted in between.
    Propose {
        term: u64,
        proposal: Proposal,
    },
    /// A message of Raft that came before its shard had a loop.
    Raft {
        store: StoreId,
        from: PeerId,
        to: PeerId,
        bytes: Bytes,
    },
    /// The leader's gossip names no member on this node, as of this epoch and term.
    Removed(Epoch, u64),
    /// The leader's gossip says how far the shard is.
    Led(Led),
    /// The old entries of the replica keep files of the log alive.
    FreeLog,
    /// The shard is archived this far, by this log object.
    Archived(Position, Option<LogPlace>),
    /// The archive has given up the log up to this index, by policy.
    Released(u64),
    /// The answer to [`Feed::FetchFrame`].
    Thawed(Stub, Box<Answered>),
}

/// An entry that no client has sent.
pub(crate) enum Proposal {
    /// The next catalog: by order, or the one that publishes a split.
    Catalog { ticket: Option<u64>, number: u64, document: Bytes },
    /// A document of the archiver. Whether it counts is seen in the status once it is applied.
    Document { kind: AgreementKind, number: u64, document: Bytes },
    /// An entry with a fresh HLC and no effects.
    Stamp,
    /// A step of a walk. The replica keeps it until it can be proposed, or until its term ends.
    Step { attempt: u64, step: Maintenance },
}

/// From control to the archiver.
pub(crate) enum ArchiveTask {
    /// Open the archive. Control has checked and stored the claim, whose document is `first`.
    Open { ticket: Option<u64>, claim: ArchiveClaim, first: Arc<ClusterDocument> },
    /// Obey and answer an order about restores, checkpoints, backups or retention.
    Order { ticket: u64, order: OrderKind },
    /// Have a replica created from the tablet that was restored up to `origin`.
    Create { ticket: u64, descriptor: Descriptor, origin: ShardOrigin },
    /// Fetch the load of a staged table, and then have these replicas created.
    Load { table: Table, missing: Vec<TableShard> },
    /// The table is staged no longer.
    EndLoad(Table),
    /// A switch of tables took effect later than its cluster document says. Both are milliseconds since the Unix epoch.
    Postpone { said_ms: u64, true_ms: u64 },
}

/// From a shard loop to the archiver. Between `Lead` and `Follow`, the entries of a shard have no gap, and `Closed` overtakes none.
pub(crate) enum Feed {
    /// The replica serves from this status on.
    Lead(Box<ReplicaStatus>),
    /// The leader has applied entries.
    Committed { shard: ShardId, entries: Vec<Entry> },
    /// A promise that a quorum has confirmed in `term`, and the version of the archive's end that was known before that.
    Closed { shard: ShardId, term: u64, hlc: Hlc, pending_bytes: u64, ends_version: u64 },
    /// Another member says how far the shard is archived.
    Hint { shard: ShardId, archived: Position, anchor: Option<LogPlace> },
    /// The replica leads no more.
    Follow(ShardId),
    /// In place of `Committed`, from a mailbox that has overflowed: the archiver reads these entries from the Raft log.
    Skipped { shard: ShardId, last: Position, bytes: u64 },
    /// A survivor needs the entries that only the bucket has.
    Recover(ShardId),
    /// An ordered replica exists now.
    Created(ShardId),
    /// A command needs a cold value.
    FetchFrame { shard: ShardId, stub: Stub, call: Box<Call> },
    /// A [`Proposal::Document`] that was made for `term` was proposed in `taken_in`, or refused.
    Proposed { shard: ShardId, kind: AgreementKind, term: u64, taken_in: Option<u64> },
    /// A [`Proposal::Stamp`] has this index.
    Stamped { shard: ShardId, index: u64 },
    /// A [`Proposal::Step`] is applied.
    Stepped { shard: ShardId, attempt: u64, kept: Kept },
}

/// From a shard loop to control, for the routes that connections read.
pub(crate) enum RouteChange {
    /// A replica knows of another leader, term or epoch.
    Learned(Route),
    /// The lease of a leader began or ended.
    Lease(ShardId, Option<Arc<ReadLease>>),
    /// The lease of a follower began or ended.
    FollowerLease(ShardId, Option<Arc<ReadLease>>),
}

impl Message {
    /// Whether it is so frequent, and in so little hurry, that it travels with the sender's next tick.
    pub(super) fn may_wait_for_tick(&self) -> bool {
        matches!(self, Message::Feed(Feed::Committed { .. } | Feed::Hint { .. }) | Message::Task(_, Task::Removed(..) | Task::Led(_)))
    }

    /// Its size, if a full mailbox may drop it; otherwise 0.
    pub(super) fn feed_bytes(&self) -> usize {
        match self {
            Message::Feed(Feed::Committed { entries, .. }) => {
                entries.iter().map(|entry| std::mem::size_of::<Message>() + entry.payload.len()).sum()
            }
            Message::Feed(Feed::Closed { .. } | Feed::Hint { .. }) => std::mem::size_of::<Message>(),
            _ => 0,
        }
    }
}

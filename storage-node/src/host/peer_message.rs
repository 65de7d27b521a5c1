//! What hosts say to each other. `shell/peer/wire.rs` encodes it.

use crate::routes::Route;
use bytes::Bytes;
use std::sync::Arc;
use strata_archive::{
    Cut,
    format::{layout::LifeId, log_object::LogPlace},
    retention::Horizon,
    write::{log::Fence, ownership::Sighting},
};
use strata_base::{ArchiveEpoch, Epoch, Hlc, IncarnationId, PeerId, ShardId};
use strata_engine::log::sync_history::SyncPoint;
use strata_kv::protocol::publication::Publication;
use strata_node_api::{Catalog, Checkpointing, SplitPoint};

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
    /// A follower has entries in its memory, and perhaps not on its disk. Only for tables with `acknowledge: Received`.
    Received {
        /// The shard.
        shard: ShardId,
        /// The follower.
        peer: PeerId,
        /// Its term, which is that of the last entry.
        term: u64,
        /// The last entry.
        index: u64,
    },
    /// Whether the sender's tablet of a shard is damaged.
    Health(HealthNotice),
    /// Whether a shard has the writes of a member that it has removed.
    History(HistoryCheck),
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
        /// How far the logs of both nodes are.
        syncs: SyncGossip,
        /// How fast the sender's disk is.
        disk: DiskGossip,
        /// Of the shards that it leads in tables with a quota of storage.
        sizes: Vec<ShardSize>,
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
    /// The sender wants to tell the readers of its stream that no write will come up to an HLC.
    Promise(Promise),
    /// This voter will not let a later leader write up to there.
    Promised(Promise),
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
    /// A message about a later archive than the first. Nodes that have another archive open must not act on it.
    OfArchive {
        /// The sender's archive.
        epoch: ArchiveEpoch,
        /// Gossip, an archived position, or a message between archivers.
        message: Box<PeerMessage>,
    },
    /// A shard is archived this far, says its leader.
    Archived {
        /// The shard.
        shard: ShardId,
        /// The last index of the contiguous prefix.
        index: u64,
        /// Its HLC.
        hlc: Hlc,
        /// The log object by which it got there. A bucket without it is an older copy.
        anchor: Option<LogPlace>,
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
    /// Another writer has the archive's path, says the leader of the first shard. It holds until a leader says that the receiver is registered.
    Fenced(Fence),
    /// A follower's restore would take too long without this checkpoint. It repeats this while that holds.
    CheckpointDue {
        /// The shard.
        shard: ShardId,
        /// The number of its document.
        number: u64,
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
    /// To the leader of the first shard: the bucket, if there is one, holds all that a restore of this child needs.
    SplitMade {
        /// The new shard.
        child: ShardId,
        /// Where its parent split.
        point: SplitPoint,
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

impl PeerMessage {
    /// The message as one about this archive.
    #[must_use]
    pub fn of_archive(self, epoch: ArchiveEpoch) -> PeerMessage {
        if epoch.is_first() { self } else { PeerMessage::OfArchive { epoch, message: Box::new(self) } }
    }

    /// The inverse of [`PeerMessage::of_archive`].
    pub(crate) fn split_epoch(self) -> (ArchiveEpoch, PeerMessage) {
        match self {
            PeerMessage::OfArchive { epoch, message } => (epoch, *message),
            message => (ArchiveEpoch::default(), message),
        }
    }

    /// The bare message, if it is about this archive.
    pub(crate) fn in_archive(self, epoch: ArchiveEpoch) -> Option<PeerMessage> {
        let (own, message) = self.split_epoch();
        (own == epoch).then_some(message)
    }
}

/// The latest syncs that a node knows of, by which a volume that was rolled back is found out.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct SyncGossip {
    /// Of its own log.
    pub sender: Option<SyncPoint>,
    /// Of the receiver's log.
    pub receiver: Option<SyncPoint>,
}

/// How large a shard is on its leader's volume.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ShardSize {
    /// The shard.
    pub shard: ShardId,
    /// Its last slot when it was measured, which a split lowers.
    pub last_slot: u16,
    /// About how many bytes its keys and values take.
    pub bytes: u64,
}

/// What a node tells its peers of its disk. That of an older build is the default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DiskGossip {
    /// How long a sync of its log takes, the running one included, in microseconds; none if it has not synced of late.
    pub sync_micros: Option<u64>,
    /// Whether it takes its disk for slow.
    pub is_slow: bool,
}

/// A replica that is not sound repeats this to the other members, and a sound leader answers with its own.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct HealthNotice {
    /// The shard.
    pub shard: ShardId,
    /// The sending member.
    pub from: PeerId,
    /// The receiving member.
    pub to: PeerId,
    /// The state of the sender's tablet.
    pub health: Health,
    /// From a leader: the receiver cannot be repaired in place, and a majority is sound without it.
    pub gives_up: bool,
}

/// A removed member asks this before it deletes its files. The leader sends it back with the answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct HistoryCheck {
    /// The shard.
    pub shard: ShardId,
    /// The removed member.
    pub peer: PeerId,
    /// The epoch of the last forced recovery that it has applied, or 0.
    pub recovery: Epoch,
    /// Its last committed entry.
    pub index: u64,
    /// That entry's term.
    pub term: u64,
    /// The answer: whether the leader provably lacks that entry.
    pub is_diverged: Option<bool>,
}

/// The state of a replica's tablet.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash)]
pub enum Health {
    /// No damage is known.
    #[default]
    Sound,
    /// It needs a snapshot.
    Damaged,
    /// It has got one and cannot lead yet, or has asked an older leader for one.
    Repairing,
    /// It is sound, but the Raft log of its store is not.
    LogDamaged,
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

/// A shard's leadership, as one voter is asked about it, or has confirmed it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct LeadTerm {
    /// The shard.
    pub shard: ShardId,
    /// The voter.
    pub peer: PeerId,
    /// The leader's term.
    pub term: u64,
}

/// A leader's promise, as one voter is asked to keep it, or has kept it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Promise {
    /// The voter, and the leader's term.
    pub lead: LeadTerm,
    /// No write will come up to here.
    pub hlc: Hlc,
}

/// What a keeper answers to [`PeerMessage::CheckpointAsk`]. It is silent while it lacks entries, or may not write to its store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum KeeperAnswer {
    /// It uploads, or waits for its turn.
    Working(Checkpointing),
    /// All files of this document are in the bucket.
    Offer(Bytes),
    /// It no longer has the tablet of the last checkpoint.
    Declined,
}

//! Reports: what a node says of itself. Every number is as of one moment.

use crate::{Integrity, Member, NodeLoad, Recovery, ShardLoad, ShardOrigin, SplitWork, StreamReport, TablesReport};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strata_base::{ArchiveEpoch, Epoch, FeatureLevel, Hlc, IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};

/// What a node says of itself.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Report {
    /// The version of the software.
    pub version: String,
    /// The highest feature level that the software supports. The level in effect is that of the catalog.
    #[serde(default, skip_serializing_if = "FeatureLevel::is_first")]
    pub newest_level: FeatureLevel,
    /// Whether an order to restore may carry an outline. Older builds refuse one that does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub takes_outlines: bool,
    /// Whether a directory order may carry IP addresses. Older builds refuse one that does.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub takes_peer_ips: bool,
    /// Whether its shards can be added to a new archive: the build knows how, and the store never had one.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub may_add_archive: bool,
    /// The feature level that its volume requires. It is above that of the catalog while an agreed raise waits for the bucket.
    #[serde(default, skip_serializing_if = "FeatureLevel::is_first")]
    pub stored_level: FeatureLevel,
    /// Whether it refuses writes that add data because its unarchived log is at its bound. Unlike [`ArchiveReport::refuses_writes`], this counts
    /// the shards that it follows. It must not hold back a rollout, which may be the cure for their leaders.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_log_full: bool,
    /// The store on its disk.
    pub store: StoreId,
    /// The life of this process: drawn anew at every start.
    pub life: u64,
    /// Whether it belongs to a cluster, and to which.
    pub state: NodeState,
    /// The highest epoch it has obeyed.
    pub epoch: Epoch,
    /// Its failure domain.
    pub zone: String,
    /// How long the process has run, in milliseconds.
    pub uptime_millis: u64,
    /// How long it will still lead nothing by order, in milliseconds; 0 where it may lead.
    pub evicted_millis: u64,
    /// Its clock less the median of its quorum's, in milliseconds.
    pub clock_offset_millis: i64,
    /// The time of its shards, in milliseconds since the Unix epoch. After a jump of the wall clocks it follows them slowly. None from an older
    /// build, and until the nodes have agreed on it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub time_millis: Option<u64>,
    /// Its disk.
    pub disk: DiskReport,
    /// Its replicas, in the order of their slots.
    pub shards: Vec<ShardReport>,
    /// The other nodes it hears.
    pub heard: Vec<Heard>,
    /// The stores that it will never listen to again. Its own may be among them.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub banned: BTreeSet<StoreId>,
    /// What ails it; empty in health.
    pub problems: Vec<Problem>,
    /// Its archive; none where no order opened one.
    #[serde(default)]
    pub archive: Option<ArchiveReport>,
    /// What it restores or has restored and not yet created shards of.
    #[serde(default)]
    pub restore: Option<RestoreReport>,
    /// Its certificate, and whose certificates it accepts.
    #[serde(default)]
    pub trust: Trust,
    /// None while the catalog is empty.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub tables: Option<TablesReport>,
    /// Damage on its disk.
    #[serde(default, skip_serializing_if = "Integrity::is_default")]
    pub integrity: Integrity,
    /// How busy it is. None from an older build, and in the first seconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<NodeLoad>,
}

/// The certificate that a node shows to other nodes and to the operator, and whose certificates it accepts. Certificates are told by their
/// fingerprint: the SHA-256 of their DER encoding, as 64 hexadecimal digits.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct Trust {
    /// The node's own certificate.
    pub certificate: String,
    /// The certificate authorities that it trusts.
    pub authorities: Vec<String>,
    /// The SHA-256 of each file of users or certificates that its client ports use.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub client_files: Vec<String>,
}

/// How a node's archive is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ArchiveReport {
    /// The archive that this is about, as are the positions and checkpoints of the shards.
    #[serde(default, skip_serializing_if = "ArchiveEpoch::is_first")]
    pub epoch: ArchiveEpoch,
    /// Whether `cluster/0` of this incarnation reads back from the bucket. Until then a restored shard serves nobody.
    pub is_published: bool,
    /// The claim of a restore until then, from which an operator rebuilds a lost plan. Older nodes never report it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub unpublished: Option<Box<crate::ArchiveClaim>>,
    /// Whether this process may upload: its life stands in a cluster document that reads back.
    pub is_registered: bool,
    /// Whether this process has yet to show that it can read from the bucket and write to it. Older nodes never say so.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_unchecked: bool,
    /// On the leader of the first shard, while it takes the path: the living owner it watches, or why the path was refused.
    pub claim: ClaimState,
    /// Whether writes are refused because the local log reached its bound.
    pub refuses_writes: bool,
    /// Log objects that this process wrote and read back.
    pub objects: u64,
    /// About how long this node would take to restore its replicas from the bucket, in milliseconds. Older nodes never say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore_millis: Option<u64>,
    /// The earliest moment that can be restored, in milliseconds since the Unix epoch; 0 where nothing was removed yet.
    #[serde(default)]
    pub floor_millis: u64,
    /// On the leader of the first shard: why the cleanup keeps more than the floor needs, in a few sentences. None while it cannot tell.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub obstacles: Option<Vec<String>>,
    /// Objects that this process removed, since nobody can need them any more.
    #[serde(default)]
    pub removed: u64,
    /// On the leader of the first shard: the backups that the bucket records.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub backups: Vec<crate::RecordedBackup>,
    /// What this process has asked the bucket for cold data; none before its first such request.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cold_requests: Option<ColdRequests>,
    /// What keeps it from going on; none in health.
    pub problem: Option<ObjectProblem>,
}

/// Numbers of requests for cold data, by cause.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub struct ColdRequests {
    /// GETs for reads beside the queue.
    pub reads: u64,
    /// GETs that bring data home for a command in the queue.
    pub writes: u64,
    /// GETs of a walk, for data that moves into a new segment.
    pub rewrites: u64,
    /// Requests that write a segment, or read its end back.
    pub uploads: u64,
}

impl ArchiveReport {
    /// The only one of the obstacles that does not lie in the bucket, and so ends with its leader.
    pub const SLOW_CLEANUP: &'static str = "a cleanup has run for over an hour: if this lasts, check the speed of the object store";
}

/// How far the claim of an archive path is.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "state")]
pub enum ClaimState {
    /// This node does not lead the first shard: another one claims.
    #[default]
    Elsewhere,
    /// OWNER is being read or written.
    Claiming,
    /// Another cluster's beat is watched, for three of its periods.
    Watching {
        /// That cluster.
        cluster: String,
    },
    /// The path is ours.
    Taken,
    /// The path is not ours, and stays so until the claim changes.
    Refused {
        /// Why, naming the owner, and the remedy.
        message: String,
    },
}

/// What a store of objects keeps refusing.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ObjectProblem {
    /// The class of the error, of the object tier's closed list, such as `AccessDenied`.
    pub class: String,
    /// What, and what to do, in one sentence.
    pub message: String,
    /// How long it has lasted, in milliseconds.
    pub millis: u64,
    /// Attempts that failed since.
    pub attempts: u64,
}

/// How far a restore is on one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RestoreReport {
    /// How far.
    pub state: RestoreState,
    /// Bytes fetched and applied by this node, those found on its disk included.
    pub done_bytes: u64,
    /// All bytes that this node needs; 0 while nobody knows.
    pub total_bytes: u64,
    /// How long it has run, in milliseconds.
    pub millis: u64,
    /// What keeps it from going on; it is tried again for ever.
    pub problem: Option<ObjectProblem>,
}

/// How far a restore is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "state")]
pub enum RestoreState {
    /// The bucket is being read.
    Planning,
    /// Files and log are on their way.
    Fetching,
    /// Everything is here: shards may be created.
    Ready,
    /// An object is damaged or missing, or the bucket does not reach the cuts. Give the order again after repair.
    Failed {
        /// The class of the error.
        class: String,
        /// What, naming the object's key.
        message: String,
    },
}

/// Whether a node belongs to a cluster.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "state")]
pub enum NodeState {
    /// Its store is new and waits for orders.
    Empty,
    /// Its store belongs to a cluster.
    Member {
        /// The cluster's UUID.
        cluster: String,
        /// The cluster's incarnation.
        incarnation: IncarnationId,
    },
}

/// The state of a node's disk.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct DiskReport {
    /// The file system's size, in bytes.
    pub total_bytes: u64,
    /// What is left of it for us, in bytes.
    pub free_bytes: u64,
    /// Below this many free bytes, writes that grow data are refused.
    pub reserve_bytes: u64,
    /// The median time of an fsync of the log of late, in microseconds.
    pub fsync_micros: u64,
    /// fsyncs of the log since the process started.
    pub fsyncs: u64,
    /// What the log holds on disk, in bytes.
    pub log_bytes: u64,
    /// Whether a sync has stalled of late, or syncs have taken far longer than those of its peers.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_slow: bool,
    /// Whether the node therefore gives away whatever it leads. It does not if most disks are slow.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub sheds_leaders: bool,
}

/// What a replica is at this moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum ShardRole {
    /// It leads, and has applied an entry of its own term.
    Leader,
    /// It leads, and serves nothing until an entry of its own term is applied.
    LeaderElect,
    /// It follows.
    Follower,
    /// It follows, and has no vote.
    Learner,
    /// It asks for votes.
    Candidate,
}

/// One replica.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShardReport {
    /// Which shard.
    pub shard: ShardId,
    /// The table it is a part of.
    pub table: TableId,
    /// Its slots.
    pub slots: SlotRange,
    /// The epoch of its descriptor.
    pub shard_epoch: Epoch,
    /// This replica's member id.
    pub peer: PeerId,
    /// What this replica is.
    pub role: ShardRole,
    /// The Raft term.
    pub term: u64,
    /// The member that leads, as far as this replica knows.
    pub leader: Option<PeerId>,
    /// For how long this replica has known of no leader, in milliseconds; none where it knows one.
    #[serde(default)]
    pub leaderless_millis: Option<u64>,
    /// The members, as of the applied index.
    pub members: Vec<Member>,
    /// Whether a joint change is under way.
    pub is_joint: bool,
    /// The last entry in the log.
    pub last_index: u64,
    /// The last entry known to be committed.
    pub committed: u64,
    /// The last entry applied.
    pub applied: u64,
    /// The last entry whose effects are in files of the tablet.
    pub flushed: u64,
    /// The first entry still in the log.
    pub first_index: u64,
    /// The HLC of the last applied entry.
    pub hlc: Hlc,
    /// Keys, expired ones included.
    pub keys: u64,
    /// Keys with a time to live.
    pub expires: u64,
    /// The size of the tablet's files, in bytes.
    #[serde(default)]
    pub file_bytes: u64,
    /// On the leader: how far each other member is.
    pub progress: Vec<Progress>,
    /// On the leader of an archived shard: what the bucket has of it.
    #[serde(default)]
    pub archive: Option<ShardArchive>,
    /// The last checkpoint that counts, as far as this replica applied.
    #[serde(default)]
    pub checkpoint: Option<CheckpointReport>,
    /// On the leader: a checkpoint under way.
    #[serde(default)]
    pub checkpointing: Option<Checkpointing>,
    /// The last comparison of the shard's replicas whose entry this process applied.
    #[serde(default)]
    pub comparison: Option<ComparisonReport>,
    /// Why it stopped for ever, if it did.
    #[serde(default)]
    pub stopped: Option<String>,
    /// On the leader: what lay in the bucket when the shard was last looked through for old values.
    #[serde(default)]
    pub frozen: Option<Frozen>,
    /// What it still needs the source of its restore for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub needs_source: Option<SourceNeed>,
    /// Of a leader: about how many bytes of keys and values each half of its slots has on the volume.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub half_bytes: Option<[u64; 2]>,
    /// What it has left to do after a split.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub split_work: Option<SplitWork>,
    /// Of a leader whose table has a change stream.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stream: Option<StreamReport>,
    /// The forced recoveries of its shard.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub recoveries: Vec<Recovery>,
    /// Set while the voters that are not banned are too few for a quorum.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub survivor: Option<Survivor>,
    /// The number of the shard loop that has this replica. Older builds never say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub shard_loop: Option<u16>,
    /// Of a leader that serves. Older builds never say.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub load: Option<ShardLoad>,
}

impl ShardReport {
    /// A fork epoch and an archived index behind which the shard has no write up to a moment. Only a leader that has archived that far knows.
    pub fn backup_end(&self, time_millis: u64) -> Option<(u64, u64)> {
        let archive = self.archive.as_ref().filter(|archive| archive.recovery_latest_millis >= time_millis)?;
        let forks = self.recoveries.iter().filter(|recovery| recovery.fork.is_some());
        Some((forks.map(|recovery| recovery.shard_epoch.0).max().unwrap_or(0), archive.archived))
    }
}

/// A replica whose shard has lost its quorum for good.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Survivor {
    /// The term of the last entry in its log.
    pub last_term: u64,
    /// Whether it was ordered to go on alone.
    pub is_chosen: bool,
    /// Why the last attempt at that has failed.
    pub failure: Option<String>,
    /// The last index before a hole in the archived log, if that is why.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub hole: Option<u64>,
}

/// Why a restored replica depends on the archive that it was restored from; the first reason that applies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "for")]
pub enum SourceNeed {
    /// Files of an attach-first restore have not arrived.
    Files {
        /// Their size, in bytes.
        absent_bytes: u64,
        /// The size of all files that it began without, in bytes.
        total_bytes: u64,
        /// Why one of them cannot be fetched; it is tried again for ever.
        problem: Option<ObjectProblem>,
    },
    /// On the leader: the shard has no checkpoint of its own in the bucket.
    Checkpoint,
    /// On the leader: cold values may lie under another path.
    ColdValues,
}

/// Values that lie in the bucket.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Frozen {
    /// Their keys.
    pub keys: u64,
    /// The rows that live in slabs: records and elements.
    #[serde(default)]
    pub rows: u64,
    /// Their size, in bytes.
    pub bytes: u64,
    /// What nobody needs any more of the objects that they lie in, in bytes.
    #[serde(default)]
    pub dead_bytes: u64,
    /// What of them lies in the archive that the cluster was restored from, in bytes.
    #[serde(default)]
    pub elsewhere_bytes: u64,
    /// After which time a value counted as old, in milliseconds.
    #[serde(default)]
    pub age_millis: u64,
}

/// What a replica held at the entry of a comparison. Replicas of one shard differ where one of these differs at the same index.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ComparisonReport {
    /// Which comparison, as named by its order.
    pub comparison: u64,
    /// The index of its entry.
    pub index: u64,
    /// That entry's term.
    pub term: u64,
    /// The last HLC handed out before it.
    pub hlc: Hlc,
    /// Keys as counted, expired ones included.
    pub keys: u64,
    /// Keys with a time to live, as counted.
    pub expires: u64,
    /// What was found behind these numbers.
    pub state: ComparisonState,
}

/// How far a replica is with a comparison.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "state")]
pub enum ComparisonState {
    /// It reads.
    Digesting,
    /// It has read everything.
    Done {
        /// Records: keys, elements of collections, and entries of the expiry index.
        records: u64,
        /// SHA-256 of all of them, as 64 hexadecimal digits.
        digest: String,
    },
    /// It could not read, or had no room to.
    Failed {
        /// Why, and what to do, in one sentence.
        message: String,
    },
}

/// What the bucket has of a shard. None of it is ever better than the truth.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct ShardArchive {
    /// The last index of the contiguous prefix that reads back.
    pub archived: u64,
    /// Every write acknowledged before this moment survives the loss of all nodes: milliseconds since the Unix epoch. 0 until the leader has compared
    /// the shard's log with the archive.
    pub recovery_latest_millis: u64,
    /// How far that is behind, in milliseconds.
    pub lag_millis: u64,
    /// Bytes of log that only the nodes have.
    pub bytes_at_risk: u64,
    /// Entries that the archive never had, each until a checkpoint covered it: first and last index.
    pub gaps: Vec<(u64, u64)>,
}

/// A checkpoint in the bucket.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct CheckpointReport {
    /// The number of its document.
    pub number: u64,
    /// What it holds: fork epoch, index, term and HLC of its last entry, and of which shard.
    pub at: ShardOrigin,
    /// It holds every write acknowledged before this moment: milliseconds since the Unix epoch.
    pub covers_millis: u64,
    /// The size of its files, in bytes.
    pub bytes: u64,
}

/// A checkpoint under way.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Checkpointing {
    /// Bytes uploaded.
    pub done_bytes: u64,
    /// Bytes to upload; 0 while nobody knows.
    pub total_bytes: u64,
    /// What keeps it from going on; it is tried again for ever.
    pub problem: Option<ObjectProblem>,
}

/// How far a member is, as its leader sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Progress {
    /// Which member.
    pub peer: PeerId,
    /// The last entry known to be on its disk.
    pub matched: u64,
    /// Whether it is being sent a snapshot.
    pub in_snapshot: bool,
    /// Whether it answered within the last election timeout.
    pub is_active: bool,
    /// For how long the leader has not known it to keep up, in milliseconds; none where it keeps up. A member that keeps up may lack the
    /// entries of the last moment, as under writes every member does.
    #[serde(default)]
    pub behind_millis: Option<u64>,
    /// How much of the shard's files was sent to it, while it is being sent a snapshot.
    #[serde(default)]
    pub copied: Option<Copied>,
}

/// How far a copy of a tablet is.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Copied {
    /// Bytes that are there, those of an earlier attempt included.
    pub done_bytes: u64,
    /// All bytes.
    pub total_bytes: u64,
    /// How long this attempt has run, in milliseconds.
    pub millis: u64,
}

/// A node that this one hears.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Heard {
    /// The other's store.
    pub store: StoreId,
    /// How long ago, in milliseconds.
    pub millis_ago: u64,
}

/// Something that ails a node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Problem {
    /// What kind.
    pub class: ProblemClass,
    /// What, and what to do, in one sentence.
    pub message: String,
}

/// What ails a node: a closed list, shared by conditions, events and metric labels.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, PartialOrd, Ord, Serialize, Deserialize)]
pub enum ProblemClass {
    /// The disk is below its reserve.
    DiskFull,
    /// The disk takes long to sync.
    DiskSlow,
    /// The clock is too far from the quorum's to lead.
    ClockSkew,
    /// Writes to a shard are quicker than a copy of it, which starts again and again.
    CopyTooSlow,
    /// A replica stopped because applying an entry failed.
    ReplicaStopped,
    /// The archive's store fails, or the path is not ours.
    ArchiveFailing,
    /// A class that only a newer node knows.
    #[serde(other)]
    Other,
}

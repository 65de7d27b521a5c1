//! Orders: what the operator asks of one node.

use crate::Catalog;
use serde::{Deserialize, Serialize};
use std::{
    collections::{BTreeMap, BTreeSet},
    net::IpAddr,
};
use strata_base::{Epoch, Hlc, IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};

/// One order to one node.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Order {
    /// The epoch it was made for; a node refuses what is older than it has seen.
    pub epoch: Epoch,
    /// The cluster it is for, as named by the operator (a UUID).
    pub cluster: String,
    /// The incarnation it is for.
    pub incarnation: IncarnationId,
    /// The store it is for: a disk that was emptied is another store, and must not obey what was meant for its predecessor.
    pub store: StoreId,
    /// What to do.
    pub order: OrderKind,
}

/// A backup that the bucket records.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct RecordedBackup {
    /// The name of its KVBackup.
    pub name: String,
    /// It holds every write up to this moment, in milliseconds since the Unix epoch.
    pub time_millis: u64,
    /// The UID of the namespace of its KVBackup.
    pub namespace_uid: String,
}

/// What to do.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields, tag = "kind")]
pub enum OrderKind {
    /// Never listen to these stores again.
    Ban {
        /// They are added to those that are banned already.
        stores: BTreeSet<StoreId>,
    },
    /// Go on as the only voter of a shard whose quorum is banned, with all that this replica and the bucket hold.
    ForceMembers {
        /// Which shard.
        shard: ShardId,
        /// The epoch of the descriptor that it was decided on.
        shard_epoch: Epoch,
        /// Give up the archived writes behind this hole. Only for a survivor that reports it: older builds refuse the field.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        accepted_hole: Option<u64>,
    },
    /// Delete all that this quarantined store holds. The process ends, and the next one has an empty store with a new id.
    DiscardStore {
        /// The reason, as reported.
        quarantine: String,
    },
    /// Go on with what is left of this quarantined store, although acknowledged writes may be lost. The process ends, and the next one does so.
    AcceptLoss {
        /// The reason, as reported.
        quarantine: String,
    },
    /// Belong to the cluster and incarnation of this order. Only an empty store obeys; one that already belongs there is done.
    Join,
    /// Know these nodes: where peers are reached, and what clients are told. Replaces what was known.
    Directory {
        /// Every node of the cluster, this one included.
        nodes: Vec<NodeAddress>,
        /// How many bytes a second the node may send to copy replicas and to upload checkpoints, both together. None: as many as before, at first 100 MiB.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        copy_bytes_per_second: Option<u64>,
        /// IP addresses to try before the hosts of `nodes` are resolved. Only for a node that reports `takesPeerIps`.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        peer_ips: BTreeMap<StoreId, IpAddr>,
    },
    /// Create this replica of a shard that never existed before. All members get the same order.
    CreateShard {
        /// Follows from (incarnation, table, ordinal).
        shard: ShardId,
        /// The table it is a part of.
        table: TableId,
        /// Its slots.
        slots: SlotRange,
        /// All its first members, all voters.
        members: Vec<Member>,
        /// What it continues: fetched before by [`OrderKind::Restore`]. None for a shard that begins empty.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        origin: Option<ShardOrigin>,
    },
    /// Give the leadership of a shard to another member that has caught up.
    TransferLeader {
        /// Which shard.
        shard: ShardId,
        /// The member that shall lead.
        to: PeerId,
    },
    /// Lead nothing for this long, then lead again if elected: a lease, so that a dead operator does not leave a node without leaders for ever.
    EvictLeaders {
        /// How long, in milliseconds from receipt; 0 ends the eviction.
        for_millis: u64,
    },
    /// Change the members of a shard that this node leads: one learner added, or voters swapped in one joint change.
    ChangeMembers {
        /// Which shard.
        shard: ShardId,
        /// The epoch of the shard's descriptor that the change was decided on.
        shard_epoch: Epoch,
        /// All changes, made at once.
        changes: Vec<MemberChange>,
    },
    /// Archive below the path of the node's configuration from now on, as this owner. Every node of the cluster gets the same order; the leader
    /// of the first shard takes the path, writes `cluster/0` and registers the lives of all nodes. Reports show how far it is.
    OpenArchive {
        /// Who claims the path, and what for.
        claim: ArchiveClaim,
    },
    /// Fetch from a bucket what these shards continue, up to their cuts, and keep it until [`OrderKind::CreateShard`] names it. Nothing of it is
    /// served before. Given again, after a restart too, it goes on without fetching finished files twice.
    Restore {
        /// What to fetch.
        restore: RestoreOrder,
    },
    /// Have a checkpoint of a shard that this node leads, in the bucket, which holds every write acknowledged before that moment. Done when there is
    /// one; reports show it.
    Checkpoint {
        /// Which shard.
        shard: ShardId,
        /// Milliseconds since the Unix epoch. An older checkpoint serves where nothing was written since.
        not_before_millis: u64,
    },
    /// Remove from the bucket what only a restore to a moment before this one would need. Backups and restores that are under way were asked before. For the leader
    /// of the first shard, which takes its time; reports show how far it is. What was ordered before cannot be taken back.
    TrimArchive {
        /// The earliest moment that must stay restorable, in milliseconds since the Unix epoch.
        before_millis: u64,
        /// Checkpoints of backups that are not recorded, the first of each shard: it stays, with all that follow.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        keep: BTreeMap<ShardId, u64>,
        /// Nothing younger than this is removed, by the node's own clock, in milliseconds. The archive is trimmed eight times in it.
        retention_millis: u64,
        /// If given, the earlier incarnations of the path are trimmed too, except these, and reports list their backups. From feature level 8 on,
        /// and only while no replica lacks files.
        #[serde(default, skip_serializing_if = "Option::is_none")]
        earlier_except: Option<BTreeSet<IncarnationId>>,
    },
    /// Record a complete backup in the bucket, and keep what it needs however far the archive is trimmed. For the leader of the first shard; done
    /// when its report names the backup.
    RecordBackup {
        /// Its name and moment. The log must be archived up to that moment.
        backup: RecordedBackup,
        /// The checkpoint of each shard; none holds a later write.
        checkpoints: BTreeMap<ShardId, u64>,
        /// The [end](crate::ShardReport::backup_end) of each shard. Only from feature level 10 on: older builds refuse the field.
        #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
        ends: BTreeMap<ShardId, (u64, u64)>,
    },
    /// Forget a backup, and remove what only it needs. For the leader of the first shard.
    ReleaseBackup {
        /// As reported.
        backup: RecordedBackup,
        /// The order takes effect when it is given again at least this much later, in milliseconds.
        grace_millis: u64,
    },
    /// Have every replica of a shard that this node leads digest what it holds at one entry of the shard's log. Nothing of the data changes. Reports
    /// show what each replica found. No node of an earlier version may have a replica of the shard: it would stop at an entry that it does not know.
    Compare {
        /// Which shard.
        shard: ShardId,
        /// Names the comparison: drawn at random by who asks for it, so that its outcome is told from that of others.
        comparison: u64,
    },
    /// Agree on the next version of the catalog. For the leader of the first shard; reports show when it is in effect. All nodes must be of a version that
    /// knows tables.
    ChangeCatalog {
        /// All of it. Refused unless its version follows the one in effect.
        catalog: Catalog,
    },
}

impl OrderKind {
    /// How often nodes act on [`OrderKind::TrimArchive`] within one retention.
    pub const TRIMS: u64 = 8;
}

/// Who claims an archive path, and what for.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ArchiveClaim {
    /// The UID of the Kubernetes namespace.
    pub namespace_uid: String,
    /// The UID of the `KVCluster`.
    pub kv_cluster_uid: String,
    /// Whether a cluster may lie there already, to be continued; otherwise only a path where nobody ever was is taken.
    pub may_continue: bool,
    /// The UID of a `KVCluster` of the same namespace that Kubernetes, asked live, no longer has: its path needs no watching.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub gone: Option<String>,
    /// Incarnations that an explicit restore leaves behind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub retire: Vec<IncarnationId>,
    /// The bytes of `cluster/0.json`, as first persisted in status: exactly these go into the bucket.
    pub document: String,
}

/// Where a cluster's archive lies.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ArchivePlace {
    /// The store's endpoint, such as `https://s3.example.org`. Credentials are those of the node's configuration.
    pub store: String,
    /// The bucket.
    pub bucket: String,
    /// The path within.
    pub path: String,
}

/// What to fetch from a bucket.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestoreOrder {
    /// Where the parent lies.
    pub source: ArchivePlace,
    /// The parent incarnation.
    pub incarnation: IncarnationId,
    /// Whether the plan was made without objects that are damaged or missing.
    #[serde(default)]
    pub accept_damage: bool,
    /// Whether shards are ready without their large files, which they then fetch while they serve. Otherwise everything is fetched first.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub attach_first: bool,
    /// All shards of the new incarnation; the node fetches those that have it as a member.
    pub shards: Vec<RestoreShard>,
    /// The outline of the plan that found these cuts, which saves the node from planning. Only for nodes that report `takesOutlines`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub outline: Option<String>,
}

/// A shard that continues one of the parent.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct RestoreShard {
    /// The new shard.
    pub shard: ShardId,
    /// The stores of its first members.
    pub stores: Vec<StoreId>,
    /// What it continues.
    pub origin: ShardOrigin,
}

/// What a shard continues, and up to where.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct ShardOrigin {
    /// The shard of the parent incarnation.
    pub shard: ShardId,
    /// Which history of it.
    pub fork_epoch: u64,
    /// The last entry that counts; the new shard's first has the next index.
    pub index: u64,
    /// That entry's term.
    pub term: u64,
    /// That entry's HLC.
    pub hlc: Hlc,
}

/// A member of a shard.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct Member {
    /// Its id in the shard's Raft group.
    pub peer: PeerId,
    /// The store it lies on.
    pub store: StoreId,
    /// Whether it votes.
    pub role: MemberRole,
}

/// Whether a member votes.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub enum MemberRole {
    /// Counts for a quorum.
    Voter,
    /// Receives the log, and counts for nothing.
    Learner,
}

/// A change of one member.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", deny_unknown_fields, tag = "change")]
pub enum MemberChange {
    /// Add it, or change its role.
    Put {
        /// The member as it shall be.
        member: Member,
    },
    /// Remove it for ever.
    Remove {
        /// The member's id, never to be used again.
        peer: PeerId,
    },
}

/// Where a node is.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", deny_unknown_fields)]
pub struct NodeAddress {
    /// The node's store.
    pub store: StoreId,
    /// Its failure domain.
    pub zone: String,
    /// `host:port` of the Raft transport, as other nodes reach it.
    pub peer: String,
    /// The host that clients are told in MOVED and CLUSTER SLOTS.
    pub client_host: String,
    /// The port for plain clients.
    pub plain_port: u16,
    /// The port for Redis Cluster clients.
    pub cluster_port: u16,
}

/// What became of an order.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", rename_all_fields = "camelCase", tag = "answer")]
pub enum Answer {
    /// It is done, now or before.
    Done,
    /// It has begun; reports show how far it is.
    Accepted,
    /// It was not done, and nothing changed.
    Refused {
        /// What kind of reason.
        class: RefusalClass,
        /// The reason, and the remedy, in one sentence.
        message: String,
    },
}

/// Why an order was refused: a closed list.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, thiserror::Error)]
pub enum RefusalClass {
    /// A newer epoch was obeyed before.
    #[error("StaleEpoch")]
    StaleEpoch,
    /// The node's store belongs to another cluster or incarnation, or is another store.
    #[error("WrongIdentity")]
    WrongIdentity,
    /// The node does not lead the shard; another one may.
    #[error("NotLeader")]
    NotLeader,
    /// The node has no replica of the shard.
    #[error("NoSuchShard")]
    NoSuchShard,
    /// The order contradicts what exists: other members, other slots, an older descriptor.
    #[error("Conflict")]
    Conflict,
    /// Not now: something it needs is still under way.
    #[error("NotReady")]
    NotReady,
    /// The archive path belongs to another living cluster, or holds one where none was expected.
    #[error("ForeignOwner")]
    ForeignOwner,
    /// The order makes no sense.
    #[error("Invalid")]
    Invalid,
}

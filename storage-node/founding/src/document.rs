//! `cluster/0.json`: the document that makes an incarnation exist.

use crate::{PlannedRestore, ShardCut};
use strata_archive::{
    Cut,
    format::documents::{ClusterDocument, MemberDocument, Origin, ParentReference, ShardDocument, TableDocument},
};
use strata_base::{Epoch, Hlc, IncarnationId, PeerId, StoreId};
use strata_planner::PlannedShard;

/// Where the log of a shard that begins empty begins: behind this entry, as the Raft groups of nodes have it.
pub const BEGINNING: Cut = Cut { fork_epoch: 0, index: 5, term: 5, hlc: Hlc::ZERO };

/// What the shards hold when their archive begins.
#[derive(Clone, Debug, PartialEq)]
pub enum Beginning {
    /// Nothing.
    Empty,
    /// Writes that no archive has. Nothing can be restored before every shard has a checkpoint.
    Running {
        /// When the archive was added, in milliseconds since the Unix epoch.
        now_ms: u64,
    },
    /// What a restore brings back.
    Restored {
        /// The parent, as the document names it.
        parent: ParentReference,
        /// The restore.
        plan: Box<PlannedRestore>,
    },
}

/// The first document of an incarnation. Restored shards come in the order of the plan's. Others have the default table and the first feature
/// level: the caller adds what else the cluster has.
pub fn first_document(
    cluster: &str,
    incarnation: IncarnationId,
    replication_factor: i32,
    beginning: &Beginning,
    planned: &[PlannedShard],
) -> ClusterDocument {
    let (parent, plan, start) = match beginning {
        Beginning::Empty => (None, None, BEGINNING),
        // The HLC must not be zero: it tells readers that the shard held data before its first archived entry.
        Beginning::Running { now_ms } => (None, None, Cut { hlc: Hlc::from_millis((*now_ms).max(1)), ..Cut::default() }),
        Beginning::Restored { parent, plan } => (Some(parent.clone()), Some(plan), Cut::default()),
    };
    let member = |(peer, store): &(PeerId, StoreId)| MemberDocument { peer: *peer, store: *store, voter: true };
    let shard = |(planned, cut): (&PlannedShard, Option<&ShardCut>)| ShardDocument {
        shard: planned.shard,
        table: planned.table,
        slots: planned.slots,
        epoch: Epoch(1),
        members: planned.members.iter().map(member).collect(),
        forks: Vec::new(),
        origin: cut.map(|cut| Origin { shard: cut.shard, cut: cut.cut }),
        start,
        split_from: None,
    };
    let cuts = plan.iter().flat_map(|plan| &plan.shards).map(Some).chain(std::iter::repeat(None));
    let mut shards: Vec<ShardDocument> = planned.iter().zip(cuts).map(shard).collect();
    shards.sort_by_key(|shard| shard.shard);
    let mut document = ClusterDocument {
        cluster: cluster.to_owned(),
        incarnation,
        number: 0,
        parent,
        shards,
        lives: Vec::new(),
        tables: plan.map_or_else(|| vec![TableDocument::default()], |plan| plan.tables.clone()),
        settings: [("replicationFactor".to_owned(), replication_factor.into())].into(),
        retention: None,
    };
    document.raise_level(plan.map(|plan| plan.feature_level).unwrap_or_default());
    document
}

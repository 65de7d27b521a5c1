//! The orders that follow from a first document.

use strata_archive::format::documents::{ClusterDocument, ParentReference, ShardDocument};
use strata_base::{PeerId, ShardId, SlotRange, StoreId, TableId};
use strata_node_api::{ArchivePlace, Member, MemberRole, OrderKind, RestoreOrder, RestoreShard, ShardOrigin};

/// What a shard continues.
pub fn origin(document: &ClusterDocument, shard: ShardId) -> Option<ShardOrigin> {
    let origin = document.shard(shard)?.origin?;
    let cut = origin.cut;
    Some(ShardOrigin { shard: origin.shard, fork_epoch: cut.fork_epoch, index: cut.index, term: cut.term, hlc: cut.hlc })
}

/// The order to fetch what the shards continue. `parent` must name its bucket.
pub fn restore(parent: &ParentReference, document: &ClusterDocument, attach_first: bool) -> RestoreOrder {
    let shard = |shard: &ShardDocument| {
        let stores = shard.members.iter().map(|member| member.store).collect();
        Some(RestoreShard { shard: shard.shard, stores, origin: origin(document, shard.shard)? })
    };
    RestoreOrder {
        source: ArchivePlace {
            store: parent.place.store.clone(),
            bucket: parent.place.bucket.clone(),
            path: parent.path.path().to_owned(),
        },
        incarnation: parent.incarnation,
        accept_damage: false,
        attach_first,
        shards: document.shards.iter().filter_map(shard).collect(),
        outline: None,
    }
}

/// The order to create a replica of a shard whose first members all vote.
pub fn create_shard(
    shard: ShardId,
    table: TableId,
    slots: SlotRange,
    members: &[(PeerId, StoreId)],
    document: Option<&ClusterDocument>,
) -> OrderKind {
    let members = members.iter().map(|(peer, store)| Member { peer: *peer, store: *store, role: MemberRole::Voter }).collect();
    OrderKind::CreateShard { shard, table, slots, members, origin: document.and_then(|document| origin(document, shard)) }
}

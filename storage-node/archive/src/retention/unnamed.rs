//! Shards that have left objects in the archive, although no cluster document ever names them. No restore reads those objects.

use crate::{
    format::{
        documents::{ClusterDocument, Retention, ShardDocument},
        layout::{NUMBER_MAX, Name, ObjectId},
    },
    read::survey::Source,
};
use std::collections::BTreeSet;
use strata_base::{SLOT_COUNT, ShardId};

/// The unnamed shards that are gone, if a review of `newest` keeps `kept`.
pub(super) async fn gone(source: &Source, newest: &ClusterDocument, kept: &Retention) -> BTreeSet<ShardId> {
    let (mut gone, floor_ms) = (BTreeSet::new(), kept.floor_ms);
    // Only a new archive has copied segments. Tables that the document omits would look like dropped ones.
    let may_have_copies = !newest.archive_epoch().is_first() && newest.ended_tables().is_none();
    if may_have_copies && newest.added_at().is_some_and(|added| added.millis() < floor_ms) {
        gone = shards_with_segments(source).await;
        gone.retain(|shard| newest.shard(*shard).is_none() && newest.has_ended(*shard, floor_ms));
    }
    // No list shows whose files an unfinished checkpoint has left. So all skipped ids are swept, once: when the floor reaches the next child.
    let is_reached = |by: &Retention, shard: ShardId| by.checkpoints.contains_key(&shard) || by.gone.contains(&shard);
    for child in &newest.shards {
        if is_reached(kept, child.shard) && newest.retention.as_ref().is_none_or(|last| !is_reached(last, child.shard)) {
            gone.extend(skipped_before(newest, child));
        }
    }
    gone.retain(|shard| kept.backups.iter().all(|backup| !backup.checkpoints.contains_key(shard)));
    gone
}

/// The ids of the children that forced recoveries of its parent may have given up for this one. Each child of a table gets a higher ordinal
/// than all before it, and only the last can still be published.
fn skipped_before(newest: &ClusterDocument, child: &ShardDocument) -> Vec<ShardId> {
    if child.split_from.and_then(|from| newest.shard(from.shard)).is_none_or(|parent| parent.forks.is_empty()) {
        return Vec::new();
    }
    let id = |ordinal: u32| ShardId::derive(newest.incarnation.0, child.table.0, ordinal);
    let own = (0..u32::from(SLOT_COUNT)).find(|ordinal| id(*ordinal) == child.shard).unwrap_or(0);
    (0..own).rev().map(id).take_while(|shard| newest.shard(*shard).is_none()).collect()
}

/// Takes one list for each of them at most, and one more.
async fn shards_with_segments(source: &Source) -> BTreeSet<ShardId> {
    let (Source { client, at }, mut shards, mut after) = (source, BTreeSet::new(), None);
    loop {
        let (page, more) = client.list(&at.place, at.path.all_segments_prefix(at.incarnation), after.take()).await;
        for object in page {
            after = Some(match at.path.parse(&object.key) {
                Ok(Name::Segment(_, shard, ..)) => {
                    shards.insert(shard);
                    source.key(Name::Segment(at.incarnation, shard, NUMBER_MAX, ObjectId(u128::MAX)))
                }
                _ => object.key,
            });
        }
        if !more || after.is_none() {
            return shards;
        }
    }
}

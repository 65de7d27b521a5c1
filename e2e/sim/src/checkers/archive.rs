//! What the bucket must hold while the cluster runs: the files of checkpoints, the segments of tablets, and every split and fork.

use crate::{
    models::{
        bucket::{Bucket, layout, newest_document},
        cluster::Cluster,
    },
    runtime::Context,
    schedule::fault::Disaster,
    violation::{Check, Violation},
};
use std::collections::BTreeSet;
use strata_archive::{
    format::{
        documents::{CheckpointDocument, ClusterDocument, Document},
        layout::{FileKind, Name},
        segment,
    },
    store::MemoryObjects,
};
use strata_base::{Hlc, IncarnationId, ShardId};
use strata_engine::{
    log::{LogState, LogStore},
    tablet::{MemoryTablet, Tablet},
};
use strata_node::{bridge::segment_rows, descriptor::ReplicaRecord};
use strata_node_api::{Recovery, ShardReport};

/// Follows the references from checkpoint documents to their files.
#[derive(Default)]
pub(crate) struct ReferenceChecker {
    /// Documents whose files were found.
    resolved: BTreeSet<String>,
}

impl ReferenceChecker {
    /// Every file that a checkpoint's document names is in the bucket.
    pub(super) fn check(&mut self, cluster: &Cluster) -> Result<(), Violation> {
        let Some(bucket) = &cluster.bucket else { return Ok(()) };
        let store = bucket.store.inner();
        for key in store.keys() {
            let Ok(Name::Checkpoint(incarnation, shard, number)) = layout().parse(&key) else { continue };
            if self.resolved.contains(&key) || number < first_checkpoint(store, incarnation, shard) {
                continue;
            }
            let document = CheckpointDocument::decode(&store.peek(&key).unwrap_or_default());
            let document = document.map_err(|error| Check::Bucket.says(format!("{key}: {error}")))?;
            for file in document.files {
                let name = layout().key(Name::File(incarnation, file.object, FileKind::of(&file.name)));
                let size = store.peek(&name).map(|bytes| bytes.len() as u64);
                if size != Some(file.size) {
                    let sentence = format!("{key} names {name} of {} bytes, and the bucket has {size:?}", file.size);
                    return Err(Check::Bucket.says(sentence));
                }
            }
            self.resolved.insert(key);
        }
        Ok(())
    }
}

/// The first checkpoint that is kept of a shard, as the newest cluster document says.
fn first_checkpoint(store: &MemoryObjects, incarnation: IncarnationId, shard: ShardId) -> u64 {
    let newest = newest_document(store, incarnation);
    // The last checkpoint of a replaced table may arrive after retention has removed the table.
    let is_gone = |newest: &ClusterDocument| newest.shard(shard).is_none() && newest.has_ended(shard, newest.floor_ms());
    newest.map_or(0, |newest| if is_gone(&newest) { u64::MAX } else { newest.first_checkpoint(shard) })
}

/// What is not archived lies in a log. New members are filled by snapshots, whose logs begin late, and an added archive keeps none at first.
pub(super) fn check_cuts(cx: &Context, cluster: &Cluster) -> Result<(), Violation> {
    let drops = cx.options.archive_bound.is_some_and(|bound| bound.drops);
    if cluster.bucket.is_none() || cluster.changes_members || drops || cx.options.adds_archive_micros.or(cluster.archive.added_ms).is_some()
    {
        return Ok(());
    }
    for (shard, _) in &cluster.shards {
        let records = cluster.nodes.iter().filter_map(|node| node.disk.log.state(*shard, LogState::Replica));
        let places: Vec<(u64, u64)> = records
            .filter_map(|bytes| match ReplicaRecord::decode(&bytes) {
                Ok(ReplicaRecord::Here { truncated_index, archived_index, .. }) => Some((truncated_index, archived_index)),
                _ => None,
            })
            .collect();
        let cut = places.iter().map(|(cut, _)| *cut).min().unwrap_or(0);
        let archived = places.iter().map(|(_, archived)| *archived).max().unwrap_or(0);
        // The log of a split's child begins at the split entry.
        let may_begin_there = |bucket: &Bucket| match newest_document(bucket.store.inner(), bucket.first.incarnation) {
            Some(newest) => newest.shard(*shard).is_some_and(|of| of.start.index == cut),
            // The nodes were told of an empty store, which cannot say where an idle child began.
            None => bucket.first.shard(*shard).is_none() && archived == 0,
        };
        if cut > archived && !cluster.bucket.as_ref().is_some_and(may_begin_there) {
            let sentence = format!("every log of shard {shard} is cut up to {cut}, and only {archived} is archived");
            return Err(Check::Cuts.says(sentence));
        }
    }
    Ok(())
}

/// A recovered shard promises nothing that a restore would overlook.
pub(super) fn check_fork(cx: &Context, cluster: &Cluster, replica: &ShardReport) -> Result<(), Violation> {
    let (Some(bucket), Some(archive), false) = (&cluster.bucket, &replica.archive, replica.recoveries.is_empty()) else { return Ok(()) };
    let store = bucket.store.inner();
    let Some(newest) = newest_document(store, bucket.first.incarnation) else { return Ok(()) };
    if archive.recovery_latest_millis == 0 || newest.shard(replica.shard).is_none_or(|of| !of.forks.is_empty()) {
        return Ok(());
    }
    let needs_no_fork = |recovery: &Recovery| recovery.fork.is_none() && begins_after(cluster, store, &newest, recovery);
    if cx.options.disaster == Some(Disaster::ArchiveLost) && replica.recoveries.iter().all(needs_no_fork) {
        return Ok(());
    }
    Err(Check::Promise.says(format!("shard {} counts as archived, and no cluster document has its fork", replica.shard)))
}

/// Whether a new archive has nothing to fork: no lost store may upload to it, and it has no state of the shard from before the recovery.
fn begins_after(cluster: &Cluster, store: &MemoryObjects, newest: &ClusterDocument, recovery: &Recovery) -> bool {
    let is_new = !newest.archive_epoch().is_first() && newest.shard(recovery.shard).is_some_and(|of| of.added_at().is_some());
    let names_lost = newest.lives.iter().any(|life| cluster.nodes.iter().any(|node| node.disk.identity.banned.contains(&life.store)));
    let first = store.peek(&layout().key(Name::Checkpoint(newest.incarnation, recovery.shard, 0)));
    is_new && !names_lost && first.is_none_or(|bytes| CheckpointDocument::decode(&bytes).is_ok_and(|of| of.at.hlc >= recovery.last_write))
}

/// What the bucket must hold for a leader that has the newest state of its shard.
pub(super) fn check_split(cx: &Context, cluster: &Cluster, tablet: &MemoryTablet, leader: &ShardReport) -> Result<(), Violation> {
    let Some(bucket) = cluster.bucket.as_ref().filter(|_| cx.options.splits.is_some() && cluster.archive.is_whole) else { return Ok(()) };
    let (store, shard) = (bucket.store.inner(), leader.shard);
    if cluster.catalog().ordered_split().is_some_and(|split| split.parent == shard && split.slots != leader.slots)
        && leader.split_work.is_none()
        && newest_document(store, bucket.first.incarnation)
            .is_some_and(|newest| newest.shard(shard).is_some_and(|of| of.slots != leader.slots))
    {
        return Err(Check::Bucket.says(format!("shard {shard} has trimmed keys that a restore would look for in it")));
    }
    if cluster.catalog().ordered_split().is_some_and(|split| split.child == shard)
        && leader.archive.as_ref().is_some_and(|archive| archive.recovery_latest_millis > 0)
        && newest_document(store, bucket.first.incarnation).is_some_and(|newest| newest.shard(shard).is_none())
    {
        return Err(Check::Promise.says(format!("shard {shard} calls writes archived, and no restore would find it")));
    }
    let attached = attached_segments(tablet).unwrap_or_default();
    check_lender(cluster, shard, &attached)?;
    // The store may have been exchanged for an empty one.
    let gone = attached.into_iter().map(|name| layout().key(name)).find(|key| store.peek(key).is_none() && !store.keys().is_empty());
    gone.map_or(Ok(()), |key| Err(Check::Bucket.says(format!("shard {shard} needs {key}, which is gone"))))
}

/// Retention sees only the parent's rows, so they must keep every segment of the parent that the child uses.
fn check_lender(cluster: &Cluster, child: ShardId, used: &[Name]) -> Result<(), Violation> {
    let Some(split) = cluster.catalog().split_into(child).copied() else { return Ok(()) };
    let parent = cluster.leader(split.parent).filter(|(_, led)| led.slots != split.slots);
    let kept = parent.and_then(|(node, _)| attached_segments(&*cluster.nodes[node].disk.tablets.newest(split.parent)?).ok());
    let is_given_up = |name: &&Name| {
        matches!(name, Name::Segment(_, owner, ..) if *owner == split.parent) && kept.as_ref().is_some_and(|kept| !kept.contains(name))
    };
    used.iter()
        .find(is_given_up)
        .map_or(Ok(()), |name| Err(Check::Bucket.says(format!("shard {child} uses {name:?}, which its parent has detached"))))
}

/// The segments that the keys of a tablet may need.
pub(crate) fn attached_segments(tablet: &dyn Tablet) -> Result<Vec<Name>, Box<dyn std::error::Error>> {
    let Some(file) = segment_rows::file_of(tablet)? else { return Ok(Vec::new()) };
    let rows = segment::frames(&file)?.into_iter().filter_map(segment_rows::DECODER.of_frame);
    Ok(rows.filter(|row| row.detached == Hlc::ZERO).map(|row| row.name).collect())
}

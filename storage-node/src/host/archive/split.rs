//! The archiver's part of a split: the child's first checkpoint, and what the halves may say of their archive.
//!
//! Both halves upload at once. Until a cluster document names the child, a restore takes the parent with its old slots, which has kept the
//! child's keys as they were at the split. So nothing after the split counts as archived before that. In a table with a change
//! stream, the parent [waits](upload_limit) instead.

use super::{ArchiveContext, ArchiveView, Archiver};
use crate::{descriptor::fork_of, host::shard::ReplicaStatus};
use strata_archive::{
    Cut,
    format::documents::{ClusterDocument, ShardDocument, SplitFrom},
    read::tail::Amendment,
};
use strata_base::{Epoch, ShardId};
use strata_node_api::{Catalog, Split, SplitPoint, SplitWork};

/// Makes a document name the children of the published splits.
pub(super) fn describe(document: &mut ClusterDocument, catalog: &Catalog) {
    for split in &catalog.splits {
        if document.shard(split.child).is_none() {
            add_child(document, split, catalog);
        }
    }
    for ShardDocument { shard, split_from, .. } in &mut document.shards {
        split_from.iter_mut().for_each(|from| from.is_finished |= catalog.split_into(*shard).is_none());
    }
}

fn add_child(document: &mut ClusterDocument, split: &Split, catalog: &Catalog) {
    let (Some(SplitPoint { index, term, hlc }), Some((lower, upper))) = (split.point, split.slots.halves()) else { return };
    let Some(parent) = document.shards.iter_mut().find(|shard| shard.shard == split.parent) else { return };
    parent.slots = lower;
    let child = ShardDocument {
        shard: split.child,
        table: split.table,
        slots: upper,
        epoch: Epoch(1),
        members: parent.members.clone(),
        forks: catalog.recoveries.iter().filter(|recovery| recovery.shard == split.child).filter_map(fork_of).collect(),
        origin: None,
        start: Cut { fork_epoch: parent.fork_epoch_of(index), index, term, hlc },
        split_from: Some(SplitFrom { shard: split.parent, is_finished: false }),
    };
    document.shards.push(child);
    document.shards.sort_by_key(|shard| shard.shard);
}

/// Makes a document say what it will once the ordered split is published. The child has uploaded since its birth, so its forced recovery must
/// read and fork its archive like any other.
pub(super) fn anticipate<T>(cx: &ArchiveContext<'_, T>) -> Amendment {
    let catalog = cx.node.routes.catalog();
    let birth = catalog.ordered_split().and_then(|split| cx.shards.status(split.child)?.last_split());
    let published = birth.and_then(|birth| catalog.with_split_published(birth.child, birth.point));
    Box::new(move |document: &mut ClusterDocument| published.iter().for_each(|catalog| describe(document, catalog)))
}

/// The index of an unpublished split, if its parent must upload nothing later. A restored shard has one position in the change stream, which
/// would skip the child's writes.
pub(super) fn upload_limit(replica: &ReplicaStatus, catalog: &Catalog) -> Option<u64> {
    let split = replica.last_split().filter(|split| split.child != replica.shard && !split.is_published(catalog))?;
    catalog.role_of(replica.descriptor.as_ref()?.table).map(|_| split.point.index)
}

impl Archiver {
    /// By the tick: a child gets its first checkpoint once its files hold only its own keys.
    pub(super) fn checkpoint_children<T>(&mut self, cx: &mut ArchiveContext<'_, T>) {
        let catalog = cx.node.routes.catalog();
        let led = catalog.splits.iter().filter_map(|split| cx.shards.status(split.child)).filter(|child| child.is_serving());
        for child in led.filter(|child| child.split_work.is_none() && child.checkpoint_number().is_none()) {
            self.want_checkpoint(child.shard, 1);
        }
        let ordered = catalog.ordered_split().map(|split| split.child);
        self.state.checkpointed_child = ordered.filter(|child| self.has_checkpoint(&cx.view(), *child));
    }

    /// What the leader of a child has left to do in the bucket.
    pub(super) fn report_split_work<T>(&self, cx: &ArchiveView<'_, T>, replica: &ReplicaStatus) -> Option<SplitWork> {
        replica.unfinished_birth(cx.node.routes.catalog()).filter(|_| replica.is_serving())?;
        if !self.has_checkpoint(cx, replica.shard) {
            return Some(SplitWork::Checkpointing);
        }
        (!self.freezing.is_independent(replica, cx.env.now.monotonic_ms)).then_some(SplitWork::CopyingColdValues)
    }

    /// Whether the bucket holds a checkpoint of a led shard. One is agreed only after its predecessor was written.
    pub(super) fn has_checkpoint<T>(&self, cx: &ArchiveView<'_, T>, shard: ShardId) -> bool {
        cx.shards.status(shard).and_then(ReplicaStatus::checkpoint_number) > Some(0) || self.report_checkpoint(cx, shard).is_some()
    }
}

//! Control's part of a split: it spreads the new routes, and has the catalog publish the child.
//!
//! Nodes do that without the operator, since the child's writes cannot be restored until then.

use super::{Control, context::ControlContext};
use crate::{
    descriptor::Descriptor,
    host::{PeerMessage, shard::ReplicaStatus},
    limits::RECOVERY_JUMP,
    routes::Route,
};
use strata_base::{Epoch, ShardId};
use strata_node_api::{Recovery, Split, SplitPoint};

impl Control {
    /// In each turn: notes which children will be made here, and gossips at once when this node begins to lead a half.
    pub(super) fn watch_splits<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let (catalog, loops) = (self.state.routes.catalog(), cx.shards);
        let is_coming = |split: &&Split| match loops.status(split.parent) {
            Some(parent) => !parent.is_stopped && parent.descriptor.as_ref().is_some_and(|known| known.slots.contains(split.slots.last())),
            // Its loop may not have told of it yet.
            None => loops.all().iter().any(|status| status.node_version == 0),
        };
        self.state.coming_children = catalog.splits.iter().filter(is_coming).map(|split| split.child).collect();
        let led_halves = self.led_halves(cx).count();
        if std::mem::replace(&mut self.led_halves, led_halves) < led_halves {
            self.gossip(cx);
        }
    }

    /// The halves of the ordered split that this node leads, once it is applied; each with the child and the split entry.
    fn led_halves<'a, T>(&self, cx: &ControlContext<'a, T>) -> impl Iterator<Item = (&'a ReplicaStatus, ShardId, SplitPoint)> + use<'a, T> {
        let (ordered, loops) = (self.state.routes.catalog().ordered_split().copied(), cx.shards);
        ordered.into_iter().flat_map(|split| [(split.parent, split.child), (split.child, split.child)]).filter_map(|(shard, child)| {
            let half = loops.status(shard).filter(|half| half.is_serving())?;
            Some((half, child, half.last_split().filter(|last| last.child == child)?.point))
        })
    }

    /// With the gossip: tells the leader of the first shard once the bucket can restore the child.
    pub(super) fn tell_split_made<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let is_restorable = |(half, child, point): &(&ReplicaStatus, ShardId, SplitPoint)| {
            // The document that names the child must know in which history of the parent it begins.
            let halves = cx.shards.statuses().filter(|other| other.last_split().is_some_and(|last| last.child == *child));
            if halves.flat_map(ReplicaStatus::recoveries).any(|recovery| !self.state.routes.catalog().recoveries.contains(recovery)) {
                return false;
            }
            if half.shard == *child {
                let catalog = self.state.routes.catalog();
                let parent = catalog.ordered_split().and_then(|split| self.state.routes.by_shard(split.parent));
                let awaits_fork = parent
                    .zip(half.descriptor.as_ref())
                    .is_some_and(|(parent, own)| has_unlisted_recovery(parent, own, &catalog.recoveries));
                return !cx.has_archiver() || (cx.archive.checkpointed_child == Some(*child) && !awaits_fork);
            }
            // A later checkpoint may have closed a gap in the parent's log, and is of no use to the child.
            (point.index..=half.applied.index).contains(&half.archived.index)
                && half.checkpoint_document().is_none_or(|last| last.at.index <= point.index)
        };
        if let Some((_, child, point)) = self.led_halves(cx).find(is_restorable) {
            self.state.others().for_each(|store| cx.env.queue_message(store, PeerMessage::SplitMade { child, point }));
            self.publish_split(cx, child, point);
        }
    }

    /// Proposes the catalog that lists the child, if this node leads the first shard and has heard of the child's leader.
    pub(super) fn publish_split<T>(&mut self, cx: &mut ControlContext<'_, T>, child: ShardId, point: SplitPoint) {
        let Some(first) = cx.shards.first_shard_led().and_then(|first| cx.shards.status(first)) else { return };
        let is_led = self.state.routes.by_shard(child).is_some_and(|route| route.epoch > Epoch(0) && route.leader.is_some());
        let agreed = self.agreed_catalog.read(Some(first), &self.state);
        if is_led
            && agreed.version == self.state.routes.catalog().version
            && let Some(next) = agreed.with_split_published(child, point)
        {
            self.propose_catalog(cx, first, None, &next);
        }
    }
}

/// Whether a parent, which may have survived on another node, has a recovery since its split that the catalog lacks. Both halves began at one
/// epoch, and only a recovery makes it jump.
fn has_unlisted_recovery(parent: &Route, child: &Descriptor, listed: &[Recovery]) -> bool {
    let at_split = child.epoch.0.saturating_sub(RECOVERY_JUMP * child.recoveries.len() as u64);
    let known =
        listed.iter().filter(|recovery| recovery.shard == parent.shard).map(|recovery| recovery.shard_epoch.0).fold(at_split, u64::max);
    parent.epoch.0 > known + RECOVERY_JUMP / 2
}

#[cfg(test)]
mod tests {
    use super::*;
    use strata_base::{Hlc, SlotRange, TableId};

    fn half(shard: u64, at_split: u64, recoveries: u64) -> Descriptor {
        let (shard, epoch) = (ShardId(shard), |jumps: u64| Epoch(at_split + jumps * RECOVERY_JUMP));
        let recovery = |nth| Recovery { shard, shard_epoch: epoch(nth), last_write: Hlc::ZERO, fork: None };
        let new = Descriptor::create(shard, TableId::DEFAULT, SlotRange::ALL, &[]);
        Descriptor { epoch: epoch(recoveries), recoveries: (1..=recoveries).map(recovery).collect(), ..new }
    }

    #[test]
    fn a_child_waits_until_the_recoveries_of_a_remote_parent_are_listed() {
        // Halves inherit the jumps of their ancestors.
        for at_split in [2, 3 * RECOVERY_JUMP + 2] {
            for (of_parent, of_child) in [(0, 0), (0, 1), (1, 0), (1, 1), (2, 1)] {
                let (parent, child) = (half(1, at_split, of_parent), half(2, at_split + 4, of_child));
                let (route, mut listed) = (Route::of(&parent, 1, None), child.recoveries.clone());
                for recovery in parent.recoveries {
                    assert!(has_unlisted_recovery(&route, &child, &listed));
                    listed.push(recovery);
                }
                assert!(!has_unlisted_recovery(&route, &child, &listed));
            }
        }
    }
}

//! The admin: a script that does the operator's part. It founds the cluster, moves members, splits shards and trims the archive, however
//! unwell the cluster is.

mod mover;
mod orders;
mod provisioner;
mod retention;

use crate::{
    models::{
        bucket::{self, Bucket},
        cluster::{CLUSTER, Cluster},
    },
    runtime::Context,
};
use mover::{ReplicaMover, voter};
use orders::Orders;
use provisioner::Provisioner;
use retention::Retention;
use strata_archive::{format::documents::MemberDocument, restore::Plan};
use strata_base::{FeatureLevel, IncarnationId, PeerId, ShardId, SlotRange, StoreId, TableId};
use strata_node_api::{Catalog, Member, OrderKind, ShardReport, Split, SplitWork, TableShard};

const FIRST_INCARNATION: IncarnationId = IncarnationId(7);

/// The admin's jobs. They share its [`Orders`].
#[derive(Default)]
pub(crate) struct Admin {
    pub(crate) orders: Orders,
    pub(crate) provisioner: Provisioner,
    pub(crate) mover: ReplicaMover,
    pub(crate) retention: Retention,
    /// The node that was ordered to discard its store, and that store.
    discarding: Option<(usize, StoreId)>,
}

impl Admin {
    /// Whether everything it wants is done.
    pub(crate) fn is_idle(&self) -> bool {
        self.provisioner.is_idle() && self.mover.is_idle() && self.discarding.is_none()
    }

    /// Plans the founding of the cluster.
    pub(super) fn found(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        cluster.id.incarnation = FIRST_INCARNATION;
        let shards = self.place_shards(cx, cluster, SlotRange::split_evenly(cx.options.shards));
        if let Some(trouble) = cx.options.store {
            let first = bucket::document(CLUSTER, FIRST_INCARNATION, &documents(&shards), None);
            cluster.bucket = Some(Bucket::new(trouble.per_mille(), cx.rng.store.u64(..), first));
        }
        self.provisioner.found(cx, cluster, &shards);
    }

    /// Leaves the founding to operators: the admin only does what people may order beside them.
    pub(super) fn stand_by(&mut self, cx: &mut Context, cluster: &mut Cluster) {
        self.provisioner = Provisioner::new(cluster.nodes.len());
        if let Some(trouble) = cx.options.store {
            let unfounded = bucket::document(CLUSTER, FIRST_INCARNATION, &[], None);
            cluster.bucket = Some(Bucket::new(trouble.per_mille(), cx.rng.store.u64(..), unfounded));
        }
    }

    /// Plans the founding of a new incarnation from what the bucket has of the last one.
    pub(super) fn found_from(&mut self, cx: &Context, cluster: &mut Cluster, plan: &Plan) {
        (self.mover, self.retention, self.discarding) = Default::default();
        cluster.id.incarnation.0 += 1;
        cluster.shards.clear();
        cluster.archive.floor_ms = 0;
        let mut slots: Vec<SlotRange> = plan.shards.iter().map(|shard| shard.slots).collect();
        slots.sort_unstable();
        let shards = self.place_shards(cx, cluster, slots);
        if let Some(bucket) = &mut cluster.bucket {
            bucket.first = bucket::document(CLUSTER, cluster.id.incarnation, &documents(&shards), Some(plan));
            bucket.first.raise_level(plan.feature_level);
        }
        self.provisioner.found(cx, cluster, &shards);
    }

    /// Where the members of all shards shall lie.
    fn place_shards(&mut self, cx: &Context, cluster: &mut Cluster, slots: Vec<SlotRange>) -> Vec<(ShardId, SlotRange, Vec<Member>)> {
        let incarnation = cluster.id.incarnation;
        let mut placed = Vec::new();
        for (ordinal, slots) in slots.into_iter().enumerate() {
            let shard = ShardId::derive(incarnation.0, TableId::DEFAULT.0, ordinal as u32);
            let nodes = (0..cx.options.replicas).map(|nth| (ordinal + nth) % cluster.nodes.len());
            let members: Vec<Member> =
                nodes.enumerate().map(|(nth, node)| voter(PeerId(nth as u64 + 1), cluster.nodes[node].store())).collect();
            self.mover.taken.insert(shard, members.len() as u64);
            cluster.shards.push((shard, slots));
            placed.push((shard, slots, members));
        }
        placed
    }

    /// Puts the empty disk of a node in the place of a lost store.
    pub(super) fn replace_store(&mut self, cx: &Context, cluster: &Cluster, node: usize, old: StoreId) {
        self.mover.replace(old, cluster.nodes[node].store());
        self.provisioner.rejoin(cx, cluster, node);
    }

    /// Unless operators do: discards a quarantined store once every shard has a leader without it, and gives its replicas to the new store.
    pub(crate) fn discard_quarantined(&mut self, cx: &mut Context, cluster: &Cluster) {
        if let Some((node, old)) = self.discarding.take_if(|(node, old)| cluster.nodes[*node].store() != *old) {
            self.replace_store(cx, cluster, node, old);
        }
        let mut nodes = cluster.nodes.iter().enumerate().filter(|_| cx.options.operator.is_none());
        if let Some((node, reason)) = nodes.find_map(|(node, at)| Some((node, at.disk.quarantine()?)))
            && cluster.shards.iter().all(|(shard, _)| cluster.leader(*shard).is_some())
        {
            self.discarding = Some((node, cluster.nodes[node].store()));
            self.orders.give(cx, cluster, node, OrderKind::DiscardStore { quarantine: reason.to_owned() });
        }
    }

    /// Now and then orders the next step of splits, unless operators do.
    pub(crate) fn order_splits(&mut self, cx: &mut Context, cluster: &Cluster, catalog: &Catalog) {
        let is_troubled = cx.now() < cx.options.trouble_micros;
        if cx.options.operator.is_none()
            && cx.rng.admin.u8(..6) == 0
            && let Some(next) = self.next_catalog(cx, cluster, catalog, is_troubled)
        {
            self.orders.change_catalog(cx, cluster, catalog, next);
        }
    }

    fn next_catalog(&self, cx: &mut Context, cluster: &Cluster, catalog: &Catalog, may_split: bool) -> Option<Catalog> {
        let mut next = Catalog { feature_level: FeatureLevel::NEWEST, ..catalog.clone() };
        let is_done = |shard, slots| {
            let is_archiving = |led: &ShardReport| led.archive.as_ref().map_or(cluster.bucket.is_none(), |archive| archive.archived > 0);
            cluster.leader(shard).is_some_and(|(_, led)| led.slots != slots && led.split_work.is_none() && is_archiving(&led))
        };
        next.splits.retain(|split| split.point.is_none() || !is_done(split.parent, split.slots) || !is_done(split.child, split.slots));
        let (count, (parent, slots)) = (cluster.shards.len(), *cx.rng.admin.choice(&cluster.shards)?);
        let is_wanted = may_split && self.is_idle() && count < usize::from(cx.options.shards + cx.options.splits?);
        if next == *catalog && is_wanted && cx.rng.admin.u8(..4) == 0 {
            let child = ShardId::derive(cluster.id.incarnation.0, TableId::DEFAULT.0, count as u32);
            next.default_shards = cluster.shards.iter().map(|(shard, slots)| TableShard::serving(*shard, *slots)).collect();
            next.splits.push(Split { table: TableId::DEFAULT, parent, child, slots, point: None });
        }
        Some(next)
    }
}

/// Takes published splits into the cluster's list of shards. Returns the catalog, if shards may split now.
pub(crate) fn follow_splits(cx: &mut Context, cluster: &mut Cluster) -> Option<Catalog> {
    if cx.options.splits.is_none() || cluster.shards.is_empty() || cluster.are_volumes_old {
        return None;
    }
    let catalog = cluster.catalog();
    if catalog.default_shards.len() > cluster.shards.len() {
        cluster.shards = catalog.default_shards.iter().map(|shard| (shard.shard, shard.slots)).collect();
        cx.counts.splits += 1;
        let earlier = catalog.splits.iter().filter(|split| split.point.is_some()).rev().skip(1);
        let mut leaders = earlier.flat_map(|split| [split.parent, split.child]).filter_map(|half| cluster.leader(half));
        cx.counts.concurrent_splits += u64::from(leaders.any(|(_, led)| led.split_work == Some(SplitWork::Trimming)));
        cx.tell(format!("a split is published: {:?}", catalog.splits.last()));
    }
    Some(catalog)
}

fn documents(shards: &[(ShardId, SlotRange, Vec<Member>)]) -> Vec<(ShardId, SlotRange, Vec<MemberDocument>)> {
    let document = |member: &Member| MemberDocument { peer: member.peer, store: member.store, voter: true };
    shards.iter().map(|(shard, slots, members)| (*shard, *slots, members.iter().map(document).collect())).collect()
}

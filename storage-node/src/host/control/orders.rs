//! Orders of the operator.

use super::{Control, context::ControlContext, quarantine};
use crate::{
    descriptor::Descriptor,
    host::{
        Effect, TierSettings,
        archive::{first_catalog, nothing_restored},
        event::refused,
        mail::message::{ArchiveTask, Task},
    },
    limits,
};
use std::{collections::BTreeSet, sync::Arc};
use strata_archive::format::documents::{ClusterDocument, Document};
use strata_base::{
    FeatureLevel, StoreId,
    planted::{Mistake, planted},
};
use strata_engine::identity::Membership;
use strata_node_api::{Answer, ArchiveClaim, NodeAddress, Order, OrderKind, RefusalClass, ShardOrigin};

impl Control {
    pub(super) fn on_order<T>(&mut self, cx: &mut ControlContext<'_, T>, order: Order, ticket: u64) {
        if let Some(refusal) = self.check_order(&order) {
            return cx.env.answer(ticket, refusal);
        }
        if let Some(reason) = &self.state.quarantine {
            return quarantine::obey(cx, &self.state.identity, reason, &order.order, ticket);
        }
        if order.epoch > self.state.identity.epoch && planted(Mistake::EpochUnstored) {
            Arc::make_mut(&mut self.state.identity).epoch = order.epoch;
        } else if order.epoch > self.state.identity.epoch {
            self.store_identity(cx, |identity| identity.epoch = order.epoch);
        }
        if let Some(answer) = self.obey(cx, order, ticket) {
            cx.env.answer(ticket, answer);
        }
    }

    /// Returns the answer; none where the order was passed on to a machine that answers it.
    fn obey<T>(&mut self, cx: &mut ControlContext<'_, T>, order: Order, ticket: u64) -> Option<Answer> {
        match order.order {
            OrderKind::Join => return Some(self.join(cx, order.cluster, order.incarnation)),
            OrderKind::Directory { nodes, copy_bytes_per_second, peer_ips } => {
                self.routes_changed |= peer_ips != self.state.routes.peer_ips;
                self.state.routes.peer_ips = peer_ips;
                self.pace_copies(cx, copy_bytes_per_second);
                return Some(self.set_directory(cx, nodes));
            }
            OrderKind::EvictLeaders { for_millis } => {
                self.state.evicted_until_ms = cx.env.now.monotonic_ms + for_millis.min(limits::EVICTION_MILLIS_MAX);
                return Some(Answer::Done);
            }
            OrderKind::Ban { stores } => return Some(self.ban(cx, stores)),
            OrderKind::DiscardStore { .. } | OrderKind::AcceptLoss { .. } => {
                return Some(refused(RefusalClass::Conflict, "the store is not quarantined: read the report again"));
            }
            OrderKind::ChangeCatalog { catalog } => return self.order_catalog(cx, ticket, &catalog),
            OrderKind::OpenArchive { claim } => return self.order_archive(cx, Some(ticket), claim).err(),

            OrderKind::CreateShard { shard, table, slots, members, origin } => {
                self.create_replica(cx, ticket, Descriptor::create(shard, table, slots, &members), origin)
            }
            OrderKind::TransferLeader { shard, to } => self.give(cx, shard, Task::Transfer { ticket, to }),
            OrderKind::ChangeMembers { shard, shard_epoch, changes } => {
                self.give(cx, shard, Task::ChangeMembers { ticket, shard_epoch, changes })
            }
            OrderKind::ForceMembers { shard, shard_epoch, accepted_hole } => {
                self.give(cx, shard, Task::ForceMembers { ticket, shard_epoch, accepted_hole })
            }
            OrderKind::Compare { shard, comparison } => self.give(cx, shard, Task::Compare { ticket, comparison }),

            OrderKind::Restore { .. } if !cx.has_archiver() => return Some(no_bucket("store")),
            OrderKind::Restore { ref restore } => {
                let own = self.state.identity.store;
                restore.shards.iter().filter(|shard| shard.stores.contains(&own)).for_each(|shard| self.place(cx, shard.shard));
                cx.env.post.archive_task(ArchiveTask::Order { ticket, order: order.order });
            }
            OrderKind::Checkpoint { .. }
            | OrderKind::RecordBackup { .. }
            | OrderKind::ReleaseBackup { .. }
            | OrderKind::TrimArchive { .. } => {
                if !cx.has_archiver() {
                    return Some(refused(RefusalClass::NotReady, "no archive is open: order it first"));
                }
                cx.env.post.archive_task(ArchiveTask::Order { ticket, order: order.order });
            }
        }
        None
    }

    /// Why an order must not be obeyed, whatever it asks.
    fn check_order(&self, order: &Order) -> Option<Answer> {
        let identity = &self.state.identity;
        if order.store != identity.store {
            let message = format!("this is store {}, the order is for {}: read the report again", identity.store, order.store);
            return Some(refused(RefusalClass::WrongIdentity, message));
        }
        if order.epoch < identity.epoch && !planted(Mistake::EpochIgnored) {
            let message = format!("epoch {} is older than {}, which was obeyed before", order.epoch, identity.epoch);
            return Some(refused(RefusalClass::StaleEpoch, message));
        }
        match &identity.membership {
            Some(membership) if membership.cluster != order.cluster || membership.incarnation != order.incarnation => {
                let message = format!(
                    "this store belongs to cluster {} in incarnation {}: use another volume, or adopt this one",
                    membership.cluster, membership.incarnation
                );
                Some(refused(RefusalClass::WrongIdentity, message))
            }
            None if order.order != OrderKind::Join && self.state.quarantine.is_none() => {
                Some(refused(RefusalClass::NotReady, "this store belongs to no cluster yet: order it to join first"))
            }
            _ => None,
        }
    }

    pub(crate) fn join<T>(&mut self, cx: &mut ControlContext<'_, T>, cluster: String, incarnation: strata_base::IncarnationId) -> Answer {
        if self.state.identity.membership.is_none() {
            self.store_identity(cx, |identity| identity.membership = Some(Membership { cluster, incarnation }));
        }
        Answer::Done
    }

    fn set_directory<T>(&mut self, cx: &mut ControlContext<'_, T>, mut nodes: Vec<NodeAddress>) -> Answer {
        nodes.retain(|node| !self.state.is_banned(node.store));
        if nodes != self.state.nodes {
            self.store_identity(cx, |identity| identity.directory = serde_json::to_value(&nodes).expect("addresses are plain data"));
            self.state.routes.set_nodes(&nodes);
            self.routes_changed = true;
            self.state.nodes = nodes;
        }
        Answer::Done
    }

    /// Banned stores leave the directory too, so nothing is sent to them, and their clocks do not count.
    pub(super) fn ban<T>(&mut self, cx: &mut ControlContext<'_, T>, stores: BTreeSet<StoreId>) -> Answer {
        if !stores.is_subset(&self.state.identity.banned) {
            self.store_identity(cx, |identity| {
                identity.banned.extend(stores);
                identity.format = identity.format.max(FeatureLevel::FORCED_RECOVERY.0);
            });
            self.state.routes.banned.clone_from(&self.state.identity.banned);
            self.routes_changed = true;
        }
        let answer = self.set_directory(cx, self.state.nodes.clone());
        self.state.clock.retain(|store| self.state.routes.node(store).is_some());
        answer
    }

    /// None leaves the rate as it is.
    fn pace_copies<T>(&mut self, cx: &mut ControlContext<'_, T>, bytes_per_second: Option<u64>) {
        if let Some(bytes_per_second) = bytes_per_second.filter(|_| self.state.copy_bytes_per_second != bytes_per_second) {
            self.state.copy_bytes_per_second = Some(bytes_per_second);
            cx.env.effects.push(Effect::PaceCopies(bytes_per_second));
        }
    }

    /// Has a loop create a replica. With an origin, it begins with the tablet that the archiver has restored.
    fn create_replica<T>(&mut self, cx: &mut ControlContext<'_, T>, ticket: u64, mut descriptor: Descriptor, origin: Option<ShardOrigin>) {
        let shard = descriptor.shard;
        self.place(cx, shard);
        if origin.is_some_and(|origin| origin.shard == shard) {
            descriptor.continue_lost(self.state.routes.catalog(), self.state.identity.banned.len());
        }
        if let Some(origin) = origin.filter(|_| cx.has_archiver()) {
            return cx.env.post.archive_task(ArchiveTask::Create { ticket, descriptor, origin });
        }
        let restored = origin.map(|_| Err(nothing_restored(shard)));
        self.give(cx, shard, Task::Create { ticket: Some(ticket), descriptor: Box::new(descriptor), restored });
    }

    /// Stores the claim for the next start, and has the archiver open the archive.
    pub(crate) fn order_archive<T>(
        &mut self,
        cx: &mut ControlContext<'_, T>,
        ticket: Option<u64>,
        claim: ArchiveClaim,
    ) -> Result<(), Answer> {
        let settings = cx.env.settings.tier.as_ref().ok_or_else(|| no_bucket("bucket"))?;
        let first = self.check_claim(settings, &claim).map_err(|message| refused(RefusalClass::Invalid, message))?;
        self.adopt_catalog(cx, first_catalog(&first).into());
        let value = serde_json::to_value(&claim).expect("a claim is plain data");
        if self.state.identity.archive != value {
            self.store_identity(cx, |identity| {
                if identity.archive_epoch != first.archive_epoch() {
                    (identity.archive_epoch, identity.is_published) = (first.archive_epoch(), false);
                    identity.format = identity.format.max(strata_base::FeatureLevel::NEW_ARCHIVES.0);
                }
                identity.archive = value;
            });
        }
        cx.env.post.archive_task(ArchiveTask::Open { ticket, claim, first: Arc::new(first) });
        Ok(())
    }

    /// The document of a claim that this node may make.
    fn check_claim(&self, settings: &TierSettings, claim: &ArchiveClaim) -> Result<ClusterDocument, String> {
        let membership = self.state.identity.membership.as_ref().ok_or("this store belongs to no cluster yet: order it to join first")?;
        if settings.read_only {
            return Err("this node is a scratch copy, and writes to no bucket".to_owned());
        }
        let first = ClusterDocument::decode(claim.document.as_bytes())
            .map_err(|error| format!("claim.document is no cluster document: {error}"))?;
        if (&first.cluster, first.incarnation, first.number) != (&membership.cluster, membership.incarnation, 0) {
            return Err("claim.document is not cluster/0 of this cluster and incarnation: plan again".to_owned());
        }
        if first.archive_epoch() < self.state.identity.archive_epoch {
            return Err("claim.document is of an archive that was abandoned: plan again".to_owned());
        }
        Ok(first)
    }

    /// Opens the archive that an earlier life was ordered to open.
    pub(crate) fn reopen_archive<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if self.state.quarantine.is_none()
            && let Ok(claim) = serde_json::from_value::<ArchiveClaim>(self.state.identity.archive.clone())
        {
            // What was taken once is taken again, unless the configuration lost its section: then reports show no archive.
            let _ = self.order_archive(cx, None, claim);
        }
    }
}

fn no_bucket(what: &str) -> Answer {
    refused(RefusalClass::Invalid, format!("the node's configuration has no section [archive]: declare the {what} there"))
}

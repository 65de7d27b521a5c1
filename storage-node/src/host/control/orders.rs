//! Orders of the operator.

use super::{Control, context::ControlContext};
use crate::{
    descriptor::Descriptor,
    host::{
        Effect,
        archive::{ArchiveContext, Archiver, first_catalog, nothing_restored},
        event::refused,
    },
    limits,
};
use strata_base::planted::{Mistake, planted};
use strata_engine::identity::Membership;
use strata_node_api::{Answer, ArchiveClaim, NodeAddress, Order, OrderKind, RefusalClass, ShardOrigin};

impl Control {
    pub(crate) fn on_order<T>(&mut self, cx: &mut ControlContext<'_, T>, order: Order, ticket: u64) {
        if let Some(answer) = self.check_order(&order) {
            return cx.env.effects.push(Effect::Answer { ticket, answer });
        }
        if order.epoch > self.state.identity.epoch {
            self.state.identity.epoch = order.epoch;
            cx.env.effects.push(Effect::StoreIdentity(self.state.identity.clone()));
        }
        let answer = match order.order {
            OrderKind::Join => self.join(cx, order.cluster, order.incarnation),
            OrderKind::Directory { nodes, copy_bytes_per_second } => {
                self.pace_copies(cx, copy_bytes_per_second);
                self.set_directory(cx, nodes)
            }
            OrderKind::CreateShard { shard, table, slots, members, origin } => {
                match self.create_replica(cx, Some(ticket), Descriptor::create(shard, table, slots, &members), origin) {
                    Ok(()) => return,
                    Err(answer) => answer,
                }
            }
            OrderKind::TransferLeader { shard, to } => cx.tasks(&self.state).order_transfer(shard, to),
            OrderKind::EvictLeaders { for_millis } => {
                self.state.evicted_until_ms = cx.env.now.monotonic_ms + for_millis.min(limits::EVICTION_MILLIS_MAX);
                Answer::Done
            }
            OrderKind::ChangeMembers { shard, shard_epoch, changes } => cx.tasks(&self.state).change_members(shard, shard_epoch, &changes),
            OrderKind::OpenArchive { claim } => self.order_archive(cx, claim),
            OrderKind::Restore { restore } => {
                cx.with_archiver(&self.state, |archiver, cx| archiver.order_restore(cx, restore)).unwrap_or_else(|| no_bucket("store"))
            }
            OrderKind::Checkpoint { shard, not_before_millis } => {
                self.order_open_archive(cx, |archiver, cx| archiver.order_checkpoint(cx, shard, not_before_millis))
            }
            OrderKind::RecordBackup { backup, checkpoints } => {
                self.order_open_archive(cx, |archiver, cx| archiver.order_record(cx, backup, checkpoints))
            }
            OrderKind::ReleaseBackup { backup, grace_millis } => {
                self.order_open_archive(cx, |archiver, cx| archiver.order_release(cx, backup, grace_millis))
            }
            OrderKind::TrimArchive { before_millis, keep, retention_millis } => {
                self.order_open_archive(cx, |archiver, cx| archiver.order_trim(cx, before_millis, keep, retention_millis))
            }
            OrderKind::Compare { shard, comparison } => cx.tasks(&self.state).order_comparison(shard, comparison),
            OrderKind::ChangeCatalog { catalog } => self.order_catalog(cx, &catalog),
        };
        cx.env.effects.push(Effect::Answer { ticket, answer });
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
            None if order.order != OrderKind::Join => {
                Some(refused(RefusalClass::NotReady, "this store belongs to no cluster yet: order it to join first"))
            }
            _ => None,
        }
    }

    pub(crate) fn join<T>(&mut self, cx: &mut ControlContext<'_, T>, cluster: String, incarnation: strata_base::IncarnationId) -> Answer {
        if self.state.identity.membership.is_none() {
            self.state.identity.membership = Some(Membership { cluster, incarnation });
            cx.env.effects.push(Effect::StoreIdentity(self.state.identity.clone()));
        }
        Answer::Done
    }

    fn set_directory<T>(&mut self, cx: &mut ControlContext<'_, T>, nodes: Vec<NodeAddress>) -> Answer {
        if nodes != self.state.nodes {
            self.state.identity.directory = serde_json::to_value(&nodes).expect("addresses are plain data");
            cx.env.effects.push(Effect::StoreIdentity(self.state.identity.clone()));
            self.state.routes.set_nodes(&nodes);
            self.routes_changed = true;
            self.state.nodes = nodes;
        }
        Answer::Done
    }

    /// None leaves the rate as it is.
    fn pace_copies<T>(&mut self, cx: &mut ControlContext<'_, T>, bytes_per_second: Option<u64>) {
        if let Some(bytes_per_second) = bytes_per_second.filter(|_| self.state.copy_bytes_per_second != bytes_per_second) {
            self.state.copy_bytes_per_second = Some(bytes_per_second);
            cx.env.effects.push(Effect::PaceCopies(bytes_per_second));
        }
    }

    /// Has the shard loop create a replica. With an origin, it begins with the tablet that the archiver has restored.
    pub(super) fn create_replica<T>(
        &mut self,
        cx: &mut ControlContext<'_, T>,
        ticket: Option<u64>,
        descriptor: Descriptor,
        origin: Option<ShardOrigin>,
    ) -> Result<(), Answer> {
        let restored = origin.map(|origin| {
            cx.archiver.as_deref().ok_or_else(|| nothing_restored(descriptor.shard))?.take_restored(descriptor.shard, &origin)
        });
        cx.tasks(&self.state).create_shard(ticket, descriptor, restored)
    }

    /// Passes on an order that needs an open archive.
    fn order_open_archive<T>(
        &mut self,
        cx: &mut ControlContext<'_, T>,
        obey: impl FnOnce(&mut Archiver, &mut ArchiveContext<'_, T>) -> Answer,
    ) -> Answer {
        cx.with_archiver(&self.state, obey).unwrap_or_else(|| refused(RefusalClass::NotReady, "no archive is open: order it first"))
    }

    /// Has the archiver open the archive, and stores the claim for the next start.
    pub(crate) fn order_archive<T>(&mut self, cx: &mut ControlContext<'_, T>, claim: ArchiveClaim) -> Answer {
        let value = serde_json::to_value(&claim).expect("a claim is plain data");
        let first = match cx.with_archiver(&self.state, |archiver, cx| archiver.open_archive(cx, claim)) {
            Some(Ok(Some(first))) => first,
            Some(Ok(None)) => return Answer::Done,
            Some(Err(refusal)) => return refusal,
            None => return no_bucket("bucket"),
        };
        self.adopt_catalog(cx, first_catalog(&first).into());
        if self.state.identity.archive != value {
            self.state.identity.archive = value;
            cx.env.effects.push(Effect::StoreIdentity(self.state.identity.clone()));
        }
        Answer::Done
    }

    /// Opens the archive that an earlier life was ordered to open.
    pub(crate) fn reopen_archive<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if let Ok(claim) = serde_json::from_value::<ArchiveClaim>(self.state.identity.archive.clone()) {
            // What was taken once is taken again, unless the configuration lost its section: then reports show no archive.
            let _ = self.order_archive(cx, claim);
        }
    }
}

fn no_bucket(what: &str) -> Answer {
    refused(RefusalClass::Invalid, format!("the node's configuration has no section [archive]: declare the {what} there"))
}

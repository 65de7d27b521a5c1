//! Tables: how a version of the [`Catalog`] takes effect, and what each node does about it.
//!
//! ```text
//! order ─► the first shard agrees ─► a cluster document says the same, and reads back ─► gossip ─► each node stores it, and then
//!                                                                                         creates its replicas of staged tables   (staging.rs)
//!                                                                                         closes the shards it leads of closing ones
//!                                                                                         removes its replicas of dropped ones
//! ```
//!
//! - Clients reach a replacement only when every shard of the old table is closed ([`RouteTable::table`](crate::routes::RouteTable::table)). So a node
//!   with an old catalog can delay its clients, and cannot show them the old table after anybody has seen the new one.
//! - The bucket knows of a table before any client does, and from there on a switch needs neither the bucket nor the operator.

mod staging;

use super::{Control, context::ControlContext};
use crate::{
    host::{
        HostEvent, PeerMessage,
        event::refused,
        mail::message::{ArchiveTask, Proposal, Task},
        shard::ReplicaStatus,
    },
    limits,
};
use std::sync::Arc;
use strata_base::{
    IncarnationId, ShardId, StoreId,
    planted::{Mistake, planted},
};
use strata_node_api::{Answer, Catalog, RefusalClass, TableState, TablesReport};

impl Control {
    /// The order to agree on the next version. Returns the answer, unless the loop of the first shard gives it.
    pub(super) fn order_catalog<T>(&mut self, cx: &mut ControlContext<'_, T>, ticket: u64, next: &Catalog) -> Option<Answer> {
        let Some(first) = cx.shards.first_shard_led().and_then(|first| cx.shards.status(first)) else {
            return Some(refused(RefusalClass::NotLeader, "this node does not lead the first shard"));
        };
        if cx.has_archiver() && (cx.archive.first.is_none() || !self.state.identity.is_published) {
            return Some(refused(RefusalClass::NotReady, "the archive is not open yet"));
        }
        let agreed = self.agreed_catalog.read(Some(first), &self.state);
        if *agreed == *next {
            return Some(Answer::Done);
        }
        // Each version takes effect before the next one is agreed, so the bucket sees every step of every table.
        if next.version != agreed.version + 1 || agreed.version != self.state.routes.catalog().version {
            return Some(refused(
                RefusalClass::Conflict,
                format!("version {} of the catalog is agreed: read the report again", agreed.version),
            ));
        }
        if let Err(sentence) = agreed.check_next(next) {
            return Some(refused(RefusalClass::Invalid, sentence));
        }
        self.propose_catalog(cx, first, Some(ticket), next);
        None
    }

    /// Proposes the version that follows the one which was last read from the first shard.
    pub(super) fn propose_catalog<T>(&self, cx: &mut ControlContext<'_, T>, first: &ReplicaStatus, ticket: Option<u64>, next: &Catalog) {
        let number = self.agreed_catalog.number().map_or(0, |number| number + 1);
        let document = serde_json::to_vec(next).expect("a catalog is plain data").into();
        self.give(cx, first.shard, Task::Propose { term: first.term, proposal: Proposal::Catalog { ticket, number, document } });
    }

    /// In each turn: the agreed version takes effect, and closed shards become known.
    pub(super) fn run_tables<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        self.record_agreed_level(cx);
        if let Some(first) = cx.shards.first_shard_led() {
            let agreed = self.agreed_catalog.read(cx.shards.status(first), &self.state);
            if agreed.version > self.state.routes.catalog().version
                && agreed.feature_level.check().is_ok()
                && self.is_in_bucket(cx, &agreed)
            {
                self.note_delay(cx, &agreed);
                self.adopt_catalog(cx, agreed);
                self.gossip_tables(cx);
            }
        }
        self.tell_closed(cx);
    }

    /// With the gossip: goes on with staged tables, and repeats what may have been lost.
    pub(super) fn repeat_tables<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        if self.state.routes.catalog().version > 0 {
            self.create_staged(cx);
            self.gossip_tables(cx);
        }
    }

    /// Whether a restore would find the tables and the feature level of a catalog.
    fn is_in_bucket<T>(&self, cx: &ControlContext<'_, T>, next: &Catalog) -> bool {
        let now = self.state.routes.catalog();
        let needs_document = cx.has_archiver()
            && (&next.tables, &next.splits, &next.recoveries, next.feature_level)
                != (&now.tables, &now.splits, &now.recoveries, now.feature_level);
        !needs_document
            || cx.archive.catalog_in_bucket.is_some_and(|(version, _)| version == next.version)
            || planted(Mistake::SwitchUnpublished)
    }

    /// The old table took writes for as long as the bucket did not take the document, and restores to that time are to have them.
    fn note_delay<T>(&self, cx: &mut ControlContext<'_, T>, next: &Catalog) {
        let serving = |catalog: &Catalog| catalog.in_state(TableState::Serving).map(|table| table.id).collect::<Vec<_>>();
        if let Some((_, said_ms)) = cx.archive.catalog_in_bucket
            && serving(next) != serving(self.state.routes.catalog())
            && cx.env.now_ms > said_ms + limits::SWITCH_DELAY_MILLIS_MAX
        {
            cx.env.post.archive_task(ArchiveTask::Postpone { said_ms, true_ms: cx.env.now_ms });
        }
    }

    /// An older build cannot read the agreement on a higher level, so it must refuse this volume even before that level is in effect.
    fn record_agreed_level<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let Some(first) = cx.shards.first_replica().map(|first| first.shard) else { return };
        let level = self.agreed_catalog.read(cx.shards.status(first), &self.state).feature_level;
        if level.0 > self.state.identity.format {
            self.store_identity(cx, |identity| identity.format = level.0);
        }
    }

    /// Acts on a version from now on, if it is a newer one and this build supports its level.
    pub(super) fn adopt_catalog<T>(&mut self, cx: &mut ControlContext<'_, T>, catalog: Arc<Catalog>) {
        let before = self.state.routes.catalog().clone();
        if catalog.version <= before.version || catalog.feature_level.check().is_err() {
            return;
        }
        if let Some(table) = before.loading().filter(|table| catalog.loading().is_none_or(|now| now.id != table.id))
            && cx.has_archiver()
        {
            cx.env.post.archive_task(ArchiveTask::EndLoad(table.clone()));
        }
        self.store_identity(cx, |identity| {
            identity.format = identity.format.max(catalog.feature_level.0);
            identity.catalog = serde_json::to_value(&*catalog).expect("a catalog is plain data");
        });
        cx.env.note(HostEvent::CatalogChanged(catalog.clone()));
        self.state.routes.set_catalog(catalog);
        self.routes_changed = true;
    }

    /// Tells all nodes of the led shards that have applied their last entry.
    fn tell_closed<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let (catalog, mut has_news) = (self.state.routes.catalog().clone(), false);
        for shard in catalog.in_state(TableState::Closing).flat_map(|table| table.shard_ids()) {
            // Only the leader tells, once its lease has ended: a follower may have applied the entry before it.
            let is_closed =
                cx.shards.status(shard).is_some_and(|replica| replica.is_serving() && replica.is_closed() && !replica.has_lease);
            has_news |= is_closed && self.state.routes.learn_closed(shard);
        }
        if has_news {
            self.routes_changed = true;
            self.gossip_tables(cx);
        }
    }

    fn gossip_tables<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let others: Vec<StoreId> = self.state.others().collect();
        others.into_iter().for_each(|store| self.tell_tables(cx, store));
    }

    fn tell_tables<T>(&mut self, cx: &mut ControlContext<'_, T>, to: StoreId) {
        let (version, closed) = (self.state.routes.catalog().version, self.state.routes.closed().iter().copied().collect());
        cx.env.queue_message(to, PeerMessage::Tables { version, closed });
    }

    /// Another node says what it knows: whoever has the older version gets the newer one.
    pub(crate) fn on_tables<T>(&mut self, cx: &mut ControlContext<'_, T>, from: StoreId, version: u64, closed: &[ShardId]) {
        let Some(incarnation) = self.state.incarnation() else { return };
        closed.iter().for_each(|shard| self.routes_changed |= self.state.routes.learn_closed(*shard));
        // Its peers would count it as heard.
        if self.state.quarantine.is_some() {
            return;
        }
        let catalog = self.state.routes.catalog().clone();
        if version < catalog.version {
            cx.env.queue_message(from, PeerMessage::Catalog { incarnation, catalog });
        } else if version > catalog.version {
            self.tell_tables(cx, from);
        }
    }

    pub(crate) fn on_catalog<T>(&mut self, cx: &mut ControlContext<'_, T>, incarnation: IncarnationId, catalog: Arc<Catalog>) {
        // A volume of another incarnation may be in the directory, and its ids mean other tables.
        if self.state.incarnation() == Some(incarnation) {
            self.adopt_catalog(cx, catalog);
        }
    }

    pub(super) fn report_tables(&self) -> Option<TablesReport> {
        let catalog = self.state.routes.catalog();
        (catalog.version > 0).then(|| TablesReport {
            catalog: Catalog::clone(catalog),
            closed: self.state.routes.closed().clone(),
            load: None,
            sizes: self.sizes.of_tables(&self.state.routes),
            at_quota: self.state.tables_at_quota.clone(),
        })
    }
}

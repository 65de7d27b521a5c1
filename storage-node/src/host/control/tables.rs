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

use super::{
    Control,
    context::{ControlContext, ControlView},
};
use crate::{
    agreement::AgreementKind,
    host::{Effect, HostEvent, PeerMessage, archive::Archiver, event::refused, shard::AgreedCatalog},
    limits,
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{IncarnationId, ShardId, StoreId};
use strata_node_api::{Answer, Catalog, RefusalClass, TableState, TablesReport};

/// What a node remembers of tables beside its routes.
#[derive(Default)]
pub(crate) struct Tables {
    agreed: AgreedCatalog,
    /// The term in which this node proposed to close each shard.
    closing: BTreeMap<ShardId, u64>,
}

impl Control {
    /// The order to agree on the next version.
    pub(super) fn order_catalog<T>(&mut self, cx: &mut ControlContext<'_, T>, next: &Catalog) -> Answer {
        let Some(first) = cx.shards.first_shard_led() else {
            return refused(RefusalClass::NotLeader, "this node does not lead the first shard");
        };
        if cx.archiver.is_some() && (cx.archive().first.is_none() || !self.state.identity.is_published) {
            return refused(RefusalClass::NotReady, "the archive is not open yet");
        }
        let agreed = self.tables.agreed.read(cx.shards.status(first), &self.state);
        if *agreed == *next {
            return Answer::Done;
        }
        // Each version takes effect before the next one is agreed, so the bucket sees every step of every table.
        if next.version != agreed.version + 1 || agreed.version != self.state.routes.catalog().version {
            return refused(RefusalClass::Conflict, format!("version {} of the catalog is agreed: read the report again", agreed.version));
        }
        if let Err(sentence) = agreed.check_next(next) {
            return refused(RefusalClass::Invalid, sentence);
        }
        let number = self.tables.agreed.number().map_or(0, |number| number + 1);
        let text = serde_json::to_vec(next).expect("a catalog is plain data");
        match cx.tasks(&self.state).propose_agreement(first, AgreementKind::Catalog, number, text.into()) {
            true => Answer::Accepted,
            false => refused(RefusalClass::NotReady, "the first shard takes no entries now"),
        }
    }

    /// By the tick: the agreed version takes effect, and the one in effect is acted on.
    pub(crate) fn run_tables<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        self.record_agreed_level(cx);
        if let Some(first) = cx.shards.first_shard_led() {
            let agreed = self.tables.agreed.read(cx.shards.status(first), &self.state);
            if agreed.version > self.state.routes.catalog().version
                && cx.with_archiver(&self.state, |archiver, cx| archiver.is_in_bucket(&cx.view(), first, &agreed)).unwrap_or(true)
            {
                cx.with_archiver(&self.state, |archiver, cx| archiver.note_delay(cx, first, &agreed));
                self.adopt_catalog(cx, agreed);
                self.gossip_tables(cx);
            }
        }
        self.close_shards(cx);
        if cx.env.tick.is_multiple_of(limits::GOSSIP_TICKS) && self.state.routes.catalog().version > 0 {
            self.create_staged(cx);
            cx.tasks(&self.state).remove_dropped();
            self.gossip_tables(cx);
        }
    }

    /// An older build cannot read the agreement on a higher level, so it must refuse this volume even before that level is in effect.
    fn record_agreed_level<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let Some(first) = cx.shards.first_replica().map(|first| first.shard) else { return };
        let level = self.tables.agreed.read(cx.shards.status(first), &self.state).feature_level;
        if level.0 > self.state.identity.format {
            self.state.identity.format = level.0;
            cx.env.effects.push(Effect::StoreIdentity(self.state.identity.clone()));
        }
    }

    /// Acts on a version from now on, if it is a newer one and this build supports its level.
    pub(super) fn adopt_catalog<T>(&mut self, cx: &mut ControlContext<'_, T>, catalog: Arc<Catalog>) {
        let before = self.state.routes.catalog().clone();
        if catalog.version <= before.version || catalog.feature_level.check().is_err() {
            return;
        }
        if let Some(table) = before.loading().filter(|table| catalog.loading().is_none_or(|now| now.id != table.id)) {
            self.end_load(cx, table);
        }
        self.state.identity.format = self.state.identity.format.max(catalog.feature_level.0);
        self.state.identity.catalog = serde_json::to_value(&*catalog).expect("a catalog is plain data");
        cx.env.effects.push(Effect::StoreIdentity(self.state.identity.clone()));
        cx.env.note(HostEvent::CatalogChanged(catalog.clone()));
        cx.shards.raise_level(catalog.feature_level);
        self.state.routes.set_catalog(catalog);
        self.routes_changed = true;
        self.tables.closing.clear();
        self.close_shards(cx);
    }

    /// Proposes the last entry of each led shard of a closing table, and tells all nodes of those that have applied it.
    fn close_shards<T>(&mut self, cx: &mut ControlContext<'_, T>) {
        let (catalog, mut has_news) = (self.state.routes.catalog().clone(), false);
        for shard in catalog.in_state(TableState::Closing).flat_map(|table| table.shard_ids()) {
            let Some(replica) = cx.shards.status(shard).filter(|replica| replica.is_serving()) else { continue };
            let term = replica.term;
            // Only the leader tells, once its lease has ended: a follower may have applied the entry before it.
            if replica.is_closed() {
                has_news |= !replica.has_lease && self.state.routes.learn_closed(shard);
            } else if self.tables.closing.get(&shard) != Some(&term)
                && cx.tasks(&self.state).propose_agreement(shard, AgreementKind::Closed, 0, Bytes::new())
            {
                self.tables.closing.insert(shard, term);
            }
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

    pub(super) fn report_tables<T>(&self, cx: &ControlView<'_, T>) -> Option<TablesReport> {
        let catalog = self.state.routes.catalog();
        let load = cx.ask_archiver(&self.state, Archiver::report_restore).filter(|_| self.is_loading(cx));
        (catalog.version > 0).then(|| TablesReport { catalog: Catalog::clone(catalog), closed: self.state.routes.closed().clone(), load })
    }
}

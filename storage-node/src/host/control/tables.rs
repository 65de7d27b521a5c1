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

use super::orders::refused;
use crate::host::archive::catalog_document;
use crate::{
    agreement::AgreementKind,
    host::{Host, NotDone, PeerMessage, event::Effect, event_log::HostEvent, shard::replica::Replica},
    limits,
};
use bytes::Bytes;
use std::{collections::BTreeMap, sync::Arc};
use strata_base::{
    IncarnationId, ShardId, StoreId, TableId,
    planted::{Mistake, planted},
};
use strata_engine::tier::documents::ClusterDocument;
use strata_kv::pubsub::Publication;
use strata_node_api::{Answer, Catalog, RefusalClass, TableState, TablesReport};

/// What a node remembers of tables beside its routes.
#[derive(Default)]
pub(in crate::host) struct Tables {
    /// The last agreement of the first shard, decoded, with its number.
    agreed: Option<(u64, Arc<Catalog>)>,
    /// The term in which this node proposed to close each shard.
    closing: BTreeMap<ShardId, u64>,
    /// A switch that waited for the bucket: the time that its document says, and when it took effect.
    postponed: Option<(u64, u64)>,
}

impl<T> Host<T> {
    /// The order to agree on the next version.
    pub(in crate::host) fn order_catalog(&mut self, next: &Catalog) -> Answer {
        let Some(first) = self.first_shard_led() else {
            return refused(RefusalClass::NotLeader, "this node does not lead the first shard");
        };
        if self.tier.is_some() && (self.open().is_none() || !self.stores.identity.is_published) {
            return refused(RefusalClass::NotReady, "the archive is not open yet");
        }
        let agreed = self.agreed_catalog(first);
        if *agreed == *next {
            return Answer::Done;
        }
        // Each version takes effect before the next one is agreed, so the bucket sees every step of every table.
        if next.version != agreed.version + 1 || agreed.version != self.routes.catalog().version {
            return refused(RefusalClass::Conflict, format!("version {} of the catalog is agreed: read the report again", agreed.version));
        }
        if let Err(sentence) = agreed.check_next(next) {
            return refused(RefusalClass::Invalid, sentence);
        }
        let number = self.tables.agreed.as_ref().map_or(0, |(number, _)| number + 1);
        let text = serde_json::to_vec(next).expect("a catalog is plain data");
        match self.propose_agreement(first, AgreementKind::Catalog, number, text.into()) {
            true => Answer::Accepted,
            false => refused(RefusalClass::NotReady, "the first shard takes no entries now"),
        }
    }

    /// The version that the first shard agreed on last, which may not be in effect yet.
    fn agreed_catalog(&mut self, first: ShardId) -> Arc<Catalog> {
        let agreed = self.replicas.get(&first).and_then(|replica| replica.agreed.get(&AgreementKind::Catalog));
        if agreed.map(|agreed| agreed.number) != self.tables.agreed.as_ref().map(|(number, _)| *number) {
            self.tables.agreed = agreed.and_then(|agreed| Some((agreed.number, Arc::new(serde_json::from_slice(&agreed.document).ok()?))));
        }
        self.tables.agreed.as_ref().map_or(self.routes.catalog(), |(_, catalog)| catalog).clone()
    }

    /// By the tick: the agreed version takes effect, and the one in effect is acted on.
    pub(in crate::host) fn run_tables(&mut self) {
        self.record_agreed_level();
        if let Some(first) = self.first_shard_led() {
            let agreed = self.agreed_catalog(first);
            if agreed.version > self.routes.catalog().version && self.is_in_bucket(first, &agreed) {
                self.note_delay(first, &agreed);
                self.adopt_catalog(agreed);
                self.gossip_tables();
            }
        }
        self.close_shards();
        if self.tick.is_multiple_of(limits::GOSSIP_TICKS) && self.routes.catalog().version > 0 {
            self.create_staged();
            self.remove_dropped();
            self.gossip_tables();
        }
    }

    /// An older build cannot read the agreement on a higher level, so it must refuse this volume even before that level is in effect.
    fn record_agreed_level(&mut self) {
        let Some(first) = self.first_replica().map(|first| first.shard) else { return };
        let level = self.agreed_catalog(first).feature_level;
        if level.0 > self.stores.identity.format {
            self.stores.identity.format = level.0;
            self.effects.push(Effect::StoreIdentity(self.stores.identity.clone()));
        }
    }

    /// Whether a restore would find the tables and the feature level of a catalog.
    fn is_in_bucket(&mut self, first: ShardId, catalog: &Catalog) -> bool {
        let now = self.routes.catalog();
        if self.tier.is_none()
            || (&catalog.tables, catalog.feature_level) == (&now.tables, now.feature_level)
            || planted(Mistake::SwitchUnpublished)
        {
            return true;
        }
        self.published_document(first).is_some_and(|published| catalog_document::agrees(&published, catalog))
    }

    /// The old table took writes for as long as the bucket did not take the document, and restores to that time are to have them.
    fn note_delay(&mut self, first: ShardId, next: &Catalog) {
        let serving = |catalog: &Catalog| catalog.in_state(TableState::Serving).map(|table| table.id).collect::<Vec<_>>();
        let published = self.published_document(first).filter(|_| serving(next) != serving(self.routes.catalog()));
        if let Some(said_ms) = published.map(|document| document.tables_changed_ms(u64::MAX)) {
            let now_ms = self.now_ms();
            self.tables.postponed = (now_ms > said_ms + limits::SWITCH_DELAY_MILLIS_MAX).then_some((said_ms, now_ms));
        }
    }

    /// Makes the next cluster document say what the first shard has agreed on.
    pub(in crate::host) fn describe_tables(&mut self, first: ShardId, next: &mut ClusterDocument) {
        if let Some((said_ms, true_ms)) = self.tables.postponed {
            catalog_document::postpone(next, said_ms, true_ms);
        }
        if self.knows_time() {
            catalog_document::follow(next, &self.agreed_catalog(first), self.now_ms());
        }
    }

    /// Acts on a version from now on, if it is a newer one and this build supports its level.
    pub(in crate::host) fn adopt_catalog(&mut self, catalog: Arc<Catalog>) {
        let before = self.routes.catalog().clone();
        if catalog.version <= before.version || catalog.feature_level.check().is_err() {
            return;
        }
        if let Some(table) = before.loading().filter(|table| catalog.loading().is_none_or(|now| now.id != table.id)) {
            self.end_load(table);
        }
        self.stores.identity.format = self.stores.identity.format.max(catalog.feature_level.0);
        self.stores.identity.catalog = serde_json::to_value(&*catalog).expect("a catalog is plain data");
        self.effects.push(Effect::StoreIdentity(self.stores.identity.clone()));
        self.note(HostEvent::CatalogChanged(catalog.clone()));
        self.replicas.values().for_each(|replica| replica.tell_level(catalog.feature_level));
        self.routes.set_catalog(catalog);
        self.routes_changed = true;
        self.tables.closing.clear();
        self.close_shards();
    }

    fn incarnation(&self) -> Option<IncarnationId> {
        self.stores.identity.membership.as_ref().map(|membership| membership.incarnation)
    }

    /// The table of a shard, also where its replica has no descriptor.
    pub(in crate::host) fn table_of(&self, shard: ShardId) -> TableId {
        self.incarnation().and_then(|incarnation| shard.table_in(incarnation)).unwrap_or(TableId::DEFAULT)
    }

    /// Whether a shard's table is gone for good.
    pub(in crate::host) fn is_dropped(&self, shard: ShardId) -> bool {
        self.routes.catalog().has_dropped(self.table_of(shard))
    }

    fn remove_dropped(&mut self) {
        let dropped: Vec<ShardId> = self.replicas.keys().copied().filter(|shard| self.is_dropped(*shard)).collect();
        for shard in dropped {
            self.tell_follow(shard);
            self.remove_replica(shard);
        }
    }

    /// Proposes the last entry of each led shard of a closing table, and tells all nodes of those that have applied it.
    fn close_shards(&mut self) {
        let (catalog, mut has_news) = (self.routes.catalog().clone(), false);
        for shard in catalog.in_state(TableState::Closing).flat_map(|table| table.shard_ids()) {
            let Some(replica) = self.replicas.get(&shard).filter(|replica| replica.is_serving()) else { continue };
            let term = replica.group.term();
            // Only the leader tells, once its lease has ended: a follower may have applied the entry before it.
            if replica.is_closed() {
                has_news |= replica.lease.is_none() && self.routes.learn_closed(shard);
            } else if self.tables.closing.get(&shard) != Some(&term)
                && self.propose_agreement(shard, AgreementKind::Closed, 0, Bytes::new())
            {
                self.tables.closing.insert(shard, term);
            }
        }
        if has_news {
            self.routes_changed = true;
            self.gossip_tables();
        }
    }

    /// A closed shard answers nothing: routers hold its commands until they know of its successor.
    pub(in crate::host) fn refuse_if_closed(&mut self, replica: &mut Replica<T>) {
        if replica.is_closed() {
            replica.aside = None;
            self.close_lease(replica);
            self.refuse_waiting(replica, NotDone::NotLeader(None));
        }
    }

    fn gossip_tables(&mut self) {
        let own = self.stores.identity.store;
        let others: Vec<StoreId> = self.nodes.iter().map(|node| node.store).filter(|store| *store != own).collect();
        others.into_iter().for_each(|store| self.tell_tables(store));
    }

    fn tell_tables(&mut self, to: StoreId) {
        let (version, closed) = (self.routes.catalog().version, self.routes.closed().iter().copied().collect());
        self.queue_message(to, PeerMessage::Tables { version, closed });
    }

    /// Another node says what it knows: whoever has the older version gets the newer one.
    pub(in crate::host) fn on_tables(&mut self, from: StoreId, version: u64, closed: &[ShardId]) {
        let Some(incarnation) = self.incarnation() else { return };
        closed.iter().for_each(|shard| self.routes_changed |= self.routes.learn_closed(*shard));
        let catalog = self.routes.catalog().clone();
        if version < catalog.version {
            self.queue_message(from, PeerMessage::Catalog { incarnation, catalog });
        } else if version > catalog.version {
            self.tell_tables(from);
        }
    }

    pub(in crate::host) fn on_catalog(&mut self, incarnation: IncarnationId, catalog: Arc<Catalog>) {
        // A volume of another incarnation may be in the directory, and its ids mean other tables.
        if self.incarnation() == Some(incarnation) {
            self.adopt_catalog(catalog);
        }
    }

    /// Tells the subscribers of a shard's table.
    pub(in crate::host) fn tell_subscribers(&mut self, shard: ShardId, publications: Vec<Publication>) {
        let table = match self.table_of(shard) {
            TableId::DEFAULT => Bytes::new(),
            id => match self.routes.catalog().table(id).filter(|table| table.state != TableState::Staged) {
                Some(table) => Bytes::from(table.name.clone()),
                None => return,
            },
        };
        self.effects.push(Effect::Tell { table, publications });
    }

    pub(in crate::host) fn report_tables(&self) -> Option<TablesReport> {
        let catalog = self.routes.catalog();
        let load = self.report_restore().filter(|_| self.is_loading());
        (catalog.version > 0).then(|| TablesReport { catalog: Catalog::clone(catalog), closed: self.routes.closed().clone(), load })
    }
}

impl<T> Replica<T> {
    /// Whether it has applied the entry that closes its shard.
    pub(in crate::host) fn is_closed(&self) -> bool {
        self.agreed.contains_key(&AgreementKind::Closed)
    }
}

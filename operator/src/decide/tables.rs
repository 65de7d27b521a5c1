//! The next version of the catalog, from `spec.tables`, KVLoads and what nodes report.
//!
//! ```text
//! a table is declared, and none serves            stage an empty one
//! a KVLoad is wanted                              stage one that it fills                       (load.rs)
//! a standby cannot follow its source              stage a copy of the source                    (seed.rs)
//! a staged one is whole, and in the bucket        it serves, and the one before it closes: one version
//! a staged one is not wanted, or cannot start     drop it
//! a table is declared Dropped                     it closes
//! a closing one is closed, and archived           drop it
//! a serving one has too few or too large shards   split one                                     (split.rs)
//! a serving one has a shard that is too busy      split it, or say why not                      (split/by_load.rs)
//! ```
//!
//! Nodes refuse a version that does not follow theirs, so a pass that is repeated or late changes nothing.

mod durability;
mod fill;
mod load;
mod quotas;
mod report;
mod seed;
mod split;
mod streams;
mod tiering;
mod transactions;

pub use quotas::WITHIN_QUOTAS;
pub use split::LOAD_SPREAD;

use super::{begin, orders, status};
use crate::{
    bucket::Question,
    decision::Decision,
    life::{self, Life},
    limits::{LOST_SILENCE_MILLIS, SHARDS_MAX},
    observation::Observation,
    places::places,
    tables, view,
};
use std::collections::BTreeMap;
use strata_base::{ShardId, SlotRange, StoreId, TableId};
use strata_crds::{ClusterPhase, DeclaredState, ErrorClass, LoadProgress, Slots, TableSpec};
use strata_node_api::{Catalog, Member, MemberRole, OrderKind, ShardReport, ShardRole, Table, TableShard, TableState};
use strata_planner::{MemberView, PlannedShard, Policy, View, place};

/// What the user of a table may do in it.
const RULES: &str = "~* &* +@all -@admin -script|flush";

/// One pass over the tables.
struct Pass<'a> {
    seen: &'a Observation,
    life: &'a Life,
    view: &'a View,
    decision: &'a mut Decision,
    /// The version in effect.
    catalog: &'a Catalog,
    next: Catalog,
    /// What is said of loads, by the names of their tables.
    loads: BTreeMap<String, LoadProgress>,
}

/// Orders the next version, if anything is to change, and says how the tables are.
pub(super) fn go_on(seen: &Observation, life: &Life, view: &View, decision: &mut Decision) {
    if seen.cluster.status.as_ref().is_some_and(|status| status.phase == ClusterPhase::Restoring) {
        decision.status.tables = load::overtaken_by_restore(seen);
        decision.status.waiting.extend(tables::active(seen).next().map(|_| "tables get their users after the restore".to_owned()));
        return;
    }
    let first = life::ours(seen, life).flat_map(|(_, report)| &report.shards).find(|held| tables::is_first(held));
    // Without a word from the first shard an empty catalog may only be one that nobody reports.
    let Some(first) = first.filter(|_| decision.status.phase == ClusterPhase::Running) else { return };
    decision.status.mirror.iter_mut().flat_map(|mirror| &mut mirror.tables).for_each(|stream| stream.seed = None);
    let catalog = tables::catalog(seen);
    let mut pass = Pass { seen, life, view, decision, catalog, next: catalog.clone(), loads: BTreeMap::new() };
    pass.next.feature_level = super::versions::next_level(seen, life, pass.decision);
    let splitting = catalog
        .ordered_split()
        .filter(|split| !pass.is_lost(split.parent))
        .and_then(|split| catalog.table(split.table))
        .map(|table| &table.name);
    for table in &catalog.tables {
        let is_dropped = tables::declared(seen, &table.name).is_some_and(|spec| spec.state == DeclaredState::Dropped);
        match table.state {
            // A table that closes now would not close the new half.
            _ if splitting == Some(&table.name) => {}
            TableState::Staged => pass.go_on_staged(table),
            TableState::Serving if is_dropped => pass.set_state(table.id, TableState::Closing),
            TableState::Serving => {}
            TableState::Closing => pass.go_on_closing(table),
        }
    }
    tables::active(seen).filter(|spec| catalog.tables.iter().all(|table| table.name != spec.name)).for_each(|spec| pass.create(spec));
    pass.begin_loads();
    pass.begin_seeds();
    pass.declare_users();
    pass.declare_durability();
    pass.declare_tiering();
    pass.declare_transactions();
    pass.declare_quotas();
    pass.declare_streams();
    pass.declare_mirror_users();
    pass.next.recoveries.extend(super::recovery::unlisted(seen, life));
    pass.go_on_splits();
    pass.renew_lost_split();
    pass.put_roles_first();
    pass.report();
    if pass.next != *catalog && catalog.version == 0 && seen.pods.values().any(|pod| pod.is_outdated) {
        // A node of a version without tables would stop at the entry that agrees on them.
        pass.wait("the first table is created when the rolling restart has ended".to_owned());
    } else if pass.next != *catalog {
        let catalog = Catalog { version: catalog.version + 1, ..pass.next.clone() };
        pass.wait("a change of tables, shards, users or the feature level is being agreed and archived".to_owned());
        pass.order(first.shard, format!("catalog version {}", catalog.version), OrderKind::ChangeCatalog { catalog });
    }
}

/// What to ask the bucket for the loads and the seeds that may begin.
pub(super) fn question(seen: &Observation) -> Option<Question> {
    load::question(seen).or_else(|| seed::question(seen))
}

/// The number of shards of each named table. One that a load is replacing counts once, with the higher number.
fn shards_by_name(catalog: &Catalog) -> BTreeMap<&str, usize> {
    let mut shards: BTreeMap<&str, usize> = BTreeMap::new();
    for table in catalog.tables.iter().filter(|table| table.state != TableState::Closing) {
        let most = shards.entry(&table.name).or_default();
        *most = table.shards.len().max(*most);
    }
    shards
}

impl<'a> Pass<'a> {
    fn create(&mut self, spec: &TableSpec) {
        if self.awaits_level(&spec.name) {
            return self.wait(format!("the standby table {} is created at feature level 6", spec.name));
        }
        let slots = SlotRange::of_table(spec.shards.clamp(1, SHARDS_MAX as i32) as u16, spec.slots == Slots::One);
        if let Err(message) = self.check_shards(&spec.name, slots.len()) {
            return status::problem(self.seen, &mut self.decision.status, ErrorClass::InvalidTable, message, false);
        }
        match self.placed(&spec.name, slots) {
            Ok(table) => self.stage(table),
            Err(why) => self.wait(format!("table {} {why}", spec.name)),
        }
    }

    /// A restore keeps the first members of all shards in one object of Kubernetes, which bounds their number.
    fn check_shards(&self, name: &str, shards: usize) -> Result<(), String> {
        let mut others = shards_by_name(&self.next);
        others.remove(name);
        let room = SHARDS_MAX.saturating_sub(status::default_shards(self.seen, self.view, self.life) + others.values().sum::<usize>());
        if shards > room {
            return Err(format!("table {name} would have {shards} shards, and {room} of a cluster's {SHARDS_MAX} are free: choose fewer"));
        }
        Ok(())
    }

    /// An empty staged table with the next id, or what it waits for.
    fn placed(&self, name: &str, slots: Vec<SlotRange>) -> Result<Table, String> {
        let (id, policy) = (TableId(self.next.last_table.0 + 1), begin::policy_of(self.seen, name));
        let able = self.view.nodes.iter().filter(|(store, node)| !node.is_leaving && self.view.is_able(**store, &policy));
        let stores: BTreeMap<_, _> = able.map(|(store, node)| (*store, node.location.clone())).collect();
        let planned = place(self.life.incarnation, id, slots, &stores, &policy)
            .map_err(|_| format!("waits for nodes: it needs {}, and {} are up", policy.replication_factor, stores.len()))?;
        let shard = |PlannedShard { shard, slots, members, .. }| {
            let members = Vec::into_iter(members).map(|(peer, store)| Member { peer, store, role: MemberRole::Voter }).collect();
            TableShard { shard, slots, members, origin: None }
        };
        Ok(Table { id, name: name.to_owned(), state: TableState::Staged, shards: planned.into_iter().map(shard).collect(), load: None })
    }

    fn stage(&mut self, table: Table) {
        self.next.last_table = table.id;
        self.next.tables.push(table);
    }

    fn go_on_staged(&mut self, table: &Table) {
        let is_declared = tables::active(self.seen).any(|spec| spec.name == table.name);
        if !is_declared || self.awaits_level(&table.name) || table.shards.iter().any(|shard| self.cannot_start(shard)) {
            self.drop_table(table.id);
        } else if let Some(seed) = table.load.as_ref().and_then(|load| load.seed.as_ref()) {
            self.go_on_seeding(table, seed);
        } else if let Some(load) = &table.load {
            self.go_on_loading(table, load);
        } else if self.is_whole(table) {
            self.set_state(table.id, TableState::Serving);
        } else {
            self.wait(format!("the shards of table {} are being created", table.name));
        }
    }

    /// Whether a staged shard lost a first member, and has no leader that could replace it. It is staged anew, on the nodes that there are.
    fn cannot_start(&self, shard: &TableShard) -> bool {
        self.leader(shard.shard).is_none() && shard.members.iter().any(|member| self.is_gone(member.store))
    }

    /// Whether a store was replaced by another volume, or has been silent for longer than `spec.repair.after`.
    fn is_gone(&self, store: StoreId) -> bool {
        let policy = view::policy(&self.seen.cluster);
        let is_silent = || view::silent_millis(self.seen, self.life, store) >= policy.repair_after_millis;
        !self.view.is_able(store, &policy) && (self.seen.stores().values().all(|known| *known != store) || is_silent())
    }

    /// Whether a store is known to answer no client. One that is only silent may be cut off, and serve an old table to the clients on its side.
    fn is_fenced(&self, store: StoreId) -> bool {
        let pod = self.seen.stores().into_iter().find(|(_, known)| *known == store);
        // A process may outlive its pod.
        let is_unheard = view::heard_age(self.seen, store) >= LOST_SILENCE_MILLIS;
        self.seen.banned().contains(&store) || pod.map_or(is_unheard, |(pod, _)| self.seen.quarantined().any(|(other, _)| *other == pod))
    }

    /// Whether a shard has lost its quorum for good, and so cannot close. Silence is enough only if its table is dropped, and not replaced.
    fn is_lost(&self, id: ShardId) -> bool {
        let is_dropped = self.catalog.tables.iter().filter(|table| table.shard_ids().any(|shard| shard == id)).any(|table| {
            !tables::is_in_use(self.catalog, table.id)
                || tables::declared(self.seen, &table.name).is_some_and(|spec| spec.state == DeclaredState::Dropped)
        });
        let is_out = |store: StoreId| self.is_gone(store) && (is_dropped || self.is_fenced(store));
        let stores = self.seen.stores();
        let is_known = |pod: &String| self.seen.reports.contains_key(pod) || stores.get(pod).is_some_and(|store| is_out(*store));
        let are_all_known = places(self.seen).iter().all(|place| is_known(&place.pod));
        // The shard may have moved to any store that does not report, whatever a stale replica says of its members.
        let mut heard = self.seen.reports.values().flat_map(|report| &report.heard).map(|heard| heard.store);
        let is_harmless = |store: StoreId| self.seen.reports.values().any(|report| report.store == store) || self.is_fenced(store);
        if !(is_dropped || (are_all_known && heard.all(is_harmless))) {
            return false;
        }
        self.view.shards.iter().find(|shard| shard.shard == id && !shard.members.is_empty()).map_or(are_all_known, |shard| {
            shard.voters().filter(|voter| !voter.is_stopped && !is_out(voter.store)).count() < Policy::quorum(shard.voters().count())
        })
    }

    /// Whether every shard has a leader, and every voter its data. A node that is down is not waited for: it gets a snapshot when it returns.
    fn is_whole(&self, table: &Table) -> bool {
        let is_down = |store| self.view.nodes.get(&store).is_none_or(|node| node.is_down(&Policy::default()));
        let has_data = |member: &MemberView| member.applied.is_some_and(|applied| applied > 0) || is_down(member.store);
        table
            .shard_ids()
            .all(|id| self.view.shards.iter().any(|shard| shard.shard == id && shard.leader.is_some() && shard.voters().all(has_data)))
    }

    fn go_on_closing(&mut self, table: &Table) {
        let is_finished = |shard: &ShardId| match self.leader(*shard) {
            // Its last writes belong to a restore to just before the switch.
            Some((_, _, led)) => self.is_closed(*shard) && led.archive.as_ref().is_none_or(|archive| archive.archived >= led.applied),
            None => self.is_lost(*shard),
        };
        match table.shard_ids().filter(|shard| !is_finished(shard)).count() {
            0 => self.drop_table(table.id),
            open => self.wait(format!("{open} old shards of table {} are being closed and archived", table.name)),
        }
    }

    fn declare_users(&mut self) {
        self.next.users.clear();
        for spec in tables::active(self.seen) {
            let rules = match self.seen.table_passwords.get(&spec.name) {
                None => None,
                Some(Ok(hash)) => Some(format!("on #{hash} table={} {RULES}", spec.name)),
                Some(Err(message)) => {
                    status::problem(self.seen, &mut self.decision.status, ErrorClass::SecretMissing, message.clone(), true);
                    // The password that worked before goes on.
                    self.catalog.users.get(&spec.name).cloned()
                }
            };
            self.next.users.extend(rules.map(|rules| (spec.name.clone(), rules)));
        }
    }

    fn set_state(&mut self, id: TableId, state: TableState) {
        for table in self.next.tables.iter_mut().filter(|table| table.id == id) {
            table.state = state;
            table.shards.iter_mut().for_each(|shard| (shard.members, shard.origin) = (Vec::new(), None));
        }
    }

    fn drop_table(&mut self, id: TableId) {
        self.next.tables.retain(|table| table.id != id);
    }

    fn is_closed(&self, shard: ShardId) -> bool {
        tables::reports(self.seen).any(|(_, report)| report.closed.contains(&shard))
    }

    /// The pod and the store that lead a shard, and what they say of it.
    fn leader(&self, shard: ShardId) -> Option<(&'a String, StoreId, &'a ShardReport)> {
        let held =
            life::ours(self.seen, self.life).flat_map(|(pod, report)| report.shards.iter().map(move |held| (pod, report.store, held)));
        held.filter(|(_, _, held)| held.shard == shard && held.role == ShardRole::Leader).max_by_key(|(_, _, held)| held.term)
    }

    /// Gives the leader of a shard an order, if there is one.
    fn order(&mut self, shard: ShardId, reason: String, kind: OrderKind) {
        if let Some((pod, store, _)) = self.leader(shard) {
            self.decision.acts.push(orders::order(self.life, self.view.epoch, pod.clone(), store, kind, reason));
        }
    }

    fn wait(&mut self, sentence: String) {
        self.decision.status.waiting.push(sentence);
    }
}

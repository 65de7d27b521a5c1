//! What nodes and manifests say of tables. The operator keeps nothing of them: the catalog lives in the cluster.

use crate::{
    life::{self, Life},
    observation::Observation,
};
use kube::ResourceExt;
use std::collections::{BTreeMap, BTreeSet};
use strata_archive::format::documents::ClusterDocument;
use strata_base::{FeatureLevel, ShardId, SlotRange, TableId};
use strata_crds::{DeclaredState, KVLoad, TableSpec};
use strata_node_api::{Catalog, Report, ShardReport, Table, TableState, TablesReport};

/// What the nodes of the present incarnation know of tables, by pod.
pub fn reports(seen: &Observation) -> impl Iterator<Item = (&String, &TablesReport)> {
    let ours: Vec<_> = Life::last_known(seen).map(|life| life::ours(seen, &life).collect()).unwrap_or_default();
    ours.into_iter().filter_map(|(pod, report): (_, &Report)| Some((pod, report.tables.as_ref()?)))
}

/// The newest catalog that a node reports.
pub fn catalog(seen: &Observation) -> &Catalog {
    static EMPTY: Catalog = Catalog {
        version: 0,
        feature_level: FeatureLevel::FIRST,
        last_table: TableId::DEFAULT,
        tables: Vec::new(),
        users: BTreeMap::new(),
        default_shards: Vec::new(),
        splits: Vec::new(),
        recoveries: Vec::new(),
        durability: BTreeMap::new(),
        streams: BTreeMap::new(),
        tiered_rows: BTreeSet::new(),
        cross_shard: BTreeSet::new(),
        cross_shard_until: BTreeMap::new(),
        quotas: BTreeMap::new(),
    };
    reports(seen).map(|(_, report)| &report.catalog).max_by_key(|catalog| catalog.version).unwrap_or(&EMPTY)
}

/// Whether a replica is of the shard that holds the catalog.
pub fn is_first(replica: &ShardReport) -> bool {
    replica.table == TableId::DEFAULT && replica.slots.first() == 0 && !replica.members.is_empty()
}

/// Whether clients depend on a table: it serves, or its successor waits for it to close.
pub fn is_in_use(catalog: &Catalog, id: TableId) -> bool {
    let has_name = |table: &Table| table.state != TableState::Staged && catalog.named(&table.name, TableState::Serving).is_some();
    id == TableId::DEFAULT || catalog.table(id).is_some_and(has_name)
}

/// The shards that a restore to this moment would bring back. `first` is `cluster/0`.
pub fn serving_shards(seen: &Observation, first: &ClusterDocument) -> BTreeSet<ShardId> {
    let catalog = catalog(seen);
    let unlisted = first.shards.iter().filter(|shard| shard.table == TableId::DEFAULT || shard.table > catalog.last_table);
    let split = catalog.default_shards.iter().map(|shard| shard.shard);
    unlisted.map(|shard| shard.shard).chain(split).chain(catalog.in_state(TableState::Serving).flat_map(Table::shard_ids)).collect()
}

/// Whether every slot of every serving table has a replica on a node that reports.
pub fn are_all_slots_reported(seen: &Observation, life: &Life) -> bool {
    uncovered(seen, life, |_, _| true).is_empty()
}

/// The serving tables in which some slot has no reported replica that holds data and meets a condition.
pub fn uncovered(seen: &Observation, life: &Life, counts: impl Fn(&Report, &ShardReport) -> bool) -> Vec<TableId> {
    let replicas = life::ours(seen, life).flat_map(|(_, report)| report.shards.iter().map(move |replica| (report, replica)));
    let counted = replicas.filter(|(report, replica)| !replica.members.is_empty() && counts(report, replica));
    let ranges: BTreeSet<_> = counted.map(|(_, replica)| (replica.table, replica.slots.served())).collect();
    let tables = [TableId::DEFAULT].into_iter().chain(catalog(seen).in_state(TableState::Serving).map(|table| table.id));
    tables.filter(|id| !SlotRange::cover_all(ranges.iter().filter(|(table, _)| table == id).map(|(_, slots)| *slots))).collect()
}

/// The name of a table, as people know it.
pub fn name(seen: &Observation, id: TableId) -> &str {
    catalog(seen).table(id).map_or(strata_crds::DEFAULT_TABLE, |table| &table.name)
}

/// The entry of `spec.tables` with a name.
pub fn declared<'a>(seen: &'a Observation, name: &str) -> Option<&'a TableSpec> {
    seen.cluster.spec.tables.iter().find(|table| table.name == name)
}

/// The tables that are to exist.
pub fn active(seen: &Observation) -> impl Iterator<Item = &TableSpec> {
    seen.cluster.spec.tables.iter().filter(|table| table.state == DeclaredState::Active)
}

/// The replication factor of a table that has one of its own.
pub fn replication_factor(seen: &Observation, name: &str) -> Option<u8> {
    active(seen).find(|table| table.name == name)?.replication_factor.map(|factor| factor.clamp(1, 9) as u8)
}

/// The KVLoad of a table that was created last: the only one that counts.
pub fn newest_load<'a>(loads: &'a [KVLoad], cluster: &str, table: &str) -> Option<&'a KVLoad> {
    let own = loads.iter().filter(|load| load.spec.cluster_ref.name == cluster && load.spec.table == table);
    own.max_by_key(|load| (load.creation_timestamp(), load.name_any()))
}

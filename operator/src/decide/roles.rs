//! The role of each table, from its declaration, and how a new incarnation gets it before it serves.
//!
//! ```text
//! role: Standby                    Standby
//! role: Primary, with a mirror     Successor: a standby's shards take over when the source is demoted, and they have all its changes
//! role: Primary, without one       Primary: they take over at once, which is the forced promotion
//! no role                          a standby stays one; any other table is a primary
//! no changes                       a stream that exists goes on
//! ```

use crate::observation::Observation;
use std::collections::BTreeMap;
use strata_archive::format::documents::{ClusterDocument, TableDocument};
use strata_base::{FeatureLevel, StreamRole};
use strata_crds::{DEFAULT_TABLE, Role, StreamSpec};
use strata_node_api::STREAMS_SETTING;

/// The role that a table is to have, given its present one. None without a change stream.
pub(super) fn wanted(stream: &StreamSpec<'_>, present: Option<StreamRole>) -> Option<StreamRole> {
    match (stream.role, present) {
        (Some(Role::Standby), _) => Some(StreamRole::Standby),
        (None, Some(StreamRole::Standby | StreamRole::Successor)) => present,
        _ if stream.mirror.is_some() => Some(StreamRole::Successor),
        _ => stream.changes.unwrap_or(present.is_some()).then_some(StreamRole::Primary),
    }
}

/// The role that a restored table had, by the status or else by the archive. Where neither tells, only its shards know, and under `Successor`
/// each keeps its own.
fn before_restore(seen: &Observation, stream: &StreamSpec<'_>, table: &TableDocument) -> Option<StreamRole> {
    let archived = table.settings.get(STREAMS_SETTING).and_then(|role| serde_json::from_value::<StreamRole>(role.clone()).ok());
    match seen.cluster.status.as_ref().and_then(|status| status.stream(stream.table)) {
        Some(last) if last.position.is_some() => Some(StreamRole::Standby),
        Some(_) => Some(StreamRole::Successor),
        None => archived.or((stream.changes == Some(true)).then_some(StreamRole::Successor)),
    }
}

/// The name of a table in the catalog.
pub(super) fn key(table: &str) -> &str {
    if table == DEFAULT_TABLE { "" } else { table }
}

/// Puts the roles of its tables into `cluster/0`, with the feature level that they need.
pub(super) fn describe(seen: &Observation, first: &mut ClusterDocument) {
    let is_restored = first.parent.is_some();
    let role_of = |table: &TableDocument| {
        let omitted = StreamSpec { table: &table.name, changes: None, role: None, mirror: None };
        let stream = seen.cluster.spec.streams().find(|stream| stream.table == table.name).unwrap_or(omitted);
        wanted(&stream, before_restore(seen, &stream, table).filter(|_| is_restored))
    };
    let roles: BTreeMap<_, _> = first.tables.iter().filter_map(|table| Some((key(&table.name).to_owned(), role_of(table)?))).collect();
    if !roles.is_empty() || seen.cluster.spec.streams().any(|stream| wanted(&stream, None).is_some()) {
        first.raise_level(FeatureLevel::CHANGE_STREAMS);
        first.settings.insert(STREAMS_SETTING.to_owned(), serde_json::json!(roles));
    }
}

/// Whether a node has yet to learn the roles of `cluster/0`. It must get no shard before: the order that tells it may be lost.
pub(super) fn are_unknown(seen: &Observation, first: &ClusterDocument) -> bool {
    let is_member = |store| first.shards.iter().flat_map(|shard| &shard.members).any(|member| member.store == store);
    first.settings.contains_key(STREAMS_SETTING) && seen.reports.values().any(|report| report.tables.is_none() && is_member(report.store))
}

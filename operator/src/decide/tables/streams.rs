//! Puts the declared role of each table into the catalog, and the users of its mirrors.

use super::Pass;
use crate::{
    decide::{roles, status},
    names::Names,
    tables,
};
use std::collections::BTreeMap;
use strata_base::{FeatureLevel, StreamRole};
use strata_crds::{CurrentRole, DEFAULT_TABLE, ErrorClass, Role};
use strata_node_api::{Catalog, TableState};

/// What a mirror may do in its own cluster.
const RULES: &str = "%W~* +mirror|status +mirror|apply +mirror|report";

impl Pass<'_> {
    /// A table that is only left out of the manifest goes on serving, so it keeps its role.
    pub(super) fn declare_streams(&mut self) {
        for stream in self.seen.cluster.spec.streams() {
            let key = roles::key(stream.table);
            // A successor whose shards have all taken over is a primary.
            let is_primary = self.decision.status.stream(stream.table).is_some_and(|now| now.role == CurrentRole::Primary);
            let present = self.catalog.streams.get(key).map(|role| if is_primary { StreamRole::Primary } else { *role });
            match roles::wanted(&stream, present) {
                None => drop(self.next.streams.remove(key)),
                Some(role) if self.has_streams() => drop(self.next.streams.insert(key.to_owned(), role)),
                // The level is on its way, or the status says why not.
                Some(_) if self.seen.cluster.spec.feature_level >= Some(FeatureLevel::CHANGE_STREAMS.0.cast_signed()) => {}
                Some(_) => {
                    let message =
                        format!("changes, role and mirror of table {} need feature level 6: raise spec.featureLevel", stream.table);
                    status::problem(self.seen, &mut self.decision.status, ErrorClass::WrongVersion, message, false);
                }
            }
        }
        self.next.streams.retain(|name, _| name.is_empty() || self.next.tables.iter().any(|table| table.name == *name));
    }

    pub(super) fn declare_mirror_users(&mut self) {
        // An older node does not know the commands in the rules.
        if !self.has_streams() {
            return;
        }
        for (table, hash) in &self.seen.access.mirror_passwords {
            let binding = if table == DEFAULT_TABLE { String::new() } else { format!("table={table} ") };
            self.next.users.insert(Names::mirror_user(table), format!("on #{hash} {binding}{RULES}"));
        }
    }

    /// A serving table's new role, or the end of its stream, goes into a version of its own: one that also changes tables or splits would wait for the bucket.
    pub(super) fn put_roles_first(&mut self) {
        let serves = |name: &String| name.is_empty() || self.catalog.named(name, TableState::Serving).is_some();
        let next =
            |(name, role): (&String, &StreamRole)| Some((name.clone(), if serves(name) { *self.next.streams.get(name)? } else { *role }));
        let streams: BTreeMap<_, _> = self.catalog.streams.iter().filter_map(next).collect();
        if streams != self.catalog.streams {
            self.next = Catalog { streams, users: self.next.users.clone(), ..self.catalog.clone() };
        }
    }

    /// Whether a table must not be created yet, since it could not be the standby that it is declared to be.
    pub(super) fn awaits_level(&self, name: &str) -> bool {
        self.is_declared_standby(name) && !self.has_streams()
    }

    /// Whether a table is a standby, is to become one, or is not promoted yet.
    pub(super) fn is_standby(&self, name: &str) -> bool {
        self.is_declared_standby(name)
            || self.catalog.streams.get(name) == Some(&StreamRole::Standby)
            || self.decision.status.stream(name).is_some_and(|stream| stream.position.is_some())
    }

    fn is_declared_standby(&self, name: &str) -> bool {
        tables::declared(self.seen, name).is_some_and(|spec| spec.role == Some(Role::Standby))
    }

    fn has_streams(&self) -> bool {
        self.next.feature_level >= FeatureLevel::CHANGE_STREAMS
    }
}

//! `status.tables`.

use super::Pass;
use crate::tables;
use std::collections::BTreeSet;
use strata_crds::{DeclaredState, TablePhase, TableStatus};
use strata_node_api::{Table, TableState};

impl Pass<'_> {
    /// Says how the tables are by the version in effect, not by the one that is ordered.
    pub(super) fn report(&mut self) {
        let declared = self.seen.cluster.spec.tables.iter().map(|spec| &spec.name);
        let names: BTreeSet<&String> = declared.chain(self.catalog.tables.iter().map(|table| &table.name)).collect();
        self.decision.status.tables = names.into_iter().map(|name| self.status_of(name)).collect();
    }

    fn status_of(&self, name: &str) -> TableStatus {
        let serving = self.catalog.named(name, TableState::Serving);
        let load = serving.and_then(|table| table.load.as_ref());
        let voters = |id| self.view.shards.iter().find(|shard| shard.shard == id).map_or(0, |shard| shard.voters().count());
        TableStatus {
            name: name.to_owned(),
            phase: self.phase_of(name),
            shards: serving.map_or(0, |table| table.shards.len() as i32),
            replicas: serving.and_then(|table| table.shard_ids().map(voters).min()).unwrap_or(0) as i32,
            loaded_from: load.map(|load| load.source.path.clone()),
            loaded_by: load.filter(|load| load.seed.is_none()).map(|load| load.request.clone()),
            load: self.loads.get(name).cloned(),
        }
    }

    fn phase_of(&self, name: &str) -> TablePhase {
        let serves = self.catalog.named(name, TableState::Serving).is_some();
        let closing = self.catalog.named(name, TableState::Closing);
        match tables::declared(self.seen, name).map(|spec| spec.state) {
            Some(DeclaredState::Active) if !serves => TablePhase::Creating,
            Some(DeclaredState::Active) if closing.into_iter().flat_map(Table::shard_ids).all(|shard| self.is_closed(shard)) => {
                TablePhase::Serving
            }
            Some(DeclaredState::Active) => TablePhase::Switching,
            None if serves => TablePhase::Undeclared,
            _ if self.catalog.tables.iter().any(|table| table.name == name) => TablePhase::Dropping,
            _ => TablePhase::Dropped,
        }
    }
}

//! Without a retention, every replaced table stays restorable. So that cluster documents do not grow with each load, they leave ended tables
//! out, and name the earlier document that has them. That one may name another.

use super::{ClusterDocument, TableDocument};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;
use strata_base::{FeatureLevel, TableId};

const SETTING: &str = "endedTables";

/// Ended tables are left out once they have this many shards, about 100 KB. Readers pay one request each time.
const ENDED_SHARDS_MAX: usize = 256;

/// Where the tables are that a document leaves out.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct EndedTables {
    /// The cluster document of this number has them, and so has the one before it.
    pub(crate) document: u64,
    /// All of them ended before this moment, in milliseconds since the Unix epoch.
    pub(crate) until_ms: u64,
}

impl ClusterDocument {
    pub(crate) fn ended_tables(&self) -> Option<EndedTables> {
        EndedTables::deserialize(self.settings.get(SETTING)?).ok()
    }

    /// Leaves out the tables that had ended in `last`, its published predecessor, if they are many and no retention removes them.
    pub fn omit_ended(&mut self, last: &ClusterDocument) {
        if self.floor_ms() > 0 || last.feature_level() < FeatureLevel::ENDED_TABLES {
            return;
        }
        // Only one document may know the latest change so far. The last table says which ids are taken.
        let until_ms = last.tables_changed_ms(u64::MAX);
        let is_old = |table: &&TableDocument| table.lifetime.until_ms.is_some_and(|ms| ms < until_ms);
        let mut ended: BTreeSet<TableId> = last.tables.iter().rev().skip(1).filter(is_old).map(|table| table.table).collect();
        // A table has members until it has left the catalog.
        for shard in last.shards.iter().filter(|shard| !shard.members.is_empty()) {
            ended.remove(&shard.table);
        }
        if last.shards.iter().filter(|shard| ended.contains(&shard.table)).count() >= ENDED_SHARDS_MAX {
            self.tables.retain(|table| !ended.contains(&table.table));
            self.shards.retain(|shard| !ended.contains(&shard.table));
            self.settings.insert(SETTING.to_owned(), serde_json::json!(EndedTables { document: last.number, until_ms }));
        }
    }

    /// Takes the tables that it leaves out from a document that has them.
    pub fn include_ended(&mut self, from: &ClusterDocument) {
        if self.settings.remove(SETTING).is_none() {
            return;
        }
        let known: BTreeSet<TableId> = self.tables.iter().map(|table| table.table).collect();
        self.tables.extend(from.tables.iter().filter(|table| !known.contains(&table.table)).cloned());
        self.shards.extend(from.shards.iter().filter(|shard| !known.contains(&shard.table)).cloned());
        self.tables.sort_by_key(|table| table.table);
        self.shards.sort_by_key(|shard| shard.shard);
        self.settings.extend(from.settings.get(SETTING).map(|further| (SETTING.to_owned(), further.clone())));
    }
}

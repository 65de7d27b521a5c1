//! Which tables a restore brings back: those that clients reached at its moment.

use super::{PlanError, Target};
use crate::format::documents::{ClusterDocument, Lifetime, TableDocument};
use strata_base::{ShardId, TableId};

/// The tables of a target, as the restored incarnation describes them: since the last change among them, because it does not know those before.
pub(super) fn choose(document: &ClusterDocument, target: &Target) -> Result<Vec<TableDocument>, PlanError> {
    let (moment_ms, named): (u64, Option<Vec<&ShardId>>) = match target {
        Target::Latest | Target::Consistent | Target::Named(_) => (u64::MAX, None),
        Target::Time(ms) => (*ms, None),
        Target::Backup { checkpoints, until_ms, .. } => (*until_ms, Some(checkpoints.keys().collect())),
        Target::Cuts(cuts) => (u64::MAX, Some(cuts.keys().collect())),
    };
    let table_of = |shard: &ShardId| document.shard(*shard).map(|shard| shard.table).ok_or(PlanError::ShardNotNamed { shard: *shard });
    let named: Option<Vec<TableId>> = named.map(|shards| shards.into_iter().map(table_of).collect()).transpose()?;
    let earliest_ms = document.table(TableId::DEFAULT).and_then(|table| table.lifetime.since_ms).unwrap_or(0);
    if let Some(parent) = document.parent.as_ref().filter(|_| named.is_none() && moment_ms < earliest_ms) {
        return Err(PlanError::OtherTables { earliest_ms, parent: parent.incarnation });
    }
    let is_chosen = |table: &&TableDocument| {
        table.table != TableId::DEFAULT && named.as_ref().map_or(table.lifetime.contains(moment_ms), |named| named.contains(&table.table))
    };
    let lifetime = Lifetime { since_ms: Some(document.tables_changed_ms(moment_ms)), until_ms: None };
    let settings = document.table(TableId::DEFAULT).map(|table| table.settings.clone()).unwrap_or_default();
    let chosen =
        [TableDocument { settings, ..TableDocument::default() }].into_iter().chain(document.tables.iter().filter(is_chosen).cloned());
    Ok(chosen.map(|table| TableDocument { lifetime, ..table }).collect())
}

//! Named tables. The caller keeps the catalog, as an operator would.

use super::{ProcessCluster, wait};
use crate::failure::Failure;
use std::time::Duration;
use strata_base::{ShardId, SlotRange, TableId};
use strata_node_api::{Catalog, OrderKind, Table, TableShard, TableState};

const DEADLINE: Duration = Duration::from_secs(30);

impl ProcessCluster {
    /// Changes the catalog, and waits until every node acts on it.
    pub async fn change_tables(&self, catalog: &mut Catalog, edit: impl FnOnce(&mut Catalog)) -> Result<(), Failure> {
        edit(catalog);
        catalog.version += 1;
        wait::until(DEADLINE, "every node has the catalog", async || {
            let mut versions = Vec::new();
            for node in self.indexes() {
                self.order(node, OrderKind::ChangeCatalog { catalog: catalog.clone() }).await?;
                versions.push(self.report(node).await?.tables.unwrap_or_default().catalog.version);
            }
            if versions.iter().all(|version| *version == catalog.version) { Ok(()) } else { Err(format!("they have {versions:?}")) }
        })
        .await
    }

    /// Waits until every node has so many replicas of a table, each with a leader.
    pub async fn until_held(&self, table: TableId, count: usize) -> Result<(), Failure> {
        wait::until(DEADLINE, &format!("every node holds {count} shards of table {table}"), async || {
            for node in self.indexes() {
                let report = self.report(node).await?;
                let leaders: Vec<_> = report.shards.iter().filter(|held| held.table == table).map(|held| held.leader).collect();
                if leaders.len() != count || leaders.contains(&None) {
                    return Err(format!("node {node} knows the leaders {leaders:?}"));
                }
            }
            Ok(())
        })
        .await
    }

    /// An empty table begins to serve under a name, in place of the one that had it. Its user has that name, and the password `secret`.
    pub async fn serve_table(&self, catalog: &mut Catalog, name: &str, slots: Vec<SlotRange>) -> Result<(), Failure> {
        let (id, count) = (TableId(catalog.last_table.0 + 1), slots.len());
        let shard = |(nth, slots): (u32, SlotRange)| {
            let shard = ShardId::derive(self.incarnation().0, id.0, nth);
            TableShard { shard, slots, members: self.first_members(nth as usize), origin: None }
        };
        let table =
            Table { id, name: name.to_owned(), state: TableState::Staged, shards: (0..).zip(slots).map(shard).collect(), load: None };
        catalog.last_table = id;
        catalog.users.insert(name.to_owned(), format!("on >secret table={name} ~* &* +@all -@admin"));
        self.change_tables(catalog, |catalog| catalog.tables.push(table)).await?;
        self.until_held(id, count).await?;
        let switch = |table: &mut Table| table.state = if table.id == id { TableState::Serving } else { TableState::Closing };
        self.change_tables(catalog, |catalog| catalog.tables.iter_mut().filter(|table| table.name == name).for_each(switch)).await
    }
}

//! Named tables. The caller keeps the catalog, as an operator would.

use super::{ProcessCluster, wait};
use crate::{failure::Failure, harness::archive::origin_of};
use std::time::Duration;
use strata_archive::{
    format::layout::Layout,
    restore::{Plan, ShardPlan, Target},
};
use strata_base::{ShardId, SlotRange, StreamRole, TableId};
use strata_node_api::{ArchivePlace, Catalog, Load, OrderKind, Seed, ShardReport, Table, TableShard, TableState};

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

    /// Stages the newest archived state of a source's table as the seed of a standby, and waits until it may serve.
    pub async fn stage_seed(&self, name: &str, source: &ProcessCluster, from: TableId) -> Result<TableId, Failure> {
        let path = Layout::new(source.archive().path.as_str()).map_err(Failure::of("name a path"))?;
        let plan = self.plan_restore_from(path, Target::Latest).await.map_err(Failure::of("read the bucket"))?;
        let Plan { parent, mut shards, .. } = plan.map_err(Failure::of("plan the seed"))?;
        shards.retain(|shard| shard.table == from);
        shards.sort_by_key(|shard| shard.slots);
        let id = TableId(self.catalog().await.last_table.0 + 1);
        let shard = |(nth, from): (u32, &ShardPlan)| TableShard {
            shard: ShardId::derive(self.incarnation().0, id.0, nth),
            slots: from.slots,
            members: self.first_members(nth as usize),
            origin: Some(origin_of(from)),
        };
        let mut reports = source.view().await.reports.into_values().flat_map(|report| report.shards);
        let stream = reports.find_map(|replica| replica.stream.filter(|_| replica.table == from));
        let stream = stream.ok_or_else(|| Failure::broken("the source has no stream"))?.id;
        let source = ArchivePlace { store: parent.place.store, bucket: parent.place.bucket, path: parent.path.path().to_owned() };
        let seed = Some(Seed { stream: stream.clone(), supersedes: None });
        let load = Some(Load { request: String::new(), source, build: parent.incarnation, seed });
        let table = Table { id, name: name.to_owned(), state: TableState::Staged, shards: (0..).zip(&shards).map(shard).collect(), load };
        let shards: Vec<_> = table.shard_ids().collect();
        self.change_catalog(|catalog| {
            catalog.last_table = id;
            catalog.streams.insert(name.to_owned(), StreamRole::Standby);
            catalog.tables.push(table);
        })
        .await?;
        self.until_held(id, shards.len()).await?;
        self.checkpoint(&shards).await?;
        wait::until(DEADLINE, "the seed follows its source, and needs its bucket no more", async || {
            let view = self.view().await;
            let is_ready = |led: &ShardReport| {
                led.needs_source.is_none() && led.stream.as_ref().is_some_and(|of| of.follows.as_ref() == Some(&stream))
            };
            let leaders: Vec<_> = shards.iter().map(|shard| view.leader(*shard).map(|(_, led)| led)).collect();
            if leaders.iter().all(|led| led.is_some_and(is_ready)) { Ok(id) } else { Err(format!("{leaders:?}")) }
        })
        .await
    }

    /// A staged table begins to serve, in place of the one that had its name.
    pub async fn switch_to(&self, id: TableId) -> Result<(), Failure> {
        self.change_catalog(|catalog| {
            let name = catalog.name_of(id).unwrap_or_default().to_owned();
            for table in catalog.tables.iter_mut().filter(|table| table.name == name) {
                table.state = if table.id == id { TableState::Serving } else { TableState::Closing };
                table.shards.iter_mut().for_each(|shard| (shard.members, shard.origin) = (Vec::new(), None));
            }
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

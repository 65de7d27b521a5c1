//! Changes of the catalog.

use super::{EFFECT_DEADLINE, ProcessCluster, wait};
use crate::failure::Failure;
use strata_base::FeatureLevel;
use strata_node_api::{Catalog, Durability, OrderKind};

impl ProcessCluster {
    /// Raises the feature level to the newest one.
    pub async fn raise_level(&self) -> Result<(), Failure> {
        self.change_catalog(|catalog| catalog.feature_level = FeatureLevel::NEWEST).await
    }

    /// Sets the durability of the default table.
    pub async fn set_durability(&self, durability: Durability) -> Result<(), Failure> {
        self.change_catalog(|catalog| {
            (catalog.feature_level, catalog.durability) = (FeatureLevel::NEWEST, [(String::new(), durability)].into())
        })
        .await
    }

    /// Sets `transactions` of the default table to `Table`, or back to `Slot`.
    pub async fn span_shards(&self, is_on: bool) -> Result<(), Failure> {
        let tables = is_on.then(String::new).into_iter().collect();
        self.change_catalog(|catalog| (catalog.feature_level, catalog.cross_shard) = (FeatureLevel::NEWEST, tables)).await
    }

    /// The newest catalog that any node has.
    pub async fn catalog(&self) -> Catalog {
        let catalogs = self.view().await.reports.into_values().filter_map(|report| Some(report.tables?.catalog));
        catalogs.max_by_key(|catalog| catalog.version).unwrap_or_default()
    }

    /// Makes the next version of the catalog, and waits until every node that runs has it.
    pub async fn change_catalog(&self, change: impl FnOnce(&mut Catalog)) -> Result<(), Failure> {
        let mut catalog = self.catalog().await;
        change(&mut catalog);
        catalog.version += 1;
        wait::until(EFFECT_DEADLINE, "every node has the catalog", async || {
            let mut states = Vec::new();
            for node in self.indexes().filter(|node| self.is_started(*node)) {
                let answer = self.order(node, OrderKind::ChangeCatalog { catalog: catalog.clone() }).await?;
                states.push((self.report(node).await?.tables.unwrap_or_default().catalog.version, answer));
            }
            if states.iter().all(|(version, _)| *version >= catalog.version) { Ok(()) } else { Err(format!("{states:?}")) }
        })
        .await
    }
}

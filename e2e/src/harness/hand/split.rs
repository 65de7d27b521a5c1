//! Splits of shards.

use super::{EFFECT_DEADLINE, ProcessCluster, TABLE, wait};
use crate::failure::Failure;
use std::time::Duration;
use strata_base::{FeatureLevel, ShardId};
use strata_node_api::{ShardReport, Split, TableShard};

/// How long the halves may take to rewrite their files and cold values.
const FINISH_DEADLINE: Duration = Duration::from_secs(600);

impl ProcessCluster {
    /// Orders a split, and waits until it is published. Returns the child.
    pub async fn begin_split(&mut self, parent: ShardId) -> Result<ShardId, Failure> {
        let child = self.order_split(parent).await?;
        self.until_split_is_published().await.map(|()| child)
    }

    /// Orders a split, and returns the child.
    pub async fn order_split(&mut self, parent: ShardId) -> Result<ShardId, Failure> {
        let (_, ShardReport { table, slots, .. }) = self.leader_now(parent).await?;
        let mut listed: Vec<_> =
            self.shards().into_iter().zip(self.slots()).map(|(shard, slots)| TableShard::serving(shard, slots)).collect();
        listed.sort_by_key(|shard| shard.slots);
        let count = if table == TABLE { listed.len() } else { self.catalog().await.serving_shards(table).len() };
        let child = ShardId::derive(self.incarnation().0, table.0, count as u32);
        self.change_catalog(|catalog| {
            (catalog.feature_level, catalog.default_shards) = (catalog.feature_level.max(FeatureLevel::SPLITS), listed);
            catalog.splits.push(Split { table, parent, child, slots, point: None });
        })
        .await?;
        if let Some((ordinal, (lower, upper))) = self.shards().iter().position(|shard| *shard == parent).zip(slots.halves()) {
            self.slots[ordinal] = lower;
            self.slots.push(upper);
        }
        Ok(child)
    }

    /// Waits until the ordered split is published.
    pub async fn until_split_is_published(&self) -> Result<(), Failure> {
        let is_published = async || self.catalog().await.ordered_split().map_or(Ok(()), |split| Err(format!("{split:?}")));
        wait::until(EFFECT_DEADLINE, "the split is published", is_published).await
    }

    /// Waits until the halves of all splits have nothing left to do, and takes the splits out of the catalog.
    pub async fn finish_splits(&self) -> Result<(), Failure> {
        let is_archiving = |led: &ShardReport| led.archive.as_ref().map_or(self.options().settings.archive.is_none(), |of| of.archived > 0);
        for half in self.catalog().await.splits.iter().flat_map(|split| [split.parent, split.child]) {
            wait::until(FINISH_DEADLINE, &format!("shard {half} has finished its split"), async || {
                wait::pause(Duration::from_millis(100)).await;
                let view = self.view().await;
                view.leader(half).filter(|(_, led)| is_archiving(led)).ok_or("it has no leader that archives")?;
                let work = view.replicas(half).find_map(|(_, replica)| replica.split_work);
                work.map_or(Ok(()), |work| Err(format!("{work:?}")))
            })
            .await?;
        }
        self.change_catalog(|catalog| catalog.splits.clear()).await
    }
}

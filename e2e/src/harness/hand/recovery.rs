//! Forced recovery from one node that has a replica of every shard.

use super::{EFFECT_DEADLINE, ProcessCluster, wait};
use crate::failure::Failure;
use strata_node_api::{ArchiveClaim, OrderKind, ShardRole};

impl ProcessCluster {
    /// Bans the stores of all other nodes, and has the survivor go on alone.
    pub async fn recover_from(&self, survivor: usize) -> Result<(), Failure> {
        let stores = self.indexes().filter(|node| *node != survivor).map(|node| self.stores[node]).collect();
        self.obey(survivor, OrderKind::Ban { stores }).await?;
        for replica in self.report(survivor).await.map_err(Failure::Broken)?.shards {
            self.obey(survivor, OrderKind::ForceMembers { shard: replica.shard, shard_epoch: replica.shard_epoch, accepted_hole: None })
                .await?;
        }
        let mut recoveries: Vec<_> = wait::until(EFFECT_DEADLINE, "the survivor leads every shard", async || {
            let shards = self.report(survivor).await?.shards;
            match shards.iter().find(|replica| replica.role != ShardRole::Leader) {
                Some(waiting) => Err(format!("{waiting:?}")),
                None => Ok(shards.iter().filter_map(|replica| replica.recoveries.last().copied()).collect()),
            }
        })
        .await?;
        self.change_catalog(|catalog| catalog.recoveries.append(&mut recoveries)).await
    }

    /// Gives all other nodes an empty disk, and a voter of every shard.
    pub async fn rebuild_from(&mut self, survivor: usize, claim: ArchiveClaim) -> Result<(), Failure> {
        let report = self.report(survivor).await.map_err(Failure::Broken)?;
        let others: Vec<usize> = self.indexes().filter(|node| *node != survivor).collect();
        for &node in &others {
            self.kill(node);
            self.empty_disk(node)?;
            self.stores[node] = self.restart(node).await?.store;
            self.obey(node, OrderKind::Join).await?;
            self.obey(node, OrderKind::Ban { stores: report.banned.clone() }).await?;
        }
        self.tell_directory().await?;
        self.open_archive(claim).await?;
        for node in others {
            for replica in &report.shards {
                self.add_voter(replica.shard, node, None).await?;
            }
        }
        self.until_published().await
    }
}

//! The change stream of the default table.

use super::{EFFECT_DEADLINE, ProcessCluster, wait};
use crate::failure::Failure;
use strata_base::{FeatureLevel, StreamRole};

impl ProcessCluster {
    /// Orders a role, or no stream, without waiting for the shards.
    pub async fn order_role(&self, role: Option<StreamRole>) -> Result<(), Failure> {
        let streams = role.map(|role| (String::new(), role)).into_iter().collect();
        self.change_catalog(|catalog| (catalog.feature_level, catalog.streams) = (FeatureLevel::NEWEST, streams)).await
    }

    /// The same, and waits until every shard has it.
    pub async fn set_role(&self, role: Option<StreamRole>) -> Result<(), Failure> {
        self.order_role(role).await?;
        wait::until(EFFECT_DEADLINE, &format!("every shard has the role {role:?}"), async || {
            let view = self.view().await;
            for shard in self.shards() {
                let stream = &view.leader(shard).ok_or("a shard has no leader")?.1.stream;
                if stream.as_ref().map(|stream| stream.is_standby) != role.map(|role| role == StreamRole::Standby) {
                    return Err(format!("shard {shard} reports {stream:?}"));
                }
            }
            Ok(())
        })
        .await
    }

    /// Returns when only the bucket has the log of all writes so far. The nodes run without a log budget for that, and so restart twice.
    pub async fn cut_logs(&mut self) -> Result<(), Failure> {
        let (before, budget) = (self.until_converged().await?, self.options().settings.log_bytes);
        self.until_archived().await?;
        self.replace_log_budget(budget, 1).await?;
        wait::until(2 * EFFECT_DEADLINE, "every replica has cut its log", async || {
            for node in self.indexes() {
                for replica in self.report(node).await?.shards {
                    if before.leader(replica.shard).is_some_and(|(_, old)| replica.first_index <= old.applied) {
                        return Err(format!("node {node} has {replica:?}"));
                    }
                }
            }
            Ok(())
        })
        .await?;
        self.replace_log_budget(1, budget).await
    }

    async fn replace_log_budget(&mut self, old: u64, new: u64) -> Result<(), Failure> {
        let [old, new] = [old, new].map(|bytes| format!("\nlog_bytes = {bytes}\n"));
        for node in self.indexes() {
            self.kill(node);
            let text = std::fs::read_to_string(self.config(node)).map_err(Failure::of("read a configuration"))?;
            std::fs::write(self.config(node), text.replace(&old, &new)).map_err(Failure::of("write a configuration"))?;
        }
        self.restart_all().await?;
        self.until_whole().await?;
        self.until_published().await
    }
}

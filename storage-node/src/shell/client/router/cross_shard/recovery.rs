//! Finishes the transactions whose rows the leaders on this node have kept for too long.

use super::Attempt;
use crate::{host::Recovery, limits, shell::client::router::Router};
use futures_util::{StreamExt, stream::FuturesUnordered};
use std::{collections::BTreeSet, sync::atomic::Ordering::Relaxed};
use strata_kv::connection::cross_shard::Coordinator;
use tokio::sync::broadcast;

impl Router {
    /// Runs for as long as the node. A shard names its row again while it stays, so a recovery that is left out is only late.
    pub async fn recover_transactions(self, mut wanted: broadcast::Receiver<Recovery>) {
        let (mut running, mut under_way) = (FuturesUnordered::new(), BTreeSet::new());
        loop {
            tokio::select! {
                Some(name) = running.next() => { under_way.remove(&name); }
                recovery = wanted.recv() => {
                    let Ok(recovery) = recovery else { continue };
                    let name = (recovery.slots, recovery.orphan.id());
                    if under_way.len() < limits::RECOVERIES_MAX && under_way.insert(name) {
                        let recovered = self.recover(recovery);
                        running.push(async move {
                            recovered.await;
                            name
                        });
                    }
                }
            }
        }
    }

    async fn recover(&self, Recovery { table, slots, orphan }: Recovery) {
        self.node.counters.transactions.recoveries.fetch_add(1, Relaxed);
        if let Some(router) = self.of_table_id(table) {
            Attempt::new(&router).finish(Coordinator::recover(orphan, slots)).await;
        }
    }
}

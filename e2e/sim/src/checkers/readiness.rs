//! The condition `Ready` does not outlast an outage.

use crate::{
    limits::READY_BOUND,
    models::{cluster::Cluster, kubernetes::Kubernetes},
    runtime::Context,
    time::SECOND,
    violation::Check,
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;
use strata_node_api::{ShardRole, Table, TableState};

/// Measures outages for as long as operators can report them.
#[derive(Default)]
pub(crate) struct ReadinessChecker {
    /// Since when each shard cannot serve, in microseconds. `None` stands for a cluster without shards.
    down_since: BTreeMap<Option<ShardId>, u64>,
    is_long: bool,
    /// When the cluster was last seen not to be `Ready`.
    unready_at: u64,
}

impl ReadinessChecker {
    /// `can_act` says whether an operator runs, and Kubernetes answers it with the present state.
    pub(crate) fn check(&mut self, cx: &mut Context, cluster: &Cluster, kubernetes: &Kubernetes, can_act: bool) {
        let since = |shard| (shard, self.down_since.get(&shard).copied().filter(|_| can_act).unwrap_or(cx.now()));
        self.down_since = unserved(cluster, cx.now()).into_iter().map(since).collect();
        let long = self.down_since.iter().find(|(_, since)| cx.now() >= *since + READY_BOUND);
        cx.counts.long_outages += u64::from(long.is_some() && !self.is_long);
        self.is_long = long.is_some();
        let mut conditions = kubernetes.cluster().status.iter().flat_map(|status| &status.conditions);
        match (conditions.find(|of| of.type_ == "Ready" && of.status == "True"), long) {
            (None, _) => self.unready_at = cx.now(),
            (Some(ready), Some((shard, _))) if cx.now() >= self.unready_at + READY_BOUND => {
                let (seconds, message) = (READY_BOUND / SECOND, &ready.message);
                cx.fail(
                    Check::Operator.says(format!("the cluster stayed Ready for {seconds} s while shard {shard:?} was down: {message}")),
                );
            }
            _ => {}
        }
    }
}

/// The shards of all serving tables that no working replica leads.
fn unserved(cluster: &Cluster, now: u64) -> Vec<Option<ShardId>> {
    if cluster.shards.is_empty() {
        return vec![None];
    }
    let running = cluster.nodes.iter().filter(|node| node.stalled_until <= now);
    let replicas = running.filter_map(|node| node.host.as_ref()).flat_map(|host| host.report().shards);
    let led: BTreeSet<ShardId> = replicas.filter(|of| of.role == ShardRole::Leader && of.stopped.is_none()).map(|of| of.shard).collect();
    let catalog = cluster.catalog();
    let named = catalog.in_state(TableState::Serving).flat_map(Table::shard_ids);
    cluster.shards.iter().map(|(shard, _)| *shard).chain(named).filter(|shard| !led.contains(shard)).map(Some).collect()
}

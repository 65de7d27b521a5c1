//! Trims the archive, and records backups that must outlast the trims.

use super::orders::Orders;
use crate::{
    checkers::restores::backup_at,
    models::cluster::Cluster,
    runtime::Context,
    time::{EPOCH_MILLIS, MILLI},
};
use std::collections::{BTreeMap, BTreeSet};
use strata_base::ShardId;
use strata_node_api::{OrderKind, RecordedBackup, SourceNeed};

/// The least time between two backups, in milliseconds.
const PERIOD_MILLIS: u64 = 1_500;

/// The step of the floor while earlier incarnations are to be swept, in milliseconds. Nodes turn to them only while no review is due.
const STEP_MILLIS: u64 = 5_000;

/// How many are kept; then one from the middle goes, so that the first ones grow old.
const KEPT_MAX: usize = 4;

/// The number of backups from which on nodes write an index.
const INDEXED_MIN: usize = 64;

/// The backups of a life, by their moments.
#[derive(Default)]
pub(crate) struct Retention {
    /// Ordered, and not seen in a report yet.
    ordered: BTreeMap<u64, BTreeMap<ShardId, u64>>,
    kept: BTreeMap<u64, BTreeMap<ShardId, u64>>,
    last_ms: u64,
}

impl Retention {
    /// Forgets all backups. Returns the checkpoints of those that were reported and not released, by their moments.
    pub(crate) fn take_backups(&mut self) -> BTreeMap<u64, BTreeMap<ShardId, u64>> {
        std::mem::take(self).kept
    }

    /// Now and then, what is too old to be restored is to leave the bucket. Everything since `needed_ms` stays.
    pub(crate) fn step(&mut self, cx: &mut Context, cluster: &mut Cluster, orders: &mut Orders, needed_ms: u64) {
        let Some(retention_ms) = cx.options.retention_millis.filter(|_| cluster.archive.is_whole && cx.rng.admin.u8(..8) == 0) else {
            return;
        };
        if let Some((_, leader, _)) = cluster.nth_leader(0) {
            let before_millis = EPOCH_MILLIS + (cx.now() / MILLI).saturating_sub(retention_ms);
            let step_ms = if cx.options.sweeps_earlier && cx.counts.restores > 0 { STEP_MILLIS } else { 1 };
            let before_millis = (before_millis - before_millis % step_ms).min(needed_ms);
            cluster.archive.floor_ms = cluster.archive.floor_ms.max(before_millis);
            let earlier_except = trims_earlier(cx, cluster).then(BTreeSet::new);
            orders.give(
                cx,
                cluster,
                leader,
                OrderKind::TrimArchive { before_millis, keep: BTreeMap::new(), retention_millis: 0, earlier_except },
            );
            // Each backup brings a sweep of its own, which would go first, too.
            if step_ms == 1 {
                self.step_backups(cx, cluster, orders, leader);
            }
        }
    }

    /// Gives the leader of the first shard the orders that are due. Nothing holds the floor back for them, so they race with trims.
    fn step_backups(&mut self, cx: &mut Context, cluster: &Cluster, orders: &mut Orders, leader: usize) {
        let archive = cluster.nodes[leader].host.as_ref().and_then(|host| host.report().archive);
        let Retention { ordered, kept, .. } = self;
        let recorded = archive.map(|archive| archive.backups).unwrap_or_default();
        let originals = recorded.iter().filter(|backup| backup.name == backup_at(backup.time_millis).name);
        kept.extend(originals.filter_map(|backup| ordered.remove_entry(&backup.time_millis)));
        if let Some(time_ms) = kept.keys().nth(KEPT_MAX / 2).copied().filter(|_| kept.len() > KEPT_MAX) {
            kept.remove(&time_ms);
            orders.give(cx, cluster, leader, OrderKind::ReleaseBackup { backup: backup_at(time_ms), grace_millis: 0 });
        }
        if let Some((time_ms, checkpoints)) = self.next_backup(cluster) {
            let end_of = |shard: &ShardId| Some((*shard, cluster.leader(*shard)?.1.backup_end(time_ms)?));
            let ends: BTreeMap<_, _> = checkpoints.keys().filter_map(end_of).collect();
            self.last_ms = time_ms;
            self.ordered.insert(time_ms, checkpoints.clone());
            if cx.options.has_many_backups && recorded.len() < INDEXED_MIN {
                for nth in 0..INDEXED_MIN / 2 {
                    let backup = RecordedBackup { name: format!("twin-{nth}"), ..backup_at(time_ms) };
                    orders.give(
                        cx,
                        cluster,
                        leader,
                        OrderKind::RecordBackup { backup, checkpoints: checkpoints.clone(), ends: ends.clone() },
                    );
                }
            }
            orders.give(cx, cluster, leader, OrderKind::RecordBackup { backup: backup_at(time_ms), checkpoints, ends });
        }
    }

    /// The moment that all leaders promise, with their last checkpoints.
    fn next_backup(&self, cluster: &Cluster) -> Option<(u64, BTreeMap<ShardId, u64>)> {
        let (mut earliest_ms, mut time_ms, mut checkpoints) = (self.last_ms + PERIOD_MILLIS, u64::MAX, BTreeMap::new());
        for (shard, _) in &cluster.shards {
            let (_, report) = cluster.leader(*shard)?;
            let checkpoint = report.checkpoint?;
            earliest_ms = earliest_ms.max(checkpoint.at.hlc.millis());
            time_ms = time_ms.min(report.archive?.recovery_latest_millis);
            checkpoints.insert(*shard, checkpoint.number);
        }
        (earliest_ms <= time_ms).then_some((time_ms, checkpoints))
    }
}

/// Half of the retentions apply to earlier incarnations too, while no replica lacks files. Not with cold values: a simulated checkpoint has
/// no file that names its segments.
fn trims_earlier(cx: &Context, cluster: &Cluster) -> bool {
    if cx.era == 0 || cx.options.cold_after_millis.is_some() || !matches!(cx.options.retention_millis, Some(1_000 | 2_000 | 8_000)) {
        return false;
    }
    let reports = cluster.reports();
    let replicas = Vec::from_iter(reports.iter().flat_map(|report| &report.shards));
    reports.len() == cluster.nodes.len()
        && replicas.len() >= cluster.shards.len() * cx.options.replicas
        && !replicas.iter().any(|replica| matches!(replica.needs_source, Some(SourceNeed::Files { .. })))
}

//! What the logs on the disks say, whatever the hosts report: the order of commands, and when each write was applied.

use crate::{
    models::{bucket::plan_from, cluster::Cluster},
    runtime::Context,
    time::{EPOCH_MILLIS, MILLI},
    violation::{Check, Violation},
};
use std::collections::BTreeMap;
use strata_archive::{limits::CLOCK_ERROR_MS, restore::Target};
use strata_base::{Hlc, ShardId};
use strata_engine::log::LogStore;
use strata_kv::Effect;
use strata_node::{agreement::LogEntry, bridge::commands_of};
use strata_node_api::ShardReport;

/// How far the log of a shard was read, on whichever disk.
#[derive(Default)]
struct LogRead {
    index: u64,
    hlc: Hlc,
}

/// The commands that were read in the logs so far.
#[derive(Default)]
pub(crate) struct LogChecker {
    logs: BTreeMap<ShardId, LogRead>,
    /// For each shard, the HLC of the last write that was applied by each true time, in milliseconds since the Unix epoch.
    applied_writes: BTreeMap<ShardId, BTreeMap<u64, Hlc>>,
}

impl LogChecker {
    /// The log of a shard is read anew.
    pub(super) fn forget(&mut self, shard: ShardId) {
        self.logs.remove(&shard);
        self.applied_writes.remove(&shard);
    }

    /// Every command in a shard's log has a later HLC than all before it.
    pub(super) fn check_order(&mut self, cluster: &Cluster, node: usize, replica: &ShardReport) -> Result<(), Violation> {
        let (log, shard) = (&cluster.nodes[node].disk.log, replica.shard);
        if cluster.nodes[node].disk.damaged.contains(&shard) {
            return Ok(());
        }
        let read = self.logs.entry(shard).or_default();
        let Some((first, last)) = log.bounds(shard) else { return Ok(()) };
        // What the log on the disk has before the replica's own first entry is of before a snapshot, and about to be replaced.
        let (from, to) = (first.max(replica.first_index).max(read.index + 1), last.min(replica.applied));
        if from > to {
            return Ok(());
        }
        for stored in log.entries(shard, from, to + 1, u64::MAX).map_err(|error| Check::Host.says(error.to_string()))? {
            let payload = commands_of(&stored);
            if payload.is_empty() {
                continue;
            }
            let LogEntry::Commands(entry) = LogEntry::decode(payload).map_err(|error| Check::Order.says(error))? else { continue };
            for effect in entry.effects {
                let Effect::Command { hlc } = effect else { continue };
                if hlc <= read.hlc {
                    let (index, before) = (stored.index, read.hlc);
                    let sentence = format!("entry {index} of shard {shard} has a command at {hlc}, after one at {before}");
                    return Err(Check::Order.says(sentence));
                }
                read.hlc = hlc;
            }
        }
        read.index = to;
        Ok(())
    }

    /// A checkpoint that is said to cover a moment holds every write that was applied before it. Backups rest on that.
    pub(super) fn check_coverage(&mut self, cx: &Context, replica: &ShardReport) -> Result<(), Violation> {
        let applied = self.applied_writes.entry(replica.shard).or_default();
        // Not the replica's own HLC: an agreement may raise that to the HLC of a proposal that was lost.
        let write = self.logs.get(&replica.shard).map_or(Hlc::ZERO, |read| read.hlc);
        if applied.values().next_back().is_none_or(|last| *last < write) {
            applied.insert(EPOCH_MILLIS + cx.now() / MILLI, write);
        }
        let Some(checkpoint) = replica.checkpoint.as_ref().filter(|_| cx.options.time_is_sound) else { return Ok(()) };
        match applied.range(..checkpoint.covers_millis.saturating_sub(CLOCK_ERROR_MS)).next_back() {
            Some((applied_ms, write)) if *write > checkpoint.at.hlc => {
                Err(Check::Promise.says(format!("{checkpoint:?} lacks the write {write}, which was applied by {applied_ms} ms")))
            }
            _ => Ok(()),
        }
    }

    /// Were all disks lost now, the restore would be refused, or have what the shards held before the archive.
    pub(crate) fn check_unfinished_archive(&self, cx: &Context, cluster: &Cluster) -> Result<(), Violation> {
        let (Some(added_ms), Some(bucket)) = (cluster.archive.added_ms, &cluster.bucket) else { return Ok(()) };
        let Ok(plan) = plan_from(bucket.store.inner(), cx.now() / MILLI, Target::Latest) else { return Ok(()) };
        for planned in plan.shards.iter().filter(|planned| planned.base.is_none()) {
            let before = self.applied_writes.get(&planned.shard).and_then(|applied| applied.range(..added_ms).next_back());
            if let Some((_, write)) = before.filter(|(_, write)| **write > planned.cut.hlc) {
                let (shard, cut) = (planned.shard, planned.cut);
                return Err(Check::Restore
                    .says(format!("shard {shard} would be restored to {cut:?}, without the write {write} from before its archive")));
            }
        }
        Ok(())
    }
}

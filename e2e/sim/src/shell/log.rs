//! Writes to the Raft log, with group commit.

use super::{observer::Connections, process};
use crate::{
    models::cluster::Cluster,
    planted::Planted,
    runtime::{Context, action::Task},
    schedule::steps::Step,
    time::MILLI,
    violation::Check,
};
use strata_engine::log::sync_history::{syncs, write_counted};
use strata_node::host::{Event, merge_appends};

/// An idle disk begins one write of all appends that wait, whichever loops made them.
pub(super) fn begin_write(cx: &mut Context, cluster: &mut Cluster, node: usize) {
    let at = &mut cluster.nodes[node];
    if at.writing > 0 || at.writes.is_empty() {
        return;
    }
    (at.writing, at.write_begun_at) = (at.writes.len(), cx.now());
    let micros = if at.writes.iter().any(|(_, batch)| batch.sync) { 200..4 * MILLI } else { 10..100 };
    let latency = cluster.nodes[node].slowness(cx) * cx.rng.disks.u64(micros);
    cluster.nodes[node].schedule(cx, latency, Task::WriteLog);
}

/// The disk has done the write that is under way.
pub(super) fn written(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize) {
    let now = cx.now();
    let at = &mut cluster.nodes[node];
    if at.stalled_until > now {
        return at.schedule(cx, at.stalled_until - now, Task::WriteLog);
    }
    if at.next_append_fails.is_some() && !at.writes.is_empty() {
        return append_fails(cx, cluster, connections, node);
    }
    let steps: Vec<Step> = at.writes.iter().take(at.writing).flat_map(|(_, batch)| Step::of_batch(batch, at.disk.log.as_ref())).collect();
    process::durable_step(cx, cluster, connections, node, &steps, |cx, cluster, _| end_write(cx, cluster, node, false));
}

/// Ends the write that is under way, and tells its loops that it is durable. With `is_lost` that is a lie.
fn end_write(cx: &mut Context, cluster: &mut Cluster, node: usize, is_lost: bool) {
    let at = &mut cluster.nodes[node];
    let (mut batch, last) = merge_appends(at.writes.drain(..std::mem::take(&mut at.writing)));
    batch.sync &= cx.planted != Some(Planted::ForgetfulLog);
    if batch.sync && !batch.replicas.is_empty() {
        at.disk.synced_at = cx.now();
        at.witness.sync(cx.now(), &mut at.disk.peer_syncs);
        if cx.options.times_syncs {
            at.arrive(cx, Event::Synced { micros: cx.now() - at.write_begun_at });
        }
    }
    if !is_lost && let Err(error) = write_counted(&*at.disk.log, batch) {
        return cx.fail(Check::Host.says(error.to_string()));
    }
    at.disk.mark = syncs(&*at.disk.log);
    cx.trace.note((node, &last));
    last.into_iter().for_each(|id| cluster.nodes[node].arrive(cx, Event::LogWritten(id)));
    begin_write(cx, cluster, node);
}

/// The write fails. Perhaps it is on the disk all the same, or a part of what is under way: the process ends, and reads what there is.
fn append_fails(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize) {
    let Some(micros) = cluster.nodes[node].next_append_fails.take() else { return };
    cx.tell(format!("  the append of node {node} fails"));
    if cx.planted != Some(Planted::FailedAppendBelieved) {
        process::crash_for(cx, cluster, connections, node, micros);
    } else {
        end_write(cx, cluster, node, true);
    }
}

/// The log removes files and says what it holds, and whose old entries keep files alive; now and then it names everybody.
pub(super) fn purge(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize) {
    let is_late = cx.rng.disks.u8(..10) == 0;
    // Before files go the log is synced, which a disk that forgets would do as little as any other sync.
    let is_forgetful = cx.planted == Some(Planted::ForgetfulLog);
    let log = cluster.nodes[node].disk.open().log;
    let Some(purged) =
        process::durable_step(
            cx,
            cluster,
            connections,
            node,
            &[Step::PurgeLog],
            |_, _, _| if is_forgetful { Ok(Vec::new()) } else { log.purge() },
        )
    else {
        return;
    };
    let late = match purged {
        Ok(_) if is_late => log.shards(),
        Ok(late) => late,
        Err(error) => return cx.fail(Check::Host.says(error.to_string())),
    };
    let disk_bytes = log.disk_bytes();
    cluster.nodes[node].arrive(cx, Event::Purged { late, disk_bytes });
}

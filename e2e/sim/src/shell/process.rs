//! The start and the end of a node's process.

use super::observer::Connections;
use crate::{
    models::{bucket, cluster::Cluster, node::Node},
    planted::Planted,
    runtime::{Context, action::Task},
    schedule::steps::{CrashPoint, Step},
    time::{MILLI, SECOND},
    violation::Check,
};
use strata_node::{
    host::{Event, Restart},
    limits,
};

/// How often it is looked whether a process that shall end has handed its leaders over, in microseconds.
const LOOK: u64 = 20 * MILLI;

/// A node's process starts on its disk.
pub(crate) fn start(cx: &mut Context, cluster: &mut Cluster, node: usize, has_bucket: bool) {
    let (seed, now) = (cx.rng.nodes.u64(..), cx.now());
    let tier = has_bucket.then(|| bucket::settings(&cx.options));
    let at: &mut Node = &mut cluster.nodes[node];
    cx.counts.damaged_logs += u64::from(at.disk.check_log());
    if let Err(error) = at.start(&cx.options, tier, seed, now) {
        return cx.fail(Check::Host.says(format!("node {node} does not start: {error}")));
    }
    if let Some(shard) = at.disk.unrecorded_tablet().filter(|_| at.disk.quarantine().is_none()) {
        return cx.fail(Check::Host.says(format!("node {node} has started, and keeps a tablet of shard {shard} that no record names")));
    }
    let disk = at.disk_event(now);
    cx.tell(format!("node {node} starts"));
    cluster.nodes[node].arrive(cx, disk);
    cluster.nodes[node].schedule(cx, 0, Task::Tick);
}

/// A node's process ends without warning.
pub(crate) fn crash(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize) {
    let is_forgetful = cx.planted == Some(Planted::ForgetfulLog);
    cluster.nodes[node].crash(&mut cx.rng.disks, is_forgetful);
    connections.disconnect(cx, cluster, node);
    cx.counts.crashes += 1;
}

/// A process ends without warning, and starts again later. Whether there was one.
pub(crate) fn crash_for(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize, micros: u64) -> bool {
    let is_running = cluster.nodes[node].host.is_some();
    if is_running {
        crash(cx, cluster, connections, node);
        cluster.nodes[node].restart_after(cx, micros);
    }
    is_running
}

/// A process ends and its disk is lost. The node gets an empty one, and is another store from then on.
pub(crate) fn wipe_disk(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize) {
    crash(cx, cluster, connections, node);
    let at = &mut cluster.nodes[node];
    at.disk.wipe();
    at.full_until = 0;
}

/// A process leaves a marker for the next one, and ends. The kubelet starts that one.
pub(super) fn restart(cx: &mut Context, cluster: &mut Cluster, connections: &mut impl Connections, node: usize, purpose: Restart) {
    let disk = &mut cluster.nodes[node].disk;
    if disk.forgot_after.is_none() {
        return cx.fail(Check::Host.says(format!("the log of node {node} has lost nothing, and the node asks for {purpose:?}")));
    }
    cx.tell(format!("node {node} ends for {purpose:?}"));
    cx.counts.rollbacks_found += u64::from(matches!(purpose, Restart::Quarantine(_)));
    cx.counts.discarded += u64::from(purpose == Restart::Discard);
    disk.marker = Some(purpose);
    let micros = cx.rng.nodes.u64(10 * MILLI..SECOND);
    crash_for(cx, cluster, connections, node, micros);
}

/// A process is told to shut down. Whether there was one.
pub(crate) fn shut_down(cx: &mut Context, cluster: &mut Cluster, node: usize, micros: u64) -> bool {
    let is_running = cluster.nodes[node].host.is_some();
    if is_running {
        cluster.nodes[node].arrive(cx, Event::Leave);
        let until = cx.now() + limits::HANDOVER_MILLIS_MAX * MILLI;
        cluster.nodes[node].schedule(cx, LOOK, Task::Leave { until, micros });
    }
    is_running
}

/// A process that was told to shut down ends once it has handed its leaders over, or has tried for long enough.
pub(super) fn poll_shutdown(
    cx: &mut Context,
    cluster: &mut Cluster,
    connections: &mut impl Connections,
    node: usize,
    until: u64,
    micros: u64,
) {
    let departure = cluster.nodes[node].host.as_ref().map(strata_node::host::Host::departure).unwrap_or_default();
    if departure.leaders > 0 && cx.now() < until {
        return cluster.nodes[node].schedule(cx, LOOK, Task::Leave { until, micros });
    }
    cx.tell(format!("node {node} has handed over all but {} leaders, and ends", departure.leaders));
    crash_for(cx, cluster, connections, node, micros);
}

/// Does what leaves these traces, unless the node has a crash point just before. Returns `None` if the process ended, before or after.
pub(super) fn durable_step<C: Connections, R>(
    cx: &mut Context,
    cluster: &mut Cluster,
    connections: &mut C,
    node: usize,
    steps: &[Step],
    act: impl FnOnce(&mut Context, &mut Cluster, &mut C) -> R,
) -> Option<R> {
    let reached = cluster.nodes[node].crash_point.take_if(|point| steps.contains(&point.step));
    let Some(CrashPoint { step, is_done, micros }) = reached else { return Some(act(cx, cluster, connections)) };
    if is_done {
        act(cx, cluster, connections);
    }
    cx.ends.push((step, is_done));
    cx.tell(format!("node {node} ends {} it {}", if is_done { "after" } else { "before" }, step.text()));
    crash_for(cx, cluster, connections, node, micros);
    None
}

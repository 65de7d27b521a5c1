//! Rules of a single host, each checked at the moment when it matters.

use crate::{limits::NOTICED_AFTER, models::cluster::Cluster, runtime::Context, violation::Check};
use strata_base::{PeerId, ShardId};
use strata_node_api::Answer;

/// No machine obeys an order before its epoch is on the disk: after a crash, an older operator would be obeyed again.
pub(crate) fn check_epoch(cx: &mut Context, cluster: &Cluster, node: usize, ticket: u64, answer: &Answer) {
    // A quarantined store writes nothing, and the only orders that it obeys end its process.
    if cluster.nodes[node].disk.quarantine().is_some() {
        return;
    }
    let stored = cluster.nodes[node].disk.identity.epoch;
    if let Some(epoch) =
        cluster.nodes[node].ordered.get(&ticket).filter(|epoch| **epoch > stored && !matches!(answer, Answer::Refused { .. }))
    {
        cx.fail(Check::Host.says(format!("node {node} obeyed an order of epoch {epoch}, and its disk says {stored}")));
    }
}

/// At each tick of control: a node with a machine that hangs says so.
pub(crate) fn check_health(cx: &mut Context, cluster: &Cluster, node: usize) {
    let at = &cluster.nodes[node];
    let hanging = at.threads.iter().find(|(_, thread)| thread.missed_ticks * at.tick_micros() > NOTICED_AFTER);
    if let Some((&machine, _)) = hanging.filter(|_| at.host.as_ref().is_some_and(|host| host.unhealthy().is_none())) {
        cx.fail(Check::Liveness.says(format!("{machine} of node {node} hangs, and the node calls itself healthy")));
    }
}

/// A copy of a shard has arrived: its sender, if it led all the time, still has every entry that comes after `taken`.
///
/// The exceptions are receivers that will never ask for those entries: one that was removed meanwhile, and one that got them from the log.
pub(crate) fn check_snapshot(cx: &mut Context, cluster: &Cluster, node: usize, shard: ShardId, to: PeerId, taken: Option<(u64, u64)>) {
    let Some((term, applied)) = taken else { return };
    let Some(leader) = cluster.nodes[node].led(shard).filter(|leader| leader.term == term && leader.first_index > applied + 1) else {
        return;
    };
    if leader.progress.iter().any(|member| member.peer == to && member.matched + 1 >= leader.first_index) {
        return;
    }
    let (copy, first) = (format!("a copy of shard {shard} up to entry {applied}"), leader.first_index);
    if leader.members.iter().any(|member| member.peer == to) {
        cx.fail(Check::Liveness.says(format!("{copy} arrived for member {to}, and the log of node {node} begins with {first}")));
    } else {
        cx.tell(format!("{copy} arrives for removed member {to}, and the log of node {node} begins with {first}"));
    }
}

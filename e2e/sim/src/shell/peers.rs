//! Messages and snapshots between nodes.

use super::{
    observer::{Connections, Observer},
    process, tablets,
};
use crate::{
    models::{cluster::Cluster, node::Node},
    runtime::{
        Context,
        action::{Action, SnapshotTransfer, Task},
    },
    schedule::steps::Step,
    time::{MILLI, SECOND},
    violation::Check,
};
use strata_base::{PeerId, ShardId, StoreId};
use strata_node::host::{Event, PeerMessage};

pub(super) fn send(cx: &mut Context, cluster: &Cluster, node: usize, to: StoreId, mut messages: Vec<PeerMessage>) {
    let reached = cluster.node_of(to).filter(|other| cluster.nodes[*other].host.is_some() && cluster.network.carries(node, *other));
    if reached.is_none() {
        if cx.rng.network.bool() {
            let delay = cx.rng.network.u64(MILLI..SECOND / 2);
            cluster.nodes[node].arrive_after(cx, delay, Event::Unreachable(to));
        }
        return;
    }
    let (loss, from) = (cluster.network.loss, cluster.nodes[node].store());
    let synced_at = cluster.nodes[node].witness.tells(to);
    messages.retain(|_| cx.rng.network.u32(..1_000) >= loss);
    if messages.is_empty() {
        return;
    }
    if cx.rng.network.u32(..1_000) < cluster.network.doubling {
        let delay = cluster.network.delay(&mut cx.rng.network);
        cx.queue.after(delay, Action::Deliver { to, from, messages: messages.clone(), synced_at });
    }
    let delay = cluster.network.delay(&mut cx.rng.network);
    cx.queue.after(delay, Action::Deliver { to, from, messages, synced_at });
}

/// Messages come out of the network, unless their receiver is not there.
pub(crate) fn deliver(
    cx: &mut Context,
    cluster: &mut Cluster,
    to: StoreId,
    from: StoreId,
    mut messages: Vec<PeerMessage>,
    synced_at: Option<u64>,
) {
    let (Some(node), Some(sender)) = (cluster.node_of(to), cluster.node_of(from)) else { return };
    if cluster.nodes[node].host.is_some() && cluster.network.carries(sender, node) {
        messages.retain(|message| !is_beyond_guarantee(cluster, sender, node, message));
        if messages.iter().any(|message| matches!(message, PeerMessage::Standing { .. })) {
            cluster.nodes[node].witness.inbox.push((from, synced_at));
        }
        cx.trace.note_messages(&messages);
        cluster.nodes[node].arrive(cx, Event::Messages { from, messages });
    }
}

/// Whether a message would let a rolled-back node form a quorum with a peer that is no witness: by an election, or behind a deposed leader.
///
/// Neither of the two can tell such a run from one in which the node was only down, and in that one they must serve. So the model drops these.
fn is_beyond_guarantee(cluster: &Cluster, sender: usize, node: usize, message: &PeerMessage) -> bool {
    let disk = &cluster.nodes[node].disk;
    if disk.forgot_after.is_none() || disk.marker.is_some() || cluster.is_witness(sender, node) {
        return false;
    }
    let leads = |shard| cluster.nodes[sender].led(shard).is_some_and(|leader| leader.term >= cluster.newest_term(shard));
    match message {
        PeerMessage::Raft { shard, .. } => !leads(*shard),
        PeerMessage::Confirm { leads: claims, .. } => !claims.iter().all(|claim| leads(claim.shard)),
        _ => false,
    }
}

/// Control has taken its gossip. What it hears of a log after that was rolled back makes it no witness.
pub(super) fn remember_gossip(cluster: &mut Cluster, node: usize, ticks: u64) {
    let rolled_back: Vec<StoreId> = cluster.nodes.iter().filter(|peer| peer.disk.forgot_after.is_some()).map(Node::store).collect();
    let Node { witness, disk, routes, .. } = &mut cluster.nodes[node];
    witness.inbox.retain(|(peer, _)| !rolled_back.contains(peer));
    witness.take_turn(ticks, &mut disk.peer_syncs, |peer| routes.node(peer).is_some());
}

/// Whether a snapshot that a node begins now is a repair: it has no Raft message, or the leader goes on sending entries.
pub(super) fn is_repair(sender: &Node, shard: ShardId, to: PeerId, message: &[u8]) -> bool {
    message.is_empty()
        || sender.led(shard).is_some_and(|leader| leader.progress.iter().any(|member| member.peer == to && !member.in_snapshot))
}

/// The files of a snapshot are taken: from here on the tablet may change.
pub(super) fn take_snapshot(
    cx: &mut Context,
    cluster: &mut Cluster,
    connections: &mut impl Connections,
    node: usize,
    mut transfer: SnapshotTransfer,
) {
    let Some(whole) = tablets::verified(cx, cluster, node, transfer.shard, &transfer.tablet) else {
        return cluster.nodes[node].arrive(
            cx,
            Event::SnapshotSent {
                shard: transfer.shard,
                to: transfer.to_peer,
                begun_ms: transfer.begun_ms,
                succeeded: false,
                is_rejected: false,
            },
        );
    };
    let Some(copy) = process::durable_step(cx, cluster, connections, node, &[Step::ReadSnapshot], |_, _, _| whole.duplicate()) else {
        return;
    };
    let Some(copy) = copy else { return cx.fail(Check::Host.says("a tablet in memory has no copy")) };
    transfer.tablet = copy;
    transfer.taken = cluster.nodes[node].led(transfer.shard).filter(|_| !transfer.is_repair).map(|replica| (replica.term, replica.applied));
    let longest = if cx.rng.network.u8(..5) == 0 { 2 * SECOND } else { 50 * MILLI };
    let delay = cluster.network.delay(&mut cx.rng.network) + cx.rng.network.u64(MILLI..longest);
    cx.counts.snapshots += 1;
    cluster.nodes[node].schedule(cx, delay, Task::LandSnapshot { transfer });
}

/// A snapshot has crossed the network. Now and then its sender does not hear that it did.
pub(super) fn land_snapshot(
    cx: &mut Context,
    cluster: &mut Cluster,
    observer: &mut impl Observer,
    node: usize,
    transfer: SnapshotTransfer,
) {
    if cluster.network.holds_snapshots || cluster.network.large_shards.contains(&transfer.shard) {
        return cluster.nodes[node].schedule(cx, SECOND, Task::LandSnapshot { transfer });
    }
    let reached =
        cluster.node_of(transfer.to).filter(|other| cluster.nodes[*other].host.is_some() && cluster.network.carries(node, *other));
    let SnapshotTransfer { shard, from_peer, to_peer, bytes, tablet, begun_ms, taken, .. } = transfer;
    let mut succeeded = reached.is_some() && cx.rng.network.u32(..1_000) >= cluster.network.loss;
    if let (true, Some(other)) = (succeeded, reached) {
        cx.trace.note((shard.0, to_peer.0));
        cluster.nodes[other].arrive(cx, Event::SnapshotArrived { shard, from: from_peer, to: to_peer, bytes, tablet });
        succeeded = cx.rng.network.u8(..20) > 0;
    }
    if succeeded {
        observer.snapshot_landed(cx, cluster, node, shard, to_peer, taken);
    }
    let delay = cx.rng.network.u64(MILLI..20 * MILLI);
    cluster.nodes[node].arrive_after(cx, delay, Event::SnapshotSent { shard, to: to_peer, begun_ms, succeeded, is_rejected: !succeeded });
}

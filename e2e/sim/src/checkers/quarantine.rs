//! A store that has lost synced writes takes no part in Raft once it can know, and keeps its files while a shard may need them.

use crate::{
    models::cluster::Cluster,
    runtime::{Context, action::Token},
    violation::Check,
};
use strata_base::StoreId;
use strata_node::host::{Effect, PeerMessage, Restart};
use strata_node_api::{MemberRole, ShardReport};
use strata_raft_group::peek;

/// The first gossip of a witness ends a process that runs on a rolled-back volume.
pub(crate) fn check_gossip(cx: &mut Context, cluster: &Cluster, node: usize) {
    let at = &cluster.nodes[node];
    if at.disk.marker.is_none()
        && let Some((peer, _)) = at.witness.inbox.iter().find(|(peer, _)| is_witness(cluster, *peer, node))
    {
        cx.fail(Check::Quarantine.says(format!("node {node} was rolled back, has heard the witness {peer}, and goes on")));
    }
}

/// Checks the effects of a turn, if the node's log has lost writes.
pub(crate) fn check_effects(cx: &mut Context, cluster: &Cluster, node: usize, effects: &[Effect<Token>]) {
    let disk = &cluster.nodes[node].disk;
    let is_quarantined = disk.quarantine().is_some();
    for effect in effects.iter().filter(|_| disk.forgot_after.is_some()) {
        let wrong = match effect {
            Effect::Send { to, messages } if is_quarantined || is_witness(cluster, *to, node) => {
                messages.iter().any(takes_part).then(|| format!("answers store {to} as a member"))
            }
            Effect::WriteLog { .. } | Effect::StoreIdentity(_) | Effect::Make(_) if is_quarantined => {
                Some("writes in quarantine".to_owned())
            }
            Effect::Restart(Restart::Discard) => {
                without_sound_majority(cluster, node).map(|of| format!("is discarded while shard {} has no sound majority", of.shard))
            }
            _ => None,
        };
        if let Some(wrong) = wrong {
            cx.fail(Check::Quarantine.says(format!("node {node} has lost writes, and {wrong}")));
        }
    }
}

fn is_witness(cluster: &Cluster, peer: StoreId, node: usize) -> bool {
    cluster.node_of(peer).is_some_and(|peer| cluster.is_witness(peer, node))
}

/// A node may ask for votes, since it ignores the answers.
fn takes_part(message: &PeerMessage) -> bool {
    match message {
        PeerMessage::Raft { bytes, .. } => !peek::is_vote_request(bytes),
        _ => matches!(message, PeerMessage::Confirmed { .. } | PeerMessage::Promised(_) | PeerMessage::Received { .. }),
    }
}

/// A replica of a shard in which this node votes, and most of whose voters have lost writes.
fn without_sound_majority(cluster: &Cluster, node: usize) -> Option<ShardReport> {
    let has_forgotten = |store| cluster.node_of(store).is_some_and(|voter| cluster.nodes[voter].disk.forgot_after.is_some());
    cluster.reports().into_iter().flat_map(|report| report.shards).find(|replica| {
        let voters = || replica.members.iter().filter(|member| member.role == MemberRole::Voter).map(|member| member.store);
        voters().any(|store| store == cluster.nodes[node].store())
            && 2 * voters().filter(|store| has_forgotten(*store)).count() > voters().count()
    })
}

//! The state that a cluster must reach after the faults. Each error says what is still missing.

use super::replicas::has_foreign_keys;
use crate::{models::cluster::Cluster, runtime::Context};
use strata_base::{ShardId, SlotRange};
use strata_engine::tablet::{TabletFamily, TabletStore};
use strata_kv::format::intent::RowKind;
use strata_node_api::{ClaimState, MemberRole, SourceNeed};

/// Whether every shard is led, every member has all of its log, and nobody else has any of it.
pub(crate) fn are_replicas_equal(cx: &Context, cluster: &Cluster) -> Result<(), String> {
    let mut hosts = cluster.nodes.iter().enumerate().filter_map(|(nth, node)| Some((nth, node.host.as_ref()?)));
    if let Some((node, reason)) = hosts.find_map(|(node, host)| Some((node, host.unready()?))) {
        return Err(format!("node {node} is not ready: {reason}"));
    }
    has_no_dropped_replica(cx, cluster)?;
    are_splits_finished(cluster)?;
    for (shard, _) in &cluster.shards {
        let (_, leader) = cluster.leader(*shard).ok_or_else(|| format!("nobody leads shard {shard}"))?;
        if leader.is_joint || leader.applied != leader.last_index {
            return Err(format!("the leader of shard {shard} has something under way: {leader:?}"));
        }
        let voters = || leader.members.iter().filter(|member| member.role == MemberRole::Voter);
        if voters().count() != cx.options.replicas {
            return Err(format!("shard {shard} has {} voters: {:?}", voters().count(), leader.members));
        }
        if let Some(lost) = voters().find(|voter| cluster.node_of(voter.store).is_none()) {
            return Err(format!("store {} is gone, and still a voter of shard {shard}", lost.store));
        }
        for node in &cluster.nodes {
            let host = node.host.as_ref().ok_or("a node is down")?;
            let replica = host.report().shards.into_iter().find(|replica| replica.shard == *shard);
            let is_member = leader.members.iter().any(|member| member.store == node.store());
            match replica {
                None if is_member => return Err(format!("store {} has no replica of shard {shard}", node.store())),
                Some(replica) if !is_member => {
                    return Err(format!("store {} keeps a replica of shard {shard}: {replica:?}; its leader: {leader:?}", node.store()));
                }
                Some(replica) if replica.applied != leader.applied => {
                    return Err(format!("store {} is at {replica:?}, its leader at {leader:?}", node.store()));
                }
                _ => {}
            }
        }
    }
    are_transactions_finished(cx, cluster)
}

/// Whether no intent and no commit row is left.
fn are_transactions_finished(cx: &Context, cluster: &Cluster) -> Result<(), String> {
    for (shard, _) in cluster.shards.iter().filter(|_| cx.options.has_transactions) {
        let mut kind = None;
        if let Some(tablet) = cluster.leader(*shard).and_then(|(node, _)| cluster.nodes[node].disk.tablets.newest(*shard)) {
            tablet.for_each_record(TabletFamily::Meta, |key, _| kind = kind.or(RowKind::split_key(key)));
        }
        kind.map_or(Ok(()), |row| Err(format!("shard {shard} keeps the row {row:?} of a transaction")))?;
    }
    Ok(())
}

/// Whether the disks hold nothing of tables that were replaced or given up.
fn has_no_dropped_replica(cx: &Context, cluster: &Cluster) -> Result<(), String> {
    for node in cluster.nodes.iter().filter(|node| cx.options.has_table && node.host.is_some()) {
        let Some(of) = &node.disk.identity.membership else { continue };
        let is_dropped = |shard: &ShardId| shard.table_in(of.incarnation).is_some_and(|table| node.routes.catalog().has_dropped(table));
        let mut shards = node.disk.tablets.shards().unwrap_or_default().into_iter().filter(is_dropped);
        if let Some(shard) = shards.find(|shard| node.disk.tablets.newest(*shard).is_some()) {
            return Err(format!("store {} keeps a tablet of shard {shard}, whose table was dropped", node.store()));
        }
    }
    Ok(())
}

/// Whether every split is finished, and every shard has only its own keys.
fn are_splits_finished(cluster: &Cluster) -> Result<(), String> {
    let catalog = cluster.catalog();
    if !catalog.splits.is_empty() || catalog.default_shards.len() > cluster.shards.len() {
        let work = cluster.shards.iter().filter_map(|(shard, _)| Some((shard, cluster.leader(*shard)?.1.split_work?)));
        return Err(format!("{:?} is not finished: {:?}; {}", catalog.splits, Vec::from_iter(work), cluster.describe_replicas()));
    }
    let has_foreign = |(shard, slots): &&(ShardId, SlotRange)| {
        cluster.nodes.iter().filter_map(|node| node.disk.tablets.newest(*shard)).any(|tablet| has_foreign_keys(&tablet, *slots))
    };
    cluster.shards.iter().find(has_foreign).map_or(Ok(()), |(shard, _)| Err(format!("shard {shard} has keys outside its slots")))
}

/// Whether the bucket has everything, say the leaders, and no checkpoint waits for it.
pub(crate) fn is_archived(cluster: &Cluster) -> Result<(), String> {
    if cluster.bucket.is_none() {
        return Ok(());
    }
    for (shard, _) in &cluster.shards {
        let (_, leader) = cluster.leader(*shard).ok_or_else(|| format!("nobody leads shard {shard}"))?;
        let archived = leader.archive.as_ref().map_or(0, |archive| archive.archived);
        if archived < leader.applied {
            return Err(format!("shard {shard} is archived up to {archived}, and has applied {}", leader.applied));
        }
        if let Some(need @ SourceNeed::Files { .. }) = &leader.needs_source {
            return Err(format!("shard {shard} has not fetched all its files: {need:?}"));
        }
        if let Some(problem) = leader.checkpointing.as_ref().and_then(|under_way| under_way.problem.as_ref()) {
            return Err(format!("the checkpoint of shard {shard} does not go on: {}", problem.message));
        }
    }
    Ok(())
}

/// Whether operators wait for a path that the dead took back: the last claim must be a minute old, and then their beat is watched.
pub(crate) fn is_contested(cx: &Context, cluster: &Cluster) -> bool {
    let mut archives = cluster.nodes.iter().filter_map(|node| node.host.as_ref()?.report().archive);
    cx.options.operator.is_some()
        && archives.any(|archive| match archive.claim {
            ClaimState::Claiming | ClaimState::Watching { .. } => true,
            ClaimState::Taken => archive.problem.is_some_and(|problem| problem.class == "ForeignOwner"),
            ClaimState::Elsewhere | ClaimState::Refused { .. } => false,
        })
}

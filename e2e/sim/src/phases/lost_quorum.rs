//! A majority of a shard's disks is destroyed under load, and people declare those stores lost. Or all of them are, and people only accept gaps.
//!
//! The survivors crash at the durable steps of their recovery, and a lost store may return. Checked: every entry that a survivor or the bucket had is
//! kept up to such a gap, nothing counts as archived before its fork is published, and all shards get their replicas back. A later loss of
//! everything restores across the fork.

mod amid_split;
mod gaps;

use super::{new_archive, settle};
use crate::{
    checkers::convergence,
    limits::REPAIRED_BOUND,
    models::{bucket::plan_from, cluster::Cluster},
    runtime::Context,
    schedule::{
        fault::Disaster,
        steps::{CrashPoint, Step},
    },
    shell::{observer::Connections, process},
    simulation::Simulation,
    time::{MILLI, SECOND},
    violation::{Check, Violation, must_live},
};
use std::{collections::BTreeMap, sync::Arc};
use strata_archive::restore::Target;
use strata_base::{FeatureLevel, Hlc, ShardId, StoreId};
use strata_engine::tablet::Tablet;
use strata_node_api::{MemberRole, Recovery, ShardReport, ShardRole};

/// The durable steps of a recovery.
const STEPS: [Step; 6] = [Step::StoreIdentity, Step::Append, Step::WriteHardState, Step::Flush, Step::PutCluster, Step::PutLog];

/// Plays the loss and the recovery on a cluster at rest. Whether the run can go on.
pub(super) fn play(sim: &mut Simulation) -> Result<bool, Violation> {
    let is_possible = sim.cx.options.replicas >= 3
        && sim.cluster.damaged().is_none()
        && sim.cluster.catalog().feature_level >= FeatureLevel::FORCED_RECOVERY;
    if !sim.cx.options.loses_quorum || !is_possible || convergence::is_contested(&sim.cx, &sim.cluster) {
        return Ok(true);
    }
    let victims = destroy(sim)?;
    let is_shard_lost = victims.len() == sim.cx.options.replicas;
    let stores: Vec<StoreId> = victims.iter().map(|(_, store)| *store).collect();
    // Requests of the dead take effect, and survivors finish their appends.
    sim.run_for(6 * SECOND)?;
    sim.run_until(sim.cx.now() + 10 * SECOND, |sim| !sim.workloads.clients.is_waiting())?;
    let reads_followers = std::mem::take(&mut sim.cx.options.reads_followers);
    let kept = forget_lost_entries(sim, &stores);
    let optional = forget_lost_child(sim, &stores, &kept);
    sim.cluster.network.large_shards.clear();
    if let Some(operators) = &mut sim.control.operators {
        if is_shard_lost { operators.disturb(&sim.cx) } else { operators.declare_lost(&sim.cx, &stores) }
    }
    let deadline = sim.cx.now() + REPAIRED_BOUND;
    let is_banned = |sim: &Simulation| {
        sim.cluster
            .nodes
            .iter()
            .all(|node| node.disk.identity.membership.is_none() || stores.contains(&node.store()) || !node.disk.identity.banned.is_empty())
    };
    set_crash_points(&mut sim.cx, &mut sim.cluster);
    must_live(gaps::accept_until(sim, deadline, is_banned)?, || {
        format!("stores were declared lost, and are not banned: {}", sim.control.describe())
    })?;
    if let Some((node, _)) =
        victims.iter().find(|(node, store)| sim.cluster.nodes[*node].store() == *store).filter(|_| sim.cx.rng.admin.bool())
    {
        let micros = sim.cx.rng.admin.u64(..5 * SECOND);
        sim.cluster.nodes[*node].restart_after(&mut sim.cx, micros);
    }
    new_archive::begin_without_quorum(sim)?;
    let is_recovered = |sim: &Simulation| {
        let listed = sim.cluster.catalog().recoveries;
        kept.keys().all(|shard| listed.iter().any(|of| of.shard == *shard))
    };
    must_live(gaps::accept_until(sim, deadline, |sim| is_recovered(sim) || is_unconnected(&sim.cluster))?, || {
        format!("the recovery does not end: {}; {}", sim.control.describe(), sim.cluster.describe_replicas())
    })?;
    if !is_recovered(sim) {
        sim.cx.tell("the archived log does not reach back to a survivor");
        return Ok(false);
    }
    let survived: BTreeMap<ShardId, Hlc> = kept.clone().into_iter().chain(optional).collect();
    check_recoveries(&sim.cluster, &survived)?;
    sim.cx.counts.recoveries += kept.len() as u64;
    sim.cx.counts.disasters += u64::from(is_shard_lost);
    sim.cluster.nodes.iter_mut().for_each(|node| node.crash_point = None);
    must_live(gaps::accept_until(sim, deadline, |sim| settle::is_converged(sim).is_ok())?, || {
        format!("after the recovery: {:?}", settle::is_converged(sim))
    })?;
    // The recovery of a child may be listed after all others.
    if optional.is_some() {
        check_recoveries(&sim.cluster, &survived)?;
    }
    sim.cx.options.reads_followers = reads_followers;
    work_on_recovered_data(sim)?;
    settle::drain_streams(sim).map(|()| true)
}

/// Only these shards were recovered, and each has kept its last write that survived.
fn check_recoveries(cluster: &Cluster, survived: &BTreeMap<ShardId, Hlc>) -> Result<(), Violation> {
    let is_wrong = |of: &Recovery| survived.get(&of.shard).is_none_or(|hlc| of.last_write < *hlc);
    let Some(Recovery { shard, last_write, .. }) = cluster.catalog().recoveries.into_iter().find(is_wrong) else { return Ok(()) };
    Err(Check::Promise.says(format!("shard {shard} was recovered up to {last_write}, and {:?} had survived", survived.get(&shard))))
}

/// Returns the nodes that are destroyed, with their stores.
fn destroy(sim: &mut Simulation) -> Result<Vec<(usize, StoreId)>, Violation> {
    if let Some(stage) = sim.cx.options.loses_quorum_in_split {
        return amid_split::destroy(sim, stage);
    }
    let_operators_split(sim)?;
    new_archive::lose_before_quorum(sim)?;
    let is_in_turn = sim.cx.options.disaster == Some(Disaster::ShardLost) && sim.cluster.catalog().splits.is_empty();
    if is_in_turn { destroy_in_turn(sim) } else { work_and_destroy(sim) }
}

/// Amid faults, operators seldom find a shard well enough to split.
fn let_operators_split(sim: &mut Simulation) -> Result<(), Violation> {
    let wanted = usize::from(sim.cx.options.shards) + 1;
    sim.run_until(sim.cx.now() + 10 * SECOND, |sim| sim.cluster.shards.len() >= wanted)?;
    settle::converge(sim, sim.cx.now())
}

/// The histories of clients begin anew with what the shards hold.
fn work_on_recovered_data(sim: &mut Simulation) -> Result<(), Violation> {
    for (shard, _) in sim.cluster.shards.clone() {
        let (node, leader) = sim.cluster.leader(shard).expect("a cluster at rest has leaders");
        let tablet: Arc<dyn Tablet> = sim.cluster.nodes[node].disk.tablets.newest(shard).expect("a leader has data");
        sim.workloads.clients.ledger.inherit(&sim.cx, &sim.cluster, shard, &tablet, leader.hlc);
    }
    sim.workloads.clients.reopen();
    sim.run_for(SECOND / 2)?;
    settle::read_back(sim, sim.cx.now())?;
    settle::converge(sim, sim.cx.now())
}

/// Clients write while the survivors of one shard may fall behind. Returns the nodes that are destroyed then, with their stores.
fn work_and_destroy(sim: &mut Simulation) -> Result<Vec<(usize, StoreId)>, Violation> {
    let nth = sim.cx.rng.admin.usize(..sim.cluster.shards.len());
    let (_, _, leader) = sim.cluster.nth_leader(nth).expect("a cluster at rest has leaders");
    let mut members: Vec<(usize, StoreId)> = sim.cluster.nodes.iter().map(|node| node.store()).enumerate().collect();
    members.retain(|(_, store)| leader.members.iter().any(|member| member.store == *store));
    sim.cx.rng.admin.shuffle(&mut members);
    let survivors = members.split_off(sim.cx.options.replicas / 2 + 1);
    sim.workloads.clients.reopen();
    sim.run_for(SECOND / 2)?;
    let behind = sim.cx.rng.admin.u64(..3 * SECOND);
    for (node, _) in survivors {
        if sim.cx.rng.admin.bool() {
            process::crash_for(&mut sim.cx, &mut sim.cluster, &mut sim.workloads.clients, node, behind + MILLI);
        }
    }
    sim.run_for(behind)?;
    sim.check();
    sim.cx.tell(format!("a majority of shard {} is destroyed: {members:?}", leader.shard));
    sim.workloads.clients.close_with(Vec::new());
    sim.cluster.changes_members = true;
    for (node, _) in &members {
        // Either its pod comes back with an empty volume, or its machine stays off.
        if sim.cx.rng.admin.bool() {
            sim.control.lose_disk(&mut sim.cx, &mut sim.cluster, &mut sim.workloads.clients, *node);
            sim.cluster.nodes[*node].restart_after(&mut sim.cx, SECOND);
        } else {
            sim.crash(*node);
        }
    }
    Ok(members)
}

/// The members of one shard lose their disks in turn, under writes. It is never copied in time, and other shards are copied at random. The last
/// member stays if no other node has any data, which would be a total loss.
fn destroy_in_turn(sim: &mut Simulation) -> Result<Vec<(usize, StoreId)>, Violation> {
    let nth = sim.cx.rng.admin.usize(..sim.cluster.shards.len());
    let (_, _, leader) = sim.cluster.nth_leader(nth).expect("a cluster at rest has leaders");
    let mut members: Vec<(usize, StoreId)> = sim.cluster.nodes.iter().map(|node| node.store()).enumerate().collect();
    members.retain(|(_, store)| leader.members.iter().any(|member| member.store == *store));
    sim.cx.rng.admin.shuffle(&mut members);
    sim.cluster.changes_members = true;
    let mut victims = Vec::new();
    for (node, store) in members {
        let pause = if victims.is_empty() { 0 } else { sim.cx.rng.admin.u64(2 * SECOND..25 * SECOND) };
        sim.run_for(pause)?;
        let mut others = sim.cluster.reports().into_iter().filter(|report| report.store != store).flat_map(|report| report.shards);
        if others.all(|replica| replica.members.is_empty()) {
            break;
        }
        sim.workloads.clients.reopen();
        sim.run_for(SECOND / 2)?;
        sim.check();
        sim.workloads.clients.close_with(Vec::new());
        for (shard, _) in sim.cluster.shards.clone() {
            if shard == leader.shard || sim.cx.rng.admin.u8(..4) == 0 {
                sim.cluster.network.large_shards.insert(shard);
            }
        }
        sim.cx.tell(format!("node {node}, a member of shard {}, loses its disk in its turn", leader.shard));
        sim.control.lose_disk(&mut sim.cx, &mut sim.cluster, &mut sim.workloads.clients, node);
        sim.cluster.nodes[node].restart_after(&mut sim.cx, SECOND);
        victims.push((node, store));
    }
    Ok(victims)
}

/// The checks forget what only the lost stores had. Returns the last write that each shard without a quorum must keep.
fn forget_lost_entries(sim: &mut Simulation, lost: &[StoreId]) -> BTreeMap<ShardId, Hlc> {
    (0..sim.cluster.nodes.len()).for_each(|node| sim.workloads.clients.disconnect(&mut sim.cx, &sim.cluster, node));
    sim.workloads.clients.forget();
    let plan = sim.cluster.bucket.as_ref().and_then(|bucket| plan_from(bucket.store.inner(), sim.cx.now() / MILLI, Target::Latest).ok());
    let is_broken = |replica: &ShardReport| {
        let voters = || replica.members.iter().filter(|member| member.role == MemberRole::Voter);
        2 * voters().filter(|member| lost.contains(&member.store)).count() >= voters().count()
    };
    let replicas: Vec<ShardReport> = sim.cluster.reports().into_iter().flat_map(|report| report.shards).collect();
    let mut ends: BTreeMap<ShardId, (u64, Hlc)> = BTreeMap::new();
    let has_copy = |shard: &ShardId| replicas.iter().any(|replica| replica.shard == *shard && !replica.members.is_empty());
    let unpublished = sim.cluster.catalog().ordered_split().map(|split| split.child).filter(has_copy);
    for shard in sim.cluster.shards.iter().map(|(shard, _)| shard).chain(&unpublished) {
        let copies = || replicas.iter().filter(|replica| replica.shard == *shard && !replica.members.is_empty());
        if let Some(operators) = sim.control.operators.as_mut().filter(|_| copies().next().is_none()) {
            operators.checker.lost_shards.insert(*shard);
        }
        if copies().all(is_broken) && copies().all(|replica| replica.role != ShardRole::Leader) {
            let archived = plan.iter().flat_map(|plan| &plan.shards).filter(|of| of.shard == *shard).map(|of| (of.cut.index, of.cut.hlc));
            ends.insert(*shard, copies().map(|replica| (replica.applied, replica.hlc)).chain(archived).max().unwrap_or_default());
        }
    }
    for (shard, (index, _)) in &ends {
        sim.checkers.forget_after(*shard, *index, lost);
    }
    ends.into_iter().map(|(shard, (_, hlc))| (shard, hlc)).collect()
}

/// The checks forget an unpublished child that has no copy, if its parent is to be recovered. It comes back only if the parent replays the split.
/// Returns it, with the last write that it must keep then.
fn forget_lost_child(sim: &mut Simulation, lost: &[StoreId], kept: &BTreeMap<ShardId, Hlc>) -> Option<(ShardId, Hlc)> {
    let split = sim.cluster.catalog().ordered_split().copied().filter(|split| kept.contains_key(&split.parent))?;
    let replicas: Vec<ShardReport> = sim.cluster.reports().into_iter().flat_map(|report| report.shards).collect();
    if replicas.iter().any(|replica| replica.shard == split.child && !replica.members.is_empty()) {
        return None;
    }
    sim.checkers.forget_after(split.child, 0, lost);
    let unsplit = replicas.iter().filter(|replica| replica.shard == split.parent && replica.slots == split.slots);
    Some((split.child, unsplit.map(|replica| replica.hlc).max().unwrap_or_default()))
}

fn set_crash_points(cx: &mut Context, cluster: &mut Cluster) {
    let rng = &mut cx.rng.admin;
    for node in &mut cluster.nodes {
        node.crash_point = rng.bool().then(|| CrashPoint {
            step: STEPS[rng.usize(..STEPS.len())],
            is_done: rng.bool(),
            micros: rng.u64(MILLI..2 * SECOND),
        });
    }
}

/// Whether a survivor has refused because the bucket holds a later checkpoint without the log that leads to it.
fn is_unconnected(cluster: &Cluster) -> bool {
    let mut failures = cluster.reports().into_iter().flat_map(|report| report.shards).filter_map(|replica| replica.survivor?.failure);
    failures.any(|failure| failure.contains("does not connect"))
}

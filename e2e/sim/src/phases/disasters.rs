//! Faults that meet several members of a shard at once. No acknowledged write may be lost, and all replicas must be sound in the end.

use super::{holes, pins, settle};
use crate::{
    checkers::convergence,
    limits::{READY_BOUND, REPAIRED_BOUND, REPLACED_BOUND, SERVING_BOUND},
    models::node::Node,
    schedule::fault::{Amnesia, Disaster},
    simulation::Simulation,
    time::SECOND,
    violation::{Check, Violation, must_live},
};
use strata_base::ShardId;
use strata_node::limits::CLOCK_SKEW_MILLIS_MAX;
use strata_node_api::MemberRole;

/// Plays the disaster of a run on a cluster at rest.
pub(super) fn play(sim: &mut Simulation) -> Result<(), Violation> {
    if sim.cx.options.replicas < 3 || convergence::is_contested(&sim.cx, &sim.cluster) {
        return Ok(());
    }
    let has_operators = sim.control.operators.is_some();
    match sim.cx.options.disaster {
        Some(Disaster::LongOutage) => long_outage(sim)?,
        Some(Disaster::MajorityForgets) if has_operators => majority_forgets(sim)?,
        Some(Disaster::TabletsRot) => tablets_rot(sim)?,
        Some(Disaster::MachinesDeleted) if has_operators => delete_machines(sim)?,
        Some(Disaster::Ages) => holes::age(sim)?,
        Some(Disaster::ObjectsLost) if sim.cluster.bucket.is_some() => holes::lose_objects(sim)?,
        Some(Disaster::SegmentsDamaged) if sim.cluster.bucket.is_some() => pins::play(sim)?,
        _ => return Ok(()),
    }
    await_repair(sim)?;
    sim.cx.counts.disasters += 1;
    settle::read_back(sim, sim.cx.now())?;
    settle::converge(sim, sim.cx.now())
}

fn await_repair(sim: &mut Simulation) -> Result<(), Violation> {
    sim.control.operators.iter_mut().for_each(|operators| operators.disturb(&sim.cx));
    let is_repaired = sim.run_until(sim.cx.now() + REPAIRED_BOUND, |sim| settle::is_converged(sim).is_ok())?;
    must_live(is_repaired, || format!("the disaster is not repaired: {:?}; {}", settle::is_converged(sim), sim.cluster.describe_replicas()))
}

/// Draws the nodes of a bare majority of a shard's members.
fn draw_majority(sim: &mut Simulation, shard: ShardId) -> Vec<usize> {
    let (_, leader) = sim.cluster.leader(shard).expect("a cluster at rest has leaders");
    let mut nodes: Vec<usize> = leader
        .members
        .iter()
        .filter(|member| member.role == MemberRole::Voter)
        .filter_map(|member| sim.cluster.node_of(member.store))
        .collect();
    sim.cx.rng.admin.shuffle(&mut nodes);
    nodes.truncate(sim.cx.options.replicas / 2 + 1);
    nodes
}

fn draw_any_majority(sim: &mut Simulation) -> Vec<usize> {
    let (shard, _) = sim.cluster.shards[sim.cx.rng.admin.usize(..sim.cluster.shards.len())];
    draw_majority(sim, shard)
}

pub(super) fn work_for(sim: &mut Simulation, micros: u64) -> Result<(), Violation> {
    sim.workloads.clients.reopen();
    sim.run_for(micros)?;
    sim.workloads.clients.close_with(Vec::new());
    Ok(())
}

fn tablets_rot(sim: &mut Simulation) -> Result<(), Violation> {
    sim.cluster.changes_members = true;
    for (shard, _) in sim.cluster.shards.clone() {
        for node in draw_majority(sim, shard) {
            // Only files rot.
            let flushed = sim.cluster.nodes[node].disk.generations(shard).try_for_each(|tablet| tablet.flush());
            flushed.expect("a tablet in memory is flushed");
            if sim.faults.disks.scrub.rot(&mut sim.cluster, node, shard, sim.cx.rng.admin.u32(2..30)) {
                sim.cx.tell(format!("the tablet of shard {shard} on node {node} rots"));
            }
        }
    }
    if sim.cx.rng.admin.bool() { work_for(sim, 2 * SECOND) } else { Ok(()) }
}

/// Each volume is replaced sooner than that of a machine that is only silent.
fn delete_machines(sim: &mut Simulation) -> Result<(), Violation> {
    sim.cluster.changes_members = true;
    for node in 0..sim.cx.options.replicas {
        let store = sim.cluster.nodes[node].store();
        work_for(sim, SECOND / 4)?;
        delete_machine(sim, node);
        work_for(sim, SECOND)?;
        let is_replaced = sim.run_until(sim.cx.now() + REPLACED_BOUND, |sim| sim.cluster.nodes[node].store() != store)?;
        must_live(is_replaced, || format!("the machine of node {node} was deleted, and it keeps its volume: {}", sim.control.describe()))?;
        await_repair(sim)?;
    }
    Ok(())
}

fn delete_machine(sim: &mut Simulation, node: usize) {
    sim.cx.tell(format!("the machine of node {node} is deleted"));
    sim.crash(node);
    sim.control.operators.iter_mut().for_each(|operators| operators.kubernetes.strand(node));
}

/// Operators still reach the nodes that are cut off from their peers. A deleted machine registers again in the end, and must find its volume.
fn long_outage(sim: &mut Simulation) -> Result<(), Violation> {
    let count = sim.cluster.nodes.len();
    let victims = if sim.cx.rng.admin.u8(..3) == 0 { (0..count).collect() } else { draw_any_majority(sim) };
    let end = sim.cx.now() + READY_BOUND + 5 * SECOND;
    sim.cx.tell(format!("the nodes {victims:?} are down, frozen or cut off"));
    for node in victims {
        match sim.cx.rng.admin.u8(..4) {
            0 => sim.crash(node),
            1 => sim.cluster.nodes[node].stalled_until = end,
            2 => delete_machine(sim, node),
            _ => drop(sim.cluster.network.isolate(node, count)),
        }
    }
    let stores = |sim: &Simulation| sim.cluster.nodes.iter().map(Node::store).collect::<Vec<_>>();
    let before = stores(sim);
    if sim.run_until(end, |sim| stores(sim) != before)? {
        return Err(Check::Operator.says("a volume was deleted while a shard had no majority"));
    }
    sim.heal();
    Ok(())
}

/// All sound members have every write, so none is lost when one quarantined store completes their quorum.
fn majority_forgets(sim: &mut Simulation) -> Result<(), Violation> {
    let victims = draw_any_majority(sim);
    for node in &victims {
        sim.faults.disks.take_snapshot(&sim.cluster, *node);
    }
    settle::read_back(sim, sim.cx.now())?;
    sim.run_for(SECOND)?;
    settle::converge(sim, sim.cx.now())?;
    sim.cx.tell(format!("the volumes of the nodes {victims:?} are rolled back"));
    let Simulation { cx, cluster, control, workloads, faults, .. } = sim;
    cluster.changes_members = true;
    cluster.has_lost_time =
        cluster.nodes.iter().enumerate().any(|(nth, node)| !victims.contains(&nth) && node.skew_ms.abs() > CLOCK_SKEW_MILLIS_MAX);
    for node in &victims {
        faults.disks.forget(cx, cluster, control, &mut workloads.clients, *node, (Amnesia::RolledBack, SECOND));
    }
    let patience = cx.rng.admin.u64(15 * SECOND..READY_BOUND + SERVING_BOUND);
    sim.run_for(patience)?;
    sim.cx.tell(format!("a person accepts the loss of node {}", victims[0]));
    sim.control.operators.iter_mut().for_each(|operators| operators.kubernetes.accept_loss(victims[0]));
    Ok(())
}

//! Volumes, a machine or the operator are lost amid a restore.

use crate::{
    limits::{FOUNDED_BOUND, REPAIRED_BOUND, RESTORED_BOUND},
    models::{bucket::newest_document, cluster::Cluster, node::Node},
    schedule::{
        fault::OperatorFault,
        setback::{Casualty, RestorePhase, Setback},
    },
    simulation::Simulation,
    time::{MILLI, SECOND},
    violation::{Check, Violation, must_live},
};
use strata_base::{StoreId, TableId};
use strata_node_api::{NodeState, Report, ShardRole};

/// Strikes when the restore reaches the phase. Returns whether it must still end without a person.
pub(super) fn play(sim: &mut Simulation, Setback { phase, casualty }: Setback) -> Result<bool, Violation> {
    let deadline = sim.cx.now() + RESTORED_BOUND;
    while !has_reached(&sim.cluster, phase) {
        if sim.cx.now() >= deadline || sim.control.is_held() {
            return Ok(true);
        }
        sim.run_for(5 * MILLI)?;
    }
    let (Some(bucket), Some(operators)) = (&sim.cluster.bucket, &mut sim.control.operators) else { return Ok(true) };
    let is_published = newest_document(bucket.store.inner(), bucket.first.incarnation).is_some();
    let first = bucket.first.shards.iter().filter(|shard| shard.table == TableId::DEFAULT && shard.slots.first() == 0);
    let mut nodes: Vec<usize> = first.flat_map(|shard| &shard.members).filter_map(|member| sim.cluster.node_of(member.store)).collect();
    if nodes.len() < 3 {
        return Ok(true);
    }
    sim.cx.rng.operator.shuffle(&mut nodes);
    nodes.truncate(if casualty == Casualty::Majority { nodes.len() / 2 + 1 } else { 1 });
    sim.cx.tell(format!("the restore loses {casualty:?} while {phase:?}"));
    sim.cx.counts.setbacks += 1;
    sim.cluster.changes_members = true;
    operators.disturb(&sim.cx);
    match casualty {
        Casualty::Operator => {
            // Nodes that have only joined do not know the plan.
            operators.checker.may_begin_again = sim.cluster.nodes.iter().all(|node| node.disk.identity.archive.is_null());
            operators.kubernetes.delete_state();
            operators.inject(&mut sim.cx, &sim.cluster, &OperatorFault::Kill { acts: 0, micros: SECOND });
        }
        Casualty::Machine => {
            operators.kubernetes.strand(nodes[0]);
            sim.crash(nodes[0]);
            let is_replaced = is_volume_deleted(sim, RESTORED_BOUND + REPAIRED_BOUND)?;
            must_live(is_replaced, || format!("the restore keeps the volume of a deleted machine: {}", sim.control.describe()))?;
        }
        Casualty::Volume | Casualty::Majority => {
            operators.checker.may_begin_again = casualty == Casualty::Majority && !is_published;
            for node in nodes {
                sim.control.lose_disk(&mut sim.cx, &mut sim.cluster, &mut sim.workloads.clients, node);
                sim.cluster.nodes[node].restart_after(&mut sim.cx, SECOND);
            }
        }
    }
    let needs_person = casualty == Casualty::Majority && is_published;
    if needs_person && is_volume_deleted(sim, FOUNDED_BOUND)? {
        return Err(Check::Operator.says("a volume of a published restore was deleted while a shard had no majority"));
    }
    Ok(!needs_person)
}

/// Runs until a node has another store, for at most so many microseconds.
fn is_volume_deleted(sim: &mut Simulation, micros: u64) -> Result<bool, Violation> {
    let stores = |sim: &Simulation| sim.cluster.nodes.iter().map(Node::store).collect::<Vec<StoreId>>();
    let before = stores(sim);
    sim.run_until(sim.cx.now() + micros, |sim| stores(sim) != before)
}

fn has_reached(cluster: &Cluster, phase: RestorePhase) -> bool {
    let ours = NodeState::Member { cluster: cluster.id.name.clone(), incarnation: cluster.id.incarnation };
    let is_there = |report: &Report| match phase {
        RestorePhase::Joining => true,
        RestorePhase::Fetching => report.restore.is_some(),
        RestorePhase::Creating => !report.shards.is_empty(),
        RestorePhase::Claiming => report.shards.iter().any(|replica| replica.role == ShardRole::Leader),
        RestorePhase::Published => report.archive.as_ref().is_some_and(|archive| archive.is_published),
    };
    cluster.reports().iter().any(|report| report.state == ours && is_there(report))
}

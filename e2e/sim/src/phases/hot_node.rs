//! One node gets every leader that it can have, and operators spread them while clients work. Amid faults, few leaders last until they have rested.

use crate::{checkers::convergence, limits::PASS_BOUND, simulation::Simulation, time::MILLI, violation::Violation};

/// Plays it in a run with moves by load. Since when the cluster has to serve.
pub(super) fn play(sim: &mut Simulation, mended: u64) -> Result<u64, Violation> {
    let Some(moves) = sim.cx.options.load_moves.filter(|_| sim.control.operators.is_some()) else { return Ok(mended) };
    if sim.cluster.damaged().is_some() || convergence::is_contested(&sim.cx, &sim.cluster) {
        return Ok(mended);
    }
    let node = sim.cx.rng.operator.usize(..sim.cluster.nodes.len());
    let store = sim.cluster.nodes[node].store();
    sim.cx.tell(format!("node {node} is to lead all its shards"));
    for shard in 0..sim.cluster.shards.len() {
        let members = sim.cluster.nth_leader(shard).map(|(_, _, report)| report.members).unwrap_or_default();
        if let Some(member) = members.iter().position(|member| member.store == store) {
            sim.control.admin.orders.transfer_leader(&mut sim.cx, &sim.cluster, shard, member);
        }
    }
    sim.run_for(moves.rest_millis * MILLI + PASS_BOUND)?;
    Ok(sim.cx.now())
}

//! Three nodes: one goes down as a split is ordered, and the two that make the split are destroyed.

use crate::{
    limits::REPAIRED_BOUND,
    models::node::Node,
    schedule::steps::SplitStage,
    simulation::Simulation,
    time::SECOND,
    violation::{Violation, must_live},
};
use strata_base::StoreId;
use strata_node_api::Split;

/// Returns the nodes that are destroyed, with their stores.
pub(super) fn destroy(sim: &mut Simulation, stage: SplitStage) -> Result<Vec<(usize, StoreId)>, Violation> {
    let mut victims: Vec<(usize, StoreId)> = sim.cluster.nodes.iter().map(|node| node.store()).enumerate().collect();
    sim.cx.rng.admin.shuffle(&mut victims);
    let (survivor, _) = victims.remove(0);
    let split = order(sim)?;
    sim.workloads.clients.reopen();
    if stage != SplitStage::Replicated {
        sim.crash(survivor);
    }
    reach(sim, split, stage)?;
    sim.check();
    sim.cx.tell(format!("the split of shard {} is {stage:?}, and a majority is destroyed: {victims:?}", split.parent));
    sim.workloads.clients.close_with(Vec::new());
    sim.cluster.changes_members = true;
    // One machine stays off, or operators might restore the whole cluster before people act.
    sim.crash(victims[0].0);
    sim.control.lose_disk(&mut sim.cx, &mut sim.cluster, &mut sim.workloads.clients, victims[1].0);
    for node in [survivor, victims[1].0] {
        sim.cluster.nodes[node].restart_after(&mut sim.cx, SECOND);
    }
    sim.run_for(SECOND / 2)?;
    sim.cluster.bucket.iter_mut().for_each(|bucket| bucket.set_outage(false));
    Ok(victims)
}

/// Asks for one more shard, and waits until every disk has the order.
fn order(sim: &mut Simulation) -> Result<Split, Violation> {
    if let Some(operators) = &mut sim.control.operators {
        operators.kubernetes.declare_min_shards(sim.cluster.shards.len() + 1);
        operators.disturb(&sim.cx);
    }
    let has_order = |node: &Node| node.disk.identity.catalog.pointer("/splits/0").is_some();
    wait(sim, "ordered", |sim| sim.cluster.nodes.iter().all(has_order) && !sim.cluster.catalog().splits.is_empty())?;
    Ok(sim.cluster.catalog().splits[0])
}

fn reach(sim: &mut Simulation, split: Split, stage: SplitStage) -> Result<(), Violation> {
    let is_bucket_down = matches!(stage, SplitStage::Replicated | SplitStage::Unarchived);
    sim.cluster.bucket.iter_mut().for_each(|bucket| bucket.set_outage(is_bucket_down));
    let parent = |sim: &Simulation| sim.cluster.leader(split.parent).map(|(_, led)| led).filter(|led| led.slots != split.slots);
    wait(sim, "applied", |sim| parent(sim).is_some())?;
    if is_bucket_down {
        return if stage == SplitStage::Unarchived { sim.run_for(SECOND / 2) } else { Ok(()) };
    }
    let applied = parent(sim).map_or(0, |led| led.applied);
    wait(sim, "archived", |sim| {
        sim.cluster.bucket.is_none() || parent(sim).and_then(|led| led.archive).is_some_and(|archive| archive.archived >= applied)
    })?;
    if stage == SplitStage::Published {
        wait(sim, "published", |sim| sim.cluster.catalog().ordered_split().is_none())?;
        sim.run_for(2 * SECOND)?;
    }
    Ok(())
}

fn wait(sim: &mut Simulation, what: &str, holds: impl Fn(&Simulation) -> bool) -> Result<(), Violation> {
    must_live(sim.run_until(sim.cx.now() + REPAIRED_BOUND, holds)?, || format!("the split is not {what}: {}", sim.control.describe()))
}

//! A cluster lives for long enough that its nodes search the bucket for holes.
//!
//! The scripts expect true clocks and no restarts, so that each search begins soon after a multiple of the period.

use super::disasters::work_for;
use crate::{
    checkers::restores,
    models::{
        bucket::{layout, plan_from},
        node::Node,
    },
    simulation::Simulation,
    time::{MILLI, SECOND},
    violation::{Check, Violation, must_live},
};
use strata_archive::{
    format::layout::Name,
    limits::{COPY_REPAIR_MS, WATCH_PERIOD_MS},
    restore::{Plan, Target},
};
use strata_engine::log::sync_history::SyncHistory;

const PERIOD: u64 = WATCH_PERIOD_MS * MILLI;

/// Maximum time from a multiple of the period to the end of a search, in microseconds.
const SEARCH_BOUND: u64 = 30 * SECOND;

/// Three searches meet writes, checkpoints and trims, and the second one follows an election. In between the cluster rests, which is cheap.
pub(super) fn age(sim: &mut Simulation) -> Result<(), Violation> {
    for search in 1..=3 {
        let retention_millis = sim.cx.options.retention_millis.take();
        sim.run_to(search * PERIOD - 10 * SECOND)?;
        sim.cx.options.retention_millis = retention_millis;
        if let Some((_, leader, _)) = sim.cluster.nth_leader(0).filter(|_| search == 2) {
            sim.control.admin.orders.evict_leaders(&mut sim.cx, &sim.cluster, leader, 5_000);
        }
        work_for(sim, 10 * SECOND + SEARCH_BOUND)?;
        if let Some(node) = sim.cluster.nodes.iter().position(distrusts_bucket) {
            return Err(Check::Bucket.says(format!("node {node} distrusts a whole bucket after search {search}")));
        }
    }
    Ok(())
}

/// Clients rest from the loss to the repair, so that no regular checkpoint bridges the hole.
pub(super) fn lose_objects(sim: &mut Simulation) -> Result<(), Violation> {
    work_for(sim, 10 * SECOND)?;
    sim.run_to(PERIOD - SECOND)?;
    let plan = restore_latest(sim)?;
    let (at, base) = plan.shards[0].base.as_ref().expect("a shard at rest has a checkpoint");
    let last = plan.shards[0].steps.last().expect("the entry that agreed on the checkpoint follows it");
    // Its writer would notice the loss of the last log object without a search.
    let log = Name::Log(at.incarnation, last.place.object.life, last.last_seq - 1);
    for name in [Name::File(at.incarnation, base.files[0].object, base.files[0].kind()), log] {
        let key = layout().key(name);
        sim.cx.tell(format!("the bucket loses {key}"));
        sim.cluster.bucket.iter().for_each(|bucket| bucket.store.inner().tamper(&key, |_| None));
    }
    let is_found = sim.run_until(PERIOD + SEARCH_BOUND, |sim| reports_hole(sim) && sim.cluster.nodes.iter().any(distrusts_bucket))?;
    must_live(is_found, || "the bucket has lost objects, and no node says so".to_owned())?;
    sim.run_for(COPY_REPAIR_MS * MILLI)?;
    let is_bridged = sim.run_until(sim.cx.now() + COPY_REPAIR_MS * MILLI + SEARCH_BOUND, |sim| !reports_hole(sim))?;
    must_live(is_bridged, || format!("the hole is not bridged: {:?}", restore_latest(sim).err()))?;
    restore_latest(sim)?;
    // A total loss also plans a moment of the last 20 s, and those before the repair are lost.
    work_for(sim, 25 * SECOND)
}

/// It does so for an hour, however short the alarm was.
fn distrusts_bucket(node: &Node) -> bool {
    SyncHistory::read(&*node.disk.log).expect("no log is damaged").archive.is_copy
}

fn reports_hole(sim: &Simulation) -> bool {
    sim.cluster.reports().iter().flat_map(|report| &report.problems).any(|problem| problem.message.contains("cannot be restored"))
}

/// Builds every tablet from the bucket.
fn restore_latest(sim: &Simulation) -> Result<Plan, Violation> {
    let store = sim.cluster.bucket.as_ref().expect("the run has a bucket").store.inner();
    let plan = plan_from(store, sim.cx.now() / MILLI, Target::Latest).map_err(|error| Check::Bucket.says(error.to_string()))?;
    for shard in &plan.shards {
        restores::restore(store, shard).map_err(|error| Check::Bucket.says(error.to_string()))?;
    }
    Ok(plan)
}

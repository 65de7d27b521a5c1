//! After the faults: the cluster is founded, serves, converges and is archived, and its streams reach their ends.

use crate::{
    checkers::convergence,
    limits::{ARCHIVED_BOUND, CONVERGED_BOUND, FOUNDED_BOUND, ROLLED_OUT_BOUND, SERVING_BOUND, STREAMS_BOUND},
    simulation::Simulation,
    violation::{Check, Violation, must_live},
    workloads::{clients, streams::phase::Phase},
};
use strata_base::FeatureLevel;
use strata_e2e::history::Call;

/// Since when the cluster has to serve: since everything was mended, or since operators have founded it after that.
pub(super) fn founded_since(sim: &mut Simulation, mended: u64) -> Result<u64, Violation> {
    if sim.control.is_founded() {
        return Ok(mended);
    }
    let founded = sim.run_until(mended + FOUNDED_BOUND, |sim| sim.control.is_founded())?;
    must_live(founded, || format!("everything is mended, and the cluster is not founded: {}", sim.control.describe()))?;
    Ok(sim.cx.now())
}

/// Since when the cluster has to serve: since everything was mended, or since the last pod is of the template that was declared.
pub(super) fn rolled_out_since(sim: &mut Simulation, mended: u64) -> Result<u64, Violation> {
    // Where a replica stopped for damage, its disk is replaced first, which waits for clients.
    if sim.cluster.damaged().is_some() { Ok(mended) } else { roll_out(sim, mended) }
}

/// Waits until no pod is out of date, if one is; since when.
fn roll_out(sim: &mut Simulation, mended: u64) -> Result<u64, Violation> {
    if !sim.control.is_rolling_out() {
        return Ok(mended);
    }
    let rolled_out = sim.run_until(mended + ROLLED_OUT_BOUND, |sim| !sim.control.is_rolling_out())?;
    must_live(rolled_out, || format!("everything is mended, and pods are still out of date: {}", sim.control.describe()))?;
    Ok(sim.cx.now())
}

/// Once everything is mended every shard serves, and what was promised to clients is there.
pub(super) fn read_back(sim: &mut Simulation, since: u64) -> Result<(), Violation> {
    serve(sim, clients::probes(&sim.cluster), since)?;
    serve(sim, sim.workloads.clients.ledger.final_reads(), since)?;
    sim.workloads.clients.ledger.check_final_reads().map_err(|sentence| Check::Account.says(sentence))?;
    audit(sim)
}

/// No hold keeps a transaction from the accounts, and all transactions were strictly serializable.
fn audit(sim: &mut Simulation) -> Result<(), Violation> {
    if !sim.cx.options.has_transactions || sim.cluster.catalog().feature_level < FeatureLevel::TRANSACTIONS {
        return Ok(());
    }
    sim.workloads.transactions.order_audits();
    let wait = |sim: &mut Simulation| sim.run_until(sim.cx.now() + SERVING_BOUND, |sim| sim.workloads.transactions.is_audited());
    let mut is_audited = wait(sim)?;
    // A record notes the minute of its last use. With the ages here, which are below the minimum of `coldAfter`, the next walk takes a key
    // that has just come home. An audit needs all its keys at once, so it must not wait for the disk for longer than a walk takes.
    if !is_audited && sim.cx.options.cold_after_millis.is_some() {
        sim.cx.has_late_reads = false;
        is_audited = wait(sim)?;
        sim.cx.has_late_reads = true;
    }
    sim.workloads.transactions.check_history()?;
    must_live(is_audited, || format!("everything is mended, and no transaction gets the accounts: {}", sim.cluster.describe_replicas()))
}

pub(super) fn serve(sim: &mut Simulation, calls: Vec<(String, Call)>, since: u64) -> Result<(), Violation> {
    sim.workloads.clients.close_with(calls);
    let served = sim.run_until(since + SERVING_BOUND, |sim| sim.workloads.clients.is_idle())?;
    must_live(served, || {
        format!(
            "everything is mended, and these were never served: {}; {}",
            sim.workloads.clients.unserved(),
            sim.cluster.describe_replicas()
        )
    })
}

/// Whether nothing is left to order, and all replicas are equal.
pub(super) fn is_converged(sim: &Simulation) -> Result<(), String> {
    if !sim.control.is_at_rest(&sim.cluster) {
        return Err(format!("the operator's orders are not all done: {}", sim.control.describe()));
    }
    convergence::are_replicas_equal(&sim.cx, &sim.cluster)
}

/// Whether the archive is complete and up to date.
pub(super) fn is_archived(sim: &Simulation) -> Result<(), String> {
    if sim.cluster.bucket.is_some() && !sim.cluster.archive.is_whole {
        return Err(format!("the archive that is added is not complete: {}", sim.control.describe()));
    }
    convergence::is_archived(&sim.cluster)
}

/// Waits until the cluster has converged, and then until everything is archived.
pub(super) fn converge(sim: &mut Simulation, since: u64) -> Result<(), Violation> {
    let since = roll_out(sim, since)?;
    let converged =
        sim.run_until(since + CONVERGED_BOUND, |sim| convergence::is_contested(&sim.cx, &sim.cluster) || is_converged(sim).is_ok())?;
    must_live(converged, || format!("everything is mended, and: {:?}", is_converged(sim)))?;
    let is_at_rest = |sim: &Simulation| is_converged(sim).and_then(|()| is_archived(sim));
    let archived = sim.run_until(sim.cx.now() + ARCHIVED_BOUND, |sim| is_at_rest(sim).is_ok())?;
    must_live(archived, || format!("everything is mended, and: {:?}: {}", is_at_rest(sim), sim.cluster.describe_archives()))
}

/// On a cluster at rest: one more switchover, and then every reader reaches the end.
pub(super) fn drain_streams(sim: &mut Simulation) -> Result<(), Violation> {
    if sim.cx.options.streams.is_none() {
        return Ok(());
    }
    let before = sim.cx.counts.streams.switchovers;
    await_streams(sim, Phase::Switching, |sim| {
        let is_done = !sim.workloads.streams.mirrors.is_mirroring(&sim.cx) || sim.cx.counts.streams.switchovers > before;
        is_done
            .then_some(())
            .ok_or_else(|| format!("no switchover ends: {}", sim.workloads.streams.mirrors.describe(&sim.checkers.committed)))
    })?;
    await_streams(sim, Phase::Draining, |sim| sim.workloads.streams.is_drained(&sim.cx, &sim.cluster, &sim.checkers.committed))?;
    sim.workloads.streams.phase = Phase::Working;
    converge(sim, sim.cx.now())
}

fn await_streams(sim: &mut Simulation, phase: Phase, check: impl Fn(&Simulation) -> Result<(), String>) -> Result<(), Violation> {
    sim.workloads.streams.phase = phase;
    let is_done = sim.run_until(sim.cx.now() + STREAMS_BOUND, |sim| check(sim).is_ok())?;
    must_live(is_done, || format!("everything is mended, and {}", check(sim).err().unwrap_or_default()))
}

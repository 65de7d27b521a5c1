//! The default table gets a quota of storage that it is far above, while clients work. Then the quota is removed.

use crate::{
    checkers::convergence,
    limits::CONVERGED_BOUND,
    simulation::Simulation,
    time::SECOND,
    violation::{Violation, must_live},
};
use strata_base::FeatureLevel;
use strata_crds::Size;

/// Plays it in a run with a quota. Since when the cluster has to serve.
pub(super) fn play(sim: &mut Simulation, mended: u64) -> Result<u64, Violation> {
    if !sim.cx.options.has_quota || sim.cluster.catalog().feature_level < FeatureLevel::QUOTAS {
        return Ok(mended);
    }
    if sim.cluster.damaged().is_some() || convergence::is_contested(&sim.cx, &sim.cluster) {
        return Ok(mended);
    }
    // No manifest may give so little, but every table has reached it.
    for storage in [Some(Size("0k".to_owned())), None] {
        let (Some(operators), is_wanted) = (&mut sim.control.operators, storage.is_some()) else { break };
        operators.kubernetes.declare_storage_quota(storage);
        let is_known = |sim: &Simulation| {
            sim.cluster.reports().iter().flat_map(|report| &report.tables).all(|tables| tables.at_quota.is_empty() != is_wanted)
        };
        let is_known = sim.run_until(sim.cx.now() + CONVERGED_BOUND, is_known)?;
        must_live(is_known, || format!("the quota is set: {is_wanted}, and a node does not act on that: {}", sim.control.describe()))?;
        sim.run_for(2 * SECOND)?;
    }
    Ok(sim.cx.now())
}

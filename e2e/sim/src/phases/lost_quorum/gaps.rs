//! A shard may lose its quorum after its leader has dropped unarchived log, and before a checkpoint closes the gap. Its recovery then waits until
//! people give up the writes behind the gap. They accept no other loss, so a needless refusal breaks liveness.

use crate::{models::bucket::plan_from, simulation::Simulation, time::MILLI, violation::Violation};
use strata_archive::restore::Target;
use strata_base::ShardId;

/// Like [`Simulation::run_until`], while people accept the gaps that the status reports.
pub(super) fn accept_until(sim: &mut Simulation, deadline: u64, holds: impl Fn(&Simulation) -> bool) -> Result<bool, Violation> {
    let shards = shards_with_dropped_log(sim);
    let offered = |sim: &Simulation| shards.iter().find_map(|shard| sim.control.operators.as_ref()?.kubernetes.offered_token(*shard));
    loop {
        let is_reached = sim.run_until(deadline, |sim| holds(sim) || offered(sim).is_some())?;
        let Some(token) = offered(sim) else { return Ok(is_reached) };
        sim.cx.tell(format!("people give up the writes behind a gap, with token {token}"));
        let operators = sim.control.operators.as_mut().expect("only operators offer tokens");
        operators.kubernetes.accept_token(token);
        operators.disturb(&sim.cx);
    }
}

/// The shards whose archived log ends at a gap, if nodes may drop log.
fn shards_with_dropped_log(sim: &Simulation) -> Vec<ShardId> {
    let bucket = sim.cluster.bucket.as_ref().filter(|_| sim.cx.options.archive_bound.is_some_and(|bound| bound.drops));
    let plan = bucket.and_then(|bucket| plan_from(bucket.store.inner(), sim.cx.now() / MILLI, Target::Latest).ok());
    plan.into_iter().flat_map(|plan| plan.shards).filter(|planned| planned.gap.is_some()).map(|planned| planned.shard).collect()
}

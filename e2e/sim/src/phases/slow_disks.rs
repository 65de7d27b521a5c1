//! The disks of two nodes become slow, one after the other, while clients work. Amid faults, nobody could say where leaders should be.

use crate::{
    checkers::convergence,
    limits::SLOW_DISK,
    simulation::Simulation,
    time::{MILLI, SECOND},
    violation::{Check, Violation},
};
use std::collections::BTreeMap;
use strata_base::StoreId;
use strata_node_api::{MemberRole, Report};

const LOOK: u64 = 200 * MILLI;

/// How long each disk is watched before the next one becomes slow.
const SPELL: u64 = 8 * SECOND;

/// A verdict of this age has reached all peers and the operators, and its transfers have ended.
const SETTLED: u64 = 3 * SECOND;

/// Plays it in a run whose nodes time their syncs. Since when the cluster has to serve.
pub(super) fn play(sim: &mut Simulation, mended: u64) -> Result<u64, Violation> {
    if !sim.cx.options.times_syncs || sim.cluster.damaged().is_some() || convergence::is_contested(&sim.cx, &sim.cluster) {
        return Ok(mended);
    }
    let (first, mut watch) = (sim.cx.rng.disks.usize(..sim.cluster.nodes.len()), Watch::default());
    for node in [first, (first + 1) % sim.cluster.nodes.len()] {
        sim.cx.tell(format!("the disk of node {node} is slow from now on"));
        sim.cluster.nodes[node].slow_until = u64::MAX;
        for _ in 0..SPELL / LOOK {
            sim.run_for(LOOK)?;
            watch.look(sim).map_err(|sentence| Check::Liveness.says(sentence))?;
        }
    }
    sim.cluster.nodes.iter_mut().for_each(|node| node.slow_until = 0);
    sim.run_for(SLOW_DISK.recovery_millis * MILLI)?;
    Ok(sim.cx.now())
}

/// What the reports have said so far.
#[derive(Default)]
struct Watch {
    /// Since when each store has said that it is slow.
    slow_since: BTreeMap<StoreId, u64>,
    /// Since when each shard, by its place, has been led by a node that sheds, although a fast one could lead it.
    kept_since: BTreeMap<usize, u64>,
    leaders: BTreeMap<usize, StoreId>,
}

impl Watch {
    fn look(&mut self, sim: &mut Simulation) -> Result<(), String> {
        let (now, reports) = (sim.cx.now(), sim.cluster.reports());
        let slow = reports.iter().filter(|report| report.disk.is_slow);
        self.slow_since = slow.map(|report| (report.store, self.slow_since.get(&report.store).copied().unwrap_or(now))).collect();
        let report_of = |store: StoreId| reports.iter().find(|report| report.store == store);
        for place in 0..sim.cluster.shards.len() {
            let Some((shard, node, led)) = sim.cluster.nth_leader(place) else { continue };
            let leader = sim.cluster.nodes[node].store();
            if let Some(last) = self.leaders.insert(place, leader).filter(|last| *last != leader && self.slow_since.contains_key(last)) {
                sim.cx.counts.shed_leaders += 1;
                // Once most disks are slow, operators even out the leaders again. Wrong clocks come before slow disks.
                let is_excused = sim.control.operators.is_some() || sim.cx.options.skew_stays;
                if !is_excused && self.slow_since.get(&leader).is_some_and(|since| now - since >= SETTLED) {
                    return Err(format!("the leader of shard {shard} went from the slow store {last} to the slow store {leader}"));
                }
            }
            let is_fast = |store: StoreId| sim.cluster.nodes.iter().any(|node| node.store() == store && node.slow_until <= now);
            let may_lead = |report: &Report| !report.disk.is_slow && report.problems.is_empty() && is_fast(report.store);
            let is_whole =
                led.members.iter().all(|one| report_of(one.store).is_some()) && led.progress.iter().all(|one| one.behind_millis.is_none());
            let has_heir =
                is_whole && led.members.iter().any(|one| one.role == MemberRole::Voter && report_of(one.store).is_some_and(may_lead));
            if !(has_heir && report_of(leader).is_some_and(|report| report.disk.sheds_leaders)) {
                self.kept_since.remove(&place);
            } else if now - *self.kept_since.entry(place).or_insert(now) >= SETTLED {
                return Err(format!("the slow store {leader} keeps leading shard {shard}, which has a voter on a fast disk"));
            }
        }
        Ok(())
    }
}

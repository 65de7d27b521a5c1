//! How busy a simulated node says it is. It has no CPU time, so the figures are made up from the work that its leaders count.

use crate::{limits::LOOPS_MAX, schedule::options::LoadMoves};
use strata_node_api::{Averages, NodeLoad, Report, ShardReport};

/// For how long a new process reports no load, in milliseconds.
const FIRST_FIGURES_MILLIS: u64 = 500;

pub(super) fn node_load(moves: LoadMoves, report: &Report) -> Option<NodeLoad> {
    let busy = |of: &dyn Fn(&ShardReport) -> Option<Averages>| {
        let permille = |average: fn(Averages) -> u64| {
            let work: u64 = report.shards.iter().filter_map(of).map(average).sum();
            1_000 * work / (work + moves.busy_work).max(1)
        };
        Averages { one_minute: permille(|work| work.one_minute), ten_minutes: permille(|work| work.ten_minutes) }
    };
    let of_loop = |number: u16| busy(&|held| held.load.filter(|_| held.shard_loop == Some(number)).map(|load| load.loop_work));
    (report.uptime_millis >= FIRST_FIGURES_MILLIS).then(|| NodeLoad {
        cpu_permille: busy(&|held| held.load.map(|load| load.work)),
        loops_permille: (0..LOOPS_MAX as u16).map(of_loop).collect(),
    })
}

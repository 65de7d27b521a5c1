//! A skewed mix of 95% GETs and 5% SETs over data [ten times the memory](super::limited), as in workload B of YCSB.

use super::{figures, in_turn, limited, pairs, sample, servers::Kind};
use crate::{
    Ground,
    measure::sample::{Measure, Sample},
    tell,
};
use futures_util::future::try_join_all;
use strata_e2e::failure::Failure;

/// The row's name.
pub(crate) const NAME: &str = "rivals_skewed";

/// The row: a line for each server and for each pair.
pub(super) async fn measure(ground: &Ground) -> Result<(), Failure> {
    let (kinds, load) = (ground.wish.rivals.kinds(&[Kind::Standalone, Kind::Kvrocks]), limited::load(95));
    limited::check_kinds(NAME, &kinds)?;
    limited::require_room(ground, kinds.iter().map(|kind| kind.copies()).sum())?;
    let servers = try_join_all(kinds.iter().map(|kind| limited::start_filled(ground, NAME, *kind))).await?;
    for server in &servers {
        limited::warm_up(ground, NAME, server, load).await?;
    }
    let samples = in_turn(ground, &servers, async |server| sample(server, ground.times(), load, limited::keys(ground)).await).await?;
    tell_results(ground, NAME, &samples);
    Ok(())
}

pub(super) fn tell_results(ground: &Ground, row: &str, samples: &[(Kind, Vec<Sample>)]) {
    for (kind, samples) in samples {
        tell(&format!("bench {row} {kind} {}", figures(samples)));
    }
    for ((ours, other), our_samples, their_samples) in pairs(samples) {
        let [per_core, rate] = [Measure::PerCore, Measure::Rate].map(|measure| measure.median(our_samples) / measure.median(their_samples));
        tell(&format!("bench {row} {ours}/{other} per_cpu_second={per_core:.2} rate={rate:.2} ({})", limited::sizes(ground)));
    }
}

//! Ten minutes of half GETs and half SETs over data [ten times the memory](super::limited), as in workload A of YCSB. That is long enough
//! for compactions to keep pace with the writes.
//!
//! One server runs at a time, and is measured once.

use super::{limited, sample, servers::Kind, skewed::tell_results};
use crate::{Ground, measure::sample::Sample, tell};
use std::time::Duration;
use strata_e2e::failure::Failure;

/// The row's name.
pub(crate) const NAME: &str = "rivals_sustained";

/// The time is measured in so many parts, each with a line of progress.
const PARTS: u32 = 10;

/// The row: a line for each server and for each pair.
pub(super) async fn measure(ground: &Ground) -> Result<(), Failure> {
    let (kinds, load) = (ground.wish.rivals.kinds(&[Kind::Standalone, Kind::PlainPort, Kind::Kvrocks]), limited::load(50));
    limited::check_kinds(NAME, &kinds)?;
    limited::require_room(ground, kinds.iter().map(|kind| kind.copies()).max().unwrap_or(1))?;
    let (times, mut samples) = ((Duration::ZERO, ground.wish.rivals.sustained_seconds / PARTS), Vec::new());
    for kind in kinds {
        let server = limited::start_filled(ground, NAME, kind).await?;
        limited::warm_up(ground, NAME, &server, load).await?;
        let mut whole: Option<Sample> = None;
        for part in 1..=PARTS {
            let next = sample(&server, times, load, limited::keys(ground)).await?;
            tell(&format!("  {NAME} {kind} {part} of {PARTS}: {next}"));
            whole = Some(whole.map_or_else(|| next.clone(), |before| before.then(&next)));
        }
        samples.push((kind, Vec::from_iter(whole)));
    }
    tell_results(ground, NAME, &samples);
    Ok(())
}

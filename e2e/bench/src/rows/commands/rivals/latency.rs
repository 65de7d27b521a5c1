//! The latency of GET and SET when every server gets the same number of requests in a second.
//!
//! The p99 of the row `rivals` does not show this: there each server is saturated, and a faster one gets more requests.

use super::{
    CONNECTIONS, STRING, in_turn, pairs,
    servers::{Kind, Server},
};
use crate::{
    Ground,
    generator::open_loop::{OpenLoop, Outcome},
    measure::{meter, sample::median},
    tell,
};
use strata_e2e::failure::Failure;

/// The row's name.
pub(crate) const NAME: &str = "rivals_latency";

/// Minimum share of the request rate at which a server must answer. Below it, the latency only tells how long the queue has grown.
const SUSTAINED_SHARE: f64 = 0.98;

/// The row: for GET and for SET, a line for each server and for each pair. Then one for the disk alone.
pub(super) async fn measure(ground: &Ground) -> Result<(), Failure> {
    let (settings, keys) = (&ground.wish.rivals, ground.wish.write_keys);
    let servers = Server::start_filled(ground, &settings.kinds(&[Kind::Standalone, Kind::Kvrocks]), STRING, keys).await?;
    for (command, value_bytes) in [("GET", None), ("SET", Some(ground.wish.value_bytes))] {
        let load = OpenLoop { value_bytes, connections: CONNECTIONS, rate: settings.request_rate };
        let outcomes = in_turn(ground, &servers, async |server| {
            let outcome = load.run(server.routes(keys).await?, ground.times()).await?;
            Failure::unless(outcome.tally.errors.total() == 0, || {
                format!("{} refused {} {command}s", server.kind, outcome.tally.errors.total())
            })?;
            Ok(outcome)
        })
        .await?;
        for (kind, rounds) in &outcomes {
            tell(&format!("bench {NAME} {command} {kind} {}", figures(rounds, load.rate)));
        }
        for ((ours, other), our_rounds, their_rounds) in pairs(&outcomes) {
            let ratio = quantile_ms(our_rounds, 0.99) / quantile_ms(their_rounds, 0.99);
            tell(&format!("bench {NAME} {command} {ours}/{other} p99={ratio:.2} (lower is better; {} requests a second)", load.rate));
        }
    }
    let probe = |_| meter::probe_syncs(ground.folder(), ground.wish.length, settings.request_rate);
    let rounds = (0..ground.wish.rounds).map(probe).collect::<Result<Vec<_>, _>>()?;
    let [p50, p99] = [0.5, 0.99].map(|share| median(rounds.iter().map(|(syncs, _)| syncs.quantile_ms(share)).collect()));
    let wait = median(rounds.iter().map(|(_, waits)| waits.quantile_ms(0.99)).collect());
    tell(&format!("bench {NAME} disk sync_p50={p50:.3}ms sync_p99={p99:.3}ms request_p99={wait:.3}ms (two threads, no server)"));
    Ok(())
}

fn figures(rounds: &[Outcome], request_rate: u32) -> String {
    let (p50, p99) = (quantile_ms(rounds, 0.5), quantile_ms(rounds, 0.99));
    let each = rounds.chunks(1).map(|round| format!("{:.3}", quantile_ms(round, 0.99))).collect::<Vec<_>>().join(",");
    let delay = median(rounds.iter().map(|round| round.send_delays.quantile_ms(0.99)).collect());
    let rate = median(rounds.iter().map(|round| round.tally.rate()).collect());
    let warning = if rate < f64::from(request_rate) * SUSTAINED_SHARE { " NOT SUSTAINED: lower --request-rate" } else { "" };
    format!("p50={p50:.3}ms p99={p99:.3}ms rounds={each}ms send_delay_p99={delay:.3}ms rate={rate:.0}/s{warning}")
}

/// The median of a quantile over the rounds.
fn quantile_ms(rounds: &[Outcome], share: f64) -> f64 {
    median(rounds.iter().map(|round| round.tally.latencies.quantile_ms(share)).collect())
}

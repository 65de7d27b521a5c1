//! The p99 of clients during a scrub, beside that without one: the same node and files, restarted for each round.
//!
//! The data is many times the block cache, and read with direct I/O, so that clients and the scrub share the disk.

use crate::{
    Ground,
    generator::{fill, open_loop::OpenLoop, routes::Routes},
    measure::{
        meter,
        sample::{medians, tell_row},
    },
    servers::{endpoints, found, product_settings},
    tell,
};
use std::{fs, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::Settings,
        process::{Options, ProcessCluster},
    },
};

pub const NAME: &str = "scrub";

const KEYS: u32 = 400_000;
const VALUE_BYTES: usize = 1_000;
const REQUEST_RATE: u32 = 2_000;
const ROUNDS: usize = 5;
const TIMES: (Duration, Duration) = (Duration::from_secs(1), Duration::from_secs(4));

/// Intervals in seconds: no scrub, the default, and one that keeps the scrub at its fastest pace.
const INTERVALS: [u64; 3] = [0, 604_800, 1];

/// The row: GET and SET, each at the default pace and at the fastest.
pub async fn latency(ground: &Ground) -> Result<(), Failure> {
    let settings = Settings { block_cache_bytes: 32 << 20, direct_io: true, ..product_settings() };
    let mut cluster = found(&ground.wish, Options { settings, ..Options::one_node(ground.wish.shards) }).await?;
    fill(&Routes::ask(endpoints(&cluster), KEYS).await?, VALUE_BYTES, 7).await?;
    meter::until_quiet(&cluster.processes()).await?;
    let config = fs::read_to_string(cluster.config(0)).map_err(Failure::of("read the configuration"))?;
    let mut rounds = [[[0.0; 2]; INTERVALS.len()]; ROUNDS];
    for (round, p99s) in rounds.iter_mut().enumerate() {
        for side in (0..INTERVALS.len()).map(|nth| (round + nth) % INTERVALS.len()) {
            p99s[side] = measure(&mut cluster, &config, INTERVALS[side]).await?;
        }
        tell(&format!("  {NAME} round {}: p99 of GET and SET in µs, without, by default and at the fastest pace: {p99s:.0?}", round + 1));
    }
    for (side, pace) in [(1, "default"), (2, "fastest")] {
        for (nth, command) in ["get", "set"].into_iter().enumerate() {
            let p99s = medians(&rounds.map(|round| (round[side][nth], round[0][nth])));
            let settings = format!("lower is better; {REQUEST_RATE} requests a second, direct I/O");
            tell_row(&format!("{NAME}_{pace}_{command}"), "p99 in microseconds, with and without a scrub", p99s, &settings);
        }
    }
    Ok(())
}

/// Restarts the node with a pass that is due. Returns the p99 of GET and of SET, in microseconds.
async fn measure(cluster: &mut ProcessCluster, config: &str, interval_seconds: u64) -> Result<[f64; 2], Failure> {
    cluster.shut_down(0).await?;
    let config = format!("{config}\n[scrub]\ninterval_seconds = {interval_seconds}\n");
    fs::write(cluster.config(0), config).and(fs::write(cluster.disk(0).join("SCRUB"), "")).map_err(Failure::of("make a scrub due"))?;
    cluster.restart(0).await?;
    cluster.until_whole().await?;
    let mut p99s = [0.0; 2];
    for (p99, value_bytes) in p99s.iter_mut().zip([None, Some(100)]) {
        let load = OpenLoop { value_bytes, connections: 16, rate: REQUEST_RATE };
        let tally = load.run(Routes::ask(endpoints(cluster), KEYS).await?, TIMES).await?.tally;
        Failure::unless(tally.errors.total() == 0, || format!("{} requests were refused", tally.errors.total()))?;
        *p99 = tally.latencies.quantile_ms(0.99) * 1e3;
    }
    let scrub = cluster.report(0).await.map_err(Failure::Broken)?.integrity.scrub;
    // A pass begins with the Raft log, which does not count towards `done_bytes`.
    let has_lasted =
        scrub.as_ref().is_some_and(|scrub| scrub.total_bytes > 0 || (interval_seconds == 1 && scrub.completed_millis.is_some()));
    Failure::unless(has_lasted == (interval_seconds > 0), || format!("the scrub did not last as long as the round: {scrub:?}"))?;
    Ok(p99s)
}

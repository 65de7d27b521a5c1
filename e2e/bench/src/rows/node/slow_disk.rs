//! One disk of three becomes slow: how long clients notice it.

use crate::{
    Ground,
    measure::meter::Latencies,
    servers::{found, product_settings},
    tell,
};
use futures_util::future::try_join_all;
use std::time::{Duration, Instant};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::Settings,
        process::{Options, ProcessCluster},
        resp::Connection,
        slow_sync::SlowSync,
        wait,
    },
};

pub(crate) const NAME: &str = "slow_disk";

/// The time over which each p99 is taken, and how many follow the fault.
const WINDOW: Duration = Duration::from_secs(5);
const WINDOWS: usize = 14;

/// A p99 is back if it stays within so many times that before the fault.
const BACK_TIMES: f64 = 1.5;

/// The number of clients, and the pause of each after a reply. At a fixed rate, their own backlog would hide the recovery.
const CLIENTS: usize = 24;
const PAUSE: Duration = Duration::from_millis(20);

/// Syncs take 10 ms on all disks, and then 200 ms on one.
pub(crate) async fn recovery(ground: &Ground) -> Result<(), Failure> {
    let disks = SlowSync::new()?;
    let settings = Settings { environment: disks.environment(), ..product_settings() };
    let cluster = found(&ground.wish, Options { settings, ..Options::three_nodes(6) }).await?;
    let (before, mut after) = (window(&cluster).await?, Vec::new());
    disks.slow_down(cluster.processes()[2])?;
    for _ in 0..WINDOWS {
        after.push(window(&cluster).await?);
    }
    let seconds = match after.iter().rposition(|p99| *p99 > BACK_TIMES * before).map_or(0, |last| last + 1) {
        WINDOWS => "never".to_owned(),
        windows => (WINDOW * windows as u32).as_secs().to_string(),
    };
    tell(&format!("bench {NAME} back_after_seconds={seconds} (p99 {before:.0} ms before, then for each {WINDOW:?}: {after:.0?})"));
    Ok(())
}

/// The p99 of SETs through all nodes, in milliseconds. Any error fails the row.
async fn window(cluster: &ProcessCluster) -> Result<f64, Failure> {
    let begun = Instant::now();
    let client = async |nth: usize| {
        let mut connection = Connection::open(cluster.ports(nth % cluster.indexes().len()).plain).await?;
        let mut latencies = Latencies::default();
        while begun.elapsed() < WINDOW {
            let sent = Instant::now();
            connection.expect(&format!("SET key:{nth} value"), "OK").await?;
            latencies.add(sent.elapsed(), 1);
            wait::pause(PAUSE).await;
        }
        Ok::<_, Failure>(latencies)
    };
    let mut all = Latencies::default();
    try_join_all((0..CLIENTS).map(client)).await?.iter().for_each(|latencies| all.append(latencies));
    Ok(all.quantile_ms(0.99))
}

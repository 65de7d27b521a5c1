//! One disk of three becomes slow: how long clients notice it.

use crate::{
    Ground,
    generator::steady::SteadyLoad,
    measure::meter::Latencies,
    servers::{endpoints, found, product_settings},
    tell,
};
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{node_process::Settings, process::Options, slow_sync::SlowSync, wait},
};

pub(crate) const NAME: &str = "slow_disk";

/// The time over which each p99 is taken, and how many follow the fault.
const WINDOW: Duration = Duration::from_secs(5);
const WINDOWS: usize = 14;

/// A p99 is back if it stays within so many times that before the fault.
const BACK_TIMES: f64 = 1.5;

/// Syncs take 10 ms on all disks, and then 200 ms on one. Clients use every shard through every node.
pub(crate) async fn recovery(ground: &Ground) -> Result<(), Failure> {
    let disks = SlowSync::new()?;
    let settings = Settings { environment: disks.environment(), ..product_settings() };
    let cluster = found(&ground.wish, Options { settings, ..Options::three_nodes(6) }).await?;
    let slots = cluster.slots();
    let load = SteadyLoad::start(&endpoints(&cluster), &slots, 1).await?;
    let window = async || {
        wait::pause(WINDOW).await;
        let mut all = Latencies::default();
        for (latencies, refused) in (0..slots.len()).map(|shard| load.take(shard)) {
            Failure::unless(refused == 0, || format!("{refused} requests were refused"))?;
            all.append(&latencies);
        }
        Ok::<_, Failure>(all.quantile_ms(0.99))
    };
    let (before, mut after) = (window().await?, Vec::new());
    disks.slow_down(cluster.processes()[2])?;
    for _ in 0..WINDOWS {
        after.push(window().await?);
    }
    let seconds = match after.iter().rposition(|p99| *p99 > BACK_TIMES * before).map_or(0, |last| last + 1) {
        WINDOWS => "never".to_owned(),
        windows => (WINDOW * windows as u32).as_secs().to_string(),
    };
    tell(&format!("bench {NAME} back_after_seconds={seconds} (p99 {before:.0} ms before, then for each {WINDOW:?}: {after:.0?})"));
    Ok(())
}

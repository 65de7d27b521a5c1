//! A table that asks for ten times its quota of commands, beside a quiet one.

use crate::{
    Ground,
    generator::{self, Load, Work, routes::Routes},
    measure::{meter::Latencies, sample::median},
    servers::{endpoints, found_product},
    tell,
};
use std::{
    num::NonZeroU64,
    time::{Duration, Instant},
};
use strata_base::SlotRange;
use strata_e2e::{
    failure::Failure,
    harness::{
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
};
use strata_node_api::Quota;

pub(crate) const NAME: &str = "quota_neighbour";

/// The pause of the quiet client after each pair of commands.
const PAUSE: Duration = Duration::from_millis(1);

/// The default table is the loud one. Its quota is a tenth of the SETs that it gets without one.
pub(crate) async fn neighbour(ground: &Ground) -> Result<(), Failure> {
    let cluster = found_product(&ground.wish, Options::three_nodes(ground.wish.shards)).await?;
    cluster.raise_level().await?;
    cluster.serve_table(&mut cluster.catalog().await, "quiet", SlotRange::split_evenly(3)).await?;
    let (rate, unlimited) = beside_loud(ground, &cluster).await?;
    let nodes = cluster.indexes().len() as f64;
    let per_node = (rate / nodes / 10.0).ceil();
    let quota = Quota { commands_per_second: NonZeroU64::new(per_node as u64), ..Quota::default() };
    cluster.change_catalog(|catalog| catalog.quotas = [(String::new(), quota)].into()).await?;
    let mut rounds = Vec::new();
    for _ in 0..ground.wish.rounds {
        rounds.push((quiet(ground, &cluster).await?, beside_loud(ground, &cluster).await?));
    }
    let (held, allowed) = (median(rounds.iter().map(|(_, (rate, _))| *rate).collect()), per_node * nodes);
    tell(&format!(
        "bench {NAME} rate ratio={:.2} ({held:.0} SETs a second, a quota of {allowed:.0}, {rate:.0} without it)",
        held / allowed
    ));
    for (nth, command) in ["SET", "GET"].into_iter().enumerate() {
        let alone = median(rounds.iter().map(|(alone, _)| alone[nth]).collect());
        let beside = median(rounds.iter().map(|(_, (_, beside))| beside[nth]).collect());
        let (ratio, unlimited) = (beside / alone, unlimited[nth]);
        tell(&format!(
            "bench {NAME} command={command} ratio={ratio:.2} (p99 {beside:.2} ms, {alone:.2} alone, {unlimited:.2} without a quota)"
        ));
    }
    Ok(())
}

/// The rate of the loud table, and what [`quiet`] sees meanwhile.
async fn beside_loud(ground: &Ground, cluster: &ProcessCluster) -> Result<(f64, [f64; 2]), Failure> {
    let load = Load { work: Work::Set, connections: 48, depth: 16, value_bytes: ground.wish.value_bytes };
    let loud = generator::run(load, Routes::plain(endpoints(cluster), ground.wish.write_keys), ground.times(), || {}, || {});
    let (tally, latencies) = tokio::try_join!(loud, quiet(ground, cluster))?;
    Failure::unless(tally.errors.total() == 0, || format!("commands failed: {}", tally.errors))?;
    Ok((tally.rate(), latencies))
}

/// The p99 of one client's SETs and GETs, in milliseconds.
async fn quiet(ground: &Ground, cluster: &ProcessCluster) -> Result<[f64; 2], Failure> {
    let mut client = Connection::open(cluster.ports(0).plain).await?;
    client.expect("AUTH quiet secret", "OK").await?;
    wait::pause(ground.wish.warm).await;
    let (mut sides, begun) = ([Latencies::default(), Latencies::default()], Instant::now());
    for key in (0..).take_while(|_| begun.elapsed() < ground.wish.length) {
        for (side, (line, reply)) in sides.iter_mut().zip([(format!("SET {key} value"), "OK"), (format!("GET {key}"), "value")]) {
            let sent = Instant::now();
            client.expect(&line, reply).await?;
            side.add(sent.elapsed(), 1);
        }
        wait::pause(PAUSE).await;
    }
    Ok(sides.map(|side| side.quantile_ms(0.99)))
}

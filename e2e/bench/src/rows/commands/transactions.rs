//! What transactions across shards cost: their latency, their rate on contended keys, and the CPU time of other commands.

use crate::{
    Ground,
    generator::{self, Load, Work, fill, routes::Routes},
    measure::{
        meter::{self, Latencies},
        sample::median,
    },
    servers::{endpoints, found_product, product_settings},
    tell,
};
use futures_util::future::try_join_all;
use std::{cell::Cell, path::Path, time::Instant};
use strata_e2e::{
    failure::Failure,
    harness::{
        process::{Options, ProcessCluster},
        resp::Connection,
    },
    workload::bank::transact,
};
use strata_kv::protocol::slot::slot_of;

pub(crate) const LATENCY: &str = "multi_two_shards";
pub(crate) const CONTENDED: &str = "multi_contended";
pub(crate) const CPU: &str = "transactions_cpu_vs_baseline";

const CONTENDERS: usize = 32;

pub(crate) async fn rows(ground: &Ground) -> Result<(), Failure> {
    if ground.wish.has(LATENCY) || ground.wish.has(CONTENDED) {
        let cluster = found_product(&ground.wish, Options::three_nodes(ground.wish.shards)).await?;
        cluster.span_shards(true).await?;
        if ground.wish.has(LATENCY) {
            latency(ground, &cluster).await?;
        }
        if ground.wish.has(CONTENDED) {
            contended(ground, &cluster).await?;
        }
    }
    if ground.wish.has(CPU) { cpu(ground).await } else { Ok(()) }
}

/// Two keys that lie in different shards, if there are several.
fn keys_apart(cluster: &ProcessCluster, number: usize) -> [String; 2] {
    let shard_of = |key: &str| cluster.slots().iter().position(|slots| slots.contains(slot_of(key.as_bytes())));
    let first = format!("first:{number}");
    let second = (0..1_000).map(|nth| format!("second:{number}:{nth}")).find(|key| shard_of(key) != shard_of(&first));
    [first, second.unwrap_or_default()]
}

/// One client takes turns between two keys of one slot and two keys of different shards.
async fn latency(ground: &Ground, cluster: &ProcessCluster) -> Result<(), Failure> {
    let mut connection = Connection::open(cluster.ports(0).plain).await?;
    let (mut sides, begun) = ([Latencies::default(), Latencies::default()], Instant::now());
    for number in (0..).take_while(|_| begun.elapsed() < ground.wish.length * ground.wish.rounds as u32) {
        let together = ["first", "second"].map(|name| format!("{{{number}}}{name}"));
        for (side, keys) in sides.iter_mut().zip([together, keys_apart(cluster, number)]) {
            let sent = Instant::now();
            transact(&mut connection, &keys.map(|key| format!("INCR {key}"))).await?;
            side.add(sent.elapsed(), 1);
        }
    }
    for share in [0.5, 0.99] {
        let [one, two] = sides.each_ref().map(|side| side.quantile_ms(share));
        tell(&format!("bench {LATENCY} quantile={share} ratio={:.2} ({two:.2} ms, and {one:.2} ms in one shard)", two / one));
    }
    Ok(())
}

/// Clients of all nodes write the same two keys. Any error fails the row.
async fn contended(ground: &Ground, cluster: &ProcessCluster) -> Result<(), Failure> {
    let (lines, begun) = (keys_apart(cluster, 0).map(|key| format!("INCR {key}")), Instant::now());
    let client = async |nth: usize| {
        let mut connection = Connection::open(cluster.ports(nth % cluster.indexes().len()).plain).await?;
        let (mut count, mut longest) = (0_u32, 0.0_f64);
        while begun.elapsed() < ground.wish.length * ground.wish.rounds as u32 {
            let sent = Instant::now();
            transact(&mut connection, &lines).await?;
            (count, longest) = (count + 1, longest.max(sent.elapsed().as_secs_f64()));
        }
        Ok::<_, Failure>((count, longest))
    };
    let clients = try_join_all((0..CONTENDERS).map(client)).await?;
    let counts = || clients.iter().map(|(count, _)| *count);
    let (rate, longest) =
        (f64::from(counts().sum::<u32>()) / begun.elapsed().as_secs_f64(), clients.iter().map(|of| of.1).fold(0.0, f64::max));
    let (fewest, most) = (counts().min().unwrap_or(0), counts().max().unwrap_or(0));
    tell(&format!(
        "bench {CONTENDED} clients={CONTENDERS} per_second={rate:.0} per_client={fewest}..{most} longest_ms={:.0}",
        longest * 1e3
    ));
    Ok(())
}

/// The CPU time of GET and SET beside another build, with the setting on and off.
async fn cpu(ground: &Ground) -> Result<(), Failure> {
    let Some(baseline) = ground.wish.rivals.baseline.as_deref() else {
        tell(&format!("bench {CPU} skipped: name another build of strata-node with --baseline"));
        return Ok(());
    };
    let clusters = [start(ground, None).await?, start(ground, Some(baseline)).await?];
    for cluster in &clusters {
        fill(&Routes::ask(endpoints(cluster), ground.wish.write_keys).await?, ground.wish.value_bytes, 1).await?;
    }
    for is_on in [false, true] {
        clusters[0].span_shards(is_on).await?;
        for (name, work) in [("SET", Work::Set), ("GET", Work::Get)] {
            let (load, mut ratios) = (Load { work, connections: 32, depth: 16, value_bytes: ground.wish.value_bytes }, Vec::new());
            for _ in 0..ground.wish.rounds {
                // Both run at once, since the machine's speed varies by more than they differ.
                let [ours, theirs] = clusters.each_ref().map(|cluster| micros(ground, cluster, load));
                ratios.push(tokio::try_join!(ours, theirs).map(|(ours, theirs)| ours / theirs)?);
            }
            tell(&format!("bench {CPU} command={name} setting={is_on} ratio={:.3} (rounds: {ratios:.3?})", median(ratios.clone())));
        }
    }
    Ok(())
}

/// A cluster at the highest feature level of its build.
async fn start(ground: &Ground, program: Option<&Path>) -> Result<ProcessCluster, Failure> {
    let mut cluster =
        ProcessCluster::start(1, Options { settings: product_settings(), ..Options::three_nodes(ground.wish.shards) }).await?;
    for node in cluster.indexes() {
        program.into_iter().for_each(|program| cluster.set_binary(node, program));
        cluster.restart(node).await?;
    }
    cluster.bootstrap().await?;
    cluster.spread_leaders().await?;
    let level = cluster.report(0).await.map_err(Failure::Broken)?.newest_level;
    cluster.change_catalog(|catalog| catalog.feature_level = level).await.map(|()| cluster)
}

async fn micros(ground: &Ground, cluster: &ProcessCluster, load: Load) -> Result<f64, Failure> {
    let (routes, seconds) = (Routes::plain(endpoints(cluster), ground.wish.write_keys), Cell::new(0.0));
    let read = || seconds.update(|before| meter::cpu_seconds(&cluster.processes()) - before);
    let tally = generator::run_drained(load, routes, ground.times(), read, read).await?;
    Failure::unless(tally.errors.total() == 0, || format!("commands failed: {}", tally.errors))?;
    Ok(seconds.get() * 1e6 / tally.operations as f64)
}

//! Shards that split under load: how long clients wait, whether any fails, and what the halves take on disk.

use crate::{
    Ground, Wish,
    generator::{bulk, fill_in_order, routes::Routes, steady::SteadyLoad},
    measure::meter,
    servers::{connect, endpoints, found_product},
    tell,
};
use futures_util::future::try_join_all;
use std::{
    cell::Cell,
    sync::Arc,
    time::{Duration, Instant},
};
use strata_base::SlotRange;
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{cluster::Cluster, command::Call, install, kube::Kube, lab::Lab, manifest::manifest, moves::split_to},
        process::{Options, test_folder},
        wait,
    },
    workload::{Load, Size, patient::PatientClients},
};

pub(crate) const PAUSE: &str = "split_pause";
pub(crate) const ON_LAB: &str = "split_lab";
pub(crate) const OF_ROWS: &str = "split_rows_lab";

/// The length of a small row's value, in bytes.
const ROW_VALUE_BYTES: usize = 24;

/// How many times the data the disk must have free: three replicas, each rewritten once, and logs.
const DISK_TIMES: u64 = 8;

const DEADLINE: Duration = Duration::from_secs(1_800);

/// One shard with three replicas splits, at a tenth of the size and at the whole.
pub(crate) async fn pause(ground: &Ground) -> Result<(), Failure> {
    for mib in [ground.wish.scale_mib / 10, ground.wish.scale_mib] {
        let Some(keys) = keys_that_fit(PAUSE, mib)? else { return Ok(()) };
        let mut cluster = found_product(&ground.wish, Options::three_nodes(1)).await?;
        let (endpoints, tablets) = (endpoints(&cluster), cluster.disk(0).join("tablets").display().to_string());
        bulk::fill(&endpoints, &keys).await?;
        meter::until_quiet(&cluster.processes()).await?;
        let load = SteadyLoad::start(&endpoints, &SlotRange::split_evenly(2), 2).await?;
        let longest = async || {
            load.until_answered_since(0, Instant::now()).await?;
            load.until_answered_since(1, Instant::now()).await?;
            let ((lower, refused), (upper, more)) = (load.take(0), load.take(1));
            Ok::<_, Failure>(format!("{:.0}ms/{:.0}ms refused={}", lower.longest_ms(), upper.longest_ms(), refused + more))
        };
        wait::pause(ground.wish.length).await;
        let (before, resting, begun) = (used_mib(&tablets).await?, longest().await?, Instant::now());
        cluster.begin_split(cluster.shards()[0]).await?;
        let splitting = longest().await?;
        cluster.finish_splits().await?;
        let (trimming, time, after) = (longest().await?, begun.elapsed(), used_mib(&tablets).await?);
        tell(&format!(
            "bench {PAUSE} size={mib}MiB pause={splitting} disk={before}..{after}MiB finished={time:.1?} (longest latency of the lower/upper \
             half; at rest {resting}; while trimming {trimming})"
        ));
    }
    Ok(())
}

/// Inside the lab: from 4 shards to 8 and 16, beside plain and cluster clients.
pub(crate) async fn on_lab(wish: &Wish, lab: &Lab) -> Result<(), Failure> {
    let Some(keys) = keys_that_fit(ON_LAB, wish.scale_mib)? else { return Ok(()) };
    install::load_image(lab).await?;
    install::install().await?;
    let cluster = Cluster::new(&Kube::connect().await?, "split");
    cluster.kube.apply(&manifest(&cluster.name, "").replace("size: 1Gi", "size: 50Gi").replace("shards: 16", "shards: 4")).await?;
    let pod = cluster.until_whole().await?.members.remove(0).pod;
    let volume = cluster.kube.kubectl(&["get", "pv", &cluster.volume_of(&pod).await?, "--output", "jsonpath={.spec.local.path}"]).await?;
    let endpoints = Arc::new(cluster.endpoints().await?);
    bulk::fill(&endpoints, &keys).await?;
    let (before, clients) = (used_mib(&volume).await?, PatientClients::start(&endpoints));
    let load = Load::start(cluster.endpoints().await?, 0, Size { registers: 0, counters: 0, ..Size::default() });
    for shards in [8, 16] {
        let begun = Instant::now();
        split_to(&cluster, shards, DEADLINE).await?;
        tell(&format!(
            "  {ON_LAB}: {shards} shards after {:.0?}; a volume holds {} MiB, and held {before}",
            begun.elapsed(),
            used_mib(&volume).await?
        ));
    }
    let (done, acks) = (clients.finish().await?, load.finish().await?.acks);
    bulk::check(&endpoints, &keys).await?;
    acks.judge(&endpoints).await?;
    let mut client = connect(&endpoints).await?;
    let listed = client.run(&["KEYS *"]).await?[0].items().len();
    let size = client.call("DBSIZE").await?.to_string();
    let (served, repeated, failed, read) = (done.served, done.repeated, done.failed.len(), keys.len() + acks.count());
    tell(&format!(
        "bench {ON_LAB} requests={served} failed={failed} repeated={repeated} read_back={read} keys={listed} dbsize=int({size})"
    ));
    Failure::unless(failed == 0 && size == listed.to_string(), || format!("DBSIZE is wrong, or requests failed: {:?}", done.failed))
}

/// Inside the lab: from 16 shards to 32, which hold small rows. Their time goes into trimming.
pub(crate) async fn of_rows(wish: &Wish, lab: &Lab) -> Result<(), Failure> {
    install::load_image(lab).await?;
    install::install().await?;
    let cluster = Cluster::new(&Kube::connect().await?, "split");
    cluster.kube.apply(&manifest(&cluster.name, "").replace("size: 1Gi", "size: 50Gi")).await?;
    cluster.until_whole().await?;
    let endpoints = Arc::new(cluster.endpoints().await?);
    tell(&format!("  {OF_ROWS}: writing {} rows", wish.split_rows));
    let routes = Routes::ask(endpoints.clone(), wish.split_rows).await?;
    try_join_all(routes.nodes().map(|(node, keys)| fill_in_order(node, keys, ROW_VALUE_BYTES))).await?;
    let (begun, most) = (Instant::now(), Cell::new(0));
    let clients = PatientClients::start(&endpoints);
    let watch = cluster.until(DEADLINE, "has split all shards", |status| {
        most.set(most.get().max(status.splits.len()));
        let shards = status.shards.as_ref().map_or(0, |shards| shards.total);
        if shards == 32 && status.splits.is_empty() { Ok(()) } else { Err(format!("it has {shards} shards")) }
    });
    tokio::try_join!(split_to(&cluster, 32, DEADLINE), watch)?;
    let (seconds, done) = (begun.elapsed().as_secs(), clients.finish().await?);
    let size = connect(&endpoints).await?.call("DBSIZE").await?.to_string();
    let (rows, at_once, served, failed) = (wish.split_rows, most.get(), done.served, done.failed.len());
    tell(&format!(
        "bench {OF_ROWS} rows={rows} seconds={seconds} splits_at_once={at_once} requests={served} failed={failed} dbsize={size}"
    ));
    Failure::unless(failed == 0, || format!("requests failed: {:?}", done.failed))
}

/// The keys of so much data; none where the disk is too small.
fn keys_that_fit(row: &str, mib: u64) -> Result<Option<Vec<u32>>, Failure> {
    let lacking = bulk::lacking_disk(&test_folder()?, mib * DISK_TIMES)?;
    tell(&lacking.as_ref().map_or_else(|| format!("  {row}: writing {mib} MiB"), |lacking| format!("bench {row} skipped: {lacking}")));
    Ok(lacking.is_none().then(|| (0..bulk::values_in(mib) as u32).collect()))
}

/// What a folder takes, with each hard-linked file counted once. `du` fails where a file vanishes under it.
async fn used_mib(folder: &str) -> Result<u64, Failure> {
    wait::until(Duration::from_secs(30), "a folder is measured", async || {
        let said = Call::new("du", &["-sm", folder], Duration::from_secs(10)).run().await.map_err(|failure| failure.to_string())?;
        said.split_whitespace().next().and_then(|mib| mib.parse().ok()).ok_or(said.clone())
    })
    .await
}

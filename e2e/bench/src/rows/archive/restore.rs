//! The restore of a cluster of three replicas from its bucket, whose store answers at a bounded rate: how much of that rate the nodes use.
//!
//! What is compared: the bytes that all nodes together received while they fetched, by time; the rate that the store is bounded to; and a plain parallel
//! GET of the same objects, through the same proxy, by curl.

use crate::{
    Ground,
    generator::{
        bulk::{self, VALUE_BYTES, fill, lacking_disk, value},
        routes::key_name,
    },
    measure::meter,
    servers::{Side, connect, product_settings},
    tell,
};
use std::{
    fmt::Write,
    path::Path,
    process::Command,
    sync::Arc,
    time::{Duration, Instant},
};
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings},
        object_store::{BUCKET, ObjectStore},
        process::{Options, ProcessCluster},
        s3_proxy::S3Proxy,
        wait,
    },
};

/// What the store answers at most, in bytes a second.
pub(crate) const RATE: u64 = 200_000_000;

/// How many times what is restored the disk must have free.
const DISK_TIMES: u64 = 8;

/// Values that are read back after the restore.
const SAMPLES: usize = 200;

/// Objects that curl gets at once.
const PLAIN_IN_FLIGHT: &str = "16";

/// The row.
pub(crate) async fn restore(ground: &mut Ground) -> Result<(), Failure> {
    const NAME: &str = "restore";
    if let Some(lacking) = lacking_disk(ground.folder(), ground.wish.restore_mib * DISK_TIMES)? {
        tell(&format!("bench {NAME} skipped: {lacking}"));
        return Ok(());
    }
    let (port, proxy_port) = (ground.ports.take(), ground.ports.take());
    let store = ObjectStore::start(ground.folder(), port).await?;
    let proxy = S3Proxy::start(proxy_port, store.port(), Some(RATE)).await?;
    let mut cluster = found(ground, &proxy, &store).await?;
    let keys: Vec<u32> = (0..bulk::values_in(ground.wish.restore_mib) as u32).collect();
    tell(&format!("  {NAME}: writing {} random values of {VALUE_BYTES} bytes", keys.len()));
    let start = Instant::now();
    fill(&Side::ours(&cluster).endpoints, &keys).await?;
    tell(&format!("  {NAME}: written after {:.0} s; making checkpoints", start.elapsed().as_secs_f64()));
    cluster.checkpoint_all().await?;
    cluster.until_archived().await?;
    tell(&format!("  {NAME}: archived after {:.0} s; everything is lost now", start.elapsed().as_secs_f64()));
    cluster.lose_everything().await?;

    let (before, start) = (proxy.traffic(), Instant::now());
    let restoring = cluster.begin_restore(Target::Latest).await?;
    let resident = Arc::new(std::sync::atomic::AtomicU64::new(0));
    watch_while(cluster.processes(), &resident, cluster.until_fetched()).await?;
    let seconds = start.elapsed().as_secs_f64();
    let fetched = proxy.traffic().since(&before).bytes_down;
    cluster.finish_restore(&restoring).await?;
    let whole = start.elapsed().as_secs_f64();
    read_back(&cluster, &keys).await?;

    let (plain_bytes, plain_seconds) = get_plainly(&store, &proxy, ground.folder()).await?;
    let rate = |bytes: u64, seconds: f64| bytes as f64 / seconds / 1e6;
    let (ours, plain) = (rate(fetched, seconds), rate(plain_bytes, plain_seconds));
    let bar = plain.min(RATE as f64 / 1e6);
    tell(&format!(
        "bench {NAME} ours={ours:.0} peer={bar:.0} ratio={:.2} (MB/s while fetching; {} MiB counted once, three replicas; through the proxy {fetched} bytes in \
         {seconds:.1} s, serving after {whole:.1} s; bound {} MB/s, plain parallel GET {plain:.0} MB/s of {plain_bytes} bytes; a node resident {} MiB at most)",
        ours / bar,
        ground.wish.restore_mib,
        RATE / 1_000_000,
        resident.load(std::sync::atomic::Ordering::Relaxed) >> 20,
    ));
    Ok(())
}

async fn found(ground: &Ground, proxy: &S3Proxy, store: &ObjectStore) -> Result<ProcessCluster, Failure> {
    let archive =
        ArchiveSettings { endpoint: proxy.endpoint(), credentials: store.credentials(), ..ArchiveSettings::below("bench/restore") };
    let settings = Settings { archive: Some(archive), ..product_settings() };
    let cluster = ProcessCluster::start(77, Options { settings, ..Options::three_nodes(ground.wish.shards) }).await?;
    cluster.bootstrap_archived().await?;
    cluster.spread_leaders().await?;
    Ok(cluster)
}

async fn read_back(cluster: &ProcessCluster, keys: &[u32]) -> Result<(), Failure> {
    let mut client = connect(&Side::ours(cluster).endpoints).await?;
    client.call("DBSIZE").await?.check("DBSIZE after the restore", &keys.len().to_string())?;
    for key in keys.iter().step_by((keys.len() / SAMPLES).max(1)) {
        let is_right = client.ask(&["GET", &key_name(*key)]).await.is_ok_and(|read| read == value(*key));
        Failure::unless(is_right, || format!("the value of {} is not what was written", key_name(*key)))?;
    }
    Ok(())
}

/// Notes the most that any of the processes holds resident while something goes on.
async fn watch_while<T>(
    processes: Vec<u32>,
    most: &std::sync::atomic::AtomicU64,
    work: impl Future<Output = Result<T, Failure>>,
) -> Result<T, Failure> {
    const LOOK: Duration = Duration::from_millis(100);
    let watch = async {
        loop {
            let now = processes.iter().filter_map(|process| meter::resident_bytes(*process)).max().unwrap_or(0);
            most.fetch_max(now, std::sync::atomic::Ordering::Relaxed);
            wait::pause(LOOK).await;
        }
    };
    tokio::select! {
        done = work => done,
        never = watch => never,
    }
}

/// Gets every object of the checkpoints once; how many bytes, and in how many seconds.
async fn get_plainly(store: &ObjectStore, proxy: &S3Proxy, folder: &Path) -> Result<(u64, f64), Failure> {
    let mut list = String::new();
    for key in store.keys("bench/restore")?.iter().filter(|key| key.contains("/file/")) {
        let _ = writeln!(list, "url = \"{}/{BUCKET}/{key}\"\noutput = \"/dev/null\"", proxy.endpoint());
    }
    let path = folder.join("objects");
    std::fs::write(&path, list).map_err(Failure::of("write the list of objects"))?;
    let mut curl = Command::new("curl");
    curl.args(["--silent", "--show-error", "--fail", "--parallel", "--parallel-max", PLAIN_IN_FLIGHT, "--max-time", "300"]);
    curl.args(["--header", "x-amz-content-sha256: UNSIGNED-PAYLOAD"]);
    curl.args(["--aws-sigv4", "aws:amz:us-east-1:s3", "--user", &store.user(), "--config"]).arg(path);
    let (before, start) = (proxy.traffic(), Instant::now());
    let output = tokio::task::spawn_blocking(move || curl.output()).await.map_err(Failure::of("wait for curl"))?;
    let output = output.map_err(Failure::of("run curl"))?;
    let seconds = start.elapsed().as_secs_f64();
    Failure::unless(output.status.success(), || format!("curl: {}", String::from_utf8_lossy(&output.stderr)))?;
    Ok((proxy.traffic().since(&before).bytes_down, seconds))
}

//! The loss of all nodes after long writing at full speed: the restore's time, its estimate, and what the checkpoints have cost.
//!
//! ```text
//! fill ─► overwrite ─► lose all, restore ─► read every key ─► checkpoint ─► lose all, restore
//! ```

mod writer;

use crate::{
    Ground,
    generator::bulk::lacking_disk,
    parse_seconds,
    servers::{archived_product_settings, connect, endpoints},
    tell,
};
use futures_util::future::try_join_all;
use std::{
    cell::Cell,
    collections::BTreeMap,
    time::{Duration, Instant},
};
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
        wait,
    },
};
use writer::{Verb, Writer};

pub(crate) const NAME: &str = "worst_day";

const PATH: &str = "bench/worst-day";

/// The time between two progress lines.
const LOOK: Duration = Duration::from_secs(30);

/// The row fails before the bucket outgrows this. The nodes take about half as much again.
const BUCKET_BYTES_MAX: u64 = 18_000_000_000;

const DISK_BYTES_PER_KEY: u64 = 1_400;

/// A slow restore is a result, so it may take longer than in a test.
const RESTORE_DEADLINE: Duration = Duration::from_secs(1_800);

/// The flags of the row `worst_day`.
#[derive(Clone, Debug, clap::Args)]
pub struct WorstDaySettings {
    /// worst_day: the number of keys.
    #[arg(long, default_value_t = 20_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    worst_day_keys: u32,
    /// worst_day: how long they are overwritten, in seconds.
    #[arg(long, default_value = "3600", value_parser = parse_seconds)]
    worst_day_seconds: Duration,
}

/// The size of every object that was ever seen in the bucket.
struct Uploads(BTreeMap<String, u64>);

impl Uploads {
    /// Returns the size of the bucket. A listing can fail while objects are deleted.
    async fn look(&mut self, store: &ObjectStore) -> Result<u64, Failure> {
        let sizes = wait::until(LOOK, "the bucket is listed", async || store.sizes(PATH).map_err(|failure| failure.to_string())).await?;
        let bytes: u64 = sizes.values().sum();
        self.0.extend(sizes);
        Ok(bytes)
    }

    /// The megabytes of checkpoints, and of the log.
    fn megabytes(&self) -> (f64, f64) {
        let sum = |folder: &str| self.0.iter().filter(|(key, _)| key.contains(folder)).map(|(_, bytes)| *bytes as f64 / 1e6).sum::<f64>();
        (sum("/file/") + sum("/ckpt/"), sum("/log/"))
    }
}

pub(crate) async fn measure(ground: &mut Ground) -> Result<(), Failure> {
    let WorstDaySettings { worst_day_keys: keys, worst_day_seconds: length } = ground.wish.worst_day;
    if let Some(lacking) = lacking_disk(ground.folder(), (u64::from(keys) * DISK_BYTES_PER_KEY) >> 20)? {
        tell(&format!("bench {NAME} skipped: {lacking}"));
        return Ok(());
    }
    let port = ground.ports.take();
    let store = ObjectStore::start(ground.folder(), port).await?;
    let mut cluster = found(ground, &store).await?;
    let mut writers = Writer::for_keys(endpoints(&cluster), keys).await?;
    tell(&format!("  {NAME}: writing {keys} keys"));
    try_join_all(writers.iter_mut().map(|writer| writer.visit_all(Verb::Set))).await?;
    cluster.until_archived().await?;

    let mut uploads = Uploads(store.sizes(PATH)?);
    let (before, until, writes) = (uploads.megabytes(), Instant::now() + length, Cell::new(0));
    tokio::select! {
        done = try_join_all(writers.iter_mut().map(|writer| writer.overwrite(until, &writes))) => done.map(drop)?,
        failed = watch(&cluster, &store, &mut uploads, &writes) => failed?,
    }
    cluster.until_archived().await?;
    uploads.look(&store).await?;
    let (files, log) = (uploads.megabytes().0 - before.0, uploads.megabytes().1 - before.1);
    let (estimate, seconds) = lose_and_restore(&mut cluster, keys).await?;

    tell(&format!("  {NAME}: reading every key"));
    cluster.spread_leaders().await?;
    try_join_all(writers.iter_mut().map(|writer| writer.visit_all(Verb::Get))).await?;
    tell(&format!("  {NAME}: all keys have their last values; making a fresh backup"));
    cluster.checkpoint_all().await?;
    cluster.until_archived().await?;
    let (_, fresh) = lose_and_restore(&mut cluster, keys).await?;

    let bound = 2.0 * fresh + 120.0;
    tell(&format!(
        "bench {NAME} ours={seconds:.1} peer={bound:.1} ratio={:.2} (seconds to restore after {} overwrites; twice the {fresh:.1} s of a fresh \
         backup, plus 120)",
        seconds / bound,
        writes.get(),
    ));
    tell(&format!(
        "bench {NAME}_estimate ours={estimate:.1} peer={seconds:.1} ratio={:.2} (seconds, estimated and taken)",
        estimate / seconds
    ));
    tell(&format!("bench {NAME}_uploads ours={files:.0} peer={log:.0} ratio={:.2} (MB of checkpoints, and of log)", files / log));
    Ok(())
}

async fn found(ground: &Ground, store: &ObjectStore) -> Result<ProcessCluster, Failure> {
    let settings = archived_product_settings(store, PATH);
    let cluster = ProcessCluster::start(78, Options { settings, ..Options::three_nodes(ground.wish.shards) }).await?;
    cluster.bootstrap_archived().await?;
    cluster.spread_leaders().await?;
    Ok(cluster)
}

/// Prints the progress and trims the archive. It ends only by a failure.
async fn watch(cluster: &ProcessCluster, store: &ObjectStore, uploads: &mut Uploads, writes: &Cell<u64>) -> Result<(), Failure> {
    let start = Instant::now();
    loop {
        wait::pause(LOOK).await;
        let bucket_bytes = uploads.look(store).await?;
        let ((files, log), estimate) = (uploads.megabytes(), estimate_seconds(cluster).await.unwrap_or(f64::NAN));
        tell(&format!(
            "  {NAME}: {} s, {} overwrites, estimate {estimate:.0} s, uploaded {log:.0} MB of log and {files:.0} of checkpoints, kept {}",
            start.elapsed().as_secs(),
            writes.get(),
            bucket_bytes / 1_000_000,
        ));
        Failure::unless(bucket_bytes < BUCKET_BYTES_MAX, || {
            format!("the bucket holds {bucket_bytes} bytes: choose fewer keys or seconds")
        })?;
        // A floor beyond the oldest checkpoint would cause checkpoints of its own.
        let view = cluster.view().await;
        let floor_ms = cluster.shards().into_iter().map(|shard| Some(view.leader(shard)?.1.checkpoint?.covers_millis)).min().flatten();
        if let Some(floor_ms) = floor_ms
            && let Err(reason) = cluster.trim_archive(floor_ms).await
        {
            tell(&format!("  {NAME}: the archive is not trimmed this time: {reason}"));
        }
    }
}

/// The largest estimate of any node, as in a KVCluster's status.
async fn estimate_seconds(cluster: &ProcessCluster) -> Result<f64, String> {
    let view = cluster.view().await;
    let millis = cluster.indexes().filter_map(|node| view.report(node)?.archive.as_ref()?.restore_millis).max();
    millis.map(|millis| millis as f64 / 1e3).ok_or_else(|| "no node has one".to_owned())
}

/// Returns the estimate before the loss, and the seconds from empty nodes until all shards answer.
async fn lose_and_restore(cluster: &mut ProcessCluster, keys: u32) -> Result<(f64, f64), Failure> {
    let estimate = wait::until(LOOK, "the restore is estimated", async || estimate_seconds(cluster).await).await?;
    tell(&format!("  {NAME}: everything is lost now; the estimate is {estimate:.1} s"));
    cluster.lose_everything().await?;
    let start = Instant::now();
    let restoring = cluster.begin_restore(Target::Latest).await?;
    let planned = start.elapsed().as_secs_f64();
    while let Err(failure) = cluster.until_fetched().await {
        if !matches!(failure, Failure::Late { .. }) || start.elapsed() > RESTORE_DEADLINE {
            return Err(failure);
        }
    }
    let fetched = start.elapsed().as_secs_f64();
    cluster.finish_restore(&restoring).await?;
    connect(&endpoints(cluster)).await?.expect("DBSIZE", &keys.to_string()).await?;
    let seconds = start.elapsed().as_secs_f64();
    tell(&format!(
        "  {NAME}: {} MB of files and {} of log: planned after {planned:.1} s, replayed after {fetched:.1}, serving after {seconds:.1}",
        restoring.plan.file_bytes() / 1_000_000,
        restoring.plan.log_bytes() / 1_000_000,
    ));
    Ok((estimate, seconds))
}

//! Rows in slabs: a table that outgrows its volume, what cold mappings cost, and streams whose old entries have left.

mod beyond_disk;
mod mappings;
mod streams;

use crate::{
    Ground,
    generator::fill_in_order,
    servers::{endpoints, product_settings},
    tell,
};
use std::{ops::Range, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        folder::bytes_below,
        node_process::{ArchiveSettings, Settings},
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
        resp::Connection,
        s3_proxy::S3Proxy,
        wait,
    },
};
use strata_node_api::{ColdRequests, Frozen};

/// The names of the rows.
pub(crate) const BEYOND_DISK: &str = "slabs_beyond_disk";
pub(crate) const MAPPINGS: &str = "slabs_mappings";
pub(crate) const STREAMS: &str = "slabs_streams";

const PATH: &str = "bench/slabs";

/// The length of a mapping's value, in bytes. Its key has 16.
const VALUE_BYTES: usize = 24;

/// The cache of a node. Its quarter for single rows holds the summaries of 100 million rows.
const CACHE_BYTES: u64 = 3 << 30;

/// How long the bucket takes to answer.
const DELAY: Duration = Duration::from_millis(30);

/// How long rows may take to move, and disks to shrink.
const PATIENCE: Duration = Duration::from_secs(3_600);

/// The sizes of these rows.
#[derive(Clone, Debug, clap::Args)]
pub struct SlabSettings {
    /// slabs_beyond_disk: the number of keys.
    #[arg(long, default_value_t = 100_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    beyond_disk_keys: u32,
    /// slabs_beyond_disk: the size of the volume, in MiB.
    #[arg(long, default_value_t = 2_048, value_parser = clap::value_parser!(u64).range(128..=1 << 20))]
    beyond_disk_mib: u64,
    /// slabs_mappings: the number of keys.
    #[arg(long, default_value_t = 20_000_000, value_parser = clap::value_parser!(u32).range(1_000_000..))]
    mappings: u32,
    /// slabs_streams: the size of all entries, in MB.
    #[arg(long, default_value_t = 5_000, value_parser = clap::value_parser!(u64).range(100..=1 << 20))]
    streams_mb: u64,
}

/// The rows that are named.
pub(crate) async fn rows(ground: &mut Ground) -> Result<(), Failure> {
    if ground.wish.names(BEYOND_DISK) {
        beyond_disk::measure(ground).await?;
    }
    if ground.wish.names(MAPPINGS) {
        mappings::measure(ground).await?;
    }
    if ground.wish.names(STREAMS) {
        streams::measure(ground).await?;
    }
    Ok(())
}

/// A cluster with an archive, and its store behind a slow proxy.
struct Tiered {
    cluster: ProcessCluster,
    proxy: S3Proxy,
    store: ObjectStore,
}

impl Tiered {
    /// Starts the processes, which wait for [`Tiered::found`]. Log, reserve and the log's bound follow from the size of a volume.
    async fn start(ground: &mut Ground, options: Options, cold_after_seconds: Option<u64>, volume_bytes: u64) -> Result<Tiered, Failure> {
        let (port, proxy_port) = (ground.ports.take(), ground.ports.take());
        let store = ObjectStore::start(ground.folder(), port).await?;
        let proxy = S3Proxy::start(proxy_port, store.port(), None).await?;
        proxy.set_delay(DELAY);
        let (endpoint, credentials, local_log_bound_bytes) = (proxy.endpoint(), store.credentials(), volume_bytes / 4);
        let archive =
            Some(ArchiveSettings { endpoint, credentials, cold_after_seconds, local_log_bound_bytes, ..ArchiveSettings::below(PATH) });
        let (log_bytes, disk_reserve_bytes) = (product_settings().log_bytes.min(volume_bytes / 8), volume_bytes / 20);
        let settings = Settings {
            archive,
            log_bytes,
            disk_reserve_bytes,
            block_cache_bytes: CACHE_BYTES,
            write_buffer_bytes: CACHE_BYTES / 8,
            ..product_settings()
        };
        Ok(Tiered { cluster: ProcessCluster::start(79, Options { settings, ..options }).await?, proxy, store })
    }

    async fn found(&self) -> Result<(), Failure> {
        self.cluster.bootstrap_archived().await?;
        self.cluster.raise_level().await?;
        self.cluster.spread_leaders().await
    }

    async fn tier_rows(&self) -> Result<(), Failure> {
        self.cluster.change_catalog(|catalog| catalog.tiered_rows = [String::new()].into()).await
    }

    async fn connect(&self) -> Result<Connection, Failure> {
        Connection::open(self.cluster.ports(0).plain).await
    }

    /// Sets mappings through four connections. Returns the number of commands that were refused, and sent again.
    async fn fill(&self, keys: Range<u32>) -> Result<u64, Failure> {
        let (keys, nodes) = (keys.collect::<Vec<u32>>(), endpoints(&self.cluster));
        let parts = keys.chunks(keys.len().div_ceil(4)).zip(nodes.plain.iter().cycle());
        Ok(futures_util::future::try_join_all(parts.map(|(keys, node)| fill_in_order(node, keys, VALUE_BYTES))).await?.into_iter().sum())
    }

    /// A sum over the last census of each shard.
    async fn cold(&self, of: fn(Frozen) -> u64) -> u64 {
        let view = self.cluster.view().await;
        self.cluster.shards().into_iter().filter_map(|shard| view.leader(shard)?.1.frozen).map(of).sum()
    }

    async fn requests(&self, of: fn(ColdRequests) -> u64) -> u64 {
        let view = self.cluster.view().await;
        self.cluster.indexes().filter_map(|node| view.report(node)?.archive.as_ref()?.cold_requests).map(of).sum()
    }

    /// The size of the first node's tablets, in bytes.
    fn tablet_bytes(&self) -> u64 {
        bytes_below(&self.cluster.disk(0), "/tablets/")
    }

    fn bucket_bytes(&self, part: &str) -> u64 {
        bytes_below(&self.store.object(PATH), part)
    }

    /// Waits until so many rows are cold, and the tablets have not shrunk for a minute.
    async fn until_settled(&self, row: &str, rows_min: u64) -> Result<(), Failure> {
        let mut smallest = (u64::MAX, unix_millis());
        let settled = wait::until(PATIENCE, "rows have moved and tablets have settled", async || {
            wait::pause(Duration::from_secs(10)).await;
            let (rows, bytes) = (self.cold(|frozen| frozen.rows).await, self.tablet_bytes());
            tell(&format!("  {row}: {rows} rows are cold, a node's tablets take {} MiB", bytes >> 20));
            if rows < rows_min || bytes < smallest.0 / 100 * 99 {
                smallest = (bytes, unix_millis());
            }
            if unix_millis() >= smallest.1 + 60_000 { Ok(()) } else { Err(format!("{rows} are cold")) }
        });
        settled.await
    }

    /// Does what a retention of a minute would.
    async fn trim(&self) -> Result<(), Failure> {
        self.cluster.checkpoint_all().await?;
        wait::until(PATIENCE, "the archive is trimmed", async || self.cluster.trim_archive(unix_millis() - 60_000).await).await
    }
}

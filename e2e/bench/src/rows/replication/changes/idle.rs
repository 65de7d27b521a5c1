//! What consumers add to the log of a table whose shards are mostly idle.

use super::{
    check_complete,
    consumer::{END, consume},
};
use crate::{
    Wish,
    generator::{Load, Work, paced, routes::Routes},
    servers::endpoints,
    tell,
};
use futures_util::future::try_join_all;
use std::{fs, io, path::Path, time::Duration};
use strata_archive::limits::STREAM_HEARTBEAT_MS;
use strata_base::StreamRole::Primary;
use strata_e2e::{
    failure::Failure,
    harness::{object_store::ObjectStore, process::ProcessCluster, resp::Connection},
};

pub(crate) const IDLE: &str = "changes_idle";

const CONSUMERS: usize = 10;
const WRITES_PER_SECOND: f64 = 20.0;

/// Each idle shard logs one entry in this time, with or without consumers.
const LENGTH: Duration = Duration::from_millis(STREAM_HEARTBEAT_MS);

pub(super) async fn row(wish: &Wish, cluster: &ProcessCluster, store: &ObjectStore) -> Result<(), Failure> {
    cluster.set_role(Some(Primary)).await?;
    let (without, with) = (growth(wish, cluster, store, 0).await?, growth(wish, cluster, store, CONSUMERS).await?);
    for ((what, without), with) in ["entries", "volume_bytes", "bucket_bytes"].into_iter().zip(without).zip(with) {
        tell(&format!(
            "bench {IDLE} {what} ratio={:.2} ({with:.0} with {CONSUMERS} consumers and {without:.0} without, in {LENGTH:?})",
            with / without
        ));
    }
    Ok(())
}

async fn growth(wish: &Wish, cluster: &ProcessCluster, store: &ObjectStore, consumers: usize) -> Result<[f64; 3], Failure> {
    let (mut client, routes) = (Connection::open(cluster.ports(0).plain).await?, Routes::ask(endpoints(cluster), wish.write_keys).await?);
    let after = super::position(&mut client).await?;
    let reading = try_join_all(cluster.indexes().cycle().take(consumers).map(|node| consume(cluster.ports(node).plain, after.clone())));
    let writing = async {
        let (load, before) =
            (Load { work: Work::Set, connections: 3, depth: 1, value_bytes: wish.value_bytes }, sizes(cluster, store).await?);
        let writes = paced::set(load, &routes, WRITES_PER_SECOND, LENGTH).await?;
        let after = sizes(cluster, store).await?;
        super::position(&mut client).await?;
        client.expect(&format!("SET {END} 1"), "OK").await.map(|()| (writes, [0, 1, 2].map(|nth| after[nth] as f64 - before[nth] as f64)))
    };
    let (consumed, (writes, growth)) = tokio::try_join!(reading, writing)?;
    consumed.iter().try_for_each(|consumed| check_complete(consumed, writes)).map(|()| growth)
}

/// The entries of all shards, the size of the log on all volumes, and that of the archive.
async fn sizes(cluster: &ProcessCluster, store: &ObjectStore) -> Result<[u64; 3], Failure> {
    cluster.until_archived().await?;
    let view = cluster.view().await;
    let entries = cluster.shards().into_iter().filter_map(|shard| view.replicas(shard).map(|(_, replica)| replica.applied).max()).sum();
    let volumes: io::Result<u64> = cluster.indexes().map(|node| used_bytes(&cluster.disk(node).join("log"))).sum();
    Ok([entries, volumes.map_err(Failure::of("read a log"))?, store.sizes(&cluster.archive().path)?.values().sum()])
}

/// Nodes report the log's size in whole files. Those are allocated ahead, and end with zeros.
fn used_bytes(log: &Path) -> io::Result<u64> {
    let used = |bytes: Vec<u8>| bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1);
    fs::read_dir(log)?.map(|file| fs::read(file?.path()).map(used)).sum()
}

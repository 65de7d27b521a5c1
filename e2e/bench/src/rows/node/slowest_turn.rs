//! The slowest turn of any shard loop while a node does long work, as its metric tells. That is elapsed time, so it includes the time for which
//! the thread had no core. Nodes restart before each kind of work, which clears the metric.

use crate::{
    Ground,
    generator::{bulk, steady::SteadyLoad},
    measure::meter,
    rows::replication::moves::until_copied,
    servers::{endpoints, product_settings},
    tell,
};
use std::time::Duration;
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        node_process::{ArchiveSettings, Settings},
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
        socket, wait,
    },
};

/// The row's name.
pub(crate) const NAME: &str = "slowest_turn";

/// The size of the data, in MiB. No work on it outlasts the minute that the metric remembers.
const DATA_MIB: u64 = 512;

const DEADLINE: Duration = Duration::from_secs(60);

/// The row.
pub(crate) async fn measure(ground: &mut Ground) -> Result<(), Failure> {
    let port = ground.ports.take();
    let store = ObjectStore::start(ground.folder(), port).await?;
    let archive = ArchiveSettings { endpoint: store.endpoint(), credentials: store.credentials(), ..ArchiveSettings::below("bench/turns") };
    let settings = Settings { archive: Some(archive), loops: vec![2], ..product_settings() };
    let mut cluster = ProcessCluster::start(77, Options { nodes: 2, settings, ..Options::one_node(4) }).await?;
    cluster.bootstrap_archived().await?;
    bulk::fill(&endpoints(&cluster), &(0..bulk::values_in(DATA_MIB) as u32).collect::<Vec<_>>()).await?;

    during("nothing", &mut cluster, async |_| {
        wait::pause(ground.wish.length).await;
        Ok(())
    })
    .await?;
    during("checkpoint", &mut cluster, async |cluster| cluster.checkpoint_all().await.map(drop)).await?;
    during("sweep", &mut cluster, sweep).await?;
    cluster.until_archived().await?;
    cluster.lose_everything().await?;
    cluster.restore(Target::Latest).await?;
    tell_slowest("restore", &cluster).await?;
    during("snapshot", &mut cluster, async |cluster| {
        let shard = cluster.shards()[0];
        until_copied(cluster, shard, cluster.add_learner(shard, 1).await?.peer).await.map(drop)
    })
    .await
}

/// Restarts the nodes, and does some work while clients write and read every shard.
async fn during(
    name: &str,
    cluster: &mut ProcessCluster,
    work: impl AsyncFnOnce(&ProcessCluster) -> Result<(), Failure>,
) -> Result<(), Failure> {
    cluster.until_archived().await?;
    meter::until_quiet(&cluster.processes()).await?;
    for node in cluster.indexes() {
        cluster.shut_down(node).await?;
    }
    cluster.restart_all().await?;
    cluster.until_archived().await?;
    let _load = SteadyLoad::start(&endpoints(cluster), &cluster.slots(), 1).await?;
    work(cluster).await?;
    tell_slowest(name, cluster).await
}

async fn sweep(cluster: &ProcessCluster) -> Result<(), Failure> {
    let floor_ms = unix_millis();
    wait::until(DEADLINE, "a sweep has removed objects", async || {
        cluster.trim_archive(floor_ms).await?;
        let view = cluster.view().await;
        let removed: u64 = cluster.indexes().filter_map(|node| Some(view.report(node)?.archive.as_ref()?.removed)).sum();
        if removed > 0 { Ok(()) } else { Err("none yet".to_owned()) }
    })
    .await
}

async fn tell_slowest(name: &str, cluster: &ProcessCluster) -> Result<(), Failure> {
    let mut slowest_ms = Vec::new();
    for node in cluster.indexes() {
        let answer = socket::ask(cluster.ports(node).status, b"GET /metrics HTTP/1.0\r\n\r\n").await?;
        let text = String::from_utf8_lossy(&answer);
        let micros = text.lines().find_map(|line| line.strip_prefix("strata_slowest_turn_microseconds ")?.parse::<f64>().ok());
        slowest_ms.push(micros.ok_or_else(|| Failure::broken("the metrics lack the slowest turn"))? / 1e3);
    }
    tell(&format!("bench {NAME} during={name} ms={slowest_ms:.1?} (of each node; {DATA_MIB} MiB in 4 shards)"));
    Ok(())
}

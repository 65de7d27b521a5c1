//! The servers that are measured: how each is installed and started.

pub mod conda;
pub mod etcd;

use crate::{
    Ground, Wish,
    generator::{self, Load, routes::Routes},
    measure::sample::{Meters, Sample},
};
use std::{cell::RefCell, sync::Arc, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings},
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
        redis_server::{Keeping, RedisServer},
        resp::Connection,
    },
    workload::client::Endpoints,
};
use strata_node::config;

/// A side that speaks RESP.
pub(crate) struct Side {
    pub(crate) endpoints: Arc<Endpoints>,
    pub(crate) processes: Vec<u32>,
}

impl Side {
    pub(crate) fn ours(cluster: &ProcessCluster) -> Side {
        Side { endpoints: endpoints(cluster), processes: cluster.processes() }
    }

    pub(crate) fn redis(server: &RedisServer) -> Side {
        Side { endpoints: Arc::new(server.endpoints()), processes: vec![server.process()] }
    }

    pub(crate) async fn measure(&self, ground: &Ground, load: Load, keys: u32) -> Result<Sample, Failure> {
        self.measure_by(ground, load, Routes::ask(self.endpoints.clone(), keys).await?).await
    }

    pub(crate) async fn measure_by(&self, ground: &Ground, load: Load, routes: Routes) -> Result<Sample, Failure> {
        let meters = RefCell::new(Meters::on(self.processes.clone()));
        let (begins, ends) = (|| meters.borrow_mut().begin(), || meters.borrow_mut().end());
        let tally = generator::run(load, routes, ground.times(), begins, ends).await?;
        Ok(meters.into_inner().sample(tally))
    }

    /// Measures by [`generator::run_drained`] and counts no fsyncs, so that a fraction of a second is enough.
    pub(crate) async fn measure_drained(&self, times: (Duration, Duration), load: Load, routes: Routes) -> Result<Sample, Failure> {
        let meters = RefCell::new(Meters::on(self.processes.clone()));
        let (begins, ends) = (|| meters.borrow_mut().begin_without_syncs(), || meters.borrow_mut().end());
        let tally = generator::run_drained(load, routes, times, begins, ends).await?;
        Ok(meters.into_inner().sample(tally))
    }
}

/// Connects to the plain port of the first node, for single commands.
pub(crate) async fn connect(endpoints: &Endpoints) -> Result<Connection, Failure> {
    let address = &endpoints.plain[0];
    Connection::connect(address, Some(generator::REPLY_DEADLINE)).await.map_err(Failure::of(format!("connect to {address}")))
}

pub(crate) async fn redis(ground: &mut Ground, keeping: Keeping) -> Result<RedisServer, Failure> {
    if !RedisServer::is_installed() {
        return Err(Failure::Lacking("there is no redis-server: install the package of that name".to_owned()));
    }
    let ports = [ground.ports.take(), ground.ports.take()];
    let folder = ground.folder().join(format!("redis-{}", ports[0]));
    std::fs::create_dir_all(&folder).map_err(Failure::of(format!("create {}", folder.display())))?;
    RedisServer::start_keeping(&folder, ports, keeping).await
}

/// The limits that a node of the product has by default; those of tests are small.
pub(crate) fn product_settings() -> Settings {
    Settings {
        log_bytes: 512 << 20,
        connections: 10_000,
        block_cache_bytes: 128 << 20,
        write_buffer_bytes: 64 << 20,
        loops: Vec::new(),
        ..Settings::default()
    }
}

/// The same with the product's defaults for an archive. Scenarios upload five times as often, and take no checkpoints.
pub(crate) fn archived_product_settings(store: &ObjectStore, path: &str) -> Settings {
    let defaults = config::Archive::default();
    let archive = ArchiveSettings {
        endpoint: store.endpoint(),
        credentials: store.credentials(),
        flush_interval_millis: defaults.flush_interval_millis,
        local_log_bound_bytes: defaults.local_log_bound_bytes,
        checkpoint_seconds: config::Checkpoint::default().interval_seconds,
        ..ArchiveSettings::below(path)
    };
    Settings { archive: Some(archive), ..product_settings() }
}

/// A cluster as the product's are.
pub(crate) async fn found_product(wish: &Wish, options: Options) -> Result<ProcessCluster, Failure> {
    found(wish, Options { settings: product_settings(), ..options }).await
}

/// A cluster that is led by all its nodes alike.
pub(crate) async fn found(wish: &Wish, options: Options) -> Result<ProcessCluster, Failure> {
    let cluster = ProcessCluster::start(u64::from(wish.shards), options).await?;
    cluster.bootstrap().await?;
    cluster.spread_leaders().await?;
    Ok(cluster)
}

pub(crate) fn endpoints(cluster: &ProcessCluster) -> Arc<Endpoints> {
    let address = |port: u16| format!("127.0.0.1:{port}");
    let ports: Vec<_> = cluster.indexes().map(|node| cluster.ports(node)).collect();
    Arc::new(Endpoints {
        plain: ports.iter().map(|ports| address(ports.plain)).collect(),
        cluster: ports.iter().map(|ports| address(ports.cluster)).collect(),
    })
}

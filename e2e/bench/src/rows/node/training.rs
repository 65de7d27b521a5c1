//! The workload for profile-guided optimisation, which `e2e/pgo/build` runs on an instrumented node. It measures nothing.
//!
//! The compiler optimises for size whatever never runs here. So this covers a node's usual work, and not only that of a benchmark: replication,
//! forwarding, every command family, rows beyond the caches, expiry, compactions, the archive and a restore.

use crate::{
    Ground,
    generator::{ELEMENTS, Filling, Load, Work, checked::Access, fill_elements, routes::Routes, sliding::Traffic},
    rows::commands::families::{Dialect, FAMILIES, load_library},
    servers::{Side, archived_product_settings, connect},
    tell,
};
use std::{
    cell::RefCell,
    time::{Duration, SystemTime},
};
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::Settings,
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
    },
};

/// The row's name.
pub(crate) const NAME: &str = "training";

/// Number of keys of each family.
const KEYS: u32 = 200;

/// Number of small rows. They take several times the block cache and the memtables.
const ROWS: u64 = 600_000;

/// The size of the block cache, and of the memtables, in bytes.
const CACHE_BYTES: u64 = 8 << 20;

/// How long each load of commands runs.
const LOAD_TIME: Duration = Duration::from_millis(250);

/// More loads in the form of the [`FAMILIES`]. Some name fixed keys, so they need the plain port.
const OTHERS: [[&str; 4]; 4] = [
    ["leaderboard", "ZADD board N K", "ZREVRANGE board 0 9; ZRANK board K", "ZADD board R K"],
    ["queue", "RPUSH K V", "LLEN K; SCAN 0", "RPUSH K V; LPOP K"],
    ["record", "HSET K N N", "HGETALL K", "HINCRBY K N 1; DEL session; HSET session N V"],
    ["many_keys", "SET K V", "EXISTS K", "SET K V; MGET K K; MSET K V K V"],
];

/// The row.
pub(crate) async fn run(ground: &mut Ground) -> Result<(), Failure> {
    let port = ground.ports.take();
    let store = ObjectStore::start(ground.folder(), port).await?;
    let settings =
        Settings { block_cache_bytes: CACHE_BYTES, write_buffer_bytes: CACHE_BYTES, ..archived_product_settings(&store, "bench/training") };
    let mut cluster = ProcessCluster::start(86, Options { settings, ..Options::three_nodes(2) }).await?;
    cluster.bootstrap_archived().await?;
    cluster.spread_leaders().await?;
    let side = Side::ours(&cluster);
    load_library(&side, Dialect::Redis).await?;
    let both_ports = [Routes::plain(side.endpoints.clone(), KEYS), Routes::ask(side.endpoints.clone(), KEYS).await?];
    for family in FAMILIES {
        run_family(&side, family, &both_ports).await?;
    }
    for family in OTHERS {
        run_family(&side, family, &both_ports[..1]).await?;
    }
    run_beyond_caches(&cluster).await?;
    cluster.checkpoint_all().await?;
    run_rows(&cluster, Access::Overwrite(ROWS), 32, Duration::from_secs(5)).await?;
    cluster.until_archived().await?;
    shut_down(&mut cluster).await?;
    cluster.lose_everything().await?;
    cluster.restore(Target::Latest).await?;
    shut_down(&mut cluster).await?;
    tell(&format!("bench {NAME} done"));
    Ok(())
}

/// Reads and writes of one family by each of the routes, singly and in pipelines. The first routes fill it, and it leaves no key.
async fn run_family(side: &Side, [name, command, read, write]: [&'static str; 4], routes: &[Routes]) -> Result<(), Failure> {
    const VALUE_BYTES: usize = 100;
    tell(&format!("  {NAME}: {name}"));
    fill_elements(&routes[0], Filling { command, elements: ELEMENTS, value_bytes: VALUE_BYTES, in_transactions: false }).await?;
    for routes in routes {
        for (commands, depth) in [(read, 1), (read, 16), (write, 1), (write, 16)] {
            let load = Load { work: Work::Commands(commands), connections: 24, depth, value_bytes: VALUE_BYTES };
            let sample = side.measure_drained((Duration::ZERO, LOAD_TIME), load, routes.clone()).await?;
            Failure::unless(!sample.is_spoiled(), || format!("the nodes refuse {commands}: {sample}"))?;
        }
    }
    connect(&side.endpoints).await?.expect("FLUSHALL", "OK").await
}

/// Rows that stay, rows that expire at once, and values in blob files.
async fn run_beyond_caches(cluster: &ProcessCluster) -> Result<(), Failure> {
    const LOAD_DEADLINE: Duration = Duration::from_secs(600);
    tell(&format!("  {NAME}: rows beyond the caches"));
    run_rows(cluster, Access::Insert { rows: 0..ROWS, expiry: None }, 1, LOAD_DEADLINE).await?;
    let now_ms = SystemTime::UNIX_EPOCH.elapsed().unwrap_or_default().as_millis() as u64;
    let expiring = Access::Insert { rows: ROWS..ROWS + ROWS / 10, expiry: Some(now_ms + 5_000..now_ms + 10_000) };
    run_rows(cluster, expiring, 1, LOAD_DEADLINE).await?;
    run_rows(cluster, Access::Get(ROWS), 32, Duration::from_secs(5)).await?;
    let side = Side::ours(cluster);
    for value_bytes in [500, 4_000] {
        let load = Load { work: Work::Skewed { read_percent: 50 }, connections: 64, depth: 1, value_bytes };
        // Reads of keys that are not written yet count as errors.
        side.measure_drained((Duration::ZERO, Duration::from_secs(4)), load, Routes::plain(side.endpoints.clone(), 20_000)).await?;
    }
    Ok(())
}

async fn run_rows(cluster: &ProcessCluster, work: Access, connections: u16, duration: Duration) -> Result<(), Failure> {
    let (port, tally) = (cluster.ports(0).plain, RefCell::default());
    Traffic { port, work, connections, depth: if connections == 1 { 1_024 } else { 8 }, duration }.run(&tally).await;
    let tally = tally.into_inner();
    Failure::unless(tally.operations > tally.errors.total(), || format!("the nodes refuse most rows: {}", tally.errors))
}

/// A node that is killed writes no profile.
async fn shut_down(cluster: &mut ProcessCluster) -> Result<(), Failure> {
    for node in cluster.indexes() {
        cluster.shut_down(node).await?;
    }
    Ok(())
}

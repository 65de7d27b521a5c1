//! Servers with ten times as much data as memory.
//!
//! Each process has a memory control group of its own, which includes its page cache, and the settings of `strata-bench size`. A single server
//! is filled with more memory, and then started again under the limit with none of its files cached. Three replicas are filled under the limit.

use super::{
    CONNECTIONS,
    servers::{Kind, Server, single},
};
use crate::{
    Ground,
    generator::{
        Load, Work,
        bulk::lacking_disk,
        fill_in_order,
        routes::{KEY_BYTES, key_name},
    },
    servers::{Side, conda::KVROCKS},
    size::{
        cluster::LimitedCluster,
        disk,
        server::{self as limited, Program},
    },
    tell,
};
use std::time::{Duration, Instant};
use strata_e2e::{failure::Failure, harness::process::Options, workload::slot::slot_of};

/// The size of keys and values, as a multiple of the memory limit.
const DATA_TIMES_MEMORY: u64 = 10;

/// The length of a value, in bytes, as in YCSB.
const VALUE_BYTES: usize = 1_000;

/// Minimum memory limit during the fill, in MiB. Small memtables would make it take longer.
const FILL_MEMORY_MIB: u64 = 1_024;

/// The number of keys.
pub(super) fn keys(ground: &Ground) -> u32 {
    ((data_mib(ground) << 20) / (KEY_BYTES + VALUE_BYTES) as u64) as u32
}

fn data_mib(ground: &Ground) -> u64 {
    ground.wish.rivals.skewed_memory_mib * DATA_TIMES_MEMORY
}

/// The sizes, for the line of a row.
pub(super) fn sizes(ground: &Ground) -> String {
    let memory_mib = ground.wish.rivals.skewed_memory_mib;
    format!("{} keys, {} MiB of data, {memory_mib} MiB of memory, {CONNECTIONS} connections", keys(ground), data_mib(ground))
}

/// Single GETs and SETs of these keys, by Zipf's law.
pub(super) fn load(read_percent: u8) -> Load {
    Load { work: Work::Skewed { read_percent }, connections: CONNECTIONS, depth: 1, value_bytes: VALUE_BYTES }
}

/// Fails unless the disk has room for so many copies of the data. Logs and compactions may take as much again.
pub(super) fn require_room(ground: &Ground, copies: usize) -> Result<(), Failure> {
    lacking_disk(ground.folder(), 2 * data_mib(ground) * copies as u64)?.map_or(Ok(()), |lacking| Err(Failure::Lacking(lacking)))
}

/// Lets a server fill its caches.
pub(super) async fn warm_up(ground: &Ground, row: &str, server: &Server, load: Load) -> Result<(), Failure> {
    let times = (Duration::ZERO, ground.wish.rivals.skewed_warm_seconds);
    let warm_up = server.side.measure_drained(times, load, server.routes(keys(ground)).await?).await?;
    tell(&format!("  {row} {} warm-up: {warm_up}", server.kind));
    Ok(())
}

/// Refuses a server that cannot be limited, before anything is filled.
pub(super) fn check_kinds(row: &str, kinds: &[Kind]) -> Result<(), Failure> {
    let other = kinds.iter().find(|kind| !matches!(kind, Kind::Standalone | Kind::Baseline | Kind::PlainPort | Kind::Kvrocks));
    other.map_or(Ok(()), |kind| {
        Err(Failure::Lacking(format!("{row} measures only standalone, baseline, plain-port and kvrocks: leave {kind} out of --servers")))
    })
}

/// Starts a server, fills it, and waits for its compactions.
pub(super) async fn start_filled(ground: &Ground, row: &str, kind: Kind) -> Result<Server, Failure> {
    let (memory_mib, label, start) = (ground.wish.rivals.skewed_memory_mib, format!("{row} {kind}"), Instant::now());
    // Each server gets the keys in the order in which it stores them, so that none has much to compact.
    let mut keys: Vec<u32> = (0..keys(ground)).collect();
    if kind != Kind::Kvrocks {
        keys.sort_by_cached_key(|key| slot_of(&key_name(*key)));
    }
    let fill = async |port: u16| {
        fill_in_order(&format!("127.0.0.1:{port}"), &keys, VALUE_BYTES).await?;
        tell(&format!("  {label}: filled after {} s", start.elapsed().as_secs()));
        Ok::<(), Failure>(())
    };
    let folder = tempfile::tempdir_in(ground.folder()).map_err(Failure::of("make a folder"))?;
    let program = match kind {
        Kind::PlainPort => {
            let nodes = LimitedCluster::start(Options::three_nodes(ground.wish.shards), memory_mib, None).await?;
            fill(nodes.cluster.ports(0).plain).await?;
            disk::settle(&label, &nodes.cluster.processes(), &nodes.cluster.disk(0), disk::SETTLE_DEADLINE).await;
            return Ok(Server::new(kind, Side::ours(&nodes.cluster), Box::new(nodes), folder));
        }
        Kind::Kvrocks => Program::new(limited::Kind::Kvrocks, KVROCKS.program("leave it out of --servers").await?, Vec::new())?,
        _ => Program::new(limited::Kind::Strata, ground.wish.rivals.node_program(kind)?, Vec::new())?,
    };
    let server = limited::Server::start(&program, folder.path(), memory_mib.max(FILL_MEMORY_MIB)).await?;
    fill(server.port).await?;
    server.settle(&label).await;
    server.stop().await;
    let server = limited::Server::start(&program, folder.path(), memory_mib).await?;
    Ok(Server::new(kind, single(server.port, server.id()), Box::new(server), folder))
}

//! `make bench-size`: one node with far more rows than fit its memory, beside Kvrocks under the same memory limit.
//!
//! ```text
//!  rows ──► generator (sliding, on loopback) ──► server, in a memory control group ──► folder, kept for later runs
//!    └────► figures ──► results.json beside the data ──► one line per row: figures, target, met or missed
//! ```
//!
//! The rules it keeps:
//! - One server runs at a time. Its limit includes the page cache, and it starts with none of its files cached.
//! - Keys and values follow from the row number, so a later run can check every value that it reads.
//! - A missed target is a result, not a failure. The program fails only if a row could not be measured.
//!
//! Not done, and why: Kvrocks is not measured in `cluster` and `expiry`. It has no Raft, and only its compactions remove expired keys.

use crate::{measure::sample, servers::conda, tell};
use clap::{Args, ValueEnum, value_parser};
use server::{Kind, Program};
use std::{path::PathBuf, time::Duration};
use strata_e2e::failure::Failure;
use tokio::signal::unix::{SignalKind, signal};

pub(crate) mod cluster;
mod collections;
pub(crate) mod disk;
mod expiry;
mod figures;
mod kvrocks;
mod loaded;
pub(crate) mod server;
mod summary;

/// A row of the benchmark.
#[derive(Clone, Copy, Debug, PartialEq, Eq, ValueEnum)]
enum Row {
    /// Pipelined SETs of new keys in scattered order, on one connection
    Load,
    /// Bytes per row on disk after the load
    Disk,
    /// Random GETs of the loaded rows, with little memory
    Gets,
    /// Random overwrites of the loaded rows, with little memory
    Overwrites,
    /// Time until the loaded server serves again after `kill -9` amid writes
    Restart,
    /// The load through the plain port of three nodes, configured like crds/examples/cluster.yaml
    Cluster,
    /// Half of all keys expire within a minute
    Expiry,
    /// A large hash, set, sorted set and list beside small ones
    Collections,
}

/// The arguments of `strata-bench size`.
#[derive(Clone, Debug, Args)]
#[command(after_help = "STRATA_NODE_BIN names the program of Strata. Creating memory control groups usually needs root.")]
pub struct Arguments {
    /// Rows to measure [default: all]
    #[arg(value_name = "ROW")]
    selected: Vec<Row>,
    /// Measure only this server; the other's figures come from an earlier run in --folder
    #[arg(long)]
    server: Option<Kind>,
    /// Folder that keeps the loaded data and the figures [default: bench-size in Strata's cache]
    #[arg(long, value_name = "DIR")]
    folder: Option<PathBuf>,
    /// Delete the data that an earlier run loaded, and load again
    #[arg(long)]
    reload: bool,
    /// Rows to load
    #[arg(long, default_value_t = 100_000_000, value_parser = value_parser!(u64).range(1..1 << 40))]
    rows: u64,
    /// Memory limit in `load`, `restart`, `expiry` and `collections`, in MiB
    #[arg(long, default_value_t = 2_048, value_parser = value_parser!(u64).range(64..1 << 24))]
    memory_mib: u64,
    /// Memory limit in `gets` and `overwrites`, in MiB
    #[arg(long, default_value_t = 512, value_parser = value_parser!(u64).range(64..1 << 24))]
    small_memory_mib: u64,
    /// SETs in flight on the connection that loads
    #[arg(long, default_value_t = 1_024, value_parser = value_parser!(u16).range(1..=4_096))]
    load_depth: u16,
    /// Connections in `gets` and `overwrites`
    #[arg(long, default_value_t = 32, value_parser = value_parser!(u16).range(1..=512))]
    connections: u16,
    /// Requests in flight on each of them
    #[arg(long, default_value_t = 8, value_parser = value_parser!(u16).range(1..=4_096))]
    depth: u16,
    /// Duration of `gets` and of `overwrites`, and of all writes in `restart`, in seconds
    #[arg(long, default_value_t = 120, value_parser = value_parser!(u64).range(1..=86_400))]
    seconds: u64,
    /// Warm-up before `gets` and `overwrites`, in seconds
    #[arg(long, default_value_t = 30, value_parser = value_parser!(u64).range(..=86_400))]
    warm_seconds: u64,
    /// Time after which a load stops, in minutes; later rows use what it has loaded
    #[arg(long, default_value_t = 120, value_parser = value_parser!(u64).range(1..=100_000))]
    max_minutes: u64,
    /// Interval of progress lines and of the rates that `load` compares, in seconds
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(1..=3_600))]
    interval_seconds: u64,
    /// Rows to load in `cluster`
    #[arg(long, default_value_t = 50_000_000, value_parser = value_parser!(u64).range(1..1 << 40))]
    cluster_rows: u64,
    /// Memory limit of each node in `cluster`, in MiB [default: that of the example]
    #[arg(long, value_parser = value_parser!(u64).range(64..1 << 24))]
    cluster_memory_mib: Option<u64>,
    /// Run `cluster` without the example's archive, and so without an S3 server
    #[arg(long)]
    no_archive: bool,
    /// Keys in `expiry`, of which half expire
    #[arg(long, default_value_t = 20_000_000, value_parser = value_parser!(u64).range(2..1 << 40))]
    expiry_keys: u64,
    /// Time within which they expire, in seconds
    #[arg(long, default_value_t = 60, value_parser = value_parser!(u64).range(1..=3_600))]
    expiry_seconds: u64,
    /// Pause between their load and the first expiry, in seconds; below 120 the longest turn may be one of the load
    #[arg(long, default_value_t = 180, value_parser = value_parser!(u64).range(..=86_400))]
    expiry_pause_seconds: u64,
    /// Time to wait for their space, in seconds
    #[arg(long, default_value_t = 1_200, value_parser = value_parser!(u64).range(..=86_400))]
    reclaim_seconds: u64,
    /// Elements of each large collection
    #[arg(long, default_value_t = 10_000_000, value_parser = value_parser!(u64).range(1..1 << 32))]
    elements: u64,
    /// Elements of each small collection
    #[arg(long, default_value_t = 100_000, value_parser = value_parser!(u64).range(1..1 << 32))]
    small_elements: u64,
    /// Only this type in `collections`; may be repeated
    #[arg(long = "type", value_name = "TYPE", value_parser = collections::TYPES.map(|collection| collection.name))]
    types: Vec<String>,
    /// The program of Kvrocks [default: from PATH, or installed into Strata's cache by micromamba]
    #[arg(long, value_name = "FILE")]
    kvrocks: Option<PathBuf>,
    /// A setting of Kvrocks, such as rocksdb.compression=zstd; may be repeated
    #[arg(long = "kvrocks-setting", value_name = "KEY=VALUE", value_parser = kvrocks::parse_setting)]
    kvrocks_settings: Vec<(String, String)>,
}

impl Arguments {
    fn has(&self, row: Row) -> bool {
        self.selected.is_empty() || self.selected.contains(&row)
    }

    fn folder(&self) -> PathBuf {
        self.folder.clone().unwrap_or_else(|| conda::cache().join("bench-size"))
    }

    fn interval(&self) -> Duration {
        Duration::from_secs(self.interval_seconds)
    }

    fn load_deadline(&self) -> Duration {
        Duration::from_secs(self.max_minutes * 60)
    }
}

/// Measures the selected rows and prints a line for each. SIGINT and SIGTERM end the servers and remove their control groups.
pub async fn run(arguments: &Arguments) -> Result<(), Failure> {
    let mut interrupt = signal(SignalKind::interrupt()).map_err(Failure::of("listen for SIGINT"))?;
    let mut terminate = signal(SignalKind::terminate()).map_err(Failure::of("listen for SIGTERM"))?;
    tokio::select! {
        outcome = measure_all(arguments) => outcome,
        _ = interrupt.recv() => Err(Failure::broken("interrupted")),
        _ = terminate.recv() => Err(Failure::broken("terminated")),
    }
}

async fn measure_all(arguments: &Arguments) -> Result<(), Failure> {
    let rows: Vec<Row> = Row::value_variants().iter().copied().filter(|row| arguments.has(*row)).collect();
    let is_strata_only = rows.iter().all(|row| matches!(row, Row::Cluster | Row::Expiry));
    if is_strata_only && arguments.server == Some(Kind::Kvrocks) {
        return Err(Failure::Lacking("`cluster` and `expiry` measure only Strata: leave out --server".to_owned()));
    }
    let folder = arguments.folder();
    std::fs::create_dir_all(&folder).map_err(Failure::of(format!("create {}", folder.display())))?;
    // Another run may probe the same disk at the same time.
    sample::tell_machine(tempfile::tempdir_in(&folder).map_err(Failure::of("make a folder"))?.path())?;
    let mut programs = Vec::new();
    if arguments.server != Some(Kind::Kvrocks) {
        programs.push(Program::strata()?);
    }
    if arguments.server != Some(Kind::Strata) && !is_strata_only {
        programs.push(kvrocks::find(arguments).await?);
    }
    if arguments.reload {
        programs.iter().try_for_each(|program| loaded::remove(arguments, program.kind))?;
    }
    let mut failed = Vec::new();
    for row in rows {
        if let Err(failure) = measure(arguments, row, &programs).await {
            let name = format!("{row:?}").to_lowercase();
            tell(&format!("size {name} failed: {failure}"));
            failed.push(name);
        }
    }
    Failure::unless(failed.is_empty(), || format!("these rows could not be measured: {}", failed.join(", ")))
}

async fn measure(arguments: &Arguments, row: Row, programs: &[Program]) -> Result<(), Failure> {
    match row {
        Row::Load | Row::Disk | Row::Gets | Row::Overwrites | Row::Restart => loaded::measure(arguments, row, programs).await,
        Row::Collections => collections::measure(arguments, programs).await,
        Row::Cluster | Row::Expiry if arguments.server == Some(Kind::Kvrocks) => Ok(()),
        Row::Cluster => cluster::measure(arguments).await,
        Row::Expiry => expiry::measure(arguments).await,
    }
}

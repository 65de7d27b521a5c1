//! The benchmarks: Strata beside its peers, in turn, in one run, on one disk. A *row* is one named measurement.
//!
//! ```text
//!  rows, size ──► servers     start Strata, redis-server and etcd; install Kvrocks and Valkey
//!      ├────────► generator   load them, through the RESP client `strata_e2e::harness::resp`
//!      └────────► measure     read CPU time, fsyncs, memory and latencies; print medians and ratios
//! ```
//!
//! | folder | rows |
//! | --- | --- |
//! | `rows/commands` | GET, SET and the other command families; scans, large collections, wear |
//! | `rows/node` | shard loops, the write path, disk reads, blob files, tracing, memory under a crowd of clients |
//! | `rows/replication` | follower reads, leader and snapshot transfers, splits, the change stream |
//! | `rows/archive` | restores, bulk loads, cold values |
//! | `rows/lab` | those that need Kubernetes |
//! | [`size`] | `make bench-size`: far more data than memory, with flags and servers of its own |
//!
//! For example, `make bench BENCH=get_3x_vs_redis` starts three nodes and a redis-server, fills both, sends GETs to each three times, and
//! prints the ratio of the medians. A new row is a function in one of the folders, a call in `rows.rs`, and a line in `rows/targets.rs`.
//!
//! The rules it keeps:
//! - Where a row has two sides, both are measured in turn and compared. The machine may be busy with other work; then both sides are.
//! - Servers sync their writes unless a row says otherwise. The kernel's tracepoints count the calls. A disk in memory is refused.
//! - A peer is loaded as well as we are: by the same generator, or for etcd over gRPC on its leader. No row parses RESP by itself.
//! - Per core means operations for each second of CPU time of all the side's server processes together.
//! - No row fails for being slow. `--help` lists the targets, and `docs/src/internals/performance.md` has the figures.
//! - Figures count only from an optimised build, which `optimised.toml` configures. Any other build prints a warning.
//!
//! Not done, and why: no second machine. The client's CPU time is printed, so that a reader sees when it was the client that was measured.

use std::{
    io::Write,
    path::{Path, PathBuf},
    time::Duration,
};
use strata_e2e::harness::ports::Ports;
use tempfile::TempDir;

mod generator;
mod measure;
mod rows;
mod servers;
pub mod size;

pub use rows::{
    archive::{slabs::SlabSettings, worst_day::WorstDaySettings},
    commands::{rivals::RivalsSettings, wear::WearSettings},
    lab::measure as measure_on_lab,
    node::{cold::read_tablets, crowd::CrowdSettings},
    run,
    targets::help,
};

/// How a run is wished.
#[derive(Clone, Debug)]
pub struct Wish {
    /// Only these rows; all where none is named.
    pub rows: Vec<String>,
    /// How long each side is measured each time.
    pub length: Duration,
    /// How long it runs warm before.
    pub warm: Duration,
    /// How often both sides are measured.
    pub rounds: usize,
    /// Shards of the one table.
    pub shards: u16,
    /// The numbers of shard loops that are compared.
    pub loops: Vec<u16>,
    /// The length of a value, in bytes.
    pub value_bytes: usize,
    /// Keys that reads choose from: they fit all caches.
    pub read_keys: u32,
    /// Keys that writes choose from.
    pub write_keys: u32,
    /// What the restored cluster holds, counted once, in MiB.
    pub restore_mib: u64,
    /// The sizes of the archives that are restored attach-first, in MiB.
    pub attach_mib: Vec<u64>,
    /// Only these command families; all where none is named.
    pub families: Vec<String>,
    /// Elements of each large collection.
    pub elements: u32,
    /// Jobs that go through the queue.
    pub jobs: usize,
    /// What the cluster holds whose values become cold, counted once, in MiB.
    pub tiering_mib: u64,
    /// How long the store is unreachable.
    pub outage: Duration,
    /// Rows that are loaded in bulk.
    pub load_rows: u32,
    /// Rows of the table that is exported, or built in tasks.
    pub ingest_rows: u32,
    /// Rows of the smaller CSV file that is built; the other has ten times as many.
    pub csv_rows: u32,
    /// What the shard holds that is copied, in MiB.
    pub copy_mib: u64,
    /// How much each node may copy a second, in MiB; the default of nodes without it.
    pub copy_mib_per_second: Option<u64>,
    /// What the cluster holds that is scaled, counted once, in MiB.
    pub scale_mib: u64,
    /// Number of small rows in the cluster whose shards double.
    pub split_rows: u32,
    /// For how long it is watched afterwards.
    pub quiet_minutes: u64,
    /// How many log objects an old archive has.
    pub log_objects: usize,
    /// The cases and sizes of the row `wear`.
    pub wear: WearSettings,
    /// The servers and loads of the rows beside Kvrocks and Valkey.
    pub rivals: RivalsSettings,
    /// The nodes and clients of the row `crowd`.
    pub crowd: CrowdSettings,
    /// The keys and the duration of the row `worst_day`.
    pub worst_day: WorstDaySettings,
    /// The sizes of the rows `slabs_*`.
    pub slabs: SlabSettings,
    /// etcd's program.
    pub etcd: Option<PathBuf>,
}

impl Wish {
    fn has_family(&self, family: &str) -> bool {
        self.families.is_empty() || self.families.iter().any(|wished| wished == family)
    }

    fn has(&self, row: &str) -> bool {
        self.rows.is_empty() || self.names(row)
    }

    fn names(&self, row: &str) -> bool {
        self.rows.iter().any(|wished| wished == row)
    }
}

/// Parses a flag's number of seconds, which may have a fraction.
pub fn parse_seconds(text: &str) -> Result<Duration, String> {
    let time = text.parse().ok().and_then(|seconds| Duration::try_from_secs_f64(seconds).ok());
    time.ok_or_else(|| "write a number of seconds, such as 3 or 0.5".to_owned())
}

/// What all rows stand on.
struct Ground {
    wish: Wish,
    folder: TempDir,
    ports: Ports,
}

impl Ground {
    fn folder(&self) -> &Path {
        self.folder.path()
    }

    fn times(&self) -> (Duration, Duration) {
        (self.wish.warm, self.wish.length)
    }
}

/// Writes one line to standard output.
fn tell(line: &str) {
    // Where nobody listens there is nobody to tell.
    drop(writeln!(std::io::stdout(), "{line}"));
}

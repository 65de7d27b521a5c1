//! `strata-bench`: what `make bench` runs. See `strata_bench`.

use clap::{Parser, Subcommand};
use std::{path::PathBuf, time::Duration};
use strata_bench::{
    CrowdSettings, RivalsSettings, SlabSettings, WearSettings, Wish, WorstDaySettings, help, measure_on_lab, parse_seconds, read_tablets,
    run, size,
};
use strata_e2e::{failure::Failure, harness::kubernetes::lab::Lab, say::say};

/// What we cost beside etcd and redis-server: ratios, measured in turn in one run on one disk.
#[derive(Debug, Parser)]
#[command(after_help = help())]
#[command(args_conflicts_with_subcommands = true, disable_help_subcommand = true)]
struct Arguments {
    #[command(subcommand)]
    command: Option<Command>,
    /// Only these rows.
    rows: Vec<String>,
    /// How long each side of a row is measured each time, in seconds, such as 0.5.
    #[arg(long, default_value = "3", value_parser = parse_seconds)]
    seconds: Duration,
    /// How long it runs warm before, in seconds [default: a third of --seconds, at most 1]
    #[arg(long, value_parser = parse_seconds)]
    warm_seconds: Option<Duration>,
    /// How often both sides are measured, in turn.
    #[arg(long, default_value_t = 3, value_parser = clap::value_parser!(u32).range(1..))]
    rounds: u32,
    /// Shards of the one table.
    #[arg(long, default_value_t = 16)]
    shards: u16,
    /// loop_*: the numbers of shard loops, which are compared with the first one.
    #[arg(long, value_delimiter = ',', default_value = "1,2,4,8,16", value_parser = clap::value_parser!(u16).range(1..=64))]
    loops: Vec<u16>,
    /// The length of a value, in bytes.
    #[arg(long, default_value_t = 128)]
    value_bytes: usize,
    /// Keys that reads choose from.
    #[arg(long, default_value_t = 20_000)]
    read_keys: u32,
    /// Keys that writes choose from.
    #[arg(long, default_value_t = 200_000)]
    write_keys: u32,
    /// What the restored cluster holds, counted once, in MiB.
    #[arg(long, default_value_t = 4_096)]
    restore_mib: u64,
    /// The sizes of the archives that are restored attach-first, in MiB.
    #[arg(long, value_delimiter = ',', default_value = "1024,4096,16384", value_parser = clap::value_parser!(u64).range(1..1 << 20))]
    attach_mib: Vec<u64>,
    /// Only this command family, such as `hash`; may be repeated.
    #[arg(long = "family")]
    families: Vec<String>,
    /// Elements of each large collection.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    elements: u32,
    /// Jobs that go through the queue.
    #[arg(long, default_value_t = 1_000_000)]
    jobs: usize,
    /// What the cluster holds whose values become cold, counted once, in MiB.
    #[arg(long, default_value_t = 160, value_parser = clap::value_parser!(u64).range(1..=65_536))]
    tiering_mib: u64,
    /// How long the store is unreachable, in seconds.
    #[arg(long, default_value_t = 30)]
    outage_seconds: u64,
    /// Rows that are loaded in bulk.
    #[arg(long, default_value_t = 4_000_000)]
    load_rows: u32,
    /// export, build_tasks: rows of the table. merge has half as many, and merges a tenth as many.
    #[arg(long, default_value_t = 100_000_000, value_parser = clap::value_parser!(u32).range(1_000..))]
    ingest_rows: u32,
    /// Rows of the smaller CSV file that is built; the other has ten times as many.
    #[arg(long, default_value_t = 10_000_000, value_parser = clap::value_parser!(u32).range(1..))]
    csv_rows: u32,
    /// What the shard holds that gets another replica, in MiB.
    #[arg(long, default_value_t = 5_120)]
    copy_mib: u64,
    /// How much each node may copy a second, in MiB; without it, the nodes' default.
    #[arg(long, value_parser = clap::value_parser!(u64).range(1..))]
    copy_mib_per_second: Option<u64>,
    /// What the cluster holds that is scaled or split, counted once, in MiB.
    #[arg(long, default_value_t = 2_048)]
    scale_mib: u64,
    /// Number of small rows in the cluster whose shards double.
    #[arg(long, default_value_t = 20_000_000)]
    split_rows: u32,
    /// For how long it is watched afterwards that nothing moves, in minutes.
    #[arg(long, default_value_t = 10)]
    quiet_minutes: u64,
    /// How many log objects the old archive has.
    #[arg(long, default_value_t = 250_000)]
    log_objects: usize,
    #[command(flatten)]
    wear: WearSettings,
    #[command(flatten)]
    rivals: RivalsSettings,
    #[command(flatten)]
    crowd: CrowdSettings,
    #[command(flatten)]
    worst_day: WorstDaySettings,
    #[command(flatten)]
    slabs: SlabSettings,
    /// Within the network of this lab, where this program starts itself.
    #[arg(long, hide = true)]
    lab: Option<String>,
    /// Be the reader that a row compares with: read these tablets, and tell how fast.
    #[arg(long, hide = true)]
    read_tablets: Option<PathBuf>,
    /// The program of etcd.
    #[arg(long)]
    etcd: Option<PathBuf>,
}

#[derive(Debug, Subcommand)]
enum Command {
    /// Far more rows than fit in memory, beside Kvrocks under the same memory limit. All rows take some hours.
    Size(size::Arguments),
}

impl Arguments {
    fn wish(&self) -> Wish {
        Wish {
            rows: self.rows.clone(),
            length: self.seconds,
            warm: self.warm_seconds.unwrap_or(Duration::from_secs(1).min(self.seconds / 3)),
            rounds: self.rounds as usize,
            shards: self.shards,
            loops: self.loops.clone(),
            value_bytes: self.value_bytes,
            read_keys: self.read_keys,
            write_keys: self.write_keys,
            restore_mib: self.restore_mib,
            attach_mib: self.attach_mib.clone(),
            families: self.families.clone(),
            elements: self.elements,
            jobs: self.jobs,
            tiering_mib: self.tiering_mib,
            outage: Duration::from_secs(self.outage_seconds),
            load_rows: self.load_rows,
            ingest_rows: self.ingest_rows,
            csv_rows: self.csv_rows,
            copy_mib: self.copy_mib,
            copy_mib_per_second: self.copy_mib_per_second,
            scale_mib: self.scale_mib,
            split_rows: self.split_rows,
            quiet_minutes: self.quiet_minutes,
            log_objects: self.log_objects,
            wear: self.wear.clone(),
            rivals: self.rivals.clone(),
            crowd: self.crowd.clone(),
            worst_day: self.worst_day.clone(),
            slabs: self.slabs.clone(),
            etcd: self.etcd.clone(),
        }
    }
}

fn main() -> Result<(), Failure> {
    let arguments = Arguments::parse();
    let is_child = arguments.lab.is_some() || arguments.read_tablets.is_some();
    if env!("OPT_LEVEL") == "0" && !is_child {
        say("warning: strata-bench was built without optimisation, so its slow client distorts the figures.");
        say("         Measure with `make bench` or `make bench-size`.");
    }
    let wish = arguments.wish();
    // One thread, whatever is loaded: what a server shares the machine with is then at most one core of client.
    let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
    let runtime = runtime.map_err(Failure::of("start a runtime"))?;
    if let Some(Command::Size(size)) = &arguments.command {
        return runtime.block_on(size::run(size));
    }
    match (arguments.read_tablets, arguments.lab) {
        (Some(folder), _) => runtime.block_on(read_tablets(&folder, wish.warm, wish.length)),
        (None, Some(name)) => runtime.block_on(measure_on_lab(&wish, &Lab::of(&name))),
        (None, None) => runtime.block_on(run(wish)),
    }
}

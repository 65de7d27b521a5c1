//! How pipelined commands spread over the shard loops of a node that archives, and what that predicts for a machine with many cores.
//!
//! The CPU time of each thread of the first node is divided by the commands that the cluster did. Pools grow with the cores, and other
//! threads do not, so the prediction is `min(cores / all threads, 1 / busiest single thread)`. It knows nothing of lock contention, memory
//! bandwidth or the disk.

use crate::{
    Ground,
    generator::{self, Load, Work, routes::Routes},
    measure::{meter, sample::median},
    servers::{endpoints, product_settings},
    tell,
};
use std::{cell::Cell, collections::BTreeMap, path::Path};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings},
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
    },
};

/// The names of the rows, and their work. Reads come to the loops only without leases, and then each loop asks a quorum by itself.
pub(crate) const ROWS: [(&str, Work); 2] = [("loop_scaling", Work::Set), ("loop_quorum_reads", Work::Get)];

const SHARDS: u16 = 64;

/// Commands in flight on each of 64 connections, for each loop of a node. A node with more cores has more clients, too.
const DEPTH_PER_LOOP: usize = 16;

/// The number of cores that the prediction is for.
const CORES: f64 = 32.0;

/// One measurement.
struct Threads {
    /// The CPU time for each command, in microseconds, by the name of the threads.
    micros: BTreeMap<String, f64>,
    /// The same of all nodes together.
    cluster_micros: f64,
    rate: f64,
}

impl Threads {
    fn of(&self, prefix: &str) -> impl Iterator<Item = f64> {
        self.micros.iter().filter(move |(name, _)| name.starts_with(prefix)).map(|(_, micros)| *micros)
    }

    fn sum(&self, prefix: &str) -> f64 {
        self.of(prefix).sum()
    }

    /// Of the threads that are no pool. A build with one event loop calls that `host`.
    fn busiest(&self) -> f64 {
        ["loop-", "host", "log", "control", "archiver"].into_iter().flat_map(|prefix| self.of(prefix)).fold(0.0, f64::max)
    }

    fn predicted_rate(&self) -> f64 {
        (CORES / self.sum("")).min(1.0 / self.busiest()) * 1e6
    }
}

/// A row: a line for each number of replicas and of loops.
pub(crate) async fn scaling(ground: &mut Ground, row: &str, work: Work) -> Result<(), Failure> {
    let port = ground.ports.take();
    let (store, wish) = (ObjectStore::start(ground.folder(), port).await?, &ground.wish);
    let baseline = wish.rivals.baseline.as_deref().map(|program| (1, Some(program)));
    let sides: Vec<(u16, Option<&Path>)> = wish.loops.iter().map(|loops| (*loops, None)).chain(baseline).collect();
    for options in [Options::one_node(SHARDS), Options::three_nodes(SHARDS)] {
        let mut samples: Vec<Vec<Threads>> = sides.iter().map(|_| Vec::new()).collect();
        for (nth, (loops, program)) in sides.iter().cycle().take(wish.rounds * sides.len()).enumerate() {
            let path = format!("bench/{row}-{}-{nth}", options.nodes);
            let archive = ArchiveSettings { endpoint: store.endpoint(), credentials: store.credentials(), ..ArchiveSettings::below(&path) };
            // Memtables as on a node with so many shards: small ones would measure flushes.
            let (loops, write_buffer_bytes, leases) = (vec![(*loops).into()], 1 << 30, work != Work::Get);
            let settings = Settings { loops, archive: Some(archive), write_buffer_bytes, leases, ..product_settings() };
            let sample = measure(ground, Options { settings, ..options.clone() }, work, *program).await?;
            let busy = sample.micros.iter().filter(|(_, micros)| **micros >= 0.01).map(|(name, micros)| format!("{name}={micros:.2}"));
            tell(&format!("  {row} {:.0}/s, microseconds a command: {}", sample.rate, busy.collect::<Vec<_>>().join(" ")));
            samples[nth % sides.len()].push(sample);
        }
        for ((loops, program), own) in sides.iter().zip(&samples) {
            let side = program.map_or(format!("loops={loops}"), |_| "baseline".to_owned());
            tell(&format!("bench {row} replicas={} {side} {}", options.nodes, figures(own, &samples[0])));
        }
    }
    Ok(())
}

/// The medians of one side, some also as a multiple of those of the first side.
fn figures(own: &[Threads], first: &[Threads]) -> String {
    let middle = |samples: &[Threads], of: &dyn Fn(&Threads) -> f64| median(samples.iter().map(of).collect());
    let compared = |of: &dyn Fn(&Threads) -> f64| (middle(own, of), middle(own, of) / middle(first, of));
    let ((cpu, cpu_times), (predicted, predicted_times)) = (compared(&|one| one.cluster_micros), compared(&Threads::predicted_rate));
    let rate = middle(own, &|one| one.rate);
    let line =
        format!("rate={rate:.0}/s cpu={cpu:.1}us ({cpu_times:.2}x) predicted_for_{CORES}_cores={predicted:.0}/s ({predicted_times:.2}x)");
    let loops = own[0].of("loop-").count();
    if loops == 0 {
        return line;
    }
    let busiest = middle(own, &|one| one.of("loop-").fold(0.0, f64::max) / one.sum("loop-")) * loops as f64;
    let [control, archiver, log] = ["control", "archiver", "log"].map(|name| middle(own, &|one| 100.0 * one.sum(name) / one.sum("")));
    format!("{line} busiest_loop={busiest:.2}/{loops} control={control:.1}% archiver={archiver:.1}% log={log:.1}%")
}

/// Loads a new cluster, of another program if one is given.
async fn measure(ground: &Ground, options: Options, work: Work, program: Option<&Path>) -> Result<Threads, Failure> {
    let loops = options.settings.loops.first().copied().unwrap_or(1);
    let mut cluster = ProcessCluster::start(u64::from(SHARDS), options).await?;
    if let Some(program) = program {
        for node in cluster.indexes() {
            cluster.kill(node);
            cluster.set_binary(node, program);
        }
        cluster.restart_all().await?;
    }
    cluster.bootstrap_archived().await?;
    cluster.spread_leaders().await?;
    let load = Load { work, connections: 64, depth: DEPTH_PER_LOOP * loops, value_bytes: ground.wish.value_bytes };
    let keys = if work == Work::Get { ground.wish.read_keys } else { ground.wish.write_keys };
    let (routes, processes) = (Routes::ask(endpoints(&cluster), keys).await?, cluster.processes());
    if work == Work::Get {
        generator::fill(&routes, load.value_bytes, 0).await?;
    }
    let (before, after) = (Cell::default(), Cell::default());
    let read = || (thread_seconds(processes[0]), meter::cpu_seconds(&processes));
    let tally = generator::run_drained(load, routes, ground.times(), || before.set(read()), || after.set(read())).await?;
    Failure::unless(tally.errors.total() * 100 < tally.operations, || format!("{} commands were refused", tally.errors.total()))?;
    let (before, after, each) = (before.take(), after.take(), 1e6 / tally.operations as f64);
    let micros = after.0.iter().map(|(name, seconds)| (name.clone(), (seconds - before.0.get(name).unwrap_or(&0.0)) * each));
    Ok(Threads { micros: micros.collect(), cluster_micros: (after.1 - before.1) * each, rate: tally.rate() })
}

/// The CPU time of the threads of a process so far, added up by their names.
fn thread_seconds(process: u32) -> BTreeMap<String, f64> {
    let mut seconds = BTreeMap::new();
    for task in std::fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten() {
        let [name, times] = ["comm", "schedstat"].map(|file| std::fs::read_to_string(task.path().join(file)).unwrap_or_default());
        let nanos: f64 = times.split(' ').next().and_then(|nanos| nanos.parse().ok()).unwrap_or(0.0);
        *seconds.entry(name.trim().to_owned()).or_default() += nanos / 1e9;
    }
    seconds
}

//! All kinds of clients that need much memory, at once and for minutes, on nodes with a memory limit.

use crate::{measure::meter::Latencies, parse_seconds, tell};
use clap::value_parser;
use futures_util::future::join_all;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        info::Info,
        limited_nodes::{CONNECTIONS_MAX, LimitedNodes, Topology},
        memory_limit::MemoryLimit,
        wait,
    },
    workload::crowd::{Counts, Crowd, Dataset, Kind, Probe, Tally},
};

/// The row's name.
pub(crate) const NAME: &str = "crowd";

const PROGRESS_INTERVAL: Duration = Duration::from_secs(10);

/// Number of a node's connections that are left for the probe, for `INFO`, and for those that it has yet to close.
const SPARE_CONNECTIONS: usize = 200;

/// The flags of the row `crowd`.
#[derive(Clone, Debug, clap::Args)]
pub struct CrowdSettings {
    /// crowd: the numbers of nodes; one is a standalone node.
    #[arg(long, value_delimiter = ',', default_value = "1,3", value_parser = ["1", "3"])]
    crowd_nodes: Vec<String>,
    /// crowd: the memory limits of a node, in MiB.
    #[arg(long, value_delimiter = ',', default_value = "256,2048", value_parser = value_parser!(u64).range(128..=1_048_576))]
    crowd_memory_mib: Vec<u64>,
    /// crowd: the number of shards.
    #[arg(long, default_value_t = 1, value_parser = value_parser!(u16).range(1..=256))]
    crowd_shards: u16,
    /// crowd: how long each configuration runs, in seconds.
    #[arg(long, default_value = "600", value_parser = parse_seconds)]
    crowd_seconds: Duration,
    /// crowd: the number of clients, as a multiple of about a thousand.
    #[arg(long, default_value_t = 10, value_parser = value_parser!(u16).range(1..))]
    crowd_scale: u16,
    /// crowd: only these kinds of clients.
    #[arg(long, value_delimiter = ',')]
    crowd_kinds: Vec<Kind>,
}

impl CrowdSettings {
    /// The number of clients of each kind. Idle clients get only the connections that the others leave.
    fn sizes(&self, nodes: usize) -> Vec<(Kind, usize)> {
        let kinds = if self.crowd_kinds.is_empty() { Kind::all() } else { self.crowd_kinds.as_slice() };
        let wanted = |kind: Kind| kind.clients() * usize::from(self.crowd_scale);
        let busy: usize = kinds.iter().filter(|kind| **kind != Kind::Idle).map(|kind| wanted(*kind) * kind.connections()).sum();
        let left = (nodes * (CONNECTIONS_MAX - SPARE_CONNECTIONS)).saturating_sub(busy);
        kinds.iter().map(|&kind| (kind, if kind == Kind::Idle { wanted(kind).min(left) } else { wanted(kind) })).collect()
    }
}

/// Measures each configuration on new nodes, and prints its line.
pub(crate) async fn rows(settings: &CrowdSettings) -> Result<(), Failure> {
    for count in &settings.crowd_nodes {
        for &memory_mib in &settings.crowd_memory_mib {
            let topology = if count == "1" { Topology::Standalone } else { Topology::Cluster };
            let mut nodes = LimitedNodes::start(topology, memory_mib, settings.crowd_shards).await?;
            let figures = match measure(settings, &mut nodes).await {
                Ok(figures) => figures,
                Err(failure) => {
                    tell(&nodes.describe().await);
                    format!("| MISSED ({failure})")
                }
            };
            let kills: u64 = nodes.limits.iter().map(MemoryLimit::kills).sum();
            tell(&format!("{NAME} nodes={count} memory={memory_mib}MiB: kills={kills} peak={:.0}% {figures}", nodes.peak_share() * 100.0));
        }
    }
    Ok(())
}

/// Runs the crowd, and returns the figures with their verdict. Fails if a node ends.
async fn measure(settings: &CrowdSettings, nodes: &mut LimitedNodes) -> Result<String, Failure> {
    let sizes = settings.sizes(nodes.ports.len());
    tell(&format!("  {NAME}: connecting {sizes:?}"));
    let (dataset, elections_before) = (Dataset::write(nodes.ports[0]).await?, nodes.elections().await?);
    let crowd = Crowd::connect(&nodes.ports, &dataset, &sizes).await?;
    let mut progress = Progress {
        start: Instant::now(),
        tallies: crowd.tallies(),
        probe: Probe::start(&nodes.ports)?,
        latencies: Latencies::default(),
        account_ratios: vec![Vec::new(); nodes.ports.len()],
    };
    let mut clients = crowd.repeat();
    while let Some(left) = settings.crowd_seconds.checked_sub(progress.start.elapsed()) {
        wait::pause(left.min(PROGRESS_INTERVAL)).await;
        progress.sample(nodes).await;
        nodes.check_alive()?;
    }
    clients.shutdown().await;
    let elections = nodes.elections().await? - elections_before;
    // GETs that the crowd held up until its end have been slow, too.
    wait::pause(Duration::from_secs(1)).await;
    progress.take_latencies();
    nodes.check_alive()?;
    Ok(progress.summary(elections, nodes.peak_share()))
}

/// What has been measured of a running crowd.
struct Progress {
    start: Instant,
    tallies: BTreeMap<Kind, Tally>,
    probe: Probe,
    latencies: Latencies,
    /// For each node, its accounted memory divided by the allocator's figure at each sample, in rising order.
    account_ratios: Vec<Vec<f64>>,
}

impl Progress {
    /// Adds the probe's new latencies to the total, and returns them.
    fn take_latencies(&mut self) -> Latencies {
        let mut recent = Latencies::default();
        self.probe.take_latencies().into_iter().for_each(|latency| recent.add(latency, 1));
        self.latencies.append(&recent);
        recent
    }

    /// Takes a sample, and prints it.
    async fn sample(&mut self, nodes: &LimitedNodes) {
        let recent = self.take_latencies();
        let (seconds, p50, p99) = (self.start.elapsed().as_secs(), recent.quantile_ms(0.5), recent.quantile_ms(0.99));
        tell(&format!("  {NAME} at {seconds} s: small GETs p50={p50:.1}ms p99={p99:.1}ms {}", self.probe.counts()));
        let infos = join_all(nodes.ports.iter().map(|port| Info::read(*port, "memory"))).await;
        for (node, info) in infos.into_iter().enumerate() {
            self.account_ratios[node].extend(info.as_ref().ok().and_then(account_ratio));
            self.account_ratios[node].sort_by(f64::total_cmp);
            let account = info.map_or_else(|failure| failure.to_string(), |info| info.memory_summary());
            tell(&format!("    port {}: {} {account}", nodes.ports[node], nodes.limits[node]));
        }
        for (kind, tally) in &self.tallies {
            tell(&format!("    {kind:?}: {}", tally.counts()));
        }
    }

    fn summary(&self, elections: u64, peak_share: f64) -> String {
        let (small, p99) = (self.probe.counts(), self.latencies.quantile_ms(0.99));
        let counts: Vec<Counts> = self.tallies.values().map(Tally::counts).chain([small.clone()]).collect();
        let completed: u64 = counts.iter().map(|kind| kind.completed).sum();
        let failed: u64 = counts.iter().map(|kind| kind.failed).sum();
        let medians: Vec<f64> =
            self.account_ratios.iter().map(|ratios| ratios.get(ratios.len() / 2).copied().unwrap_or(f64::NAN)).collect();
        let ratios = self.account_ratios.iter().flatten().copied();
        let (lowest, highest) = (ratios.clone().fold(f64::NAN, f64::min), ratios.fold(f64::NAN, f64::max));
        let targets = [
            ("no election", elections == 0),
            ("no wrong reply", counts.iter().all(|kind| kind.wrong == 0)),
            ("every kind is served", counts.iter().all(|kind| kind.completed > 0)),
            ("peak under 90%", peak_share < 0.9),
            ("no small GET fails", small.failed == 0),
            ("p99 under 100 ms", p99 < 100.0),
            ("account within 20%", medians.iter().all(|median| (0.8..=1.2).contains(median))),
        ];
        let missed: Vec<&str> = targets.iter().filter(|(_, is_met)| !is_met).map(|(target, _)| *target).collect();
        let verdict = if missed.is_empty() { "MET".to_owned() } else { format!("MISSED ({})", missed.join(", ")) };
        format!(
            "elections={elections} p99={p99:.1}ms account/allocator={medians:.2?} ({lowest:.2} to {highest:.2}) \
             completed={completed} failed={failed} | {verdict}"
        )
    }
}

fn account_ratio(info: &Info) -> Option<f64> {
    Some(info.number("memory_accounted").ok()? as f64 / info.number("allocator_allocated").ok()? as f64)
}

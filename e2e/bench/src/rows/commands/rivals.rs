//! Every command family beside Kvrocks and Valkey: CPU, rate and p99 of each server, and the geometric means of the ratios.
//!
//! Each family gets new servers. They all run at once and are loaded in turn, so a measurement waits until none of them compacts.

pub(crate) mod latency;
pub(crate) mod leaderboard;
mod limited;
mod servers;
pub(crate) mod skewed;
mod summary;
pub(crate) mod sustained;

use super::families::{FAMILIES, KEYS};
use crate::{
    Ground,
    generator::{Load, Work},
    measure::{
        meter,
        sample::{Measure, Sample},
    },
    parse_seconds, tell,
};
use clap::value_parser;
use servers::{Kind, Server};
use std::{path::PathBuf, time::Duration};
use strata_e2e::{failure::Failure, harness::node_process::node_binary};
use summary::Summary;

/// The row's name.
pub(crate) const NAME: &str = "rivals";

const CONNECTIONS: usize = 64;

/// The loads of each family: their access, and the requests in flight on each connection.
const LOADS: [(&str, usize); 4] = [("read", 1), ("read", 16), ("write", 1), ("write", 16)];

/// Minimum time for which all servers are idle before a measurement.
const QUIET_MIN: Duration = Duration::from_millis(50);

/// The family of GET and SET.
const STRING: [&str; 4] = FAMILIES[0];

/// Like the [`FAMILIES`]. Its keys lie in different slots, so the cluster port refuses it.
const TEN_KEYS: [&str; 4] = ["ten_keys", "SET K V", "MGET K O O O O O O O O O", "MSET K V O V O V O V O V O V O V O V O V O V"];

/// The flags of the rows `rivals*`.
#[derive(Clone, Debug, clap::Args)]
pub struct RivalsSettings {
    /// rivals*: the servers that are measured [default: all in `rivals`, otherwise standalone,kvrocks; `rivals_sustained` adds plain-port]
    #[arg(long, value_delimiter = ',')]
    servers: Vec<Kind>,
    /// rivals*, loop_*: another build of strata-node, which is measured too, as the server `baseline`.
    #[arg(long, value_name = "FILE")]
    pub(crate) baseline: Option<PathBuf>,
    /// rivals: only these loads of each family.
    #[arg(long, value_delimiter = ',', value_parser = ["read_p1", "read_p16", "write_p1", "write_p16"])]
    loads: Vec<String>,
    /// rivals_latency: requests in a second.
    #[arg(long, default_value_t = 5_000, value_parser = value_parser!(u32).range(1..=1_000_000))]
    request_rate: u32,
    /// rivals_leaderboard: members of the sorted set.
    #[arg(long, default_value_t = 200_000, value_parser = value_parser!(u32).range(10..=100_000_000))]
    members: u32,
    /// rivals_sustained: how long each server is measured, in seconds.
    #[arg(long, default_value = "600", value_parser = parse_seconds)]
    sustained_seconds: Duration,
    /// rivals_skewed, rivals_sustained: the memory limit of each server, in MiB. The data is ten times as large.
    #[arg(long, default_value_t = 256, value_parser = value_parser!(u64).range(128..=16_384))]
    skewed_memory_mib: u64,
    /// rivals_skewed, rivals_sustained: how long each server fills its caches before the first round, in seconds.
    #[arg(long, default_value = "15", value_parser = parse_seconds)]
    skewed_warm_seconds: Duration,
}

impl RivalsSettings {
    /// The servers to measure, each once.
    fn kinds(&self, default: &[Kind]) -> Vec<Kind> {
        let mut kinds = if self.servers.is_empty() { default.to_vec() } else { self.servers.clone() };
        kinds.extend(self.baseline.is_some().then_some(Kind::Baseline));
        kinds.sort_unstable();
        kinds.dedup();
        kinds
    }

    /// The program of a standalone node.
    fn node_program(&self, kind: Kind) -> Result<PathBuf, Failure> {
        if kind != Kind::Baseline {
            return node_binary();
        }
        let program = self.baseline.as_ref().and_then(|program| program.canonicalize().ok());
        program.ok_or_else(|| {
            let cause = self
                .baseline
                .as_ref()
                .map_or("the server `baseline` has no program".to_owned(), |path| format!("there is no file {}", path.display()));
            Failure::Lacking(format!("{cause}: pass the path of a strata-node as --baseline"))
        })
    }
}

/// These rows install servers and take long, so they run only where they are named.
pub(crate) async fn rows(ground: &Ground) -> Result<(), Failure> {
    if ground.wish.names(NAME) {
        rivals(ground).await?;
    }
    if ground.wish.names(latency::NAME) {
        latency::measure(ground).await?;
    }
    if ground.wish.names(skewed::NAME) {
        skewed::measure(ground).await?;
    }
    if ground.wish.names(sustained::NAME) {
        sustained::measure(ground).await?;
    }
    if ground.wish.names(leaderboard::NAME) {
        leaderboard::measure(ground).await?;
    }
    Ok(())
}

/// The row: a line for each load and server, and then a summary for each pair of servers. A family that fails does not stop the others.
async fn rivals(ground: &Ground) -> Result<(), Failure> {
    let (families, mut summary, mut failed) = (FAMILIES.into_iter().chain([TEN_KEYS]), Summary::default(), Vec::new());
    let names: Vec<&str> = families.clone().map(|[name, ..]| name).collect();
    if let Some(unknown) = ground.wish.families.iter().find(|name| !names.contains(&name.as_str())) {
        return Err(Failure::Lacking(format!("there is no family `{unknown}`: there are {}", names.join(", "))));
    }
    for family @ [name, ..] in families.filter(|[name, ..]| ground.wish.has_family(name)) {
        match measure_family(ground, family, &mut summary).await {
            Ok(()) => {}
            Err(lacking @ Failure::Lacking(_)) => return Err(lacking),
            Err(failure) => {
                tell(&format!("bench {NAME} {name} failed: {failure}"));
                failed.push(name);
            }
        }
    }
    for line in summary.lines() {
        tell(&format!("bench {NAME} {line}"));
    }
    Failure::unless(failed.is_empty(), || format!("the means lack loads of these families: {}", failed.join(", ")))
}

async fn measure_family(ground: &Ground, family: [&'static str; 4], summary: &mut Summary) -> Result<(), Failure> {
    let ([name, _, read, write], value_bytes, settings) = (family, ground.wish.value_bytes, &ground.wish.rivals);
    let keys = if [STRING, TEN_KEYS].contains(&family) { ground.wish.write_keys } else { KEYS };
    let mut kinds =
        settings.kinds(&[Kind::Standalone, Kind::PlainPort, Kind::ClusterPort, Kind::Kvrocks, Kind::KvrocksFsync, Kind::Valkey]);
    kinds.retain(|kind| family != TEN_KEYS || *kind != Kind::ClusterPort);
    let servers = Server::start_filled(ground, &kinds, family, keys).await?;
    for (access, depth) in LOADS {
        if !settings.loads.is_empty() && !settings.loads.contains(&format!("{access}_p{depth}")) {
            continue;
        }
        let (label, commands) = (format!("{name}_{access}_p{depth}"), if access == "read" { read } else { write });
        let load = Load { work: Work::Commands(commands), connections: CONNECTIONS, depth, value_bytes };
        let samples = in_turn(ground, &servers, async |server| sample(server, ground.times(), load, keys).await).await?;
        for (kind, samples) in &samples {
            tell(&format!("bench {NAME} {label} {kind} {} ({commands})", figures(samples)));
        }
        for (pair, ours, theirs) in pairs(&samples) {
            summary.add(pair, access, &label, Measure::PerCore.median(ours) / Measure::PerCore.median(theirs));
        }
    }
    Ok(())
}

/// All rounds of one load, for each server.
async fn in_turn<T>(
    ground: &Ground,
    servers: &[Server],
    measure: impl AsyncFn(&Server) -> Result<T, Failure>,
) -> Result<Vec<(Kind, Vec<T>)>, Failure> {
    let processes: Vec<u32> = servers.iter().flat_map(|server| server.side.processes.clone()).collect();
    let mut rounds: Vec<(Kind, Vec<T>)> = servers.iter().map(|server| (server.kind, Vec::new())).collect();
    for _ in 0..ground.wish.rounds {
        for (server, (_, rounds)) in servers.iter().zip(&mut rounds) {
            meter::until_quiet_for(&processes, QUIET_MIN.max(ground.wish.length / 20)).await?;
            rounds.push(measure(server).await?);
        }
    }
    Ok(rounds)
}

/// One measurement. A server that refuses the load would look fast, so that is an error.
async fn sample(server: &Server, times: (Duration, Duration), load: Load, keys: u32) -> Result<Sample, Failure> {
    let sample = server.side.measure_drained(times, load, server.routes(keys).await?).await?;
    Failure::unless(!sample.is_spoiled(), || format!("{} refuses {:?}: {sample}", server.kind, load.work))?;
    Ok(sample)
}

/// The medians of a server, and the CPU time of each round, which shows the noise.
fn figures(samples: &[Sample]) -> String {
    let cpu = |samples: &[Sample]| format!("{:.1}", 1e6 / Measure::PerCore.median(samples));
    let (rate, p99) = (Measure::Rate.median(samples), Measure::P99.median(samples));
    let rounds: Vec<String> = samples.chunks(1).map(cpu).collect();
    format!("cpu={}us rate={rate:.0}/s p99={p99:.2}ms rounds={}us", cpu(samples), rounds.join(","))
}

/// The pairs of servers that are compared, with the results of both.
fn pairs<T>(results: &[(Kind, T)]) -> impl Iterator<Item = ((Kind, Kind), &T, &T)> {
    let all = results.iter().flat_map(move |ours| results.iter().map(move |other| ((ours.0, other.0), &ours.1, &other.1)));
    all.filter(|((ours, other), ..)| ours.is_compared_with(*other))
}

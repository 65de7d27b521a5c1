//! Every command family beside Kvrocks and Valkey: CPU, rate and p99 of each server, and the geometric means of the ratios.
//!
//! Each family gets new servers. They all run at once and are loaded in turn, so a round waits until none of them compacts.

mod servers;

use super::{
    Ground,
    families::{FAMILIES, KEYS},
    generator::{Load, Work, fill, fill_elements},
    meter,
    routes::Routes,
    sample::{Measure, Sample},
    tell,
};
use crate::failure::Failure;
use servers::{Kind, Server};
use std::collections::BTreeMap;

/// The row's name.
pub(super) const NAME: &str = "rivals";

const CONNECTIONS: usize = 64;

/// Requests in flight on each connection.
const DEPTHS: [usize; 2] = [1, 16];

/// Like the [`FAMILIES`]. Its keys lie in different slots, so the cluster port refuses it.
const TEN_KEYS: [&str; 4] = ["ten_keys", "SET K V", "MGET K O O O O O O O O O", "MSET K V O V O V O V O V O V O V O V O V O V"];

/// The flags of the row `rivals`.
#[derive(Clone, Debug, clap::Args)]
pub struct RivalsSettings {
    /// rivals: the servers that are measured.
    #[arg(long, value_delimiter = ',', default_value = "standalone,plain-port,cluster-port,kvrocks,kvrocks-fsync,valkey")]
    servers: Vec<Kind>,
}

/// For one of ours, a peer, and reads or writes: our operations per CPU second over the peer's, with the name of each load.
type Ratios = BTreeMap<(Kind, Kind, &'static str), Vec<(f64, String)>>;

/// The row: a line for each load and server, and then one for each pair of servers.
pub(super) async fn rivals(ground: &Ground) -> Result<(), Failure> {
    let (families, mut ratios) = (FAMILIES.into_iter().chain([TEN_KEYS]), Ratios::new());
    let names: Vec<&str> = families.clone().map(|[name, ..]| name).collect();
    if let Some(unknown) = ground.wish.families.iter().find(|name| !names.contains(&name.as_str())) {
        return Err(Failure::Lacking(format!("there is no family `{unknown}`: there are {}", names.join(", "))));
    }
    for family in families.filter(|[name, ..]| ground.wish.has_family(name)) {
        measure_family(ground, family, &mut ratios).await?;
    }
    for ((ours, peer, access), ratios) in ratios {
        let (lowest, load) = ratios.iter().min_by(|one, other| one.0.total_cmp(&other.0)).expect("an entry has a ratio");
        let mean = geometric_mean(ratios.iter().map(|(ratio, _)| *ratio));
        tell(&format!("bench {NAME} {access}s {ours}/{peer} mean={mean:.2} lowest={lowest:.2} ({load}; for each second of server CPU)"));
    }
    Ok(())
}

async fn measure_family(ground: &Ground, family: [&'static str; 4], ratios: &mut Ratios) -> Result<(), Failure> {
    let ([name, filling, read, write], value_bytes) = (family, ground.wish.value_bytes);
    let are_strings = filling == TEN_KEYS[1];
    let (keys, mut servers) = (if are_strings { ground.wish.write_keys } else { KEYS }, Vec::new());
    for kind in ground.wish.rivals.servers.iter().filter(|kind| family != TEN_KEYS || **kind != Kind::ClusterPort) {
        let server = Server::start(*kind, ground).await?;
        let routes = Routes::plain(server.side.endpoints.clone(), keys);
        if are_strings {
            fill(&routes, value_bytes, 1).await?
        } else {
            fill_elements(&routes, filling, value_bytes).await?
        }
        servers.push(server);
    }
    for ((access, commands), depth) in [("read", read), ("write", write)].into_iter().flat_map(|each| DEPTHS.map(|depth| (each, depth))) {
        let label = format!("{name}_{access}_p{depth}");
        let samples =
            in_turn(ground, &servers, Load { work: Work::Commands(commands), connections: CONNECTIONS, depth, value_bytes }, keys).await?;
        for (kind, samples) in &samples {
            let [per_core, rate, p99] = [Measure::PerCore, Measure::Rate, Measure::P99].map(|measure| measure.median(samples));
            tell(&format!("bench {NAME} {label} {kind} cpu={:.1}us rate={rate:.0}/s p99={p99:.2}ms ({commands})", 1e6 / per_core));
        }
        let (ours, peers): (Vec<_>, Vec<_>) = samples.iter().partition(|(kind, _)| kind.is_ours());
        for (ours, peer) in ours.iter().flat_map(|ours| peers.iter().map(move |peer| (ours, peer))) {
            let ratio = Measure::PerCore.median(&ours.1) / Measure::PerCore.median(&peer.1);
            ratios.entry((ours.0, peer.0, access)).or_default().push((ratio, label.clone()));
        }
    }
    Ok(())
}

/// All rounds of one load. A server that refuses it would look fast, so that is an error.
async fn in_turn(ground: &Ground, servers: &[Server], load: Load, keys: u32) -> Result<Vec<(Kind, Vec<Sample>)>, Failure> {
    let processes: Vec<u32> = servers.iter().flat_map(|server| server.side.processes.clone()).collect();
    let mut samples: Vec<(Kind, Vec<Sample>)> = servers.iter().map(|server| (server.kind, Vec::new())).collect();
    for _ in 0..ground.wish.rounds {
        meter::until_quiet(&processes).await?;
        for (server, (kind, samples)) in servers.iter().zip(&mut samples) {
            let sample = server.side.measure_by(ground, load, server.routes(keys).await?).await?;
            Failure::unless(!sample.is_spoiled(), || format!("{kind} refuses {:?}: {sample}", load.work))?;
            samples.push(sample);
        }
    }
    Ok(samples)
}

fn geometric_mean(ratios: impl ExactSizeIterator<Item = f64>) -> f64 {
    let count = ratios.len() as f64;
    (ratios.map(f64::ln).sum::<f64>() / count).exp()
}

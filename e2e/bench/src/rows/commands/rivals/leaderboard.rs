//! One large sorted set whose scores keep changing: ZADD, the top ten, and a rank.

use super::{
    CONNECTIONS, figures, in_turn, pairs, sample,
    servers::{Kind, Server},
};
use crate::{
    Ground,
    generator::{Load, Work, routes::key_name},
    measure::sample::Measure,
    servers::connect,
    tell,
};
use strata_e2e::failure::Failure;

/// The row's name.
pub(crate) const NAME: &str = "rivals_leaderboard";

/// The name of each load, its command, its connections, and the requests in flight on each. The generator's keys are the members.
const LOADS: [(&str, &str, usize, usize); 5] = [
    ("zadd_p1", "ZADD board R K", CONNECTIONS, 1),
    ("zadd_p16", "ZADD board R K", CONNECTIONS, 16),
    ("top_ten_p1", "ZREVRANGE board 0 9", CONNECTIONS, 1),
    ("top_ten_p16", "ZREVRANGE board 0 9", CONNECTIONS, 16),
    (RANK, "ZRANK board K", 1, 1),
];

/// Kvrocks finds a rank by walking the set, so it is spared this load.
const RANK: &str = "zrank";

/// Number of scores that change on each server before anything is measured.
const CHURN: u32 = 1_000_000;

/// Number of members that are made up at a time.
const PART: usize = 100_000;

/// The row: for each load, a line for each server and for each pair.
pub(super) async fn measure(ground: &Ground) -> Result<(), Failure> {
    let (members, mut servers) = (ground.wish.rivals.members, Vec::new());
    for kind in ground.wish.rivals.kinds(&[Kind::Standalone, Kind::Kvrocks]) {
        let server = Server::start(kind, ground).await?;
        fill(&server, members).await?;
        servers.push(server);
    }
    for (label, command, connections, depth) in LOADS {
        servers.retain(|server| label != RANK || !server.kind.is_kvrocks());
        let load = Load { work: Work::Commands(command), connections, depth, value_bytes: 1 };
        let samples = in_turn(ground, &servers, async |server| sample(server, ground.times(), load, members).await).await?;
        for (kind, samples) in &samples {
            let mean_ms = (connections * depth) as f64 * 1e3 / Measure::Rate.median(samples);
            tell(&format!("bench {NAME} {label} {kind} {} mean={mean_ms:.2}ms", figures(samples)));
        }
        for ((ours, other), our_samples, their_samples) in pairs(&samples) {
            let ratio = Measure::PerCore.median(our_samples) / Measure::PerCore.median(their_samples);
            tell(&format!("bench {NAME} {label} {ours}/{other} per_cpu_second={ratio:.2} ({members} members)"));
        }
    }
    Ok(())
}

/// Adds all members, and then changes scores. Every server gets the same commands.
async fn fill(server: &Server, members: u32) -> Result<(), Failure> {
    let (mut connection, mut rng) = (connect(&server.side.endpoints).await?, fastrand::Rng::with_seed(1));
    let total = members + CHURN.min(5 * members);
    for first in (0..total).step_by(PART) {
        let numbers = (first..total).take(PART);
        let scored = numbers.map(|nth| format!("{} {}", rng.u32(..), key_name(if nth < members { nth } else { rng.u32(..members) })));
        connection.fill("ZADD board", scored).await?;
        if first.is_multiple_of(1_000_000) {
            tell(&format!("  {NAME} {}: {first} of {total} scores", server.kind));
        }
    }
    connection.expect("ZCARD board", &members.to_string()).await
}

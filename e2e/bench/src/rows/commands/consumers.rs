//! The CPU time of an XADD beside few and many blocked consumers of one group.

use crate::{
    Ground,
    measure::{
        meter,
        sample::{medians, tell_row},
    },
    servers::{Side, connect, found_product, redis},
};
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, redis_server::Keeping, resp::Connection, wait},
};
use tokio::task::JoinSet;

pub(crate) const NAME: &str = "blocked_consumers";

/// Enough for the consumers to be served several times each.
const ENTRIES: u32 = 4_000;

pub(crate) async fn cost(ground: &mut Ground) -> Result<(), Failure> {
    let cluster = found_product(&ground.wish, Options::one_node(1)).await?;
    let server = redis(ground, Keeping::EveryWrite).await?;
    let (ours, peer) = (Side::ours(&cluster), Side::redis(&server));
    for consumers in [10, 1_000] {
        let mut rounds = Vec::new();
        for _ in 0..ground.wish.rounds {
            rounds.push((micros_per_entry(&ours, consumers).await?, micros_per_entry(&peer, consumers).await?));
        }
        tell_row(NAME, "microseconds of CPU per XADD and its delivery", medians(&rounds), &format!("{consumers} consumers"));
    }
    Ok(())
}

async fn micros_per_entry(side: &Side, count: usize) -> Result<f64, Failure> {
    let (mut producer, mut consumers) = (connect(&side.endpoints).await?, JoinSet::new());
    producer.run(&["DEL jobs", "XGROUP CREATE jobs workers $ MKSTREAM"]).await?;
    for number in 0..count {
        let connection = Connection::connect(&side.endpoints.plain[0], None).await.map_err(Failure::of("connect a consumer"))?;
        consumers.spawn(consume(connection, number));
    }
    until_blocked(&mut producer, count).await?;
    let before = meter::cpu_seconds(&side.processes);
    for _ in 0..ENTRIES {
        producer.run(&["XADD jobs * field value"]).await?;
    }
    let seconds = meter::cpu_seconds(&side.processes) - before;
    // This fails if a consumer has ended.
    until_blocked(&mut producer, count).await?;
    consumers.shutdown().await;
    until_blocked(&mut producer, 0).await?;
    Ok(seconds * 1e6 / f64::from(ENTRIES))
}

async fn consume(mut connection: Connection, number: usize) {
    let line = format!("XREADGROUP GROUP workers worker{number} COUNT 1 BLOCK 0 STREAMS jobs >");
    while connection.call(&line).await.is_ok_and(|streams| streams.items().len() == 1) {}
}

async fn until_blocked(client: &mut Connection, count: usize) -> Result<(), Failure> {
    let wanted = format!("blocked_clients:{count}");
    wait::until(Duration::from_secs(30), &format!("{count} consumers are blocked"), async || {
        let info = String::from_utf8_lossy(client.ask(&["INFO", "clients"]).await.map_err(|error| error.to_string())?).into_owned();
        if info.lines().any(|line| line == wanted) { Ok(()) } else { Err(info) }
    })
    .await
}

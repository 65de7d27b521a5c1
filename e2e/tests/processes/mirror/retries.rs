//! ONCE and locks across planned switchovers.

use super::{mirror, play_pair, port, until_caught_up, until_reported};
use crate::retries::until_counted;
use futures_util::future::try_join_all;
use std::{cell::Cell, time::Duration};
use strata_base::StreamRole::{Standby, Successor};
use strata_e2e::{
    failure::Failure,
    harness::{
        process::{Options, ProcessCluster},
        resp::{Connection, Reply},
        wait,
    },
    say::say,
};

const SWITCHOVERS: usize = 20;

/// Sends a command to both clusters in turn, until one takes it.
async fn at_either(clients: &mut [Connection; 2], line: &str) -> Result<Reply, Failure> {
    loop {
        clients.swap(0, 1);
        match clients[0].call(line).await? {
            Reply::Error(error) if error.starts_with("READONLY") => wait::pause(Duration::from_millis(2)).await,
            reply => return Ok(reply),
        }
    }
}

async fn connect(clusters: [&ProcessCluster; 2]) -> Result<[Connection; 2], Failure> {
    Ok([Connection::open(port(clusters[0])).await?, Connection::open(port(clusters[1])).await?])
}

#[test]
fn retries_count_once_and_locks_hold_across_switchovers() -> Result<(), Failure> {
    play_pair("retries_count_once_and_locks_hold_across_switchovers", Options::three_nodes(2), async |east, west, _| {
        let (east, west) = (&*east, &*west);
        let _mirrors = [mirror(east, west)?, mirror(west, east)?];
        let (total, is_over) = (Cell::new(0), Cell::new(false));
        // Each increment is sent three times, as if two replies were lost.
        let count = async |writer: usize| {
            let (mut clients, mut own) = (connect([east, west]).await?, 0);
            while !is_over.get() {
                own += 1;
                for _ in 0..3 {
                    at_either(&mut clients, &format!("ONCE writer {own} INCR count:{writer}")).await?.check("ONCE", &own.to_string())?;
                }
                total.update(|total| total + 1);
            }
            Ok::<_, Failure>(own)
        };
        let switch = async {
            let (mut clients, mut last_token) = (connect([east, west]).await?, 0);
            for (nth, (old, new)) in (1..=SWITCHOVERS).zip([(east, west), (west, east)].into_iter().cycle()) {
                let token: u64 = at_either(&mut clients, "LOCK door first 600000").await?.to_string().parse().unwrap_or_default();
                assert!(token > std::mem::replace(&mut last_token, token), "the fencing token of switchover {nth}");
                let lost = format!("ONCE switcher {nth} INCR switchovers");
                at_either(&mut clients, &lost).await?.check("ONCE", &nth.to_string())?;
                new.order_role(Some(Successor)).await?;
                old.set_role(Some(Standby)).await?;
                until_reported(new, "the successor is promoted", |shards| shards.iter().all(|shard| !shard.is_standby)).await?;
                let (nth, unlock) = (nth.to_string(), format!("UNLOCK door {token}"));
                let conversation = [(&lost[..], &nth[..]), ("GET switchovers", &nth), ("LOCK door second 1000", "nil"), (&unlock, "OK")];
                super::expect(new, &conversation).await?;
                until_counted(&total, total.get() + 50).await?;
                until_caught_up(old).await?;
            }
            is_over.set(true);
            Ok(())
        };
        let (counts, ()) = tokio::try_join!(try_join_all((0..8).map(count)), switch)?;
        until_caught_up(west).await?;
        for (writer, count) in counts.iter().enumerate() {
            for cluster in [east, west] {
                super::expect(cluster, &[(&format!("GET count:{writer}"), &count.to_string())]).await?;
            }
        }
        say(format!("once_switchovers: {} increments across {SWITCHOVERS} switchovers, each counted once", total.get()));
        Ok(())
    })
}

//! A `sync` that was killed goes on from the source's backlog.

use super::{
    Move, Running, play_move, relay,
    servers::{ALL_TYPES, AWKWARD, Client, LIBRARY, ORDINARY, hold_the_same, write_every},
};
use rustix::process::Signal;
use std::time::Duration;
use strata_e2e::{failure::Failure, harness::process::Options};
use tokio::{net::TcpListener, task::JoinSet};

fn kill(sync: Running) -> Result<(), Failure> {
    sync.ward.signal(Signal::KILL)
}

#[test]
fn a_killed_sync_resumes_without_losing_or_doubling_a_write() -> Result<(), Failure> {
    const NAME: &str = "a_killed_sync_resumes_without_losing_or_doubling_a_write";
    play_move(NAME, Options::one_node(4), async |scene, mut redis, direct, ports| {
        let (relayed, node, mut proxy) = (Move { to: ports.take(), ..direct.clone() }, direct.to, JoinSet::new());
        let listener = TcpListener::bind(("127.0.0.1", relayed.to)).await.map_err(Failure::of("listen"))?;
        proxy.spawn(async move {
            let mut relays = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                relays.spawn(relay(client, node));
            }
        });
        redis.client.repeat(300, ALL_TYPES).await?;
        redis.client.run(&format!("{LIBRARY}; SETRANGE huge 9000000 x; SETRANGE stays 9000000 x")).await?;
        let mut sync = relayed.until_ready("sync").await?;
        redis.client.run("SELECT 1; INCR counter; SET saved 1 PX 5000").await?;
        hold_counter(direct.to).await?;

        // The target has applied these writes, and the marker does not say so. The stream does not select their database again.
        redis.client.run("MULTI; INCR counter; RPUSH once unanswered; EXEC").await?;
        sync.says("a write failed (UNKNOWN").await?;
        kill(sync)?;
        // The target expires `saved` before it hears of this.
        redis.client.run("PERSIST saved; INCR counter; SELECT 0; DEL huge; FUNCTION DELETE answers").await?;
        // A sync is ready only within a second of its source. It copies keys again for these writes, and shares its cores with other scenarios.
        let _application = write_every(Duration::from_millis(3), &[redis.port], [ORDINARY, AWKWARD].concat(), 300, scene.seed).await?;
        let mut sync = direct.until_ready("sync").await?;
        sync.says("resumed, ").await?;
        redis.until_commands(2_000).await?;

        // Under load, a kill most likely falls into a batch.
        kill(sync)?;
        let sync = direct.until_ready("sync").await?;
        direct.run("cut-over --timeout-seconds 120", 1, &["1 keys were left out"]).await?;
        redis.client.run("DEL stays").await?;
        direct.cut_over().await?;
        sync.ends(0, &["resumed, ", " 0 keys left out"]).await?;
        let snapshots = redis.info(&["sync_full"]).await?;
        Failure::unless(snapshots == 1.0, || format!("the source has sent {snapshots} snapshots"))?;
        let libraries: Vec<redis::Value> = Client::connect(direct.to).await?.get("FUNCTION LIST").await?;
        Failure::unless(libraries.is_empty(), || format!("the target has kept a deleted library: {libraries:?}"))?;
        hold_the_same(&[direct.from], direct.to).await
    })
}

/// Waits until the target has the counter in database 1.
async fn hold_counter(port: u16) -> Result<(), Failure> {
    let mut target = Client::connect(port).await?;
    strata_e2e::harness::wait::until(super::SOON, "the target has the counter", async || {
        target.get::<u64>("SELECT 1; GET counter").await.map(drop).map_err(|error| error.to_string())
    })
    .await
}

#[test]
fn a_sync_that_wakes_after_it_was_replaced_writes_nothing() -> Result<(), Failure> {
    play_move("a_sync_that_wakes_after_it_was_replaced_writes_nothing", Options::one_node(1), async |_, mut redis, moving, _| {
        redis.client.run("SET counter 0").await?;
        let stalled = moving.until_ready("sync").await?;
        stalled.ward.signal(Signal::STOP)?;
        let sync = moving.until_ready("sync").await?;
        redis.client.repeat(5, "INCR counter").await?;
        moving.cut_over().await?;
        sync.ends(0, &["resumed, "]).await?;
        stalled.ward.signal(Signal::CONT)?;
        stalled.ends(1, &["only if it was emptied"]).await?;
        hold_the_same(&[moving.from], moving.to).await
    })
}

#[test]
fn a_sync_that_must_not_resume_says_why_and_changes_nothing() -> Result<(), Failure> {
    play_move("a_sync_that_must_not_resume_says_why_and_changes_nothing", Options::one_node(1), async |_, mut redis, moving, _| {
        redis.client.run("SET kept 1; CONFIG SET repl-backlog-size 16kb").await?;
        Move { to: moving.from, ..moving.clone() }.run("compare", 1, &["is the source itself"]).await?;
        let mut sync = moving.until_ready("sync").await?;
        moving.run("sync", 1, &["another `sync`"]).await?;
        Failure::unless(sync.ward.ended().is_none(), || format!("the first run has ended: {}", sync.output()))?;
        kill(sync)?;
        moving.run("cut-over --timeout-seconds 1", 1, &["no sign of life", "no write was refused"]).await?;

        redis.client.repeat(2_000, &format!("SET late {}", "#".repeat(200))).await?;
        moving.run("sync", 1, &["cannot be resumed", "too short", "repl-backlog-size", "FLUSHALL"]).await?;
        let mut target = Client::connect(moving.to).await?;
        let found: u64 = target.get("EXISTS kept late").await?;
        let snapshots = redis.info(&["sync_full"]).await?;
        Failure::unless((found, snapshots) == (1, 1.0), || format!("the target has {found} keys after {snapshots} snapshots"))?;

        redis.client.run("REPLICAOF 127.0.0.1 0; REPLICAOF NO ONE").await?;
        moving.run("sync", 1, &["cannot be resumed", "after a failover"]).await?;
        target.run("FLUSHALL; HSET strata-follow:incomplete owner killed-early").await?;
        moving.run("sync", 1, &["cannot be resumed", "not finished copying a snapshot"]).await.map(drop)
    })
}

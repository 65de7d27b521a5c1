//! A table at its quotas, beside one without any.

use crate::serving::hot_keys::page;
use futures_util::future::try_join_all;
use std::{
    cell::Cell,
    num::NonZeroU64,
    time::{Duration, Instant},
};
use strata_base::SlotRange;
use strata_e2e::{
    failure::Failure,
    harness::{
        process::Options,
        resp::{Connection, Reply},
        wait,
    },
    say::say,
    scene::{Scene, play},
};
use strata_node_api::Quota;

const DEADLINE: Duration = Duration::from_secs(90);

/// Starts a cluster whose table `tenant` has a quota.
async fn start(scene: &mut Scene, quota: Quota) -> Result<(), Failure> {
    scene.cluster.bootstrap().await?;
    scene.cluster.raise_level().await?;
    scene.cluster.serve_table(&mut scene.cluster.catalog().await, "tenant", SlotRange::split_evenly(3)).await?;
    scene.cluster.change_catalog(|catalog| catalog.quotas = [("tenant".to_owned(), quota)].into()).await
}

async fn tenant(scene: &Scene, node: usize) -> Result<Connection, Failure> {
    let mut client = Connection::open(scene.cluster.ports(node).plain).await?;
    client.expect("AUTH tenant secret", "OK").await.map(|()| client)
}

fn is_for_quota(reply: &Reply) -> bool {
    matches!(reply, Reply::Error(error) if error.starts_with("OOM") && error.contains("quota.storage"))
}

async fn until_at_quota(scene: &Scene, is_wanted: bool) -> Result<(), Failure> {
    wait::until(DEADLINE, &format!("all nodes say that the table is at its quota: {is_wanted}"), async || {
        for node in scene.cluster.indexes() {
            let report = scene.cluster.report(node).await?;
            if report.tables.unwrap_or_default().at_quota.is_empty() == is_wanted {
                return Err(format!("node {node} has {:?}", Vec::from_iter(report.shards.iter().map(|shard| shard.half_bytes))));
            }
        }
        Ok(())
    })
    .await
}

#[test]
fn a_table_at_its_quota_of_storage_refuses_growth_until_keys_are_deleted() -> Result<(), Failure> {
    play("a_table_at_its_quota_of_storage_refuses_growth_until_keys_are_deleted", Options::three_nodes(1), async |scene| {
        start(scene, Quota { storage_bytes: Some(16 << 20), ..Quota::default() }).await?;
        let (mut client, mut rng) = (tenant(scene, 0).await?, fastrand::Rng::with_seed(1));
        // Values in records and values apart, about 20 MB after compression.
        let mut set = |key: usize| format!("SET {key} {}", String::from_iter((0..[500, 5_000][key % 2]).map(|_| rng.alphanumeric())));
        for keys in Vec::from_iter(0..10_000).chunks(500) {
            client.send(&Vec::from_iter(keys.iter().map(|key| set(*key)))).await?;
            for _ in keys {
                let reply = client.read().await?;
                assert!(reply.to_string() == "OK" || is_for_quota(&reply), "{reply}");
            }
        }
        until_at_quota(scene, true).await?;
        let keys: usize = client.call("DBSIZE").await?.to_string().parse().map_err(Failure::of("read DBSIZE"))?;
        assert!(keys * 2_750 >= 16 << 20, "only {keys} keys were taken");
        let metrics = page(scene, 0, "/metrics").await?;
        let used = metrics.lines().find_map(|line| line.strip_prefix(r#"strata_quota_storage_used_ratio{table="tenant"} "#)?.parse().ok());
        assert!(used.is_some_and(|used: f64| (0.95..2.0).contains(&used)), "{used:?}");

        scene.cluster.restart(1).await?;
        scene.cluster.until_whole().await?;
        until_at_quota(scene, true).await?;
        let growing = ["SET a 1", "SET b 1", "SET c 1", "EVAL redis.call('del',KEYS[1])return(redis.call('set',KEYS[1],1)) 1 a"];
        for line in growing {
            let reply = client.call(line).await?;
            assert!(is_for_quota(&reply), "{line} gives {reply}");
        }
        client.expect("STRLEN 0", "500").await?;
        Connection::open(scene.cluster.ports(0).plain).await?.expect("SET a 1", "OK").await?;

        let deletes = Vec::from_iter((0..10_000).filter(|key| key % 8 >= 2).map(|key| format!("DEL {key}")));
        client.run(&deletes).await?;
        let begun = Instant::now();
        until_at_quota(scene, false).await?;
        say(format!("refused after {keys} keys; three quarters were deleted, and the refusal ended after {:.0?}", begun.elapsed()));
        wait::until(DEADLINE, "a write is taken", async || client.expect("SET a 1", "OK").await.map_err(|failure| failure.to_string()))
            .await
    })
}

#[test]
fn a_delayed_write_ends_with_its_connection_and_a_large_transaction_passes() -> Result<(), Failure> {
    play("a_delayed_write_ends_with_its_connection_and_a_large_transaction_passes", Options::three_nodes(1), async |scene| {
        start(scene, Quota { write_bytes_per_second: NonZeroU64::new(1_000_000), ..Quota::default() }).await?;
        let large = format!("APPEND large {}", "v".repeat(1_500_000));
        let (mut client, mut leaving) = (tenant(scene, 0).await?, tenant(scene, 0).await?);
        client.expect(&large, "1500000").await?;
        // The reply to PING comes when the write begins to wait.
        leaving.send(&["PING", "SET key old"]).await?;
        leaving.read().await?;
        drop(leaving);
        tenant(scene, 1).await?.expect("SET key new", "OK").await?;
        client.run(&["MULTI", &large, &large, "EXEC"]).await?;
        client.expect_each(&[("STRLEN large", "4500000"), ("GET key", "new")]).await
    })
}

#[test]
fn a_table_is_held_to_its_quota_of_commands_and_another_is_not() -> Result<(), Failure> {
    const RATE: u64 = 500;
    play("a_table_is_held_to_its_quota_of_commands_and_another_is_not", Options::three_nodes(1), async |scene| {
        start(scene, Quota { commands_per_second: NonZeroU64::new(RATE), ..Quota::default() }).await?;
        let (total, begun, scene) = (Cell::new(0), Instant::now(), &*scene);
        let count = async |number: usize| {
            let (mut client, increment, mut own) = (tenant(scene, 0).await?, format!("INCR count:{number}"), 0);
            while total.get() < 5 * RATE {
                if number.is_multiple_of(2) {
                    client.run(&[&increment; 10]).await?.last().expect("there are ten").check("INCR", &(own + 10).to_string())?;
                } else {
                    let replies = client.run(&[&["MULTI"][..], &[&increment[..]; 10], &["EXEC"]].concat()).await?;
                    replies[11].items().last().unwrap_or(&replies[11]).check("EXEC", &(own + 10).to_string())?;
                }
                own += 10;
                total.update(|total| total + 10);
            }
            Ok::<_, Failure>(own)
        };
        let other = async {
            let mut client = Connection::open(scene.cluster.ports(0).plain).await?;
            client.run(&vec!["INCR count"; 20 * RATE as usize]).await.map(|_| total.get())
        };
        let (counts, meanwhile) = tokio::try_join!(try_join_all((0..8).map(count)), other)?;
        let seconds = begun.elapsed().as_secs_f64();
        say(format!("{:.0} commands a second for a quota of {RATE}; by client: {counts:?}", total.get() as f64 / seconds));
        assert!(total.get() as f64 <= RATE as f64 * (seconds + 0.2), "{} commands in {seconds} s", total.get());
        assert!(meanwhile < 5 * RATE, "the other table has waited, too");
        Ok(())
    })
}

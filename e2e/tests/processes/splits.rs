//! What clients see while shards split.

use crate::bulk;
use redis::{Value, cmd};
use std::{cell::Cell, collections::BTreeSet, sync::Arc, time::Duration};
use strata_archive::restore::Target;
use strata_base::SlotRange;
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, wait},
    scene::{Scene, play, play_archived},
    workload::{
        Size,
        client::{Door, RedisClient},
        patient::PatientClients,
        slot::key_within,
    },
};

#[test]
fn shards_split_under_load_and_are_restored() -> Result<(), Failure> {
    play_archived("shards_split_under_load_and_are_restored", Options::three_nodes(1), async |scene, _| {
        scene.cluster.bootstrap_archived().await?;
        let (load, patient) = (scene.load(Size::default()), PatientClients::start(&Arc::new(scene.endpoints())));
        for ordinal in [0, 1, 0] {
            load.until_acknowledged(200).await?;
            scene.cluster.finish_splits().await?;
            scene.cluster.begin_split(scene.cluster.shards()[ordinal]).await?;
            load.turn_page();
        }
        let failed = patient.finish().await?.failed;
        Failure::unless(failed.is_empty(), || format!("requests failed: {failed:?}"))?;
        scene.judge_and_keep(load).await?;
        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;
        crate::archive::is_sound_but_for_orphans(scene).await?;
        scene.cluster.restore(Target::Latest).await?;
        scene.judge_kept().await
    })
}

#[test]
fn splits_that_overlap_lose_no_write_and_are_restored() -> Result<(), Failure> {
    play_archived("splits_that_overlap_lose_no_write_and_are_restored", Options::three_nodes(3), async |scene, _| {
        scene.cluster.bootstrap_archived().await?;
        let load = scene.load(Size::default());
        load.until_acknowledged(200).await?;
        for parent in scene.cluster.shards() {
            scene.cluster.begin_split(parent).await?;
        }
        assert_eq!(scene.cluster.catalog().await.splits.len(), 3);
        scene.cluster.finish_splits().await?;
        scene.judge_and_keep(load).await?;
        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;
        scene.cluster.restore(Target::Latest).await?;
        scene.judge_kept().await
    })
}

#[test]
fn scans_watches_and_blocked_clients_go_on_across_a_split() -> Result<(), Failure> {
    play("scans_watches_and_blocked_clients_go_on_across_a_split", Options::three_nodes(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let [mut client, mut watcher, mut blocked] = [0, 1, 2].map(|node| scene.client(Door::Plain, node));
        let keys: BTreeSet<String> = (0..300).map(|number| format!("key-{number}")).collect();
        for key in &keys {
            ask::<()>(&mut client, cmd("SET").arg(key).arg(key)).await?;
        }
        let [watched, queue] = ["key-", "queue-"].map(|prefix| key_within(SlotRange::split_evenly(2)[1], prefix));
        ask::<()>(&mut watcher, cmd("WATCH").arg(&watched)).await?;
        let (mut cursor, mut scanned): (u64, BTreeSet<String>) = ask(&mut client, cmd("SCAN").arg(0).arg("COUNT").arg(100)).await?;

        let pop = async { ask::<(String, String)>(&mut blocked, cmd("BLPOP").arg(&queue).arg(0)).await };
        let split = async {
            scene.cluster.begin_split(scene.cluster.shards()[0]).await?;
            ask::<()>(&mut client, cmd("RPUSH").arg(&queue).arg("job")).await
        };
        assert_eq!(tokio::try_join!(pop, split)?.0.1, "job");

        while cursor != 0 {
            let (next, page): (u64, Vec<String>) = ask(&mut client, cmd("SCAN").arg(cursor)).await?;
            scanned.extend(page);
            cursor = next;
        }
        assert_eq!(scanned, keys);
        assert_eq!(ask::<BTreeSet<String>>(&mut client, cmd("MGET").arg(&keys)).await?, keys);
        ask::<()>(&mut client, cmd("SET").arg(&watched).arg("changed")).await?;
        ask::<()>(&mut watcher, &cmd("MULTI")).await?;
        ask::<()>(&mut watcher, cmd("DEL").arg(&watched)).await?;
        assert_eq!(ask::<Value>(&mut watcher, &cmd("EXEC")).await?, Value::Nil);
        scene.cluster.finish_splits().await?;
        assert_eq!(ask::<usize>(&mut client, &cmd("DBSIZE")).await?, keys.len());
        Ok(())
    })
}

#[test]
fn mget_keeps_the_order_of_its_keys_while_shards_split() -> Result<(), Failure> {
    play("mget_keeps_the_order_of_its_keys_while_shards_split", Options::three_nodes(2), async |scene| {
        scene.cluster.bootstrap().await?;
        let mut clients = [0, 1, 2].map(|node| scene.client(Door::Plain, node));
        let keys: Vec<String> = (0..40).map(|number| format!("key-{number}")).collect();
        ask::<()>(&mut clients[0], cmd("MSET").arg(keys.iter().zip(&keys).collect::<Vec<_>>())).await?;
        let is_splitting = Cell::new(true);
        let reads = clients.map(async |mut client| {
            while is_splitting.get() {
                assert_eq!(ask::<Vec<String>>(&mut client, cmd("MGET").arg(&keys)).await?, keys);
            }
            Ok::<(), Failure>(())
        });
        let splits = async {
            for ordinal in [0, 1] {
                scene.cluster.begin_split(scene.cluster.shards()[ordinal]).await?;
                scene.cluster.finish_splits().await?;
            }
            is_splitting.set(false);
            Ok(())
        };
        tokio::try_join!(futures_util::future::try_join_all(reads), splits).map(drop)
    })
}

#[test]
fn each_half_frees_the_space_of_the_other() -> Result<(), Failure> {
    const BYTES: u64 = 32 << 20;
    play("each_half_frees_the_space_of_the_other", Options::one_node(1), async |scene| {
        scene.cluster.bootstrap().await?;
        bulk::write(scene, &[0], BYTES as usize).join_all().await;
        scene.cluster.begin_split(scene.cluster.shards()[0]).await?;
        scene.cluster.finish_splits().await?;
        until_each_shard_has(scene, BYTES / 2).await
    })
}

async fn until_each_shard_has(scene: &Scene, wanted: u64) -> Result<(), Failure> {
    wait::until(Duration::from_secs(30), "files and estimates have the size of the data", async || {
        let shards = scene.cluster.report(0).await?.shards;
        let sizes: Vec<_> = shards.iter().map(|shard| (shard.file_bytes, shard.half_bytes.unwrap_or_default())).collect();
        let is_near = |(files, halves): &(u64, [u64; 2])| {
            files.abs_diff(wanted) < wanted / 5 && halves.iter().all(|half| half.abs_diff(wanted / 2) < wanted / 4)
        };
        if sizes.iter().all(is_near) { Ok(()) } else { Err(format!("{sizes:?}")) }
    })
    .await
}

async fn ask<T: redis::FromRedisValue>(client: &mut RedisClient, command: &redis::Cmd) -> Result<T, Failure> {
    redis::from_redis_value(client.ask(command).await.map_err(Failure::Broken)?).map_err(Failure::of("read a reply"))
}

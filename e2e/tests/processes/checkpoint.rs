//! Checkpoints: what they cost where nothing changed, and where little did.

use redis::Value;
use std::{collections::BTreeMap, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, s3_proxy::Traffic, wait},
    say::say,
    scene::{Scene, play_archived},
    workload::{Size, client::Door},
};
use strata_node_api::OrderKind;

/// How long a write may wait for a leader.
const WRITE_DEADLINE: Duration = Duration::from_secs(60);

#[test]
fn a_checkpoint_of_what_did_not_change_uploads_nothing() -> Result<(), Failure> {
    play_archived("a_checkpoint_of_what_did_not_change_uploads_nothing", Options::three_nodes(4), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let load = scene.load(Size::default());
        load.until_acknowledged(1_000).await?;
        scene.judge(load).await?;
        // The load left keys that expire, which changes a shard, too.
        let mut client = scene.client(Door::Plain, 0);
        client.ask(&redis::cmd("FLUSHALL")).await.map_err(Failure::Broken)?;
        for number in 0..100 {
            client.ask(redis::cmd("SET").arg(number).arg("stays")).await.map_err(Failure::Broken)?;
        }
        let begun = ground.proxy.traffic();
        scene.cluster.checkpoint_all().await?;
        let first = ground.proxy.traffic();
        Failure::unless(files(&first.since(&begun)) > 0, || "the first checkpoint uploads files".to_owned())?;
        let again = scene.cluster.checkpoint_all().await?;
        let second = ground.proxy.traffic();
        let uploaded = files(&second.since(&first));
        Failure::unless(uploaded == 0, || format!("nothing changed, and {uploaded} files were uploaded"))?;

        let answer = client.ask(redis::cmd("SET").arg("one").arg("more")).await;
        Failure::unless(answer == Ok(Value::Okay), || format!("a write was answered with {answer:?}"))?;
        let last = scene.cluster.checkpoint_all().await?;
        let third = ground.proxy.traffic();
        let changed = last.iter().filter(|(shard, checkpoint)| again[shard].number != checkpoint.number).count();
        Failure::unless(changed == 1, || format!("one shard changed, and {changed} have a new checkpoint"))?;
        let (whole, part) = (files(&first.since(&begun)), files(&third.since(&second)));
        say(format!("checkpoint files: first={whole} unchanged=0 one_write={part}"));
        super::archive::is_sound(scene).await
    })
}

/// How many tablet files were uploaded, in one piece or several.
fn files(traffic: &Traffic) -> usize {
    traffic.requests.keys().filter(|(method, path)| method == "PUT" && path.contains("/file/")).count()
}

/// `STRATA_CHECKPOINT_MIB` chooses another amount of data than 32 MiB. Gibibytes need `STRATA_SCENARIO_SECONDS`, too.
#[test]
fn a_checkpoint_after_a_rolling_restart_uploads_only_new_files() -> Result<(), Failure> {
    let mebibytes = std::env::var("STRATA_CHECKPOINT_MIB").map_or(Ok(32), |text| text.parse::<usize>());
    let bytes = mebibytes.map_err(Failure::of("take STRATA_CHECKPOINT_MIB for a number"))? << 20;
    let name = "a_checkpoint_after_a_rolling_restart_uploads_only_new_files";
    const VALUE_BYTES: usize = 64 << 10;
    play_archived(name, Options::three_nodes(4), async |scene, ground| {
        let stored_bytes = || -> Result<u64, Failure> {
            Ok(ground.store.sizes("scenario")?.into_iter().filter(|(key, _)| key.contains("/file/")).map(|(_, size)| size).sum())
        };
        let mut rng = fastrand::Rng::with_seed(1);
        let mut write = async |scene: &Scene, count: usize| {
            let mut client = scene.client(Door::Plain, 0);
            for _ in 0..count {
                let (key, mut value) = (rng.u64(..), vec![0; VALUE_BYTES]);
                rng.fill(&mut value);
                wait::until(WRITE_DEADLINE, "a value is set", async || client.ask(redis::cmd("SET").arg(key).arg(&value)).await).await?;
            }
            Ok::<(), Failure>(())
        };
        scene.cluster.bootstrap_archived().await?;
        write(scene, bytes / VALUE_BYTES).await?;
        scene.cluster.checkpoint_all().await?;
        let (whole, mut keepers) = (stored_bytes()?, BTreeMap::new());
        for shard in scene.cluster.shards() {
            keepers.insert(shard, scene.cluster.leader_now(shard).await?.0);
        }
        for node in scene.cluster.indexes() {
            scene.cluster.shut_down(node).await?;
            scene.cluster.restart(node).await?;
            scene.cluster.until_whole().await?;
        }
        scene.cluster.until_published().await?;
        write(scene, 8).await?;
        // One node at a time: nodes that all give their leaders away hand them back and forth.
        for (shard, keeper) in &keepers {
            scene.cluster.obey(*keeper, OrderKind::EvictLeaders { for_millis: 60_000 }).await?;
            wait::until(WRITE_DEADLINE, "another node leads the shard", async || {
                let leader = scene.cluster.view().await.leader(*shard).map(|(leader, _)| leader);
                leader.filter(|leader| leader != keeper).ok_or_else(|| format!("its leader is {leader:?}"))
            })
            .await?;
            scene.cluster.obey(*keeper, OrderKind::EvictLeaders { for_millis: 0 }).await?;
        }
        let view = scene.cluster.until_whole().await?;
        let moved = keepers.iter().filter(|(shard, keeper)| view.leader(**shard).is_some_and(|(leader, _)| leader != **keeper)).count();
        scene.cluster.checkpoint_all().await?;
        let new = stored_bytes()? - whole;
        say(format!("checkpoint after a rolling restart: first={whole} new={new} bytes, moved_leaders={moved}"));
        Failure::unless(moved > 0 && new > 0 && new * 20 < whole, || format!("{new} of {whole} bytes, {moved} leaders moved"))?;
        super::archive::is_sound_but_for_orphans(scene).await
    })
}

//! What people do with volumes and stores: an older snapshot of all volumes comes back, and a cluster is pointed at a store without its archive.

use std::time::Duration;
use strata_archive::{
    format::documents::{Document, Owner},
    restore::Target,
};
use strata_base::IncarnationId;
use strata_e2e::{
    failure::Failure,
    harness::{folder::copy, process::Options, s3_proxy::Mode, wait},
    scene::{Scene, play_archived},
    workload::client::{Door, RedisClient},
};

/// How long it may take until all nodes know what is wrong with the archive.
const NOTICED_DEADLINE: Duration = Duration::from_secs(60);

/// Where the objects of the cluster lie.
const PATH: &str = "scenario/archive";

async fn set(client: &mut RedisClient, key: &str, value: &str) -> Result<(), Failure> {
    let what = format!("{key} is set");
    wait::until(NOTICED_DEADLINE, &what, async || client.ask(redis::cmd("SET").arg(key).arg(value)).await.map(drop)).await
}

/// Waits until at least `nodes` nodes report a problem of this class.
async fn until_reported(scene: &Scene, class: &str, nodes: usize) -> Result<(), Failure> {
    wait::until(NOTICED_DEADLINE, &format!("{nodes} nodes report {class}"), async || {
        let problems = scene.cluster.archive_problems().await;
        let found = problems.values().filter(|problem| *problem == class).count();
        if found >= nodes { Ok(()) } else { Err(scene.cluster.archives().await) }
    })
    .await
}

#[test]
fn volumes_that_were_rolled_back_take_no_writes_and_archive_nothing() -> Result<(), Failure> {
    const NAME: &str = "volumes_that_were_rolled_back_take_no_writes_and_archive_nothing";
    play_archived(NAME, Options::three_nodes(4), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        set(&mut client, "key", "before the snapshot").await?;
        scene.cluster.until_archived().await?;
        let nodes: Vec<usize> = scene.cluster.indexes().collect();
        let snapshot = |node: usize| scene.cluster.folder().join(format!("snapshot-{node}"));
        let snapshots: Vec<_> = nodes.iter().map(|node| snapshot(*node)).collect();
        scene.cluster.kill_all(&nodes);
        for node in &nodes {
            copy(&scene.cluster.disk(*node), &snapshots[*node])?;
        }
        scene.cluster.restart_all().await?;
        set(&mut client, "key", "after the snapshot").await?;
        scene.cluster.until_archived().await?;
        let planned = scene.cluster.plan_restore(Target::Latest).await.map_err(Failure::of("read the bucket"))?;

        scene.cluster.kill_all(&nodes);
        for node in &nodes {
            scene.cluster.replace_disk(*node, &snapshots[*node])?;
        }
        let before = ground.store.keys(PATH)?;
        scene.cluster.restart_all().await?;
        until_reported(scene, "VolumesBehind", nodes.len()).await?;
        let mut client = scene.client(Door::Plain, 0);
        let refused = client.ask(redis::cmd("SET").arg("key").arg("lost")).await;
        Failure::unless(refused.as_ref().is_err_and(|why| why.contains("MISCONF")), || format!("a write was answered {refused:?}"))?;
        let read = client.ask(redis::cmd("EXISTS").arg("key")).await;
        Failure::unless(read == Ok(redis::Value::Int(1)), || format!("a read was answered {read:?}"))?;
        let after = ground.store.keys(PATH)?;
        Failure::unless(after == before, || format!("the cluster archived {} objects", after.len() - before.len()))?;
        let again = scene.cluster.plan_restore(Target::Latest).await.map_err(Failure::of("read the bucket"))?;
        Failure::unless(again == planned, || format!("the bucket had {planned:?}, and has {again:?}"))
    })
}

#[test]
fn a_store_without_the_archive_is_named_until_the_archive_is_copied_there() -> Result<(), Failure> {
    const NAME: &str = "a_store_without_the_archive_is_named_until_the_archive_is_copied_there";
    play_archived(NAME, Options::three_nodes(4), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        set(&mut client, "key", "archived").await?;
        scene.cluster.until_archived().await?;
        let nodes: Vec<usize> = scene.cluster.indexes().collect();
        scene.cluster.kill_all(&nodes);
        let (archive, elsewhere) = (ground.store.object(PATH), scene.cluster.folder().join("elsewhere"));
        copy(&archive, &elsewhere)?;
        std::fs::remove_dir_all(&archive).map_err(Failure::of("empty the store"))?;
        scene.cluster.restart_all().await?;
        until_reported(scene, "ArchiveMissing", 1).await?;
        set(&mut client, "key", "only on the nodes").await?;
        let promised = scene.cluster.recovery().await.latest();
        Failure::unless(promised == 0, || format!("an empty store is said to hold everything up to {promised}"))?;
        Failure::unless(!archive.exists(), || "the cluster archives into a store without its archive".to_owned())?;

        copy(&elsewhere, &archive)?;
        scene.cluster.until_archived().await?;
        let report = scene.cluster.verify_bucket().await?;
        Failure::unless(report.is_sound(), || format!("the bucket is not sound: {report:?}"))
    })
}

#[test]
fn former_followers_confirm_nothing_in_an_older_copy_of_the_bucket() -> Result<(), Failure> {
    play_archived("former_followers_confirm_nothing_in_an_older_copy_of_the_bucket", Options::three_nodes(1), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        scene.cluster.until_archived().await?;
        let (copied, mut client) = (ground.store.keys(PATH)?, scene.client(Door::Plain, 0));
        // Followers hear that the first write is archived before they get the second one.
        for value in ["first", "second"] {
            set(&mut client, "key", value).await?;
            scene.cluster.until_archived().await?;
        }
        scene.cluster.until_converged().await?;
        let leader = scene.cluster.leader_now(scene.cluster.shards()[0]).await?.0;
        ground.proxy.set_mode(Mode::Refuse);
        scene.cluster.kill(leader);
        let mut later = Vec::new();
        for key in ground.store.keys(PATH)?.into_iter().filter(|key| key.contains("/log/") && !copied.contains(key)) {
            let bytes = ground.store.read(&key)?;
            ground.store.remove(&key)?;
            later.push((key, bytes));
        }
        ground.proxy.set_mode(Mode::Pass);

        let mut client = scene.client(Door::Plain, (leader + 1) % 3);
        set(&mut client, "key", "behind the hole").await?;
        until_reported(scene, "ArchiveMissing", 1).await?;
        let reply = client.ask(redis::cmd("WAITARCHIVED").arg(0)).await;
        Failure::unless(reply != Ok(redis::Value::Int(1)), || "a write behind the hole is confirmed".to_owned())?;

        later.iter().try_for_each(|(key, bytes)| ground.store.write(key, bytes))?;
        scene.cluster.restart(leader).await?;
        scene.cluster.until_archived().await?;
        let report = scene.cluster.verify_bucket().await?;
        Failure::unless(report.is_sound(), || format!("the bucket is not sound: {report:?}"))
    })
}

#[test]
fn a_cluster_whose_path_was_taken_over_refuses_writes_also_after_a_restart_without_its_store() -> Result<(), Failure> {
    const NAME: &str = "a_cluster_whose_path_was_taken_over_refuses_writes_also_after_a_restart_without_its_store";
    play_archived(NAME, Options::three_nodes(4), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        scene.cluster.until_archived().await?;
        let (key, nodes) = (format!("{PATH}/OWNER"), Vec::from_iter(scene.cluster.indexes()));
        let owner = Owner::decode(&ground.store.read(&key)?).map_err(Failure::of("decode OWNER"))?;
        ground.store.write(&key, &Owner { incarnation: IncarnationId(99), ..owner.clone() }.encode())?;
        until_reported(scene, "ForeignOwner", nodes.len()).await?;
        all_shards_refuse_writes(scene).await?;

        scene.cluster.kill_all(&nodes);
        ground.proxy.set_mode(Mode::Refuse);
        scene.cluster.restart_all().await?;
        all_shards_refuse_writes(scene).await?;

        ground.store.write(&key, &owner.encode())?;
        ground.proxy.set_mode(Mode::Pass);
        set(&mut scene.client(Door::Plain, 0), "key", "the path is its own again").await?;
        scene.cluster.until_archived().await.map(drop)
    })
}

async fn all_shards_refuse_writes(scene: &Scene) -> Result<(), Failure> {
    let mut client = scene.client(Door::Plain, 0);
    for key in 0..20 {
        wait::until(NOTICED_DEADLINE, "a read is served", async || client.ask(redis::cmd("GET").arg(key)).await).await?;
        let reply = client.ask(redis::cmd("SET").arg(key).arg("lost")).await;
        Failure::unless(reply.as_ref().is_err_and(|why| why.contains("MISCONF")), || format!("a write was answered {reply:?}"))?;
    }
    Ok(())
}

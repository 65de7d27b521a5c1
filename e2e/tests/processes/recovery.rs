//! Two of three stores are lost for good, and the third goes on.

use std::{sync::Arc, time::Duration};
use strata_archive::restore::Target;
use strata_base::{FeatureLevel, StreamRole};
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, wait},
    scene::{Scene, play_archived},
    workload::{Size, client::Door, log_of_acks::Acks},
};
use strata_node_api::{Answer, OrderKind};

#[test]
fn a_recovery_keeps_what_the_bucket_or_the_survivor_had() -> Result<(), Failure> {
    play_archived("a_recovery_keeps_what_the_bucket_or_the_survivor_had", Options::three_nodes(2), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        scene.cluster.change_catalog(|catalog| catalog.feature_level = FeatureLevel::FORCED_RECOVERY).await?;
        let claim = scene.cluster.first_claim();
        a_shard_with_a_quorum_refuses(scene).await?;

        // Only the bucket has these writes.
        scene.cluster.until_converged().await?;
        scene.cluster.kill(0);
        let mut acks = write(scene, &[1, 2], 1).await?;
        scene.cluster.until_archived().await?;
        scene.cluster.kill_all(&[1, 2]);
        scene.cluster.restart(0).await?;
        scene.cluster.recover_from(0).await?;
        acks.judge(&Arc::new(scene.endpoints_of(&[0]))).await?;
        lost_stores_that_return_stop(scene).await?;
        scene.cluster.rebuild_from(0, claim.clone()).await?;

        // Only the survivor has these.
        ground.store.stop();
        acks.append(write(scene, &[0, 1, 2], 2).await?);
        scene.cluster.until_converged().await?;
        scene.cluster.kill_all(&[0, 1]);
        ground.store.resume().await?;
        until_cut_off(scene, 2).await?;
        scene.cluster.recover_from(2).await?;
        scene.cluster.rebuild_from(2, claim).await?;
        acks.append(write(scene, &[0, 1, 2], 3).await?);
        acks.judge(&Arc::new(scene.endpoints())).await?;

        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;
        crate::archive::is_sound_but_for_orphans(scene).await?;
        scene.cluster.restore(Target::Latest).await?;
        acks.judge(&Arc::new(scene.endpoints())).await
    })
}

#[test]
fn both_halves_of_an_unpublished_split_are_recovered_and_restored() -> Result<(), Failure> {
    recover_amid_split("both_halves_of_an_unpublished_split_are_recovered_and_restored", None)
}

/// Here the parent holds its log back until the split is published.
#[test]
fn an_unpublished_split_with_a_stream_is_recovered_and_restored() -> Result<(), Failure> {
    recover_amid_split("an_unpublished_split_with_a_stream_is_recovered_and_restored", Some(StreamRole::Primary))
}

fn recover_amid_split(name: &'static str, role: Option<StreamRole>) -> Result<(), Failure> {
    play_archived(name, Options::three_nodes(1), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        // This also raises the feature level, which needs the bucket.
        scene.cluster.set_role(role).await?;
        let claim = scene.cluster.first_claim();
        let mut acks = write(scene, &[0, 1, 2], 1).await?;
        scene.cluster.until_archived().await?;

        ground.store.stop();
        scene.cluster.order_split(scene.cluster.shards()[0]).await?;
        scene.cluster.until_converged().await?;
        acks.append(write(scene, &[0, 1, 2], 2).await?);
        scene.cluster.until_converged().await?;
        scene.cluster.kill_all(&[0, 1]);
        until_cut_off(scene, 2).await?;
        ground.store.resume().await?;
        assert!(scene.cluster.catalog().await.ordered_split().is_some(), "the split is not published");

        scene.cluster.recover_from(2).await?;
        scene.cluster.until_split_is_published().await?;
        let recoveries = scene.cluster.catalog().await.recoveries;
        assert_eq!(recoveries.iter().filter(|recovery| recovery.fork.is_some()).count(), 2, "{recoveries:?}");
        scene.cluster.rebuild_from(2, claim).await?;
        acks.append(write(scene, &[0, 1, 2], 3).await?);

        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;
        crate::archive::is_sound_but_for_orphans(scene).await?;
        scene.cluster.restore(Target::Latest).await?;
        acks.judge(&Arc::new(scene.endpoints())).await
    })
}

async fn until_cut_off(scene: &Scene, survivor: usize) -> Result<(), Failure> {
    wait::until(Duration::from_secs(30), "the survivor counts as cut off", async || {
        let heard = scene.cluster.report(survivor).await?.heard;
        if heard.iter().all(|one| one.millis_ago > 5_000) { Ok(()) } else { Err(format!("{heard:?}")) }
    })
    .await
}

async fn write(scene: &Scene, nodes: &[usize], page: u64) -> Result<Acks, Failure> {
    let load = scene.load_on(nodes, Size { registers: 0, counters: 0, page, ..Size::default() });
    load.until_acknowledged(200).await?;
    Ok(load.finish().await?.acks)
}

async fn a_shard_with_a_quorum_refuses(scene: &Scene) -> Result<(), Failure> {
    let (leader, led) = scene.cluster.leader_now(scene.cluster.shards()[0]).await?;
    let answer = scene
        .cluster
        .order((leader + 1) % 3, OrderKind::ForceMembers { shard: led.shard, shard_epoch: led.shard_epoch, accepted_hole: None })
        .await;
    Failure::unless(matches!(&answer, Ok(Answer::Refused { message, .. }) if message.contains("has a quorum")), || format!("{answer:?}"))
}

/// Together they would have a quorum, and no operator tells them anything.
async fn lost_stores_that_return_stop(scene: &mut Scene) -> Result<(), Failure> {
    scene.cluster.restart_all().await?;
    for node in [1, 2] {
        wait::until(Duration::from_secs(30), "a lost store has stopped its replicas", async || {
            let shards = scene.cluster.report(node).await?.shards;
            if shards.iter().all(|replica| replica.stopped.is_some()) { Ok(()) } else { Err(format!("{shards:?}")) }
        })
        .await?;
    }
    let reply = scene.client_of(Door::Cluster, 1).ask(redis::cmd("SET").arg("late").arg(1)).await;
    // The client may have been sent on to the survivor.
    let kept = scene.client_of(Door::Plain, 0).ask(redis::cmd("EXISTS").arg("late")).await;
    Failure::unless(reply.is_err() || kept == Ok(redis::Value::Int(1)), || "a lost store has acknowledged a write".to_owned())
}

//! The feature level is raised under load. With `make upgrade`, the cluster begins with an older build, and is upgraded, rolled back and upgraded before that.

use crate::scripts::ask;
use std::{path::Path, sync::Arc, time::Duration};
use strata_archive::restore::Target;
use strata_base::FeatureLevel;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{node_binary, old_programs},
        process::Options,
        socket::Socket,
        wait,
    },
    say::say,
    scene::{Scene, play_archived},
    workload::{Load, Size, patient::PatientClients},
};
use strata_engine::identity::Identity;
use strata_node_api::{Catalog, OrderKind};

const DEADLINE: Duration = Duration::from_secs(30);

#[test]
fn a_cluster_is_upgraded_under_load_and_keeps_its_level() -> Result<(), Failure> {
    play_archived("a_cluster_is_upgraded_under_load_and_keeps_its_level", Options::three_nodes(4), async |scene, _ground| {
        let (old, new) = (old_programs().map(|folder| folder.join("strata-node")), node_binary()?);
        if let Some(old) = &old {
            scene.cluster.indexes().for_each(|node| scene.cluster.set_binary(node, old));
            scene.cluster.lose_everything().await?;
        }
        scene.cluster.bootstrap_archived().await?;
        let old_level = scene.cluster.report(0).await.map_err(Failure::Broken)?.newest_level;
        let (load, patient) = (scene.load(Size::default()), PatientClients::start(&Arc::new(scene.endpoints())));
        let rollouts: Vec<_> = old.iter().flat_map(|old| [&new, old, &new]).collect();
        for binary in &rollouts {
            roll_out(scene, &load, binary).await?;
        }
        let catalog = Catalog { version: 1, feature_level: FeatureLevel::NEWEST, ..Catalog::default() };
        let raise = OrderKind::ChangeCatalog { catalog };
        wait::until(DEADLINE, "the level is agreed", async || scene.cluster.order_path_holder(raise.clone()).await).await?;
        until_volumes_have_level(scene).await?;
        load.until_acknowledged(200).await?;
        let done = patient.finish().await?;
        say(format!("upgrade: rollouts={} served={} repeated={} failed={}", rollouts.len(), done.served, done.repeated, done.failed.len()));
        Failure::unless(done.failed.is_empty(), || format!("requests failed: {:?}", done.failed))?;
        scene.judge_and_keep(load).await?;

        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;
        scene.cluster.restore(Target::Latest).await?;
        until_volumes_have_level(scene).await?;
        scene.judge_kept().await?;
        refuses_newer_volume(scene, old.as_deref().filter(|_| old_level < FeatureLevel::NEWEST)).await
    })
}

/// Restarts one node after the other with another program. In every mix of builds, each node leads shards and writes checkpoints.
async fn roll_out(scene: &mut Scene, load: &Load, binary: &Path) -> Result<(), Failure> {
    for node in scene.cluster.indexes() {
        scene.cluster.shut_down(node).await?;
        scene.cluster.set_binary(node, binary);
        scene.cluster.restart(node).await?;
        scene.cluster.until_ready(node).await?;
        scene.cluster.spread_leaders().await?;
        load.turn_page();
        load.until_acknowledged(200).await?;
        scene.cluster.checkpoint_all().await?;
        call_new_function(scene, node).await?;
    }
    Ok(())
}

/// Replaces a library through one node and calls it through all. Builds differ in how they ask each other for libraries.
async fn call_new_function(scene: &Scene, loader: usize) -> Result<(), Failure> {
    let connect = |node| Socket::connect(scene.cluster.ports(node).plain);
    let library = format!("#!lua name=l\nredis.register_function('f', function() return {loader} end)");
    ask(&mut connect(loader).await?, &["FUNCTION", "LOAD", "REPLACE", &library], "$1 l ").await?;
    for node in scene.cluster.indexes() {
        ask(&mut connect(node).await?, &["FCALL", "f", "0"], &format!(":{loader} ")).await?;
    }
    Ok(())
}

fn identity(scene: &Scene, node: usize) -> Result<Identity, String> {
    Identity::load(&scene.cluster.disk(node)).map_err(|error| error.to_string())?.ok_or_else(|| format!("node {node} has no store"))
}

async fn until_volumes_have_level(scene: &Scene) -> Result<(), Failure> {
    wait::until(DEADLINE, "every volume records the newest level", async || {
        scene.cluster.indexes().try_for_each(|node| match FeatureLevel(identity(scene, node)?.format) {
            FeatureLevel::NEWEST => Ok(()),
            level => Err(format!("node {node} is at level {level}")),
        })
    })
    .await
}

/// A build of a lower level refuses the volume; without such a build, this one refuses a volume of the next level.
async fn refuses_newer_volume(scene: &mut Scene, too_old: Option<&Path>) -> Result<(), Failure> {
    scene.cluster.kill(0);
    let (disk, before) = (scene.cluster.disk(0), identity(scene, 0).map_err(Failure::Broken)?);
    match too_old {
        Some(binary) => scene.cluster.set_binary(0, binary),
        None => Identity { format: before.format + 1, ..before.clone() }.store(&disk).map_err(Failure::of("raise the level"))?,
    }
    scene.cluster.launch(0)?;
    let refusal = wait::until(DEADLINE, "the node refuses its volume", async || {
        let last = scene.cluster.last_words(0).lines().last().unwrap_or_default().to_owned();
        if last.ends_with("use a newer build") { Ok(last) } else { Err(last) }
    });
    say(refusal.await?);
    before.store(&disk).map_err(Failure::of("put the level back"))?;
    scene.cluster.set_binary(0, &node_binary()?);
    scene.cluster.restart(0).await?;
    scene.cluster.until_ready(0).await
}

//! The steps of the guide to upgrades, under load. Without `make upgrade` there is no older build, and only the feature level is raised.

use crate::world::World;
use std::{path::Path, time::Duration};
use strata_base::FeatureLevel;
use strata_crds::{ErrorClass, KVClusterStatus};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{cluster::Cluster, install, lab, manifest::manifest},
        node_process::old_programs,
        wait,
    },
    say::say,
    workload::patient::PatientClients,
};

/// The tag of the older build's image.
const OLD: &str = "0.0.0-old";
const NEWEST: i32 = FeatureLevel::NEWEST.0.cast_signed();
const DEADLINE: Duration = Duration::from_secs(120);

pub async fn a_cluster_is_upgraded_under_load(world: &mut World) -> Result<(), Failure> {
    let old = old_programs();
    let cluster = match &old {
        Some(programs) => begin_old(world, programs).await?,
        None => begin_at_first_level(world).await?,
    };
    let begun_at = level_of(&cluster).await?;
    let (load, patient) = (world.load(&cluster).await?, PatientClients::start(&cluster.endpoints().await?.into()));
    let mut is_too_old = false;
    if old.is_some() {
        // A Role that somebody wrote for an operator without mirrors.
        rename_in_role(world, "deployments", "nothings").await?;
        set_operator(world, &install::image()).await?;
        for version in [install::VERSION, OLD, install::VERSION] {
            let level = roll_out(&cluster, version).await?.feature_level;
            say(format!("all pods run {version}: {level:?}"));
            is_too_old |= level.is_some_and(|level| level.supported < Some(NEWEST));
            load.turn_page();
        }
        rename_in_role(world, "nothings", "deployments").await?;
    }
    let level = level_of(&cluster).await?;
    Failure::unless(level == begun_at, || format!("the level went from {begun_at:?} to {level:?} although nobody raised it"))?;
    world.kube.patch("kvc", &cluster.name, &format!("spec: {{featureLevel: {NEWEST}}}")).await?;
    let is_raised = |status: &KVClusterStatus| match status.feature_level {
        Some(level) if level.current == NEWEST => Ok(()),
        level => Err(format!("{level:?}, {:?}", status.waiting)),
    };
    cluster.until(DEADLINE, "has the newest level", is_raised).await?;
    load.until_acknowledged(200).await?;
    if is_too_old {
        roll_back_too_late(&cluster).await?;
    }
    let done = patient.finish().await?;
    say(format!("upgrade: served={} repeated={} failed={}", done.served, done.repeated, done.failed.len()));
    Failure::unless(done.failed.is_empty(), || format!("requests failed: {:?}", done.failed))?;
    world.judge(&cluster, load).await?;
    world.remove(&cluster).await?;
    world.lab.cache_dns(lab::CachedFor::Pods).await?;
    let level = level_of(&world.cluster().await?).await?;
    Failure::unless(level == Some(NEWEST), || format!("a cluster that declares no level has {level:?}"))
}

async fn level_of(cluster: &Cluster) -> Result<Option<i32>, Failure> {
    Ok(cluster.until_whole().await?.feature_level.map(|level| level.current))
}

/// A cluster that was created at level 1, and no longer declares a level.
async fn begin_at_first_level(world: &World) -> Result<Cluster, Failure> {
    let cluster = world.declare("upgraded", "  featureLevel: 1\n").await?;
    world.kube.patch("kvc", &cluster.name, "spec: {featureLevel: null}").await?;
    Ok(cluster)
}

/// A cluster of older nodes, created by the older operator.
async fn begin_old(world: &World, programs: &Path) -> Result<Cluster, Failure> {
    let (image, archive) = (install::image().replace(install::VERSION, OLD), world.folder.join("old.tar"));
    lab::image(&image, &["strata-node", "strata-operator"].map(|name| programs.join(name)), &archive).await?;
    world.lab.load(&archive).await?;
    // Older nodes find their peers only by name, and this cluster does not wait for caches.
    world.lab.cache_dns(lab::CachedFor::Nobody).await?;
    set_operator(world, &image).await?;
    let cluster = Cluster::new(&world.kube, "upgraded");
    world.kube.apply(&manifest(&cluster.name, "").replace(install::VERSION, OLD)).await?;
    cluster.until_whole().await?;
    Ok(cluster)
}

async fn rename_in_role(world: &World, old: &str, new: &str) -> Result<(), Failure> {
    let role = world.kube.kubectl(&["get", "roles", "--output=json"]).await?;
    Failure::unless(role.contains(old), || format!("no Role names {old}"))?;
    world.kube.kubectl_with(&["replace", "--filename=-"], &role.replace(old, new)).await.map(drop)
}

async fn set_operator(world: &World, image: &str) -> Result<(), Failure> {
    world.kube.kubectl(&["set", "image", "deployment/strata", &format!("*={image}")]).await?;
    world.kube.kubectl(&["rollout", "status", "deployment/strata"]).await.map(drop)
}

async fn set_version(cluster: &Cluster, version: &str) -> Result<(), Failure> {
    cluster.kube.patch("kvc", &cluster.name, &format!("spec: {{version: {version}}}")).await
}

async fn pods_of(cluster: &Cluster, version: &str) -> Result<usize, Failure> {
    let containers = cluster.pods().await?.into_iter().filter_map(|pod| pod.spec).flat_map(|spec| spec.containers);
    Ok(containers.filter_map(|container| container.image).filter(|image| image.ends_with(version)).count())
}

async fn roll_out(cluster: &Cluster, version: &str) -> Result<KVClusterStatus, Failure> {
    set_version(cluster, version).await?;
    wait::until(DEADLINE, &format!("all pods have version {version}"), async || {
        cluster.until_whole().await.map_err(|failure| failure.to_string())?;
        let count = pods_of(cluster, version).await.map_err(|failure| failure.to_string())?;
        if count == 3 { Ok(()) } else { Err(format!("{count} have")) }
    })
    .await?;
    cluster.until_whole().await
}

async fn roll_back_too_late(cluster: &Cluster) -> Result<(), Failure> {
    set_version(cluster, OLD).await?;
    let is_stopped = |status: &KVClusterStatus| {
        let degraded = status.conditions.iter().find(|condition| condition.type_ == "Degraded");
        let named = degraded.filter(|degraded| degraded.reason == ErrorClass::WrongVersion.name());
        named.map(|named| say(&named.message)).ok_or_else(|| format!("{degraded:?}"))
    };
    cluster.until(DEADLINE, "says that the version is too old", is_stopped).await?;
    let count = pods_of(cluster, OLD).await?;
    Failure::unless(count == 1, || format!("{count} pods were rolled back"))?;
    roll_out(cluster, install::VERSION).await.map(drop)
}

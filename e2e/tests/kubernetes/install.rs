//! From `kubectl apply` to a cluster that serves.

use crate::world::World;
use std::time::Duration;
use strata_crds::KVClusterStatus;
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::{cluster::Cluster, manifest::manifest},
};

pub async fn a_cluster_is_declared_and_becomes_ready(world: &mut World) -> Result<(), Failure> {
    let cluster = world.declare("first", "").await?;
    let status = cluster.until_whole().await?;
    let zones: Vec<&str> = status.members.iter().map(|member| member.zone.as_str()).collect();
    Failure::unless(zones == ["a", "b", "c"], || format!("the members lie in {zones:?}"))?;
    let leaders: Vec<i32> = status.members.iter().map(|member| member.leaders).collect();
    Failure::unless(leaders.iter().all(|count| (4..=7).contains(count)), || format!("16 leaders are spread as {leaders:?}"))?;
    // What people wait with.
    world.kube.kubectl(&["wait", "--for=condition=Ready", "kvc/first", "--timeout=10s"]).await?;
    world.remove(&cluster).await
}

/// If this fails or is cut off, [`World::start_over`] gives the lab its default class back.
pub async fn a_missing_default_storage_class_is_named_and_repaired(world: &mut World) -> Result<(), Failure> {
    let is_named = |status: &KVClusterStatus| match status.conditions.iter().find(|condition| condition.type_ == "Ready") {
        Some(ready) if ready.message.contains("no default StorageClass") => Ok(()),
        other => Err(format!("{other:?}")),
    };
    world.set_default_class(false).await?;
    for (name, is_recreated) in [("class-added", false), ("class-recreated", true)] {
        let cluster = Cluster::new(&world.kube, name);
        world.kube.apply(&manifest(name, "")).await?;
        cluster.until(Duration::from_secs(60), "names the missing class", is_named).await?;
        if is_recreated {
            cluster.delete().await?;
            Failure::unless(!cluster.claims().await?.is_empty(), || "no claim was retained".to_owned())?;
        }
        world.kube.apply(&manifest(name, "    className: local-nvme\n")).await?;
        cluster.until_ready().await?;
        let refusal = world.kube.refusal(&manifest(name, "    className: other\n")).await?;
        Failure::unless(refusal.contains("className cannot be changed"), || format!("refused with other words: {refusal}"))?;
        world.remove(&cluster).await?;
    }
    world.set_default_class(true).await
}

//! Machines with one pod for each disk, and `kubectl strata drain`. The decision has its own tests in the plugin.

use crate::{plugin::strata, world::World};
use serde_json::Value;
use std::{sync::Arc, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{cluster::Cluster, manifest::manifest},
        wait,
    },
    say::say,
    workload::patient::PatientClients,
};

const DEADLINE: Duration = Duration::from_secs(60);

const MACHINE: &str = "node-1";

pub async fn the_pods_of_a_machine_are_drained_together(world: &mut World) -> Result<(), Failure> {
    // Without zones, only the machines of the pods keep the replicas of a shard apart.
    let without_zones = |name, more| manifest(name, more).replace("  zones: [a, b, c]\n", "").replace("shards: 16", "shards: 6");
    let pinned = format!("  podTemplate:\n    nodeSelector: {{kubernetes.io/hostname: {MACHINE}}}\n");
    let (cluster, lone) = (Cluster::new(&world.kube, "disks"), Cluster::new(&world.kube, "lone"));
    world.kube.apply(&without_zones("disks", "").replace("nodes: 3", "nodes: 6")).await?;
    world.kube.apply(&without_zones("lone", &pinned).replace("nodes: 3", "nodes: 1").replace("Factor: 3", "Factor: 1")).await?;
    lone.until_ready().await?;
    cluster.until_whole().await?;

    let shards: Value = serde_json::from_str(&strata("shards lone -o json").await?).map_err(Failure::of("read JSON"))?;
    let shard = shards[0]["shard"].as_str().ok_or_else(|| Failure::broken(format!("lone has the shards {shards}")))?;
    is_refused(world, MACHINE, &["default/lone", shard, "raise replicationFactor"]).await?;
    is_refused(world, "node1", &["there is no machine node1", MACHINE]).await?;
    world.remove(&lone).await?;

    let load = world.load(&cluster).await?;
    let patient = PatientClients::start(&Arc::new(cluster.endpoints().await?));
    load.until_acknowledged(200).await?;
    let before = state(world).await?;
    wait::until(DEADLINE, "a dry run passes", async || strata(&format!("drain {MACHINE} --dry-run")).await.map_err(|why| why.to_string()))
        .await?;
    Failure::unless(state(world).await? == before, || "a dry run has changed something".to_owned())?;

    // All quorums would hold, and the operator keeps the budget closed for as long as a pod is new to DNS caches.
    let delay_dns = async |delay: &str, allowed: u8| {
        world.kube.patch("kvcluster", "disks", &format!(r#"{{"spec": {{"balance": {{"leaders": {{"dnsDelay": "{delay}"}}}}}}}}"#)).await?;
        world
            .kube
            .kubectl(&["wait", "pdb/disks", &format!("--for=jsonpath={{.status.disruptionsAllowed}}={allowed}"), "--timeout=25s"])
            .await
    };
    delay_dns("5m", 0).await?;
    is_refused(world, MACHINE, &["disruption budget of default/disks"]).await?;
    delay_dns("1ms", 1).await?;

    let drained = strata(&format!("drain {MACHINE}")).await?;
    say(drained.trim());
    Failure::unless(drained.matches("default/disks-").count() == 2, || format!("{MACHINE} had not two pods of the cluster"))?;
    let left = world.kube.kubectl(&["get", "pods", "--selector=strata.dev/cluster", "--output=jsonpath={..nodeName}"]).await?;
    Failure::unless(!left.contains(MACHINE), || format!("the pods are on {left}"))?;
    load.until_acknowledged(200).await?;
    let again = strata(&format!("drain {MACHINE}")).await?;
    Failure::unless(again.contains("already cordoned"), || format!("a second drain says {again}"))?;
    is_refused(world, "node-2", &["another replica is down"]).await?;

    world.kube.kubectl(&["uncordon", MACHINE]).await?;
    let failed = patient.finish().await?.failed;
    world.judge(&cluster, load).await?;
    Failure::unless(failed.is_empty(), || format!("requests failed: {failed:?}"))?;
    world.remove(&cluster).await
}

async fn is_refused(world: &World, machine: &str, phrases: &[&str]) -> Result<(), Failure> {
    let before = state(world).await?;
    let said = strata(&format!("drain {machine}")).await.map_err(|failure| failure.to_string());
    let is_named = |error: &String| phrases.iter().chain(&["nothing was changed"]).all(|phrase| error.contains(phrase));
    Failure::unless(said.as_ref().is_err_and(is_named), || format!("the drain of {machine} gives {said:?}"))?;
    let after = state(world).await?;
    Failure::unless(after == before, || format!("the refused drain of {machine} has changed {before} to {after}"))
}

/// The cordons, and the identity and deletion time of each storage node's pod.
async fn state(world: &World) -> Result<String, Failure> {
    let fields = "--output=jsonpath={range .items[*]}{.metadata.uid}{.metadata.deletionTimestamp}{.spec.unschedulable} {end}";
    let machines = world.kube.kubectl(&["get", "nodes", fields]).await?;
    Ok(machines + &world.kube.kubectl(&["get", "pods", "--selector=strata.dev/cluster", fields]).await?)
}

//! Machines and their local disks go one after the other, and nobody helps.

use crate::world::World;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use std::time::{Duration, Instant};
use strata_crds::KVClusterStatus;
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{cluster::Cluster, install},
        wait,
    },
    say::say,
    workload::Load,
};

const DEADLINE: Duration = Duration::from_secs(180);

pub async fn machines_are_deleted_and_replaced_in_turn(world: &mut World) -> Result<(), Failure> {
    let cluster = world.cluster().await?;
    let load = world.load(&cluster).await?;
    let members = cluster.status().await?.members;
    let [first, second, third] = &members[..] else { return Err(Failure::broken("the cluster has not three nodes")) };
    install::set_values("readMachines=true").await?;
    let replaced = replace_machine(world, &cluster, &load, &first.pod, false).await;
    install::set_values("readMachines=false").await?;
    let spare = replaced?;
    // Only the disruption budget keeps this machine waiting.
    replace_machine(world, &cluster, &load, &second.pod, true).await?;
    // By default the operator hears only the scheduler, which blames a volume only if another machine stands in its zone.
    world.until_replaced(&cluster, second).await?;
    move_to_zone(world, &spare, &third.zone).await?;
    let tainted = cluster.machine_of(&second.pod).await?;
    world.kube.kubectl(&["taint", "node", &tainted, "dedicated=others:NoSchedule"]).await?;
    let replaced = match replace_machine(world, &cluster, &load, &third.pod, false).await {
        Ok(_) => world.until_replaced(&cluster, third).await,
        Err(failure) => Err(failure),
    };
    world.kube.kubectl(&["taint", "node", &tainted, "dedicated-"]).await?;
    move_to_zone(world, &spare, &first.zone).await?;
    replaced?;
    world.until_replaced(&cluster, first).await?;
    let told = world.events(&cluster, "MachineGone").await?;
    Failure::unless(told.contains("which was deleted") && told.contains("the scheduler"), || format!("the events say {told:?}"))?;
    world.judge(&cluster, load).await?;
    // Two of its pods share a machine now.
    world.remove(&cluster).await
}

async fn move_to_zone(world: &World, machine: &str, zone: &str) -> Result<(), Failure> {
    world.kube.kubectl(&["label", "node", machine, &format!("topology.kubernetes.io/zone={zone}"), "--overwrite"]).await.map(drop)
}

/// Returns the machine's name, which the new one has too. That comes at once with an empty disk, or only when the old claim is gone.
async fn replace_machine(world: &World, cluster: &Cluster, load: &Load, pod: &str, comes_at_once: bool) -> Result<String, Failure> {
    load.turn_page();
    load.until_acknowledged(200).await?;
    let (machine, volume) = (cluster.machine_of(pod).await?, cluster.volume_of(pod).await?);
    let drain = ["drain", &machine, "--force", "--delete-emptydir-data", "--timeout=40s"];
    wait::until(DEADLINE, &format!("{machine} is drained"), async || world.kube.kubectl(&drain).await.map_err(|why| why.to_string()))
        .await?;
    let has_noticed = |status: &KVClusterStatus| match status.members.iter().any(|member| member.pod == pod && member.drained) {
        true => Ok(()),
        false => Err(format!("{:?}", status.members)),
    };
    cluster.until(DEADLINE, "has noticed the drain", has_noticed).await?;
    let kubelet = format!("{machine}.kubelet");
    world.lab.hold(&kubelet).await?;
    world.lab.empty_disk(&volume).await?;
    world.kube.delete(&["node", &machine]).await?;
    if !comes_at_once {
        let deleted = Instant::now();
        let is_new = |claim: &PersistentVolumeClaim| {
            claim.spec.as_ref().and_then(|spec| spec.volume_name.clone()).filter(|name| *name == volume).map_or(Ok(()), Err)
        };
        world.kube.until(&format!("data-{pod}"), DEADLINE, &format!("{pod} has a new claim"), is_new).await?;
        say(format!("machine_deleted_to_new_claim: {:.1?}", deleted.elapsed()));
    }
    world.lab.release(&kubelet).await.map(|()| machine)
}

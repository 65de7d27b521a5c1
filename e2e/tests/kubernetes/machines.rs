//! Machines and their local disks go one after the other, and nobody helps.

use crate::world::World;
use k8s_openapi::api::core::v1::PersistentVolumeClaim;
use redis::Value;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use strata_crds::{KVClusterStatus, MemberState, MemberStatus};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{
            cluster::{Cluster, is_ready},
            install,
            manifest::archived,
        },
        wait,
    },
    say::say,
    workload::{
        Load,
        client::{Door, RedisClient},
    },
};

const DEADLINE: Duration = Duration::from_secs(180);

/// Keys of the large shard: 48 MiB, which take longer to copy than two disks take to be lost.
const LARGE_KEYS: i64 = 768;

/// Keys that are spread over all shards.
const SMALL_KEYS: i64 = 32;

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
    let replaced = match replace_machine(world, &cluster, &load, &third.pod, false).await {
        Ok(_) => world.until_replaced(&cluster, third).await,
        Err(failure) => Err(failure),
    };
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

pub async fn disks_are_lost_in_turn_and_the_cluster_is_restored(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = world.declare("unlucky", &archived("  balance: {rate: 1M}\n")).await?;
    let keys = (0..LARGE_KEYS).map(|nth| format!("{{large}}{nth}")).chain((0..SMALL_KEYS).map(|nth| nth.to_string()));
    world.fill(&cluster, keys).await?;
    crate::bucket::until_archived(&cluster, k8s_openapi::jiff::Timestamp::now()).await?;
    let before = cluster.until_whole().await?;
    let lose = async |member: &MemberStatus| world.lab.empty_disk(&cluster.volume_of(&member.pod).await?).await;

    lose(&before.members[0]).await?;
    let has_some = |status: &KVClusterStatus| match &status.members[0] {
        member if member.store != before.members[0].store && member.state == MemberState::Up && member.replicas > 4 => Ok(()),
        member => Err(format!("{member:?}")),
    };
    cluster.until(DEADLINE, "has copied a small shard", has_some).await?;
    // If this node came back in time, small shards would keep a quorum on the new disks, and a person would have to decide.
    let kubelet = format!("{}.kubelet", cluster.machine_of(&before.members[1].pod).await?);
    world.lab.hold(&kubelet).await?;
    lose(&before.members[1]).await?;
    let lost = Instant::now();
    cluster.until(DEADLINE, "is not Ready", |status| is_ready(status).err().map(drop).ok_or_else(|| "it is".to_owned())).await?;
    say(format!("quorum_lost_to_not_ready: {:.1?}", lost.elapsed()));
    lose(&before.members[2]).await?;
    world.lab.release(&kubelet).await?;

    let lost = Instant::now();
    let is_restored = |status: &KVClusterStatus| match status.incarnation == before.incarnation {
        true => Err(format!("{:?}", status.problems)),
        false => is_ready(status),
    };
    cluster.until(DEADLINE, "is restored", is_restored).await?;
    say(format!("last_disk_lost_to_restored: {:.1?}", lost.elapsed()));
    let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
    let keys = wait::until(DEADLINE, "the keys are counted", async || client.ask(&redis::cmd("DBSIZE")).await).await?;
    Failure::unless(keys == Value::Int(LARGE_KEYS + SMALL_KEYS), || format!("{keys:?} keys were restored"))?;
    world.remove(&cluster).await
}

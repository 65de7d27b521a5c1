//! `kubectl strata recover`: every shard has lost its quorum for good.

use crate::{plugin::strata, world::World};
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use strata_crds::{ErrorClass, KVClusterStatus};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        kubernetes::{cluster::Cluster, manifest::archived},
    },
    say::say,
};

const DEADLINE: Duration = Duration::from_secs(120);

pub async fn two_of_three_disks_are_lost_and_the_third_recovers(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = world.declare("survivor", &archived("")).await?;
    let lost = cluster.until_whole().await?.members.split_off(1);
    let stores: Vec<String> = lost.iter().filter_map(|member| member.store.clone()).collect();
    let load = world.load(&cluster).await?;
    living_stores_are_refused(&cluster, &stores).await?;
    load.until_acknowledged(500).await?;

    let (first, second) = (cluster.volume_of(&lost[0].pod).await?, cluster.volume_of(&lost[1].pod).await?);
    // The survivor keeps up, so it has all that was acknowledged a second ago.
    let (kept_millis, destroyed) = (unix_millis() - 1_000, Instant::now());
    tokio::try_join!(world.lab.empty_disk(&first), world.lab.empty_disk(&second))?;
    let names_all = |status: &KVClusterStatus| if status.quorum_lost.len() == 16 { Ok(()) } else { Err(format!("{status:?}")) };
    cluster.until(DEADLINE, "names the shards without a quorum", names_all).await?;
    let shown = strata("recover survivor").await?;
    let (_, command) = shown.rsplit_once("kubectl strata ").ok_or_else(|| Failure::broken(format!("no command is offered: {shown}")))?;
    let confirmed = Instant::now();
    strata(command.trim()).await?;
    load.until_acknowledged(200).await?;
    say(format!("recovery: serves {:.1?} after the confirmation, and {:.1?} after the loss", confirmed.elapsed(), destroyed.elapsed()));

    let (recovered_millis, mut acks) = (unix_millis(), load.finish().await?.acks);
    let members = cluster.until_whole().await?.members;
    Failure::unless(members.iter().all(|member| member.replicas == 16), || format!("{members:?}"))?;
    let (whole, endpoints) = (confirmed.elapsed(), Arc::new(cluster.endpoints().await?));
    let missing = acks.judge_after_loss(&endpoints, |_| kept_millis).await?;
    say(format!("recovery: three replicas after {whole:.1?}; {missing} of {} acknowledged keys are lost", acks.count()));
    acks.retain(|ack| ack.sent_millis + 1_000 > recovered_millis);
    acks.judge(&endpoints).await?;
    world.remove(&cluster).await
}

async fn living_stores_are_refused(cluster: &Cluster, stores: &[String]) -> Result<(), Failure> {
    let said = strata(&format!("recover survivor --confirm {}", stores.join(","))).await.map_err(|failure| failure.to_string());
    Failure::unless(said.as_ref().is_err_and(|error| error.contains("nothing was changed")), || format!("{said:?}"))?;
    for stores in [stores, &[]] {
        cluster.kube.patch("kvcluster", &cluster.name, &format!(r#"{{"spec": {{"repair": {{"lostStores": {stores:?}}}}}}}"#)).await?;
        let is_answered = |status: &KVClusterStatus| {
            let is_refused =
                status.problems.iter().any(|problem| problem.class == ErrorClass::RecoveryRefused && problem.message.contains("is alive"));
            if is_refused != stores.is_empty() { Ok(()) } else { Err(format!("{:?}", status.problems)) }
        };
        cluster.until(DEADLINE, "refuses living stores, and only while they are named", is_answered).await?;
    }
    Ok(())
}

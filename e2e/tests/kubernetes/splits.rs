//! `spec.split`: a cluster gets more shards, and is restored with them.

use crate::{plugin::strata, world::World};
use std::{sync::Arc, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::{
        cluster::Cluster,
        manifest::{archived, manifest},
        moves::split_to,
    },
    workload::patient::PatientClients,
};

pub async fn shards_split_under_load_and_are_backed_up(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = Cluster::new(&world.kube, "growing");
    let declared = manifest(&cluster.name, &archived("  bootstrap:\n    policy: RestoreIfExists\n")).replace("shards: 16", "shards: 2");
    world.kube.apply(&declared).await?;
    cluster.until_whole().await?;
    let (load, patient) = (world.load(&cluster).await?, PatientClients::start(&Arc::new(cluster.endpoints().await?)));
    load.until_acknowledged(200).await?;
    split_to(&cluster, 4, Duration::from_secs(120)).await?;
    let (failed, ledger) = (patient.finish().await?.failed, load.finish().await?);
    Failure::unless(failed.is_empty(), || format!("requests failed: {failed:?}"))?;
    let events = world.kube.kubectl(&["get", "events", "--field-selector", "involvedObject.name=growing"]).await?;
    Failure::unless(events.contains("SplitStarted") && events.contains("SplitFinished"), || events.clone())?;

    strata("backup growing --name after-splits").await?;
    world.kube.delete(&["kvb", "after-splits"]).await?;
    world.remove(&cluster).await?;
    world.kube.apply(&declared).await?;
    let shards = cluster.until_whole().await?.shards.unwrap_or_default();
    Failure::unless(shards.total == 4, || format!("it was restored with {shards:?}"))?;
    split_to(&cluster, 5, Duration::from_secs(120)).await?;
    ledger.judge(&cluster.endpoints().await?, &world.folder.join("growing.jsonl")).await?;
    world.remove(&cluster).await
}

//! Commands that wait for the operator.

use crate::{
    Result,
    arguments::{Deadline, Plan, Target},
    kubectl::{Kubectl, name, namespace},
    limits::POLL,
    terminal::{note, progress_bar},
    views::{
        jobs::{Job, Step},
        recovery::{Recovering, Recovery},
    },
};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use strata_base::StoreId;
use strata_crds::{Archive, ArchiveLocation, GROUP, KVBackup, KVCluster, KVRestore, RestorePlan, VERSION};
use tokio::time::{MissedTickBehavior, interval, timeout};

pub async fn backup(kubectl: &Kubectl, target: &Target, chosen: Option<String>, deadline: &Deadline) -> Result<KVBackup> {
    let cluster = kubectl.cluster(target).await?;
    archive(&cluster)?;
    let metadata = chosen.map_or_else(|| json!({"generateName": format!("{}-", name(&cluster))}), |name| json!({"name": name}));
    let object = kubectl.create(&manifest("KVBackup", metadata, json!({"clusterRef": {"name": name(&cluster)}}))).await?;
    note(&format!("{object} created; it continues if this command ends"));
    wait(kubectl, &object, deadline).await
}

/// The operator plans, since it has the credentials of the bucket. The KVRestore that asks for it is deleted again.
pub async fn plan(kubectl: &Kubectl, plan: &Plan) -> Result<RestorePlan> {
    let source = match &plan.store {
        Some(store) => json!({"objectStoreRef": {"name": store}, "path": plan.path}),
        None => {
            let cluster = kubectl.cluster(&plan.target).await?;
            let ArchiveLocation { object_store, path } = location(&cluster)?;
            json!({"objectStoreRef": {"name": object_store}, "path": path})
        }
    };
    let target = match (&plan.time, &plan.backup) {
        (Some(time), _) => json!({"type": "Time", "time": time}),
        (_, Some(backup)) => json!({"type": "Backup", "backup": backup}),
        _ if plan.consistent => json!({"type": "Consistent"}),
        _ => json!({"type": "Latest"}),
    };
    let spec = json!({"mode": "Plan", "source": source, "target": target});
    let object = kubectl.create(&manifest("KVRestore", json!({"generateName": "plan-"}), spec)).await?;
    let planned = wait::<KVRestore>(kubectl, &object, &plan.deadline).await;
    if let Err(error) = kubectl.run(&["delete", &object]).await {
        note(&format!("warning: cannot delete {object}: {error}"));
    }
    planned?.status.and_then(|status| status.plan).ok_or_else(|| format!("{object} has no plan: check the operator's log"))
}

pub async fn settle(kubectl: &Kubectl, target: &Target, deadline: &Deadline) -> Result<KVCluster> {
    wait(kubectl, &format!("kvcluster.{GROUP}/{}", name(&kubectl.cluster(target).await?)), deadline).await
}

/// Declares stores lost, and waits until their shards serve.
pub async fn recover(kubectl: &Kubectl, target: &Target, stores: &[StoreId], deadline: &Deadline) -> Result<Recovery> {
    let (cluster, stores) = (kubectl.cluster(target).await?, Vec::from_iter(stores.iter().map(StoreId::to_string)));
    let object = format!("kvcluster.{GROUP}/{}", name(&cluster));
    Recovery::of(cluster).check(&stores)?;
    kubectl.run(&["patch", &object, "--type=merge", "--patch", &json!({"spec": {"repair": {"lostStores": stores}}}).to_string()]).await?;
    let Recovering(cluster) = wait(kubectl, &object, deadline).await?;
    Ok(Recovery::of(cluster))
}

/// Where a cluster archives.
pub fn location(cluster: &KVCluster) -> Result<ArchiveLocation> {
    let Archive { object_store_ref, path, .. } = archive(cluster)?;
    let path = path.clone().unwrap_or_else(|| format!("{}/{}", namespace(cluster), name(cluster)));
    let reported = cluster.status.as_ref().and_then(|status| status.archive.as_ref()?.location.clone());
    Ok(reported.unwrap_or(ArchiveLocation { object_store: object_store_ref.name.clone(), path }))
}

fn archive(cluster: &KVCluster) -> Result<&Archive> {
    cluster
        .spec
        .archive
        .as_ref()
        .ok_or_else(|| format!("KVCluster {} has no spec.archive: backups and restores need a cluster with one", name(cluster)))
}

fn manifest(kind: &str, metadata: Value, spec: Value) -> Value {
    json!({"apiVersion": format!("{GROUP}/{VERSION}"), "kind": kind, "metadata": metadata, "spec": spec})
}

/// Shows the progress of an object until it is done: as a bar on a terminal, otherwise as a line for each change.
async fn wait<T: Job + DeserializeOwned>(kubectl: &Kubectl, object: &str, deadline: &Deadline) -> Result<T> {
    let (bar, mut polls) = (progress_bar(100), interval(POLL));
    polls.set_missed_tick_behavior(MissedTickBehavior::Delay);
    let follow = async {
        loop {
            polls.tick().await;
            let found: T = kubectl.get(&[object]).await?;
            match found.step() {
                Step::Done => return Ok(found),
                Step::Failed(why) => return Err(format!("{object} failed: {why}")),
                Step::Running { percent, message } => {
                    if bar.is_hidden() && message != bar.message() {
                        note(&message);
                    }
                    bar.set_position(percent);
                    bar.set_message(message);
                }
            }
        }
    };
    tokio::select! {
        biased;
        _ = tokio::signal::ctrl_c() => Err("interrupted".to_owned()),
        ended = timeout(deadline.timeout, follow) => ended.map_err(|_| format!("{object} is not done within --timeout: {}", bar.message()))?,
    }
}

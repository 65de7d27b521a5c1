//! The operator shares its namespace and its API server with others.

use crate::world::World;
use k8s_openapi::api::{core::v1::Secret, policy::v1::PodDisruptionBudget};
use serde_json::{Value, json};
use std::time::Duration;
use strata_crds::KVClusterStatus;
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{
            cluster::Cluster,
            manifest::{archived, manifest},
            requests,
        },
        wait,
    },
    say::say,
};

/// How long anything may take to show.
const DEADLINE: Duration = Duration::from_secs(60);

/// For how long requests are counted: two probes of the bucket, and four statuses.
const COUNTED: Duration = Duration::from_secs(60);

/// The label of the application's objects.
const THEIRS: &str = "app=billing";

const KINDS: &str = "services,configmaps,secrets,serviceaccounts,poddisruptionbudgets,networkpolicies,statefulsets,persistentvolumeclaims";

/// A cluster with every kind of object, and every Secret.
fn billing() -> String {
    manifest(
        "billing",
        "  networkPolicy: {enabled: true}\n  tls: {mode: Optional}\n  service: {perNode: {announcedHost: '{pod}-ext.default.svc'}}\n",
    )
}

pub async fn objects_of_others_are_named_and_left_alone(world: &mut World) -> Result<(), Failure> {
    // The names are taken from a real cluster, so that a new kind of object cannot be forgotten here.
    let cluster = Cluster::new(&world.kube, "billing");
    world.kube.apply(&billing()).await?;
    cluster.until_ready().await?;
    let names: Vec<(String, String)> = objects(world, "strata.dev/cluster=billing").await?.iter().map(kind_and_name).collect();
    Failure::unless(names.len() >= 20, || format!("a cluster has only {names:?}"))?;
    world.remove(&cluster).await?;
    until_none(world, "strata.dev/cluster=billing").await?;

    let theirs: Vec<Value> = names.iter().map(|(kind, name)| foreign(kind, name)).collect();
    world.kube.apply(&json!({"apiVersion": "v1", "kind": "List", "items": theirs}).to_string()).await?;
    let before = objects(world, THEIRS).await?;
    world.kube.apply(&billing()).await?;
    cluster.until(DEADLINE, "names the conflict", |status| names_conflict(status, "ConfigMap billing-operator-state")).await?;
    // The status names only the first ones; the last one is found only if all were. The ServiceAccount is no conflict.
    let more = format!("{} more", names.len() - 8 - 1);
    cluster.until(DEADLINE, "counts every conflict", |status| names_conflict(status, &more)).await?;
    Failure::unless(objects(world, "strata.dev/cluster=billing").await?.is_empty(), || "the cluster has created objects".to_owned())?;
    cluster.delete().await?;
    let after = objects(world, THEIRS).await?;
    Failure::unless(after == before && after.len() == names.len(), || format!("{before:?}\nbecame\n{after:?}"))?;
    say(format!("{} foreign objects are unchanged after the cluster was applied and deleted", after.len()));

    // One name is enough, and the cluster begins by itself once that is free.
    let others: Vec<String> = names.iter().map(|(kind, name)| format!("{kind}/{name}")).filter(|name| name != "Service/billing").collect();
    world.kube.delete(&Vec::from_iter(others.iter().map(String::as_str))).await?;
    world.kube.apply(&billing()).await?;
    cluster.until(DEADLINE, "names the Service", |status| names_conflict(status, "it needs: Service billing;")).await?;
    world.kube.delete(&["service/billing"]).await?;
    cluster.until_ready().await?;

    // This is what `kubectl apply` of the application's Service makes of ours.
    world.kube.patch("service", "billing", r#"{"spec": {"selector": {"app": "billing"}}}"#).await?;
    let is_named =
        |status: &KVClusterStatus| status.problems.iter().any(|problem| problem.message.contains("Service billing selects none"));
    cluster.until(DEADLINE, "names the Service", |status| is_named(status).then_some(()).ok_or(format!("{:?}", status.problems))).await?;
    world.kube.delete(&["service/billing"]).await?;
    cluster.until(DEADLINE, "has its Service again", |status| (!is_named(status)).then_some(()).ok_or("it is named".to_owned())).await?;
    world.remove(&cluster).await
}

pub async fn prepared_objects_are_used_and_orphans_adopted(world: &mut World) -> Result<(), Failure> {
    let claim = |zone: &str| {
        let spec = json!({"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}});
        json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": format!("data-prepared-{zone}-0")}, "spec": spec})
    };
    let account = json!({"apiVersion": "v1", "kind": "ServiceAccount", "metadata": {"name": "prepared-nodes"}});
    world.kube.apply(&json!({"apiVersion": "v1", "kind": "List", "items": [account, claim("a"), claim("b")]}).to_string()).await?;
    let prepared = ["serviceaccount/prepared-nodes", "pvc/data-prepared-a-0", "pvc/data-prepared-b-0"];
    let columns = "--output=custom-columns=:metadata.uid,:metadata.labels,:metadata.ownerReferences,:metadata.deletionTimestamp";
    let get = [&["get", columns][..], &prepared[..]].concat();
    let before = world.kube.kubectl(&get).await?;

    // Quantities may be numbers, as in a pod.
    let resources = "  resources: {requests: {cpu: 10m, memory: 536870912}, limits: {cpu: 2}}\n";
    let cluster = world.declare("prepared", resources).await?;
    adopt_orphans(world, &cluster, &manifest("prepared", resources)).await?;

    cluster.delete().await?;
    let after = world.kube.kubectl(&get).await?;
    Failure::unless(after == before, || format!("{before}\nbecame\n{after}"))?;
    world.kube.delete(&prepared).await?;
    world.kube.delete(&[KINDS, "--selector", "strata.dev/cluster=prepared"]).await?;
    world.lab.recycle().await
}

/// The operator may delete neither budgets nor Secrets, so the API server does not let it change their owners. It must still update them.
async fn adopt_orphans(world: &World, cluster: &Cluster, declared: &str) -> Result<(), Failure> {
    let (name, kube) = (cluster.name.as_str(), &world.kube);
    let incarnation = cluster.status().await?.incarnation;
    kube.delete(&["kvcluster", name, "--cascade=orphan"]).await?;
    kube.patch("poddisruptionbudget", name, r#"{"spec": {"maxUnavailable": 3}}"#).await?;
    kube.apply(declared).await?;
    let is_corrected = |budget: &PodDisruptionBudget| {
        let spec = json!(budget.spec);
        if spec["maxUnavailable"] == 1 { Ok(()) } else { Err(spec.to_string()) }
    };
    kube.until(name, DEADLINE, "the orphaned budget is updated", is_corrected).await?;
    let adopted = cluster.until_ready().await?.incarnation;
    Failure::unless(adopted == incarnation, || format!("incarnation {incarnation:?} became {adopted:?}"))?;

    let certificates = format!("{name}-certificates");
    let old = kube.find::<Secret>(&certificates).await?.and_then(|secret| secret.data);
    kube.delete(&["secret", &format!("{name}-authority")]).await?;
    // After an edit, the operator reads its Secrets at once.
    kube.patch("kvcluster", name, r#"{"spec": {"update": {"leaderDrainTimeout": "59s"}}}"#).await?;
    let is_renewed = |secret: &Secret| if secret.data == old { Err("they are unchanged".to_owned()) } else { Ok(()) };
    kube.until(&certificates, DEADLINE, "the orphaned certificates are updated", is_renewed).await
}

fn names_conflict(status: &KVClusterStatus, words: &str) -> Result<(), String> {
    let ready = status.conditions.iter().find(|condition| condition.type_ == "Ready");
    let is_named = ready.is_some_and(|ready| ready.status == "False" && ready.reason == "NameConflict" && ready.message.contains(words));
    if is_named { Ok(()) } else { Err(format!("{ready:?}")) }
}

/// An application's object of a kind.
fn foreign(kind: &str, name: &str) -> Value {
    let labels = json!({"app": "billing"});
    let (version, mut object) = match kind {
        "Service" => ("v1", json!({"spec": {"selector": labels, "ports": [{"port": 80}]}})),
        "ConfigMap" => ("v1", json!({"data": {"currency": "EUR"}})),
        "Secret" => ("v1", json!({"stringData": {"password": "theirs"}})),
        "PersistentVolumeClaim" => (
            "v1",
            json!({"spec": {"accessModes": ["ReadWriteOnce"], "storageClassName": "", "resources": {"requests": {"storage": "1Ti"}}}}),
        ),
        "PodDisruptionBudget" => ("policy/v1", json!({"spec": {"minAvailable": 1, "selector": {"matchLabels": labels}}})),
        "NetworkPolicy" => ("networking.k8s.io/v1", json!({"spec": {"podSelector": {"matchLabels": labels}}})),
        "StatefulSet" => {
            let template = json!({"metadata": {"labels": labels}, "spec": {"containers": [{"name": "billing", "image": "billing"}]}});
            ("apps/v1", json!({"spec": {"replicas": 0, "selector": {"matchLabels": labels}, "template": template}}))
        }
        _ => ("v1", json!({})),
    };
    (object["apiVersion"], object["kind"], object["metadata"]) = (json!(version), json!(kind), json!({"name": name, "labels": labels}));
    object
}

fn kind_and_name(object: &Value) -> (String, String) {
    let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
    (text(&object["kind"]), text(&object["metadata"]["name"]))
}

/// The objects with a label, without what Kubernetes itself changes in them.
async fn objects(world: &World, label: &str) -> Result<Vec<Value>, Failure> {
    let listed = world.kube.kubectl(&["get", KINDS, "--selector", label, "--output", "json"]).await?;
    let listed: Value = serde_json::from_str(&listed).map_err(Failure::of("read a list of objects"))?;
    let mut items = listed["items"].as_array().cloned().unwrap_or_default();
    for item in &mut items {
        (item["status"], item["metadata"]["resourceVersion"]) = (Value::Null, Value::Null);
    }
    Ok(items)
}

async fn until_none(world: &World, label: &str) -> Result<(), Failure> {
    wait::until(DEADLINE, "the cluster's objects are gone", async || {
        let left = objects(world, label).await.map_err(|failure| failure.to_string())?;
        if left.is_empty() { Ok(()) } else { Err(format!("{:?}", Vec::from_iter(left.iter().map(kind_and_name)))) }
    })
    .await
}

pub async fn an_idle_cluster_leaves_the_api_server_alone(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    requests::count(&world.kube).await?;
    let cluster = world.declare("idle", &archived("    retention: 168h\n  tables: [{name: sessions, shards: 2}]\n")).await?;
    cluster.until_whole().await?;
    let latest = |status: &KVClusterStatus| status.recovery.as_ref().and_then(|recovery| recovery.latest.clone());
    let first = cluster.until(DEADLINE, "can be restored", |status| latest(status).map(drop).ok_or_else(|| "not yet".to_owned())).await?;
    // The first trim raises the floor from nothing, and is no rest.
    cluster
        .until(DEADLINE, "is at rest", |status| (latest(status) > latest(&first)).then_some(()).ok_or_else(|| "not yet".to_owned()))
        .await?;
    let (before, written) = (requests::counted(&world.kube).await?, latest(&cluster.status().await?));
    wait::pause(COUNTED).await;
    let (count, seconds) = (requests::counted(&world.kube).await? - before, COUNTED.as_secs());
    say(format!("an idle archived cluster: {count} requests of the operator in {seconds} s, its Lease included (bar {seconds})"));
    Failure::unless((seconds / 4..seconds).contains(&count), || format!("{count} requests in {seconds} s"))?;
    Failure::unless(latest(&cluster.status().await?) > written, || "recovery.latest stands still".to_owned())?;
    world.remove(&cluster).await
}

//! One operator for the namespaces `red` and `blue`, under the restricted Pod Security Standard. Only `red` has rights on the bucket.

use crate::world::World;
use serde_json::Value;
use std::{
    fs,
    sync::Arc,
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{argocd::health, child::Ward, kubernetes::install, wait},
    place::repository,
    say::say,
    workload::client::{Door, Endpoints, RedisClient},
};

/// How long anything may take to show.
const DEADLINE: Duration = Duration::from_secs(60);

pub async fn tenants_share_an_operator_and_no_identity(world: &mut World) -> Result<(), Failure> {
    let played = play(world).await;
    // The next scenario needs the volume.
    kubectl(world, "-n red delete kvc,statefulsets,pods,pvc --all --grace-period=1").await?;
    kubectl(world, "delete namespace operators red blue --wait=false").await?;
    world.lab.recycle().await.and(played)
}

async fn play(world: &World) -> Result<(), Failure> {
    let _servers = set_up(world).await?;
    let ambient = until(world, "-n red kvos/ambient", "Ready=True", "").await?;
    let denied = until(world, "-n blue kvos/borrowed-role", "Ready=False AccessDenied", "assuming the role").await?;
    until(world, "-n blue kvos/unlisted-account", "Ready=False AccessDenied", "s3.serviceAccounts").await?;
    until(world, "-n blue kvos/borrowed-grant", "Ready=False AccessDenied", "s3.ambientBuckets").await?;
    until(world, "-n red kvos/s3", "Ready=True", "").await?;
    let backup = until(world, "-n red kvbackup/first", "Complete=True", "").await?;
    let serving = until(world, "-n red kvc/orders", "Progressing=False Serving", "").await?;
    kubectl(world, "-n red exec orders-0 -- strata-node verify-bucket --deep --config /etc/strata/configuration/node.toml").await?;

    let endpoints = Arc::new(Endpoints { plain: vec!["orders.red.svc:6379".to_owned()], cluster: vec!["orders.red.svc:6380".to_owned()] });
    let [mut plain, mut redirected] = [Door::Plain, Door::Cluster].map(|door| RedisClient::new(door, endpoints.clone(), 0));
    wait::until(DEADLINE, "the announced host serves", async || redirected.ask(redis::cmd("SET").arg("key").arg(1)).await).await?;
    let slots = format!("{:?}", redirected.ask(redis::cmd("CLUSTER").arg("SLOTS")).await);
    Failure::unless(slots.contains("orders-0-ext.red.svc"), || format!("another host is announced: {slots}"))?;

    let degraded = a_role_without_rights_reaches_no_node(world).await?;
    for (object, expected) in
        [(ambient, "Healthy"), (denied, "Degraded"), (backup, "Healthy"), (serving, "Healthy"), (degraded, "Degraded")]
    {
        let found = health(&mut plain, &object).await?;
        Failure::unless(found == expected, || format!("for Argo CD this is {found}: {object}"))?;
    }

    kubectl(world, "-n red get service/orders-0-ext networkpolicy/orders").await?;
    kubectl(world, r#"-n red patch kvc/orders --type=merge --patch={"spec":{"service":null,"networkPolicy":{"enabled":false}}}"#).await?;
    kubectl(world, "-n red wait --for=delete service/orders-0-ext networkpolicy/orders").await?;
    kubectl(world, "-n red wait --for=jsonpath={.spec.type}=ClusterIP service/orders").await?;
    let log = kubectl(world, "-n operators logs deployment/strata").await?;
    Failure::unless(!log.contains("forbidden"), || format!("the operator lacks a right:\n{log}"))
}

async fn set_up(world: &World) -> Result<Ward, Failure> {
    let (fixtures, folder, log) =
        (repository().join("e2e/tests/kubernetes/tenants"), world.folder.join("sts"), world.folder.join("sts.log"));
    let servers = Ward::start(&fixtures.join("store"), [&folder], &log)?;
    let is_ready = async || folder.join("ready").metadata().map_err(|_| fs::read_to_string(&log).unwrap_or_default());
    wait::until(DEADLINE, "S3 and STS serve", is_ready).await?;
    for namespace in ["operators", "red", "blue"] {
        kubectl(world, &format!("create namespace {namespace}")).await?;
    }
    install::install_another("operators", &fixtures.join("values.yaml")).await?;
    for namespace in ["red", "blue"] {
        kubectl(world, &format!("-n {namespace} create serviceaccount archive")).await?;
        kubectl(world, &format!("-n {namespace} create secret generic ca --from-file={}/ca.crt", folder.display())).await?;
    }
    world
        .kube
        .apply(&include_str!("tenants/objects.yaml").replace("$VERSION", install::VERSION).replace("$IMAGE", &install::image()))
        .await?;
    Ok(servers)
}

/// Gives the cluster as it was meanwhile.
async fn a_role_without_rights_reaches_no_node(world: &World) -> Result<Value, Failure> {
    let assume = async |role: &str| {
        let patch = format!(r#"{{"spec":{{"webIdentity":{{"roleARN":"arn:aws:iam::000000000000:role/{role}"}}}}}}"#);
        kubectl(world, &format!("-n red patch kvos/s3 --type=merge --patch={patch}")).await
    };
    let start = Instant::now();
    assume("idle").await?;
    let degraded = until(world, "-n red kvc/orders", "Degraded=True AccessDenied", "role/idle trusts").await?;
    say(format!("role_without_rights_to_condition: {:.1}s (bar 60 s)", start.elapsed().as_secs_f64()));
    let configuration = kubectl(world, "-n red get configmaps --selector=strata.dev/cluster=orders --output=yaml").await?;
    Failure::unless(configuration.contains("role/writer") && !configuration.contains("role/idle"), || {
        format!("nodes were given the role: {configuration}")
    })?;
    assume("writer").await?;
    until(world, "-n red kvc/orders", "Degraded=False", "").await?;
    Ok(degraded)
}

/// Waits until an object has a condition that begins with `TYPE=STATUS REASON` and has some words in its message.
async fn until(world: &World, object: &str, condition: &str, words: &str) -> Result<Value, Failure> {
    wait::until(DEADLINE, &format!("{object} has {condition} {words}"), async || {
        wait::pause(Duration::from_millis(200)).await;
        let text = kubectl(world, &format!("get {object} --output=json")).await.map_err(|failure| failure.to_string())?;
        let found: Value = serde_json::from_str(&text).map_err(|error| error.to_string())?;
        let line = |it: &Value| format!("{}={} {} {}", it["type"], it["status"], it["reason"], it["message"]).replace('"', "");
        let lines: Vec<String> = found["status"]["conditions"].as_array().into_iter().flatten().map(line).collect();
        if lines.iter().any(|line| line.starts_with(condition) && line.contains(words)) { Ok(found) } else { Err(lines.join("; ")) }
    })
    .await
}

async fn kubectl(world: &World, line: &str) -> Result<String, Failure> {
    world.kube.kubectl(&line.split(' ').collect::<Vec<_>>()).await
}

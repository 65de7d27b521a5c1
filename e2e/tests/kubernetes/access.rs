//! TLS and users on the client ports.

use crate::world::World;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use redis::cluster::ClusterClient;
use serde_json::json;
use std::time::{Duration, Instant};
use strata_crds::{ErrorClass, KVClusterStatus};
use strata_e2e::{
    failure::Failure,
    harness::{
        certificates::{Authority, Identity},
        kubernetes::{cluster::Cluster, kube::NAMESPACE},
        wait,
    },
    say::say,
    workload::logins::{Login, Logins, pem},
};

/// How long a changed Secret may take to reach the nodes, or to be rejected.
const DEADLINE: Duration = Duration::from_secs(60);

/// One Secret has everything, so that each step waits for the kubelets once.
const SECRET: &str = "entry";
const SPEC: &str = "  auth: {usersSecretRef: {name: entry}}\n  tls: {mode: Optional, clientCASecretRef: {name: entry}}\n";

/// The password, the clients' certificate and its authority, and the nodes' certificate and its authority all change; then the Secret is broken.
pub async fn passwords_and_certificates_rotate_without_a_refused_connection(world: &mut World) -> Result<(), Failure> {
    let (old, new) = (authority(world, "old")?, authority(world, "new")?);
    let (old_ca, new_ca) = (pem(old.certificate())?, pem(new.certificate())?);
    let hosts = ["guarded", "*.guarded-nodes"].map(|host| ["", ".cluster.local"].map(|domain| format!("{host}.{NAMESPACE}.svc{domain}")));
    let server = new.sign_for("server", hosts.concat())?;
    put(world, ">old", &old_ca, &server).await?;
    let cluster = world.declare("guarded", SPEC).await?;
    cluster.until_whole().await?;
    let published = world.kube.find::<ConfigMap>("guarded-tls-ca").await?.and_then(|found| found.data?.remove("ca.crt"));
    let own_ca = published.ok_or_else(|| Failure::broken("the operator's authority is not published"))?;
    let before = Login { credentials: "app:old".to_owned(), trusted: own_ca.clone() + &new_ca, identity: Some(old.sign("app")?) };
    let after = Login { credentials: "app:new".to_owned(), trusted: new_ca.clone(), identity: Some(new.sign("app")?) };
    follows_redirects(&cluster, &Login { trusted: own_ca, ..before.clone() }).await?;

    let endpoints = cluster.endpoints().await?;
    let logins = Logins::start(&endpoints, &before);
    world.kube.patch("kvcluster", "guarded", r#"{"spec": {"tls": {"secretRef": {"name": "entry"}}}}"#).await?;
    until_loaded(&cluster, put(world, ">old >new", &(old_ca + &new_ca), &server).await?).await?;
    logins.change(&after).await;
    until_loaded(&cluster, put(world, ">new", &new_ca, &server).await?).await?;
    for outdated in [Login { identity: before.identity, ..after.clone() }, Login { credentials: before.credentials, ..after.clone() }] {
        Failure::unless(outdated.connect(&endpoints.plain[0]).await.is_err(), || "what was rotated out still gets in".to_owned())?;
    }

    let start = Instant::now();
    put(world, "mistyped", &new_ca, &new.sign("elsewhere")?).await?;
    let names_both = |status: &KVClusterStatus| {
        let has = |class| status.problems.iter().any(|problem| problem.class == class);
        if has(ErrorClass::InvalidUsers) && has(ErrorClass::InvalidCertificate) { Ok(()) } else { Err(format!("{:?}", status.problems)) }
    };
    cluster.until(DEADLINE, "names the bad certificate and the bad user", names_both).await?;
    let named = start.elapsed();
    say(format!("rotation: connections={}, none refused or dropped; bad_input_named_after={named:.1?}", logins.finish().await?));

    world.kube.delete(&["pod", "guarded-a-0"]).await?;
    let restarted = format!("{}:6379", cluster.host("guarded-a-0"));
    let connect = async || after.connect(&restarted).await.map_err(|error| error.to_string());
    wait::until(DEADLINE, "a pod that starts beside the broken Secret has what worked before", connect).await?;
    let plain = redis::Client::open(format!("redis://app:new@{}", endpoints.plain[1])).map_err(Failure::of("make a client"))?;
    plain.get_connection_with_timeout(DEADLINE).map_err(Failure::of("connect without TLS where it is optional"))?;
    world.remove(&cluster).await
}

fn authority(world: &World, name: &str) -> Result<Authority, Failure> {
    let folder = world.folder.join(name);
    std::fs::create_dir_all(&folder).map_err(Failure::of("create a folder"))?;
    Authority::create(&folder)
}

/// Writes the Secret, and returns its version.
async fn put(world: &World, passwords: &str, client_ca: &str, server: &Identity) -> Result<String, Failure> {
    let entries = json!({
        "users.acl": format!("user app on {passwords} ~* +@all"),
        "ca.crt": client_ca,
        "tls.crt": pem(&server.certificate)?,
        "tls.key": pem(&server.key)?,
    });
    world
        .kube
        .apply(&json!({"apiVersion": "v1", "kind": "Secret", "metadata": {"name": SECRET}, "stringData": entries}).to_string())
        .await?;
    Ok(world.kube.find::<Secret>(SECRET).await?.and_then(|secret| secret.metadata.resource_version).unwrap_or_default())
}

async fn until_loaded(cluster: &Cluster, version: String) -> Result<(), Failure> {
    let is_loaded = |status: &KVClusterStatus| match status.access.as_ref().and_then(|access| access.loaded.get(SECRET)) {
        Some(loaded) if *loaded == version => Ok(()),
        _ => Err(format!("{:?}", status.conditions.last())),
    };
    cluster.until(DEADLINE, "uses the Secret on every node", is_loaded).await.map(drop)
}

/// A client of Redis Cluster verifies the names that nodes announce.
async fn follows_redirects(cluster: &Cluster, login: &Login) -> Result<(), Failure> {
    let first = login.url(&cluster.endpoints().await?.cluster[0]);
    let write = async {
        let builder = ClusterClient::builder([first]).certs(login.certificates()?).connection_timeout(DEADLINE).response_timeout(DEADLINE);
        let mut connection = builder.build()?.get_async_connection().await?;
        for key in 0..50 {
            redis::cmd("SET").arg(key).arg("value").exec_async(&mut connection).await?;
        }
        redis::RedisResult::Ok(())
    };
    write.await.map_err(Failure::of("write by a cluster client"))
}

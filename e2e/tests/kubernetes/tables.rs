//! A table that is replaced every night. `STRATA_TRIALS=30` has that many nights.

use crate::{operator::kill_operator, world::World};
use k8s_openapi::jiff::Timestamp;
use std::{
    collections::BTreeSet,
    fs,
    path::{Path, PathBuf},
    time::Duration,
};
use strata_crds::{JobPhase, KVLoad, TablePhase};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{
            cluster::Cluster,
            command::Call,
            kube::NAMESPACE,
            lab::{ACCESS_KEY, SECRET_KEY},
            manifest::archived,
        },
        node_process::built,
        wait,
    },
    say::say,
    workload::versions::VersionReaders,
};

/// How long a load may take, with a pod that Kubernetes starts again.
const DEADLINE: Duration = Duration::from_secs(150);

const ROWS: usize = 20_000;

const SECRET: &str = "apiVersion: v1\nkind: Secret\nmetadata:\n  name: features\nstringData:\n  password: secret\n";
const TABLES: &str =
    "  auth: {passwordSecretRef: {name: features}}\n  tables:\n    - {name: features, shards: 2, passwordSecretRef: {name: features}}\n";

/// What happens in a night.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Night {
    Quiet,
    Damaged,
    NodeKilled,
    Repeated,
    OperatorKilled,
}

const NIGHTS: [Night; 6] = [Night::Quiet, Night::Damaged, Night::NodeKilled, Night::Repeated, Night::OperatorKilled, Night::NodeKilled];

pub async fn a_table_is_replaced_under_load_and_restored(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    world.kube.apply(SECRET).await?;
    let cluster = world.declare("nightly", &archived(TABLES)).await?;
    until_table(&cluster, TablePhase::Serving).await?;
    let readers = VersionReaders::start(&cluster.endpoints().await?, "features:secret");
    let (mut seen, mut loaded, mut slowest) = (readers.until_seen(0).await?, BTreeSet::from([0]), Duration::ZERO);
    let (mut draws, trials) = (fastrand::Rng::with_seed(world.seed), crate::trials().unwrap_or(4));
    let (mut current, mut first_morning) = (0, None);
    for (trial, night) in (1..=u64::from(trials)).zip(NIGHTS.into_iter().cycle()) {
        let version = if night == Night::Repeated { current } else { trial };
        play(world, &cluster, (trial, night, version), &mut draws).await?;
        current = if night == Night::Damaged { current } else { version };
        loaded.insert(current);
        cluster.until_whole().await?;
        seen = readers.until_seen(current).await?;
        Failure::unless(seen.versions == loaded, || format!("readers saw {:?}, and loaded were {loaded:?}", seen.versions))?;
        if night != Night::NodeKilled {
            Failure::unless(seen.errors.is_empty(), || format!("no node was killed, and requests failed: {:?}", seen.errors))?;
            slowest = slowest.max(seen.slowest);
        }
        first_morning.get_or_insert_with(Timestamp::now);
    }
    drop(readers);
    let (switches, requests, mixed) = (loaded.len() - 1, seen.requests, seen.violations.len());
    say(format!(
        "table_replaced: trials={trials} switches={switches} requests={requests} mixed_or_stale={mixed} slowest_unkilled={slowest:.2?}"
    ));

    // The archive alone brings back the table of an earlier day.
    world.remove(&cluster).await?;
    world.kube.delete(&["kvload", "--all"]).await?;
    fs::remove_dir_all(loads(world)).map_err(Failure::of("delete the loads"))?;
    let source = format!("source: {{objectStoreRef: {{name: s3}}, path: {NAMESPACE}/nightly}}");
    let spec = format!("mode: NewCluster, {source}, target: {{type: Time, time: '{}'}}", first_morning.unwrap_or_default());
    world.kube.apply(&resource("KVRestore", "morning", &spec)).await?;
    let cluster = world.declare("nightly", &archived(&format!("{TABLES}  bootstrap:\n    restoreRef: {{name: morning}}\n"))).await?;
    let versions = VersionReaders::start(&cluster.endpoints().await?, "features:secret").until_seen(1).await?.versions;
    Failure::unless(versions.len() == 1, || format!("the first morning was restored, and readers saw {versions:?}"))?;

    world.kube.patch("kvcluster", "nightly", r#"{"spec": {"tables": [{"name": "features", "shards": 2, "state": "Dropped"}]}}"#).await?;
    until_table(&cluster, TablePhase::Dropped).await?;
    world.remove(&cluster).await?;
    world.kube.delete(&["kvrestore/morning", "secret/features"]).await
}

/// Builds a load, asks for it, and waits until it has ended as it should.
async fn play(
    world: &World,
    cluster: &Cluster,
    (trial, night, version): (u64, Night, u64),
    draws: &mut fastrand::Rng,
) -> Result<(), Failure> {
    if night != Night::Repeated {
        build(world, &format!("nights/{version}"), (ROWS, version), draws.u16(2..=5)).await?;
    }
    if night == Night::Damaged {
        damage(&loads(world).join(version.to_string()), draws).map_err(Failure::of("damage a load"))?;
    }
    let name = format!("night-{trial:03}");
    world
        .kube
        .apply(&resource("KVLoad", &name, &format!("clusterRef: {{name: nightly}}, table: features, path: nights/{version}")))
        .await?;
    if let Night::NodeKilled | Night::OperatorKilled = night {
        let step = ["fetch", "archive", "switching"][draws.usize(..3)];
        let has_come = |load: &KVLoad| {
            let status = load.status.clone().unwrap_or_default();
            let has_come = status.phase.is_terminal() || status.conditions.iter().any(|condition| condition.message.contains(step));
            if has_come { Ok(()) } else { Err(format!("{:?}", status.conditions)) }
        };
        world.kube.until(&name, DEADLINE, &format!("the load is at its step {step:?}"), has_come).await?;
        kill(world, cluster, night, draws).await?;
    }
    let ended = |load: &KVLoad| load.status.clone().filter(|status| status.phase.is_terminal()).ok_or_else(|| format!("{:?}", load.status));
    let status = world.kube.until(&name, DEADLINE, "the load ends", ended).await?;
    say(format!("{name}, {night:?}: {}", status.conditions[0].message));
    Failure::unless((status.phase == JobPhase::Failed) == (night == Night::Damaged), || format!("{name} is {status:?}"))
}

async fn kill(world: &World, cluster: &Cluster, night: Night, draws: &mut fastrand::Rng) -> Result<(), Failure> {
    if night == Night::OperatorKilled {
        return kill_operator(world).await;
    }
    let pod = draws.choice(cluster.pod_names().await?).unwrap_or_default();
    let restarts = cluster.restarts_of(&pod).await?;
    world.lab.kill(&[&pod]).await?;
    cluster.until_restarted(&pod, restarts).await
}

/// Builds a load of so many rows, each with `version` as its value.
pub async fn build(world: &World, path: &str, (count, version): (usize, u64), shards: u16) -> Result<(), Failure> {
    let work = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    for (name, text) in [("id", ACCESS_KEY), ("key", SECRET_KEY)] {
        fs::write(work.path().join(name), text).map_err(Failure::of("write credentials"))?;
    }
    let endpoint = world.kube.kubectl(&["get", "kvobjectstore", "s3", "--output=jsonpath={.spec.endpoint}"]).await?;
    let (endpoint, work) = (endpoint.trim(), work.path().display());
    let line = format!(
        "build --endpoint={endpoint} --bucket=strata --path={path} --shards={shards} --access-key-id-file={work}/id \
         --secret-access-key-file={work}/key --work-dir={work} -"
    );
    let rows: String = (0..count).map(|row| format!("{{\"key\": \"row:{row}\", \"value\": \"{version}\"}}\n")).collect();
    Call::new(built("strata-load")?, &line.split(' ').collect::<Vec<_>>(), deadline_for(count)).input(rows).run().await.map(drop)
}

/// The deadline of a step that handles so many rows.
pub fn deadline_for(rows: usize) -> Duration {
    DEADLINE + Duration::from_secs(rows as u64 / 20_000)
}

/// Removes one object below a folder, or flips a bit of it.
fn damage(folder: &Path, draws: &mut fastrand::Rng) -> std::io::Result<()> {
    let (mut paths, mut files) = (vec![folder.to_owned()], BTreeSet::new());
    while let Some(path) = paths.pop() {
        if path.is_dir() {
            paths.extend(fs::read_dir(path)?.flatten().map(|entry| entry.path()));
        } else if fs::metadata(&path)?.len() > 0 {
            files.insert(path);
        }
    }
    let file = draws.choice(files).unwrap_or_default();
    let mut bytes = fs::read(&file)?;
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    if draws.bool() { fs::write(file, bytes) } else { fs::remove_file(file) }
}

/// Where the S3 server keeps the loads.
fn loads(world: &World) -> PathBuf {
    world.folder.join("s3/strata/nights")
}

pub fn resource(kind: &str, name: &str, spec: &str) -> String {
    format!("apiVersion: strata.dev/v1alpha1\nkind: {kind}\nmetadata: {{name: {name}}}\nspec: {{{spec}}}\n")
}

async fn until_table(cluster: &Cluster, phase: TablePhase) -> Result<(), Failure> {
    wait::until(DEADLINE, &format!("the table is {phase:?}"), async || {
        let status = cluster.until_whole().await.map_err(|failure| failure.to_string())?;
        if status.tables.iter().any(|table| table.phase == phase) { Ok(()) } else { Err(format!("{:?}", status.tables)) }
    })
    .await
}

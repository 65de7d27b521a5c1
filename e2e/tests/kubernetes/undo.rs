//! `kubectl strata undo` amid other writes, a killed pod and a split, with cold rows.

use crate::{
    plugin::{strata, strata_within},
    world::World,
};
use std::{sync::Arc, time::Duration};
use strata_crds::KVClusterStatus;
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        kubernetes::{
            cluster::Cluster,
            manifest::{archived, manifest},
            moves::split_to,
        },
        wait,
    },
    workload::client::{Door, RedisClient},
};

const DEADLINE: Duration = Duration::from_secs(120);

const PODS: &str = "--selector=app.kubernetes.io/name=strata-undo";

/// So many keys are deleted, overwritten and left alone. Beside writes, a node reads the cold ones one by one.
const THIRD: usize = 300;
const KEYS: usize = 3 * THIRD;

/// The spec allows no cold age below a minute.
const SPEC: &str =
    "    retention: 24h\n  tiering: {rows: true}\n  podTemplate: {env: [{name: STRATA_TIERING_COLD_AFTER_SECONDS, value: '2'}]}\n";

/// A prefix that a shell, the kubelet and a pattern would each misread.
const PREFIX: &str = "u$(HOME)[";

fn key(number: usize) -> String {
    format!("{PREFIX}{{{}}}{number}", number % 8)
}

async fn values(client: &mut RedisClient) -> Result<Vec<Option<String>>, Failure> {
    let keys = Vec::from_iter((0..KEYS + 10).map(key).chain(["u:other".to_owned()]));
    redis::from_redis_value(client.ask(redis::cmd("MGET").arg(keys)).await.map_err(Failure::Broken)?).map_err(Failure::of("read values"))
}

async fn set(client: &mut RedisClient, numbers: std::ops::Range<usize>, value: &str) -> Result<(), Failure> {
    let pairs = Vec::from_iter(numbers.map(key).chain(["u:other".to_owned()]).map(|key| (key, value)));
    client.ask(redis::cmd("MSET").arg(&pairs)).await.map(drop).map_err(Failure::Broken)
}

pub async fn a_prefix_is_undone_while_the_cluster_serves(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = Cluster::new(&world.kube, "undone");
    world.kube.apply(&manifest(&cluster.name, &archived(SPEC)).replace("shards: 16", "shards: 2")).await?;
    cluster.until_whole().await?;
    let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
    set(&mut client, 0..KEYS, "good").await?;
    let is_cold = |status: &KVClusterStatus| match &status.tiering {
        Some(tiering) if tiering.cold_rows >= KEYS as i64 / 2 => Ok(()),
        tiering => Err(format!("status.tiering is {tiering:?}")),
    };
    cluster.until(DEADLINE, "has cold rows", is_cold).await?;
    let (mut wanted, moment) = (values(&mut client).await?, strata_base::rfc3339(unix_millis()));
    wait::pause(Duration::from_millis(100)).await;
    client.ask(redis::cmd("DEL").arg(Vec::from_iter((0..THIRD).map(key)))).await.map_err(Failure::Broken)?;
    set(&mut client, 2 * THIRD..KEYS + 10, "bad").await?;
    wanted[KEYS + 10] = Some("bad".to_owned());
    let damaged = values(&mut client).await?;

    let undo = format!("undo undone --prefix {PREFIX} --time {moment}");
    for (line, words) in
        [(undo.clone(), "not approved; nothing was changed"), (undo.replace(&moment, "2001-01-01T00:00:00Z"), "scratch copy fails")]
    {
        let said = strata(&line).await.map_err(|failure| failure.to_string());
        Failure::unless(said.as_ref().is_err_and(|error| error.contains(words)), || format!("{line} gives {said:?}"))?;
    }
    Failure::unless(values(&mut client).await? == damaged, || "an undo has written without an approval".to_owned())?;

    let (load, line) = (world.load(&cluster).await?, format!("{undo} --yes --rate 50"));
    let ended = tokio::try_join!(strata_within(2 * DEADLINE, &line), disturb(world, &cluster, &damaged));
    let logs = world.kube.kubectl(&["logs", PODS, "--all-containers", "--tail=20"]).await;
    let (said, ()) = ended.map_err(|failure| Failure::broken(format!("{failure}; the Job says {logs:?}")))?;
    Failure::unless(values(&mut client).await? == wanted, || format!("the prefix is not that of {moment}: {said}"))?;

    let reversal = said.lines().last().unwrap_or_default().trim().trim_start_matches("kubectl strata ").replace('\'', "");
    let said = strata(&format!("{reversal} --yes")).await?;
    let counts = format!("10 keys to add, {THIRD} to change, {THIRD} to delete, {THIRD} to keep");
    Failure::unless(said.contains(&counts), || said.clone())?;
    Failure::unless(values(&mut client).await? == damaged, || format!("the undo is not undone: {said}"))?;
    world.judge(&cluster, load).await?;
    world.kube.delete(&["jobs", "--all"]).await?;
    world.remove(&cluster).await
}

/// Once the undo writes, kills its pod and splits a shard.
async fn disturb(world: &World, cluster: &Cluster, damaged: &[Option<String>]) -> Result<(), Failure> {
    let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
    let has_begun = async || match values(&mut client).await {
        Ok(now) if now != damaged => Ok(()),
        other => Err(format!("{:?}", other.map(drop))),
    };
    wait::until(DEADLINE, "the undo writes", has_begun).await?;
    world.kube.kubectl(&["delete", "pods", PODS, "--wait=false"]).await?;
    split_to(cluster, 3, DEADLINE).await
}

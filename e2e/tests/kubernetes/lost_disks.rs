//! All disks are lost under writes, faster than their replicas are copied, and nobody helps.
//!
//! `STRATA_ROWS=20000000` loads that many rows first. `STRATA_TRIALS` multiplies the time that the scenario may take.

use crate::{bucket::until_archived, tables, world::World};
use k8s_openapi::jiff::Timestamp;
use redis::Value;
use std::{
    sync::Arc,
    time::{Duration, Instant},
};
use strata_base::{IncarnationId, SLOT_COUNT, ShardId};
use strata_crds::{JobPhase, KVClusterStatus, KVLoad};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        kubernetes::{
            cluster::{Cluster, is_ready, is_whole},
            manifest::archived,
        },
        wait,
    },
    say::say,
    workload::{
        client::{Door, Endpoints, RedisClient},
        slot::slot_of,
    },
};

/// The time between two losses.
const TURN: Duration = Duration::from_secs(25);

/// Number of large keys in the first shard, which holds the catalog. Their 128 MiB take more than two turns to copy, so that shard is always lost.
const LARGE_KEYS: usize = 2_048;

pub async fn disks_are_lost_in_turn_and_the_cluster_is_restored(world: &mut World) -> Result<(), Failure> {
    let rows = std::env::var("STRATA_ROWS").map_or(Ok(20_000), |rows| rows.parse::<usize>()).map_err(Failure::of("read STRATA_ROWS"))?;
    let deadline = 2 * tables::deadline_for(rows);
    world.object_store().await?;
    let cluster = world.declare("unlucky", &archived("  tables: [{name: rows, shards: 1}]\n")).await?;
    load_rows(world, rows).await?;
    let large: Vec<String> = (0..u32::MAX).map(|nth| format!("large:{nth}")).filter(|key| ordinal_of(key) == 0).take(LARGE_KEYS).collect();
    world.fill(&cluster, large.iter().cloned()).await?;
    set_rate(&cluster, "2Mi").await?;
    let before = cluster.until(deadline, "is whole", is_whole).await?;
    let load = world.load(&cluster).await?;
    load.until_acknowledged(200).await?;
    let archived_millis = unix_millis();
    until_archived(&cluster, Timestamp::now()).await?;

    for (nth, member) in before.members.iter().enumerate() {
        if nth > 0 {
            wait::pause(TURN).await;
        }
        world.lab.empty_disk(&cluster.volume_of(&member.pod).await?).await?;
    }
    let lost = Instant::now();
    let is_restored = |status: &KVClusterStatus| match status.incarnation == before.incarnation && status.recovered.is_empty() {
        true => Err(format!("{:?}, and waits for {:?}", status.problems, status.waiting)),
        false => is_ready(status),
    };
    cluster.until(deadline, "is restored", is_restored).await?;
    say(format!("last_disk_lost_to_restored: {:.1?}", lost.elapsed()));
    let restored_millis = unix_millis();
    load.until_acknowledged(200).await?;
    let mut acks = load.finish().await?.acks;
    set_rate(&cluster, "100Mi").await?;
    let after = cluster.until(deadline, "is whole", is_whole).await?;
    until_archived(&cluster, Timestamp::now()).await?;

    let (endpoints, kept) = (Arc::new(cluster.endpoints().await?), kept_quorum(&before, &after));
    let missing = acks.judge_after_loss(&endpoints, |key| if kept.contains(&ordinal_of(key)) { u64::MAX } else { archived_millis }).await?;
    let (recovered, count) = (after.recovered.len(), acks.count());
    say(format!("lost_in_turn: rows={rows} kept_quorum={} recovered={recovered} acknowledged={count} lost={missing}", kept.len()));
    acks.retain(|ack| ack.sent_millis > restored_millis);
    acks.judge(&endpoints).await?;
    check_counts(&endpoints, &large, rows).await?;
    world.remove(&cluster).await?;
    world.kube.delete(&["kvload/unlucky"]).await
}

/// Which of the 16 shards of the default table has a key.
fn ordinal_of(key: &str) -> u32 {
    u32::from(slot_of(key) / (SLOT_COUNT / 16))
}

/// The ordinals of the default table's shards that were neither restored nor recovered.
fn kept_quorum(before: &KVClusterStatus, after: &KVClusterStatus) -> Vec<u32> {
    let same = after.incarnation.as_ref().filter(|_| after.incarnation == before.incarnation);
    let Some(incarnation) = same.and_then(|id| id.parse::<IncarnationId>().ok()) else { return Vec::new() };
    (0..16).filter(|ordinal| after.recovered.iter().all(|of| of.shard != ShardId::derive(incarnation.0, 0, *ordinal).to_string())).collect()
}

async fn load_rows(world: &World, rows: usize) -> Result<(), Failure> {
    tables::build(world, "unlucky-rows", (rows, 1), (rows / 1_000_000).clamp(2, 16) as u16).await?;
    world.kube.apply(&tables::resource("KVLoad", "unlucky", "clusterRef: {name: unlucky}, table: rows, path: unlucky-rows")).await?;
    let is_complete = |load: &KVLoad| match &load.status {
        Some(status) if status.phase == JobPhase::Complete => Ok(()),
        status => Err(format!("{status:?}")),
    };
    world.kube.until("unlucky", tables::deadline_for(rows), "the rows are loaded", is_complete).await
}

async fn set_rate(cluster: &Cluster, rate: &str) -> Result<(), Failure> {
    cluster.kube.patch("kvcluster", &cluster.name, &format!(r#"{{"spec": {{"balance": {{"rate": "{rate}"}}}}}}"#)).await?;
    Ok(())
}

async fn check_counts(endpoints: &Arc<Endpoints>, large: &[String], rows: usize) -> Result<(), Failure> {
    let deadline = tables::deadline_for(0);
    let mut client = RedisClient::new(Door::Plain, endpoints.clone(), 0);
    let found = wait::until(deadline, "the large keys are counted", async || client.ask(redis::cmd("EXISTS").arg(large)).await).await?;
    Failure::unless(found == Value::Int(large.len() as i64), || format!("{found:?} large keys were restored"))?;
    let user = ["SETUSER", "counter", "on", ">secret", "table=rows", "~*", "+@read", "+@connection"];
    wait::until(deadline, "the table has a user", async || client.ask(redis::cmd("ACL").arg(&user[..])).await).await?;
    let plain = endpoints.plain.iter().map(|address| format!("counter:secret@{address}")).collect();
    let mut client = RedisClient::new(Door::Plain, Arc::new(Endpoints { plain, cluster: Vec::new() }), 0);
    let found = wait::until(deadline, "the rows are counted", async || client.ask(&redis::cmd("DBSIZE")).await).await?;
    Failure::unless(found == Value::Int(rows as i64), || format!("{found:?} of {rows} rows were restored"))
}

//! `tiering.rows`, from the manifest to the status.

use crate::world::World;
use redis::Value;
use std::{sync::Arc, time::Duration};
use strata_crds::KVClusterStatus;
use strata_e2e::{
    failure::Failure,
    harness::kubernetes::manifest::archived,
    workload::client::{Door, RedisClient},
};

const DEADLINE: Duration = Duration::from_secs(120);

const KEYS: i64 = 1_000;

pub async fn small_keys_move_to_the_bucket_and_the_status_counts_them(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    // The spec allows no less than a minute.
    let soon = "  podTemplate: {env: [{name: STRATA_TIERING_COLD_AFTER_SECONDS, value: '2'}]}\n";
    let cluster = world.declare("tiered", &archived(&format!("    retention: 24h\n  tiering: {{rows: true}}\n{soon}"))).await?;
    let mut client = RedisClient::new(Door::Plain, Arc::new(cluster.endpoints().await?), 0);
    let pairs: Vec<(String, i64)> = (0..KEYS).map(|number| (format!("{{ids}}:{number}"), number)).collect();
    client.ask(redis::cmd("MSET").arg(&pairs)).await.map_err(Failure::Broken)?;
    let counts = |reads: i64| {
        move |status: &KVClusterStatus| match &status.tiering {
            Some(tiering) if tiering.cold_rows >= KEYS - reads && tiering.requests.reads == reads => Ok(()),
            tiering => Err(format!("status.tiering is {tiering:?}, and the problems are {:?}", status.problems)),
        }
    };
    cluster.until(DEADLINE, "has cold rows", counts(0)).await?;
    let found = client.ask(redis::cmd("GET").arg("{ids}:7")).await.map_err(Failure::Broken)?;
    Failure::unless(found == Value::BulkString(b"7".to_vec()), || format!("a cold key reads {found:?}"))?;
    cluster.until(DEADLINE, "has counted the request", counts(1)).await?;
    world.remove(&cluster).await
}

//! Standby tables that are seeded while the others go on. `STRATA_TRIALS=5` has that many loads.

use super::{
    Pair, Region, resource,
    traffic::{PASSWORD, Written, ask, client, command},
};
use crate::{tables::build, world::World};
use redis::Value;
use serde_json::json;
use std::{collections::BTreeSet, time::Instant};
use strata_crds::{KVClusterStatus, StreamStatus};
use strata_e2e::{failure::Failure, say::say, workload::versions::VersionReaders};

const ROWS: usize = 2_000;

impl Pair {
    /// The west gets each load of the east by itself, while both regions write to their other tables.
    pub(super) async fn load_nightly(&mut self, world: &World) -> Result<(), Failure> {
        let mut mirror = self.east.as_source("features");
        mirror["seed"] = json!({"path": "default/east"});
        self.east.edit("add", "/spec/tables/-", json!({"name": "features", "shards": 1, "changes": true, "role": "Primary"})).await?;
        let standby = json!({"name": "features", "shards": 1, "changes": true, "role": "Standby", "mirror": mirror});
        self.west.edit("add", "/spec/tables/-", standby).await?;
        self.west.until_table("features", "follows", |stream| stream.reason == StreamStatus::FOLLOWING).await?;
        let readers = VersionReaders::start(&self.west.cluster.endpoints().await?, &format!("features:{PASSWORD}"));
        let (mut seen, writers, mut slowest) = (readers.until_seen(0).await?, self.write(), 0);
        let nights = u64::from(crate::trials().unwrap_or(1));
        for night in 1..=nights {
            let (path, start) = (format!("east-nights/{night}"), Instant::now());
            build(world, &path, (ROWS, night), self.draws.u16(2..=3)).await?;
            let load = json!({"clusterRef": {"name": "east"}, "table": "features", "path": path});
            world.kube.apply(&resource("KVLoad", &format!("east-night-{night:03}"), &load)).await?;
            self.west.until_table("features", "is being seeded", |stream| stream.reason == StreamStatus::SEEDING).await?;
            ask(&mut client(&self.east.cluster, "features"), &command(&format!("SET morning:{night} 1"))).await?;
            self.west.until_table("features", "follows again", |stream| stream.reason == StreamStatus::FOLLOWING).await?;
            seen = readers.until_seen(night).await?;
            slowest = slowest.max(start.elapsed().as_secs());
            self.check_equal("features", &Written { keys: vec![format!("morning:{night}")], ..Written::default() }).await?;
        }
        let is_whole = seen.versions == BTreeSet::from_iter(0..=nights) && seen.violations.is_empty() && seen.errors.is_empty();
        Failure::unless(is_whole, || format!("readers saw {:?}, {:?} and {:?}", seen.versions, seen.violations, seen.errors))?;
        drop(readers);
        let beside: usize = self.finish(writers).await?.iter().map(|written| 2 * written.keys.len()).sum();
        say(format!(
            "standby_loads: {nights} loads, each on the standby within {slowest} s; 0 of {} reads mixed; {beside} writes to other tables, all equal",
            seen.requests
        ));
        Ok(())
    }

    /// After the forced promotion of `carts` in the east, the west has a write that the east lacks. It goes only once a person says so.
    pub(super) async fn seed_old_primary(&self) -> Result<(), Failure> {
        let (west, mut reader) = (&self.west, client(&self.west.cluster, "carts"));
        ask(&mut reader, &command("SET only-west 1")).await?;
        west.edit("add", "/spec/tables/0/mirror/seed", json!({"path": "default/east"})).await?;
        west.edit("replace", "/spec/tables/0/role", json!("Standby")).await?;
        let asks =
            |stream: &StreamStatus| stream.reason == "Diverged" && stream.seed.as_ref().is_some_and(|seed| seed.confirmation.is_some());
        let confirmation = west.until_table("carts", "asks for a confirmation", asks).await?.seed.and_then(|seed| seed.confirmation);
        let kept = ask(&mut reader, &command("EXISTS only-west")).await?;
        Failure::unless(kept == Value::Int(1), || "the write is gone without a confirmation".to_owned())?;
        west.edit("add", "/spec/tables/0/mirror/seed/discard", json!(confirmation)).await?;
        west.until_table("carts", "follows", |stream| stream.reason == StreamStatus::FOLLOWING).await?;
        self.check_equal("carts", &Written { keys: vec!["forced".to_owned()], ..Written::default() }).await
    }
}

impl Region {
    async fn edit(&self, op: &str, path: &str, value: serde_json::Value) -> Result<(), Failure> {
        let (name, patch) = (format!("kvc/{}", self.cluster.name), json!([{"op": op, "path": path, "value": value}]).to_string());
        self.cluster.kube.kubectl(&["patch", &name, "--type=json", "--patch", &patch]).await.map(drop)
    }

    async fn until_table(&self, table: &str, what: &str, holds: impl Fn(&StreamStatus) -> bool) -> Result<StreamStatus, Failure> {
        let look = |status: &KVClusterStatus| {
            status.stream(table).filter(|stream| holds(stream)).map(drop).ok_or_else(|| format!("{:?}", status.mirror))
        };
        let status = self.cluster.until(super::DEADLINE, &format!("table {table} {what}"), look).await?;
        Ok(status.stream(table).cloned().unwrap_or_default())
    }
}

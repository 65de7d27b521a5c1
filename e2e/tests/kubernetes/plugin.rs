//! `kubectl strata` against a real cluster. How its output looks is tested in its own crate.

use crate::world::World;
use serde_json::{Value, json};
use std::{sync::Arc, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        kubernetes::{command::Call, lab::SECRET_KEY, manifest::archived},
        programs::target_directory,
        wait,
    },
    say::say,
    workload::client::{Door, Endpoints, RedisClient},
};

const DEADLINE: Duration = Duration::from_secs(90);

const HOT_KEY: &str = "the-hottest-key";

/// Runs the plugin as users do: through kubectl, which finds it in PATH.
pub async fn strata(line: &str) -> Result<String, Failure> {
    strata_within(DEADLINE, line).await
}

pub async fn strata_within(deadline: Duration, line: &str) -> Result<String, Failure> {
    let path = format!("{}:{}", target_directory()?.display(), std::env::var("PATH").unwrap_or_default());
    let arguments: Vec<&str> = ["strata"].into_iter().chain(line.split(' ')).collect();
    Call::new("kubectl", &arguments, deadline).variable("PATH", &path).run().await
}

async fn field(line: &str, pointer: &str) -> Result<Value, Failure> {
    let output: Value = serde_json::from_str(&strata(&format!("{line} -o json")).await?).map_err(Failure::of("read JSON"))?;
    output.pointer(pointer).cloned().ok_or_else(|| Failure::broken(format!("{line} has no {pointer}: {output}")))
}

pub async fn the_plugin_shows_a_cluster_and_backs_it_up(world: &mut World) -> Result<(), Failure> {
    world.object_store().await?;
    let cluster = world.declare("shown", &archived("")).await?;
    let load = world.load(&cluster).await?;
    for (line, pointer) in [
        ("status shown", "/status/featureLevel/current"),
        ("top shown --interval 1", "/2/commandsPerSecond"),
        ("top shown --interval 1", "/2/workPerSecond"),
        ("top shown --shards", "/0/workPerSecond"),
        ("shards shown", "/15/keys"),
        ("lag shown", "/15/archiveLagMillis"),
    ] {
        wait::until(DEADLINE, &format!("{line} has a positive {pointer}"), async || {
            let value = field(line, pointer).await.map_err(|failure| failure.to_string())?;
            if value.as_f64() > Some(0.0) { Ok(()) } else { Err(value.to_string()) }
        })
        .await?;
    }
    load.finish().await?;
    top_names_a_hot_key(cluster.endpoints().await?).await?;
    for (line, pointer, expected) in [
        ("moves shown --wait", "/work", json!([])),
        ("backup shown --name by-plugin", "/status/shards", json!("16/16")),
        ("restore plan shown --backup by-plugin", "/shards", json!(16)),
    ] {
        let value = field(line, pointer).await?;
        Failure::unless(value == expected, || format!("{line} has {value} at {pointer}"))?;
    }
    let ends = world.kube.kubectl(&["get", "kvb", "by-plugin", "--output", "jsonpath={.status.checkpoints[*].endIndex}"]).await?;
    Failure::unless(ends.split_whitespace().count() == 16, || format!("the backup has the ends {ends:?}"))?;
    for (line, words) in [("status shwon", "shown"), ("restore plan --store s3 --path no/where", "NothingToRestore")] {
        let said = strata(line).await.map_err(|failure| failure.to_string());
        Failure::unless(said.as_ref().is_err_and(|error| error.contains(words)), || format!("{line} gives {said:?}"))?;
    }
    let restores = world.kube.kubectl(&["get", "kvr", "--output", "name"]).await?;
    Failure::unless(!restores.contains("/plan-"), || format!("plans were left behind: {restores}"))?;
    bundle_has_logs_and_no_secret(world).await?;
    world.kube.delete(&["kvb", "by-plugin"]).await?;
    world.remove(&cluster).await
}

/// Nodes sample one command in about 128, so the key is read until it shows.
async fn top_names_a_hot_key(endpoints: Endpoints) -> Result<(), Failure> {
    let mut client = RedisClient::new(Door::Plain, Arc::new(endpoints), 0);
    wait::until(DEADLINE, "top --keys names the hot key first", async || {
        for _ in 0..2_000 {
            client.call(redis::cmd("GET").arg(HOT_KEY)).await;
        }
        let key = field("top shown --keys --namespace default", "/0/key").await.map_err(|failure| failure.to_string())?;
        if key == HOT_KEY { Ok(()) } else { Err(key.to_string()) }
    })
    .await
}

async fn bundle_has_logs_and_no_secret(world: &World) -> Result<(), Failure> {
    world.kube.kubectl(&["annotate", "kvc", "shown", &format!("example.org/token={SECRET_KEY}")]).await?;
    let folder = world.folder.join("bundle");
    say(strata(&format!("logs bundle shown --to {}", folder.display())).await?.trim());
    let files = std::fs::read_dir(&folder).map_err(Failure::of("list the bundle"))?;
    let all: String = files.flatten().filter_map(|file| std::fs::read_to_string(file.path()).ok()).collect();
    let wanted = ["initialized new store", "strata_operator", "example.org/token", "strata_commands", "by-plugin", "fileBytes"];
    wanted.iter().try_for_each(|words| Failure::unless(all.contains(words), || format!("the bundle lacks {words:?}")))?;
    Failure::unless(!all.contains(HOT_KEY), || "the bundle names a hot key".to_owned())?;
    Failure::unless(!all.contains(SECRET_KEY) && !all.contains("PRIVATE KEY"), || "the bundle holds a secret".to_owned())
}

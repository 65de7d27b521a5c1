//! A clone of a running cluster serves before its files have arrived.

use redis::Value;
use std::{fs, sync::Arc, time::Duration};
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        object_store::ObjectStore,
        process::{Options, ProcessCluster},
        wait,
    },
    scene::play_archived,
    workload::client::{Door, RedisClient},
};
use strata_node_api::SourceNeed;

const SOON: Duration = Duration::from_secs(90);
const SOURCE: &str = "scenario/archive";

/// Each lies in a blob file of its own. The second file goes missing, and the third is damaged.
const KEYS: [&str; 3] = ["sound", "missing", "damaged"];

/// Too large for a file that is fetched anyway.
const VALUE_BYTES: usize = 400 << 10;

#[test]
fn a_clone_serves_without_its_files_and_outlives_its_source() -> Result<(), Failure> {
    play_archived("a_clone_serves_without_its_files_and_outlives_its_source", Options::one_node(1), async |scene, ground| {
        let blobs = fill(&scene.cluster, &ground.store).await?;
        let (missing, aside) = (ground.store.object(&blobs[1]), ground.store.object("aside"));
        fs::rename(&missing, &aside).map_err(Failure::of("remove an object"))?;
        ground.store.damage(&blobs[2])?;

        let mut options = Options { settings: scene.cluster.options().settings.clone(), ..Options::three_nodes(1) };
        options.settings.archive.iter_mut().for_each(|archive| archive.path = "scenario/clone".to_owned());
        let mut clone = ProcessCluster::start(scene.seed ^ 0xff00, options).await?;
        clone.attach(SOURCE).await?;
        holds(&clone, "sound", value("sound")).await?;
        answered(&clone, redis::cmd("SET").arg("new").arg("of the clone")).await?;
        clone.restart_all().await?;
        holds(&clone, "new", b"of the clone".to_vec()).await?;
        // Two of the three nodes forward their command.
        tokio::try_join!(
            is_loading(&clone, 0, &["GET", "missing"]),
            is_loading(&clone, 1, &["GET", "damaged"]),
            is_loading(&clone, 2, &["GETSET", "missing", "never written"]),
        )?;

        ground.store.damage(&blobs[2])?;
        let sentence = format!("the object {} is missing", blobs[1]);
        let names_it = |need: &_| matches!(need, Some(SourceNeed::Files { problem: Some(problem), .. }) if problem.message == sentence);
        until_all(&clone, "name the missing object", names_it).await?;
        fs::rename(&aside, &missing).map_err(Failure::of("put an object back"))?;
        holds(&clone, "missing", value("missing")).await?;
        until_all(&clone, "are independent", Option::is_none).await?;

        let in_source = answered(&scene.cluster, redis::cmd("GET").arg("new")).await?;
        Failure::unless(in_source == Value::Nil, || "a write to the clone reached its source".to_owned())?;
        fs::rename(ground.store.object(SOURCE), &aside).map_err(Failure::of("remove the source"))?;
        clone.lose_everything().await?;
        clone.restore(Target::Latest).await?;
        for key in KEYS {
            holds(&clone, key, value(key)).await?;
        }
        holds(&clone, "in the log", b"only".to_vec()).await?;
        holds(&clone, "new", b"of the clone".to_vec()).await
    })
}

/// Writes the source, and returns the object that holds each of [`KEYS`].
async fn fill(source: &ProcessCluster, store: &ObjectStore) -> Result<Vec<String>, Failure> {
    source.bootstrap_archived().await?;
    // Short values make a large table file, which the clone needs before it serves.
    let mut short = redis::cmd("MSET");
    value("short").chunks(200).enumerate().for_each(|(key, value)| _ = short.arg(format!("{{short}}{key}")).arg(value));
    answered(source, &short).await?;
    let mut blobs = Vec::new();
    for key in KEYS {
        answered(source, redis::cmd("SET").arg(key).arg(value(key))).await?;
        source.checkpoint_all().await?;
        let new = store.keys(SOURCE)?.into_iter().find(|object| object.ends_with(".blob") && !blobs.contains(object));
        blobs.push(new.ok_or_else(|| Failure::broken(format!("{key} lies in no blob file")))?);
    }
    answered(source, redis::cmd("SET").arg("in the log").arg("only")).await?;
    source.until_archived().await?;
    Ok(blobs)
}

fn value(key: &str) -> Vec<u8> {
    let mut value = vec![0; VALUE_BYTES];
    fastrand::Rng::with_seed(crc32fast::hash(key.as_bytes()).into()).fill(&mut value);
    value
}

fn client(cluster: &ProcessCluster, node: usize) -> RedisClient {
    RedisClient::new(Door::Plain, Arc::new(cluster.endpoints_of(&[node])), 0)
}

/// The first reply that is no error.
async fn answered(cluster: &ProcessCluster, command: &redis::Cmd) -> Result<Value, Failure> {
    wait::until(SOON, "a command is answered", async || client(cluster, 0).ask(command).await).await
}

async fn holds(cluster: &ProcessCluster, key: &str, value: Vec<u8>) -> Result<(), Failure> {
    let read = answered(cluster, redis::cmd("GET").arg(key)).await?;
    Failure::unless(read == Value::BulkString(value), || format!("{key} is not what was written"))
}

/// An election may cause other errors first; an answer is wrong at once.
async fn is_loading(cluster: &ProcessCluster, node: usize, words: &[&str]) -> Result<(), Failure> {
    let ask = async || match client(cluster, node).ask(redis::cmd(words[0]).arg(&words[1..])).await {
        Err(error) if !error.contains("the restore has not fetched this data yet") => Err(error),
        reply => Ok(reply),
    };
    let reply = wait::until(SOON, "a command fails with LOADING", ask).await?;
    Failure::unless(reply.is_err(), || format!("{words:?} is answered without its file"))
}

/// Waits until the shard has a leader, and what every replica needs of the source passes a check.
async fn until_all(cluster: &ProcessCluster, what: &str, check: impl Fn(&Option<SourceNeed>) -> bool) -> Result<(), Failure> {
    wait::until(SOON, &format!("all replicas {what}"), async || {
        let view = cluster.view().await;
        view.leader(cluster.shards()[0]).ok_or("the shard has no leader")?;
        let needs: Vec<_> = cluster.indexes().map(|node| Some(&view.report(node)?.shards.first()?.needs_source)).collect();
        if needs.iter().all(|need| need.is_some_and(&check)) { Ok(()) } else { Err(format!("{needs:?}")) }
    })
    .await
}

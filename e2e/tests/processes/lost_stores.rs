//! Cluster documents forget the stores that were replaced, and restores still find their log.

use std::time::Duration;
use strata_archive::{
    format::documents::{ClusterDocument, Document},
    restore::Target,
};
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, wait},
    scene::{Ground, Scene, play_archived},
    workload::client::Door,
};

const DEADLINE: Duration = Duration::from_secs(60);

const RESTARTS_MAX: u32 = 6;

/// Enough keys for every shard to get some.
const KEYS: usize = 40;

#[test]
fn the_life_of_a_replaced_store_is_dropped_and_its_log_is_restored() -> Result<(), Failure> {
    play_archived("the_life_of_a_replaced_store_is_dropped_and_its_log_is_restored", Options::three_nodes(4), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        scene.cluster.spread_leaders().await?;
        let mut client = scene.client(Door::Plain, 0);
        for key in 0..KEYS {
            wait::until(DEADLINE, "a value is set", async || client.ask(redis::cmd("SET").arg(key).arg(key)).await).await?;
        }
        scene.cluster.until_archived().await?;
        scene.cluster.kill(2);
        scene.cluster.empty_disk(2)?;
        scene.cluster.restart(2).await?;
        scene.cluster.replace_store(2).await?;
        scene.cluster.open_archive(scene.cluster.claim(true, None, &document(scene, ground, <[String]>::first)?)).await?;
        scene.cluster.until_published().await?;
        scene.cluster.until_whole().await?;

        restart_until_the_old_life_is_dropped(scene, ground).await?;
        scene.cluster.until_archived().await?;
        super::archive::is_sound_but_for_orphans(scene).await?;

        scene.cluster.lose_everything().await?;
        scene.cluster.restore(Target::Latest).await?;
        let mut client = scene.client(Door::Plain, 0);
        for key in 0..KEYS {
            let found = wait::until(DEADLINE, "a value is read", async || client.ask(redis::cmd("GET").arg(key)).await).await?;
            Failure::unless(found == redis::Value::BulkString(key.to_string().into()), || format!("{key} is {found:?} after the restore"))?;
        }
        Ok(())
    })
}

/// A life is dropped by the first document that adds one after the nodes have stopped counting its store as heard, which takes three seconds.
async fn restart_until_the_old_life_is_dropped(scene: &mut Scene, ground: &Ground) -> Result<(), Failure> {
    let mut stores: Vec<_> = scene.cluster.indexes().map(|node| scene.cluster.address(node).store).collect();
    stores.sort_unstable();
    let mut outcome = Ok(());
    for _ in 0..RESTARTS_MAX {
        scene.cluster.restart(2).await?;
        scene.cluster.until_published().await?;
        outcome = wait::until(DEADLINE / RESTARTS_MAX, "the newest document names only today's stores", async || {
            let newest = document(scene, ground, <[String]>::last).map_err(|failure| failure.to_string())?;
            let mut named: Vec<_> = newest.lives.iter().map(|life| life.store).collect();
            named.sort_unstable();
            if named == stores { Ok(()) } else { Err(format!("it names {named:?}, not {stores:?}")) }
        })
        .await;
        if outcome.is_ok() {
            break;
        }
    }
    outcome
}

fn document(scene: &Scene, ground: &Ground, pick: fn(&[String]) -> Option<&String>) -> Result<ClusterDocument, Failure> {
    let keys = ground.store.keys(&format!("scenario/archive/{}/cluster/", scene.cluster.incarnation()))?;
    let key = pick(&keys).ok_or_else(|| Failure::broken("the bucket has no cluster document"))?;
    ClusterDocument::decode(&ground.store.read(key)?).map_err(Failure::of(format!("decode {key}")))
}

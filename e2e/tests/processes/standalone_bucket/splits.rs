//! Restores to moments before, during and after splits, with cold values, while retention follows close behind.

use super::{START_DEADLINE, Site, bucket, expect};
use redis::{Value, cmd};
use std::{cell::Cell, time::Duration};
use strata_base::{SLOT_COUNT, rfc3339};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        node_process::ArchiveSettings,
        process::{Options, ProcessCluster},
        wait,
    },
    say::say,
    scene::{Ground, Scene, play_archived},
    workload::client::{Door, RedisClient},
};
use strata_kv::protocol::slot::slot_of;

const PATH: &str = "shop/growing";
const KEYS: usize = 400;

/// A time, and the version of each key at that time; none for a deleted one.
struct Moment {
    millis: u64,
    versions: Vec<Option<usize>>,
}

fn value(key: usize, version: usize) -> String {
    format!("{key:04}{version:04}").repeat(512)
}

/// `STRATA_MOMENTS` sets how many are restored.
#[test]
fn every_moment_around_splits_is_restored_exactly() -> Result<(), Failure> {
    let wanted: usize = std::env::var("STRATA_MOMENTS").ok().and_then(|count| count.parse().ok()).unwrap_or(12);
    let mut options = Options::one_node(1);
    options.settings.archive = Some(ArchiveSettings { cold_after_seconds: Some(1), ..ArchiveSettings::below(PATH) });
    play_archived("every_moment_around_splits_is_restored_exactly", options, async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let (mut client, is_done) = (scene.client(Door::Plain, 0), Cell::new(false));
        for key in 0..KEYS {
            expect(&mut client, &[(&format!("SET {key} {}", value(key, 0)), "OK")]).await?;
        }
        wait::until(START_DEADLINE, "the values are cold", async || {
            let frozen = scene.cluster.report(0).await?.shards[0].frozen;
            frozen.filter(|frozen| frozen.keys >= KEYS as u64).ok_or_else(|| format!("{frozen:?}"))
        })
        .await?;
        let segments = || ground.store.keys(PATH).map(|keys| Vec::from_iter(keys.into_iter().filter(|key| key.contains("/seg/"))));
        let mut shared = Vec::new();
        for segment in segments()? {
            if !may_stay_with_parent(&ground.store.read(&segment)?) {
                shared.push(segment);
            }
        }
        Failure::unless(!shared.is_empty(), || "the halves will share no segment".to_owned())?;
        let (moments, ()) = tokio::try_join!(write(&mut client, &is_done, wanted), split(&mut scene.cluster, &is_done))?;
        scene.cluster.until_archived().await?;
        for moment in (0..wanted).map(|nth| &moments[nth * moments.len() / wanted]) {
            trim(&scene.cluster, moment.millis).await?;
            restore(scene, ground, Some(moment.millis), &moment.versions).await?;
        }
        say(format!(
            "{wanted} of {} moments were restored; removed: {:?}",
            moments.len(),
            scene.cluster.report(0).await.map(|report| report.archive.map(|of| of.removed))
        ));

        wait::until(START_DEADLINE, "the segments that the halves shared are deleted", async || {
            scene.cluster.checkpoint_all().await.map_err(|failure| failure.to_string())?;
            scene.cluster.trim_archive(unix_millis() - 100).await?;
            segments().map_err(|failure| failure.to_string())?.into_iter().find(|key| shared.contains(key)).map_or(Ok(()), Err)
        })
        .await?;
        restore(scene, ground, None, &moments[moments.len() - 1].versions).await
    })
}

/// Whether the first shard keeps at least half of a segment's values, and so has no reason to rewrite it. It ends with a quarter of the slots.
/// Which values share a segment depends on when they turned cold.
fn may_stay_with_parent(segment: &[u8]) -> bool {
    let text = String::from_utf8_lossy(segment);
    let (kept, moved): (Vec<_>, Vec<_>) =
        (0..KEYS).filter(|key| text.contains(&value(*key, 0))).partition(|key| slot_of(key.to_string().as_bytes()) < SLOT_COUNT / 4);
    kept.len() >= moved.len()
}

/// Changes one key after the other, and notes the state between each two writes. Half of the keys stay in their first segments.
async fn write(client: &mut RedisClient, is_done: &Cell<bool>, count_min: usize) -> Result<Vec<Moment>, Failure> {
    let (mut moments, mut versions) = (Vec::new(), vec![Some(0); KEYS]);
    while !is_done.get() || moments.len() < count_min {
        let (key, version) = (moments.len() * 14 % KEYS, Some(moments.len()).filter(|nth| nth % 7 != 0));
        let command = version.map_or_else(|| cmd("DEL").arg(key).clone(), |version| cmd("SET").arg(key).arg(value(key, version)).clone());
        client.ask(&command).await.map_err(Failure::Broken)?;
        versions[key] = version;
        wait::pause(Duration::from_millis(15)).await;
        moments.push(Moment { millis: unix_millis(), versions: versions.clone() });
        wait::pause(Duration::from_millis(15)).await;
    }
    Ok(moments)
}

/// The first shard splits, then its child, then the first one again.
async fn split(cluster: &mut ProcessCluster, is_done: &Cell<bool>) -> Result<(), Failure> {
    for ordinal in [0, 1, 0] {
        cluster.checkpoint_all().await?;
        cluster.begin_split(cluster.shards()[ordinal]).await?;
        cluster.finish_splits().await?;
    }
    cluster.checkpoint_all().await.map(|_| is_done.set(true))
}

async fn trim(cluster: &ProcessCluster, before_millis: u64) -> Result<(), Failure> {
    wait::until(START_DEADLINE, "retention is ordered", async || cluster.trim_archive(before_millis).await).await
}

/// Restores a time, or else the archive's end, and compares every key.
async fn restore(scene: &Scene, ground: &Ground, millis: Option<u64>, versions: &[Option<usize>]) -> Result<(), Failure> {
    let name = millis.map_or("end".to_owned(), |millis| millis.to_string());
    let at = millis.map_or(String::new(), |millis| format!(" --at {}", rfc3339(millis)));
    let mut copy = Site::new(scene.cluster.folder(), &name)?;
    copy.start(&bucket(ground, &format!("--from {PATH}{at}"))).await?;
    let mut client = copy.client();
    for (key, version) in versions.iter().enumerate() {
        let found = client.ask(cmd("GET").arg(key)).await.map_err(Failure::Broken)?;
        let wanted = version.map_or(Value::Nil, |version| Value::BulkString(value(key, version).into()));
        Failure::unless(found == wanted, || format!("at {name}, key {key} should have version {version:?}: {:.40}", format!("{found:?}")))?;
    }
    let count = versions.iter().flatten().count().to_string();
    wait::until(START_DEADLINE, "DBSIZE is exact", async || copy.expect(&[("DBSIZE", &count)]).await.map_err(|failure| failure.to_string()))
        .await
}

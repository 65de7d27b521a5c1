//! Values that nobody uses lie in the bucket, and are there when somebody asks.

use redis::Value;
use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        node_process::{ArchiveSettings, Settings},
        process::{Options, ProcessCluster},
        s3_proxy::{Mode, Traffic},
        socket::{converse, shown},
        wait,
    },
    say::say,
    scene::{Ground, Scene, play_archived},
    workload::{
        Size,
        client::{Door, RedisClient},
    },
};
use strata_node_api::{OrderKind, RecordedBackup};

/// How long values may take to move.
const MOVED_DEADLINE: Duration = Duration::from_secs(90);

pub const COLD_AFTER_SECONDS: u64 = 3;

const STRINGS: usize = 600;
const STRING_BYTES: usize = 4 << 10;
const FIELDS: usize = 200;

pub fn options() -> Options {
    let archive = ArchiveSettings { cold_after_seconds: Some(COLD_AFTER_SECONDS), ..ArchiveSettings::below("scenario/tiering") };
    Options { settings: Settings { archive: Some(archive), ..Settings::default() }, ..Options::three_nodes(4) }
}

/// The value of a key: noise that follows from its number.
fn value(number: usize) -> Vec<u8> {
    let mut value = vec![0; STRING_BYTES];
    fastrand::Rng::with_seed(number as u64).fill(&mut value);
    value
}

async fn ask(client: &mut RedisClient, words: &[&[u8]]) -> Result<Value, Failure> {
    let mut command = redis::Cmd::new();
    for word in words {
        command.arg(*word);
    }
    client.ask(&command).await.map_err(Failure::Broken)
}

/// Writes strings, a hash and a short string, and waits until all but the last lie in the bucket.
pub async fn freeze(scene: &Scene, client: &mut RedisClient) -> Result<(), Failure> {
    for number in 0..STRINGS {
        ask(client, &[b"SET", format!("value:{number}").as_bytes(), &value(number)]).await?;
    }
    for number in 0..FIELDS {
        let field = format!("field:{number}");
        ask(client, &[b"HSET", b"cart", field.as_bytes(), b"a value that is not so short"]).await?;
    }
    ask(client, &[b"SET", b"short", b"stays"]).await?;
    until_frozen(&scene.cluster, STRINGS as u64 + 1).await
}

async fn until_frozen(cluster: &ProcessCluster, wanted: u64) -> Result<(), Failure> {
    let all_are = wait::until(MOVED_DEADLINE, "old values lie in the bucket", async || {
        let mut keys = 0;
        for node in cluster.indexes() {
            keys += cluster.report(node).await?.shards.iter().filter_map(|shard| shard.frozen).map(|frozen| frozen.keys).sum::<u64>();
        }
        if keys >= wanted { Ok(()) } else { Err(format!("{keys} of {wanted} do")) }
    });
    all_are.await
}

/// How often values were read from segments.
fn reads(traffic: &Traffic) -> u64 {
    traffic.of_segments("GET")
}

fn must(is_so: bool, sentence: impl FnOnce() -> String) -> Result<(), Failure> {
    Failure::unless(is_so, sentence)
}

#[test]
fn a_cold_value_costs_one_request_and_its_key_none() -> Result<(), Failure> {
    play_archived("a_cold_value_costs_one_request_and_its_key_none", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        freeze(scene, &mut client).await?;
        let before = ground.proxy.traffic();
        for number in 0..STRINGS {
            let key = format!("value:{number}");
            must(ask(&mut client, &[b"STRLEN", key.as_bytes()]).await? == Value::Int(STRING_BYTES as i64), || {
                format!("the length of {key}")
            })?;
            must(ask(&mut client, &[b"EXPIRE", key.as_bytes(), b"10000"]).await? == Value::Int(1), || format!("{key} is there"))?;
        }
        must(ask(&mut client, &[b"HLEN", b"cart"]).await? == Value::Int(FIELDS as i64), || "the size of the hash".to_owned())?;
        let of_keys = reads(&ground.proxy.traffic().since(&before));
        must(of_keys == 0, || format!("what concerns keys alone asked the bucket {of_keys} times"))?;

        let before = ground.proxy.traffic();
        let (asked, mut slowest) = (100, Duration::ZERO);
        for number in 0..asked {
            let begun = Instant::now();
            let found = ask(&mut client, &[b"GET", format!("value:{number}").as_bytes()]).await?;
            slowest = slowest.max(begun.elapsed());
            must(found == Value::BulkString(value(number)), || format!("value:{number} is another one"))?;
        }
        let since = ground.proxy.traffic().since(&before);
        say(format!("cold: reads={asked} requests={} slowest={}ms", reads(&since), slowest.as_millis()));
        must(reads(&since) == asked as u64, || format!("{asked} reads took {} requests", reads(&since)))?;
        writes_bring_values_home(&mut client, scene.cluster.ports(1).plain).await
    })
}

/// Commands that change a part of a cold value, alone and behind each other.
async fn writes_bring_values_home(client: &mut RedisClient, port: u16) -> Result<(), Failure> {
    let length = ask(client, &[b"APPEND", b"value:200", b"more"]).await?;
    must(length == Value::Int(STRING_BYTES as i64 + 4), || format!("APPEND to a cold value says {length:?}"))?;
    must(ask(client, &[b"HSET", b"cart", b"one", b"more"]).await? == Value::Int(1), || "a cold hash takes a field".to_owned())?;
    must(ask(client, &[b"HGET", b"cart", b"field:7"]).await? == Value::BulkString(b"a value that is not so short".to_vec()), || {
        "and keeps the others".to_owned()
    })?;
    let said = converse(port, b"APPEND value:202 a\r\nAPPEND value:202 b\r\nGETRANGE value:202 -2 -1\r\n").await?;
    let expected = format!(":{}\r\n:{}\r\n$2\r\nab\r\n", STRING_BYTES + 1, STRING_BYTES + 2);
    must(said == expected.as_bytes(), || format!("a pipeline on a cold value says {}", shown(&said)))
}

/// Sends a pipeline while the bucket answers nothing, until it was asked for 32 values. Returns the replies.
async fn with_32_reads_at_once(scene: &Scene, ground: &Ground, pipeline: String) -> Result<String, Failure> {
    ground.proxy.set_mode(Mode::Swallow);
    let before = ground.proxy.traffic();
    let all_are_asked = async {
        // A command that has reached its deadline would let the next one ask.
        let asked = wait::until(Duration::from_secs(4), "all values are asked for before the first one arrives", async || {
            let asked = reads(&ground.proxy.traffic().since(&before));
            if asked >= 32 { Ok(()) } else { Err(format!("{asked} are")) }
        });
        asked.await.map(|()| ground.proxy.set_mode(Mode::Pass))
    };
    let (replies, ()) = tokio::try_join!(converse(scene.cluster.ports(1).plain, pipeline.as_bytes()), all_are_asked)?;
    Ok(String::from_utf8_lossy(&replies).into_owned())
}

#[test]
fn the_cold_values_of_a_pipeline_are_fetched_together() -> Result<(), Failure> {
    play_archived("the_cold_values_of_a_pipeline_are_fetched_together", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        freeze(scene, &mut scene.client(Door::Plain, 0)).await?;
        let appends = (0..32).map(|number| format!("APPEND value:{number} x\r\n")).collect();
        let said = with_32_reads_at_once(scene, ground, appends).await?;
        must(said == format!(":{}\r\n", STRING_BYTES + 1).repeat(32), || format!("the writes say {said}"))?;
        let counts = (32..64).map(|number| format!("BITCOUNT value:{number}\r\n")).collect();
        let said = with_32_reads_at_once(scene, ground, counts).await?;
        let bits = |number| format!(":{}\r\n", value(number).iter().map(|byte| byte.count_ones()).sum::<u32>());
        must(said == (32..64).map(bits).collect::<String>(), || format!("the reads say {said}"))
    })
}

#[test]
fn cold_values_wait_for_their_bucket_and_hot_ones_do_not() -> Result<(), Failure> {
    play_archived("cold_values_wait_for_their_bucket_and_hot_ones_do_not", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        freeze(scene, &mut client).await?;
        for mode in [Mode::Refuse, Mode::Hang] {
            ground.proxy.set_mode(mode);
            for words in [&[&b"GET"[..], b"value:1"][..], &[b"APPEND", b"value:2", b"more"]] {
                let begun = Instant::now();
                let refusal = ask(&mut client, words).await.err().map(|error| error.to_string()).unwrap_or_default();
                let waited = begun.elapsed();
                must(refusal.contains("COLDUNAVAILABLE"), || format!("{mode:?}: a cold value says {refusal:?}"))?;
                must(waited < Duration::from_secs(7), || format!("{mode:?}: that took {waited:?}"))?;
            }
            must(ask(&mut client, &[b"GET", b"short"]).await? == Value::BulkString(b"stays".to_vec()), || {
                "a hot value is there".to_owned()
            })?;
        }
        ground.proxy.set_mode(Mode::Pass);
        let is_back = wait::until(MOVED_DEADLINE, "cold values can be read again", async || {
            let found = client.ask(redis::cmd("GET").arg("value:1")).await?;
            if found == Value::BulkString(value(1)) { Ok(()) } else { Err(format!("{found:?}")) }
        });
        is_back.await
    })
}

#[test]
fn a_store_that_stalls_and_throttles_now_and_then_fails_no_read() -> Result<(), Failure> {
    play_archived("a_store_that_stalls_and_throttles_now_and_then_fails_no_read", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        freeze(scene, &mut client).await?;
        ground.proxy.set_mode(Mode::Flaky);
        let (before, load, mut lags) = (ground.proxy.traffic(), scene.load(Size::default()), Vec::new());
        for number in 0..STRINGS {
            let read = ask(&mut client, &[b"GET", format!("value:{number}").as_bytes()]).await?;
            must(read == Value::BulkString(value(number)), || format!("value:{number} is answered with {read:?}"))?;
            lags.extend(scene.cluster.recovery().await.lag_millis());
        }
        let traffic = ground.proxy.traffic().since(&before);
        lags.sort_unstable();
        let (gets, puts, p99) = (reads(&traffic), traffic.count("PUT"), lags.get(lags.len() * 99 / 100));
        say(format!("flaky store: cold_gets={gets} puts={puts} lag_p99={p99:?}ms samples={}", lags.len()));
        must(gets > STRINGS as u64, || format!("{gets} requests read {STRINGS} cold values, so none was repeated"))?;
        ground.proxy.set_mode(Mode::Pass);
        scene.judge(load).await
    })
}

#[test]
fn a_restored_cluster_reads_what_its_parent_froze() -> Result<(), Failure> {
    play_archived("a_restored_cluster_reads_what_its_parent_froze", options(), async |scene, _ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        freeze(scene, &mut client).await?;
        scene.cluster.checkpoint_all().await?;
        ask(&mut client, &[b"SET", b"short", b"is later than the checkpoint"]).await?;
        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;
        scene.cluster.restore(Target::Latest).await?;
        let mut client = scene.client(Door::Plain, 1);
        for number in 0..STRINGS {
            let found = ask(&mut client, &[b"GET", format!("value:{number}").as_bytes()]).await?;
            must(found == Value::BulkString(value(number)), || format!("value:{number} is another one after the restore"))?;
        }
        must(ask(&mut client, &[b"HLEN", b"cart"]).await? == Value::Int(FIELDS as i64), || "the hash is there".to_owned())?;
        must(ask(&mut client, &[b"GET", b"short"]).await? == Value::BulkString(b"is later than the checkpoint".to_vec()), || {
            "the log was replayed".to_owned()
        })
    })
}

#[test]
fn what_is_too_old_leaves_the_bucket() -> Result<(), Failure> {
    play_archived("what_is_too_old_leaves_the_bucket", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        freeze(scene, &mut client).await?;
        let below = |folder: &str| format!("scenario/tiering/{}/{folder}/", scene.cluster.incarnation());
        let bytes_below = |folder: &str| ground.store.sizes(&below(folder)).map(|sizes| sizes.values().sum::<u64>());
        let is_kept = |number: &usize| number.is_multiple_of(8);
        for number in (0..STRINGS).filter(|number| !is_kept(number)) {
            ask(&mut client, &[b"DEL", format!("value:{number}").as_bytes()]).await?;
        }
        scene.cluster.checkpoint_all().await?;
        let (log, segments) = (ground.store.keys(&below("log"))?.len(), bytes_below("seg")?);
        let is_trimmed = wait::until(MOVED_DEADLINE, "what nobody needs has left the bucket", async || {
            scene.cluster.trim_archive(unix_millis() - 100).await?;
            let left = bytes_below("seg").map_err(|error| error.to_string())?;
            if left < segments / 4 { Ok(left) } else { Err(format!("segments take {left} bytes, and took {segments}")) }
        });
        let left = is_trimmed.await?;
        let needed = (0..STRINGS).filter(is_kept).count() * STRING_BYTES;
        say(format!("trimmed: segments={segments}..{left} needed={needed} log_objects={log}..{}", ground.store.keys(&below("log"))?.len()));
        super::archive::is_sound_but_for_orphans(scene).await?;

        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;
        scene.cluster.restore(Target::Latest).await?;
        let mut client = scene.client(Door::Plain, 1);
        for number in 0..STRINGS {
            let found = ask(&mut client, &[b"GET", format!("value:{number}").as_bytes()]).await?;
            let expected = if is_kept(&number) { Value::BulkString(value(number)) } else { Value::Nil };
            must(found == expected, || format!("value:{number} is another one after the restore"))?;
        }
        Ok(())
    })
}

#[test]
fn a_backup_outlives_the_retention_with_its_cold_values() -> Result<(), Failure> {
    play_archived("a_backup_outlives_the_retention_with_its_cold_values", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        let segments =
            || Ok::<Vec<_>, Failure>(ground.store.keys("scenario/tiering")?.into_iter().filter(|key| key.contains("/seg/")).collect());
        freeze(scene, &mut client).await?;
        let (kept, of_kept) = (back_up(scene, "kept").await?, segments()?);
        overwrite(scene, &mut client, 700).await?;
        let (released, mut garbage) = (back_up(scene, "released").await?, segments()?);
        garbage.retain(|key| !of_kept.contains(key));
        let abandoned = format!("{}{:032x}", &of_kept[0][..of_kept[0].len() - 32], 1);
        ground.store.write(&abandoned, b"no row")?;
        garbage.push(abandoned);
        overwrite(scene, &mut client, 800).await?;
        scene.cluster.checkpoint_all().await?;

        let is_trimmed = wait::until(MOVED_DEADLINE, "what no backup needs has left the bucket", async || {
            // The first of these never outlasts its grace period.
            let _accepted =
                scene.cluster.order_path_holder(OrderKind::ReleaseBackup { backup: kept.clone(), grace_millis: 3_600_000 }).await;
            scene.cluster.order_path_holder(OrderKind::ReleaseBackup { backup: released.clone(), grace_millis: 100 }).await?;
            scene.cluster.trim_archive(unix_millis() - 100).await?;
            let left = segments().map_err(|failure| failure.to_string())?;
            garbage.iter().find(|key| left.contains(key)).map_or(Ok(()), |key| Err(format!("{key} is there")))
        });
        is_trimmed.await?;
        scene.cluster.lose_everything().await?;
        let report = scene.cluster.verify_bucket().await?;
        must(report.is_sound() && report.backups.iter().map(|backup| &backup.name).eq(["kept"]), || format!("{report:#?}"))?;
        ground.store.damage(&of_kept[0])?;
        must(scene.cluster.verify_bucket().await?.damaged.contains_key(&of_kept[0]), || "segments of backups are verified".to_owned())?;
        ground.store.damage(&of_kept[0])?;

        scene.cluster.restore(Target::Named(kept.name)).await?;
        let mut client = scene.client(Door::Plain, 1);
        for number in 0..STRINGS {
            let found = ask(&mut client, &[b"GET", format!("value:{number}").as_bytes()]).await?;
            must(found == Value::BulkString(value(number)), || format!("value:{number} is not that of the backup"))?;
        }
        must(ask(&mut client, &[b"GET", b"backup"]).await? == Value::BulkString(b"kept".to_vec()), || "its log was replayed".to_owned())
    })
}

#[test]
fn a_new_leader_keeps_and_releases_the_backups_of_an_index() -> Result<(), Failure> {
    play_archived("a_new_leader_keeps_and_releases_the_backups_of_an_index", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        scene.cluster.raise_level().await?;
        let mut client = scene.client(Door::Plain, 0);
        let keys = |kind: &str| {
            Ok::<Vec<_>, Failure>(ground.store.keys("scenario/tiering")?.into_iter().filter(|key| key.contains(kind)).collect())
        };
        freeze(scene, &mut client).await?;
        let (kept, of_kept) = (back_up_with_twins(scene, "kept", 62).await?, keys("/seg/")?);
        overwrite(scene, &mut client, 700).await?;
        let (released, mut garbage) = (back_up(scene, "released").await?, keys("/seg/")?);
        garbage.retain(|key| !of_kept.contains(key));
        let is_indexed = wait::until(MOVED_DEADLINE, "an index lists the 64 backups", async || {
            let newest = keys("/cluster/").and_then(|keys| ground.store.read(&keys.into_iter().max().unwrap_or_default()));
            let text = String::from_utf8_lossy(&newest.map_err(|failure| failure.to_string())?).into_owned();
            if text.contains("backupIndex") && !text.contains("kept") { Ok(()) } else { Err(text) }
        });
        is_indexed.await?;
        overwrite(scene, &mut client, 800).await?;
        scene.cluster.checkpoint_all().await?;
        for node in 0..3 {
            scene.cluster.restart(node).await?;
        }

        let is_trimmed = wait::until(MOVED_DEADLINE, "what no backup needs has left the bucket", async || {
            scene.cluster.order_path_holder(OrderKind::ReleaseBackup { backup: released.clone(), grace_millis: 0 }).await?;
            scene.cluster.trim_archive(unix_millis() - 100).await?;
            let left = keys("/seg/").map_err(|failure| failure.to_string())?;
            garbage.iter().find(|key| left.contains(key)).map_or(Ok(()), |key| Err(format!("{key} is there")))
        });
        is_trimmed.await?;
        scene.cluster.lose_everything().await?;
        let report = scene.cluster.verify_bucket().await?;
        must(report.is_sound() && report.backups.len() == 63, || format!("{report:#?}"))?;

        scene.cluster.restore(Target::Named(kept.name)).await?;
        let mut client = scene.client(Door::Plain, 1);
        must(ask(&mut client, &[b"GET", b"value:7"]).await? == Value::BulkString(value(7)), || "its cold values stayed".to_owned())?;
        must(ask(&mut client, &[b"GET", b"backup"]).await? == Value::BulkString(b"kept".to_vec()), || "its log was replayed".to_owned())
    })
}

/// Replaces all data by more strings than there were, and waits until they lie in the bucket.
async fn overwrite(scene: &Scene, client: &mut RedisClient, strings: usize) -> Result<(), Failure> {
    ask(client, &[b"DEL", b"cart"]).await?;
    for number in 0..strings {
        ask(client, &[b"SET", format!("value:{number}").as_bytes(), &value(strings)]).await?;
    }
    until_frozen(&scene.cluster, strings as u64).await
}

/// Records a backup with a write that only the log has.
async fn back_up(scene: &Scene, name: &str) -> Result<RecordedBackup, Failure> {
    back_up_with_twins(scene, name, 0).await
}

/// Also records its moment under further names.
async fn back_up_with_twins(scene: &Scene, name: &str, twins: usize) -> Result<RecordedBackup, Failure> {
    let checkpoints: BTreeMap<_, _> = scene.cluster.checkpoint_all().await?.into_iter().map(|(shard, made)| (shard, made.number)).collect();
    ask(&mut scene.client(Door::Plain, 0), &[b"SET", b"backup", name.as_bytes()]).await?;
    let time_millis = scene.cluster.until_archived().await?.latest();
    let backup = RecordedBackup { name: name.to_owned(), time_millis, namespace_uid: String::new() };
    let ends = scene.cluster.backup_ends(&checkpoints, time_millis).await?;
    let is_recorded = wait::until(MOVED_DEADLINE, "the backup is recorded", async || {
        let mut all = Ok(());
        for name in (0..twins).map(|twin| format!("{name}-{twin}")).chain([name.to_owned()]) {
            let backup = RecordedBackup { name, ..backup.clone() };
            let order = OrderKind::RecordBackup { backup, checkpoints: checkpoints.clone(), ends: ends.clone() };
            all = all.and(scene.cluster.order_path_holder(order).await);
        }
        all
    });
    is_recorded.await?;
    Ok(backup)
}

#[test]
fn missing_and_damaged_segments_are_found_from_the_bucket_alone() -> Result<(), Failure> {
    play_archived("missing_and_damaged_segments_are_found_from_the_bucket_alone", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        freeze(scene, &mut scene.client(Door::Plain, 0)).await?;
        scene.cluster.until_archived().await?;
        spoiled_segments_are_named(scene, ground, "the log").await?;

        scene.cluster.checkpoint_all().await?;
        scene.cluster.lose_everything().await?;
        let keys = ground.store.keys("scenario/tiering")?;
        keys.iter().filter(|key| key.contains("/log/")).try_for_each(|key| ground.store.remove(key))?;
        spoiled_segments_are_named(scene, ground, "checkpoints").await
    })
}

/// Removes one segment, flips a bit in another and lengthens a third; then repairs them.
async fn spoiled_segments_are_named(scene: &Scene, ground: &Ground, named_by: &str) -> Result<(), Failure> {
    let store = &ground.store;
    let segments: Vec<String> = store.keys("scenario/tiering")?.into_iter().filter(|key| key.contains("/seg/")).collect();
    let [gone, flipped, longer, ..] = &segments[..] else { return Err(Failure::broken(format!("four shards wrote {segments:?}"))) };
    let bytes = store.read(gone)?;
    store.remove(gone)?;
    store.damage(flipped)?;
    store.change(longer, |bytes| bytes.push(0))?;
    let report = scene.cluster.verify_bucket().await?;
    must(report.missing.iter().eq([gone]) && report.damaged.keys().eq([flipped, longer]), || format!("by {named_by}: {report:#?}"))?;

    store.write(gone, &bytes)?;
    store.damage(flipped)?;
    store.change(longer, |bytes| bytes.truncate(bytes.len() - 1))?;
    super::archive::is_sound_but_for_orphans(scene).await
}

#[test]
fn a_node_with_the_wrong_store_moves_no_value_there() -> Result<(), Failure> {
    const WRONG_PATH: &str = "scenario/wrong";
    play_archived("a_node_with_the_wrong_store_moves_no_value_there", options(), async |scene, ground| {
        scene.cluster.bootstrap_archived().await?;
        // Whoever leads the first shard registers the restarted node, and tells it so.
        let first = scene.cluster.leader_now(scene.cluster.shards()[0]).await?.0;
        let (stray, config) = ((first + 1) % 3, scene.cluster.config((first + 1) % 3));
        let right = std::fs::read_to_string(&config).map_err(Failure::of("read a configuration"))?;
        std::fs::write(&config, right.replace("scenario/tiering", WRONG_PATH)).map_err(Failure::of("write a configuration"))?;
        scene.cluster.restart(stray).await?;
        scene.cluster.until_published().await?;
        for other in scene.cluster.indexes().filter(|node| *node != stray) {
            scene.cluster.order(other, OrderKind::EvictLeaders { for_millis: 10_000 }).await.map_err(Failure::Broken)?;
        }
        let mut client = scene.client(Door::Plain, first);
        for number in 0..STRINGS {
            let (key, bytes) = (format!("value:{number}"), value(number));
            wait::until(MOVED_DEADLINE, "a value is set", async || client.ask(redis::cmd("SET").arg(&key).arg(&bytes)).await).await?;
        }
        // Values become cold after three seconds.
        let until_millis = unix_millis() + 8_000;
        wait::until(MOVED_DEADLINE, "the node leads shards whose values are old", async || {
            let led = scene.cluster.view().await.led_by(stray);
            if unix_millis() > until_millis && !led.is_empty() { Ok(()) } else { Err(format!("it leads {led:?}")) }
        })
        .await?;
        let strays = ground.store.keys(WRONG_PATH)?;
        must(strays.is_empty(), || format!("the wrong store holds {strays:?}"))?;
        let problems = scene.cluster.archive_problems().await;
        must(problems.get(&stray).is_some_and(|class| class == "ArchiveMissing"), || format!("the nodes report {problems:?}"))?;

        std::fs::write(&config, right).map_err(Failure::of("write a configuration"))?;
        scene.cluster.restart(stray).await?;
        until_frozen(&scene.cluster, STRINGS as u64).await?;
        for number in 0..STRINGS {
            let read = ask(&mut client, &[b"GET", format!("value:{number}").as_bytes()]).await?;
            must(read == Value::BulkString(value(number)), || format!("value:{number} is not what was written"))?;
        }
        Ok(())
    })
}

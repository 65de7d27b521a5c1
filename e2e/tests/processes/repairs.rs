//! Damaged table files: who finds them, what clients hear meanwhile, and how replicas are repaired without an operator.

use std::{
    fs,
    os::unix::fs::FileExt,
    path::{Path, PathBuf},
    time::Duration,
};
use strata_archive::restore::Target;
use strata_base::ShardId;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::Settings,
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
    scene::{play, play_archived},
    workload::Size,
};
use strata_node_api::{Integrity, OrderKind};

const KEYS: u64 = 1_500;
const DEADLINE: Duration = Duration::from_secs(60);
const WEEK_SECONDS: u64 = 7 * 24 * 3_600;

#[test]
fn damage_in_different_shards_of_all_nodes_fails_no_read() -> Result<(), Failure> {
    play("damage_in_different_shards_of_all_nodes_fails_no_read", scrubbed(Options::three_nodes(3), 0), async |scene| {
        found_with_files(&mut scene.cluster).await?;
        let (cluster, mut files) = (&scene.cluster, Vec::new());
        cluster.spread_leaders().await?;
        for shard in cluster.shards() {
            let (leader, _) = cluster.leader_now(shard).await?;
            files.push((leader, flip(cluster, leader, shard)?));
        }
        let load = scene.load(Size::default());
        read_all(cluster, 0).await?;
        until_repaired(cluster, &files).await?;
        load.until_acknowledged(100).await?;
        scene.judge(load).await
    })
}

#[test]
fn one_bad_read_has_the_whole_node_scrubbed_and_repaired() -> Result<(), Failure> {
    play("one_bad_read_has_the_whole_node_scrubbed_and_repaired", scrubbed(Options::three_nodes(3), WEEK_SECONDS), async |scene| {
        found_with_files(&mut scene.cluster).await?;
        let cluster = &scene.cluster;
        cluster.spread_leaders().await?;
        let files: Vec<_> = cluster.shards().into_iter().map(|shard| Ok((1, flip(cluster, 1, shard)?))).collect::<Result<_, Failure>>()?;
        read_all(cluster, 1).await?;
        until_repaired(cluster, &files).await
    })
}

#[test]
fn one_sound_copy_repairs_two_that_do_not_open() -> Result<(), Failure> {
    play("one_sound_copy_repairs_two_that_do_not_open", scrubbed(Options::three_nodes(1), 0), async |scene| {
        found_with_files(&mut scene.cluster).await?;
        scene.cluster.until_converged().await?;
        scene.cluster.kill_all(&[0, 1, 2]);
        let mut files = Vec::new();
        for node in [0, 1] {
            let file = largest_table(&scene.cluster, node, scene.cluster.shards()[0])?;
            fs::write(&file, "cut").map_err(Failure::of("cut a table file"))?;
            files.push((node, file));
        }
        scene.cluster.restart_all().await?;
        let load = scene.load(Size::default());
        until_repaired(&scene.cluster, &files).await?;
        scene.cluster.obey(2, OrderKind::EvictLeaders { for_millis: 60_000 }).await?;
        scene.cluster.until_led(&[0, 1]).await?;
        read_all(&scene.cluster, 0).await?;
        load.until_acknowledged(100).await?;
        scene.judge(load).await
    })
}

#[test]
fn a_lagging_copy_and_a_log_without_a_tablet_lose_no_write() -> Result<(), Failure> {
    play("a_lagging_copy_and_a_log_without_a_tablet_lose_no_write", scrubbed(Options::three_nodes(1), 0), async |scene| {
        let cluster = &mut scene.cluster;
        found_with_files(cluster).await?;
        cluster.kill(2);
        cluster.until_led(&[0, 1]).await?;
        Connection::open(cluster.ports(0).plain).await?.expect("SET last write", "OK").await?;
        cluster.kill_all(&[0, 1]);
        let file = largest_table(cluster, 0, cluster.shards()[0])?;
        fs::write(&file, "cut").map_err(Failure::of("cut a table file"))?;
        cluster.restart(0).await?;
        cluster.restart(2).await?;
        until_repaired(cluster, &[(0, file)]).await?;
        cluster.until_led(&[0, 2]).await?;
        Connection::open(cluster.ports(2).plain).await?.expect("GET last", "write").await?;
        read_all(cluster, 0).await
    })
}

#[test]
fn the_scrub_finds_what_nobody_reads_and_repairs_stall_no_write() -> Result<(), Failure> {
    play("the_scrub_finds_what_nobody_reads_and_repairs_stall_no_write", scrubbed(Options::three_nodes(1), 1), async |scene| {
        found_with_files(&mut scene.cluster).await?;
        let (cluster, shard) = (&scene.cluster, scene.cluster.shards()[0]);
        let (leader, _) = cluster.leader_now(shard).await?;
        let victims = [leader, (leader + 1) % 3];
        // No snapshot arrives at this rate, so every commit needs a damaged replica.
        cluster.tell_directory_and_rate(Some(1)).await?;
        let files = [(victims[0], flip(cluster, victims[0], shard)?), (victims[1], flip(cluster, victims[1], shard)?)];
        for node in victims {
            until_reported(cluster, node, |found| {
                found.damaged.len() == 1 && found.scrub.as_ref().is_some_and(|scrub| scrub.damaged_files == 1)
            })
            .await?;
            cluster.until_ready(node).await?;
        }
        cluster.until_led(&[(leader + 2) % 3]).await?;
        let load = scene.load(Size::default());
        load.until_acknowledged(200).await?;
        cluster.tell_directory_and_rate(Some(100 << 20)).await?;
        until_repaired(cluster, &files).await?;

        load.until_acknowledged(100).await?;
        scene.judge(load).await
    })
}

#[test]
fn a_repaired_replica_is_repaired_again_with_new_files() -> Result<(), Failure> {
    play("a_repaired_replica_is_repaired_again_with_new_files", scrubbed(Options::three_nodes(1), 1), async |scene| {
        found_with_files(&mut scene.cluster).await?;
        let (cluster, shard) = (&scene.cluster, scene.cluster.shards()[0]);
        let follower = (cluster.leader_now(shard).await?.0 + 1) % 3;
        // A receiver keeps links to the files of one transfer for the next.
        for _ in 0..2 {
            let file = flip(cluster, follower, shard)?;
            let damaged = fs::read(&file).map_err(Failure::of("read a table file"))?;
            until_repaired(cluster, &[(follower, file)]).await?;
            let is_new = fs::read(largest_table(cluster, follower, shard)?).is_ok_and(|bytes| bytes != damaged);
            Failure::unless(is_new, || "the repair has installed the damaged file again".to_owned())?;
        }
        Ok(())
    })
}

#[test]
fn a_store_with_a_damaged_log_serves_until_the_others_are_a_quorum() -> Result<(), Failure> {
    play("a_store_with_a_damaged_log_serves_until_the_others_are_a_quorum", scrubbed(Options::three_nodes(2), 1), async |scene| {
        scene.cluster.bootstrap().await?;
        scene.cluster.kill(2);
        let load = scene.load_on(&[0, 1], Size::default());
        load.until_acknowledged(100).await?;
        flip_at(&scene.cluster.disk(0).join("log/0000000000000001.raftlog"), 100)?;
        until_reported(&scene.cluster, 0, |found| found.damaged.iter().filter(|replica| replica.reason.contains(".raftlog")).count() == 2)
            .await?;
        scene.cluster.until_led(&[1]).await?;
        load.until_acknowledged(500).await?;
        scene.cluster.check_alive()?;
        scene.cluster.restart(2).await?;
        let marker = scene.cluster.disk(0).join("QUARANTINE");
        wait::until(DEADLINE, "the store asks for its quarantine", async || fs::metadata(&marker).map_err(|error| error.to_string()))
            .await?;
        scene.cluster.kill(0);
        scene.cluster.empty_disk(0)?;
        scene.cluster.restart(0).await?;
        scene.cluster.replace_store(0).await?;
        scene.judge(load).await
    })
}

#[test]
fn the_last_copies_fail_only_the_reads_of_their_bad_blocks() -> Result<(), Failure> {
    [Options::one_node(1), Options::three_nodes(1)].into_iter().try_for_each(|options| {
        play("the_last_copies_fail_only_the_reads_of_their_bad_blocks", scrubbed(options, 0), async |scene| {
            let cluster = &mut scene.cluster;
            found_with_files(cluster).await?;
            let files: Vec<_> = cluster.indexes().map(|node| flip(cluster, node, cluster.shards()[0])).collect::<Result<_, _>>()?;
            let errors = read(cluster, 0).await?;
            let is_named = |error: &String| error.contains("DAMAGED") && files.iter().any(|file| error.contains(&*file.to_string_lossy()));
            Failure::unless((1..50).contains(&errors.len()) && errors.iter().all(is_named), || format!("clients heard {errors:?}"))?;
            let mut client = Connection::open(cluster.ports(0).plain).await?;
            client.expect("SET another value", "OK").await?;
            let marker = files[0].with_file_name("DAMAGED");
            wait::until(DEADLINE, "the damage is recorded", async || fs::metadata(&marker).map_err(|error| error.to_string())).await?;
            cluster.restart(0).await?;
            until_reported(cluster, 0, |found| found.damaged.len() == 1).await?;
            let info = Connection::open(cluster.ports(0).plain).await?.call("INFO persistence").await?.to_string();
            Failure::unless(info.contains(&*files[0].to_string_lossy()), || format!("INFO says {info}"))
        })
    })
}

#[test]
fn three_damaged_copies_serve_every_key_and_the_archive_restores_them() -> Result<(), Failure> {
    const NAME: &str = "three_damaged_copies_serve_every_key_and_the_archive_restores_them";
    play_archived(NAME, scrubbed(Options::three_nodes(1), 1), async |scene, _| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap_archived().await?;
        fill_files(cluster).await?;
        cluster.kill_all(&[0, 1, 2]);
        for node in cluster.indexes() {
            let file = largest_table(cluster, node, cluster.shards()[0])?;
            flip_at(&file, length(&file) * (node as u64 + 1) / 5)?;
        }
        cluster.restart_all().await?;
        for node in cluster.indexes() {
            until_reported(cluster, node, |found| found.damaged.len() == 1).await?;
        }
        let mut unread = Vec::from_iter(0..KEYS);
        wait::until(DEADLINE, "every key was read", async || {
            let errors = read_keys(cluster, 0, &unread).await.map_err(|failure| failure.to_string())?;
            unread = errors.iter().map(|(key, _)| *key).collect();
            errors.into_iter().next().map_or(Ok(()), |(_, reply)| Err(reply))
        })
        .await?;
        until_answered(&mut Connection::open(cluster.ports(0).plain).await?, "SET last write", "OK").await?;
        cluster.until_archived().await?;
        cluster.lose_everything().await?;
        cluster.restore(Target::Latest).await?;
        Connection::open(cluster.ports(0).plain).await?.expect("GET last", "write").await?;
        read_all(cluster, 0).await
    })
}

#[test]
fn a_bad_blob_file_is_named_and_can_be_put_back() -> Result<(), Failure> {
    play("a_bad_blob_file_is_named_and_can_be_put_back", scrubbed(Options::one_node(1), 0), async |scene| {
        let (cluster, long) = (&mut scene.cluster, (0..50).map(value).collect::<String>());
        cluster.bootstrap().await?;
        Connection::open(cluster.ports(0).plain).await?.expect(&format!("SET long {long}"), "OK").await?;
        cluster.shut_down(0).await?;
        let file = largest_file(cluster, 0, cluster.shards()[0], "blob")?;
        flip_at(&file, 1_000)?;
        cluster.restart(0).await?;
        cluster.until_led(&[0]).await?;
        let (mut client, name) = (Connection::open(cluster.ports(0).plain).await?, file.display().to_string());
        let first = client.call("GET long").await?.to_string();
        let is_helpful = (first.contains(&name) || first.contains("will name it")) && !first.contains("bucket");
        Failure::unless(is_helpful, || format!("the client heard {first}"))?;
        until_answered(&mut client, "GET long", &name).await?;

        let marker = file.with_file_name("DAMAGED");
        wait::until(DEADLINE, "the damage is recorded", async || fs::metadata(&marker).map_err(|error| error.to_string())).await?;
        cluster.kill(0);
        flip_at(&file, 1_000)?;
        cluster.restart(0).await?;
        let is_withdrawn = async || if marker.exists() { Err("the marker is there".to_owned()) } else { Ok(()) };
        wait::until(DEADLINE / 2, "the first verification withdraws the damage", is_withdrawn).await?;
        Connection::open(cluster.ports(0).plain).await?.expect("GET long", &long).await
    })
}

#[test]
fn a_scrub_resumes_after_a_kill() -> Result<(), Failure> {
    play("a_scrub_resumes_after_a_kill", scrubbed(Options::one_node(4), WEEK_SECONDS), async |scene| {
        scene.cluster.bootstrap().await?;
        crate::bulk::write(scene, &[0], 20 << 20).join_all().await;
        let cluster = &mut scene.cluster;
        cluster.shut_down(0).await?;
        let position = cluster.disk(0).join("SCRUB");
        fs::remove_file(&position).map_err(Failure::of("make a scrub due"))?;
        cluster.restart(0).await?;
        let is_amid = async || fs::read_to_string(&position).ok().filter(|text| text.contains(r#""cursor":["#)).ok_or(String::new());
        let stored = wait::until(DEADLINE, "a position is stored", is_amid).await?;
        cluster.kill(0);
        let begun = stored.split([',', '{']).find(|field| field.contains("started_ms")).unwrap_or("no start");
        cluster.restart(0).await?;
        until_reported(cluster, 0, |found| found.scrub.as_ref().is_some_and(|scrub| scrub.completed_millis.is_some())).await?;
        let ended = fs::read_to_string(&position).map_err(Failure::of("read the position"))?;
        let read_bytes = ended.split(',').find_map(|field| field.strip_prefix(r#""done_bytes":"#)?.parse::<u64>().ok());
        let is_read_once = read_bytes.is_some_and(|bytes| (20 << 20..21 << 20).contains(&bytes));
        Failure::unless(ended.contains(begun) && is_read_once, || format!("{stored} went on to {ended}"))
    })
}

fn scrubbed(options: Options, interval_seconds: u64) -> Options {
    let environment = vec![("STRATA_SCRUB_INTERVAL_SECONDS", interval_seconds.to_string().into())];
    Options { settings: Settings { environment, ..options.settings }, ..options }
}

fn value(key: u64) -> String {
    let mut rng = fastrand::Rng::with_seed(key);
    (0..200).map(|_| rng.alphabetic()).collect()
}

/// Founds the cluster with keys that lie in table files, and in no cache.
async fn found_with_files(cluster: &mut ProcessCluster) -> Result<(), Failure> {
    cluster.bootstrap().await?;
    fill_files(cluster).await
}

async fn fill_files(cluster: &mut ProcessCluster) -> Result<(), Failure> {
    let writes: Vec<String> = (0..KEYS).map(|key| format!("SET filed-{key} {}", value(key))).collect();
    Connection::open(cluster.ports(0).plain).await?.run(&writes).await?;
    cluster.until_converged().await?;
    for node in cluster.indexes() {
        cluster.shut_down(node).await?;
        cluster.restart(node).await?;
        cluster.until_whole().await?;
    }
    Ok(())
}

fn largest_table(cluster: &ProcessCluster, node: usize, shard: ShardId) -> Result<PathBuf, Failure> {
    largest_file(cluster, node, shard, "sst")
}

fn largest_file(cluster: &ProcessCluster, node: usize, shard: ShardId, kind: &str) -> Result<PathBuf, Failure> {
    let list = |folder: PathBuf| fs::read_dir(folder).into_iter().flatten().flatten().map(|entry| entry.path());
    let files = list(cluster.disk(node).join("tablets").join(shard.to_string())).flat_map(list);
    let of_kind = files.filter(|path| path.extension().is_some_and(|extension| extension == kind));
    of_kind.max_by_key(|path| length(path)).ok_or_else(|| Failure::broken(format!("node {node} has no {kind} file of shard {shard}")))
}

fn length(path: &Path) -> u64 {
    fs::metadata(path).map_or(0, |file| file.len())
}

/// Flips a bit in a data block of a replica's largest table file, and returns the file.
fn flip(cluster: &ProcessCluster, node: usize, shard: ShardId) -> Result<PathBuf, Failure> {
    let path = largest_table(cluster, node, shard)?;
    flip_at(&path, 30_000).map(|()| path)
}

fn flip_at(path: &Path, offset: u64) -> Result<(), Failure> {
    let (file, mut byte) = (fs::OpenOptions::new().read(true).write(true).open(path).map_err(Failure::of("open a file"))?, [0]);
    file.read_exact_at(&mut byte, offset).and_then(|()| file.write_all_at(&[byte[0] ^ 1], offset)).map_err(Failure::of("flip a bit"))
}

/// Reads all keys through a node, and returns the replies that are not their values.
async fn read(cluster: &ProcessCluster, node: usize) -> Result<Vec<String>, Failure> {
    Ok(read_keys(cluster, node, &Vec::from_iter(0..KEYS)).await?.into_iter().map(|(_, reply)| reply).collect())
}

async fn read_keys(cluster: &ProcessCluster, node: usize, keys: &[u64]) -> Result<Vec<(u64, String)>, Failure> {
    let (mut client, mut others) = (Connection::open(cluster.ports(node).plain).await?, Vec::new());
    for keys in keys.chunks(100) {
        client.send(&keys.iter().map(|key| format!("GET filed-{key}")).collect::<Vec<_>>()).await?;
        for key in keys {
            others.extend(Some(client.read().await?.to_string()).filter(|reply| *reply != value(*key)).map(|reply| (*key, reply)));
        }
    }
    Ok(others)
}

async fn read_all(cluster: &ProcessCluster, node: usize) -> Result<(), Failure> {
    let errors = read(cluster, node).await?;
    Failure::unless(errors.is_empty(), || format!("clients heard {errors:?}"))
}

/// Repeats a command until its reply contains a text.
async fn until_answered(client: &mut Connection, command: &str, text: &str) -> Result<(), Failure> {
    wait::until(DEADLINE, &format!("{command} is answered with {text}"), async || {
        let reply = client.call(command).await.map_err(|failure| failure.to_string())?.to_string();
        if reply.contains(text) { Ok(()) } else { Err(reply) }
    })
    .await
}

fn log_of(cluster: &ProcessCluster, node: usize) -> String {
    fs::read_to_string(cluster.log(node)).unwrap_or_default()
}

async fn until_reported(cluster: &ProcessCluster, node: usize, is_so: fn(&Integrity) -> bool) -> Result<(), Failure> {
    wait::until(DEADLINE, &format!("node {node} reports its integrity as expected"), async || {
        let integrity = cluster.report(node).await?.integrity;
        if is_so(&integrity) { Ok(()) } else { Err(format!("{integrity:?}")) }
    })
    .await
}

/// Waits until each file is named in the log of its node, and gone, and no replica is damaged there.
async fn until_repaired(cluster: &ProcessCluster, files: &[(usize, PathBuf)]) -> Result<(), Failure> {
    for (node, file) in files {
        wait::until(DEADLINE, &format!("{} is named and replaced", file.display()), async || {
            let (is_named, is_there) = (log_of(cluster, *node).contains(&*file.to_string_lossy()), file.exists());
            if is_named && !is_there { Ok(()) } else { Err(format!("named: {is_named}, still there: {is_there}")) }
        })
        .await?;
        until_reported(cluster, *node, |found| found.damaged.is_empty()).await?;
    }
    Ok(())
}

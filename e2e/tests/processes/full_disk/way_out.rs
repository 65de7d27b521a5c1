//! A full disk has a way out. `STRATA_FULL_DISK_VALUES=1400` fills the disks mostly with values, rather than with a foreign file.

use redis::{Cmd, Value, cmd};
use std::{fs, path::Path, sync::Arc, time::Duration};
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::{ArchiveSettings, Settings},
        process::Options,
        small_disk::SmallDisk,
        standalone::StandaloneNode,
        wait,
    },
    say::say,
    scene::{play, play_archived},
    workload::client::{Door, Endpoints, RedisClient},
};

const DISK_BYTES: u64 = 512 << 20;
/// The default, which a standalone node always has.
const RESERVE_BYTES: u64 = 256 << 20;
const VALUE_BYTES: usize = 100_000;
const DEADLINE: Duration = Duration::from_secs(90);

#[test]
fn deletes_bring_writes_back_on_a_standalone_node() -> Result<(), Failure> {
    play("deletes_bring_writes_back_on_a_standalone_node", Options::one_node(1), async |scene| {
        let folder = scene.cluster.folder().join("standalone");
        let data = folder.join("data");
        let Some(disk) = small_disk(&data)? else { return Ok(()) };
        let node = StandaloneNode::start(&folder, "").await?;
        fill_and_delete(&mut client_of(&node), &[(&disk, data.as_path())]).await
    })
}

#[test]
fn deletes_through_a_follower_free_every_disk() -> Result<(), Failure> {
    let settings = Settings { log_bytes: 64 << 20, disk_reserve_bytes: RESERVE_BYTES, ..Settings::default() };
    play("deletes_through_a_follower_free_every_disk", Options { settings, ..Options::three_nodes(2) }, async |scene| {
        scene.cluster.kill_all(&[0, 1, 2]);
        let (folders, mut disks) = ([0, 1, 2].map(|node| scene.cluster.disk(node)), Vec::new());
        for folder in &folders {
            let Some(disk) = small_disk(folder)? else { return Ok(()) };
            disks.push(disk);
        }
        scene.cluster.restart_all().await?;
        scene.cluster.bootstrap().await?;
        let (leader, _) = scene.cluster.leader_now(scene.cluster.shards()[0]).await?;
        let mounted: Vec<_> = disks.iter().zip(folders.iter().map(|folder| folder.as_path())).collect();
        fill_and_delete(&mut scene.client_of(Door::Plain, (leader + 1) % 3), &mounted).await?;
        scene.cluster.check_alive()?;
        scene.cluster.kill_all(&[0, 1, 2]);
        Ok(())
    })
}

#[test]
fn a_standalone_node_whose_flush_failed_resumes_when_space_is_back() -> Result<(), Failure> {
    play("a_standalone_node_whose_flush_failed_resumes_when_space_is_back", Options::one_node(1), async |scene| {
        let folder = scene.cluster.folder().join("standalone");
        let Some(disk) = small_disk(&folder.join("data"))? else { return Ok(()) };
        let node = StandaloneNode::start(&folder, "--memory 1GiB").await?;
        let mut client = client_of(&node);
        write(&mut client, 80).await?;
        // Below its reserve the node flushes at once. That fails for lack of inodes, while the log still has room.
        disk.fill(0)?;
        let clutter = folder.join("data/clutter");
        fs::create_dir(&clutter).map_err(Failure::of("make a folder"))?;
        let files = (0..u32::MAX).take_while(|nth| fs::File::create(clutter.join(nth.to_string())).is_ok()).count();
        say(format!("{files} files take all inodes"));
        disk.fill_up(RESERVE_BYTES / 4 * 3)?;
        wait::until(DEADLINE, "a flush fails", async || {
            let said = fs::read_to_string(folder.join("node.log")).unwrap_or_default();
            if said.contains("cannot flush tablet") { Ok(()) } else { Err(said) }
        })
        .await?;
        fs::remove_dir_all(&clutter).map_err(Failure::of("free the inodes"))?;
        disk.relieve()?;
        until_done(&mut client, cmd("SET").arg("relieved").arg(1)).await?;
        check_values(&mut client, 0..80).await
    })
}

/// The effects of a higher `storage.size`.
#[test]
fn more_space_and_a_higher_log_bound_end_the_refusals_without_a_restart() -> Result<(), Failure> {
    const NAME: &str = "more_space_and_a_higher_log_bound_end_the_refusals_without_a_restart";
    const BOUND_BYTES: u64 = 16 << 20;
    let archive = Some(ArchiveSettings { local_log_bound_bytes: BOUND_BYTES, ..ArchiveSettings::below("scenario/archive") });
    let settings = Settings { log_bytes: BOUND_BYTES, disk_reserve_bytes: RESERVE_BYTES, archive, ..Settings::default() };
    play_archived(NAME, Options { settings, ..Options::one_node(1) }, async |scene, ground| {
        scene.cluster.kill(0);
        let Some(disk) = unless_lacking(SmallDisk::growable_under(&scene.cluster.disk(0), DISK_BYTES))? else { return Ok(()) };
        scene.cluster.restart(0).await?;
        scene.cluster.bootstrap_archived().await?;
        let mut client = scene.client(Door::Plain, 0);
        write(&mut client, 2).await?;
        scene.cluster.until_archived().await?;
        ground.store.stop();
        let noise: Vec<u8> = (0..5).flat_map(value).collect();
        until_refused(&mut client, cmd("SET").arg("long").arg(noise), "has reached its bound").await?;

        // Deletes go on even below half of the reserve.
        let set = cmd("SET").arg("short").arg(1).clone();
        disk.fill_up(RESERVE_BYTES / 8 * 3)?;
        until_refused(&mut client, &set, super::REFUSAL).await?;
        until_done(&mut client, cmd("DEL").arg(1)).await?;

        disk.grow_to(2 * DISK_BYTES)?;
        until_refused(&mut client, &set, "has reached its bound").await?;
        let (file, line) = (scene.cluster.config(0), |bytes: u64| format!("local_log_bound_bytes = {bytes}"));
        let raised = fs::read_to_string(&file).map(|text| text.replace(&line(BOUND_BYTES), &line(DISK_BYTES / 4)));
        raised.and_then(|text| fs::write(&file, text)).map_err(Failure::of("raise the bound"))?;
        until_done(&mut client, &set).await?;
        check_values(&mut client, 0..1).await
    })
}

async fn fill_and_delete(client: &mut RedisClient, disks: &[(&SmallDisk, &Path)]) -> Result<(), Failure> {
    let count =
        std::env::var("STRATA_FULL_DISK_VALUES").map_or(Ok(300), |text| text.parse::<u64>()).map_err(Failure::of("read a count"))?;
    write(client, count).await?;
    let left_bytes = RESERVE_BYTES - (3 << 20);
    disks.iter().try_for_each(|(disk, _)| disk.fill_up(left_bytes))?;
    for (disk, folder) in disks {
        // The flush takes more space than the deletions will free, so the disk is filled anew after it.
        until_at_least("the values are flushed", count * VALUE_BYTES as u64, || blob_bytes(folder)).await?;
        disk.relieve()?;
        let root = fs::File::open(folder).map_err(Failure::of("open the disk"))?;
        rustix::fs::syncfs(&root).map_err(Failure::of("sync the disk"))?;
        disk.fill_up(left_bytes)?;
    }
    let eval = |script: &str, key: u64| cmd("EVAL").arg(script).arg(1).arg(key).clone();
    until_refused(client, &eval("return redis.call('set', KEYS[1], 1)", count), super::REFUSAL).await?;
    until_done(client, &eval("#!lua flags=allow-oom\nreturn redis.call('set', KEYS[1], 1)", count)).await?;
    for key in (0..count).step_by(3) {
        until_done(client, &eval("return redis.call('del', KEYS[1])", key)).await?;
    }
    for (_, folder) in disks {
        let free_bytes = || rustix::fs::statvfs(*folder).map_or(0, |disk| disk.f_bavail * disk.f_frsize);
        until_at_least("the reserve is free again", RESERVE_BYTES, free_bytes).await?;
    }
    until_done(client, cmd("SET").arg("relieved").arg(1)).await?;
    check_values(client, (0..count).filter(|key| !key.is_multiple_of(3))).await
}

fn small_disk(folder: &Path) -> Result<Option<SmallDisk>, Failure> {
    fs::create_dir_all(folder).map_err(Failure::of("make a folder"))?;
    unless_lacking(SmallDisk::under(folder, DISK_BYTES))
}

/// None where this machine cannot mount one.
fn unless_lacking(disk: Result<SmallDisk, Failure>) -> Result<Option<SmallDisk>, Failure> {
    match disk {
        Err(Failure::Lacking(why)) => {
            say(format!("skipped: a scenario with a full disk: {why}"));
            Ok(None)
        }
        disk => disk.map(Some),
    }
}

fn client_of(node: &StandaloneNode) -> RedisClient {
    RedisClient::new(Door::Plain, Arc::new(Endpoints { plain: vec![format!("127.0.0.1:{}", node.port)], cluster: Vec::new() }), 0)
}

fn blob_bytes(path: &Path) -> u64 {
    if path.extension().is_some_and(|extension| extension == "blob") {
        return path.metadata().map_or(0, |file| file.len());
    }
    fs::read_dir(path).into_iter().flatten().flatten().map(|entry| blob_bytes(&entry.path())).sum()
}

/// Noise, which cannot be compressed.
fn value(key: u64) -> Vec<u8> {
    let mut value = vec![0; VALUE_BYTES];
    fastrand::Rng::with_seed(key).fill(&mut value);
    value
}

async fn write(client: &mut RedisClient, count: u64) -> Result<(), Failure> {
    for key in 0..count {
        until_done(client, cmd("SET").arg(key).arg(value(key))).await?;
    }
    Ok(())
}

async fn check_values(client: &mut RedisClient, keys: impl Iterator<Item = u64>) -> Result<(), Failure> {
    for key in keys {
        let read = until_done(client, cmd("GET").arg(key)).await?;
        Failure::unless(read == Value::BulkString(value(key)), || format!("key {key} has lost its value"))?;
    }
    Ok(())
}

async fn until_done(client: &mut RedisClient, command: &Cmd) -> Result<Value, Failure> {
    wait::until(DEADLINE, "a command succeeds", async || client.ask(command).await).await
}

async fn until_refused(client: &mut RedisClient, command: &Cmd, words: &str) -> Result<(), Failure> {
    wait::until(DEADLINE, &format!("a refusal says {words:?}"), async || match client.ask(command).await {
        Err(why) if why.contains(words) => Ok(()),
        other => Err(format!("{other:?}")),
    })
    .await
}

async fn until_at_least(what: &str, wanted: u64, measure: impl Fn() -> u64) -> Result<(), Failure> {
    wait::until(DEADLINE, what, async || match measure() {
        bytes if bytes >= wanted => Ok(()),
        bytes => Err(format!("{bytes} of {wanted} bytes")),
    })
    .await
}

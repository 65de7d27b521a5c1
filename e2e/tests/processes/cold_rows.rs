//! Small keys, the old entries of streams and large values lie in the bucket as slabs, and everything goes on over them.

use crate::tiering::{COLD_AFTER_SECONDS, options};
use redis::{FromRedisValue, Value};
use std::{collections::BTreeSet, ops::Range, time::Duration};
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        process::{Options, ProcessCluster},
        s3_proxy::Mode,
        small_disk::SmallDisk,
        socket::converse,
        wait,
    },
    say::say,
    scene::{Ground, Scene, play_archived},
    workload::client::{Door, RedisClient},
};
use strata_node_api::Frozen;

const MOVED_DEADLINE: Duration = Duration::from_secs(120);

const MAPPINGS: usize = 8_000;

/// The sizes of a set that no frame holds, and of a string that no read fetches at once.
const MEMBERS: usize = 16_000;
const FILM_MIB: usize = 70;

type Entries = Vec<(String, Vec<String>)>;

/// Tags fill slots, as the keys of a large table do.
pub fn key(number: usize) -> String {
    format!("id:{{{}}}:{number:08}", number % 16)
}

pub fn value(number: usize) -> String {
    format!("{:024x}", (number as u64).wrapping_mul(0x9e37_79b9_7f4a_7c15))
}

fn command(line: &str) -> redis::Cmd {
    let mut command = redis::Cmd::new();
    line.split(' ').for_each(|word| _ = command.arg(word));
    command
}

async fn ask<T: FromRedisValue>(client: &mut RedisClient, line: &str) -> Result<T, Failure> {
    let reply = client.ask(&command(line)).await.map_err(|error| Failure::broken(format!("{line:.60}: {error}")))?;
    redis::from_redis_value(reply).map_err(Failure::of(format!("understand the reply to {line:.60}")))
}

async fn expect<T: FromRedisValue + PartialEq + std::fmt::Debug>(client: &mut RedisClient, line: &str, wanted: T) -> Result<(), Failure> {
    let found: T = ask(client, line).await?;
    Failure::unless(found == wanted, || format!("{line:.60} says {:.200}", format!("{found:?}")))
}

async fn refusal(client: &mut RedisClient, line: &str) -> String {
    client.ask(&command(line)).await.map_or_else(|error| error, |reply| format!("no error, but {reply:?}"))
}

async fn tier_rows(cluster: &ProcessCluster, is_on: bool) -> Result<(), Failure> {
    cluster.change_catalog(|catalog| catalog.tiered_rows = is_on.then(String::new).into_iter().collect()).await
}

async fn start(scene: &Scene) -> Result<RedisClient, Failure> {
    scene.cluster.bootstrap_archived().await?;
    scene.cluster.raise_level().await?;
    Ok(scene.client(Door::Plain, 0))
}

/// Moves rows until so many are cold. Then it turns that off, so that no rewrite adds to the requests that a scenario counts.
async fn move_rows(cluster: &ProcessCluster, wanted: usize) -> Result<(), Failure> {
    tier_rows(cluster, true).await?;
    until_cold(cluster, |rows| rows >= wanted as u64).await?;
    tier_rows(cluster, false).await
}

async fn until_cold(cluster: &ProcessCluster, is_enough: impl Fn(u64) -> bool) -> Result<(), Failure> {
    wait::until(MOVED_DEADLINE, "the number of cold rows is as expected", async || {
        let view = cluster.view().await;
        let counts: Option<Vec<Frozen>> = cluster.shards().into_iter().map(|shard| view.leader(shard)?.1.frozen).collect();
        let rows = counts.map(|counts| counts.iter().map(|frozen| frozen.rows).sum());
        if rows.is_some_and(&is_enough) { Ok(()) } else { Err(format!("it is {rows:?}")) }
    })
    .await
}

pub async fn with_cold_mappings(scene: &Scene) -> Result<RedisClient, Failure> {
    let mut client = start(scene).await?;
    for first in (0..MAPPINGS).step_by(500) {
        let pairs: String = (first..first + 500).map(|number| format!(" {} {}", key(number), value(number))).collect();
        ask::<()>(&mut client, &format!("MSET{pairs}")).await?;
    }
    // If a walk found only some of them cold, the next would leave dead bytes, whose segments are rewritten even with `rows` off.
    wait::pause(Duration::from_secs(COLD_AFTER_SECONDS + 1)).await;
    move_rows(&scene.cluster, MAPPINGS).await.map(|()| client)
}

async fn expect_mappings(client: &mut RedisClient, numbers: Range<usize>) -> Result<(), Failure> {
    for numbers in numbers.collect::<Vec<_>>().chunks(1_000) {
        let keys: String = numbers.iter().map(|number| format!(" {}", key(*number))).collect();
        expect(client, &format!("MGET{keys}"), numbers.iter().map(|number| value(*number)).collect::<Vec<_>>()).await?;
    }
    Ok(())
}

/// The requests that commands have caused so far: for reads, and for writes.
async fn requests(cluster: &ProcessCluster) -> Result<[u64; 2], Failure> {
    let mut sum = [0, 0];
    for node in cluster.indexes() {
        let asked =
            cluster.report(node).await.map_err(Failure::Broken)?.archive.and_then(|archive| archive.cold_requests).unwrap_or_default();
        sum = [sum[0] + asked.reads, sum[1] + asked.writes];
    }
    Ok(sum)
}

fn segments(ground: &Ground) -> Result<Vec<String>, Failure> {
    Ok(ground.store.keys("scenario/tiering")?.into_iter().filter(|key| key.contains("/seg/")).collect())
}

#[test]
fn a_cold_key_costs_one_request_and_counts_and_absent_keys_none() -> Result<(), Failure> {
    play_archived("a_cold_key_costs_one_request_and_counts_and_absent_keys_none", options(), async |scene, _ground| {
        let mut client = with_cold_mappings(scene).await?;
        expect(&mut client, "DBSIZE", MAPPINGS).await?;
        let absent: String = (MAPPINGS..MAPPINGS + 500).map(|number| format!(" {}", key(number))).collect();
        expect(&mut client, &format!("EXISTS{absent}"), 0).await?;
        expect(&mut client, &format!("GET {}", key(7)), value(7)).await?;
        expect(&mut client, &format!("SET {} new GET", key(8)), value(8)).await?;
        let asked = requests(&scene.cluster).await?;
        Failure::unless(asked == [1, 1], || format!("one read and one write took {asked:?} requests"))?;

        let (mut cursor, mut keys) = ("0".to_owned(), BTreeSet::new());
        while keys.is_empty() || cursor != "0" {
            let (next, page): (String, Vec<String>) = ask(&mut client, &format!("SCAN {cursor} COUNT 50")).await?;
            cursor = next;
            keys.extend(page);
        }
        let [reads, _] = requests(&scene.cluster).await?;
        Failure::unless(keys == (0..MAPPINGS).map(key).collect(), || format!("SCAN finds {} keys", keys.len()))?;
        Failure::unless(reads < 80, || format!("160 pages of 32 slabs took {reads} requests"))?;

        let deletes: String = (100..132).map(|number| format!("DEL {}\r\n", key(number))).collect();
        let said = converse(scene.cluster.ports(1).plain, deletes.as_bytes()).await?;
        Failure::unless(said == ":1\r\n".repeat(32).as_bytes(), || format!("a pipeline says {}", said.escape_ascii()))?;
        expect(&mut client, &format!("GET {}", key(100)), Value::Nil).await?;
        expect(&mut client, "DBSIZE", MAPPINGS - 32).await
    })
}

#[test]
fn a_bucket_that_is_down_or_lacks_an_object_never_says_no_such_key() -> Result<(), Failure> {
    play_archived("a_bucket_that_is_down_or_lacks_an_object_never_says_no_such_key", options(), async |scene, ground| {
        let mut client = with_cold_mappings(scene).await?;
        let lines =
            |first: usize| [format!("GET {}", key(first)), format!("SET {} other", key(first + 1)), format!("DEL {}", key(first + 2))];
        ground.proxy.set_mode(Mode::Refuse);
        for line in &lines(1) {
            let said = refusal(&mut client, line).await;
            Failure::unless(said.contains("COLDUNAVAILABLE"), || format!("without a bucket, {line} says {said}"))?;
        }
        ask::<()>(&mut client, &format!("SET {} new", key(MAPPINGS))).await?;
        ground.proxy.set_mode(Mode::Pass);
        scene.cluster.until_archived().await?;

        let objects: Vec<(String, Vec<u8>)> =
            segments(ground)?.into_iter().map(|key| ground.store.read(&key).map(|bytes| (key, bytes))).collect::<Result<_, _>>()?;
        for (nth, (object, _)) in objects.iter().enumerate() {
            if nth % 2 == 0 { ground.store.remove(object)? } else { ground.store.change(object, |bytes| bytes.fill(0))? }
        }
        // Other keys: the last fetch for a refused command may have brought its row home when the bucket came back.
        for line in &lines(4) {
            let said = refusal(&mut client, line).await;
            Failure::unless(objects.iter().any(|(object, _)| said.contains(object)), || format!("without its object, {line} says {said}"))?;
        }
        let report = scene.cluster.verify_bucket().await?;
        Failure::unless(report.missing.len() + report.damaged.len() == objects.len(), || format!("{report:#?}"))?;

        objects.iter().try_for_each(|(object, bytes)| ground.store.write(object, bytes))?;
        expect_mappings(&mut client, 0..MAPPINGS).await?;
        expect(&mut client, "DBSIZE", MAPPINGS + 1).await
    })
}

#[test]
fn a_read_that_is_late_by_its_fetches_does_not_blame_its_shard() -> Result<(), Failure> {
    let options = Options { shards: 1, ..options() };
    play_archived("a_read_that_is_late_by_its_fetches_does_not_blame_its_shard", options, async |scene, ground| {
        let mut client = with_cold_mappings(scene).await?;
        // Each round of requests is in time, and two are not.
        ground.proxy.set_delay(Duration::from_millis(2_600));
        let said = refusal(&mut client, "KEYS id:*7").await;
        ground.proxy.set_delay(Duration::ZERO);
        Failure::unless(said.contains("COLDUNAVAILABLE"), || format!("KEYS says {said:.200}"))
    })
}

#[test]
fn cold_rows_outlast_a_split_a_flush_and_the_loss_of_all_volumes() -> Result<(), Failure> {
    play_archived("cold_rows_outlast_a_split_a_flush_and_the_loss_of_all_volumes", options(), async |scene, _ground| {
        let mut client = with_cold_mappings(scene).await?;
        scene.cluster.checkpoint_all().await?;
        let parent = scene.cluster.shards()[1];
        scene.cluster.begin_split(parent).await?;
        scene.cluster.finish_splits().await?;
        expect(&mut client, "DBSIZE", MAPPINGS).await?;
        expect(&mut client, &format!("DEL {}", key(0)), 1).await?;
        let before_flush = scene.cluster.until_archived().await?.latest();
        let is_later =
            async || if strata_e2e::harness::archive::unix_millis() > before_flush + 1_000 { Ok(()) } else { Err(String::new()) };
        wait::until(MOVED_DEADLINE, "the moment has passed on every clock", is_later).await?;
        ask::<()>(&mut client, "FLUSHALL").await?;
        expect(&mut client, &format!("GET {}", key(1)), Value::Nil).await?;
        scene.cluster.until_archived().await?;

        scene.cluster.lose_everything().await?;
        scene.cluster.restore(Target::Time(before_flush)).await?;
        let mut client = scene.client(Door::Plain, 1);
        expect(&mut client, "DBSIZE", MAPPINGS - 1).await?;
        expect_mappings(&mut client, 1..MAPPINGS).await
    })
}

#[test]
fn a_stream_in_use_keeps_only_its_newest_entries_on_the_volumes() -> Result<(), Failure> {
    play_archived("a_stream_in_use_keeps_only_its_newest_entries_on_the_volumes", options(), async |scene, _ground| {
        let mut client = start(scene).await?;
        let history: String = (1..=3_000).map(|number| format!("XADD chat {number}-0 text {number:0200}\r\n")).collect();
        converse(scene.cluster.ports(0).plain, history.as_bytes()).await?;
        move_rows(&scene.cluster, 3_000 - 256).await?;
        ask::<String>(&mut client, "XADD chat * text new").await?;
        let page: Entries = ask(&mut client, "XRANGE chat 1000 + COUNT 100").await?;
        Failure::unless(page.len() == 100 && page[99].1[1] == format!("{:0200}", 1_099), || format!("the page is {page:?}"))?;
        let asked = requests(&scene.cluster).await?;
        Failure::unless(matches!(asked, [1..=2, 0]), || format!("an append and a page took {asked:?} requests"))?;
        expect(&mut client, "XTRIM chat MAXLEN 1000", 2_001).await?;
        ask::<()>(&mut client, "XGROUP CREATE chat readers 0").await?;
        let read: Vec<(String, Entries)> = ask(&mut client, "XREADGROUP GROUP readers one STREAMS chat >").await?;
        Failure::unless(read[0].1.len() == 1_000 && read[0].1[0].0 == "2002-0", || format!("the group reads {} entries", read[0].1.len()))
    })
}

/// Restarts the only node on a disk that is nearly full, so that its walks hurry. None where the machine has no such disks.
async fn nearly_full_disk(name: &str, cluster: &mut ProcessCluster) -> Result<Option<SmallDisk>, Failure> {
    cluster.kill(0);
    let disk = match SmallDisk::under(&cluster.disk(0), 2 << 30) {
        Err(Failure::Lacking(why)) => {
            say(format!("skipped: {name}: {why}"));
            return Ok(None);
        }
        disk => disk?,
    };
    disk.fill_up(500 << 20)?;
    cluster.restart(0).await.map(|_| Some(disk))
}

#[test]
fn values_beyond_the_largest_frame_leave_a_disk_that_is_nearly_full() -> Result<(), Failure> {
    const NAME: &str = "values_beyond_the_largest_frame_leave_a_disk_that_is_nearly_full";
    play_archived(NAME, Options { settings: options().settings, ..Options::one_node(2) }, async |scene, _ground| {
        let Some(disk) = nearly_full_disk(NAME, &mut scene.cluster).await? else { return Ok(()) };
        let mut client = start(scene).await?;
        add_members(&mut client).await?;
        for part in 0..FILM_MIB {
            ask::<usize>(&mut client, &format!("SETRANGE film {} {}", part << 20, "a".repeat(1 << 20))).await?;
        }
        move_rows(&scene.cluster, MEMBERS + (FILM_MIB << 20 >> strata_kv::Layout::default().edited_chunk_bits)).await?;
        members_are_drawn(&scene.cluster, &mut client).await?;
        disk.relieve()?;
        a_repeated_read_brings_the_string_home(&mut client).await?;
        scene.cluster.kill(0);
        Ok(())
    })
}

async fn add_members(client: &mut RedisClient) -> Result<(), Failure> {
    for first in (0..MEMBERS).step_by(500) {
        let members: String = (first..first + 500).map(|number| format!(" {number:0900}")).collect();
        expect(client, &format!("SADD set{members}"), 500).await?;
    }
    Ok(())
}

#[test]
fn a_write_that_needs_many_round_trips_is_not_outrun_by_walks() -> Result<(), Failure> {
    const NAME: &str = "a_write_that_needs_many_round_trips_is_not_outrun_by_walks";
    play_archived(NAME, Options { settings: options().settings, ..Options::one_node(1) }, async |scene, ground| {
        let Some(_disk) = nearly_full_disk(NAME, &mut scene.cluster).await? else { return Ok(()) };
        let mut client = start(scene).await?;
        add_members(&mut client).await?;
        tier_rows(&scene.cluster, true).await?;
        until_cold(&scene.cluster, |rows| rows == MEMBERS as u64).await?;
        ground.proxy.set_delay(Duration::from_millis(400));
        let sort = command("SORT set ALPHA LIMIT 0 2 STORE {set}first");
        let stored = wait::until(MOVED_DEADLINE, "all members are home at once", async || client.ask(&sort).await).await?;
        Failure::unless(stored == Value::Int(2), || format!("SORT says {stored:?}"))?;
        ground.proxy.set_delay(Duration::ZERO);
        // The pin has ended, so they leave again.
        expect(&mut client, &format!("SADD set {MEMBERS:0900}"), 1).await?;
        until_cold(&scene.cluster, |rows| rows > MEMBERS as u64).await?;
        scene.cluster.kill(0);
        Ok(())
    })
}

async fn members_are_drawn(cluster: &ProcessCluster, client: &mut RedisClient) -> Result<(), Failure> {
    expect(client, &format!("SISMEMBER set {:0900}", 77), 1).await?;
    let mut popped = BTreeSet::<String>::new();
    for _ in 0..5 {
        popped.extend(ask::<Vec<String>>(client, "SPOP set 2").await?);
    }
    let [_, writes] = requests(cluster).await?;
    Failure::unless(popped.len() == 10 && writes < 120, || format!("{} members took {writes} requests", popped.len()))?;
    expect(client, "SCARD set", MEMBERS - 10).await
}

async fn a_repeated_read_brings_the_string_home(client: &mut RedisClient) -> Result<(), Failure> {
    expect(client, "BITCOUNT film 5000000 5000009", 30).await?;
    let said = refusal(client, "BITCOUNT film").await;
    Failure::unless(said.contains("more than 64 MiB"), || format!("the first read says {said}"))?;
    let counted = wait::until(MOVED_DEADLINE, "the whole string can be read", async || client.ask(&command("BITCOUNT film")).await).await?;
    Failure::unless(counted == Value::Int(3 * (FILM_MIB << 20) as i64), || format!("it has {counted:?} bits"))
}

#[test]
fn cold_rows_stay_right_while_nodes_are_killed_under_load() -> Result<(), Failure> {
    play_archived("cold_rows_stay_right_while_nodes_are_killed_under_load", options(), async |scene, _ground| {
        let mut client = with_cold_mappings(scene).await?;
        tier_rows(&scene.cluster, true).await?;
        let load = scene.load(strata_e2e::workload::Size::default());
        for node in 0..3 {
            // These come home, and leave again under another leader.
            expect_mappings(&mut client, node * 2_000..(node + 1) * 2_000).await?;
            scene.cluster.restart(node).await?;
            scene.cluster.until_ready(node).await?;
            client = scene.client(Door::Plain, node);
        }
        until_cold(&scene.cluster, |rows| rows >= MAPPINGS as u64 * 9 / 10).await?;
        expect_mappings(&mut client, 0..MAPPINGS).await?;
        scene.judge(load).await
    })
}

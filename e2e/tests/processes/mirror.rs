//! A primary and its standby in two clusters, with `strata-follow mirror` between them. Roles are ordered by hand.

mod retries;
mod seeds;

use crate::{
    changes::{position, read_all},
    follow::servers::{ALL_TYPES, AWKWARD, Client, ORDINARY, hold_the_same, write},
    payloads::payload,
    retries::until_counted,
};
use futures_util::future::try_join_all;
use std::{
    cell::Cell,
    time::{Duration, Instant},
};
use strata_archive::{format::layout::Layout, restore::Target};
use strata_base::StreamRole::{self, Primary, Standby, Successor};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        child::Ward,
        node_process::built,
        process::{Options, ProcessCluster},
        resp::{Connection, Reply},
        s3_proxy::S3Proxy,
        wait,
    },
    say::say,
    scene::play_archived,
};
use strata_node_api::StreamReport;

const DEADLINE: Duration = Duration::from_secs(60);

/// Plays a scenario with a primary that held keys before its stream began, and a standby that is its clone.
fn play_pair(
    name: &'static str,
    options: Options,
    body: impl AsyncFn(&mut ProcessCluster, &mut ProcessCluster, (u64, &S3Proxy)) -> Result<(), Failure>,
) -> Result<(), Failure> {
    play_archived(name, options, async |scene, ground| {
        let east = &mut scene.cluster;
        east.bootstrap_archived().await?;
        Client::connect(port(east)).await?.repeat(50, ALL_TYPES).await?;
        east.set_role(Some(Primary)).await?;
        east.until_archived().await?;
        let mut options = east.options().clone();
        options.settings.archive.iter_mut().for_each(|archive| archive.path = "scenario/standby".to_owned());
        let mut west = ProcessCluster::start(scene.seed ^ 0x1000, options).await?;
        let played = async {
            restore(&west, east, Standby).await?;
            body(east, &mut west, (scene.seed, &ground.proxy)).await?;
            west.check_alive()
        };
        played.await.map_err(|failure| failure.and(&west.autopsy()))
    })
}

async fn restore(empty: &ProcessCluster, from: &ProcessCluster, role: StreamRole) -> Result<(), Failure> {
    let path = Layout::new(from.archive().path.as_str()).map_err(Failure::of("name a path"))?;
    let restoring = empty.begin_restore_from(path, Target::Latest).await?.with_role(role);
    empty.until_fetched().await?;
    empty.finish_restore(&restoring).await
}

fn port(cluster: &ProcessCluster) -> u16 {
    cluster.ports(0).plain
}

async fn expect(cluster: &ProcessCluster, conversation: &[(&str, &str)]) -> Result<(), Failure> {
    Connection::open(port(cluster)).await?.expect_each(conversation).await
}

/// Dropping it sends SIGKILL.
fn mirror(from: &ProcessCluster, to: &ProcessCluster) -> Result<Ward, Failure> {
    mirror_as("", "", from, to)
}

fn mirror_as(user: &str, password: &str, from: &ProcessCluster, to: &ProcessCluster) -> Result<Ward, Failure> {
    let line = format!("mirror --from redis://{user}127.0.0.1:{} --to redis://127.0.0.1:{}", port(from), port(to));
    let environment = [("SOURCE_PASSWORD", password.into())];
    Ward::start_in_group(&built("strata-follow")?, line.split(' '), &to.folder().join("mirror.log"), None, environment)
}

async fn until_reported(cluster: &ProcessCluster, what: &str, holds: impl Fn(&[StreamReport]) -> bool) -> Result<(), Failure> {
    wait::until(DEADLINE, what, async || {
        let view = cluster.view().await;
        let reports: Option<Vec<_>> = cluster.shards().into_iter().map(|shard| view.leader(shard)?.1.stream.clone()).collect();
        if reports.as_deref().is_some_and(&holds) { Ok(()) } else { Err(format!("{reports:?}")) }
    })
    .await
}

async fn until_reason(cluster: &ProcessCluster, reason: &str, words: &str) -> Result<(), Failure> {
    let holds =
        |shards: &[StreamReport]| shards[0].mirror.as_ref().is_some_and(|said| said.reason == reason && said.message.contains(words));
    until_reported(cluster, &format!("the mirror reports {reason}"), holds).await
}

async fn until_caught_up(standby: &ProcessCluster) -> Result<(), Failure> {
    let now_ms = unix_millis();
    let has_all = |shards: &[StreamReport]| {
        shards[0].table.is_some_and(|table| table.position_ms > now_ms) || shards.iter().all(|shard| shard.position_ms > now_ms)
    };
    until_reported(standby, "the standby has all writes so far", has_all).await
}

#[test]
fn a_clone_with_other_shards_follows_all_types_while_its_mirror_dies() -> Result<(), Failure> {
    play_pair(
        "a_clone_with_other_shards_follows_all_types_while_its_mirror_dies",
        Options::three_nodes(2),
        async |east, west, (seed, _)| {
            for line in ["INCR n:1", "DEL n:1 n:2", "FLUSHALL", "BLPOP l:1 0", "EVAL \"return redis.call('DEL', KEYS[1])\" 1 n:1"] {
                expect(west, &[(line, "-READONLY"), ("GET n:1", "1")]).await?;
            }
            let mut source = Client::connect(port(east)).await?;
            let mut writers = write(&[port(east)], [ORDINARY, AWKWARD].concat(), 50, seed).await?;
            for round in 0..4 {
                let _mirror = mirror(east, west)?;
                until_caught_up(west).await?;
                match round {
                    0 => west.begin_split(west.shards()[0]).await.map(drop)?,
                    1 => west.restart(west.view().await.busiest()).await.map(drop)?,
                    2 => east.begin_split(east.shards()[1]).await.map(drop)?,
                    _ => {
                        west.finish_splits().await?;
                        west.begin_split(west.shards()[0]).await?;
                    }
                }
            }
            // Now some shards of the standby are parts of one of the source, and one spans two.
            let _mirror = mirror(east, west)?;
            source.repeat(50, "SELECT 1; SET flushed:# #; SELECT 0").await?;
            source.run("SELECT 1; FLUSHDB; SET kept 1; SELECT 0").await?;
            source.run(&format!("SET {{large}}1 {}", payload(13 << 20))).await?;
            source.run("RENAME {large}1 {large}2; SETRANGE {large}2 7000000 changed").await?;
            source.repeat(600, "HSET big:h f# #; SADD big:s m#; ZADD big:z # m#; RPUSH big:l #; XADD big:x * f #").await?;
            source.run("LTRIM big:l 100 -100; ZREMRANGEBYRANK big:z 0 300; XTRIM big:x MAXLEN 100; HPEXPIRE big:h 1 FIELDS 1 f1").await?;
            assert!(writers.try_join_next().is_none(), "the load has ended early");
            drop(writers);
            until_caught_up(west).await?;
            hold_the_same(&[port(east)], port(west)).await?;
            source.run("FLUSHALL; SET last 1").await?;
            until_caught_up(west).await?;
            expect(west, &[("DBSIZE", "1"), ("KEYS *", "[last]"), ("SELECT 1", "OK"), ("DBSIZE", "0")]).await
        },
    )
}

#[test]
fn a_mirror_that_keeps_up_asks_its_source_only_for_pages() -> Result<(), Failure> {
    play_pair("a_mirror_that_keeps_up_asks_its_source_only_for_pages", Options::one_node(16), async |east, west, _| {
        expect(east, &[("MIRROR READ NEXT", "-ERR the last MIRROR READ")]).await?;
        let (_mirror, mut source) = (mirror(east, west)?, Client::connect(port(east)).await?);
        let plans = async |source: &mut Client| {
            let statistics: String = source.get("INFO commandstats").await?;
            let line = statistics.lines().find_map(|line| line.strip_prefix("cmdstat_mirror|status:")?.split(',').next());
            line.map(str::to_owned).ok_or_else(|| Failure::broken(format!("the source was never asked: {statistics}")))
        };
        until_caught_up(west).await?;
        let before = plans(&mut source).await?;
        for _ in 0..5 {
            source.repeat(1_000, &format!("APPEND {{busy}}# {}", "x".repeat(500))).await?;
            until_caught_up(west).await?;
        }
        assert_eq!(plans(&mut source).await?, before);
        hold_the_same(&[port(east)], port(west)).await
    })
}

#[test]
fn several_mirrors_serve_a_table_and_its_idle_shards_log_nothing() -> Result<(), Failure> {
    play_pair("several_mirrors_serve_a_table_and_its_idle_shards_log_nothing", Options::one_node(32), async |east, west, _| {
        let (_mirror, mut source) = (mirror(east, west)?, Client::connect(port(east)).await?);
        source.repeat(200, "APPEND spread:# #").await?;
        until_caught_up(west).await?;
        let entries = async |cluster: &ProcessCluster| -> u64 {
            let view = cluster.view().await;
            cluster.shards().into_iter().flat_map(|shard| view.replicas(shard)).map(|(_, replica)| replica.applied).sum()
        };
        let (before, start) = ([entries(east).await, entries(west).await], Instant::now());
        for _ in 0..20 {
            source.run("INCR busy").await?;
            until_caught_up(west).await?;
        }
        // An idle shard of the standby stores its position now and then.
        let allowed = 20 + 32 * (1 + start.elapsed().as_millis() as u64 / strata_kv::limits::MIRROR_IDLE_MILLIS);
        let logged = [entries(east).await - before[0], entries(west).await - before[1]];
        assert!(logged.iter().all(|logged| *logged <= allowed), "20 writes took {logged:?} entries");
        hold_the_same(&[port(east)], port(west)).await
    })
}

#[test]
fn a_planned_switchover_and_back_loses_nothing() -> Result<(), Failure> {
    play_pair("a_planned_switchover_and_back_loses_nothing", Options::three_nodes(2), async |east, west, _| {
        west.begin_split(west.shards()[0]).await?;
        let (east, west) = (&*east, &*west);
        let (_mirrors, mut readers) = ([mirror(east, west)?, mirror(west, east)?], Vec::new());
        for cluster in [east, west] {
            let mut reader = Connection::open(port(cluster)).await?;
            readers.push((position(&mut reader).await?, reader));
        }
        let (total, pause, is_over) = (Cell::new(0), Cell::new(Duration::ZERO), Cell::new(false));
        // Each writer tries the other cluster first, so two primaries would give it one number twice.
        let count = async |number: usize| {
            let mut clients = [Connection::open(port(east)).await?, Connection::open(port(west)).await?];
            let (mut own, mut acknowledged) = (0, Instant::now());
            while !is_over.get() {
                clients.swap(0, 1);
                match clients[0].call(&format!("INCR count:{number}")).await? {
                    Reply::Error(error) if error.starts_with("READONLY") => wait::pause(Duration::from_millis(2)).await,
                    reply => {
                        own += 1;
                        reply.check("INCR", &own.to_string())?;
                        total.update(|total| total + 1);
                        pause.set(pause.get().max(std::mem::replace(&mut acknowledged, Instant::now()).elapsed()));
                    }
                }
            }
            Ok(())
        };
        let switch = async {
            until_counted(&total, 1_000).await?;
            for (old, new) in [(east, west), (west, east)] {
                new.order_role(Some(Successor)).await?;
                until_counted(&total, total.get() + 500).await?;
                expect(new, &[("SET early 1", "-READONLY")]).await?;
                pause.take();
                old.set_role(Some(Standby)).await?;
                until_reported(new, "the successor is promoted", |shards| shards.iter().all(|shard| !shard.is_standby)).await?;
                until_counted(&total, total.get() + 1_000).await?;
                until_caught_up(old).await?;
                say(format!("switchover: the longest pause of a writer was {:.0?}; {} writes so far", pause.get(), total.get()));
            }
            is_over.set(true);
            Ok::<_, Failure>(())
        };
        tokio::try_join!(try_join_all((0..16).map(count)), switch)?;
        until_caught_up(west).await?;
        for (start, reader) in &mut readers {
            assert_eq!(read_all(reader, "__changes__", start).await?.len(), total.get(), "each side has each write once");
        }
        hold_the_same(&[port(east)], port(west)).await
    })
}

#[test]
fn wrong_credentials_and_a_restored_source_stop_the_mirror() -> Result<(), Failure> {
    play_pair("wrong_credentials_and_a_restored_source_stop_the_mirror", Options::one_node(2), async |east, west, _| {
        expect(east, &[("ACL SETUSER west on >secret ~public:* +@all", "OK"), ("INCR n:1", "2")]).await?;
        for (password, words) in [("wrong", "password"), ("secret", "NOPERM"), ("", "password")] {
            let _mirror = mirror_as("west@", password, east, west)?;
            until_reason(west, "SourceAccessDenied", words).await?;
            expect(west, &[("GET n:1", "1")]).await?;
        }
        let circle = mirror(west, west)?;
        until_reason(west, "Incompatible", "this very table").await?;
        drop(circle);
        expect(east, &[("ACL SETUSER west ~*", "OK")]).await?;
        let _mirror = mirror_as("west@", "secret", east, west)?;
        until_caught_up(west).await?;

        east.until_archived().await?;
        east.lose_everything().await?;
        restore(east, east, Primary).await?;
        expect(east, &[("INCR n:1", "3")]).await?;
        until_reason(west, "SourceReplaced", "clone the standby again").await?;
        expect(west, &[("GET n:1", "2"), ("INCR n:1", "-READONLY")]).await?;
        expect(east, &[("DECR n:1", "2")]).await?;
        hold_the_same(&[port(east)], port(west)).await
    })
}

#[test]
fn a_standby_restored_during_its_promotion_waits_for_the_demotion() -> Result<(), Failure> {
    play_pair("a_standby_restored_during_its_promotion_waits_for_the_demotion", Options::one_node(2), async |east, west, _| {
        west.order_role(Some(Successor)).await?;
        west.until_archived().await?;
        west.lose_everything().await?;
        restore(west, west, Successor).await?;
        expect(west, &[("INCR n:1", "-READONLY")]).await?;
        expect(east, &[("ACL SETUSER west on >secret %R~* +mirror|status +mirror|read", "OK"), ("INCR n:1", "2")]).await?;
        let _mirrors = [mirror_as("west@", "secret", east, west)?, mirror(west, east)?];
        east.set_role(Some(Standby)).await?;
        until_reported(west, "the successor is promoted", |shards| shards.iter().all(|shard| !shard.is_standby)).await?;
        expect(west, &[("INCR n:1", "3")]).await?;
        until_caught_up(east).await?;
        hold_the_same(&[port(west)], port(east)).await
    })
}

#[test]
fn after_a_forced_promotion_neither_side_changes_the_other() -> Result<(), Failure> {
    play_pair("after_a_forced_promotion_neither_side_changes_the_other", Options::one_node(2), async |east, west, _| {
        expect(east, &[("MSET a east b east", "OK")]).await?;
        west.set_role(Some(Primary)).await?;
        expect(west, &[("MSET b west c west", "OK")]).await?;
        let _mirrors = [mirror(east, west)?, mirror(west, east)?];
        until_reason(east, "TwoPrimaries", "choose one").await?;
        until_reason(west, "TwoPrimaries", "choose one").await?;
        east.set_role(Some(Standby)).await?;
        until_reason(east, "Diverged", "clone it again").await?;
        until_reason(west, "Primary", "takes writes").await?;
        expect(east, &[("MGET a b c", "[east east nil]"), ("DBSIZE", "402")]).await?;
        expect(west, &[("MGET a b c", "[nil west west]"), ("DBSIZE", "402")]).await
    })
}

#[test]
fn a_mirror_outlasts_a_slow_search_in_the_bucket_beside_many_consumers() -> Result<(), Failure> {
    const NAME: &str = "a_mirror_outlasts_a_slow_search_in_the_bucket_beside_many_consumers";
    play_pair(NAME, Options::one_node(1), async |east, west, (_, bucket)| {
        expect(east, &[("INCR n:1", "2")]).await?;
        east.cut_logs().await?;
        // A search has more than ten round trips, and the mirror waits 30 s for a reply.
        bucket.set_delay(Duration::from_millis(3_500));
        let mut consumers = try_join_all((0..8).map(|_| Connection::open(port(east)))).await?;
        try_join_all(consumers.iter_mut().map(|consumer| consumer.send(&["XREAD BLOCK 0 STREAMS __changes__ 0"]))).await?;
        let (_mirror, mut reader) = (mirror(east, west)?, Connection::open(port(west)).await?);
        let has_write = async || reader.expect("GET n:1", "2").await.map_err(|failure| failure.to_string());
        wait::until(3 * DEADLINE, "the standby has the archived write", has_write).await?;
        let said = std::fs::read_to_string(west.folder().join("mirror.log")).map_err(Failure::of("read the mirror's log"))?;
        Failure::unless(!said.contains("SourceUnavailable"), || format!("the mirror was turned away: {said}"))
    })
}

//! `strata-follow` between real Redis servers and real nodes.

mod plain;
mod resume;
pub mod servers;

use rustix::process::Signal;
use servers::{ALL_TYPES, AWKWARD, Client, KEYS_OF_ALL_TYPES, LIBRARY, ORDINARY, Redis, SOON, hold_the_same, write};
use std::{
    path::{Path, PathBuf},
    time::{Duration, Instant},
};
use strata_e2e::{
    failure::Failure,
    harness::{
        child::Ward,
        node_process::built,
        ports::Ports,
        process::{Options, ProcessCluster},
        redis_server::RedisServer,
        wait,
    },
    say::say,
    scene::{Scene, play},
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

const READY: &str = "ready to cut over";

/// Runs the program between two ports.
#[derive(Clone)]
struct Move {
    folder: PathBuf,
    from: u16,
    to: u16,
    deadline: Duration,
}

struct Running {
    ward: Ward,
    log: tempfile::NamedTempFile,
    deadline: Duration,
}

impl Move {
    fn start(&self, words: &str) -> Result<Running, Failure> {
        let log = tempfile::NamedTempFile::new_in(&self.folder).map_err(Failure::of("create a log"))?;
        let mut line = format!("{words} --from redis://127.0.0.1:{}", self.from);
        if !words.starts_with("report") {
            line += &format!(" --to redis://127.0.0.1:{}", self.to);
        }
        if words.starts_with("sync") {
            line += &format!(" --work-dir {}", self.folder.display());
        }
        Ok(Running { ward: Ward::start(&built("strata-follow")?, line.split(' '), log.path())?, log, deadline: self.deadline })
    }

    async fn run(&self, words: &str, code: i32, parts: &[&str]) -> Result<String, Failure> {
        self.start(words)?.ends(code, parts).await
    }

    async fn until_ready(&self, words: &str) -> Result<Running, Failure> {
        let mut sync = self.start(words)?;
        sync.says(READY).await?;
        Ok(sync)
    }

    async fn cut_over(&self) -> Result<String, Failure> {
        self.run("cut-over --timeout-seconds 120", 0, &["cut over in"]).await
    }
}

impl Running {
    fn output(&self) -> String {
        std::fs::read_to_string(self.log.path()).unwrap_or_default()
    }

    async fn says(&mut self, part: &str) -> Result<(), Failure> {
        let deadline = self.deadline;
        let is_over = async || if self.ward.ended().is_some() || self.output().contains(part) { Ok(()) } else { Err(self.output()) };
        wait::until(deadline, &format!("strata-follow says {part:?}"), is_over).await?;
        Failure::unless(self.output().contains(part), || format!("strata-follow ended without {part:?}: {}", self.output()))
    }

    async fn ends(mut self, code: i32, parts: &[&str]) -> Result<String, Failure> {
        let status = wait::until(self.deadline, "strata-follow ends", async || self.ward.ended().ok_or_else(|| self.output())).await?;
        let output = self.output();
        let is_as_expected = status.code() == Some(code) && parts.iter().all(|part| output.contains(part));
        Failure::unless(is_as_expected, || format!("strata-follow should end with {code} and {parts:?}; {status}: {output}"))?;
        Ok(output)
    }
}

/// Plays with a cluster, an empty Redis, a move from there to the first node, and spare ports.
fn play_move(
    name: &'static str,
    options: Options,
    body: impl AsyncFn(&mut Scene, Redis, Move, &mut Ports) -> Result<(), Failure>,
) -> Result<(), Failure> {
    if !RedisServer::is_installed() {
        say(format!("skipped: {name}: redis-server is not installed"));
        return Ok(());
    }
    play(name, options, async |scene| {
        scene.cluster.bootstrap().await?;
        let (mut ports, folder) = (Ports::reserve(scene.seed ^ 0xa5a5)?, scene.cluster.folder().to_owned());
        let redis = Redis::start(&folder, ports.take(), "--repl-backlog-size 64mb").await?;
        let moving = Move { folder, from: redis.port, to: scene.cluster.ports(0).plain, deadline: SOON };
        body(scene, redis, moving, &mut ports).await
    })
}

/// Says what share of a core the source and its children use during some work.
async fn measured<T>(redis: &mut Redis, what: &str, work: impl AsyncFnOnce(&mut Redis) -> Result<T, Failure>) -> Result<T, Failure> {
    const CPU: &[&str] = &["used_cpu_sys", "used_cpu_user", "used_cpu_sys_children", "used_cpu_user_children"];
    const COMMANDS: &[&str] = &["total_commands_processed"];
    let (began, cpu, commands) = (Instant::now(), redis.info(CPU).await?, redis.info(COMMANDS).await?);
    let result = work(redis).await?;
    let (seconds, cpu, commands) = (began.elapsed().as_secs_f64(), redis.info(CPU).await? - cpu, redis.info(COMMANDS).await? - commands);
    say(format!("source {what}: {seconds:.1} s, {:.0} commands/s, {:.2}% of a core", commands / seconds, 100.0 * cpu / seconds));
    Ok(result)
}

/// `STRATA_FOLLOW_KEYS=1000000` makes a measurement of it, which takes longer than a scene may.
#[tokio::test]
async fn a_live_redis_is_followed_and_cut_over() -> Result<(), Failure> {
    if !RedisServer::is_installed() {
        say("skipped: a_live_redis_is_followed_and_cut_over: redis-server is not installed");
        return Ok(());
    }
    let keys: usize = std::env::var("STRATA_FOLLOW_KEYS").ok().and_then(|text| text.parse().ok()).unwrap_or(8_000);
    let (seed, mut options) = (35, Options::three_nodes(4));
    (options.settings.block_cache_bytes, options.settings.write_buffer_bytes) = (1 << 30, 256 << 20);
    let (mut cluster, mut ports) = (ProcessCluster::start(seed, options).await?, Ports::reserve(seed)?);
    cluster.bootstrap().await?;
    let mut redis = Redis::start(cluster.folder(), ports.take(), "").await?;
    let deadline = SOON + Duration::from_millis(keys as u64);
    let moving = Move { folder: cluster.folder().to_owned(), from: redis.port, to: cluster.ports(0).plain, deadline };

    redis.client.repeat(keys / KEYS_OF_ALL_TYPES, ALL_TYPES).await?;
    let application = write(&[redis.port], ORDINARY.into(), keys / KEYS_OF_ALL_TYPES, seed).await?;
    measured(&mut redis, "alone", async |redis| redis.until_commands(keys / 30).await).await?;
    let sync = measured(&mut redis, "copied", async |_| moving.until_ready("sync").await).await?;
    measured(&mut redis, "followed", async |redis| redis.until_commands(keys / 30).await).await?;
    say(moving.cut_over().await?);
    say(sync.ends(0, &[" 0 keys left out"]).await?);
    Failure::unless(redis.client.run("SET late 1").await.is_err(), || "the source takes writes after the cut-over".to_owned())?;
    drop(application);
    say(measured(&mut redis, "compared", async |_| moving.run("compare", 0, &[" 0 differences, 0 not compared"]).await).await?);
    cluster.check_alive()
}

/// Passes one connection on. A request with `unanswered` reaches the target, and its sender is cut off before the reply.
async fn relay(mut client: TcpStream, port: u16) -> std::io::Result<()> {
    let mut server = TcpStream::connect(("127.0.0.1", port)).await?;
    [&client, &server].into_iter().try_for_each(|stream| stream.set_nodelay(true))?;
    let ((mut requests, mut to_client), (mut replies, mut to_server)) = (client.split(), server.split());
    let forward = async {
        let (mut buffer, mut tail) = (vec![0; 1 << 16], Vec::new());
        while let length @ 1.. = requests.read(&mut buffer).await? {
            to_server.write_all(&buffer[..length]).await?;
            tail = [&tail[tail.len().saturating_sub(16)..], &buffer[..length]].concat();
            if tail.windows(13).any(|window| window == b"\nunanswered\r\n") {
                break;
            }
        }
        Ok::<_, std::io::Error>(())
    };
    tokio::select! { biased; _ = forward => {}, _ = tokio::io::copy(&mut replies, &mut to_client) => {} }
    drop(client);
    tokio::io::copy(&mut server, &mut tokio::io::sink()).await.map(drop)
}

#[test]
fn no_write_is_lost_or_doubled_when_a_leader_dies_and_connections_break() -> Result<(), Failure> {
    const NAME: &str = "no_write_is_lost_or_doubled_when_a_leader_dies_and_connections_break";
    play_move(NAME, Options::three_nodes(6), async |scene, mut redis, direct, ports| {
        let (moving, node, mut proxy) = (Move { to: ports.take(), ..direct.clone() }, direct.to, JoinSet::new());
        let listener = TcpListener::bind(("127.0.0.1", moving.to)).await.map_err(Failure::of("listen"))?;
        proxy.spawn(async move {
            let mut relays = JoinSet::new();
            while let Ok((client, _)) = listener.accept().await {
                relays.spawn(relay(client, node));
            }
        });
        redis.client.repeat(300, ALL_TYPES).await?;
        let mut sync = moving.until_ready("sync").await?;
        redis.client.run("RPUSH once unanswered").await?;
        sync.says("a write failed (UNKNOWN").await?;

        // The follower now waits for seconds, so the target expires keys whose later writes it has not seen.
        redis.client.run("MULTI; SET saved 1 PX 500; INCR saved; PERSIST saved; EXEC").await?;
        let _application = write(&[redis.port], [ORDINARY, AWKWARD].concat(), 300, scene.seed).await?;
        redis.until_commands(1_000).await?;
        redis.client.run("CLIENT KILL TYPE replica").await?;
        sync.says("copied again: ").await?;
        let view = scene.cluster.until_whole().await?;
        // Not the leader of the marker, if there is another: the follower would wait for a read, and not for writes.
        let leaders: Vec<usize> = scene.cluster.shards().into_iter().filter_map(|shard| Some(view.leader(shard)?.0)).collect();
        let spared = leaders[usize::from(strata_kv::protocol::slot::slot_of(b"strata-follow:incomplete")) * leaders.len() / 16_384];
        let leader = leaders.into_iter().filter(|leader| *leader != spared).max().unwrap_or(spared);
        scene.cluster.stop(leader)?;
        redis.until_commands(1_000).await?;
        scene.cluster.kill(leader);
        scene.cluster.restart(leader).await?;
        scene.cluster.until_whole().await?;
        redis.until_commands(3_000).await?;

        say(direct.cut_over().await?);
        say(sync.ends(0, &["replication link lost", "UNKNOWN", "CROSSSLOT", "expiring", "need spec.slots: One"]).await?);
        hold_the_same(&[direct.from], direct.to).await
    })
}

#[test]
fn large_values_come_along_and_go_back_and_what_does_not_fit_is_named() -> Result<(), Failure> {
    const NAME: &str = "large_values_come_along_and_go_back_and_what_does_not_fit_is_named";
    play_move(NAME, Options { is_one_slot: true, ..Options::one_node(1) }, async |_, mut redis, moving, ports| {
        let source = &mut redis.client;
        // The list exceeds what one command may write. The stream has pending entries that were deleted and trimmed.
        source.repeat(130, &format!("RPUSH l #{}", "v".repeat(100_000))).await?;
        source.repeat(1_200, &"SADD s #*; ZADD z #.25 #*; HSET h # *; XADD x 1-# f *".replace('*', &"v".repeat(1_000))).await?;
        source.run("XGROUP CREATE x g 0; XREADGROUP GROUP g c COUNT 9 STREAMS x >; XDEL x 1-5; XTRIM x MINID 1-2; EXPIRE z 90000; ZADD z -inf low").await?;
        source.run("SETRANGE grows 8000000 x; SWAPDB 2 3; SET a 1; RENAME a b; CONFIG SET repl-diskless-sync no").await?;
        source.run(&format!("SADD huge {}", "m".repeat(1_100_000))).await?;
        let found = ["missing command: SWAPDB", "set spec.slots: One", "RENAME (1 calls)", "over 1 MiB (1): \"huge\"", "data: 8 keys"];
        say(moving.run("report", 0, &found).await?);

        let mut sync = moving.until_ready("sync").await?;
        source.run(&format!("{LIBRARY}; SETRANGE grows 9000000 x; SELECT 1; SET gone 1; FLUSHDB; SET kept 1; SELECT 0; LPOP l")).await?;
        moving.run("cut-over --timeout-seconds 120", 1, &["2 keys were left out"]).await?;
        sync.says("left out: field or member over 1 MiB").await?;
        source.run("DEL huge; SET grows small").await?;
        moving.cut_over().await?;
        sync.ends(0, &[]).await?;
        hold_the_same(&[moving.from], moving.to).await?;

        let mut back = Redis::start(&moving.folder, ports.take(), "").await?;
        Move { from: moving.to, to: back.port, ..moving.clone() }.run("copy", 0, &["8 keys copied, 0 left out"]).await?;
        hold_the_same(&[moving.from], back.port).await?;
        back.client.run("FCALL answer 0").await?;

        Client::connect(moving.to).await?.run("DEL b; SET extra 1; PERSIST z; XACK x g 1-3; HSET h 7 other; FUNCTION FLUSH").await?;
        let found =
            ["missing on the target (1): \"b\"", "only on the target (1)", "expire time (1)", "value (2): \"h\", \"x\"", " 6 differences"];
        moving.run("compare --settle-seconds 0", 1, &found).await.map(drop)
    })
}

#[test]
fn strings_and_elements_as_long_as_a_node_takes_come_along_and_go_back() -> Result<(), Failure> {
    const NAME: &str = "strings_and_elements_as_long_as_a_node_takes_come_along_and_go_back";
    play_move(NAME, Options::one_node(1), async |scene, mut redis, moving, ports| {
        scene.cluster.raise_level().await?;
        let source = &mut redis.client;
        // The text lies across the end of the first range that is read, and the string ends with a zero.
        source.run("SETBIT active 70000000 1; SETRANGE active 8388606 across; SETBIT active 71000000 0; EXPIRE active 90000").await?;
        // The two elements do not fit one log entry together.
        source.run(&format!("RPUSH l {} {}", "a".repeat(900_000), "b".repeat(12_000_000))).await?;
        let sync = moving.until_ready("sync").await?;
        source.run("SETBIT active 7 1").await?;
        moving.cut_over().await?;
        sync.ends(0, &[" 0 keys left out"]).await?;
        moving.run("compare --settle-seconds 0", 0, &[" 0 differences, 0 not compared"]).await?;

        let mut back = Redis::start(&moving.folder, ports.take(), "").await?;
        Move { from: moving.to, to: back.port, ..moving.clone() }.run("copy --plain-reads", 0, &["2 keys copied, 0 left out"]).await?;
        for read in ["GET active", "PEXPIRETIME active", "LRANGE l 0 -1"] {
            Failure::unless(source.run(read).await? == back.client.run(read).await?, || format!("{read} differs after the way back"))?;
        }
        Client::connect(moving.to).await?.run("SETBIT active 70000001 1").await?;
        moving.run("compare --skip-unsupported --settle-seconds 0", 1, &["value (1): \"active\""]).await?;
        // A target below feature level 3 would have refused the string.
        Client::connect(moving.to).await?.run("DEL active").await?;
        moving.run("compare --settle-seconds 0", 1, &["missing on the target (1)"]).await?;
        moving.run("compare --skip-unsupported --settle-seconds 0", 0, &[" 0 differences, 1 not compared"]).await.map(drop)
    })
}

async fn redis_cluster(folder: &Path, ports: &mut Ports) -> Result<Vec<Redis>, Failure> {
    let mut primaries: Vec<Redis> = Vec::new();
    for (slots, epoch) in [("0 8000", 1), ("8001 16383", 2)] {
        let bus = ports.take();
        let mut primary = Redis::start(folder, ports.take(), &format!("--cluster-enabled yes --cluster-port {bus}")).await?;
        primary.client.run(&format!("CLUSTER ADDSLOTSRANGE {slots}; CLUSTER SET-CONFIG-EPOCH {epoch}")).await?;
        if let Some(first) = primaries.first_mut() {
            first.client.run(&format!("CLUSTER MEET 127.0.0.1 {} {bus}", primary.port)).await?;
        }
        primaries.push(primary);
    }
    for primary in &mut primaries {
        wait::until(SOON, "the Redis Cluster serves", async || match primary.client.get::<String>("CLUSTER INFO").await {
            Ok(info) if info.contains("cluster_state:ok") => Ok(()),
            other => Err(format!("{other:?}")),
        })
        .await?;
    }
    Ok(primaries)
}

#[test]
fn a_redis_cluster_is_followed_unless_its_slots_move() -> Result<(), Failure> {
    play_move("a_redis_cluster_is_followed_unless_its_slots_move", Options::one_node(4), async |scene, _, moving, ports| {
        let mut primaries = redis_cluster(&moving.folder, ports).await?;
        let sources = [primaries[0].port, primaries[1].port];
        let moving = Move { from: sources[0], ..moving };
        let sync = moving.until_ready("sync").await?;
        let other: String = primaries[1].client.get("CLUSTER MYID").await?;
        primaries[0].client.run(&format!("CLUSTER SETSLOT 7 MIGRATING {other}")).await?;
        sync.ends(1, &["is moving slots", "the target is incomplete"]).await?;
        primaries[0].client.run("CLUSTER SETSLOT 7 STABLE").await?;
        Client::connect(moving.to).await?.run("FLUSHALL").await?;

        let _application = write(&sources, [ORDINARY, AWKWARD].concat(), 300, scene.seed).await?;
        primaries[0].until_commands(500).await?;
        let sync = moving.until_ready("sync").await?;
        primaries[0].until_commands(1_500).await?;
        moving.cut_over().await?;
        sync.ends(0, &[]).await?;
        hold_the_same(&sources, moving.to).await?;
        moving.run("compare", 0, &[" 0 differences, 0 not compared"]).await.map(drop)
    })
}

#[test]
fn what_cannot_be_followed_ends_with_a_remedy() -> Result<(), Failure> {
    play_move("what_cannot_be_followed_ends_with_a_remedy", Options::one_node(2), async |scene, mut redis, moving, _| {
        let mut target = Client::connect(moving.to).await?;
        target.run("SELECT 5; SET precious 1").await?;
        moving.run("sync", 1, &["is not empty (it has \"precious\" in database 5)"]).await?;
        moving.run("cut-over", 1, &["follows no source"]).await?;
        Move { to: scene.cluster.ports(0).cluster, ..moving.clone() }.run("sync", 1, &["port for plain clients"]).await?;
        target.run("RENAME precious {precious}-is-still-there; FLUSHALL").await?;

        redis.client.run("CONFIG SET requirepass sesame; AUTH sesame").await?;
        moving.run("sync", 1, &["refuses the login", "--from-password-file"]).await?;
        let file = moving.folder.join("password");
        std::fs::write(&file, "\u{feff}sesame\r\n").map_err(Failure::of("write a password"))?;
        let killed = moving.until_ready(&format!("sync --from-password-file {}", file.display())).await?;
        killed.ward.signal(Signal::KILL)?;
        redis.client.run("ACL SETUSER default nopass").await?;
        // Unless the source has pinged since, the target has its offset: then this fails only after writes were refused.
        moving.run("cut-over --timeout-seconds 1 --patience-seconds 1", 1, &["check that `sync` runs"]).await?;
        redis.client.run("SET still written").await?;
        moving.run("copy", 1, &["incomplete copy of another run"]).await?;

        target.run("FLUSHALL").await?;
        let sync = moving.until_ready("sync").await?;
        target.run("FLUSHALL").await?;
        sync.ends(1, &["or emptied"]).await?;

        target.run("FLUSHALL").await?;
        let sync = moving.until_ready("sync").await?;
        redis.client.run("FLUSHALL; SWAPDB 0 1").await?;
        sync.ends(1, &["ran SWAPDB"]).await?;

        target.run("FLUSHALL").await?;
        let sync = moving.until_ready("sync --patience-seconds 1").await?;
        drop(redis);
        sync.ends(1, &["source 127.0.0.1", "the target is incomplete"]).await.map(drop)
    })
}

#[test]
fn a_cut_over_that_was_killed_is_finished_by_the_next() -> Result<(), Failure> {
    play_move("a_cut_over_that_was_killed_is_finished_by_the_next", Options::one_node(1), async |_, mut redis, moving, _| {
        redis.client.run("SET kept 1").await?;
        let sync = moving.until_ready("sync").await?;
        redis.client.run("CONFIG SET min-replicas-to-write 1000000").await?;
        Client::connect(moving.to).await?.run("HSET strata-follow:incomplete stop 1").await?;
        sync.ends(0, &["stopped"]).await?;
        // It moves the offset of the source, as a key that expires would.
        redis.client.run("PUBLISH news late").await?;
        moving.cut_over().await?;
        let refusal = moving.run("sync", 1, &["may be cut over already"]).await?;
        Failure::unless(!refusal.contains("FLUSHALL"), || format!("a Job that is applied again advises to empty production: {refusal}"))
    })
}

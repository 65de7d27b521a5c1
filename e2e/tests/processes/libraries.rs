//! Client libraries, unchanged, while leaders change. Each repeats a round of a pipeline, a transaction, a script, a blocking pop and a publication.
//!
//! The Rust client always takes part. `make clients` adds the programs of `e2e/clients`: they take both ports of a node, and print a line for each round, which is `ok`,
//! `error: …` if the library raised one, or `wrong: …` for a reply that Redis would not give.
//!
//! `make clients` also runs applications with large payloads or a client-side cache. Each takes the plain port of a node, checks its own results once, and exits with 0 if they are right.

use crate::{
    clients::python_with_redis,
    serving::{all_keys, followers},
    transactions,
};
use futures_util::StreamExt;
use redis::{RedisResult, cmd};
use std::{
    cell::Cell,
    collections::BTreeMap,
    path::{Path, PathBuf},
    process::Stdio,
    sync::{Arc, Mutex, MutexGuard, PoisonError},
    time::Duration,
};
use strata_e2e::{
    failure::Failure,
    harness::{
        child::Ward,
        process::{Options, ProcessCluster},
        standalone::StandaloneNode,
        wait,
    },
    place::home,
    say::say,
    scene::play,
};
use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
    task::JoinSet,
};

const RUST: &str = "redis-rs";
const PROGRAMS: [&str; 7] = ["redis-py", "redis-py-cluster", "redis-py-asyncio", "go-redis", "jedis", "lettuce", "ioredis"];
/// Each takes a cluster port, and reads one key with the option for replicas that the clients guide names.
const READERS: [&str; 4] = ["redis-py-reads", "go-redis-reads", "ioredis-reads", "lettuce-reads"];
const APPLICATIONS: [&str; 5] = ["redis-py-pipeline", "node-redis-cache", "celery", "bullmq", "sidekiq"];
/// Longer than the applications' own deadlines, so that they can say what they were waiting for.
const APPLICATION_DEADLINE: Duration = Duration::from_secs(90);

/// The lines of each client.
#[derive(Clone, Default)]
struct Rounds(Arc<Mutex<BTreeMap<&'static str, Vec<String>>>>);

impl Rounds {
    fn lock(&self) -> MutexGuard<'_, BTreeMap<&'static str, Vec<String>>> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Where the lines of a client go.
    fn of(&self, client: &'static str) -> impl Fn(String) + Send + use<> {
        self.lock().insert(client, Vec::new());
        let rounds = self.clone();
        move |line| rounds.lock().entry(client).or_default().push(line)
    }

    /// Waits until every client has had twenty more rounds without an error.
    async fn go_on(&self) -> Result<(), Failure> {
        let before: Vec<usize> = self.lock().values().map(Vec::len).collect();
        wait::until(Duration::from_secs(60), "all clients go on", async || {
            self.lock().iter().zip(&before).try_for_each(|((client, lines), before)| {
                let good = lines[*before..].iter().filter(|line| !line.starts_with("error: ")).count();
                if good < 20 { Err(format!("{client} last said {:?}", lines.last())) } else { Ok(()) }
            })
        })
        .await
    }

    /// Tells what happened since the last time, and fails at a wrong reply.
    fn judge(&self, during: &str) -> Result<(), Failure> {
        for (client, lines) in self.lock().iter_mut() {
            let (good, bad): (Vec<_>, Vec<_>) = lines.drain(..).partition(|line| line == "ok");
            let (errors, wrong): (Vec<_>, Vec<_>) = bad.into_iter().partition(|line| line.starts_with("error: "));
            let first = errors.first().map_or("", String::as_str);
            say(format!("{client} during {during}: rounds={} wrong={} errors={} {first}", good.len(), wrong.len(), errors.len()));
            Failure::unless(wrong.is_empty(), || format!("{client}: {wrong:?}"))?;
        }
        Ok(())
    }
}

/// Plays rounds until the library returns an error.
async fn rust_rounds(port: u16, number: &mut u64, tell: &(impl Fn(String) + Sync)) -> RedisResult<()> {
    let client = redis::Client::open(("127.0.0.1", port))?;
    let config = redis::AsyncConnectionConfig::new().set_response_timeout(Some(Duration::from_secs(10)));
    let mut connection = client.get_multiplexed_async_connection_with_config(&config).await?;
    let mut listener = client.get_async_pubsub().await?;
    listener.subscribe(RUST).await?;
    loop {
        *number += 1;
        let (count, jobs) = (format!("{{{RUST}:{number}}}count"), format!("{{{RUST}:{number}}}jobs"));
        let (piped,): (u64,) = redis::pipe().set(&count, 1).ignore().get(&count).query_async(&mut connection).await?;
        let executed: (u64, u64) = redis::pipe().atomic().incr(&count, 1).rpush(&jobs, 7).query_async(&mut connection).await?;
        let scripted: u64 = cmd("EVAL").arg("return redis.call('incr', KEYS[1])").arg(1).arg(&count).query_async(&mut connection).await?;
        let popped: Option<(String, u64)> = cmd("BLPOP").arg(&jobs).arg(1).query_async(&mut connection).await?;
        cmd("PUBLISH").arg(RUST).arg(*number).exec_async(&mut connection).await?;
        let heard = listener.on_message().next().await.map(|message| message.get_payload::<u64>()).transpose()?;
        let replies = (piped, executed, scripted, popped, heard);
        tell(if replies == (1, (2, 1), 3, Some((jobs, 7)), Some(*number)) { "ok".to_owned() } else { format!("wrong: {replies:?}") });
    }
}

fn start_clients(plain: u16, cluster: u16, rounds: &Rounds) -> Result<JoinSet<()>, Failure> {
    let (mut clients, tell) = (JoinSet::new(), rounds.of(RUST));
    clients.spawn(async move {
        let mut number = 0;
        while let Err(error) = rust_rounds(plain, &mut number, &tell).await {
            tell(format!("error: {error}"));
        }
    });
    let Some(folder) = std::env::var_os("STRATA_CLIENTS") else { return Ok(clients) };
    for name in PROGRAMS {
        let mut command = Command::new(Path::new(&folder).join(name));
        clients.spawn(start_program(name, command.args([plain.to_string(), cluster.to_string()]), rounds)?);
    }
    Ok(clients)
}

/// The future collects the program's lines, and kills it when dropped.
fn start_program(name: &'static str, command: &mut Command, rounds: &Rounds) -> Result<impl Future<Output = ()> + use<>, Failure> {
    let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn().map_err(Failure::of(format!("start {name}")))?;
    let tell = rounds.of(name);
    Ok(async move {
        let mut lines = BufReader::new(child.stdout.as_mut().expect("it is piped")).lines();
        while let Ok(Some(line)) = lines.next_line().await {
            tell(line);
        }
        drop(child);
    })
}

#[test]
fn redis_py_scans_every_key_or_fails() -> Result<(), Failure> {
    let Some(python) = python_with_redis() else {
        say("skipped: redis_py_scans_every_key_or_fails: python3 has no module redis (Debian package python3-redis)");
        return Ok(());
    };
    let words = [PathBuf::from(python), home().join("clients/redis-py/scans.py")];
    scan_while_leaders_change("redis_py_scans_every_key_or_fails", "redis-py", &words, 6)
}

#[test]
fn go_redis_scans_and_counts_every_key_or_fails() -> Result<(), Failure> {
    let Some(folder) = std::env::var_os("STRATA_CLIENTS") else {
        say("skipped: go_redis_scans_and_counts_every_key_or_fails: only `make clients` installs go-redis");
        return Ok(());
    };
    let words = [Path::new(&folder).join("go-redis-scans")];
    scan_while_leaders_change("go_redis_scans_and_counts_every_key_or_fails", "go-redis", &words, 6)
}

#[test]
fn lettuce_scans_and_counts_every_key_or_fails() -> Result<(), Failure> {
    let Some(folder) = std::env::var_os("STRATA_CLIENTS") else {
        say("skipped: lettuce_scans_and_counts_every_key_or_fails: only `make clients` installs Lettuce");
        return Ok(());
    };
    let words = [Path::new(&folder).join("lettuce-scans")];
    // With one shard, Lettuce sees two replicas, which it does not ask.
    [6, 1]
        .into_iter()
        .try_for_each(|shards| scan_while_leaders_change("lettuce_scans_and_counts_every_key_or_fails", "lettuce", &words, shards))
}

/// `words` start a program that also takes a cluster port and the number of keys.
fn scan_while_leaders_change(scenario: &'static str, client: &'static str, words: &[PathBuf], shards: u16) -> Result<(), Failure> {
    play(scenario, Options::three_nodes(shards), async |scene| {
        let (cluster, rounds, mut clients) = (&mut scene.cluster, Rounds::default(), JoinSet::new());
        all_keys::fill(cluster).await?;
        cluster.spread_leaders().await?;
        let mut command = Command::new(&words[0]);
        command.args(&words[1..]).args([cluster.ports(0).cluster.to_string(), all_keys::KEYS.to_string()]);
        clients.spawn(start_program(client, &mut command, &rounds)?);
        rounds.go_on().await?;
        cluster.kill(2);
        rounds.go_on().await?;
        cluster.restart(2).await?;
        cluster.spread_leaders().await?;
        rounds.go_on().await?;
        for shard in cluster.shards().repeat(2) {
            cluster.transfer_leader(shard).await?;
        }
        rounds.go_on().await?;
        rounds.judge("a kill, a return and transfers")
    })
}

#[test]
fn libraries_work_while_leaders_change() -> Result<(), Failure> {
    play("libraries_work_while_leaders_change", Options::three_nodes(3), async |scene| {
        let (cluster, rounds) = (&mut scene.cluster, Rounds::default());
        cluster.bootstrap().await?;
        let _clients = start_clients(cluster.ports(0).plain, cluster.ports(0).cluster, &rounds)?;
        for shard in cluster.shards() {
            rounds.go_on().await?;
            cluster.transfer_leader(shard).await?;
        }
        cluster.spread_leaders().await?;
        rounds.go_on().await?;
        rounds.judge("transfers")?;
        cluster.kill(1);
        rounds.go_on().await?;
        cluster.restart(1).await?;
        rounds.judge("a kill")
    })
}

/// Runs an application to its end, and fails with its output unless it succeeds.
async fn run_application(program: &Path, port: u16, log: &Path) -> Result<(), Failure> {
    let mut ward = Ward::start(program, [port.to_string()], log)?;
    let what = format!("{} has ended", program.display());
    let ended = wait::until(APPLICATION_DEADLINE, &what, async || ward.ended().ok_or_else(|| "it still runs".to_owned())).await;
    let output = std::fs::read_to_string(log).map_err(Failure::of(format!("read {}", log.display())))?;
    let status = ended.map_err(|late| late.and(&output))?;
    Failure::unless(status.success(), || format!("{what} with {status}: {output}"))
}

#[test]
fn applications_work_through_a_follower() -> Result<(), Failure> {
    let Some(folder) = std::env::var_os("STRATA_CLIENTS") else {
        say("skipped: applications_work_through_a_follower: only `make clients` installs the applications");
        return Ok(());
    };
    // Celery and Sidekiq combine keys that have no hash tag.
    let options = Options { is_one_slot: true, ..Options::three_nodes(1) };
    play("applications_work_through_a_follower", options, async |scene| {
        let cluster = &scene.cluster;
        cluster.bootstrap().await?;
        for name in APPLICATIONS {
            let leader = cluster.until_whole().await?.busiest();
            let follower = cluster.indexes().find(|node| *node != leader).expect("two of the three nodes follow");
            let log = cluster.folder().join(format!("{name}.log"));
            run_application(&Path::new(&folder).join(name), cluster.ports(follower).plain, &log).await?;
            say(format!("{name} through node {follower}: ok"));
        }
        Ok(())
    })
}

/// Kills and restarts the nodes that the applications do not talk to, in turn, for ever.
async fn kill_leaders(cluster: &mut ProcessCluster, kills: &Cell<usize>) -> Result<(), Failure> {
    loop {
        let node = 1 + kills.get() % 2;
        wait::pause(Duration::from_millis(300)).await;
        cluster.kill(node);
        kills.update(|kills| kills + 1);
        cluster.restart(node).await?;
        cluster.until_whole().await?;
        cluster.spread_leaders().await?;
    }
}

#[test]
fn applications_need_no_hash_tags_while_leaders_are_killed() -> Result<(), Failure> {
    let Some(folder) = std::env::var_os("STRATA_CLIENTS") else {
        say("skipped: applications_need_no_hash_tags_while_leaders_are_killed: only `make clients` installs the applications");
        return Ok(());
    };
    ["redis-py-transactions", "celery", "bullmq", "sidekiq"].into_iter().try_for_each(|name| {
        play("applications_need_no_hash_tags_while_leaders_are_killed", Options::three_nodes(transactions::SHARDS), async |scene| {
            let (cluster, kills) = (&mut scene.cluster, Cell::new(0));
            transactions::found(cluster).await?;
            cluster.spread_leaders().await?;
            let (program, port, log) = (Path::new(&folder).join(name), cluster.ports(0).plain, cluster.folder().join("application.log"));
            tokio::select! {
                biased;
                ended = run_application(&program, port, &log) => ended?,
                ended = kill_leaders(cluster, &kills) => ended?,
            }
            say(format!("{name} amid {} kills: ok", kills.get()));
            Failure::unless(kills.get() > 0, || format!("{name} has ended before the first kill"))
        })
    })
}

#[test]
fn cluster_clients_read_from_followers() -> Result<(), Failure> {
    let Some(folder) = std::env::var_os("STRATA_CLIENTS") else {
        say("skipped: cluster_clients_read_from_followers: only `make clients` installs the clients");
        return Ok(());
    };
    // With three shards no replica is announced, and the same options must fall back to the leader.
    [1, 3].into_iter().try_for_each(|shards| {
        play("cluster_clients_read_from_followers", Options::three_nodes(shards), async |scene| {
            let cluster = &scene.cluster;
            followers::write_hot_key(cluster).await?;
            for name in READERS {
                let log = cluster.folder().join(format!("{name}.log"));
                run_application(&Path::new(&folder).join(name), cluster.ports(0).cluster, &log).await?;
                if shards == 1 {
                    followers::expect_followers_served(cluster, name).await?;
                }
            }
            Ok(())
        })
    })
}

#[tokio::test]
async fn jedis_reads_the_change_stream() -> Result<(), Failure> {
    let Some(programs) = std::env::var_os("STRATA_CLIENTS") else {
        say("skipped: jedis_reads_the_change_stream: only `make clients` installs Jedis");
        return Ok(());
    };
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let node = StandaloneNode::start(folder.path(), "--changes").await?;
    run_application(&Path::new(&programs).join("jedis-changes"), node.port, &folder.path().join("jedis.log")).await
}

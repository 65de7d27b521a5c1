//! What clients of a table with `transactions: Table` get from commands with keys of several shards.

use super::{SHARDS, found};
use std::{process::Stdio, time::Duration};
use strata_base::SlotRange;
use strata_e2e::{
    failure::Failure,
    harness::{
        info::Info,
        node_process::node_binary,
        process::{Options, ProcessCluster},
        resp::Connection,
        wait,
    },
    place::home,
    say::say,
    scene::play,
};
use strata_kv::protocol::slot::slot_of;

async fn connect(cluster: &ProcessCluster, node: usize) -> Result<Connection, Failure> {
    Connection::open(cluster.ports(node).plain).await
}

#[test]
fn commands_take_any_keys_while_the_setting_is_on() -> Result<(), Failure> {
    let shard_of = |key: &str| SlotRange::split_evenly(4).into_iter().position(|slots| slots.contains(slot_of(key.as_bytes())));
    assert!(shard_of("a") != shard_of("b") && shard_of("b") != shard_of("c") && shard_of("a") != shard_of("c"));
    play("commands_take_any_keys_while_the_setting_is_on", Options::three_nodes(4), async |scene| {
        let cluster = &scene.cluster;
        cluster.bootstrap().await?;
        cluster.raise_level().await?;
        let (mut one, mut other) = (connect(cluster, 0).await?, connect(cluster, 1).await?);
        one.expect("RENAME a b", "-transactions: Table").await?;
        cluster.span_shards(true).await?;
        Connection::open(cluster.ports(0).cluster).await?.expect("RENAME a b", "-CROSSSLOT").await?;

        one.expect_each(&[("MULTI", "OK"), ("SET a 1", "QUEUED"), ("INCR b", "QUEUED"), ("MGET a b c", "QUEUED")]).await?;
        one.expect("EXEC", "[OK 1 [1 1 nil]]").await?;
        for (meanwhile, wanted) in [("GET b", "[2]"), ("INCR b", "nil")] {
            one.expect_each(&[("WATCH a b", "OK"), ("MULTI", "OK"), ("INCR c", "QUEUED")]).await?;
            other.run(&["SET c 1", meanwhile]).await?;
            one.expect("EXEC", wanted).await?;
        }
        one.expect_each(&[
            ("MSETNX c 5 d 6", "0"),
            ("RENAME a d", "OK"),
            ("COPY d a", "1"),
            ("DEL a b c d", "4"),
            ("SADD a x y", "2"),
            ("SADD b y z", "2"),
            ("SINTER a b", "[y]"),
            ("SMOVE a c x", "1"),
            ("ZUNIONSTORE d 3 a b c", "3"),
            ("DEL a b c d", "4"),
            ("PFADD a x y", "1"),
            ("PFADD b y z", "1"),
            ("PFCOUNT a b", "3"),
            ("DEL a b", "2"),
            ("RPUSH a 1 2", "2"),
            ("MSET w1 9 w2 8", "OK"),
            ("SORT a BY w* GET w*", "[8 9]"),
            ("SORT_RO a BY w*", "[2 1]"),
            ("LMOVE a b LEFT RIGHT", "1"),
            ("LMPOP 2 c b LEFT", "[b [1]]"),
            ("EVAL \"redis.call('set', KEYS[1], 7) return redis.call('incr', 'c')\" 1 b", "1"),
            ("EVAL \"redis.call('del', KEYS[1], KEYS[2]) error('no')\" 2 b c", "-no"),
            ("MGET b c", "[7 1]"),
            ("MULTI", "OK"),
            ("SET b 8", "QUEUED"),
            ("LOCK c me 1000", "QUEUED"),
            ("EXEC", "-cannot span shards"),
            ("GET b", "7"),
        ])
        .await?;
        // A script that turns out to need another shard keeps its place in the pipeline.
        let replies =
            one.run(&["SET b 1", "EVAL \"return redis.call('incrby', 'c', redis.call('incr', KEYS[1]))\" 1 b", "INCR b", "GET c"]).await?;
        assert_eq!(replies.iter().map(ToString::to_string).collect::<Vec<_>>(), ["OK", "3", "3", "3"]);
        assert!(Info::read(cluster.ports(0).plain, "transactions").await?.number("strata_transactions_committed")? > 10);

        // Whichever node leads a key, the write behind the setting is told.
        cluster.spread_leaders().await?;
        other.run(&["SUBSCRIBE __keyevent@0__:set"]).await?;
        one.expect("CONFIG SET notify-keyspace-events E$", "OK").await?;
        for key in ["a", "b", "c"] {
            one.expect(&format!("SET {key} 1"), "OK").await?;
            other.read().await?.check("the subscriber", &format!("[message __keyevent@0__:set {key}]"))?;
        }

        cluster.span_shards(false).await?;
        one.expect("RENAME b c", "-CROSSSLOT").await
    })
}

#[test]
fn a_blocked_pop_is_served_by_any_of_its_keys() -> Result<(), Failure> {
    play("a_blocked_pop_is_served_by_any_of_its_keys", Options::three_nodes(4), async |scene| {
        let cluster = &scene.cluster;
        found(cluster).await?;
        let (mut worker, mut other) = (connect(cluster, 0).await?, connect(cluster, 1).await?);
        worker.expect("BRPOP a b c 0.05", "nil").await?;
        for (pop, push, wanted) in [
            ("BRPOP a b c 0", "LPUSH c job", "[c job]"),
            ("BLMPOP 0 3 a b c LEFT COUNT 5", "RPUSH b 1 2", "[b [1 2]]"),
            ("BZPOPMIN a b c 0", "ZADD a 4 job", "[a job 4]"),
            ("BLMOVE a b LEFT LEFT 0", "RPUSH a moved", "moved"),
        ] {
            worker.send(&[pop]).await?;
            until_blocked(cluster, 1).await?;
            other.run(&[push]).await?;
            worker.read().await?.check(pop, wanted)?;
        }
        other.expect_each(&[("RPUSH c later", "1"), ("BLPOP a b c 0", "[b moved]"), ("EXISTS a b c", "1"), ("DEL c", "1")]).await?;

        // The waits of a client that has gone take nothing, and pass their turn on.
        worker.send(&["BRPOP a b c 0"]).await?;
        until_blocked(cluster, 1).await?;
        let mut second = connect(cluster, 0).await?;
        second.send(&["BRPOP a b c 0"]).await?;
        until_blocked(cluster, 2).await?;
        drop(worker);
        until_blocked(cluster, 1).await?;
        other.expect("RPUSH b kept served", "2").await?;
        second.read().await?.check("BRPOP", "[b served]")?;
        other.expect("LRANGE b 0 -1", "[kept]").await
    })
}

async fn until_blocked(cluster: &ProcessCluster, count: u64) -> Result<(), Failure> {
    wait::until(Duration::from_secs(10), "the workers are blocked", async || {
        let blocked = Info::read(cluster.ports(0).plain, "clients").await.and_then(|info| info.number("blocked_clients"));
        if matches!(blocked, Ok(blocked) if blocked == count) { Ok(()) } else { Err(format!("{blocked:?}")) }
    })
    .await
}

#[test]
fn more_scripts_than_threads_take_turns() -> Result<(), Failure> {
    const CLIENTS: usize = 2 * strata_node::limits::COORDINATED_SCRIPTS_MAX;
    play("more_scripts_than_threads_take_turns", Options::three_nodes(4), async |scene| {
        found(&scene.cluster).await?;
        let mut clients = Vec::new();
        for _ in 0..CLIENTS {
            clients.push(connect(&scene.cluster, 0).await?);
        }
        // Half of them wait for one key, and the others only for a thread.
        let script = "for i = 1, 3 do redis.call('incr', KEYS[1]) end return redis.call('incr', KEYS[2])";
        for (nth, client) in clients.iter_mut().enumerate() {
            client.send(&[&format!("EVAL \"{script}\" 2 {{a}}{} {{b}}{nth}", nth % 2 * nth)]).await?;
        }
        for client in &mut clients {
            client.read().await?.check("EVAL", "1")?;
        }
        clients[0].expect("GET {a}0", &(CLIENTS / 2 * 3).to_string()).await
    })
}

/// The script asks only one shard for longer than a hold lasts. It ends once somebody subscribes to a channel.
#[test]
fn a_long_script_keeps_its_holds_and_its_time() -> Result<(), Failure> {
    play("a_long_script_keeps_its_holds_and_its_time", Options::three_nodes(4), async |scene| {
        found(&scene.cluster).await?;
        let (mut client, mut listener) = (connect(&scene.cluster, 0).await?, connect(&scene.cluster, 0).await?);
        let script = "redis.call('incr', KEYS[1]) local time = redis.call('time')[1] \
            repeat redis.call('set', KEYS[2], time) until redis.call('pubsub', 'numsub', 'stop')[2] > 0 return time";
        let begun = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).expect("it is later").as_secs();
        client.send(&[&format!("EVAL \"{script}\" 2 a b")]).await?;
        wait::pause(Duration::from_millis(2 * strata_kv::limits::HOLD_MILLIS)).await;
        listener.run(&["SUBSCRIBE stop"]).await?;
        let time = client.read().await?.to_string();
        Failure::unless(time.parse().is_ok_and(|time: u64| time.abs_diff(begun) <= 1), || format!("at {begun} the script returns {time}"))?;
        let retries = Info::read(scene.cluster.ports(0).plain, "transactions").await?.number("strata_transaction_retries")?;
        Failure::unless(retries == 0, || format!("it began anew {retries} times"))?;
        client.expect("MGET a b", &format!("[1 {time}]")).await
    })
}

/// `make conformance SHARDED=1` runs it.
#[test]
fn the_tests_of_redis_pass_on_the_plain_port() -> Result<(), Failure> {
    let Ok(units) = std::env::var("STRATA_CONFORMANCE_UNITS") else {
        say("skipped: the_tests_of_redis_pass_on_the_plain_port: only `make conformance SHARDED=1` runs them");
        return Ok(());
    };
    play("the_tests_of_redis_pass_on_the_plain_port", Options::three_nodes(SHARDS), async |scene| {
        found(&scene.cluster).await?;
        let mut command = tokio::process::Command::new(home().join("conformance"));
        command.args(units.split_whitespace()).env("PORT", scene.cluster.ports(0).plain.to_string());
        command.env("STRATA_NODE_BIN", node_binary()?).stdin(Stdio::null()).kill_on_drop(true);
        let status = command.status().await.map_err(Failure::of("run e2e/conformance"))?;
        Failure::unless(status.success(), || "some of the tests fail: see above".to_owned())
    })
}

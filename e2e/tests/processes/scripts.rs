//! Scripts, users and notifications on three nodes.

use redis::{Value, cmd};
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, socket::Socket, wait},
    scene::play,
    workload::client::Door,
};

/// Makes a request of words, and hears its reply; a space in the reply ends a line.
pub async fn ask(socket: &mut Socket, words: &[&str], reply: &str) -> Result<(), Failure> {
    let mut request = format!("*{}\r\n", words.len());
    words.iter().for_each(|word| request.push_str(&format!("${}\r\n{word}\r\n", word.len())));
    socket.say(request.as_bytes()).await?;
    socket.hear(reply.replace(' ', "\r\n").as_bytes()).await
}

/// Releases a lock that is still one's own, as the lock libraries do.
const RELEASE: &str = "if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) else return 0 end";

#[test]
fn scripts_run_where_their_keys_are() -> Result<(), Failure> {
    play("scripts_run_where_their_keys_are", Options::three_nodes(4), async |scene| {
        scene.cluster.bootstrap().await?;
        scene.cluster.spread_leaders().await?;
        for node in scene.cluster.indexes() {
            let mut client = Socket::connect(scene.cluster.ports(node).plain).await?;
            for name in ["a", "b", "c", "d"] {
                ask(&mut client, &["SET", name, "token"], "+OK ").await?;
                ask(&mut client, &["EVAL", RELEASE, "1", name, "another"], ":0 ").await?;
                ask(&mut client, &["EVAL", RELEASE, "1", name, "token"], ":1 ").await?;
            }
            // It holds up no other shard, and takes effect whole.
            let long = "for i = 1, 3000000 do end for i = 1, 100 do redis.call('incr', KEYS[1]) end return redis.call('get', KEYS[1])";
            ask(&mut client, &["EVAL", long, "1", "long"], "$3 100 ").await?;
            ask(&mut client, &["DEL", "long"], ":1 ").await?;
            ask(&mut client, &["EVAL", "redis.call('set', KEYS[1], 1) error('no')", "1", "a"], "-ERR").await?;
        }
        let mut client = Socket::connect(scene.cluster.ports(0).plain).await?;
        ask(&mut client, &["EXISTS", "a"], ":0 ").await?;
        let library = "#!lua name=tools\nredis.register_function('twice', function(keys) return redis.call('incrby', keys[1], 2) end)";
        ask(&mut client, &["FUNCTION", "LOAD", library], "$5 tools ").await?;
        let reader =
            "#!lua name=views\nredis.register_function{function_name = 'one', callback = function() return 1 end, flags = {'no-writes'}}";
        ask(&mut client, &["FUNCTION", "LOAD", reader], "$5 views ").await?;
        // Whoever knows it calls it, by any node and any port, also after the nodes have restarted.
        for node in scene.cluster.indexes() {
            scene.cluster.restart(node).await?;
        }
        scene.cluster.until_whole().await?;
        for (number, node) in scene.cluster.indexes().enumerate() {
            let mut client = Socket::connect(scene.cluster.ports(node).plain).await?;
            ask(&mut client, &["FCALL_RO", "one", "0"], ":1 ").await?;
            ask(&mut client, &["FCALL", "twice", "1", "count"], &format!(":{} ", 2 * number + 2)).await?;
        }
        Ok(())
    })
}

#[test]
fn a_cached_library_is_never_stale() -> Result<(), Failure> {
    let library = |result: usize| format!("#!lua name=l\nredis.register_function('f', function() return {result} end)");
    play("a_cached_library_is_never_stale", Options::three_nodes(2), async |scene| {
        scene.cluster.bootstrap().await?;
        let mut clients = Vec::new();
        for node in scene.cluster.indexes() {
            clients.push(Socket::connect(scene.cluster.ports(node).plain).await?);
        }
        for loader in 0..clients.len() {
            ask(&mut clients[loader], &["FUNCTION", "LOAD", "REPLACE", &library(loader)], "$1 l ").await?;
            for client in &mut clients {
                ask(client, &["FCALL", "f", "1", "a"], &format!(":{loader} ")).await?;
            }
        }
        // Within one pipeline, each call sees the changes before it and none behind it.
        let mut pipeline = redis::pipe();
        for result in [7, 8] {
            pipeline.cmd("FUNCTION").arg(&["LOAD", "REPLACE"]).arg(library(result));
            pipeline.cmd("FCALL").arg(&["f", "1", "a"]).cmd("FCALL").arg(&["f", "1", "b"]);
        }
        pipeline.cmd("FUNCTION").arg(&["DELETE", "l"]).cmd("FCALL").arg(&["f", "1", "a"]);
        for client in &mut clients {
            client.say(&pipeline.get_packed_pipeline()).await?;
            client.hear("$1 l :7 :7 $1 l :8 :8 +OK ".replace(' ', "\r\n").as_bytes()).await?;
            client.hear(b"-ERR Function not found\r\n").await?;
        }
        Ok(())
    })
}

/// Each call carries the library to its leader, and together they are several times what a shard's queue takes.
#[test]
fn a_long_pipeline_of_calls_into_a_large_library_is_done_in_order() -> Result<(), Failure> {
    const CALLS: usize = 500;
    let padding = "-".repeat(512 << 10);
    let library = format!("#!lua name=l\nredis.register_function('f', function(keys) return redis.call('incr', keys[1]) end)\n{padding}");
    play("a_long_pipeline_of_calls_into_a_large_library_is_done_in_order", Options::one_node(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let mut client = Socket::connect(scene.cluster.ports(0).plain).await?;
        ask(&mut client, &["FUNCTION", "LOAD", &library], "$1 l ").await?;
        client.say(&cmd("FCALL").arg(&["f", "1", "count"]).get_packed_command().repeat(CALLS)).await?;
        // Each reply has a deadline of its own: all together may take long on a busy machine.
        for count in 1..=CALLS {
            client.hear(format!(":{count}\r\n").as_bytes()).await?;
        }
        Ok(())
    })
}

#[test]
fn commands_that_had_no_room_for_their_replies_are_repeated_in_order() -> Result<(), Failure> {
    let library = "#!lua name=l\nredis.register_function('f', function(keys) return redis.call('incr', keys[1]) end)";
    play("commands_that_had_no_room_for_their_replies_are_repeated_in_order", Options::one_node(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let mut client = Socket::connect(scene.cluster.ports(0).plain).await?;
        ask(&mut client, &["SET", "large", &"x".repeat(1 << 20)], "+OK ").await?;
        let mut pipeline = redis::pipe();
        pipeline.cmd("FUNCTION").arg(&["LOAD", library]);
        for _ in 0..300 {
            pipeline.get("large");
        }
        client.say(&pipeline.set("large", 1).cmd("FCALL").arg(&["f", "1", "large"]).get_packed_pipeline()).await?;
        client.hear(b"$1\r\nl\r\n").await?;
        for nth in 0..300 {
            let bytes = client.hear_bulk().await?.len();
            Failure::unless(bytes == 1 << 20, || format!("a later write has passed GET {nth}, which has {bytes} bytes"))?;
        }
        client.hear(b"+OK\r\n:2\r\n").await
    })
}

#[test]
fn users_hold_in_the_whole_cluster() -> Result<(), Failure> {
    play("users_hold_in_the_whole_cluster", Options::three_nodes(2), async |scene| {
        scene.cluster.bootstrap().await?;
        let mut client = Socket::connect(scene.cluster.ports(0).plain).await?;
        ask(&mut client, &["ACL", "SETUSER", "reader", "on", ">secret", "~cache:*", "+@read", "+ping"], "+OK ").await?;
        for node in scene.cluster.indexes() {
            let port = scene.cluster.ports(node).plain;
            let known = async || {
                let mut reader = Socket::connect(port).await.map_err(|failure| format!("{failure:?}"))?;
                ask(&mut reader, &["AUTH", "reader", "secret"], "+OK ").await.map_err(|failure| format!("{failure:?}"))
            };
            wait::until(Duration::from_secs(20), "the node knows the user", known).await?;
        }
        // A node that restarts lets nobody do more, from its first moment.
        scene.cluster.restart(1).await?;
        let mut reader = Socket::connect(scene.cluster.ports(1).plain).await?;
        ask(&mut reader, &["AUTH", "reader", "secret"], "+OK ").await?;
        ask(&mut reader, &["SET", "cache:a", "1"], "-NOPERM").await
    })
}

#[test]
fn a_restricted_user_gets_no_further_by_a_script_or_by_sort() -> Result<(), Failure> {
    let options = Options { is_one_slot: true, ..Options::three_nodes(1) };
    play("a_restricted_user_gets_no_further_by_a_script_or_by_sort", options, async |scene| {
        scene.cluster.bootstrap().await?;
        let (leader, _) = scene.cluster.leader_now(scene.cluster.shards()[0]).await?;
        let mut client = Socket::connect(scene.cluster.ports((leader + 1) % 3).plain).await?;
        ask(&mut client, &["SET", "secret:1", "42"], "+OK ").await?;
        ask(&mut client, &["ACL", "SETUSER", "shop", "on", ">word", "~cart:*", "+@all"], "+OK ").await?;
        ask(&mut client, &["AUTH", "shop", "word"], "+OK ").await?;
        ask(&mut client, &["EVAL", "return redis.call('rpush', KEYS[1], 1)", "1", "cart:a"], ":1 ").await?;
        for request in [&["EVAL", "return redis.call('get', 'secret:1')", "0"][..], &["SORT", "cart:a", "GET", "secret:*"]] {
            ask(&mut client, request, "-ERR").await?;
            let why = client.hear_line().await?;
            Failure::unless(why.contains("ACL"), || format!("{request:?} was refused for another reason:{why}"))?;
        }
        Ok(())
    })
}

/// The connections of one pool reach different nodes through a Service.
#[test]
fn a_script_that_is_loaded_on_one_node_runs_on_all() -> Result<(), Failure> {
    const HASH: &str = "e0e1f9fabfc9d4800c877a703b823ac0578ff8db";
    play("a_script_that_is_loaded_on_one_node_runs_on_all", Options::three_nodes(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let (mut loader, mut caller) = (scene.client_of(Door::Plain, 0), scene.client_of(Door::Plain, 1));
        for (change, is_known) in [(&["LOAD", "return 1"][..], true), (&["FLUSH"], false)] {
            // A node that is very busy is not waited for.
            wait::until(Duration::from_secs(20), "the other node knows", async || {
                loader.ask(cmd("SCRIPT").arg(change)).await?;
                let reply = caller.ask(cmd("EVALSHA").arg(HASH).arg(0)).await;
                if (reply == Ok(Value::Int(1))) == is_known { Ok(()) } else { Err(format!("after {change:?}: {reply:?}")) }
            })
            .await?;
        }
        Ok(())
    })
}

#[test]
fn changes_of_keys_are_told_to_all_nodes() -> Result<(), Failure> {
    play("changes_of_keys_are_told_to_all_nodes", Options::three_nodes(2), async |scene| {
        scene.cluster.bootstrap().await?;
        let mut client = Socket::connect(scene.cluster.ports(0).plain).await?;
        ask(&mut client, &["CONFIG", "SET", "notify-keyspace-events", "Ex"], "+OK ").await?;
        for node in scene.cluster.indexes() {
            let mut listener = Socket::connect(scene.cluster.ports(node).plain).await?;
            ask(&mut listener, &["SUBSCRIBE", "__keyevent@0__:expired"], "*3 $9 subscribe $22 __keyevent@0__:expired :1 ").await?;
            // The leader of the key hears of the setting within a second or two; a key that expires before is told by nobody.
            let told = async || {
                let mut client = Socket::connect(scene.cluster.ports(0).plain).await.map_err(|failure| format!("{failure:?}"))?;
                ask(&mut client, &["SET", "gone", "1", "PX", "1"], "+OK ").await.map_err(|failure| format!("{failure:?}"))?;
                let heard = tokio::time::timeout(Duration::from_millis(1_500), listener.hear_line()).await;
                heard.map_err(|_| "nothing is heard".to_owned())?.map(drop).map_err(|failure| format!("{failure:?}"))
            };
            wait::until(Duration::from_secs(30), "an expiry is told", told).await?;
            listener.hear("$7 message $22 __keyevent@0__:expired $4 gone ".replace(' ', "\r\n").as_bytes()).await?;
        }
        Ok(())
    })
}

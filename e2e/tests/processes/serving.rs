//! Clusters in health: both doors, every node, every shard.

pub mod all_keys;
pub mod followers;
pub mod hot_keys;
mod read_order;

use futures_util::{StreamExt, TryStreamExt, stream};
use redis::Value;
use std::{cell::Cell, time::Duration};
use strata_base::SlotRange;
use strata_e2e::{
    failure::Failure,
    harness::{node_process::Settings, process::Options, resp::Connection, socket::Socket, wait},
    scene::{Scene, play},
    workload::{
        Size,
        client::{Door, Outcome, RedisClient, SharedClient},
        slot::key_within,
    },
};
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpStream,
};

#[test]
fn users_are_changed_through_one_node_after_another() -> Result<(), Failure> {
    play("users_are_changed_through_one_node_after_another", Options::three_nodes(1), async |scene| {
        scene.cluster.bootstrap().await?;
        for (turn, node) in scene.cluster.indexes().cycle().take(12).enumerate() {
            let mut client = Connection::open(scene.cluster.ports(node).plain).await?;
            client.expect(&format!("ACL SETUSER user{turn} on nopass"), "OK").await?;
            if turn > 0 {
                client.expect(&format!("ACL DELUSER user{}", turn - 1), "1").await?;
            }
        }
        Ok(())
    })
}

#[test]
fn three_nodes_serve_both_ports() -> Result<(), Failure> {
    play("three_nodes_serve_both_ports", Options::three_nodes(16), async |scene| {
        scene.cluster.bootstrap().await?;
        scene.cluster.spread_leaders().await?;
        for slots in SlotRange::split_evenly(16) {
            every_door_sees_what_the_others_write(scene, slots).await?;
        }
        let load = scene.load(Size::default());
        load.until_acknowledged(1_000).await?;
        scene.judge(load).await
    })
}

#[test]
fn one_replica_suffices() -> Result<(), Failure> {
    play("one_replica_suffices", Options::one_node(4), async |scene| {
        scene.cluster.bootstrap().await?;
        let load = scene.load(Size::default());
        for _ in 0..5 {
            load.until_acknowledged(300).await?;
            scene.cluster.restart(0).await?;
            load.turn_page();
        }
        load.until_acknowledged(300).await?;
        scene.judge(load).await
    })
}

#[test]
fn a_read_is_not_passed_by_the_write_behind_it() -> Result<(), Failure> {
    reads_are_not_passed("a_read_is_not_passed_by_the_write_behind_it", Settings::default())
}

/// A read that is answered by a lease is over before the write behind it is looked at. One that is not has to be held to its place.
#[test]
fn a_read_that_waits_for_a_proof_is_not_passed_either() -> Result<(), Failure> {
    let settings = Settings { leases: false, ..Settings::default() };
    reads_are_not_passed("a_read_that_waits_for_a_proof_is_not_passed_either", settings)
}

fn reads_are_not_passed(name: &'static str, settings: Settings) -> Result<(), Failure> {
    play(name, Options { settings, ..Options::three_nodes(4) }, async |scene| {
        scene.cluster.bootstrap().await?;
        scene.cluster.spread_leaders().await?;
        for node in scene.cluster.indexes() {
            // On every node some of these keys take the short way, others are forwarded.
            for slots in SlotRange::split_evenly(4) {
                read_and_overwrite(scene.cluster.ports(node).plain, &key_within(slots, "behind-")).await?;
            }
        }
        Ok(())
    })
}

/// Sends GET and SET of one key together, again and again: the GET shows what the SET before it wrote.
async fn read_and_overwrite(port: u16, key: &str) -> Result<(), Failure> {
    const ROUNDS: u64 = 100;
    let connected = TcpStream::connect(("127.0.0.1", port)).await;
    let mut stream = BufReader::new(connected.map_err(Failure::of("connect"))?);
    let mut last = None;
    for round in 0..ROUNDS {
        let value = format!("{round:08}");
        let pipeline = format!("GET {key}\r\nSET {key} {value}\r\n");
        stream.write_all(pipeline.as_bytes()).await.map_err(Failure::of("write a pipeline"))?;
        let shown = match (line(&mut stream).await?.as_str(), round) {
            ("$8", _) => Some(line(&mut stream).await?),
            // Another node's run may have written it; the first GET shows whatever is there.
            ("$-1", 0) => None,
            (reply, _) => return Err(Failure::broken(format!("GET in round {round}: {reply:?}"))),
        };
        let written = line(&mut stream).await?;
        Failure::unless(written == "+OK", || format!("SET in round {round}: {written:?}"))?;
        Failure::unless(round == 0 || shown == last, || format!("GET before the SET of {value} showed {shown:?}, and not {last:?}"))?;
        last = Some(value);
    }
    Ok(())
}

async fn line(stream: &mut BufReader<TcpStream>) -> Result<String, Failure> {
    let mut line = String::new();
    let read = tokio::time::timeout(Duration::from_secs(10), stream.read_line(&mut line)).await;
    read.map_err(Failure::of("wait for a reply"))?.map_err(Failure::of("read a reply"))?;
    Ok(line.trim_end().to_owned())
}

/// Writes a key of these slots through each door of each node in turn, and reads it through all of them.
async fn every_door_sees_what_the_others_write(scene: &Scene, slots: SlotRange) -> Result<(), Failure> {
    let key = key_within(slots, "seen-");
    let mut clients: Vec<RedisClient> = Vec::new();
    for node in scene.cluster.indexes() {
        clients.extend([Door::Plain, Door::Cluster].map(|door| scene.client_of(door, node)));
    }
    for writer in 0..clients.len() {
        let value = format!("written by {writer}");
        expect(&mut clients[writer], redis::cmd("SET").arg(&key).arg(&value), Value::Okay).await?;
        for reader in &mut clients {
            expect(reader, redis::cmd("GET").arg(&key), Value::BulkString(value.clone().into())).await?;
        }
        expect(&mut clients[writer], redis::cmd("EXPIRE").arg(&key).arg(1_000), Value::Int(1)).await?;
        expect(&mut clients[writer], redis::cmd("DEL").arg(&key), Value::Int(1)).await?;
        expect(&mut clients[writer], redis::cmd("INCR").arg(&key), Value::Int(1)).await?;
    }
    Ok(())
}

async fn expect(client: &mut RedisClient, command: &redis::Cmd, reply: Value) -> Result<(), Failure> {
    let said = String::from_utf8_lossy(&command.get_packed_command()).replace("\r\n", " ");
    match client.ask(command).await {
        Ok(value) if value == reply => Ok(()),
        Ok(value) => Err(Failure::broken(format!("{said}should reply {reply:?}, and replied {value:?}"))),
        Err(reason) => Err(Failure::broken(format!("{said}should reply {reply:?}, and failed: {reason}"))),
    }
}

/// How old followers' answers may be in these tests, in milliseconds.
const STALENESS_MILLIS: u64 = 1_000;

/// What a node says to a reader of a key on its port for cluster clients: the first line of its reply, and the value.
async fn read(port: u16, is_read_only: bool) -> Result<String, Failure> {
    let mut reader = Socket::connect(port).await?;
    if is_read_only {
        reader.say(b"READONLY\r\n").await?;
        reader.hear(b"+OK\r\n").await?;
    }
    reader.say(b"GET shown\r\n").await?;
    let line = reader.hear_line().await?;
    if line.starts_with('$') { reader.hear_line().await } else { Ok(line) }
}

#[test]
fn followers_answer_clients_that_allow_it() -> Result<(), Failure> {
    const DEADLINE: Duration = Duration::from_secs(20);
    let settings = Settings { staleness_millis: STALENESS_MILLIS, ..Settings::default() };
    play("followers_answer_clients_that_allow_it", Options { settings, ..Options::three_nodes(1) }, async |scene| {
        scene.cluster.bootstrap().await?;
        let ports: Vec<u16> = scene.cluster.indexes().map(|node| scene.cluster.ports(node).cluster).collect();
        let write = async |node: usize, value: &str| {
            let mut writer = scene.client(Door::Plain, node);
            wait::until(DEADLINE, "a write is done", async || writer.ask(redis::cmd("SET").arg("shown").arg(value)).await.map(drop)).await
        };
        let all_say = async |nodes: &[usize], value: &str| {
            for node in nodes {
                wait::until(DEADLINE, &format!("node {node} says {value:?}"), async || {
                    let said = read(ports[*node], true).await.map_err(|failure| failure.to_string())?;
                    if said == value { Ok(()) } else { Err(said) }
                })
                .await?;
            }
            Ok::<(), Failure>(())
        };
        write(0, "old").await?;
        all_say(&[0, 1, 2], "old").await?;
        let mut leader = None;
        for node in scene.cluster.indexes() {
            let said = read(ports[node], false).await?;
            Failure::unless(said == "old" || said.starts_with("-MOVED "), || format!("node {node} said {said}"))?;
            leader = leader.or((said == "old").then_some(node));
        }

        // A leader that is stuck has a successor. When it wakes it still holds the old value, and must not show it.
        let stuck = leader.ok_or_else(|| Failure::broken("one node leads"))?;
        let others: Vec<usize> = scene.cluster.indexes().filter(|node| *node != stuck).collect();
        scene.cluster.stop(stuck)?;
        write(others[0], "new").await?;
        wait::pause(Duration::from_millis(STALENESS_MILLIS)).await;
        all_say(&others, "new").await?;
        scene.cluster.cont(stuck)?;
        let said = read(ports[stuck], true).await?;
        Failure::unless(said != "old", || format!("a read of the past: {said}"))?;
        all_say(&[stuck], "new").await
    })
}

/// As after a restore, when the operator spreads the leaders while an application fills its caches.
#[test]
fn many_reads_on_one_cluster_client_follow_moving_leaders() -> Result<(), Failure> {
    play("many_reads_on_one_cluster_client_follow_moving_leaders", Options::three_nodes(16), async |scene| {
        scene.cluster.bootstrap().await?;
        let client = SharedClient::connect(&scene.endpoints()).await.map_err(Failure::of("connect"))?;
        let (is_moving, redirected) = (Cell::new(true), Cell::new(0));
        let read = async |key: u64| match client.call(redis::cmd("GET").arg(key)).await {
            Outcome::Replied(_) => Ok(()),
            Outcome::Failed(why) => {
                redirected.set(redirected.get() + u64::from(why.contains("Moved")));
                Ok(())
            }
            Outcome::Unknown(why) => Err(Failure::broken(format!("GET {key} was not answered: {why}"))),
        };
        let reads = stream::iter((0..).take_while(|_| is_moving.get())).map(&read).buffer_unordered(256).try_collect::<()>();
        let moves = async {
            for shard in scene.cluster.shards().repeat(3) {
                scene.cluster.transfer_leader(shard).await?;
            }
            is_moving.set(false);
            Ok(())
        };
        tokio::try_join!(reads, moves)?;
        Failure::unless(redirected.get() > 0, || "no read was redirected".to_owned())
    })
}

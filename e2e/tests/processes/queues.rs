//! Clients that wait for their keys, on three nodes.

use crate::scripts::ask;
use redis::cmd;
use std::time::Duration;
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, socket::Socket, wait},
    say::say,
    scene::{Scene, play},
    workload::{client::Door, jobs::JobQueue},
};

#[test]
fn every_job_goes_to_one_worker() -> Result<(), Failure> {
    play("every_job_goes_to_one_worker", Options::three_nodes(4), async |scene| {
        scene.cluster.bootstrap().await?;
        let queue = JobQueue::start(scene.endpoints().into(), 8);
        for node in scene.cluster.indexes() {
            queue.until_handed_out(queue.handed_out() + 500).await?;
            scene.cluster.restart(node).await?;
            scene.cluster.until_whole().await?;
        }
        say(format!("queue: {}", queue.judge().await?));
        Ok(())
    })
}

/// Waits until so many clients of a node are blocked, and the leader has heard what that node told it so far.
async fn until_blocked(scene: &Scene, node: usize, count: usize) -> Result<(), Failure> {
    let mut client = scene.client_of(Door::Plain, node);
    wait::until(Duration::from_secs(20), &format!("node {node} has {count} blocked clients"), async || {
        let info = format!("{:?}", client.ask(cmd("INFO").arg("clients")).await?);
        if info.contains(&format!("blocked_clients:{count}")) { Ok(()) } else { Err(info) }
    })
    .await?;
    for _ in 0..3 {
        client.ask(cmd("INCR").arg("barrier")).await.map_err(Failure::Broken)?;
    }
    Ok(())
}

#[test]
fn a_client_that_goes_away_takes_nothing_with_it() -> Result<(), Failure> {
    play("a_client_that_goes_away_takes_nothing_with_it", Options::three_nodes(1), async |scene| {
        scene.cluster.bootstrap().await?;
        for node in scene.cluster.indexes() {
            let port = scene.cluster.ports(node).plain;
            let (mut worker, mut producer) = (Socket::connect(port).await?, Socket::connect(port).await?);
            worker.say(b"BLPOP jobs 0\r\n").await?;
            until_blocked(scene, node, 1).await?;
            drop(worker);
            until_blocked(scene, node, 0).await?;
            ask(&mut producer, &["RPUSH", "jobs", "a"], ":1 ").await?;
            ask(&mut producer, &["LPOP", "jobs"], "$1 a ").await?;
        }
        Ok(())
    })
}

/// A blocking command, a write that would serve it, and a command that counts 1 if it has not.
const BLOCKING: [[&str; 3]; 3] = [
    ["BRPOP jobs 0", "LPUSH jobs a", "DEL jobs"],
    ["BLMOVE jobs {jobs}done LEFT LEFT 0", "LPUSH jobs a", "DEL jobs"],
    ["BZPOPMIN jobs 0", "ZADD jobs 1 a", "DEL jobs"],
];

#[test]
fn a_client_that_is_killed_or_unblocked_takes_nothing() -> Result<(), Failure> {
    play("a_client_that_is_killed_or_unblocked_takes_nothing", Options::three_nodes(1), async |scene| {
        scene.cluster.bootstrap().await?;
        for node in scene.cluster.indexes() {
            let port = scene.cluster.ports(node).plain;
            let mut admin = Socket::connect(port).await?;
            for ([blocking, write, count], end) in BLOCKING.into_iter().flat_map(|case| [(case, "KILL ID"), (case, "UNBLOCK")]) {
                let mut worker = Socket::connect(port).await?;
                worker.say(format!("CLIENT ID\r\n{blocking}\r\nINCR behind\r\n").as_bytes()).await?;
                let id = worker.hear_line().await?.replace(':', "");
                until_blocked(scene, node, 1).await?;
                admin.say(format!("CLIENT {end} {id}\r\n{write}\r\n{count}\r\n").as_bytes()).await?;
                admin.hear(b":1\r\n:1\r\n:1\r\n").await?;
                if end == "UNBLOCK" {
                    worker.hear(b"*-1\r\n:1\r\n").await?;
                    ask(&mut admin, &["DEL", "behind"], ":1 ").await?;
                } else {
                    Failure::unless(worker.hear_out().await?.is_empty(), || {
                        format!("{blocking} was answered after its client was killed")
                    })?;
                    ask(&mut admin, &["DEL", "behind"], ":0 ").await?;
                }
            }
        }
        Ok(())
    })
}

#[test]
fn a_killed_client_that_does_not_read_executes_nothing_more() -> Result<(), Failure> {
    play("a_killed_client_that_does_not_read_executes_nothing_more", Options::one_node(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let port = scene.cluster.ports(0).plain;
        let (mut worker, mut admin) = (Socket::connect(port).await?, Socket::connect(port).await?);
        ask(&mut admin, &["SETRANGE", "large", "999999", "x"], ":1000000 ").await?;
        ask(&mut admin, &["RPUSH", "jobs", "a"], ":1 ").await?;
        // CLIENT ID ends a batch, and no socket's buffers hold all these replies.
        worker.say(format!("{}LPOP jobs\r\n", "CLIENT ID\r\nGET large\r\n".repeat(100)).as_bytes()).await?;
        let id = worker.hear_line().await?.replace(':', "");
        admin.say(format!("CLIENT KILL ID {id}\r\n").as_bytes()).await?;
        admin.hear_line().await?;
        worker.hear_out().await?;
        ask(&mut admin, &["LLEN", "jobs"], ":1 ").await
    })
}

#[test]
fn a_move_to_what_is_no_list_fails_and_leaves_the_element_to_the_next() -> Result<(), Failure> {
    play("a_move_to_what_is_no_list_fails_and_leaves_the_element_to_the_next", Options::one_node(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let port = scene.cluster.ports(0).plain;
        let (mut first, mut second, mut producer) =
            (Socket::connect(port).await?, Socket::connect(port).await?, Socket::connect(port).await?);
        ask(&mut producer, &["SET", "{q}text", "x"], "+OK ").await?;
        first.say(b"BRPOPLPUSH {q}jobs {q}text 0\r\n").await?;
        until_blocked(scene, 0, 1).await?;
        second.say(b"BRPOPLPUSH {q}jobs {q}done 0\r\n").await?;
        until_blocked(scene, 0, 2).await?;
        ask(&mut producer, &["RPUSH", "{q}jobs", "a"], ":1 ").await?;
        first.hear(b"-WRONGTYPE").await?;
        second.hear(b"$1\r\na\r\n").await
    })
}

//! Writes count once while nodes die. `STRATA_SCALE=10` makes these scenarios ten times as long: a million writes, and 30 deaths.

use futures_util::future::try_join_all;
use std::{cell::Cell, time::Duration};
use strata_archive::restore::Target;
use strata_e2e::{
    failure::Failure,
    harness::{
        process::{Options, ProcessCluster},
        resp::{Connection, Reply},
        wait,
    },
    say::say,
    scene::{play, play_archived},
};

const CLIENTS: usize = 64;

pub fn scale() -> usize {
    std::env::var("STRATA_SCALE").ok().and_then(|scale| scale.parse().ok()).unwrap_or(1)
}

/// Waits until clients have counted up to a number.
pub async fn until_counted(count: &Cell<usize>, wanted: usize) -> Result<(), Failure> {
    let is_reached = async || if count.get() >= wanted { Ok(()) } else { Err(format!("{} of {wanted}", count.get())) };
    wait::until(Duration::from_secs(90), "the clients go on", is_reached).await
}

/// Kills a node while it leads, and starts it again once others do. One that freezes first closes no connection, like a machine without power.
pub async fn kill_leader(cluster: &mut ProcessCluster, node: usize, freezes: bool) -> Result<(), Failure> {
    cluster.until_whole().await?;
    cluster.spread_leaders().await?;
    Failure::unless(!cluster.view().await.led_by(node).is_empty(), || format!("node {node} leads nothing"))?;
    if freezes {
        cluster.stop(node)?
    } else {
        cluster.kill(node)
    }
    cluster.until_led(&Vec::from_iter(cluster.indexes().filter(|other| *other != node))).await?;
    if freezes {
        // Longer than any command waits.
        wait::pause(Duration::from_secs(6)).await;
    }
    cluster.kill(node);
    cluster.restart(node).await.map(drop)
}

/// A client that repeats a command, on one node after the other, until it has the command's own reply.
pub struct Persistent {
    ports: Vec<u16>,
    connection: Option<Connection>,
}

impl Persistent {
    pub fn new(cluster: &ProcessCluster, number: usize) -> Persistent {
        let ports = cluster.indexes().map(|node| cluster.ports((node + number) % cluster.indexes().len()).plain).collect();
        Persistent { ports, connection: None }
    }

    pub async fn call(&mut self, line: &str) -> Result<Reply, Failure> {
        wait::until(Duration::from_secs(60), line, async || match self.attempt(line).await.map_err(|failure| failure.to_string())? {
            Reply::Error(error) if error.starts_with("UNKNOWN") || error.contains("not executed") => Err(error),
            reply => Ok(reply),
        })
        .await
    }

    async fn attempt(&mut self, line: &str) -> Result<Reply, Failure> {
        let mut connection = match self.connection.take() {
            Some(connection) => connection,
            None => {
                self.ports.rotate_left(1);
                Connection::open(self.ports[0]).await?
            }
        };
        connection.call(line).await.inspect(|_| self.connection = Some(connection))
    }

    /// Sends a command, and breaks the connection before the reply.
    async fn hang_up_on(&mut self, line: &str) {
        if let Some(mut connection) = self.connection.take() {
            drop(connection.send(&[line]).await);
        }
    }
}

async fn expect_sum(cluster: &ProcessCluster, wanted: usize) -> Result<(), Failure> {
    let (mut client, mut sum) = (Persistent::new(cluster, 0), 0);
    for number in 0..CLIENTS {
        sum += client.call(&format!("GET count:{number}")).await?.to_string().parse::<usize>().map_err(Failure::of("read a counter"))?;
    }
    say(format!("{wanted} increments were acknowledged, and the counters add up to {sum}"));
    Failure::unless(sum == wanted, || "the sum is wrong".to_owned())
}

#[test]
fn plain_clients_see_no_error_while_leaders_die() -> Result<(), Failure> {
    play("plain_clients_see_no_error_while_leaders_die", Options::three_nodes(6), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap().await?;
        cluster.raise_level().await?;
        let (port, total, is_over) = (cluster.ports(0).plain, Cell::new(0), Cell::new(false));
        let count = async |number: usize| {
            let (mut client, mut own) = (Connection::open(port).await?, 0);
            while !is_over.get() {
                for reply in client.run(&vec![format!("INCR count:{number}"); [1, 1, 4, 32][number % 4]]).await? {
                    own += 1;
                    reply.check("INCR", &own.to_string())?;
                    total.update(|total| total + 1);
                }
            }
            Ok(())
        };
        let trouble = async {
            for death in 1..=3 * scale() {
                kill_leader(cluster, 1 + death % 2, death % 3 == 0).await?;
                until_counted(&total, death * 33_334).await?;
            }
            is_over.set(true);
            Ok::<_, Failure>(())
        };
        tokio::try_join!(try_join_all((0..CLIENTS).map(count)), trouble)?;
        expect_sum(cluster, total.get()).await
    })
}

#[test]
fn no_large_job_is_lost_while_leaders_die() -> Result<(), Failure> {
    play("no_large_job_is_lost_while_leaders_die", Options::three_nodes(6), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap().await?;
        cluster.raise_level().await?;
        let (port, total, is_over) = (cluster.ports(0).plain, Cell::new(0), Cell::new(false));
        let work = async |number: usize| {
            let (mut client, queue) = (Connection::open(port).await?, format!("queue:{number}"));
            let pop = [format!("BRPOP {queue} 0"), format!("RPOP {queue}"), format!("EVAL return(redis.call('rpop',KEYS[1])) 1 {queue}")];
            while !is_over.get() {
                let job = format!("{}{}", total.get(), "j".repeat(100_000));
                client.expect(&format!("LPUSH {queue} {job}"), "1").await?;
                let reply = client.call(&pop[number % pop.len()]).await?;
                let popped = reply.items().last().unwrap_or(&reply).to_string();
                Failure::unless(popped == job, || format!("{} gave {popped:.200}", pop[number % pop.len()]))?;
                total.update(|total| total + 1);
            }
            Ok(())
        };
        let trouble = async {
            for death in 1..=2 * scale() {
                until_counted(&total, total.get() + 100).await?;
                kill_leader(cluster, 1 + death % 2, false).await?;
            }
            is_over.set(true);
            Ok::<_, Failure>(())
        };
        tokio::try_join!(try_join_all((0..24).map(work)), trouble)?;
        say(format!("each of {} jobs of 100 kB came back once", total.get()));
        Ok(())
    })
}

#[test]
fn once_counts_once_while_nodes_die_shards_split_and_connections_break() -> Result<(), Failure> {
    play("once_counts_once_while_nodes_die_shards_split_and_connections_break", Options::three_nodes(3), async |scene| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap().await?;
        cluster.raise_level().await?;
        let (total, is_over) = (Cell::new(0), Cell::new(false));
        let clients = Vec::from_iter((0..CLIENTS).map(|number| (number, Persistent::new(cluster, number))));
        let count = async |(number, mut client): (usize, Persistent)| {
            for sequence in (1..).take_while(|_| !is_over.get()) {
                let line = format!("ONCE client-{number} {sequence} INCR count:{number}");
                if sequence % 200 == 0 {
                    client.hang_up_on(&line).await;
                }
                client.call(&line).await?.check(&line, &sequence.to_string())?;
                total.update(|total| total + 1);
            }
            Ok(())
        };
        let trouble = async {
            for death in 0..3 * scale() {
                if death % 5 == 0 {
                    cluster.finish_splits().await?;
                    cluster.begin_split(cluster.shards()[death / 5]).await?;
                }
                kill_leader(cluster, death % 3, false).await?;
                until_counted(&total, (death + 1) * 33_334).await?;
            }
            is_over.set(true);
            Ok::<_, Failure>(())
        };
        tokio::try_join!(try_join_all(clients.into_iter().map(count)), trouble)?;
        expect_sum(cluster, total.get()).await
    })
}

#[test]
fn kept_replies_and_locks_outlive_a_split_and_a_restore() -> Result<(), Failure> {
    play_archived("kept_replies_and_locks_outlive_a_split_and_a_restore", Options::three_nodes(1), async |scene, _| {
        let cluster = &mut scene.cluster;
        cluster.bootstrap_archived().await?;
        let mut client = Connection::open(cluster.ports(0).plain).await?;
        client.expect("ONCE worker 1 INCR a", "-feature level 5").await?;
        cluster.raise_level().await?;
        // These keys lie in different halves.
        let lines = ["ONCE worker 1 INCR a", "ONCE worker 1 INCR b", "LOCK a worker 600000", "LOCK b worker 600000"];
        let first = client.run(&lines).await?;
        cluster.begin_split(cluster.shards()[0]).await?;
        cluster.finish_splits().await?;
        cluster.until_archived().await?;
        cluster.lose_everything().await?;
        cluster.restore(Target::Latest).await?;
        let mut client = Connection::open(cluster.ports(0).plain).await?;
        client.expect_each(&[("INCR a", "-LOCKED"), ("INCR b", "-LOCKED"), ("DBSIZE", "2")]).await?;
        assert_eq!(client.run(&lines).await?, first);
        Ok(())
    })
}

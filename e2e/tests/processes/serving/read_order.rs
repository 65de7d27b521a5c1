//! Pipelined reads of one shard never go back in time, although a short one finishes before a long one.

use std::cell::Cell;
use strata_e2e::{
    failure::Failure,
    harness::{
        node_process::Settings,
        process::{Options, ProcessCluster},
        resp::Connection,
    },
    scene::play,
};

/// Enough to send a walk over them to the reader threads.
const MEMBERS: usize = 3_000;
const PIPELINES: usize = 20;
const LONG_READ: &str = "ZINTERCARD 1 {a}set";
const GROW: &str = "EVAL \"return redis.call('ZADD', KEYS[1], 0, redis.call('INCR', KEYS[2]))\" 2 {a}set {a}size";

/// Each reply is the size of a set that only grows. The script reads a key that it does not declare.
async fn read_sizes(port: u16) -> Result<(), Failure> {
    let script = "EVAL_RO \"return redis.call('GET', '{a}size')\" 1 {a}still";
    let lines = [LONG_READ, "ZCARD {a}set", LONG_READ, "GET {a}size", LONG_READ, script];
    let mut reader = Connection::open(port).await?;
    for _ in 0..PIPELINES {
        let replies = reader.run(&lines).await?;
        let sizes: Result<Vec<usize>, _> = replies.iter().map(|size| size.to_string().parse()).collect();
        let sizes = sizes.map_err(Failure::of("read a size"))?;
        Failure::unless(sizes.is_sorted(), || format!("one pipeline on port {port} sees the sizes {sizes:?}"))?;
    }
    Ok(())
}

async fn read_beside_a_writer(cluster: &ProcessCluster) -> Result<(), Failure> {
    cluster.bootstrap().await?;
    let leader = cluster.until_whole().await?.busiest();
    let mut writer = Connection::open(cluster.ports(leader).plain).await?;
    writer.fill("ZADD {a}set", (1..=MEMBERS).map(|member| format!("0 {member}"))).await?;
    writer.expect(&format!("MSET {{a}}size {MEMBERS} {{a}}still 1"), "OK").await?;
    let is_done = Cell::new(false);
    let write = async {
        while !is_done.get() {
            writer.call(GROW).await?;
        }
        Ok::<(), Failure>(())
    };
    let read = async {
        for node in [leader, (leader + 1) % 3] {
            read_sizes(cluster.ports(node).plain).await?;
        }
        is_done.set(true);
        Ok::<(), Failure>(())
    };
    futures_util::future::try_join(write, read).await.map(drop)
}

#[test]
fn pipelined_reads_keep_their_order() -> Result<(), Failure> {
    play("pipelined_reads_keep_their_order", Options::three_nodes(1), async |scene| read_beside_a_writer(&scene.cluster).await)
}

#[test]
fn pipelined_reads_keep_their_order_without_leases() -> Result<(), Failure> {
    let options = Options { settings: Settings { leases: false, ..Settings::default() }, ..Options::three_nodes(1) };
    play("pipelined_reads_keep_their_order_without_leases", options, async |scene| read_beside_a_writer(&scene.cluster).await)
}

//! Long pipelines, members and strings, large removals and results, and what lies beyond the limits.

use super::{DEADLINE, MIB, Servers, on_both, payload, until_reply};
use strata_e2e::{
    failure::Failure,
    harness::{
        resp::{Connection, Reply},
        wait,
    },
};

/// Parts of the errors for a write that has missed its deadline, as it may on a loaded machine.
const LATE: [&str; 5] =
    ["shard is busy", "shard has no leader", "no quorum confirmed it", "no leader confirmed it in time", "did not answer in time"];

#[test]
fn long_pipelines_members_and_strings_are_served() -> Result<(), Failure> {
    on_both("long_pipelines_members_and_strings_are_served", async |servers: &Servers| {
        a_pipeline_is_written_before_it_is_read(servers).await?;
        long_members(servers).await?;
        long_strings(servers).await?;
        sparse_strings(servers).await?;
        beyond_the_limits(servers).await
    })
}

#[test]
fn large_removals_and_results_are_served() -> Result<(), Failure> {
    on_both("large_removals_and_results_are_served", async |servers: &Servers| {
        large_sorted_sets(servers).await?;
        large_results(servers).await?;
        a_consumer_with_many_pending_entries(servers).await
    })
}

#[test]
fn a_transaction_of_many_small_values_is_served() -> Result<(), Failure> {
    const KEYS: usize = 13_000;
    on_both("a_transaction_of_many_small_values_is_served", async |servers: &Servers| {
        let (mut client, value) = (servers.client().await?, |nth: usize| format!("{nth:0>1000}"));
        let sets = (0..KEYS).map(|nth| format!("SET {{small}}{nth} {}", value(nth)));
        let lines: Vec<String> = std::iter::once("MULTI".to_owned()).chain(sets).collect();
        let write = async || match queue_and_execute(&mut client, &lines).await {
            Ok(Reply::Error(error)) if LATE.iter().any(|words| error.contains(words)) => Err(error),
            outcome => Ok(outcome),
        };
        let reply = wait::until(DEADLINE, "the transaction ends in time", write).await??;
        reply.check("EXEC", &format!("[{}]", "OK ".repeat(KEYS).trim_end()))?;
        for nth in (0..KEYS).step_by(100) {
            until_reply(&mut client, &format!("GET {{small}}{nth}"), &value(nth)).await?;
        }
        until_reply(&mut client, "DBSIZE", &KEYS.to_string()).await
    })
}

async fn queue_and_execute(client: &mut Connection, lines: &[String]) -> Result<Reply, Failure> {
    client.run(lines).await?;
    client.call("EXEC").await
}

/// redis-py sends a pipeline like this. It is far larger than the buffers of a socket, in both directions.
async fn a_pipeline_is_written_before_it_is_read(servers: &Servers) -> Result<(), Failure> {
    let (mut client, value) = (servers.client().await?, payload(50_000));
    let lines: Vec<String> = (0..300).flat_map(|nth| [format!("SET piped:{nth} {nth}{value}"), format!("GET piped:{nth}")]).collect();
    client.send(&lines).await?;
    for nth in 0..300 {
        client.read().await?.check("a pipelined SET", "OK")?;
        client.read().await?.check("a pipelined GET", &format!("{nth}{value}"))?;
    }
    Ok(())
}

async fn long_members(servers: &Servers) -> Result<(), Failure> {
    let mut client = servers.client().await?;
    for bytes in [70_000, MIB] {
        let job = payload(bytes);
        client.expect(&format!("ZADD jobs 1 {job} 2 short"), "2").await?;
        client.expect(&format!("ZINCRBY jobs 2 {job}"), "3").await?;
        client.expect(&format!("ZRANK jobs {job}"), "1").await?;
        client.expect("ZPOPMIN jobs 2", &format!("[short 2 {job} 3]")).await?;
        client.expect(&format!("SADD members {job}"), "1").await?;
        client.expect(&format!("SISMEMBER members {job}"), "1").await?;
        client.expect("SPOP members", &job).await?;
        client.expect(&format!("HSET fields {job} value"), "1").await?;
        client.expect("HGETALL fields", &format!("[{job} value]")).await?;
        client.expect(&format!("HDEL fields {job}"), "1").await?;
    }
    Ok(())
}

async fn long_strings(servers: &Servers) -> Result<(), Failure> {
    let mut client = servers.client().await?;
    for bytes in [9_000_000, 64 * MIB] {
        let value = payload(bytes);
        until_reply(&mut client, &format!("SET long {value}"), "OK").await?;
        until_reply(&mut client, "GET long", &value).await?;
        client.expect("APPEND long end", &(bytes + 3).to_string()).await?;
        client.expect_each(&[("GETRANGE long -3 -1", "end"), ("DEL long", "1")]).await?;
    }
    let value = payload(1_000_000);
    client.expect("MULTI", "OK").await?;
    for nth in 0..15 {
        client.expect(&format!("SET {{many}}{nth} {nth}{value}"), "QUEUED").await?;
    }
    client.expect("EXEC", &format!("[{}]", ["OK"; 15].join(" "))).await?;
    for nth in 0..15 {
        client.expect(&format!("GET {{many}}{nth}"), &format!("{nth}{value}")).await?;
    }
    Ok(())
}

async fn sparse_strings(servers: &Servers) -> Result<(), Failure> {
    let conversation = [
        ("SETBIT bits 100000000 1", "0"),
        ("STRLEN bits", "12500001"),
        ("BITPOS bits 1", "100000000"),
        ("SETBIT bits 4294967295 1", "0"),
        ("STRLEN bits", "536870912"),
        ("GETBIT bits 4294967295", "1"),
        ("BITCOUNT bits", "2"),
        ("SETBIT bits 4294967296 1", "-out of range"),
        ("SETRANGE sparse 536870908 ab", "536870910"),
        ("APPEND sparse cd", "536870912"),
        ("APPEND sparse e", "-exceeds"),
        ("SETRANGE sparse 536870912 e", "-exceeds"),
        ("GETRANGE sparse -4 -1", "abcd"),
    ];
    servers.client().await?.expect_each(&conversation).await
}

/// Each request is refused and changes nothing, and the same connection goes on.
async fn beyond_the_limits(servers: &Servers) -> Result<(), Failure> {
    let (mut client, member) = (servers.client().await?, payload(MIB + 1));
    for line in [format!("ZADD {{no}}a 1 {member}"), format!("SADD {{no}}a short {member}"), format!("HSET {{no}}a {member} value")] {
        client.expect(&line, "-exceeds").await?;
    }
    let value = payload(64 * MIB + 1);
    client.expect(&format!("SET {{no}}a {value}"), "-exceeds").await?;
    let part = &value[..45 * MIB];
    client.expect(&format!("MSET {{no}}a {part} {{no}}b {part} {{no}}c {part}"), "-exceeds").await?;
    client.expect("EXISTS {no}a {no}b {no}c", "0").await
}

async fn large_sorted_sets(servers: &Servers) -> Result<(), Failure> {
    let mut client = servers.client().await?;
    client.fill("ZADD {z}all", (0..200_000).map(|nth| format!("{nth} m{nth}"))).await?;
    let conversation = [
        ("ZREMRANGEBYSCORE {z}all 10 150009", "150000"),
        ("ZCARD {z}all", "50000"),
        ("ZRANGE {z}all 9 10", "[m9 m150010]"),
        ("ZRANK {z}all m150010", "10"),
        ("ZCOUNT {z}all 0 160009", "10010"),
        ("ZMSCORE {z}all m9 m10 m150009 m150010", "[9 nil nil 150010]"),
        // A removed member is new when it comes back, with its old score or with another.
        ("ZREM {z}all m500", "0"),
        ("ZADD {z}all 500 m500 0.5 m600", "2"),
        ("ZRANGE {z}all 0 1000 BYSCORE", "[m0 m600 m1 m2 m3 m4 m5 m6 m7 m8 m9 m500]"),
        ("ZCARD {z}all", "50002"),
    ];
    client.expect_each(&conversation).await
}

/// Few long members, since a busy machine cannot write 200,000 within a command's deadline. The result takes 16 MB, and is staged.
async fn large_results(servers: &Servers) -> Result<(), Failure> {
    let (mut client, long) = (servers.client().await?, payload(1_000));
    client.fill("ZADD {r}low", (0..4_000).map(|nth| format!("{nth} {nth}{long}"))).await?;
    client.fill("ZADD {r}high", (4_000..8_000).map(|nth| format!("{nth} {nth}{long}"))).await?;
    until_reply(&mut client, "ZUNIONSTORE {r}all 2 {r}low {r}high", "8000").await?;
    until_reply(&mut client, "COPY {r}all {r}copy REPLACE", "1").await?;
    client.expect_each(&[("MOVE {r}copy 1", "1"), ("EXISTS {r}copy", "0"), ("SELECT 1", "OK"), ("ZCARD {r}copy", "8000")]).await?;
    client.expect(&format!("ZRANK {{r}}copy 4321{long}"), "4321").await
}

async fn a_consumer_with_many_pending_entries(servers: &Servers) -> Result<(), Failure> {
    let mut client = servers.client().await?;
    let lines: Vec<String> = (1..=150_001).map(|nth| format!("XADD events {nth}-1 field value")).collect();
    client.run(&lines).await?;
    client.expect("XGROUP CREATE events group 0", "OK").await?;
    for _ in 0..30 {
        client.run(&["XREADGROUP GROUP group gone COUNT 5000 STREAMS events >"]).await?;
    }
    let conversation = [
        ("XREADGROUP GROUP group stays STREAMS events >", "[[events [[150001-1 [field value]]]]]"),
        ("XGROUP DELCONSUMER events group gone", "150000"),
        ("XPENDING events group", "[1 150001-1 150001-1 [[stays 1]]]"),
        ("XACK events group 7-1", "0"),
        ("XREADGROUP GROUP group gone STREAMS events 0", "[[events []]]"),
        ("XLEN events", "150001"),
    ];
    client.expect_each(&conversation).await
}

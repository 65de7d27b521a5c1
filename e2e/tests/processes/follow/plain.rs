//! Copies by plain commands, and moves from and to the servers that `make peers` names.

use super::{
    Move, play_move, relay,
    servers::{ALL_TYPES, Client, Redis, hold_the_same},
};
use std::path::PathBuf;
use strata_e2e::{failure::Failure, harness::process::Options, say::say};
use tokio::{
    net::{TcpListener, TcpStream},
    task::JoinSet,
};

/// Strings that look like numbers, in every place where one can be.
const NUMERALS: &str =
    "SET zip 01234; SET plus +5; SET zero -0; HSET h 007 a b 00; SADD s 01 1; RPUSH l 010 10; ZADD z 0.5 02 -7 2 -inf 002";

/// Collections of many pages, with scores that every server prints alike. Pending entries of the stream were trimmed, and deleted in its first and in a later page.
async fn write_large(source: &mut Client) -> Result<(), Failure> {
    source.repeat(3_000, "RPUSH big:l 0#; SADD big:s 0#; ZADD big:z #.0625 0#; HSET big:h 0# 00#; XADD big:x 1-1# f 0#").await?;
    source.run("XGROUP CREATE big:x g 0; XREADGROUP GROUP g c COUNT 2500 STREAMS big:x >; XGROUP CREATECONSUMER big:x g idle").await?;
    source.run("XTRIM big:x MINID 1-12; XDEL big:x 1-15 1-12000; EXPIRE big:l 90000; XADD none 5-5 f v; XDEL none 5-5").await.map(drop)
}

#[test]
fn a_server_without_dump_is_copied_page_by_page() -> Result<(), Failure> {
    play_move("a_server_without_dump_is_copied_page_by_page", Options::one_node(2), async |_, _, moving, ports| {
        let mut source = Redis::start(&moving.folder, ports.take(), "--rename-command DUMP hidden").await?;
        let moving = Move { from: source.port, ..moving };
        source.client.repeat(100, ALL_TYPES).await?;
        write_large(&mut source.client).await?;
        source
            .client
            .run(&format!("{NUMERALS}; RPUSH big:l unanswered; SADD huge {}; SELECT 1; SET other 01; SELECT 0", "m".repeat(1_100_000)))
            .await?;

        // The first connection breaks behind the last piece of the list.
        let (relayed, node, mut proxy) = (Move { to: ports.take(), ..moving.clone() }, moving.to, JoinSet::new());
        let listener = TcpListener::bind(("127.0.0.1", relayed.to)).await.map_err(Failure::of("listen"))?;
        proxy.spawn(async move {
            let mut first = JoinSet::new();
            first.spawn(relay(listener.accept().await?.0, node));
            let (mut client, mut server) = (listener.accept().await?.0, TcpStream::connect(("127.0.0.1", node)).await?);
            [&client, &server].into_iter().try_for_each(|stream| stream.set_nodelay(true))?;
            tokio::io::copy_bidirectional(&mut client, &mut server).await
        });
        let said = ["by plain commands", "a write failed (UNKNOWN", "over 1 MiB (1): \"huge\"", "814 keys copied, 1 left out"];
        relayed.run("copy", 1, &said).await?;
        moving.run("compare --skip-unsupported --settle-seconds 0", 0, &[" 0 differences, 1 not compared"]).await?;
        source.client.run("DEL huge").await?;
        hold_the_same(&[moving.from], moving.to).await?;

        // No size changes, and each change lies deep in its key.
        let changes = "SET zip 1234; LSET big:l 2000 x; SREM big:s 02000; SADD big:s 2000; ZINCRBY big:z 1e-9 02000; HSET big:h 02000 2000; \
                       XCLAIM big:x g idle 0 1-12001";
        Client::connect(moving.to).await?.run(changes).await?;
        let differing = "value (6): \"big:h\", \"big:l\", \"big:s\", \"big:x\", \"big:z\", \"zip\"";
        moving.run("compare --settle-seconds 0", 1, &[differing, " 6 differences"]).await.map(drop)
    })
}

/// The program that a variable names.
fn peer(variable: &str) -> Option<PathBuf> {
    let program = std::env::var_os(variable).map(PathBuf::from);
    if program.is_none() {
        say(format!("skipped: the copy from {variable}: that variable is not set; `make peers` runs this test"));
    }
    program
}

#[test]
fn peers_kvrocks_is_copied_byte_for_byte() -> Result<(), Failure> {
    let Some(program) = peer("STRATA_KVROCKS") else { return Ok(()) };
    play_move("peers_kvrocks_is_copied_byte_for_byte", Options::one_node(2), async |_, mut redis, moving, ports| {
        let mut kvrocks = Redis::start_kvrocks(&program, &moving.folder, ports.take()).await?;
        // What Redis holds after the same commands is what the target must hold.
        for source in [&mut kvrocks.client, &mut redis.client] {
            write_large(source).await?;
            source.run(&format!("{NUMERALS}; SETBIT bits 77 1; PEXPIREAT big:l 4000000000123")).await?;
        }
        kvrocks.client.run("PFADD counted a").await?;
        let moving = Move { from: kvrocks.port, ..moving };
        moving.run("report", 0, &["cannot be copied: type hyperloglog (1)", " 1 cannot be copied"]).await?;
        moving.run("copy", 1, &["by plain commands", "type hyperloglog (1): \"counted\"", "14 keys copied, 1 left out"]).await?;
        hold_the_same(&[redis.port], moving.to).await?;
        moving.run("compare --skip-unsupported --settle-seconds 0", 0, &[" 0 differences"]).await?;

        // What a copy by DUMP makes of these keys.
        Client::connect(moving.to).await?.run("SET zip 1234; HDEL h 007; HSET h 7 a; SREM s 01").await?;
        moving.run("compare --skip-unsupported --settle-seconds 0", 1, &["value (3): \"h\", \"s\", \"zip\""]).await.map(drop)
    })
}

/// Every type comes by RDB file and by DUMP, and goes back by both kinds of reads.
fn there_and_back(name: &'static str, variable: &str) -> Result<(), Failure> {
    const TIMES: &str = "HPEXPIRETIME h FIELDS 2 007 b; HPEXPIRETIME big:h FIELDS 2 01 02000";
    let Some(program) = peer(variable) else { return Ok(()) };
    play_move(name, Options::one_node(2), async |_, _, moving, ports| {
        let mut source = Redis::start_other(&program, &moving.folder, ports.take(), "").await?;
        source.client.repeat(50, ALL_TYPES).await?;
        write_large(&mut source.client).await?;
        source
            .client
            .run(&format!("{NUMERALS}; HPEXPIREAT h 4000000000123 FIELDS 1 007; HPEXPIREAT big:h 4000000000456 FIELDS 1 02000"))
            .await?;
        let (moving, times) = (Move { from: source.port, ..moving }, source.client.send(TIMES).await?);
        let check = async |between: &Move| {
            hold_the_same(&[moving.from], between.to).await?;
            let found = Client::connect(between.to).await?.send(TIMES).await?;
            Failure::unless(found == times, || format!("fields expire at {found:?}, and not at {times:?}"))?;
            between.run("compare --settle-seconds 0", 0, &[" 0 differences, 0 not compared"]).await
        };
        moving.run("copy", 0, &["by DUMP", " 0 left out"]).await?;
        check(&moving).await?;
        Client::connect(moving.to).await?.run("FLUSHALL").await?;
        drop(moving.until_ready("sync").await?);
        let sync = moving.until_ready("sync").await?;
        moving.cut_over().await?;
        sync.ends(0, &["resumed, ", " 0 keys left out"]).await?;
        check(&moving).await?;
        for words in ["copy", "copy --plain-reads"] {
            let mut other = Redis::start_other(&program, &moving.folder, ports.take(), "").await?;
            let back = Move { from: moving.to, to: other.port, ..moving.clone() };
            back.run(words, 0, &[" 0 left out"]).await?;
            check(&back).await?;
            other.client.run("HPERSIST big:h FIELDS 1 02000").await?;
            back.run("compare --settle-seconds 0", 1, &["value (1): \"big:h\""]).await?;
        }
        Ok(())
    })
}

#[test]
fn peers_redis_8_is_moved_there_and_back() -> Result<(), Failure> {
    there_and_back("peers_redis_8_is_moved_there_and_back", "STRATA_REDIS_8")
}

#[test]
fn peers_valkey_is_moved_there_and_back() -> Result<(), Failure> {
    there_and_back("peers_valkey_is_moved_there_and_back", "STRATA_VALKEY")
}

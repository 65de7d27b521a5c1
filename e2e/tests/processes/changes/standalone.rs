//! The commands of the stream, on `strata-node standalone --changes`.

use super::{DEADLINE, entries, expect_lost, position, read_all};
use futures_util::future::try_join_all;
use std::collections::BTreeSet;
use strata_e2e::{
    failure::Failure,
    harness::{resp::Connection, standalone::StandaloneNode, wait},
    place::repository,
};
use tempfile::TempDir;

async fn start(folder: &TempDir, flags: &str) -> Result<(Connection, StandaloneNode), Failure> {
    let node = StandaloneNode::start(folder.path(), flags).await?;
    Ok((Connection::open(node.port).await?, node))
}

fn folder() -> Result<TempDir, Failure> {
    tempfile::tempdir().map_err(Failure::of("make a folder"))
}

#[tokio::test]
async fn the_examples_of_the_guide_give_their_events() -> Result<(), Failure> {
    let guide = std::fs::read_to_string(repository().join("docs/src/guides/change-stream.md")).map_err(Failure::of("read the guide"))?;
    let examples = guide.split("```text\n").find(|block| block.starts_with("SET")).and_then(|block| block.split("```").next());
    let (examples, folder, mut found) = (examples.expect("the guide has examples"), folder()?, String::new());
    let (mut client, _node) = start(&folder, "--changes").await?;
    for command in examples.lines().filter(|line| !line.starts_with(' ')) {
        let read = format!("XREAD STREAMS __changes__ {}", position(&mut client).await?);
        found += &format!("{command}\n");
        for entry in entries(&client.run(&[command, &read]).await?[1]) {
            found += &format!("  → {}\n", entry.items()[1].to_string().trim_matches(['[', ']']).escape_debug());
        }
    }
    Failure::unless(found == examples, || format!("the guide should say:\n{found}"))
}

#[tokio::test]
async fn readers_wait_count_and_see_expiry() -> Result<(), Failure> {
    let folder = folder()?;
    let (mut client, node) = start(&folder, "--changes").await?;
    client.run(&["MULTI", "SET a 1", "INCR a", "SET b 1", "EXEC", "SET a 3 NX", "LOCK a me 1000"]).await?;
    let events = read_all(&mut client, "__changes__", "0").await?;
    assert_eq!(
        Vec::from_iter(events.iter().map(|event| format!("{}={}", event.fields["key"], event.fields["value"]))),
        ["a=1", "a=2", "b=1"]
    );
    let second = format!("[[{} [db 0 key a type string op incrby whole 1 value 2]]]", events[1].id);
    let conversation = [
        (&format!("XREAD COUNT 1 STREAMS __changes__ {}", events[0].id)[..], &format!("[[__changes__ {second}]]")[..]),
        (&format!("XRANGE __changes__ {} + COUNT 1", events[1].id), &second),
        (&format!("XRANGE __changes__ ({} ({}", events[0].id, events[2].id), &second),
        ("XREAD STREAMS __changes__ $", "nil"),
        ("XREAD BLOCK 50 STREAMS __changes__ $", "nil"),
        ("DBSIZE", "2"),
    ];
    client.expect_each(&conversation).await?;

    // Nothing shows when the node has resolved `$`, so the writes go on until one is heard.
    let mut blocked = Connection::open(node.port).await?;
    let writes = wait::until::<()>(DEADLINE, "the reader wakes", async || Err(format!("{:?}", client.call("SET later 1").await)));
    tokio::select! {
        late = writes => late?,
        reply = blocked.call("XREAD BLOCK 0 STREAMS __changes__ $") => entries(&reply?)[0].items()[1].items()[3].check("XREAD", "later")?,
    }
    let mut after = position(&mut blocked).await?;
    blocked.expect("SET brief 1 PX 50", "OK").await?;
    loop {
        let reply = blocked.run(&[format!("XREAD BLOCK 0 COUNT 1 STREAMS __changes__ {after}")]).await?;
        let entry = entries(&reply[0])[0].items();
        after = entry[0].to_string();
        if !entry[1].to_string().contains("op set") {
            return entry[1].check("the event after the SETs", "[db 0 key brief type none op expired]");
        }
    }
}

#[tokio::test]
async fn a_position_outlives_a_crash_and_a_start_without_the_flag_but_not_the_end_of_the_stream() -> Result<(), Failure> {
    let folder = folder()?;
    let (mut client, node) = start(&folder, "--changes").await?;
    let first = position(&mut client).await?;
    client.expect("MSET a 1 b 2", "OK").await?;
    let before = read_all(&mut client, "__changes__", &first).await?;
    drop(node);
    let (mut client, node) = start(&folder, "").await?;
    client.expect("SET c 3", "OK").await?;
    let after = read_all(&mut client, "__changes__", &first).await?;
    assert_eq!((after.len(), &after[..2]), (3, &before[..]));
    drop(node);
    let (mut client, node) = start(&folder, "--no-changes").await?;
    client.expect_each(&[("SET unseen 1", "OK"), ("XINFO STREAM __changes__", "-no such key")]).await?;
    drop(node);
    let (mut client, _node) = start(&folder, "--changes").await?;
    client.expect("SET d 4", "OK").await?;
    expect_lost(&mut client, &after[2].id, &["d"]).await
}

#[tokio::test]
async fn the_position_comes_with_every_field_of_an_ordinary_stream() -> Result<(), Failure> {
    let folder = folder()?;
    let (mut client, _node) = start(&folder, "--changes").await?;
    let replies = client.run(&["XADD ordinary * a 1", "XINFO STREAM ordinary", "XINFO STREAM __changes__"]).await?;
    let fields = |reply: usize| replies[reply].items().iter().step_by(2).map(ToString::to_string).collect::<BTreeSet<_>>();
    assert_eq!(fields(2), fields(1));
    Ok(())
}

#[tokio::test]
async fn wrong_requests_and_readers_of_some_keys_are_refused() -> Result<(), Failure> {
    let folder = folder()?;
    let (mut client, _node) = start(&folder, "--changes").await?;
    client.run(&["SET private 1", "ACL SETUSER some on >secret ~public:* ~__changes__* %W~* +@all"]).await?;
    for slots in ["", "5", "9-5", "0-16384", "a-b", "-1-5"] {
        client.expect(&format!("XREAD STREAMS __changes__:{slots} 0"), "-FIRST-LAST").await?;
    }
    let conversation = [
        ("XREAD STREAMS __changes__ yesterday", "-Invalid stream ID"),
        ("XREAD STREAMS __changes__ other 0 0", "-the only stream"),
        ("XINFO STREAM __changes__ FULL", "-syntax"),
        ("XADD __changes__ * a 1", "-is the change stream"),
        ("XLEN __changes__", "-is the change stream"),
        ("XREVRANGE __changes__ + -", "-is the change stream"),
        ("XGROUP CREATE __changes__ group $ MKSTREAM", "-is the change stream"),
        ("EVAL \"return redis.call('XRANGE', KEYS[1], '-', '+')\" 1 __changes__", "-outside transactions and scripts"),
        ("MULTI", "OK"),
        ("XREAD STREAMS __changes__ 0", "QUEUED"),
    ];
    client.expect_each(&conversation).await?;
    client.call("EXEC").await?.items()[0].check("XREAD in a transaction", "-outside transactions")?;
    client.expect_each(&[("KEYS *", "[private]"), ("AUTH some secret", "OK")]).await?;
    for read in ["XREAD STREAMS __changes__ 0", "XRANGE __changes__:0-99 - +", "XINFO STREAM __changes__", "MIRROR READ anything"] {
        client.expect(read, "-NOPERM").await?;
    }
    Ok(())
}

#[tokio::test]
async fn hundreds_of_waiting_readers_take_turns_and_all_get_the_event() -> Result<(), Failure> {
    let folder = folder()?;
    let (mut client, node) = start(&folder, "--changes").await?;
    let read = [format!("XREAD BLOCK 0 STREAMS __changes__ {}", position(&mut client).await?)];
    let mut readers = try_join_all((0..400).map(|_| Connection::open(node.port))).await?;
    try_join_all(readers.iter_mut().map(|reader| reader.send(&read))).await?;
    client.expect("XREAD BLOCK 300 STREAMS __changes__ $", "nil").await?;
    // Those that leave the queue must not hold it up.
    readers.drain(..200);
    client.expect("SET awaited 1", "OK").await?;
    let replies = try_join_all(readers.iter_mut().map(Connection::read)).await?;
    replies.iter().try_for_each(|reply| entries(reply)[0].items()[1].items()[3].check("XREAD", "awaited"))
}

//! Who may read the stream.

use super::{DEADLINE, position};
use strata_e2e::{
    failure::Failure,
    harness::{resp::Connection, standalone::StandaloneNode, wait},
};

async fn log_in(admin: &mut Connection, node: &StandaloneNode, rules: &str) -> Result<Connection, Failure> {
    admin.expect(&format!("ACL SETUSER reader reset on >secret {rules}"), "OK").await?;
    let mut reader = Connection::open(node.port).await?;
    reader.expect("AUTH reader secret", "OK").await.map(|()| reader)
}

#[tokio::test]
async fn the_stream_shows_nothing_that_its_reader_could_not_get() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let node = StandaloneNode::start(folder.path(), "--changes").await?;
    let mut admin = Connection::open(node.port).await?;
    admin.run(&["SET key private", "XADD plain 1-1 a b"]).await?;
    for (rules, may_read, may_mirror) in [
        ("~* +@stream", false, false),
        ("~* +@read -get", false, false),
        ("~* +@read -get +get|key", false, false),
        ("~* +@read -scan", false, false),
        ("~* +@all -@hash", false, false),
        ("~* +@admin", false, false),
        ("~* +@stream (~public:* +@read)", false, false),
        ("~* +@stream (%W~* +@read)", false, false),
        ("~* +@admin (~public:* +mirror|read)", false, false),
        ("%R~* +@read +select", true, false),
        ("~* +@all -@dangerous", true, false),
        ("~* +@stream (%R~* +@read -@stream)", true, false),
        ("%R~* +mirror|status +mirror|read", false, true),
        ("~* +@all -flushall", true, true),
    ] {
        let mut reader = log_in(&mut admin, &node, rules).await?;
        for (line, is_allowed) in [
            ("XREAD STREAMS __changes__ 0", may_read),
            ("XREAD BLOCK 1 STREAMS __changes__:0-16383 0", may_read),
            ("XRANGE __changes__ - +", may_read),
            ("XINFO STREAM __changes__", may_read),
            ("MIRROR READ malformed", may_mirror),
        ] {
            let reply = reader.call(line).await?.to_string();
            Failure::unless(reply.starts_with("-NOPERM") != is_allowed, || format!("with {rules}, {line} gives {reply}"))?;
            let verdict = admin.call(&format!("ACL DRYRUN reader {line}")).await?.to_string();
            Failure::unless((verdict == "OK") == is_allowed, || format!("with {rules}, a dry run of {line} gives {verdict}"))?;
        }
    }
    let mut reader = log_in(&mut admin, &node, "~* +@stream").await?;
    reader.expect("XRANGE __changes__ - +", "-give it +get +hgetall +lrange +smembers +zrange +scan, or +@read").await?;
    admin.expect("ACL SETUSER elsewhere ~* +@stream table=without-stream", "OK").await?;
    admin.expect("ACL DRYRUN elsewhere XRANGE __changes__ - +", "OK").await?;
    let mut reader = log_in(&mut admin, &node, "~* +@all -get").await?;
    let conversation = [
        ("XRANGE plain - +", "[[1-1 [a b]]]"),
        ("XREAD STREAMS plain __changes__ 0 0", "-may not run 'get'"),
        ("XREVRANGE __changes__ + -", "-is the change stream"),
        ("EVAL \"return redis.call('XRANGE', KEYS[1], '-', '+')\" 1 __changes__", "-is the change stream"),
        ("MULTI", "OK"),
        ("XRANGE __changes__ - +", "QUEUED"),
    ];
    reader.expect_each(&conversation).await?;
    reader.call("EXEC").await?.items()[0].check("XRANGE in a transaction", "-is the change stream")?;
    let log = admin.call("ACL LOG 1").await?.to_string();
    Failure::unless(log.contains("object get username reader"), || format!("ACL LOG gives {log}"))
}

#[tokio::test]
async fn a_blocked_reader_that_loses_a_right_gets_no_event() -> Result<(), Failure> {
    let folder = tempfile::tempdir().map_err(Failure::of("make a folder"))?;
    let node = StandaloneNode::start(folder.path(), "--changes").await?;
    let mut admin = Connection::open(node.port).await?;
    for change in ["-get", "-xread", "resetkeys ~__changes__", "table=other"] {
        let mut reader = log_in(&mut admin, &node, "~* +@read").await?;
        reader.send(&[format!("XREAD BLOCK 0 STREAMS __changes__ {}", position(&mut admin).await?)]).await?;
        wait::until(DEADLINE, "the reader is blocked", async || {
            let info = admin.call("INFO clients").await.map_err(|failure| failure.to_string())?.to_string();
            if info.contains("blocked_clients:1") { Ok(()) } else { Err(info) }
        })
        .await?;
        admin.run(&[&format!("ACL SETUSER reader {change}"), "SET key private"]).await?;
        reader.read().await?.check(change, "-NOPERM")?;
    }
    Ok(())
}

//! Named tables as connections meet them. The catalog is ordered by hand here; loads are the operator's, in `tests/kubernetes/tables.rs`.

use strata_base::{SlotRange, TableId};
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, socket::Socket},
    scene::{Scene, play},
};
use strata_node_api::{Catalog, TableState};

/// Sends lines, which `;` ends, and expects their replies, in which a space ends a line.
async fn converse(socket: &mut Socket, lines: &str, replies: &str) -> Result<(), Failure> {
    socket.say(lines.replace(';', "\r\n").as_bytes()).await?;
    socket.hear(replies.replace(' ', "\r\n").as_bytes()).await
}

async fn refused(socket: &mut Socket, line: &str, sign: &str) -> Result<(), Failure> {
    socket.say(format!("{line}\r\n").as_bytes()).await?;
    let reply = socket.hear_line().await?;
    Failure::unless(reply.contains(sign), || format!("{line} should be refused with {sign:?}, and gives {reply}"))
}

async fn connect(scene: &Scene, node: usize, user: &str) -> Result<Socket, Failure> {
    let mut socket = Socket::connect(scene.cluster.ports(node).plain).await?;
    converse(&mut socket, &format!("AUTH {user} secret;"), "+OK ").await.map(|()| socket)
}

#[test]
fn tables_share_no_keys_and_no_channels() -> Result<(), Failure> {
    play("tables_share_no_keys_and_no_channels", Options::three_nodes(2), async |scene| {
        scene.cluster.bootstrap().await?;
        let catalog = &mut Catalog::default();
        scene.cluster.serve_table(catalog, "feeds", SlotRange::split_evenly(3)).await?;
        scene.cluster.serve_table(catalog, "jobs", vec![SlotRange::ONE]).await?;
        let admin = &mut connect(scene, 0, "default").await?;
        let across = "SET a 0;AUTH feeds secret;MSET a 1 b 1;AUTH jobs secret;SET a 2;RENAME a b;DBSIZE;RESET;GET a;FLUSHALL;";
        converse(admin, across, "+OK +OK +OK +OK +OK +OK :1 +RESET $1 0 +OK ").await?;

        let (listener, speaker) = (&mut connect(scene, 1, "feeds").await?, &mut connect(scene, 0, "feeds").await?);
        converse(listener, "SUBSCRIBE news;", "*3 $9 subscribe $4 news :1 ").await?;
        converse(&mut connect(scene, 1, "jobs").await?, "PUBLISH news job;PUBSUB CHANNELS;", ":0 *0 ").await?;
        converse(admin, "PUBLISH news all;", ":0 ").await?;
        converse(speaker, "PUBLISH news own;", ":0 ").await?;
        converse(listener, "", "*3 $7 message $4 news $3 own ").await?;

        refused(speaker, "ACL SETUSER feeds table=default", "NOPERM").await?;
        refused(admin, "ACL DELUSER feeds", "declared by the KVCluster").await?;
        converse(admin, "ACL SETUSER ada on >secret ~* +@all table=fedes;", "+OK ").await?;
        let ada = &mut connect(scene, 0, "ada").await?;
        refused(ada, "GET a", "table fedes does not exist").await?;
        converse(ada, "ACL SETUSER ada table=feeds;DBSIZE;", "+OK :2 ").await?;
        scene
            .cluster
            .change_tables(catalog, |catalog| drop(catalog.users.insert("ada".to_owned(), "on >other table=jobs ~* +@all".to_owned())))
            .await?;
        ada.hear_out().await?;

        // A script that imitates a switch has nothing repeated.
        let imitation = r#"EVAL "return {err='ERR the table was replaced; the command was not executed, try again'}" 1 n"#;
        refused(speaker, &format!("{imitation}\r\nINCR n"), "replaced").await?;
        converse(speaker, "", ":1 ").await?;

        scene.cluster.kill_all(&[0, 1, 2]);
        scene.cluster.restart_all().await?;
        scene.cluster.until_held(TableId(1), 3).await?;
        converse(&mut connect(scene, 2, "feeds").await?, "MGET a b;", "*2 $1 1 $1 1 ").await
    })
}

#[test]
fn connections_go_on_in_the_table_that_replaces_theirs() -> Result<(), Failure> {
    play("connections_go_on_in_the_table_that_replaces_theirs", Options::three_nodes(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let catalog = &mut Catalog::default();
        scene.cluster.serve_table(catalog, "feeds", SlotRange::split_evenly(3)).await?;
        let (blocked, watching) = (&mut connect(scene, 0, "feeds").await?, &mut connect(scene, 1, "feeds").await?);
        converse(blocked, "SET a 1;BLPOP queue 0;", "+OK ").await?;
        converse(watching, "WATCH a;MULTI;INCR a;", "+OK +OK +QUEUED ").await?;
        scene.cluster.serve_table(catalog, "feeds", SlotRange::split_evenly(2)).await?;
        converse(watching, "EXEC;GET a;RPUSH queue new;", "*-1 $-1 :1 ").await?;
        converse(blocked, "", "*2 $5 queue $3 new ").await?;

        scene.cluster.change_tables(catalog, |catalog| catalog.tables[1].state = TableState::Closing).await?;
        refused(watching, "GET a", "table feeds does not exist").await?;
        scene.cluster.change_tables(catalog, |catalog| (catalog.tables, catalog.users) = Default::default()).await?;
        scene.cluster.until_held(TableId(1), 0).await?;
        scene.cluster.until_held(TableId(2), 0).await?;
        blocked.hear_out().await.map(drop)
    })
}

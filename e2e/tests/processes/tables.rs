//! Named tables as connections meet them. The catalog is ordered by hand here; loads are the operator's, in `tests/kubernetes/tables.rs`.

use std::time::Duration;
use strata_base::{ShardId, SlotRange, TableId};
use strata_e2e::{
    failure::Failure,
    harness::{process::Options, socket::Socket, wait},
    scene::{Scene, play},
};
use strata_node_api::{Catalog, OrderKind, Table, TableShard, TableState};

const DEADLINE: Duration = Duration::from_secs(30);

/// Changes the catalog, and waits until every node acts on it.
async fn change(scene: &Scene, catalog: &mut Catalog, edit: impl FnOnce(&mut Catalog)) -> Result<(), Failure> {
    edit(catalog);
    catalog.version += 1;
    wait::until(DEADLINE, "every node has the catalog", async || {
        let mut versions = Vec::new();
        for node in scene.cluster.indexes() {
            scene.cluster.order(node, OrderKind::ChangeCatalog { catalog: catalog.clone() }).await?;
            versions.push(scene.cluster.report(node).await?.tables.unwrap_or_default().catalog.version);
        }
        if versions.iter().all(|version| *version == catalog.version) { Ok(()) } else { Err(format!("they have {versions:?}")) }
    })
    .await
}

/// Waits until every node has so many replicas of a table, each with a leader.
pub async fn until_held(scene: &Scene, table: TableId, count: usize) -> Result<(), Failure> {
    wait::until(DEADLINE, &format!("every node holds {count} shards of table {table}"), async || {
        for node in scene.cluster.indexes() {
            let report = scene.cluster.report(node).await?;
            let leaders: Vec<_> = report.shards.iter().filter(|held| held.table == table).map(|held| held.leader).collect();
            if leaders.len() != count || leaders.contains(&None) {
                return Err(format!("node {node} knows the leaders {leaders:?}"));
            }
        }
        Ok(())
    })
    .await
}

/// An empty table begins to serve under a name, in place of the one that had it.
pub async fn serve(scene: &Scene, catalog: &mut Catalog, name: &str, slots: Vec<SlotRange>) -> Result<(), Failure> {
    let (id, count) = (TableId(catalog.last_table.0 + 1), slots.len());
    let shard = |(nth, slots): (u32, SlotRange)| {
        let shard = ShardId::derive(scene.cluster.incarnation().0, id.0, nth);
        TableShard { shard, slots, members: scene.cluster.first_members(nth as usize), origin: None }
    };
    let table = Table { id, name: name.to_owned(), state: TableState::Staged, shards: (0..).zip(slots).map(shard).collect(), load: None };
    catalog.last_table = id;
    catalog.users.insert(name.to_owned(), format!("on >secret table={name} ~* &* +@all -@admin"));
    change(scene, catalog, |catalog| catalog.tables.push(table)).await?;
    until_held(scene, id, count).await?;
    let switch = |table: &mut Table| table.state = if table.id == id { TableState::Serving } else { TableState::Closing };
    change(scene, catalog, |catalog| catalog.tables.iter_mut().filter(|table| table.name == name).for_each(switch)).await
}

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
        serve(scene, catalog, "feeds", SlotRange::split_evenly(3)).await?;
        serve(scene, catalog, "jobs", vec![SlotRange::ONE]).await?;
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
        change(scene, catalog, |catalog| drop(catalog.users.insert("ada".to_owned(), "on >other table=jobs ~* +@all".to_owned()))).await?;
        ada.hear_out().await?;

        // A script that imitates a switch has nothing repeated.
        let imitation = r#"EVAL "return {err='ERR the table was replaced; the command was not executed, try again'}" 1 n"#;
        refused(speaker, &format!("{imitation}\r\nINCR n"), "replaced").await?;
        converse(speaker, "", ":1 ").await?;

        scene.cluster.kill_all(&[0, 1, 2]);
        scene.cluster.restart_all().await?;
        until_held(scene, TableId(1), 3).await?;
        converse(&mut connect(scene, 2, "feeds").await?, "MGET a b;", "*2 $1 1 $1 1 ").await
    })
}

#[test]
fn connections_go_on_in_the_table_that_replaces_theirs() -> Result<(), Failure> {
    play("connections_go_on_in_the_table_that_replaces_theirs", Options::three_nodes(1), async |scene| {
        scene.cluster.bootstrap().await?;
        let catalog = &mut Catalog::default();
        serve(scene, catalog, "feeds", SlotRange::split_evenly(3)).await?;
        let (blocked, watching) = (&mut connect(scene, 0, "feeds").await?, &mut connect(scene, 1, "feeds").await?);
        converse(blocked, "SET a 1;BLPOP queue 0;", "+OK ").await?;
        converse(watching, "WATCH a;MULTI;INCR a;", "+OK +OK +QUEUED ").await?;
        serve(scene, catalog, "feeds", SlotRange::split_evenly(2)).await?;
        converse(watching, "EXEC;GET a;RPUSH queue new;", "*-1 $-1 :1 ").await?;
        converse(blocked, "", "*2 $5 queue $3 new ").await?;

        change(scene, catalog, |catalog| catalog.tables[1].state = TableState::Closing).await?;
        refused(watching, "GET a", "table feeds does not exist").await?;
        change(scene, catalog, |catalog| (catalog.tables, catalog.users) = Default::default()).await?;
        until_held(scene, TableId(1), 0).await?;
        until_held(scene, TableId(2), 0).await?;
        blocked.hear_out().await.map(drop)
    })
}

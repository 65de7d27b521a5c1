//! Bulk load: rows that were never written by commands serve in a new cluster, and are as safe there as any other.

use crate::follow::servers::{ALL_TYPES, Client, LIBRARY, Redis, hold_the_same};
use redis::{Cmd, Value};
use std::{
    fmt::Write as _,
    path::{Path, PathBuf},
    process::Output,
    sync::Arc,
    time::Duration,
};
use strata_archive::{
    format::layout::{FileKind, Layout},
    restore::Target,
};
use strata_e2e::{
    failure::Failure,
    harness::{archive::Restoring, child::Ward, node_process::built, ports::Ports, process::Options, redis_server::RedisServer, wait},
    place::repository,
    say::say,
    scene::{Ground, Scene, play_archived},
    workload::{
        Size,
        client::{Door, RedisClient},
    },
};
use strata_node_api::RestoreState;

/// How long something that is about to happen may take.
const SOON: Duration = Duration::from_secs(60);

/// Where the archive is built.
const PATH: &str = "loads/tonight";

/// How many shards the clusters have, and so the archives.
const SHARDS: u16 = 8;

/// When some of the rows expire, in seconds since the Unix epoch: after the test.
const EXPIRES_AT: u64 = 4_102_444_800;

/// A row, in every way that this story knows it.
struct Row {
    key: String,
    writes: Vec<Cmd>,
    read: Cmd,
    line: String,
}

/// Rows of all types, small ones and such that a node keeps apart from their records.
fn row(number: usize) -> Row {
    let key = format!("row-{number}");
    let command = |name: &str| redis::cmd(name).arg(&key).to_owned();
    let size = if number.is_multiple_of(7) { 300 } else { 3 };
    let (write, read, value) = match number % 4 {
        0 => {
            let text = format!("value {number} ").repeat(size);
            (command("SET").arg(&text).to_owned(), command("GET"), format!("\"value\": {text:?}"))
        }
        1 => (command("SET").arg(b"\xff\x00\x80".as_slice()).to_owned(), command("GET"), "\"value_base64\": \"/wCA\"".to_owned()),
        2 => {
            let pairs: Vec<(String, String)> = (0..size).map(|nth| (format!("field-{nth}"), format!("{number} {nth}"))).collect();
            let text: Vec<String> = pairs.iter().map(|(field, value)| format!("{field:?}: {value:?}")).collect();
            (command("HSET").arg(&pairs).to_owned(), command("HGETALL"), format!("\"hash\": {{{}}}", text.join(", ")))
        }
        _ => {
            let members: Vec<(f64, String)> = (0..size).map(|nth| (nth as f64 / 4.0 - 1.0, format!("member-{nth}"))).collect();
            let text: Vec<String> = members.iter().map(|(score, member)| format!("{member:?}: {score}")).collect();
            let read = command("ZRANGE").arg(0).arg(-1).arg("WITHSCORES").to_owned();
            (command("ZADD").arg(&members).to_owned(), read, format!("\"sorted_set\": {{{}}}", text.join(", ")))
        }
    };
    let expires = number.is_multiple_of(5);
    let line =
        format!("{{\"key\": {key:?}, {value}{}}}\n", if expires { format!(", \"expires_at\": {EXPIRES_AT}") } else { String::new() });
    let writes = [write].into_iter().chain(expires.then(|| command("EXPIREAT").arg(EXPIRES_AT).to_owned())).collect();
    Row { key, writes, read, line }
}

/// Asks both for the same, and compares the answers.
async fn is_equal(redis: &mut RedisClient, ours: &mut RedisClient, command: &Cmd) -> Result<(), Failure> {
    // A hash has no order.
    let sorted = |value: Value| match value {
        Value::Map(mut pairs) => {
            pairs.sort_by_key(|pair| format!("{pair:?}"));
            Value::Map(pairs)
        }
        Value::Array(items) if command.args_iter().next() == Some(redis::Arg::Simple(b"HGETALL")) => {
            let mut pairs: Vec<Vec<Value>> = items.chunks(2).map(<[Value]>::to_vec).collect();
            pairs.sort_by_key(|pair| format!("{pair:?}"));
            Value::Array(pairs.concat())
        }
        other => other,
    };
    let (expected, found) = (redis.ask(command).await.map(sorted), ours.ask(command).await.map(sorted));
    let said = String::from_utf8_lossy(&command.get_packed_command()).replace("\r\n", " ");
    Failure::unless(expected.is_ok() && expected == found, || format!("{said}is {found:?}, and redis-server says {expected:?}"))
}

async fn all_rows_are_there(scene: &Scene, redis: &mut RedisClient, rows: &[Row]) -> Result<(), Failure> {
    let mut ours = scene.client(Door::Plain, 0);
    for row in rows {
        is_equal(redis, &mut ours, &row.read).await?;
        is_equal(redis, &mut ours, redis::cmd("PEXPIRETIME").arg(&row.key)).await?;
    }
    Ok(())
}

/// The arguments of a build of these files.
fn arguments(scene: &Scene, files: &[PathBuf]) -> Vec<String> {
    let archive = scene.cluster.archive();
    let (id, secret) = (archive.credentials.access_key_id.display(), archive.credentials.secret_access_key.display());
    let shards = if scene.cluster.options().is_one_slot { "--one-slot".to_owned() } else { format!("--shards {SHARDS}") };
    let work = scene.cluster.folder().display();
    let text = format!(
        "build --endpoint {} --bucket {} --path {PATH} --access-key-id-file {id} --secret-access-key-file {secret} {shards} --work-dir {work}",
        archive.endpoint,
        strata_e2e::harness::object_store::BUCKET,
    );
    text.split(' ').map(str::to_owned).chain(files.iter().map(|file| file.display().to_string())).collect()
}

async fn build(scene: &Scene, files: &[PathBuf]) -> Result<Output, Failure> {
    let (program, arguments) = (built("strata-load")?, arguments(scene, files));
    let run = move || std::process::Command::new(program).args(arguments).output();
    let output = tokio::task::spawn_blocking(run).await.map_err(Failure::of("wait for strata-load"))?;
    output.map_err(Failure::of("run strata-load"))
}

/// A build that ends well, and what it says.
pub async fn built_well(scene: &Scene, files: &[PathBuf]) -> Result<String, Failure> {
    let Output { status, stdout, stderr } = build(scene, files).await?;
    let (said, told) = (String::from_utf8_lossy(&stdout), String::from_utf8_lossy(&stderr));
    Failure::unless(status.success(), || format!("strata-load should end well, and said {told}"))?;
    Ok(said.into_owned())
}

/// A build that is refused, and why.
async fn refused(scene: &Scene, files: &[PathBuf], named: &str) -> Result<(), Failure> {
    let Output { status, stderr, .. } = build(scene, files).await?;
    let told = String::from_utf8_lossy(&stderr);
    Failure::unless(status.code() == Some(1) && told.contains(named), || format!("strata-load should say {named:?}, and said {told}"))
}

pub fn layout() -> Layout {
    Layout::new(PATH).expect("it is a sensible path")
}

pub fn write(folder: &Path, name: &str, text: &str) -> Result<PathBuf, Failure> {
    let path = folder.join(name);
    std::fs::write(&path, text).map_err(Failure::of(format!("write {}", path.display())))?;
    Ok(path)
}

/// Some rows from a real Redis, others as JSON lines. Returns the two files; the server has all rows.
async fn files(scene: &Scene, redis: &mut RedisClient, folder: &Path, rows: &[Row]) -> Result<Vec<PathBuf>, Failure> {
    let (dumped, told) = rows.split_at(rows.len() / 2);
    for row in dumped {
        write_row(redis, row).await?;
    }
    let saved = redis.ask(&redis::cmd("SAVE")).await;
    Failure::unless(saved == Ok(Value::Okay), || format!("redis-server should save its data, and said {saved:?}"))?;
    let mut lines = String::new();
    for row in told {
        write_row(redis, row).await?;
        lines.push_str(&row.line);
    }
    // Of a key that comes twice the last row counts, and one that expired is none.
    let first = "{\"key\": \"twice\", \"hash\": {\"of\": \"two\"}}\n{\"key\": \"late\", \"value\": \"\", \"expires_at\": 1}\n";
    let _ = writeln!(lines, "{{\"key\": \"twice\", \"value\": \"last\"}}");
    let twice = redis.ask(redis::cmd("SET").arg("twice").arg("last")).await;
    Failure::unless(twice == Ok(Value::Okay), || format!("{twice:?}"))?;
    let lines = write(scene.cluster.folder(), "rows.jsonl", &(first.to_owned() + &lines))?;
    Ok(vec![folder.join("dump.rdb"), lines])
}

async fn write_row(redis: &mut RedisClient, row: &Row) -> Result<(), Failure> {
    for write in &row.writes {
        redis.ask(write).await.map_err(|error| Failure::broken(format!("redis-server refuses {}: {error}", row.key)))?;
    }
    Ok(())
}

#[test]
fn rows_from_files_serve_in_a_new_cluster_and_outlive_it() -> Result<(), Failure> {
    const NAME: &str = "rows_from_files_serve_in_a_new_cluster_and_outlive_it";
    if !RedisServer::is_installed() {
        say(format!("skipped: {NAME}: redis-server is not installed"));
        return Ok(());
    }
    play_archived(NAME, Options::three_nodes(SHARDS), async |scene, _ground| {
        let mut ports = Ports::reserve(scene.seed ^ 0xa5a5)?;
        let folder = scene.cluster.folder().join("redis");
        std::fs::create_dir_all(&folder).map_err(Failure::of("make a folder for redis-server"))?;
        let server = RedisServer::start(&folder, [ports.take(), ports.take()]).await?;
        let mut redis = RedisClient::new(Door::Plain, Arc::new(server.endpoints()), 0);
        let rows: Vec<Row> = (0..4_000).map(row).collect();
        let files = files(scene, &mut redis, &folder, &rows).await?;

        let said = built_well(scene, &files).await?;
        // `served` is what the harness asks redis-server whether it serves.
        let expected = [format!("{} keys in {SHARDS} shards", rows.len() + 2), "left out: 1 expired".into(), "left out: 1 replaced".into()];
        Failure::unless(expected.iter().all(|part| said.contains(part)), || {
            format!("strata-load should say {expected:?}, and said {said}")
        })?;
        let again = built_well(scene, &files).await?;
        Failure::unless(again.contains("nothing to do"), || format!("a finished build was repeated, and said {again}"))?;
        refused(scene, &files[..1], "already holds an archive of other files").await?;

        let restoring = scene.cluster.begin_restore_from(layout(), Target::Latest).await?;
        scene.cluster.until_fetched().await?;
        scene.cluster.finish_restore(&restoring).await?;
        all_rows_are_there(scene, &mut redis, &rows).await?;
        let mut ours = scene.client(Door::Plain, 0);
        for command in [redis::cmd("GET").arg("twice"), redis::cmd("GET").arg("late"), &redis::cmd("DBSIZE")] {
            is_equal(&mut redis, &mut ours, command).await?;
        }

        let load = scene.load(Size::default());
        load.until_acknowledged(500).await?;
        scene.judge_and_keep(load).await?;
        scene.cluster.until_archived().await?;
        scene.cluster.lose_everything().await?;
        scene.cluster.restore(Target::Latest).await?;
        scene.judge_kept().await?;
        all_rows_are_there(scene, &mut redis, &rows).await
    })
}

#[test]
fn all_types_databases_and_functions_of_a_redis_are_loaded() -> Result<(), Failure> {
    const NAME: &str = "all_types_databases_and_functions_of_a_redis_are_loaded";
    if !RedisServer::is_installed() {
        say(format!("skipped: {NAME}: redis-server is not installed"));
        return Ok(());
    }
    let body = async |scene: &mut Scene, _: &mut Ground| {
        let mut ports = Ports::reserve(scene.seed ^ 0xa5a5)?;
        let mut redis = Redis::start(scene.cluster.folder(), ports.take(), "").await?;
        for database in 0..2 {
            redis.client.run(&format!("SELECT {database}")).await?;
            redis.client.repeat(20, ALL_TYPES).await?;
            redis.client.repeat(1_000, "RPUSH l:1 #; SADD s:1 #; XADD x:1 * f #").await?;
            redis.client.run("XREADGROUP GROUP g c COUNT 5 STREAMS x:1 >; EXPIRE l:1 90000").await?;
        }
        let (_, folder): (String, String) = redis.client.get(&format!("{LIBRARY}; SAVE; CONFIG GET dir")).await?;
        let said = built_well(scene, &[Path::new(&folder).join("dump.rdb")]).await?;
        Failure::unless(said.contains(" 320 keys") && !said.contains("left out"), || format!("strata-load said {said}"))?;
        let restoring = scene.cluster.begin_restore_from(layout(), Target::Latest).await?;
        scene.cluster.until_fetched().await?;
        scene.cluster.finish_restore(&restoring).await?;
        hold_the_same(&[redis.port], scene.cluster.ports(0).plain).await?;
        Client::connect(scene.cluster.ports(0).plain).await?.run("FCALL answer 0").await.map(drop)
    };
    play_archived(NAME, Options::one_node(SHARDS), body)?;
    play_archived(NAME, Options { is_one_slot: true, ..Options::one_node(1) }, body)
}

#[test]
fn a_build_that_is_killed_leaves_nothing_and_is_repeated() -> Result<(), Failure> {
    play_archived("a_build_that_is_killed_leaves_nothing_and_is_repeated", Options::three_nodes(SHARDS), async |scene, ground| {
        let rows: String = (0..50_000).map(|number| row(number).line).collect();
        let files = [write(scene.cluster.folder(), "rows.jsonl", &rows)?];
        let other_archive = ground.store.object(&format!("{PATH}/monday"));
        std::fs::create_dir_all(&other_archive).map_err(Failure::of("make a folder in the bucket"))?;
        write(&other_archive, "OWNER", "{}")?;
        refused(scene, &files, "is not empty").await?;
        std::fs::remove_dir_all(&other_archive).map_err(Failure::of("remove a folder of the bucket"))?;
        for until in ["/OWNER", "/file/"] {
            kill_build(scene, ground, &files, until).await?;
        }
        let mistaken =
            write(scene.cluster.folder(), "mistaken.jsonl", "{\"key\": \"a\", \"value\": \"b\"}\n{\"key\": \"a\", \"ttl\": 5}\n")?;
        refused(scene, &[write(scene.cluster.folder(), "blank.jsonl", "\n")?], "would have no keys").await?;
        refused(scene, &[mistaken], "mistaken.jsonl: line 2: unknown field `ttl`").await?;
        let said = built_well(scene, &files).await?;
        Failure::unless(said.contains("50000 keys"), || format!("strata-load said {said}"))?;
        let plan = scene.cluster.plan_restore_from(layout(), Target::Latest).await.map_err(Failure::of("read the bucket"))?;
        let plan = plan.map_err(|error| Failure::broken(error.to_string()))?;
        let own = layout().incarnation_prefix(plan.parent.incarnation);
        let others = ground.store.keys(PATH)?.into_iter().filter(|key| !key.starts_with(&own) && !key.ends_with("/OWNER"));
        let others: Vec<String> = others.collect();
        Failure::unless(others.is_empty(), || format!("killed builds left {others:?}"))?;
        a_damaged_file_is_named(scene, ground, &plan).await
    })
}

/// Begins a build, and kills it as soon as the bucket has a key like this. Nothing can be restored then.
async fn kill_build(scene: &Scene, ground: &Ground, files: &[PathBuf], until: &str) -> Result<(), Failure> {
    let log = scene.cluster.folder().join("strata-load.log");
    let before = ground.store.keys(PATH)?;
    let mut building = Ward::start(&built("strata-load")?, arguments(scene, files), &log)?;
    wait::until(SOON, "the build has begun to write", async || {
        // What an earlier build left is removed meanwhile.
        let keys = ground.store.keys(PATH).map_err(|error| error.to_string())?;
        if keys.iter().any(|key| key.contains(until) && !before.contains(key)) { Ok(()) } else { Err(format!("{keys:?}")) }
    })
    .await?;
    Failure::unless(building.ended().is_none(), || "the build ended before it was killed".to_owned())?;
    drop(building);
    let plan = scene.cluster.plan_restore_from(layout(), Target::Latest).await.map_err(Failure::of("read the bucket"))?;
    Failure::unless(plan.as_ref().is_err_and(|error| error.class() == "NoCluster"), || format!("a build was killed, and left {plan:?}"))
}

async fn a_damaged_file_is_named(scene: &Scene, ground: &Ground, plan: &strata_archive::restore::Plan) -> Result<(), Failure> {
    let (at, document) = plan.shards[0].base.clone().ok_or_else(|| Failure::broken("the plan has no checkpoint"))?;
    let file =
        document.files.iter().find(|file| file.kind() == FileKind::Sst).ok_or_else(|| Failure::broken("a shard has no table file"))?;
    let key = at.path.key(strata_archive::format::layout::Name::File(at.incarnation, file.object, file.kind()));
    ground.store.damage(&key)?;
    scene.cluster.begin_restore_from(layout(), Target::Latest).await?;
    let why = scene.cluster.until_fetched().await.expect_err("an object is damaged").to_string();
    Failure::unless(why.contains(&key), || format!("{key} is damaged, and the restore says {why}"))
}

/// The seed chooses when the build is killed, which file is spoiled and how, and which node is killed while it fetches.
#[test]
fn a_load_that_is_killed_repeated_and_damaged_is_whole_or_nothing() -> Result<(), Failure> {
    const ROWS: usize = 200;
    play_archived("a_load_that_is_killed_repeated_and_damaged_is_whole_or_nothing", Options::three_nodes(SHARDS), async |scene, ground| {
        let mut rng = fastrand::Rng::with_seed(scene.seed);
        let lines: String = (0..ROWS).map(|number| format!("{{\"key\": \"{number}\", \"value\": \"{number}\"}}\n")).collect();
        let files = [write(scene.cluster.folder(), "rows.jsonl", &lines)?, repository().join("storage-node/load/testdata/parquet/users")];
        let building = Ward::start(&built("strata-load")?, arguments(scene, &files), &scene.cluster.folder().join("strata-load.log"))?;
        // Each shard takes at least five.
        let puts = rng.u64(1..=5 * u64::from(SHARDS) + 2);
        let has_put = async || if ground.proxy.traffic().count("PUT") >= puts { Ok(()) } else { Err("it has not".to_owned()) };
        wait::until(SOON, &format!("the build has sent {puts} PUTs"), has_put).await?;
        drop(building);
        let left = scene.cluster.plan_restore_from(layout(), Target::Latest).await.map_err(Failure::of("read the bucket"))?;
        let again = built_well(scene, &files).await?;
        // An archive that the killed build left is not written again, so it is the one that must be whole below.
        let is_whole_or_nothing = left.as_ref().map_or_else(|error| error.class() == "NoCluster", |_| again.contains("nothing to do"));
        Failure::unless(is_whole_or_nothing, || format!("a killed build left {left:?}, and the next one said {again}"))?;

        let restoring = restore_with_a_spoiled_file(scene, ground, &mut rng).await?;
        scene.cluster.order_fetch(&restoring).await?;
        let node = rng.usize(scene.cluster.indexes());
        scene.cluster.kill(node);
        scene.cluster.restart(node).await?;
        scene.cluster.order_fetch(&restoring).await?;
        scene.cluster.until_fetched().await?;
        scene.cluster.finish_restore(&restoring).await?;

        let text = |text: &str| Value::BulkString(text.into());
        let mut expected = vec![
            (redis::cmd("DBSIZE"), Value::Int(ROWS as i64 + 2)),
            (Cmd::hget("ada", "city"), text("São Paulo")),
            (Cmd::hvals("grace"), Value::Array(vec![text("2026-03-01T00:00:00Z")])),
        ];
        expected.extend((0..ROWS).map(|number| (Cmd::get(number), text(&number.to_string()))));
        let mut client = scene.client(Door::Plain, 0);
        for (command, value) in expected {
            let found = client.ask(&command).await;
            Failure::unless(found.as_ref() == Ok(&value), || format!("{value:?} was loaded, and is {found:?}"))?;
        }
        Ok(())
    })
}

/// Begins a restore while a file has a flipped bit, is half there, or is gone: it fails by name and serves nothing. Then repairs the file.
async fn restore_with_a_spoiled_file(scene: &Scene, ground: &Ground, rng: &mut fastrand::Rng) -> Result<Restoring, Failure> {
    let plan = scene.cluster.plan_restore_from(layout(), Target::Latest).await.map_err(Failure::of("read the bucket"))?;
    let own = layout().incarnation_prefix(plan.map_err(Failure::of("plan the restore"))?.parent.incarnation);
    let tables: Vec<String> = ground.store.keys(&own)?.into_iter().filter(|key| key.contains(".sst")).collect();
    let key = rng.choice(&tables).ok_or_else(|| Failure::broken("the archive has no table file"))?;
    let (object, aside) = (ground.store.object(key), ground.store.object("aside"));
    let whole = std::fs::read(&object).map_err(Failure::of("read an object"))?;
    match rng.u8(..3) {
        0 => ground.store.damage(key)?,
        1 => ground.store.change(key, |bytes| bytes.truncate(bytes.len() / 2))?,
        _ => std::fs::rename(&object, &aside).map_err(Failure::of("move an object"))?,
    }
    let restoring = scene.cluster.begin_restore_from(layout(), Target::Latest).await?;
    for node in scene.cluster.indexes() {
        let has_failed = async || match scene.cluster.report(node).await?.restore.map(|restore| restore.state) {
            Some(RestoreState::Failed { message, .. }) if message.contains(key) => Ok(()),
            state => Err(format!("{state:?}")),
        };
        wait::until(SOON, &format!("the restore of node {node} fails for {key}"), has_failed).await?;
    }
    let found = scene.client(Door::Plain, 0).ask(&Cmd::get(0)).await;
    Failure::unless(found.is_err(), || format!("the restore failed, and a read is answered with {found:?}"))?;
    // The server keeps an object's metadata with its file, so it must be the same file.
    let repaired = if aside.exists() { std::fs::rename(&aside, &object) } else { std::fs::write(&object, whole) };
    repaired.map_err(Failure::of("repair an object"))?;
    Ok(restoring)
}

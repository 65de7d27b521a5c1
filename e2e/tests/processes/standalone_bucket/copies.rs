//! `--from`: scratch copies of a cluster's archive, of a backup and of a bulk load.

use super::{START_DEADLINE, Site, archived::ARCHIVED, bucket, expect, only_read};
use redis::Value;
use std::{path::Path, process::Command};
use strata_archive::format::{
    layout::{Layout, Name},
    log_object::{self, End, LogPlace, Run},
};
use strata_base::{ShardId, SlotRange, TableId, rfc3339};
use strata_e2e::{
    failure::Failure,
    harness::{
        archive::unix_millis,
        node_process::{ArchiveSettings, built},
        process::{Options, ProcessCluster},
        s3_proxy::Mode,
        wait,
    },
    scene::{Ground, Scene, play_archived},
    workload::client::Door,
};
use strata_node_api::{Catalog, OrderKind, RecordedBackup, Table, TableShard, TableState};

const PATH: &str = "shop/orders";

/// Values that are long enough to move into the bucket.
const COLD_KEYS: usize = 300;

fn cold_value(number: usize) -> String {
    format!("{number:04}").repeat(1_024)
}

/// Adds the table `jobs`, with one slot and a user of the same name, and returns its shard.
async fn add_table(cluster: &ProcessCluster) -> Result<ShardId, Failure> {
    let (id, shard) = (TableId(1), ShardId::derive(cluster.incarnation().0, 1, 0));
    for (version, state) in [(1, TableState::Staged), (2, TableState::Serving)] {
        let shards = vec![TableShard { shard, slots: SlotRange::ONE, members: cluster.first_members(0), origin: None }];
        let tables = vec![Table { id, name: "jobs".to_owned(), state, shards, load: None }];
        let users = [("jobs".to_owned(), "on >secret table=jobs ~* +@all".to_owned())].into();
        let catalog = Catalog { version, last_table: id, tables, users, ..Catalog::default() };
        wait::until(START_DEADLINE, "the catalog is in effect", async || {
            cluster.order(0, OrderKind::ChangeCatalog { catalog: catalog.clone() }).await?;
            let report = cluster.report(0).await?;
            let is_led = report.shards.iter().any(|held| held.shard == shard && held.leader.is_some());
            let in_effect = report.tables.unwrap_or_default().catalog.version;
            if is_led && in_effect == version { Ok(()) } else { Err(format!("version {in_effect} is")) }
        })
        .await?;
    }
    Ok(shard)
}

/// Fills a cluster, and ends it. The key `state` says when it was written; returns a time at which it says `then`.
async fn live(scene: &mut Scene) -> Result<u64, Failure> {
    let cluster = &scene.cluster;
    cluster.bootstrap_archived().await?;
    let shards = [cluster.shards(), vec![add_table(cluster).await?]].concat();
    let client = &mut scene.client(Door::Plain, 0);
    for number in 0..COLD_KEYS {
        expect(client, &[(&format!("SET cold:{number} {}", cold_value(number)), "OK")]).await?;
    }
    wait::until(START_DEADLINE, "the values lie in the bucket", async || {
        let keys: u64 = cluster.report(0).await?.shards.iter().filter_map(|shard| Some(shard.frozen?.keys)).sum();
        if keys >= COLD_KEYS as u64 { Ok(()) } else { Err(format!("{keys} do")) }
    })
    .await?;
    let worker = [("AUTH jobs secret", "OK"), ("MSET job 1 state jobs", "OK"), ("WAITARCHIVED 30000", "1")];
    expect(&mut scene.client(Door::Plain, 0), &worker).await?;

    let checkpoints = cluster.checkpoint(&shards).await?.into_iter().map(|(shard, made)| (shard, made.number)).collect();
    expect(client, &[("SET state backup", "OK")]).await?;
    let time_millis = cluster.until_archived().await?.latest();
    let backup = RecordedBackup { name: "night".to_owned(), time_millis, namespace_uid: String::new() };
    let ends = cluster.backup_ends(&checkpoints, backup.time_millis).await?;
    let order = OrderKind::RecordBackup { backup, checkpoints, ends };
    wait::until(START_DEADLINE, "the backup is recorded", async || cluster.order_path_holder(order.clone()).await).await?;

    expect(client, &[("SET state then", "OK")]).await?;
    let then = cluster.until_archived().await?.latest();
    cluster.until_archived().await?;
    expect(client, &[("SET state latest", "OK"), ("DEL cold:0", "1")]).await?;
    cluster.until_archived().await?;
    scene.cluster.kill(0);
    Ok(then)
}

#[test]
fn scratch_copies_have_every_state_of_a_cluster_and_write_nothing() -> Result<(), Failure> {
    let mut options = Options::one_node(3);
    options.settings.archive = Some(ArchiveSettings { cold_after_seconds: Some(1), ..ArchiveSettings::below(PATH) });
    play_archived("scratch_copies_have_every_state_of_a_cluster_and_write_nothing", options, async |scene, ground| {
        let then = format!("--at {}", rfc3339(live(scene).await?));
        let (parent, before) = (scene.cluster.folder(), ground.proxy.traffic());
        for (moment, state, deleted) in [("", "latest", 1), (then.as_str(), "then", 0), ("--backup night", "backup", 0)] {
            let (mut copy, flags) = (Site::new(parent, state)?, bucket(ground, &format!("--from {PATH} {moment}")));
            copy.start(&flags).await?;
            copy.expect(&[("GET state", state), ("DBSIZE", &(COLD_KEYS + 1 - deleted).to_string())]).await?;
            let fetched = ground.proxy.traffic();
            for number in (1..COLD_KEYS).step_by(30) {
                copy.expect(&[(&format!("GET cold:{number}"), &cold_value(number))]).await?;
            }
            Failure::unless(ground.proxy.traffic().since(&fetched).of_segments("GET") > 0, || "no value was cold".to_owned())?;
            copy.expect(&[("APPEND cold:2 !", "4097"), ("SET state mine", "OK"), ("WAITARCHIVED 0", "-no archive")]).await?;
            copy.expect(&[("RENAME state job", "-same slot")]).await?;
            for warning in ["cold values are still read", "today's clock", "CROSSSLOT"] {
                copy.until_said(warning).await?;
            }
            copy.start(&format!("{flags} --table jobs")).await?;
            copy.expect(&[("GET state", "jobs"), ("RENAME state other", "OK"), ("DBSIZE", "2")]).await?;
            copy.start(&flags).await?;
            copy.expect(&[("GET state", "mine"), ("STRLEN cold:2", "4097"), ("GET cold:3", &cold_value(3))]).await?;
        }
        bad_input_is_refused(Site::new(parent, "then")?, Site::new(parent, "new")?, ground, &then).await?;
        only_read(&ground.proxy.traffic().since(&before))?;
        a_gap_is_accepted_only_on_request(parent, ground).await
    })
}

async fn a_gap_is_accepted_only_on_request(parent: &Path, ground: &Ground) -> Result<(), Failure> {
    let (mut source, mut copy) = (Site::new(parent, "torn")?, Site::new(parent, "short")?);
    source.start(&bucket(ground, "--path torn")).await?;
    source.expect(&[("SET state before", "OK"), ARCHIVED, ("SET state dropped", "OK"), ARCHIVED]).await?;
    let flags = bucket(ground, &format!("--from torn --at {}", rfc3339(unix_millis())));
    // The second write makes the archive end after that millisecond.
    source.expect(&[("SET state behind", "OK"), ARCHIVED, ("SET state last", "OK"), ARCHIVED]).await?;
    source.ward = None;
    make_gap(ground, "torn", b"dropped")?;
    copy.refuses(&flags, &["has a gap", "--restore-to-latest"]).await?;
    copy.start(&format!("{flags} --restore-to-latest")).await?;
    copy.expect(&[("GET state", "before")]).await
}

/// Gives the entries of the log object with this value to an unknown shard. A missing or empty object would be damage, not a gap.
fn make_gap(ground: &Ground, path: &str, value: &[u8]) -> Result<(), Failure> {
    let layout = Layout::new(path).map_err(Failure::of("parse a path"))?;
    for key in ground.store.keys(path)? {
        let Ok(Name::Log(incarnation, life, seq)) = layout.parse(&key) else { continue };
        let (object, at) = (ground.store.read(&key)?, LogPlace { incarnation, life, seq });
        if object.windows(value.len()).any(|window| window == value)
            && let Ok(End::Footer(footer)) = log_object::decode_end(object.clone().into(), object.len() as u64, at)
            && let Some(run) = footer.runs.first()
        {
            let bytes = object[run.offset as usize..][..run.length as usize].to_vec();
            let entries = log_object::decode_run(run, bytes.into()).map_err(Failure::of("decode a run"))?;
            let runs = [Run { shard: ShardId(1), fork_epoch: run.fork_epoch, entries }];
            return ground.store.write(&key, &log_object::encode(at, footer.confirmed, footer.made, &runs));
        }
    }
    Err(Failure::broken("no log object has the value"))
}

async fn bad_input_is_refused(mut copy: Site, mut new: Site, ground: &Ground, then: &str) -> Result<(), Failure> {
    let from = |more: &str| bucket(ground, &format!("--from {PATH} {more}"));
    for flags in [String::new(), from(""), from("--backup night"), bucket(ground, "--path free"), bucket(ground, "--from other")] {
        copy.refuses(&flags, &["is a scratch copy", &format!("--from {PATH} {then}")]).await?;
    }
    let tomorrow = rfc3339(unix_millis() + 86_400_000);
    new.refuses(&from(&format!("--at {tomorrow}")), &["ends at", &tomorrow, "earlier time"]).await?;
    new.refuses(&from("--at 2001-01-01T00:00:00Z"), &["2001-01-01", "later time"]).await?;
    new.refuses(&from("--backup day"), &["no backup day", "verify-bucket"]).await?;
    new.refuses(&from("--table job"), &["no table job", "default, jobs"]).await?;
    new.refuses(&bucket(ground, "--from shop/odrers"), &["no archive below shop/odrers", "--from"]).await?;
    new.refuses(&bucket(ground, &format!("--path {PATH}")), &["belongs to the KVCluster", "--from"]).await?;
    new.refuses(&bucket(ground, "--path free").replace("--bucket archive", "--bucket arhcive"), &["arhcive", "--bucket"]).await?;
    ground.proxy.set_mode(Mode::Refuse);
    new.refuses(&bucket(ground, "--path free --patience-seconds 1"), &[&ground.proxy.endpoint(), "--endpoint"]).await?;
    ground.proxy.set_mode(Mode::Pass);
    Failure::unless(!new.data.exists(), || "a start that was refused left a folder behind".to_owned())
}

/// Builds `loads/tonight` from one file.
async fn build_load(ground: &Ground, folder: &Path, rows: &[u8], flags: &str) -> Result<(), Failure> {
    std::fs::write(folder.join("rows"), rows).map_err(Failure::of("write rows"))?;
    let line = bucket(ground, &format!("--path loads/tonight {flags} --work-dir {0} {0}/rows", folder.display()));
    let mut build = Command::new(built("strata-load")?);
    build.arg("build").args(line.split_whitespace());
    let output = tokio::task::spawn_blocking(move || build.output()).await.map_err(Failure::of("wait for strata-load"))?;
    let output = output.map_err(Failure::of("run strata-load"))?;
    Failure::unless(output.status.success(), || String::from_utf8_lossy(&output.stderr).into_owned())
}

#[test]
fn a_bulk_load_of_level_3_keeps_the_order_of_fields() -> Result<(), Failure> {
    play_archived("a_bulk_load_of_level_3_keeps_the_order_of_fields", Options::one_node(1), async |scene, ground| {
        // An RDB file without a checksum, whose hash `h` has six fields.
        let fields = b"zebqam".iter().flat_map(|field| [1, *field, 1, b'v']);
        let file: Vec<u8> = b"REDIS0011\x04\x01h\x06".iter().copied().chain(fields).chain([0xff, 0, 0, 0, 0, 0, 0, 0, 0]).collect();
        build_load(ground, scene.cluster.folder(), &file, "--shards 1 --feature-level 3").await?;
        let mut copy = Site::new(scene.cluster.folder(), "copy")?;
        copy.start(&bucket(ground, "--from loads/tonight")).await?;
        copy.expect(&[("HSET h c v", "1")]).await?;
        let found = copy.client().ask(redis::cmd("HKEYS").arg("h")).await;
        let expected = Value::Array(b"zebqamc".iter().map(|field| Value::BulkString(vec![*field])).collect());
        Failure::unless(found == Ok(expected), || format!("HKEYS is {found:?}"))
    })
}

/// An RDB file without a checksum, with the short string `k` and the long string `s`.
fn file_with_long_string() -> Vec<u8> {
    let value = "v".repeat(9_000_000);
    [&b"REDIS0011\x00\x01k\x01v\x00\x01s\x80"[..], &9_000_000_u32.to_be_bytes(), value.as_bytes(), b"\xff", &[0; 8]].concat()
}

#[test]
fn a_bulk_load_that_may_skip_a_long_string_keeps_its_level() -> Result<(), Failure> {
    play_archived("a_bulk_load_that_may_skip_a_long_string_keeps_its_level", Options::one_node(1), async |scene, ground| {
        let (parent, file) = (scene.cluster.folder(), file_with_long_string());
        build_load(ground, parent, &file, "--shards 1 --skip-unsupported").await?;
        // This is refused if the path holds an archive of another level.
        build_load(ground, parent, &file, "--shards 1 --skip-unsupported --feature-level 1").await
    })
}

#[test]
fn a_bulk_load_takes_the_level_that_a_long_string_needs() -> Result<(), Failure> {
    play_archived("a_bulk_load_takes_the_level_that_a_long_string_needs", Options::one_node(1), async |scene, ground| {
        let (parent, file) = (scene.cluster.folder(), file_with_long_string());
        // The second build finds nothing to do.
        for _ in 0..2 {
            build_load(ground, parent, &file, "--shards 1").await?;
        }
        let mut copy = Site::new(parent, "copy")?;
        copy.start(&bucket(ground, "--from loads/tonight")).await?;
        copy.expect(&[("APPEND s w", "9000001"), ("GETRANGE s -3 -1", "vvw")]).await?;
        Ok(())
    })
}

#[test]
fn a_bulk_load_is_checked_in_a_scratch_copy() -> Result<(), Failure> {
    play_archived("a_bulk_load_is_checked_in_a_scratch_copy", Options::one_node(1), async |scene, ground| {
        let (parent, flags) = (scene.cluster.folder(), bucket(ground, "--from loads/tonight"));
        let rows: String = (0..500).map(|number| format!("{{\"key\": \"row:{number}\", \"value\": \"{}\"}}\n", number * 7)).collect();
        build_load(ground, parent, rows.as_bytes(), "--shards 24").await?;

        let (mut copy, before) = (Site::new(parent, "copy")?, ground.proxy.traffic());
        copy.refuses(&bucket(ground, "--path loads/tonight"), &["holds a bulk load", "--from"]).await?;
        copy.refuses(&format!("{flags} --memory 128MiB"), &["24 shards", "set --memory to"]).await?;
        let size = |key: &String| std::fs::metadata(ground.store.object(key)).map_or(0, |file| file.len());
        let files = ground.store.keys("loads/tonight")?.into_iter().filter(|key| key.ends_with(".sst"));
        let file = files.max_by_key(size).ok_or_else(|| Failure::broken("the load has no table file"))?;
        ground.store.damage(&file)?;
        copy.refuses(&flags, &[&file, "start again"]).await?;
        // The same bit again repairs it.
        ground.store.damage(&file)?;

        // It is killed while it builds its tablets, and again when its first shard runs.
        copy.launch(&flags)?;
        let tablets = || std::fs::read_dir(copy.data.join("tablets")).map_or(0, Iterator::count);
        wait::until(START_DEADLINE, "it builds tablets", async || if tablets() >= 24 { Ok(()) } else { Err(copy.said()) }).await?;
        copy.launch(&flags)?;
        copy.until_said("elected leader").await?;
        copy.start(&flags).await?;
        copy.expect(&[("DBSIZE", "500"), ("GET row:0", "0"), ("GET row:499", "3493")]).await?;
        only_read(&ground.proxy.traffic().since(&before))
    })
}
